/* SPDX-License-Identifier: MIT
 *
 * A consistent copy of a partition, fetched page by page by `kvsctl backup`.
 *
 * The client starts a backup on all partitions at the same time, and then fetches pages from each
 * in turn. Items provided by the partition (its copy.c) wait here as JSON lines. A page is kept
 * until the next one is requested, so a lost response can be repeated. The last page is empty.
 *
 * Writes never wait for a backup. It is aborted if it is not fetched as fast as the partition
 * changes, if no page is requested for a while, or if the partition gets another leader, is rebuilt
 * or renamed. The next page is then a 404, and the backup must start again.
 *
 * The lines use only the memory that items leave (account_spare). When that is short, a page is not
 * kept either, and the backup is aborted if its response is lost.
 *
 * A partition has one backup at a time. So that a viewer cannot keep the archive or an operator
 * waiting, its backups yield: they do not begin while another kind waits, and give way to one after
 * YIELD_MS.
 *
 * B9: if the first page is requested with the `traced_cursor`, pages with traces come before those
 * with items. Each is a single line; see restore/traces.h. A partition without traces offers no
 * such cursor.
 *
 * With `digest`, any replica returns one line that summarizes its contents at a given offset.
 * `kvsctl check` compares these lines. The leader writes empty records until the log has reached
 * that offset, so that every replica reaches it. */
#include <inttypes.h>

#include "api/api.h"
#include "api/restore/traces.h"
#include "features/keys/keys.h"
#include "features/transactions/times.h"

#define PAGE_BYTES (256u << 10) /* approximate size of a page */
/* If more lines have piled up, a page ends with the line that reaches this size. */
#define PAGE_BYTES_MAX (4u << 20)
/* Each partition may keep at least this many bytes of lines that wait to be fetched. */
#define WAITING_MIN (512u << 10)
#define WAITING_FEW 16u          /* so many items may wait, however short memory is */
#define WAITING_ALL (256u << 20) /* approximate limit for all backups together */
#define SLICE       256u
#define SLICES_MAX  64u    /* a page ends after this many slices, even if it has few items */
#define IDLE_MS     30000u /* a backup without requests for this long is ended */
#define YIELD_MS    120000u
#define RECOUNT_MS  600000u /* for so long after a split, a caller has to give `of` */
#define ID_LEN      18u     /* length of the cursor's first part, including the dot */
#define AHEAD_MAX   65536u  /* how far `at` may be beyond the current offset */
#define KIND_DATA   'b'     /* first character of a cursor */
#define KIND_DIGEST 'd'

static const struct kvs_mem_tag backup_memory = {"storage.backups"};

struct backup {
    uint64_t id, number; /* number: of the current page, from 1; 0: no page was requested yet */
    struct kvs_buf lines, next;  /* pages are cut from `lines`; new ones are added to `next` */
    size_t page_begin, page_end; /* of the current page in `lines` */
    uint64_t posted_bytes;       /* its part of storage.backup_bytes */
    uint64_t begun_ms;
    uint64_t naming;        /* N5: its client does not find it under another name */
    uint32_t waiting_count; /* of the items in `next` */
    uint32_t yields;
    struct selection *selection; /* NULL: all items */
    uint32_t is_collecting, is_page_sent, is_page_gone;
    uint32_t lost, ended; /* lost: an item was left out; ended: this page is the last one */
    uint32_t is_traced;
    struct trace_walk traces;
    /* Used only with `digest`, which summarizes this replica. */
    uint32_t digest, told;
    uint64_t begun_ns, items, sum, unindexed;
    struct index_walk indexes;
};

/* How many bytes of a partition may wait to be fetched. The limit falls as more backups run. */
static size_t waiting_max(const struct storage *s)
{
    uint32_t running = atomic_load_explicit(&s->backups, memory_order_relaxed);
    uint32_t each = WAITING_ALL / (running + (running == 0));

    return each > WAITING_MIN ? each : WAITING_MIN;
}

