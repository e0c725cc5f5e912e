/* SPDX-License-Identifier: MIT
 *
 * Writes keys to a side, in batches of commands; see move.h.
 *
 * A batch whose outcome is unknown is sent again, behind a fence (watch.c). Each key begins with
 * SET or DEL, so only the one that an earlier batch has begun needs care: a list is first cut back
 * to its earlier length, and a stream refuses the entries that it already has. */
#include "redis/move.h"

#define BATCH_BYTES   (1u << 20)
#define BATCH_MEMBERS 2000u
#define TRIES_MAX     5

struct writer {
    struct sink sink; /* must be first */
    struct move *move;
    struct side *side;
    size_t prepared; /* number of routes */
    struct commands batch;
    uint32_t db; /* of the batch */
    size_t member_count;
    struct commands undo; /* precedes the batch if that is repeated */
    /* The current key. */
    struct key key;
    struct kvs_buf members; /* words for its next command */
    size_t word_count;
    uint64_t length; /* members so far, or bytes of a string in pieces */
    struct kvs_buf group;
};

/* ---- databases ------------------------------------------------------------------------------- */

/* Empties a database of a server. Returns 0 if FLUSHDB is disabled there. */
static int flush_database(struct writer *w, uint32_t db)
{
    struct side *s = w->side;
    struct kvs_slice replies;
    struct reply r;

    commands_clear(&s->one);
    commands_add(&s->one, "FLUSHDB ASYNC", NULL);
    replies = side_run(s, db, RUN_WRITE, &s->one);
    r = reply_next(&replies);
    if (reply_says(r, "unknown command") || reply_says(r, "NOPERM")) {
        return 0;
    }
    if (r.type == '-') {
        side_refused(s, r, textf(w->move->ctl, "empty database %" PRIu32, db), NULL);
    }
    w->move->has_written |= r.type == '+';
    return 1;
}

static uint64_t key_count(struct writer *w, uint32_t db)
{
    struct reply r = side_ask(w->side, db, "DBSIZE", NULL);

    if (r.type == '-') {
        side_refused(w->side, r, "count its keys", NULL);
    }
    return (uint64_t)r.number;
}

/* In kvs, FLUSHDB is too long for one unit, so the keys are deleted in batches. */
static void delete_keys(void *writer, uint32_t db, const struct kvs_slice *names, size_t count)
{
    struct writer *w = writer;

    w->db = db;
    for (size_t i = 0; i < count; i++) {
        commands_add(&w->batch, "DEL ?", &names[i]);
    }
    writer_flush(&w->sink);
}

static void prepare_database(struct writer *w, uint32_t db)
{
    struct move *m = w->move;
    uint64_t count = key_count(w, db);
    int is_replaced = count > 0 && option_set(m->ctl, "replace");

    if (count > 0 && !is_replaced && !option_set(m->ctl, "merge")) {
        trouble_set(&m->trouble, REFUSED,
                    "database %" PRIu32
                    " of %s has %s. To delete them first, add --replace; to keep them, --merge",
                    db, w->side->label, plural(m->ctl, count, "key", "keys"));
    }
    (void)side_raise_fence(w->side, db); /* or the first write does */
    if (is_replaced && (w->side->is_kvs || m->pattern != NULL || !flush_database(w, db))) {
        read_names(m, w->side, db, delete_keys, w);
    }
}

void writer_prepare(struct sink *s)
{
    struct writer *w = (struct writer *)s;
    struct move *m = w->move;

    while (w->prepared < m->route_count && is_fine(&m->trouble)) {
        uint32_t db = m->routes[w->prepared].to;

        side_try_database(w->side, db);
        if (db < w->side->database_limit) {
            writer_flush(s);
            side_create(w->side, db);
            prepare_database(w, db);
        }
        w->prepared += is_fine(&m->trouble) != 0;
    }
}

/* ---- batches --------------------------------------------------------------------------------- */

static void judge(struct writer *w, struct reply command, struct reply reply, int is_repeated)
{
    struct kvs_slice name = reply_at(command, 0).text;
    int is_group = kvs_slice_eq_str(name, "XGROUP"),
        is_library = kvs_slice_eq_str(name, "FUNCTION");
    struct key key = {.db = w->db,
                      .kind = is_library ? KIND_LIBRARY : KIND_STRING,
                      .name = reply_at(command, is_library ? 3
                                                : is_group ? 2
                                                           : 1)
                                  .text};

    key.name = is_library ? library_title(key.name) : key.name;
    if (reply.type != '-') {
        if (kvs_slice_eq_str(name, "XCLAIM")) {
            move_warn(w->move, &key,
                      "has a pending entry that was deleted from the stream, and is no longer "
                      "pending in the copy");
        }
    } else if ((is_repeated &&
                (reply_says(reply, "equal or smaller") || reply_says(reply, "BUSYGROUP"))) ||
               reply_says(reply, "NOGROUP") ||
               (is_group && reply_says(reply, "requires the key"))) {
        return;
    } else if ((is_group || is_library) && reply_says(reply, "ERR")) {
        if (is_library) {
            move_warn(w->move, &key,
                      textf(w->move->ctl, "was refused: %s", key_text(w->move->ctl, reply.text)));
        }
        move_lose(w->move, &key, is_library ? LOSS_FUNCTIONS : LOSS_GROUPS);
    } else {
        side_refused(w->side, reply, "write", &key);
    }
}

