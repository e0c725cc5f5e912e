/* SPDX-License-Identifier: MIT
 *
 * What the leader learns about the plugins, keys and files of the servers. All runs on loop 0.
 *
 *   checkups.c   keeps what they tell; their own findings, and how they differ from each other
 *   losses.c     which of them would lose their data in a restart
 *   plugins.c    compares their plugins with what the tables use
 *
 * Only what is proven to fail is a reason. What is unknown, or allowed but probably not intended,
 * is a suggestion: a change that goes from server to server waits for a healthy cluster. */
#ifndef KVS_METADATA_CHECKUPS_H
#define KVS_METADATA_CHECKUPS_H

#include "machine/state.h"

struct kvs_request;
struct metadata;

struct checkups {
    json_t *servers;  /* by id: the last checkup in this term; or a number, since when it is due */
    json_t *former;   /* by id: the last checkup of a server that is no longer heard */
    json_t *calls;    /* by "TABLE-ID MARK": when that procedure was last called there */
    json_t *refusals; /* likewise, on a server that lacks it */
    uint32_t is_noting, is_noting_losses;
};

void checkups_init(struct checkups *c);
void checkups_fini(struct checkups *c);
/* Tells the host what a restart of this member needs; see host->remember. */
void checkups_remember(const struct metadata *self, const struct meta_state *s);
json_t *checkups_own(const struct metadata *self); /* a new one of this server; or NULL */
void checkups_heard(struct metadata *self, const char *id, json_t *checkup); /* may be NULL */
void checkups_forget(struct metadata *self, const char *id);                 /* NULL: all */
void checkups_tick(struct metadata *self); /* the leader calls it once a second */
/* Whether this leader is so new that the status should wait for checkups. */
int checkups_are_due(const struct metadata *self);
/* NULL if the server is down, or has not told any. */
const json_t *checkup_of(const struct metadata *self, const char *id);
/* The last one in this term, also of a server that is down or cut off; or NULL. */
const json_t *checkup_latest(const struct metadata *self, const char *id);
/* For a server that joins with this body, and an empty data directory. Returns 0 after refusing it,
 * because it would be the only one without an encryption key. */
int checkups_admit(struct metadata *self, struct kvs_request *req, const char *id,
                   const json_t *body);
int checkup_has_plugin(const json_t *checkup, const char *kind, const char *name);
void checkups_suggest(json_t *list, const struct metadata *self);
int names_have(const json_t *names, const char *name);

/* The servers that a restart would cost their data, as in state_losses. Only for the leader. A new
 * reference. */
json_t *losses_known(const struct metadata *self);
void losses_tick(struct metadata *self); /* puts them into the state */

/* `calls` is that member of a heartbeat of the server. */
void plugins_called(struct metadata *self, const char *id, const json_t *calls);
/* Puts into the state who lacks a procedure, and which tables use it. */
void plugins_tick(struct metadata *self);
void plugins_suggest(json_t *list, const struct metadata *self);

#endif
