/* SPDX-License-Identifier: MIT
 *
 * Finds the lines of this server, and polls each at its home; see lines.h. */
#include "lines.h"
#include "kvs/batch.h"

#define IDLE_SWEEPS 5u /* so long a line stays without members */

/* Something to do with a line on another loop. */
struct errand {
    struct kvs_task task;
    struct line *line;
    uint32_t number;
    void (*run)(struct line *line, uint32_t number);
};

static void on_turn(struct turn *turn);

/* ---- on any loop ----------------------------------------------------------------------------- */

static size_t line_size(const struct resp *r)
{
    return sizeof(struct line) + r->hub_count * sizeof(struct branch);
}

static struct line *line_new(const struct call *call, const char *tables)
{
    struct resp *r = call->hub->resp;
    struct line *line = kvs_xcalloc(r->host, &resp_memory, line_size(r));

    line->home = call->hub;
    line->database = call->database;
    line->place = call->place;
    line->turn.run = on_turn;
    r->host->random(r->host->ctx, &line->id, sizeof line->id);
    kvs_arena_init(&line->arena, r->host, NULL, 0);
    line->tables = tables == NULL ? NULL : kvs_arena_xstrdup(&line->arena, kvs_slice_str(tables));
    kvs_buf_init(&line->left, r->host, &resp_memory);
    kvs_buf_init(&line->events, r->host, &resp_memory);
    for (uint32_t i = 0; i < r->hub_count; i++) {
        line->branches[i] = (struct branch){.line = line, .hub = r->hubs[i]};
    }
    atomic_init(&line->holds, 1);
    LIST_INSERT_HEAD(&call->hub->lines, line, others);
    (void)atomic_fetch_add_explicit(&r->listing_count, 1, memory_order_relaxed);
    return line;
}

struct line *line_join(const struct call *call, const char *tables)
{
    struct resp *r = call->hub->resp;
    struct kvs_slice text = kvs_slice_str(tables == NULL ? "" : tables);
    uint32_t bucket =
        kvs_crc32c(bucket_of(call->database, call->place), text.ptr, text.len) % OPEN_BUCKETS;
    struct line *line;

    (void)pthread_mutex_lock(&r->lines_lock);
    line = LIST_FIRST(&r->lines[bucket]);
    while (line != NULL &&
           (line->database != call->database || !places_equal(line->place, call->place) ||
            !texts_equal(line->tables, tables))) {
        line = LIST_NEXT(line, in_bucket);
    }
    if (line == NULL) {
        line = line_new(call, tables);
        LIST_INSERT_HEAD(&r->lines[bucket], line, in_bucket);
    }
    line->loops |= UINT64_C(1) << call->hub->loop;
    line->idle_sweeps = 0;
    line_hold(line);
    (void)pthread_mutex_unlock(&r->lines_lock);
    return line;
}

void line_hold(struct line *line)
{
    (void)atomic_fetch_add_explicit(&line->holds, 1, memory_order_relaxed);
}

void line_release(struct line *line)
{
    struct resp *r = line->home->resp;

    /* The last holder sees everything that the others have done. */
    if (atomic_fetch_sub_explicit(&line->holds, 1, memory_order_acq_rel) == 1) {
        kvs_buf_fini(&line->left);
        kvs_buf_fini(&line->events);
        kvs_arena_fini(&line->arena);
        kvs_free(r->host, &resp_memory, line, line_size(r));
        (void)atomic_fetch_sub_explicit(&r->listing_count, 1, memory_order_release);
    }
}

static void on_errand(struct kvs_task *task)
{
    struct errand *e = KVS_CONTAINER_OF(task, struct errand, task);
    struct line *line = e->line;

    e->run(line, e->number);
    kvs_free(line->home->host, &resp_memory, e, sizeof *e);
    line_release(line);
}

static void run_at(uint32_t loop, void (*run)(struct line *line, uint32_t number),
                   struct line *line, uint32_t number)
{
    const struct kvs_host *host = line->home->host;
    struct errand *e;

