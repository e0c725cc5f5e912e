/* SPDX-License-Identifier: MIT
 *
 * One poll for all connections of this server that wait for a partition; see storage.h, and "Lines"
 * in redis_frame.h. So waiting costs the same for any number of loops.
 *
 *   lines.c    the loop that has created a line, its home, polls it
 *   members.c  each loop has a branch of it, and gives the events to its own members
 *   permits.c  whether the token of a member is still valid
 *
 *   NEW -- a member is confirmed --> POLLED -- a poll fails; the incarnation changes --> LOST
 *
 * The next poll waits until all branches have had the events of the last. A lost line takes no
 * members, and tells those that it has.
 *
 * Polls carry no token, so none can end a line for the others. Instead, each delivery checks the
 * permit of its member. The leader of the channels filters notifications by the tables of a line,
 * so there callers share one if they may read the same databases. */
#ifndef RESP_LINES_H
#define RESP_LINES_H

#include "storage.h"

/* Only its loop uses it. */
struct branch {
    struct line *line;
    struct hub *hub;
    LIST_HEAD(, member) members;
    struct turn turn; /* holds the line while it waits */
    uint32_t is_lost;
};

struct line {
    /* Constant. */
    struct hub *home;
    uint64_t id;
    struct place place;
    uint32_t database;
    const char *tables;
    struct kvs_arena arena; /* has them */

    _Atomic uint32_t holds; /* members, errands, turns of branches; its home until it is lost */
    _Atomic uint64_t incarnation; /* 0 while it is NEW */

    LIST_ENTRY(line) in_bucket; /* guarded by: resp.lines_lock, like the next two */
    uint64_t loops;             /* that have had members */
    uint32_t idle_sweeps;

    /* Of its home. */
    LIST_ENTRY(line) others;
    uint32_t is_lost;
    uint32_t reader_count; /* branches that read `events`, which must not change meanwhile */
    uint32_t width;        /* how many branches have had the last events */
    uint64_t received;
    struct turn turn;          /* sends what is due */
    struct call *poll, *leave; /* NULL: none is in progress */
    struct kvs_buf events;
    struct kvs_buf left; /* numbers of members, which the leader has to be told */

    struct branch branches[]; /* by loop */
};

static inline int texts_equal(const char *a, const char *b)
{
    return a == b || (a != NULL && b != NULL && strcmp(a, b) == 0);
}

static inline uint32_t loop_of_member(uint32_t number)
{
    return number % HUB_MAX;
}

/* ---- lines.c --------------------------------------------------------------------------------- */

/* Returns the line for the partition of this call, held. */
struct line *line_join(const struct call *call, const char *tables);
void line_hold(struct line *line);
void line_release(struct line *line);

/* What any loop may tell the home of a line that it holds. */
void line_confirm(struct line *line, uint64_t incarnation);
void line_tell_left(struct line *line, uint32_t number);
void line_tell_read(struct line *line); /* a branch has finished with the events */

/* ---- members.c ------------------------------------------------------------------------------- */

void branch_deliver(struct branch *b); /* line_tell_read follows, unless the line is lost */
void branch_lose(struct branch *b);
void member_expel(struct member *m);

/* ---- permits.c ------------------------------------------------------------------------------- */

/* What the host has said about a token and a table, for the members of one loop. */
struct permit {
    LIST_ENTRY(permit) others, in_bucket;
    LIST_HEAD(, member) members;
    struct call *call; /* routed, but never sent */
    struct remains remains;
    const char *tables;     /* of the lines for its members, or NULL */
    uint64_t checked_in;    /* the last hub.delivery_count */
    uint32_t is_void;       /* that is final */
    uint32_t has_misplaced; /* members, now or earlier */
    uint32_t was_used;      /* since the last sweep */
};

/* For the token of the connection. */
struct permit *permit_of(struct conn *c, uint32_t database);
/* Asks the host at most once in each delivery. */
int permit_holds(struct permit *p);
void permits_sweep(struct hub *hub);

#endif