static void bytes_post(const struct part *part)
{
    struct backup *b = part->backup;
    uint64_t bytes = b->lines.len + b->next.len;

    (void)atomic_fetch_add_explicit(&part->svc->backup_bytes, bytes - b->posted_bytes,
                                    memory_order_relaxed);
    b->posted_bytes = bytes;
}

/* Whether all backups have more than this part of the spare memory, and this one more than its
 * share of that. */
static int takes_too_much(const struct part *part, uint32_t divisor)
{
    const struct storage *s = part->svc;
    uint64_t room = account_spare(&s->account) / divisor;

    return atomic_load_explicit(&s->backup_bytes, memory_order_relaxed) > room &&
           part->backup->posted_bytes >
               room / atomic_load_explicit(&s->backups, memory_order_relaxed);
}

/* Frees the current page, if it has been sent and no lines follow it. */
static void page_release(const struct part *part)
{
    struct backup *b = part->backup;

    if (b->is_page_sent && b->lines.len > 0 && b->page_end == b->lines.len) {
        kvs_buf_fini(&b->lines);
        b->page_begin = b->page_end = 0;
        b->is_page_gone = 1;
        bytes_post(part);
    }
}

static void give_up(const struct part *part)
{
    struct backup *b = part->backup;

    b->lost = 1;
    kvs_buf_fini(&b->lines);
    kvs_buf_fini(&b->next);
    b->page_begin = b->page_end = 0;
    bytes_post(part);
}

static void give_way(const struct part *part)
{
    if (takes_too_much(part, 2)) {
        page_release(part);
    }
    if (takes_too_much(part, 1) && part->backup->waiting_count > WAITING_FEW) {
        give_up(part);
    }
}

static void on_item(void *arg, const struct item_view *item)
{
    struct part *part = arg;
    struct backup *b = part->backup;

    if (b->digest) {
        b->items++;
        b->sum += partition_item_digest(part->partition, item);
        b->unindexed += partition_item_unindexed(part->partition, item);
        return;
    }
    if (item->expires_at_ms != 0 && item->expires_at_ms <= b->begun_ms) {
        return;
    }
    if (b->selection != NULL && !selection_takes(b->selection, item, (int)b->is_collecting)) {
        return;
    }
    if (!b->is_collecting) {
        give_way(part);
    }
    if (b->next.len >= waiting_max(part->svc)) {
        give_up(part);
    }
    if (b->lost) {
        return;
    }
    render_item(&b->next, part->partition, item, 1);
    kvs_buf_append_str(&b->next, "\n");
    b->lost = b->next.failed;
    b->waiting_count++;
    bytes_post(part);
    /* Stop here, because another slice of large items could exceed the limit. */
    if (b->next.len >= PAGE_BYTES) {
        partition_copy_rest(part->partition);
    }
}

void backup_end(struct part *part)
{
    struct backup *b = part->backup;

    if (b != NULL) {
        partition_copy_release(part->partition);
        give_up(part);
        part->backup = NULL;
        (void)atomic_fetch_sub_explicit(&part->svc->backups, 1, memory_order_relaxed);
        kvs_buf_fini(&b->indexes.after);
        kvs_free(part->svc->host, &backup_memory, b->selection, sizeof *b->selection);
        kvs_free(part->svc->host, &backup_memory, b, sizeof *b);
    }
}

/* When a page of this table was last requested. The time is not kept per partition, because a slow
 * client may need longer than IDLE_MS until it returns to the same partition. */
static _Atomic uint64_t *asked_of(struct storage *s, uint32_t table_id)
{
    return &s->pages_asked_ms[table_id % KVS_ARRAY_COUNT(s->pages_asked_ms)];
}

