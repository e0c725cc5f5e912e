/* SPDX-License-Identifier: MIT
 *
 * Writes keys to a side, in batches of commands; see move.h.
 *
 * A batch takes effect in one step in each partition, and has only whole keys. A key that is too
 * large for that is built aside, under a name with ASIDE_SUFFIX, and then renamed. It has a
 * deadline until then, so that a copy which is killed leaves nothing behind. If all fields of a
 * hash may expire meanwhile, a further one keeps it alive.
 *
 * Commands whose outcome is unknown are sent again, behind a fence (watch.c). Each key begins with
 * SET or DEL, so only its later pieces need care: a list is first cut back to its earlier length,
 * and a stream refuses the entries that it already has. */
#include "rdb/payload.h"
#include "redis/move.h"

#define BATCH_BYTES   (1u << 20)
#define BATCH_MEMBERS 2000u
#define BATCH_SHARES  8u  /* with several partitions, a batch has up to so many times the members */
#define PAYLOAD_BYTES 32u /* of RESTORE, besides the text of a document */
#define TRIES_MAX     5
#define ASIDE_SECONDS "600"

/* Where the commands of a key end in the batch. */
struct key_end {
    size_t len, count;
};

struct writer {
    struct sink sink; /* must be first */
    struct move *move;
    struct side *side;
    size_t prepared; /* number of routes */
    uint32_t db;     /* of the batch */
    struct commands batch;
    struct kvs_buf ends; /* of struct key_end */
    size_t batch_members;
    struct commands part; /* one key of the batch, or a piece under the name `aside` */
    /* As names of members, with their database in front: the streams that lack a pending entry.
     * That is a loss only if it is their last copy: they may have changed while they were read. */
    json_t *unclaimed;
    struct kvs_buf unclaimed_name;
    enum { RESTORE_UNTRIED, RESTORE_WORKS, RESTORE_FAILS } restore; /* of documents, in kvs */
    /* The current key. */
    struct key key;
    struct commands draft; /* what was not sent yet, under its own name */
    size_t draft_members;
    struct kvs_buf aside;   /* empty unless the target may have a key of this name */
    int has_keeper;         /* that key has a field of the same name */
    struct kvs_buf members; /* words for its next command */
    size_t word_count;
    struct commands deadlines; /* of those words, if they are fields */
    uint64_t length;           /* members so far, or bytes of a string in pieces */
    struct kvs_buf group;
};

/* ---- pending entries that are lost ----------------------------------------------------------- */

static void set_unclaimed(struct writer *w, const struct key *key, int is_unclaimed)
{
    struct kvs_buf *b = &w->unclaimed_name;

    if (!is_unclaimed && json_object_size(w->unclaimed) == 0) {
        return;
    }
    kvs_buf_clear(b);
    kvs_buf_append(b, &key->db, sizeof key->db);
    kvs_buf_append(b, key->name.ptr, key->name.len);
    (void)(is_unclaimed ? json_object_setn_new_nocheck(w->unclaimed, b->ptr, b->len, json_null())
                        : json_object_deln(w->unclaimed, b->ptr, b->len));
}

static void tell_unclaimed(struct writer *w)
{
    struct move *m = w->move;

    for (void *at = json_object_iter(w->unclaimed); at != NULL && is_fine(&m->trouble);
         at = json_object_iter_next(w->unclaimed, at)) {
        struct key key = {.name = kvs_slice(json_object_iter_key(at) + sizeof key.db,
                                            json_object_iter_key_len(at) - sizeof key.db)};

        memcpy(&key.db, json_object_iter_key(at), sizeof key.db);
        if (m->follower != NULL) {
            move_note(m, &key,
                      "has a pending entry that was deleted from the stream. Unless it is "
                      "acknowledged before the switch, the copy will not have it");
        } else {
            move_risk(m, &key, LOSS_GROUPS,
                      "has a pending entry that was deleted from the stream, and is no longer "
                      "pending in the copy");
        }
    }
    if (m->follower == NULL) {
        (void)json_object_clear(w->unclaimed);
    }
}

/* ---- batches --------------------------------------------------------------------------------- */

