/* SPDX-License-Identifier: MIT
 *
 * Divides commands among the partitions of a database of kvs; see side.h. It knows only the
 * commands that kvsctl sends: all keys of one have the same slot. */
#include "redis/side.h"
#include "redis_frame.h"

struct share {
    size_t count; /* of its commands */
    struct kvs_buf commands, replies;
    struct kvs_slice rest;
};

uint32_t side_slot_ranges(struct side *s, uint32_t db)
{
    const struct database *d =
        db == DB_PROBE && s->database_count > 0 ? &s->databases[0] : side_database(s, db);

    return d == NULL ? 0 : d->slot_ranges;
}

uint32_t side_partition_count(struct side *s, uint32_t db)
{
    return side_slot_ranges(s, db) == 0 ? 1 : side_slot_ranges(s, db);
}

struct place side_place(struct side *s, uint32_t db, struct kvs_slice name)
{
    return (struct place){db,
                          redis_slot_partition(redis_key_slot(name), side_partition_count(s, db))};
}

static uint32_t partition_of(struct side *s, uint32_t db, struct reply command)
{
    static const char *const KEYLESS[] = {"FUNCTION", "INFO", NULL};
    static const char *const WITH_SUBCOMMAND[] = {"XGROUP", "XINFO", NULL};
    struct kvs_slice name = reply_at(command, 0).text;
    size_t at = kvs_word_index(name, WITH_SUBCOMMAND) >= 0 ? 2 : 1;

    if (kvs_slice_eq_str(name, "SCAN")) {
        return (uint32_t)(number_of(reply_at(command, 1).text) % (1u << CURSOR_PARTITION_BITS)) %
               side_partition_count(s, db);
    }
    return command.number <= (int64_t)at || kvs_word_index(name, KEYLESS) >= 0
               ? 0
               : side_place(s, db, reply_at(command, at).text).partition;
}

/* Moves the first reply or command to a buffer. */
static void first_move(struct kvs_slice *from, struct kvs_buf *to)
{
    struct kvs_slice before = *from;

    (void)reply_next(from);
    kvs_buf_append(to, before.ptr, before.len - from->len);
}

static int sizes_add(struct side *s, uint32_t db, struct kvs_slice command, unit_fn *unit,
                     struct kvs_buf *to)
{
    size_t len = to->len;
    int64_t sum = 0;

    for (uint32_t i = 0; i < side_partition_count(s, db); i++) {
        int is_known = unit(s, (struct place){db, i}, RUN_READ, command, to);
        struct kvs_slice output = kvs_buf_slice(to);
        struct reply r;

        output = kvs_slice(output.ptr + len, output.len - len);
        r = reply_next(&output);
        if (!is_known || r.type != ':') {
            return is_known;
        }
        sum += r.number;
        to->len = len;
    }
    kvs_buf_printf(to, ":%" PRId64 "\r\n", sum);
    return 1;
}

/* Returns like side_call. *ret_failed is the share whose output stands for all, or NULL. */
static int shares_run(struct side *s, uint32_t db, enum run run, struct share *all, uint32_t count,
                      unit_fn *unit, struct share **ret_failed)
{
    *ret_failed = NULL;
    for (uint32_t i = 0; i < count; i++) {
        struct framing f = {.missing = all[i].count};

        if (all[i].count == 0) {
            continue;
        }
        if (!unit(s, (struct place){db, i}, run, kvs_buf_slice(&all[i].commands),
                  &all[i].replies)) {
            return 0;
        }
        all[i].rest = kvs_buf_slice(&all[i].replies);
        if (framing_advance(&f, all[i].rest) != 1) {
            *ret_failed = &all[i];
            break;
        }
    }
    return 1;
}

int side_divide(struct side *s, uint32_t db, enum run run, struct kvs_slice commands, unit_fn *unit,
                struct kvs_buf *to)
{
    uint32_t count = side_partition_count(s, db);
    struct share all[REDIS_PARTITIONS_MAX] = {0}, *failed;
    struct kvs_slice rest = commands;
    struct kvs_buf order; /* the partition of each command */
    int is_known;

    if (count <= 1) {
        return unit(s, (struct place){db, 0}, run, commands, to);
    }
    if (kvs_slice_eq_str(reply_at(reply_next(&rest), 0).text, "DBSIZE")) {
        return sizes_add(s, db, commands, unit, to);
    }
    buf_begin(&order);
    for (uint32_t i = 0; i < count; i++) {
        buf_begin(&all[i].commands);
        buf_begin(&all[i].replies);
    }
    for (rest = commands; commands.len > 0;) {
        uint32_t i = partition_of(s, db, reply_next(&rest));

        first_move(&commands, &all[i].commands);
        all[i].count++;
        kvs_buf_u8(&order, (uint8_t)i);
    }
    is_known = shares_run(s, db, run, all, count, unit, &failed);
    if (failed != NULL) {
        kvs_buf_append(to, failed->rest.ptr, failed->rest.len);
    }
    for (size_t n = 0; is_known && failed == NULL && n < order.len; n++) {
        first_move(&all[(uint8_t)order.ptr[n]].rest, to);
    }
    for (uint32_t i = 0; i < count; i++) {
        kvs_buf_fini(&all[i].commands);
        kvs_buf_fini(&all[i].replies);
    }
    kvs_buf_fini(&order);
    return is_known;
}
