/* SPDX-License-Identifier: MIT
 *
 * Many operations in one call; see kvs/client.h.
 *
 * The operations are first written as lines of text. If there is a map, the lines for each server
 * or partition form a part, and the parts are sent in parallel. A part that is too long for one
 * request is sent in several, one after the other, because its operations must take effect in
 * order. If one of these requests fails as a whole, the following ones are not sent. Gets that did
 * not fit into a response are the *rest* of its request, and are sent again before the next one.
 *
 * The call has one idempotency key, from which the keys of its requests are derived. If the caller
 * repeats the same operations with the same key, the requests must be the same as before, with or
 * without a map. So the partitions are those before any split; see "Repeating a batch" in
 * protocol.md. A key that this file makes says which of them share a part. */
#include <stdio.h>
#include <stdlib.h>

#include "client_private.h"
#include "kvs/hashing.h"

#define REQUEST_BYTES_MAX (KVS_BATCH_BODY_SIZE_MAX - 4096u)
#define REST_BYTES_MAX    "33554432" /* of a response; the largest item fits, even in base64 */
#define KEY_SIZE_MAX      96u        /* a suffix is added; the result has at most 128 bytes */
#define LINE_SIZE_USUAL   128u       /* without its value */
#define GROUPS_MARK       ".by-"
#define GROUPS_ROOTS      "root" /* in place of the letters: each root has a part of its own */
#define GROUPS_MAX        64u    /* letters that follow it */
#define END               UINT32_MAX

static const char LETTERS[GROUPS_MAX + 1] =
    "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-_";

/* Grouped: the key ends with a letter for each partition, and those with the same letter share a
 * part. With a single letter, all do. The first requests of all parts have the same idempotency
 * key, so a table that was restored with other roots or another seed still recognizes them. */
enum form { FORM_WHOLE, FORM_SPLIT, FORM_GROUPED };

/* How the form of a batch is recorded: at the end of a key that this file makes, or else as the
 * condition of a delete, with a version that no item has. */
static const struct {
    const char *mark, *version;
} FORMS[] = {
    [FORM_WHOLE] = {".whole", "4294967295-0"},
    [FORM_SPLIT] = {".split", "4294967295-1"},
};

struct line {
    size_t at, len;             /* where the line is in `text` */
    size_t place, place_len;    /* where its partition key is; its key follows, up to `at` */
    uint32_t next;              /* next line of the same part, or END */
    uint32_t is_read, is_wrong; /* is_wrong: refused before sending */
    uint32_t may_miss;          /* an atomic batch continues if its item is missing */
    uint32_t has_own_result;    /* and not that of a whole request */
    uint32_t doubt;             /* an earlier response left open whether it was applied */
};

struct part {
    struct batch *batch;
    int partition;              /* -1 if it is unknown, or the batch is atomic */
    uint32_t first, last;       /* lines that were not sent yet */
    uint32_t from, count;       /* lines of the request in progress */
    uint32_t number;            /* number of the request */
    uint32_t rest;              /* the number of its lines if it is a rest, otherwise 0 */
    struct kvs_result *results; /* results of the lines in progress, once they have been read */
    /* The attempt that returned them, and whether an earlier one may have been executed, too. */
    uint32_t attempt, doubt;
    /* The results point into this buffer, so the next attempt must not overwrite it. */
    struct kvs_buf answer;
};

struct batch {
    struct call *call; /* the call that the user has made */
    struct kvs_buf text;
    struct line *lines; /* [count] */
    uint32_t count, flags, acks, left, single;
    enum form form;
    const char *groups;  /* for FORM_GROUPED: the letters, within `key` */
    uint32_t root_count; /* with `seed`, of the table when the batch was divided */
    uint64_t seed;
    struct kvs_slice kept_indexes; /* see single_start; valid until the lines are written */
    struct part *parts;
    const struct kvs_result **results; /* [count], in the arena of the record */
    char key[KEY_SIZE_MAX + 1];
};

static void send_more(struct part *p);

/* Frees a batch, even if it was not divided into parts yet. */
static void batch_drop(struct call *call)
{
    struct batch *b = call->data;

    if (b != NULL) {
        kvs_buf_fini(&b->text);
        free(b->lines);
        free(b->parts);
        free(b);
        call->data = NULL;
    }
}

