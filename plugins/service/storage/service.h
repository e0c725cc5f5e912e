/* SPDX-License-Identifier: MIT
 *
 * service-storage stores the items of tables: it keeps them in memory, writes them to a journal,
 * and replicates them to other servers. This file has the declarations that its folders share. A
 * folder may use only the folders listed below it:
 *
 *   storage.c  options, life cycle;  upkeep.c  upkeep
 *   api/       reads requests and writes responses: items, lists, batches, backups
 *   reach/     finds out which loop or server can answer a request
 *   node/      this server in the cluster: session, map, recovery
 *   replica/   leading, following and moving partitions; whether a replica may answer
 *   engine/    one partition; it knows nothing of requests or other servers
 *   memory/    the account of this server's memory, and its thresholds
 *
 * Terms that are used everywhere:
 *
 *   loop         an event loop, with a thread of its own; a round is one iteration of it
 *   map          the cluster map: tables, servers, and which of them lead or follow each partition
 *   part         the replica of a partition on this server
 *   stream       the log of one partition; the server's journal contains all its streams
 *   upkeep       what each loop does for its partitions ten times per second (upkeep.c)
 *   incarnation  the random id of a server process, new at each start
 *   R1 to R27    the rules in replication.md, which also explains ISR and node epoch
 *   T1 to T17    the rules in transactions.md, which also explains home, attempt and intent
 *   S1 to S10    the rules in splitting.md, which also explains successor, parent and child
 *
 * Threads. Partition i of a table belongs to loop (table id + i) % loops. Every loop has its own
 * pointer to the current map. A loop may only access the parts of its own partitions: other loops
 * may already have freed theirs. To reach another loop, a request is posted to it as a task. */
#ifndef STORAGE_SERVICE_H
#define STORAGE_SERVICE_H

#include <pthread.h>
#include <stdatomic.h>
#include <sys/queue.h>

#include "../clocks.h"
#include "kvs/binary.h"
#include "kvs/hashing.h"
#include "kvs/service.h"
#include "kvs/support.h"
#include "map.h"
#include "operations/skew.h"
#include "outgrown.h"

#define STORAGE_LOOP_MAX   64u
#define CLUSTER_SECRET_LEN 32u
#define STORAGE_RETRY_MS   50u
#define UPKEEP_MS          100u
/* Maximum memory for the values that the gets of all batches return at one time. The limit is
 * needed because a short request can ask for many large values. */
#define GETS_SIZE_MAX (128 << 20)

/* The metrics of this service; figures.c describes them. */
enum storage_metric {
    METRIC_ITEMS,
    METRIC_MEMORY,
    METRIC_MEMORY_LIMIT,
    METRIC_REMEMBERED,
    METRIC_REQUEST_MEMORY,
    METRIC_EVICTABLE,
    METRIC_EVICTIONS,
    METRIC_EVICTION_WAITS,
    METRIC_NOT_INDEXED,
    METRIC_COMMITS,
    METRIC_COLLISIONS,
    METRIC_MEMORY_TURNS,
    METRIC_INTENTS,
    METRIC_LAG,
    METRIC_FULL,
    METRIC_SYNC,
    METRIC_CHANGES_WAITING,
    METRIC_CHANGES_SENT,
    METRIC_CHANGES_GONE,
    METRIC_CHANGES_DELAY,
    STORAGE_METRIC_COUNT,
};

struct storage_conf {
    struct kvs_str_list metadata;
    const char *replication_transport;
    int64_t idle_min;
    uint64_t memory_limit;
    uint64_t idempotency_window_ms;
    int64_t idempotency_keys_max;
    int64_t waiting_max;
    int64_t unit_writes_max;
    uint64_t unit_size_max, turn_ms;
    uint32_t rejoin;
};

/* Streams of the journal that no longer have a replica on this server. leave.c deletes them. */
struct orphans {
    struct part **parts; /* [count], with space for cap; sorted by stream */
    uint32_t count, cap;
};

