/* SPDX-License-Identifier: MIT
 *
 * transport-resp: the protocol of Redis. It keeps the state of connections, and sends their
 * commands to procedure-redis in frames (protocol/frame.h). README.md has the design.
 *
 *   resp.c        the plugin: options, listeners
 *   conn.c        a connection: its states and buffers;  socket.c  its bytes, with or without TLS
 *   session.c     takes commands from the input, and decides what goes into a frame
 *   call.c        one request to the storage service, with its retries
 *   job.c         what a connection waits for: a frame, what follows it, FLUSHALL
 *   multi.c       MULTI and WATCH, up to EXEC
 *   gaps.c        completes the reply of an EXEC that has commands about the connection
 *   blocked.c     a command that waits for data
 *   subscriber.c  a connection that has subscriptions;  backlog.c  one that does not read them
 *   lines.c       one poll for all connections of a loop that wait for a table
 *   clearance.c   what a unit needs before it may publish
 *   rounds.c      shares the time of a loop
 *   survey.c      the questions of a unit to other databases
 *   local.c       commands about the connection;  about.h  and about the server
 *   clients.c     CLIENT LIST and KILL, which visit all loops
 *   loops.c       letters to other loops, and connections that move there
 *   tracking.c    CLIENT TRACKING;  monitor.c  MONITOR
 *   inherit.c     gives a new database the settings of database 0
 *
 * Every loop has its own listeners and connections, in a hub. Nothing here is shared between loops
 * but the counters in struct resp. */
#ifndef RESP_PRIVATE_H
#define RESP_PRIVATE_H

#include <stdatomic.h>
#include <sys/queue.h>
#include <sys/types.h>

#include "../tls_files.h"
#include "about.h"
#include "call.h"
#include "kvs/transport.h"
#include "protocol/commands.h"
#include "protocol/frame.h"

#define HUB_MAX        64u
#define LISTENER_MAX   8u
#define ADDRESS_SIZE   96u
#define READ_SIZE      (64u << 10)
#define POLL_MS        8000u /* the longest wait of one request */
#define MEMBER_BUCKETS 4096u
#define UNKNOWN_LOGGED 64u
#define NEEDS_FACTS    (1u << 31) /* in addition to the flags of commands: one is INFO or CONFIG */
#define IS_MIXED       (1u << 30) /* and: they need a FRAME_MIXED */
#define NEEDS_NAMES    (1u << 28) /* and: one of them is CONFIG */
#define MAY_PUBLISH    (1u << 29) /* and: one of them is PUBLISH, or may run a script */

#define BUFFERS_FULL "OOM the buffers of this server are full: see buffers_size_max"

extern const struct kvs_mem_tag resp_memory;

enum cluster_commands { CLUSTER_NONE, CLUSTER_SLOTS, CLUSTER_ALL };

struct resp_conf {
    struct kvs_str_list listen, advertise;
    const char *table_prefix;
    uint32_t syncs_later; /* tables.durability is interval */
    uint64_t split_above_bytes;
    uint32_t cluster_commands; /* enum cluster_commands */
    int64_t database_count, connections_max;
    uint64_t buffers_size_max, retry_timeout_ms, drain_timeout_ms;
    struct tls_files tls;
};

struct listener {
    struct hub *hub;
    struct kvs_watch *watch; /* NULL while there are no free descriptors */
    int fd, rc;
    struct kvs_error err;
};

/* Work that waits for the time of its loop; see rounds.c. */
struct turn {
    TAILQ_ENTRY(turn) others;
    uint32_t is_awaited;
    void (*run)(struct turn *turn);
};

struct rounds {
    TAILQ_HEAD(turns, turn) turns;
    struct kvs_task next, end;
    uint32_t is_posted;
    uint64_t until_ns; /* 0: this round has done nothing yet */
};

