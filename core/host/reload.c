/* SPDX-License-Identifier: MIT
 *
 * SIGHUP: reads the settings again. They are first checked completely, as at startup; if there is
 * any error, nothing changes, except that deleted tokens end. Then options marked RELOAD are
 * applied plugin by plugin. Options that need a restart keep their values and are listed in the
 * log, in /readyz and as a metric, until they are changed back or the server restarts. */
#include <pthread.h>

#include "base/mem.h"
#include "base/pages.h"
#include "host/host_private.h"
#include "obs/log.h"

#define NEEDED_SIZE 2000u
#define EXAMINE_MS  5000u /* in the place of a reload_interval of 0 */
#define NOT_READ    "has files that have changed since it has read them"

struct needed {
    uint32_t count;
    char names[NEEDED_SIZE]; /* "a","b": as many names as fit */
};

static struct needed needed; /* guarded by: lock */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct needed found; /* filled while SIGHUP is handled */

static void needs_restart(const char *path, const char *option, const char *change)
{
    size_t len = strlen(found.names), room = sizeof found.names - len;
    int n = snprintf(found.names + len, room, "%s\"%s%s%s\"", len == 0 ? "" : ",", path,
                     option[0] == '\0' ? "" : ".", option);

    if (n < 0 || (size_t)n >= room) {
        found.names[len] = '\0';
    }
    found.count++;
    KVS__LOG(KVS_LOG_WARN, "host", "needs_restart", "option=%s%s%s change=%s", path,
             option[0] == '\0' ? "" : ".", option, change);
}

uint32_t kvs__restart_needed(struct kvs_buf *b)
{
    uint32_t count;

    (void)pthread_mutex_lock(&lock);
    count = needed.count;
    if (b != NULL) {
        kvs_buf_append_str(b, needed.names);
    }
    (void)pthread_mutex_unlock(&lock);
    return count;
}

static int same_option(const struct kvs_opt *o, const void *a, const void *b)
{
    struct kvs_opt plain = *o;
    struct kvs_buf ta, tb;
    int same;

    plain.flags &= ~KVS_OPT_SECRET; /* compare the actual values, not "***" */
    kvs_buf_init(&ta, kvs__mem_host(), &kvs__mem_core);
    kvs_buf_init(&tb, kvs__mem_host(), &kvs__mem_core);
    kvs__conf_opt_text(&ta, &plain, a);
    kvs__conf_opt_text(&tb, &plain, b);
    same = kvs_slice_eq(kvs_buf_slice(&ta), kvs_buf_slice(&tb));
    kvs_buf_fini(&ta);
    kvs_buf_fini(&tb);
    return same;
}

/* Compares old and new options. A changed option that needs a restart is recorded, and keeps its
 * old value in `fresh`. Returns the number of other changed options. */
static uint32_t keep_fixed(const char *path, const struct kvs_opt *opts, const void *now,
                           void *fresh)
{
    uint32_t changed = 0;

    for (const struct kvs_opt *o = opts; o != NULL && o->type != KVS_OPT_END; o++) {
        if (same_option(o, now, fresh)) {
            continue;
        }
        if ((o->flags & KVS_OPT_RELOAD) != 0) {
            changed++;
        } else {
            needs_restart(path, o->name, "value");
            memcpy((char *)fresh + o->offset, (const char *)now + o->offset, kvs_opt_size(o));
        }
    }
    return changed;
}

static struct kvs__instance *find(const char *kind, const char *name)
{
    for (uint32_t n = 0; n < kvs__instance_count(); n++) {
        struct kvs__instance *i = kvs__instance(n);

        if (strcmp(kvs_kind_names[i->plugin->kind], kind) == 0 && strcmp(i->name, name) == 0) {
            return i;
        }
    }
    return NULL;
}

static void prepare(struct kvs__conf *fresh, const char *kind, struct kvs__node *node)
{
    struct kvs__instance *i = find(kind, node->key);

    if (i != NULL) {
        i->fresh_node = node;
        i->fresh_conf = kvs__instance_fill(fresh, i, node);
    } else {
        /* A new plugin is loaded at the next start. Open it only to report errors in its
         * settings. */
        i = kvs__instance_open(fresh, kind, node);
    }
    if (i != NULL) {
        kvs__instance_check_needs(fresh, i, node);
    }
}

static void name_added(struct kvs__conf *fresh, const char *kind, struct kvs__node *node)
{
    char path[80];

    (void)fresh;
    if (find(kind, node->key) == NULL) {
        (void)snprintf(path, sizeof path, "plugins.%s.%s", kind, node->key);
        needs_restart(path, "", "added");
    }
}

