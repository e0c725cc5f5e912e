/* SPDX-License-Identifier: MIT
 *
 * Replicas of partitions: leading, following, the sets of in-sync replicas (ISR), and whether a
 * replica may answer. This folder handles no requests of clients. It reads the map, and calls the
 * metadata service only to change an ISR. */
#ifndef STORAGE_REPLICA_H
#define STORAGE_REPLICA_H

#include "kvs/levels.h"
#include "replica/fate.h"
#include "replica/split/split.h"
#include "service.h"

/* What a leader knows about one of its replicas. */
struct replica {
    char id[NODE_ID_SIZE];
    /* Node epoch that its last fetch carried; 0: it has not fetched in this leader epoch (R4). */
    uint64_t node_epoch;
    uint64_t match; /* everything below this offset is durable on the replica */
    uint64_t leo_seen,
        seen_ns;         /* an end of the leader's log that it has to reach, and when that was */
    uint64_t fetched_ns; /* time of its last fetch */
    uint64_t moved_ns;   /* time of its last fetch that acknowledged the previous response */
    /* Last time when it had all records; initially the time of the election. */
    uint64_t caught_up_ns;
    /* Node epoch with which it was refused as a member of the ISR; 0: none. */
    uint64_t refused_epoch;
    uint64_t lent_until_ns; /* R26: it may read until then, so it stays in the ISR */
    uint64_t refused_ns;    /* when it was refused; it is proposed again after a while */
    /* R18 (waits.c): how long it last took to acknowledge a response, when that was, and by how
     * much its slow times outweigh the others. */
    uint64_t wait_us, waited_ns, slow_ns;
    struct pipe {               /* R27 (pipe.c) */
        uint64_t sent, sent_ns; /* the end of what is on its way, and when the last of it left */
        uint64_t claimed;       /* a request is about to take the records below this offset */
        uint64_t turn_ns;       /* when the responses so far are due at an even pace */
        uint64_t large_end;     /* lanes get nothing until the records below are acknowledged */
        uint64_t again_ns;      /* when it last began again with what is not acknowledged */
    } pipe;
    uint32_t is_slow, is_idle; /* is_idle: its last fetch had FETCH_IDLE */
    uint32_t in_isr, adding, removing;
    /* R4: the high watermark at its last fetch, or UINT64_MAX if that says nothing about its pace;
     * and when commits last began to wait for it. */
    uint64_t hw_seen, awaited_ns;
    uint32_t is_awaited;
    uint32_t is_full;     /* its last fetch had FETCH_DISK_FULL */
    uint32_t is_left_out; /* R18: it belongs in the ISR only if min ISR needs it */
    uint32_t upkeeps; /* calls of lead_upkeep since its last fetch; few if this loop was paused */
    /* This leader has already asked it to follow from the oldest batch of the journal
     * (lead_gives_history). */
    uint32_t had_history;
    uint32_t is_compared; /* R16, R21: it has fetched in this epoch; its log is not fuller */
};

/* What a leader knows about its partition, during one epoch (lead.c). */
struct leader {
    struct replica replicas[STORAGE_REPLICA_MAX]; /* [count], including this server */
    uint32_t count, min_isr;
    uint32_t partition_epoch;
    uint32_t placed_epoch;    /* partition epoch of the map from which `replicas` were read */
    uint32_t altering;        /* a change of the ISR is in progress */
    uint32_t giving_up;       /* the change was refused and is being withdrawn (R5) */
    uint32_t is_asking;       /* it waits for the response to that change */
    uint32_t is_alone;        /* the ISR has followers, and all of them are silent */
    uint32_t probation_epoch; /* R21: as in struct placement */
    uint64_t able_ns;         /* R21: since when it could commit but for its probation; or 0 */
    uint32_t leaves_one_out;  /* R21: if that ends now, it has not waited for an eligible replica */
    uint64_t altered_ns;
    int shrink; /* the most that followers have asked for since the last upkeep, in percent */
    uint64_t shrink_ns; /* when one last asked; 0: never */
};

