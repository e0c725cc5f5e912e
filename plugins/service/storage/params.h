/* SPDX-License-Identifier: MIT
 *
 * The parameters of the service's methods, each declared once.
 *
 * A method has a list, NAME_PARAMS(X), with an entry X(INDEX, ROW) for each parameter. This file
 * makes an enum of the indexes, by which handlers find their arguments: kvs_arg(req, PUT_KEY).
 * api/methods.c makes the method's table of the rows. So the two cannot differ.
 *
 * Parameters that several methods have in the same order are a *run*, NAME_RUN(X, P, ...). It puts
 * the prefix P before its indexes, and takes the rows that differ as further arguments. A handler
 * that serves all those methods uses the indexes of one, and PARAMS_ALIGNED checks that it may. */
#ifndef STORAGE_PARAMS_H
#define STORAGE_PARAMS_H

#include "kvs/support.h"

#define PARAM_INDEX(index, ...) index,
#define PARAM_INDEXES(list)     enum { list(PARAM_INDEX) list##_COUNT }
/* The arguments are the first indexes of the same run in two methods. */
#define PARAMS_ALIGNED(a, b) KVS_STATIC_ASSERT((int)(a) == (int)(b), "a run has moved")
/* route_table looks for RESTORE_ARG only there. */
#define PARAM_IS_LAST(list, index) KVS_STATIC_ASSERT((index) + 1 == list##_COUNT, "it must be last")

/* The choices of `format`, `order`, KVS-Positions, KVS-If-Busy and KVS-Versions. Those of `read`
 * are READ_COMMITTED and so on. */
enum item_format { FORMAT_RAW, FORMAT_ENVELOPE };
enum query_order { ORDER_ASCENDING, ORDER_DESCENDING };
enum positions { POSITIONS_NONE, POSITIONS_ITEMS, POSITIONS_LOGS };
enum if_busy { IF_BUSY_WAIT, IF_BUSY_FAIL };
enum versions { VERSIONS_REQUIRED, VERSIONS_OPTIONAL };

#define EXAMINED_MAX 100000u

/* ---- rows that several methods have ---------------------------------------------------------- */

#define TABLE_PARAM                                                                                \
    KVS_PATH("table", STR, .flags = KVS_PARAM_TABLE, .min = 1, .max = KVS_TABLE_NAME_SIZE_MAX,     \
             .help = "name of the table")
#define MAP_VERSION_PARAM                                                                          \
    KVS_HEADER("KVS-Map-Version", UINT, .max = INT64_MAX,                                          \
               .help = "version of the map that the client has; if there is a newer one, the "     \
                       "response names it")
#define KEY_PARAM                                                                                  \
    KVS_PATH("key", BYTES, .flags = KVS_PARAM_KEY, .min = 1, .max = KVS_KEY_SIZE_MAX,              \
             .help = "key of the item, percent-encoded; any bytes")
#define REAL_KEY_PARAM                                                                             \
    KVS_QUERY("real_key", BYTES, .flags = KVS_PARAM_KEY, .min = 1, .max = KVS_KEY_SIZE_MAX,        \
              .help = "The item's key, if the path has `-` in place of the key. Use this for a "   \
                      "key such as `..`, which proxies and browsers would change in a path.")
#define PARTITION_KEY_PARAM(help_)                                                                 \
    KVS_QUERY("partition_key", BYTES, .min = 1, .max = KVS_KEY_SIZE_MAX, .help = (help_))
#define ITEM_PARTITION_KEY_PARAM                                                                   \
    PARTITION_KEY_PARAM("selects the partition; default: the key itself")
#define PARTITION_PARAM(flags_, help_)                                                             \
    KVS_QUERY("partition", UINT, .flags = (flags_), .max = UINT32_MAX, .help = (help_))
#define RESTORE_PARAM                                                                              \
    KVS_QUERY(RESTORE_ARG, UINT, .min = 1, .max = UINT32_MAX,                                      \
              .help = "Only for kvsctl restore: the id of a running restore. The request then "    \
                      "uses the table that this restore is filling.")
#define ACKS_PARAM                                                                                 \
    KVS_QUERY("acks", ENUM, .choices = ACKS,                                                       \
              .help =                                                                              \
                  "when to respond. none: immediately; leader: once durable on the leader; all: "  \
                  "once durable on every in-sync replica. Default: the setting of the table")
#define IF_MATCH_PARAM                                                                             \
    KVS_HEADER(                                                                                    \
        "If-Match", STR, .flags = KVS_PARAM_LIST,                                                  \
        .help = "only if the item's version is one of these entity tags; * matches any version")
#define IDEMPOTENCY_PARAM                                                                          \
    KVS_HEADER("Idempotency-Key", BYTES, .min = 1, .max = 128,                                     \
               .help = "a retry with the same key returns the first response again; only the "     \
                       "gets of a batch that is not atomic are repeated")
#define READ_PARAM                                                                                 \
    KVS_QUERY("read", ENUM, .choices = READS, .fallback = "committed",                             \
              .help = "committed: a linearizable read; uncommitted: the newest version on the "    \
                      "leader, even if it is not committed yet; any: a read from any replica")
#define VALUES_PARAM                                                                               \
    KVS_QUERY("values", BOOL, .fallback = "true", .help = "include the items' values")
#define WHERE_PARAM(help_) KVS_QUERY("where", STR, .max = FORM_SIZE_MAX, .help = (help_))
#define CONDITION_PARAM                                                                            \
    WHERE_PARAM("only if the item exists and its value passes this filter, such as @.seats > 0")
#define SELECT_PARAM(help_) KVS_QUERY("select", STR, .max = FORM_SIZE_MAX, .help = (help_))
#define RESULTS_BYTES_PARAM                                                                        \
    KVS_QUERY(                                                                                     \
        "max_bytes", UINT, .min = 1, .max = KVS_ANSWER_BYTES_MAX, .fallback = "16777216",          \
        .help =                                                                                    \
            "maximum size of the response in bytes; a get that does not fit gets the status 413")
