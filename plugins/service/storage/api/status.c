/* SPDX-License-Identifier: MIT
 *
 * The method storage.status returns the state of a table's partitions on this server. The metadata
 * service calls it for GET /v1/tables/{t}/partitions. Each loop reports its own partitions, and the
 * last one to finish responds.
 *
 * If digests are requested, a loop reads its partitions one after another, in slices between other
 * requests. If a partition changes in the meantime, its digest is null. */
#include <inttypes.h>
#include <stdio.h>

#include "api/api.h"
#include "engine/recovery/replay.h"

#define DIGEST_SLICE 512u /* items per slice */

static const struct kvs_mem_tag status_memory = {"storage.status"};

struct piece {
    struct kvs_task task;
    struct status *st;
    struct kvs_buf text;
    uint32_t at;      /* partition being reported */
    uint32_t renewed; /* value of part->renewed when its digest was started */
    struct digest_walk walk;
};

struct status {
    struct storage *svc;
    struct kvs_request *req;
    uint32_t table_id;
    struct gather gather;
    struct piece *pieces; /* [loop_count] */
};

static void answer(struct gather *g)
{
    struct status *st = KVS_CONTAINER_OF(g, struct status, gather);
    struct kvs_request *req = st->req;
    const struct kvs_host *host = st->svc->host;
    const struct map *m = loop_here(st->svc)->map;
    const struct table *t = m == NULL ? NULL : map_table_by_id(m, st->table_id);
    struct kvs_buf b;
    uint32_t n = 0;

    kvs_buf_init(&b, host, &status_memory);
    kvs_buf_append_str(&b, "{\"partitions\":[");
    for (uint32_t i = 0; i < host->loop_count; i++) {
        struct kvs_buf *text = &st->pieces[i].text;

        kvs_buf_append_str(&b, text->len > 0 && n++ > 0 ? "," : "");
        kvs_buf_append(&b, text->ptr, text->len);
        b.failed |= text->failed;
        kvs_buf_fini(text);
    }
    kvs_buf_append_str(&b, "]");
    if (t != NULL && t->usage != NULL) {
        kvs_buf_append_str(&b, ",\"usage\":");
        usage_put(&b, st->svc, t);
    }
    kvs_buf_append_str(&b, "}");
    kvs_respond_buf(req, 200, "application/json", &b);
    kvs_complete(host, req);
}

static const char *state_of(const struct part *part, const struct partition_stats *st)
{
    return st->failed != 0                        ? "failed"
           : part_is_lost(part) || part->waits    ? "rebuilding"
           : !partition_readable(part->partition) ? "catching_up"
                                                  : "online";
}

/* Writes the high watermark. A new leader does not know it until its own first record is committed
 * (R11); until then, `hw` is null. */
static void put_hw(struct kvs_buf *b, const struct part *part, const struct partition_stats *st)
{
    if (part->lead != NULL && st->hw < partition_epoch_start(part->partition)) {
        kvs_buf_append_str(b, ",\"hw\":null");
    } else {
        kvs_buf_printf(b, ",\"hw\":%" PRIu64, st->hw);
    }
}

/* Lists the indexes that are still being built. */
static void put_building(struct kvs_buf *b, const struct part *part)
{
    const char *index;
    uint64_t done;

    kvs_buf_append_str(b, ",\"building\":[");
    for (uint32_t i = 0; (index = partition_building(part->partition, i, &done)) != NULL; i++) {
        kvs_buf_append_str(b, i > 0 ? ",{\"index\":" : "{\"index\":");
        kvs_json_str(b, kvs_slice_str(index));
        kvs_buf_printf(b, ",\"done\":%" PRIu64 "}", done);
    }
    kvs_buf_append_str(b, "]");
}

/* Lists the indexes that leave items out, if there are any. */
static void put_left_out(struct kvs_buf *b, const struct table *t, const struct part *part)
{
    uint32_t listed = 0;

    for (uint32_t i = 0; i < t->secondary_count; i++) {
        uint64_t count = partition_left_out(part->partition, t->secondaries[i].id);

        if (count > 0) {
            kvs_buf_append_str(b, listed++ > 0 ? ",{\"index\":" : ",\"left_out\":[{\"index\":");
            kvs_json_str(b, kvs_slice_str(t->secondaries[i].name));
            kvs_buf_printf(b, ",\"items\":%" PRIu64 "}", count);
        }
    }
    kvs_buf_append_str(b, listed > 0 ? "]" : "");
}

/* R20: what a damaged replica has lost. */
static void put_damage(struct kvs_buf *b, const struct part *part)
{
    const struct loss *loss = partition_loss(part->partition);

    kvs_buf_append_str(b, !part_is_damaged(part) ? "" : ",\"damaged\":true");
    if (loss == NULL) {
        return;
    }
    kvs_buf_append_str(b, ",\"snapshot_loss\":{");
    if (loss->bytes != KVS_GAP_ALL) {
        kvs_buf_printf(b, "\"bytes\":%" PRIu64 ",\"items\":%" PRIu64 ",", loss->bytes,
                       loss->item_count);
    }
    kvs_buf_printf(b, "\"incomplete\":%" PRIu64 ",\"incomplete_keys\":[", loss->removed_count);
    kvs_buf_append(b, loss->removed.ptr, loss->removed.len);
    kvs_buf_append_str(b, "]}");
}

