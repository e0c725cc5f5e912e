/* SPDX-License-Identifier: MIT
 *
 * What the transport tells about its server; a part of resp_private.h.
 *
 *   about.c     CLUSTER, and the facts for INFO
 *   stats.c     the counters among them
 *   describe.c  COMMAND
 *   slowlog.c   SLOWLOG and LATENCY */
#ifndef RESP_ABOUT_H
#define RESP_ABOUT_H

#include <stdatomic.h>

#include "protocol/commands.h"

struct conn;
struct local;
struct resp;

enum total {
    TOTAL_ACCEPTED,
    TOTAL_COMMANDS,
    TOTAL_INPUT,
    TOTAL_OUTPUT,
    TOTAL_REJECTED,
    TOTAL_ERRORS,
    TOTAL_READS,
    TOTAL_WRITES,
    TOTAL_COUNT
};

#define ERROR_CODE_COUNT 16u

/* Only its loop writes them, and all read them. */
struct stats {
    _Atomic uint64_t totals[TOTAL_COUNT], rates[TOTAL_COUNT]; /* the latter in the last second */
    uint64_t swept[TOTAL_COUNT];
    _Atomic uint64_t errors[ERROR_CODE_COUNT];
    struct {
        _Atomic uint64_t calls, ns, rejected, failed;
    } commands[COMMAND_COUNT];
};

static inline void counter_add(_Atomic uint64_t *counter, uint64_t n)
{
    atomic_store_explicit(counter, atomic_load_explicit(counter, memory_order_relaxed) + n,
                          memory_order_relaxed);
}

/* ---- about.c, describe.c --------------------------------------------------------------------- */

void about_command(const struct local *l);
void about_cluster(const struct local *l);
/* The facts for INFO; see frame.h. */
void about_server(const struct conn *c, struct kvs_buf *b);

/* ---- stats.c, slowlog.c ---------------------------------------------------------------------- */

void stats_command(struct conn *c, const struct command *command, uint64_t ns);
/* The same for a series of commands. Returns their number. */
uint32_t stats_commands(struct conn *c, struct kvs_slice commands, uint64_t ns_each);
/* `command` may be NULL. `error` begins with its code. */
void stats_error(struct conn *c, const struct command *command, struct kvs_slice error,
                 int was_executed);
void stats_note(struct conn *c, struct kvs_slice body); /* of a NOTE_ERROR */
void stats_sweep(struct stats *s);                      /* once a second */
void stats_write(const struct resp *r, struct kvs_buf *b);

/* Appends the patterns of the tables that its token covers, for kvs_table_in. In call.c. */
void token_tables(struct conn *c, struct kvs_buf *b);
struct slowlog *slowlog_new(const struct kvs_host *host);
void slowlog_free(const struct kvs_host *host, struct slowlog *log);
/* Lists the request of the connection's job. */
void slowlog_add(struct conn *c, struct kvs_slice commands, uint32_t count, uint64_t ns);
void slowlog_command(const struct local *l);
void latency_command(const struct local *l);

#endif