/* ---- the end --------------------------------------------------------------------------------- */

/* Returns the operation whose result stands for the whole batch: the first failure, or for an
 * atomic batch the one that has caused the others. */
static uint32_t decisive(const struct batch *b)
{
    uint32_t first = END;

    for (uint32_t i = 0; i < b->count; i++) {
        const struct kvs_result *r = b->results[i];
        int is_effect =
            (b->flags & KVS_BATCH_ALL_OR_NONE) != 0 && strcmp(r->problem, "conflict") == 0;

        if (r->code != 0 && !is_effect) {
            return i;
        }
        first = first == END && r->code != 0 ? i : first;
    }
    return first == END ? 0 : first;
}

/* Whether this is an atomic batch that has taken effect, although it may have missed items. */
static int has_committed(const struct batch *b)
{
    for (uint32_t i = 0; i < b->count; i++) {
        const struct kvs_result *r = b->results[i];

        if (r->code != 0 && !(b->lines[i].may_miss && strcmp(r->problem, "not_found") == 0)) {
            return 0;
        }
    }
    return b->count > 0 && (b->flags & KVS_BATCH_ALL_OR_NONE) != 0;
}

static void batch_done(struct batch *b)
{
    struct call *call = b->call;
    struct kvs_result *r = &call->record->r;
    uint32_t cause = decisive(b);
    const struct kvs_result *bad = b->count == 0 ? NULL : b->results[cause];

    for (uint32_t i = 0; i < b->count; i++) {
        r->tries = b->results[i]->tries > r->tries ? b->results[i]->tries : r->tries;
    }
    if (bad != NULL) {
        r->code = bad->code;
        r->status = bad->status;
        r->fate = bad->fate;
        r->problem = bad->problem;
        r->detail = bad->detail;
        r->reason = bad->reason;
        r->request_id = bad->request_id;
        r->endpoint = bad->endpoint;
        r->retry_after_ms = bad->retry_after_ms;
    }
    if (bad != NULL && bad->code != 0 && b->count > 1 && b->lines[cause].has_own_result) {
        record_fail(call->record, bad->code, "operation %u: %s", cause, bad->detail);
    }
    if (has_committed(b)) {
        r->status = r->code == 0 ? r->status : 200;
        r->code = 0;
        r->fate = call->retry.write ? KVS_FATE_APPLIED : KVS_FATE_NONE;
        r->problem = r->detail = "";
    }
    /* A get has no fate, but the writes of an atomic batch that it has made fail have one. */
    for (uint32_t i = 0; r->code != 0 && (b->flags & KVS_BATCH_ALL_OR_NONE) != 0 && i < b->count;
         i++) {
        r->fate = r->fate == KVS_FATE_NONE ? b->results[i]->fate : r->fate;
    }
    if (b->single && bad != NULL) {
        r->item = bad->item;
        r->idempotency_key =
            *bad->idempotency_key == '\0' ? r->idempotency_key : bad->idempotency_key;
    } else {
        r->results = b->results;
        r->result_count = b->count;
    }
    call_finish(call);
}

/* ---- one request ----------------------------------------------------------------------------- */

/* Copies what an item has in the buffer of an earlier response. */
static int item_keep(struct record *rec, struct kvs_item *item)
{
    return record_keep(rec, &item->value) | record_keep(rec, &item->key) |
           record_keep(rec, &item->partition_key) | record_keep(rec, &item->json);
}

/* Whatever a retry reports, an operation that has succeeded before keeps its result, and a write
 * whose outcome was unknown may have been applied. */
static int remember(struct call *call, struct part *p, struct kvs_result *newer)
{
    uint32_t line = p->from;

    for (uint32_t i = 0; i < p->count; i++, line = p->batch->lines[line].next) {
        const struct kvs_result *old = &p->results[i];
        const struct facts f = {.end = TRY_ANSWERED, .status = old->status, .outcome = old->fate};
        struct line *l = &p->batch->lines[line];

        l->doubt |= (uint32_t)retry_is_unknown(&call->retry, &f);
        if (retry_is_success(old->status) && !(l->is_read && retry_is_success(newer[i].status))) {
            newer[i] = *old;
            if (item_keep(call->record, &newer[i].item) != 0) {
                return KVS_ENOMEM;
            }
        }
    }
    return 0;
}

