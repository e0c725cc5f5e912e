/* SPDX-License-Identifier: MIT
 *
 * Shared by the files changes*.c, which return the changes of a table: either one page, or a stream
 * of pages in a single response. With after=start, a request first copies all items, one partition
 * after the other.
 *
 *   changes_query.c   reads the request and the cursor
 *   changes.c         collects changes, and waits for them
 *   changes_read.c    reads them on the loop of their partition
 *   changes_away.c    reads them on another server if this one has no replica
 *   changes_answer.c  writes pages, streams and errors */
#ifndef STORAGE_CHANGES_H
#define STORAGE_CHANGES_H

#include "api/api.h"

#define FOLLOW_PARTITIONS_MAX 256u /* maximum number of partitions in one request */

/* Reasons why changes cannot be returned. If there are several, the one with the highest number is
 * reported. */
enum follow_fault {
    FOLLOW_OK = 0,
    FOLLOW_SILENT,    /* a replica has lost contact with its leader, so changes may be missing */
    FOLLOW_MOVED,     /* this server no longer has the replica */
    FOLLOW_BUSY,      /* too many requests are waiting on another server */
    FOLLOW_NO_MEMORY, /* out of memory */
    FOLLOW_TOO_OLD,   /* the changes after this position were deleted, or are damaged */
    FOLLOW_LOST,      /* changes that the client has received were lost */
    FOLLOW_DROPPED,   /* the table was dropped */
};

