/* SPDX-License-Identifier: MIT
 *
 * Reads keys from a side, with commands that are quick whatever the size of a key; see move.h.
 *
 * Many keys share three round trips: for their types, their sizes, and their deadlines with their
 * first pages. A key that needs more pages is watched while they are read. If it has changed,
 * it is read again in one step, so that a copy gets only values that the source has had.
 *
 * Replies must stay small in bytes: a server counts them towards maxmemory, and would evict keys to
 * make room for them. */
#include "redis/read_private.h"

#define MEMBER_BYTES      256u /* expected size of a member, at least */
#define PAGE_COUNT_SAMPLE 10u
#define PAGE_COUNT_MAX    1000u
#define SHIFTED_MAX                                                                                \
    (INT64_C(1) << 62)     /* a later deadline has no room for the difference of clocks */
#define READS_MAX      3u  /* of a key that keeps changing */
#define TORN_READS_MAX 10u /* and besides, of one that keeps being replaced */

static const struct {
    const char *type, *size, *page, *all;
} KINDS[] = {
    [KIND_NONE] = {"none", NULL, NULL, NULL},
    [KIND_STRING] = {"string", "STRLEN ?", "GET ?", "GET ?"},
    [KIND_LIST] = {"list", "LLEN ?", "LRANGE ? ? ?", "LRANGE ? 0 -1"},
    [KIND_SET] = {"set", "SCARD ?", "SSCAN ? ? COUNT ?", "SMEMBERS ?"},
    [KIND_HASH] = {"hash", "HLEN ?", "HSCAN ? ? COUNT ?", "HGETALL ?"},
    [KIND_ZSET] = {"zset", "ZCARD ?", "ZSCAN ? ? COUNT ?", "ZRANGE ? 0 -1 WITHSCORES"},
    [KIND_STREAM] = {"stream", "XLEN ?", "XRANGE ? ? + COUNT ?", "XINFO STREAM ? FULL COUNT 0"},
    [KIND_DOCUMENT] = {DOCUMENT_TYPE, NULL, "JSON.GET ?", "JSON.GET ?"},
    [KIND_OTHER] = {"", NULL, NULL, NULL},
};

/* Where the next page of a key begins. */
struct position {
    char at[ID_SIZE]; /* a cursor, an index or an ID; "": there is none */
    uint64_t count;
};

/* ---- pages ----------------------------------------------------------------------------------- */

static uint64_t page_bytes(const struct reader *r)
{
    return r->side->replies_bytes_max / 4;
}

/* The number of members that probably fit into a page, up to `max`. */
static uint64_t page_count(const struct reader *r, const struct key *key, uint64_t max)
{
    uint64_t count = 1 + page_bytes(r) / (key->member_bytes + 1);

    return count < max ? count : max;
}

static struct position first_position(const struct reader *r, const struct key *key)
{
    return (struct position){
        "0", page_count(r, key, r->move->is_sampling ? PAGE_COUNT_SAMPLE : PAGE_COUNT_FIRST)};
}

static int is_scanned(const struct key *key)
{
    return key->kind == KIND_SET || key->kind == KIND_HASH || key->kind == KIND_ZSET;
}

static int is_one_text(const struct key *key)
{
    return key->kind == KIND_STRING || key->kind == KIND_DOCUMENT;
}

static int has_pages(const struct reader *r, const struct key *key)
{
    if (key->kind == KIND_STRING) {
        return !r->move->is_sampling && !is_long_string(key);
    }
    return KINDS[key->kind].page != NULL;
}

static void page_ask(struct reader *r, const struct key *key, const struct position *p)
{
    struct kvs_slice at = kvs_slice_str(p->at);
    char text[ID_SIZE];

    commands_add(
        &r->commands, KINDS[key->kind].page,
        WORDS(key->name, at,
              number_word(key->kind == KIND_LIST ? number_of(at) + p->count - 1 : p->count, text)));
}

