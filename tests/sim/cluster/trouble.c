/* SPDX-License-Identifier: MIT
 *
 * Chooses the troubles and their times; see cluster.h.
 *
 * The list depends only on the seed and the size of the cluster. So an entry can be left out
 * without changing the others, and main.c can find the few that are needed for a failure. */
#include "cluster.h"

#define PAUSE_MS 3000u /* maximum time between two troubles */

static const struct {
    const char *name;
    uint32_t weight;     /* relative frequency */
    uint32_t for_ms_max; /* maximum duration; 0: no end */
    uint32_t amount_max;
    uint32_t storage_only, once; /* once: at most once in a run */
} KINDS[TROUBLE_KINDS] = {
    [TROUBLE_POWER] = {"power", 4, 4000, 300, 0, 0},
    [TROUBLE_POWER_IO] = {"power-io", 4, 4000, 60, 0, 0},
    [TROUBLE_POWER_DISK] = {"power-disk", 2, 4000, 30, 1, 0},
    [TROUBLE_WIPE] = {"wipe", 1, 4000, 300, 1, 1},
    [TROUBLE_STOP] = {"stop", 3, 4000, 0, 1, 0},
    [TROUBLE_PAUSE] = {"pause", 3, 6000, 0, 0, 0},
    [TROUBLE_SLOW] = {"slow", 2, 12000, 3000, 0, 0},
    [TROUBLE_LINK] = {"link", 3, 12000, 0, 0, 0},
    [TROUBLE_ALONE] = {"alone", 3, 12000, 0, 0, 0},
    [TROUBLE_LOSS] = {"loss", 2, 5000, 100, 0, 0},
    [TROUBLE_LEADER] = {"leader", 3, 0, 0, 0, 0},
    [TROUBLE_FULL] = {"full", 2, 6000, 64, 1, 0},
    [TROUBLE_TABLE] = {"table", 1, 0, 0, 0, 0},
    [TROUBLE_INDEX] = {"index", 2, 0, 100, 0, 0},
    [TROUBLE_MOVE] = {"move", 4, 0, 100, 1, 0},
    [TROUBLE_DRAIN] = {"drain", 2, 6000, 0, 1, 0},
    [TROUBLE_MIN_ISR] = {"min-isr", 2, 0, 100, 0, 0},
    [TROUBLE_TIMES] = {"times", 2, 6000, 100, 0, 0},
    [TROUBLE_CANCEL] = {"cancel", 2, 0, 0, 0, 0},
    [TROUBLE_REMOVE] = {"remove", 1, 8000, 100, 1, 0},
    [TROUBLE_DEAF] = {"deaf", 2, 8000, 100, 1, 0},
    [TROUBLE_GROW] = {"grow", 3, 0, 100, 0, 0},
};

/* ---- the list -------------------------------------------------------------------------------- */

static enum trouble_kind draw_kind(struct world *dice, const struct conf *conf)
{
    int kinds = conf->operators ? TROUBLE_KINDS : TROUBLE_MIN_ISR, kind = 0;
    uint32_t all = 0, at;

    for (int i = 0; i < kinds; i++) {
        all += KINDS[i].weight;
    }
    for (at = (uint32_t)world_random(dice, all); at >= KINDS[kind].weight; kind++) {
        at -= KINDS[kind].weight;
    }
    return (enum trouble_kind)kind;
}