#define PROCEDURE_PARAM                                                                            \
    KVS_PATH("procedure", STR, .min = 1, .max = 64, .help = "name of the procedure's plugin")
#define LEAN_HELP KVS_MEDIA_LEAN ": one line of JSON, followed by the values as they are stored"

/* ---- single items ---------------------------------------------------------------------------- */

/* The hash of a write includes the indexes of its arguments, and is stored with its response.
 * So the parameters of a put, a delete and a patch must keep their places. */
#define PUT_PARAMS(X)                                                                              \
    X(PUT_TABLE, TABLE_PARAM)                                                                      \
    X(PUT_KEY, KEY_PARAM)                                                                          \
    X(PUT_PARTITION_KEY, ITEM_PARTITION_KEY_PARAM)                                                 \
    X(PUT_TTL,                                                                                     \
      KVS_QUERY("ttl", TTL, .min = 1, .max = KVS_TTL_MAX_MS,                                       \
                .help = "time to live; `none`: never expires; default: the setting of the table")) \
    X(PUT_ACKS, ACKS_PARAM)                                                                        \
    X(PUT_IF_MATCH, IF_MATCH_PARAM)                                                                \
    X(PUT_IF_NONE_MATCH, KVS_HEADER("If-None-Match", STR, .flags = KVS_PARAM_LIST,                 \
                                    .help = "*: only if the item does not exist"))                 \
    X(PUT_INDEX,                                                                                   \
      KVS_HEADER("KVS-Index", STR, .flags = KVS_PARAM_REPEAT,                                      \
                 .help =                                                                           \
                     "The value under which a secondary index finds this item, as name=value, "    \
                     "both percent-encoded. It is for indexes that were created without a JSON "   \
                     "path. Repeat the header, or join the entries with commas"))                  \
    X(PUT_IDEMPOTENCY_KEY, IDEMPOTENCY_PARAM)                                                      \
    X(PUT_CONTENT_TYPE,                                                                            \
      KVS_HEADER("Content-Type", STR, .min = 0, .max = KVS_CONTENT_TYPE_SIZE_MAX,                  \
                 .help = "stored with the value and returned with it"))                            \
    X(PUT_MAP_VERSION, MAP_VERSION_PARAM)                                                          \
    X(PUT_REAL_KEY, REAL_KEY_PARAM)                                                                \
    X(PUT_WHERE, CONDITION_PARAM)                                                                  \
    X(PUT_UPSERT,                                                                                  \
      KVS_QUERY("upsert", BOOL, .help = "true: for `where`, a missing item counts as {}"))         \
    X(PUT_RESTORE, RESTORE_PARAM)
PARAM_INDEXES(PUT_PARAMS);
PARAM_IS_LAST(PUT_PARAMS, PUT_RESTORE);

#define GET_PARAMS(X)                                                                              \
    X(GET_TABLE, TABLE_PARAM)                                                                      \
    X(GET_KEY, KEY_PARAM)                                                                          \
    X(GET_PARTITION_KEY, ITEM_PARTITION_KEY_PARAM)                                                 \
    X(GET_READ, READ_PARAM)                                                                        \
    X(GET_MAX_LAG,                                                                                 \
      KVS_QUERY("max_lag", DURATION,                                                               \
                .help = "with read=any: maximum staleness. A replica that is further behind "      \
                        "forwards the request to the leader. Use at least 500ms: some replicas "   \
                        "hear from their leader only twice a second"))                             \
    X(GET_FORMAT, KVS_QUERY("format", ENUM, .choices = FORMATS, .fallback = "raw",                 \
                            .help = "envelope: the item as JSON with its metadata"))               \
    X(GET_IF_NONE_MATCH,                                                                           \
      KVS_HEADER("If-None-Match", STR, .flags = KVS_PARAM_LIST,                                    \
                 .help = "304 if the item's version is one of these entity tags"))                 \
    X(GET_MAP_VERSION, MAP_VERSION_PARAM)                                                          \
    X(GET_IF_MATCH, IF_MATCH_PARAM)                                                                \
    X(GET_WAIT, KVS_QUERY("wait", DURATION, .flags = KVS_PARAM_WAIT, .max = 300000,                \
                          .help = "how long to wait until the item exists; with If-None-Match, "   \
                                  "until it changes or is deleted"))                               \
    X(GET_REAL_KEY, REAL_KEY_PARAM)                                                                \
    X(GET_SELECT,                                                                                  \
      SELECT_PARAM("return only these members of the value: paths such as $.title,$.owner.name"))
PARAM_INDEXES(GET_PARAMS);