static int is_idle(const struct part *part, uint64_t now_ms)
{
    uint32_t table_id = (uint32_t)(part->stream >> 32);
    uint64_t asked_ms = atomic_load_explicit(asked_of(part->svc, table_id), memory_order_relaxed);

    return now_ms > part->backup->begun_ms + IDLE_MS && now_ms > asked_ms + IDLE_MS;
}

int backup_work(struct part *part, uint64_t now_ms)
{
    if (part->backup != NULL && is_idle(part, now_ms)) {
        backup_end(part);
    } else if (part->backup != NULL) {
        give_way(part); /* items may have grown */
    }
    return part->backup == NULL && partition_copy_step(part->partition, SLICE);
}

/* ---- start ----------------------------------------------------------------------------------- */

/* Writes the cursor of the next page: its kind, the id of the backup, and the number of the page.
 * Followers only accept cursors of a digest. */
static const char *cursor_text(const struct route *r, const struct backup *b)
{
    char kind = b->digest ? KIND_DIGEST : KIND_DATA;

    if (b->is_traced && b->traces.stage != WALK_DONE) {
        kind = KIND_TRACED;
    }
    return kvs_arena_xprintf(&r->req->arena, "%c%016" PRIx64 ".%" PRIu64, kind, b->id,
                             b->number + 1);
}

/* Whether the cursor names the current page of this backup or the next one. */
static int cursor_read_here(const struct backup *b, struct kvs_slice text, uint64_t *ret_number)
{
    char id[ID_LEN + 1];

    (void)snprintf(id, sizeof id, "%c%016" PRIx64 ".", b->digest ? KIND_DIGEST : KIND_DATA, b->id);
    if (!b->digest && text.len > 0 && text.ptr[0] == KIND_TRACED) {
        id[0] = KIND_TRACED;
    }
    return text.len > ID_LEN && memcmp(text.ptr, id, ID_LEN) == 0 &&
           kvs_u64_parse(kvs_slice(text.ptr + ID_LEN, text.len - ID_LEN), ret_number) == 0 &&
           *ret_number > 0 && *ret_number - b->number <= 1;
}

/* Whether a retry may come for one of the writes so far. */
static int may_have_traces(const struct part *part)
{
    struct trace_walk walk = {0};
    struct kvs_buf words;
    int has_some;

    if (part->backup->digest || part_table(part)->limits.feature_level < KVS_LEVEL_SAVED_TRACES) {
        return 0;
    }
    kvs_buf_init(&words, part->svc->host, &backup_memory);
    partition_walk_traces(part->partition, &walk, &words);
    has_some = words.len > 0 || words.failed || walk.stage != WALK_DONE;
    kvs_buf_fini(&words);
    return has_some;
}

/* Responds with the cursor of the first page. If there is no memory for the response, ends the
 * backup again. */
static void answer_begun(const struct route *r, struct part *part, uint64_t offset)
{
    const char *cursor = cursor_text(r, part->backup);
    uint64_t transaction_ms = partition_latest_transaction(part->partition);
    struct partition_stats st;
    struct kvs_buf b;

    partition_stats(part->partition, &st);
    kvs_buf_init(&b, r->svc->host, &backup_memory);
    kvs_buf_append_str(&b, "{\"node\":");
    kvs_json_str(&b, kvs_slice_str(r->svc->host->node_id));
    kvs_buf_printf(&b,
                   ",\"partition\":%" PRIu32 ",\"leader_epoch\":%" PRIu32 ",\"offset\":%" PRIu64
                   ",\"items\":%" PRIu64 ",\"bytes\":%" PRIu64 ",\"cursor\":\"%s\"",
                   r->partition, part->leader_epoch, offset, st.item_count,
                   st.key_bytes + st.value_bytes, cursor);
    if (transaction_ms != 0) { /* T14 */
        kvs_buf_printf(&b, ",\"transaction_at\":%" PRIu64, transaction_ms);
    }
    if (may_have_traces(part)) {
        kvs_buf_printf(&b, ",\"traced_cursor\":\"%c%s\"", KIND_TRACED, cursor + 1);
    }
    kvs_buf_append_str(&b, "}");
    kvs_respond_buf(r->req, 201, "application/json", &b);
    if (r->req->response.status != 201) {
        backup_end(part);
    }
}

