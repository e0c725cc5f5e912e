/* SPDX-License-Identifier: MIT
 *
 * Executes one command in several partitions, and joins their replies; see shares.h.
 *
 * A command with keys sends each partition its own, and any other goes to all. It stays in the
 * input until it has its reply. If a part fails, the command does. If the table turns out to have
 * other partitions, the command is divided again, without the keys that it has written. */
#include "shares.h"

#define OUTCOME_UNKNOWN "ERR outcome unknown"

struct fanout {
    struct shares parts;
    struct division division; /* its bytes are valid only until the connection is pumped */
    struct kvs_buf owners;
    struct kvs_buf
        values;   /* for MGET: a struct kvs_slice for each word, in the replies of shares */
    uint64_t sum; /* of the numbers with which the replies of the parts begin */
    struct kvs_slice error; /* of the first part that has one; otherwise ptr is NULL */
    uint32_t is_rejected;   /* that part was not executed, or may not have been */
    uint32_t has_written, is_counted, is_in_doubt;
};

void fanout_weigh(const struct fanout *f, struct weight *w)
{
    shares_weigh(&f->parts, w);
    w->size += sizeof *f + f->owners.cap + f->values.cap;
}

void fanout_end(struct conn *c)
{
    struct fanout *f = c->fanout;

    c->fanout = NULL;
    shares_fini(&f->parts, c);
    kvs_buf_fini(&f->owners);
    kvs_buf_fini(&f->values);
    kvs_free(c->hub->host, &resp_memory, f, sizeof *f);
}

static struct kvs_slice *values_of(const struct fanout *f)
{
    return (struct kvs_slice *)(void *)f->values.ptr;
}

/* ---- dividing -------------------------------------------------------------------------------- */

/* The index of the next key after `i` that is not done, or 0. Begin with 0. */
static uint32_t key_next(struct division d, uint32_t i)
{
    do {
        i += i == 0 ? 1 : (uint32_t)d.command->key_step;
    } while (i < d.argc && d.owners[i] == KEY_DONE);
    return i < d.argc ? i : 0;
}

static void words_add(struct share *part, const struct kvs_slice *words, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        reply_bulk(&(struct out){.buf = &part->call->frame, .protocol = 2}, words[i]);
    }
}

struct share *division_assign(struct division d, struct shares *all, struct conn *c)
{
    struct share *part = NULL;
    struct words w;

    if (!words_init(&w, c, d.bytes, d.argc)) {
        return NULL;
    }
    for (uint32_t i = 0; (i = key_next(d, i)) > 0;) {
        part = share_of(all, c, route_key(c, w.argv[i]));
        part->flags |= flags_of(d.command);
        d.owners[i] = (uint16_t)part->index;
    }
    words_fini(&w, c);
    return part;
}

void division_offer(struct division d, struct shares *all, struct conn *c, int is_counted)
{
    uint32_t step = (uint32_t)d.command->key_step;
    struct words w;

    if (!words_init(&w, c, d.bytes, d.argc)) {
        return;
    }
    for (uint32_t i = 0; (i = key_next(d, i)) > 0;) {
        all->all[d.owners[i]]->word_count += step;
    }
    for (uint32_t i = 0; (i = key_next(d, i)) > 0; is_counted = 0) {
        struct share *part = all->all[d.owners[i]];

        if (part->word_count > 0 && share_wants(part)) {
            share_row(part, is_counted ? d.command : NULL, 1 + part->word_count);
            reply_array(&(struct out){.buf = &part->call->frame, .protocol = 2},
                        1 + part->word_count);
            words_add(part, w.argv, 1);
        }
        part->word_count = 0;
        if (part->is_due) {
            words_add(part, &w.argv[i], step);
        }
    }
    words_fini(&w, c);
}

static void repeat_for_all(struct conn *c, struct division d)
{
    const struct kvs_slice dbsize = kvs_slice_str("DBSIZE");
    struct fanout *f = c->fanout;
    int needs_sizes =
        d.command->id == CMD_randomkey &&
        token_denial(c, c->database, &COMMANDS[CMD_dbsize], &dbsize, 1) == DENIAL_NONE;

    for (uint32_t partition = 0; partition < partition_count(c); partition++) {
        struct share *part = share_add(&f->parts, c, partition);

        part->flags = flags_of(d.command);
        share_begin(part);
        share_row(part, partition == 0 && !f->is_counted ? d.command : NULL, d.argc);
        kvs_buf_append(&part->call->frame, d.bytes, d.len);
        if (needs_sizes) {
            share_row(part, NULL, 1);
            reply_command(&(struct out){.buf = &part->call->frame, .protocol = 2}, &dbsize, 1);
        }
    }
}

