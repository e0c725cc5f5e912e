/* SPDX-License-Identifier: MIT
 *
 * This server as a member of the cluster: its session with the metadata service, the map,
 * statistics and recovery. */
#ifndef STORAGE_NODE_H
#define STORAGE_NODE_H

#include <jansson.h>

#include "node/usage.h"
#include "replica/replica.h"

/* A call from loop 0 to the metadata service. It is freed after fn has returned. */
struct ask {
    struct kvs_call call; /* must be first */
    struct storage *svc;
    struct kvs_call_arg args[4];
    char after[24], wait[16];
    char *body;
    uint64_t sent_ns;
    void *arg; /* the argument of session_ask_with */
    void (*fn)(struct storage *s, struct ask *a, int rc);
};

/* ---- session.c ------------------------------------------------------------------------------- */

void session_init(struct storage *s);
/* Takes the next step towards a session: fetches the first map, recovers the data, or registers. On
 * loop 0. */
void session_begin(struct storage *s);
/* Calls session_begin after a delay. On loop 0. */
void session_begin_soon(struct storage *s, uint64_t ms);
/* Applies the heartbeat interval of a newer map. On loop 0. */
void session_settings(struct storage *s);
/* Stops heartbeats and retries. On loop 0. */
void session_end(struct storage *s);
/* Sends the next heartbeat in a moment, when the loops should have the newest map. On loop 0. */
void session_heartbeat_soon(struct storage *s);
/* Sends a heartbeat now. On loop 0. */
void session_heartbeat(struct storage *s);
/* Calls a method of the metadata service. take_body may be NULL. If it returns an error, no call
 * was made and fn is not called. On loop 0. */
int session_ask(struct storage *s, const char *method, json_t *take_body,
                void (*fn)(struct storage *s, struct ask *a, int rc));
/* Requests the map as soon as it is newer than version `after`. Waits for at most wait_ms. Only the
 * changes are sent, unless the last ones could not be applied. */
int session_watch(struct storage *s, uint64_t after, uint32_t wait_ms,
                  void (*fn)(struct storage *s, struct ask *a, int rc));
/* Like session_ask, with an argument for fn (ask.arg). */
int session_ask_with(struct storage *s, const char *method, json_t *take_body, void *arg,
                     void (*fn)(struct storage *s, struct ask *a, int rc));

/* ---- departure.c ----------------------------------------------------------------------------- */

/* Hands over the leaderships, sets s->stopped, and calls `done`. On loop 0. */
void departure_begin(struct storage *s, void (*done)(struct storage *s));

/* ---- guide.c --------------------------------------------------------------------------------- */

/* Keeps loop.guide up to date until the recovery ends. On loop 0, like the next one. */
void guide_begin(struct storage *s);
void guide_take(struct storage *s, struct kvs_slice text); /* a whole map */

/* ---- notes.c --------------------------------------------------------------------------------- */

/* R8: reads clean_epoch and tried from the disk and records that this process will try to register.
 * Blocks. */
void notes_recall(struct storage *s, uint32_t clean_shutdown);
/* Reads the ids of the cluster and of this data directory, which are recorded at the first start.
 * Returns KVS_ECONFLICT, after map_file_recall, if the data belong to another cluster than the
 * first map. Blocks. */
int notes_identify(struct storage *s, const struct map *first, struct kvs_error *err);
/* R8: records the node epoch, in the background. On loop 0. */
void notes_epoch(struct storage *s);
/* Like blob_get of the persistence plugin, but a damaged blob is empty. Blocks. */
int notes_get(struct storage *s, const char *name, void *buf, size_t size, size_t *ret_len,
              struct kvs_error *err);

/* ---- seen.c ---------------------------------------------------------------------------------- */

/* Reads s->seen from the disk. Returns KVS_ESTATE if the first map does not follow from it.
 * Blocks. */
int seen_recall(struct storage *s, const struct map *first, struct kvs_error *err);
/* After that: reports it, also to the metadata service. On loop 0, like the following ones. */
void seen_tell(struct storage *s, const char *why);
/* Whether a later map must not be used. Needs only its version and history. */
int seen_rules_out(const struct storage *s, const struct map *m);
/* Records the map that is being published, in the background. */
void seen_note(struct storage *s, struct map *m);

/* ---- map_file.c, aside.c --------------------------------------------------------------------- */