static int backup_new(struct part *part, uint64_t offset, uint32_t digest, uint32_t yields,
                      const struct kvs_request *req)
{
    const struct kvs_slice prefix = kvs_arg(req, BACKUP_PREFIX);
    const struct kvs_host *host = part->svc->host;
    struct backup *b = kvs_calloc(host, &backup_memory, sizeof *b);
    int rc = b == NULL ? KVS_ENOMEM : partition_copy_begin(part->partition, offset, on_item, part);

    if (rc != 0) {
        kvs_free(host, &backup_memory, b, sizeof *b);
        return rc;
    }
    host->random(host->ctx, &b->id, sizeof b->id);
    b->begun_ms = kvs_now_ms(host);
    b->begun_ns = kvs_mono_ns(host);
    b->digest = digest;
    b->yields = yields;
    kvs_buf_init(&b->lines, host, &backup_memory);
    kvs_buf_init(&b->next, host, &backup_memory);
    kvs_buf_init(&b->indexes.after, host, &backup_memory);
    part->backup = b;
    (void)atomic_fetch_add_explicit(&part->svc->backups, 1, memory_order_relaxed);
    b->selection = prefix.len == 0 ? NULL : kvs_calloc(host, &backup_memory, sizeof *b->selection);
    if (b->selection != NULL) {
        selection_init(b->selection, host, prefix,
                       kvs_arg_given(req, BACKUP_EXACT) && req->args[BACKUP_EXACT].u != 0);
    }
    rc =
        prefix.len > 0 && b->selection == NULL ? KVS_ENOMEM : partition_copy_reach(part->partition);
    if (rc != 0) {
        backup_end(part);
    }
    return rc;
}

static void answer_not_begun(const struct route *r, const struct part *part, int rc, int is_taken)
{
    const struct partition *p = part->partition;

    if (rc == KVS_EBUSY && !is_taken) {
        kvs_problem(
            r->req,
            &(struct kvs_problem){.status = 429,
                                  .code = "backup_running",
                                  .limit = 1,
                                  .retryable = 1,
                                  .retry_after_ms = 20},
            "the previous backup of this partition has ended and is still being cleaned up");
    } else if (rc == KVS_EBUSY) {
        kvs_problem(r->req,
                    &(struct kvs_problem){.status = 429,
                                          .code = "backup_running",
                                          .limit = 1,
                                          .retryable = 1,
                                          .retry_after_ms = 1000},
                    "another backup of this partition is running or waiting, or was aborted less "
                    "than 30 seconds ago");
    } else if (rc == KVS_ESTATE) {
        kvs_refuse(r->req, 409, "offset_passed",
                   "this replica is at offset %" PRIu64
                   ": `at` must be that offset or one of the next %u",
                   partition_hw(p), AHEAD_MAX);
    } else {
        kvs_problem_code(r->req, rc, kvs_code_text(rc));
    }
}

/* Completes the copy that an ended backup has left in the engine; it must not stay incomplete
 * (copy.c). */
static void run_out(const struct part *part)
{
    for (uint32_t i = 0; i < SLICES_MAX && partition_copy_step(part->partition, SLICE); i++) {
    }
}

/* Ends the backup of the partition if it may be replaced. Returns whether a new one has to wait. */
static int must_wait(struct part *part, uint32_t yields)
{
    const struct backup *b = part->backup;
    uint64_t now_ms = kvs_now_ms(part->svc->host);

    if (b != NULL && (b->ended || b->naming != part_table(part)->naming ||
                      (b->yields && !yields && now_ms > b->begun_ms + YIELD_MS))) {
        backup_end(part);
    }
    if (!yields) {
        part->backup_wanted_ms = now_ms;
    }
    return part->backup != NULL || (yields && now_ms - part->backup_wanted_ms < IDLE_MS);
}

