/* SPDX-License-Identifier: MIT
 *
 * The schemas of the request and response bodies of the metadata service. */
#include "metadata.h"
#include "table_settings.h"

#define INDEX                                                                                      \
    "{name: string (The name by which queries refer to the index.), type?: string "                \
    "/^(string|number)(, ?(string|number))*$/ (The type of the values at each path: string or "    \
    "number, with commas between several. Default: "                                               \
    "string.), id?: integer (The number that the server has given to the index.), path?: string "  \
    "(A path such as $.owner, or a JSON Pointer. For a compound index, give up to four paths "     \
    "with commas between them, such as $.owner,$.tags[*]. If the index has no path, each write "   \
    "names the indexed values in its header KVS-Index.), unique?: 'table'|'partition_key' "        \
    "(No two items of the table, or no two with the same partition key, may have the same value "  \
    "in this index.)}"
#define INDEXES                   "[Index]"
#define MEMBER(name, schema, ...) #name "?: " schema ", "
#define NO_MEMBER(...)
#define ALTERABLE                                                                                  \
    TABLE_SETTINGS(NO_MEMBER, MEMBER, MEMBER)                                                      \
    "indexes?: " INDEXES                                                                           \
    " (All secondary indexes of the table. Indexes that are not in this list are dropped.)"
/* The name of the first member is missing in SPEC and TOKEN. It is added where they are used,
 * because that member is optional in requests ("partitions?: "), but not in responses. */
#define SPEC                                                                                       \
    "integer 1..4096 (The number of partitions. Default: the cluster setting "                     \
    "default_partitions.), name: string /^[a-z][a-z0-9_-]{0,63}$/ (The name of the table: up to "  \
    "64 lowercase letters, digits, - and _, beginning with a letter.), " TABLE_SETTINGS(           \
        MEMBER, NO_MEMBER, NO_MEMBER) ALTERABLE
#define FIRST_EPOCH                                                                                \
    "first_epoch?: integer 1..4000000000 (only for kvsctl restore, which uses it to make the "     \
    "versions of new writes greater than all earlier ones)"
#define SIZES "[[integer]] (For each partition, its items and the bytes of their keys and values.)"
#define ROOTS                                                                                      \
    "roots?: integer 1.. (only for kvsctl restore: how many partitions the original table had "    \
    "before its first split)"
#define FLOWS                                                                                      \
    "memory_bytes?: integer, lag?: integer, reads_per_second?: integer, writes_per_second?: "      \
    "integer, read_p50_ms?: number, read_p99_ms?: number, write_p50_ms?: number, write_p99_ms?: "  \
    "number, sync_ms?: number (How long its disk takes to make a write durable.)"
#define TOKEN                                                                                      \
    "string (The tables that the token may use, as globs separated by commas. * matches all "      \
    "tables.), deny?: string (Redis commands that the token may not run, separated by commas), "   \
    "channels?: string (Patterns of the Redis channels that the token "                            \
    "may use.), name: string ..63 (The name of the token in logs and lists.), role: "              \
    "'viewer'|'writer'|'operator'|'admin' (What the token may do. Each role includes the roles "   \
    "before it.)"
#define RATE                                                                                       \
    "rate?: integer|null (requests per second on each server, 1 to 1000000; null: unlimited)"
#define TOKEN_SHOWN "tables: " TOKEN ", created: string, expires_at: integer|null, " RATE

