/* SPDX-License-Identifier: MIT
 *
 * Disks that lose what was synced; see cluster.h.
 *
 * One storage server, the victim, finds its disk harmed at each start. While others run, they hide
 * most mistakes. So all storage servers also go down together, and the victim tends to be the last
 * one that stops and the first one that starts. invariants.c and the clients notice a lost
 * write. */
#include <inttypes.h>

#include "api/api.h"
#include "cluster.h"
#include "machine/state.h"

#define FILE_MAX 256u

enum harm {
    HARM_MISSING,
    HARM_EMPTY,
    HARM_CUT,
    HARM_FLIPPED,
    HARM_UNREADABLE,
    HARM_OLDER,
    HARM_SET_BACK,
    HARMS
};

/* The files of a disk at one moment. */
struct image {
    struct image_file {
        char *path;
        struct kvs_slice bytes;
    } files[FILE_MAX];
    uint32_t count;
};

struct disks {
    struct node *victim;
    struct image older[NODE_MAX];
    uint64_t until; /* when the harm ends */
    uint32_t has_status, is_healthy;
};

/* ---- files ----------------------------------------------------------------------------------- */

static void image_take(struct node *n, struct image *to)
{
    const char *const *paths = kvs_mock_files(n->mock);

    to->count = 0;
    for (uint32_t i = 0; paths[i] != NULL && to->count < FILE_MAX; i++) {
        size_t len = 0;
        const uint8_t *bytes = kvs_mock_file(n->mock, paths[i], &len);

        if (bytes != NULL) {
            to->files[to->count++] = (struct image_file){
                strdup(paths[i]), kvs_slice(memcpy(world_alloc(len + 1), bytes, len), len)};
        }
    }
}

static void file_put(struct node *n, const char *path, struct kvs_slice bytes)
{
    const struct kvs_fs *fs = n->host->fs;
    struct kvs_file *file;

    if (fs->open(fs->ctx, path, KVS_FS_WRITE | KVS_FS_CREATE, &file, NULL) != 0 ||
        fs->truncate(fs->ctx, file, 0, NULL) != 0 ||
        (bytes.len > 0 && fs->write(fs->ctx, file, 0, &bytes, 1, NULL) != 0) ||
        fs->sync(fs->ctx, file, NULL) != 0) {
        world_fail(n->world, "%s: the simulator cannot write '%s'", n->id, path);
    }
    fs->close(fs->ctx, file);
}

/* Replaces the files whose paths begin like this one with those of the image. */
static void image_restore(struct node *n, const struct image *now, const char *path, size_t len)
{
    const struct image *older = &n->world->disks->older[n->index];

    for (uint32_t i = 0; i < now->count; i++) {
        if (strncmp(now->files[i].path, path, len) == 0) {
            (void)n->host->fs->remove(n->host->fs->ctx, now->files[i].path, NULL);
        }
    }
    for (uint32_t i = 0; i < older->count; i++) {
        if (strncmp(older->files[i].path, path, len) == 0) {
            file_put(n, older->files[i].path, older->files[i].bytes);
        }
    }
}

/* Most files are old segments, which matter least. */
static const struct image_file *file_choose(struct world *w, const struct image *now)
{
    static const char *const KINDS[] = {".seg",     ".seg",  ".snap",  ".snap",
                                        "manifest", "voids", "blobs/", ""};

    for (;;) {
        const char *kind = KINDS[world_random(w, KVS_ARRAY_COUNT(KINDS))];
        const struct image_file *chosen = NULL;

        for (uint32_t i = 0, found = 0; i < now->count; i++) {
            if (strstr(now->files[i].path, kind) != NULL && world_random(w, ++found) == 0) {
                chosen = &now->files[i];
            }
        }
        if (chosen != NULL) {
            return chosen;
        }
    }
}