/* T15: kvsctl 0.10.0 knows no pauses. If its backup has a part of a transaction, the partition with
 * that part has noted the transaction by now. Whoever joins the copies of several partitions gives
 * `of`. Digests, restores and exports of a prefix are no backups. */
static int answer_unpaused(const struct route *r, const struct table *t, struct partition *p)
{
    struct kvs_request *req = r->req;

    if (t->limits.feature_level < KVS_LEVEL_PAUSES || !kvs_arg_given(req, BACKUP_OF) ||
        partition_latest_transaction(p) == 0) {
        return 0;
    }
    if (kvs_arg_given(req, BACKUP_PAUSE) || req->args[BACKUP_DIGEST].u != 0 ||
        kvs_arg_given(req, BACKUP_RESTORE) || kvs_arg_given(req, BACKUP_PREFIX)) {
        return 0;
    }
    kvs_refuse(req, 400, "malformed",
               "table '%s' has transactions, which this backup could save in part: upgrade kvsctl "
               "or the dashboard, or give the parameter 'pause'",
               t->name);
    kvs_complete(r->svc->host, req);
    return 1;
}

/* is_confirmed: this replica has still led at some moment after the request arrived (R14). */
static void begin_copy(struct route *r, const struct table *t, struct partition *p,
                       int is_confirmed)
{
    const struct kvs_host *host = r->svc->host;
    struct part *part = t->parts[r->partition];
    uint32_t digest = r->req->args[BACKUP_DIGEST].u != 0;
    uint64_t offset =
        kvs_arg_given(r->req, BACKUP_AT) ? r->req->args[BACKUP_AT].u : partition_hw(p);
    uint32_t yields = r->req->args[BACKUP_YIELD].u != 0;
    int is_taken = must_wait(part, yields), rc;

    if (!backup_pause_end(part, r->req) && !is_taken) {
        kvs_refuse(r->req, 409, "conflict",
                   "this partition has had a transaction or a new leader since its pause: pause "
                   "all partitions again");
        kvs_complete(host, r->req);
        return;
    }
    if (part->backup == NULL) {
        run_out(part);
    }
    rc = is_taken                               ? KVS_EBUSY
         : offset > partition_hw(p) + AHEAD_MAX ? KVS_ESTATE
                                                : backup_new(part, offset, digest, yields, r->req);
    if (rc != KVS_EBUSY) {
        part->backup_wanted_ms = 0;
    }
    if (rc == 0 && !is_confirmed &&
        !(digest ? part_whole(part) : part_may_read(part, READ_COMMITTED))) {
        backup_end(part);
        answer_no_leader(
            r->svc, r->req,
            why_not_led(r, "this server does not know yet which records are committed"));
        return;
    }
    if (rc == 0) {
        part->backup->naming = t->naming;
        answer_begun(r, part, offset);
    } else {
        answer_not_begun(r, part, rc, is_taken);
    }
    kvs_complete(host, r->req);
}

static void begin_confirmed(struct route *r, const struct table *t, struct partition *p)
{
    begin_copy(r, t, p, 1);
}

static void on_confirmed(void *route, int rc)
{
    struct route *r = route;

    if (rc != 0) {
        answer_no_leader(r->svc, r->req, UNCONFIRMED);
        return;
    }
    r->run = begin_confirmed;
    route_resume(r);
}

struct beginning {
    struct route route; /* must be first */
    struct hold_wait wait;
};

/* T5: without a pause, the partition may have the intents of an acknowledged transaction. */
static void begin(struct route *r, const struct table *t, struct partition *p)
{
    struct hold_wait *w = &((struct beginning *)r)->wait;

    if (answer_unpaused(r, t, p)) {
        return;
    }
    if (r->req->args[BACKUP_DIGEST].u != 0) {
        begin_copy(r, t, p, 0);
        return;
    }
    if (!route_has_turn(r, w, partition_await_read(p, w, NULL, 0, &r->req->task))) {
        return;
    }
    if (partition_may_read(p, READ_COMMITTED) || !partition_may_confirm(p) ||
        partition_confirm(p, on_confirmed, r) != 0) {
        begin_copy(r, t, p, 0);
    }
}

