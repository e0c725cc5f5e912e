/* SPDX-License-Identifier: MIT
 *
 * The methods of the metadata service, declared once. */
#include "metadata.h"

#define BODY_MAX (256u << 10)
#define PLAN_MAX (4u << 20) /* a body with the sizes of partitions */

#define IN_PATH(name_, help_)                                                                      \
    KVS_PATH((name_), STR, .flags = KVS_PARAM_REQUIRED, .min = 1, .max = 256, .help = (help_))
#define TABLE(help_)                                                                               \
    KVS_PATH("table", STR, .flags = KVS_PARAM_REQUIRED | KVS_PARAM_TABLE, .min = 1, .max = 256,    \
             .help = (help_))

/* The last parameter of every client method; metadata_complete compares it with the current
 * version. */
#define MAP_VERSION                                                                                \
    KVS_HEADER(METADATA_MAP_VERSION, UINT, .max = INT64_MAX,                                       \
               .help = "version of the map that the client has; if there is a newer one, the "     \
                       "response names it")

/* Without these parameters, the whole list is returned. */
#define PAGE_PARAMS                                                                                \
    KVS_QUERY("limit", UINT, .min = 1, .max = KVS_LIST_LIMIT_MAX,                                  \
              .help = "maximum number of entries in a page; default: all"),                        \
        KVS_QUERY("max_bytes", UINT, .min = 1, .max = KVS_ANSWER_BYTES_MAX,                        \
                  .help = "approximate size of a page in bytes; at least one entry"),              \
        KVS_QUERY("cursor", STR, .min = 1, .max = 512, .help = "`next` of the previous page")

static const struct kvs_param NO_PARAMS[] = {MAP_VERSION};

static const struct kvs_param LIST_PARAMS[] = {PAGE_PARAMS, MAP_VERSION};

static const struct kvs_param TABLE_PARAM[] = {
    TABLE("name of the table"),
    MAP_VERSION,
};

static const struct kvs_param ALTER_PARAMS[] = {
    TABLE("name of the table"),
    KVS_QUERY("dry_run", BOOL, .fallback = "false",
              .help = "with `partitions`: only show where the new partitions would go"),
    MAP_VERSION,
};

static const struct kvs_param BEGIN_PARAMS[] = {
    TABLE("name that the table will have"),
    KVS_QUERY("dry_run", BOOL, .fallback = "false", .help = "check everything, change nothing"),
    MAP_VERSION,
};

static const struct kvs_param CLAIM_PARAMS[] = {
    IN_PATH("owner", "a random name that the caller has chosen"),
    MAP_VERSION,
};

static const struct kvs_param WISH_PARAMS[] = {
    TABLE("name of the table"),
    KVS_QUERY("after", UINT, .max = INT64_MAX,
              .help = "a backup that has begun after this Unix time in ms will do; default: now"),
    MAP_VERSION,
};

static const struct kvs_param RESTORE_PARAMS[] = {
    TABLE("name that the table will have"),
    KVS_PATH("restore", UINT, .flags = KVS_PARAM_REQUIRED, .min = 1, .max = UINT32_MAX,
             .help = "id of the restore"),
    MAP_VERSION,
};

static const struct kvs_param DROP_PARAMS[] = {
    TABLE("name of the table"),
    KVS_QUERY("id", UINT, .min = 1, .max = UINT32_MAX,
              .help = "only the table with this id, not a new one of the same name"),
    KVS_QUERY("force", BOOL, .fallback = "false",
              .help =
                  "delete it even if its transactions with other tables do not finish within 10 "
                  "seconds. Those tables may then keep only a part of such a transaction. Also "
                  "delete it if the table that has just replaced it needs it to recognize retries"),
    MAP_VERSION,
};

static const struct kvs_param PARTITIONS_PARAMS[] = {
    TABLE("name of the table"),
    KVS_QUERY("digest", BOOL, .fallback = "false",
              .help =
                  "each replica returns a digest of its committed items; equal replicas have "
                  "equal digests; a digest is null if a write was committed while it was computed"),
    MAP_VERSION,
};

static const struct kvs_param NODE_PARAM[] = {
    IN_PATH("id", "id of the server"),
    MAP_VERSION,
};

/* A shorter prefix would let a caller find a hash digit by digit. */
static const struct kvs_param TOKENS_PARAMS[] = {
    KVS_QUERY("sha256_prefix", STR, .min = 16, .max = 16,
              .help = "only the tokens whose `sha256` begins with these 16 digits, to find out "
                      "whether the cluster has a token from an archive"),
    MAP_VERSION,
};
static const struct kvs_param TOKEN_PARAM[] = {
    IN_PATH("name", "name of the token"),
    MAP_VERSION,
};

static const struct kvs_param PARTITION_PARAMS[] = {
    TABLE("name of the table"),
    KVS_PATH("partition", UINT, .flags = KVS_PARAM_REQUIRED, .min = 0,
             .max = KVS_PARTITION_COUNT_MAX, .help = "number of the partition"),
    MAP_VERSION,
};