    if (loop == host->loop_current(host->ctx)) {
        run(line, number);
        return;
    }
    e = kvs_xcalloc(host, &resp_memory, sizeof *e);
    *e = (struct errand){.task.run = on_errand, .line = line, .number = number, .run = run};
    line_hold(line);
    kvs_post(host, loop, &e->task);
}

static void run_at_each(uint64_t loops, void (*run)(struct line *line, uint32_t loop),
                        struct line *line)
{
    for (; loops != 0; loops &= loops - 1) {
        uint32_t loop = (uint32_t)__builtin_ctzll(loops);

        run_at(loop, run, line, loop);
    }
}

static void on_branch_lost(struct line *line, uint32_t loop)
{
    branch_lose(&line->branches[loop]);
}

static void on_branch_events(struct line *line, uint32_t loop)
{
    branch_deliver(&line->branches[loop]);
}

/* ---- the end of a line ----------------------------------------------------------------------- */

/* Nobody can find it any more, so `loops` is final. */
static void line_end(struct line *line)
{
    line->is_lost = 1;
    turn_cancel(line->home, &line->turn);
    call_abandon(line->poll);
    call_abandon(line->leave);
    LIST_REMOVE(line, others);
    run_at_each(line->loops, on_branch_lost, line);
    line_release(line);
}

static int is_needed(const struct line *line)
{
    return atomic_load_explicit(&line->holds, memory_order_relaxed) > 1;
}

/* That may free it. */
static void line_lose(struct line *line, const char *why)
{
    struct resp *r = line->home->resp;

    if (is_needed(line)) {
        KVS_LOG(
            r->host, KVS_LOG_INFO, "waiting_ended",
            "reason='%s' effect='subscribers are disconnected, client caches are emptied, blocked "
            "commands try again'",
            why);
    }
    (void)pthread_mutex_lock(&r->lines_lock);
    LIST_REMOVE(line, in_bucket);
    (void)pthread_mutex_unlock(&r->lines_lock);
    line_end(line);
}

static void line_sweep(struct line *line)
{
    struct resp *r = line->home->resp;
    int is_over;

    (void)pthread_mutex_lock(&r->lines_lock);
    line->idle_sweeps = is_needed(line) || line->leave != NULL ? 0 : line->idle_sweeps + 1;
    is_over = line->idle_sweeps > IDLE_SWEEPS || line->home->is_stopped;
    if (is_over) {
        LIST_REMOVE(line, in_bucket);
    }
    (void)pthread_mutex_unlock(&r->lines_lock);
    if (is_over) {
        line_end(line);
    }
}

void lines_sweep(struct hub *hub)
{
    permits_sweep(hub);
    for (struct line *line = LIST_FIRST(&hub->lines), *next; line != NULL; line = next) {
        next = LIST_NEXT(line, others);
        line_sweep(line);
    }
}

/* ---- requests -------------------------------------------------------------------------------- */

static void events_spread(struct line *line)
{
    struct kvs_reader events = kvs_read_begin(kvs_buf_slice(&line->events));
    uint64_t loops = 0;
    struct event e;

    while (event_next(&events, &e)) {
        for (size_t at = 0; at < e.numbers.len; at += sizeof(uint32_t)) {
            loops |= UINT64_C(1) << loop_of_member(kvs_get_u32(e.numbers.ptr + at));
        }
    }
    loops &= UINT64_MAX >> (HUB_MAX - line->home->resp->hub_count);
    line->received += line->events.len;
    line->reader_count = line->width = (uint32_t)__builtin_popcountll(loops);
    if (loops == 0) {
        turn_await(line->home, &line->turn);
    }
    run_at_each(loops, on_branch_events, line);
}