/* What the file keeps of a map besides its tables, from map_text_of. */
char *map_file_head(struct storage *s, const json_t *root);
int map_file_write(struct storage *s, const struct map *m, struct kvs_error *err); /* blocks */
/* Makes s->offer from the file, unless that was done before. Blocks. */
void map_file_recall(struct storage *s, const char *cluster_id);
/* Tells the metadata service about it, and sends the map if that was asked for. On loop 0. */
void map_file_offer(struct storage *s);
/* See kvs_plugin.rekey. It also reports the copies of aside_copy, with aside_report. */
int map_file_rekey(void *self, struct kvs_rekey *rekey, struct kvs_error *err);
int aside_report(struct storage *s, struct kvs_rekey *rekey, struct kvs_error *err);
/* Copies the data directory into the folder set-aside-<version>, unless that exists. Blocks. */
int aside_copy(struct storage *s, uint64_t version, struct kvs_error *err);

/* ---- alter.c --------------------------------------------------------------------------------- */

void alter_init(struct storage *s);
/* Asks the metadata service to change the ISR of a partition that this server leads. The task is
 * struct alter. On loop 0. */
void alter_take(struct kvs_task *task);

/* ---- watch.c --------------------------------------------------------------------------------- */

void map_watch_init(struct storage *s);
void map_watch_end(struct storage *s); /* stops its timer */
/* Fetches the first map, then starts recovery. If it returns an error, no call was made. On loop
 * 0. */
int map_first(struct storage *s);
/* Called after registration, when this server has a new epoch. Assigns the roles of its partitions
 * again and starts to watch the map. On loop 0. */
void map_registered(struct storage *s);
/* R25: ends all roles, because the cluster of the map no longer exists. Otherwise an only replica
 * would go on to acknowledge writes. On loop 0. */
void map_abandon(struct storage *s);
/* Fetches the current map, then continues the requests that wait for it. On loop 0. */
void map_refresh(struct storage *s);
/* Cancels this loop's calls to servers that have been fenced since `former`. Such a server may
 * hang, and another one leads its partitions by now. */
void hang_up_fenced(const struct storage *s, const struct map *m, const struct map *former);

/* A request waiting for a newer map. */
struct map_wait {
    struct map_wait *next;
    struct kvs_task task; /* runs `run` on `loop` once the map is in use there */
    struct storage *svc;
    void (*run)(struct kvs_task *task);
    /* patient: an earlier attempt with the current map failed, so it is worth waiting for a newer
     * one. */
    uint32_t loop, patient;
};

/* Calls w->run when the current map has arrived, or cannot be fetched. */
void map_await(struct map_wait *w);
/* Continues all waiting requests if no map will come. On loop 0. */
void map_wake(struct storage *s);

/* ---- map_read.c ------------------------------------------------------------------------------ */

/* Converts a map from JSON. Returns NULL if it is invalid, belongs to another cluster, needs
 * something that this server does not support, or if out of memory. On loop 0. */
struct map *map_read(struct storage *s, struct kvs_slice text);

/* ---- floor.c --------------------------------------------------------------------------------- */

/* Whether this map is below the floor, and that keeps this server from its recovery or its
 * registration. If so, it finds out why, and reports that. On loop 0. */
int floor_holds_back(struct storage *s, const struct map *m);

/* ---- newer.c --------------------------------------------------------------------------------- */

/* Whether this server is too old for the cluster of this map. If so, it reports that. */
int newer_cluster(struct storage *s, const json_t *root);
/* Why this server cannot serve the table, which was read from `o`; NULL: it can. */
const char *newer_table(const struct storage *s, const struct table *t, const json_t *o);
/* Lets the tables use the encodings of the cluster's feature level. */
void newer_encodings(struct map *m, const json_t *root);

/* ---- recover.c ------------------------------------------------------------------------------- */

/* Recovers the data of all partitions of the map on a separate thread, then calls `done` on loop
 * 0. */
void recover_begin(struct storage *s, struct map *m,
                   void (*done)(struct storage *s, struct map *m));

/* ---- memory.c -------------------------------------------------------------------------------- */

void memory_begin(struct storage *s);
void memory_end(struct storage *s);
/* Applies the setting memory_limit, at the start and after each reload. */
void memory_limit_set(struct storage *s, uint64_t setting);
/* The time before which remembered responses have to go, so that the others of this server fit into
 * their share; 0 if all do. */
uint64_t memory_forget_before(struct loop *l, uint64_t share, uint64_t now_ms);

