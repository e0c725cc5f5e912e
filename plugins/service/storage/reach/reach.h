/* SPDX-License-Identifier: MIT
 *
 * Sends a request to where it can be answered: to the loop of its partition or to the leader on
 * another server. If the partition has no leader, the request waits a short time for a new one. */
#ifndef STORAGE_REACH_H
#define STORAGE_REACH_H

#include "answer.h"
#include "features/transactions/holds.h"
#include "node/node.h"

/* ---- route.c --------------------------------------------------------------------------------- */

/* Where a request is (kvs_routing.stage). Only route_move changes it, on the thread that has the
 * request. Any stage but PARKED can end with the response.
 *
 *                  route_here                      .--. route_here (another partition),
 *   FIRST, AGAIN -------------> AT_PARTITION <-----'--' route_resume (after a wait there)
 *     |   |   ^                   |    |
 *     |   |   |     route_away    |    |
 *     |   '---|---> FORWARDED <---'    |
 *     |       |--------' turned back   |
 *     |       |                        |
 *     |       '-- a newer map --.      |
 *     '---------------------> PARKED <-'  route_again, route_wait; from FIRST also route_table
 *
 * In FIRST and AGAIN the request is in its handler, or the handler asks several partitions
 * (gather.c). A batch also does that in AT_PARTITION, after it has claimed its idempotency key. */
enum route_stage { ROUTE_FIRST, ROUTE_AGAIN, ROUTE_AT_PARTITION, ROUTE_FORWARDED, ROUTE_PARKED };

/* The route of a request to the loop of its partition. Allocated in the request's arena. */
struct route {
    struct storage *svc;
    struct kvs_request *req;
    uint32_t table_id, first_id, partition;
    uint64_t naming;      /* N5: of the table, when the request first went to a partition */
    uint32_t any_replica; /* a replica may answer even if it is not the leader */
    uint32_t is_unnamed;  /* no parameter names the table, so the handler reports its deletion */
    /* Called on the loop of the partition. It may queue req->task, which does route_resume. */
    void (*run)(struct route *r, const struct table *t, struct partition *p);
};

/* Name of an optional parameter with the id of the table. Services pass it to tables.drop and to
 * the methods that use route_table, so that the call cannot reach a newer table with the same
 * name. */
#define TABLE_ID_ARG "id"
#define RESTORE_ARG  "restore" /* B2: the same for a copy; a method declares it last */

/* Responds that the table with the name is not the one with that id. */
void answer_other_table(struct storage *s, struct kvs_request *req);

/* N5: name of the argument with which a part of a request tells another server the naming of its
 * table. */
#define NAMING_ARG "naming"
#define RENAMED    "the table was renamed, or another one has its name now"

struct naming_arg {
    struct kvs_call_arg arg;
    char text[24];
};

void naming_tell(uint64_t naming, struct naming_arg *ret);
/* Whether the request names another naming than the table has here. */
int naming_differs(struct kvs_request *req, const struct table *t);

/* Finds the table that the first parameter names. Returns NULL if the request has been answered, or
 * if it waits for a newer map and will be started again. map_version is the index of the parameter
 * that has the version of the client's map. */
const struct table *route_table(struct storage *s, struct kvs_request *req, uint32_t map_version);
/* The same for a table that the body names. */
const struct table *route_table_named(struct storage *s, struct kvs_request *req,
                                      struct kvs_slice name, uint32_t map_version);
/* Like route_table, for a request that goes on with route_key or route_partition. A server that is
 * still reading its own data forwards it. */
const struct table *route_table_early(struct storage *s, struct kvs_request *req,
                                      uint32_t map_version);
/* Runs the request on the loop of the partition that has this key (or partition_key). */
void route_key(struct route *r, const struct table *t, struct kvs_slice key,
               struct kvs_slice partition_key);
void route_partition(struct route *r, const struct table *t, uint32_t partition);
/* Sends the request to the partition's leader. `why` explains why this server does not answer
 * itself, in case the leader cannot be reached. */
void route_to_leader(struct route *r, const struct table *t, const char *why);
/* Runs the request on the loop of a partition that has a replica here. May be called on any
 * loop. */
