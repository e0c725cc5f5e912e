/* SPDX-License-Identifier: MIT
 *
 * Executes one command in several partitions, and joins their replies; see shares.h.
 *
 * A command with keys sends each partition its own, and any other goes to all. It stays in the
 * input until it has its reply. If a part fails, the command does. If the table turns out to have
 * other partitions, the command is divided again, without the keys that it has written. */
#include "shares.h"

#define KEY_DONE        UINT16_MAX
#define OUTCOME_UNKNOWN "ERR outcome unknown"

struct fanout {
    struct shares parts;
    const struct command *command;
    size_t len;
    uint32_t argc;
    struct kvs_buf owners; /* a u16 for each word: if it is a key, the index of its part */
    uint64_t sum;          /* of the replies of the keys that are done */
    uint32_t has_written, is_counted;
};

void fanout_weigh(const struct fanout *f, struct weight *w)
{
    shares_weigh(&f->parts, w);
    w->size += sizeof *f + f->owners.cap;
}

void fanout_end(struct conn *c)
{
    struct fanout *f = c->fanout;

    c->fanout = NULL;
    shares_fini(&f->parts, c);
    kvs_buf_fini(&f->owners);
    kvs_free(c->hub->host, &resp_memory, f, sizeof *f);
}

static uint16_t *owners_of(const struct fanout *f)
{
    return (uint16_t *)(void *)f->owners.ptr;
}

/* ---- dividing -------------------------------------------------------------------------------- */

static void words_add(struct share *part, const struct kvs_slice *words, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        reply_bulk(&(struct out){.buf = &part->call->frame, .protocol = 2}, words[i]);
    }
}

/* Starts a command with part->word_count words after its name. Statistics count the first part. */
static void part_begin(const struct fanout *f, struct share *part, const struct kvs_slice *name)
{
    part->flags = flags_of(f->command);
    share_begin(part);
    if (part->index == 0 && !f->is_counted) {
        row_add(&part->rows, 0, f->command, 1 + part->word_count);
    }
    reply_array(&(struct out){.buf = &part->call->frame, .protocol = 2}, 1 + part->word_count);
    words_add(part, name, 1);
}

static void divide_keys(struct conn *c, const struct words *w)
{
    struct fanout *f = c->fanout;
    uint32_t step = (uint32_t)f->command->key_step;
    uint16_t *owners = owners_of(f);

    for (uint32_t i = 1; i < w->count; i += step) {
        if (owners[i] != KEY_DONE) {
            struct share *part = share_of(&f->parts, c, route_key(c, w->argv[i]));

            owners[i] = (uint16_t)part->index;
            part->word_count += step;
        }
    }
    for (uint32_t i = 0; i < f->parts.count; i++) {
        part_begin(f, f->parts.all[i], w->argv);
    }
    for (uint32_t i = 1; i < w->count; i += step) {
        if (owners[i] != KEY_DONE) {
            words_add(f->parts.all[owners[i]], &w->argv[i], step);
        }
    }
}

static void repeat_for_all(struct conn *c, const struct words *w)
{
    struct fanout *f = c->fanout;

    for (uint32_t partition = 0; partition < partition_count(c); partition++) {
        struct share *part = share_add(&f->parts, c, partition);

        part->word_count = w->count - 1;
        part_begin(f, part, w->argv);
        words_add(part, w->argv + 1, part->word_count);
    }
}

/* Returns 0 if out of memory. */
static int parts_send(struct conn *c)
{
    struct fanout *f = c->fanout;
    struct words w;

    if (!words_init(&w, c, c->in.ptr + c->in_at, f->argc)) {
        return 0;
    }
    shares_begin(&f->parts, c);
    (command_is(f->command, ANY_SLOTS) ? divide_keys : repeat_for_all)(c, &w);
    words_fini(&w, c);
    shares_send(&f->parts, c);
    return 1;
}

/* ---- joining --------------------------------------------------------------------------------- */

/* Removes the first line of a reply, and returns it without its kind and its end. */
static struct kvs_slice head_take(struct kvs_slice *reply)
{
    struct kvs_slice line = kvs_list_next(reply, '\n');

    return line.len < 2 ? kvs_slice("", 0) : kvs_slice(line.ptr + 1, line.len - 2);
}

/* The same for an integer, or the number of elements. */
static uint64_t number_take(struct kvs_slice *reply)
{
    uint64_t number;

    return kvs_u64_parse(head_take(reply), &number) == 0 ? number : 0;
}

static uint64_t numbers_take(const struct shares *parts)
{
    uint64_t sum = 0;

    for (uint32_t i = 0; i < parts->count; i++) {
        sum += number_take(&parts->all[i]->rest);
    }
    return sum;
}

static void join_sum(struct conn *c, const struct fanout *f)
{
    reply_count(&c->out, f->sum + numbers_take(&f->parts));
}

static void join_by_key(struct conn *c, const struct fanout *f)
{
    reply_array(&c->out, numbers_take(&f->parts));
    for (uint32_t i = 1; i < f->argc; i++) {
        struct kvs_slice value = reply_take(&f->parts.all[owners_of(f)[i]]->rest);

        c->output.failed |= value.len == 0;
        conn_reply(c, value, NULL);
    }
}

static void join_lists(struct conn *c, const struct fanout *f)
{
    reply_array(&c->out, numbers_take(&f->parts));
    for (uint32_t i = 0; i < f->parts.count; i++) {
        conn_reply(c, f->parts.all[i]->rest, NULL);
    }
}

