/* SPDX-License-Identifier: MIT
 *
 * Shared by the files of the state machine; see state.h.
 *
 * A command that changes a partition takes ownership of its table (state_own), copies the
 * partition, changes its ISR, replicas or leader, and calls partition_settle. That function applies
 * the rules for the ELR, the end of a move and elections, and increments the epochs once if
 * anything changed. */
#ifndef KVS_METADATA_MACHINE_H
#define KVS_METADATA_MACHINE_H

#include "state.h"

#define COMMAND_NO_EFFECT 1 /* the command succeeded without changing anything */

/* A command being applied. */
struct meta_work {
    struct meta_state *s;
    uint64_t index, now;
    uint64_t level;                /* see META_LEVEL; 0: the command has none */
    uint32_t counted;              /* `leads` was filled in */
    uint32_t is_guided;            /* the jobs that the command begins are */
    uint32_t finishing;            /* the command is move.finish */
    uint32_t leads[META_NODE_MAX]; /* partitions led, by slot */
};

/* ---- fields of a command (state.c) ----------------------------------------------------------- */

const char *command_text(const json_t *cmd, const char *key, size_t max);
int command_hex(const json_t *cmd, const char *key, uint64_t *ret_v);
/* Reads a whole number. Returns KVS_EINVAL if the member exists but is not a number from 0 to
 * `max`. If it is missing, *ret_v is unchanged. */
int command_u64(const json_t *cmd, const char *key, uint64_t max, uint64_t *ret_v);
void *state_must_alloc(struct meta_state *s, size_t size);
void state_free(struct meta_state *s, void *take_p, size_t size); /* what that has returned */
void state_must_grow(struct meta_state *s, void **list, uint32_t count, uint32_t *cap, size_t each);

/* Returns the table for modification: `t` itself, or a copy that replaces it if copies of the state
 * share `t`. */
struct meta_table *state_own(struct meta_state *s, struct meta_table *t);

/* ---- lists of slots -------------------------------------------------------------------------- */

/* R18: how much a replica would hinder its partition as the leader; 0: not at all (fitness.c). */
uint32_t leader_cost(const struct meta_state *s, const struct meta_table *t,
                     const struct meta_partition *p, uint32_t slot);
/* Reads a list of node slots, and refuses duplicates (load.c). */
int load_slots(const json_t *list, uint32_t node_count, uint16_t *slots, uint8_t *ret_count);
/* Reads the name and the settings of a table, with the ids of its indexes (load.c). */
int load_spec(const json_t *spec, struct meta_table *t);
void slots_add(uint16_t *list, uint8_t *count, uint32_t slot);
void slots_remove(uint16_t *list, uint8_t *count, uint32_t slot);

/* ---- replicas and their standings (roster.c) ------------------------------------------------- */

void roster_add(struct meta_partition *p, uint32_t slot, enum standing first);
void roster_remove(struct meta_partition *p, uint32_t slot);
/* Keeps these replicas, in this order. */
void roster_keep(struct meta_partition *p, const uint16_t *slots, uint8_t count);
/* An event other than ON_LEAVING and ON_SETTLING happens to one replica, or to all but one. */
void roster_note(struct meta_partition *p, uint32_t slot, enum standing_event what);
void roster_note_others(struct meta_partition *p, int32_t slot, enum standing_event what);
/* R3, R6: these replicas are the ISR, and the others leave it. */
void roster_isr_set(struct meta_partition *p, const uint16_t *isr, uint32_t count,
                    uint32_t min_isr);
void roster_settle(struct meta_partition *p, uint32_t min_isr);

/* ---- partitions (election.c) ----------------------------------------------------------------- */

void partition_leader_set(struct meta_work *w, struct meta_partition *p, int32_t slot);
/* R17: the leader epoch that follows `epoch`. */
uint32_t epoch_after(const struct meta_work *w, uint32_t epoch);
/* R12: whether all new replicas are in sync, and at least min_isr replicas of the final set.
 * R22: and no replica that leaves may have records that the leader lacks. */
int move_ready(const struct meta_partition *p, uint32_t min_isr);
/* Applies the rules that follow from a change; `before` is a copy of the partition from before the
 * change. Returns whether the partition differs from it. */
int partition_settle(struct meta_work *w, struct meta_table *t, struct meta_partition *p,
                     const struct meta_partition *before);
uint32_t table_highest_epoch(const struct meta_table *t);
/* For assertions: whether every partition that has a leader is in an epoch above `epoch`. */
int table_leads_above(const struct meta_table *t, uint32_t epoch);
/* R17: lets all partitions of a table continue in an epoch above `epoch`. */
void table_epochs_raise(struct meta_work *w, struct meta_table *t, uint32_t epoch);
/* R6, R7: updates all partitions after a change of the table, because a new min ISR or policy may
 * change which replicas are eligible. */