enum follow_form {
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
enum follow_phase { FOLLOW_LOOK, FOLLOW_SETTLE, FOLLOW_REST, FOLLOW_END };

/* What a share of this server does, on the loop of its partitions.
 *
 *          visit            has to wait for its turn or the journal
 *   IDLE --------> READING <=======================================> RESUMED
 *     ^             |  |  ^     (back: FOLLOW_SETTLE reads all again)    |
 *     |--- done ----'  |  '------- visit ------.                         |
 *     |                '-- settled --> WATCHING --> WOKEN                |
 *     '------------------------------- done -----------------------------'
 *
 * The next visit ends WATCHING and WOKEN alike. */
enum share_state { SHARE_IDLE, SHARE_READING, SHARE_RESUMED, SHARE_WATCHING, SHARE_WOKEN };

struct follow;
struct follow_share;
struct follow_call;

/* One partition of a request, and the position after which its changes are wanted. */
struct followed {
    struct partition_watch watch;
    struct follow_share *share;
    struct version at;
    uint32_t partition;
    uint32_t from_now; /* start at the current end of the log; `at` is not set yet */
    /* Number of steps in which items of this partition were copied. Unlike reading changes, such a
     * step does not move `at`. */
    uint32_t steps;
};

/* The partitions of a request that are read by one loop of this server, or by one other server. */
struct follow_share {
    struct kvs_task visit, woken;
    struct follow *follow;
    struct followed **parts; /* [count] */
    int node;                /* index of the other server in the map; -1: this server */
    uint32_t loop, count;
    struct kvs_buf out;  /* changes as lines of JSON */
    uint32_t fault;      /* enum follow_fault */
    uint32_t is_silent;  /* a replica has lost contact with its leader */
    uint32_t is_damaged; /* the reason for FOLLOW_TOO_OLD is that the journal cannot be read */
    uint32_t rests;      /* the last visit has ended in SHARE_WATCHING */
    uint32_t is_asked;   /* it is visited in this phase; used by the loop of the request */
    /* Used by the loop that reads. first: index of the partition at which it has begun; done:
     * number of partitions read. */
    uint32_t first, done;
    enum share_state state;
    int64_t looked; /* bytes of the log that were read for this page */
    int64_t room;   /* bytes that may still be read in this round */
    struct kvs_journal_read read;
    uint32_t has_read;        /* `read` has a result */
    struct kvs_slice batches; /* the part of the result that has not been used yet */
    uint64_t read_end;        /* high watermark when the read was started */
    /* Next share in the loop's ring of shares that wait for their turn. */
    struct follow_share *behind;
    struct follow_call *call; /* the call to the other server that is in progress, or NULL */
};

struct follow {
    struct storage *svc;
    struct kvs_request *req;
    uint32_t table_id, values, is_away; /* is_away: the request comes from another server */
    uint64_t max_bytes, share_bytes, query, until_ns;
    struct kvs_slice prefix;
    struct followed *parts; /* [part_count], sorted by number */
    uint32_t part_count;
    uint32_t copying; /* index of the partition being copied; part_count: none */
    /* How far the partition `copying` has been copied. While a loop reads that partition, only that
     * loop may access this. */
    struct copied *copied;
    struct follow_share *shares; /* [share_count] */
    uint32_t share_count;
    struct gather gather; /* waits for the shares of the current phase */
    struct kvs_task visited;
    enum follow_phase phase; /* changes only between visits */
    /* Used only on the loop of the request. */
    uint32_t is_woken, has_place;
    /* The request starts at the current position, so a replica that is slightly behind is good
     * enough. */
    uint32_t is_first;
    uint32_t has_copied; /* the copy has been completed since the last page */
    struct kvs_timer *timer;
    /* Only for streams. */
    uint32_t form;      /* enum follow_form */
    uint32_t has_begun; /* the first page was sent, together with the status */
    uint64_t ends_ns;
    struct kvs_buf piece; /* the page being sent */
    uint64_t piece_size;  /* number of bytes that this page adds to storage.pieces */
};

/* Whether this partition will be copied later. Until then, its changes are not needed. */
static inline int follow_is_later(const struct followed *d)
{
    const struct follow *f = d->share->follow;

    return f->copying < f->part_count && d > &f->parts[f->copying];
}

static inline int follow_is_copying(const struct followed *d)
{
    const struct follow *f = d->share->follow;

    return f->copying < f->part_count && d == &f->parts[f->copying];
}

/* Number of partitions of a share that are read now. The ones after them are copied later. */
static inline uint32_t follow_active(const struct follow_share *sh)
{
    uint32_t n = sh->count;

    while (n > 0 && follow_is_later(sh->parts[n - 1])) {
        n--;
    }
    return n;
}

extern const struct kvs_mem_tag follow_memory;

/* changes.c */

/* Starts a request. Everything but its shares must be set. */
void follow_begin(struct follow *f, const struct table *t);
/* Starts to collect changes for the next page of a stream. */
void follow_look(struct follow *f);
/* Whether there are changes or a fault to return. */
int follow_has_news(const struct follow *f);
/* The fault to report, enum follow_fault. */
uint32_t follow_fault(const struct follow *f);
/* Called on the loop of the request when another server has responded. */
void follow_answered(struct follow_share *sh);

/* Called on the loop of the request when a watch has fired. The task is follow_share.woken. */
void follow_woken(struct kvs_task *task);

/* changes_read.c */

/* Reads the partitions of a share, then calls gather_answered; the task is follow_share.visit. */
void follow_read(struct kvs_task *task);

/* changes_away.c */

/* Asks another server for the changes of its share. That server may wait up to wait_ms for changes.
 * Calls follow_answered later, unless it returns KVS_ENOMEM. */
int follow_ask(struct follow_share *sh, uint64_t wait_ms);
/* Makes sure that the response to a call in progress is ignored. */
void follow_leave(struct follow_share *sh);
/* Encodes the page, or the fault, for another server. */
void follow_encode(const struct follow *f, uint32_t fault, struct kvs_buf *b);

/* changes_answer.c */

/* Turns the request into a stream. Called before follow_begin. */
void follow_lasts(struct follow *f, uint32_t form);
/* Sends the page that was collected. It may be empty. */
void follow_answer(struct follow *f);
/* Sets the response to 410: the client must start again. `why` is a full clause with the reason. */
void follow_gone(struct follow *f, uint32_t reason, const char *why);
/* Completes a request whose response is an error (problem+json). */
void follow_finish(struct follow *f);
/* Releases everything except the request. */
void follow_release(struct follow *f);

/* changes_query.c */

/* Encodes the current positions in the arena. Returns NULL if out of memory. */
const char *follow_cursor(const struct follow *f, struct kvs_arena *arena);
/* Makes the request copy the partitions, starting with number `from`. Returns 0 or KVS_ENOMEM. */
int follow_copies(struct follow *f, uint32_t from);

#endif