/* Chooses at random among the replies that are not null. */
static void join_any(struct conn *c, const struct fanout *f)
{
    struct kvs_slice chosen = f->parts.all[0]->rest;
    uint64_t random, count = 0;

    c->hub->host->random(c->hub->host->ctx, &random, sizeof random);
    for (uint32_t i = 0; i < f->parts.count; i++) {
        struct kvs_slice reply = f->parts.all[i]->rest;

        if (reply.len > 1 && reply.ptr[0] == '$' && reply.ptr[1] != '-' &&
            kvs_random_next(&random) % ++count == 0) {
            chosen = reply;
        }
    }
    conn_reply(c, chosen, NULL);
}

static void join_equal(struct conn *c, const struct fanout *f)
{
    conn_reply(c, f->parts.all[0]->rest, NULL);
}

static void (*const JOINS_BY_COMMAND[COMMAND_COUNT])(struct conn *c, const struct fanout *f) = {
    [CMD_mget] = join_by_key, [CMD_mset] = join_equal,    [CMD_del] = join_sum,
    [CMD_unlink] = join_sum,  [CMD_exists] = join_sum,    [CMD_touch] = join_sum,
    [CMD_dbsize] = join_sum,  [CMD_keys] = join_lists,    [CMD_randomkey] = join_any,
    [CMD_wait] = join_equal,  [CMD_waitaof] = join_equal, [CMD_flushdb] = join_equal};

/* ---- the job --------------------------------------------------------------------------------- */

struct verdict {
    struct kvs_slice error; /* of the first part that has one; otherwise ptr is NULL */
    uint32_t is_rejected;   /* that part was not executed, or may not have been */
    uint32_t is_in_doubt, is_outdated;
};

static struct verdict parts_judge(struct fanout *f)
{
    struct verdict v = {.error = {NULL, 0}};

    for (uint32_t i = 0; i < f->parts.count; i++) {
        const struct share *part = f->parts.all[i];
        struct kvs_slice reply = part->rest;

        v.is_in_doubt |= part->call->is_in_doubt;
        v.is_outdated |= part->is_returned;
        if (!part->has_failed && (reply.len == 0 || reply.ptr[0] != '-')) {
            f->has_written |= !part->is_returned && command_is(f->command, FREES);
        } else if (v.error.ptr == NULL) {
            v.error = part->has_failed ? kvs_slice_str(part->replies.ptr) : head_take(&reply);
            v.is_rejected = part->has_failed;
        }
    }
    f->is_counted |= f->parts.all[0]->done_count;
    return v;
}

static void error_reply(struct conn *c, const struct fanout *f, struct verdict v)
{
    size_t len = strlen(OUTCOME_UNKNOWN);
    int says_so = v.error.len >= len && memcmp(v.error.ptr, OUTCOME_UNKNOWN, len) == 0;

    if (v.is_rejected) {
        stats_error(c, f->command, v.error, 0);
    }
    if (command_is(f->command, FREES) && (f->has_written || v.is_in_doubt) && !says_so) {
        reply_error(&c->out,
                    OUTCOME_UNKNOWN ": only some partitions may have done their part: %.*s",
                    (int)v.error.len, v.error.ptr);
    } else {
        reply_line(&c->out, '-', v.error);
    }
}

/* Keys that were written must not be written again. What only reads starts anew. */
static void written_keys_retire(struct fanout *f)
{
    uint16_t *owners = owners_of(f);

    if (!command_is(f->command, ANY_SLOTS | FREES)) {
        return;
    }
    f->sum += numbers_take(&f->parts);
    for (uint32_t i = 1; i < f->argc; i += (uint32_t)f->command->key_step) {
        if (owners[i] != KEY_DONE && !f->parts.all[owners[i]]->is_returned) {
            owners[i] = KEY_DONE;
        }
    }
}

static int on_ended(struct conn *c)
{
    struct fanout *f = c->fanout;
    struct verdict v = parts_judge(f);

    if (v.error.ptr != NULL) {
        error_reply(c, f, v);
    } else if (v.is_outdated) {
        written_keys_retire(f);
        return parts_send(c);
    } else {
        JOINS_BY_COMMAND[f->command->id](c, f);
    }
    if (!v.is_rejected) {
        monitor_show(c, c->database, kvs_slice(c->in.ptr + c->in_at, f->len));
    }
    c->in_at += f->len;
    c->tracking->is_excepted = 0;
    tracking_replied(c, v.is_in_doubt != 0);
    shares_begin(&f->parts, c); /* frees large replies */
    return 0;
}

void fanout_begin(struct conn *c, const struct command *command)
{
    size_t size = c->scanner.count * sizeof(uint16_t);
    struct fanout *f = c->fanout;

    if (f == NULL) {
        f = c->fanout = kvs_xcalloc(c->hub->host, &resp_memory, sizeof *f);
        f->parts.ended = on_ended;
        conn_buf_init(c, &f->owners);
    }
    f->command = command;
    f->len = c->scanner.len;
    f->argc = c->scanner.count;
    f->sum = f->has_written = f->is_counted = 0;
    c->scanner = (struct scanner){0};
    if (kvs_buf_reserve(&f->owners, size) == NULL) {
        c->in.failed = 1;
        return;
    }
    memset(f->owners.ptr, 0, size);
    (void)parts_send(c); /* without memory, the pump closes the connection */
}