void table_settle(struct meta_work *w, struct meta_table *t);
/* R15: gives at most `max` leaderships back to preferred replicas, and returns their number.
 * settled: see leaders_prefer. */
uint32_t table_prefer(struct meta_work *w, struct meta_table *shared, uint32_t max, int settled);
int leaders_prefer(struct meta_work *w, const json_t *cmd, uint64_t *ret_moved);
int leaders_gather(struct meta_work *w, const json_t *cmd);
int partition_recover(struct meta_work *w, const json_t *cmd);

/* ---- what a node may have lost (trust.c) ----------------------------------------------------- */

/* R8, R20: in rising order. */
enum loss {
    LOSS_NONE,
    LOSS_UNSYNCED, /* perhaps what it had not synced */
    LOSS_POSSIBLE, /* perhaps anything */
    LOSS_CERTAIN,  /* it was set back */
    LOSS_ALL,      /* its disk was replaced */
};

/* What is known about the data of a node whose session has ended. */
struct evidence {
    enum loss loss;
    uint32_t is_restart;
    const json_t *damaged; /* true: all its replicas; or their streams in rising order; or NULL */
};

/* Updates whether the node's replica of partition i is eligible. */
void trust_update(const struct meta_work *w, struct meta_table *t, uint32_t i, uint32_t slot,
                  const struct evidence *e);
/* Called before the durability of a table changes to that of `spec`. */
void trust_durability(const struct meta_work *w, struct meta_table *t,
                      const struct meta_spec *spec);
/* Applies the member "heard" of any command. */
void trust_heard(struct meta_work *w, const json_t *cmd);

/* ---- moves (moves.c) ------------------------------------------------------------------------- */

/* The number of replicas while a move to `target` is running. */
uint32_t move_width(const struct meta_partition *p, const uint16_t *target, uint8_t count);
/* Starts to move a partition of a table that may be shared; see state_own. */
void move_begin(struct meta_work *w, struct meta_table *shared, uint32_t partition,
                const uint16_t *target, uint8_t count);
/* Lets a running move go to the node `other` instead of the fenced node `lost`. */
void move_divert(struct meta_work *w, struct meta_table *shared, uint32_t partition, uint32_t lost,
                 uint32_t other);
/* Returns to the former replicas. KVS_ECONFLICT: too few are in sync, or a new one is late. */
int move_cancel(struct meta_work *w, struct meta_table *shared, uint32_t partition);
int move_finish(struct meta_work *w, const json_t *cmd);

/* ---- placement (placement.c) ----------------------------------------------------------------- */

/* Places all partitions of a new table; the first replica leads. Replicas on nodes that are not
 * active join the ISR later. The caller has checked that there is room, and an active node.
 * placement: the slots that the planner has chosen for each partition, or NULL. What it lacks, or
 * is no longer possible, is chosen by numbers of replicas. */
void place_table(struct meta_work *w, struct meta_table *t, const json_t *placement);
/* Gives the partitions of each leader of a new table consecutive numbers. Partitions go round the
 * loops of a server, so it then leads on all of them, however many there are. */
void place_over_loops(struct meta_partition *parts, uint32_t count);
/* Counts the replicas on each node. */
void placement_load(const struct meta_state *s, uint32_t load[META_NODE_MAX]);
/* How many of `slots`, except `without`, are in the rack of the node `slot`. */
uint32_t placement_rack_shared(const struct meta_state *s, const uint16_t *slots, uint8_t count,
                               int without, uint32_t slot);
/* Whether node a has fewer than node b of one table or, if they are equal in that or `table` is
 * NULL, of all tables. Both arrays hold a count for each node. */
int placement_has_less(const uint32_t *table, const uint32_t *all, uint32_t a, uint32_t b);
/* Chooses a node for another replica in addition to `slots`; -1: none. The replica on the node
 * `without` is about to be removed, so its rack does not count as used. `table` and `all` count
 * replicas, as above. */
int placement_pick(const struct meta_state *s, const uint16_t *slots, uint8_t count, int without,
                   const uint32_t *table, const uint32_t *all);

/* ---- commands -------------------------------------------------------------------------------- */