uint64_t deadline_of(const struct reader *r, int64_t ms)
{
    const struct side *target = r->move->target;

    if (ms < 0 || ms > SHIFTED_MAX) {
        return ms < 0 ? 0 : (uint64_t)ms;
    }
    ms += r->side->is_version_7 ? -r->side->clock_ms : (int64_t)now_ms();
    ms += target == NULL ? 0 : target->clock_ms;
    return ms > 0 ? (uint64_t)ms : 1;
}

/* Passes on the members, and returns their number. Those of a stream move the position. */
static uint64_t members_take(struct reader *r, const struct key *key, struct reply members,
                             struct position *p)
{
    uint64_t count = 0;

    if (key->kind == KIND_HASH) {
        return hash_take(r, key, members);
    }
    for (struct kvs_slice rest = members.text; rest.len > 0; count++) {
        struct reply first = reply_next(&rest);

        if (key->kind == KIND_STREAM) {
            stream_take_entry(r, first, p->at);
        } else if (key->kind == KIND_ZSET) {
            r->sink->part(r->sink, PART_MEMBER, WORDS(reply_next(&rest).text, first.text), 2);
        } else {
            r->sink->part(r->sink, PART_MEMBER, &first.text, 1);
        }
    }
    return count;
}

/* Passes on the members of a page, and moves the position past it. */
static void page_take(struct reader *r, const struct key *key, struct reply page,
                      struct position *p)
{
    int is_scan = is_scanned(key);
    struct reply members = is_scan ? reply_at(page, 1) : page;
    uint64_t index = number_of(kvs_slice_str(p->at)), count;
    struct kvs_slice cursor = reply_at(page, 0).text;

    if (is_scan) { /* first, because the page may not outlast its members */
        (void)snprintf(p->at, sizeof p->at, "%.*s", (int)cursor.len, cursor.ptr);
    }
    count = members_take(r, key, members, p);
    if (key->kind == KIND_LIST) {
        (void)number_word(index + count, p->at);
    }
    if (is_scan ? strcmp(p->at, "0") == 0 : count < p->count || strcmp(p->at, "0-0") == 0) {
        p->at[0] = '\0';
    }
    p->count = 1 + count * page_bytes(r) / (members.text.len + 1);
    p->count =
        page_count(r, key, count == 0 || p->count > PAGE_COUNT_MAX ? PAGE_COUNT_MAX : p->count);
}

/* A scan of a collection that was replaced by a small one returns all of that, and so may repeat
 * members, which a file must not have. The size reveals it. */
static struct reply read_next_page(struct reader *r, const struct key *key,
                                   const struct position *p)
{
    int asks_size = is_scanned(key);
    struct kvs_slice replies;
    struct reply page, size;

    commands_clear(&r->commands);
    page_ask(r, key, p);
    if (asks_size) {
        commands_add(&r->commands, KINDS[key->kind].size, &key->name);
    }
    replies = side_run(r->side, key->db, RUN_PAGES, &r->commands);
    page = reply_next(&replies);
    size = reply_next(&replies);
    if (page.type == '*' && size.type == ':' &&
        reply_at(page, 1).number == size.number * (key->kind == KIND_SET ? 1 : 2)) {
        r->sink->part(r->sink, PART_RESET, NULL, 0);
    }
    return page;
}

static void read_collection(struct reader *r, const struct key *key, struct reply page)
{
    struct position p = first_position(r, key);

    for (;;) {
        if (reply_says(page, "reply would exceed") && p.count > 1) {
            p.count = 1;
        } else if (is_value(r, page, key)) {
            page_take(r, key, page, &p);
        } else {
            return;
        }
        if (p.at[0] == '\0' ||
            (r->move->is_sampling &&
             !(key->may_have_deadlines && move_lacks(r->move, LOSS_FIELD_DEADLINES)))) {
            return;
        }
        follow_listen(r->move);
        side_keep_alive(r->side == r->move->source ? r->move->target : r->move->source);
        page = read_next_page(r, key, &p);
    }
}

/* ---- keys ------------------------------------------------------------------------------------ */

