/* SPDX-License-Identifier: MIT
 *
 * Shared by the files changes*.c, which return the changes of a table, a feed: either one page, or
 * a stream of pages in a single response. With after=start, a request first copies all items, one
 * partition after the other. A live query (D11) is such a feed, whose changes are judged by a
 * query.
 *
 *   changes_query.c   reads the request
 *   changes_cursor.c  reads and writes cursors
 *   changes.c         collects changes, and waits for them
 *   changes_read.c    reads them on the loop of their partition
 *   changes_away.c    reads them on another server if this one has no replica
 *   live.c            turns a change into one of a live query's result
 *   window.c          reads the result of a live query with a limit
 *   changes_answer.c  writes pages, streams and errors */
#ifndef STORAGE_CHANGES_H
#define STORAGE_CHANGES_H

#include "api/restore/traces.h"
#include "api/scope.h"

#define HELD_COUNT_MAX      100u
#define FEED_PARTITIONS_MAX 256u /* maximum number of partitions in one request */

/* Reasons why changes cannot be returned. If there are several, the one with the highest number is
 * reported. */
enum feed_fault {
    FEED_OK = 0,
    FEED_SILENT,     /* a replica has lost contact with its leader, so changes may be missing */
    FEED_MOVED,      /* this server no longer has the replica */
    FEED_BUSY,       /* too many requests are waiting on another server */
    FEED_NO_MEMORY,  /* out of memory */
    FEED_TOO_OLD,    /* the changes after this position were deleted, or are damaged */
    FEED_LOST,       /* changes that the client has received were lost */
    FEED_DROPPED,    /* the table was dropped */
    FEED_BUILDING,   /* the index of a live query is not ready */
    FEED_TOO_COSTLY, /* its filter takes too long */
    FEED_HELD,       /* C13: a new consumer has waited in vain for a transaction */
};

enum feed_form {
    FORM_PAGE = 0, /* one page as JSON */
    FORM_LINES,    /* a stream of NDJSON */
    FORM_EVENTS,   /* a stream of server-sent events */
};

/* What a request does, on its own loop. Each phase but REST is a visit to its shares.
 *
 *            no changes             still none, and every share watches
 *   -> LOOK ------------> SETTLE -----------------------------------------> REST
 *       |                 |  ^  |                                             |
 *       |                 |  |  '-- some watch ---> END <-- woken, or time ---'
 *       |                 |  '----- no changes ---- / |
 *       v                 v                           v
 *       changes, a fault, or the time is up: the page is sent; a stream goes on with LOOK
 *
 * LOOK is repeated for each partition that is copied, and SETTLE if a page of a share was full of
 * changes that the request does not want. END removes the watches, and reads once more. */
enum feed_phase { FEED_LOOK, FEED_SETTLE, FEED_REST, FEED_END };

/* What a share of this server does, on the loop of its partitions.
 *
 *          visit            waits for its turn, the journal or a commit
 *   IDLE --------> READING <=======================================> RESUMED
 *     ^             |  |  ^     (back: FEED_SETTLE reads all again)    |
 *     |--- done ----'  |  '------- visit ------.                         |
 *     |                '-- settled --> WATCHING --> WOKEN                |
 *     '------------------------------- done -----------------------------'
 *
 * The next visit ends WATCHING and WOKEN alike. */
enum share_state { SHARE_IDLE, SHARE_READING, SHARE_RESUMED, SHARE_WATCHING, SHARE_WOKEN };

struct feed;
struct feed_share;
struct feed_call;

/* One partition of a request, and the position after which its changes are wanted. */
struct feed_part {
    struct partition_watch watch;
    struct feed_share *share;
    struct version at;
    uint32_t partition;
    uint32_t from_now; /* start at the current end of the log; `at` is not set yet */
    /* Number of steps in which items of this partition were copied. Unlike reading changes, such a
     * step does not move `at`. */
    uint32_t steps;
    uint64_t complete_ms; /* T13: no transaction after `at` is earlier than this; 0: unknown */
};

/* The partitions of a request that are read by one loop of this server, or by one other server. */
struct feed_share {
    struct kvs_task visit, woken;
    struct feed *feed;
    struct feed_part **parts; /* [count] */
    int node;                 /* index of the other server in the map; -1: this server */
    uint32_t loop, count;
    struct kvs_buf out;            /* changes as lines of JSON, and lines with a trace */
    size_t sifted;                 /* live_sift has seen so much of `out` */
    struct kvs_reservation memory; /* for `out`, and its copy in the response */
    uint32_t fault;                /* enum feed_fault */
    uint32_t is_silent;            /* a replica has lost contact with its leader */
    uint32_t is_damaged; /* the reason for FEED_TOO_OLD is that the journal cannot be read */
    uint32_t rests;      /* the last visit has ended in SHARE_WATCHING */
    uint32_t is_asked;   /* it is visited in this phase; used by the loop of the request */
    /* Used by the loop that reads. first: index of the partition at which it has begun; done:
     * number of partitions read. */
    uint32_t first, done;
    enum share_state state;
    uint32_t is_confirmed; /* the partition being read has had the commit that it waited for */
    struct hold_wait wait; /* for its intents; `applied` is run afterwards */
    struct kvs_task applied;
    /* The partition being read is within a unit of several batches, and its changes begin here in
     * `out`. */
    uint32_t is_within_unit;
    size_t unit_at;
    int64_t looked; /* bytes of the log that were read for this page */
    int64_t room;   /* bytes that may still be read in this round */
    struct kvs_journal_read read;
    uint32_t has_read;        /* `read` has a result */
    struct kvs_slice batches; /* the part of the result that has not been used yet */
    uint64_t read_end;        /* high watermark when the read was started */
    struct reader_turn turn;
    struct feed_call *call; /* the call to the other server that is in progress, or NULL */
};

