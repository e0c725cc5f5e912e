/* SPDX-License-Identifier: MIT
 *
 * Reads streams and their consumer groups from a side; see read_private.h. */
#include "redis/read_private.h"

static struct kvs_slice successor(struct kvs_slice text, char next[ID_SIZE])
{
    struct id id = id_of(text);

    id.ms += ++id.seq == 0;
    return id_text(id, next);
}

void stream_take_entry(struct reader *r, struct reply entry, char next[ID_SIZE])
{
    struct kvs_slice word = reply_at(entry, 0).text, rest = reply_at(entry, 1).text;

    r->last_read = id_of(word);
    (void)successor(word, next);
    kvs_buf_clear(&r->words);
    kvs_buf_append(&r->words, &word, sizeof word);
    while (rest.len > 0) {
        word = reply_next(&rest).text;
        kvs_buf_append(&r->words, &word, sizeof word);
    }
    r->sink->part(r->sink, PART_MEMBER, (const void *)r->words.ptr, r->words.len / sizeof word);
}

static void pass_on(struct reader *r, enum part part, const struct kvs_slice *words, size_t count)
{
    /* The time of a delivery is not read exactly. */
    r->state_digest = part == PART_PENDING
                          ? digest_of(r->state_digest, WORDS(words[0], words[2], words[3]), 3)
                          : digest_of(r->state_digest, words, count);
    if (r->sink != NULL) {
        r->sink->part(r->sink, part, words, count);
    }
}

static void lose_if(struct reader *r, int is_lost, enum loss loss)
{
    if (is_lost && r->sink != NULL) {
        r->sink->lose(r->sink, loss);
    }
}

static void take_last_id(struct reader *r, struct reply info)
{
    struct reply added = reply_field(info, "entries-added"),
                 deleted = reply_field(info, "max-deleted-entry-id");

    pass_on(r, PART_LAST_ID,
            WORDS(reply_field(info, "last-generated-id").text,
                  (added.type != 0 ? added : reply_field(info, "length")).text,
                  deleted.type != 0 ? deleted.text : kvs_slice_str("0-0")),
            3);
    lose_if(r, reply_field(info, "pids-tracked").number > 0, LOSS_PRODUCERS);
}

static void take_group(struct reader *r, struct reply group)
{
    struct reply read = reply_field(group, "entries-read");

    pass_on(r, PART_GROUP,
            WORDS(reply_field(group, "name").text, reply_field(group, "last-delivered-id").text,
                  read.type == ':' ? read.text : kvs_slice_str("-1")),
            3);
}

static void take_consumers(struct reader *r, struct reply consumers)
{
    while (consumers.type == '*' && consumers.text.len > 0) {
        pass_on(r, PART_CONSUMER, WORDS(reply_field(reply_next(&consumers.text), "name").text), 1);
    }
}

/* `is_idle`: the entry has the time since its delivery, rather than the time of it. */
static void take_pending(struct reader *r, struct reply entry, int is_idle)
{
    const struct side *target = r->move->target;
    struct kvs_slice consumer = reply_at(entry, 1).text;
    int64_t ms = reply_at(entry, 2).number;
    int is_released = consumer.len == 0 && ms < (is_idle ? 0 : 1); /* by XNACK */
    char time[ID_SIZE];

    ms = is_idle ? (int64_t)now_ms() - ms : ms - r->side->clock_ms;
    ms += target == NULL ? 0 : target->clock_ms;
    lose_if(r, is_released, LOSS_GROUPS);
    if (!is_released) {
        pass_on(r, PART_PENDING,
                WORDS(reply_at(entry, 0).text, number_word(ms > 0 ? (uint64_t)ms : 0, time),
                      reply_at(entry, 3).text, consumer),
                4);
    }
}

void stream_take_whole(struct reader *r, struct reply full)
{
    char next[ID_SIZE];

    for (struct kvs_slice rest = reply_field(full, "entries").text; rest.len > 0;) {
        stream_take_entry(r, reply_next(&rest), next);
    }
    take_last_id(r, full);
    for (struct kvs_slice groups = reply_field(full, "groups").text; groups.len > 0;) {
        struct reply group = reply_next(&groups);

        take_group(r, group);
        take_consumers(r, reply_field(group, "consumers"));
        for (struct kvs_slice rest = reply_field(group, "pending").text; rest.len > 0;) {
            take_pending(r, reply_next(&rest), 0);
        }
    }
}

/* ---- in small steps -------------------------------------------------------------------------- */

/* In the order of their IDs, so that one which moves to another consumer is still read once. */
static void read_pending(struct reader *r, const struct key *key, struct kvs_slice group)
{
    char from[ID_SIZE] = "-";
    struct reply page;

    do {
        page = side_ask(r->side, key->db, "XPENDING ? ? ? + 1000",
                        WORDS(key->name, group, kvs_slice_str(from)));
        for (struct kvs_slice rest = page.text; is_value(r, page, key) && rest.len > 0;) {
            struct reply entry = reply_next(&rest);

            take_pending(r, entry, 1);
            (void)successor(reply_at(entry, 0).text, from);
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
    int has_pending = reply_field(group, "pending").number > 0;
    struct reply consumers;

    take_group(r, group);
    if (r->move->is_sampling) {
        lose_if(r, has_pending && has_released(r, key, name), LOSS_GROUPS);
        return;
    }
    consumers = side_ask(r->side, key->db, "XINFO CONSUMERS ? ?", WORDS(key->name, name));
    if (is_value(r, consumers, key)) {
        take_consumers(r, consumers);
    }
    if (has_pending) {
        read_pending(r, key, name);
    }
}

void stream_read_state(struct reader *r, const struct key *key)
{
    struct reply info = side_ask(r->side, key->db, "XINFO STREAM ?", &key->name);
    struct id last_id = id_of(reply_field(info, "last-generated-id").text);

    r->is_torn |= id_compare(&r->last_read, &last_id) > 0;
    if (!is_value(r, info, key) || r->is_torn) {
        return;
    }
    take_last_id(r, info);
    if (reply_field(info, "groups").number > 0) {
        struct reply groups =
            reply_keep(&r->page, side_ask(r->side, key->db, "XINFO GROUPS ?", &key->name));

        while (is_value(r, groups, key) && groups.text.len > 0) {
            read_group(r, key, reply_next(&groups.text));
        }
    }
}

uint64_t read_stream_digest(struct move *m, const struct key *key)
{
    struct reader r = {.move = m, .side = m->source};

    buf_begin(&r.page);
    stream_read_state(&r, key);
    kvs_buf_fini(&r.page);
    return r.state_digest;
}