/* What a replica does. Maps decide it, and only role_enter in roles.c changes it. Every role can
 * follow every other, except that LEADER is reached through ELECTED alone, in each epoch anew:
 *
 *                map names this server           its earlier appends are complete
 *   any role ---------------------------> ELECTED --------------------------------> LEADER
 *      |
 *      |-- map names another server ----> FOLLOWER
 *      |-- map has no other replica ----> ALONE
 *      |-- its table is a successor ----> CHILD
 *      '-- no leader, or it is removed -> NONE
 *
 * A replica that is incomplete (part_whole) is never ELECTED. */
enum part_role { ROLE_NONE, ROLE_FOLLOWER, ROLE_ELECTED, ROLE_LEADER, ROLE_ALONE, ROLE_CHILD };

/* Whether the log of a replica can be used. Only part_health_move changes it:
 *
 *   LOST <-> COPYING --.
 *    ^                 v
 *    '-------------- SOUND <-> DIVERGED
 *                    ^ ^ |
 *        MENDING ----' | v
 *           ^------- DAMAGED */
enum part_health {
    HEALTH_SOUND,
    HEALTH_DIVERGED, /* R22: its leader lacks committed records, so it does not follow */
    HEALTH_LOST,     /* its log cannot be continued with the leader's records */
    HEALTH_COPYING,  /* so it is being rebuilt (rebuild.c) */
    HEALTH_DAMAGED,  /* R20: its files lack records, and it has no role (repair.c) */
    HEALTH_MENDING,  /* it writes the snapshot with which it will lead */
};

/* How a replica that is behind the high watermark gets its items (filling.c). */
enum part_filling {
    FILLING_NONE,
    FILLING_BACKLOG,      /* it has data, and replays what it has missed */
    FILLING_WITH_HISTORY, /* it began empty, and replays the leader's journal for older changes */
    FILLING_ITEMS_ONLY    /* either of these did not fit into memory_limit */
};

/* The size to which the leader of this epoch has to shrink a cache before its copy (rebuild.c). */
struct fit {
    uint64_t bytes;
    uint32_t leader_epoch;
};

/* R21: a leadership that this replica has given up. */
struct yield {
    uint32_t leader_epoch, probation_epoch;
    uint64_t sent_ns, node_epoch; /* node_epoch: of the successor */
    char id[NODE_ID_SIZE];
};

/* R12: a new replica may get its copy from a nearby follower (relay.c). */
struct relay {
    char id[NODE_ID_SIZE]; /* of that follower; "": it asks its leader */
    uint32_t is_chosen;    /* it has looked for one, which it does only once */
    uint32_t is_over, misses;
    /* On that follower: its journal is kept from this offset on; when it was last asked, or 0. */
    uint64_t held, asked_ns;
    uint32_t renewed; /* as in its struct part when the copy began */
};