static void send_batch(struct writer *w)
{
    struct kvs_slice replies = side_run(w->side, w->db, RUN_WRITE, &w->batch), commands;
    int tries = 1;

    w->move->has_written |= w->batch.count > 0;
    if (replies.ptr == NULL) {
        kvs_buf_append(&w->undo.bytes, w->batch.bytes.ptr, w->batch.bytes.len);
        w->undo.count += w->batch.count;
    }
    for (; replies.ptr == NULL && tries < TRIES_MAX; tries++) {
        pause_ms(200);
        replies = side_run(w->side, w->db, RUN_WRITE, &w->undo);
    }
    if (replies.ptr == NULL) {
        side_unconfirmed(w->side);
    }
    commands = kvs_buf_slice(tries == 1 ? &w->batch.bytes : &w->undo.bytes);
    while (replies.len > 0 && is_fine(&w->move->trouble)) {
        struct reply reply = reply_next(&replies), command = reply_next(&commands);

        if (reply.type == '-' || (reply.type == '*' && reply.number == 0)) {
            judge(w, command, reply, tries > 1);
        }
    }
    commands_clear(&w->batch);
    commands_clear(&w->undo);
    w->member_count = 0;
}

static void close_command(struct writer *w)
{
    static const char *const NAMES[] = {[KIND_LIST] = "RPUSH",
                                        [KIND_SET] = "SADD",
                                        [KIND_HASH] = "HSET",
                                        [KIND_ZSET] = "ZADD",
                                        [KIND_STREAM] = "XADD"};

    if (w->word_count > 0) {
        commands_begin(&w->batch, 2 + w->word_count);
        word_add(&w->batch.bytes, kvs_slice_str(NAMES[w->key.kind]));
        word_add(&w->batch.bytes, w->key.name);
        kvs_buf_append(&w->batch.bytes, w->members.ptr, w->members.len);
    }
    kvs_buf_clear(&w->members);
    w->word_count = 0;
}

/* Sends the batch if these words would make it too large. */
static void make_room(struct writer *w, const struct kvs_slice *words, size_t count)
{
    size_t bytes = w->batch.bytes.len + w->members.len;
    char text[ID_SIZE];

    for (size_t i = 0; i < count; i++) {
        bytes += words[i].len;
    }
    if (bytes > BATCH_BYTES || w->member_count >= BATCH_MEMBERS) {
        close_command(w);
        send_batch(w);
        if (w->key.kind == KIND_LIST) {
            commands_add(&w->undo, w->length == 0 ? "DEL ?" : "LTRIM ? 0 ?",
                         WORDS(w->key.name, number_word(w->length - 1, text)));
        }
    }
    w->member_count++;
}

void writer_flush(struct sink *s)
{
    send_batch((struct writer *)s);
}

void writer_forget(struct sink *s)
{
    struct writer *w = (struct writer *)s;

    commands_clear(&w->batch);
    commands_clear(&w->undo);
    kvs_buf_clear(&w->members);
    w->word_count = w->member_count = 0;
}

/* ---- keys ------------------------------------------------------------------------------------ */

static void on_begin(struct sink *s, const struct key *key)
{
    struct writer *w = (struct writer *)s;

    w->key.kind = KIND_NONE;
    writer_prepare(s);
    if (key->db != w->db) {
        send_batch(w);
        w->db = key->db;
    }
    make_room(w, &key->name, 1);
    w->key = *key;
    w->length = 0;
    if (key->kind != KIND_STRING && key->kind != KIND_LIBRARY) {
        commands_add(&w->batch, w->side->is_kvs ? "DEL ?" : "UNLINK ?", &key->name);
    }
}

static void set_string(struct writer *w, struct kvs_slice value)
{
    char text[ID_SIZE];
    int has_deadline = w->key.expires_ms != 0 && w->side->is_version_7;

    commands_add(
        &w->batch, has_deadline ? "SET ? ? PXAT ?" : "SET ? ?",
        WORDS(w->key.name, value, number_word(has_deadline ? w->key.expires_ms : 0, text)));
    w->key.expires_ms = has_deadline ? 0 : w->key.expires_ms;
}