struct hub {
    struct resp *resp;
    const struct kvs_host *host;
    uint32_t loop, listener_count, is_stopped;
    struct listener listeners[LISTENER_MAX];
    struct kvs_timer *sweep;
    uint64_t swept_ms; /* a coarse clock: it advances with each sweep */
    LIST_HEAD(, conn) conns;
    struct rounds rounds;
    LIST_HEAD(, line) lines;
    LIST_HEAD(, member) members[MEMBER_BUCKETS];
    LIST_HEAD(, conn) monitors;
    _Atomic uint32_t monitor_count;
    struct kvs_buf monitored; /* the commands of this round; see monitor.c */
    struct kvs_task monitored_end;
    uint32_t last_number;           /* of a member */
    uint32_t paused_count;          /* of calls */
    _Atomic size_t largest_backlog; /* of its connections, or somewhat more */
    struct stats stats;
    char scratch[READ_SIZE];
    uint32_t unknown_logged[UNKNOWN_LOGGED]; /* checksums of names that were logged */
};

struct resp {
    const struct kvs_host *host;
    const struct resp_conf *conf;
    struct command_index commands;
    struct tls_files files;
    struct tls_store tls; /* its `files` are NULL without TLS */
    gnutls_priority_t priority;
    struct hub *hubs[HUB_MAX];
    uint32_t hub_count;
    char endpoints[LISTENER_MAX][ADDRESS_SIZE + 16];
    uint64_t started_ms;
    unsigned char run_id[20];
    struct slowlog *slowlog;
    struct kvs_metric_ref *connections, *executed, *unknown;
    _Atomic uint32_t endpoint_count, is_draining, monitor_count;
    _Atomic uint32_t listing_count; /* tasks on their way between loops */
    _Atomic uint32_t search_count;  /* those that look for connections, which must not move then */
    _Atomic uint64_t conn_count, blocked_count, last_id, buffer_bytes;
    _Atomic uint64_t backlog_bytes; /* what is pushed to clients; not in buffer_bytes */
};

/* ---- loops.c --------------------------------------------------------------------------------- */

/* Calls `deliver` on the loop of a hub, with a copy of the bytes. Their ptr is NULL if there was no
 * memory for that. The caller must see to it that `conn`, which may be NULL, stays held. */
void letter_post(struct hub *to, struct conn *conn, struct kvs_slice bytes,
                 void (*deliver)(struct hub *hub, struct conn *conn, struct kvs_slice bytes));
/* Releases a connection on its own loop. Accepts NULL. */
void letter_release(struct conn *c);

/* Where the frames of a connection are served. */
struct affinity {
    uint32_t loop, streak; /* so many in a row on this loop */
    uint32_t has_helped;   /* it has left a loop that was saturated */
};

void affinity_note(struct conn *c, const struct kvs_request *req);
/* Moves the connection to a better loop, if there is one and nothing ties it to this one. Returns 1
 * if it is on its way; the hold of the caller has then gone with it. Only at the end of a round. */
int conn_move(struct conn *c);

/* ---- rounds.c -------------------------------------------------------------------------------- */

/* Whether there is time for more work in this round, and no other work waits. */
int round_has_time(struct hub *hub);
/* Has turn->run called in a later round, after the turns that wait already. */
void turn_await(struct hub *hub, struct turn *turn);
void turn_cancel(struct hub *hub, struct turn *turn);
void rounds_stop(struct hub *hub); /* runs the turns that wait */

/* ---- lines.c --------------------------------------------------------------------------------- */

/* The place of a connection in a line; see frame.h. */
struct member {
    LIST_ENTRY(member) in_line, in_bucket;
    struct line *line; /* NULL: it is in none */
    struct conn *conn;
    uint32_t database, number, frame_number;
    /* Never called within a pump; one follows. After EVENT_LOST it is in no line. */
    void (*told)(struct member *m, enum event_kind kind, struct kvs_slice body);
};

/* Adds the member to a frame, and first to the line for its table and token unless it is in one. */
void member_add(struct member *m, struct call *call);
/* Takes the body of the NOTE_LINE that answers such a frame. */
void member_confirm(struct member *m, struct kvs_slice note);
/* Does nothing if it is in no line. `is_known`: the leader may still have it, and must be told. */
void member_leave(struct member *m, int is_known);
void lines_sweep(struct hub *hub);

