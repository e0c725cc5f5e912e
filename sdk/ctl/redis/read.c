/* SPDX-License-Identifier: MIT
 *
 * Reads keys from a side, with commands that are quick whatever the size of a key; see move.h.
 *
 * Many keys share three round trips: for their types, their sizes, and their deadlines with their
 * first pages. A key that changes in between may be read torn. With --follow, its name is then
 * marked again. Otherwise it is read again at once: in kvs after any change, and in a server if a
 * reply reveals that it was replaced.
 *
 * Replies must stay small in bytes: a server counts them towards maxmemory, and would evict keys to
 * make room for them. */
#include "redis/move.h"

#define GROUP_BYTES       (4u << 20) /* expected size of the replies with first pages */
#define MEMBER_BYTES      256u       /* expected size of a member, at least */
#define PAGE_BYTES        (1u << 20)
#define PAGE_COUNT_FIRST  64u
#define PAGE_COUNT_SAMPLE 10u
#define PAGE_COUNT_MAX    1000u
#define READS_MAX         3u  /* of a key that keeps changing */
#define TORN_READS_MAX    10u /* and besides, of one that keeps being replaced */

static const struct {
    const char *type, *size, *page, *all;
} KINDS[] = {
    [KIND_NONE] = {"none", NULL, NULL, NULL},
    [KIND_STRING] = {"string", "STRLEN ?", "GET ?", "GET ?"},
    [KIND_LIST] = {"list", "LLEN ?", "LRANGE ? ? ?", "LRANGE ? 0 -1"},
    [KIND_SET] = {"set", "SCARD ?", "SSCAN ? ? COUNT ?", "SMEMBERS ?"},
    [KIND_HASH] = {"hash", "HLEN ?", "HSCAN ? ? COUNT ?", "HGETALL ?"},
    [KIND_ZSET] = {"zset", "ZCARD ?", "ZSCAN ? ? COUNT ?", "ZRANGE ? 0 -1 WITHSCORES"},
    [KIND_STREAM] = {"stream", "XLEN ?", "XRANGE ? ? + COUNT ?", "XRANGE ? - +"},
    [KIND_OTHER] = {"", NULL, NULL, NULL},
};

struct reader {
    struct move *move;
    struct side *side;
    struct sink *sink;
    struct commands commands;
    struct kvs_buf first_pages, page, words;
    /* Of the current key. */
    int is_torn;         /* a reply does not fit the earlier ones */
    struct id last_read; /* of a stream */
};

/* Where the next page of a key begins. */
struct position {
    char at[ID_SIZE]; /* a cursor, an index or an ID; "": there is none */
    uint64_t count;
};

/* Returns whether the reply is no error. An error ends the work, unless the key has just
 * changed. */
static int is_value(struct reader *r, struct reply reply, const struct key *key)
{
    if (reply_says(reply, "WRONGTYPE") || reply_says(reply, "no such key")) {
        r->is_torn = 1;
    } else if (reply.type == '-' && !reply_says(reply, "NOGROUP")) {
        side_refused(r->side, reply, "read", key);
    }
    return reply.type != '-' && reply.type != 0;
}

static struct kvs_slice successor(struct kvs_slice text, char next[ID_SIZE])
{
    struct id id = id_of(text);

    id.ms += ++id.seq == 0;
    return id_text(id, next);
}

/* ---- streams --------------------------------------------------------------------------------- */

/* In the order of their IDs, so that one which moves to another consumer is still read once. */
static void read_pending(struct reader *r, const struct key *key, struct kvs_slice group)
{
    const struct side *target = r->move->target;
    char from[ID_SIZE] = "-", time[ID_SIZE], count[ID_SIZE];
    struct reply page;

    do {
        page = side_ask(r->side, key->db, "XPENDING ? ? ? + 1000",
                        WORDS(key->name, group, kvs_slice_str(from)));
        for (struct kvs_slice rest = page.text; is_value(r, page, key) && rest.len > 0;) {
            struct reply p = reply_next(&rest), consumer = reply_at(p, 1), idle = reply_at(p, 2);
            uint64_t now = now_ms() + (uint64_t)(target == NULL ? 0 : target->clock_ms);

            if (consumer.text.len > 0 || idle.number >= 0) { /* otherwise XNACK has released it */
                r->sink->part(
                    r->sink, PART_PENDING,
                    WORDS(reply_at(p, 0).text, number_word(now - (uint64_t)idle.number, time),
                          number_word((uint64_t)reply_at(p, 3).number, count), consumer.text),
                    4);
            }
            (void)successor(reply_at(p, 0).text, from);
        }
    } while (page.number == 1000);
}