/* The replica of a partition on this server. Only the loop of the partition may access it. */
struct part {
    struct partition *partition;
    struct storage *svc;
    uint32_t loop, number;
    uint64_t stream, born; /* born: version of the map that created it */
    uint64_t snapshot_ms;  /* start of the last snapshot */
    uint64_t pinned_ms;    /* time of the oldest record that is not in a snapshot; 0: none */
    /* The most memory since the start of the last complete snapshot, and of the last attempt. */
    uint64_t peak_bytes, next_peak_bytes;
    uint32_t snapshot_busy, closed;
    struct partition_stats stats; /* as of its last upkeep */
    uint32_t rests;               /* upkeeps that it skips; set to 0 if something happens */
    /* Numbers of the snapshot requests that the current and the last snapshot fulfil. */
    uint32_t saving, saved;
    uint32_t busy; /* there are more items to delete or index */
    struct kvs_snapshot_step drop;
    enum part_role role;
    struct leader *lead;    /* of ROLE_LEADER; kept in ROLE_ELECTED if it led the epoch before */
    uint32_t leader_epoch;  /* epoch of the current leader */
    uint32_t epoch_wanted;  /* ROLE_ELECTED: the epoch in which it will lead */
    uint32_t epoch_skipped; /* R20: the epoch in which this process has skipped lost records */
    /* ROLE_FOLLOWER: its leader, by id, because indexes into the map's nodes change. ROLE_CHILD:
     * that of its parent. Otherwise "". */
    char leader[NODE_ID_SIZE];
    uint64_t leader_hw; /* high watermark in the last response of the leader */
    /* When the fetch in progress was sent to the leader; 0: there is none, or its response had new
     * records for this partition. */
    uint64_t asked_ns;
    int logged_rc; /* why it could not take the last response; logged only when that changes */
    uint32_t asked_epoch; /* epoch of the leader that was last asked */
    uint32_t is_idle;     /* ROLE_FOLLOWER: it belongs to the fetcher of idle partitions */
    uint32_t is_awaited;  /* a FETCH_IDLE of a follower may be waiting for it */
    uint64_t news_ns;     /* when it last began to follow, or a response had an entry for it */
    uint64_t fresh_ns;    /* it had every committed record at this time */
    uint64_t loan_end_ns; /* R26: it has its leader's lease until then */
    uint64_t wish_end_ns; /* and asks for that until then */
    uint64_t heard_ns;    /* when the last request that got a response was sent */
    uint32_t dirty;       /* it has made progress in this round, and is in loop.dirty */
    enum part_health health;
    uint64_t fork;         /* HEALTH_DIVERGED: its leader lacks the records from this offset on */
    uint32_t holds_fork;   /* and the journal keeps them */
    uint32_t copied_epoch; /* of the leader from which this process has last copied it; or 0 */
    enum part_filling filling;
    uint64_t backlog_bytes; /* its memory when FILLING_BACKLOG began */
    struct fit fit;
    struct yield yield;
    struct relay relay;
    /* Leader epoch in which it could not lead, because it is incomplete; logged once. */
    uint32_t refused_epoch;
    uint32_t adding; /* a new replica being filled, at a limited rate (R12) */
    /* Since it was recovered, created or rebuilt, it has not reached a high watermark of a leader.
     * Its own may be far behind what this server has already returned. */
    uint32_t stale;
    struct rebuild *rebuild;      /* of HEALTH_COPYING */
    struct backup *backup;        /* in progress, or NULL */
    uint32_t renewed;             /* number of times that `partition` was replaced */
    uint32_t rebuild_unreachable; /* failed calls to the leader */
    struct kvs_timer *rebuild_timer;
    uint64_t held;                    /* the journal is kept from this offset on, for followers */
    uint64_t hits, misses, evictions; /* of `partition`, as far as the metrics have them */
    uint64_t backup_wanted_ms;        /* when a backup that does not yield was last refused; or 0 */
    uint64_t paused_ns, pausable_ns;  /* for backups that yield; see backup_pause.c */
    struct part *next_dirty;
    /* J15: its index_findings, for loop 0. `reason` changes only when the map no longer has the
     * index `unfit` as unchecked, so that loop 0 has ceased to read it. */
    struct {
        _Atomic uint32_t passed, unfit;
        char reason[INDEX_REASON_SIZE];
    } findings;
    struct child child;    /* of ROLE_CHILD */
    struct parent *parent; /* while it leads a partition that children ask; or NULL */
    /* For adding and removing replicas (leave.c). waits: it gets no role until the former replica
     * with the same stream is removed; forgetting: its stream is being deleted. */
    uint32_t waits, forgetting;
    void (*at_rest)(void *part); /* called when the partition has been closed */
    struct part *next_leaving;
    uint64_t forget_ns;   /* when to try again */
    uint32_t lacks_space; /* the last attempt to forget it failed on a full disk */
};

/* A change of an ISR on its way to the metadata service and back (node/alter.c). */
struct alter {
    struct kvs_task task;
    struct alter *next;
    struct storage *svc;
    uint32_t loop, table, partition, leader_epoch, partition_epoch, count;
    uint32_t yields; /* R21: not 0: the probation epoch of a leader that gives way to isr[0] */
    uint32_t leaves_one_out; /* see struct leader */
    uint32_t outcome, ret_partition_epoch, ret_min_isr;
    struct alter_member {
        char id[NODE_ID_SIZE];
        uint64_t node_epoch;
    } isr[STORAGE_REPLICA_MAX]; /* [count] */
};

/* ALTER_UNKNOWN: there was no clear answer. This change, or another one, may have been made; the
 * next map will show the ISR. */
enum { ALTER_UNKNOWN = 0, ALTER_DONE = 1, ALTER_REFUSED = 2 };

static inline int part_is_lost(const struct part *part)
{
    return part->health == HEALTH_LOST || part->health == HEALTH_COPYING;
}

static inline int part_is_damaged(const struct part *part)
{
    return part->health == HEALTH_DAMAGED || part->health == HEALTH_MENDING;
}