static const struct kvs_param REASSIGN_PARAMS[] = {
    TABLE("name of the table"),
    KVS_PATH("partition", UINT, .flags = KVS_PARAM_REQUIRED, .min = 0,
             .max = KVS_PARTITION_COUNT_MAX, .help = "number of the partition"),
    MAP_VERSION,
    KVS_QUERY("force", BOOL, .fallback = "false",
              .help = "move it even if a server then exceeds its memory_limit"),
};

static const struct kvs_param REMOVE_PARAMS[] = {
    IN_PATH("id", "id of the server"),
    MAP_VERSION,
    KVS_QUERY("force", BOOL, .fallback = "false",
              .help = "move its replicas even if other servers then exceed their memory_limit"),
};
static const struct kvs_param STOP_PARAMS[] = {
    KVS_QUERY("nodes", STR, .flags = KVS_PARAM_REQUIRED, .min = 1, .max = 8192,
              .help = "ids of storage or metadata servers, separated by commas"),
    MAP_VERSION,
};

static const struct kvs_param BALANCE_PARAMS[] = {
    KVS_QUERY("dry_run", BOOL, .fallback = "false", .help = "only show what would change"),
    MAP_VERSION,
};

static const struct kvs_param EVENT_PARAMS[] = {
    KVS_QUERY("after", UINT, .min = 0, .max = INT64_MAX, .help = "only events with a higher id"),
    PAGE_PARAMS,
    MAP_VERSION,
};

static const struct kvs_param JOB_PARAM[] = {
    KVS_PATH("id", UINT, .flags = KVS_PARAM_REQUIRED, .min = 0, .max = INT64_MAX,
             .help = "number of the job"),
    MAP_VERSION,
};

#define MAP_WANTED                                                                                 \
    KVS_QUERY("after", UINT, .min = 0, .max = INT64_MAX,                                           \
              .help = "respond only once there is a higher version"),                              \
        KVS_QUERY("wait", DURATION, .min = 0, .max = 300000,                                       \
                  .help = "with `after`: how long to wait for that version before "                \
                          "responding with 304"),                                                  \
        KVS_QUERY(                                                                                 \
            "delta", BOOL,                                                                         \
            .help =                                                                                \
                "with `after`: only tables that changed since then, and the ids of all tables"),   \
        KVS_HEADER("If-None-Match", STR, .flags = KVS_PARAM_LIST,                                  \
                   .help = "the ETag of the version that the client has; same as `after`")

static const struct kvs_param MAP_PARAMS[] = {MAP_WANTED, MAP_VERSION};

static const struct kvs_param WATCH_PARAMS[] = {
    MAP_WANTED,
    KVS_QUERY("sparse", BOOL, .help = "with `delta`: only the partitions that changed"),
    MAP_VERSION,
};

static const struct kvs_answer MAP_ANSWERS[] = {
    KVS_ANSWER(200, "application/json", "Map", "ETag " METADATA_MAP_VERSION, "the map"),
    KVS_ANSWER(304, NULL, NULL, "ETag " METADATA_MAP_VERSION, "there is no newer map"),
};

#define ONE_ANSWER(code, name, text)                                                               \
    KVS_ANSWER((code), "application/json", (name), METADATA_MAP_VERSION, (text))

static const struct kvs_answer TABLE_CREATED[] = {
    KVS_ANSWER(201, "application/json", "Table", "Location " METADATA_MAP_VERSION, "the new table"),
};
static const struct kvs_answer TABLE_ANSWER[] = {ONE_ANSWER(200, "Table", "the table")};
static const struct kvs_answer ALTER_ANSWER[] = {
    KVS_ANSWER(200, "application/json", "Table", METADATA_MAP_VERSION,
               "the table; with dry_run, `servers` is the plan of the split")};
static const struct kvs_answer TABLES_ANSWER[] = {
    ONE_ANSWER(200, "Tables", "the tables to which the token has access, sorted by name")};
static const struct kvs_answer BEGIN_ANSWERS[] = {
    ONE_ANSWER(201, "Restore", "the restore has begun"),
    ONE_ANSWER(200, "Restore", "the plan, or what an earlier attempt has left")};
static const struct kvs_answer CLAIM_ANSWER[] = {
    ONE_ANSWER(200, "Claim", "the caller has the tables")};
static const struct kvs_answer RELEASED_ANSWER[] = {
    KVS_ANSWER(204, NULL, NULL, METADATA_MAP_VERSION, "the claim has ended")};
static const struct kvs_answer PLACES_ANSWER[] = {
    ONE_ANSWER(200, "RestorePlan", "a placement for each table")};
static const struct kvs_answer WISH_ANSWER[] = {
    ONE_ANSWER(202, "ArchiveWish", "the backup will be taken")};