void route_here(struct route *r, const struct table *t, uint32_t partition);
/* Continues a request that has waited on the loop of its partition; called on that loop. If the
 * partition is no longer there, the request is routed again. */
void route_resume(struct route *r);
/* The leader of a partition according to this map: OWNER_HERE, OWNER_NONE, or the index of a server
 * in the map. */
#define OWNER_HERE (-2)
#define OWNER_NONE (-1)
int owner_of(const struct map *m, const struct table *t, uint32_t partition);
/* Lets another server answer: forwards the request or, if the client wants to send it there itself
 * (KVS-Route: direct), responds with 421. Returns 0 if neither is possible; the caller then has to
 * answer. */
int route_away(struct storage *s, struct kvs_request *req, const struct map_node *node);
/* The timeout for a call that a request needs: `ms`, or less if the request is due earlier. A
 * request is due some seconds after the time that it asks to wait. */
uint64_t route_timeout_ms(const struct storage *s, const struct kvs_request *req, uint64_t ms);
/* Starts the request again after a short wait, with the newest map. Only for requests that have
 * changed nothing, and have found no leader or one that is not ready. Returns 0 if the request has
 * been started too often, is due, was canceled, or if the client does not want it forwarded; the
 * caller then has to answer. */
int route_again(struct storage *s, struct kvs_request *req);
/* Like route_again, but continues with `then` on the request's loop. req->state is kept. */
int route_wait(struct storage *s, struct kvs_request *req,
               void (*then)(struct storage *s, struct kvs_request *req));
/* S6, N1: like route_wait, if the table is frozen. That is repeated until the request is due. */
int route_wait_frozen(struct storage *s, struct kvs_request *req,
                      void (*then)(struct storage *s, struct kvs_request *req));
/* Starts the request again if possible, otherwise refuses it because there is no leader. */
void answer_no_leader(struct storage *s, struct kvs_request *req, const char *detail);
/* The status of a response if the partition has no leader here. 421 makes a server that has
 * forwarded the request look for the leader again. */
static inline uint32_t status_no_leader(const struct kvs_request *req)
{
    return req->forwarded ? 421 : 503;
}
/* Returns the partition if it is on this loop, otherwise NULL. */
struct partition *part_here(struct storage *s, uint32_t table_id, uint32_t partition,
                            const struct table **ret_table);
/* Why part_here found nothing: KVS_ENOTFOUND if the table was dropped, KVS_ENOTLEADER if the
 * replica was removed or the table was split. */
int part_missing(const struct storage *s, uint32_t first_id);

/* ---- refuse.c -------------------------------------------------------------------------------- */

#define NOTHING_COMMITTED                                                                          \
    "this server has only just become leader of the partition, and cannot write an item yet that " \
    "is about to expire: nothing was written, try again"
#define UNCONFIRMED "this server may no longer be the leader"
#define LEADERLESS  "this partition has no leader: kvsctl cluster status says why"
#define UNDECIDED   "an item has expired, but a write that renews it may still be committed"
#define DISK_FULL                                                                                  \
    "the disk of this server is full: writes are refused until there is space; reads and deletes " \
    "still work"
/* LEADERLESS if the map says so of the request's partition, or else `otherwise`. The only replica
 * of a partition gets its requests even then. */
const char *why_not_led(const struct route *r, const char *otherwise);
/* Sets the problem "this server is stopping". Does not complete the request. */
void problem_stopping(struct kvs_request *req);
/* The same for a part of the request for which another server had no memory. */
void problem_no_room(struct kvs_request *req);
/* Describes why a write failed with `rc`. begun: the write was not refused immediately, so its
 * outcome may be unknown. *ret_detail is a constant text. */
struct kvs_problem write_problem(int rc, int begun, const char **ret_detail);
/* S9: if the parameter `arg` names another number of partitions than the table has, responds or
 * starts the request again, and returns 1. */
int answer_other_layout(struct storage *s, struct kvs_request *req, const struct table *t,
                        uint32_t arg);
