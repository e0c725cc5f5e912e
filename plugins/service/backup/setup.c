/* SPDX-License-Identifier: MIT
 *
 * Stores what a new cluster needs besides the tables: the settings, and the hashes of the tokens.
 *
 * Only the latest ones are kept, so that no restore brings back a token that was deleted. For the
 * same reason they come from the leader of the quorum: a server that is cut off may share the
 * folder with the others. */
#include "backup.h"
#include "kvs/levels.h"

#define SETUP_MS 2000u /* the changes of the tables wait meanwhile */

void setup_forget(struct archiver *a)
{
    json_decref(a->setup.stored);
    a->setup = (struct setup){0};
}

static int store_setup(struct archiver *a, const json_t *setup, struct kvs_error *err)
{
    char path[STORE_NAME_SIZE];

    return archive_put(a->store, archive_setup(archive_text(a->map, "cluster_id"), path),
                       json_pack("{s:O, s:O, s:I}", "settings", json_object_get(setup, "settings"),
                                 "tokens", json_object_get(setup, "tokens"), "at",
                                 (json_int_t)kvs_now_ms(a->host)),
                       kvs_slice(NULL, 0), STORE_REPLACE, err);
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