/* Whether its partition gets upkeep: it is neither being copied nor repaired. */
static inline int part_is_kept_up(const struct part *part)
{
    return part->health != HEALTH_COPYING && !part_is_damaged(part);
}

static inline void part_end(struct part *part)
{
    if (part->backup != NULL) {
        part->svc->part_ends(part);
    }
}

/* ---- part.c ---------------------------------------------------------------------------------- */

/* Creates a struct part for each partition of the table that has a replica on this server, unless
 * there is one. May be called on any thread, but only on one at a time. Returns KVS_ENOMEM, or
 * another code if the table needs a plugin that is not loaded. */
int table_parts_new(struct storage *s, const struct map *m, struct table *t, struct kvs_error *err);
void part_free(struct storage *s, struct part *part);
/* Creates an empty partition that can replace the one of this part. */
int part_renew(struct storage *s, struct part *part, struct partition **ret_p);
void map_parts_free(struct storage *s, struct map *m);
/* Calls fn for each part of this loop that is not closed, being rebuilt or being repaired. */
void parts_each(struct loop *l, void (*fn)(const struct table *t, struct part *part, void *arg),
                void *arg);
/* Has the next round of the loop continue the long work of this part, such as evictions. */
void part_work_soon(struct part *part);

/* ---- health.c -------------------------------------------------------------------------------- */

enum fate part_fate(const struct part *part);
/* The same after an answer of its leader, which lacks its records from `fork` on. */
enum fate part_fate_after(const struct part *part, enum fate_answer answer, uint64_t fork);
/* Begin FATE_REPLACE and FATE_KEEP_APART of a follower, and log why. */
void part_replace(struct part *part, enum fate_answer answer);
void part_keep_apart(struct part *part, uint64_t fork);
/* Lets snapshots replace the records that it keeps apart, so that the journal can shrink. */
void part_release_journal(struct part *part);
/* Lets a replica that is kept apart ask again: another leader may have its records. */
void part_reconsider(struct part *part);
/* For the steps of a rebuild or a repair. Asserts that the move is one of the drawing. */
void part_health_move(struct part *part, enum part_health to);
void part_stale_set(struct part *part, int is_stale);

/* ---- roles.c --------------------------------------------------------------------------------- */

/* Gives a partition of this loop the role that the map assigns to it. */
void roles_take(struct loop *l, const struct table *t, struct part *part);
/* Ends the role of a partition. Waiting writes fail, and waiting followers get FETCH_NOT_LEADER. */
void roles_leave(struct part *part);
/* The table and the placement of a part in the map of its loop, which must have them. */
const struct table *part_table(const struct part *part);
const struct placement *part_placement(const struct part *part);
/* Finds a part of this loop; NULL if there is none. */
struct part *part_find(const struct loop *l, uint32_t table_id, uint32_t partition);
/* Returns 0 if the replica is incomplete, and can neither lead nor serve reads: it is lost, is
 * being rebuilt or repaired, or partition_readable returns 0. */
int part_whole(const struct part *part);
/* Whether this replica may answer a read with READ_COMMITTED, READ_UNCOMMITTED or READ_ANY.
 * READ_ANY allows any replica that is whole and not stale, up to its high watermark. Every path
 * that returns items or changes calls this, after reading. */
#define READ_ANY 2u
int part_may_read(const struct part *part, uint32_t read);
/* Whether this leader can expect to see every change: it has a lease, or had one until a moment
 * ago, as during an election of the metadata service. Requests wait for changes only then. */
int part_in_touch(const struct part *part);
/* How long ago this replica last had everything that is committed. That is no later than the end of
 * this server's lease: since then, there may be a leader that it does not know. */
uint64_t part_lag_ns(const struct part *part);
/* Called when a partition has made progress (partition_conf.on_progress). */
void part_progress(void *part);

/* ---- lead.c ---------------------------------------------------------------------------------- */

/* Starts to lead, with the replicas and the ISR of the map. Followers in the ISR get time to send
 * their first fetch (R3). */
void lead_begin(struct loop *l, struct part *part, const struct table *t);
/* Applies a map with a newer partition epoch (R5). */
void lead_update(struct loop *l, struct part *part, const struct table *t);
/* Advances the high watermark (R1). */
void lead_advance(struct part *part);
/* Called when a follower has fetched. This proves that it has everything below `offset` (R3,
 * R4). `flags` are those of its request. */
