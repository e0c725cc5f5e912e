/* SPDX-License-Identifier: MIT
 *
 * Describes the JSON bodies of the methods in methods.c, for the OpenAPI document. */
#include "api/api.h"

#define BYTES(name, meaning)                                                                       \
    name "?: string (" meaning "), " name "_base64?: string (Replaces `" name                      \
         "` for bytes that are not UTF-8 text.), "
#define PLACE    BYTES("partition_key", "Selects the partition. Default: the key itself.")
#define PARTS    BYTES("id", "The id that the parts of a large key share.") PLACE
#define KEYS     BYTES("key", "The key of the item.") PLACE
#define ITEM     KEYS BYTES("value", "The value of the item.") "content_type"
#define OF_TABLE "table: string (The table of the item.), "
#define CONDITIONS                                                                                 \
    "if_version?: string (The operation fails unless the item has this version.), if_absent?: "    \
    "boolean (It fails if the item exists.), if_present?: boolean (It fails unless the item "      \
    "exists.), where?: string (A filter that the item must pass.)"
#define OPERATION(more_kinds)                                                                      \
    "op: 'put'|'delete'|'get'|'touch'|'add'|'patch'|'check'" more_kinds                            \
    " (The operation. touch gives an item "                                                        \
    "a new expiry time, and add adds to a value that is an integer. check only tests its "         \
    "conditions, in a transaction or an atomic batch.), by?: integer (The amount that an add "     \
    "adds. It can be negative.), " ITEM                                                            \
    "?: string (The media type that a put stores with the value.), ttl?: string (The time to "     \
    "live, as a duration or `none`.), expires_at?: integer|null (The expiry time in Unix "         \
    "milliseconds, instead of `ttl`.), version?: string (Ignored, so that a put accepts an item "  \
    "as a list returns it.), indexes?: object (For a put: the values under which indexes "         \
    "without a JSON path find the item. The object has one member for each such "                  \
    "index.), " CONDITIONS                                                                         \
    ", select?: string (The members that a get or a patch returns.), json?: any (The "             \
    "value of a put, as JSON.), merge?: any (A JSON Merge Patch.), patch?: [object] (A JSON "      \
    "Patch.), upsert?: boolean (For a put or a patch: a missing item counts as an empty object.)"
#define READING(more_kinds)                                                                        \
    "op: 'get'|'check'" more_kinds                                                                 \
    " (The operation. check only tests its conditions, in a transaction or an "                    \
    "atomic batch.), " KEYS CONDITIONS ", select?: string (The members to return.)"
#define QUERY                                                                                      \
    ", index?: string (For a query: a secondary index. Without it, the query is a list of keys. "  \
    "A query also takes `partition_key`, `where` and `select`, and as `if_version` the version "   \
    "of "                                                                                          \
    "its earlier result. Each of its members for bytes has a form that ends with `_base64`.), "    \
    "eq?: [any] (For a query: the values of the first fields of the index.), "                     \
    "in?: [any] (For a query: up to 32 values for the field after those of `eq`.), "               \
    "from?: any (For a query: the smallest value of the next field, inclusive.), "                 \
    "to?: any (For a query: the largest value of that field, exclusive.), "                        \
    "prefix?: string (For a query: what that field begins with, or without an index, the key.), "  \
    "start?: string (For a query without an index: the smallest key, inclusive.), "                \
    "end?: string (For a query without an index: the largest key, exclusive.), "                   \
    "order?: 'asc'|'desc' (For a query: the order of its items.), "                                \
    "limit?: integer (For a query: it returns only the first so many items. Without a limit, it "  \
    "returns all of them, or fails with 413 if they are more than 1,000.), "                       \
    "values?: boolean (For a query: false leaves the values out.), "                               \
    "count?: boolean (For a query: it returns the number of the items instead of them.), "         \
    "stats?: string (With `count`: the members to sum.), "                                         \
    "group_by?: string (With `count`: the members whose values form the groups.)"
#define GROUPS                                                                                     \
    "groups?: [{by: [any], count: integer, stats: [{count: integer, sum: number, min?: number, "   \
    "max?: number}]}] (With stats or group_by.)"