/* ---- caches.c -------------------------------------------------------------------------------- */

/* Has the caches of all loops give way as far as the account asks. On any thread. */
void caches_review(void *svc);

/* ---- indexes.c ------------------------------------------------------------------------------- */

void indexes_init(struct storage *s);
/* Whether an index of this replica is not complete. */
int indexes_are_due(const struct part *part);
/* Like partition_build_step, but returns 0 while the server has no room. */
int indexes_work(struct part *part, uint32_t max);
/* index_checks.c (J15). The loop of a part notes its findings, and loop 0 reports them in the
 * heartbeat; that is NULL if there are none. */
void index_checks_note(const struct table *t, struct part *part);
json_t *index_checks_report(const struct storage *s);
/* U18: the element of storage.scan_results for the scan that the table wants, or NULL. */
json_t *index_scan_result(const struct storage *s, const struct table *t);
/* Why an index with this name was dropped by its check, or NULL. */
const char *index_checks_refusal(const struct table *t, struct kvs_slice name,
                                 struct kvs_arena *arena);
/* At each upkeep. are_due: on any replica of this loop. */
void indexes_look(struct loop *l, int are_due);
/* Before the recovery, on its thread: defers the indexes that were never complete here. */
void indexes_recall(struct storage *s, const struct map *m);

/* ---- disk.c, contact.c ----------------------------------------------------------------------- */

/* Called by the upkeep of loop 0, once there is a map. disk_look updates s->disk_time.sync_us, and
 * contact_look the readiness. */
void disk_look(struct storage *s, uint64_t now_ns);
void contact_look(struct storage *s, uint64_t now_ns);
/* Called with each map that has the session of this process. */
void refill_look(struct storage *s);
void review_remember(const struct storage *s);
void review_settings(const void *conf, const struct kvs_review *r); /* the plugin's `review` */
/* R18: the ids of the servers that any loop has marked; NULL: there are none. */
json_t *contact_marked(const struct storage *s, enum mark_kind kind);

/* ---- ping.c ---------------------------------------------------------------------------------- */

void ping_look(struct storage *s, uint64_t now_ns); /* called like disk_look */
uint64_t ping_us(const struct storage *s);          /* the shorter of two round trips; 0: unknown */
json_t *ping_trips(const struct storage *s);        /* {zone: microseconds}; NULL: none is known */

/* ---- tokens.c -------------------------------------------------------------------------------- */

void tokens_init(struct storage *s);
void tokens_fini(struct storage *s);
/* Passes the tokens of this map to the host, and keeps them for other servers. On loop 0. */
void tokens_take(struct storage *s, const json_t *root);
int tokens_hold(struct storage *s, const json_t *root); /* instead, for the first map */
void tokens_admit(struct storage *s);                   /* takes the held ones */
void tokens_look(struct storage *s, uint64_t now_ns);   /* called like disk_look */
void storage_tokens(void *self, struct kvs_request *req);

/* ---- split.c --------------------------------------------------------------------------------- */

/* The member "split" of a heartbeat; NULL: this server has no replica of a successor. On loop 0. */
json_t *split_report(const struct storage *s);
/* Has it sent soon. The task is storage.split_news. */
void split_tell(struct kvs_task *task);

/* ---- figures.c ------------------------------------------------------------------------------- */

/* The statistics for a heartbeat. */
json_t *figures(struct storage *s);

void figures_begin(struct storage *s);
void figures_show(struct storage *s, const struct balance *memory);
void figures_evicted(struct storage *s, uint64_t count);
/* Counts an item for which an index could not store every key. */
void figures_not_indexed(struct storage *s);
/* Counts changes that were sent to clients. oldest_ms: when the first of them was written; 0 if
 * unknown. */
void figures_changes_sent(struct storage *s, uint32_t count, uint64_t oldest_ms);
/* Counts a client that has to start again, because the changes it needs were deleted. */
void figures_changes_gone(struct storage *s);

/* ---- all of them ----------------------------------------------------------------------------- */

/* Gives each file the state that only it knows. kvs_arena_fini(&s->states) frees all. */
static inline void states_init(struct storage *s)
{
    kvs_arena_init(&s->states, s->host, NULL, 0);
    session_init(s);
    map_watch_init(s);
    alter_init(s);
    indexes_init(s);
    usage_init(s);
    tokens_init(s);
    snapshots_init(s);
}

#endif
