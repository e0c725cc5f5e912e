/* SPDX-License-Identifier: MIT
 *
 * Sends the `reminder` of a plugin to all partitions; see plugins.h and kvs/command.h.
 *
 * Only the first partition has the definitions, and a new leader of another one may get no request
 * for hours. So the first one does what a transport would: it asks itself for a plan, and gives
 * each partition one slice. A reminder never touches its database, which may be closed at any time.
 * It ignores failures, because the next one follows. */
#include <inttypes.h>
#include <stdio.h>

#include "plugins.h"

#define PERIOD_NS  UINT64_C(5000000000)
#define REQUEST_MS 4000u

struct errand {
    struct kvs_call call; /* must be first */
    struct kvs_call_arg args[4];
    struct reminder *reminder;
    char partition[NUMBER_TEXT_SIZE];
};

/* It stays on one loop. */
struct reminder {
    struct kvs_task start;
    const struct kvs_host *host;
    const char *line;
    char table[KVS_TABLE_NAME_SIZE_MAX + 1], of[NUMBER_TEXT_SIZE];
    struct kvs_buf frame;
    uint32_t partition_count, holds;
    struct errand errands[]; /* one for each partition, and then that for the plan */
};

static size_t reminder_size(uint32_t partition_count)
{
    return sizeof(struct reminder) + (partition_count + 1) * sizeof(struct errand);
}

static void reminder_release(struct reminder *r)
{
    if (--r->holds == 0) {
        kvs_buf_fini(&r->frame);
        kvs_free(r->host, &redis_memory, r, reminder_size(r->partition_count));
    }
}

static void frame_write(struct reminder *r, enum command_step step, struct kvs_slice plan)
{
    struct kvs_buf context;
    uint32_t count = 0;

    kvs_buf_init(&context, r->host, &redis_memory);
    kvs_buf_u8(&context, (uint8_t)step);
    kvs_buf_sized(&context, plan);
    kvs_buf_clear(&r->frame);
    frame_head(&r->frame, FRAME_STEP, 2, kvs_slice("", 0), kvs_buf_slice(&context));
    r->frame.failed |= context.failed;
    kvs_buf_fini(&context);
    for (struct kvs_slice rest = kvs_slice_str(r->line); rest.len > 0; count++) {
        (void)kvs_list_next(&rest, ' ');
    }
    kvs_buf_printf(&r->frame, "*%" PRIu32 "\r\n", count);
    for (struct kvs_slice rest = kvs_slice_str(r->line); rest.len > 0;) {
        struct kvs_slice word = kvs_list_next(&rest, ' ');

        kvs_buf_printf(&r->frame, "$%zu\r\n%.*s\r\n", word.len, (int)word.len, word.ptr);
    }
}

static void errand_send(struct reminder *r, uint32_t index, void (*cb)(struct kvs_call *, int))
{
    struct errand *e = &r->errands[index];
    struct kvs_error err = {0};

    (void)snprintf(e->partition, sizeof e->partition, "%" PRIu32, index % r->partition_count);
    e->reminder = r;
    e->args[0] = (struct kvs_call_arg){"table", kvs_slice_str(r->table)};
    e->args[1] = (struct kvs_call_arg){"procedure", kvs_slice_str("redis")};
    e->args[2] = (struct kvs_call_arg){"partition", kvs_slice_str(e->partition)};
    e->args[3] = (struct kvs_call_arg){"of", kvs_slice_str(r->of)};
    e->call = (struct kvs_call){.method = "procedures.read",
                                .args = e->args,
                                .arg_count = r->partition_count > 1 ? 4 : 2,
                                .body = kvs_buf_slice(&r->frame),
                                .content_type = "application/octet-stream",
                                .timeout_ms = REQUEST_MS,
                                .cb = cb};
    r->holds += !r->frame.failed && r->host->call(r->host->ctx, &e->call, &err) == 0;
}

static void on_scanned(struct kvs_call *call, int rc)
{
    (void)rc;
    reminder_release(((struct errand *)call)->reminder);
}

/* With one partition, the first step has had the slice, and there is no plan. */
static void on_planned(struct kvs_call *call, int rc)
{
    struct reminder *r = ((struct errand *)call)->reminder;
    struct kvs_slice body;
    enum note_kind kind;
    struct output o;

    if (rc == 0 && call->status == 200 && output_read(call->reply, &o) &&
        note_next(&o.notes, &kind, &body) && kind == NOTE_PLAN) {
        struct kvs_reader plan = kvs_read_begin(body);

        (void)kvs_read_u64(&plan); /* the timeout */
        frame_write(r, STEP_SCAN, plan.rest);
        for (uint32_t i = 0; i < r->partition_count; i++) {
            errand_send(r, i, on_scanned);
        }
    }
    reminder_release(r);
}

static void on_start(struct kvs_task *task)
{
    struct reminder *r = KVS_CONTAINER_OF(task, struct reminder, start);

    frame_write(r, STEP_RUN, kvs_slice("", 0));
    errand_send(r, r->partition_count, on_planned);
    reminder_release(r);
}

static void reminder_start(const struct kvs_host *host, const struct kvs_txn *txn, const char *line)
{
    struct reminder *r = kvs_calloc(host, &redis_memory, reminder_size(partition_count(txn)));

    if (r == NULL) {
        return;
    }
    r->start.run = on_start;
    r->host = host;
    r->line = line;
    r->partition_count = partition_count(txn);
    r->holds = 1;
    kvs_buf_init(&r->frame, host, &redis_memory);
    (void)snprintf(r->table, sizeof r->table, "%.*s", (int)txn->table.len, txn->table.ptr);
    (void)snprintf(r->of, sizeof r->of, "%" PRIu32, r->partition_count);
    host->defer(host->ctx, &r->start);
}

void reminders_upkeep(struct database *db, struct kvs_txn *txn)
{
    const struct kvs_host *host = db->host;
    const void *found;
    const char *name;
    void *self;

    if (partition_own(txn) != 0 || txn->table.len == 0 || kvs_mono_ns(host) < db->reminds_at_ns) {
        return;
    }
    db->reminds_at_ns = kvs_mono_ns(host) + PERIOD_NS;
    for (uint32_t i = 0; host->each(host->ctx, KVS_KIND_COMMAND, i, &name, &found, &self) == 0;
         i++) {
        const struct kvs_command_ops *ops = found;

        if (ops->reminder != NULL && definitions_exist(txn, name)) {
            reminder_start(host, txn, ops->reminder);
        }
    }
}