/* The lean form omits the keys of a get. */
static int names_add(struct record *rec, const struct part *p, struct kvs_result *results)
{
    const struct batch *b = p->batch;
    uint32_t line = p->from;

    for (uint32_t i = 0; i < p->count; i++, line = b->lines[line].next) {
        const struct line *l = &b->lines[line];
        struct kvs_slice names = {b->text.ptr + l->place, l->at - l->place};
        struct kvs_item *item = &results[i].item;

        if (!l->is_read || item->value.ptr == NULL || item->key.ptr != NULL) {
            continue;
        }
        if (record_keep(rec, &names) != 0) {
            return KVS_ENOMEM;
        }
        item->partition_key = kvs_slice(names.ptr, l->place_len);
        item->key = kvs_slice(names.ptr + l->place_len, names.len - l->place_len);
    }
    return 0;
}

static int read_lines(struct call *call)
{
    struct part *p = call->data;
    struct kvs_buf *body = &call->record->body, old = p->answer;
    struct kvs_result *results;
    struct facts passing;
    int rc = answer_lines(call->record, answer_of(call->record), p->count, &results, &passing);

    if (rc == 0) {
        rc = names_add(call->record, p, results);
    }
    if (rc == 0 && p->results != NULL) {
        rc = remember(call, p, results);
    }
    if (rc != 0) {
        return rc;
    }
    p->results = results;
    p->attempt = call->record->r.tries;
    p->doubt = call->retry.doubt;
    p->answer = *body;
    *body = old;
    if (passing.status != 0) {
        call->facts = passing;
    }
    return 0;
}

#define NOT_SENT(its_fate)                                                                         \
    {                                                                                              \
        .code = KVS_ECANCELED, .fate = (its_fate), .problem = "not_sent",                          \
        .detail = "not sent, because the operations before it failed", .request_id = "",           \
        .endpoint = "", .idempotency_key = "",                                                     \
    }

/* By whether the user has given an idempotency key. If so, this batch may be a repetition, and the
 * lines may have been applied the first time. */
static const struct kvs_result NOT_SENT_RESULTS[] = {NOT_SENT(KVS_FATE_NOT_APPLIED),
                                                     NOT_SENT(KVS_FATE_UNKNOWN)};

/* Sets the results of the lines that were not sent because an earlier request has failed. */
static void drop_unsent(struct part *p)
{
    for (; p->first != END; p->first = p->batch->lines[p->first].next) {
        p->batch->results[p->first] = &NOT_SENT_RESULTS[p->batch->call->has_key != 0];
    }
}

/* Whether one of the `count` lines after this one may have changed its item. */
static int is_written_later(const struct batch *b, const struct line *l, uint32_t count)
{
    struct kvs_slice name = {b->text.ptr + l->place, l->at - l->place};

    for (const struct line *x = l; count > 0; count--) {
        x = &b->lines[x->next];
        if (!x->is_read && x->place_len == l->place_len &&
            kvs_slice_eq(name, kvs_slice(b->text.ptr + x->place, x->at - x->place))) {
            return 1;
        }
    }
    return 0;
}

/* Puts the gets that did not fit into the response before the lines that were not sent yet, unless
 * this was a rest of which none did fit. */
static void take_rest(struct part *p)
{
    struct batch *b = p->batch;
    uint32_t first = END, *link = &first, count = 0, line = p->from;
    int has_writes = b->call->retry.write && p->rest == 0;

    for (uint32_t i = 0; i < p->count; i++) {
        struct line *l = &b->lines[line];
        uint32_t next = l->next;

        if (l->is_read && p->results[i].status == 413 &&
            !(has_writes && is_written_later(b, l, p->count - i - 1))) {
            *link = line;
            link = &l->next;
            count++;
        }
        line = next;
    }
    *link = p->first;
    p->rest = count == p->rest ? 0 : count;
    p->first = p->rest > 0 ? first : p->first;
}

/* Whether an earlier attempt may have sent this request, to a table that has been restored since.
 * The requests after it may then have had other keys, so the server would not recognize them. */
static int is_forgotten(const struct part *p)
{
    if (p->batch->form != FORM_GROUPED || !p->batch->call->has_key) {
        return 0;
    }
    for (uint32_t i = 0; i < p->count; i++) {
        if (p->results[i].status == 410 && p->results[i].fate == KVS_FATE_UNKNOWN) {
            return 1;
        }
    }
    return 0;
}

