/* SPDX-License-Identifier: MIT
 *
 * Determines the cluster and the credentials of this command. A token is only sent to the cluster
 * it belongs to. */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "frame/ctl.h"
#include "kvs/url.h"

#define TOKEN_MAX (64u << 10)
/* A page may have the longest value, with every byte escaped. */
#define ANSWER_BYTES_MAX (UINT64_C(11) * KVS_VALUE_SIZE_MAX) /* the longest reply of Redis fits */

static enum outcome read_token(struct ctl *ctl, const char *path)
{
    struct kvs_error err;
    struct kvs_buf text;
    struct stat status;
    enum outcome how = DONE;

    kvs_buf_init(&text, &ctl_heap, &ctl_memory);
    if (kvs_text_read(&text, path, TOKEN_MAX, &err) != 0) {
        how = fail(ctl, MISUSED, "the token cannot be read: %s", err.msg);
    } else if (strcspn(text.ptr, " \t\r\n") == 0) {
        how = fail(ctl, MISUSED, "%s does not begin with a token: put the token on the first line",
                   path);
    } else {
        ctl->token = textf(ctl, "%.*s", (int)strcspn(text.ptr, " \t\r\n"), text.ptr);
    }
    /* A pipe can be read only once. */
    ctl->token_file = stat(path, &status) == 0 && S_ISREG(status.st_mode) ? path : NULL;
    kvs_buf_fini(&text);
    return how;
}

static const char *env(const char *name)
{
    const char *value = getenv(name);

    return value == NULL || *value == '\0' ? NULL : value;
}

static int is_in_environment(struct kvs_slice endpoint)
{
    const char *all = env("KVS_ENDPOINTS");

    for (struct kvs_slice left = kvs_slice_str(all == NULL ? "" : all); left.len > 0;) {
        if (kvs_slice_eq(kvs_list_next(&left, ','), endpoint)) {
            return 1;
        }
    }
    return 0;
}

/* KVS_CA_FILE replaces the CAs of the system, so it does not apply to an endpoint that may belong
 * to another cluster than KVS_ENDPOINTS. */
static const char *ca_file_for(const char *endpoints)
{
    return env("KVS_ENDPOINTS") == NULL ||
                   is_in_environment(kvs_slice(endpoints, strcspn(endpoints, ",")))
               ? env("KVS_CA_FILE")
               : NULL;
}

static const char *token_for(const char *endpoints)
{
    for (struct kvs_slice left = kvs_slice_str(endpoints); left.len > 0;) {
        if (!is_in_environment(kvs_list_next(&left, ','))) {
            return NULL;
        }
    }
    return env("KVS_TOKEN");
}

/* Determines the cluster from the first of these that is set: an option, the environment, the
 * default context. */
static enum outcome choose(struct ctl *ctl)
{
    const char *endpoint = option_text(ctl, "endpoint"), *context = option_text(ctl, "context");
    /* Commands for config servers ignore KVS_ENDPOINTS, which has no addresses of such servers. */
    int config = (ctl->line.command->flags & COMMAND_CONFIG) != 0, found = 1;
    enum outcome how = DONE;

    if ((endpoint != NULL && *endpoint == '\0') || (context != NULL && *context == '\0')) {
        return fail(ctl, MISUSED,
                    "--endpoint or --context is empty. For the default cluster, leave it out");
    }
    if (endpoint != NULL) {
        ctl->endpoints = endpoint;
        ctl->token = token_for(endpoint);
        ctl->ca_file = strstr(endpoint, "https:") == NULL ? NULL : ca_file_for(endpoint);
    } else if (context == NULL && !config && env("KVS_ENDPOINTS") != NULL) {
        ctl->endpoints = env("KVS_ENDPOINTS");
        ctl->token = env("KVS_TOKEN");
        ctl->ca_file = env("KVS_CA_FILE");
    } else {
        how = context_read(ctl, context != NULL ? context : env("KVS_CONTEXT"), &found);
    }
    if (how == DONE && !found) {
        ctl->endpoints = config ? "http://127.0.0.1:8071" : "http://127.0.0.1:9200";
        ctl->token = env("KVS_TOKEN");
    }
    return how;
}

/* A timeout may only mean that the command had no time left, so it does not hide an earlier
 * cause. */