/* ---- the parts of a connection ---------------------------------------------------------------
 *
 * Each has its own file. Its `init` is called once, `weigh` adds up its buffers, and `end` is the
 * only way out of it: that frees them, and leaves it as new. */

struct weight {
    size_t size;
    uint32_t failed; /* one of the buffers has run out of memory */
};

static inline void weigh(struct weight *w, const struct kvs_buf *b)
{
    w->size += b->cap;
    w->failed |= b->failed;
}

enum job_kind {
    JOB_PIPELINE,
    JOB_EXEC,
    JOB_PUBLISH,
    JOB_ASK,
    JOB_SURVEY,
    JOB_YIELD,
    JOB_WAIT,
    JOB_RETRY,
    JOB_FLUSHALL,
    JOB_TRACK,
    JOB_LIST
};

/* What a BUSY connection does. */
struct job {
    enum job_kind kind;
    struct call *call;        /* kept for the next job; or NULL */
    size_t len;               /* bytes of commands in the frame */
    uint32_t count;           /* their number */
    uint64_t began_ns;        /* when they were sent */
    uint32_t count_max;       /* for the next frame, if the last one was cut short; or 0 */
    struct kvs_buf publishes; /* commands that are still to follow the units of the frame */
    struct kvs_buf yield;     /* the body of a NOTE_YIELD that is still to be followed */
    uint64_t intent;          /* that the last of `publishes` closes, or 0 */
};

struct clearance {
    enum clearance_kind kind; /* for the next frame that may publish */
    uint32_t is_needed;       /* `bytes` is the body of a NOTE_ASK */
    uint32_t ask_count;       /* for the same unit */
    uint64_t intent;          /* that is open, or 0 */
    struct kvs_buf bytes;     /* the rest of its ADDED_CLEARANCE */
};

#define SURVEY_CALLS 16u

struct survey {
    struct kvs_buf questions; /* that have no answers yet; the first is being asked */
    struct kvs_buf replies;   /* to that one */
    struct kvs_buf answers;   /* for the next frame */
    uint32_t next;            /* database to ask */
    struct call *calls[SURVEY_CALLS];
    struct kvs_timer *timer;
};

struct multi {
    enum { MULTI_NONE, MULTI_QUEUING, MULTI_FAILED } state;
    struct kvs_buf queued; /* the commands since MULTI */
    uint32_t flags, count; /* of all of them */
    struct kvs_buf watches;
    uint32_t is_sent;          /* a further EXEC is only a repetition */
    uint32_t watched_database; /* CHANNELS_DB: several */
};

struct gaps {
    uint32_t is_open; /* the reply of an EXEC is incomplete */
    struct kvs_buf pieces, counts;
    size_t pieces_at, counts_at; /* the bytes before these are used up */
};

struct blocked {
    uint32_t is_on;
    struct kvs_buf note; /* the body of its last NOTE_BLOCK */
    uint64_t until_ms;   /* on the monotonic clock */
    struct member member;
    struct kvs_timer *timer; /* while it waits for its line, unless it has no timeout */
};

enum tracking_option {
    TRACKING_ON = 1,
    TRACKING_BCAST = 2,
    TRACKING_OPTIN = 4,
    TRACKING_OPTOUT = 8,
    TRACKING_NOLOOP = 16
};

struct tracking {
    uint32_t options;
    uint32_t is_excepted;    /* CLIENT CACHING applies to the next command */
    struct kvs_buf prefixes; /* each sized */
    struct kvs_buf held;     /* sized invalidations that must not overtake the replies of a frame */
    struct tracker *trackers; /* one for each database that it has used */
    struct conn *redirect;    /* held, and maybe on another loop; or NULL */
};

struct monitor {
    LIST_ENTRY(conn) others;
    uint32_t is_on;
    uint64_t checked_ms;   /* by hub.swept_ms */
    struct kvs_buf rights; /* a byte for each table: 0 if it is not known */
};