static const struct kvs_answer RESTORE_ANSWER[] = {ONE_ANSWER(200, "Restore", "the restore")};
static const struct kvs_answer RESTORE_ANSWERS[] = {
    ONE_ANSWER(200, "Restore", "the restore"),
    KVS_ANSWER(409, "application/problem+json", "Problem", NULL, "why the restore has failed")};
static const struct kvs_answer RESTORE_CANCELED_ANSWER[] = {
    KVS_ANSWER(204, NULL, NULL, METADATA_MAP_VERSION, "the copy was deleted")};
static const struct kvs_answer DROPPED[] = {
    KVS_ANSWER(204, NULL, NULL, METADATA_MAP_VERSION, "the table was deleted")};
static const struct kvs_answer PARTITIONS_ANSWER[] = {
    ONE_ANSWER(200, "Partitions", "location of each partition and state of its replicas")};
static const struct kvs_answer NODES_ANSWER[] = {ONE_ANSWER(200, "Nodes", "all nodes")};
static const struct kvs_answer NODE_ANSWER[] = {ONE_ANSWER(200, "Node", "the node")};
static const struct kvs_answer CLUSTER_ANSWER[] = {
    ONE_ANSWER(200, "Cluster", "the health of the cluster")};
static const struct kvs_answer EVENTS_ANSWER[] = {
    ONE_ANSWER(200, "Events", "the last thousand events, or those after `after`")};
static const struct kvs_answer OUTAGES_ANSWER[] = {
    ONE_ANSWER(200, "Outages", "the latest past outages, oldest first")};
static const struct kvs_answer ARCHIVES_ANSWER[] = {
    ONE_ANSWER(200, "Archives",
               "an entry for each server that archives, and for each archive that has stopped")};
static const struct kvs_answer SETTINGS_ANSWER[] = {ONE_ANSWER(200, "Settings", "all settings")};
static const struct kvs_answer QUORUM_ANSWER[] = {ONE_ANSWER(200, "Quorum", "the metadata quorum")};
static const struct kvs_answer MEMBER_ANSWER[] = {
    ONE_ANSWER(201, "Quorum", "the quorum, including the new member")};
static const struct kvs_answer JOBS_ANSWER[] = {
    ONE_ANSWER(200, "Jobs", "running and recently finished jobs, oldest first")};
static const struct kvs_answer JOB_ANSWER[] = {ONE_ANSWER(200, "Job", "the job")};
static const struct kvs_answer PARTITION_ANSWER[] = {
    ONE_ANSWER(200, "Partition", "the partition under its new leader")};
static const struct kvs_answer PREFERRED_ANSWER[] = {
    ONE_ANSWER(200, "Preferred", "number of partitions now led by their preferred replica")};
static const struct kvs_answer ACCEPTED[] = {KVS_ANSWER(202, "application/json", "Job",
                                                        "Location " METADATA_MAP_VERSION,
                                                        "the job that performs the request")};
static const struct kvs_answer STOP_ANSWER[] = {ONE_ANSWER(200, "CanStop", "yes, or why not"),
                                                KVS_ANSWER(404, "application/problem+json",
                                                           "Problem", METADATA_MAP_VERSION,
                                                           "an id is unknown")};
static const struct kvs_answer BALANCE_ANSWERS[] = {
    ONE_ANSWER(200, "Balance", "with dry_run: what would change"),
    KVS_ANSWER(202, "application/json", "Job", "Location " METADATA_MAP_VERSION,
               "the job that performs the request")};
static const struct kvs_answer SNAPSHOT_BEGUN[] = {
    ONE_ANSWER(202, "NodeSnapshot", "the snapshots have begun; GET shows the progress")};
static const struct kvs_answer SNAPSHOT_ANSWER[] = {
    ONE_ANSWER(200, "NodeSnapshot", "the progress")};
static const struct kvs_answer TOKENS_ANSWER[] = {ONE_ANSWER(200, "Tokens", "all tokens")};
static const struct kvs_answer TOKEN_CREATED[] = {
    ONE_ANSWER(201, "NewToken", "the token, which is shown only once")};
static const struct kvs_answer TOKEN_CHANGED[] = {ONE_ANSWER(200, "Token", "the changed token")};
static const struct kvs_answer TOKEN_DELETED[] = {
    KVS_ANSWER(204, NULL, NULL, METADATA_MAP_VERSION, "the token was deleted")};
static const struct kvs_answer FORGOTTEN[] = {
    KVS_ANSWER(204, NULL, NULL, METADATA_MAP_VERSION, "the status no longer names those archives")};
static const struct kvs_answer OBJECT_ANSWER[] = {ONE_ANSWER(200, "Object", "done")};

