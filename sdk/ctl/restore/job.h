/* SPDX-License-Identifier: MIT
 *
 * Shared by the files that call the restores of a cluster; see restore.h. */
#ifndef CTL_RESTORE_JOB_H
#define CTL_RESTORE_JOB_H

#include "restore/restore.h"

/* ---- calls.c --------------------------------------------------------------------------------- */

/* A response. Unless it is a success or has one of the codes below, it has been printed. */
struct answer {
    enum outcome how;
    json_t *o; /* kept until the program ends */
    enum { NO_OBSTACLE, HAS_ITEMS, LACKS_SERVERS, LACKS_ROOM } obstacle;
};

/* What the dry runs of the earlier tables would take. */
struct planned {
    json_t *servers;
    int tables; /* only with --dry-run: otherwise, as many are restored as the limit allows */
};

/* Like ctl_run, but outlasts a failover. take_body may be NULL. */
struct kvs_result *call_run(struct ctl *ctl, const char *verb, const char *path, json_t *take_body,
                            uint64_t timeout_ms);
/* For what times out by itself if this fails. Returns whether it has succeeded. */
int call_briefly(struct ctl *ctl, const char *verb, const char *path);
struct answer answer_of(struct ctl *ctl, struct kvs_result *take_result);
int is_in_state(struct answer a, const char *state);
const char *path_of_restore(struct ctl *ctl, const struct target *t, uint64_t id);
/* Begins the restore of a table; with `planned`, only its dry run. */
struct answer call_begin(struct restore *r, struct target *t, const struct planned *planned);
enum outcome refuse_for_room(struct ctl *ctl, struct answer a);

/* ---- claim.c --------------------------------------------------------------------------------- */

/* Waits until no other restore has one of the tables, and keeps them until claim_release. */
enum outcome claim_take(struct restore *r);
int claim_holds(struct restore *r); /* also if it has taken none */

#endif