/* Whether XNACK has left pending entries without a consumer. One reply has all the counts. */
static int has_released(struct reader *r, const struct key *key, struct kvs_slice group)
{
    struct reply summary = side_ask(r->side, key->db, "XPENDING ? ?", WORDS(key->name, group));
    struct reply consumers = reply_at(summary, 3);
    uint64_t owned = 0;

    while (consumers.type == '*' && consumers.text.len > 0) {
        owned += number_of(reply_at(reply_next(&consumers.text), 1).text);
    }
    return is_value(r, summary, key) && (uint64_t)reply_at(summary, 0).number > owned;
}

static void read_group(struct reader *r, const struct key *key, struct reply group)
{
    struct kvs_slice name = reply_field(group, "name").text;
    struct reply read = reply_field(group, "entries-read"), consumers;

    r->sink->part(r->sink, PART_GROUP,
                  WORDS(name, reply_field(group, "last-delivered-id").text,
                        read.type == ':' ? read.text : kvs_slice_str("-1")),
                  3);
    if (!r->side->is_kvs && reply_field(group, "pending").number > 0 &&
        has_released(r, key, name)) {
        r->sink->lose(r->sink, LOSS_GROUPS);
    }
    if (r->move->is_sampling) {
        return;
    }
    consumers = reply_keep(
        &r->words, side_ask(r->side, key->db, "XINFO CONSUMERS ? ?", WORDS(key->name, name)));
    while (is_value(r, consumers, key) && consumers.text.len > 0) {
        struct reply consumer = reply_next(&consumers.text);

        r->sink->part(r->sink, PART_CONSUMER, WORDS(reply_field(consumer, "name").text), 1);
    }
    if (reply_field(group, "pending").number > 0) {
        read_pending(r, key, name);
    }
}

static void read_stream_state(struct reader *r, const struct key *key, struct reply info)
{
    struct reply added = reply_field(info, "entries-added"),
                 deleted = reply_field(info, "max-deleted-entry-id");
    struct kvs_slice last = reply_field(info, "last-generated-id").text;
    struct id last_id = id_of(last);

    r->is_torn |= id_compare(&r->last_read, &last_id) > 0;
    if (!is_value(r, info, key) || r->is_torn) {
        return;
    }
    r->sink->part(r->sink, PART_LAST_ID,
                  WORDS(last, (added.type != 0 ? added : reply_field(info, "length")).text,
                        deleted.type != 0 ? deleted.text : kvs_slice_str("0-0")),
                  3);
    if (reply_field(info, "pids-tracked").number > 0) {
        r->sink->lose(r->sink, LOSS_PRODUCERS);
    }
    if (reply_field(info, "groups").number > 0) {
        struct reply groups =
            reply_keep(&r->page, side_ask(r->side, key->db, "XINFO GROUPS ?", &key->name));

        while (is_value(r, groups, key) && groups.text.len > 0) {
            read_group(r, key, reply_next(&groups.text));
        }
    }
}

/* ---- pages ----------------------------------------------------------------------------------- */

/* The number of members that probably fit into a page, up to `max`. */
static uint64_t page_count(const struct key *key, uint64_t max)
{
    uint64_t count = 1 + PAGE_BYTES / (key->member_bytes + 1);

    return count < max ? count : max;
}

static struct position first_position(const struct reader *r, const struct key *key)
{
    return (struct position){
        "0", page_count(key, r->move->is_sampling ? PAGE_COUNT_SAMPLE : PAGE_COUNT_FIRST)};
}

