/* SPDX-License-Identifier: MIT
 *
 * The table of methods of service-config; see config.h. */
#include "config.h"

#define SECRET_MAX (64u << 10)
#define SEALED_MAX (512u << 10) /* the same in hexadecimal, or in percent-encoded base64 */

#define APPLICATION                                                                                \
    KVS_PATH("application", STR, .flags = KVS_PARAM_SCOPE, .min = 1, .max = CONFIG_NAME_MAX,       \
             .help = "name of the application")
#define PROFILE                                                                                    \
    KVS_PATH("profile", STR, .min = 1, .max = CONFIG_NAME_MAX,                                     \
             .help = "profiles to apply: prod, or prod,eu; later ones override earlier ones")
#define LABEL                                                                                      \
    KVS_PATH("label", STR, .min = 1, .max = CONFIG_NAME_MAX,                                       \
             .help = "a branch, a tag, or the first 7 to 40 digits of a commit")
#define IF_NONE_MATCH                                                                              \
    KVS_HEADER("If-None-Match", STR, .flags = KVS_PARAM_LIST, .max = 1024,                         \
               .help = "ETags of the versions that the client has")
#define MORE                                                                                       \
    KVS_QUERY("after", STR, .min = 1, .max = CONFIG_COMMIT_SIZE - 1,                               \
              .help =                                                                              \
                  "the version that the client has: respond only once there is a different one"),  \
        KVS_QUERY("wait", DURATION, .min = 0, .max = 300000,                                       \
                  .help = "with `after`: how long to wait for a different version before "         \
                          "responding with 304"),                                                  \
        KVS_QUERY("origins", BOOL, .fallback = "false",                                            \
                  .help = "include the file, line and column of each value"),                      \
        IF_NONE_MATCH

static const struct kvs_param GET_PARAMS[] = {APPLICATION, PROFILE, MORE};
static const struct kvs_param GET_LABEL_PARAMS[] = {APPLICATION, PROFILE, LABEL, MORE};
#define PATH                                                                                       \
    KVS_PATH("path", STR, .min = 1, .max = 1024, .flags = KVS_PARAM_REST,                          \
             .help = "path of the file in the repository; slashes may be written as %2F")

static const struct kvs_param FILE_PARAMS[] = {APPLICATION, PROFILE, LABEL, PATH, IF_NONE_MATCH};
static const struct kvs_param HISTORY_PARAMS[] = {
    APPLICATION,
    PROFILE,
    LABEL,
    PATH,
    KVS_QUERY("limit", UINT, .min = 1, .max = 1000, .fallback = "20",
              .help = "number of commits, newest first"),
};
static const struct kvs_param CHANGES_PARAMS[] = {
    APPLICATION,
    PROFILE,
    LABEL,
    KVS_QUERY("from", STR, .flags = KVS_PARAM_REQUIRED, .min = 1, .max = CONFIG_NAME_MAX,
              .help = "the branch, tag or commit to compare with"),
};
static const struct kvs_param APPLICATIONS_PARAMS[] = {
    KVS_QUERY("label", STR, .min = 1, .max = CONFIG_NAME_MAX,
              .help = "a branch, a tag, or the first 7 to 40 digits of a commit"),
};
static const struct kvs_param REFRESH_PARAMS[] = {
    KVS_HEADER("X-Hub-Signature-256", STR, .max = 128,
               .help = "sha256= and the HMAC of the body with the key in webhook_secret_file; "
                       "replaces a token"),
    KVS_HEADER("X-Hub-Signature", STR, .help = "the same, from Bitbucket"),
    KVS_HEADER("X-Gitlab-Token", STR,
               .help = "the secret in webhook_secret_file, from GitLab; replaces a token"),
};

static const struct kvs_answer GET_ANSWERS[] = {
    KVS_ANSWER(200, "application/json", "Configuration", "ETag",
               "the documents of the application, merged"),
    KVS_ANSWER(304, NULL, NULL, "ETag", "the configuration has not changed"),
};

static const struct kvs_answer FILE_ANSWERS[] = {
    KVS_ANSWER(200, "text/plain; charset=utf-8", NULL, "ETag", "the contents of the file"),
    KVS_ANSWER(304, NULL, NULL, "ETag", "the file has not changed"),
};

static const struct kvs_answer APPLICATIONS_ANSWERS[] = {
    KVS_ANSWER(
        200, "application/json", "ConfigurationApplications", "ETag",
        "the applications with their profiles, and the profiles that all applications share"),
};

static const struct kvs_answer HISTORY_ANSWERS[] = {
    KVS_ANSWER(200, "application/json", "ConfigurationHistory", "ETag",
               "commits that changed the file"),
};