struct loop {
    struct storage *svc;
    uint32_t index;
    struct map *map;
    struct map *guide; /* before it has a map (node/guide.c); or NULL */
    struct kvs_timer *upkeep;
    struct snapshots *snapshots;
    uint64_t forget_ms; /* responses from before this time are forgotten early (memory.c) */
    struct review {     /* has its caches give way between two upkeeps (caches.c) */
        struct kvs_task task;
        _Atomic uint32_t is_posted;
    } review;
    struct admissions { /* writes that wait for memory (admit.c) */
        struct ticket *first, *last;
        struct kvs_timer *timer;
        uint64_t turn_ns; /* since when the first one has the turn; 0: it does not */
    } waiting;
    struct pauses { /* the current run of pauses of replicas that are being filled (filling.c) */
        uint64_t first_ns, last_ns;
    } pauses;
    uint32_t pages; /* that its rebuilds have asked for, and not stored yet (rebuild.c) */
    struct kvs_task drain;
    struct kvs_task work; /* long work, such as removing expired items, in slices */
    uint32_t work_posted;
    uint64_t expired_seen_ms; /* see api/admit.c */
    struct
        leisure { /* work that nobody waits for pauses between its slices, if there are clients */
        struct kvs_timer *pause;
        uint32_t request_count; /* since the last upkeep */
        uint32_t has_clients;
        uint32_t in_demand; /* for so many more upkeeps */
        uint32_t in_use;    /* the same, but it takes far fewer requests (turns.c) */
    } leisure;
    struct purger purger;
    struct sealer sealer;
    _Atomic uint64_t map_version;     /* version of `map`, for heartbeats */
    _Atomic uint64_t settled_version; /* the same, when no write last waited for its outcome */
    uint64_t node_epoch; /* node epoch of this server when this loop last assigned roles */
    /* R14: leases that were granted under former settings may last until then. */
    uint64_t former_leases_ns;
    uint32_t has_joined;     /* it has used a map that contains a registration of this process */
    uint32_t needs_fetchers; /* a part has got a role or a source without a new map */
    /* Runs at the end of a round if the log or the role of a partition has changed (roles.c). */
    struct kvs_task progress;
    uint32_t progress_armed, ending;
    struct part *dirty;
    struct fetch_share *fetches; /* fetches of followers that wait for new records */
    /* Long reads take turns: each round of the loop continues one of them (api/turns.c). They
         * form a ring, and this is its last element or NULL. */
    struct reader_turn *turns;
    struct kvs_task turn;
    /* Selects the partition with which the next fetch starts, so that every partition gets its
     * turn. */
    uint32_t fetch_turn;
    struct strain strain;
    /* What its largest partition consists of; examined again after OUTGROWN_LOOKS upkeeps. */
    struct skew skew;
    uint64_t skew_stream;
    uint32_t skew_age;
    uint64_t child_turn_ns, child_turn_length_ns; /* see replica/split/turns.c */
    uint64_t rivalry_until_ns;                    /* see api/transactions/staged.c */
    uint64_t forgotten_bytes;                     /* see api/transactions/seek.c */
    uint32_t upkeep_count, part_count;            /* part_count: at the last upkeep */
    struct kvs_timer *hw_timer; /* runs while followers wait for a newer high watermark */
    /* Whether a partition in a waiting FETCH_IDLE has made progress; or got a high watermark. */
    uint32_t has_idle_news, has_idle_hw;
    struct fetcher *fetchers;   /* for each server that leads partitions of this loop */
    struct pipeline *pipelines; /* for those of them that are far away (lanes.c) */
    struct channel *channels;   /* only on loop 0 (channel.h) */
    LIST_HEAD(message_list, message) messages; /* steps of transactions that are under way */
    LIST_HEAD(, delivery) deliveries;          /* of decisions (api/transactions/) */
    /* T18: transactions that wait for precedence, and since when the first does; 0 if none. */
    TAILQ_HEAD(, coordinator) crowded;
    _Atomic uint64_t crowded_since_ns;
    struct part *leaving; /* parts being closed, or whose stream is being deleted */
};