static size_t key_index(struct reply command)
{
    return kvs_slice_eq_str(reply_at(command, 0).text, "XGROUP") ? 2 : 1;
}

static struct key key_of(const struct writer *w, struct reply command)
{
    if (kvs_slice_eq_str(reply_at(command, 0).text, "FUNCTION")) {
        return (struct key){.kind = KIND_LIBRARY, .name = library_title(reply_at(command, 3).text)};
    }
    return (struct key){.db = w->db,
                        .name = without_aside(reply_at(command, key_index(command)).text)};
}

/* The reply is an error, an empty array or 0. */
static void judge(struct writer *w, struct reply command, struct reply reply, int is_repeated)
{
    struct kvs_slice name = reply_at(command, 0).text;
    struct key key = key_of(w, command);
    int is_group = kvs_slice_eq_str(name, "XGROUP"), is_library = key.kind == KIND_LIBRARY;

    if (kvs_slice_eq_str(name, "HSETRANGE") && reply_says(reply, "offset is out of range")) {
        return; /* the field has expired since its first piece */
    }
    if (reply.type != '-') {
        if (kvs_slice_eq_str(name, "XCLAIM")) {
            set_unclaimed(w, &key, 1);
        } else if (kvs_slice_eq_str(name, "EXISTS")) {
            reply.text = kvs_slice_str("its first part was evicted or deleted");
            side_refused(w->side, reply, "keep", &key);
        }
    } else if ((is_repeated &&
                (reply_says(reply, "equal or smaller") || reply_says(reply, "BUSYGROUP") ||
                 reply_says(reply, "no such key"))) ||
               reply_says(reply, "NOGROUP") ||
               (is_group && reply_says(reply, "requires the key"))) {
        return;
    } else if (kvs_slice_eq_str(name, "JSON.SET")) {
        move_risk(w->move, &key, LAPSE_JSON,
                  textf(w->move->ctl, "stays a string, because JSON.SET has refused it: %s",
                        key_text(w->move->ctl, reply.text)));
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

/* Returns the error if the commands were undone as a whole. */
static struct reply send_commands(struct writer *w, const struct commands *c)
{
    struct kvs_slice replies, commands = kvs_buf_slice(&c->bytes);
    int tries = 1;

    w->move->has_written |= c->count > 0 && is_fine(&w->move->trouble);
    replies = side_run(w->side, w->db, RUN_WRITE, c);
    for (; replies.ptr == NULL && tries < TRIES_MAX; tries++) {
        pause_ms(200);
        replies = side_run(w->side, w->db, RUN_WRITE, c);
    }
    if (replies.ptr == NULL) {
        side_unconfirmed(w->side);
    } else if (is_undone(replies, c->count)) {
        return reply_next(&replies);
    }
    while (replies.len > 0 && is_fine(&w->move->trouble)) {
        struct reply reply = reply_next(&replies), command = reply_next(&commands);

        if (reply.type != '+' && reply.number == 0) {
            judge(w, command, reply, tries > 1);
        }
    }
    return (struct reply){.type = 0};
}

static void send_part(struct writer *w)
{
    struct reply error = send_commands(w, &w->part);
    struct kvs_slice commands = kvs_buf_slice(&w->part.bytes);

    if (error.type != 0) {
        struct key key = key_of(w, reply_next(&commands));

        side_refused(w->side, error, "write", &key);
    }
    commands_clear(&w->part);
}

static void clear_batch(struct writer *w)
{
    commands_clear(&w->batch);
    kvs_buf_clear(&w->ends);
    w->batch_members = 0;
}

/* If the batch is undone, each key is sent alone, to find the one that causes it. */
static void send_batch(struct writer *w)
{
    const struct key_end *ends = (const void *)w->ends.ptr;
    size_t count = send_commands(w, &w->batch).type == 0 ? 0 : w->ends.len / sizeof *ends;
    struct key_end at = {0, 0};

    for (size_t i = 0; i < count && is_fine(&w->move->trouble); at = ends[i++]) {
        kvs_buf_append(&w->part.bytes, w->batch.bytes.ptr + at.len, ends[i].len - at.len);
        w->part.count = ends[i].count - at.count;
        send_part(w);
    }
    clear_batch(w);
}

void writer_flush(struct sink *s)
{
    send_batch((struct writer *)s);
    tell_unclaimed((struct writer *)s);
}

/* ---- drafts ---------------------------------------------------------------------------------- */

static void close_command(struct writer *w)
{
    static const char *const NAMES[] = {[KIND_LIST] = "RPUSH",
                                        [KIND_SET] = "SADD",
                                        [KIND_HASH] = "HSET",
                                        [KIND_ZSET] = "ZADD",
                                        [KIND_STREAM] = "XADD"};

    if (w->word_count > 0) {
        commands_begin(&w->draft, 2 + w->word_count);
        word_add(&w->draft.bytes, kvs_slice_str(NAMES[w->key.kind]));
        word_add(&w->draft.bytes, w->key.name);
        kvs_buf_append(&w->draft.bytes, w->members.ptr, w->members.len);
        kvs_buf_append(&w->draft.bytes, w->deadlines.bytes.ptr, w->deadlines.bytes.len);
        w->draft.count += w->deadlines.count;
    }
    kvs_buf_clear(&w->members);
    commands_clear(&w->deadlines);
    w->word_count = 0;
}

static void clear_draft(struct writer *w)
{
    commands_clear(&w->draft);
    commands_clear(&w->deadlines);
    kvs_buf_clear(&w->members);
    w->word_count = w->draft_members = 0;
}

static void add_to_batch(struct writer *w)
{
    uint64_t shares = least(side_partition_count(w->side, w->db), BATCH_SHARES);

    if (w->batch.bytes.len + w->draft.bytes.len > BATCH_BYTES ||
        w->batch_members + w->draft_members > BATCH_MEMBERS * shares) {
        send_batch(w);
    }
    kvs_buf_append(&w->batch.bytes, w->draft.bytes.ptr, w->draft.bytes.len);
    w->batch.count += w->draft.count;
    w->batch_members += 1 + w->draft_members;
    kvs_buf_append(&w->ends, &(struct key_end){w->batch.bytes.len, w->batch.count},
                   sizeof(struct key_end));
    clear_draft(w);
}

static void send_aside(struct writer *w)
{
    if (w->aside.len == 0) {
        aside_name(&w->aside, w->key.name, w->side->kind->slot_ranges(w->side, w->db) > 0);
        w->has_keeper = w->deadlines.count > 0 && w->deadlines.count == w->word_count / 2;
        if (w->has_keeper) {
            commands_add(&w->draft, "HSET ? ? 1", WORDS(w->key.name, kvs_buf_slice(&w->aside)));
        }
    }
    close_command(w);
    commands_add(&w->draft, "EXPIRE ? " ASIDE_SECONDS, &w->key.name);
    for (struct kvs_slice rest = kvs_buf_slice(&w->draft.bytes); rest.len > 0;) {
        struct reply command = reply_next(&rest);

        commands_begin(&w->part, (size_t)command.number);
        for (size_t before = key_index(command); before > 0; before--) {
            word_add(&w->part.bytes, reply_next(&command.text).text);
        }
        (void)reply_next(&command.text);
        word_add(&w->part.bytes, kvs_buf_slice(&w->aside));
        kvs_buf_append(&w->part.bytes, command.text.ptr, command.text.len);
    }
    send_part(w);
    clear_draft(w);
}

/* Sends the draft if these words would make it too large. */
static void make_room(struct writer *w, const struct kvs_slice *words, size_t count)
{
    size_t bytes = w->draft.bytes.len + w->members.len + w->deadlines.bytes.len;
    char text[ID_SIZE];

    for (size_t i = 0; i < count; i++) {
        bytes += words[i].len;
    }
    if (w->draft_members >= (bytes > BATCH_BYTES ? 1 : BATCH_MEMBERS)) {
        send_aside(w);
        commands_add(&w->draft, "EXISTS ?", &w->key.name);
        if (w->key.kind == KIND_LIST) {
            commands_add(&w->draft, "LTRIM ? 0 ?",
                         WORDS(w->key.name, number_word(w->length - 1, text)));
        }
    }
    w->draft_members++;
}

/* The key keeps its earlier value. After a failure, the next call deletes what was built aside. */
static void drop_key(struct writer *w)
{
    clear_draft(w);
    w->length = 0;
    if (w->aside.len > 0) {
        commands_add(&w->part, w->side->kind->delete_form, WORDS(kvs_buf_slice(&w->aside)));
        send_part(w);
    }
    if (is_fine(&w->move->trouble)) {
        kvs_buf_clear(&w->aside);
    }
}

void writer_forget(struct sink *s)
{
    clear_batch((struct writer *)s);
    drop_key((struct writer *)s);
}

static void use_database(struct writer *w, uint32_t db)
{
    if (db != w->db && is_fine(&w->move->trouble)) {
        send_batch(w);
        w->db = db;
    }
}

/* ---- databases ------------------------------------------------------------------------------- */

/* Returns 0 if the target cannot do that with one command. */
static int flush_database(struct writer *w, uint32_t db)
{
    struct side *s = w->side;
    struct kvs_slice replies;
    struct reply r;

    if (s->kind->flush_form == NULL) {
        return 0;
    }
    commands_clear(&s->one);
    commands_add(&s->one, s->kind->flush_form, NULL);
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

static void delete_keys(void *writer, uint32_t db, const struct kvs_slice *names, size_t count)
{
    struct writer *w = writer;

    use_database(w, db);
    for (size_t i = 0; i < count; i++) {
        commands_add(&w->draft, "DEL ?", &names[i]);
        add_to_batch(w);
    }
    send_batch(w);
}

static void prepare_database(struct writer *w, const struct route *route)
{
    struct move *m = w->move;

    w->side->kind->begin_writing(w->side, route->to);
    if (route->deleted_count > 0 && (m->pattern != NULL || !flush_database(w, route->to))) {
        m->lists_asides = 1;
        read_names(m, w->side, route->to, delete_keys, w);
        m->lists_asides = 0;
    }
}

void writer_prepare(struct sink *s)
{
    struct writer *w = (struct writer *)s;
    struct move *m = w->move;

    while (w->prepared < m->route_count && is_fine(&m->trouble)) {
        const struct route *route = &m->routes[w->prepared];

        if (!route->is_planned) {
            plan_add(m, route);
        }
        if (route->to < w->side->database_limit) {
            prepare_database(w, route);
        }
        w->prepared += is_fine(&m->trouble) != 0;
    }
}

/* ---- keys ------------------------------------------------------------------------------------ */

static void on_begin(struct sink *s, const struct key *key)
{
    struct writer *w = (struct writer *)s;

    writer_prepare(s);
    use_database(w, key->db);
    set_unclaimed(w, key, 0);
    w->key = *key;
    w->length = 0;
    if (key->kind != KIND_STRING && key->kind != KIND_LIBRARY) {
        commands_add(&w->draft, w->side->kind->delete_form, &key->name);
    }
}

static void set_string(struct writer *w, struct kvs_slice value)
{
    char text[ID_SIZE];
    int has_deadline = w->key.expires_ms != 0 && w->side->is_version_7;

    commands_add(
        &w->draft, has_deadline ? "SET ? ? PXAT ?" : "SET ? ?",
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
            commands_add(&w->draft, "SET ? ?", WORDS(w->key.name, piece));
        } else {
            commands_add(&w->draft, "SETRANGE ? ? ?",
                         WORDS(w->key.name, number_word(w->length, text), piece));
        }
        w->length += piece.len;
        bytes = kvs_slice(bytes.ptr + piece.len, bytes.len - piece.len);
    }
}

static void restore_add(struct commands *to, const char *form, struct kvs_slice name,
                        struct kvs_slice text)
{
    struct sink *s = payload_writer_new(&(struct rdb_user){.host = &ctl_heap, .tag = &ctl_memory});
    struct kvs_buf payload;

    s->begin(s, &(struct key){.kind = KIND_DOCUMENT});
    s->part(s, PART_MEMBER, &text, 1);
    (void)s->end(s); /* it has its member */
    payload = payload_writer_end(s);
    commands_add(to, form, WORDS(name, kvs_buf_slice(&payload)));
    kvs_buf_fini(&payload);
}

/* Only RESTORE gives a document its content type, with or without the plugin. A limited token
 * may refuse it. The key of the attempt has expired, so nothing is written. */
static int may_restore(struct writer *w, struct kvs_slice text)
{
    struct kvs_slice name = kvs_slice_str(ASIDE_SUFFIX);
    struct side *s = w->side;

    if (w->restore == RESTORE_UNTRIED && is_fine(s->trouble)) {
        commands_clear(&s->one);
        kvs_buf_clear(&s->output);
        restore_add(&s->one, "RESTORE ? 1 ? ABSTTL", name, kvs_slice_str("null"));
        if (side_call(s, side_place(s, w->db, name), RUN_REPEATABLE, kvs_buf_slice(&s->one.bytes),
                      &s->output) &&
            is_fine(s->trouble)) {
            w->restore = has_prefix(kvs_buf_slice(&s->output), "+") ? RESTORE_WORKS : RESTORE_FAILS;
        }
    }
    return w->restore == RESTORE_WORKS &&
           w->key.name.len + text.len + PAYLOAD_BYTES <= KVS_VALUE_SIZE_MAX;
}

static void put_document(struct writer *w, struct kvs_slice text)
{
    if (w->side->kind == &KVS_SIDE) {
        restore_add(&w->draft, "RESTORE ? 0 ? REPLACE", w->key.name, text);
        return;
    }
    commands_add(&w->draft, "JSON.SET ? . ?", WORDS(w->key.name, text));
    commands_add(&w->draft, "SET ? ? NX", WORDS(w->key.name, text)); /* if the module refuses it */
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
            commands_add(&w->draft, "XADD ? MAXLEN 0 0-1 a a", &name);
        }
        /* Redis 7.0 lets XSETID go back below a deleted ID, but not if it is given both. */
        commands_add(&w->draft, is_7 ? "XSETID ? ? ENTRIESADDED ? MAXDELETEDID ?" : "XSETID ? ?",
                     WORDS(name, words[0], number_word(added, text),
                           words[id_compare(&deleted, &last) > 0 ? 0 : 2]));
    } else if (part == PART_GROUP) {
        kvs_buf_clear(&w->group);
        kvs_buf_append(&w->group, words[0].ptr, words[0].len);
        commands_add(&w->draft, is_7 ? "XGROUP CREATE ? ? ? ENTRIESREAD ?" : "XGROUP CREATE ? ? ?",
                     WORDS(name, words[0], words[1], words[2]));
    } else if (part == PART_CONSUMER) {
        commands_add(&w->draft, "XGROUP CREATECONSUMER ? ? ?", WORDS(name, group, words[0]));
    } else {
        commands_add(&w->draft, "XCLAIM ? ? ? 0 ? TIME ? RETRYCOUNT ? FORCE JUSTID",
                     WORDS(name, group, words[3], words[0], words[1], words[2]));
    }
}