const struct kvs_method METADATA_METHODS[] = {
    KVS_METHOD(
        "metadata.get", GET, "/v1/metadata", VIEWER, map_get, .flags = KVS_METHOD_LONG_POLL,
        KVS_PARAMS(MAP_PARAMS), KVS_ANSWERS(MAP_ANSWERS),
        .summary =
            "Get the cluster map: servers, tables, partitions, leaders; supports long polling"),
    KVS_METHOD("metadata.watch", NONE, NULL, PEER, map_watch, .flags = KVS_METHOD_LONG_POLL,
               KVS_PARAMS(WATCH_PARAMS), KVS_ANSWERS(MAP_ANSWERS),
               .summary = "Get the map with the cluster's secret, for storage servers"),
    KVS_METHOD("nodes.register", NONE, NULL, PEER, nodes_register,
               .flags = KVS_METHOD_BODY_REQUIRED, KVS_ANSWERS(OBJECT_ANSWER),
               .body_types = "application/json", .body_size_max = BODY_MAX,
               .summary = "Start the session of a storage server"),
    KVS_METHOD("nodes.heartbeat", NONE, NULL, PEER, nodes_heartbeat,
               .flags = KVS_METHOD_BODY_REQUIRED, KVS_ANSWERS(OBJECT_ANSWER),
               .body_types = "application/json", .body_size_max = BODY_MAX,
               .summary = "Renew the session and lease of a storage server"),
    KVS_METHOD("nodes.offer", NONE, NULL, PEER, nodes_offer, .flags = KVS_METHOD_BODY_REQUIRED,
               KVS_ANSWERS(OBJECT_ANSWER), .body_types = "application/json",
               .body_size_max = META_PLAN_MAX,
               .summary = "Offer the map that a storage server has kept of a former cluster"),
    KVS_METHOD("tables.create", POST, "/v1/tables", OPERATOR, tables_create,
               .flags = KVS_METHOD_BODY_REQUIRED | KVS_METHOD_WRITE | KVS_METHOD_BODY_TABLE,
               KVS_PARAMS(NO_PARAMS), KVS_ANSWERS(TABLE_CREATED), .body_types = "application/json",
               .body_schema = "TableSpec", .body_size_max = BODY_MAX, .summary = "Create a table"),
    KVS_METHOD("tables.list", GET, "/v1/tables", VIEWER, tables_list, KVS_PARAMS(LIST_PARAMS),
               KVS_ANSWERS(TABLES_ANSWER), .summary = "List the tables"),
    KVS_METHOD("tables.get", GET, "/v1/tables/{table}", VIEWER, tables_get, KVS_PARAMS(TABLE_PARAM),
               KVS_ANSWERS(TABLE_ANSWER), .summary = "Get a table"),
    KVS_METHOD(
        "tables.alter", PATCH, "/v1/tables/{table}", OPERATOR, tables_alter,
        .flags = KVS_METHOD_BODY_REQUIRED | KVS_METHOD_WRITE, KVS_PARAMS(ALTER_PARAMS),
        KVS_ANSWERS(ALTER_ANSWER), .body_types = "application/json application/merge-patch+json",
        .body_schema = "TablePatch", .body_size_max = BODY_MAX,
        .summary = "Change the ttl, acks, replication, partitions, limits or indexes of a table",
        .help = "Settings that you leave out keep their values. The defaults below apply only to "
                "new tables."),
    KVS_METHOD("tables.rename", POST, "/v1/tables/{table}/rename", OPERATOR, tables_rename,
               .flags = KVS_METHOD_BODY_REQUIRED | KVS_METHOD_WRITE | KVS_METHOD_REPLACES_TABLES,
               KVS_PARAMS(TABLE_PARAM), KVS_ANSWERS(TABLE_ANSWER), .body_types = "application/json",
               .body_schema = "TableName", .body_size_max = BODY_MAX,
               .summary = "Rename a table, or let it replace another one",
               .help = "Requests to these tables are delayed briefly. The token must have access "
                       "to the old name, the new name, and the name in `keep_as`."),
    KVS_METHOD("tables.drop", DELETE, "/v1/tables/{table}", OPERATOR, tables_drop,
               .flags = KVS_METHOD_WRITE, KVS_PARAMS(DROP_PARAMS), KVS_ANSWERS(DROPPED),
               .summary = "Delete a table and all its items",
               .help =
                   "This first waits for its unfinished transactions with other tables. After 10 "
                   "seconds, the response is 409, and the table stays."),
    KVS_METHOD("restores.begin", POST, "/v1/tables/{table}/restores", OPERATOR, restores_begin,
               .flags = KVS_METHOD_BODY_REQUIRED | KVS_METHOD_WRITE | KVS_METHOD_REPLACES_TABLES,
               KVS_PARAMS(BEGIN_PARAMS), KVS_ANSWERS(BEGIN_ANSWERS),
               .body_types = "application/json", .body_schema = "RestoreSpec",
               .body_size_max = PLAN_MAX, .summary = "Begin to restore a table",
               .help =
                   "This creates an invisible copy. Write its items with `restore=ID`, and finish "
                   "the restore. POST /v1/restore does all that in one request."),
    KVS_METHOD("restores.get", GET, "/v1/tables/{table}/restores/{restore}", OPERATOR, restores_get,
               KVS_PARAMS(RESTORE_PARAMS), KVS_ANSWERS(RESTORE_ANSWERS),
               .summary = "Get a restore, and keep it from timing out"),
    KVS_METHOD("restores.finish", POST, "/v1/tables/{table}/restores/{restore}", OPERATOR,
               restores_finish,
               .flags = KVS_METHOD_BODY_REQUIRED | KVS_METHOD_WRITE | KVS_METHOD_REPLACES_TABLES,
               KVS_PARAMS(RESTORE_PARAMS), KVS_ANSWERS(RESTORE_ANSWER),
               .body_types = "application/json", .body_schema = "RestoreEnd",
               .body_size_max = BODY_MAX, .summary = "Give a restored copy its name",
               .help = "If a table has got items under that name, the response is 409, and the "
                       "copy is kept for an hour."),
    KVS_METHOD("restores.cancel", DELETE, "/v1/tables/{table}/restores/{restore}", OPERATOR,
               restores_cancel, .flags = KVS_METHOD_WRITE, KVS_PARAMS(RESTORE_PARAMS),
               KVS_ANSWERS(RESTORE_CANCELED_ANSWER), .summary = "Cancel a restore"),
    KVS_METHOD("restores.claim", PUT, "/v1/restore-claims/{owner}", OPERATOR, restores_claim,
               .flags = KVS_METHOD_BODY_REQUIRED | KVS_METHOD_WRITE | KVS_METHOD_BODY_TABLE,
               KVS_PARAMS(CLAIM_PARAMS), KVS_ANSWERS(CLAIM_ANSWER),
               .body_types = "application/json", .body_schema = "ClaimSpec",
               .body_size_max = PLAN_MAX, .summary = "Keep others from restoring these tables",
               .help = "It takes all or none. The response is 409 while another caller has one."),
    KVS_METHOD("restores.renew", GET, "/v1/restore-claims/{owner}", OPERATOR, restores_renew,
               .flags = KVS_METHOD_BODY_TABLE, KVS_PARAMS(CLAIM_PARAMS), KVS_ANSWERS(CLAIM_ANSWER),
               .summary = "Keep a claim and its copies from timing out"),
    KVS_METHOD("restores.release", DELETE, "/v1/restore-claims/{owner}", OPERATOR, restores_release,
               .flags = KVS_METHOD_WRITE | KVS_METHOD_BODY_TABLE, KVS_PARAMS(CLAIM_PARAMS),
               KVS_ANSWERS(RELEASED_ANSWER), .summary = "End a claim"),
    KVS_METHOD("restores.plan", POST, "/v1/restore-plans", OPERATOR, restores_plan,
               .flags = KVS_METHOD_BODY_REQUIRED | KVS_METHOD_BODY_TABLE, KVS_PARAMS(NO_PARAMS),
               KVS_ANSWERS(PLACES_ANSWER), .body_types = "application/json",
               .body_schema = "RestorePlanSpec", .body_size_max = PLAN_MAX,
               .summary = "Find servers for several tables that are to be restored"),
    KVS_METHOD("tables.archive", POST, "/v1/tables/{table}/archive", OPERATOR, archives_wish,
               .flags = KVS_METHOD_WRITE, KVS_PARAMS(WISH_PARAMS), KVS_ANSWERS(WISH_ANSWER),
               .summary = "Ask the archive for a new backup of a table",
               .help = "The response has a time, `after`. Repeat the request with that `after` "
                       "until GET /v1/cluster/archives shows a "
                       "later `backup_began_at` for the table."),
    KVS_METHOD("tables.partitions", GET, "/v1/tables/{table}/partitions", VIEWER, tables_partitions,
               KVS_PARAMS(PARTITIONS_PARAMS), KVS_ANSWERS(PARTITIONS_ANSWER),
               .summary = "List the partitions of a table, their leaders and replicas"),
    KVS_METHOD("nodes.list", GET, "/v1/nodes", VIEWER, nodes_list, KVS_PARAMS(LIST_PARAMS),
               KVS_ANSWERS(NODES_ANSWER), .summary = "List the storage servers"),
    KVS_METHOD("nodes.get", GET, "/v1/nodes/{id}", VIEWER, nodes_get, KVS_PARAMS(NODE_PARAM),
               KVS_ANSWERS(NODE_ANSWER), .summary = "Get a storage server"),
    KVS_METHOD("cluster.get", GET, "/v1/cluster", VIEWER, cluster_get, KVS_PARAMS(NO_PARAMS),
               KVS_ANSWERS(CLUSTER_ANSWER),
               .summary = "Get the health of the cluster, with reasons and counters"),
    KVS_METHOD("cluster.can_stop", GET, "/v1/cluster/can-stop", VIEWER, cluster_can_stop,
               KVS_PARAMS(STOP_PARAMS), KVS_ANSWERS(STOP_ANSWER),
               .summary = "Check whether the cluster can do without these servers"),
    KVS_METHOD("cluster.announce_stop", POST, "/v1/cluster/can-stop", VIEWER, cluster_can_stop,
               .flags = KVS_METHOD_WRITE, KVS_PARAMS(STOP_PARAMS), KVS_ANSWERS(STOP_ANSWER),
               .summary = "Check whether servers can stop",
               .help = "After a yes, later checks count these servers as stopped until they have "
                       "restarted, but for at most a minute."),
    KVS_METHOD("cluster.balance", POST, "/v1/cluster/balance", OPERATOR, cluster_balance,
               .flags = KVS_METHOD_WRITE, KVS_PARAMS(BALANCE_PARAMS), KVS_ANSWERS(BALANCE_ANSWERS),
               .summary = "Spread replicas over the zones, and even out memory and leaders"),
    KVS_METHOD("cluster.recover", POST, "/v1/cluster/recover", ADMIN, cluster_recover,
               .flags = KVS_METHOD_BODY_REQUIRED | KVS_METHOD_WRITE, KVS_PARAMS(NO_PARAMS),
               KVS_ANSWERS(OBJECT_ANSWER), .body_types = "application/json",
               .body_schema = "Recovery", .body_size_max = BODY_MAX,
               .summary = "Accept metadata that was restored from an older copy, so that the "
                          "cluster resumes work"),
    KVS_METHOD("cluster.rebuild", POST, "/v1/cluster/rebuild", ADMIN, cluster_rebuild,
               .flags = KVS_METHOD_BODY_REQUIRED | KVS_METHOD_WRITE, KVS_PARAMS(NO_PARAMS),
               KVS_ANSWERS(OBJECT_ANSWER), .body_types = "application/json",
               .body_schema = "Rebuild", .body_size_max = BODY_MAX,
               .summary = "Rebuild lost metadata from the storage servers"),
    KVS_METHOD("events.list", GET, "/v1/events", VIEWER, events_list, KVS_PARAMS(EVENT_PARAMS),
               KVS_ANSWERS(EVENTS_ANSWER),
               .summary = "List recent events of servers, tables, leaders and jobs, oldest first"),
    KVS_METHOD("outages.list", GET, "/v1/outages", VIEWER, outages_list, KVS_PARAMS(NO_PARAMS),
               KVS_ANSWERS(OUTAGES_ANSWER),
               .summary = "List past outages: what failed, when, and which requests were refused"),
    KVS_METHOD("cluster.archives", GET, "/v1/cluster/archives", VIEWER, archives_list,
               KVS_PARAMS(NO_PARAMS), KVS_ANSWERS(ARCHIVES_ANSWER),
               .summary = "Get the points in time to which the archive can restore each table"),
    KVS_METHOD("cluster.forget_archives", DELETE, "/v1/cluster/archives", ADMIN, archives_forget,
               .flags = KVS_METHOD_WRITE, KVS_PARAMS(NO_PARAMS), KVS_ANSWERS(FORGOTTEN),
               .summary = "Remove from the cluster's status the archives that no server is "
                          "configured to write any more",
               .help = "Their files are kept."),
    KVS_METHOD("archive.report", NONE, NULL, PEER, archives_report,
               .flags = KVS_METHOD_BODY_REQUIRED, KVS_ANSWERS(OBJECT_ANSWER),
               .body_types = "application/json", .summary = "Report the state of an archive"),
    KVS_METHOD("cluster.setup", NONE, NULL, PEER, cluster_setup, KVS_PARAMS(NO_PARAMS),
               KVS_ANSWERS(OBJECT_ANSWER),
               .summary = "Get the settings and the hashes of the tokens, for archives"),
    KVS_METHOD("configuration.get", GET, "/v1/configuration", VIEWER, configuration_get,
               KVS_PARAMS(NO_PARAMS), KVS_ANSWERS(SETTINGS_ANSWER),
               .summary = "List the settings of the cluster with their values, defaults, origins "
                          "and descriptions"),
    KVS_METHOD("configuration.set", PATCH, "/v1/configuration", ADMIN, configuration_set,
               .flags = KVS_METHOD_BODY_REQUIRED | KVS_METHOD_WRITE, KVS_PARAMS(NO_PARAMS),
               KVS_ANSWERS(SETTINGS_ANSWER),
               .body_types = "application/json application/merge-patch+json",
               .body_schema = "SettingsPatch", .body_size_max = BODY_MAX,
               .summary = "Change settings: {name: value}; null restores the default"),
    KVS_METHOD("partitions.alter", NONE, NULL, PEER, partitions_alter,
               .flags = KVS_METHOD_BODY_REQUIRED, KVS_ANSWERS(OBJECT_ANSWER),
               .body_types = "application/json", .body_size_max = 3 * (uint64_t)BODY_MAX,
               .summary =
                   "Change the in-sync replicas of partitions, as requested by their leaders"),
    KVS_METHOD("nodes.drain", POST, "/v1/nodes/{id}/drain", OPERATOR, nodes_drain,
               .flags = KVS_METHOD_WRITE, KVS_PARAMS(NODE_PARAM), KVS_ANSWERS(ACCEPTED),
               .summary =
                   "Drain a server: move its leaderships to other servers and keep them there"),
    KVS_METHOD("nodes.undrain", POST, "/v1/nodes/{id}/undrain", OPERATOR, nodes_undrain,
               .flags = KVS_METHOD_WRITE, KVS_PARAMS(NODE_PARAM), KVS_ANSWERS(NODE_ANSWER),
               .summary = "Return a drained server to service"),
    KVS_METHOD("nodes.snapshot", POST, "/v1/nodes/{id}/snapshot", OPERATOR, nodes_snapshot,
               .flags = KVS_METHOD_WRITE, KVS_PARAMS(NODE_PARAM), KVS_ANSWERS(SNAPSHOT_BEGUN),
               .summary =
                   "Make a server write all its data to snapshots, so that its next start is fast"),
    KVS_METHOD("nodes.snapshot_get", GET, "/v1/nodes/{id}/snapshot", VIEWER, nodes_snapshot,
               KVS_PARAMS(NODE_PARAM), KVS_ANSWERS(SNAPSHOT_ANSWER),
               .summary = "Show how many partitions the server still has to write"),
    KVS_METHOD("nodes.remove", DELETE, "/v1/nodes/{id}", ADMIN, nodes_remove,
               .flags = KVS_METHOD_WRITE, KVS_PARAMS(REMOVE_PARAMS), KVS_ANSWERS(ACCEPTED),
               .summary =
                   "Move a server's replicas to other servers, then remove it from the cluster"),
    KVS_METHOD("partitions.reassign", POST, "/v1/tables/{table}/partitions/{partition}/reassign",
               OPERATOR, partitions_reassign, .flags = KVS_METHOD_BODY_REQUIRED | KVS_METHOD_WRITE,
               KVS_PARAMS(REASSIGN_PARAMS), KVS_ANSWERS(ACCEPTED), .body_types = "application/json",
               .body_schema = "Reassignment", .body_size_max = BODY_MAX,
               .summary = "Move a partition to other replicas"),
    KVS_METHOD(
        "partitions.elect_unclean", POST,
        "/v1/tables/{table}/partitions/{partition}/elect-unclean", ADMIN, partitions_elect_unclean,
        .flags = KVS_METHOD_BODY_REQUIRED | KVS_METHOD_WRITE, KVS_PARAMS(PARTITION_PARAMS),
        KVS_ANSWERS(PARTITION_ANSWER), .body_types = "application/json",
        .body_schema = "UncleanElection", .body_size_max = BODY_MAX,
        .summary = "Elect a replica that may lack acknowledged writes, when no other is left"),
    KVS_METHOD(
        "partitions.release", POST, "/v1/tables/{table}/partitions/{partition}/release", ADMIN,
        partitions_release, .flags = KVS_METHOD_BODY_REQUIRED | KVS_METHOD_WRITE,
        KVS_PARAMS(PARTITION_PARAMS), KVS_ANSWERS(PARTITION_ANSWER),
        .body_types = "application/json", .body_schema = "Release", .body_size_max = BODY_MAX,
        .summary = "Let diverged replicas give up the writes that their leader lacks",
        .help =
            "It is the last step of a merge. 409 if the partition has changed since it was read."),
    KVS_METHOD("tables.elect_preferred", POST, "/v1/tables/{table}/elect-preferred", OPERATOR,
               tables_elect_preferred, .flags = KVS_METHOD_WRITE, KVS_PARAMS(TABLE_PARAM),
               KVS_ANSWERS(PREFERRED_ANSWER),
               .summary = "Make the first replica of each partition its leader again, if that "
                          "replica is in sync"),
    KVS_METHOD("jobs.list", GET, "/v1/jobs", VIEWER, jobs_list, KVS_PARAMS(LIST_PARAMS),
               KVS_ANSWERS(JOBS_ANSWER), .summary = "List jobs with their progress"),
    KVS_METHOD("jobs.get", GET, "/v1/jobs/{id}", VIEWER, jobs_get, KVS_PARAMS(JOB_PARAM),
               KVS_ANSWERS(JOB_ANSWER), .summary = "Get a job"),
    KVS_METHOD("jobs.cancel", POST, "/v1/jobs/{id}/cancel", OPERATOR, jobs_cancel,
               .flags = KVS_METHOD_WRITE, KVS_PARAMS(JOB_PARAM), KVS_ANSWERS(JOB_ANSWER),
               .summary = "Cancel a job and undo what can be undone"),
    KVS_METHOD("quorum.get", GET, "/v1/quorum", VIEWER, quorum_get, KVS_PARAMS(NO_PARAMS),
               KVS_ANSWERS(QUORUM_ANSWER),
               .summary = "Get the leader, term and members of the metadata quorum"),
    KVS_METHOD("quorum.endpoints", NONE, NULL, PEER, quorum_endpoints,
               .flags = KVS_METHOD_BODY_REQUIRED, KVS_ANSWERS(OBJECT_ANSWER),
               .body_types = "application/json", .body_size_max = BODY_MAX,
               .summary = "Set the address of a member, as reported by it"),
    KVS_METHOD("quorum.join", NONE, NULL, PEER, quorum_join,
               .flags = KVS_METHOD_BODY_REQUIRED | KVS_METHOD_LONG_POLL, KVS_ANSWERS(QUORUM_ANSWER),
               .body_types = "application/json", .body_size_max = BODY_MAX,
               .summary = "Admit the caller to the quorum, or let it vote"),
    KVS_METHOD("quorum.claim", NONE, NULL, PEER, quorum_claim, .flags = KVS_METHOD_BODY_REQUIRED,
               KVS_ANSWERS(OBJECT_ANSWER), .body_types = "application/json",
               .body_size_max = BODY_MAX,
               .summary = "Tell a lost member that it belongs to a cluster"),
    KVS_METHOD("quorum.clock", NONE, NULL, PEER, quorum_clock, .flags = KVS_METHOD_BODY_REQUIRED,
               KVS_ANSWERS(OBJECT_ANSWER), .body_types = "application/json",
               .body_size_max = BODY_MAX,
               .summary = "Report the clock of a member, and get the time of the majority"),
    KVS_METHOD("quorum.add", POST, "/v1/quorum/members", ADMIN, quorum_add,
               .flags = KVS_METHOD_BODY_REQUIRED | KVS_METHOD_WRITE | KVS_METHOD_LONG_POLL,
               KVS_PARAMS(NO_PARAMS), KVS_ANSWERS(MEMBER_ANSWER), .body_types = "application/json",
               .body_schema = "QuorumMember", .body_size_max = BODY_MAX,
               .summary = "Add a metadata server to the quorum",
               .help = "Unless it is a standby, it votes once it has caught up."),
    KVS_METHOD("quorum.remove", DELETE, "/v1/quorum/members/{id}", ADMIN, quorum_remove,
               .flags = KVS_METHOD_WRITE | KVS_METHOD_LONG_POLL, KVS_PARAMS(NODE_PARAM),
               KVS_ANSWERS(QUORUM_ANSWER), .summary = "Remove a member"),
    KVS_METHOD("quorum.transfer", POST, "/v1/quorum/transfer", ADMIN, quorum_transfer,
               .flags = KVS_METHOD_BODY_OPTIONAL | KVS_METHOD_WRITE | KVS_METHOD_LONG_POLL,
               KVS_PARAMS(NO_PARAMS), KVS_ANSWERS(QUORUM_ANSWER), .body_types = "application/json",
               .body_schema = "QuorumTransfer", .body_size_max = BODY_MAX,
               .summary = "Transfer the leadership of the quorum to another member"),
    KVS_METHOD("quorum.snapshot", POST, "/v1/quorum/snapshot", ADMIN, quorum_snapshot,
               .flags = KVS_METHOD_WRITE | KVS_METHOD_LONG_POLL, KVS_PARAMS(NO_PARAMS),
               KVS_ANSWERS(QUORUM_ANSWER),
               .summary = "Make the metadata server that you call write its metadata to a file, "
                          "and shorten its log"),
    KVS_METHOD("tokens.list", GET, "/v1/tokens", ADMIN, tokens_list, KVS_PARAMS(TOKENS_PARAMS),
               KVS_ANSWERS(TOKENS_ANSWER), .summary = "List the API tokens of the cluster"),
    KVS_METHOD("tokens.create", POST, "/v1/tokens", ADMIN, tokens_create,
               .flags = KVS_METHOD_BODY_REQUIRED | KVS_METHOD_WRITE | KVS_METHOD_MAKES_CREDENTIALS,
               KVS_PARAMS(NO_PARAMS), KVS_ANSWERS(TOKEN_CREATED), .body_types = "application/json",
               .body_schema = "TokenSpec", .body_size_max = BODY_MAX,
               .summary = "Create an API token for all servers of the cluster"),
    KVS_METHOD("tokens.change", PATCH, "/v1/tokens/{name}", ADMIN, tokens_change,
               .flags = KVS_METHOD_WRITE | KVS_METHOD_BODY_REQUIRED, KVS_PARAMS(TOKEN_PARAM),
               KVS_ANSWERS(TOKEN_CHANGED), .body_types = "application/json",
               .body_schema = "TokenPatch", .body_size_max = BODY_MAX,
               .summary = "Change the rate limit of an API token"),
    KVS_METHOD("tokens.delete", DELETE, "/v1/tokens/{name}", ADMIN, tokens_delete,
               .flags = KVS_METHOD_WRITE, KVS_PARAMS(TOKEN_PARAM), KVS_ANSWERS(TOKEN_DELETED),
               .summary = "Delete an API token and end its requests"),
};

KVS_STATIC_ASSERT(KVS_ARRAY_COUNT(METADATA_METHODS) == METADATA_METHOD_COUNT,
                  "count in metadata.h");
