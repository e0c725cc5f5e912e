/* SPDX-License-Identifier: MIT
 *
 * Takes the steps that look at a partition: for the result of a query (U10), and for the owners of
 * unique values (U15); see transactions.h.
 *
 * A step that has to wait for a rival is run again from its beginning. */
#include "api/scope.h"
#include "api/transactions/transactions.h"

#define ROWS_RESERVED_STEP (64u << 10)

static struct looker looker_of(struct step *st)
{
    return (struct looker){st->head.attempt, &st->wait, &st->route.req->task};
}

/* Replies with what a function of looks.h has returned. After LOOK_DONE and LOOK_PENDING, that is
 * st->reply. */
static void look_tell(struct step *st, struct partition *p, int rc)
{
    struct route *r = &st->route;

    if (rc == LOOK_DONE || rc == LOOK_PENDING) {
        reply_after(st, p, rc == LOOK_DONE ? partition_await_reads : partition_await_log);
        return;
    }
    kvs_reserve_anyway(r->svc->host, &st->memory, 0);
    kvs_buf_fini(&st->reply);
    if (rc == LOOK_LATER || rc == LOOK_MISSED) {
        (void)route_has_turn(r, &st->wait, rc == LOOK_LATER ? TURN_LATER : TURN_MISSED);
    } else if (rc == LOOK_COLLIDED) {
        reply_only(st, REPLY_NO);
    } else if (rc == LOOK_BUILDING && st->head.kind == STEP_SEEK) {
        answer_no_leader(r->svc, r->req, "the index is still being built in a partition");
    } else if (rc == LOOK_BUILDING) {
        problem_building(r->req);
        kvs_complete(r->svc->host, r->req);
    } else {
        step_refuse(st, rc, 0);
    }
}

/* ---- queries --------------------------------------------------------------------------------- */

struct rows {
    struct step *st;
    struct sight sight;
    uint64_t flags, max_bytes, count;
    uint32_t failure; /* an enum write_result, if a row was refused */
    struct kvs_buf json;
    _Atomic uint64_t reserved_bytes;
};

static uint32_t rows_weigh(struct rows *rows)
{
    struct step *st = rows->st;
    uint64_t size = st->reply.len;

    if ((rows->flags & LOOK_HAS_ITEMS) != 0 &&
        size > rows->max_bytes + rows->count * POSITION_SIZE_MAX) {
        return WRITE_NO_ROOM;
    }
    if (size > st->memory.bytes + ROWS_RESERVED_STEP &&
        !share_reserve(st->route.svc->host, &st->memory,
                       (st->head.flags & STEP_HAS_PRECEDENCE) != 0 ? NULL : &rows->reserved_bytes,
                       size, 0)) {
        return WRITE_BUSY;
    }
    return st->reply.failed || rows->json.failed ? WRITE_BUSY : WRITE_NONE;
}

static int row_put(void *arg, struct partition *p, const struct item_view *item,
                   struct kvs_slice position, struct kvs_slice selected)
{
    struct rows *rows = arg;
    struct kvs_buf *reply = &rows->st->reply;

    kvs_buf_clear(&rows->json);
    if ((rows->flags & LOOK_HAS_ITEMS) != 0 && selected.ptr != NULL) {
        render_selected(&rows->json, p, item, selected);
    } else if ((rows->flags & LOOK_HAS_ITEMS) != 0) {
        render_item(&rows->json, p, item, (rows->flags & LOOK_HAS_VALUES) != 0);
    }
    kvs_buf_sized(reply, position);
    kvs_buf_u32(reply, item->version.epoch);
    kvs_buf_u64(reply, item->version.offset);
    kvs_buf_sized(reply, rows->sight.counts ? selected : kvs_buf_slice(&rows->json));
    rows->count++;
    rows->failure = rows_weigh(rows);
    return rows->failure != WRITE_NONE;
}

