/* SPDX-License-Identifier: MIT
 *
 * A whole cluster in one process, on one thread, with one seed: declarations shared by the parts.
 *
 *   world.c       time, random numbers, events; which node runs next
 *   node.c        starts and stops nodes: the real plugins on a fake host, with power failures
 *   plugin.c      loads plugins with options as text
 *   wire.c        the network: delays, losses, and links cut in one direction
 *   agreed.c      replaces consensus: a log that all metadata servers agree on
 *   seats.c       voters that are lost, and the standbys that take their seats
 *   trouble.c     what fails, and when: a list drawn before the run begins
 *   operator.c    actions of operators: tables, indexes, moves; entries of the same list
 *   lasting.c     faults that stay, in place of that list; the cluster must make progress
 *   disks.c       disks that lose files, return older ones, or are set back
 *   late.c        probations that do not wait long enough
 *   keys.c        encryption keys that change, or are missing
 *   clocks.c      clocks that are wrong, and jump
 *   split.c       an operator who splits tables, and troubles at the worst moment
 *   restores.c    callers of restores that may die, and clients of their tables
 *   renames.c     an operator who exchanges the names of two tables, and their clients
 *   client.c      clients, and the history of the responses they received
 *   batch.c       clients that send many operations at once
 *   pass.c        reading whole tables, page by page
 *   wait.c        clients that wait until an item changes
 *   follow.c      clients that follow the changes of a table
 *   bank.c        clients of a procedure that moves amounts between items
 *   transfers.c   clients of transactions;  serial.c  checks their history
 *   ledgers.c     clients of queries in transactions;  users.c  clients of a unique index
 *   numbers.c     servers that repeat numbered calls of that procedure
 *   memory.c      a memory limit, and clients that fill it
 *   counts.c      clients that repeat batches of adds, also long after their response
 *   invariants.c  what must be true for the replicas after every step
 *   shares.c      what must be true when a successor takes over
 *   main.c        seeds, digests, and which troubles are needed for a failure
 *
 * All random numbers come from world->rng or from a node's fake host, which is seeded from it.
 * Every message that arrives is added to world->digest, so that two runs of a seed can be compared.
 * Each seed runs in its own process, so most memory is never freed. */
#ifndef KVS_SIM_CLUSTER_H
#define KVS_SIM_CLUSTER_H

#include <stdio.h>

#include "kvs/mock.h"
#include "kvs/service.h"
#include "kvs/support.h"
#include "kvs/transport.h"

#define NODE_MAX    8u
#define PLUGIN_MAX  8u
#define TROUBLE_MAX 64u
#define CLIENT      NODE_MAX /* index of the clients in the network */
#define MS          UINT64_C(1000000)
#define DISK_MS     3u /* maximum duration of a disk operation */
#define ZONE_COUNT  3u
#define PATIENCE_MS 3000u /* timeout of clients */

struct world;

/* Options of the command line. */
struct conf {
    uint32_t metadata_count, storage_count;
    uint64_t seconds;      /* duration of troubles and load */
    uint64_t without;      /* a bit for each trouble in the list that is left out */
    uint32_t operators;    /* use all actions of operator.c, not only the harmless ones */
    uint32_t memory;       /* servers have a memory limit (memory.c) */
    uint32_t changes;      /* clients also wait for changes */
    uint32_t interval;     /* tables have durability: interval; only one storage node loses power */
    uint32_t procedures;   /* clients also run a procedure */
    uint32_t lasting;      /* faults stay (lasting.c) */
    uint32_t links;        /* with lasting: many links break */
    uint32_t disks;        /* a disk loses what was synced (disks.c) */
    uint32_t clocks;       /* a minority of the clocks jumps (clocks.c) */
    uint32_t keys;         /* storage servers encrypt their files (keys.c) */
    uint32_t splits;       /* tables are split (split.c) */
    uint32_t queries;      /* clients use filters and patches (pass.c, counts.c) */
    uint32_t restores;     /* tables are restored (restores.c) */
    uint32_t renames;      /* two tables exchange their names (renames.c) */
    uint32_t zones;        /* the servers are in three zones */
    uint32_t regions;      /* with zones: they are far apart (regions.c) */
    uint32_t repairs;      /* the replicas of a server that is down are soon rebuilt elsewhere */
    uint32_t standbys;     /* with repairs: two of five metadata servers do not vote (seats.c) */
    uint32_t late;         /* with disks: a probation waits too briefly (late.c) */
    uint32_t numbered;     /* servers repeat numbered calls (numbers.c) */
    uint32_t transactions; /* clients also send transactions (transfers.c) */
    uint32_t mixed;        /* each seed draws its own modes */
    uint32_t single;       /* tables have one replica, and no disk is lost */
    uint32_t verbose;      /* 1: print events; 2: also every call */
    const char *storage_plugin, *metadata_plugin;
};

