/* SPDX-License-Identifier: MIT
 *
 * The keys of node.encryption; see host_private.h and kvs/encryption.h.
 *
 * A server never runs without a key that one of its files is under. The files themselves say which
 * these are (rekey.c), so there is no list that could be lost or outdated. That is checked before
 * any plugin starts, and before a reload removes a key. A reload cannot remove the first key, since
 * a file may be begun under it at any moment. */
#define _GNU_SOURCE /* realpath */
#include <inttypes.h>
#include <limits.h>
#include <pthread.h>
#include <stdlib.h>

#include "encryption/keyring.h"
#include "host/host_private.h"
#include "kvs/persistence.h"
#include "obs/log.h"

static struct keyring *ring;
static struct kvs_error reload_error; /* guarded by: lock */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

const struct kvs_keys *kvs__keys(void)
{
    return ring == NULL ? NULL : keyring_table(ring);
}

/* ---- the settings ---------------------------------------------------------------------------- */

static int has_file(const struct kvs__node_conf *node)
{
    return node->key_file != NULL && node->key_file[0] != '\0';
}

static int must_encrypt(const struct kvs_plugin *p)
{
    return p->kind == KVS_KIND_CONSENSUS ||
           (p->kind == KVS_KIND_PERSISTENCE && (p->caps & KVS_PERSISTENCE_CAP_DURABLE) != 0);
}

void kvs__keys_check(struct kvs__conf *c, const struct kvs__node_conf *node, int reads)
{
    int has_command = node->key_command.count > 0;
    const char *path = has_command ? "node.encryption.key_command" : "node.encryption.key_file";
    const struct kvs__node *at =
        kvs__conf_opt_node(kvs__node_get(kvs__conf_root(c), "node"), path + strlen("node."));
    struct key_list list = {0};
    struct kvs_error err = {0};

    if (!has_command && !has_file(node)) {
        return;
    }
    if (has_command && has_file(node)) {
        kvs__conf_error(c, at, 0, path, "set either key_file or key_command, not both");
    } else if (has_command && at != NULL && at->source != NULL && at->source->is_served) {
        kvs__conf_error(c, at, 0, path,
                        "a config server cannot make this server run a program: set this in the "
                        "server's own file");
    } else if (!has_command && reads && key_list_read(&list, node->key_file, &err) != 0) {
        kvs__conf_error(c, at, 0, path, "%s", err.msg);
    }
    key_list_clear(&list);
    for (uint32_t n = 0; n < kvs__instance_count(); n++) {
        const struct kvs__instance *i = kvs__instance(n);

        if (must_encrypt(i->plugin) && (!KVS_HAS(i->plugin, rekey) || i->plugin->rekey == NULL)) {
            kvs__conf_error(c, at, 0, path,
                            "%s cannot encrypt its files. Use a version of it that can",
                            i->conf_path);
        }
    }
}

static int list_load(const struct kvs__node_conf *node, struct key_list *list,
                     struct kvs_error *err)
{
    size_t count = (size_t)node->key_command.count;
    const char **words;
    int rc;

    if (!has_file(node) && count == 0) {
        return 0;
    }
    core_dumps_forbid();
    if (has_file(node)) {
        kvs__watch_add(node->key_file);
        return key_list_read(list, node->key_file, err);
    }
    words = calloc(count + 1, sizeof *words);
    if (words == NULL) {
        return kvs_err(err, KVS_ENOMEM, "cannot run the key command: out of memory");
    }
    memcpy(words, node->key_command.items, count * sizeof *words);
    rc = key_list_run(list, words, KEY_COMMAND_MS, err);
    free(words);
    return rc;
}

/* ---- start ----------------------------------------------------------------------------------- */

/* The keys in use, without their secrets. */
static struct key_list ids_now(void)
{
    struct key_list list = {0};

    list.count = keyring_ids(ring, list.ids);
    return list;
}

static void tell(void)
{
    struct key_list now = ids_now();

    KVS__LOG(KVS_LOG_INFO, "host", "encrypting", "key=%016" PRIx64 " other_keys=%u", now.ids[0],
             now.count - 1);
}

int kvs__keys_open(const struct kvs__node_conf *node, struct kvs_error *err)
{
    struct key_list list = {0};
    int rc = list_load(node, &list, err);

    if (rc == 0) {
        ring = keyring_new(NULL);
        keyring_set(ring, &list);
    }
    key_list_clear(&list);
    return rc;
}

