/* SPDX-License-Identifier: MIT
 *
 * Commands of released feature levels keep their effect: during an upgrade, old and new members
 * apply the same log. Random logs are applied, and the partitions in the snapshot after each
 * command are hashed. DIGESTS has what this program prints with the state machine of 0.6.0. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "metadata_world.h"

#define NODES 5u
#define STEPS 300u

static const struct {
    uint32_t level;
    uint64_t digest;
} DIGESTS[] = {
    {0, 0x3a99de95c2d4f1aa}, {3, 0x67cf1bc0380ead9f}, {4, 0x947d3c07e37e3b07},
    {5, 0x5de75c2fa1a1e86a}, {6, 0x6d49b5778b5f5456},
};

struct run {
    struct metadata_world w;
    struct metadata_life life;
    uint64_t digest;
};

static uint32_t dice(struct run *r, uint32_t sides)
{
    return metadata_dice(&r->life, sides);
}

static void restart(struct run *r, const char *id)
{
    static const char *const EVIDENCE[] = {"",
                                           "",
                                           ",\"crashed\":1",
                                           ",\"damaged\":true",
                                           ",\"crashed\":1,\"damaged\":true",
                                           ",\"progress\":1",
                                           ",\"disk\":\"1\"",
                                           ",\"disk\":\"2\""};
    uint64_t clean_epoch = dice(r, 3) > 0 ? metadata_epoch(&r->w, id) : 0;
    const char *evidence = EVIDENCE[dice(r, KVS_ARRAY_COUNT(EVIDENCE))];

    (void)metadata_run(&r->w,
                       "{\"op\":\"node.register\",\"takeover\":%u,\"id\":\"%s\",\"rack\":\"\","
                       "\"incarnation\":\"%" PRIx64 "\",\"clean_epoch\":%" PRIu64 "%s}",
                       dice(r, 2), id, ++r->w.process, clean_epoch, evidence);
}

static void change_node(struct run *r)
{
    uint32_t slot = dice(r, NODES), what = dice(r, 20), flag = dice(r, 2);
    const char *id = metadata_name(slot), *other = metadata_name((slot + 1) % NODES);
    struct metadata_world *w = &r->w;

    if (what < 6) {
        restart(r, id);
    } else if (what < 8) {
        (void)metadata_again(w, id);
    } else if (what < 12) {
        (void)metadata_run(w, "{\"op\":\"node.fence\",\"id\":\"%s\",\"failed\":%d}", id, what == 8);
    } else if (what < 14) {
        (void)metadata_run(
            w, "{\"op\":\"nodes.fence\",\"nodes\":[{\"id\":\"%s\"},{\"id\":\"%s\"}]}", id, other);
    } else if (what < 16) {
        (void)metadata_run(w, "{\"op\":\"node.sideline\",\"id\":\"%s\",\"cut\":%u}", id, flag);
    } else if (what < 18) {
        (void)metadata_run(w, "{\"op\":\"node.%s\",\"id\":\"%s\"}",
                           what == 16 && flag ? "drain" : "undrain", id);
    } else {
        (void)metadata_run(w, "{\"op\":\"tick\",\"heard\":[[%u,%" PRIu64 ",9]]}", slot,
                           metadata_epoch(w, id));
    }
}

static void propose_isr(struct run *r, uint32_t i, const struct meta_partition *p)
{
    char isr[META_SLOT_MAX + 1] = "";

    for (uint32_t k = 0, n = 0; k < p->replica_count; k++) {
        if (p->replicas[k] == p->leader ||
            (state_is_live(&r->w.s.nodes[p->replicas[k]]) && dice(r, 3) > 0)) {
            isr[n++] = (char)('a' + p->replicas[k]);
        }
    }
    (void)metadata_alter(&r->w, i, isr);
}

static void give_way(struct run *r, uint32_t i, const struct meta_partition *p)
{
    const char *leader = metadata_name((uint32_t)p->leader);
    const char *heir = metadata_name(p->replicas[dice(r, p->replica_count)]);

    (void)metadata_run(&r->w,
                       "{\"op\":\"isr.alter\",\"id\":\"%s\",\"node_epoch\":%" PRIu64
                       ",\"changes\":[{\"table\":1,\"partition\":%u,\"leader_epoch\":%u,"
                       "\"yields\":%u,\"partition_epoch\":%u,\"isr\":[{\"id\":\"%s\","
                       "\"node_epoch\":%" PRIu64 "}]}]}",
                       leader, metadata_epoch(&r->w, leader), i, p->leader_epoch,
                       p->probation_epoch, p->partition_epoch, heir, metadata_epoch(&r->w, heir));
}

static void change_partition(struct run *r)
{
    static const char *const CHANGES[] = {
        "\"min_in_sync_replicas\":1",        "\"min_in_sync_replicas\":2",
        "\"min_in_sync_replicas\":3",        "\"unclean_recovery\":\"manual\"",
        "\"unclean_recovery\":\"balanced\"", "\"unclean_recovery\":\"proactive\"",
        "\"durability\":\"interval\"",       "\"durability\":\"always\""};
    uint32_t i = dice(r, 2), what = dice(r, 20), first = dice(r, NODES), step = 1 + dice(r, 4);
    struct metadata_world *w = &r->w;
    const struct meta_partition *p = metadata_partition(w, i);

    if (what < 3 && p->leader >= 0 && p->probation_epoch != 0) {
        give_way(r, i, p);
    } else if (what < 11 && p->leader >= 0) {
        propose_isr(r, i, p);
    } else if (what == 11) {
        (void)metadata_run(w, "{\"op\":\"partition.recover\",\"table\":\"t\",\"partition\":%u%s}",
                           i, step > 1 ? "" : ",\"node\":\"b\",\"overrides\":1");
    } else if (what == 12) {
        (void)metadata_run(w,
                           "{\"op\":\"partition.reassign\",\"table\":\"t\",\"partition\":%u,"
                           "\"replicas\":[\"%s\",\"%s\",\"%s\"]}",
                           i, metadata_name(first), metadata_name((first + step) % NODES),
                           metadata_name((first + 2 * step) % NODES));
    } else if (what == 13 && w->s.job_count > 0) {
        (void)metadata_run(w, "{\"op\":\"job.cancel\",\"id\":%" PRIu64 "}",
                           w->s.jobs[w->s.job_count - 1].id);
    } else if (what < 18) {
        (void)metadata_run(
            w, "{\"op\":\"move.finish\",\"table\":1,\"partition\":%u,\"leader_epoch\":%u}", i,
            p->leader_epoch);
    } else {
        (void)metadata_run(w, "{\"op\":\"table.alter\",\"name\":\"t\",\"body\":{%s}}",
                           CHANGES[dice(r, KVS_ARRAY_COUNT(CHANGES))]);
    }
}

/* Now and then, the log continues from the snapshot. */
static void snapshot_hash(struct run *r)
{
    char *text = state_save(&r->w.s);
    const char *at = strstr(text, "\"partitions\":[");

    if (at == NULL || (dice(r, 16) == 0 && state_load(&r->w.s, kvs_slice_str(text), NULL) != 0)) {
        metadata_fail(&r->life, "the snapshot cannot be read");
    }
    for (; at != NULL && *at != ']'; at++) {
        r->digest = (r->digest ^ (uint8_t)*at) * UINT64_C(0x100000001b3);
    }
    free(text);
}