static void put_member(struct writer *w, const struct kvs_slice *words, size_t count)
{
    if (has_field_deadline(&w->key, count)) {
        commands_add(&w->deadlines, "HPEXPIREAT ? ? FIELDS 1 ?",
                     WORDS(w->key.name, words[2], words[0]));
        count = 2;
    }
    for (size_t i = 0; i < count; i++) {
        word_add(&w->members, words[i]);
    }
    w->word_count += count;
    w->length++;
    if (w->key.kind == KIND_STREAM) {
        close_command(w);
    }
}

/* A request to kvs cannot hold such a value whole. */
static void put_long_field(struct writer *w, const struct kvs_slice *words, size_t count)
{
    struct kvs_slice value = words[1];
    struct kvs_slice first[] = {words[0], kvs_slice(value.ptr, PIECE_BYTES), words[count - 1]};
    char text[ID_SIZE];

    make_room(w, first, 2);
    put_member(w, first, count < KVS_ARRAY_COUNT(first) ? count : KVS_ARRAY_COUNT(first));
    for (size_t at = PIECE_BYTES; at < value.len; at += PIECE_BYTES) {
        struct kvs_slice piece = kvs_slice(value.ptr + at, least(value.len - at, PIECE_BYTES));

        make_room(w, &piece, 1);
        commands_add(&w->draft, "HSETRANGE ? ? ? ?",
                     WORDS(w->key.name, words[0], number_word(at, text), piece));
    }
}