static void read_long_string(struct reader *r, const struct key *key)
{
    char from[ID_SIZE], to[ID_SIZE];
    struct reply piece = {.number = PIECE_BYTES};

    for (uint64_t at = 0; piece.number == PIECE_BYTES; at += PIECE_BYTES) {
        follow_listen(r->move);
        piece = side_ask(
            r->side, key->db, "GETRANGE ? ? ?",
            WORDS(key->name, number_word(at, from), number_word(at + PIECE_BYTES - 1, to)));
        if (is_value(r, piece, key) && piece.number > 0) {
            r->sink->part(r->sink, PART_MEMBER, &piece.text, 1);
        }
    }
}

static void deadline_ask(struct reader *r, const struct key *key)
{
    commands_add(&r->commands, r->side->is_version_7 ? "PEXPIRETIME ?" : "PTTL ?", &key->name);
}

/* Takes the deadline from the replies, and returns the first page, which follows if `is_paged`. */
static struct reply start_take(struct reader *r, struct key *key, int is_paged,
                               struct kvs_slice *replies)
{
    struct reply time = reply_next(replies);
    struct reply page = is_paged ? reply_next(replies) : (struct reply){.type = 0};

    key->expires_ms = deadline_of(r, time.number);
    if (!is_value(r, time, key) || time.number == -2 || (page.type != '-' && page.number < 0)) {
        key->kind = KIND_NONE;
    }
    return page;
}

static int has_usage(const struct reader *r, const struct key *key)
{
    return r->side->kind->usage_form != NULL && key->kind > KIND_STRING && key->kind < KIND_OTHER;
}

static int has_encoding(const struct reader *r, const struct key *key)
{
    return key->kind == KIND_HASH && r->side->has_field_deadlines;
}

int is_string_type(const struct side *side, struct kvs_slice type)
{
    return kvs_slice_eq_str(type, "string") || (kvs_slice_eq_str(type, DOCUMENT_TYPE) &&
                                                (side->kind == &KVS_SIDE || side->is_other_kvs));
}

static void read_heads(struct reader *r, struct key *keys, size_t count)
{
    struct kvs_slice replies;

    commands_clear(&r->commands);
    for (size_t i = 0; i < count; i++) {
        commands_add(&r->commands, "TYPE ?", &keys[i].name);
    }
    replies = side_run(r->side, keys->db, RUN_READ, &r->commands);
    commands_clear(&r->commands);
    for (struct key *k = keys; k < keys + count; k++) {
        struct reply type = reply_next(&replies);

        (void)snprintf(k->type, sizeof k->type, "%.*s", (int)type.text.len,
                       type.text.len > 0 ? type.text.ptr : "");
        type.text = is_string_type(r->side, type.text) ? kvs_slice_str("string") : type.text;
        k->kind = KIND_NONE;
        while (is_value(r, type, k) && k->kind < KIND_OTHER &&
               !kvs_slice_eq_str(type.text, KINDS[k->kind].type)) {
            k->kind++;
        }
        if (KINDS[k->kind].size != NULL) {
            commands_add(&r->commands, KINDS[k->kind].size, &k->name);
        }
        if (has_usage(r, k)) {
            commands_add(&r->commands, r->side->kind->usage_form, &k->name);
        }
        if (has_encoding(r, k)) {
            commands_add(&r->commands, "OBJECT ENCODING ?", &k->name);
        }
    }
    replies = side_run(r->side, keys->db, RUN_READ, &r->commands);
    for (struct key *k = keys; k < keys + count; k++) {
        int64_t size =
            KINDS[k->kind].size == NULL ? k->kind == KIND_DOCUMENT : reply_next(&replies).number;
        int64_t usage;

        k->size = size > 0 ? (uint64_t)size : 0;
        usage = has_usage(r, k) ? reply_next(&replies).number : 0; /* 0 if it is refused */
        k->member_bytes = usage > 0 && k->size > 0 ? (uint64_t)usage / k->size : 0;
        k->member_bytes = k->member_bytes > MEMBER_BYTES ? k->member_bytes : MEMBER_BYTES;
        k->may_have_deadlines =
            has_encoding(r, k) && !kvs_slice_eq_str(reply_next(&replies).text, "listpack");
    }
}

