/* SPDX-License-Identifier: MIT
 *
 * What this server has, and what would keep it from restarting; see host->checkup. Its services
 * pass that on to the status of the cluster.
 *
 * A running server has what it needs in memory. So a file that was spoilt does no harm until the
 * next start, which may be months later, and on all servers at once. */
#include <errno.h>
#include <pthread.h>
#include <stdarg.h>
#include <time.h>
#include <unistd.h>

#include "host/facts.h"
#include "host/host_private.h"
#include "kvs/batch.h"

#define TEXT_SIZE 512u
#define TOLD_MAX  32u /* findings of plugins; further ones are not shown */

static const struct {
    const char *code;
    int is_fault;
    const char *advice;
} KINDS[KVS__FINDING_COUNT] = {
    [KVS__SETTINGS_INVALID] =
        {"settings_invalid", 1,
         "correct that before it stops. Its log has all errors after a reload"},
    [KVS__SETTINGS_DOUBTFUL] = {"settings_doubtful", 0, "correct it, unless that is intended"},
    [KVS__PLUGIN_GONE] = {"plugin_gone", 1, "install it again, or remove it from the settings"},
    [KVS__DATA_GONE] =
        {"data_gone", 1,
         "do not stop it. Put the directory back, or save the data with kvsctl backup FOLDER"},
    [KVS__KEYS_UNREADABLE] = {"keys_unreadable", 1,
                              "do not stop it. Put its keys back or, if they are lost, a new one"},
    [KVS__KEY_MISSING] = {"key_missing", 1,
                          "do not stop it. Put the key back or, if it is lost, save the data under "
                          "a new one: kvsctl encryption rewrite --drop-history"},
    [KVS__KEY_EXPOSED] = {"key_exposed", 0,
                          "keep it outside of the data directory, with chmod o-rwx"},
    [KVS__RELOAD_FAILED] = {"not_reloaded", 0, "check its files, and reload it"},
    [KVS__RESTART_NEEDED] = {"restart_needed", 0, "if that is intended, restart it"},
    [KVS__CONFIG_SILENT] = {"config_server_silent", 0,
                            "start the config server, or correct config_server in its settings"},
};

static char texts[KVS__FINDING_COUNT][TEXT_SIZE]; /* "": not found; guarded by: lock */
static struct told {
    const void *by; /* NULL: the entry is free */
    struct kvs_finding finding;
    uint64_t until_ms;
    char text[TEXT_SIZE];
} told[TOLD_MAX]; /* guarded by: lock */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static void cut_to_utf8(char *text)
{
    while (!kvs_utf8_valid(kvs_slice_str(text))) {
        text[strlen(text) - 1] = '\0';
    }
}

void kvs__finding_set(enum kvs__finding which, const char *fmt, ...)
{
    char *text = texts[which];
    va_list args;

    (void)pthread_mutex_lock(&lock);
    va_start(args, fmt);
    (void)vsnprintf(text, TEXT_SIZE, fmt, args);
    va_end(args);
    cut_to_utf8(text);
    (void)pthread_mutex_unlock(&lock);
}

void kvs__finding_clear(enum kvs__finding which)
{
    kvs__finding_set(which, "%s", "");
}

int kvs__finding_stands(enum kvs__finding which)
{
    int stands;

    (void)pthread_mutex_lock(&lock);
    stands = texts[which][0] != '\0';
    (void)pthread_mutex_unlock(&lock);
    return stands;
}

void kvs__finding_of_plugin(void *ctx, const struct kvs_finding *finding)
{
    (void)pthread_mutex_lock(&lock);
    for (struct told *t = told; t < told + TOLD_MAX; t++) {
        if (t->by == NULL || (t->by == ctx && strcmp(t->finding.name, finding->name) == 0)) {
            t->until_ms = finding->text[0] == '\0' ? finding->from_ms : UINT64_MAX;
            if (t->by != NULL && finding->text[0] == '\0' && finding->from_ms != 0) {
                break; /* the former text holds until then */
            }
            t->by = ctx;
            t->finding = *finding;
            t->finding.text = t->text;
            (void)snprintf(t->text, sizeof t->text, "%s", finding->text);
            cut_to_utf8(t->text);
            break;
        }
    }
    (void)pthread_mutex_unlock(&lock);
}

void kvs__plugin_files_check(void)
{
    for (uint32_t n = 0; n < kvs__instance_count(); n++) {
        const struct kvs__instance *i = kvs__instance(n);

        if (!i->is_dropped && access(i->path, F_OK) != 0 && errno == ENOENT) {
            kvs__finding_set(KVS__PLUGIN_GONE, "could not restart: the plugin '%s' is gone",
                             i->path);
            return;
        }
    }
    kvs__finding_clear(KVS__PLUGIN_GONE);
}