const struct kvs_schema METADATA_SCHEMAS[] = {
    {"Object", "object"},
    {"Index", INDEX},
    {"TableSpec", "{partitions?: " SPEC ", " FIRST_EPOCH ", " ROOTS
                  ", seed?: string (only for kvsctl restore: the `hash.seed` of the table that the "
                  "new table will replace)}"},
    {"TableName",
     "{name: string ..64 (The new name of the table.), keep_as?: string ..64 (If another table has "
     "the new name, that table is renamed to this. Without `keep_as`, the new name must be free.), "
     "id?: integer (The id of the table. With it, a repeated request "
     "changes nothing.), with?: [{table: string, name: string, keep_as: string}] (Up to 63 further "
     "tables that replace others in the same step.), alone?: boolean (Undo the replacement of "
     "only some of the tables that one restore has replaced.)}"},
    {"TablePatch",
     "{" ALTERABLE ", add_indexes?: " INDEXES
     " (Secondary indexes to add to the existing ones.), drop_indexes?: [string] (The names of "
     "secondary indexes to delete.), scan_indexes?: boolean (Scan the unique indexes for "
     "duplicates again, which renews the table's `duplicates`.), "
     "replication_factor?: integer 1..9 (The new number of replicas "
     "of each partition. A job adds or removes replicas.), partitions?: integer 1..256 (The new "
     "number of partitions, 2 to 8 times the present number. A job splits the table. To cancel a "
     "running split, give the number that the table had before that split. The only other field "
     "allowed with it is `servers`.), "
     "servers?: [string] "
     "(Where the new partitions go; default: anywhere.), " FIRST_EPOCH "}"},
    {"Table",
     "{id: integer, state?: string, created_at?: integer, ttl_ms?: integer, hash: "
     "{algorithm?: string, version?: integer, seed?: string}, first_id?: integer (Its id "
     "before the first split.), roots?: integer (Its partitions before the first split.), "
     "split_at?: integer (When it was last split.), split?: {partitions: integer, state: "
     "'copying'|'switching', progress: number (From 0 to 1.)} (While it is being split.), "
     "servers?: [Portion] (With dry_run: what a split would add to the memory and the disk of "
     "each.), warnings?: [string] (After a creation or a split: what "
     "it may not do as expected.), job?: Job (After a change "
     "of replication_factor or partitions.), alter_count?: integer (Only in the map: how "
     "often it was "
     "changed.), altered_at?: integer (Only in the map: when it was last changed.), "
     "formers?: [{id: integer, partitions: integer}] (Only in the map: what it was before "
     "each split.), leaving_epochs?: [integer] (Only in the map: its first epoch after each "
     "renaming.), renewals?: [{from: integer, to: integer}] (Only in the map: the epochs that "
     "items no longer show.), rename_count?: integer, former_names?: [{name: string, until: "
     "integer}] (The last eight, newest first.), serves?: {procedure: string, as: string} "
     "(For a Redis database: its number, or channels. Not in the map.), "
     "unchecked_from?: integer (The indexes from this id on are new. Each is dropped if a stored "
     "item does not fit it.), unchecked_changes?: [object] (What else is undone then.), "
     "refused_indexes?: [{name: string, reason: string}] (The last four "
     "that were dropped for that reason, or because two items have the same unique value. A check "
     "has the word check in parentheses as its name.), check_id?: integer (While the stored items "
     "are tested "
     "against a new check: its place among the ids of the indexes.), scan?: {id: integer, from: "
     "integer, through: integer} (While unique indexes are scanned for duplicates.), "
     "duplicates?: [{index: string, reason: string}] (Up to 20 pairs of items that have the same "
     "value of a unique index, after a restore or an unclean election.), "
     "partitions: " SPEC "}"},
    {"Portion",
     "{name: string, replicas: integer, bytes: integer, disk_bytes?: integer, least_bytes?: "
     "integer (What is certain, and cannot be evicted.), least_disk_bytes?: integer}"},
    {"RestoreSpec",
     "{table: object (Its definition in the backup.), content?: {items: integer, bytes: integer, "
     "libraries?: object, scattered_by?: [integer] (Numbers of partitions with slots that would "
     "part a large key from its members.)} (The items that have not expired, and the bytes of "
     "their keys and "
     "values. Without it, room is not checked in advance.), "
     "leader_epoch?: integer (The highest in the backup.), existing?: 'fill'|'replace'|'refuse' "
     "(What to do if a table has the name. Default: fill, for which it must be empty.), "
     "partitions?: integer 1..4096 (The number of partitions. Default: as in the backup.), "
     "replication_factor?: integer 1..9 (The number of replicas. Default: as in the backup.), "
     "seed?: string (The `hash.seed` of the table that the copy will replace.), "
     "source?: string ..32 (The same for the restores of one command. If that is repeated before "
     "its end, they return what is verified or done.), "
     "once?: boolean (The source is never used for another restore.), timeout_ms?: integer "
     "1000..3600000 (The copy is deleted if nobody gets the restore for so "
     "long. Default: 120000.), "
     "owner?: string (The owner of the caller's claim on the table.), digest?: string (A verified "
     "copy is returned only if its "
     "record has the same.), sizes?: " SIZES ", placement?: [[integer]] (From a plan.), "
     "planned_tables?: integer (How many tables the dry runs before would add.), "
     "planned?: [Portion] (The `servers` of the dry run for the table before.), lenient?: boolean "
     "(A dry run beside existing tables only warns of items and of room.)}"},
    {"RestoreEnd",
     "{keep_as?: string ..64 (The name that a table gets if it has the wanted one. "
     "Without it, that table must be empty.), hold?: boolean (Only mark the copy as "
     "verified.), more?: boolean (Other restores of its source follow.), owner?: string (The owner "
     "of the caller's claim on the table.), record?: RestoreRecord (What was restored. It is kept "
     "with the copy, so that a repeated command can recognize it.)}"},
    {"RestoreRecord", "{digest: string ..32 (Chosen by the caller; equal for equal contents.), "
                      "items?: integer, as_of?: integer, backup_at?: integer, changes?: integer, "
                      "left_out?: integer (Tables that the command could not read.)}"},
    {"ClaimSpec", "{tables: [{name: string}] (The tables to claim, each as an object with its "
                  "`name`.), by?: string ..200 (What others are told about the caller.)}"},
    {"Claim", "{lapses_in_ms: integer}"},
    {"RestorePlanSpec",
     "{tables: [{name: string, replication_factor: integer 1..9, index_count?: "
     "integer, sizes: " SIZES "}] (The tables to place, each with its `name`, `replication_factor` "
     "and `sizes`, and optionally its `index_count`.)}"},
    {"RestorePlan", "{placements: [[[integer]]], fits: boolean (With room to spare.)}"},
    {"ArchiveWish", "{after: integer}"},
    {"Restore",
     "{id: integer (0 in a dry run.), state: 'planned'|'filling'|'verified'|'done', job?: integer, "
     "table: Table, keep_as?: string (The name for the table that is replaced.), "
     "record?: RestoreRecord, supersedes?: integer (A restore whose copy this would delete.), "
     "exists?: boolean (A table has the name.), occupied?: boolean (With lenient: that table "
     "cannot take the items.), memory_bytes?: integer (Of all replicas.), servers?: [Portion] "
     "(With those that were planned.), warnings?: [string]}"},
    {"Tables", "{next?: string, tables: [Table]}"},
    {"Partitions", "{partitions: [Partition], usage?: [Usage]}"},
    {"Usage", "{node: string, requests: integer (For this table, from clients that have called "
              "this server, since it started.), errors: integer (429 and 5xx.), received_bytes: "
              "integer, sent_bytes: integer, hits: integer, misses: integer, evictions: integer, "
              "operations?: integer (Like requests, but each Redis command counts.), "
              "operation_errors?: integer, memory_bytes?: integer (Of its replicas on this server, "
              "with indexes.)}"},
    {"Partition",
     "{id?: integer, leader: string|null, leader_epoch: integer, partition_epoch?: "
     "integer, replicas: [string], isr: [string], elr?: [string], damaged?: [string], "
     "probation_epoch?: integer, unawaited_epoch?: integer, unclean_epoch?: integer, "
     "swap_epoch?: integer, left_out?: [string], late?: [string], diverged?: [string], "
     "last_known_elr?: "
     "[string], adding?: [string], removing?: [string], unclean_elections?: integer, "
     "replica_status?: [ReplicaStatus]}"},
    {"ReplicaStatus",
     "{node: string, state: 'online'|'catching_up'|'rebuilding'|'failed'|'absent'|'unreachable', "
     "role?: 'none'|'leader'|'follower', leader_epoch?: integer, leo?: integer (Log end offset.), "
     "last_epoch?: integer (Leader epoch of its last record.), "
     "damaged?: boolean (Its files lack records.), "
     "snapshot_loss?: {bytes?: integer (Missing if the whole file is lost.), items?: integer "
     "(Roughly; 0 if unknown.), incomplete: integer (Collections that lack parts.), "
     "incomplete_keys: [string]}, "
     "hw?: integer|null (High watermark: all records below it are committed.), lag?: integer "
     "(Records behind the leader.), items?: integer, bytes?: integer, memory_bytes?: integer, "
     "reads?: integer (Reads of an item or a page since the server started.), hits?: integer (Gets "
     "that found their item.), misses?: integer, evictions?: integer, digest?: "
     "string|null, building?: [{index: string, done: integer}] (Indexes that are not complete yet, "
     "and how many of the items each has.), left_out?: [{index: string, items: integer}] (Indexes "
     "that cannot hold a value of some items.)}"},
    {"Preferred", "{partitions: integer, led_by_preferred: integer}"},
    {"Reassignment", "{replicas: [string] (The ids of the servers that will hold the partition. "
                     "The first is the preferred leader.)}"},
    {"Rebuild", "{accept_data_loss?: boolean (continue without absent servers, and set aside "
                "tables created since the loss), "
                "decline?: boolean (do not rebuild the metadata, but begin as a new cluster)}"},
    {"Recovery",
     "{accept_data_loss: true (Confirms that the newer changes of the metadata are given up.)}"},
    {"Release", "{partition_epoch: integer (The `partition_epoch` that the partition had when the "
                "caller read it.)}"},
    {"UncleanElection",
     "{node?: string|null (The server whose replica becomes the leader. By default, kvs chooses "
     "one.), accept_data_loss: true (Confirms that acknowledged writes may be lost.)}"},
    {"Job",
     "{id: integer, kind: "
     "'drain'|'remove'|'reassign'|'replicate'|'balance'|'repair'|'split'|'restore', "
     "state: "
     "'running'|'done'|'failed'|'canceled', created_at?: integer, finished_at?: "
     "integer|null, progress: {total?: integer, left?: integer}, node?: string, table?: "
     "string|null, partition?: integer, partitions?: integer (After a split.), failure?: string "
     "(Why the job has failed.), replicas?: [string], min_in_sync_replicas?: integer "
     "(Of the table when the job is done.), waits_for?: {node: string, cause: "
     "'lost'|'disk_full'|'memory', bytes?: integer (Memory that is missing.)} (A server that "
     "cannot take its new replicas.)}"},
    {"CanStop", "{can_stop: boolean, reasons: [{code: string, subject: string, text: string}], "
                "warnings: [{code: string, subject: string, text: string}]}"},
    {"Balance", "{partitions: integer (How many would change.), copies: integer (Replicas that "
                "would be copied.), bytes?: integer (Their size.), nodes: [{id: string, holds: "
                "integer, holds_after: integer, "
                "leads: integer, leads_after: integer, memory_bytes?: integer, "
                "memory_bytes_after?: integer}]}"},
    {"Jobs", "{next?: string, jobs: [Job]}"},
    {"QuorumMember", "{id: string (The id of the new metadata server.), address: string (host:port "
                     "at which the server listens for the other metadata servers), role?: "
                     "'voter'|'standby' (A standby keeps a copy "
                     "of the metadata, but does not vote. Default: voter.)}"},
    {"QuorumTransfer",
     "{id?: string (The voter that becomes the leader. By default, kvs chooses one.)}"},
    {"Node",
     "{id: string, state: 'active'|'fenced'|'draining'|'removed', rack: string, endpoints: "
     "[string], node_epoch?: integer, incarnation?: string, registered_at?: integer, "
     "heard_ms_ago?: integer|null, leads?: integer, holds?: integer, version?: string, "
     "plugins?: [string], keys?: [string] (Their ids.), "
     "configuration?: string, items?: integer, bytes?: integer, memory_limit_bytes?: integer, "
     "sidelined?: {slow_disk: boolean, cut_off: boolean, disk_full: boolean, "
     "slow_replica?: boolean, flapping?: boolean, clock?: boolean} "
     "(Why the cluster drains it.), "
     "evictable_bytes?: integer, full_partitions?: integer, " FLOWS
     ", history?: [{at?: integer, " FLOWS "}]}"},
    {"NodeSnapshot",
     "{node: string, done: boolean, waiting: integer (partitions), failed: integer}"},
    {"Nodes", "{next?: string, nodes: [Node]}"},
    {"Map", "{version: integer, cluster_id?: string, next_table_id?: integer (Lower ids that are "
            "not listed belong to deleted tables.), feature_level?: integer, members?: [object], "
            "settings?: object, delta?: "
            "boolean, since?: integer, table_ids?: [integer], nodes: [Node], tables: [Table], "
            "partitions: [object]}"},
    {"Cluster",
     "{status: 'healthy'|'degraded'|'unavailable', name?: string, reasons: [{severity: "
     "'warn'|'bad', subject: string, code: string, text: string, since_at: integer, advice?: "
     "string, part_of?: string (The table whose reason covers this partition, too.), waits_for?: "
     "string "
     "(The partition that decides the transaction which holds items of this table.)}], "
     "zones?: [{name: string, can_be_lost: boolean|null (Whether all reads and writes would go on "
     "without this zone now. It is null if that depends on servers whose zone is not set.), "
     "risks: [{code: string, text: string, advice?: string, command?: string}] (Why not, and what "
     "to do.)}] (Only if there are several.), "
     "tolerates?: {server: boolean, zone: boolean} (Whether all writes would go on after the loss "
     "of "
     "any one.), "
     "round_trips?: [{from: string, to: string, ms: number}] (Between zones with storage "
     "servers.), "
     "suggestions?: [{code: string, text: string, advice?: string, command?: string}] "
     "(Next steps; they do not affect the status.), cluster_id?: string, map_version?: integer, "
     "version?: string, jobs_running?: "
     "integer, feature_level?: integer (The level that all servers support; it rises when "
     "the last one is upgraded, and never falls.), feature_level_held_by?: [string] (The servers "
     "that are not upgraded yet, or down.), first_level?: integer (The level with which the "
     "cluster began; some defaults depend on it.), redis_packing?: string (The packing of new "
     "Redis databases.), configurations?: {*: [string]} (Versions of the config server's "
     "configuration in effect, each with the servers that use it.), nodes?: {*: integer}, tables?: "
     "{*: integer}, partitions?: {*: integer}}"},
    {"Events",
     "{next?: string, events: [{id: integer, at: integer, severity: string, kind?: string (The "
     "kind of the subject: server, table or setting.), subject: string, text: string}]}"},
    {"Archives",
     "{archives: [{server: string, to: string, late: boolean, forked?: boolean (It has a second "
     "history; late is then true, too.), encrypted?: boolean, missing_key?: string (The latest "
     "restore point needs this key, which the server lacks.), keep_ms?: integer, bytes?: integer "
     "(Its size when it was "
     "last measured.), error?: string (Why the last attempt "
     "failed.), deleted_tables?: [{name: string, from?: integer, until: integer}] (The last 100 "
     "deleted tables that can still be restored.), tables: [{name: string, from?: integer (Missing "
     "until the first backup is "
     "complete.), until?: integer, backup_at?: integer, failing?: boolean, backup_began_at?: "
     "integer, verified_at?: "
     "integer (Since then, all files of the latest restore point were read back.), restore_bytes?: "
     "integer (Their size.), shares_transactions_with?: [string] (Restore these tables together "
     "with it.)}], incomplete?: boolean (After a gap or damage, a table has no new "
     "backup yet.)}]}"},
    {"Outages",
     "{outages: [{code: string (As in the reasons of GET /v1/cluster.), subject: string, began_at: "
     "integer, ended_at: integer, partitions?: integer (The number of partitions that refused "
     "requests because of it.), table_count?: integer, tables?: [string], "
     "crashes?: integer (With the code crashed: how often in a row.), "
     "began_earlier?: boolean (No metadata leader saw when it began.)}]}"},
    {"TokenSpec",
     "{tables?: " TOKEN
     ", expires?: string|null (a lifetime, such as 90d), expires_at?: integer|null "
     "(The expiry time in Unix milliseconds, instead of `expires`.), sha256?: string (The hash of "
     "an existing token. The server accepts that token instead of making a new one.), created?: "
     "string (With `sha256`: the day on which the existing token was created.), " RATE "}"},
    {"TokenPatch", "{" RATE "}"},
    {"Token", "{" TOKEN_SHOWN "}"},
    {"NewToken", "{" TOKEN_SHOWN ", token?: string (unless sha256 was given)}"},
    {"Tokens", "{required: boolean (Requests need a token.), tokens: [Token]}"},
    {"Settings", "{configuration: [object]}"},
    {"SettingsPatch", "object"},
    {"Quorum",
     "{leader: string|null, term: integer, id?: string, state?: string, last_index?: integer, "
     "commit_index?: integer, applied_index?: integer, snapshot_index?: integer, members: [{id?: "
     "string, address?: string, role?: 'voter'|'standby'|'spare', online?: boolean|null (Null: "
     "only the leader knows.), match_index?: integer|null, version?: string, stalled?: boolean "
     "(It responds, but does not store the log in time.)}]}"},
    {NULL, NULL},
};