/* ---- pages ----------------------------------------------------------------------------------- */

/* Writes the summary of this replica. Called when all items have been read. */
static void tell_digest(struct backup *b, const struct part *part)
{
    uint64_t reached_ns = partition_copy_begun_ns(part->partition);

    b->told = 1;
    kvs_buf_append_str(&b->next, "{\"node\":");
    kvs_json_str(&b->next, kvs_slice_str(part->svc->host->node_id));
    kvs_buf_printf(&b->next,
                   ",\"items\":%" PRIu64 ",\"digest\":\"%016" PRIx64 "\",\"index_errors\":%" PRIu64
                   ",\"reached_us\":%" PRIu64 "}\n",
                   b->items, b->sum, b->unindexed + b->indexes.unbacked,
                   reached_ns > b->begun_ns ? (reached_ns - b->begun_ns) / 1000 : 0);
}

/* Reads the next slice. Returns 0 if nothing is left. */
static int step(struct backup *b, const struct part *part)
{
    if (partition_copy_step(part->partition, SLICE)) {
        return 1;
    }
    if (!b->digest || b->told) {
        return 0;
    }
    if (partition_index_step(part->partition, &b->indexes, SLICE) == 0) {
        tell_digest(b, part);
    }
    return 1;
}

/* Collects at least enough lines for a page, and makes them b->lines. */
static void collect_lines(struct backup *b, const struct part *part)
{
    kvs_buf_fini(&b->lines);
    b->ended = b->is_collecting = 1;
    for (uint32_t i = 0; i < SLICES_MAX && b->next.len < PAGE_BYTES && !b->lost; i++) {
        b->ended = !step(b, part);
        if (b->ended) {
            break;
        }
    }
    b->is_collecting = b->is_page_gone = 0;
    b->ended = b->ended && b->next.len == 0;
    b->lines = b->next;
    b->waiting_count = 0;
    kvs_buf_init(&b->next, part->svc->host, &backup_memory);
    b->page_end = 0;
    bytes_post(part);
}

/* Makes the next list of traces b->lines; it may be empty. Returns 0 if there are no more. */
static int collect_traces(struct backup *b, const struct part *part)
{
    if (!b->is_traced || b->traces.stage == WALK_DONE) {
        return 0;
    }
    kvs_buf_fini(&b->lines);
    kvs_buf_init(&b->lines, part->svc->host, &backup_memory);
    kvs_buf_append_str(&b->lines, TRACE_LIST_BEGIN);
    partition_walk_traces(part->partition, &b->traces, &b->lines);
    traces_render_end(&b->lines, part->svc, (uint32_t)part->stream,
                      part_table(part)->partition_count);
    kvs_buf_append_str(&b->lines, "\n");
    b->lost |= b->lines.failed != 0;
    b->is_page_gone = 0;
    b->page_end = 0;
    bytes_post(part);
    return 1;
}

static void turn_page(struct backup *b, const struct part *part)
{
    if (b->page_end == b->lines.len && !collect_traces(b, part)) {
        collect_lines(b, part);
    }
    b->page_begin = b->page_end;
    b->page_end = b->lines.len;
    if (b->page_end - b->page_begin > PAGE_BYTES_MAX) {
        size_t from = b->page_begin + PAGE_BYTES_MAX;
        const char *eol = memchr(b->lines.ptr + from, '\n', b->lines.len - from);

        b->page_end = eol == NULL ? b->lines.len : (size_t)(eol + 1 - b->lines.ptr);
    }
    b->is_page_sent = 0;
    b->number++;
}