static uint32_t token_digest(const struct kvs__token *t)
{
    const char *tables = t->tables == NULL ? "*" : t->tables;
    uint32_t sum = kvs_crc32c(t->role, t->hash, KVS__TOKEN_HASH_SIZE);

    sum = kvs_crc32c(sum ^ t->expires_s, tables, strlen(tables) + 1);
    return t->restrictions == NULL ? sum
                                   : kvs_crc32c(sum, t->restrictions, strlen(t->restrictions));
}

/* A number that is the same on servers whose files let the same callers in. */
static uint32_t callers_digest(void)
{
    const struct kvs__tokens *tokens = &kvs__access_now()->tokens;
    const struct kvs_str_list *grants = &kvs__settings_now()->conf.access.grants;
    uint32_t sum = 0;

    for (uint32_t i = 0; i < tokens->count; i++) {
        sum += token_digest(&tokens->list[i]);
    }
    for (uint64_t i = 0; i < grants->count; i++) {
        sum = kvs_crc32c(sum, grants->items[i], strlen(grants->items[i]));
    }
    return sum;
}

static void put_finding(struct kvs_buf *out, const struct kvs_finding *f)
{
    if (f->text[0] != '\0' && f->from_ms / 1000 <= (uint64_t)time(NULL)) {
        kvs_json_comma(out);
        kvs_buf_printf(out, "{\"fault\":%s", f->is_fault ? "true" : "false");
        kvs_json_text(out, "code", f->name);
        kvs_json_text(out, "text", f->text);
        kvs_json_text(out, "advice", f->advice);
        kvs_buf_append_str(out, "}");
    }
}

/* Transports that share a certificate say the same about it. */
static int is_repeated(const struct told *t)
{
    const struct told *first = told;

    while (strcmp(first->text, t->text) != 0) {
        first++;
    }
    return first != t;
}

static void put_findings(struct kvs_buf *out)
{
    kvs_buf_append_str(out, ",\"findings\":[");
    (void)pthread_mutex_lock(&lock);
    for (size_t i = 0; i < KVS__FINDING_COUNT; i++) {
        put_finding(out, &(struct kvs_finding){.name = KINDS[i].code,
                                               .advice = KINDS[i].advice,
                                               .text = texts[i],
                                               .is_fault = (uint32_t)KINDS[i].is_fault});
    }
    for (const struct told *t = told; t < told + TOLD_MAX && t->by != NULL; t++) {
        if (!is_repeated(t) && (uint64_t)time(NULL) < t->until_ms / 1000) {
            put_finding(out, &t->finding);
        }
    }
    (void)pthread_mutex_unlock(&lock);
    kvs_buf_append_str(out, "]");
}

static void put_plugins(struct kvs_buf *out, const char *start, int only_dropped)
{
    kvs_buf_append_str(out, start);
    for (uint32_t n = 0; n < kvs__instance_count(); n++) {
        if (!only_dropped || kvs__instance(n)->is_dropped) {
            kvs_json_comma(out);
            kvs_json_str(out, kvs_slice_str(kvs__instance(n)->component));
        }
    }
    kvs_buf_append_str(out, "]");
}

/* The options in which all servers must agree. */
static void put_shared(struct kvs_buf *out)
{
    kvs_buf_append_str(out, ",\"shared\":{");
    for (uint32_t n = 0; n < kvs__instance_count(); n++) {
        const struct kvs__instance *i = kvs__instance(n);

        for (const struct kvs_opt *o = i->plugin->opts; o != NULL && o->type != KVS_OPT_END; o++) {
            if ((kvs__option_flags(i->plugin, o) & KVS_OPT_SHARED) != 0) {
                kvs_json_comma(out);
                kvs_buf_printf(out, "\"%s.%s\":", i->conf_path, o->name);
                kvs__conf_opt_json(out, o, i->conf);
            }
        }
    }
    kvs_buf_append_str(out, "}");
}

void kvs__checkup(void *ctx, struct kvs_buf *out)
{
    char users[KVS_FACT_SIZE];

    (void)ctx;
    put_plugins(out, "{\"plugins\":[", 0);
    put_plugins(out, ",\"dropped\":[", 1);
    kvs__keys_json(out);
    if (kvs__access_now()->has_tokens) {
        kvs_buf_printf(out, ",\"callers\":%u", callers_digest());
    }
    if (kvs__fact_get(NULL, KVS__USERS_FACT, users)) {
        kvs_json_text(out, "users", users);
    }
    put_shared(out);
    put_findings(out);
    kvs_buf_append_str(out, "}");
}