#define MARKS_MAX    8u
#define DIVERGED_MAX 8u
#define CROWDED_MAX  8u

/* R18: leaders that do not answer the fetches of a loop; followers that are slow. */
enum mark_kind { MARK_CUT, MARK_SLOW, MARK_KINDS };

/* A table with a partition that it has outgrown (outgrown.h). */
struct outgrown {
    _Atomic uint64_t id;                 /* 0: there is none */
    _Atomic char label[SKEW_LABEL_SIZE]; /* what most of that is about; see skew.h */
};

#define HELD_MAX 64u /* further tables are named when these are free again */

/* Figures for heartbeats and metrics (figures.c). Each loop writes its own. */
struct sums {
    _Atomic uint64_t items, bytes;
    _Atomic uint64_t intents; /* in the partitions that it leads */
    _Atomic uint64_t behind;  /* records that leaders have and this server has not received yet */
    _Atomic uint64_t full; /* partitions whose writes recently failed because the disk was full */
    _Atomic uint64_t remembered_since_ms; /* of its oldest response; UINT64_MAX: there is none */
    _Atomic uint64_t indexed_version;     /* of its map; 0: an index is not complete */
    _Atomic uint64_t alone; /* partitions that it leads, and whose followers are all silent */
    _Atomic uint64_t marks[MARK_KINDS][MARKS_MAX]; /* their node_mark, followed by zeros */
    _Atomic uint64_t wait_us; /* the longest of the last waits for followers in sync */
    _Atomic uint64_t diverged[DIVERGED_MAX]; /* R22: streams, followed by zeros */
    _Atomic uint64_t crowded[CROWDED_MAX];   /* ids of tables near their limits, then zeros */
    _Atomic uint64_t held[HELD_MAX];         /* see held.h; followed by zeros */
    struct outgrown large, busy;
    _Atomic uint64_t rewritten; /* id of a table that needs split_above_bytes, or 0 */
    _Atomic uint64_t loose;     /* a table id * 2^32 + the most KiB that leaves would save; or 0 */
};

#define DISK_SAMPLES 20u

/* The speed of the disk (node/disk.c). */
struct disk {
    _Atomic uint64_t sync_us; /* 0: unknown */
    uint64_t samples_us[DISK_SAMPLES], count;
    uint64_t appended_bytes; /* of the journal, at the last sample */
    struct kvs_work probe;
    uint64_t probe_ns;          /* when the probe in progress began; 0: there is none */
    _Atomic uint64_t probed_ns; /* when it ended, until loop 0 has seen that */
};

/* How far a server has come with its data, which it reads when it has its first map. */
enum data_state { DATA_UNREAD, DATA_READING, DATA_UNUSABLE };
struct fetch_share;
struct feed_share;
struct fetcher;
struct rebuild;
struct alter;

