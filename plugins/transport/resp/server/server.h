/* SPDX-License-Identifier: MIT
 *
 * Commands about the server.
 *
 *   about.c     the facts for INFO;  stats.c  the counters among them
 *   cluster.c   CLUSTER
 *   traffic.c   what the host counts of commands
 *   audit.c     what the audit trail records of them
 *   describe.c  COMMAND
 *   slowlog.c   SLOWLOG and LATENCY
 *   monitor.c   MONITOR */
#ifndef RESP_SERVER_H
#define RESP_SERVER_H

#include "storage/storage.h"

/* A command that the transport answers itself. */
struct local {
    struct conn *conn;
    struct out *out;
    const struct command *command;
    const struct kvs_slice *argv;
    uint32_t argc;
};

static inline int local_is(const struct local *l, uint32_t i, const char *word)
{
    return i < l->argc && is_word(l->argv[i], word);
}

/* ---- about.c, cluster.c, describe.c ---------------------------------------------------------- */

struct address {
    char host[ADDRESS_SIZE * 3];
    int64_t port;
};

void address_read(struct kvs_slice url, struct address *ret); /* with or without a scheme */
void address_of(const struct conn *c, struct address *ret);   /* at which its client finds us */

static inline const char *server_mode(const struct conn *c)
{
    return has_shards(c) ? "cluster" : "standalone";
}

void about_command(const struct local *l);
void about_role(const struct local *l);    /* READONLY and READWRITE */
void about_cluster(const struct local *l); /* may make the connection BUSY */
/* The facts for INFO and CONFIG; see redis_frame.h. */
void about_server(const struct conn *c, struct kvs_buf *b);
void about_settings(const struct conn *c, struct kvs_buf *b); /* only those that CONFIG reads */

/* ---- beliefs.c ------------------------------------------------------------------------------- */

void belief_note(struct conn *c, uint32_t partition); /* the client has sent a key of it */
void belief_end(struct conn *c);                      /* it has got a new map, or has left */
/* Whether this frame has to list the keys of its partition, wherever that is led. */
int belief_covers(const struct call *call);

/* ---- stats.c, traffic.c, slowlog.c ----------------------------------------------------------- */

void stats_command(struct conn *c, const struct command *command, uint64_t ns);
/* The same for the rows in the first `len` bytes of a frame's commands. Returns their number. */
uint32_t stats_commands(struct conn *c, const struct kvs_buf *rows, size_t len, uint64_t ns_each);
/* Tells the host of the commands of a call of the job, within its `done`.
 * `rows` may go on beyond them. `o` is NULL if they were refused as a whole. */
void stats_frame(struct call *call, struct kvs_slice commands, const struct kvs_buf *rows,
                 uint64_t ns, const struct output *o);
/* `command` may be NULL. `error` begins with its code. */
void stats_error(struct conn *c, const struct command *command, struct kvs_slice error,
                 int was_executed);
void stats_note(struct conn *c, struct kvs_slice body); /* of a NOTE_ERROR */
void stats_sweep(struct stats *s);                      /* once a second */
void stats_reset(struct resp *r);
void stats_write(const struct resp *r, struct kvs_buf *b);

void unknown_count(struct conn *c, struct kvs_slice name);
void cross_slot_count(const struct call *call, struct kvs_slice name);
/* Refuses and counts a subcommand, unless it is HELP. */
void local_unknown(const struct local *l);

struct slowlog *slowlog_new(const struct kvs_host *host);
void slowlog_free(const struct kvs_host *host, struct slowlog *log);
/* Lists a request of a connection. */
void slowlog_add(const struct call *call, struct kvs_slice commands, uint32_t count, uint64_t ns);
void slowlog_command(const struct local *l);
void latency_command(const struct local *l);

/* ---- audit.c; see also storage.h ------------------------------------------------------------- */

struct kvs_slice row_key(const char *commands, struct row row); /* its first key, or ptr is NULL */
/* Has the arguments of stats_frame. */
void audit_frame(const struct call *call, struct kvs_slice commands, const struct kvs_buf *rows,
                 const struct output *o);
/* Reports a command that the transport has answered, with its error reply if it has one. */
void audit_command(const struct conn *c, struct kvs_slice bytes, struct kvs_slice error);
/* For a connection that ends: reports the changes that its next unit has ordered from other
 * partitions, such as SCRIPT FLUSH. */
void audit_questions(const struct conn *c);
void audit_flushall(const struct conn *c, uint32_t status);
void audit_sign_in(const struct conn *c, const struct identity *who, struct kvs_slice user,
                   uint32_t status);

/* ---- monitor.c ------------------------------------------------------------------------------- */

struct monitor {
    LIST_ENTRY(conn) others;
    uint32_t is_on;
    uint64_t checked_ms;   /* by hub.swept_ms */
    struct kvs_buf rights; /* a byte for each table: 0 if it is not known */
};

void monitor_begin(const struct local *l);
void monitor_end(struct conn *c);
/* Shows these commands of a connection to the monitors, if there are any. */
void monitor_show(struct conn *c, uint32_t database, struct kvs_slice commands);
/* Whether a command for the channels may name keys, which such a token must not see. */
int names_notifications(const struct kvs_slice *argv, uint32_t argc);

#endif