static uint64_t digest_of(uint32_t level, uint64_t first, uint64_t seeds)
{
    struct run r = {0};

    for (uint64_t seed = first; seed < first + seeds; seed++) {
        r.life = (struct metadata_life){.rng = seed * 8 + level, .seed = seed};
        metadata_world_init(&r.w);
        r.w.rules = level;
        r.w.now_ms = 1000000;
        metadata_nodes(&r.w, NODES);
        (void)metadata_run(&r.w, "{\"op\":\"level.raise\",\"level\":%u,\"node_epoch\":99}", level);
        metadata_table(&r.w, 3 + (int)(seed % 2), 2, "\"partitions\":2");
        for (; r.life.step < STEPS; r.life.step++) {
            (dice(&r, 2) == 0 ? change_node : change_partition)(&r);
            snapshot_hash(&r);
        }
        metadata_world_fini(&r.w);
    }
    return r.digest;
}

int main(int argc, char **argv)
{
    uint64_t seeds = 12, first = 1;
    int differs = 0;

    if (metadata_seeds(argc, argv, &seeds, &first) != 0) {
        return 2;
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(DIGESTS); i++) {
        uint64_t digest = digest_of(DIGESTS[i].level, first, seeds);

        (void)printf("{%u, 0x%016" PRIx64 "},\n", DIGESTS[i].level, digest);
        differs |= argc == 1 && digest != DIGESTS[i].digest;
    }
    return differs;
}
