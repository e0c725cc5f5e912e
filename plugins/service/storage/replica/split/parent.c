/* SPDX-License-Identifier: MIT
 *
 * The leader of a partition that is being split answers its children; see split.h. */
#include "answer.h"
#include "features/following.h"
#include "features/procedures/procedures.h"
#include "kvs/procedure.h"
#include "redis_slots.h"
#include "replica/replica.h"

#define ROUND_BYTES (256u << 10) /* of the log for one response, which takes about a millisecond */

#define SHRINKING_NS UINT64_C(10000000000) /* pages wait no longer for a cache to shrink */

static const struct kvs_mem_tag parent_memory = {"storage.splits"};

struct parent {
    uint32_t successor_id;
    /* The end of the log when the first child asked. Writes below it were checked by the former
     * number of partitions (S3), so pages wait until they are committed and can be seen. */
    uint64_t unchecked_end;
    /* A cache first shrinks to this size, so that its copy takes nothing from others; or 0. */
    uint64_t fit_bytes, begun_ns;
    struct hold {
        uint64_t offset, asked_ns; /* asked_ns 0: it needs nothing */
    } holds[SPLIT_FACTOR_MAX][STORAGE_REPLICA_MAX];
};

/* ---- children -------------------------------------------------------------------------------- */

static int keeps(const struct sieve *sieve, struct kvs_slice key)
{
    const struct heir *h = (const struct heir *)sieve;

    return table_partition(h->table, key) == h->partition;
}

static int suits(const struct sieve *sieve, const struct record *put)
{
    const struct table *t = ((const struct heir *)sieve)->table;

    if (put->partition_key.len > 0) {
        return 1;
    }
    return t->limits.slot_ranges > 0 ? !redis_item_is_misplaced(put->key, put->content_type,
                                                                put->value, t->partition_count)
                                     : !kvs_slice_eq_str(put->content_type, KVS_PART_TYPE);
}

struct heir heir_of(const struct table *t, uint32_t partition)
{
    uint32_t has_slots = t->limits.slot_ranges > 0;
    uint32_t count = has_slots ? t->partition_count : table_fanout(t);

    return (struct heir){
        {keeps, suits, homes_of(has_slots, partition % count, count)}, t, partition};
}

/* The successor of the table if this part leads one of its partitions; otherwise NULL. */
static const struct table *successor_led(const struct part *part)
{
    const struct table *successor = part->svc->loops[part->loop].map->successor;

    return successor != NULL && successor->parent_id == part->stream >> 32 && !part->closed &&
                   partition_role(part->partition) == PARTITION_LEADER
               ? successor
               : NULL;
}

/* The size at which this part of a cache fits twice into its own memory and its share of what is
 * free. 0: there is room, or no copy comes to this server. */
static uint64_t fit_of(const struct part *part, const struct table *successor)
{
    struct balance b = account_balance(&part->svc->account);
    uint64_t all = atomic_load_explicit(part_table(part)->memory_bytes, memory_order_relaxed);
    uint64_t room = b.marks.shrink - timing_at_most(b.staying, b.marks.shrink);
    uint64_t bytes = partition_posted(part->partition).cached;
    int has_copy = 0;

    for (uint32_t i = 0; i < successor->partition_count; i++) {
        has_copy |= successor->parts[i] != NULL;
    }
    return bytes == 0 || all <= room || !has_copy
               ? 0
               : (uint64_t)((double)bytes * (double)(all + room) / (double)(2 * all)) + 1;
}

int parent_is_shrinking(const struct part *part)
{
    const struct parent *parent = part->parent;

    return parent != NULL && parent->fit_bytes != 0 &&
           partition_posted(part->partition).cached > parent->fit_bytes &&
           kvs_mono_ns(part->svc->host) - parent->begun_ns < SHRINKING_NS;
}

int parent_shrink(const struct part *part)
{
    return part->parent == NULL || part->parent->fit_bytes == 0 ? SHRINK_NONE
           : parent_is_shrinking(part)                          ? SHRINK_MAX
                                                                : 0;
}

int parent_admit(struct part *part, uint64_t stream, const char *id, struct asker *ret_asker)
{
    const struct table *t = part == NULL ? NULL : successor_led(part);
    uint32_t child = (uint32_t)stream, replica = 0;
    const struct placement *pl;
    int node;

    if (t == NULL || t->id != stream >> 32 || child >= t->partition_count ||
        child_parent(t, part_table(part), child) != part->number ||
        !partition_knows_committed(part->partition)) {
        return 0;
    }
    pl = &t->placements[child];
    node = map_node_index(part->svc->loops[part->loop].map, id);
    while (replica < pl->replica_count && pl->replicas[replica] != node) {
        replica++;
    }
    if (part->parent == NULL || part->parent->successor_id != t->id) {
        parent_end(part);
        part->parent = kvs_xcalloc(part->svc->host, &parent_memory, sizeof *part->parent);
        part->parent->successor_id = t->id;
        part->parent->unchecked_end = partition_leo(part->partition);
        part->parent->fit_bytes = fit_of(part, t);
        part->parent->begun_ns = kvs_mono_ns(part->svc->host);
    }
    /* The log may have become shorter, on a full disk. */
    if (partition_hw(part->partition) == partition_leo(part->partition)) {
        part->parent->unchecked_end = 0;
    }
    *ret_asker = (struct asker){heir_of(t, child), replica};
    return replica < pl->replica_count &&
           partition_hw(part->partition) >= part->parent->unchecked_end;
}