/* Unlike APPEND, SETRANGE may be repeated. */
static void put_piece(struct writer *w, struct kvs_slice bytes)
{
    char text[ID_SIZE];

    while (bytes.len > 0) {
        struct kvs_slice piece =
            kvs_slice(bytes.ptr, bytes.len < PIECE_BYTES ? bytes.len : PIECE_BYTES);

        make_room(w, &piece, 1);
        if (w->length == 0) {
            commands_add(&w->batch, "SET ? ?", WORDS(w->key.name, piece));
        } else {
            commands_add(&w->batch, "SETRANGE ? ? ?",
                         WORDS(w->key.name, number_word(w->length, text), piece));
        }
        w->length += piece.len;
        bytes = kvs_slice(bytes.ptr + piece.len, bytes.len - piece.len);
    }
}

static void put_of_stream(struct writer *w, enum part part, const struct kvs_slice *words)
{
    struct kvs_slice name = w->key.name, group = kvs_buf_slice(&w->group);
    int is_7 = w->side->is_version_7;
    char text[ID_SIZE];

    if (part == PART_LAST_ID) {
        uint64_t added = number_of(words[1]) > w->length ? number_of(words[1]) : w->length;
        struct id last = id_of(words[0]), deleted = id_of(words[2]);

        if (w->length == 0) {
            commands_add(&w->batch, "XADD ? MAXLEN 0 0-1 a a", &name);
        }
        /* Redis 7.0 lets XSETID go back below a deleted ID, but not if it is given both. */
        commands_add(&w->batch, is_7 ? "XSETID ? ? ENTRIESADDED ? MAXDELETEDID ?" : "XSETID ? ?",
                     WORDS(name, words[0], number_word(added, text),
                           words[id_compare(&deleted, &last) > 0 ? 0 : 2]));
    } else if (part == PART_GROUP) {
        kvs_buf_clear(&w->group);
        kvs_buf_append(&w->group, words[0].ptr, words[0].len);
        commands_add(&w->batch, is_7 ? "XGROUP CREATE ? ? ? ENTRIESREAD ?" : "XGROUP CREATE ? ? ?",
                     WORDS(name, words[0], words[1], words[2]));
    } else if (part == PART_CONSUMER) {
        commands_add(&w->batch, "XGROUP CREATECONSUMER ? ? ?", WORDS(name, group, words[0]));
    } else {
        commands_add(&w->batch, "XCLAIM ? ? ? 0 ? TIME ? RETRYCOUNT ? FORCE JUSTID",
                     WORDS(name, group, words[3], words[0], words[1], words[2]));
    }
}

static void delete_key(struct writer *w)
{
    close_command(w);
    commands_add(&w->batch, "DEL ?", &w->key.name);
}

static void on_part(struct sink *s, enum part part, const struct kvs_slice *words, size_t count)
{
    struct writer *w = (struct writer *)s;

    make_room(w, words, count);
    if (part == PART_RESET) {
        delete_key(w);
        w->length = 0;
    } else if (part != PART_MEMBER) {
        put_of_stream(w, part, words);
    } else if (is_long_string(&w->key) || (w->key.kind == KIND_STRING &&
                                           w->key.name.len + words[0].len > KVS_VALUE_SIZE_MAX)) {
        put_piece(w, words[0]);
    } else if (w->key.kind == KIND_STRING) {
        set_string(w, words[0]);
    } else if (w->key.kind == KIND_LIBRARY) {
        side_create(w->side, w->db);
        commands_add(&w->batch, "FUNCTION LOAD REPLACE ?", words);
    } else {
        for (size_t i = 0; i < count; i++) {
            word_add(&w->members, words[i]);
        }
        w->word_count += count;
        w->length++;
        if (w->key.kind == KIND_STREAM) {
            close_command(w);
        }
    }
}

static void on_lose(struct sink *s, enum loss loss)
{
    (void)loss;
    delete_key((struct writer *)s);
    writer_flush(s); /* the key may come again with another type, which `undo` would not fit */
}

static int on_end(struct sink *s)
{
    struct writer *w = (struct writer *)s;
    char text[ID_SIZE];

    close_command(w);
    if (w->key.expires_ms != 0 && w->key.kind != KIND_NONE) {
        commands_add(&w->batch, "PEXPIREAT ? ?",
                     WORDS(w->key.name, number_word(w->key.expires_ms, text)));
    }
    return 1;
}

struct sink *writer_new(struct move *m)
{
    struct writer *w = kvs_arena_calloc(&m->ctl->arena, sizeof *w);

    *w =
        (struct writer){.sink = {on_begin, on_part, on_lose, on_end}, .move = m, .side = m->target};
    buf_begin(&w->batch.bytes);
    buf_begin(&w->undo.bytes);
    buf_begin(&w->members);
    buf_begin(&w->group);
    return &w->sink;
}

void writer_free(struct sink *s)
{
    struct writer *w = (struct writer *)s;

    kvs_buf_fini(&w->batch.bytes);
    kvs_buf_fini(&w->undo.bytes);
    kvs_buf_fini(&w->members);
    kvs_buf_fini(&w->group);
}