static void reload_one(struct kvs__instance *i)
{
    const struct kvs_plugin *p = i->plugin;
    struct kvs_error err = {0};
    uint32_t changed;

    if (i->fresh_conf == NULL) {
        needs_restart(i->conf_path, "", "removed");
        return;
    }
    changed = keep_fixed(i->conf_path, p->opts, i->conf, i->fresh_conf);
    if (!KVS_HAS(p, reload) || p->reload == NULL || i->state != KVS__STARTED) {
        return;
    }
    /* Call it even if no option changed: certificates on disk may have been renewed. */
    if (p->reload(i->self, i->fresh_conf, &err) != 0) {
        KVS__LOG(KVS_LOG_ERROR, "host", "reload_failed", "plugin=%s error='%s'", i->component,
                 err.msg);
        kvs__finding_set(KVS__RELOAD_FAILED, "has not reloaded %s: %s", i->component, err.msg);
        return;
    }
    i->conf = i->fresh_conf;
    i->node = i->fresh_node;
    KVS__LOG(KVS_LOG_INFO, "host", "reloaded", "plugin=%s options_changed=%u", i->component,
             changed);
}

/* Reads the section config_server. Problems are reported in c. Returns 0 if there is no such
 * section, or no config server is in use. */
static int served_read(struct kvs__conf *c, struct kvs__served_conf *ret)
{
    const struct kvs__node *section = kvs__node_get(kvs__conf_root(c), "config_server");

    memset(ret, 0, sizeof *ret);
    if (section != NULL) {
        kvs__conf_apply(c, section, "config_server", kvs__served_opts, ret);
    }
    return section != NULL && kvs__served_now() != NULL;
}

/* Reads the settings as a start would, and notes whether that would fail. If they are valid, it
 * fills *ret_node and fresh_conf of the plugins that stay; otherwise it returns NULL. */
static const struct kvs__access *read_anew(struct kvs__conf *fresh,
                                           const struct kvs__node_conf *node,
                                           struct kvs__node_conf *ret_node)
{
    const struct kvs__access *access = NULL;
    struct kvs__served_conf served;
    uint32_t threads;
    char error[400];

    if (fresh == NULL) {
        return NULL;
    }
    for (uint32_t n = 0; n < kvs__instance_count(); n++) {
        kvs__instance(n)->fresh_conf = NULL;
    }
    if (!kvs__conf_unreadable(fresh)) {
        kvs__settings_read(fresh, ret_node, &threads);
        (void)served_read(fresh, &served);
        (void)kvs__loader_dirs(&ret_node->plugin_dir); /* where the next start will look */
        kvs__plugins_each(fresh, prepare);
        kvs__keys_check(fresh, ret_node, 0);
        access = kvs__instances_access(fresh, &ret_node->access);
    }
    if (access == NULL || kvs__conf_errors(fresh) > 0) {
        kvs__conf_error_first(fresh, error, sizeof error);
        kvs__finding_set(KVS__SETTINGS_INVALID, "could not restart: %s", error);
        return NULL;
    }
    for (uint32_t n = 0; n < kvs__instance_count(); n++) {
        kvs__instance(n)->is_dropped = kvs__instance(n)->fresh_conf == NULL;
    }
    if (strcmp(ret_node->id, node->id) != 0 && strcmp(ret_node->data_dir, node->data_dir) == 0) {
        kvs__finding_set(KVS__SETTINGS_INVALID,
                         "could not restart: node.id is now '%s', but its data belongs to '%s'",
                         ret_node->id, node->id);
    } else {
        kvs__finding_clear(KVS__SETTINGS_INVALID);
    }
    return access;
}

/* Checks the files without applying them. */
static void examine(const struct kvs__run_args *args, const struct kvs__node_conf *node)
{
    struct kvs__conf *fresh = kvs__served_load(args->conf_path, args->sets, args->set_count);
    struct kvs__node_conf fresh_node;

    kvs__keys_examine(read_anew(fresh, node, &fresh_node) != NULL ? &fresh_node : node);
    kvs__finding_set(KVS__RELOAD_FAILED, NOT_READ);
    kvs__conf_free(fresh);
}

/* A fault may end although no watched file changes: a plugin is installed, or a vault is back.
 * Returns whether settings that were invalid have become valid. */