static void key_begin(struct reader *r, const struct key *key)
{
    r->is_torn = 0;
    r->last_read = (struct id){0, 0};
    r->state_digest = 0;
    r->sink->begin(r->sink, key);
}

/* Whether it is a string that another kvs calls a document, and that this one takes as such. */
static int stays_document(const struct reader *r, const struct key *key, struct kvs_slice text)
{
    return r->side->is_other_kvs && strcmp(key->type, DOCUMENT_TYPE) == 0 &&
           document_inspect(text, &(struct document){0});
}

/* Begins a string or a document, and passes on all of its text. */
static void text_take(struct reader *r, const struct key *key, struct kvs_slice text)
{
    struct key taken = *key;

    if (r->sink == &r->move->gate &&
        (stays_document(r, key, text) || move_makes_document(r->move, key, text))) {
        taken.kind = KIND_DOCUMENT;
    }
    key_begin(r, &taken);
    r->sink->part(r->sink, PART_MEMBER, &text, 1);
}

/* Passes on the key, but not its end. */
static void read_value(struct reader *r, const struct key *key, struct reply page)
{
    if (is_one_text(key) && has_pages(r, key) && page.type == '$') {
        text_take(r, key, page.text);
        return;
    }
    key_begin(r, key);
    if (has_pages(r, key) && !is_one_text(key)) {
        read_collection(r, key, page);
    } else if (has_pages(r, key)) {
        (void)is_value(r, page, key); /* it is an error */
    } else if (is_long_string(key) && !r->move->is_sampling) {
        read_long_string(r, key);
    }
    if (key->kind == KIND_STREAM) {
        stream_read_state(r, key);
    }
}

/* ---- keys that change ------------------------------------------------------------------------ */

static int needs_more_steps(const struct reader *r, const struct key *key, struct reply page)
{
    return is_long_string(key) || key->kind == KIND_STREAM ||
           (is_scanned(key) && !kvs_slice_eq_str(reply_at(page, 0).text, "0")) ||
           (key->kind == KIND_LIST &&
            (page.type != '*' || (uint64_t)page.number >= first_position(r, key).count));
}

static uint64_t expected_bytes(const struct key *key)
{
    return key->size * (key->kind == KIND_STRING ? 1 : key->member_bytes);
}

/* For a hash whose fields have changed before their deadlines were read. */
static int read_dumped(struct reader *r, struct key *key)
{
    struct kvs_slice replies;
    struct reply dump;

    commands_clear(&r->commands);
    deadline_ask(r, key);
    commands_add(&r->commands, "DUMP ?", &key->name);
    replies = side_run(r->side, key->db, RUN_AT_ONCE, &r->commands);
    dump = start_take(r, key, 1, &replies);
    key_begin(r, key);
    if (key->kind == KIND_NONE || (dump.type == '$' && hash_take_dumped(r, dump.text)) ||
        r->move->state != KEY_OPEN) {
        return 1;
    }
    move_retract(r->move);
    return 0;
}

/* Ends a key that has come in one reply. Returns 0 if that had to be taken back. */
static int reply_settle(struct reader *r, struct key *key)
{
    if (!r->is_torn || r->move->state != KEY_OPEN) {
        return 1;
    }
    move_retract(r->move);
    return key->kind == KIND_HASH && read_dumped(r, key);
}