/* Returns NULL, or why events are lost. */
static const char *events_take(struct line *line, struct kvs_slice bytes)
{
    struct kvs_slice body;
    enum note_kind kind;
    struct output o;

    if (!output_read(bytes, &o)) {
        return "a malformed response";
    }
    while (note_next(&o.notes, &kind, &body)) {
        if (kind == NOTE_LOST) {
            return "this server was too slow, or the table has another leader";
        }
    }
    kvs_buf_append(&line->events, o.replies.ptr, o.replies.len);
    return line->events.failed ? "out of memory" : NULL;
}

static void on_polled(struct call *call, struct kvs_slice bytes, const char *error)
{
    struct line *line = call->line;
    const char *why = error != NULL ? error : events_take(line, bytes);

    line->poll = NULL;
    call_abandon(call);
    if (why != NULL) {
        line_lose(line, why);
    } else {
        events_spread(line);
    }
}

/* The leader would keep counting these members, so a failure ends the line. */
static void on_left(struct call *call, struct kvs_slice bytes, const char *error)
{
    struct line *line = call->line;

    (void)bytes;
    line->leave = NULL;
    call_abandon(call);
    if (error != NULL && atomic_load(&line->incarnation) != 0) {
        line_lose(line, error);
    } else {
        turn_await(line->home, &line->turn);
    }
}

static struct call *line_call(struct line *line, enum frame_kind kind)
{
    struct call *call = call_for_line(line->home, line, kvs_slice("", 0));
    char context[3 * sizeof(uint64_t) + 1];
    struct kvs_writer w = kvs_write_begin(context, sizeof context);

    kvs_write_u64(&w, line->id);
    kvs_write_u64(&w, atomic_load(&line->incarnation));
    kvs_write_u64(&w, line->received);
    kvs_write_u8(&w, (uint8_t)line->width);
    frame_begin(call, kind, kvs_slice(context, sizeof context));
    call->database = line->database;
    call->place = line->place;
    call->tables = line->tables;
    call->may_create = 0;
    return call;
}

static void on_turn(struct turn *turn)
{
    struct line *line = KVS_CONTAINER_OF(turn, struct line, turn);

    if (line->home->is_stopped) {
        return;
    }
    if (line->leave == NULL && (line->left.len > 0 || line->left.failed)) {
        line->leave = line_call(line, FRAME_LINE_LEAVE);
        line->leave->done = on_left;
        kvs_buf_append(&line->leave->frame, line->left.ptr, line->left.len);
        line->leave->frame.failed |= line->left.failed;
        kvs_buf_fini(&line->left);
        call_send(line->leave);
    }
    if (line->poll == NULL && line->reader_count == 0 && atomic_load(&line->incarnation) != 0) {
        kvs_buf_fini(&line->events);
        line->poll = line_call(line, FRAME_LINE);
        line->poll->done = on_polled;
        line->poll->wait_ms = POLL_MS;
        call_send(line->poll);
    }
}

/* ---- what branches tell its home ------------------------------------------------------------- */

static void on_incarnation(struct line *line, uint32_t is_first)
{
    if (!line->is_lost && is_first) {
        turn_await(line->home, &line->turn);
    } else if (!line->is_lost) {
        line_lose(line, "the table has another leader");
    }
}

void line_confirm(struct line *line, uint64_t incarnation)
{
    uint64_t known = atomic_load(&line->incarnation);
    uint32_t is_first =
        known == 0 && atomic_compare_exchange_strong(&line->incarnation, &known, incarnation);

    if (known != incarnation) {
        run_at(line->home->loop, on_incarnation, line, is_first);
    }
}

static void on_member_left(struct line *line, uint32_t number)
{
    if (!line->is_lost) {
        kvs_buf_u32(&line->left, number);
        turn_await(line->home, &line->turn);
    }
}

void line_tell_left(struct line *line, uint32_t number)
{
    run_at(line->home->loop, on_member_left, line, number);
}

static void on_read(struct line *line, uint32_t count)
{
    line->reader_count -= count;
    if (!line->is_lost && line->reader_count == 0) {
        on_turn(&line->turn); /* the branches have waited for theirs */
    }
}

void line_tell_read(struct line *line)
{
    run_at(line->home->loop, on_read, line, 1);
}