struct storage {
    const struct kvs_host *host;
    const struct storage_conf *conf;
    const struct kvs_persistence_ops *persistence;
    void *persistence_self;
    struct kvs_queue *queue;
    /* Scheme of the addresses for calls to other servers, such as "grpc"; set when the service
     * starts. */
    const char *peer_scheme;
    /* Functions that replica/ calls although it must not include their headers. */
    void (*part_ends)(struct part *part); /* ends the backup of this part */
    /* Asks the metadata service to change an ISR (struct alter). Runs on loop 0. */
    void (*alter)(struct kvs_task *task);
    struct kvs_task split_news; /* for loop 0: a replica of a successor has become complete */
    _Atomic uint32_t has_split_news;
    struct loop loops[STORAGE_LOOP_MAX];
    struct sealers sealers;
    _Atomic uint32_t recovered;
    _Atomic uint32_t data_state;   /* enum data_state */
    _Atomic uint32_t backups;      /* backups in progress, counted per partition */
    _Atomic uint64_t backup_bytes; /* of the lines that they hold */
    struct account account;
    _Atomic uint32_t part_count;   /* the sum of those of the loops */
    _Atomic uint64_t full_at_ns;   /* see partition_conf */
    _Atomic uint64_t stored_at_ns; /* see partition_conf */
    int journal_was_full;          /* at the last upkeep of loop 0 */
    _Atomic int64_t gets_room;     /* what is left of GETS_SIZE_MAX */
    _Atomic uint32_t waiting[3];   /* requests that wait for a change, by kind; see api/wait.c */
    _Atomic uint32_t precedence_is_held; /* T18 */
    struct sums sums[STORAGE_LOOP_MAX];
    struct kvs_metric_ref *metrics[STORAGE_METRIC_COUNT];
    uint8_t secret[CLUSTER_SECRET_LEN]; /* set before the first map is published */
    uint64_t snapshot_interval_ms;
    _Atomic uint32_t save_wishes;   /* number of requests for a snapshot of every partition */
    _Atomic uint64_t paid_until_ns; /* new replicas may fetch again at this time (pace.c) */
    _Atomic uint64_t paid_rate;     /* the bytes per second that this was computed with */
    _Atomic uint64_t link_free_ns;  /* copies may use a link to a far zone again at this time */
    _Atomic uint64_t link_need_ns;  /* how long a read has kept that link busy of late, or 0 */
    /* The last round trip to each other_zone of the map, or 0 (node/ping.c). [0] stays 0. */
    _Atomic uint64_t trips_us[1 + OTHER_ZONE_MAX];
    /* Strong reads of replicated partitions are allowed until this time (R14). */
    _Atomic uint64_t lease_until_ns;
    _Atomic uint64_t metadata_at;  /* the metadata server that heartbeats go to; set on loop 0 */
    _Atomic uint32_t out_of_touch; /* the last request for a map reached no metadata server */
    /* This server hands over its leaderships: its disk is full, has failed or hangs. */
    _Atomic uint32_t resigning;
    _Atomic uint32_t is_stopping;         /* a shutdown has begun */
    _Atomic uint32_t is_ahead;            /* R23: this process has found the metadata to be older */
    _Atomic(const char *) out_of_contact; /* why it cannot serve (contact.c), or NULL */
    uint32_t *refilling;                  /* the tables that refill.c awaits; ends with 0 */
    uint32_t has_crashed;                 /* R8: what was not synced may be lost; set by recovery */
    uint32_t tried_count;                 /* length of `tried`; set by recovery */
    char disk[20];                        /* id of the data directory, set by recovery */
    char cluster_id[64];                  /* set before the first map is published */
    /* Last node epoch whose confirmed writes are all on this disk (R8); 0: unknown. */
    uint64_t clean_epoch;
    /* Incarnations of this server that have tried to register since `clean_epoch`. */
    uint64_t tried[32];
    json_t *damaged;               /* R20: as in the registration; set by recovery */
    pthread_mutex_t map_file_lock; /* held while that file is written; never by a loop */
    json_t *offer; /* R25: the body of nodes.offer; set by a recovery that finds foreign metadata */
    /* R23: recovery reads it from the disk; afterwards it belongs to loop 0. */
    struct seen_map seen;
    _Atomic uint64_t seen_version; /* its version, for the thread that writes it */
    struct orphans *orphans;       /* [loop_count], each used only by its loop; or NULL */

    /* These members are used only on loop 0. */
    struct map *newest;
    uint64_t incarnation, node_epoch;
    uint32_t stopped; /* the session has ended for a shutdown, and nothing may begin */
    uint32_t is_guide_watched;
    struct map *guide; /* the newest one; see node/guide.c */
    struct kvs_timer *guide_timer;
    struct disk disk_time;
    uint64_t forgetting_told_ns; /* when the log last said that responses are forgotten early */