uint32_t trouble_draw(const struct conf *conf, uint64_t seed, struct trouble list[TROUBLE_MAX])
{
    struct world dice = {.rng = world_seed(seed, 1)};
    uint32_t nodes = conf->metadata_count + conf->storage_count, n = 0, had[TROUBLE_KINDS] = {0};
    uint64_t at_ms = 0, end_ms = conf->seconds * 1000;
    /* Both in one run might leave no replica that is known to be complete, which would require an
     * operator. */
    uint32_t disks = conf->disks    ? 3
                     : conf->single ? 2
                                    : (uint32_t)world_random(&dice, conf->operators ? 3 : 2);

    while (n < TROUBLE_MAX && (at_ms += world_random(&dice, PAUSE_MS)) < end_ms) {
        struct trouble t = {.at_ms = at_ms, .kind = draw_kind(&dice, conf)};
        uint32_t first = KINDS[t.kind].storage_only ? conf->metadata_count : 0;

        t.node = first + (uint32_t)world_random(&dice, nodes - first);
        if (conf->interval && t.kind <= TROUBLE_WIPE && t.node >= conf->metadata_count) {
            t.node = conf->metadata_count; /* then nothing may be lost */
        }
        t.other = (t.node + 1 + (uint32_t)world_random(&dice, nodes - 1)) % nodes;
        t.for_ms = 100 + world_random(&dice, KINDS[t.kind].for_ms_max + 1);
        t.for_ms = at_ms + t.for_ms > end_ms ? end_ms - at_ms : t.for_ms;
        t.amount = 1 + (uint32_t)world_random(&dice, KINDS[t.kind].amount_max + 1);
        t.no_loss = disks == 2 && !conf->interval;
        if ((t.kind != TROUBLE_WIPE || disks == 1) &&
            (t.kind != TROUBLE_POWER_DISK || disks == 0) &&
            (!KINDS[t.kind].once || had[t.kind]++ == 0)) {
            list[n++] = t;
        }
    }
    return n;
}

void trouble_print(const struct trouble *t, FILE *out)
{
    (void)fprintf(out, "%6.3f s  %-10s node %u", (double)t->at_ms / 1e3, KINDS[t->kind].name,
                  t->node);
    if (t->kind == TROUBLE_LINK) {
        (void)fprintf(out, " to %u", t->other);
    }
    if (KINDS[t->kind].for_ms_max > 0) {
        (void)fprintf(out, ", for %.3f s", (double)t->for_ms / 1e3);
    }
    if (KINDS[t->kind].amount_max > 0) {
        (void)fprintf(out, ", %u", t->amount);
    }
    (void)fputc('\n', out);
}

/* ---- power ----------------------------------------------------------------------------------- */

static void power_back(void *arg)
{
    const struct trouble *t = arg;
    struct node *n = &t->world->nodes[t->node];

    if (n->fuse > 0) { /* the node was idle: the power fails now */
        node_cut(n);
    }
    if (n->stopping) {
        world_after(t->world, 100 * MS, power_back, arg);
    } else if (!n->up) {
        if (t->kind == TROUBLE_WIPE) {
            node_wipe(n);
        }
        node_boot(n);
    }
}

static void power_off(struct trouble *t, struct node *n)
{
    if (!n->up || n->stopping || n->fuse > 0) {
        return;
    }
    if (t->kind == TROUBLE_STOP) {
        node_stop(n);
    } else {
        n->fuse = t->amount;
    }
    if (t->kind == TROUBLE_POWER_IO) {
        kvs_mock_cut_io(n->mock, t->amount);
        n->fuse = 300;
    } else if (t->kind == TROUBLE_POWER_DISK) {
        kvs_mock_fail_io(n->mock, t->amount, 0, KVS_EIO);
        n->fuse = 1000;
        t->world->has_broken_disk = 1;
    }
    world_after(t->world, t->for_ms * MS, power_back, t);
}

/* ---- other troubles -------------------------------------------------------------------------- */

/* by: 1, or UINT32_MAX to undo it. */
static void links_cut(struct world *w, const struct trouble *t, uint32_t by)
{
    if (t->kind == TROUBLE_LINK) {
        w->wire.cut[t->node][t->other] += by;
    }
    for (uint32_t i = 0; i < w->conf->metadata_count && t->kind == TROUBLE_DEAF; i++) {
        w->wire.cut[t->node][i] += by;
        w->wire.cut[i][t->node] += by;
    }
    for (uint32_t i = 0; i < w->node_count && t->kind == TROUBLE_ALONE; i++) {
        w->wire.cut[t->node][i] += i == t->node ? 0 : by;
        w->wire.cut[i][t->node] += i == t->node ? 0 : by;
    }
}

/* Limits the disk to `kib` more; 0: removes the limit. */
static void disk_fill(struct node *n, uint64_t kib)
{
    const char *const *files = kvs_mock_files(n->mock);
    uint64_t used = 0;
    size_t len;

    for (uint32_t i = 0; kib > 0 && files[i] != NULL; i++) {
        used += kvs_mock_file(n->mock, files[i], &len) != NULL ? len : 0;
    }
    kvs_mock_disk_limit(n->mock, kib == 0 ? 0 : used + kib * 1024);
}