/* nodes.c */
int endpoints_read(const json_t *list, struct meta_endpoint *ret_list, uint32_t *ret_count);
int node_register(struct meta_work *w, const json_t *cmd, uint64_t *ret_epoch);
int node_fence(struct meta_work *w, const json_t *cmd);
int nodes_fence(struct meta_work *w, const json_t *cmd);
int node_shutdown(struct meta_work *w, const json_t *cmd);
int node_sideline(struct meta_work *w, const json_t *cmd);
int node_links(struct meta_work *w, const json_t *cmd);
/* Raises the level (origin.c). `founded` is that of the release that founded the cluster, or 0. */
void level_reach(struct meta_state *s, uint32_t level, uint32_t founded);
/* The default of a setting below KVS_LEVEL_SAME_DEFAULTS. */
uint64_t origin_default(const struct meta_state *s, enum meta_setting which);
int level_raise(struct meta_work *w, const json_t *cmd);
int member_endpoints(struct meta_work *w, const json_t *cmd);
void node_drain_set(struct meta_work *w, uint32_t slot, uint32_t drain);
void node_session_end(struct meta_work *w, uint32_t slot, const struct evidence *e);
/* marks.c */
int member_mark(struct meta_work *w, const json_t *cmd);
void marks_save(const struct meta_state *s, json_t *root);
int marks_load(struct meta_state *s, const json_t *root);
/* eras.c: era_note is called after a command has made a new version. */
void era_note(struct meta_work *w, const json_t *cmd);
int history_doubt(struct meta_work *w, const json_t *cmd);
int history_accept(struct meta_work *w, const json_t *cmd);
/* Lets the state continue after a map with this version and next id, which it does not have. */
void history_leap(struct meta_work *w, uint64_t version, uint32_t next_table_id);
/* split.c */
int split_begin(struct meta_work *w, const json_t *cmd, uint64_t *ret_id);
int split_progress(struct meta_work *w, const json_t *cmd);
int split_freeze(struct meta_work *w, const json_t *cmd);
int split_thaw(struct meta_work *w, const json_t *cmd);
int split_swap(struct meta_work *w, const json_t *cmd);
int split_fail(struct meta_work *w, const json_t *cmd);
/* Ends the running split, if there is one: with SPLIT_OK as canceled, otherwise as failed. */
void split_abort(struct meta_work *w, enum split_fault fault, const char *node);
int split_step(struct meta_work *w);
/* Reads what split_save has written; after the tables and the jobs. */
int split_load(struct meta_state *s, const json_t *root);
/* Reads what its splits and renamings have left into a table that has its id and settings. */
int lineage_load(const json_t *o, struct meta_table *t);
/* bars.c */
int table_close(struct meta_work *w, const json_t *cmd);
int table_reopen(struct meta_work *w, const json_t *cmd);
/* rename.c */
int rename_begin(struct meta_work *w, const json_t *cmd);
int rename_commit(struct meta_work *w, const json_t *cmd);
int rename_abort(struct meta_work *w, const json_t *cmd);
int renaming_load(struct meta_state *s, const json_t *o); /* o: from renaming_json, or NULL */
int names_load(const json_t *o, struct meta_table *t);    /* what names_save has added */
int renewals_load(const json_t *o, struct meta_table *t);
/* N3: the table is about to be deleted or renamed. */
void name_give_up(struct meta_work *w, const struct meta_table *t);
void used_names_save(const struct meta_state *s, json_t *root);
int used_names_load(struct meta_state *s, const json_t *root);
void table_remove(struct meta_state *s, uint32_t at); /* state.c; `at` is its index in s->tables */
void table_remove_id(struct meta_state *s, uint32_t id);
/* restore/commands.c */
void restore_begun(struct meta_work *w, struct meta_table *t);
void restore_named(struct meta_work *w, struct meta_table *t,
                   int replaces); /* after any renaming */
void restore_give_up(struct meta_work *w, uint32_t table, enum restore_fault fault,
                     const char *node);
int restore_note(struct meta_work *w, const json_t *cmd);
int restore_end(struct meta_work *w, const json_t *cmd);
int restore_step(struct meta_work *w, struct meta_job *job);
/* restore/claims.c */
int restore_claim(struct meta_work *w, const json_t *cmd);
/* Work on a copy renews the claim on its name, or ends it if the copy has no owner. */
void claims_note(struct meta_work *w, const struct meta_table *copy);
/* rebuild.c */
int rebuild_await(struct meta_work *w, const json_t *cmd);
int rebuild_decline(struct meta_work *w, const json_t *cmd);
int rebuild_piece(struct meta_work *w, const json_t *cmd);
int rebuild_apply(struct meta_work *w, const json_t *cmd);
/* lines.c */
int token_create(struct meta_work *w, const json_t *cmd);
int token_limit(struct meta_work *w, const json_t *cmd);
int token_delete(struct meta_work *w, const json_t *cmd);
int outages_note(struct meta_work *w, const json_t *cmd);
/* Records the crash of a node that registers with this command. */
void outage_crashed(struct meta_work *w, const char *id, const json_t *cmd);
int archives_expect(struct meta_work *w, const json_t *cmd);
int archived_note(struct meta_work *w, const json_t *cmd);
/* Parts of the state that are kept as the text of a JSON object. The result is a new reference. */
json_t *object_read(const struct kvs_buf *text);
void object_write(struct kvs_buf *to, const json_t *o);
int turns_note(struct meta_work *w, const json_t *cmd);
int losses_note(struct meta_work *w, const json_t *cmd);
int prefixes_note(struct meta_work *w, const json_t *cmd);
void prefixes_add(struct meta_state *s, const char *list); /* separated by commas; or NULL */
/* fitness.c */
int procedure_note(struct meta_work *w, const json_t *cmd);
void procedures_save(const struct meta_state *s, json_t *root);
int procedures_load(struct meta_state *s, const json_t *root);
/* index_checks.c. The first is for table.alter, before the table gets `spec`, in which it may keep
 * or drop indexes. A new check takes *next_id. */
