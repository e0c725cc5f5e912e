/* SPDX-License-Identifier: MIT
 *
 * Lets the commands of a pipeline run ahead of their turn, so that each partition gets all of its
 * own in one frame; see shares.h. Otherwise nearly every command would need a commit.
 *
 * A window is a piece of the input whose commands are divided into shares. Sending these consumes
 * no input. When it is the turn of a command, its share has one of these for it:
 *
 *   a reply or an error   that is taken, together with the command
 *   nothing               its frame was cut short, and the shares that have nothing are sent again
 *   it is returned        the command needs something, or has another partition now. It goes into
 *                         an ordinary frame, like the later ones of its share
 *
 * A partition executes its share from the beginning, so the order holds within each slot. A window
 * ends before any command whose order with those of other slots can be seen, such as PUBLISH. */
#include "shares.h"

struct entry {
    struct row row; /* within the window */
    uint32_t len, share;
};

struct ahead {
    struct shares shares;
    struct kvs_buf entries;
    uint32_t next, count; /* of the entries; the window is open until they are equal */
    uint64_t position;    /* of the window, among all bytes of the connection */
};

void ahead_weigh(const struct ahead *a, struct weight *w)
{
    shares_weigh(&a->shares, w);
    w->size += sizeof *a + a->entries.cap;
}

void ahead_end(struct conn *c)
{
    struct ahead *a = c->ahead;

    c->ahead = NULL;
    shares_fini(&a->shares, c);
    kvs_buf_fini(&a->entries);
    kvs_free(c->hub->host, &resp_memory, a, sizeof *a);
}

static struct entry *entries_of(const struct ahead *a)
{
    return (struct entry *)(void *)a->entries.ptr;
}

static struct share *share_at(const struct ahead *a, uint32_t i)
{
    return a->shares.all[entries_of(a)[i].share];
}

/* A command that is put before the input moves it back. */
static uint64_t input_position(const struct conn *c)
{
    return c->received - (c->in.len - c->in_at);
}

static int64_t window_offset(const struct conn *c)
{
    return (int64_t)(input_position(c) - c->ahead->position);
}

int ahead_is_open(const struct conn *c)
{
    return c->ahead != NULL && c->ahead->next < c->ahead->count;
}

/* The end of the next entries that have the same share. */
static uint32_t run_end(const struct ahead *a)
{
    uint32_t end = a->next + 1;

    while (end < a->count && share_at(a, end) == share_at(a, a->next)) {
        end++;
    }
    return end;
}

size_t ahead_room(const struct conn *c)
{
    const struct entry *last = &entries_of(c->ahead)[run_end(c->ahead) - 1];

    return (size_t)(last->row.at + last->len - window_offset(c));
}

/* ---- finding a window ------------------------------------------------------------------------ */

static int may_run_ahead(const struct conn *c, const struct command *command, int is_queued)
{
    switch (command->id) {
    case CMD_multi:
        return !is_queued && session_may_mix(c);
    case CMD_exec:
        return is_queued;
    case CMD_ping:
    case CMD_echo:
    case CMD_time:
        return 1;
    default:
        return (command->first_key > 0 || keys_move(command)) && !command_has_channels(command) &&
               !command_is(command, NO_MULTI) && (is_queued || !command_is(command, BLOCKS));
    }
}

/* Adds the commands of the unit at *at to the entries, and returns its partition. It is
 * ROUTE_SEVERAL also if the unit is incomplete, or has to wait for its turn. */
static uint32_t unit_scan(struct conn *c, size_t *at, uint32_t *flags)
{
    struct kvs_buf *entries = &c->ahead->entries;
    uint32_t partition = ROUTE_ANY;
    int is_queued = 0;

    do {
        struct kvs_slice rest = {c->in.ptr + c->in_at + *at, c->in.len - c->in_at - *at};
        const struct command *command;
        struct scanner s = {0};

        if (command_scan(&s, rest) != SCAN_DONE || s.count == 0 || *at + s.len > FRAME_SIZE_MAX ||
            (command = command_at(c, c->in_at + *at, &s)) == NULL ||
            !command_takes(command, s.count) || !may_run_ahead(c, command, is_queued)) {
            return ROUTE_SEVERAL;
        }
        if (partition == ROUTE_ANY) {
            partition = (is_queued ? route_queued : route_alone)(c, command, rest.ptr, s.count);
        }
        kvs_buf_append(entries,
                       &(struct entry){{(uint32_t)*at, command->id, s.count}, (uint32_t)s.len, 0},
                       sizeof(struct entry));
        *at += s.len;
        *flags |= command->id == CMD_multi ? IS_MIXED : flags_of(command);
        is_queued ^= command->id == CMD_multi || command->id == CMD_exec;
    } while (is_queued);
    return entries->failed ? ROUTE_SEVERAL : partition;
}