/* D12: hashes of the ids that the client of a live query holds, as long as those are few. */
struct held_ids {
    uint32_t count; /* above HELD_COUNT_MAX: they are not known */
    uint64_t hashes[HELD_COUNT_MAX];
};

_Static_assert(LIVE_LIMIT_MAX <= HELD_COUNT_MAX, "the ids of a window are always known");

/* U20: what a live query with a limit has in addition. Used only on the loop of the request. */
struct window {
    struct feed *feed;
    uint32_t limit;
    uint64_t version;          /* a hash of the result that the client has */
    uint64_t read_at_ms;       /* Unix time of the last reading */
    uint32_t is_read;          /* the first share has the result, which has not been sent yet */
    struct kvs_call_arg *args; /* [arg_count + 1]: those of its pages, and then the cursor */
    uint32_t arg_count;
    struct kvs_wait pause;
    /* During a reading. */
    struct kvs_call call;
    struct kvs_arena arena;
    uint64_t examined;
};

struct feed {
    struct storage *svc;
    struct kvs_request *req;
    uint32_t first_id, root_count, partition_count; /* of the table */
    uint64_t naming;
    uint32_t table_id, values, is_away; /* is_away: the request comes from another server */
    uint32_t is_lean;         /* a page whose lines may have their values in front; see lean.h */
    uint32_t lacks_room_away; /* another server has reported FEED_NO_MEMORY */
    uint64_t max_bytes, share_bytes, until_ns;
    uint64_t query;          /* a hash of the parameters that a cursor is bound to */
    uint64_t seed;           /* the part of it for a partition key or a live query; otherwise 0 */
    uint64_t clock_ms;       /* T13: the time of the archive; 0 for other clients */
    struct kvs_slice prefix; /* of the keys, unless it is live */
    struct scope scope;
    uint32_t is_traced; /* B9: the archive asks, and servers may use traces */
    uint32_t is_live;
    struct forms forms;      /* if it is live */
    struct held_ids *held;   /* likewise, on the server that has the client */
    struct window *window;   /* likewise, if it has a limit; or NULL */
    struct feed_part *parts; /* [part_count], sorted by number */
    uint32_t part_count;
    uint32_t copying; /* index of the partition being copied; part_count: none */
    /* How far the partition `copying` has been copied. While a loop reads that partition, only that
     * loop may access this. */
    struct copied *copied;
    struct feed_share *shares;       /* [share_count] */
    _Atomic uint64_t reserved_bytes; /* by all of them */
    uint32_t share_count;
    struct gather gather; /* waits for the shares of the current phase */
    struct kvs_task visited;
    enum feed_phase phase; /* changes only between visits */
    /* Used only on the loop of the request. */
    uint32_t is_woken, has_place;
    uint64_t kept_bytes;    /* see account_listen */
    uint32_t is_first;      /* it begins here, so it can have missed no changes yet */
    uint32_t is_at_leaders; /* its shares were made while feed_is_beginning */
    uint32_t is_reset;      /* the next page of a live query is a first one */
    uint32_t is_placing;    /* C5: this visit only finds the position of `copying` */
    uint32_t has_copied;    /* the copy has been completed since the last page */
    uint32_t is_stopping;   /* the server stops, so the request cannot wait */
    struct kvs_wait wait;   /* in FEED_REST */
    /* Only for streams. */
    uint32_t form;      /* enum feed_form */
    uint32_t has_begun; /* the first page was sent, together with the status */
    uint64_t ends_ns;
    struct kvs_buf piece; /* the page being sent */
};

/* B9: whether the response has traces. Only a plain page of one partition has a place for them. */
static inline int feed_has_traces(const struct feed *f)
{
    return f->is_traced && f->form == FORM_PAGE && !f->is_lean && f->part_count == 1;
}

/* Whether this partition will be copied later. Until then, its changes are not needed. */
static inline int feed_is_later(const struct feed_part *d)
{
    const struct feed *f = d->share->feed;

    return f->copying < f->part_count && d > &f->parts[f->copying];
}

static inline int feed_is_copying(const struct feed_part *d)
{
    const struct feed *f = d->share->feed;

    return f->copying < f->part_count && d == &f->parts[f->copying];
}

/* C13: whether a partition has no position yet, or is not copied yet. Then the leaders are read. */
static inline int feed_is_beginning(const struct feed *f)
{
    uint32_t n = f->copying < f->part_count;

    for (uint32_t i = 0; i < f->part_count && n == 0; i++) {
        n += f->parts[i].from_now;
    }
    return n > 0;
}

