/* SPDX-License-Identifier: MIT
 *
 * A unit is one command, one EXEC or one script. It is an attempt: it may be dropped, and run
 * again. So whatever it does besides writing items waits in the request, or is noted in struct
 * savepoint, and unit_end keeps or drops all of it. */
#ifndef REDIS_UNIT_H
#define REDIS_UNIT_H

#include <stdarg.h>

#include "redis_frame.h"

struct request;

/* Why a unit is refused; failure.c has the replies. */
enum failure {
    FAILURE_NONE,
    FAILURE_CANCELED, /* storage has stopped the whole request; it overrides the others */
    FAILURE_READ_ONLY,
    FAILURE_DENIED,
    FAILURE_CHANNEL_DENIED,
    FAILURE_MEMORY,
    FAILURE_DISK_FULL,
    FAILURE_VALUE_SIZE,
    FAILURE_REPLY_SIZE,
    FAILURE_WRITE_LIMIT,
    FAILURE_PUBLISH_LIMIT,
    FAILURE_PUBLISH_REFUSED,
    FAILURE_DAMAGED,
    FAILURE_UNKNOWN_TYPE,
    FAILURE_COMMAND_TIME,
    FAILURE_SCRIPT_TIME,
    FAILURE_SCRIPT_MEMORY,
    FAILURE_WORDED,  /* see unit_fail */
    FAILURE_REMOVAL, /* these two have no reply; see store/removals.c */
    FAILURE_OWN_REMOVAL,
    FAILURE_MEASURED, /* nor have these; see replies.c */
    FAILURE_CONGESTED,
    FAILURE_COUNT
};

/* Up to UNIT_REFUSED, the attempt is the last one. */
enum unit_outcome {
    UNIT_KEPT,
    UNIT_BLOCKED,    /* kept; a note takes the place of its reply */
    UNIT_UNFINISHED, /* kept; it has more to do, as a FLUSHDB may, and stays in the input */
    UNIT_REFUSED,    /* dropped; its reply is the error of its failure */
    UNIT_NEEDS,      /* dropped; a note says what it needs, and the transport sends it again */
    UNIT_SPLIT,      /* dropped; its commands run one by one */
    UNIT_EARLY,      /* dropped; it is sent again, until a removal has ended */
    UNIT_AT_ONCE,    /* dropped; it runs again with removes_at_once */
    UNIT_MEASURED,   /* dropped; its reply fits, so it runs again with is_measured */
    UNIT_CANCELED,   /* dropped with the whole request, which storage may repeat */
};

/* What the transport has to fetch before the unit can run. Answers come before a clearance. */
struct need {
    enum note_kind kind; /* NOTE_QUESTIONS, NOTE_ASK, or 0 */
    /* The questions; or else the channels of its scripts, also those that are cleared. */
    struct kvs_buf body;
    uint32_t is_previewing; /* later scripts run only to add their channels */
};

/* What a unit has used of its limits. */
struct budget {
    uint64_t scripts_ns;               /* that its scripts have taken */
    uint64_t script_deadline_ns;       /* of the one that runs, or 0 */
    uint64_t steps, began_ns;          /* see call_spend */
    uint32_t has_looked, is_penalized; /* at the clock, and what it has found then */
    size_t published_size;
};

/* To where a drop goes back. */
struct savepoint {
    size_t output_len, notes_len, effects_len, reads_len;
    uint64_t library_uses, stream_block, credit_bytes; /* of struct database */
};

struct unit {
    struct savepoint start;
    size_t reply_at; /* in the output; the replies to MULTI and its commands come before */
    uint32_t reply_size_max;
    enum failure failure;      /* the first one */
    enum unit_outcome outcome; /* a command may choose how it is kept; unit_end decides */
    const char
        *command_at; /* in the input: its last command, or the first that needs a clearance */
    struct need need;
    struct budget budget;
    struct drafts *drafts; /* see store/drafts.c */
    uint64_t postponed;    /* for each removal that it has postponed, a bit chosen by the id */
    uint64_t replaced;     /* the same for each string that store/loans.c has written */
    const struct command *crossing; /* with which it has left its slot, or NULL; see slots.c */
    uint32_t slot_plus_one;         /* 0: it has used no key yet */
    uint32_t removes_at_once, is_measured;
    uint32_t has_page; /* beside which it may return more; see replies.c */
    uint32_t has_written;
    uint32_t is_read;   /* it is one command that could as well run again; see abridge.c */
    uint32_t only_adds; /* all its writes so far were those of commands that add data */
    uint32_t is_series; /* it has several commands only so that they share a draft or a head */
};

/* ---- unit.c ---------------------------------------------------------------------------------- */

struct savepoint savepoint_of(const struct request *r);
void unit_begin(struct request *r);
enum unit_outcome unit_end(struct request *r);
/* Releases the effects of all units that were kept; or drops them, if rc refuses the request. */
void units_finish(struct request *r, int rc);

/* ---- failure.c ------------------------------------------------------------------------------- */

enum failure failure_of_write(int rc); /* for a code of put, del or touch other than 0 */
/* Refuses the unit with this error, unless it has failed already. */
void unit_fail(struct request *r, const char *fmt, ...) KVS_PRINTF(2, 3);
void unit_vfail(struct request *r, const char *fmt, va_list args) KVS_PRINTF(2, 0);
void reply_failure(struct request *r);

#endif