static void window_find(struct conn *c)
{
    struct ahead *a = c->ahead;
    uint32_t last = 0;
    size_t at = 0;

    shares_begin(&a->shares, c);
    kvs_buf_clear(&a->entries);
    a->position = input_position(c);
    for (a->next = a->count = 0; a->count < FRAME_COUNT_MAX;) {
        uint32_t flags = 0, partition = unit_scan(c, &at, &flags);
        struct share *s;

        if (partition == ROUTE_SEVERAL) {
            return;
        }
        last = partition == ROUTE_ANY ? last : partition;
        s = share_of(&a->shares, c, last);
        s->flags |= flags;
        while (a->count < a->entries.len / sizeof(struct entry)) {
            entries_of(a)[a->count++].share = s->index;
        }
    }
}

/* ---- running it ------------------------------------------------------------------------------ */

/* A share that still has replies waits, so that a window never holds more than one output of
 * each. */
static void window_send(struct conn *c)
{
    struct ahead *a = c->ahead;
    const struct entry *all = entries_of(a);

    for (uint32_t i = a->next; i < a->count; i++) {
        struct share *s = share_at(a, i);
        struct kvs_buf *frame = &s->call->frame;

        if (s->done_count > 0 || s->is_returned) {
            continue;
        }
        if (!s->is_due) {
            share_begin(s);
        }
        row_add(&s->rows, frame->len - s->commands_at, &COMMANDS[all[i].row.id], all[i].row.argc);
        kvs_buf_append(frame, c->in.ptr + c->in_at + (all[i].row.at - all[a->next].row.at),
                       all[i].len);
    }
    shares_send(&a->shares, c);
}

int ahead_begin(struct conn *c)
{
    /* Invalidations and muted replies follow the order of execution. */
    if (ahead_is_open(c) || !c->is_admitted || c->tracking->options != 0 || c->reply != REPLY_ON ||
        need_is_fetched(c)) {
        return 0;
    }
    if (c->ahead == NULL) {
        c->ahead = kvs_xcalloc(c->hub->host, &resp_memory, sizeof *c->ahead);
        conn_buf_init(c, &c->ahead->entries);
    }
    window_find(c);
    if (c->ahead->shares.count < 2) {
        c->ahead->count = 0;
        return 0;
    }
    window_send(c);
    return 1;
}

static void replies_take(struct conn *c)
{
    struct ahead *a = c->ahead;
    size_t len = 0;

    for (struct share *s;
         a->next < a->count && (s = share_at(a, a->next))->done_count > 0 && !s->has_failed;
         a->next++) {
        struct kvs_slice reply = reply_take(&s->rest);

        c->output.failed |= reply.len == 0;
        conn_reply(c, reply, NULL);
        len += entries_of(a)[a->next].len;
        s->done_count--;
    }
    c->last = &COMMANDS[entries_of(a)[a->next - 1].row.id];
    monitor_show(c, c->database, kvs_slice(c->in.ptr + c->in_at, len));
    c->in_at += len;
}

static void error_take(struct conn *c, struct share *s)
{
    struct ahead *a = c->ahead;
    size_t len = ahead_room(c);
    uint32_t end = run_end(a);

    s->done_count -= end - a->next;
    a->next = end;
    session_refuse(c, len, s->replies.ptr);
}

int ahead_step(struct conn *c)
{
    struct ahead *a = c->ahead;
    const struct entry *all = entries_of(a);
    struct share *s;

    if (a->next == a->count) {
        return 0;
    }
    while (a->next < a->count && all[a->next].row.at + all[a->next].len <= window_offset(c)) {
        a->next++; /* an ordinary frame has had it */
    }
    if (a->next == a->count) {
        return 1;
    }
    s = share_at(a, a->next);
    if (all[a->next].row.at != window_offset(c) || (s->done_count == 0 && s->is_returned)) {
        return 0;
    }
    if (s->done_count == 0) {
        window_send(c);
    } else if (s->has_failed) {
        error_take(c, s);
    } else {
        replies_take(c);
    }
    return 1;
}