static const struct kvs_answer CHANGES_ANSWERS[] = {
    KVS_ANSWER(
        200, "application/json", "ConfigurationChanges", "ETag",
        "values that differ; a value without `from` was added, one without `to` was removed"),
};

static const struct kvs_answer SEAL_ANSWERS[] = {
    KVS_ANSWER(200, "text/plain; charset=utf-8", NULL, NULL,
               "the text to put into a document, in quotes: '{cipher}..'"),
};

static const struct kvs_answer VALIDATE_ANSWERS[] = {
    KVS_ANSWER(
        200, "application/json", "ConfigurationProblems", NULL,
        "problems with file, line and column; if there are none, the commit would be served"),
};

static const struct kvs_answer STATUS_ANSWERS[] = {
    KVS_ANSWER(200, "application/json", "ConfigurationSource", NULL,
               "the served commit, and the state of the repository"),
};

/* ---- for clients of Spring Cloud Config ------------------------------------------------------ */

#define SPRING_NAME                                                                                \
    KVS_PATH("name", STR, .min = 1, .max = CONFIG_LIST_MAX,                                        \
             .help = "name of the application; (_) stands for a slash")
#define SPRING_PROFILES                                                                            \
    KVS_PATH("profiles", STR, .min = 1, .max = CONFIG_LIST_MAX,                                    \
             .help =                                                                               \
                 "one or several profiles, separated by commas; later ones override earlier ones")
#define SPRING_LABEL                                                                               \
    KVS_PATH("label", STR, .min = 1, .max = CONFIG_LABEL_MAX,                                      \
             .help = "a branch, tag or commit; (_) stands for a slash")
#define SPRING_MORE                                                                                \
    KVS_QUERY("resolvePlaceholders", STR,                                                          \
              .help = "false: leave ${..} unresolved in merged documents and plain files"),        \
        KVS_QUERY("useDefaultLabel", STR,                                                          \
                  .help = "the profiles are followed by the path of a file, without a label"),     \
        KVS_HEADER("Accept", BYTES, .flags = KVS_PARAM_REPEAT,                                     \
                   .help = "media type of the response, which decides whether it includes the "    \
                           "origins of values"),                                                   \
        IF_NONE_MATCH

static const struct kvs_param SPRING_DOCUMENT_PARAMS[] = {
    KVS_PATH("file", STR, .min = 1, .max = CONFIG_LIST_MAX,
             .help = "NAME-PROFILES.yml, .yaml, .properties or .json"),
    SPRING_MORE,
};
static const struct kvs_param SPRING_SOURCES_PARAMS[] = {SPRING_NAME, SPRING_PROFILES, SPRING_MORE};
static const struct kvs_param SPRING_LABEL_PARAMS[] = {SPRING_NAME, SPRING_PROFILES, SPRING_LABEL,
                                                       SPRING_MORE};
static const struct kvs_param SPRING_FILE_PARAMS[] = {SPRING_NAME, SPRING_PROFILES, SPRING_LABEL,
                                                      PATH, SPRING_MORE};
static const struct kvs_param SPRING_WHO_PARAMS[] = {SPRING_NAME, SPRING_PROFILES};

static const struct kvs_answer SPRING_SOURCES_ANSWERS[] = {
    KVS_ANSWER(200, "application/json", "SpringEnvironment", "ETag",
               "the documents of the application, highest precedence first, each with flat keys"),
};
static const struct kvs_answer SPRING_TEXT_ANSWERS[] = {
    KVS_ANSWER(200, "text/plain", NULL, "ETag", "the text"),
};
static const struct kvs_answer SPRING_STATUS_ANSWERS[] = {
    KVS_ANSWER(200, "application/json", "SpringStatus", NULL, "the status"),
};

static const struct kvs_answer SPRING_MONITOR_ANSWERS[] = {
    KVS_ANSWER(200, "application/json", NULL, NULL, "[\"shop\"], or [\"*\"] for all"),
};

/* ---- the table ------------------------------------------------------------------------------- */