static void part_done(void *arg, struct kvs_result *take_result)
{
    struct part *p = arg;
    struct batch *b = p->batch;
    struct record *rec = (struct record *)(void *)take_result, *all = b->call->record;
    uint32_t line = p->from;
    /* Operations that have failed may have been executed by a later attempt, whose response was
     * lost. */
    uint32_t doubt =
        p->doubt | (take_result->tries > p->attempt && take_result->fate == KVS_FATE_UNKNOWN);

    rec->next = all->parts;
    all->parts = rec;
    if (p->results != NULL) {
        kvs_buf_fini(&rec->body);
        rec->body = p->answer;
        kvs_buf_init(&p->answer, &client_heap, &client_memory);
    }
    kvs_buf_fini(&p->answer);
    for (uint32_t i = 0; i < p->count; i++) {
        if (p->results != NULL) {
            answer_complete(&p->results[i], take_result, (int)b->lines[line].is_read,
                            doubt | b->lines[line].doubt);
        }
        b->results[line] = p->results != NULL ? &p->results[i] : take_result;
        b->lines[line].has_own_result = p->results != NULL || p->count == 1;
        line = b->lines[line].next;
    }
    if (p->results == NULL || take_result->code == KVS_ECANCELED || is_forgotten(p)) {
        drop_unsent(p);
    } else if ((b->flags & KVS_BATCH_ALL_OR_NONE) == 0) {
        take_rest(p);
    }
    if (p->first != END) {
        send_more(p);
    } else if (--b->left == 0) {
        batch_done(b);
    }
}

/* Derives the idempotency key of a request from the key of the batch. If possible, it hashes to the
 * partition of the request, because the server then stores both in one commit. */
static void key_of_request(const struct part *p, char key[128])
{
    const struct batch *b = p->batch;
    uint32_t i = 0;

    if (b->form == FORM_GROUPED) {
        /* Parts have no partition in common, so their first requests can have the same key. It is
         * serial, so the server need not claim it. */
        int len = (int)(b->groups - b->key) - (int)strlen(GROUPS_MARK);

        (void)snprintf(key, 128, "%.*s.%d.%x", len, b->key, p->partition, p->number);
        if (p->number == 0) {
            key[len] = '\0';
        }
        return;
    }
    do {
        (void)snprintf(key, 128, "%s.%d.%x.%x", b->key, p->partition, p->number, i);
    } while (p->partition >= 0 &&
             kvs_hash_bucket(kvs_slice_str(key), b->seed, b->root_count) !=
                 (uint32_t)p->partition &&
             ++i < CLIENT_KEY_TRIES);
}

/* Takes as many lines as fit into a request, but at least one. The caller frees the text. */
static char *take_lines(struct part *p, size_t *ret_len)
{
    const struct batch *b = p->batch;
    int whole = (b->flags & KVS_BATCH_ALL_OR_NONE) != 0;
    uint32_t line = p->first;
    size_t size = 0;
    char *text;

    p->from = p->first;
    for (p->count = 0; line != END; line = b->lines[line].next) {
        if (!whole && p->count > 0 &&
            (p->count == (p->rest > 0 ? p->rest : KVS_BATCH_OPERATION_COUNT_MAX) ||
             size + b->lines[line].len > REQUEST_BYTES_MAX)) {
            break;
        }
        size += b->lines[line].len;
        p->count++;
    }
    p->first = line;
    text = malloc(size + 1);
    *ret_len = 0;
    line = p->from;
    for (uint32_t i = 0; i < p->count && text != NULL; i++) {
        memcpy(text + *ret_len, b->text.ptr + b->lines[line].at, b->lines[line].len);
        *ret_len += b->lines[line].len;
        line = b->lines[line].next;
    }
    return text;
}

