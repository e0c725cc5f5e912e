/* SPDX-License-Identifier: MIT
 *
 * A cluster below KVS_LEVEL_RESTORES knows no restores, so kvsctl judges them itself, and fills
 * ordinary tables; see ../restore/restore.h.
 *
 *   checks.c   what is checked before anything is written
 *   restore.c  creates and fills a table
 *   replace.c  --replace: restores beside a table, and then gives the copy its name */
#ifndef CTL_FORMER_RESTORE_H
#define CTL_FORMER_RESTORE_H

#include "restore/restore.h"

/* The replication factor of a new table. One that replaces another keeps that one's. */
uint64_t replicas_wanted(const struct ctl *ctl, const struct target *t);
/* Whether the cluster can take the tables. Sets `there`. */
enum outcome check_targets(struct restore *r);

/* These do nothing without --replace. */
/* Chooses the names of the copies, and those of the tables that they replace. */
enum outcome replace_plan(struct restore *r);
/* Says what is going to happen, and refuses copies for which there is no memory. */
enum outcome replace_announce(struct restore *r);
/* Gives the restored copies their names. */
enum outcome replace_finish(struct restore *r);

#endif