static int rows_take(struct kvs_reader in, struct rows *rows, uint64_t *ret_observer)
{
    struct sight *sight = &rows->sight;

    *ret_observer = kvs_read_u64(&in);
    rows->max_bytes = kvs_read_varint(&in);
    rows->flags = kvs_read_varint(&in);
    sight->limit = (uint32_t)kvs_read_varint(&in);
    sight->counts = (rows->flags & LOOK_COUNTS) != 0;
    sight->descending = (rows->flags & LOOK_DESCENDS) != 0;
    sight->forms.where = slice_take(&in);
    sight->forms.select = slice_take(&in);
    scope_take(&in, &rows->st->route.req->arena, &sight->scope);
    return kvs_read_done(&in) && rows->max_bytes <= KVS_ANSWER_BYTES_MAX;
}

static void rows_refuse(const struct rows *rows, struct partition *p)
{
    struct step *st = rows->st;
    struct failure f = {.result = rows->failure, .limit = rows->max_bytes};

    if (f.result == WRITE_NONE) {
        f = (struct failure){.result = WRITE_TOO_COSTLY, .detail = kvs_slice_str(QUERY_TOO_LARGE)};
    }
    kvs_buf_fini(&st->reply);
    reply_begin(st, REPLY_FAILED);
    failure_put(&st->reply, &f);
    reply_after(st, p, partition_await_reads);
}

void step_look(struct step *st, struct partition *p)
{
    struct route *r = &st->route;
    struct looker who = looker_of(st);
    struct rows rows = {.st = st};
    struct range_look look = {.sight = &rows.sight, .take = row_put, .arg = &rows};
    int rc;

    if (!rows_take(st->in, &rows, &look.observer)) {
        answer_malformed(r->svc, r->req, "the query is malformed");
        return;
    }
    if (answer_bad_forms(r->svc, r->req, &rows.sight.forms)) {
        return;
    }
    reply_begin(st, REPLY_DONE);
    kvs_buf_u64(&st->reply, 0);
    kvs_buf_init(&rows.json, r->svc->host, &transaction_memory);
    rc = partition_look_at_range(p, &who, &look);
    kvs_buf_fini(&rows.json);
    if (!st->reply.failed) {
        kvs_put_u64(st->reply.ptr + 1, look.examined);
    }
    if (rc == LOOK_TOO_LARGE) {
        rows_refuse(&rows, p);
    } else {
        look_tell(st, p, rc);
    }
}

void step_look_again(struct step *st, struct partition *p)
{
    struct looker who = looker_of(st);
    struct kvs_reader in = st->in;

    reply_begin(st, REPLY_DONE);
    look_tell(st, p, partition_look_again(p, &who, kvs_read_u64(&in)));
}

/* ---- unique values --------------------------------------------------------------------------- */

/* Returns 0, KVS_EINVAL or KVS_ENOMEM. */
static int values_read(struct kvs_reader *in, struct takings *k)
{
    while (in->rest.len > 0) {
        struct kvs_slice value = kvs_read_sized(in);

        if (unique_value_of(value).secondary_id == 0) {
            return KVS_EINVAL;
        }
        if (takings_add(k, (struct taking){.value = value}) != 0) {
            return KVS_ENOMEM;
        }
    }
    takings_sort(k);
    return k->count > 0 ? 0 : KVS_EINVAL;
}

void step_seek(struct step *st, struct partition *p)
{
    struct route *r = &st->route;
    struct looker who = looker_of(st);
    struct kvs_reader in = st->in;
    uint32_t is_own = kvs_read_u8(&in);
    struct kvs_arena arena;
    struct takings k = {.arena = &arena};
    char room[1024];
    int rc;

    kvs_arena_init(&arena, r->svc->host, room, sizeof room);
    rc = values_read(&in, &k);
    if (rc != 0) {
        kvs_arena_fini(&arena);
        answer_unreadable(r->svc, r->req, rc, "the values are malformed");
        return;
    }
    rc = partition_look_for_values(p, &who, &k, is_own);
    reply_begin(st, REPLY_DONE);
    for (uint32_t i = 0; i < k.count; i++) {
        if (k.all[i].state == TAKING_TAKEN) {
            kvs_buf_sized(&st->reply, k.all[i].value);
        }
    }
    kvs_arena_fini(&arena);
    look_tell(st, p, rc);
}