void lead_fetched(struct part *part, const char *id, uint64_t node_epoch, uint64_t offset,
                  uint32_t flags);
/* The follower with this id if it is in the ISR and has fetched with this node epoch; or NULL. */
struct replica *lead_in_sync(const struct part *part, const char *id, uint64_t node_epoch);
/* Called when a follower that has the records below `offset` is short of memory; see
 * account_shrink. */
void lead_asked_to_shrink(struct part *part, uint64_t offset, int percent);
/* By how much the partition has to shrink: for this server (`own`), or for a follower. */
int lead_shrink(struct part *part, int own, uint64_t now_ns);
/* R3, R18: proposes to remove replicas from the ISR that have fallen behind, or are slow. */
void lead_upkeep(struct part *part, uint64_t now_ns);
/* Makes the journal keep what followers and children that were recently active still need. */
#define HOLD_NS 300000000000u /* how long that is */
void hold_update(struct part *part, uint64_t now_ns);
/* Keeps the journal for a replica that is being rebuilt and will follow from `offset`. UINT64_MAX
 * leaves the known offset unchanged. */
void lead_hold(struct part *part, const char *id, uint64_t node_epoch, uint64_t offset);
/* Whether a replica that is being rebuilt should follow from the oldest batch in the journal, so
 * that clients can read older changes from it. This takes longer, so the function returns 0 while
 * the ISR is too small for writes, and from the second attempt on. */
int lead_gives_history(struct part *part, const char *id);
/* Returns 1 if the lease allows strong reads (R14). Call it after reading. */
int lead_lease(const struct part *part);
/* R26: lends the lease to a follower that has just fetched. Returns when that ends, or 0. */
uint64_t lead_lend(struct part *part, const char *id);
/* Receives the result of a struct alter, on the partition's loop. */
void lead_altered(struct kvs_task *task);

/* ---- loans.c --------------------------------------------------------------------------------- */

/* R26: whether this server's replica keeps its place in the ISR while the server has a lease,
 * unless its leader removes it. */
static inline int placement_allows_loan(const struct map *m, const struct placement *pl)
{
    int is_in_sync = 0;

    for (uint32_t i = 0; i < pl->isr_count; i++) {
        is_in_sync |= pl->isr[i] == m->me;
    }
    return is_in_sync && pl->leader >= 0 && !pl->moving && !m->nodes[m->me].draining &&
           m->feature_level >= KVS_LEVEL_LOANS;
}

/* Whether nothing can be committed without this follower at the moment. */
static inline int part_has_loan(const struct part *part, const struct map *m,
                                const struct placement *pl, uint64_t now_ns)
{
    return part->role == ROLE_FOLLOWER && now_ns < part->loan_end_ns &&
           now_ns < atomic_load_explicit(&part->svc->lease_until_ns, memory_order_relaxed) &&
           placement_allows_loan(m, pl);
}

/* Whether a follower may answer a page that meets no change (partition_cursor). In any case, it
 * asks for loans from now on. */
int loan_use(struct part *part, const struct map *m, const struct placement *pl, uint64_t now_ns);
/* Takes the loan of a response to a fetch that was sent at part->asked_ns. */
void loan_take(struct part *part, uint16_t loan_ms);

/* ---- probation.c ----------------------------------------------------------------------------- */

struct fetch_position;
struct fetch_entry;

/* Called when the log of a follower diverges from the leader's. Returns 1 if the leader gives way
 * to it. Otherwise it may change `e` to tell the follower where to truncate. */
int probation_compare(struct part *part, const char *id, uint64_t node_epoch,
                      const struct fetch_position *at, struct fetch_entry *e);
/* Whether a leader on probation has waited long enough for the other replicas. */
int probation_may_end(struct part *part, uint64_t now_ns);
/* Gives up the leadership that the map assigns, for the replica `id`; its own id: for any. */
void probation_yield(struct part *part, const char *id, uint64_t node_epoch);
/* Repeats that until the map shows it. */
void probation_upkeep(struct part *part, uint64_t now_ns);

/* ---- repair.c -------------------------------------------------------------------------------- */

/* Takes the next step with a damaged replica, if its partition has a leader. */
void repair_look(struct part *part);

