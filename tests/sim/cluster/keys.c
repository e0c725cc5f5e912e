/* SPDX-License-Identifier: MIT
 *
 * Encryption at rest; see cluster.h.
 *
 * Each storage server has keys of its own, some from the start and some later. An operator adds
 * new ones, has files rewritten, and removes a former key as soon as no file is reported to need
 * it. So if a report misses a file, or a power failure brings one back, its key is gone.
 *
 * Some starts lack keys. Usually the server then refuses, as kvsd does, and must not have changed
 * a file. Otherwise it runs for a while without that check: what it cannot read must not count as
 * damage. */
#define _GNU_SOURCE /* memmem */
#include <inttypes.h>

#include "cluster.h"
#include "kvs/batch.h"
#include "worlds/key_world.h"

#define BLIND_MS   2000u /* for how long a server runs without its keys */
#define REWRITE_MS 30000u

struct server_keys {
    struct kvs_work work; /* a survey of its files */
    struct node *node;
    struct key_world world;
    struct key_list right; /* while the server lacks some: the keys that it should have */
    struct kvs_queue *queue;
    uint32_t flags, is_surveying, is_done;
    uint32_t is_blind, blind_life; /* it runs without its keys, in this life */
    uint64_t files_sum;            /* at its start */
    char obstacle[256];
};

struct keys {
    struct server_keys of[NODE_MAX];
    uint64_t until; /* when the operator stops */
    uint32_t removed, refused;
};

static struct server_keys *keys_of(const struct node *n)
{
    return &n->world->keys->of[n->index];
}

/* Asks all plugins, like kvsd. */
static int survey(const struct node *n, struct census *c, struct kvs_error *err)
{
    int rc = 0;

    for (const struct instance *i = n->instances; i < n->instances + n->instance_count; i++) {
        int one = i->plugin->rekey == NULL ? 0 : i->plugin->rekey(i->self, &c->rekey, err);

        rc = rc != 0 ? rc : one;
    }
    return rc;
}

static uint64_t files_sum(const struct node *n)
{
    uint64_t sum = 0;

    for (const char *const *path = kvs_mock_files(n->mock); *path != NULL; path++) {
        size_t len = 0;
        const uint8_t *bytes = kvs_mock_file(n->mock, *path, &len);

        sum += bytes == NULL ? 0 : kvs_crc32c(kvs_crc32c(0, *path, strlen(*path)), bytes, len);
    }
    return sum;
}

/* ---- starts ---------------------------------------------------------------------------------- */

/* A new key, and only some of the others. */
static void keys_withhold(struct server_keys *k)
{
    struct census some = {0};

    keys_rotate(&k->world);
    k->right = k->world.list;
    for (uint32_t i = 0; i < k->right.count; i++) {
        some.is_used[i] = world_random(k->node->world, 3) == 0;
    }
    (void)keys_prune(&k->world, &some);
}

/* The operator finds the latest keys again, including those that were removed. */
static void keys_find_all(struct key_world *k)
{
    uint64_t last = k->serial;

    k->list = (struct key_list){0};
    for (k->serial = 0; k->serial < last;) {
        keys_rotate(k);
    }
}

static void on_blind_end(void *arg)
{
    struct server_keys *k = arg;
    struct node *n = k->node;

    if (n->life != k->blind_life) {
        return;
    }
    if (!n->up) {
        node_boot(n);
        return;
    }
    if (!n->stopping && !n->paused && n->fuse == 0) {
        node_stop(n);
    }
    world_after(n->world, 100 * MS, on_blind_end, k);
}

void keys_boot(struct node *n)
{
    struct world *w = n->world;
    struct server_keys *k;

    if (!w->conf->keys || n->is_metadata) {
        return;
    }
    w->keys = w->keys != NULL ? w->keys : world_alloc(sizeof *w->keys);
    k = keys_of(n);
    *k = (struct server_keys){.node = n, .world = k->world, .right = k->right};
    if (k->right.count > 0) {
        k->world.list = k->right;
        k->right.count = 0;
    }
    keys_attach(&k->world, n->mock);
    if (n->life == 0 && world_random(w, 3) > 0) {
        keys_rotate(&k->world);
    } else if (w->now + 2 * BLIND_MS * MS < w->keys->until && world_random(w, 3) == 0 &&
               k->world.serial < KEY_COUNT_MAX) {
        keys_withhold(k);
    }
    k->files_sum = k->right.count > 0 || n->is_harmed ? files_sum(n) : 0;
}

int keys_allow_start(struct node *n)
{
    struct world *w = n->world;
    struct server_keys *k = w->keys == NULL || n->is_metadata ? NULL : keys_of(n);
    struct kvs_error ignored = {0};
    struct census c;

    if (k == NULL) {
        return 1;
    }
    c = census_new(&k->world, 0);
    (void)survey(n, &c, &ignored);
    if (c.missing == 0) {
        k->right.count = 0; /* the others are not needed */
        return 1;
    }
    if (k->right.count == 0 && !n->is_harmed) {
        world_fail(w, "%s needs a key that none of its files was reported to need", n->id);
    }
    if (k->right.count > 0 && world_random(w, 3) == 0) {
        world_tell(w, "%s runs without its keys", n->id);
        k->is_blind = 1;
        k->blind_life = n->life;
        world_after(w, BLIND_MS * MS, on_blind_end, k);
        return 1;
    }
    if (files_sum(n) != k->files_sum) {
        world_fail(w, "%s has changed a file, although it lacks a key", n->id);
    }
    if (k->right.count == 0) {
        keys_find_all(&k->world); /* its disk was set back */
    }
    world_tell(w, "%s refuses to start without its keys", n->id);
    w->keys->refused++;
    return 0;
}