static const struct kvs_method METHODS[] = {
    KVS_METHOD("config.status", GET, "/v1/config", VIEWER, on_status, KVS_ANSWERS(STATUS_ANSWERS),
               .summary = "Show which commit is served and whether the repository is reachable",
               .help =
                   "`refused` lists the problems in invalid files of that commit, with line "
                   "and column, and the version that is served instead. `left_out` names clones, "
                   "submodules and unreadable folders that no application is known to need."),
    KVS_METHOD("config.applications", GET, "/v1/config/applications", VIEWER, on_applications,
               KVS_PARAMS(APPLICATIONS_PARAMS), KVS_ANSWERS(APPLICATIONS_ANSWERS),
               .summary = "List applications and profiles",
               .help = "They are derived from the names of the files."),
    KVS_METHOD("config.get", GET, "/v1/config/{application}/{profile}", VIEWER, on_config,
               .flags = KVS_METHOD_LONG_POLL, KVS_PARAMS(GET_PARAMS), KVS_ANSWERS(GET_ANSWERS),
               .summary = "Get the configuration of an application",
               .help = "Later documents override earlier ones: application.yaml, "
                       "<application>.yaml, then for each profile application-<profile>.yaml, "
                       "<application>-<profile>.yaml; also .yml and .properties. Maps are merged."),
    KVS_METHOD("config.get_label", GET, "/v1/config/{application}/{profile}/{label}", VIEWER,
               on_config, .flags = KVS_METHOD_LONG_POLL, KVS_PARAMS(GET_LABEL_PARAMS),
               KVS_ANSWERS(GET_ANSWERS),
               .summary = "Get the configuration at a branch, tag or commit"),
    KVS_METHOD("config.file", GET, "/v1/config/{application}/{profile}/{label}/files/{path}",
               VIEWER, on_file, KVS_PARAMS(FILE_PARAMS), KVS_ANSWERS(FILE_ANSWERS),
               .summary = "Get a text file from the repository, up to 4 MiB"),
    KVS_METHOD("config.refresh", POST, "/v1/config/refresh", OPERATOR, on_refresh,
               .flags = KVS_METHOD_BODY_OPTIONAL | KVS_METHOD_LONG_POLL | KVS_METHOD_SIGNED,
               KVS_PARAMS(REFRESH_PARAMS), KVS_ANSWERS(STATUS_ANSWERS), .body_types = "*",
               .body_size_max = 1u << 20, .summary = "Refresh from the repository now",
               .help = "The response is sent once the refresh is complete."),
    KVS_METHOD("config.history", GET, "/v1/config/{application}/{profile}/{label}/history/{path}",
               VIEWER, on_history, KVS_PARAMS(HISTORY_PARAMS), KVS_ANSWERS(HISTORY_ANSWERS),
               .summary = "List the commits that changed a file"),
    KVS_METHOD("config.changes", GET, "/v1/config/{application}/{profile}/{label}/changes", VIEWER,
               on_changes, KVS_PARAMS(CHANGES_PARAMS), KVS_ANSWERS(CHANGES_ANSWERS),
               .summary = "Compare a configuration between two commits"),
    KVS_METHOD("config.seal", POST, "/v1/config/seal", VIEWER, on_seal,
               .flags = KVS_METHOD_BODY_REQUIRED, KVS_ANSWERS(SEAL_ANSWERS), .body_types = "*",
               .body_size_max = SECRET_MAX,
               .summary = "Encrypt a value so that only this server can read it"),
    KVS_METHOD("config.validate", POST, "/v1/config/validate", OPERATOR, on_validate,
               .flags = KVS_METHOD_BODY_REQUIRED | KVS_METHOD_LONG_POLL,
               KVS_ANSWERS(VALIDATE_ANSWERS), .body_types = "application/json",
               .body_schema = "ConfigurationFiles", .body_size_max = 16u << 20,
               .summary = "Check whether a commit with these files would be served",
               .help =
                   "Nothing is stored. Files that are not configuration documents are ignored."),
    KVS_METHOD(
        "spring.document", GET, "/{file}", VIEWER, on_spring_document, .flags = KVS_METHOD_FOREIGN,
        KVS_PARAMS(SPRING_DOCUMENT_PARAMS), KVS_ANSWERS(SPRING_TEXT_ANSWERS),
        .summary = "For Spring Cloud Config clients: the configuration as one document",
        .help =
            "Placeholders are resolved. /{label}/{file} returns it at a branch, tag or commit."),
    KVS_METHOD("spring.sources", GET, "/{name}/{profiles}", VIEWER, on_spring_sources,
               .flags = KVS_METHOD_FOREIGN, KVS_PARAMS(SPRING_SOURCES_PARAMS),
               KVS_ANSWERS(SPRING_SOURCES_ANSWERS),
               .summary = "For Spring Cloud Config clients: the configuration of an application"),
    KVS_METHOD("spring.sources_label", GET, "/{name}/{profiles}/{label}", VIEWER, on_spring_label,
               .flags = KVS_METHOD_FOREIGN, KVS_PARAMS(SPRING_LABEL_PARAMS),
               KVS_ANSWERS(SPRING_SOURCES_ANSWERS),
               .summary =
                   "For Spring Cloud Config clients: the configuration at a branch, tag or commit"),
    KVS_METHOD("spring.file", GET, "/{name}/{profiles}/{label}/{path}", VIEWER, on_spring_file,
               .flags = KVS_METHOD_FOREIGN, KVS_PARAMS(SPRING_FILE_PARAMS),
               KVS_ANSWERS(SPRING_TEXT_ANSWERS),
               .summary =
                   "For Spring Cloud Config clients: a plain file with placeholders resolved"),
    KVS_METHOD("spring.health", GET, "/actuator/health", NONE, on_spring_health,
               .flags = KVS_METHOD_FOREIGN, KVS_ANSWERS(SPRING_STATUS_ANSWERS),
               .summary = "For Spring Cloud Config clients: health"),
    KVS_METHOD("spring.encrypt_status", GET, "/encrypt/status", VIEWER, on_spring_encrypt_status,
               .flags = KVS_METHOD_FOREIGN, KVS_ANSWERS(SPRING_STATUS_ANSWERS),
               .summary = "Check whether there is an encryption key"),
    KVS_METHOD("spring.monitor", POST, "/monitor", OPERATOR, on_spring_monitor,
               .flags = KVS_METHOD_FOREIGN | KVS_METHOD_BODY_REQUIRED | KVS_METHOD_LONG_POLL |
                        KVS_METHOD_SIGNED,
               KVS_PARAMS(REFRESH_PARAMS), KVS_ANSWERS(SPRING_MONITOR_ANSWERS), .body_types = "*",
               .body_size_max = 1u << 20,
               .summary = "For Spring Cloud Config webhooks: refresh from the repository now",
               .help = "The response lists the applications that may be affected."),
#define SPRING_SECRET(size_max)                                                                    \
    .flags = KVS_METHOD_FOREIGN | KVS_METHOD_BODY_OPTIONAL, KVS_ANSWERS(SPRING_TEXT_ANSWERS),      \
    .body_types = "*", .body_size_max = (size_max)
    KVS_METHOD("spring.encrypt", POST, "/encrypt", VIEWER, on_spring_encrypt,
               SPRING_SECRET(SECRET_MAX),
               .summary = "Encrypt a value; put {cipher} in front of the result"),
    KVS_METHOD("spring.encrypt_for", POST, "/encrypt/{name}/{profiles}", VIEWER, on_spring_encrypt,
               SPRING_SECRET(SECRET_MAX), KVS_PARAMS(SPRING_WHO_PARAMS),
               .summary = "Encrypt a value for an application; all applications share one key"),
    KVS_METHOD("spring.decrypt", POST, "/decrypt", ADMIN, on_spring_decrypt,
               SPRING_SECRET(SEALED_MAX), .summary = "Decrypt a value, given without {cipher}"),
    KVS_METHOD("spring.decrypt_for", POST, "/decrypt/{name}/{profiles}", ADMIN, on_spring_decrypt,
               SPRING_SECRET(SEALED_MAX), KVS_PARAMS(SPRING_WHO_PARAMS),
               .summary = "Decrypt a value of an application; all applications share one key"),
};