/* ---- history.c ------------------------------------------------------------------------------- */

/* Like kvs_persistence_ops.read, for the stream of this part, which it sets. Returns KVS_ENOTFOUND
 * if the journal cannot be read at all. */
int part_read_log(const struct part *part, struct kvs_journal_read *read);

struct log_probe {
    struct kvs_journal_read read;
    uint64_t oldest; /* the first offset from which the journal has the log; or UINT64_MAX */
    void (*done)(struct log_probe *probe); /* may be called within log_probe */
};

/* On any loop, for a partition of the table. */
void log_probe(const struct storage *s, const struct table *t, uint32_t number,
               struct log_probe *probe);

/* ---- fetch.c --------------------------------------------------------------------------------- */

void replica_fetch(void *self, struct kvs_request *req);
/* Checks that the caller belongs to this cluster. Returns 0, KVS_ECONFLICT if it does not, or
 * KVS_ESTATE if this loop has no map yet. */
int peer_cluster(const struct storage *s, struct kvs_slice id);
/* Refuses an invalid request of another server. rc determines the response: KVS_EFORMAT (it uses
 * another version: 400 peer_version), KVS_ECONFLICT (another cluster: 409 foreign_cluster),
 * KVS_ESTATE (503 not_ready), anything else 400 malformed. */
void peer_refuse(struct storage *s, struct kvs_request *req, int rc, const char *method);
/* Called when partitions of this loop have made progress. Answers the followers that wait for
 * them. */
void fetch_progress(struct loop *l);
/* Called when the high watermark has increased. Followers that serve reads get it soon,
 * instead of at the end of their long poll. */
void fetch_hw_moved(struct part *part);
/* Ends all waiting requests of followers when the server stops. */
void fetch_end(struct loop *l);

/* ---- follow.c -------------------------------------------------------------------------------- */

int part_follows(const struct part *part); /* whether it takes the records of a leader now */
struct fetch_position part_position(const struct part *part);
/* Applies a new map: makes sure that there is a fetcher for each leader that partitions of this
 * loop follow. */
void follow_all(struct loop *l);
/* Called when partitions that follow a leader have made progress. Sends the next requests to the
 * leaders. */
void follow_progress(struct loop *l);
/* Lets the partition leave the fetcher of the idle ones. */
void follow_wake(const struct part *part);
/* R18: notes which leaders do not answer, and goes on asking those that no longer lead. */
void follow_upkeep(struct loop *l);
void follow_end(struct loop *l);

/* ---- lanes.c: R27 on the follower ------------------------------------------------------------ */

#define LANE_COUNT 7u
#define LANE_BYTES (128u << 10) /* a lane carries less than this at a time */

/* Called when the fetcher of this leader has got records. If it is far away, that opens lanes. */
void lanes_heard(struct loop *l, const char *id, size_t bytes);
/* The bits that the next request of the fetcher needs. */
uint32_t lanes_wishes(struct loop *l, const char *id);
/* Sends a request for these partitions on each lane that is free, unless one of them is busy. */
void lanes_send(struct loop *l, const char *id, const char *endpoint, struct part *const *parts,
                size_t count);
/* Returns those of the batches of its leader that continue the log of this partition. */
struct kvs_slice lanes_fit(struct part *part, struct kvs_slice batches);
/* Takes only the records of a response. Returns 0 if it is malformed, or they cannot be stored. */
int lanes_take(struct loop *l, struct kvs_slice reply);
void lanes_upkeep(struct loop *l, uint64_t now_ns); /* also called once when the loop ends */

/* ---- relay.c --------------------------------------------------------------------------------- */

static inline int part_is_relayed(const struct part *part)
{
    return part->relay.id[0] != '\0';
}

/* The id of the server from which this replica gets its pages and records. */
static inline const char *part_source(const struct part *part)
{
    return part_is_relayed(part) ? part->relay.id : part->leader;
}

/* Called by follow_all, and only there does part_source change. */
void relay_review(struct part *part);
/* Lets a replica turn to its leader at the end of this round. */
void relay_end(struct part *part);
/* Called with an answer of the follower. Returns whether it counts like one of the leader. */
int relay_answered(struct part *part, const struct fetch_entry *e);
/* On a follower: whether it may answer a new replica that follows in this epoch. `part` may be
 * NULL. */