int parent_is_past_cut(const struct part *part)
{
    uint32_t freeze = part_table(part)->freeze;
    struct version cut;

    return freeze != 0 && partition_find_cut(part->partition, freeze, &cut) &&
           partition_hw(part->partition) > cut.offset + 1;
}

void parent_hold(struct part *part, const struct asker *a, uint64_t offset)
{
    struct hold *h = &part->parent->holds[a->heir.partition % SPLIT_FACTOR_MAX][a->replica];

    h->offset = offset != UINT64_MAX ? offset : h->offset;
    h->asked_ns = kvs_mono_ns(part->svc->host);
    hold_update(part, h->asked_ns);
}

uint64_t parent_held(struct part *part, uint64_t now_ns)
{
    uint64_t from = UINT64_MAX;

    if (part->parent != NULL && successor_led(part) == NULL) {
        parent_end(part);
    }
    for (uint32_t i = 0; part->parent != NULL && i < SPLIT_FACTOR_MAX; i++) {
        for (uint32_t k = 0; k < STORAGE_REPLICA_MAX; k++) {
            const struct hold *h = &part->parent->holds[i][k];

            if (h->asked_ns != 0 && now_ns < h->asked_ns + HOLD_NS && h->offset < from) {
                from = h->offset;
            }
        }
    }
    return from;
}

void parent_end(struct part *part)
{
    kvs_free(part->svc->host, &parent_memory, part->parent, sizeof *part->parent);
    part->parent = NULL;
}

/* ---- replica.divide -------------------------------------------------------------------------- */

struct question {
    struct kvs_task task;
    struct kvs_journal_read read;
    struct storage *svc;
    struct kvs_request *req;
    char id[NODE_ID_SIZE];
    uint64_t stream;
    uint32_t table_id, partition; /* of the parent */
    uint32_t freeze;
    struct version at;
    uint64_t read_end; /* what was committed when the read of the journal began */
};

static void respond(struct question *q, uint8_t status, uint32_t leader_epoch, uint32_t cut_epoch,
                    const struct division *d)
{
    struct kvs_buf b;

    kvs_buf_init(&b, q->svc->host, &parent_memory);
    kvs_buf_u8(&b, DIVIDE_VERSION);
    kvs_buf_u8(&b, status);
    kvs_buf_u16(&b, loop_here(q->svc)->leisure.in_use > 0 ? DIVIDE_HAS_CLIENTS : 0);
    kvs_buf_u32(&b, leader_epoch);
    kvs_buf_u32(&b, cut_epoch);
    kvs_buf_u64(&b, d == NULL ? 0 : d->end);
    if (d != NULL) {
        kvs_buf_append(&b, d->out.ptr, d->out.len);
    }
    kvs_respond_buf(q->req, 200, "application/octet-stream", &b);
    kvs_complete(q->svc->host, q->req);
}

static void respond_without(struct question *q, int rc)
{
    int is_final =
        rc == KVS_ECONFLICT || rc == KVS_ENOTFOUND || rc == KVS_ECORRUPT || rc == KVS_EFORMAT;

    respond(q, is_final ? DIVIDE_ANEW : DIVIDE_LATER, 0, 0, NULL);
}

static void on_read(struct kvs_journal_read *read, int rc);

static void read_begin(struct question *q, const struct part *part, uint64_t end)
{
    int rc;

    q->read_end = end;
    q->read = (struct kvs_journal_read){
        .from_offset = q->at.offset, .max_bytes = ROUND_BYTES, .cb = on_read};
    rc = part_read_log(part, &q->read);
    if (rc != 0) {
        respond_without(q, rc);
    }
}

/* S5: a frozen parent gives its cut once that is committed, and nothing after it. Returns the epoch
 * of the cut if the child has it and the procedures have handed over, otherwise 0. */