/* ---- world.c --------------------------------------------------------------------------------- */

struct event {
    uint64_t at, order;
    void (*fn)(void *arg);
    void *arg;
};

struct instance {
    const struct kvs_plugin *plugin;
    void *self;
};

struct node {
    struct world *world;
    struct kvs_mock *mock; /* its disk is kept across restarts */
    const struct kvs_host *host;
    char id[16], address[24];
    uint32_t index, is_metadata;
    uint32_t life; /* number of starts: events for an earlier life are dropped */
    uint32_t up, stopping, paused;
    uint32_t fuse;                   /* steps until the power fails; 0: it does not */
    uint32_t disk_ms;                /* maximum duration of its disk operations */
    uint32_t is_harmed;              /* disks.c has changed its files */
    uint32_t was_wiped, was_removed; /* at some time; the latter was at least requested */
    uint32_t log_ms;       /* how long it takes to write an entry of the consensus log; or 0 */
    uint64_t clock_rate;   /* units that its clock advances in a million of the world's */
    int64_t clock_off_ms;  /* by how much its time of day is wrong */
    uint64_t answer_until; /* stopping: earlier requests may be answered until then */
    struct instance instances[PLUGIN_MAX];
    uint32_t instance_count;
    struct member *member; /* agreed.c; NULL on storage servers */
};

struct world {
    const struct conf *conf;
    uint64_t seed, rng, now, digest; /* now: ns */
    uint64_t steps, event_order;
    struct event *events; /* [event_count], a heap */
    uint32_t event_count, event_cap;
    struct node nodes[NODE_MAX]; /* metadata servers first */
    uint32_t node_count;
    struct {
        uint32_t cut[NODE_MAX + 1][NODE_MAX + 1];     /* [from][to]: troubles that cut this link */
        uint32_t slow_ms[NODE_MAX + 1][NODE_MAX + 1]; /* [from][to]: added to each message */
        uint32_t trip_ms[ZONE_COUNT][ZONE_COUNT];     /* between zones; only with conf.regions */
        uint32_t loss;                                /* messages lost per 1,000 */
        uint32_t is_truthful;                         /* knocks tell whether a server is there */
        uint64_t sent, lost;
        struct exchange *calls; /* sent by nodes, newest first */
    } wire;
    struct agreed *agreed;
    struct load *load;
    struct batcher *batchers;
    struct watch *watch;
    /* Only with conf.changes, so that the other seeds behave as before: */
    struct waits *waits;
    struct followers *followers;
    struct lives *lives;
    struct crowd *crowd;     /* only with conf.memory */
    struct banks *banks;     /* only with conf.procedures */
    struct lasting *lasting; /* only with conf.lasting */
    int has_broken_disk;     /* one has begun to return EIO, also for reads */
    struct disks *disks;     /* only with conf.disks */
    struct keys *keys;       /* only with conf.keys */
    struct splits *splits;   /* only with conf.splits, like the next two */
    struct counts *counts;
    struct shares *shares;
    struct numbers *numbers;     /* only with conf.numbered */
    struct renames *renames;     /* only with conf.renames */
    struct transfers *transfers; /* only with conf.transactions, like the next two */
    struct ledgers *ledgers;
    struct users *users;
    struct late *late;   /* only with conf.late */
    uint32_t has_forked; /* see late.c */
};

uint64_t world_random(struct world *w, uint64_t below);
/* The first random state of a seed; each purpose has its own. */
uint64_t world_seed(uint64_t seed, uint64_t purpose);
/* Zeroed memory; never freed. */
void *world_alloc(size_t size);
void world_after(struct world *w, uint64_t ns, void (*fn)(void *arg), void *arg);
void world_mix(struct world *w, const void *bytes, size_t len);
void world_run(struct world *w, uint64_t ms);
/* Ends the process of this seed without a check for leaks, because a power failure leaks the memory
 * of the node. */
