/* SPDX-License-Identifier: MIT
 *
 * Stores what a new cluster needs besides the tables: the settings, and the hashes of the tokens.
 *
 * Only the latest ones are kept, so that no restore brings back a token that was deleted. For the
 * same reason they come from the leader of the quorum: a server that is cut off may share the
 * folder with the others.
 *
 * Metadata that was rebuilt has no tokens. Those from before stay in the file as `lost` ones, for
 * `keep` or until a token with their name exists again. */
#include "backup.h"
#include "kvs/levels.h"

#define SETUP_MS 2000u /* the changes of the tables wait meanwhile */

void setup_forget(struct archiver *a)
{
    json_decref(a->setup.stored);
    a->setup = (struct setup){0};
}

static int has_named(const json_t *tokens, const json_t *token)
{
    size_t i = 0;

    while (i < json_array_size(tokens) && strcmp(archive_text(json_array_get(tokens, i), "name"),
                                                 archive_text(token, "name")) != 0) {
        i++;
    }
    return i < json_array_size(tokens);
}

/* Gives `head` the tokens of the former file that a rebuild has lost. */
static int keep_lost(const struct archiver *a, json_t *head, const json_t *former)
{
    int is_first = archive_number(former, "rebuilt") != archive_number(head, "rebuilt");
    uint64_t lost_ms = is_first ? kvs_now_ms(a->host) : archive_number(former, "lost_at");
    json_t *tokens = json_object_get(head, "tokens"), *lost = json_array(), *token;
    int rc = json_object_set_new(head, "lost", lost);
    size_t i;

    if (rc != 0 || lost_ms + a->conf->keep_ms < kvs_now_ms(a->host)) {
        return rc;
    }
    json_array_foreach(json_object_get(former, is_first ? "tokens" : "lost"), i, token)
    {
        if (!has_named(tokens, token)) {
            rc |= json_array_append(tokens, token) | json_array_append(lost, token);
        }
    }
    return rc | json_object_set_new(head, "lost_at", json_integer((json_int_t)lost_ms));
}

static int store_setup(struct archiver *a, const json_t *setup, struct kvs_error *err)
{
    json_t *head = json_deep_copy(setup), *former = NULL;
    char path[STORE_NAME_SIZE];
    int rc = 0;

    (void)archive_setup(archive_text(a->map, "cluster_id"), path);
    if (archive_number(setup, "rebuilt") != 0) {
        rc = archive_get(a->store, path, &former, NULL, err);
        rc = rc == 0 && keep_lost(a, head, former) != 0  ? no_memory(err)
             : rc == KVS_ENOTFOUND || rc == KVS_ECORRUPT ? 0
                                                         : rc;
        json_decref(former);
    }
    if (rc == 0 &&
        json_object_set_new(head, "at", json_integer((json_int_t)kvs_now_ms(a->host))) != 0) {
        rc = no_memory(err);
    }
    if (rc != 0) {
        json_decref(head);
        return rc;
    }
    return archive_put(a->store, path, head, kvs_slice(NULL, 0), STORE_REPLACE, err);
}

int setup_save(struct archiver *a, struct kvs_error *err)
{
    uint64_t version = archive_number(a->map, "version");
    json_t *setup;
    int rc;

    if (a->setup.key_id != a->store->key_id) {
        setup_forget(a);
    }
    /* Metadata that has never had a table may only be waiting for `cluster rebuild`. */
    if (a->setup.map_version == version || archive_number(a->map, "next_table_id") <= 1 ||
        archive_number(a->map, "feature_level") < KVS_LEVEL_SETUP) {
        return 0;
    }
    rc = ask_here(a, "cluster.setup", SETUP_MS, err);
    if (rc != 0) {
        return rc;
    }
    setup = json_loadb(a->ask.reply.ptr, a->ask.reply.len, 0, NULL);
    if (setup == NULL) {
        return no_memory(err);
    }
    rc = json_equal(setup, a->setup.stored) ? 0 : store_setup(a, setup, err);
    setup_forget(a); /* a write that has failed may still have happened */
    if (rc == 0) {
        a->setup = (struct setup){json_incref(setup), version, a->store->key_id};
    }
    json_decref(setup);
    return rc;
}