/* Number of partitions of a share that are read now. The ones after them are copied later. */
static inline uint32_t feed_active(const struct feed_share *sh)
{
    uint32_t n = sh->count;

    while (n > 0 && feed_is_later(sh->parts[n - 1])) {
        n--;
    }
    return n;
}

extern const struct kvs_mem_tag feed_memory;

/* changes.c */

/* Sets memory aside for f->part_count partitions, unless it has. Otherwise sets the response, and
 * returns 0. feed_release gives it back. */
int feed_memory_take(struct feed *f);
/* Starts a request. Everything but its shares must be set. */
void feed_begin(struct feed *f, const struct table *t);
/* Starts to collect changes for the next page of a stream. */
void feed_look(struct feed *f);
/* Makes it begin with a copy of the items. */
void feed_from_start(struct feed *f);
/* D13: starts a live query again, with its first result. */
void feed_reset(struct feed *f);
/* Whether there are changes or a fault to return. */
int feed_has_news(const struct feed *f);
/* Whether it may wait no longer. */
int feed_is_over(const struct feed *f);
/* The fault to report, enum feed_fault. */
uint32_t feed_fault(const struct feed *f);
/* Called on the loop of the request when another server has responded. */
void feed_answered(struct feed_share *sh);

/* Called on the loop of the request when a watch has fired. The task is feed_share.woken. */
void feed_woken(struct kvs_task *task);

/* changes_read.c */
/* Adapts sh->memory to sh->out. If there is no room, the share gets a fault. */
void feed_weigh(struct feed_share *sh);

/* Reads the partitions of a share, then calls gather_answered; the task is feed_share.visit. */
void feed_read(struct kvs_task *task);

/* live.c */

/* Judges the changes of one partition during one round of its loop. */
struct live_judge {
    struct feed_share *share;
    struct partition *p;
    struct change_reader *reader;
    struct kvs_arena arena;
    struct parsed_forms *forms; /* once they are needed */
    uint64_t cost;
};

void live_begin(struct live_judge *j, struct feed_share *sh, struct partition *p,
                struct change_reader *reader);
/* Appends at most one line to the share. Returns an enum feed_fault. */
uint32_t live_take(struct live_judge *j, const struct log_change *c);
void live_end(struct live_judge *j);
/* Updates `held` with a line. Returns whether the client needs that. */
int live_hold(struct held_ids *held, struct kvs_slice line);
/* Updates f->held with the new lines of the shares, and drops those that the client would
 * ignore. */
void live_sift(struct feed *f);

/* window.c */

/* Gives a live query the limit and the order of its request. */
void window_open(struct feed *f);
/* Replaces the changes that were collected with the result, and calls feed_answer. If the client
 * has that result already, it collects further changes instead. */
void window_read(struct feed *f);

/* changes_away.c */

/* Asks another server for the changes of its share. That server may wait up to wait_ms for changes.
 * Calls feed_answered later, unless it returns KVS_ENOMEM. */
int feed_ask(struct feed_share *sh, uint64_t wait_ms);
/* Makes sure that the response to a call in progress is ignored. */
void feed_leave(struct feed_share *sh);
/* Encodes the page, or the fault, for another server. */
void feed_encode(const struct feed *f, uint32_t fault, struct kvs_buf *b);

/* changes_answer.c */

/* Removes the first line, and returns it without its line feed. */
struct kvs_slice feed_line_next(struct kvs_slice *lines);
/* Turns the request into a stream. Called before feed_begin. */
void feed_lasts(struct feed *f, uint32_t form);
/* Sends the page that was collected. It may be empty. */
void feed_answer(struct feed *f);
/* Sets the response to 410: the client must start again. `why` is a full clause with the reason. */
void feed_gone(struct feed *f, uint32_t reason, const char *why);
/* Ends the request with the problem of this enum feed_fault. */
void feed_refuse(struct feed *f, uint32_t fault);
/* Completes a request whose response is an error (problem+json). */
void feed_finish(struct feed *f);
void shares_release(struct feed *f);
/* Releases everything except the request. */
void feed_release(struct feed *f);

/* changes_cursor.c */

/* Encodes the current positions in the arena. Returns NULL if out of memory. */
const char *feed_cursor(const struct feed *f, struct kvs_arena *arena);
/* Makes the request copy the partitions, starting with number `from`. */
void feed_copies(struct feed *f, uint32_t from);
/* Reads a cursor. Returns KVS_EINVAL with the reason in *ret_why; KVS_ENOTFOUND if the cursor
 * belongs to another table, in this cluster or in another one, or to another index; KVS_ESTATE if
 * the table was split while it was copied; KVS_ENOTLEADER if this server does not know of a split
 * yet. */
int feed_cursor_take(struct feed *f, struct kvs_slice text, const char **ret_why);
/* The hash of a request for the partitions from `first` up to, but without `end`, among `of`. */
uint64_t feed_query(const struct feed *f, uint64_t first, uint64_t end, uint64_t of);

#endif