static int is_scanned(const struct key *key)
{
    return key->kind == KIND_SET || key->kind == KIND_HASH || key->kind == KIND_ZSET;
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

static void take_entry(struct reader *r, struct reply entry, struct position *p)
{
    struct kvs_slice word = reply_at(entry, 0).text, rest = reply_at(entry, 1).text;

    r->last_read = id_of(word);
    (void)successor(word, p->at);
    kvs_buf_clear(&r->words);
    kvs_buf_append(&r->words, &word, sizeof word);
    while (rest.len > 0) {
        word = reply_next(&rest).text;
        kvs_buf_append(&r->words, &word, sizeof word);
    }
    r->sink->part(r->sink, PART_MEMBER, (const void *)r->words.ptr, r->words.len / sizeof word);
}

static int may_have_deadlines(const struct reader *r, const struct key *key)
{
    return key->kind == KIND_HASH && r->side->may_have_field_deadlines;
}

/* No command tells whether a hash has any such field, so those of each page are asked for. */
static void look_for_deadlines(struct reader *r, const struct key *key, struct reply pairs)
{
    size_t count = (size_t)pairs.number / 2;
    struct kvs_slice replies;
    struct reply times;
    char text[ID_SIZE];

    commands_clear(&r->commands);
    commands_begin(&r->commands, 4 + count);
    word_add(&r->commands.bytes, kvs_slice_str("HPTTL"));
    word_add(&r->commands.bytes, key->name);
    word_add(&r->commands.bytes, kvs_slice_str("FIELDS"));
    word_add(&r->commands.bytes, number_word(count, text));
    for (; pairs.text.len > 0; (void)reply_next(&pairs.text)) {
        word_add(&r->commands.bytes, reply_next(&pairs.text).text);
    }
    replies = side_run(r->side, key->db, RUN_READ, &r->commands);
    for (times = reply_next(&replies); is_value(r, times, key) && times.text.len > 0;) {
        if (reply_next(&times.text).number >= 0) {
            r->sink->lose(r->sink, LOSS_FIELD_DEADLINES);
            return;
        }
    }
}

/* Passes on the members, and returns their number. Those of a stream move the position. */
static uint64_t members_take(struct reader *r, const struct key *key, struct reply members,
                             struct position *p)
{
    uint64_t count = 0;

    for (struct kvs_slice rest = members.text; rest.len > 0; count++) {
        struct reply first = reply_next(&rest);

        if (key->kind == KIND_STREAM) {
            take_entry(r, first, p);
        } else if (key->kind == KIND_HASH) {
            r->sink->part(r->sink, PART_MEMBER, WORDS(first.text, reply_next(&rest).text), 2);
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
    uint64_t index = number_of(kvs_slice_str(p->at)), count = members_take(r, key, members, p);
    struct kvs_slice cursor = reply_at(page, 0).text;

    if (is_scan) {
        (void)snprintf(p->at, sizeof p->at, "%.*s", (int)cursor.len, cursor.ptr);
    } else if (key->kind == KIND_LIST) {
        (void)number_word(index + count, p->at);
    }
    if (is_scan ? strcmp(p->at, "0") == 0 : count < p->count || strcmp(p->at, "0-0") == 0) {
        p->at[0] = '\0';
    }
    p->count = 1 + count * PAGE_BYTES / (members.text.len + 1);
    p->count = page_count(key, count == 0 || p->count > PAGE_COUNT_MAX ? PAGE_COUNT_MAX : p->count);
    if (count > 0 && may_have_deadlines(r, key)) {
        look_for_deadlines(r, key, members);
    }
}

/* A scan of a collection that was replaced by a small one returns all of that, and so may repeat
 * members, which a file must not have. kvs gives the size in the same step, which reveals it. */
static struct reply read_next_page(struct reader *r, const struct key *key,
                                   const struct position *p)
{
    int asks_size = r->side->is_kvs && is_scanned(key);
    struct kvs_slice replies;
    struct reply page, size;

    commands_clear(&r->commands);
    page_ask(r, key, p);
    if (asks_size) {
        commands_add(&r->commands, KINDS[key->kind].size, &key->name);
    }
    replies = side_run(r->side, key->db, RUN_READ, &r->commands);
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
        if (p.at[0] == '\0' || (r->move->is_sampling && !may_have_deadlines(r, key))) {
            return;
        }
        follow_note(r->move, key, 0);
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
        follow_note(r->move, key, 0);
        piece = side_ask(
            r->side, key->db, "GETRANGE ? ? ?",
            WORDS(key->name, number_word(at, from), number_word(at + PIECE_BYTES - 1, to)));
        if (is_value(r, piece, key) && piece.number > 0) {
            r->sink->part(r->sink, PART_MEMBER, &piece.text, 1);
        }
    }
}

static uint64_t deadline_of(const struct reader *r, int64_t ms)
{
    const struct side *target = r->move->target;

    if (ms < 0) {
        return 0;
    }
    ms += r->side->is_version_7 ? -r->side->clock_ms : (int64_t)now_ms();
    ms += target == NULL ? 0 : target->clock_ms;
    return ms > 0 ? (uint64_t)ms : 1;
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
    return !r->side->is_kvs && key->kind > KIND_STRING && key->kind < KIND_OTHER;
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

        k->kind = KIND_NONE;
        while (is_value(r, type, k) && k->kind < KIND_OTHER &&
               !kvs_slice_eq_str(type.text, KINDS[k->kind].type)) {
            k->kind++;
        }
        if (KINDS[k->kind].size != NULL) {
            commands_add(&r->commands, KINDS[k->kind].size, &k->name);
        }
        if (has_usage(r, k)) {
            commands_add(&r->commands, "MEMORY USAGE ? SAMPLES 64", &k->name);
        }
    }
    replies = side_run(r->side, keys->db, RUN_READ, &r->commands);
    for (struct key *k = keys; k < keys + count; k++) {
        int64_t size = KINDS[k->kind].size == NULL ? 0 : reply_next(&replies).number, usage;

        k->size = size > 0 ? (uint64_t)size : 0;
        usage = has_usage(r, k) ? reply_next(&replies).number : 0; /* 0 if it is refused */
        k->member_bytes = usage > 0 && k->size > 0 ? (uint64_t)usage / k->size : 0;
        k->member_bytes = k->member_bytes > MEMBER_BYTES ? k->member_bytes : MEMBER_BYTES;
    }
}

static void key_begin(struct reader *r, const struct key *key)
{
    r->is_torn = 0;
    r->last_read = (struct id){0, 0};
    r->sink->begin(r->sink, key);
}

/* Passes on the key, but not its end. */
static void read_value(struct reader *r, const struct key *key, struct reply page)
{
    key_begin(r, key);
    if (has_pages(r, key) && key->kind != KIND_STRING) {
        read_collection(r, key, page);
    } else if (has_pages(r, key) && is_value(r, page, key)) {
        r->sink->part(r->sink, PART_MEMBER, &page.text, 1);
    } else if (is_long_string(key) && !r->move->is_sampling) {
        read_long_string(r, key);
    }
    if (key->kind == KIND_STREAM) {
        read_stream_state(r, key, side_ask(r->side, key->db, "XINFO STREAM ?", &key->name));
    }
}

/* ---- keys that change ------------------------------------------------------------------------ */

/* Whether nothing else would notice that a key has changed while it was read. */
static int is_only_reading(const struct reader *r)
{
    return r->sink == &r->move->gate && r->move->follower == NULL;
}

/* Whether the key is one of kvs that is read in several steps. */
static int needs_watch(const struct reader *r, const struct key *key, struct reply page)
{
    return r->side->is_kvs &&
           (is_long_string(key) || key->kind == KIND_STREAM ||
            (is_scanned(key) && !kvs_slice_eq_str(reply_at(page, 0).text, "0")) ||
            (key->kind == KIND_LIST &&
             (page.type != '*' || (uint64_t)page.number >= first_position(r, key).count)));
}

/* Reads the key in one step. Returns 0 if it is too large, has groups, or has another type now. */
static int read_at_once(struct reader *r, struct key *key)
{
    struct kvs_slice replies;
    struct reply all, info;

    commands_clear(&r->commands);
    deadline_ask(r, key);
    commands_add(&r->commands, KINDS[key->kind].all, &key->name);
    if (key->kind == KIND_STREAM) {
        commands_add(&r->commands, "XINFO STREAM ?", &key->name);
    }
    replies = side_run(r->side, key->db, RUN_READ, &r->commands);
    all = start_take(r, key, 1, &replies);
    info = reply_next(&replies);
    if (all.type == '-' || reply_field(info, "groups").number > 0) {
        r->is_torn = reply_says(all, "WRONGTYPE");
        return 0;
    }
    key_begin(r, key);
    if (key->kind == KIND_STRING) {
        r->sink->part(r->sink, PART_MEMBER, &all.text, 1);
    } else if (key->kind != KIND_NONE) {
        (void)members_take(r, key, all, &(struct position){"0", 1});
    }
    if (key->kind == KIND_STREAM) {
        read_stream_state(r, key, info);
    }
    return 1;
}

/* Reads it in pages. Returns 0 if it has changed meanwhile. */
static int read_watched(struct reader *r, struct key *key)
{
    struct kvs_buf before, after;
    struct kvs_slice replies;
    struct position p;
    struct reply page;
    int is_watched, is_same = 1;

    buf_begin(&before);
    buf_begin(&after);
    if (r->side->is_kvs) {
        side_watch(r->side, key->db, key->name, &before);
    }
    if (r->is_torn || key->kind == KIND_STRING) { /* the size of a string decides how it is read */
        read_heads(r, key, 1);
    }
    p = first_position(r, key);
    commands_clear(&r->commands);
    deadline_ask(r, key);
    if (has_pages(r, key)) {
        page_ask(r, key, &p);
    }
    replies = side_run(r->side, key->db, RUN_READ, &r->commands);
    page = start_take(r, key, has_pages(r, key), &replies);
    is_watched = needs_watch(r, key, page);
    read_value(r, key, page);
    if (is_watched) {
        side_watch(r->side, key->db, key->name, &after);
        is_same = kvs_slice_eq(kvs_buf_slice(&before), kvs_buf_slice(&after));
    }
    kvs_buf_fini(&before);
    kvs_buf_fini(&after);
    return (is_same && !r->is_torn) || r->move->state != KEY_OPEN;
}

/* One large step holds up the other clients of the database, so pages are tried first. */
static void read_unchanged(struct reader *r, struct key *key)
{
    struct kvs_buf name;
    int is_large = 0;

    for (unsigned changed = 0, torn = 0; changed < READS_MAX && torn < TORN_READS_MAX;) {
        if (read_watched(r, key)) {
            return;
        }
        if (!r->is_torn && (key->kind == KIND_STREAM ? changed > 0 : is_scanned(key) && is_large)) {
            move_warn(r->move, key, /* it has every member that was there throughout */
                      "keeps changing, and cannot be read in one step, so its members are of "
                      "different moments");
            return;
        }
        move_retract(r->move);
        if (!is_large && !r->is_torn && key->kind != KIND_STREAM) {
            if (read_at_once(r, key)) {
                return;
            }
            is_large = !r->is_torn;
        }
        torn += r->is_torn != 0;
        changed += r->is_torn == 0;
    }
    buf_begin(&name);
    key_describe(&name, key);
    trouble_set(&r->move->trouble, REFUSED,
                "%.*s keeps changing, and cannot be read in one step. Stop the programs that "
                "write to it, and copy again",
                (int)name.len, name.ptr);
    kvs_buf_fini(&name);
}

/* Judging by its first page. */
static int fits_into_page(const struct key *key, struct reply page)
{
    struct reply first = is_scanned(key) ? reply_at(page, 1) : page;
    uint64_t words = key->size * (key->kind == KIND_HASH || key->kind == KIND_ZSET ? 2 : 1);

    return first.type == '*' && key->size <= PAGE_COUNT_MAX &&
           words * first.text.len <= PAGE_BYTES * (uint64_t)first.number;
}

static void read_key(struct reader *r, struct key *key, struct reply page)
{
    r->is_torn = 0;
    if (!is_only_reading(r) || !needs_watch(r, key, page)) {
        read_value(r, key, page);
        if (is_only_reading(r) && r->is_torn && r->move->state == KEY_OPEN) {
            move_retract(r->move);
            read_unchanged(r, key);
        }
    } else if (!fits_into_page(key, page) || !read_at_once(r, key)) {
        read_unchanged(r, key);
    }
    (void)r->sink->end(r->sink); /* a sink that stops sets the trouble */
    follow_note(r->move, key, 1);
}

/* ---- groups of keys -------------------------------------------------------------------------- */

/* Reads as many of the keys as fit into one reply. Returns their number. */
static size_t read_some(struct reader *r, struct key *keys, size_t max)
{
    struct reply pages[NAMES_MAX];
    struct kvs_slice replies;
    uint64_t bytes = 0;
    size_t count = 0;

    commands_clear(&r->commands);
    for (; count < max && bytes < GROUP_BYTES; count++) {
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
                   (struct reply){.text = side_run(r->side, keys->db, RUN_READ, &r->commands)})
            .text;
    for (size_t i = 0; i < count; i++) { /* first, because a time to live counts from now */
        pages[i] = keys[i].kind == KIND_NONE
                       ? (struct reply){.type = 0}
                       : start_take(r, &keys[i], has_pages(r, &keys[i]), &replies);
    }
    for (size_t i = 0; i < count && is_fine(&r->move->trouble); i++) {
        read_key(r, &keys[i], pages[i]);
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
