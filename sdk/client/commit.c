/* SPDX-License-Identifier: MIT
 *
 * Transactions that are a list of operations; see kvs/client.h. Functions are in transaction.c. */
#include "commit.h"

#include <jansson.h>

#define HELD_MS_MAX 3000u /* how long servers let a request wait for its items */

/* What a call needs when it ends. It is in the arena of its record. */
struct sent {
    struct kvs_slice lines, only_reads;
    uint32_t own_from;
    kvs_done_fn done;
    void *arg;
};

/* ---- the request ----------------------------------------------------------------------------- */

void commit_init(struct commit *m, uint64_t timeout_ms)
{
    *m = (struct commit){.timeout_ms = timeout_ms};
    kvs_buf_init(&m->lines, &client_heap, &client_memory);
    kvs_buf_init(&m->only_reads, &client_heap, &client_memory);
}

void commit_fini(struct commit *m)
{
    kvs_buf_fini(&m->lines);
    kvs_buf_fini(&m->only_reads);
}

void commit_add(struct commit *m, const char *table, const struct kvs_op *op)
{
    const char only_reads = (char)op_only_reads(op);

    if (!m->has_item) {
        m->has_item = 1;
        m->table = table;
        m->partition_key = op->partition_key.ptr != NULL ? op->partition_key : op->key;
    }
    if (!only_reads && !m->is_write) {
        m->is_write = 1;
        m->acks = op->acks;
    }
    kvs_buf_append(&m->only_reads, &only_reads, 1);
    line_write(&m->lines, table, op, kvs_slice(NULL, 0));
}

void commit_add_query(struct commit *m, const char *table, struct kvs_slice partition_key,
                      struct kvs_slice line, const char *if_version)
{
    if (m->table == NULL) {
        m->table = table;
        m->partition_key = partition_key;
    }
    m->has_query = 1;
    kvs_buf_append(&m->only_reads, "\1", 1);
    kvs_buf_append(&m->lines, line.ptr, line.len);
    if (if_version != NULL) {
        kvs_json_text(&m->lines, "if_version", if_version);
    }
    kvs_buf_append_str(&m->lines, "}\n");
}

void commit_append(struct commit *m, const struct commit *more)
{
    if (!m->has_item && more->has_item) {
        m->has_item = 1;
        m->table = more->table;
        m->partition_key = more->partition_key;
    }
    if (!m->is_write) {
        m->is_write = more->is_write;
        m->acks = more->acks;
    }
    kvs_buf_append(&m->lines, more->lines.ptr, more->lines.len);
    kvs_buf_append(&m->only_reads, more->only_reads.ptr, more->only_reads.len);
    m->lines.failed |= more->lines.failed | more->only_reads.failed;
}

static void make_path(struct call *call, const struct commit *m)
{
    char reserve[32];
    struct kvs_buf path;

    kvs_buf_init(&path, &client_heap, &client_memory);
    kvs_buf_append_str(&path, "/v1/transactions");
    kvs_buf_append_str(&path, m->is_write || m->reservation != NULL ? "" : "/read");
    query_bytes(&path, "acks", kvs_slice_str(acks_name(m->acks)));
    query_bytes(&path, "reservation", kvs_slice_str(m->reservation));
    query_bytes(&path, "reserve",
                kvs_slice_str(ttl_text(m->reserves ? COMMIT_RESERVE_MS : 0, reserve)));
    call->path = record_text(call->record, kvs_buf_slice(&path));
    call->no_memory |= path.failed || *call->path == '\0';
    kvs_buf_fini(&path);
}

/* ---- the response ---------------------------------------------------------------------------- */

static int read_results(struct call *call)
{
    const struct sent *sent = call->arg;
    struct record *rec = call->record;
    uint32_t count = (uint32_t)sent->only_reads.len;
    const struct kvs_result **all = kvs_arena_alloc(&rec->arena, count * sizeof *all);
    struct kvs_result *results;
    struct facts passing;
    int rc = answer_lines(rec, answer_of(rec), count, &results, &passing);

    if (rc != 0 || all == NULL) {
        return rc != 0 ? rc : KVS_ENOMEM;
    }
    for (uint32_t i = 0; i < count; i++) {
        answer_complete(&results[i], &rec->r, sent->only_reads.ptr[i], 0);
        all[i] = &results[i];
    }
    rec->r.results = all;
    rec->r.result_count = count;
    return 0;
}

static const char *text_in(const json_t *line, const char *name, const char *otherwise)
{
    const char *text = json_string_value(json_object_get(line, name));

    return text == NULL ? otherwise : text;
}