/* What a delete and a patch share. */
#define CHANGE_RUN(X, P)                                                                           \
    X(P##_TABLE, TABLE_PARAM)                                                                      \
    X(P##_KEY, KEY_PARAM)                                                                          \
    X(P##_PARTITION_KEY, ITEM_PARTITION_KEY_PARAM)                                                 \
    X(P##_ACKS, ACKS_PARAM)                                                                        \
    X(P##_IF_MATCH, IF_MATCH_PARAM)                                                                \
    X(P##_IDEMPOTENCY_KEY, IDEMPOTENCY_PARAM)                                                      \
    X(P##_MAP_VERSION, MAP_VERSION_PARAM)                                                          \
    X(P##_REAL_KEY, REAL_KEY_PARAM)                                                                \
    X(P##_WHERE, CONDITION_PARAM)

#define DELETE_PARAMS(X) CHANGE_RUN(X, DELETE)
PARAM_INDEXES(DELETE_PARAMS);

#define PATCH_PARAMS(X)                                                                            \
    CHANGE_RUN(X, PATCH)                                                                           \
    X(PATCH_TTL,                                                                                   \
      KVS_QUERY(                                                                                   \
          "ttl", TTL, .min = 1, .max = KVS_TTL_MAX_MS,                                             \
          .help = "new time to live; `none`: never expires; default: the item keeps its expiry"))  \
    X(PATCH_SELECT,                                                                                \
      SELECT_PARAM("return these members of the new value: paths such as $.seats; $ for all"))     \
    X(PATCH_UPSERT, KVS_QUERY("upsert", BOOL,                                                      \
                              .help = "true: a missing item counts as {} for `where` and for the " \
                                      "patch, which then creates it"))
PARAM_INDEXES(PATCH_PARAMS);

/* ---- lists and queries ----------------------------------------------------------------------- */

/* What lists and queries share. PAGE_ORDER and so on count from the beginning of the run. */
#define PAGE_RUN(X, P, order)                                                                      \
    X(P##_ORDER, order)                                                                            \
    X(P##_PARTITION_KEY, PARTITION_KEY_PARAM("only the items with this partition key"))            \
    X(P##_EXACT,                                                                                   \
      KVS_QUERY("exact", BOOL,                                                                     \
                .help = "true: fail unless there is a partition_key; false is refused"))           \
    X(P##_WHERE,                                                                                   \
      WHERE_PARAM("only the items whose values pass this filter, such as @.priority >= 3"))        \
    X(P##_SELECT, SELECT_PARAM("return only these members of each value, in the item's field "     \
                               "`json`. Give paths such as $.title,$.owner.name; $ for all"))      \
    X(P##_VALUES, VALUES_PARAM)                                                                    \
    X(P##_COUNT, KVS_QUERY("count", BOOL,                                                          \
                           .help = "true: return only how many items this page has. For the "      \
                                   "total, add up the counts of all pages"))                       \
    X(P##_STATS,                                                                                   \
      KVS_QUERY("stats", STR, .min = 1, .max = 2000,                                               \
                .help = "With count=true: up to four paths such as $.cents, separated by commas. " \
                        "The page has the sum, the minimum and the maximum of each"))              \
    X(P##_GROUP_BY,                                                                                \
      KVS_QUERY("group_by", STR, .min = 1, .max = 2000,                                            \
                .help = "With count=true: up to four paths. The page has a group for each "        \
                        "combination of their values, and ends at 10,000 groups"))                 \
    X(P##_LIMIT, KVS_QUERY("limit", UINT, .min = 1, .max = KVS_LIST_LIMIT_MAX,                     \
                           .help = "maximum number of items in a page; default: 100"))             \
    X(P##_MAX_BYTES,                                                                               \
      KVS_QUERY("max_bytes", UINT, .min = 1, .max = KVS_ANSWER_BYTES_MAX, .fallback = "1048576",   \
                .help = "approximate size of a page in bytes; larger values than 1 MiB count as "  \
                        "1 MiB, and the first item of a page is returned even if it is larger"))   \
    X(P##_MAX_EXAMINED,                                                                            \
      KVS_QUERY("max_examined", UINT, .min = 1, .max = EXAMINED_MAX,                               \
                .help =                                                                            \
                    "maximum number of entries that the server examines for one page, whether "    \
                    "they match or not; with `where` or `count`, the default is 10000"))           \
    X(P##_CURSOR, KVS_QUERY("cursor", STR, .min = 1, .max = 8192,                                  \
                            .help = "`next` of the previous page, with the same parameters"))      \
    X(P##_BEFORE,                                                                                  \
      KVS_QUERY(                                                                                   \
          "before", STR, .min = 1, .max = 8192,                                                    \
          .help =                                                                                  \
              "`previous` of a page, with the same parameters: return the page before that one"))  \
    X(P##_READ, READ_PARAM)                                                                        \
    X(P##_ACCEPT, KVS_HEADER("Accept", STR, .flags = KVS_PARAM_LIST,                               \
                             .help = "application/x-ndjson: one item per line, and the cursor in " \
                                     "the KVS-Next header. " LEAN_HELP))                           \
    X(P##_MAP_VERSION, MAP_VERSION_PARAM)
enum { PAGE_RUN(PARAM_INDEX, PAGE, 0) };

/* What selects the entries of an index, for queries and live queries. SCOPE_INDEX and so on count
 * from the beginning of the run. */
#define SCOPE_RUN(X, P, index, prefix)                                                             \
    X(P##_INDEX, index)                                                                            \
    X(P##_EQ, KVS_QUERY("eq", BYTES, .flags = KVS_PARAM_REPEAT,                                    \
                        .help = "items with this value; in a compound index, repeat the "          \
                                "parameter for each further field"))                               \
    X(P##_IN, KVS_QUERY("in", BYTES, .flags = KVS_PARAM_REPEAT,                                    \
                        .help = "Items with any of these values, in the first field for which "    \
                                "you give no `eq`. Repeat the parameter for up to 32 values. The " \
                                "order is by the later fields, then by key"))                      \
    X(P##_FROM,                                                                                    \
      KVS_QUERY("from", BYTES,                                                                     \
                .help = "smallest indexed value, inclusive. In a compound index, it applies to "   \
                        "the first field for which you give neither `eq` nor `in`"))               \
    X(P##_TO,                                                                                      \
      KVS_QUERY("to", BYTES,                                                                       \
                .help =                                                                            \
                    "largest indexed value, exclusive. It applies to the same field as `from`"))   \
    X(P##_PREFIX, prefix)
enum { SCOPE_RUN(PARAM_INDEX, SCOPE, 0, 0) };

#define LIST_PARAMS(X)                                                                             \
    X(LIST_TABLE, TABLE_PARAM)                                                                     \
    X(LIST_PREFIX,                                                                                 \
      KVS_QUERY("prefix", BYTES, .max = KVS_KEY_SIZE_MAX, .help = "only keys with this prefix"))   \
    X(LIST_START,                                                                                  \
      KVS_QUERY("start", BYTES, .max = KVS_KEY_SIZE_MAX, .help = "smallest key, inclusive"))       \
    X(LIST_END,                                                                                    \
      KVS_QUERY("end", BYTES, .max = KVS_KEY_SIZE_MAX, .help = "largest key, exclusive"))          \
    PAGE_RUN(X, LIST, KVS_QUERY("order", ENUM, .choices = ORDERS, .help = "by key; default: asc"))
PARAM_INDEXES(LIST_PARAMS);

#define QUERY_PARAMS(X)                                                                            \
    X(QUERY_TABLE, TABLE_PARAM)                                                                    \
    SCOPE_RUN(X, QUERY,                                                                            \
              KVS_PATH("index", STR, .min = 1, .max = KVS_TABLE_NAME_SIZE_MAX,                     \
                       .help = "name of the secondary index"),                                     \
              KVS_QUERY("prefix", BYTES, .max = KVS_INDEX_KEY_SIZE_MAX,                            \
                        .help = "only strings with this prefix, in the same field as `from`"))     \
    PAGE_RUN(X, QUERY,                                                                             \
             KVS_QUERY("order", ENUM, .choices = ORDERS, .fallback = "asc",                        \
                       .help = "by value, then by key"))
PARAM_INDEXES(QUERY_PARAMS);

/* ---- batches and transactions ---------------------------------------------------------------- */

#define BATCH_PARAMS(X)                                                                            \
    X(BATCH_TABLE, TABLE_PARAM)                                                                    \
    X(BATCH_ATOMIC,                                                                                \
      KVS_QUERY("atomic", BOOL, .fallback = "false",                                               \
                .help = "all operations take effect or none does, as in a transaction"))           \
    X(BATCH_ACKS, ACKS_PARAM)                                                                      \
    X(BATCH_MAX_BYTES, RESULTS_BYTES_PARAM)                                                        \
    X(BATCH_IDEMPOTENCY_KEY, IDEMPOTENCY_PARAM)                                                    \
    X(BATCH_MAP_VERSION, MAP_VERSION_PARAM)                                                        \
    X(BATCH_ACCEPT, KVS_HEADER("Accept", STR, .flags = KVS_PARAM_LIST,                             \
                               .help = LEAN_HELP ". An atomic batch may ignore this"))             \
    X(BATCH_RESTORE, RESTORE_PARAM)
PARAM_INDEXES(BATCH_PARAMS);
PARAM_IS_LAST(BATCH_PARAMS, BATCH_RESTORE);

/* What a consistent read shares with other transactions. */
#define TRANSACTION_RUN(X, P)                                                                      \
    X(P##_MAX_BYTES, RESULTS_BYTES_PARAM)                                                          \
    X(P##_MAP_VERSION, MAP_VERSION_PARAM)                                                          \
    X(P##_POSITIONS,                                                                               \
      KVS_HEADER(                                                                                  \
          "KVS-Positions", ENUM, .choices = POSITIONS,                                             \
          .help =                                                                                  \
              "For client libraries, in a transaction that only reads: `items` adds `log` and "    \
              "`since` to the results of gets, and `logs` adds `logs` to the first result."))

#define TRANSACTION_PARAMS(X)                                                                      \
    TRANSACTION_RUN(X, TRANSACTION)                                                                \
    X(TRANSACTION_ACKS,                                                                            \
      KVS_QUERY("acks", ENUM, .choices = ACKS,                                                     \
                .help = "when to respond, as for a put, if all items have one table and one "      \
                        "partition key. Other transactions always use `all`"))                     \
    X(TRANSACTION_IDEMPOTENCY_KEY, IDEMPOTENCY_PARAM)                                              \
    X(TRANSACTION_RESERVATION,                                                                     \
      KVS_QUERY("reservation", STR, .min = 1, .max = 128,                                          \
                .help = "An id that you choose at random. The transaction uses the items that "    \
                        "were reserved under it, and releases them at its end."))                  \
    X(TRANSACTION_RESERVE,                                                                         \
      KVS_QUERY("reserve", DURATION, .min = 1, .max = RESERVED_MS_MAX,                             \
                .help = "Keep the items reserved for so long, under the id in `reservation`. "     \
                        "Other writers wait meanwhile, but readers do not."))                      \
    X(TRANSACTION_IF_BUSY,                                                                         \
      KVS_HEADER(                                                                                  \
          "KVS-If-Busy", ENUM, .choices = IF_BUSY,                                                 \
          .help =                                                                                  \
              "With `fail`, a transaction that begins with a check does not wait for others that " \
              "use an item which it both checks and writes. Its first check fails instead."))      \
    X(TRANSACTION_VERSIONS,                                                                        \
      KVS_HEADER("KVS-Versions", ENUM, .choices = VERSIONS,                                        \
                 .help =                                                                           \
                     "With `optional`, the results may lack the versions that the transaction "    \
                     "has written. Across partitions, it then responds one commit earlier."))
PARAM_INDEXES(TRANSACTION_PARAMS);

#define TRANSACTION_READ_PARAMS(X) TRANSACTION_RUN(X, TRANSACTION_READ)
PARAM_INDEXES(TRANSACTION_READ_PARAMS);
PARAMS_ALIGNED(TRANSACTION_READ_MAX_BYTES, TRANSACTION_MAX_BYTES);

#define STEP_PARAMS(X) X(STEP_MAP_VERSION, MAP_VERSION_PARAM)
PARAM_INDEXES(STEP_PARAMS);

#define FIND_PARAMS(X)                                                                             \
    X(FIND_TABLE,                                                                                  \
      KVS_QUERY("table", STR, .flags = KVS_PARAM_REQUIRED, .help = "name of the table"))           \
    X(FIND_NAMING,                                                                                 \
      KVS_QUERY(NAMING_ARG, UINT, .flags = KVS_PARAM_REQUIRED, .help = "as the caller knows it"))  \
    X(FIND_PARTITION, PARTITION_PARAM(KVS_PARAM_REQUIRED, "the partition to ask"))                 \
    X(FIND_OF,                                                                                     \
      KVS_QUERY("of", UINT, .flags = KVS_PARAM_REQUIRED, .help = "the number of partitions"))      \
    X(FIND_MAP_VERSION, MAP_VERSION_PARAM)
PARAM_INDEXES(FIND_PARAMS);

/* ---- changes --------------------------------------------------------------------------------- */

/* What the change feed and live queries share. */
#define FEED_RUN(X, P, after, accept)                                                              \
    X(P##_TABLE, TABLE_PARAM)                                                                      \
    X(P##_AFTER, after)                                                                            \
    X(P##_WAIT, KVS_QUERY("wait", DURATION, .flags = KVS_PARAM_WAIT, .max = 300000,                \
                          .help = "how long to wait for a change before returning an empty page")) \
    X(P##_PARTITION_KEY, KVS_QUERY("partition_key", BYTES, .min = 1, .max = KVS_KEY_SIZE_MAX,      \
                                   .help = "only the items with this partition key"))              \
    X(P##_PARTITIONS,                                                                              \
      KVS_QUERY("partitions", STR, .min = 1, .max = 32,                                            \
                .help =                                                                            \
                    "follow only these partitions, such as 3 or 0-31, so that several clients "    \
                    "can share the work. You can name up to 256 partitions. Default: all"))        \
    X(P##_VALUES, VALUES_PARAM)                                                                    \
    X(P##_MAX_BYTES,                                                                               \
      KVS_QUERY("max_bytes", UINT, .min = 1, .max = KVS_ANSWER_BYTES_MAX, .fallback = "262144",    \
                .help = "approximate size of a page in bytes; atomic batches are never split, "    \
                        "and may exceed it"))                                                      \
    X(P##_MAP_VERSION, MAP_VERSION_PARAM)                                                          \
    X(P##_ACCEPT, accept)                                                                          \
    X(P##_LAST_EVENT_ID, KVS_HEADER("Last-Event-ID", STR, .max = 16384,                            \
                                    .help = "position to continue from; overrides `after`. "       \
                                            "Browsers send this when they reconnect"))             \
    X(P##_OF, KVS_QUERY("of", UINT, .min = 1, .max = KVS_PARTITION_COUNT_MAX,                      \
                        .help = "how many partitions the table had when you chose the numbers in " \
                                "`partitions`. It matters only if the table has been split. "      \
                                "Default: the number before the first split"))

#define CHANGES_PARAMS(X)                                                                          \
    FEED_RUN(                                                                                      \
        X, CHANGES,                                                                                \
        KVS_QUERY("after", STR, .min = 1, .max = 16384, .fallback = "now",                         \
                  .help = "`next` of the previous page, with the same prefix and partitions; "     \
                          "start: all items, then their changes; now: only later changes"),        \
        KVS_HEADER("Accept", STR, .flags = KVS_PARAM_LIST,                                         \
                   .help = "application/x-ndjson or text/event-stream: a stream, with one change " \
                           "per line or event. " LEAN_HELP))                                       \
    X(CHANGES_PREFIX,                                                                              \
      KVS_QUERY("prefix", BYTES, .max = KVS_KEY_SIZE_MAX, .help = "only keys with this prefix"))   \
    X(CHANGES_CLOCK,                                                                               \
      KVS_QUERY("clock", UINT, .min = 1, .max = INT64_MAX,                                         \
                .help = "only for the archive: its time in Unix milliseconds. The response may "   \
                        "then have KVS-Complete-Before: no later page has a transaction with an "  \
                        "earlier time than that. Requires the role operator"))
PARAM_INDEXES(CHANGES_PARAMS);

#define LIVE_LIMIT_MAX 100u

/* The hash in a cursor has the arguments from LIVE_INDEX to LIVE_WHERE, in this order. */
#define LIVE_PARAMS(X)                                                                             \
    FEED_RUN(X, LIVE,                                                                              \
             KVS_QUERY("after", STR, .min = 1, .max = 16384, .fallback = "start",                  \
                       .help = "`next` of the previous page, with the same parameters"),           \
             KVS_HEADER("Accept", STR, .flags = KVS_PARAM_LIST,                                    \
                        .help = "application/x-ndjson or text/event-stream: a stream, with one "   \
                                "page per line or event"))                                         \
    SCOPE_RUN(                                                                                     \
        X, LIVE,                                                                                   \
        KVS_QUERY("index", STR, .min = 1, .max = KVS_TABLE_NAME_SIZE_MAX,                          \
                  .help = "name of a secondary index; without it, the query is a list of keys"),   \
        KVS_QUERY("prefix", BYTES, .max = KVS_KEY_SIZE_MAX,                                        \
                  .help = "only keys with this prefix; with `index`, only strings with it, in "    \
                          "the same field as `from`"))                                             \
    X(LIVE_START, KVS_QUERY("start", BYTES, .max = KVS_KEY_SIZE_MAX,                               \
                            .help = "without `index`: smallest key, inclusive"))                   \
    X(LIVE_END, KVS_QUERY("end", BYTES, .max = KVS_KEY_SIZE_MAX,                                   \
                          .help = "without `index`: largest key, exclusive"))                      \
    X(LIVE_WHERE,                                                                                  \
      WHERE_PARAM("only the items whose values pass this filter, such as @.priority >= 3"))        \
    X(LIVE_SELECT,                                                                                 \
      SELECT_PARAM(                                                                                \
          "return only these members of each value, in the item's field `json`; $ for all"))       \
    X(LIVE_LIMIT, KVS_QUERY("limit", UINT, .min = 1, .max = LIVE_LIMIT_MAX,                        \
                            .help = "follow only the first so many items. Each page that has "     \
                                    "changes is then the whole result, with `reset`"))             \
    X(LIVE_ORDER, KVS_QUERY("order", ENUM, .choices = ORDERS,                                      \
                            .help = "with `limit`: desc takes the items from the end of the "      \
                                    "range. `sort` ascends in both cases. Default: asc"))
PARAM_INDEXES(LIVE_PARAMS);
PARAMS_ALIGNED(LIVE_TABLE, CHANGES_TABLE);

#define LOG_PARAMS(X)                                                                              \
    X(LOG_TABLE, TABLE_PARAM)                                                                      \
    X(LOG_PARTITION,                                                                               \
      KVS_PATH("partition", UINT, .max = UINT32_MAX, .help = "number of the partition"))           \
    X(LOG_NODE, KVS_QUERY("node", STR, .min = 1, .max = NODE_ID_SIZE - 1,                          \
                          .help = "the server whose replica is read; default: the leader"))        \
    X(LOG_FROM, KVS_QUERY("from", UINT, .max = INT64_MAX,                                          \
                          .help = "the first offset, or `next` of the previous page; default: "    \
                                  "where a diverged replica has parted from its leader"))          \
    X(LOG_VALUES, VALUES_PARAM)                                                                    \
    X(LOG_MAP_VERSION, MAP_VERSION_PARAM)
PARAM_INDEXES(LOG_PARAMS);

#define KEPT_PARAMS(X)                                                                             \
    X(KEPT_TABLE, TABLE_PARAM)                                                                     \
    X(KEPT_PARTITION,                                                                              \
      KVS_PATH("partition", UINT, .max = UINT32_MAX, .help = "number of the partition"))           \
    X(KEPT_NODE, KVS_QUERY("node", STR, .flags = KVS_PARAM_REQUIRED, .min = 1,                     \
                           .max = NODE_ID_SIZE - 1, .help = "the server whose replica is read"))   \
    X(KEPT_CURSOR,                                                                                 \
      KVS_QUERY("cursor", STR, .min = 1, .max = 8192, .help = "KVS-Next of the previous page"))    \
    X(KEPT_MAP_VERSION, MAP_VERSION_PARAM)
PARAM_INDEXES(KEPT_PARAMS);

/* ---- procedures and their large keys --------------------------------------------------------- */

/* What all methods for procedures share. */
#define PROCEDURE_RUN(X, P)                                                                        \
    X(P##_TABLE, TABLE_PARAM)                                                                      \
    X(P##_PROCEDURE, PROCEDURE_PARAM)

/* What calls that write share with those that only read. */
#define CALL_RUN(X, P)                                                                             \
    PROCEDURE_RUN(X, P)                                                                            \
    X(P##_PARTITION_KEY,                                                                           \
      PARTITION_KEY_PARAM(                                                                         \
          "the procedure sees the items with this partition key; the parameter is optional if "    \
          "the table has a single partition, and if the table has `slots: on`"))                   \
    X(P##_MAP_VERSION, MAP_VERSION_PARAM)                                                          \
    X(P##_PARTITION,                                                                               \
      KVS_QUERY("partition", UINT, .max = KVS_PARTITION_COUNT_MAX - 1,                             \
                .help = "in a table with slots: where the procedure runs; default: 0"))            \
    X(P##_OF, KVS_QUERY("of", UINT, .min = 1, .max = KVS_PARTITION_COUNT_MAX,                      \
                        .help = "the number of partitions that the caller assumes; default: 1"))

#define CALL_PARAMS(X)                                                                             \
    CALL_RUN(X, CALL)                                                                              \
    X(CALL_ACKS, ACKS_PARAM)                                                                       \
    X(CALL_IDEMPOTENCY_KEY,                                                                        \
      KVS_HEADER("Idempotency-Key", BYTES, .min = 1, .max = 128,                                   \
                 .help = "a retry with the same key does not run the procedure again, and "        \
                         "returns the first response if that has at most 4 MiB"))
PARAM_INDEXES(CALL_PARAMS);

#define CALL_READ_PARAMS(X)                                                                        \
    CALL_RUN(X, CALL_READ)                                                                         \
    X(CALL_READ_WAIT, KVS_QUERY("wait", DURATION, .flags = KVS_PARAM_WAIT, .max = 300000,          \
                                .help = "how long the procedure may wait for an item to change, "  \
                                        "as a blocking Redis command does"))
PARAM_INDEXES(CALL_READ_PARAMS);
PARAMS_ALIGNED(CALL_READ_TABLE, CALL_TABLE);

#define PREPARE_PARAMS(X) PROCEDURE_RUN(X, PREPARE)
PARAM_INDEXES(PREPARE_PARAMS);
PARAMS_ALIGNED(PREPARE_TABLE, CALL_TABLE);

/* What all methods for large keys share. */
#define KEYS_RUN(X, P)                                                                             \
    X(P##_TABLE, TABLE_PARAM)                                                                      \
    X(P##_MAP_VERSION, MAP_VERSION_PARAM)

/* What a check and a repair share. */
#define PLACE_RUN(X, P)                                                                            \
    X(P##_PARTITION, PARTITION_PARAM(0, "number of the partition; default: 0"))                    \
    X(P##_OF, KVS_QUERY("of", UINT, .min = 1, .max = KVS_PARTITION_COUNT_MAX,                      \
                        .help = "the number of partitions that the caller assumes"))

#define KEYS_PARAMS(X) KEYS_RUN(X, KEYS)
PARAM_INDEXES(KEYS_PARAMS);

#define LOAD_PARAMS(X)                                                                             \
    KEYS_RUN(X, LOAD)                                                                              \
    X(LOAD_PARTITION_KEY, PARTITION_KEY_PARAM("that of the parts, if they have one"))
PARAM_INDEXES(LOAD_PARAMS);
PARAMS_ALIGNED(LOAD_TABLE, KEYS_TABLE);

#define CHECK_PARAMS(X)                                                                            \
    KEYS_RUN(X, CHECK)                                                                             \
    PLACE_RUN(X, CHECK)
PARAM_INDEXES(CHECK_PARAMS);
PARAMS_ALIGNED(CHECK_TABLE, KEYS_TABLE);

#define REPAIR_PARAMS(X)                                                                           \
    KEYS_RUN(X, REPAIR)                                                                            \
    X(REPAIR_PARTITION_KEY, PARTITION_KEY_PARAM("as in the finding"))                              \
    X(REPAIR_KEY, KVS_QUERY("key", BYTES, .flags = KVS_PARAM_REQUIRED, .min = 1,                   \
                            .max = KVS_KEY_SIZE_MAX, .help = "as in the finding"))                 \
    PLACE_RUN(X, REPAIR)
PARAM_INDEXES(REPAIR_PARAMS);
PARAMS_ALIGNED(REPAIR_TABLE, KEYS_TABLE);

/* ---- backups and restores -------------------------------------------------------------------- */

/* What all methods for the backup of a partition share. */
#define BACKUP_RUN(X, P, partition)                                                                \
    X(P##_TABLE, TABLE_PARAM)                                                                      \
    X(P##_PARTITION, partition)                                                                    \
    X(P##_MAP_VERSION, MAP_VERSION_PARAM)

#define BACKUP_PARAMS(X)                                                                           \
    BACKUP_RUN(                                                                                    \
        X, BACKUP,                                                                                 \
        PARTITION_PARAM(                                                                           \
            0, "only this partition, page by page; default: the whole table in one response"))     \
    X(BACKUP_AT,                                                                                   \
      KVS_QUERY("at", UINT, .max = INT64_MAX,                                                      \
                .help = "only for kvsctl and the archive: copy the items as of this position in "  \
                        "the partition's sequence of writes. If the partition has had fewer "      \
                        "writes, the leader skips ahead to that position. Requires the role "      \
                        "operator. Default: the items as of now"))                                 \
    X(BACKUP_DIGEST,                                                                               \
      KVS_QUERY("digest", BOOL, .fallback = "false",                                               \
                .help =                                                                            \
                    "return a one-line summary instead of the items; any replica can do this"))    \
    X(BACKUP_YIELD,                                                                                \
      KVS_QUERY("yield", BOOL, .fallback = "false",                                                \
                .help = "give this backup a low priority: other backups that are waiting go "      \
                        "first, and after two minutes a waiting backup may end this one. Always "  \
                        "true for the roles viewer and writer"))                                   \
    X(BACKUP_OF,                                                                                   \
      KVS_QUERY("of", UINT, .min = 1, .max = KVS_PARTITION_COUNT_MAX,                              \
                .help = "the number of partitions that the caller assumes; required for ten "      \
                        "minutes after a split or a replacement has changed it"))                  \
    X(BACKUP_ID, KVS_QUERY(TABLE_ID_ARG, UINT, .min = 1, .max = UINT32_MAX,                        \
                           .help = "only the table with this id, not one that has replaced it"))   \
    X(BACKUP_PREFIX,                                                                               \
      KVS_QUERY("prefix", BYTES, .min = 1, .max = KVS_KEY_SIZE_MAX,                                \
                .help = "with `partition`: only the keys with this prefix and their parts; parts " \
                        "of other large keys may be included, too"))                               \
    X(BACKUP_EXACT,                                                                                \
      KVS_QUERY("exact", BOOL,                                                                     \
                .help = "with `prefix`: only the item with that key, and its parts"))              \
    X(BACKUP_PAUSE,                                                                                \
      KVS_QUERY("pause", STR, .min = sizeof PAUSE_NONE - 1, .max = PAUSE_TEXT_SIZE - 1,            \
                .help =                                                                            \
                    "with `partition`: ends the pause for which backup.pause has returned this. "  \
                    "The response is 409 if a transaction has used the partition since then. "     \
                    "With `of`, a partition that has had transactions across partitions needs "    \
                    "this parameter, or `none` if its backup need not agree with any other"))      \
    X(BACKUP_RESTORE, RESTORE_PARAM)
PARAM_INDEXES(BACKUP_PARAMS);
PARAM_IS_LAST(BACKUP_PARAMS, BACKUP_RESTORE);

#define PAUSE_PARAMS(X)                                                                            \
    BACKUP_RUN(X, PAUSE, PARTITION_PARAM(KVS_PARAM_REQUIRED, "number of the partition"))           \
    X(PAUSE_YIELD, KVS_QUERY("yield", BOOL, .fallback = "false",                                   \
                             .help = "get 429 instead of pausing transactions for more than half " \
                                     "of the time. Always true for the roles viewer and writer"))
PARAM_INDEXES(PAUSE_PARAMS);
PARAMS_ALIGNED(PAUSE_TABLE, BACKUP_TABLE);

#define BACKUP_PAGE_PARAMS(X)                                                                      \
    BACKUP_RUN(X, BACKUP_PAGE, PARTITION_PARAM(KVS_PARAM_REQUIRED, "number of the partition"))     \
    X(BACKUP_CURSOR, KVS_QUERY("cursor", STR, .flags = KVS_PARAM_REQUIRED, .min = 1, .max = 64,    \
                               .help = "the cursor from the response that started the backup, "    \
                                       "then KVS-Next of the previous page"))                      \
    X(BACKUP_PAGE_RESTORE, RESTORE_PARAM)
PARAM_INDEXES(BACKUP_PAGE_PARAMS);
PARAMS_ALIGNED(BACKUP_PAGE_TABLE, BACKUP_TABLE);
PARAM_IS_LAST(BACKUP_PAGE_PARAMS, BACKUP_PAGE_RESTORE);

#define BACKUP_TRACES_PARAMS(X)                                                                    \
    BACKUP_RUN(X, BACKUP_TRACES, PARTITION_PARAM(KVS_PARAM_REQUIRED, "number of the partition"))   \
    X(BACKUP_TRACES_RESTORE, KVS_QUERY(RESTORE_ARG, UINT, .flags = KVS_PARAM_REQUIRED, .min = 1,   \
                                       .max = UINT32_MAX, .help = "the id of a running restore"))
PARAM_INDEXES(BACKUP_TRACES_PARAMS);
PARAM_IS_LAST(BACKUP_TRACES_PARAMS, BACKUP_TRACES_RESTORE);

#define RESTORE_PARAMS(X)                                                                          \
    X(RESTORE_TABLE, KVS_QUERY("table", STR, .min = 1, .max = KVS_TABLE_NAME_SIZE_MAX,             \
                               .help = "name of the new table; default: the name in the backup"))  \
    X(RESTORE_REPLICAS,                                                                            \
      KVS_QUERY("replication_factor", UINT, .min = 1, .max = STORAGE_FACTOR_MAX,                   \
                .help = "number of replicas of the new table; default: as in the backup"))         \
    X(RESTORE_PARTITIONS,                                                                          \
      KVS_QUERY("partitions", UINT, .min = 1, .max = KVS_PARTITION_COUNT_MAX,                      \
                .help = "number of partitions of the new table; default: as in the backup"))       \
    X(RESTORE_SEED, KVS_QUERY("seed", STR, .min = 1, .max = 20,                                    \
                              .help = "`hash.seed` of the table that the new one will replace"))   \
    X(RESTORE_REPLACE,                                                                             \
      KVS_QUERY("replace", BOOL,                                                                   \
                .help = "if a table with this name exists, rename it to NAME_replaced, and put "   \
                        "the restored table in its place"))                                        \
    X(RESTORE_DRY_RUN, KVS_QUERY("dry_run", BOOL, .help = "check everything, change nothing"))     \
    X(RESTORE_SOURCE,                                                                              \
      KVS_QUERY("source", STR, .min = 1, .max = 32,                                                \
                .help = "any unique text; a request that is repeated with it takes effect once"))  \
    X(RESTORE_LOSE,                                                                                \
      KVS_QUERY("lose", ENUM, .choices = LOSSES,                                                   \
                .help =                                                                            \
                    "restore without the fingerprints of recent writes, so that a retry of one "   \
                    "of them is applied again"))
PARAM_INDEXES(RESTORE_PARAMS);

/* ---- questions of other servers and of transports -------------------------------------------- */

#define STATUS_PARAMS(X)                                                                           \
    X(STATUS_TABLE,                                                                                \
      KVS_QUERY("table", UINT, .flags = KVS_PARAM_REQUIRED, .help = "id of the table"))            \
    X(STATUS_DIGEST, KVS_QUERY("digest", BOOL, .fallback = "false",                                \
                               .help = "include a digest of all committed items; a digest is "     \
                                       "null if a write was committed while it was computed"))
PARAM_INDEXES(STATUS_PARAMS);

/* These are also the parameters of storage.table. */
#define PLACES_PARAMS(X)                                                                           \
    X(PLACES_TABLE, KVS_QUERY("table", STR, .flags = KVS_PARAM_REQUIRED,                           \
                              .max = KVS_TABLE_NAME_SIZE_MAX, .help = "name of the table"))
PARAM_INDEXES(PLACES_PARAMS);

#define DATABASES_PARAMS(X)                                                                        \
    X(DATABASES_PREFIX,                                                                            \
      KVS_QUERY("prefix", STR, .flags = KVS_PARAM_REQUIRED, .max = KVS_TABLE_NAME_SIZE_MAX,        \
                .help = "what precedes the number in the name of a table"))                        \
    X(DATABASES_COUNT, KVS_QUERY("count", UINT, .flags = KVS_PARAM_REQUIRED, .max = 1024,          \
                                 .help = "the number of databases"))
PARAM_INDEXES(DATABASES_PARAMS);

#define INQUIRE_PARAMS(X)                                                                          \
    X(INQUIRE_TRANSPORT, KVS_QUERY("transport", STR, .flags = KVS_PARAM_REQUIRED, .max = 64,       \
                                   .help = "name of the plugin"))                                  \
    X(INQUIRE_OTHERS, KVS_QUERY("others", BOOL, .help = "ask all other servers, and not this one"))
PARAM_INDEXES(INQUIRE_PARAMS);

#define TOKENS_PARAMS(X)                                                                           \
    X(TOKENS_AFTER, KVS_QUERY("after", UINT, .flags = KVS_PARAM_REQUIRED, .max = INT64_MAX,        \
                              .help = "version of the tokens that the caller has"))
PARAM_INDEXES(TOKENS_PARAMS);

#define SIZES_PARAMS(X)                                                                            \
    X(SIZES_PARENTS,                                                                               \
      KVS_QUERY("parents", UINT, .max = UINT32_MAX, .help = "id of a table to tell more about"))
PARAM_INDEXES(SIZES_PARAMS);

#define SNAPSHOT_PARAMS(X)                                                                         \
    X(SNAPSHOT_BEGIN,                                                                              \
      KVS_QUERY("begin", BOOL, .fallback = "false",                                                \
                .help = "write snapshots of all partitions; otherwise only report progress"))
PARAM_INDEXES(SNAPSHOT_PARAMS);

#endif