static void on_part(struct sink *s, enum part part, const struct kvs_slice *words, size_t count)
{
    struct writer *w = (struct writer *)s;

    if (part == PART_RESET) {
        drop_key(w);
        commands_add(&w->draft, w->side->kind->delete_form, &w->key.name);
        return;
    }
    if (w->key.kind == KIND_DOCUMENT && w->side->kind == &KVS_SIDE && !may_restore(w, words[0])) {
        w->key.kind = KIND_STRING;
    }
    if (is_long_string(&w->key) ||
        (w->key.kind == KIND_STRING && w->key.name.len + words[0].len > KVS_VALUE_SIZE_MAX)) {
        put_piece(w, words[0]);
        return;
    }
    if (w->key.kind == KIND_HASH && is_long_field(w->side, words[1])) {
        put_long_field(w, words, count);
        return;
    }
    make_room(w, words, count);
    if (part != PART_MEMBER) {
        put_of_stream(w, part, words);
    } else if (w->key.kind == KIND_STRING) {
        set_string(w, words[0]);
    } else if (w->key.kind == KIND_DOCUMENT) {
        put_document(w, words[0]);
    } else if (w->key.kind == KIND_LIBRARY) {
        w->side->kind->create(w->side, w->db);
        commands_add(&w->draft, "FUNCTION LOAD REPLACE ?", words);
    } else {
        put_member(w, words, count);
    }
}