/* Reads the key in one step. Returns 0 if it is too large, or has another type now. */
static int read_at_once(struct reader *r, struct key *key)
{
    struct kvs_slice replies;
    struct reply all;

    if (expected_bytes(key) > r->side->whole_bytes_max) {
        return 0;
    }
    commands_clear(&r->commands);
    deadline_ask(r, key);
    commands_add(&r->commands, KINDS[key->kind].all, &key->name);
    replies = side_run(r->side, key->db, RUN_AT_ONCE, &r->commands);
    all = start_take(r, key, 1, &replies);
    if (all.type == '-' && key->kind != KIND_NONE) {
        r->is_torn = says_key_has_changed(all);
        return 0;
    }
    if (is_one_text(key)) {
        text_take(r, key, all.text);
        return 1;
    }
    key_begin(r, key);
    r->is_one_reply = 1;
    if (key->kind == KIND_STREAM) {
        stream_take_whole(r, all);
    } else if (key->kind != KIND_NONE) {
        (void)members_take(r, key, all, &(struct position){"0", 1});
    }
    return reply_settle(r, key);
}

/* Reads it in pages. Returns 0 if it has changed meanwhile. */
static int read_watched(struct reader *r, struct key *key)
{
    const struct side_kind *kind = r->side->kind;
    int is_watched = kind->watch_begin(r->side, key), has_steps, is_same;
    struct kvs_slice replies;
    struct position p;
    struct reply page;

    if (r->is_torn || key->kind == KIND_STRING) { /* the size of a string decides how it is read */
        read_heads(r, key, 1);
    }
    p = first_position(r, key);
    commands_clear(&r->commands);
    deadline_ask(r, key);
    if (has_pages(r, key)) {
        page_ask(r, key, &p);
    }
    replies = side_run(r->side, key->db, RUN_PAGES, &r->commands);
    page = start_take(r, key, has_pages(r, key), &replies);
    has_steps = needs_more_steps(r, key, page) || key->may_have_deadlines;
    r->is_one_reply = 0;
    read_value(r, key, page);
    is_same = is_watched ? kind->watch_end(r->side, key) : !follow_has_seen(r->move, key);
    if (is_same && key->kind == KIND_STREAM) { /* consumers do not disturb WATCH */
        is_same = read_stream_digest(r->move, key) == r->state_digest;
    }
    return ((is_same || !has_steps) && !r->is_torn) || r->move->state != KEY_OPEN ||
           !is_fine(&r->move->trouble);
}

/* Without --follow, whether pages of different moments are better than no copy. Those of a scan or
 * a stream have every member that was there throughout. Only from kvs is anything else refused. */
static int may_be_mixed(const struct reader *r, const struct key *key)
{
    return is_scanned(key) || key->kind == KIND_STREAM || r->side->link != NULL;
}

/* One large step holds up the other clients of the database, so pages are tried first. */
static void read_unchanged(struct reader *r, struct key *key)
{
    struct move *m = r->move;
    unsigned reads_max = m->follower != NULL ? 1 : READS_MAX;
    struct kvs_buf name;

    for (unsigned changed = 0, torn = 0; changed < reads_max && torn < TORN_READS_MAX;) {
        if (read_watched(r, key)) {
            return;
        }
        if (!r->is_torn && changed > 0 && may_be_mixed(r, key)) {
            move_risk(
                m, key, LAPSE_CHANGES,
                "keeps changing, and cannot be read in one step, so its elements were read at "
                "different times");
            return;
        }
        move_retract(m);
        if (changed == 0 && !r->is_torn && read_at_once(r, key)) {
            return;
        }
        torn += r->is_torn != 0;
        changed += r->is_torn == 0;
    }
    if (m->follower != NULL) {
        follow_postpone(m, key);
        return;
    }
    buf_begin(&name);
    key_describe(&name, key);
    trouble_set(&m->trouble, REFUSED,
                "%.*s keeps changing, and cannot be read in one step. Stop the programs that "
                "write to it, and copy again",
                (int)name.len, name.ptr);
    kvs_buf_fini(&name);
}

/* Judging by its first page too. */
static int fits_into_page(const struct reader *r, const struct key *key, struct reply page)
{
    struct reply first = is_scanned(key) ? reply_at(page, 1) : page;
    uint64_t words = key->size * (key->kind == KIND_HASH || key->kind == KIND_ZSET ? 2 : 1);

    return first.type == '*' && key->size <= PAGE_COUNT_MAX &&
           expected_bytes(key) <= page_bytes(r) &&
           words * first.text.len <= page_bytes(r) * (uint64_t)first.number;
}