int relay_may_serve(const struct part *part, uint32_t leader_epoch);
/* It keeps its journal from this offset on; UINT64_MAX: from the same as before. */
void relay_hold(struct part *part, uint64_t offset);
uint64_t relay_held(const struct part *part, uint64_t now_ns); /* UINT64_MAX: it keeps nothing */

/* ---- waits.c --------------------------------------------------------------------------------- */

/* What the partitions that a loop leads wait for; see struct sums. */
struct waits {
    uint64_t us, slow[MARKS_MAX];
};

/* Called when a fetch arrives, before lead_fetched. */
void waits_fetched(struct part *part, const char *id, uint32_t is_idle);
void waits_add(struct waits *sum, const struct part *part, uint64_t now_ns);
void waits_show(const struct waits *sum, struct sums *to);

/* ---- pages.c, rebuild.c ---------------------------------------------------------------------- */

void replica_snapshot(void *self, struct kvs_request *req);
/* Starts to rebuild a replica if it is lost and the next attempt is due. */
void rebuild_look(struct part *part);
/* Called when the part is being closed. Ends a rebuild that pauses, or waits for a page.
 * Any other rebuild ends by itself when its current step is complete. */
void rebuild_cancel(struct part *part);

/* ---- filling.c ------------------------------------------------------------------------------- */

/* Like partition_replicate, and takes over part->leader_hw. May move to HEALTH_LOST. */
int filling_replicate(struct part *part, struct kvs_slice batches, struct kvs_error *err);
/* Called when a rebuild has given the part an empty partition, and when the part has caught up. */
void filling_copy(struct part *part);
void filling_end(struct part *part);
/* How long the replica has to wait for caches to make room. */
uint64_t filling_pause_ms(struct part *part);

/* ---- pace.c ---------------------------------------------------------------------------------- */

/* Records that this many bytes were read for new replicas. */
void pace_pay(struct loop *l, uint64_t bytes);
/* Records that a copy has used the link to this server since then. */
void pace_link(struct part *part, const char *id, uint64_t asked_ns);
/* Called before a page is requested. Returns 0 if another copy has the link to a far zone now. */
int pace_link_take(struct part *part);
/* Whether this replica gets its copy from a far zone. */
int pace_is_far(const struct part *part);
/* How long this replica has to wait before it reads more: for the rate limit, or for memory. */
uint64_t pace_wait_ms(struct part *part);

/* ---- leave.c --------------------------------------------------------------------------------- */

/* Frees a partition that has no work in progress. This happens on another thread, since freeing a
 * million items takes time. */
void partition_discard(struct loop *l, struct partition *take_p);
/* Refuses all further requests and calls at_rest(part) when no work is in progress. */
void part_close(struct part *part, void (*at_rest)(void *part));
/* Continues part_close when the rebuild that delayed it has ended. */
void part_close_again(struct part *part);
/* Removes the replicas of this loop that are in the map `former` but not in the new one. */
void leave_missing(struct loop *l, const struct map *former);
/* Removes streams that have no replica. Called with the loop's first map. */
void leave_orphans(struct loop *l);
/* Remembers a stream of the journal that has no replica. Called before the first map is published.
 * Returns 0 or KVS_ENOMEM. */
int leave_note(struct storage *s, uint64_t stream);
void orphans_free(struct storage *s);
/* Whether a former replica with the same stream is still being removed. */
int leave_pending(const struct loop *l, uint64_t stream);
/* Returns how many former replicas cannot be removed because the disk is full. */
uint32_t leave_upkeep(struct loop *l, uint64_t now_ns);
/* Frees the parts that are still in the list. Called when no other thread is running. */
void leave_fini(struct loop *l);

/* ---- snapshots.c ----------------------------------------------------------------------------- */

void snapshots_init(struct storage *s);
/* snapshots_look considers a partition for the next snapshot; snapshots_begin starts that snapshot
 * if it is due. Upkeep calls snapshots_look for each partition of the loop, and then
 * snapshots_begin once. */
void snapshots_look(struct loop *l, struct part *part, const struct partition_stats *st,
                    uint64_t now_ms);
void storage_snapshot(void *self, struct kvs_request *req);
void snapshots_begin(struct loop *l, const struct balance *memory, uint64_t now_ms);

#endif
