/* SPDX-License-Identifier: MIT
 *
 * Lets the commands of a pipeline run ahead of their turn, so that each partition gets all of its
 * own in one frame; see shares.h. Otherwise nearly every command would need a commit.
 *
 * A window is a piece of the input whose commands are divided into shares. A command for several
 * partitions, such as MSET, has a part in each. Sending the shares consumes no input. When it is
 * the turn of a command, its share has one of these for it:
 *
 *   a reply or an error   that is taken, together with the command. Its messages are published
 *   nothing               its frame was cut short, or needs something. The needs are fetched, and
 *                         the shares are sent again with the commands that have nothing
 *   it is returned        it has another partition now, or needs what no window fetches. It goes
 *                         into an ordinary frame, like the later ones of its share
 *
 * A partition executes its share from the beginning, so the order holds within each slot. PUBLISH
 * goes with the command before it, but takes effect only in its turn. A window ends before any
 * other command whose order with those of other slots can be seen, such as DBSIZE. */
#include "shares.h"

#define FETCHES_MAX 8u /* in one window: scripts may choose other channels each time */

struct entry {
    struct row row; /* within the window */
    uint32_t len;
    uint32_t is_divided;
    uint32_t share; /* its index; or for a divided one, that of its first word in `owners` */
};

struct ahead {
    struct shares shares;
    struct kvs_buf entries;
    struct kvs_buf owners; /* see struct division */
    uint32_t next, count;  /* of the entries; the window is open until they are equal */
    uint32_t fetches_left;
    uint64_t position; /* of the window, among all bytes of the connection */
};

void ahead_weigh(const struct ahead *a, struct weight *w)
{
    shares_weigh(&a->shares, w);
    w->size += sizeof *a + a->entries.cap + a->owners.cap;
}

/* What was fetched for it must not serve later commands. */
static void window_close(struct conn *c)
{
    c->ahead->next = c->ahead->count = 0;
    need_used(c, 1);
    clearance_end(c);
}

static struct entry *entries_of(const struct ahead *a)
{
    return (struct entry *)(void *)a->entries.ptr;
}

/* NULL if the command is divided. */
static struct share *share_at(const struct ahead *a, uint32_t i)
{
    const struct entry *e = &entries_of(a)[i];

    return e->is_divided ? NULL : a->shares.all[e->share];
}

/* Collects the messages of a command whose client has left. Returns whether all of it has run. */
static int entry_bequeath(const struct ahead *a, uint32_t i, struct kvs_buf *frame, int is_in_turn)
{
    const struct entry *e = &entries_of(a)[i];
    const uint16_t *owners = (const uint16_t *)(const void *)a->owners.ptr;
    uint8_t is_taken[REDIS_PARTITIONS_MAX] = {0};
    int has_run = 1;

    if (!e->is_divided) {
        return held_collect(share_at(a, i), frame, is_in_turn);
    }
    for (uint32_t k = 1; k < e->row.argc; k += (uint32_t)e->row.command->key_step) {
        uint16_t owner = owners[e->share + k];

        has_run &= is_taken[owner] || held_collect(a->shares.all[owner], frame, 0);
        is_taken[owner] = 1;
    }
    return has_run;
}

/* Publishes what is held, in the order of the pipeline. No share is on its way. `after` is the call
 * of earlier messages, or NULL. */
static void ahead_bequeath(struct ahead *a, struct conn *c, struct call *after)
{
    struct call *last;
    int is_in_turn = 1;

    if (a->shares.is_in_doubt || !held_exist(&a->shares)) {
        intent_close_kept(c, a->shares.is_in_doubt != 0);
    }
    if (!held_exist(&a->shares)) {
        return;
    }
    last = call_new(c);
    intent_frame(last, FRAME_PUBLISH, intent_unkeep(c));
    for (uint32_t i = a->next; i < a->count; i++) {
        is_in_turn &= entry_bequeath(a, i, &last->frame, is_in_turn);
    }
    if (after != NULL) {
        after->heir = last;
    } else {
        call_send_last(last);
    }
}