    /* Each of these is defined where it is used, and allocated in `states`. */
    struct kvs_arena states;
    struct session *session;
    struct map_watch *watch;
    struct alters *alters;
    struct builds *builds;
    /* U18: the scans of unique indexes that are running (api/transactions/scan.c), and the results
     * of those that have ended: [{"table":id,"id":id,"duplicates":[..]}..], or NULL. */
    LIST_HEAD(, scan) scans;
    json_t *scan_results;
    struct figures *figures;
    struct usages *usages;
    struct tokens *tokens;
    struct pings *pings; /* NULL until the first one */
    struct drain *drain;

    /* When a backup last requested a page, by table id modulo 64 (backup.c). */
    _Atomic uint64_t pages_asked_ms[64];
};

extern const struct kvs_mem_tag storage_service;

/* The round trip to the zone of a server; 0: it is in the same zone, or that is unknown. */
static inline uint64_t node_trip_us(const struct storage *s, const struct map *m, const char *id)
{
    int node = map_node_index(m, id);

    return node < 0 ? 0
                    : atomic_load_explicit(&s->trips_us[m->nodes[node].other_zone],
                                           memory_order_relaxed);
}

/* The loop that the calling thread runs. */
static inline const struct loop *loop_here(const struct storage *s)
{
    return &s->loops[s->host->loop_current(s->host->ctx)];
}

/* The map by which a loop forwards requests, or NULL. */
static inline const struct map *map_routing(const struct loop *l)
{
    return l->map != NULL ? l->map : l->guide;
}

/* Runs the task on `loop`: directly if the caller is on that loop, otherwise by posting it. */
static inline void run_there(const struct storage *s, uint32_t loop, struct kvs_task *task,
                             void (*run)(struct kvs_task *task))
{
    task->run = run;
    if (s->host->loop_current(s->host->ctx) == loop) {
        run(task);
    } else {
        kvs_post(s->host, loop, task);
    }
}

/* Like run_there, but the task runs after all tasks that were posted to that loop earlier. This is
 * for the last task of a request, which frees memory that the request's other tasks use. If there
 * is only one loop, the other tasks were not posted, so this one can run directly. */
static inline void run_last(const struct storage *s, uint32_t loop, struct kvs_task *task,
                            void (*run)(struct kvs_task *task))
{
    task->run = run;
    if (s->host->loop_count == 1) {
        run(task);
    } else {
        kvs_post(s->host, loop, task);
    }
}

static inline int journal_is_full(const struct storage *s)
{
    return s->persistence->is_full != NULL && s->persistence->is_full(s->persistence_self);
}

static inline struct kvs_stream_size journal_measure(const struct storage *s, uint64_t stream)
{
    struct kvs_stream_size size = {0};

    if (s->recovered && s->persistence->measure != NULL) {
        s->persistence->measure(s->persistence_self, stream, &size);
    }
    return size;
}

/* Whether the journal can prove what it has (R20). */
static inline int journal_proves(const struct storage *s)
{
    return s->persistence->salvage != NULL;
}

static inline uint64_t journal_progress(const struct storage *s)
{
    return journal_proves(s) ? s->persistence->progress(s->persistence_self) : 0;
}

static inline int is_marked(const struct storage *s, const struct map_node *n, enum mark_kind kind)
{
    uint64_t mark = node_mark(n->id);

    for (uint32_t i = 0; i < s->host->loop_count; i++) {
        for (uint32_t k = 0; k < MARKS_MAX; k++) {
            if (atomic_load_explicit(&s->sums[i].marks[kind][k], memory_order_relaxed) == mark) {
                return 1;
            }
        }
    }
    return 0;
}

static inline uint32_t loop_of(const struct storage *s, uint32_t table_id, uint32_t partition)
{
    return (table_id + partition) % s->host->loop_count;
}

#endif