static void make_path(struct call *call, const struct part *p)
{
    const struct batch *b = p->batch;
    struct kvs_buf path;

    kvs_buf_init(&path, &client_heap, &client_memory);
    path_of_table(&path, b->call->table, b->call->retry.write ? "/batch" : "/batch/read");
    if ((b->flags & KVS_BATCH_ALL_OR_NONE) != 0) {
        query_bytes(&path, "atomic", kvs_slice_str("true"));
    }
    query_bytes(&path, "max_bytes", kvs_slice_str(p->rest > 0 ? REST_BYTES_MAX : NULL));
    query_bytes(&path, "acks", kvs_slice_str(acks_name(b->acks)));
    call->path = record_text(call->record, kvs_buf_slice(&path));
    call->no_memory |= path.failed != 0;
    kvs_buf_fini(&path);
}

/* Makes a call for one request of the batch. Returns NULL if that is not possible. */
static struct call *inner_call(const struct batch *b, kvs_done_fn done, void *arg)
{
    uint64_t now = wire_now_ms(), deadline = b->call->retry.deadline_ms;
    int rc;
    struct call *call =
        call_new_inner(b->call->client, now < deadline ? deadline - now : 1, done, arg, &rc);

    if (call != NULL) {
        call->is_shielded = b->call->is_shielded;
        call->try_timeout_ms = b->call->try_timeout_ms;
    }
    return call;
}

static void send_more(struct part *p)
{
    struct batch *b = p->batch;
    const struct line *l = &b->lines[p->first];
    struct call *call = inner_call(b, part_done, p);
    char key[128];

    if (call == NULL) {
        drop_unsent(p);
        if (--b->left == 0) {
            batch_done(b);
        }
        return;
    }
    p->results = NULL;
    call->flags = CALL_ITEMS;
    call->retry.write = 1;
    call->retry.doubt = b->call->has_key != 0; /* the user may be repeating an earlier batch */
    call->verb = "POST";
    call->table = record_text(call->record, kvs_slice_str(b->call->table));
    call->partition_key = kvs_slice(b->text.ptr + l->place, l->place_len);
    call->read = read_lines;
    call->data = p;
    make_path(call, p);
    if (b->single || p->rest > 0) {
        call_key(call, b->call->has_key && p->rest == 0 ? b->key : NULL);
    } else {
        key_of_request(p, key);
        call_key(call, key);
    }
    call_header(call, "Content-Type", "application/x-ndjson");
    call_header(call, "Accept", KVS_MEDIA_LEAN);
    call->record->lines = take_lines(p, &call->body.len);
    call->body.ptr = call->record->lines;
    call->no_memory |= call->body.ptr == NULL;
    p->number += p->rest == 0;
    call_start(call, 0);
}

/* ---- parts ----------------------------------------------------------------------------------- */

/* Ends a batch of which nothing was sent. */
static void fail_all(struct batch *b, const struct kvs_result *why)
{
    struct kvs_result *r = kvs_arena_alloc(&b->call->record->arena, sizeof *r);

    if (r == NULL) {
        b->call->record->r.fate = KVS_FATE_UNKNOWN;
        record_fail(b->call->record, KVS_ENOMEM, "this program is out of memory");
        call_finish(b->call);
        return;
    }
    *r = *why;
    r->idempotency_key = b->call->record->r.idempotency_key;
    for (uint32_t i = 0; i < b->count; i++) {
        b->results[i] = b->lines[i].is_wrong ? b->results[i] : r;
    }
    batch_done(b);
}

static int can_split(const struct call *call)
{
    const struct table *t = map_table(&call->client->map, call->table);

    return t != NULL && t->known;
}

/* The part of a partition. A group has that of its first one. */
static uint32_t part_of(const struct batch *b, uint32_t root)
{
    if (b->form != FORM_GROUPED || strcmp(b->groups, GROUPS_ROOTS) == 0) {
        return root;
    }
    return (uint32_t)(strchr(b->groups, b->groups[root % strlen(b->groups)]) - b->groups);
}

/* Divides the lines into parts, one for each partition or group. A whole batch is a single part,
 * which may go to any server; that server distributes the operations. */