static const struct kvs_schema SCHEMAS[] = {
    {"Configuration", "{application: string, profile: string, label: string, version: string (the "
                      "commit that gives this response), sources: [string] (documents; later ones "
                      "take precedence), config: object, origins?: {*: string}}"},
    {"ConfigurationApplications",
     "{label: string, version: string, applications: [{name: string, profiles: [string]}]}"},
    {"ConfigurationHistory", "{path: string, commits: [{version: string, committed_at: integer, "
                             "author: string, message: string}]}"},
    {"ConfigurationChanges",
     "{from: string, to: string, changes: [{name: string, from?: any, to?: any}]}"},
    {"ConfigurationFiles", "{files: {*: string} (text by name: {\"shop.yaml\": \"a: 1\"})}"},
    {"ConfigurationProblems", "{problem_count: integer, problems: [object] (the first 20), hints?: "
                              "[object], left_out_count?: integer, left_out?: [string] (files in "
                              "folders that are not in search_paths, the first 20)}"},
    {"ConfigurationSource",
     "{repository: string, backend: string, label: string, version: string|null, reachable: "
     "boolean, error: string|null, progress?: string|null, synced_at: integer|null, refused: "
     "{version?: string, problem_count?: integer, problems?: [object]}|null, left_out?: [object]}"},
    {"SpringEnvironment", "{name: string, profiles: [string], label: string, version: string, "
                          "state: string, propertySources: [{name: string, source: object}]}"},
    {"SpringStatus", "{status: string, description?: string}"},
    {NULL, NULL},
};

static void drain(void *arg, void (*done)(void *arg), void *done_arg);

const struct kvs_service_ops config_ops = {
    .size = sizeof config_ops,
    .method_count = KVS_ARRAY_COUNT(METHODS),
    .methods = METHODS,
    .schemas = SCHEMAS,
    .drain = drain,
};

static void drain(void *arg, void (*done)(void *arg), void *done_arg)
{
    struct config *self = arg;

    self->stopping = 1;
    done(done_arg);
}
