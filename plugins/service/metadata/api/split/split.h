/* SPDX-License-Identifier: MIT
 *
 * The metadata leader's part in a split; storage/splitting.md has the rules S1 to S10, and
 * machine/split.c the commands.
 *
 *   request.c  begins and cancels a split
 *   estimate.c what it is going to cost
 *   pilot.c    collects the reports of the storage servers, and freezes, swaps or thaws
 *   view.c     what clients and storage servers see
 *
 * Everything runs on loop 0. */
#ifndef KVS_METADATA_SPLIT_H
#define KVS_METADATA_SPLIT_H

#include "kvs/method.h"
#include "machine/state.h"

#define SPLIT_FULL_PERCENT 95u /* of its memory_limit, at which a server makes a split fail */

struct metadata;
struct survey_plan;

/* The disk of a node. */
struct disk_room {
    uint64_t free_bytes;
    uint64_t spare_bytes; /* older changes, which it deletes when it is full */
    uint32_t is_known;
    uint32_t has_answered; /* the node, about its replicas */
};

/* What a split or a restore is going to cost. Dry run, refusal and warnings follow from it. */
struct estimate {
    uint32_t partitions;
    uint64_t evicted_bytes; /* the most that the caches of one node give up */
    struct portion {
        uint64_t replicas, bytes;
        uint64_t lasting_bytes;    /* those that cannot be evicted */
        uint64_t disk_bytes;       /* snapshots, and the history that it has to copy */
        uint64_t least_disk_bytes; /* those that are certain, and cannot be deleted */
        struct disk_room disk;
    } portions[META_NODE_MAX]; /* what each node gets */
};

/* What a node has last said about all its replicas of the successor. */
struct split_report {
    uint64_t node_epoch, heard_ns;
    uint32_t percent;
    uint32_t is_ready;    /* they have nearly caught up */
    uint32_t freeze;      /* they have synced the cut of this freeze; or 0 */
    uint32_t lacks_space; /* its disk has refused them */
    uint32_t fault;       /* enum split_fault */
};

/* The leader's knowledge about the running split; not part of the replicated state. */
struct splitting {
    struct {
        uint64_t term;
        uint32_t successor;
        uint32_t thaws;
        uint64_t thawed_ns, progress_ns;
        struct split_report reports[META_NODE_MAX]; /* by slot */
        uint8_t is_left_out[META_NODE_MAX];         /* the last freeze began without it */
    } copy;
    struct {
        uint32_t epoch; /* as in struct meta_split */
        uint32_t is_disputed;
        uint64_t since_ns;
        uint32_t cuts[SPLIT_PARTITIONS_MAX]; /* by parent: the epoch of its cut; 0: unknown */
    } freeze;
    uint32_t is_proposing;
};

/* request.c: answers a PATCH of a table whose body has `partitions`. */
void split_request(struct metadata *self, struct kvs_request *req);
/* Returns whether other settings of the table may change; otherwise it responds. */
int split_allows_change(struct metadata *self, struct kvs_request *req, const struct meta_table *t);

/* estimate.c */
void estimate_make(const struct survey_plan *v, struct estimate *ret_e);
/* Adds a partition of a restored table; and after the last, what the survey knows of the nodes. */
void estimate_copy(const struct slots *to, const struct portion *each, struct estimate *e);
void estimate_nodes(const struct survey_plan *v, struct estimate *e);
struct lack {
    const char *code, *text; /* both NULL: the nodes have room */
};

/* percent: of a memory_limit, which must not be reached. */
struct lack estimate_lack(struct kvs_request *req, const struct survey_plan *v,
                          const struct estimate *e, uint32_t percent);
/* Reads what estimate_json has returned. */
void estimate_read(const struct meta_state *s, const json_t *list, struct estimate *ret_e);
json_t *estimate_json(const struct meta_state *s, const struct estimate *e);

/* pilot.c, on the leader. `report` is the member "split" of a heartbeat, or NULL. */
void split_heard(struct metadata *self, uint32_t slot, const json_t *report);
void split_tick(struct metadata *self, uint64_t now);

/* view.c: like table_view, with the split that is running. */
json_t *split_table_view(const struct meta_state *s, const struct meta_table *t);
/* Adds the tables that need more partitions to the suggestions of the status. */
void split_suggest(json_t *list, const struct metadata *self, const char *globs);
/* The member "split" of a map for storage servers; NULL: there is no split, or no memory. */
json_t *split_map(const struct meta_state *s);
/* Adds the members of a JOB_SPLIT to its view. */
void split_job_show(const struct meta_job *job, json_t *o);

#endif