/* Lets the message of a failure begin with its operation. */
static void name_operation(struct record *rec, const struct sent *sent)
{
    struct kvs_result *r = &rec->r;
    const char *at = sent->lines.ptr, *end = at + sent->lines.len, *longer;
    json_t *line;

    if (r->operation < sent->own_from || r->operation >= sent->only_reads.len) {
        return;
    }
    for (uint32_t skipped = 0; skipped < r->operation; at++) {
        skipped += *at == '\n';
    }
    line = json_loadb(at, (size_t)(end - at), JSON_DISABLE_EOF_CHECK | JSON_ALLOW_NUL, NULL);
    longer = kvs_arena_printf(&rec->arena, "operation %u (%s of '%s' in %s): %s",
                              r->operation - sent->own_from, text_in(line, "op", ""),
                              text_in(line, "key", text_in(line, "key_base64", "")),
                              text_in(line, "table", ""), r->detail);
    r->detail = line == NULL || longer == NULL ? r->detail : longer;
    json_decref(line);
}

static void on_done(void *arg, struct kvs_result *take_result)
{
    const struct sent *sent = arg;

    if (take_result->has_operation) {
        name_operation((struct record *)(void *)take_result, sent);
    }
    sent->done(sent->arg, take_result);
}

/* ---- the call -------------------------------------------------------------------------------- */

static void make_request(struct call *call, const struct commit *m)
{
    struct record *rec = call->record;
    struct sent *sent = kvs_arena_alloc(&rec->arena, sizeof *sent);

    if (sent == NULL || m->lines.failed || m->only_reads.failed) {
        call->no_memory = 1;
        return;
    }
    *sent = (struct sent){kvs_buf_slice(&m->lines), kvs_buf_slice(&m->only_reads), m->own_from,
                          call->done, call->arg};
    call->partition_key = m->partition_key;
    call->no_memory |= record_keep(rec, &sent->lines) | record_keep(rec, &sent->only_reads) |
                       record_keep(rec, &call->partition_key);
    call->done = on_done;
    call->arg = sent;
    call->read = read_results;
    call->flags |= CALL_ITEMS | (m->is_of_function ? CALL_UNQUEUED : 0);
    call->is_shielded |= (int)m->is_shielded;
    call->verb = "POST";
    call->table = record_text(rec, kvs_slice_str(m->table));
    call->body = sent->lines;
    make_path(call, m);
    call_header(call, "Content-Type", "application/x-ndjson");
    if (m->positions != NULL) {
        call_header(call, "KVS-Positions", m->positions);
    }
    if (m->is_write && m->is_of_function) { /* which returns no results */
        call_header(call, "KVS-Versions", "optional");
    }
    if (m->is_write && m->reservation != NULL) { /* a function waits when it reserves, not here */
        call_header(call, "KVS-If-Busy", "fail");
    }
    if (m->reserves) { /* if the client gave up first, its turn would be wasted */
        call->retry.deadline_ms += HELD_MS_MAX;
        call->try_timeout_ms += HELD_MS_MAX;
        call->final_problem = "held";
    }
    if (m->is_write) {
        call_key(call, m->idempotency_key);
        call->retry.doubt = m->idempotency_key != NULL; /* the user may be repeating it */
    }
}

/* rc is the error of a transaction that must not be sent, or 0. */
static void start(struct call *call, const struct commit *m, int rc)
{
    call->retry.write = m->is_write;
    if (rc == 0 && m->table == NULL) {
        call->go = call_finish; /* it has no operations */
    } else if (rc == 0) {
        make_request(call, m);
    }
    call_start(call, rc);
}

struct kvs_result *commit_run(struct kvs_client *c, const struct commit *m)
{
    struct waiter w = {NULL};
    struct kvs_result *r;
    int rc;
    struct call *call = call_new(c, m->timeout_ms, waiter_done, &w, &rc);

    if (call != NULL) {
        start(call, m, 0);
    }
    (void)waiter_wait(c, rc, &w, &r); /* the result has the code */
    return r;
}

static int add_steps(struct record *rec, struct commit *m, const struct kvs_step *steps,
                     size_t count)
{
    for (size_t i = 0; i < count; i++) {
        struct kvs_step step = steps[i];
        int rc;

        within_apply(&rec->arena, &step.table, &step.op.partition_key);
        rc = op_check(rec, step.table, &step.op);
        if (rc != 0) {
            rec->r.has_operation = m->is_write = 1; /* so that it has a fate */
            rec->r.operation = (uint32_t)i;
            record_fail(rec, rc, "operation %zu: %s", i, rec->r.detail);
            return rc;
        }
        commit_add(m, step.table, &step.op);
    }
    return 0;
}

int kvs_commit_start(struct kvs_client *c, const struct kvs_step *steps, size_t count,
                     kvs_done_fn done, void *arg)
{
    struct commit m;
    int rc;
    struct call *call = call_new(c, count == 0 ? 0 : steps[0].op.timeout_ms, done, arg, &rc);

    if (call == NULL) {
        return rc;
    }
    commit_init(&m, 0);
    m.idempotency_key = count == 0 ? NULL : steps[0].op.idempotency_key;
    rc = add_steps(call->record, &m, steps, count);
    start(call, &m, rc);
    commit_fini(&m);
    return 0;
}

int kvs_commit_run(struct kvs_client *c, const struct kvs_step *steps, size_t count,
                   struct kvs_result **ret_result)
{
    struct waiter w = {NULL};

    return waiter_wait(c, kvs_commit_start(c, steps, count, waiter_done, &w), &w, ret_result);
}
