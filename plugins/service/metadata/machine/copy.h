/* SPDX-License-Identifier: MIT
 *
 * What the state knows about the restore of a table; see restore.h. Logs and snapshots have the
 * numbers of these enums. */
#ifndef KVS_METADATA_COPY_H
#define KVS_METADATA_COPY_H

#include <jansson.h>

#include "kvs/base.h"

#define COPY_KEPT_MS  (3600 * UINT64_C(1000)) /* B5 */
#define CLAIM_MS      10000u                  /* B7 */
#define OWNER_LEN_MAX KVS_TABLE_NAME_SIZE_MAX

enum restore_stage {
    RESTORE_NONE, /* the table was not restored */
    RESTORE_FILLING,
    RESTORE_VERIFIED,
    RESTORE_BLOCKED, /* verified, but the table with its name was not empty */
    RESTORE_DONE,
    RESTORE_REPLACED, /* done, and another table has given way */
};

/* Why a copy was deleted. */
enum restore_fault {
    RESTORE_CANCELED,
    RESTORE_ABANDONED,
    RESTORE_SUPERSEDED,
    RESTORE_NO_MEMORY,
    RESTORE_NO_SPACE,
    RESTORE_UNCLEAN,
    RESTORE_UNOWNED,
    RESTORE_FAULTS, /* none of them */
};

/* B6: what the caller has verified. All zero if it has not said so. */
struct restore_record {
    char digest[33];
    uint64_t items, as_of_ms, backup_ms, changes;
    uint64_t left_out; /* tables that its command could not read, so that it stays unfinished */
};

struct meta_restore {
    char name[KVS_TABLE_NAME_SIZE_MAX + 1]; /* that it gets */
    char source[33];                        /* B6; or "" */
    uint64_t stage;                         /* enum restore_stage */
    uint64_t is_last;                       /* of its source */
    uint64_t factor;                        /* in the backup; 0 once an operator has chosen one */
    uint64_t items, bytes;                  /* that the caller has announced; or 0 */
    uint64_t timeout_ms, until_ms;          /* B5; the second is a Unix time */
    uint64_t is_owned;                      /* B7: its caller has a claim, or had one */
    uint64_t is_alone;                      /* B3: when it began, no other table had items */
    uint64_t group; /* N7: common to the tables that one command has replaced; or 0 */
    struct restore_record record;
};

/* Texts are "" if there is none. */
struct claimant {
    const char *owner, *by;
    uint64_t until_ms;
};

struct meta_state;
/* {owner: {"by","until","tables":{name:true,..}},..}; some may have lapsed. A new reference. */
json_t *state_claims(const struct meta_state *s);
struct claimant claim_of(json_t *claims, const char *table);

json_t *record_json(const struct restore_record *r);          /* NULL if it is empty */
int record_read(const json_t *o, struct restore_record *ret); /* o may be NULL */

json_t *restore_json(const struct meta_restore *r);
int restore_read(const json_t *o, struct meta_restore *ret); /* o NULL: there is none */

#endif
