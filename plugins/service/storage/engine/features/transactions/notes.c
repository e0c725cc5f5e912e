/* SPDX-License-Identifier: MIT
 *
 * T1: intents and decisions are items, so the journal, snapshots, replication and splits carry them
 * unchanged. Each version of one has a holder; see operations/holders.h.
 *
 *   key       NOTE_PREFIX, u8 kind, u64 attempt. The partition key is that of its items
 *   intent    u32 first id of the home's table, u64 floor, u32 items and u32 bytes that it adds,
 *             sized partition key of the home, sized holds, then its records
 *   decision  sized idempotency key, u64 hash of the request, sized partition key of the home,
 *             u64 time, u64 tables, varint number of votes, sized votes, then the response
 *   vote      sized partition key, varints: epoch, offset, first id of the table, changes */
#include "features/transactions/transactions_private.h"

#include "kvs/hashing.h"

#define LOOK_MS 1000u
#define OLD_MAX 1024u /* notes that partition_old_intents looks at */
#define DUE_MAX 256u  /* notes in one upkeep */

struct kvs_slice note_key(enum note_kind kind, uint64_t attempt, char room[NOTE_KEY_SIZE])
{
    struct kvs_writer w = kvs_write_begin(room, NOTE_KEY_SIZE);

    kvs_write_bytes(&w, NOTE_PREFIX, NOTE_PREFIX_SIZE);
    kvs_write_u8(&w, (uint8_t)kind);
    kvs_write_u64(&w, attempt);
    return kvs_slice(room, NOTE_KEY_SIZE);
}

struct item *note_find(const struct partition *p, enum note_kind kind, uint64_t attempt,
                       struct kvs_slice partition_key)
{
    char room[NOTE_KEY_SIZE];
    struct item *it = newest_version(&p->items, note_key(kind, attempt, room), partition_key);

    return it != NULL && it->type == TYPE_NOTE ? it : NULL;
}

/* What the key and the value of a note say. Its kind is 0 if the key is malformed. */
struct note {
    uint32_t kind;
    uint64_t attempt;
    struct kvs_slice value;
};

static struct note note_of(const struct item *it)
{
    char room[KVS_KEY_SIZE_MAX];
    struct item_parts parts;

    item_parts(it, &parts, room);
    if (!key_is_of_note(parts.key)) {
        return (struct note){.value = kvs_slice("", 0)};
    }
    return (struct note){(uint8_t)parts.key.ptr[NOTE_PREFIX_SIZE],
                         kvs_get_u64(parts.key.ptr + NOTE_PREFIX_SIZE + 1), parts.value};
}

/* ---- values ---------------------------------------------------------------------------------- */

void intent_put(struct kvs_buf *b, const struct intent *intent)
{
    kvs_buf_u32(b, intent->home_id);
    kvs_buf_u64(b, intent->floor_ms);
    kvs_buf_u32(b, intent->added_count);
    kvs_buf_u32(b, intent->added_bytes);
    kvs_buf_sized(b, intent->home_key);
    kvs_buf_sized(b, intent->holds);
    kvs_buf_append(b, intent->records.ptr, intent->records.len);
}

struct intent intent_of(const struct item *note)
{
    struct kvs_reader in = kvs_read_begin(note_of(note).value);
    struct intent intent = {.home_id = kvs_read_u32(&in)};

    intent.floor_ms = kvs_read_u64(&in);
    intent.added_count = kvs_read_u32(&in);
    intent.added_bytes = kvs_read_u32(&in);
    intent.home_key = kvs_read_sized(&in);
    intent.holds = kvs_read_sized(&in);
    intent.records = in.rest;
    return intent;
}

void vote_put(struct kvs_buf *b, const struct vote *v)
{
    kvs_buf_sized(b, v->partition_key);
    kvs_buf_varint(b, v->version.epoch);
    kvs_buf_varint(b, v->version.offset);
    kvs_buf_varint(b, v->table_id);
    kvs_buf_varint(b, v->change_count);
}

struct vote vote_take(struct kvs_reader *in)
{
    struct vote v = {.partition_key = kvs_read_sized(in)};

