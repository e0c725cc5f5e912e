/* SPDX-License-Identifier: MIT
 *
 * T14: decides which transactions a restore from an archive takes, so that all its tables agree.
 *
 * Each table has a *limit*: the moment, or else the end of its archive. A transaction is taken if
 * its time is within the limits of all its tables. That is nearly always the answer. While the
 * tables are read, this unit collects what could change it, and then has some of them read again:
 *
 *   - Later transactions may depend on one that is left out, so it lowers the limits of its tables.
 *   - A transaction may be dated ahead, after an election or by a wrong clock. If a change that
 *     belongs to the restore has followed it, it is taken, provided that the archive has all of it.
 *
 * A transaction within one partition is an ordinary change here, since no page divides it. */
#ifndef CTL_LIMITS_H
#define CTL_LIMITS_H

#include "backup/archived.h"

/* T12: a transaction can be dated this far ahead although all clocks are right. */
#define LIMIT_AHEAD_MS 4000u

struct limit {
    struct limits *all;
    const struct range *range;
    uint64_t set; /* see table_sets.h; 0 if unknown: any transaction may have changed the table */
    uint64_t ms;
    int is_done;     /* an earlier attempt has restored the table, so its limit is fixed */
    int is_stale;    /* the table has to be read again */
    int is_reported; /* it has been read, so the user knows what the moment lacks */
    /* What the last reading has found. */
    json_t *saved;       /* its entry for a manifest; NULL after a scan */
    uint64_t read_ms;    /* it has seen all transactions up to this time */
    uint64_t taken_ms;   /* the latest transaction that it took by its time */
    uint64_t left_count; /* of all changes that it left out */
    struct kvs_buf left; /* those among them that transactions have made */
    json_t *items;       /* by the hash of an item: its last number in `left` */
};

struct limits {
    struct archive *a;
    uint64_t at_ms;
    uint64_t lowest_ms; /* of the limits before any was lowered; no backup may be later */
    uint64_t wrong_ms;  /* the latest state takes any transaction after this time */
    struct limit *tables;
    size_t count;
    struct kvs_buf links; /* one for each set of tables that has transactions after lowest_ms */
    json_t *link_numbers; /* by the set */
    json_t *early;        /* by their ids: the transactions that are taken despite their times */
};

/* A change that a transaction across partitions has made. */
struct dated_change {
    uint64_t id, time_ms, tables, change_count;
    uint64_t archived_ms; /* when its file was written; or 0 */
    const struct step *step;
    int is_copied; /* the backup already has it */
};

/* Makes room for `count` calls of limits_add. */
void limits_init(struct limits *ls, struct archive *a, uint64_t at_ms, size_t count);
void limits_fini(struct limits *ls);
/* done_ms: the limit with which an earlier attempt has restored the table; or 0 if unknown. */
struct limit *limits_add(struct limits *ls, const struct range *r, int is_done, uint64_t done_ms);
/* Called when all tables have been read. Sets *ret_is_final to 0 if some are stale. Prints the
 * reason if the tables cannot agree. */
enum outcome limits_settle(struct limits *ls, int *ret_is_final);
/* Adds `as_of` to the entry of each table, and says which lack changes that the archive has. */
enum outcome limits_conclude(const struct limits *ls);

/* Before each reading of a table, and after one that has failed. */
void limit_clear(struct limit *l);
/* Whether the restore takes this change. *waiting belongs to its partition, and begins as 0. */
int limit_takes(struct limit *l, const struct dated_change *c, size_t *waiting);
/* Notes any other change of that partition. */
void limit_follow(struct limit *l, uint64_t written_at_ms, size_t *waiting);

#endif
