/* SPDX-License-Identifier: MIT
 *
 * Information about a cluster, shared by commands: its problems, quorum, jobs and partitions. */
#ifndef CTL_CLUSTER_H
#define CTL_CLUSTER_H

#include "frame/ctl.h"

/* ---- trouble.c ------------------------------------------------------------------------------- */

struct trouble {
    char mark; /* 'X': requests are refused; '!': requests work, but something needs attention */
    const char *subject, *text, *advice; /* advice: a command, or a sentence; may be "" */
    uint64_t since_at, mends_in_ms;      /* 0: unknown */
};

struct troubles {
    struct trouble *list; /* the most severe first */
    size_t count;
};

/* The number of partitions that a server leads, holds, and holds without being in sync. */
struct standing {
    uint64_t leads, holds, behind;
};

/* Returns the problems that the cluster reports. */
struct troubles troubles_find(struct ctl *ctl, const json_t *cluster);
void troubles_print(struct ctl *ctl, const struct troubles *t, size_t most);
/* Prints a table of partitions with a replica that is behind. */
void behind_print(struct ctl *ctl, const json_t *map, size_t most);
/* Returns a text such as "one partition refuses writes", or "" if the cluster is healthy. */
const char *troubles_headline(struct ctl *ctl, const json_t *cluster, const struct troubles *t);
struct standing standing_of(const json_t *map, const char *node);
/* Describes the state of a server in up to three words, and sets its mark. */
const char *node_state(struct ctl *ctl, const json_t *node, const struct standing *s,
                       char *ret_mark);
int list_has(const json_t *list, const char *word);
/* A number in a sentence: "none", "one", "two", "three", "4". */
const char *count_word(struct ctl *ctl, uint64_t n);

/* Returns the metadata servers as seen by their leader. Without a leader, `online` says which ones
 * respond to this program. Returns NULL after printing the reason if that fails. *ret_server
 * becomes the leader if the server that was asked does not know it, otherwise NULL. */
const json_t *quorum_look(struct ctl *ctl, const char **ret_server);
/* Returns the address of the metadata server with this ID, for ctl_send_at. Returns NULL if it does
 * not respond or its address is unknown. */
const char *quorum_server(struct ctl *ctl, const char *id);
void quorum_count(const json_t *quorum, uint64_t *ret_voters, uint64_t *ret_online);

/* ---- nodes.c, jobs.c, partitions.c ----------------------------------------------------------- */

/* Fills the cells for a storage server: id, zone, state, leads, holds, memory, ops/s, behind. A
 * cell is NULL if the server does not report the value. Returns the mark of the server. */
char node_cells(struct ctl *ctl, const json_t *map, const json_t *node, const char **cells);
/* Shows the progress of a job until it ends, then prints `done`. */
enum outcome job_follow(struct ctl *ctl, const json_t *job, const char *subject, const char *done);
/* Returns the tables named on the command line from this word on, or all tables if none is named.
 * Returns NULL after printing the reason if that fails. */
json_t *tables_named(struct ctl *ctl, size_t first);
/* Returns the partitions of each table in this list, or NULL after printing the reason. */
json_t **partitions_get(struct ctl *ctl, const json_t *tables);
/* Adds up the sizes of a table's partitions, as reported by their leaders. Returns the number of
 * partitions whose size is unknown, because no leader reports it. */
uint64_t partitions_size(const json_t *partitions, uint64_t *ret_items, uint64_t *ret_bytes);
/* Returns the partitions of a table once all sizes are known, or the timeout of a request is over.
 * Returns NULL after printing the reason. */
const json_t *partitions_await(struct ctl *ctl, const char *table);
/* Gets a partition such as orders/17. Returns NULL after printing the reason if that fails. */
json_t *partition_get(struct ctl *ctl, const char *word, const char **ret_table, uint64_t *ret_n);

/* ---- diverged.c ------------------------------------------------------------------------------ */

enum outcome diverged_diff(struct ctl *ctl);
enum outcome diverged_merge(struct ctl *ctl);

enum outcome can_stop_run(struct ctl *ctl); /* can_stop.c */

/* kvsctl check --keys (items/torn.c). */
enum outcome large_keys_check(struct ctl *ctl);

#endif
