/* SPDX-License-Identifier: MIT
 *
 * Three storage servers that replicate one partition, in one process: the real roles, leaders,
 * fetchers and rebuilds of service-storage with fake hosts and journals. Their messages are kept in
 * a list, and a test delivers, loses, repeats, delays and damages them. The metadata service is a
 * short function here, as strict as R4 to R7 require. */
#ifndef KVS_TESTS_REPLICA_WORLD_H
#define KVS_TESTS_REPLICA_WORLD_H

#include "api/api.h"
#include "fake_journal.h"
#include "kvs/mock.h"

#define REPLICAS       3u
#define REPLICA_LAG_MS 10000u /* replica_lag_time_max (R3) */
#define MESSAGE_MAX    256u
/* Requests arrive on loop 0, but the partition belongs to this loop. Call kvs_mock_enter with it
 * before using the partition. */
#define REPLICA_LOOP 1u

/* A call or an answer that is not delivered yet. */
struct message {
    uint32_t from, to; /* of the call; to == REPLICAS: the metadata service */
    uint32_t loop;     /* of the caller */
    /* `life` of the caller when it sent the call; after a restart it gets no answer. */
    uint32_t life;
    int is_answer;
    struct kvs_call *call; /* the caller's; NULL: no caller is waiting (a repeated message) */
    char method[32];
    char *bytes; /* body, or answer */
    size_t len;
    uint32_t status;
};

/* A request that a node has not answered yet. */
struct asked {
    struct kvs_request req;
    struct replica_world *w;
    struct message m; /* the call; its bytes are the body */
    struct asked *next;
    uint32_t node;
};

struct replica_node {
    struct kvs_mock *mock;
    struct kvs_host host; /* the mock's, with another `call` */
    void *index_self, *hash_self, *codec_self;
    struct storage *s; /* NULL: not running */
    struct journal journal;
    struct map map;
    struct map_node nodes[REPLICAS];
    struct table table, *tables[1];
    struct placement placement;
    struct part *parts[1];
    struct asked *asked;
    struct client *clients; /* with waiting writes */
    char id[8];
    uint64_t node_epoch;
    uint32_t life, stuck; /* stuck: its journal completes nothing */
};

struct replica_world {
    struct replica_node node[REPLICAS];
    struct message messages[MESSAGE_MAX]; /* [message_count], oldest first */
    uint32_t message_count, refused_count, alter_count;
    uint32_t flags, min_isr, secondary_count;
    struct secondary_def secondaries[4];
    uint64_t next_epoch;
    /* Called when a write with acks=all was acknowledged; may be NULL. */
    void (*on_acked)(const struct write_op *op);
    int last_rc; /* of the last completed write */
    /* State of the metadata service. */
    int leader; /* -1: none */
    uint32_t leader_epoch, partition_epoch;
    uint32_t isr, fenced; /* bits; fenced until the node registers again */
};

enum { REPLICA_HASH = 1 }; /* flags: the table has no order */

/* All replicas are in sync, node 0 leads, and all nodes have the map. */
void replica_world_open(struct replica_world *w, uint64_t seed, uint32_t flags, uint32_t min_isr);
void replica_world_close(struct replica_world *w);
struct part *replica_part(struct replica_world *w, uint32_t node);
struct partition *replica_partition(struct replica_world *w, uint32_t node);

uint64_t replica_hw(struct replica_world *w, uint32_t node);
uint64_t replica_leo(struct replica_world *w, uint32_t node);

/* ---- the metadata service -------------------------------------------------------------------- */

/* R7: elects a new leader from the ISR; -1: none. Nodes learn of it with their next map. */
void replica_elect(struct replica_world *w, int leader);
/* Replaces a call by its answer, at the end of the list; takes m's bytes. */
void replica_metadata_answer(struct replica_world *w, struct message *m);
/* The node is fenced and leaves the ISR, unless it is the last member. */
void replica_fence(struct replica_world *w, uint32_t node);
void replica_map(struct replica_world *w, uint32_t node);
void replica_maps(struct replica_world *w);
int replica_in_isr(const struct replica_world *w, uint32_t node);

/* ---- nodes ----------------------------------------------------------------------------------- */

/* A power failure: only durable data remain. */
void replica_crash(struct replica_world *w, uint32_t node);
/* Restarts the node from its durable data, with a new node epoch; it takes roles with its next map.
 * 0: the recovery failed. */
int replica_restart(struct replica_world *w, uint32_t node);
void replica_wipe(struct replica_world *w, uint32_t node);
void replica_upkeep(struct replica_world *w, uint32_t node);
/* Time passes on every node. */
void replica_time(struct replica_world *w, uint64_t ms);
/* Completes one step of the journal. 0: none is waiting. */
int replica_journal_step(struct replica_world *w, uint32_t node);
/* Writes a snapshot and deletes old batches. */
void replica_compact(struct replica_world *w, uint32_t node);

/* ---- messages -------------------------------------------------------------------------------- */

void replica_deliver(struct replica_world *w, uint32_t i);
/* The caller receives an unknown result. */
void replica_lose(struct replica_world *w, uint32_t i);
void replica_lose_all(struct replica_world *w);
/* Adds a copy of a call, without a caller, to the end of the list. 0: it is an answer. */
int replica_repeat(struct replica_world *w, uint32_t i);
/* The first message of this kind, or message_count. */
uint32_t replica_find(const struct replica_world *w, const char *method, int is_answer);
/* Whether a leader is requesting another ISR. */
int replica_asks_to_alter(const struct replica_world *w);
/* Does everything that is possible without time passing, in order. */
void replica_settle(struct replica_world *w);
/* Lets time pass, with upkeep, until all replicas are equal and in sync. 0: that never happened. */
int replica_heal(struct replica_world *w);

void replica_stop_test(const char *why);

/* ---- clients --------------------------------------------------------------------------------- */

/* Sends a write with acks=all to the leader without waiting for the result. value.ptr NULL: a
 * delete. 0: refused at once. */
int replica_put(struct replica_world *w, uint32_t node, const char *key, struct kvs_slice value,
                uint64_t expires_at_ms);
/* Like replica_put, for a text. The leader must accept the write. */
void replica_put_text(struct replica_world *w, const char *key, const char *value);
/* Whether the key exists with this value among the node's committed items; NULL: whether it is
 * absent. */
int replica_has(struct replica_world *w, uint32_t node, const char *key, const char *value);
void replica_clients_free(struct replica_node *n); /* they receive no result */

#endif