struct subscriber {
    uint32_t counts[3]; /* of its channels, patterns and shard channels */
    struct member member;
    /* With a leader of 0.3, it is in no line but has its own poll; see FRAME_SUBSCRIBER. */
    uint64_t id, received;
    struct call *poll; /* NULL: there is none in progress */
};

/* ---- conn.c, socket.c ------------------------------------------------------------------------ */

/*   HANDSHAKE -> READY <-> BUSY       BUSY: a job is in progress, and later commands wait
 *                  |        |         CLOSING: the output is sent; the input is ignored
 *                  v        v         DEAD: the socket is closed. Any state can lead here
 *                   CLOSING -> DEAD */
enum conn_state { CONN_HANDSHAKE, CONN_READY, CONN_BUSY, CONN_CLOSING, CONN_DEAD };

/* CLIENT REPLY. SKIP becomes SKIPPING with the next command, and ON with the one after it. */
enum reply_mode { REPLY_ON, REPLY_OFF, REPLY_SKIP, REPLY_SKIPPING };

struct conn {
    struct hub *hub;
    LIST_ENTRY(conn) others;
    enum conn_state state;
    int fd;
    gnutls_session_t tls; /* or NULL */
    uint32_t has_unsent;  /* GnuTLS has kept bytes of the last send */
    struct kvs_watch *watch;
    uint32_t events; /* that the watch waits for */
    uint32_t holds;  /* reasons why it must not be freed: calls, tasks, functions that use it */
    _Atomic uint32_t is_gone; /* it is DEAD; for the loops that redirect to it */
    uint32_t has_ended;       /* the client has sent everything */
    uint32_t is_interrupted;  /* it was refused in the middle of a command */
    uint32_t is_shut;         /* the server has sent everything */
    struct kvs_task wake;     /* pumps at the end of the round */
    struct turn turn;         /* pumps in a later one */
    uint32_t is_woken, needs_pump;
    STAILQ_HEAD(, call) answered;
    uint64_t id, opened_ms;
    uint64_t heard_ms;          /* by hub.swept_ms */
    const struct command *last; /* or NULL */
    uint64_t stalled_ms;        /* since when the server waits for the client; 0: it does not */
    char peer[ADDRESS_SIZE];

    struct kvs_buf in, output;
    size_t in_at, sent;      /* the bytes before these are used up */
    size_t counted;          /* its share of resp.buffer_bytes */
    size_t backlog;          /* and of resp.backlog_bytes */
    uint32_t is_pushed_to;   /* its output holds messages */
    struct kvs_timer *pause; /* the socket is full, so it executes nothing for now */
    uint32_t reads_late;     /* a pause has not helped */
    struct scanner scanner;  /* of the command at in_at */
    struct out out;          /* for replies: to `output`, or to `muted` */
    struct kvs_buf muted;
    enum reply_mode reply;

    struct kvs_buf authorization, name; /* the header for requests; CLIENT SETNAME */
    uint32_t is_admitted;
    uint32_t database;
    /* Until then, by hub.swept_ms, it sends no FRAME_MIXED; and nothing else that 0.3 refuses. */
    uint64_t unmixed_until_ms, plain_until_ms;

    struct affinity affinity;
    struct job job;
    struct multi multi;
    struct gaps gaps;
    struct clearance clearance;
    struct survey survey;
    struct blocked blocked;
    struct subscriber subscriber;
    struct tracking tracking;
    struct monitor monitor;
};

static inline int is_subscribed(const struct conn *c)
{
    return (c->subscriber.counts[0] | c->subscriber.counts[1] | c->subscriber.counts[2]) != 0;
}

static inline int is_plain(const struct conn *c)
{
    return c->hub->swept_ms < c->plain_until_ms;
}

static inline void conn_buf_init(const struct conn *c, struct kvs_buf *b)
{
    kvs_buf_init(b, c->hub->host, &resp_memory);
}

void conn_new(struct hub *hub, int fd, const char *peer);
/* Adds it to a hub, on the loop of that. Returns 0, or a code if its socket cannot be watched. */
int conn_attach(struct conn *c, struct hub *hub);
void conn_detach(struct conn *c);
void conn_state_set(struct conn *c, enum conn_state to);
/* Executes what can be executed, sends the output, and waits for the next event. The connection may
 * be freed afterwards, unless it is held. Only for callbacks of the host: nothing that it calls may
 * call it again. */