void world_exit(int status) KVS_NORETURN;
/* Reports a violation and ends the process. */
void world_fail(const struct world *w, const char *fmt, ...) KVS_PRINTF(2, 3) KVS_NORETURN;
/* Prints an event, with -v. */
void world_tell(const struct world *w, const char *fmt, ...) KVS_PRINTF(2, 3);
void world_begin(struct world *w, const struct conf *conf, uint64_t seed);
const struct node *world_node(const struct world *w, const char *id);
uint32_t world_server(struct world *w); /* a random storage server */
/* The number of replicas of a partition. */
uint32_t world_factor(const struct world *w);

/* ---- node.c, plugin.c ------------------------------------------------------------------------ */

void node_init(struct node *n, struct world *w, uint32_t index);
void node_boot(struct node *n);
/* Cuts the power of a node; not to be called from one of its events. */
void node_cut(struct node *n);
/* The same, and its disk is replaced by an empty one. */
void node_wipe(struct node *n);
/* Begins a clean stop, as in kvsd. It is complete when n->up is 0. */
void node_stop(struct node *n);
int node_ready(const struct node *n);
/* Sets the maximum duration of its disk operations. */
void node_disk_speed(struct node *n, uint32_t ms);
/* Sets its time of day, like a time server. */
void node_set_clock(struct node *n);
/* Converts the time of the world to the node's clock, and back. */
uint64_t node_clock(const struct node *n, uint64_t now);
uint64_t node_clock_when(const struct node *n, uint64_t local);
/* options: name, text, .., NULL */
void plugin_add(struct node *n, const char *path, const char *const *options);

/* ---- wire.c ---------------------------------------------------------------------------------- */

/* A call to a method of node `to`, allocated with world_alloc. The caller sets the members up to
 * `arg`. cb runs as an event of the network, so it must post a task to run on a loop of a node. rc
 * is 0, KVS_EUNREACHABLE (no service received the request), KVS_EPEER (the connection was lost) or
 * KVS_ETIMEDOUT. */
struct exchange {
    struct world *world;
    uint32_t from, to;
    const char *method;
    const char *const *params; /* name, value, .., NULL */
    struct kvs_slice body;
    const char *type;
    uint64_t timeout_ms;
    uint32_t forwarded;
    struct kvs_call_arg forward_arg;
    void (*cb)(struct exchange *x, int rc);
    void *arg;
    /* the response */
    uint32_t status;
    struct kvs_slice reply;
    const char *reply_type;
    struct kvs_header headers[KVS_RESPONSE_HEADER_MAX];
    uint32_t header_count;
    /* private to wire.c */
    uint32_t from_life, to_life, over;
    struct exchange *next;
};

void wire_send(struct exchange *x);
/* Sends a request of a client. Texts and params must exist until cb. */
void wire_ask(struct world *w, uint32_t node, const char *method, const char *const *params,
              const char *body, const char *type, void (*cb)(struct exchange *x, int rc),
              void *arg);
const char *wire_header(const struct exchange *x, const char *name); /* "" if absent */
void wire_attach(struct node *n); /* gives the node a transport plugin */
void wire_cancel(struct node *n); /* its calls complete with KVS_ECANCELED */

/* ---- agreed.c -------------------------------------------------------------------------------- */

void agreed_attach(struct node *n); /* gives the node a consensus plugin */
void agreed_start(struct node *n);
/* The leader steps down and another member is elected. */
void agreed_depose(struct world *w);
/* The member that was elected last, and its term. */
struct node *agreed_leader(const struct world *w);
uint64_t agreed_term(const struct world *w);
uint32_t agreed_voters(const struct world *w); /* a bit for each node that votes */

/* ---- regions.c ------------------------------------------------------------------------------- */

extern const char *const ZONES[ZONE_COUNT];

static inline uint32_t zone_of(uint32_t node)
{
    return node % ZONE_COUNT;
}

/* Moves the zones apart, and gives one of them the leaders. */
void regions_begin(struct world *w);
/* What the distance adds to a message, and to a commit of this metadata server. */
uint64_t regions_way_ns(struct world *w, uint32_t from, uint32_t to);
uint64_t regions_quorum_ns(struct world *w, uint32_t node);
/* Without other troubles: zones go silent, or lose each other. */
void regions_judge(struct world *w);

/* ---- seats.c --------------------------------------------------------------------------------- */

void seats_changed(struct world *w); /* to be called when the voters have changed */
/* Without other troubles: two voters are lost in turn, and return. */
void seats_judge(struct world *w);