static uint32_t end_at_cut(const struct question *q, struct part *part, struct division *d)
{
    uint32_t freeze = part_table(part)->freeze;
    struct version cut;

    if (freeze == 0) {
        return 0;
    }
    partition_epoch_retry(part->partition); /* an only replica has begun its epoch without one */
    if (!partition_find_cut(part->partition, freeze, &cut)) {
        return 0;
    }
    d->end = cut.offset + 1;
    return q->freeze == freeze && q->at.offset > cut.offset &&
                   partition_hand_over(part->partition, kvs_slice_str(part_table(part)->name))
               ? cut.epoch
               : 0;
}

/* batches: what was read from the journal, or NULL. */
static void answer(struct question *q, const struct kvs_slice *batches)
{
    struct part *part = part_find(loop_here(q->svc), q->table_id, q->partition);
    struct division d = {.stream = q->stream, .next = q->at.offset, .room = ROUND_BYTES};
    struct asker asker;
    uint32_t cut_epoch;
    uint64_t end;
    int rc = parent_admit(part, q->stream, q->id, &asker)
                 ? partition_follows(part->partition, q->at)
                 : KVS_ENOTLEADER;

    if (rc != 0) {
        respond_without(q, rc);
        return;
    }
    parent_hold(part, &asker, q->at.offset);
    d.sieve = &asker.heir.sieve;
    d.end = partition_hw(part->partition);
    cut_epoch = end_at_cut(q, part, &d);
    end = d.end;
    kvs_buf_init(&d.out, q->svc->host, &parent_memory);
    if (batches == NULL) {
        rc = partition_divide(part->partition, &d);
    } else { /* later batches may have been replaced since */
        d.end = q->read_end < end ? q->read_end : end;
        rc = partition_divide_of(part->partition, *batches, &d);
        d.end = end;
    }
    if (rc == 0) {
        KVS_DASSERT(q->svc->host, "S3", d.next <= partition_hw(part->partition));
        KVS_DASSERT(q->svc->host, "S5",
                    cut_epoch == 0 || (cut_epoch >= q->freeze &&
                                       partition_now(part->partition).epoch >= cut_epoch));
        respond(q, DIVIDE_OK, part->leader_epoch, cut_epoch, &d);
    } else if (rc == KVS_ENOTFOUND && batches == NULL) {
        read_begin(q, part, end);
    } else {
        respond_without(q, rc);
    }
    kvs_buf_fini(&d.out);
}

static void on_read(struct kvs_journal_read *read, int rc)
{
    struct question *q = KVS_CONTAINER_OF(read, struct question, read);
    struct kvs_buf batches;

    if (rc != 0) {
        respond_without(q, rc);
        return;
    }
    /* The read is part of the request, which the response frees. */
    kvs_buf_init(&batches, q->svc->host, &parent_memory);
    kvs_buf_append(&batches, read->bytes.ptr, read->bytes.len);
    read->free(read);
    answer(q, &(struct kvs_slice){batches.ptr, batches.len});
    kvs_buf_fini(&batches);
}

static void question_arrives(struct kvs_task *task)
{
    answer(KVS_CONTAINER_OF(task, struct question, task), NULL);
}

static int question_read(struct question *q, struct kvs_slice body)
{
    struct kvs_reader in = kvs_read_begin(body);
    uint8_t version = kvs_read_u8(&in);
    uint8_t cluster_len = kvs_read_u8(&in);
    uint8_t id_len = kvs_read_u8(&in);
    struct kvs_slice cluster, id;

    (void)kvs_read_u8(&in);
    q->freeze = kvs_read_u32(&in);
    q->stream = kvs_read_u64(&in);
    q->at.epoch = kvs_read_u32(&in);
    q->at.offset = kvs_read_u64(&in);
    if (!in.failed && version != DIVIDE_VERSION) {
        return KVS_EFORMAT;
    }
    cluster = kvs_read_bytes(&in, cluster_len);
    id = kvs_read_bytes(&in, id_len);
    if (!kvs_read_done(&in) || id.len == 0 || id.len >= sizeof q->id) {
        return KVS_EINVAL;
    }
    memcpy(q->id, id.ptr, id.len);
    return peer_cluster(q->svc, cluster);
}

void replica_divide(void *self, struct kvs_request *req)
{
    struct storage *s = self;
    struct question *q = kvs_arena_xcalloc(&req->arena, sizeof *q);
    const struct map *m = loop_here(s)->map;
    int rc;

    if (answer_without_map(s, req)) {
        return;
    }
    q->svc = s;
    q->req = req;
    rc = question_read(q, req->body);
    if (rc != 0) {
        peer_refuse(s, req, rc, "replica.divide");
    } else if (m->successor == NULL) {
        respond_without(q, KVS_ENOTLEADER);
    } else {
        q->table_id = m->successor->parent_id;
        q->partition =
            child_parent(m->successor, map_table_by_id(m, q->table_id), (uint32_t)q->stream);
        run_there(s, loop_of(s, q->table_id, q->partition), &q->task, question_arrives);
    }
}