/* Takes the current page out of the backup. No lines may follow it. */
static struct kvs_buf page_take(const struct part *part)
{
    struct backup *b = part->backup;
    struct kvs_buf page = b->lines;

    page.len = b->page_end - b->page_begin;
    memmove(page.ptr, page.ptr + b->page_begin, page.len);
    kvs_buf_init(&b->lines, part->svc->host, &backup_memory);
    b->page_begin = b->page_end = 0;
    b->is_page_gone = 1;
    bytes_post(part);
    return page;
}

/* The client cannot ask for less, so if there is no room for a copy, it gets the page itself. */
static struct kvs_buf page_for(const struct route *r, const struct part *part)
{
    const struct backup *b = part->backup;
    size_t len = b->page_end - b->page_begin;
    int may_take = len > 0 && b->page_end == b->lines.len;
    struct kvs_buf copy;

    if (may_take && takes_too_much(part, 2)) {
        return page_take(part);
    }
    kvs_buf_init(&copy, kvs_output_memory(r->svc->host, r->req), &backup_memory);
    if (len > 0) {
        kvs_buf_append(&copy, b->lines.ptr + b->page_begin, len);
    }
    if (copy.failed && may_take) {
        kvs_buf_fini(&copy);
        return page_take(part);
    }
    return copy;
}

static void answer_page(const struct route *r, const struct part *part)
{
    struct backup *b = part->backup;
    const char *next = b->ended ? NULL : cursor_text(r, b);
    struct kvs_buf page = page_for(r, part);

    kvs_respond_buf(r->req, 200, NDJSON, &page);
    b->is_page_sent |= r->req->response.status == 200;
    if (next != NULL && r->req->response.status == 200) {
        kvs_response_header(r->req, "KVS-Next", next);
    }
}

static void answer_ended(const struct route *r)
{
    kvs_refuse(
        r->req, 404, "backup_not_found",
        "this backup has ended: the partition moved, changed faster than it was read, "
        "or its server is short of memory; or nothing was requested for 30 seconds. Start again");
}

static void end(struct route *r, const struct table *t, struct partition *p)
{
    const struct kvs_host *host = r->svc->host;
    struct part *part = t->parts[r->partition];
    uint64_t number;

    (void)p;
    if (part->backup != NULL &&
        cursor_read_here(part->backup, kvs_arg(r->req, BACKUP_CURSOR), &number)) {
        backup_end(part);
        r->req->response.status = 204;
    } else {
        answer_ended(r);
    }
    kvs_complete(host, r->req);
}

static void page(struct route *r, const struct table *t, struct partition *p)
{
    const struct kvs_host *host = r->svc->host;
    struct part *part = t->parts[r->partition];
    struct backup *b = part->backup;
    uint64_t number;

    (void)p;
    if (b != NULL && cursor_read_here(b, kvs_arg(r->req, BACKUP_CURSOR), &number)) {
        atomic_store_explicit(asked_of(r->svc, t->id), kvs_now_ms(host), memory_order_relaxed);
        if (number > b->number) {
            b->is_traced |= number == 1 && kvs_arg(r->req, BACKUP_CURSOR).ptr[0] == KIND_TRACED;
            turn_page(b, part);
        }
    } else {
        b = NULL;
    }
    if (b != NULL && (b->lost || b->is_page_gone)) {
        backup_end(part);
        b = NULL;
    }
    if (b == NULL) {
        answer_ended(r);
    } else {
        answer_page(r, part);
    }
    kvs_complete(host, r->req);
}

/* ---- handlers -------------------------------------------------------------------------------- */

/* S9: a caller that has counted the partitions before a split or a replacement would copy only some
 * of them. */
