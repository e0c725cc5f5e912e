/* SPDX-License-Identifier: MIT
 *
 * Requests to the storage service: call.c and inherit.c. A part of resp_private.h. */
#ifndef RESP_CALL_H
#define RESP_CALL_H

#include <sys/queue.h>

#include "kvs/transport.h"
#include "protocol/frame.h"

struct conn;
struct hub;
struct line;

#define CHANNELS_DB UINT32_MAX /* stands for the table of the channels */

/* A frame on its way to the leader of a table and back. If it has certainly had no effect, it is
 * sent again for retry_timeout. A missing table is created.
 *
 *   IDLE -> SENT -> IDLE, and `done` is called
 *            ^ |
 *            | v
 *           PAUSED, or CREATING the table
 *
 * A response only puts the call into conn.answered. It goes on in calls_collect, or without a
 * connection at the end of the round. So `done` never runs within the function that has sent or
 * canceled it. */
struct call {
    struct kvs_request req; /* must be first */
    struct hub *hub;
    struct conn *conn; /* NULL if it belongs to a line; then it has the next three */
    struct line *line;
    struct kvs_buf authorization;
    struct kvs_task collection;
    enum { CALL_IDLE, CALL_SENT, CALL_CREATING, CALL_INHERITING, CALL_PAUSED } state;
    uint32_t is_answered;
    struct call *heir; /* that waits for this one; see inherit.c */
    STAILQ_ENTRY(call) answered;
    /* Set by the caller, with frame_begin: */
    struct kvs_buf frame;
    size_t head_len; /* of the frame without its additions */
    enum frame_kind kind;
    uint64_t intent; /* that the frame needs closed, or 0 */
    uint32_t database, may_write, may_create;
    uint64_t wait_ms;
    uint32_t is_delayed; /* it is sent after a short pause, so that a series cannot hold the loop */
    /* `error` is NULL if `output` is valid; otherwise it is the text of an error reply. */
    void (*done)(struct call *call, struct kvs_slice output, const char *error);
    uint32_t status;       /* of the last response; valid in `done` */
    uint32_t is_in_doubt;  /* the error says that the outcome is unknown */
    uint32_t is_abandoned; /* `done` will not be called, and the call frees itself */
    uint32_t has_created;  /* it has had to create its table */
    uint64_t first_ns;     /* when it first failed; 0: it has not */
    struct kvs_timer *timer;
    char table[KVS_TABLE_NAME_SIZE_MAX + 1], wait_text[24];
};

struct call *call_new(struct conn *c);
struct call *call_for_line(struct hub *hub, struct line *line, struct kvs_slice authorization);
/* Frees a call, now or when its request has ended. Accepts NULL. */
void call_abandon(struct call *call);
/* To be called when the client may have left: its write then no longer waits for a leader. */
void call_doubt(struct call *call);
/* Starts call->frame for the connection's database, without the right to write. */
void frame_begin(struct call *call, enum frame_kind kind, int with_facts, struct kvs_slice context);
/* Adds to the head of a frame, before its commands are appended. The body has two parts. */
void frame_add(struct call *call, enum addition_kind kind, struct kvs_slice head,
               struct kvs_slice rest);
void frame_add_names(struct call *call); /* for its database */
/* Whether it has failed because its leader runs 0.3, which has not executed it. */
int call_is_too_new(const struct call *call);
void call_send(struct call *call);
/* Copies the settings of database 0 to the table that a call has created, as far as its token may.
 * Then calls call_resume. */
void inherit_begin(struct call *call);
void call_resume(struct call *call);
/* Lets the calls of this connection go on that have their responses. Only conn.c calls it. */
void calls_collect(struct conn *c);
/* Sends a frame whose result nobody needs. The call frees itself. */
void call_send_last(struct call *call);
/* The `done` of such a call. It sends the commands for which the procedure has had no time. */
void call_last_done(struct call *call, struct kvs_slice output, const char *error);

struct identity {
    uint32_t has_token; /* 0: the server has admitted it without looking at one */
    uint32_t is_admin;  /* of all databases */
};

/* Asks the host whether it accepts the connection's token. Returns NULL, or the error reply. `ret`
 * may be NULL. */
const char *token_refusal(struct conn *c, struct identity *ret);
/* Appends the patterns of the tables that it covers, for kvs_table_in. */
void token_tables(struct conn *c, struct kvs_buf *b);

/* Whether the connection's token may read this table. */
int token_may_read(struct conn *c, uint32_t database);

#endif
