/* SPDX-License-Identifier: MIT
 *
 * What the commands for items and tables share. */
#ifndef CTL_ITEMS_H
#define CTL_ITEMS_H

#include "frame/ctl.h"

#define OPTION_CONFIRM "confirm", "TABLE", "the table's name, to skip the prompt", OPTION_TEXT
#define OPTION_IDEMPOTENCY                                                                         \
    "idempotency-key", "WORD",                                                                     \
        "any word; to retry safely, repeat the command\nwith the same word", OPTION_TEXT
#define OPTION_SELECT                                                                              \
    "select", "PATHS", "only these members, as in '$.title,$.author.name'", OPTION_TEXT

/* The values of a repeatable option, which end with NULL; NULL if there are none. */
const char *const *values_of(struct ctl *ctl, const char *option);
/* The options --where, --select and --in; NULL if there is none. */
const struct kvs_clauses *clauses_of(struct ctl *ctl);

/* Reports the failure of a list or query. r is NULL if memory has run out. */
enum outcome fail_query(struct ctl *ctl, const struct kvs_query *q, const struct kvs_result *r);
enum outcome stats_run(struct ctl *ctl, const struct kvs_query *q); /* --stats and --group-by */
enum outcome live_run(struct ctl *ctl, const struct kvs_query *q);  /* --live */

/* Has the user confirm a deletion with the name of the table, the first word of the command. The
 * message is "deletes `what` on CLUSTER `more`". Returns DONE, or MISUSED after printing why. */
enum outcome deletion_confirm(struct ctl *ctl, const char *what, const char *more);
/* kvsctl items delete TABLE with --prefix or --where. The key of `op` is the prefix, if any. */
enum outcome deletion_by_prefix(struct ctl *ctl, const struct kvs_op *op);

/* Prints the warnings in the response to a request for a table, which may be NULL. */
void table_warn(struct ctl *ctl, const json_t *table);
/* kvsctl tables change --partitions. take_options: all that were given, by their API names. */
enum outcome table_split(struct ctl *ctl, json_t *take_options);
enum outcome rename_run(struct ctl *ctl); /* kvsctl tables rename */
enum outcome revert_run(struct ctl *ctl); /* kvsctl tables revert */
/* Mends what would make the split of a Redis database fail (redis/rearrange.c). */
enum outcome collections_relocate(struct ctl *ctl, const char *table, uint64_t partition_count);
/* Prints how far the split of this table is, if one is running. */
void table_split_show(struct ctl *ctl, const json_t *table);

/* rules.c. Applies the options --unique to the body of a request that creates or changes the table.
 * Returns DONE, or fails. */
enum outcome unique_apply(struct ctl *ctl, json_t *body);
/* Waits until the stored items have passed what --check and --unique have set, or fails. `changed`
 * is the response to the change. */
enum outcome rules_await(struct ctl *ctl, const json_t *changed);
/* Fails with an element of a table's `refused_indexes`. */
enum outcome refusal_report(struct ctl *ctl, const json_t *refusal);
/* U19: waits for the scan of the table's unique indexes, and reports duplicates as a loss. */
enum outcome duplicates_await(struct ctl *ctl, const char *table);
/* Prints the check, and the duplicates. */
void rules_show(struct ctl *ctl, const json_t *table);

/* Converts an index such as "color:string:/color", "color" or "price:number" to JSON. */
json_t *index_of(struct ctl *ctl, const char *value);
/* How many items an index leaves out, by the leaders in GET /v1/tables/{table}/partitions. */
uint64_t left_out_count(const json_t *partitions, const char *index);
/* Whether a planned index has a valid path and valid types. */
int left_out_can_judge(const json_t *index);
/* Why the index with this definition cannot hold a value of the item; NULL if it holds all. */
const char *left_out_reason(const json_t *index, const struct kvs_item *item);

#endif