static void copy_key(struct reader *r, struct key *key, struct reply page)
{
    int has_steps = needs_more_steps(r, key, page);
    uint64_t begin_us = mono_us();

    r->is_torn = 0;
    r->is_one_reply = !has_steps;
    if (!has_steps) {
        read_value(r, key, page);
        if (!reply_settle(r, key)) {
            r->is_torn = 1; /* it may have another type */
            read_unchanged(r, key);
        }
    } else if (!fits_into_page(r, key, page) || !read_at_once(r, key)) {
        read_unchanged(r, key);
    }
    (void)r->sink->end(r->sink); /* a sink that stops sets the trouble */
    follow_note(r->move, key, r->state_digest, has_steps ? mono_us() - begin_us : 0);
}

/* For a comparison or an estimate, to which a torn value does no harm. */
static void inspect_key(struct reader *r, struct key *key, struct reply page)
{
    uint64_t bytes = needs_more_steps(r, key, page) ? expected_bytes(key) : 0;

    key->is_outline = bytes > r->side->inspect_bytes_left;
    if (key->is_outline) {
        key_begin(r, key);
    } else {
        r->side->inspect_bytes_left -= bytes;
        read_value(r, key, page);
    }
    (void)r->sink->end(r->sink); /* a sink that stops sets the trouble */
}

/* ---- groups of keys -------------------------------------------------------------------------- */

/* Reads as many of the keys as fit into one reply. Returns their number. */
static size_t read_some(struct reader *r, struct key *keys, size_t max)
{
    int is_copy = r->sink == &r->move->gate && !r->move->is_sampling;
    struct reply pages[NAMES_MAX];
    struct kvs_slice replies;
    uint64_t bytes = 0;
    size_t count = 0;

    commands_clear(&r->commands);
    for (; count < max && bytes < r->side->replies_bytes_max; count++) {
        const struct key *k = &keys[count];
        const struct position p = first_position(r, k);

        if (k->kind != KIND_NONE) {
            deadline_ask(r, k);
        }
        if (has_pages(r, k)) {
            page_ask(r, k, &p);
            bytes += k->kind == KIND_STRING
                         ? k->size
                         : (k->size < p.count ? k->size : p.count) * k->member_bytes;
        }
    }
    replies =
        reply_keep(&r->first_pages,
                   (struct reply){.text = side_run(r->side, keys->db, RUN_AT_ONCE, &r->commands)})
            .text;
    for (size_t i = 0; i < count; i++) { /* first, because a time to live counts from now */
        pages[i] = keys[i].kind == KIND_NONE
                       ? (struct reply){.type = 0}
                       : start_take(r, &keys[i], has_pages(r, &keys[i]), &replies);
    }
    for (size_t i = 0; i < count && is_fine(&r->move->trouble); i++) {
        (is_copy ? copy_key : inspect_key)(r, &keys[i], pages[i]);
    }
    return count;
}

void read_keys(struct move *m, struct side *s, uint32_t db, const struct kvs_slice *names,
               size_t count, struct sink *sink)
{
    struct reader r = {.move = m, .side = s, .sink = sink};
    struct kvs_buf *const buffers[] = {&r.commands.bytes, &r.first_pages, &r.page, &r.words};
    struct key keys[NAMES_MAX];

    for (size_t i = 0; i < KVS_ARRAY_COUNT(buffers); i++) {
        buf_begin(buffers[i]);
    }
    for (size_t i = 0; i < count; i++) {
        keys[i] = (struct key){.db = db, .name = names[i]};
    }
    move_keep_rate(m, s == m->source ? count : 0);
    if (count > 0 && side_may_have(s, db)) {
        read_heads(&r, keys, count);
    }
    for (size_t i = 0; i < count && is_fine(&m->trouble);) {
        i += read_some(&r, keys + i, count - i);
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(buffers); i++) {
        kvs_buf_fini(buffers[i]);
    }
}