static void split(struct call *call)
{
    struct batch *b = call->data;
    const struct table *t = map_table(&call->client->map, call->table);
    int whole = b->form == FORM_WHOLE || (b->form == FORM_GROUPED && b->groups[1] == '\0');
    uint32_t part_count;

    if (!whole && !can_split(call)) {
        struct kvs_result *r = &call->record->r;

        r->fate = KVS_FATE_UNKNOWN;
        r->problem = "not_sent";
        record_fail(call->record, KVS_ETIMEDOUT, "repeating this batch needs a map with its table");
        follow_want(call->client);
        fail_all(b, r);
        return;
    }
    b->root_count = part_count = whole ? 1 : t->root_count;
    b->seed = whole ? 0 : t->seed;
    b->parts = calloc(part_count, sizeof *b->parts);
    if (b->parts == NULL) {
        record_fail(call->record, KVS_ENOMEM, "this program is out of memory");
        call_finish(call);
        return;
    }
    for (uint32_t i = 0; i < part_count; i++) {
        b->parts[i] =
            (struct part){.batch = b, .partition = whole ? -1 : (int)i, .first = END, .last = END};
        kvs_buf_init(&b->parts[i].answer, &client_heap, &client_memory);
    }
    for (uint32_t i = 0; i < b->count; i++) {
        struct kvs_slice place = {b->text.ptr + b->lines[i].place, b->lines[i].place_len};
        struct part *p = &b->parts[whole || b->lines[i].is_wrong
                                       ? 0
                                       : part_of(b, kvs_hash_bucket(place, b->seed, part_count))];

        if (b->lines[i].is_wrong) {
            continue;
        }
        *(p->first == END ? &p->first : &b->lines[p->last].next) = i;
        p->last = i;
    }
    b->left = 1; /* counts this function, so that the call cannot end before all parts have begun */
    for (uint32_t i = 0; i < part_count; i++) {
        if (b->parts[i].first != END) {
            b->left++;
            send_more(&b->parts[i]);
        }
    }
    if (--b->left == 0) {
        batch_done(b);
    }
}

static void form_recorded(void *arg, struct kvs_result *take_result)
{
    struct batch *b = arg;
    struct record *rec = (struct record *)(void *)take_result;

    rec->next = b->call->record->parts;
    b->call->record->parts = rec;
    if (take_result->status == 422) { /* an earlier call has taken the other form */
        b->form = b->form == FORM_WHOLE ? FORM_SPLIT : FORM_WHOLE;
    } else if (take_result->status != 412 && strcmp(take_result->problem, "not_found") != 0) {
        fail_all(b, take_result);
        return;
    }
    split(b->call);
}

/* Has the cluster remember the form of a batch whose key the user has given. */
static void record_form(struct batch *b)
{
    char name[KEY_SIZE_MAX + sizeof ".how"];
    struct kvs_op op = {.kind = KVS_OP_DELETE,
                        .acks = b->acks,
                        .if_version = FORMS[b->form].version,
                        .idempotency_key = name};
    struct call *call = inner_call(b, form_recorded, b);

    if (call == NULL) {
        fail_all(b, &NOT_SENT_RESULTS[1]);
        return;
    }
    (void)snprintf(name, sizeof name, "%s.how", b->key);
    op.key = kvs_slice_str(name);
    item_start(call, b->call->table, &op);
}

static int has_mark(const char *key, enum form form)
{
    size_t len = strlen(key), mark_len = strlen(FORMS[form].mark);

    return len > mark_len && strcmp(key + len - mark_len, FORMS[form].mark) == 0;
}

/* The letters at the end of a key that form_append has made, or NULL. */
static const char *groups_in(const struct batch *b)
{
    size_t stem_size = sizeof b->call->client->key_stem - 1;
    const char *stem = b->key + strspn(b->key, "0123456789abcdef"), *groups;

    if (stem == b->key || *stem != '~' || strspn(stem + 1, LETTERS) != stem_size - 1) {
        return NULL;
    }
    if (strncmp(stem + stem_size, GROUPS_MARK, strlen(GROUPS_MARK)) != 0) {
        return NULL;
    }
    groups = stem + stem_size + strlen(GROUPS_MARK);
    if (strcmp(groups, GROUPS_ROOTS) == 0) {
        return groups;
    }
    return *groups == LETTERS[0] && groups[strspn(groups, LETTERS)] == '\0' ? groups : NULL;
}

/* Gives the partitions with the same leader the same letter, and appends these to the key. Returns
 * 0 if there are too many. */