static void warn_of_place(const char *key_file, const char *data_dir)
{
    char path[PATH_MAX];

    if (realpath(key_file, path) != NULL && strncmp(path, data_dir, strlen(data_dir)) == 0 &&
        path[strlen(data_dir)] == '/') {
        KVS__LOG(KVS_LOG_WARN, "host", "key_beside_data",
                 "file='%s' effect='anyone who has this disk has its key' hint='move the file'",
                 path);
    }
}

int kvs__keys_verify(const struct kvs__node_conf *node, const char *data_dir, struct kvs_error *err)
{
    struct key_list now = ids_now();
    struct kvs_error why = {0};
    uint64_t archive_id;

    /* Other failures are for the plugins to judge when they read these files. */
    if (kvs__rekey_covers(&now, &archive_id, &why) == KVS_ENOKEY) {
        return kvs_err(err, KVS_ENOKEY, "%s. %s. Nothing was changed", why.msg,
                       now.count == 0 ? "Set node.encryption.key_file or key_command"
                                      : "Add it to the keys of node.encryption");
    }
    if (now.count > 0) {
        tell();
    }
    if (has_file(node)) {
        warn_of_place(node->key_file, data_dir);
    }
    return 0;
}

void kvs__keys_close(void)
{
    keyring_free(ring);
    ring = NULL;
}

/* ---- reload ---------------------------------------------------------------------------------- */

static int removal_check(const struct key_list *now, const struct key_list *fresh,
                         struct kvs_error *err)
{
    struct kvs_error why = {0};
    uint64_t archive_id = 0;
    uint32_t kept = 0;
    int rc;

    for (uint32_t i = 0; i < now->count; i++) {
        kept += (uint32_t)key_list_has(fresh, now->ids[i]);
    }
    if (kept == now->count) {
        return 0;
    }
    if (!key_list_has(fresh, now->ids[0])) {
        return kvs_err(err, KVS_ENOKEY,
                       "key %016" PRIx64 " is in use, but is missing. Keep it below the new key "
                       "until `kvsctl encryption status` no longer lists it",
                       now->ids[0]);
    }
    rc = kvs__rekey_covers(fresh, &archive_id, &why);
    if (rc != 0) {
        return kvs_err(err, rc, "%s. Put the key back, and run `kvsctl encryption rewrite`",
                       why.msg);
    }
    if (archive_id != 0) {
        char id[17] = "unknown";

        if (archive_id != KVS_KEY_UNKNOWN) {
            (void)snprintf(id, sizeof id, "%016" PRIx64, archive_id);
        }
        KVS__LOG(KVS_LOG_WARN, "host", "archive_needs_key",
                 "key=%s effect='some or all moments cannot be restored without it'", id);
    }
    return 0;
}

void kvs__keys_reload(const struct kvs__node_conf *node)
{
    struct key_list now = ids_now(), fresh = {0};
    struct kvs_error err = {0};
    int rc = list_load(node, &fresh, &err);

    rc = rc != 0 ? rc : removal_check(&now, &fresh, &err);
    if (rc != 0) {
        KVS__LOG(KVS_LOG_ERROR, "host", "keys_not_reloaded",
                 "error='%s' effect='the former keys stay in use'", err.msg);
    } else {
        keyring_set(ring, &fresh);
        if (fresh.count != now.count || fresh.ids[0] != now.ids[0]) {
            tell();
        }
    }
    key_list_clear(&fresh);
    (void)pthread_mutex_lock(&lock);
    reload_error = err;
    (void)pthread_mutex_unlock(&lock);
}

void kvs__keys_json(struct kvs_buf *b)
{
    struct key_list now = ids_now();
    struct kvs_error err;

    kvs_buf_append_str(b, ",\"keys\":[");
    for (uint32_t i = 0; i < now.count; i++) {
        kvs_json_comma(b);
        kvs_buf_printf(b, "\"%016" PRIx64 "\"", now.ids[i]);
    }
    kvs_buf_append_str(b, "]");
    (void)pthread_mutex_lock(&lock);
    err = reload_error;
    (void)pthread_mutex_unlock(&lock);
    if (err.code != 0) {
        kvs_buf_append_str(b, ",");
        kvs_json_bytes_member(b, "reload_error", kvs_slice_str(err.msg));
    }
}