static void harm(struct node *n)
{
    static const char *const NAMES[] = {"missing",    "empty", "cut",     "flipped",
                                        "unreadable", "older", "set back"};
    static const char *const FOLDERS[] = {"", "journal", "snapshots", "blobs"};
    struct image *now = world_alloc(sizeof *now);
    enum harm how = (enum harm)world_random(n->world, HARMS);
    const struct image_file *f;
    size_t at, len;

    how = n->world->late != NULL && n->world->disks->victim == n ? HARM_SET_BACK : how;
    image_take(n, now);
    if (now->count == 0) {
        return;
    }
    f = file_choose(n->world, now);
    at = f->bytes.len == 0 ? 0 : world_random(n->world, f->bytes.len);
    n->is_harmed = 1;
    kvs_mock_disk_limit(n->mock, 0);
    world_tell(n->world, "%s: %s is %s", n->id, how == HARM_SET_BACK ? "its disk" : f->path,
               NAMES[how]);
    if (how == HARM_MISSING) {
        (void)n->host->fs->remove(n->host->fs->ctx, f->path, NULL);
    } else if (how == HARM_FLIPPED && f->bytes.len > 0) {
        kvs_mock_file(n->mock, f->path, &len)[at] ^= 16;
    } else if (how == HARM_UNREADABLE) {
        kvs_mock_bad_sector(n->mock, f->path, at);
    } else if (how == HARM_OLDER || how == HARM_SET_BACK) {
        /* An older snapshot has another offset after the dash. */
        image_restore(n, now, f->path, how == HARM_OLDER ? strcspn(f->path, "-") : 0);
    } else {
        file_put(n, f->path, kvs_slice(f->bytes.ptr, how == HARM_CUT ? at : 0));
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(FOLDERS); i++) {
        (void)n->host->fs->sync_dir(n->host->fs->ctx, FOLDERS[i], NULL);
    }
}

void disks_boot(struct node *n)
{
    const struct disks *d = n->world->disks;

    if (d != NULL && (d->victim == n || d->victim == NULL) && n->world->now < d->until) {
        harm(n);
    }
}

/* ---- all servers down ------------------------------------------------------------------------ */

static void on_copy(void *arg)
{
    struct node *n = arg;

    image_take(n, &n->world->disks->older[n->index]);
}

static void on_down(void *arg)
{
    struct node *n = arg;

    if (n->up && !n->stopping && n->fuse == 0) {
        (n->paused || world_random(n->world, 2) == 0 ? node_cut : node_stop)(n);
    }
}

static void on_cut(void *arg)
{
    struct node *n = arg;

    if (n->up && !n->stopping && n->fuse == 0) {
        node_cut(n);
    }
}

static void on_up(void *arg)
{
    struct node *n = arg;

    if (n->stopping) {
        node_cut(n);
    }
    if (!n->up) {
        node_boot(n);
    }
}

static void mute(const struct node *n, int by)
{
    for (uint32_t i = 0; i < n->world->conf->metadata_count; i++) {
        n->world->wire.cut[n->index][i] += (uint32_t)by;
    }
}

/* The metadata servers do not learn how far it gets from here on. */
static void on_last_copy(void *node)
{
    on_copy(node);
    mute(node, 1);
}

static void on_audible(void *node)
{
    mute(node, -1);
}

/* R21: one server is down early, so it is behind. The others lose power together, and the victim
 * forgets its last moments. These two return long before the rest. */
static void outage_for_late(struct world *w, uint64_t at_ms)
{
    struct node *victim = w->disks->victim, *storage = w->nodes + w->conf->metadata_count;
    uint32_t count = w->conf->storage_count;
    const struct node *behind =
        &storage[((uint64_t)(victim - storage) + 1 + world_random(w, count - 1)) % count];

    on_copy(victim);
    world_after(w, (at_ms - world_random(w, 800)) * MS, on_last_copy, victim);
    world_after(w, (at_ms + 1) * MS, on_audible, victim);
    for (struct node *n = storage; n < storage + count; n++) {
        world_after(w, (n == behind ? 0 : at_ms) * MS, on_cut, n);
        world_after(w, (at_ms + (n == victim || n == behind ? 3000 : 10000)) * MS, on_up, n);
    }
}