/* Refuses a strong read. If too_few is set, too few replicas are in sync (partition_too_few);
 * looking for another leader would not help, so the response is sent immediately. Otherwise like
 * answer_no_leader. */
void answer_unread(struct storage *s, struct kvs_request *req, int too_few, const char *detail);
/* Called if an item has expired, but a write that renews it is not committed yet. Tries the read
 * again, on this server or on the one that forwarded the request. */
void answer_undecided(struct storage *s, struct kvs_request *req);
/* Answers a request whose write was refused or has failed. from_callback: `rc` was passed to the
 * callback, so the write had begun. */
void answer_write_failed(struct storage *s, struct kvs_request *req, int rc, int from_callback);

/* Says what a request has waited for in vain. The text fits into HELD_DETAIL_SIZE. */
#define HELD_DETAIL_SIZE 320u
const char *held_detail(const struct storage *s, const struct hold_wait *w,
                        char room[HELD_DETAIL_SIZE]);
void problem_held(struct kvs_request *req, const char *detail);
/* Whether the request may go on. Otherwise it waits, or has been answered. */
int route_has_turn(const struct route *r, const struct hold_wait *w, enum hold_turn turn);

/* ---- gather.c -------------------------------------------------------------------------------- */

/* A question to several loops and servers, each of which has a part of the answer. They work in
 * parallel, and the last one to finish calls `done`. */
struct gather {
    struct storage *svc;
    _Atomic uint32_t left;
    void (*done)(struct gather *g); /* called on the loop that finished last */
};

/* Starts a question with `count` parts. Call this first, then send the calls to other servers, then
 * call gather_here. Each part must call gather_answered once. */
void gather_begin(struct gather *g, struct storage *s, uint32_t count,
                  void (*done)(struct gather *g));
/* Adds a part. Only a part that has not answered yet may call this. */
void gather_more(struct gather *g);
void gather_answered(struct gather *g);
/* Runs the task that part_of returns for each loop, or nothing if it returns NULL. When gather_here
 * returns, the request may already have been freed. */
void gather_here(struct gather *g, struct kvs_task *(*part_of)(struct gather *g, uint32_t loop));

/* A part that another server answers. The caller sets peer, method, arguments and body of
 * `call`, and may set its timeout. */
struct away {
    struct kvs_call call;
    struct naming_arg naming;
    /* rc is 0 if call.reply is valid, KVS_EUNREACHABLE if the server did not respond or no longer
     * leads the partition, or KVS_ENOREPLICAS if too few replicas are in sync. */
    void (*answered)(struct away *a, int rc);
};
void gather_away(struct storage *s, struct away *a);
/* After KVS_EUNREACHABLE: whether the server has responded with a 503 that has this code. */
int away_was_refused(const struct away *a, const char *code, struct kvs_problem_seen *ret);
/* The address to use for this attempt, allocated in the request's arena. */
const char *away_peer(struct kvs_request *req, const struct map_node *node);

/* ---- retry.c --------------------------------------------------------------------------------- */

/* A call to this process or to the metadata service, whose result is needed to answer a request.
 * The call is repeated for a while if no server responds. */
struct retried_call {
    struct kvs_call call; /* must be first; the caller sets method, arguments, body */
    struct storage *svc;
    uint32_t to_metadata, server;
    uint32_t in_doubt; /* an attempt has ended with an unknown outcome */
    uint64_t until_ns;
    const struct kvs_request *wanted_by; /* the call is not repeated if this is canceled; or NULL */
    /* Called once, after retried_run has returned. call.status is 0 if there was no response. */
    void (*done)(struct retried_call *e);
};

void retried_run(struct retried_call *e);
/* May be called in `done`: repeats the call after a short wait. Returns 0 if it has been repeated
 * for too long. */
int retried_again(struct retried_call *e);
/* Whether a call that changes something has certainly not done so. */
int retried_had_no_effect(const struct retried_call *e);
/* Whether the call was refused with this code word. */
int retried_refused_as(const struct retried_call *e, const char *code);
/* Copies the error of the call into the response. */
void retried_refuse(const struct retried_call *e, struct kvs_request *req);

#endif