    v.version.epoch = (uint32_t)kvs_read_varint(in);
    v.version.offset = kvs_read_varint(in);
    v.table_id = (uint32_t)kvs_read_varint(in);
    v.change_count = (uint32_t)kvs_read_varint(in);
    if (v.partition_key.len == 0 || v.partition_key.len > KVS_KEY_SIZE_MAX) {
        kvs_read_fail(in);
    }
    return v;
}

void decision_put(struct kvs_buf *b, const struct decision *d)
{
    kvs_buf_sized(b, d->name.key);
    kvs_buf_u64(b, d->name.hash);
    kvs_buf_sized(b, d->name.home_key);
    kvs_buf_u64(b, d->time_ms);
    kvs_buf_u64(b, d->tables);
    kvs_buf_varint(b, d->vote_count);
    kvs_buf_sized(b, d->votes);
    kvs_buf_append(b, d->response.ptr, d->response.len);
}

int decision_read(struct kvs_slice value, struct decision *ret_d)
{
    struct kvs_reader in = kvs_read_begin(value), votes;
    struct kvs_slice key = kvs_read_sized(&in);

    *ret_d = (struct decision){.name.key = key.len > 0 ? key : kvs_slice(NULL, 0)};
    ret_d->name.hash = kvs_read_u64(&in);
    ret_d->name.home_key = kvs_read_sized(&in);
    ret_d->time_ms = kvs_read_u64(&in);
    ret_d->tables = kvs_read_u64(&in);
    ret_d->vote_count = (uint32_t)kvs_read_varint(&in);
    ret_d->votes = kvs_read_sized(&in);
    ret_d->response = in.rest;
    votes = kvs_read_begin(ret_d->votes);
    for (uint32_t i = 0; i < ret_d->vote_count && !votes.failed; i++) {
        (void)vote_take(&votes);
    }
    return in.failed || !kvs_read_done(&votes) || key.len > KVS_KEY_SIZE_MAX ||
                   ret_d->name.home_key.len > KVS_KEY_SIZE_MAX
               ? KVS_ECORRUPT
               : 0;
}

/* ---- holders --------------------------------------------------------------------------------- */

static uint64_t hold_of_idempotency_key(struct kvs_slice key)
{
    return kvs_hash64(key, 1);
}

static struct holder *intent_begin(struct partition *p, const struct item *it, uint64_t attempt)
{
    struct holder *h = holder_new(p, HOLDER_INTENT, attempt, intent_of(it).holds);

    if (h == NULL) {
        return NULL;
    }
    h->due_ns = h->since_ns + LOOK_MS * NS_PER_MS;
    for (uint32_t i = 0; i < h->count; i++) {
        if ((h->holds[i].word & HOLD_WRITES) != 0) {
            observers_tell(p, h->holds[i].word);
        }
    }
    return h;
}

static struct holder *decision_begin(struct partition *p, const struct note *note)
{
    struct kvs_reader in = kvs_read_begin(note->value);
    struct kvs_slice key = kvs_read_sized(&in);
    char hold[sizeof(uint64_t)];

    kvs_put_u64(hold, hold_of_idempotency_key(key));
    return holder_new(p, HOLDER_DECISION, note->attempt,
                      kvs_slice(hold, key.len > 0 ? sizeof hold : 0));
}

int holds_meet(struct partition *p, const struct item *fresh)
{
    struct note note;
    struct holder *h;

    if (fresh->type != TYPE_NOTE) {
        if (holder_count(p, HOLDER_OBSERVER) > 0) {
            observers_tell(p, hold_of_name(item_name(fresh)));
        }
        if (holder_count(p, HOLDER_RANGE) > 0) {
            ranges_tell(p, fresh);
        }
        return 0;
    }
    note = note_of(fresh);
    if (note.kind != NOTE_INTENT && note.kind != NOTE_DECISION) {
        return 0;
    }
    h = note.kind == NOTE_INTENT ? intent_begin(p, fresh, note.attempt) : decision_begin(p, &note);
    if (h == NULL) {
        return KVS_ENOMEM;
    }
    h->note = fresh;
    return 0;
}

