/* SPDX-License-Identifier: MIT
 *
 * kvsctl config: shows what a config server reads from git. For the settings of the running
 * cluster, see settings.c. */
#include <stdlib.h>
#include <unistd.h>

#include "config/config.h"

#define SECRET_MAX (64u << 10)

#define COMMIT "%.7s" /* people identify a commit by seven digits */

static const char *label_of(struct ctl *ctl, const json_t *status)
{
    const char *given = option_text(ctl, "label");

    return given == NULL ? s_of(status, "label") : given;
}

static const char *fetched_text(struct ctl *ctl, const json_t *status)
{
    uint64_t synced = u_of(status, "synced_at"), now = now_ms();

    return synced == 0 ? ""
                       : textf(ctl, ", fetched %s ago",
                               span_text(ctl, (now > synced ? now - synced : 0) / 1000 * 1000));
}

/* ---- show ------------------------------------------------------------------------------------ */

struct yaml_line {
    struct yaml_line *next;
    const char *text, *origin; /* origin "": none */
};

struct yaml {
    struct ctl *ctl;
    const json_t *origins;
    struct yaml_line *first, **tail;
    size_t width;
};

/* Writes a scalar as YAML. Strings that YAML would read as another type are quoted, as in JSON. */
static const char *scalar_text(struct ctl *ctl, const json_t *v)
{
    static const char SAFE[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
                               "_-+./@%: ";
    static const char *const WORDS[] = {"true", "false", "null", "yes", "no", "on", "off", NULL};
    const char *s = json_string_value(v);
    const char *out = exact_json(ctl, v);
    char *end;
    int plain = s != NULL && *s != '\0' && s[strspn(s, SAFE)] == '\0' &&
                strchr("-+.@%: ", *s) == NULL && strstr(s, ": ") == NULL &&
                s[strlen(s) - 1] != ' ' && s[strlen(s) - 1] != ':';

    if (plain) {
        (void)strtod(s, &end);
        plain = *end != '\0';
    }
    for (size_t i = 0; plain && WORDS[i] != NULL; i++) {
        plain = strcasecmp(WORDS[i], s) != 0;
    }
    return plain ? s : out;
}

static void add_yaml(struct yaml *y, const char *text, const char *path)
{
    struct yaml_line *line = kvs_arena_alloc(&y->ctl->arena, sizeof *line);
    const char *origin = s_of(y->origins, path), *colon = strrchr(origin, ':');

    /* Omit the column, which is not useful to people. */
    *line = (struct yaml_line){
        NULL, shown(y->ctl, text),
        colon == NULL ? "" : shown(y->ctl, textf(y->ctl, "%.*s", (int)(colon - origin), origin))};
    *y->tail = line;
    y->tail = &line->next;
    y->width = width_of(line->text) > y->width ? width_of(line->text) : y->width;
}

/* Adds the members of a map. The server limits its depth. */
static void add_map(struct yaml *y, const json_t *map, const char *path, int depth)
{
    struct ctl *ctl = y->ctl;
    const char *name;
    json_t *v;

    json_object_foreach((json_t *)(uintptr_t)map, name, v)
    {
        const char *here = textf(ctl, "%s%s%s", path, *path == '\0' ? "" : ".", name);
        json_t *key = json_string(name);
        const char *head = textf(ctl, "%*s%s:", depth * 2, "", scalar_text(ctl, key));

        json_decref(key);
        if (json_is_object(v) && json_object_size(v) > 0) {
            add_yaml(y, head, "");
            add_map(y, v, here, depth + 1);
        } else {
            add_yaml(y, textf(ctl, "%s %s", head, scalar_text(ctl, v)), here);
        }
    }
}

static void print_yaml(struct ctl *ctl, const json_t *document)
{
    struct yaml y = {.ctl = ctl, .origins = json_object_get(document, "origins")};

    y.tail = &y.first;
    add_map(&y, json_object_get(document, "config"), "", 0);
    for (const struct yaml_line *l = y.first; l != NULL; l = l->next) {
        if (*l->origin == '\0') {
            (void)printf("%s\n", l->text);
        } else {
            (void)printf("%s%*s%s# %s%s\n", l->text, (int)(y.width - width_of(l->text) + 2), "",
                         paint(ctl, stdout, FAINT), l->origin, paint(ctl, stdout, PLAIN));
        }
    }
}

static enum outcome show_run(struct ctl *ctl)
{
    const json_t *status = ctl_get(ctl, "/v1/config"), *o;

    if (status == NULL) {
        return ctl->outcome;
    }
    o = ctl_get_exact(ctl, path_of(ctl, "/v1/config/%s/%s/%s?origins=true", ctl->line.words[0],
                                   ctl->line.words[1], label_of(ctl, status)));
    if (o == NULL) {
        return ctl->outcome;
    }
    if (ctl->output == OUTPUT_JSON) {
        put_json(ctl, json_object_get(o, "config"));
        return DONE;
    }
    if (ctl->output == OUTPUT_NAME) {
        put_one(ctl, o, "version");
        return DONE;
    }
    (void)printf("# %s at " COMMIT "%s\n", shown(ctl, s_of(o, "label")), s_of(o, "version"),
                 fetched_text(ctl, status));
    print_yaml(ctl, o);
    return DONE;
}

/* ---- diff, history --------------------------------------------------------------------------- */

static enum outcome diff_run(struct ctl *ctl)
{
    const char *const *words = ctl->line.words;
    const json_t *status = words[3] != NULL ? NULL : ctl_get(ctl, "/v1/config"), *o, *list, *c;
    struct table t;
    size_t i;

    if (words[3] == NULL && status == NULL) {
        return ctl->outcome;
    }
    o = ctl_get_exact(ctl, path_of(ctl, "/v1/config/%s/%s/%s/changes?from=%s", words[0], words[1],
                                   status == NULL ? words[3] : label_of(ctl, status), words[2]));
    list = json_object_get(o, "changes");
    if (put_response(ctl, list, "name")) {
        return ctl->outcome;
    }
    (void)printf("%s %s: %s between " COMMIT " and " COMMIT ".\n", words[0], words[1],
                 json_array_size(list) == 0
                     ? "nothing differs"
                     : plural(ctl, json_array_size(list), "value differs", "values differ"),
                 s_of(o, "from"), s_of(o, "to"));
    table_begin(&t, ctl, "VALUE|WAS|IS");
    json_array_foreach(list, i, c)
    {
        const json_t *from = json_object_get(c, "from"), *to = json_object_get(c, "to");

        TABLE_ROW(&t, ' ', s_of(c, "name"), from == NULL ? "not there" : scalar_text(ctl, from),
                  to == NULL ? "gone" : scalar_text(ctl, to));
    }
    table_print_below(&t);
    return DONE;
}

static enum outcome history_run(struct ctl *ctl)
{
    const char *const *words = ctl->line.words;
    const json_t *status = ctl_get(ctl, "/v1/config"), *list, *c;
    struct table t;
    size_t i;

    if (status == NULL) {
        return ctl->outcome;
    }
    list = json_object_get(ctl_get(ctl, textf(ctl, "%s?limit=%" PRIu64,
                                              path_of(ctl, "/v1/config/%s/default/%s/history/%s",
                                                      words[0], label_of(ctl, status), words[1]),
                                              option_number(ctl, "limit", 20))),
                           "commits");
    if (put_response(ctl, list, "version")) {
        return ctl->outcome;
    }
    table_begin(&t, ctl, "COMMIT|WHEN|WHO|WHAT");
    json_array_foreach(list, i, c)
    {
        TABLE_ROW(&t, ' ', textf(ctl, COMMIT, s_of(c, "version")),
                  time_text(ctl, u_of(c, "committed_at")), s_of(c, "author"), s_of(c, "message"));
    }
    (void)printf("%s: %s.\n", shown(ctl, words[1]),
                 t.row_count == 0 ? "no commit has changed it"
                                  : plural(ctl, t.row_count, "commit", "commits"));
    table_print_below(&t);
    return DONE;
}

/* ---- status, refresh ------------------------------------------------------------------------- */

void problems_print(struct ctl *ctl, FILE *to, const json_t *list, const char *before)
{
    const json_t *p;
    size_t i;

    json_array_foreach(list, i, p)
    {
        const char *serving = s_of(p, "serving");

        (void)fprintf(to, "%s%s", before, shown(ctl, s_of(p, "file")));
        if (u_of(p, "line") > 0) {
            (void)fprintf(to, ":%" PRIu64 ":%" PRIu64, u_of(p, "line"), u_of(p, "column"));
        }
        (void)fprintf(
            to, ": %s%s\n", shown(ctl, s_of(p, "detail")),
            strcmp(serving, "last good version") == 0 ? ". Its last good version is served" : "");
    }
}

/* Prints the problems of the repository. Returns TROUBLE, or DONE if there are none. */
static enum outcome say_problems(struct ctl *ctl, const json_t *status)
{
    const json_t *refused = json_object_get(status, "refused");
    uint64_t count = u_of(refused, "problem_count");

    if (has(status, "error")) {
        (void)printf("%s the last refresh has failed: %s\n", painted(ctl, '!'),
                     shown(ctl, s_of(status, "error")));
    }
    if (count > 0) {
        (void)printf("%s %s in this version:\n", painted(ctl, 'X'),
                     plural(ctl, count, "error", "errors"));
        problems_print(ctl, stdout, json_object_get(refused, "problems"), "  ");
    }
    if (json_array_size(json_object_get(status, "left_out")) > 0) {
        (void)puts("left out:");
        problems_print(ctl, stdout, json_object_get(status, "left_out"), "  ");
    }
    return count > 0 || has(status, "error") ? TROUBLE : DONE;
}

static enum outcome status_run(struct ctl *ctl)
{
    const json_t *status = ctl_get(ctl, "/v1/config");

    if (status == NULL) {
        return ctl->outcome;
    }
    if (!for_people(ctl)) {
        put_one(ctl, status, "version");
        return has(status, "refused") || has(status, "error") ? TROUBLE : DONE;
    }
    (void)puts(shown(ctl, s_of(status, "repository")));
    if (has(status, "version")) {
        (void)printf("serving %s at " COMMIT "%s\n", shown(ctl, s_of(status, "label")),
                     s_of(status, "version"), fetched_text(ctl, status));
    } else {
        (void)printf("nothing is served yet%s%s\n", has(status, "progress") ? ": " : "",
                     shown(ctl, s_of(status, "progress")));
    }
    return say_problems(ctl, status);
}

static enum outcome refresh_run(struct ctl *ctl)
{
    const json_t *before = ctl_get(ctl, "/v1/config"), *after;
    const char *was, *is;

    if (before == NULL) {
        return ctl->outcome;
    }
    after = ctl_send(ctl, "POST", "/v1/config/refresh", NULL);
    if (after == NULL) {
        return ctl->outcome;
    }
    if (!for_people(ctl)) {
        put_one(ctl, after, "version");
        return has(after, "refused") || has(after, "error") ? TROUBLE : DONE;
    }
    was = s_of(before, "version");
    is = s_of(after, "version");
    if (*is == '\0') {
        tell(ctl, "nothing is served yet");
    } else {
        tell(ctl, "serving %s at " COMMIT "%s", s_of(after, "label"), is,
             strcmp(was, is) == 0 ? ", unchanged"
             : *was == '\0'       ? ""
                                  : textf(ctl, ", previously " COMMIT, was));
    }
    return say_problems(ctl, after);
}

/* ---- encrypt --------------------------------------------------------------------------------- */

static enum outcome encrypt_run(struct ctl *ctl)
{
    struct kvs_error err;
    struct kvs_buf secret;
    struct kvs_result *r;
    enum outcome how;

    kvs_buf_init(&secret, &ctl_heap, &ctl_memory);
    if (kvs_text_read(&secret, NULL, SECRET_MAX, &err) != 0) {
        kvs_buf_fini(&secret);
        if (err.code == KVS_ETOOBIG) {
            return fail(ctl, MISUSED, "a secret can have at most 64 KiB");
        }
        return fail(ctl, MISUSED, "%s%s", err.msg,
                    err.code == KVS_EFORMAT ? ". Encode binary data with base64" : "");
    }
    /* A newline at the end was added by an editor, and is not part of the secret. */
    secret.len -= secret.len > 0 && secret.ptr[secret.len - 1] == '\n';
    if (secret.len == 0) {
        (void)fail(ctl, DONE, "the secret is empty. It is read from standard input");
    }
    (void)kvs_ask_run(ctl->client,
                      &(struct kvs_ask){.verb = "POST",
                                        .path = "/v1/config/seal",
                                        .body = kvs_buf_slice(&secret),
                                        .content_type = "application/octet-stream",
                                        .flags = KVS_ASK_REPEATABLE},
                      &r);
    explicit_bzero(secret.ptr, secret.cap);
    kvs_buf_fini(&secret);
    how = r->code != 0 ? fail_result(ctl, r) : DONE;
    if (how == DONE) {
        (void)printf("%.*s\n", (int)r->body.len, r->body.ptr);
    }
    kvs_result_free(r);
    return how;
}

/* ---- commands -------------------------------------------------------------------------------- */

static const struct option_row LABEL_OPTIONS[] = {
    {"label", "BRANCH", "branch, tag or commit; default: the one that is served", OPTION_TEXT},
    {NULL, NULL, NULL, 0},
};

static const struct option_row HISTORY_OPTIONS[] = {
    {"label", "BRANCH", "branch, tag or commit; default: the one that is served", OPTION_TEXT},
    {"limit", "N", "at most this many commits; default: 20", OPTION_NUMBER},
    {NULL, NULL, NULL, 0},
};

const struct command CONFIG_COMMANDS[] = {
    {"config", "show", "APPLICATION PROFILE", "show a configuration and the origin of each value",
     LABEL_OPTIONS,
     "kvsctl config show shop production\n"
     "kvsctl config show shop production --label v1.2 -o json",
     show_run, COMMAND_CONFIG, NULL},
    {"config", "diff", "APPLICATION PROFILE FROM [TO]",
     "show which values differ between two commits", LABEL_OPTIONS,
     "kvsctl config diff shop production 91be07d\n"
     "kvsctl config diff shop production 91be07d 4f1c2ab",
     diff_run, COMMAND_CONFIG, NULL},
    {"config", "history", "APPLICATION FILE", "list the commits that changed a file",
     HISTORY_OPTIONS, "kvsctl config history shop shop-production.yaml", history_run,
     COMMAND_CONFIG, NULL},
    {"config", "status", NULL, "show what is served, and any errors", NULL, "kvsctl config status",
     status_run, COMMAND_CONFIG, NULL},
    {"config", "validate", "[DIRECTORY]", "check local files as the server would", NULL,
     "kvsctl config validate .", validate_run, COMMAND_CONFIG, NULL},
    {"config", "compare", "URL", "compare the responses with those of a Spring Cloud Config server",
     LABEL_OPTIONS,
     "kvsctl config compare http://config.example.org:8888\n"
     "kvsctl config compare https://user:password@config.example.org --label v1",
     compare_run, COMMAND_CONFIG, NULL},
    {"config", "refresh", NULL, "fetch the repository now", NULL, "kvsctl config refresh",
     refresh_run, COMMAND_CONFIG, NULL},
    {"config", "encrypt", NULL, "encrypt a secret for the server", NULL,
     "kvsctl config encrypt < password.txt", encrypt_run, COMMAND_CONFIG | COMMAND_READS_STDIN,
     NULL},
    {.noun = NULL},
};