void conn_pump(struct conn *c);
/* Has it pumped soon, unless that happens earlier. */
void conn_wake(struct conn *c);
/* The caller must hold the connection. */
void conn_close(struct conn *c);
/* Closes the connection when its output is sent, after this error unless it is NULL. */
void conn_refuse(struct conn *c, const char *error);
void conn_hold(struct conn *c);
void conn_release(struct conn *c);
/* Whether so much output waits that no more should be produced. */
int conn_is_congested(const struct conn *c);
/* Whether all connections together hold so much that this reply should be refused. */
int reply_is_too_much(const struct conn *c, size_t len);
/* Whether the client is still there, as far as its socket can tell right now. Otherwise closes the
 * connection. */
int conn_is_present(struct conn *c);
/* Adds the replies of a frame to the output, or sends them at once. */
void conn_reply(struct conn *c, struct kvs_slice replies);
/* Sends what the socket accepts, and counts the buffers. The caller must hold the connection. */
void conn_flush(struct conn *c);
/* Counts its buffers. Returns 0 if one has run out of memory. */
int conn_weigh(struct conn *c);
void conns_sweep(struct hub *hub);

int socket_open(struct conn *c);
/* Returns 0 when it is complete, KVS_EBUSY with the events to wait for, or another code. */
int socket_handshake(struct conn *c, uint32_t *ret_events);
/* Like recv and send. */
ssize_t socket_recv(struct conn *c, void *buf, size_t size);
ssize_t socket_send(struct conn *c, const void *buf, size_t len);
/* Whether the client has closed its side, though input may be unread. */
int socket_has_ended(const struct conn *c);
/* Tells the client that nothing more is sent. */
void socket_shut(struct conn *c);
void socket_close(struct conn *c);

/* ---- backlog.c ------------------------------------------------------------------------------- */

/* Adds a push message of RESP3 to the output. Subscribers that hold too much are disconnected, this
 * one or others, so it must not be called within a pump. */
void backlog_push(struct conn *c, struct kvs_slice push);
void backlog_add(struct conn *c, struct kvs_slice head, struct kvs_slice rest); /* for any bytes */
/* How much of buffers_size_max all backlogs together may have. */
uint64_t backlogs_share(const struct resp *r);
/* Updates its share of resp.backlog_bytes. */
void backlog_count(struct conn *c);
/* Whether it holds so much that it is disconnected if it stops reading. */
int backlog_is_large(const struct conn *c);
void backlogs_sweep(struct hub *hub);

/* ---- session.c ------------------------------------------------------------------------------- */

/* Answers the next command, or starts a job for the next ones. Returns 0 if none is complete. */
int session_step(struct conn *c);
/* The first command of a frame has not finished, and stays in the input. */
void session_repeat(struct conn *c);
/* Puts a command before the input, as if the client had sent it now. */
void session_insert(struct conn *c, struct kvs_slice command);
/* Removes `len` bytes of commands from the input. Those that need a leader get this error. */
void session_refuse(struct conn *c, size_t len, const char *error);
void session_reply_set(struct conn *c, enum reply_mode reply);
void unknown_count(struct conn *c, struct kvs_slice name);

static inline uint32_t flags_of(const struct command *command)
{
    int may_publish = command_is(command, FREES) && (command->flags & (NO_SCRIPT | CHANNELS)) != 0;

    return command->flags |
           (command->id == CMD_info || command->id == CMD_config ? NEEDS_FACTS : 0) |
           (command->id == CMD_config ? NEEDS_NAMES : 0) | (may_publish ? MAY_PUBLISH : 0);
}

/* ---- job.c ----------------------------------------------------------------------------------- */

void job_init(struct conn *c);
void job_weigh(const struct job *j, struct weight *w);
void job_end(struct conn *c); /* the connection closes, or has nothing to do */
/* Each makes the connection BUSY. job_pipeline takes commands from c->in_at on; `flags` are those
 * of all of them. job_exec takes those of c->multi. */