static int groups_append(struct batch *b, const struct table *t)
{
    uint32_t each = t->partition_count / t->root_count, count = 1;
    char groups[GROUPS_MAX + 1] = "";
    size_t len = strlen(b->key);

    for (uint32_t i = 1; i < t->root_count; i++) {
        count = t->leaders[(size_t)i * each] == t->leaders[0] ? count : t->root_count;
    }
    if (count > GROUPS_MAX) {
        return 0;
    }
    for (size_t i = 0; i < count; i++) {
        size_t first = 0;

        while (t->leaders[first * each] != t->leaders[i * each]) {
            first++;
        }
        groups[i] = LETTERS[first];
    }
    return snprintf(b->key + len, sizeof b->key - len, GROUPS_MARK "%s", groups) > 0;
}

/* The gets of such a batch cannot be sent again, so each partition needs a response of its own. */
static int reads_and_writes(const struct batch *b)
{
    for (uint32_t i = 1; i < b->count; i++) {
        if (b->lines[i].is_read != b->lines[0].is_read) {
            return 1;
        }
    }
    return 0;
}

/* Ends the key that this file has made with the form of the batch. */
static void form_append(struct call *call)
{
    struct batch *b = call->data;
    size_t len = strlen(b->key);

    if (!can_split(call)) {
        (void)snprintf(b->key + len, sizeof b->key - len, "%s", FORMS[FORM_WHOLE].mark);
    } else if (reads_and_writes(b) ||
               !groups_append(b, map_table(&call->client->map, call->table))) {
        (void)snprintf(b->key + len, sizeof b->key - len, GROUPS_MARK GROUPS_ROOTS);
    }
    call->record->r.idempotency_key = record_text(call->record, kvs_slice_str(b->key));
}

static void choose_form(struct call *call)
{
    struct batch *b = call->data;
    int is_whole = b->single || (b->flags & KVS_BATCH_ALL_OR_NONE) != 0;

    b->form = can_split(call) ? FORM_SPLIT : FORM_WHOLE;
    if (!is_whole && !call->has_key) {
        form_append(call);
    }
    b->groups = groups_in(b);
    if (is_whole || has_mark(b->key, FORM_WHOLE)) {
        b->form = FORM_WHOLE;
    } else if (has_mark(b->key, FORM_SPLIT)) {
        b->form = FORM_SPLIT;
    } else if (b->groups != NULL) {
        b->form = FORM_GROUPED;
    } else if (call->retry.write) {
        record_form(b);
        return;
    }
    split(call);
}

/* ---- the call -------------------------------------------------------------------------------- */

/* Sets the result of an operation that op_check has refused. */
static int refuse_one(struct batch *b, uint32_t i)
{
    struct record *rec = b->call->record;
    struct kvs_result *r = kvs_arena_alloc(&rec->arena, sizeof *r);

    if (r == NULL) {
        return KVS_ENOMEM;
    }
    *r = rec->r;
    r->fate = b->lines[i].is_read ? KVS_FATE_NONE : KVS_FATE_NOT_APPLIED;
    b->results[i] = r;
    b->lines[i].is_wrong = b->lines[i].has_own_result = 1;
    rec->r.code = 0;
    rec->r.problem = rec->r.detail = "";
    return 0;
}

static void put_line(struct batch *b, const struct kvs_op *op, struct line *l)
{
    struct kvs_slice place = op->partition_key.ptr != NULL ? op->partition_key : op->key;

    l->place = b->text.len;
    l->place_len = place.len;
    kvs_buf_append(&b->text, place.ptr, place.len);
    kvs_buf_append(&b->text, op->key.ptr, op->key.len);
    l->at = b->text.len;
    line_write(&b->text, NULL, op, b->kept_indexes);
    l->len = b->text.len - l->at;
}

/* A guess, so that the text is not copied several times while it grows. */
static void text_reserve(struct batch *b, const struct kvs_op *ops)
{
    size_t size = 0;

    for (uint32_t i = 0; i < b->count && size < REQUEST_BYTES_MAX; i++) {
        size_t len = ops[i].value.len <= KVS_VALUE_SIZE_MAX ? ops[i].value.len : 0;

        size += LINE_SIZE_USUAL + len + len / 4;
    }
    (void)kvs_buf_reserve(&b->text, size);
}