void disks_begin(struct world *w)
{
    uint64_t at_ms = 2000 + world_random(w, w->conf->seconds * 400);
    uint64_t spread_ms = world_random(w, 2) == 0 ? 1 : 1500;
    int is_last = world_random(w, 4) > 0;
    struct disks *d = w->disks = world_alloc(sizeof *d);

    d->victim = &w->nodes[w->conf->metadata_count + world_random(w, w->conf->storage_count)];
    d->until = w->now + w->conf->seconds * 1000 * MS;
    if (w->late != NULL) {
        outage_for_late(w, 4000 + at_ms / 2);
        return;
    }
    for (uint32_t i = w->conf->metadata_count; i < w->node_count; i++) {
        struct node *n = &w->nodes[i];
        int is_fixed = is_last && n == d->victim;

        on_copy(n);
        world_after(w, (at_ms - world_random(w, world_random(w, 2) == 0 ? 50 : at_ms)) * MS,
                    on_copy, n);
        world_after(w, (at_ms + (is_fixed ? spread_ms : world_random(w, spread_ms))) * MS, on_down,
                    n);
        world_after(w, (at_ms + 3000 + (is_fixed ? 0 : world_random(w, 5000))) * MS, on_up, n);
    }
}

/* ---- no whole copy --------------------------------------------------------------------------- */

static void on_status(struct exchange *x, int rc)
{
    struct disks *d = x->arg;

    d->has_status = rc == 0 && x->status == 200;
    d->is_healthy =
        d->has_status && strstr(strndup(x->reply.ptr, x->reply.len), "\"healthy\"") != NULL;
}

/* A split that is running leaves the cluster healthy. */
static const char *harm_of(struct world *w)
{
    const char *why = watch_unhealed(w);

    return why == SPLIT_UNENDED ? NULL : why;
}

static void status_check(struct world *w)
{
    static const char *const NONE[] = {NULL};
    struct disks *d = w->disks;
    const char *why = harm_of(w);

    wire_ask(w, agreed_leader(w)->index, "cluster.get", NONE, NULL, NULL, on_status, d);
    world_run(w, 500);
    if (!d->has_status || (d->is_healthy && why != NULL && harm_of(w) != NULL)) {
        world_fail(w, "the status does not say that %s", why == NULL ? "all is well" : why);
    }
}

static int has_lost_its_heir(const struct world *w, const struct meta_partition *p)
{
    const struct slots last_known = state_slots_in(p, IN_LAST_KNOWN);
    int has_given_way = 0;

    for (uint32_t i = 0; i < last_known.count; i++) {
        has_given_way |= !world_node(w, watch_truth(w)->nodes[last_known.at[i]].id)->is_harmed;
    }
    return p->leader < 0 && p->probation_epoch != 0 && state_count_in(p, IN_ELR) == 0 &&
           has_given_way;
}

void disks_decide(struct world *w)
{
    const struct meta_state *truth = watch_truth(w);

    if (w->disks != NULL) {
        status_check(w);
    }
    for (uint32_t i = 0; i < truth->table_count; i++) {
        const struct meta_table *t = truth->tables[i];

        for (uint32_t k = 0; k < t->spec.partitions; k++) {
            if (has_lost_its_heir(w, &t->partitions[k])) {
                world_tell(w, "the operator recovers %s/%u", t->name, k);
                operator_recover(w, t->name, k, NULL);
            }
        }
    }
}

void disks_judge(struct world *w)
{
    struct disks *d = w->disks;

    d->victim = NULL;
    d->until = UINT64_MAX;
    for (uint32_t i = w->conf->metadata_count; i < w->node_count; i++) {
        node_stop(&w->nodes[i]);
        world_run(w, 1000);
    }
    for (uint32_t i = w->conf->metadata_count; i < w->node_count; i++) {
        on_up(&w->nodes[i]);
    }
    world_run(w, 5000);
    status_check(w);
}
