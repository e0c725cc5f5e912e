/* SPDX-License-Identifier: MIT
 *
 * Reads the fields of a hash with their deadlines; see read.c.
 *
 * The deadlines take a second step, and by then a field may be gone. Only DUMP returns both at
 * once. It is the second choice, because servers may refuse it, or use a newer format. */
#include "rdb/payload.h"
#include "redis/read_private.h"

/* Adds a command with the names of these fields, for HPEXPIRETIME after their number. */
static void fields_ask(struct reader *r, const char *name, int is_counted, const struct key *key,
                       struct reply pairs)
{
    size_t count = (size_t)pairs.number / 2;
    char text[ID_SIZE];

    commands_begin(&r->commands, (is_counted ? 4 : 2) + count);
    word_add(&r->commands.bytes, kvs_slice_str(name));
    word_add(&r->commands.bytes, key->name);
    if (is_counted) {
        word_add(&r->commands.bytes, kvs_slice_str("FIELDS"));
        word_add(&r->commands.bytes, number_word(count, text));
    }
    for (; pairs.text.len > 0; (void)reply_next(&pairs.text)) {
        word_add(&r->commands.bytes, reply_next(&pairs.text).text);
    }
}

static int has_any_deadline(struct kvs_slice times)
{
    while (times.len > 0) {
        if (reply_next(&times).number >= 0) {
            return 1;
        }
    }
    return 0;
}

/* Returns the deadlines of these fields; or nothing, if the source has none. If the fields
 * are still the whole hash, *ret_values gets the values that they have at the same moment. */
static struct kvs_slice deadlines_ask(struct reader *r, const struct key *key, struct reply pairs,
                                      struct kvs_slice *ret_values)
{
    struct kvs_slice replies;
    struct reply times, values;

    commands_clear(&r->commands);
    fields_ask(r, "HPEXPIRETIME", 1, key, pairs);
    if (r->is_one_reply) {
        fields_ask(r, "HMGET", 0, key, pairs);
        commands_add(&r->commands, "HLEN ?", &key->name);
    }
    replies = side_run(r->side, key->db, r->is_one_reply ? RUN_AT_ONCE : RUN_READ, &r->commands);
    times = reply_next(&replies);
    values = reply_next(&replies);
    r->side->has_field_deadlines = !reply_says(times, "unknown command");
    if (!r->side->has_field_deadlines || !is_value(r, times, key)) {
        return kvs_slice("", 0);
    }
    if (values.type == '*' && reply_next(&replies).number == values.number) {
        *ret_values = values.text;
    } else if (r->is_one_reply) {
        r->is_torn |= has_any_deadline(times.text);
    }
    return times.text;
}

uint64_t hash_take(struct reader *r, const struct key *key, struct reply pairs)
{
    int asks = key->may_have_deadlines && r->side->has_field_deadlines && pairs.number > 0;
    struct kvs_slice rest = asks ? reply_keep(&r->page, pairs).text : pairs.text, times = {"", 0};
    struct kvs_slice values = times;
    uint64_t count = 0;
    char text[ID_SIZE];

    if (asks) {
        times =
            deadlines_ask(r, key, (struct reply){.number = pairs.number, .text = rest}, &values);
    }
    for (; rest.len > 0; count++) {
        struct kvs_slice field = reply_next(&rest).text, value = reply_next(&rest).text;
        int64_t ms = times.len > 0 ? reply_next(&times).number : -1;

        value = values.len > 0 ? reply_next(&values).text : value;
        if (ms == -1) {
            r->sink->part(r->sink, PART_MEMBER, WORDS(field, value), 2);
        } else if (ms >= 0) {
            r->sink->part(r->sink, PART_MEMBER,
                          WORDS(field, value, number_word(deadline_of(r, ms), text)), 3);
        }
        r->is_torn |= ms < -1 && (r->is_one_reply || key->size <= PAGE_COUNT_FIRST);
    }
    return count;
}

struct dumped {
    struct sink sink; /* must be first */
    struct reader *reader;
    int is_hash;
};

static void on_begin(struct sink *s, const struct key *key)
{
    ((struct dumped *)s)->is_hash = key->kind == KIND_HASH;
}

static void on_part(struct sink *s, enum part part, const struct kvs_slice *words, size_t count)
{
    const struct dumped *d = (const struct dumped *)s;
    struct reader *r = d->reader;
    char text[ID_SIZE];

    if (d->is_hash && count == 3) {
        uint64_t ms = deadline_of(r, (int64_t)number_of(words[2]));

        r->sink->part(r->sink, part, WORDS(words[0], words[1], number_word(ms, text)), count);
    } else if (d->is_hash) {
        r->sink->part(r->sink, part, words, count);
    }
}

static void on_lose(struct sink *s, enum loss loss)
{
    (void)loss;
    ((struct dumped *)s)->is_hash = 0;
}

static int on_end(struct sink *s)
{
    (void)s;
    return 1;
}

int hash_take_dumped(struct reader *r, struct kvs_slice payload)
{
    const struct rdb_user user = {.host = &ctl_heap, .tag = &ctl_memory};
    struct dumped d = {.sink = {on_begin, on_part, on_lose, on_end}, .reader = r};

    return payload_read(&user, payload, 0, &d.sink) == PAYLOAD_READ && d.is_hash;
}