void note_count(struct partition *p, const struct item *note, int sign)
{
    uint64_t one = sign > 0 ? 1 : UINT64_MAX; /* UINT64_MAX acts as -1 */

    if (note_of(note).kind == NOTE_INTENT) {
        struct intent intent = intent_of(note);

        p->items.intended_count += one * intent.added_count;
        p->items.intended_bytes += one * intent.added_bytes;
        p->items.intent_bytes += one * item_value_len(note);
    }
}

void note_end(struct partition *p, const struct item *note)
{
    for (struct hold *h = hold_first(p, note_of(note).attempt); h != NULL; h = hold_next(h)) {
        if (h->holder->note == note) {
            holder_end(p, h->holder);
            return;
        }
    }
}

/* ---- decisions by their requests ------------------------------------------------------------- */

const struct holder *decision_find(const struct partition *p, struct kvs_slice key,
                                   struct decision *ret_d, struct kvs_slice *ret_value)
{
    const struct hold *h = hold_first(p, hold_of_idempotency_key(key));

    for (; h != NULL; h = hold_next(h)) {
        if (h->holder->kind != HOLDER_DECISION) {
            continue;
        }
        *ret_value = note_of(h->holder->note).value;
        if (decision_read(*ret_value, ret_d) == 0 && kvs_slice_eq(ret_d->name.key, key)) {
            return h->holder;
        }
    }
    return NULL;
}

static int decision_exists(const struct partition *p, struct kvs_slice key)
{
    struct kvs_slice value;
    struct decision d;

    return decision_find(p, key, &d, &value) != NULL;
}

int partition_has_answered(struct partition *p, struct kvs_slice key)
{
    const struct answer *a = answer_find(p, key);

    return (a != NULL && a->results_len > 0) || decision_exists(p, key) || trace_exists(p, key);
}

/* ---- upkeep ---------------------------------------------------------------------------------- */

static struct note_view view_of(const struct holder *h)
{
    struct intent intent;

    if (h->kind == HOLDER_DECISION) {
        return (struct note_view){.attempt = h->owner, .decision = note_of(h->note).value};
    }
    intent = intent_of(h->note);
    return (struct note_view){
        .attempt = h->owner, .home_id = intent.home_id, .home_key = intent.home_key};
}

void partition_notes_due(struct partition *p, void (*fn)(void *arg, const struct note_view *note),
                         void *arg)
{
    uint64_t now_ns = kvs_mono_ns(p->host), last = 0;
    uint32_t count = 0;

    if (p->holds == NULL || !takes_writes(&p->log) || !log_knows_committed(&p->log) ||
        p->log.closing) {
        return;
    }
    for (struct holder *h = TAILQ_FIRST(&p->holds->notes); h != NULL && count < DUE_MAX;
         h = TAILQ_NEXT(h, link)) {
        struct note_view view;

        if (h->due_ns > now_ns || item_pending(&p->items, h->note) ||
            (h->note->flags & ITEM_SUPERSEDED) != 0) {
            continue;
        }
        h->due_ns = now_ns + LOOK_MS * NS_PER_MS;
        if (h->kind == HOLDER_DECISION || h->owner != last) { /* one question covers all intents */
            last = h->kind == HOLDER_INTENT ? h->owner : last;
            view = view_of(h);
            fn(arg, &view);
            count++;
        }
    }
}

uint64_t partition_intent_count(const struct partition *p)
{
    return holder_count(p, HOLDER_INTENT);
}

void partition_old_intents(const struct partition *p, uint64_t age_ms,
                           void (*fn)(void *arg, const struct note_view *note, uint64_t age_ms),
                           void *arg)
{
    const struct holder *h = p->holds == NULL ? NULL : TAILQ_FIRST(&p->holds->notes);
    uint64_t now_ns = kvs_mono_ns(p->host);

    for (uint32_t n = 0; h != NULL && n < OLD_MAX; n++, h = TAILQ_NEXT(h, link)) {
        if (now_ns - h->since_ns <= age_ms * NS_PER_MS) {
            return;
        }
        if (h->kind == HOLDER_INTENT) {
            struct note_view view = view_of(h);

            fn(arg, &view, (now_ns - h->since_ns) / NS_PER_MS);
        }
    }
}