/* ---- trouble.c ------------------------------------------------------------------------------- */

enum trouble_kind {
    TROUBLE_POWER,      /* node: off for a while */
    TROUBLE_POWER_IO,   /* the same, during a write */
    TROUBLE_POWER_DISK, /* the same, after its disk failed */
    TROUBLE_WIPE,       /* the same, and its disk is lost */
    TROUBLE_STOP,       /* node: stops cleanly, and starts again later */
    TROUBLE_PAUSE,      /* node: pauses for a while */
    TROUBLE_SLOW,       /* node: its disk is slow for a while */
    TROUBLE_LINK,       /* node to other: messages are lost for a while */
    TROUBLE_ALONE,      /* node: isolated for a while */
    TROUBLE_LOSS,       /* all links lose messages for a while */
    TROUBLE_LEADER,     /* the metadata servers elect another leader */
    TROUBLE_FULL,       /* node: its disk is almost full for a while */
    TROUBLE_TABLE,      /* a table is dropped and created again */
    TROUBLE_INDEX,      /* an index is added or dropped */
    TROUBLE_MOVE,       /* the replicas of a partition are moved (R12) */
    TROUBLE_DRAIN,      /* node: is drained of leaderships for a while (R13) */
    /* Only with conf.operators, so that the other seeds behave as before: */
    TROUBLE_MIN_ISR, /* min_isr of a table is changed */
    TROUBLE_TIMES,   /* sessions and leases have other durations for a while (R14) */
    TROUBLE_CANCEL,  /* a move is canceled (R12) */
    TROUBLE_REMOVE,  /* node: is removed, and returns as a new one */
    TROUBLE_DEAF,    /* node: is removed while it cannot reach the metadata servers (R14) */
    TROUBLE_GROW,    /* a replication factor changes, or the servers are balanced */
    TROUBLE_KINDS,
};

struct trouble {
    struct world *world;
    uint64_t at_ms, for_ms;
    enum trouble_kind kind;
    uint32_t node, other;
    uint32_t amount;  /* steps, file operations, or per mille */
    uint32_t no_loss; /* no write is lost in this run, so a single copy is enough */
};

/* Draws the troubles of a seed, ordered by time, and returns their number. */
uint32_t trouble_draw(const struct conf *conf, uint64_t seed, struct trouble list[TROUBLE_MAX]);
void trouble_print(const struct trouble *t, FILE *out);
/* Begins one more trouble, which is not in the list. */
void trouble_add(struct trouble t);
/* Adds a random one within this time, if it ends within left_ms. n: its node; NULL: any. */
void trouble_soon(struct world *w, const struct node *n, uint64_t within_ms, uint64_t left_ms);
/* Schedules the troubles. */
void trouble_begin(struct world *w);

/* ---- operator.c ------------------------------------------------------------------------------ */

/* Requests the action of this trouble from one metadata server after another, until one accepts or
 * refuses it. */
void operator_begin(struct trouble *t);
void operator_end(struct trouble *t);
/* Changes settings of the cluster. */
void operator_set(struct world *w, const char *body);
void operator_release(struct world *w, const char *table, uint32_t partition, uint32_t epoch);
/* Has the replica on this node elected uncleanly; NULL: the fullest one. */
void operator_recover(struct world *w, const char *table, uint32_t partition, const char *node);

/* ---- lasting.c ------------------------------------------------------------------------------- */

/* Begins faults, judges the cluster while they last, and ends them. */
void lasting_run(struct world *w);
/* Without faults: the status must become healthy. */
void lasting_judge(struct world *w);

/* ---- disks.c --------------------------------------------------------------------------------- */

/* Schedules times in which all storage servers are down, beside the other troubles. */
void disks_begin(struct world *w);
/* Called before a node starts. May harm its disk. */
void disks_boot(struct node *n);
/* At the very end: harms all copies. What is lost must not be served, and the status must say
 * so. */
void disks_judge(struct world *w);
/* R21: if a leader gave way to a fuller replica whose disk was then harmed or wiped, no server can
 * know whether the records between them were committed. The status must say so, and the operator
 * then decides. Since a whole copy exists, that may still lose nothing. */
void disks_decide(struct world *w);

/* ---- late.c ---------------------------------------------------------------------------------- */

struct part;
struct version;