const struct kvs_schema STORAGE_SCHEMAS[] = {
    {"Item", "{" ITEM ": string, json?: any (With `select`, in place of a value that is JSON.), "
             "version: string, expires_at: integer|null, indexes: object}"},
    {"ItemPage",
     "{items?: [Item] (Missing only with count=true.), count?: integer, " GROUPS
     ", examined?: integer (With "
     "where, count or max_examined: the entries that the page has passed.), previous?: string (For "
     "`before`. The first page has none.), next?: string}"},
    {"Patch", "any (A merge patch is like the members that it sets, with null for those to remove. "
              "A JSON Patch is an array of objects with op and path, and value or from.)"},
    {"LivePage", "{reset?: boolean, changes: [{id: string, sort_desc?: string (It takes the place "
                 "of `sort` in descending order.), sort?: string (Its order is that of the "
                 "query.), item?: Item}], ready?: boolean, next: string}"},
    {"ChangePage",
     "{next: string, recent?: object (Only for the archive.), changes: [{partition?: "
     "integer, kind: "
     "'copy'|'copied'|'put'|'touch'|'delete'|'expire', value_bytes?: integer, " ITEM
     "?: string, version?: string, expires_at?: integer|null, indexes?: object, "
     "written_at?: integer, transaction?: {id: string, changes: integer (How many "
     "it has in this table.), tables: string (Only for the archive.)}, "
     "previous?: {value?: string, value_base64?: string, value_bytes?: integer, content_type?: "
     "string} "
     "(With keep_previous: what a delete or an expiry has removed.), previous_lost?: boolean "
     "(There was no room to keep that.), continued?: boolean}]}"},
    {"LogPage", "{from: integer, next?: integer, changes: [object]}"},
    {"BatchOperations", "[{" OPERATION("") "}] ..10000"},
    {"BatchGets", "[{" READING("") "}] ..10000"},
    {"TransactionOperations", "[{" OF_TABLE OPERATION("|'query'") QUERY "}] ..1000"},
    {"TransactionReads", "[{" OF_TABLE READING("|'query'") QUERY "}] ..1000"},
    {"BatchResults", "[{status: integer, version?: string, value?: string, json?: any (What a "
                     "patch has selected.), expires_at?: integer, "
                     "item?: Item, items?: [Item] (Of a query in a transaction. With `if_version`, "
                     "a query returns only its version.), count?: integer, " GROUPS
                     ", problem?: Problem, log?: string, since?: integer, "
                     "logs?: any (See the header KVS-Positions.)}]"},
    {"KeyLayouts", "{layouts: [{procedure: string, head_type: string, id_size: integer, "
                   "marker_prefix_base64: string, part_prefix_base64: string, "
                   "derived_prefix_base64?: string, alias_prefix?: string, "
                   "alias_prefix_base64?: string}]}"},
    {"KeyHeads", "{heads: [{index: integer, name?: string, name_base64?: string, id_at?: integer, "
                 "parts?: integer, open?: boolean, damaged?: boolean}]}"},
    {"KeyLoad", "{" PARTS "detail?: string, state: "
                "'stored'|'installed'|'salvaged'|'held'|'exists'|'incomplete'|'dropped'}"},
    {"KeyFindings", "{keys: integer, waiting: integer, unjudged: integer, next?: string, "
                    "next_base64?: string, findings: [{kind: 'torn'|'stray', " PARTS
                    "procedure: string, key?: string, key_base64?: string, name?: string, "
                    "name_base64?: string, detail?: string, parts?: integer}]}"},
    {"KeyRepair", "{state: 'sound'|'restored'|'salvaged'|'removed'|'unfinished'}"},
    {"Restored",
     "{name: string, items: integer, keep_as?: string (The name for the table that is replaced.), "
     "memory_bytes?: integer (With dry_run: of all replicas.), warnings?: [string]}"},
    {"BackupPause", "{pause?: string (Missing if the cluster has no transactions yet.)}"},
    {"BackupBegun",
     "{node: string, partition: integer, leader_epoch: integer, offset: integer, "
     "items: integer, bytes: integer, cursor: string, transaction_at?: integer (No "
     "transaction in the copy has a later time.), traced_cursor?: string (In place of `cursor`, it "
     "gives pages with the fingerprints of recent writes before those with the items. It is absent "
     "if there are none.)}"},
    {NULL, NULL},
};