static void note_cause(struct failure *f, const char *problem)
{
    static const char SILENT[] = "no response", EARLIER[] = "; earlier: ";
    const char *kept = strstr(f->why, EARLIER);
    const char *cause = kept == NULL ? f->why : kept + strlen(EARLIER);
    int is_kept =
        strstr(problem, SILENT) != NULL && *cause != '\0' && strstr(cause, SILENT) == NULL;
    char why[sizeof f->why];

    (void)snprintf(why, sizeof why, "%s%s%.50s", problem, is_kept ? EARLIER : "",
                   is_kept ? cause : "");
    memcpy(f->why, why, sizeof why);
}

/* Records why a server did not respond. Its URL is stored without the path. */
static void note_failure(struct ctl *ctl, const struct kvs_try *t)
{
    size_t len = (size_t)(kvs_url_split(t->url).path - t->url);
    struct failure *f = ctl->failures;
    size_t i;

    for (i = 0; i < ctl->failure_count; i++) {
        if (strlen(f[i].url) == len && memcmp(f[i].url, t->url, len) == 0) {
            break;
        }
    }
    if (i < FAILURES_MAX && len < sizeof f[i].url) {
        (void)snprintf(f[i].url, sizeof f[i].url, "%.*s", (int)len, t->url);
        note_cause(&f[i], t->problem);
        ctl->failure_count = i == ctl->failure_count ? i + 1 : ctl->failure_count;
        (void)snprintf(ctl->waits_for, sizeof ctl->waits_for, "%.60s (%.90s)", f[i].url, f[i].why);
    }
}

static void on_try(void *arg, const struct kvs_try *t)
{
    struct ctl *ctl = arg;
    const char *problem = t->problem == NULL ? "" : t->problem;

    if (t->status == 0 && t->problem != NULL) {
        note_failure(ctl, t);
    } else if (strcmp(problem, "no_leader") == 0) {
        (void)snprintf(ctl->waits_for, sizeof ctl->waits_for, "a leader");
    } else if (strcmp(problem, "not_enough_replicas") == 0) {
        (void)snprintf(ctl->waits_for, sizeof ctl->waits_for, "more replicas to be in sync");
    } else if (*problem != '\0') {
        (void)snprintf(ctl->waits_for, sizeof ctl->waits_for, "the cluster (%s)", problem);
    }
    if (ctl->verbose) {
        live(ctl, "");
        (void)fprintf(stderr, "%s %s  %d %s%s%.1f ms  %s\n", t->verb, shown(ctl, t->url),
                      (int)t->status, shown(ctl, problem), *problem == '\0' ? "" : "  ",
                      (double)t->duration_us / 1000.0, shown(ctl, t->request_id));
    }
}

static int client_new(struct ctl *ctl, int is_observed, struct kvs_client **ret_client,
                      struct kvs_error *err)
{
    uint64_t clients = option_number(ctl, "clients", /* only bench has this option */
                                     option_set(ctl, "rate") ? BENCH_RATE_CLIENTS : 0);

    return kvs_client_new(
        KVS_CLIENT_CONF(.endpoints = ctl->endpoints, .token = ctl->token,
                        .token_file = ctl->token_file, .ca_file = ctl->ca_file,
                        .cert_file = ctl->cert_file, .key_file = ctl->key_file,
                        .timeout_ms =
                            (uint32_t)(ctl->timeout_ms > 86400000u ? 86400000u : ctl->timeout_ms),
                        .connections = (uint32_t)clients, .fail_fast = 1,
                        .answer_bytes_max = ANSWER_BYTES_MAX, .on_try = is_observed ? on_try : NULL,
                        .arg = ctl),
        ret_client, err);
}

struct kvs_client *session_client_new(struct ctl *ctl)
{
    struct kvs_client *client;
    struct kvs_error err;

    return client_new(ctl, 0, &client, &err) == 0 ? client : NULL;
}

void session_unobserve(struct ctl *ctl)
{
    struct kvs_client *client = ctl->verbose ? NULL : session_client_new(ctl);

    if (client != NULL) {
        kvs_client_free(ctl->client);
        ctl->client = client;
    }
}

enum outcome session_open(struct ctl *ctl)
{
    const char *token_file = option_text(ctl, "token-file");
    enum outcome how = choose(ctl);
    struct kvs_error err;

    if (how == DONE && token_file != NULL) {
        how = read_token(ctl, token_file);
    } else if (how == DONE && ctl->token_file != NULL) {
        how = read_token(ctl, ctl->token_file);
    }
    if (how != DONE) {
        return how;
    }
    if (client_new(ctl, 1, &ctl->client, &err) != 0) {
        return fail(ctl, MISUSED, "%s", err.msg);
    }
    return DONE;
}