static int answer_miscounted(struct storage *s, struct kvs_request *req, const struct table *t)
{
    if (kvs_arg_given(req, BACKUP_ID) &&
        !table_has_had_id(loop_here(s)->map, t, req->args[BACKUP_ID].u)) {
        answer_other_table(s, req);
        return 1;
    }
    if (kvs_arg_given(req, BACKUP_OF) || req->args[BACKUP_DIGEST].u != 0 || t->recounted_ms == 0 ||
        kvs_now_ms(s->host) > t->recounted_ms + RECOUNT_MS) {
        return answer_other_layout(s, req, t, BACKUP_OF);
    }
    kvs_problem(
        req,
        &(struct kvs_problem){.status = 409, .code = "layout_changed", .limit = t->partition_count},
        "table '%s' was just split or replaced: upgrade kvsctl, add of=%u, or wait ten minutes",
        t->name, t->partition_count);
    kvs_complete(s->host, req);
    return 1;
}

/* Sends the request to its partition, where `run` is called. any_replica: prefer a replica on this
 * server, even if it is not the leader. */
static void start(struct storage *s, struct kvs_request *req, uint32_t any_replica,
                  void (*run)(struct route *r, const struct table *t, struct partition *p))
{
    const struct table *t = route_table(s, req, BACKUP_MAP_VERSION);
    uint64_t partition;
    struct route *r;

    if (t == NULL || (run == begin && answer_miscounted(s, req, t))) {
        return;
    }
    partition = req->args[BACKUP_PARTITION].u;
    if (answer_no_partition(s, req, t, partition)) {
        return;
    }
    r = kvs_arena_xcalloc(&req->arena, sizeof(struct beginning));
    *r = (struct route){.svc = s, .req = req, .run = run, .any_replica = any_replica};
    route_partition(r, t, (uint32_t)partition);
}

static void begin_table(struct storage *s, struct kvs_request *req)
{
    const struct table *t = route_table(s, req, BACKUP_MAP_VERSION);

    if (t == NULL) {
        return;
    }
    if (req->pieces && !kvs_arg_given(req, BACKUP_RESTORE) && !kvs_arg_given(req, BACKUP_PREFIX) &&
        !kvs_arg_given(req, BACKUP_AT) && !req->args[BACKUP_DIGEST].u) {
        backup_table(s, req, t);
        return;
    }
    kvs_refuse(req, 400, "malformed",
               "parameter 'partition' is required if 'at', 'digest' or 'prefix' is given, or if "
               "the client cannot read a streamed response");
    kvs_complete(s->host, req);
}

int answer_not_operator(const struct storage *s, struct kvs_request *req, uint32_t arg,
                        const char *what)
{
    if (!kvs_arg_given(req, arg) || req->access >= KVS_ACCESS_OPERATOR) {
        return 0;
    }
    kvs_problem(req,
                &(struct kvs_problem){.status = 403,
                                      .code = "forbidden",
                                      .role = kvs_role_name(req->access),
                                      .needs = kvs_role_name(KVS_ACCESS_OPERATOR)},
                "the caller lacks permission for %s", what);
    kvs_complete(s->host, req);
    return 1;
}

void backup_begin(void *self, struct kvs_request *req)
{
    if (req->access < KVS_ACCESS_OPERATOR) { /* as an argument, it reaches the leader */
        req->args[BACKUP_YIELD] = (struct kvs_arg){.text = kvs_slice_str("true"), .u = 1};
    }
    if (answer_not_operator(self, req, BACKUP_AT, "`at`, which writes to the log")) {
        return;
    }
    if (kvs_arg_given(req, BACKUP_PARTITION)) {
        start(self, req, req->args[BACKUP_DIGEST].u != 0, begin);
    } else {
        begin_table(self, req);
    }
}

static uint32_t is_of_digest(const struct kvs_request *req)
{
    return kvs_arg(req, BACKUP_CURSOR).ptr[0] == KIND_DIGEST;
}

void backup_page(void *self, struct kvs_request *req)
{
    start(self, req, is_of_digest(req), page);
}

void backup_stop(void *self, struct kvs_request *req)
{
    start(self, req, is_of_digest(req), end);
}