void late_begin(struct world *w);
/* To be called when an entry has changed the true metadata. */
void late_agreed(struct world *w);
/* To be called when a leader is past its probation, with the end of what was committed. */
void late_trusted(const struct node *n, const struct part *part, struct version committed);
int late_has_forked(const struct world *w, uint64_t stream);
/* Gives up what replicas keep apart, if none of it was committed. */
void late_decide(struct world *w);
/* If a partition has forked and the troubles are over, judges what becomes of it, and ends the
 * seed. world_run calls it, because a probation may end during any later wait. */
void late_judge(struct world *w);
void late_troubles_end(struct world *w);

/* ---- keys.c ---------------------------------------------------------------------------------- */

/* Called before the plugins of a node are loaded, before they start, and before they stop. */
void keys_boot(struct node *n);
int keys_allow_start(struct node *n);
void keys_stop(struct node *n);
/* Changes keys and rewrites files, beside the other troubles and for as long. */
void keys_begin(struct world *w);
/* Without troubles: a rewrite must end, and leave nothing readable. Each server then restarts. */
void keys_judge(struct world *w);

/* ---- clocks.c -------------------------------------------------------------------------------- */

/* How exactly a server knows the time of the majority: it has crossed two slow links, and clocks
 * drift while a server is cut off. The steps of clocks.c are far larger. */
#define CLOCKS_SLACK_MS 400u

/* Schedules the steps of the wrong clocks, beside the other troubles. */
void clocks_begin(struct world *w);
/* Without other troubles: a server with a wrong clock must lead nothing, and be named. Then all
 * clocks are set. */
void clocks_judge(struct world *w);
/* At the very end: all servers lose power, and return one by one, some with wrong clocks. */
void clocks_blackout(struct world *w);

/* ---- split.c --------------------------------------------------------------------------------- */

#define SPLIT_COUNT_MAX 24u /* partitions of a table */

/* Splits tables and cancels splits, beside the other troubles and for as long. */
void splits_begin(struct world *w);
/* To be called when an entry has changed the true metadata. */
void splits_agreed(struct world *w);
/* Without troubles: begins one more split, which no client may notice. */
void splits_calm(struct world *w);
void splits_tell(const struct world *w); /* prints how many there were */

/* ---- renames.c ------------------------------------------------------------------------------- */

/* Exchanges names, beside the other troubles and for as long. */
void renames_begin(struct world *w);
/* To be called when an entry has changed the true metadata. */
void renames_agreed(struct world *w);
/* Without troubles: each write has taken effect at most once. */
void renames_judge(struct world *w);
/* Repeats a request until all of it has succeeded. table: NULL for a request to the metadata. */
struct json_t *ask_calmly(struct world *w, const char *method, const char *table, const char *body);

/* ---- restores.c ------------------------------------------------------------------------------ */

void restores_start(struct world *w);
void restores_judge(struct world *w); /* without trouble */

/* ---- counts.c -------------------------------------------------------------------------------- */

void counts_begin(struct world *w);
/* Sends this server a batch that is written in several slices. */
void counts_send_large(struct world *w, uint32_t node);
/* Without troubles: each counter must equal the adds that have succeeded. */
void counts_judge(struct world *w);

/* ---- shares.c -------------------------------------------------------------------------------- */

/* To be called when a leader has committed more. */
void shares_committed(const struct node *n, const struct part *part);
/* Called when any replica has changed: a child ends at the cut. */
void shares_copied(const struct node *n, const struct part *part);
/* To be called before an entry that may swap a successor in is applied, and after it. */
void shares_before(struct world *w);
void shares_after(struct world *w);
/* The id of the table that this one has succeeded, and its partitions; 0: there is none. */
uint32_t shares_parent(const struct world *w, uint32_t table_id, uint32_t *ret_count);

/* ---- client.c -------------------------------------------------------------------------------- */

/* Prints the definition of a table as JSON. */
void table_spec(const struct world *w, const char *name, const char *more, char *text, size_t size);

void load_begin(struct world *w);
/* Sends no new requests, and waits for those in progress. */
void load_end(struct world *w);
/* Without troubles: leaderships move away from each node and back, and no request may be refused
 * (R13). */
void load_calm(struct world *w);
/* Reads every key once more, then checks the whole history. */
void load_judge(struct world *w);

/* ---- batch.c --------------------------------------------------------------------------------- */

void batches_begin(struct world *w, FILE *history);
/* calm: no batch may be refused. */
void batches_resume(struct world *w, uint32_t calm);
void batches_end(struct world *w);