/* Returns 0 if out of memory; then the pump closes the connection. */
static int parts_send(struct conn *c)
{
    struct fanout *f = c->fanout;

    f->division.bytes = c->in.ptr + c->in_at;
    shares_begin(&f->parts, c);
    if (!command_is(f->division.command, ANY_SLOTS)) {
        repeat_for_all(c, f->division);
    } else if (division_assign(f->division, &f->parts, c) != NULL) {
        division_offer(f->division, &f->parts, c, !f->is_counted);
    }
    if (c->in.failed) {
        return 0;
    }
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

/* Takes the result of a part, and leaves its reply in part->part. */
static void part_take(struct fanout *f, struct share *part)
{
    struct kvs_slice reply, error = {NULL, 0};
    uint32_t is_rejected = part->reply_count == 0;

    if (is_rejected) {
        part->failed_count--;
        error = kvs_slice_str(part->error.ptr);
        f->is_in_doubt |= part->call->is_in_doubt;
    }
    part->part = reply = is_rejected ? kvs_slice("", 0) : share_take(part);
    if (reply.len > 0 && reply.ptr[0] == '-') {
        error = head_take(&reply);
    }
    if (error.ptr == NULL) {
        f->has_written |= (uint32_t)command_is(f->division.command, FREES);
        f->sum += number_take(&reply);
    } else if (f->error.ptr == NULL) {
        f->error = error;
        f->is_rejected = is_rejected;
    }
}

/* Takes the results of the parts that have one. Their keys are done. */
static void keys_take(struct fanout *f, struct shares *all)
{
    struct division d = f->division;

    for (uint32_t i = 0; (i = key_next(d, i)) > 0;) {
        all->all[d.owners[i]]->part.ptr = NULL;
    }
    for (uint32_t i = 0; (i = key_next(d, i)) > 0;) {
        struct share *part = all->all[d.owners[i]];

        if (part->part.ptr == NULL && share_has_result(part)) {
            part_take(f, part);
            (void)head_take(&part->part);
        }
        if (part->part.ptr != NULL) {
            d.owners[i] = KEY_DONE;
        }
        if (part->part.ptr != NULL && d.command->id == CMD_mget) {
            values_of(f)[i] = reply_take(&part->part);
        }
    }
}

static void join_sum(struct conn *c, const struct fanout *f)
{
    reply_count(&c->out, f->sum);
}

static void join_ok(struct conn *c, const struct fanout *f)
{
    (void)f;
    reply_ok(&c->out);
}

static void join_by_key(struct conn *c, const struct fanout *f)
{
    reply_array(&c->out, f->division.argc - 1);
    for (uint32_t i = 1; i < f->division.argc; i++) {
        c->output.failed |= values_of(f)[i].len == 0;
        conn_reply(c, values_of(f)[i], NULL);
    }
}

static void join_lists(struct conn *c, const struct fanout *f)
{
    reply_array(&c->out, f->sum);
    for (uint32_t i = 0; i < f->parts.count; i++) {
        struct kvs_slice list = f->parts.all[i]->part;

        (void)head_take(&list);
        conn_reply(c, list, NULL);
    }
}

/* Chooses at random among the replies that are not null, by the sizes of their partitions. */
static void join_any(struct conn *c, const struct fanout *f)
{
    struct kvs_slice chosen = f->parts.all[0]->part;
    uint64_t random, count = 0;

    c->hub->host->random(c->hub->host->ctx, &random, sizeof random);
    for (uint32_t i = 0; i < f->parts.count; i++) {
        struct share *part = f->parts.all[i];
        struct kvs_slice reply = part->part,
                         size = part->reply_count > 0 ? share_take(part) : kvs_slice("", 0);
        uint64_t weight = number_take(&size);

        if (reply.len > 1 && reply.ptr[0] == '$' && reply.ptr[1] != '-') {
            weight += weight == 0;
            count += weight;
            chosen = kvs_random_next(&random) % count < weight ? reply : chosen;
        }
    }
    conn_reply(c, chosen, NULL);
}

static void join_equal(struct conn *c, const struct fanout *f)
{
    conn_reply(c, f->parts.all[0]->part, NULL);
}

static void (*const JOINS_BY_COMMAND[COMMAND_COUNT])(struct conn *c, const struct fanout *f) = {
    [CMD_mget] = join_by_key, [CMD_mset] = join_ok,       [CMD_del] = join_sum,
    [CMD_unlink] = join_sum,  [CMD_exists] = join_sum,    [CMD_touch] = join_sum,
    [CMD_dbsize] = join_sum,  [CMD_keys] = join_lists,    [CMD_randomkey] = join_any,
    [CMD_wait] = join_equal,  [CMD_waitaof] = join_equal, [CMD_flushdb] = join_equal};

/* ---- the job --------------------------------------------------------------------------------- */

static void error_reply(struct conn *c, const struct fanout *f)
{
    const struct command *command = f->division.command;
    size_t len = strlen(OUTCOME_UNKNOWN);
    int says_so = f->error.len >= len && memcmp(f->error.ptr, OUTCOME_UNKNOWN, len) == 0;

    if (f->is_rejected) {
        stats_error(c, command, f->error, 0);
    }
    if (command_is(command, FREES) && (f->has_written || f->is_in_doubt) && !says_so) {
        reply_error(&c->out,
                    OUTCOME_UNKNOWN ": only some partitions may have done their part: %.*s",
                    (int)f->error.len, f->error.ptr);
    } else {
        reply_line(&c->out, '-', f->error);
    }
}

static void finish(struct conn *c)
{
    struct fanout *f = c->fanout;

    if (f->error.ptr != NULL) {
        error_reply(c, f);
    } else {
        JOINS_BY_COMMAND[f->division.command->id](c, f);
    }
    if (!f->is_rejected) {
        monitor_show(c, c->database, kvs_slice(c->in.ptr + c->in_at, f->division.len));
    }
    c->in_at += f->division.len;
    c->tracking->is_excepted = 0;
    tracking_replied(c, f->is_in_doubt != 0);
    shares_begin(&f->parts, c); /* frees large replies */
}

/* Keys that were written must not be written again. What only reads starts over, because its
 * replies are gone with the next attempt. */
static int on_ended(struct shares *all, struct conn *c)
{
    struct fanout *f = c->fanout;
    const struct command *command = f->division.command;
    uint64_t sum = f->sum;
    int is_outdated = 0;

    f->is_counted |= (uint32_t)share_has_result(all->all[0]);
    for (uint32_t i = 0; i < all->count; i++) {
        is_outdated |= !share_has_result(all->all[i]);
    }
    if (command_is(command, ANY_SLOTS) && (!is_outdated || command_is(command, FREES))) {
        keys_take(f, all);
    } else {
        for (uint32_t i = 0; i < all->count; i++) {
            if (share_has_result(all->all[i])) {
                part_take(f, all->all[i]);
            }
        }
        f->sum = is_outdated ? sum : f->sum;
    }
    if (is_outdated && f->error.ptr == NULL) {
        return parts_send(c);
    }
    finish(c);
    return 0;
}

/* Returns NULL if out of memory; then the pump closes the connection. */
static struct fanout *fanout_prepare(struct conn *c, struct division d)
{
    size_t size = d.argc * sizeof *d.owners;
    struct fanout *f = c->fanout;

    if (f == NULL) {
        f = c->fanout = kvs_xcalloc(c->hub->host, &resp_memory, sizeof *f);
        f->parts.ended = on_ended;
        conn_buf_init(c, &f->owners);
        conn_buf_init(c, &f->values);
    }
    if (kvs_buf_reserve(&f->owners, size) == NULL ||
        (d.command->id == CMD_mget &&
         kvs_buf_reserve(&f->values, d.argc * sizeof(struct kvs_slice)) == NULL)) {
        c->in.failed = 1;
        return NULL;
    }
    f->division = d;
    f->division.owners = (uint16_t *)(void *)f->owners.ptr;
    if (d.owners != NULL) {
        memcpy(f->owners.ptr, d.owners, size);
    } else {
        memset(f->owners.ptr, 0, size);
    }
    f->error = kvs_slice(NULL, 0);
    f->sum = f->is_rejected = f->has_written = f->is_counted = f->is_in_doubt = 0;
    return f;
}

void fanout_begin(struct conn *c, const struct command *command)
{
    struct division d = {.command = command, .len = c->scanner.len, .argc = c->scanner.count};

    c->scanner = (struct scanner){0};
    if (fanout_prepare(c, d) != NULL) {
        (void)parts_send(c);
    }
}

void fanout_resume(struct conn *c, struct division d, struct shares *ahead)
{
    struct fanout *f = fanout_prepare(c, d);

    if (f == NULL) {
        return;
    }
    f->is_counted = (uint32_t)share_has_result(ahead->all[d.owners[1]]);
    keys_take(f, ahead);
    if (f->error.ptr == NULL && key_next(f->division, 0) > 0) {
        (void)parts_send(c);
    } else {
        finish(c);
    }
}