static int write_down(struct batch *b, const char *table, const struct kvs_op *ops)
{
    struct record *rec = b->call->record;

    text_reserve(b, ops);
    for (uint32_t i = 0; i < b->count; i++) {
        struct kvs_op op = ops[i];
        const char *name = table;
        int rc;

        within_apply(&rec->arena, &name, &op.partition_key);
        rc = op_check(rec, name, &op);
        b->lines[i] =
            (struct line){.next = END,
                          .is_read = (uint32_t)op_only_reads(&ops[i]),
                          .may_miss = ops[i].kind == KVS_OP_GET || ops[i].kind == KVS_OP_DELETE};
        b->call->retry.write |= !b->lines[i].is_read;
        if (rc == 0) {
            put_line(b, &op, &b->lines[i]);
        } else if ((b->flags & KVS_BATCH_ALL_OR_NONE) != 0) {
            const char *detail = rec->r.detail;

            record_fail(rec, rc, "operation %u: %s", i, detail);
            return rc;
        } else if (refuse_one(b, i) != 0) {
            return KVS_ENOMEM;
        }
    }
    return b->text.failed ? KVS_ENOMEM : 0;
}

static int fill_in(struct batch *b, const char *table, const struct kvs_op *ops, size_t count)
{
    struct record *rec = b->call->record;
    const char *key = count == 0 ? NULL : ops[0].idempotency_key;

    if (count >= END || (key != NULL && strlen(key) > KEY_SIZE_MAX)) {
        record_fail(rec, KVS_EINVAL, "the idempotency key of a batch can have at most %u bytes",
                    KEY_SIZE_MAX);
        return KVS_EINVAL;
    }
    b->count = (uint32_t)count;
    b->acks = count == 0 ? 0 : ops[0].acks;
    b->lines = malloc((count + 1) * sizeof *b->lines);
    b->results = kvs_arena_alloc(&rec->arena, (count + 1) * sizeof *b->results);
    if (b->lines == NULL || b->results == NULL) {
        return KVS_ENOMEM;
    }
    if (key == NULL) {
        client_new_key(b->call->client, b->key);
    } else {
        (void)snprintf(b->key, sizeof b->key, "%s", key);
        b->call->has_key = 1;
    }
    rec->r.idempotency_key = record_text(rec, kvs_slice_str(b->key));
    b->call->table = record_text(rec, kvs_slice_str(table == NULL ? "" : table));
    within_apply(&rec->arena, &b->call->table, &(struct kvs_slice){NULL, 0});
    return write_down(b, table, ops);
}

/* kept_indexes is NULL unless this is a single operation. */
static int start(struct kvs_client *c, const char *table, const struct kvs_op *ops, size_t count,
                 uint32_t flags, const struct kvs_slice *kept_indexes, kvs_done_fn done, void *arg)
{
    struct batch *b = calloc(1, sizeof *b);
    int rc = KVS_ENOMEM;

    if (b != NULL) {
        b->call = call_new(c, count == 0 ? 0 : ops[0].timeout_ms, done, arg, &rc);
    }
    if (b == NULL || b->call == NULL) {
        free(b);
        return rc;
    }
    kvs_buf_init(&b->text, &client_heap, &client_memory);
    b->flags = flags;
    b->single = kept_indexes != NULL;
    b->kept_indexes = b->single ? *kept_indexes : kvs_slice(NULL, 0);
    b->call->flags = CALL_ITEMS;
    b->call->data = b;
    b->call->go = choose_form;
    b->call->drop = batch_drop;
    rc = fill_in(b, table, ops, count);
    b->call->retry.doubt = rc == 0 && b->call->has_key && b->call->retry.write;
    call_start(b->call, rc);
    return 0;
}

int kvs_batch_start(struct kvs_client *c, const char *table, const struct kvs_op *ops, size_t count,
                    uint32_t flags, kvs_done_fn done, void *arg)
{
    return start(c, table, ops, count, flags, NULL, done, arg);
}

int single_start(struct kvs_client *c, const char *table, const struct kvs_op *op,
                 struct kvs_slice kept_indexes, kvs_done_fn done, void *arg)
{
    return start(c, table, op, 1, 0, &kept_indexes, done, arg);
}

int kvs_batch_run(struct kvs_client *c, const char *table, const struct kvs_op *ops, size_t count,
                  uint32_t flags, struct kvs_result **ret_result)
{
    struct waiter w = {NULL};

    return waiter_wait(c, kvs_batch_start(c, table, ops, count, flags, waiter_done, &w), &w,
                       ret_result);
}