/* Writes the state of a partition. digest is NULL if it was not requested. */
static void put_partition(struct kvs_buf *b, const struct kvs_host *host, const struct table *t,
                          const struct part *part, const char *digest)
{
    static const char *const ROLES[] = {"none", "leader", "follower"};
    struct partition_stats st;

    partition_stats(part->partition, &st);
    kvs_buf_append_str(b, b->len > 0 ? ",{\"node\":" : "{\"node\":");
    kvs_json_str(b, kvs_slice_str(host->node_id));
    kvs_buf_printf(b,
                   ",\"table\":%" PRIu32 ",\"partition\":%" PRIu32
                   ",\"role\":\"%s\",\"leader_epoch\":%" PRIu32 ",\"leo\":%" PRIu64,
                   (uint32_t)(part->stream >> 32), part->number,
                   ROLES[partition_role(part->partition)], part->leader_epoch, st.leo);
    kvs_buf_printf(b, ",\"last_epoch\":%" PRIu32, partition_last_epoch(part->partition));
    put_hw(b, part, &st);
    kvs_buf_printf(b,
                   ",\"lag\":%" PRIu64 ",\"items\":%" PRIu64 ",\"bytes\":%" PRIu64
                   ",\"memory_bytes\":%" PRIu64 ",\"reads\":%" PRIu64 ",\"hits\":%" PRIu64
                   ",\"misses\":%" PRIu64 ",\"evictions\":%" PRIu64 ",\"state\":\"%s\"",
                   st.leo - st.hw, st.item_count, st.key_bytes + st.value_bytes,
                   partition_posted(part->partition).all, st.reads, st.hits, st.misses,
                   st.evictions, state_of(part, &st));
    put_building(b, part);
    put_left_out(b, t, part);
    put_damage(b, part);
    if (digest != NULL) {
        kvs_buf_printf(b, ",\"digest\":%s", digest);
    }
    kvs_buf_append_str(b, "}");
}

/* Computes the next slice of a digest. Returns 1 while there is more. At the end, returns 0 and
 * sets text to the digest in quotes, or to null. */
static int digest_step(struct piece *pc, const struct part *part, char text[24])
{
    struct digest_walk *w = &pc->walk;
    int rc = KVS_ECANCELED;

    if (!w->begun) {
        pc->renewed = part->renewed;
    }
    if (pc->renewed == part->renewed && part->health != HEALTH_COPYING &&
        !part->svc->loops[part->loop].ending) {
        rc = partition_digest_step(part->partition, w, DIGEST_SLICE);
    }
    if (rc == 1) {
        return 1;
    }
    if (rc == 0) {
        (void)snprintf(text, 24, "\"%016" PRIx64 "\"", w->sum);
    } else {
        (void)snprintf(text, 24, "null");
    }
    return 0;
}

static void walk_clear(struct piece *pc)
{
    item_walk_reset(&pc->walk.items);
    memset(&pc->walk, 0, sizeof pc->walk);
    item_walk_init(&pc->walk.items, pc->st->svc->host);
}

/* Reports the partitions of a loop. Looks up the partition again after each slice of a digest,
 * because the map may have changed. */
static void piece_run(struct kvs_task *task)
{
    struct piece *pc = KVS_CONTAINER_OF(task, struct piece, task);
    struct status *st = pc->st;
    const struct kvs_host *host = st->svc->host;
    const struct loop *l = &st->svc->loops[pc - st->pieces];
    const struct table *t = l->map == NULL ? NULL : map_table_by_id(l->map, st->table_id);
    int digests = st->req->args[STATUS_DIGEST].u != 0;

    for (; t != NULL && pc->at < t->partition_count; pc->at++) {
        const struct part *part =
            loop_of(st->svc, t->id, pc->at) == l->index ? t->parts[pc->at] : NULL;
        char digest[24];

        if (part != NULL && digests && digest_step(pc, part, digest) == 1) {
            kvs_post(host, l->index, task);
            return;
        }
        if (part != NULL) {
            put_partition(&pc->text, host, t, part, digests ? digest : NULL);
        }
        if (pc->walk.begun) {
            walk_clear(pc);
        }
    }
    walk_clear(pc);
    gather_answered(&st->gather);
}

static struct kvs_task *piece_of(struct gather *g, uint32_t loop)
{
    return &KVS_CONTAINER_OF(g, struct status, gather)->pieces[loop].task;
}

void storage_status(void *self, struct kvs_request *req)
{
    struct storage *s = self;
    const struct kvs_host *host = s->host;
    struct status *st =
        kvs_arena_xcalloc(&req->arena, sizeof *st + host->loop_count * sizeof *st->pieces);

    st->pieces = (struct piece *)(st + 1);
    st->svc = s;
    st->req = req;
    st->table_id = (uint32_t)req->args[STATUS_TABLE].u;
    for (uint32_t i = 0; i < host->loop_count; i++) {
        st->pieces[i].st = st;
        st->pieces[i].task.run = piece_run;
        kvs_buf_init(&st->pieces[i].text, host, &status_memory);
        item_walk_init(&st->pieces[i].walk.items, host);
    }
    gather_begin(&st->gather, s, host->loop_count, answer);
    gather_here(&st->gather, piece_of);
}