/* ---- pass.c ---------------------------------------------------------------------------------- */

/* Reads the whole table page by page, again and again. The table must be ordered. */
void passes_begin(struct world *w, const char *table);

/* ---- wait.c ---------------------------------------------------------------------------------- */

void signals_begin(struct world *w);
void signals_end(struct world *w);
/* Without troubles: no client may still wait for an item that has changed. */
void signals_calm(struct world *w);

/* ---- follow.c -------------------------------------------------------------------------------- */

void followers_begin(struct world *w);
/* Notes an acknowledged write: everyone who was following the table when it began must receive it.
 */
void followers_note(struct world *w, const char *table, const char *key, const char *tag,
                    uint64_t begun);
/* Sends no new atomic batches. */
void followers_end(struct world *w);
/* Without writes: the copy of each follower must equal the table. */
void followers_judge(struct world *w);

/* ---- live.c ---------------------------------------------------------------------------------- */

void lives_begin(struct world *w);
/* Ends the upserts, and fails unless each live result then becomes equal to a list. */
void lives_judge(struct world *w);

/* Parameters that last as long as the world. */
#define PARAMS(...)                                                                                \
    memcpy(world_alloc(sizeof((const char *[]){__VA_ARGS__, NULL})),                               \
           (const char *[]){__VA_ARGS__, NULL}, sizeof((const char *[]){__VA_ARGS__, NULL}))

/* ---- bank.c ---------------------------------------------------------------------------------- */

/* Creates a table with the partition keys "bank0" and so on, each with the account "from". */
void banks_open(struct world *w, const char *table, uint32_t count);
void banks_begin(struct world *w);
void banks_end(struct world *w);
/* Without troubles: every client gets one more response. */
void banks_judge(struct world *w);

/* ---- transfers.c ----------------------------------------------------------------------------- */

void transfers_begin(struct world *w);
void transfers_end(struct world *w); /* the requests in progress are still repeated */
/* Without troubles: every request gets its result, and the history is checked. */
void transfers_judge(struct world *w);

/* Without troubles: repeats a request until it has succeeded, or had already done so. */
void insist(struct world *w, const char *method, const char *body);

/* ---- ledgers.c, users.c ---------------------------------------------------------------------- */

/* Like those of transfers.c. */
void ledgers_begin(struct world *w);
void ledgers_end(struct world *w);
void ledgers_judge(struct world *w);
void users_begin(struct world *w);
void users_end(struct world *w);
void users_judge(struct world *w);

/* ---- numbers.c ------------------------------------------------------------------------------- */

void numbers_begin(struct world *w);
void numbers_end(struct world *w);
/* Without troubles: every call has succeeded. */
void numbers_judge(struct world *w);

/* ---- memory.c -------------------------------------------------------------------------------- */

const char *memory_limit_of(const struct node *n); /* as a setting */
/* To be called after each step of a storage server, with or without a limit. */
void memory_step(const struct node *n);
void memory_load_begin(struct world *w);
void memory_load_end(struct world *w);
/* Without troubles: writes succeed, since the cache gives way. */
void memory_judge(struct world *w);

/* ---- invariants.c ---------------------------------------------------------------------------- */

void watch_begin(struct world *w);
/* The metadata with every entry that was agreed on. */
const struct meta_state *watch_truth(const struct world *w);
/* To be called after each step of a storage server. */
void watch_step(struct node *n);
/* To be called when the node loses its memory. */
void watch_forget(struct node *n);
/* To be called when an entry is agreed on. */
void watch_agreed(struct world *w, uint64_t index, struct kvs_slice entry);
/* The replica of a node. NULL: it has none, or one that may have lost data. */
const struct part *replica_on(const struct node *n, uint64_t stream);
/* The offset after the last committed record of a partition, in any layout of its table. */
uint64_t watch_committed(const struct world *w, const char *table, uint32_t partition);
/* A client was told that changes are no longer available, and needs those from next[partition] on.
 * Fails if all replicas have them. */
void watch_gone(struct world *w, const char *table, const uint64_t *next, uint32_t partitions);
/* Nonzero: the server is a member of the cluster. */
int watch_has_node(const struct world *w, const char *id);
/* NULL: all replicas are in sync and equal; otherwise what is not. */
const char *watch_unhealed(struct world *w);
extern const char SPLIT_UNENDED[]; /* its result if nothing else is wrong */

#endif