static int faults_review(const struct kvs__run_args *args, const struct kvs__node_conf *node,
                         uint64_t now_ms)
{
    static uint64_t reviewed_ms;
    struct kvs__node_conf fresh_node;
    struct kvs__conf *fresh;

    if (now_ms - reviewed_ms < EXAMINE_MS) {
        return 0;
    }
    reviewed_ms = now_ms;
    if (kvs__finding_stands(KVS__KEYS_UNREADABLE)) {
        kvs__keys_retry(node);
    }
    if (!kvs__finding_stands(KVS__SETTINGS_INVALID)) {
        return 0;
    }
    fresh = kvs__served_load(args->conf_path, args->sets, args->set_count);
    (void)read_anew(fresh, node, &fresh_node);
    kvs__conf_free(fresh);
    return !kvs__finding_stands(KVS__SETTINGS_INVALID);
}

int kvs__reload_is_due(const struct kvs__run_args *args, const struct kvs__node_conf *node)
{
    static uint64_t polled_ms;
    uint64_t now_ms = kvs__mono_ns() / 1000000u;
    int is_automatic = node->reload_interval_ms != 0;
    const char *path;

    if (now_ms - polled_ms < (is_automatic ? node->reload_interval_ms : EXAMINE_MS)) {
        return 0;
    }
    polled_ms = now_ms;
    path = is_automatic ? kvs__watch_poll() : NULL;
    if (path != NULL) {
        KVS__LOG(KVS_LOG_INFO, "host", "file_changed", "file='%s'", path);
    } else if (kvs__watch_has_news()) {
        examine(args, node);
    } else if (faults_review(args, node, now_ms)) {
        kvs__finding_set(KVS__RELOAD_FAILED, NOT_READ);
    }
    kvs__datadir_check();
    kvs__plugin_files_check();
    kvs__rekey_review();
    return is_automatic && (kvs__pages_limit_changed() || path != NULL);
}

static void needed_publish(void)
{
    (void)pthread_mutex_lock(&lock);
    needed = found;
    (void)pthread_mutex_unlock(&lock);
    if (found.count > 0) {
        kvs__finding_set(KVS__RESTART_NEEDED, "has changes that wait for a restart: %s",
                         found.names);
    } else {
        kvs__finding_clear(KVS__RESTART_NEEDED);
    }
}

void kvs__reload(const struct kvs__run_args *args, struct kvs__conf *c, struct kvs__node_conf *node)
{
    struct kvs__conf *fresh = kvs__served_load(args->conf_path, args->sets, args->set_count);
    const struct kvs__access *access;
    struct kvs__node_conf fresh_node;
    struct kvs__served_conf served;
    uint32_t changed;

    KVS__LOG(KVS_LOG_INFO, "host", "reloading", "file='%s'", args->conf_path);
    (void)kvs__pages_limit_changed(); /* this reload applies it */
    access = read_anew(fresh, node, &fresh_node);
    kvs__finding_clear(KVS__RELOAD_FAILED);
    if (access != NULL && access->lacks_secret && !kvs__access_lacks_secret()) {
        kvs__access_need_secret(fresh, access);
        kvs__finding_set(KVS__RELOAD_FAILED, "lacks node.access.cluster_secret_file");
    }
    if (access == NULL || kvs__conf_errors(fresh) > 0) {
        if (fresh != NULL) {
            kvs__conf_errors_print(fresh, stderr);
        }
        KVS__LOG(KVS_LOG_ERROR, "host", "reload_refused",
                 "reason='the configuration has errors; nothing changed'");
        kvs__conf_free(fresh);
        kvs__access_withdraw(c, &node->access);
        kvs__keys_examine(node);
        return;
    }
    memset(&found, 0, sizeof found);
    changed = keep_fixed("node", kvs__node_opts, node, &fresh_node);
    if (served_read(fresh, &served)) {
        (void)keep_fixed("config_server", kvs__served_opts, kvs__served_now(), &served);
    }
    *node = fresh_node;
    kvs__settings_show(fresh, node);
    kvs__log_levels_apply(node);
    kvs__tokens_warn(&access->tokens);
    kvs__datadir_note_tokens(node->access.tokens_file);
    kvs__access_apply(access);
    kvs__keys_reload(node);
    for (uint32_t n = 0; n < kvs__instance_count(); n++) {
        reload_one(kvs__instance(n));
    }
    kvs__trail_review();
    kvs__plugins_each(fresh, name_added);
    needed_publish();
    /* The new tree now belongs to c, because instances and `node` point into it. */
    kvs__conf_adopt(c, fresh);
    KVS__LOG(KVS_LOG_INFO, "host", "reloaded", "file='%s' node_options_changed=%u", args->conf_path,
             changed);
}