void index_checks_alter(const struct meta_work *w, struct meta_table *t, struct meta_spec *spec,
                        uint32_t *next_id, int checks_new);
/* For the copy of a table that was saved during a check. Gives the indexes of `spec` their saved
 * ids, and fills in *ret, which must be empty. Returns 0 or KVS_EINVAL. */
int index_checks_inherit(const json_t *saved, struct meta_spec *spec, uint32_t *next_id,
                         struct meta_index_checks *ret);
int index_pass(struct meta_work *w, const json_t *cmd);
int index_refuse(struct meta_work *w, const json_t *cmd);
int index_scanned(struct meta_work *w, const json_t *cmd);
/* U19: has all unique indexes of the table scanned for duplicates, if it has any. */
void index_scan_order(const struct meta_work *w, struct meta_table *t);
int index_checks_load(const json_t *o, struct meta_table *t);
void index_checks_fini(struct meta_index_checks *c);
/* settings.c */
int settings_set(struct meta_work *w, const json_t *cmd);
int leases_shorten(struct meta_work *w, const json_t *cmd);
int zones_distance(struct meta_work *w, const json_t *cmd);
/* alter.c */
int isr_alter(struct meta_work *w, const json_t *cmd);
/* kept.c */
int replicas_keep(struct meta_work *w, const json_t *cmd);
int replicas_release(struct meta_work *w, const json_t *cmd);
/* Gives up what the late replicas of a node may have. Returns whether there were any. */
int kept_abandon(struct meta_work *w, uint32_t slot);
/* jobs.c */
int job_drain(struct meta_work *w, const json_t *cmd, uint64_t *ret_id);
int job_undrain(struct meta_work *w, const json_t *cmd);
int job_remove(struct meta_work *w, const json_t *cmd, uint64_t *ret_id);
int job_reassign(struct meta_work *w, const json_t *cmd, uint64_t *ret_id);
void reassign_begun(struct meta_job *job); /* its move has */
int job_cancel(struct meta_work *w, const json_t *cmd);
/* Called after every command to advance the jobs. */
void jobs_step(struct meta_work *w);
/* Adds a job. If the list is full, the oldest finished one is removed; NULL: all are running. */
struct meta_job *job_new(struct meta_work *w, uint32_t kind);
void job_end(struct meta_work *w, struct meta_job *job, uint32_t state);
void job_fail(struct meta_work *w, struct meta_job *job, enum job_fault fault);
/* guided.c */
int moves_begin(struct meta_work *w, const json_t *cmd);
int job_repair(struct meta_work *w, const json_t *cmd, uint64_t *ret_id);
int repair_step(struct meta_work *w, struct meta_job *job);
/* growth.c */
/* Ends a balance or a repair, and elects the preferred leaders. */
void growth_end(struct meta_work *w, struct meta_job *job);
int job_balance(struct meta_work *w, const json_t *cmd, uint64_t *ret_id);
/* Starts the job for "replicate":{"factor":n,"min_isr":n} of table.alter, and updates *spec, which
 * the caller gives to the table. */
int replicate_begin(struct meta_work *w, const struct meta_table *t, const json_t *wish,
                    struct meta_spec *spec);
/* Marks a new table whose default of replicas was lowered by a lack of nodes. */
void provisional_begin(struct meta_work *w, struct meta_table *t);
/* Called when a new node has registered: such tables get the replicas that they would have got. */
void provisional_grow(struct meta_work *w);
/* The steps return whether they have changed anything. */
int replicate_step(struct meta_work *w, struct meta_job *job);
int balance_step(struct meta_work *w, struct meta_job *job);
uint32_t growth_left(const struct meta_state *s, const struct meta_job *job);
/* Raises the replication factor if reassignments have given every partition more replicas. */
void factor_follow(struct meta_work *w, struct meta_table *t);

#endif