static void on_lose(struct sink *s, enum loss loss)
{
    struct writer *w = (struct writer *)s;

    drop_key(w);
    set_unclaimed(w, &w->key, 0);
    if (loss != LOSS_COUNT) {
        commands_add(&w->draft, w->side->kind->delete_form, &w->key.name);
    }
    w->key.kind = KIND_NONE;
}

static int on_end(struct sink *s)
{
    struct writer *w = (struct writer *)s;
    char text[ID_SIZE];

    if (w->draft_members == 0 &&
        w->move->follower == NULL) { /* --merge keeps what the target has */
        clear_draft(w);
        return 1;
    }
    close_command(w);
    if (w->aside.len > 0) {
        send_aside(w);
        send_batch(w); /* if a batch is undone in one partition, all of its keys are sent again */
        commands_add(&w->draft, "RENAME ? ?", WORDS(kvs_buf_slice(&w->aside), w->key.name));
        commands_add(&w->draft, "PERSIST ?", &w->key.name);
        if (w->has_keeper) {
            commands_add(&w->draft, "HDEL ? ?", WORDS(w->key.name, kvs_buf_slice(&w->aside)));
        }
    }
    if (w->key.expires_ms != 0 && w->key.kind != KIND_NONE) {
        commands_add(&w->draft, "PEXPIREAT ? ?",
                     WORDS(w->key.name, number_word(w->key.expires_ms, text)));
    }
    add_to_batch(w);
    if (w->aside.len > 0) {
        send_batch(w);
        w->aside.len = is_fine(&w->move->trouble) ? 0 : w->aside.len;
    }
    return 1;
}

static void each_buffer(struct writer *w, void (*apply)(struct kvs_buf *b))
{
    struct kvs_buf *const all[] = {&w->batch.bytes, &w->ends,           &w->part.bytes,
                                   &w->draft.bytes, &w->aside,          &w->members,
                                   &w->group,       &w->unclaimed_name, &w->deadlines.bytes};

    for (size_t i = 0; i < KVS_ARRAY_COUNT(all); i++) {
        apply(all[i]);
    }
}

struct sink *writer_new(struct move *m)
{
    struct writer *w = kvs_arena_calloc(&m->ctl->arena, sizeof *w);

    *w = (struct writer){.sink = {on_begin, on_part, on_lose, on_end},
                         .move = m,
                         .side = m->target,
                         .unclaimed = json_object()};
    each_buffer(w, buf_begin);
    return &w->sink;
}

void writer_free(struct sink *s)
{
    each_buffer((struct writer *)s, kvs_buf_fini);
    json_decref(((struct writer *)s)->unclaimed);
}
