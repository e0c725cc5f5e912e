/* SPDX-License-Identifier: MIT
 *
 * Shared by the files of kvsctl restore.
 *
 *   restore.c  the command: chooses the tables, writes them and reads them back
 *   checks.c   what is checked before anything is written
 *   replace.c  --replace: restores beside a table, and then gives the copy its name */
#ifndef CTL_RESTORE_H
#define CTL_RESTORE_H

#include "backup/archived.h"

struct target {
    const json_t *saved; /* the table in the manifest; from an archive, only its name at first */
    const struct range *range; /* its series in an archive, or NULL */
    const char *from;
    const char *name;   /* of the table that is written */
    const char *wanted; /* its name in the end; only --replace makes the two differ */
    struct file file;
    struct sum sum;      /* of the file, once it is checked or unpacked */
    const json_t *there; /* the table in the cluster; NULL until it exists */
    int is_occupied;     /* that table cannot take the items; only a dry run continues then */
    /* With --replace: the table that has the wanted name, or NULL, and the name that it gets. */
    const json_t *replaced;
    const char *kept;
};

struct restore {
    struct ctl *ctl;
    const char *folder, *id; /* id: see file_of_table */
    struct file single;      /* the items of a backup that is one file; else its path is NULL */
    struct target *targets;
    size_t count;
    uint64_t active; /* storage servers */
    uint64_t level;  /* the feature level of the cluster */
};

/* ---- checks.c -------------------------------------------------------------------------------- */

/* The command that restores these tables, with the options of this one. */
const char *command_for(const struct restore *r, const struct target *t, size_t count);
/* The replication factor of a new table. One that replaces another keeps that one's. */
uint64_t replicas_wanted(const struct ctl *ctl, const struct target *t);
/* Whether the cluster can take the tables. Sets `there`, `active` and `level`. */
enum outcome check_targets(struct restore *r);
enum outcome check_files(struct restore *r);
enum outcome check_encodings(struct restore *r);

/* ---- replace.c ------------------------------------------------------------------------------- */

/* What a restore prints of a table with -o json. is_kept: it has replaced another one. */
json_t *restored_json(const struct target *t, int is_kept);

/* The others do nothing without --replace. */
/* Chooses the names of the copies, and those of the tables that they replace. */
enum outcome replace_plan(struct restore *r);
/* Says what is going to happen, and refuses copies for which there is no memory. */
enum outcome replace_announce(struct restore *r);
/* Gives the restored copies their names. */
enum outcome replace_finish(struct restore *r);

#endif