void job_pipeline(struct conn *c, size_t len, uint32_t count, uint32_t flags);
void job_exec(struct conn *c);
void job_flushall(struct conn *c);
void job_track(struct conn *c); /* tells the leader that the connection tracks, and replies OK */
/* The steps of a blocked command, whose context comes from the leader. */
void job_wait(struct conn *c, enum job_kind kind, struct kvs_slice context, uint64_t ms);
void job_retry(struct conn *c, struct kvs_slice context, struct kvs_slice command, int is_delayed);
/* For a job that an event or a timer ends. The first gives up its request, if it has one; the
 * second starts what follows, or makes the connection READY. */
void job_interrupt(struct conn *c);
void job_go_on(struct conn *c);
/* Takes the result of the commands of a subscriber. */
void job_subscribed(struct conn *c, size_t taken, struct kvs_slice replies);

/* ---- clearance.c ----------------------------------------------------------------------------- */

void clearance_init(struct conn *c);
void clearance_weigh(const struct clearance *has, struct weight *w);
void clearance_end(struct conn *c);
void clearance_sweep(struct conn *c); /* renews its intent */
/* Adds it to a frame that may publish, which uses it up. */
void clearance_add(struct conn *c, struct call *call);
/* Takes the body of a NOTE_ASK. */
void clearance_note(struct conn *c, struct kvs_slice note);
/* Sends the FRAME_INTENT for that, and takes its result. */
void clearance_ask(struct conn *c, struct call *call);
void clearance_answered(struct conn *c, struct kvs_slice channels, const char *error);
/* Starts the FRAME_PUBLISH that closes an intent, which may be 0. */
void intent_frame(struct call *call, enum frame_kind kind, uint64_t intent);
/* Ends the intent of a call that has no messages to pass on, if it has one. */
void intent_end(struct call *call);

/* ---- survey.c -------------------------------------------------------------------------------- */

void survey_init(struct conn *c);
void survey_weigh(const struct survey *s, struct weight *w);
void survey_end(struct conn *c);
/* Adds the answers to a frame whose commands may ask. After it, survey_used forgets them, unless
 * the same unit is sent again. */
void survey_add(struct conn *c, struct call *call);
void survey_used(struct conn *c, int has_progress);
/* Asks what is left to ask. Returns whether the job waits for that. */
int survey_goes_on(struct conn *c);

/* ---- multi.c --------------------------------------------------------------------------------- */

struct local;

void multi_init(struct conn *c);
void multi_weigh(const struct multi *m, struct weight *w);
void multi_end(struct multi *m);
/* Whether the command has to be queued. */
int multi_takes(const struct multi *m, const struct command *command);
/* Returns 0 if the command was refused. */
int multi_queue(const struct local *l, struct kvs_slice bytes);
/* A command was refused, so EXEC must fail. */
void multi_fail(struct multi *m);
void multi_watch(struct conn *c, struct kvs_slice note); /* the body of a NOTE_WATCH */
/* The commands. */
void multi_begin(const struct local *l);
void multi_exec(const struct local *l);
void multi_discard(const struct local *l);
void multi_unwatch(const struct local *l);

/* ---- gaps.c ---------------------------------------------------------------------------------- */

void gaps_init(struct conn *c);
void gaps_weigh(const struct gaps *g, struct weight *w);
void gaps_end(struct gaps *g);
/* Takes the replies of an EXEC or a FRAME_MIXED. If none is missing, they go to the output. */
void gaps_begin(struct conn *c, const struct output *o);
/* Takes the replies to its messages, or the error that stands for them. */
void gaps_published(struct gaps *g, struct kvs_slice replies, const char *error);
/* Moves the next piece to the output. Returns a command to execute now, unless its len is 0. */
struct kvs_slice gaps_next(struct conn *c);
/* Adds messages to the output, behind the reply that has gaps. */
void gaps_append(struct conn *c, struct kvs_slice bytes);

/* ---- blocked.c ------------------------------------------------------------------------------- */