static void ahead_free(struct ahead *a, struct conn *c, struct call *publishing)
{
    ahead_bequeath(a, c, publishing);
    shares_fini(&a->shares, c);
    kvs_buf_fini(&a->entries);
    kvs_buf_fini(&a->owners);
    kvs_free(c->hub->host, &resp_memory, a, sizeof *a);
}

void ahead_end(struct conn *c, struct call *publishing)
{
    struct ahead *a = c->ahead;
    uint32_t next = a->next, count = a->count;

    if (count > 0) {
        window_close(c);
    }
    a->next = next; /* for ahead_bequeath */
    a->count = count;
    c->ahead = NULL;
    if (!shares_leave(&a->shares)) {
        ahead_free(a, c, publishing);
    }
}

static int on_ended(struct shares *all, struct conn *c)
{
    if (c->ahead == NULL) {
        ahead_free(KVS_CONTAINER_OF(all, struct ahead, shares), c, NULL);
    } else if (all->is_in_doubt || (c->clearance->kept != 0 && !held_exist(all))) {
        intent_close_kept(c, all->is_in_doubt != 0);
        all->is_in_doubt = 0;
    }
    return 0;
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

static const char *bytes_of(const struct conn *c, const struct entry *e)
{
    return c->in.ptr + c->in_at + (e->row.at - window_offset(c));
}

static struct division division_of(const struct conn *c, const struct entry *e)
{
    return (struct division){e->row.command, bytes_of(c, e), e->len, e->row.argc,
                             (uint16_t *)(void *)c->ahead->owners.ptr + e->share};
}

int ahead_is_open(const struct conn *c)
{
    return c->ahead != NULL && c->ahead->next < c->ahead->count;
}

/* The end of the next entries that have the same share. */
static uint32_t run_end(const struct ahead *a)
{
    uint32_t end = a->next + 1;

    while (end < a->count && share_at(a, end) != NULL && share_at(a, end) == share_at(a, a->next)) {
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

/* XREAD and XREADGROUP block only with the option BLOCK. */
static int may_block(struct conn *c, const struct command *command, const char *bytes,
                     uint32_t argc)
{
    int has_option = 0;
    struct words w;

    if ((command->id != CMD_xread && command->id != CMD_xreadgroup) ||
        !words_init(&w, c, bytes, argc)) {
        return command_is(command, BLOCKS);
    }
    for (uint32_t i = 1; i < argc; i++) {
        has_option |= is_word(w.argv[i], "block");
    }
    words_fini(&w, c);
    return has_option;
}

static int may_run_ahead(const struct conn *c, const struct command *command, int is_queued)
{
    switch (command->id) {
    case CMD_multi:
        return !is_queued && session_may_mix(c);
    case CMD_exec:
        return is_queued;
    case CMD_publish:
    case CMD_spublish:
        return session_may_mix(c);
    case CMD_ping:
    case CMD_echo:
    case CMD_time:
        return 1;
    default:
        return (command->first_key > 0 || keys_move(command)) && !command_has_channels(command) &&
               !command_is(command, NO_MULTI);
    }
}

/* Most commands need not be split again to be routed. */
static int goes_by_second_word(const struct command *command)
{
    return command->first_key == 1 && (command->flags & (ANY_SLOTS | CHANNELS)) == 0;
}

/* Commands that take effect together. */
struct unit {
    size_t end; /* within the window */
    uint32_t flags, partition;
};

/* Adds the commands of the unit at u->end to the entries. Returns 0 if it is incomplete, or has to
 * wait for its turn. */
static int unit_scan(struct conn *c, struct unit *u)
{
    struct kvs_buf *entries = &c->ahead->entries;
    size_t begin = u->end;
    int is_queued = 0;

    *u = (struct unit){begin, 0, ROUTE_ANY};
    do {
        struct kvs_slice rest = {c->in.ptr + c->in_at + u->end, c->in.len - c->in_at - u->end};
        const struct command *command;
        struct kvs_slice argv[2];
        struct scanner s = {0};

        if (command_parse(&s, rest, argv, KVS_ARRAY_COUNT(argv)) != SCAN_DONE || s.count == 0 ||
            u->end + s.len > FRAME_SIZE_MAX ||
            (command = command_at(c, c->in_at + u->end, &s)) == NULL ||
            !command_takes(command, s.count) || !may_run_ahead(c, command, is_queued) ||
            (!is_queued && may_block(c, command, rest.ptr, s.count))) {
            return 0;
        }
        if (u->partition == ROUTE_ANY && s.count > 1 && goes_by_second_word(command)) {
            u->partition = route_key(c, argv[1]);
        } else if (u->partition == ROUTE_ANY) {
            u->partition = (is_queued || (flags_of(command) & MAY_PUBLISH) != 0
                                ? route_queued
                                : route_alone)(c, command, rest.ptr, s.count);
        }
        kvs_buf_append(
            entries,
            &(struct entry){.row = {command, (uint32_t)u->end, s.count}, .len = (uint32_t)s.len},
            sizeof(struct entry));
        u->end += s.len;
        u->flags |= command->id == CMD_multi ? IS_MIXED : flags_of(command);
        is_queued ^= command->id == CMD_multi || command->id == CMD_exec;
    } while (is_queued);
    /* A transaction or script without keys would publish even if its client left before its
     * turn. */
    if ((u->flags & MAY_PUBLISH) != 0 && (u->flags & (IS_MIXED | CHANNELS)) != CHANNELS &&
        u->partition == ROUTE_ANY) {
        return 0;
    }
    u->flags |= (u->flags & CHANNELS) != 0 ? IS_MIXED : 0;
    return !entries->failed;
}

/* Returns the share of its last key, or NULL if out of memory. */
static struct share *entry_divide(struct conn *c, struct entry *e)
{
    struct kvs_buf *owners = &c->ahead->owners;
    size_t size = e->row.argc * sizeof(uint16_t);

    if (kvs_buf_reserve(owners, size) == NULL) {
        return NULL;
    }
    memset(owners->ptr + owners->len, 0, size);
    e->is_divided = 1;
    e->share = (uint32_t)(owners->len / sizeof(uint16_t));
    owners->len += size;
    return division_assign(division_of(c, e), &c->ahead->shares, c);
}

static void window_find(struct conn *c)
{
    struct ahead *a = c->ahead;
    struct share *last = NULL;
    struct unit u = {0};

    shares_begin(&a->shares, c);
    kvs_buf_clear(&a->entries);
    kvs_buf_clear(&a->owners);
    a->position = input_position(c);
    a->fetches_left = FETCHES_MAX;
    for (a->next = a->count = 0; a->count < FRAME_COUNT_MAX && unit_scan(c, &u);) {
        if (u.partition == ROUTE_SEVERAL) {
            if ((last = entry_divide(c, &entries_of(a)[a->count])) == NULL) {
                return;
            }
            a->count++;
            continue;
        }
        if (u.partition != ROUTE_ANY || last == NULL) {
            last = share_of(&a->shares, c, u.partition == ROUTE_ANY ? 0 : u.partition);
        }
        last->flags |= u.flags;
        while (a->count < a->entries.len / sizeof(struct entry)) {
            entries_of(a)[a->count++].share = last->index;
        }
    }
}

/* ---- running it ------------------------------------------------------------------------------ */

static void window_send(struct conn *c)
{
    struct ahead *a = c->ahead;

    if (!survey_may_be_shared(c, FRAME_SIZE_MAX)) {
        need_used(c, 1);
        a->fetches_left = 0;
    }
    for (uint32_t i = a->next; i < a->count; i++) {
        const struct entry *e = &entries_of(a)[i];
        struct share *s = share_at(a, i);

        if (s == NULL) {
            division_offer(division_of(c, e), &a->shares, c, 1);
        } else if (share_wants(s)) {
            share_row(s, e->row.command, e->row.argc);
            kvs_buf_append(&s->call->frame, bytes_of(c, e), e->len);
        }
    }
    clearance_keep(c);
    if (!c->in.failed) { /* or a command may be missing, and the pump closes the connection */
        shares_send(&a->shares, c);
    }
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
        c->ahead->shares.ended = on_ended;
        conn_buf_init(c, &c->ahead->entries);
        conn_buf_init(c, &c->ahead->owners);
    }
    window_find(c);
    if (c->ahead->shares.count < 2 || c->ahead->count == 0) {
        c->ahead->count = 0;
        return 0;
    }
    c->scanner = (struct scanner){0};
    window_send(c);
    return 1;
}

/* ---- taking the results ---------------------------------------------------------------------- */

/* For a divided command, the last that applies to any part. */
enum progress { HAS_REPLY, HAS_ERROR, IS_RETURNED, HAS_NOTHING };

static enum progress progress_of_share(const struct share *s)
{
    if (share_has_result(s)) {
        return s->reply_count > 0 ? HAS_REPLY : HAS_ERROR;
    }
    return s->is_returned ? IS_RETURNED : HAS_NOTHING;
}

/* That of the next command. */
static enum progress progress_of(const struct conn *c)
{
    const struct ahead *a = c->ahead;
    enum progress worst = HAS_REPLY;
    struct division d;

    if (share_at(a, a->next) != NULL) {
        return progress_of_share(share_at(a, a->next));
    }
    d = division_of(c, &entries_of(a)[a->next]);
    for (uint32_t i = 1; i < d.argc; i += (uint32_t)d.command->key_step) {
        enum progress part = progress_of_share(a->shares.all[d.owners[i]]);

        worst = part > worst ? part : worst;
    }
    return worst;
}

static void parts_take(struct conn *c)
{
    struct ahead *a = c->ahead;

    fanout_resume(c, division_of(c, &entries_of(a)[a->next++]), &a->shares);
}

static void replies_take(struct conn *c)
{
    struct ahead *a = c->ahead;
    struct release release;

    release_begin(&release, c);
    do {
        const struct entry *e = &entries_of(a)[a->next];

        c->last = e->row.command;
        if (e->is_divided) {
            parts_take(c);
        } else {
            release_reply(&release, a->shares.all[e->share]);
            a->next++;
            monitor_show(c, c->database, kvs_slice(c->in.ptr + c->in_at, e->len));
            c->in_at += e->len;
        }
    } while (a->next < a->count && !c->in.failed && progress_of(c) == HAS_REPLY &&
             c->job->publishes.len < FRAME_SIZE_MAX);
    release_end(&release, &a->shares);
}

static void error_take(struct conn *c, struct share *s)
{
    struct ahead *a = c->ahead;
    size_t len = ahead_room(c);
    uint32_t end = run_end(a);

    s->failed_count -= end - a->next;
    a->next = end;
    session_refuse(c, len, s->error.ptr);
}

/* Whether the table has other partitions now, and nothing would be lost with the window. */
static int is_obsolete(const struct conn *c)
{
    const struct shares *all = &c->ahead->shares;

    for (uint32_t i = 0; i < all->count; i++) {
        if (share_has_result(all->all[i])) {
            return 0;
        }
    }
    return all->partition_count != partition_count(c) && !need_is_fetched(c);
}

int ahead_step(struct conn *c)
{
    struct ahead *a = c->ahead;
    const struct entry *all = entries_of(a);
    enum progress progress;

    if (a->count == 0) {
        return 0;
    }
    while (a->next < a->count && all[a->next].row.at + all[a->next].len <= window_offset(c)) {
        a->next++; /* an ordinary frame has had it */
    }
    if (a->next < a->count && all[a->next].row.at != window_offset(c)) {
        return 0;
    }
    if (a->next == a->count || ((progress = progress_of(c)) == IS_RETURNED && is_obsolete(c))) {
        window_close(c);
    } else if (progress == HAS_REPLY) {
        replies_take(c);
    } else if (progress == HAS_NOTHING) {
        if (!shares_fetch(&a->shares, c, a->fetches_left > 0)) {
            window_send(c);
        } else if (a->fetches_left > 0) {
            a->fetches_left--;
        }
    } else if (all[a->next].is_divided) {
        parts_take(c);
    } else if (progress == HAS_ERROR) {
        error_take(c, a->shares.all[all[a->next].share]);
    } else {
        return 0;
    }
    return 1;
}