void keys_stop(struct node *n)
{
    if (n->world->keys != NULL && keys_of(n)->queue != NULL) {
        n->host->queue_free(n->host->ctx, keys_of(n)->queue);
    }
}

/* ---- the operator ---------------------------------------------------------------------------- */

static void survey_run(struct kvs_work *work)
{
    struct server_keys *k = KVS_CONTAINER_OF(work, struct server_keys, work);
    struct census c = census_new(&k->world, k->flags);
    struct kvs_error err = {0};
    int rc = survey(k->node, &c, &err);

    if (c.missing > 0 && !k->node->is_harmed) {
        world_fail(k->node->world, "%s reports a file whose key was removed", k->node->id);
    }
    k->node->world->keys->removed += rc == 0 ? keys_prune(&k->world, &c) : 0;
    k->is_done = rc == 0 && c.stale[KVS_FILE_LIVE] + c.stale[KVS_FILE_HISTORY] == 0;
    k->is_surveying = 0;
    (void)snprintf(k->obstacle, sizeof k->obstacle, "%.200s", rc != 0 ? err.msg : c.example);
}

static int is_reachable(const struct node *n)
{
    return n->up && !n->stopping && !n->paused && !keys_of(n)->is_blind;
}

/* It is work of the server, so its power can fail in the middle. */
static void survey_begin(struct node *n, uint32_t flags)
{
    struct server_keys *k = keys_of(n);

    if (!is_reachable(n) || k->is_surveying || k->world.list.count == 0) {
        return;
    }
    if (k->queue == NULL && n->host->queue_new(n->host->ctx, "keys", 0, &k->queue, NULL) != 0) {
        world_fail(n->world, "%s has no queue left", n->id);
    }
    k->work = (struct kvs_work){.run = survey_run, .reply_loop = KVS_LOOP_NONE};
    k->flags = flags;
    k->is_surveying = 1;
    n->host->queue_submit(n->host->ctx, k->queue, &k->work);
}

static void on_operate(void *arg)
{
    struct node *n = arg;
    struct world *w = n->world;
    struct key_world *keys = &keys_of(n)->world;
    uint64_t what = world_random(w, 20);

    if (w->now >= w->keys->until) {
        return;
    }
    if (what < 2 && is_reachable(n) && keys->serial < KEY_COUNT_MAX) {
        world_tell(w, "%s gets a new key", n->id);
        keys_rotate(keys);
    } else {
        survey_begin(n, what < 8    ? 0
                        : what < 16 ? KVS_REKEY_REWRITE
                                    : KVS_REKEY_REWRITE | KVS_REKEY_DROP_HISTORY);
    }
    world_after(w, world_random(w, 800) * MS, on_operate, n);
}

void keys_begin(struct world *w)
{
    w->keys->until = w->now + w->conf->seconds * 1000 * MS;
    for (uint32_t i = w->conf->metadata_count; i < w->node_count; i++) {
        world_after(w, world_random(w, 3000) * MS, on_operate, &w->nodes[i]);
    }
}

/* ---- the end --------------------------------------------------------------------------------- */

static void rewrite_all_files(struct node *n)
{
    struct server_keys *k = keys_of(n);

    if (k->world.list.count == 0) {
        keys_rotate(&k->world);
    }
    k->is_done = 0;
    for (uint32_t ms = 0; !k->is_done || k->is_surveying; ms += 250) {
        if (ms > REWRITE_MS) {
            world_fail(n->world, "%s does not finish its rewrite: %s", n->id, k->obstacle);
        }
        survey_begin(n, KVS_REKEY_REWRITE | KVS_REKEY_DROP_HISTORY);
        world_run(n->world, 250);
    }
}

/* Idempotency keys are in the journal and in snapshots, and addresses in the map. */
static void judge_unreadable(const struct node *n)
{
    static const char *const TEXTS[] = {"once-1", "http://node:"};

    for (const char *const *path = kvs_mock_files(n->mock); *path != NULL; path++) {
        size_t len = 0;
        const uint8_t *bytes = kvs_mock_file(n->mock, *path, &len);

        for (size_t i = 0; bytes != NULL && i < KVS_ARRAY_COUNT(TEXTS); i++) {
            if (memmem(bytes, len, TEXTS[i], strlen(TEXTS[i])) != NULL &&
                strstr(*path, ".damaged") == NULL && strstr(*path, "aside") == NULL) {
                world_fail(n->world, "%s: '%s' is readable after a rewrite", n->id, *path);
            }
        }
    }
}

void keys_judge(struct world *w)
{
    for (struct node *n = w->nodes + w->conf->metadata_count; n < w->nodes + w->node_count; n++) {
        rewrite_all_files(n);
        node_stop(n);
        while (n->up) {
            world_run(w, 100);
        }
        node_boot(n);
        world_run(w, 1000);
        judge_unreadable(n); /* by now, damaged files have been renamed */
    }
    (void)printf(" %2u keys removed %2u starts refused", w->keys->removed, w->keys->refused);
}