/* The body of a NOTE_BLOCK, or of a NOTE_YIELD, which has no command. */
struct block_note {
    uint64_t timeout_ms;
    struct kvs_slice context, command;
};

enum blocked_end { BLOCKED_SERVED, BLOCKED_TIME, BLOCKED_FAILED, BLOCKED_GONE };

void blocked_init(struct conn *c);
void blocked_weigh(const struct blocked *b, struct weight *w);
/* Does nothing unless a command is blocked. */
void blocked_end(struct conn *c, enum blocked_end why);
struct block_note block_note_read(struct kvs_slice body);
/* A command is blocked, or is still blocked after another try. */
void blocked_begin(struct conn *c, struct kvs_slice note);
/* Starts the next wait and returns 1; or returns 0 if no command is blocked any more. */
int blocked_wait(struct conn *c);
/* After a FRAME_WAIT. Returns whether the job goes on. */
int blocked_waited(struct conn *c, int has_news, int has_failed);
/* Tells the leader that a blocked command will not be tried again, so that nobody waits for it. */
void blocked_withdraw(struct conn *c, struct kvs_slice note);

/* ---- subscriber.c ---------------------------------------------------------------------------- */

void subscriber_end(struct conn *c); /* it has no buffers, and starts as zero */
/* Starts the FRAME_SUBSCRIBER for its commands. */
void subscriber_frame(struct conn *c, struct call *call);
/* That frame has failed. */
void subscriber_fail(struct conn *c, const struct call *call, const char *error);
void subscriber_note(struct conn *c, enum note_kind kind, struct kvs_slice body);
/* Starts a poll if the connection needs one. */
void subscriber_poll(struct conn *c);

/* ---- tracking.c ------------------------------------------------------------------------------ */

void tracking_init(struct conn *c);
void tracking_weigh(const struct tracking *t, struct weight *w);
void tracking_end(struct conn *c);
/* The same when the connection closes. If it has redirected, that cache is told to empty itself. */
void tracking_abort(struct conn *c);
/* Adds to a frame for a database, if tracking is on. */
void tracking_add(struct conn *c, struct call *call);
/* Takes a NOTE_LINE or NOTE_PUSH of such a frame. */
void tracking_note(struct conn *c, enum note_kind kind, struct kvs_slice body);
/* Its replies are in the output. If it is in doubt, the client has to empty its cache. */
void tracking_replied(struct conn *c, int is_in_doubt);
/* Turns it on, with these options and prefixes. `take_redirect` is held, or NULL. */
void tracking_begin(struct conn *c, uint32_t options, struct kvs_slice prefixes,
                    struct conn *take_redirect);
/* The subcommands of CLIENT. */
void client_tracking(const struct local *l);
void client_caching(const struct local *l);
int64_t redirect_of(const struct tracking *t); /* as CLIENT GETREDIR replies */
void client_getredir(const struct local *l);
void client_trackinginfo(const struct local *l);

/* ---- monitor.c ------------------------------------------------------------------------------- */

void monitor_begin(const struct local *l);
void monitor_end(struct conn *c);
/* Shows these commands of a connection to the monitors, if there are any. */
void monitor_show(struct conn *c, uint32_t database, struct kvs_slice commands);

/* ---- local.c, clients.c ---------------------------------------------------------------------- */

struct local {
    struct conn *conn;
    struct out *out;
    const struct command *command;
    const struct kvs_slice *argv;
    uint32_t argc;
};

/* Whether the transport answers this command outside of MULTI. */
int is_local(const struct command *command);
void local_execute(const struct local *l);
/* Refuses and counts a subcommand. */
void local_unknown(const struct local *l);
void client_info(const struct local *l);
/* These make the connection BUSY. The last goes on with tracking_begin. */
void client_list(const struct local *l);
void client_kill(const struct local *l);
void client_redirect(const struct local *l, int64_t id, uint32_t options,
                     struct kvs_slice prefixes);

static inline int local_is(const struct local *l, uint32_t i, const char *word)
{
    return i < l->argc && is_word(l->argv[i], word);
}

#endif