static void end(void *arg)
{
    struct trouble *t = arg;
    struct world *w = t->world;

    switch (t->kind) {
    case TROUBLE_PAUSE:
        w->nodes[t->node].paused = 0;
        break;
    case TROUBLE_SLOW:
        node_disk_speed(&w->nodes[t->node], DISK_MS);
        break;
    case TROUBLE_LOSS:
        w->wire.loss = 0;
        break;
    case TROUBLE_FULL:
        disk_fill(&w->nodes[t->node], 0);
        break;
    case TROUBLE_DEAF:
        links_cut(w, t, UINT32_MAX);
        operator_end(t);
        break;
    case TROUBLE_DRAIN:
    case TROUBLE_TIMES:
    case TROUBLE_REMOVE:
        operator_end(t);
        break;
    default:
        links_cut(w, t, UINT32_MAX);
    }
}

static void begin(void *arg)
{
    struct trouble *t = arg;
    struct world *w = t->world;
    struct node *n = &w->nodes[t->node];

    if (w->conf->verbose > 0) {
        world_tell(w, "trouble:");
        trouble_print(t, stderr);
    }
    switch (t->kind) {
    case TROUBLE_LEADER:
        agreed_depose(w);
        return;
    case TROUBLE_PAUSE:
        n->paused = n->up;
        break;
    case TROUBLE_SLOW:
        node_disk_speed(n, t->amount);
        break;
    case TROUBLE_LOSS:
        w->wire.loss = t->amount;
        break;
    case TROUBLE_FULL:
        disk_fill(n, t->amount);
        break;
    case TROUBLE_DEAF:
        links_cut(w, t, 1);
        operator_begin(t);
        break;
    case TROUBLE_DRAIN:
    case TROUBLE_TIMES:
    case TROUBLE_REMOVE:
        operator_begin(t);
        break;
    case TROUBLE_TABLE:
    case TROUBLE_INDEX:
    case TROUBLE_MOVE:
    case TROUBLE_MIN_ISR:
    case TROUBLE_CANCEL:
    case TROUBLE_GROW:
        operator_begin(t);
        return;
    case TROUBLE_LINK:
    case TROUBLE_ALONE:
        links_cut(w, t, 1);
        break;
    default:
        power_off(t, n);
        return;
    }
    world_after(w, t->for_ms * MS, end, t);
}

void trouble_add(struct trouble t)
{
    struct trouble *kept = world_alloc(sizeof *kept);

    *kept = t;
    world_after(t.world, t.at_ms * MS, begin, kept);
}

void trouble_soon(struct world *w, const struct node *n, uint64_t within_ms, uint64_t left_ms)
{
    static const enum trouble_kind SUDDEN[] = {TROUBLE_POWER, TROUBLE_POWER_IO, TROUBLE_STOP,
                                               TROUBLE_PAUSE, TROUBLE_SLOW,     TROUBLE_LINK,
                                               TROUBLE_ALONE, TROUBLE_LEADER};
    struct trouble t = {.world = w,
                        .at_ms = world_random(w, within_ms),
                        .for_ms = 100 + world_random(w, 7000),
                        .kind = SUDDEN[world_random(w, KVS_ARRAY_COUNT(SUDDEN))],
                        .node = n != NULL ? n->index : world_server(w),
                        .amount = 1 + (uint32_t)world_random(w, 60)};

    t.other = (t.node + 1 + (uint32_t)world_random(w, w->node_count - 1)) % w->node_count;
    t.amount *= t.kind == TROUBLE_SLOW ? 50 : 1;
    if (w->conf->interval && t.kind <= TROUBLE_WIPE) {
        t.node = w->conf->metadata_count; /* as in the list */
    }
    if (t.at_ms + t.for_ms < left_ms) {
        trouble_add(t);
    }
}

void trouble_begin(struct world *w)
{
    struct trouble *list = world_alloc(TROUBLE_MAX * sizeof *list);
    uint32_t n = trouble_draw(w->conf, w->seed, list);

    for (uint32_t i = 0; i < n; i++) {
        list[i].world = w;
        if ((w->conf->without >> i & 1) == 0) {
            world_after(w, list[i].at_ms * MS, begin, &list[i]);
        }
    }
}
