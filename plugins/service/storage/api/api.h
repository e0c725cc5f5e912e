/* SPDX-License-Identifier: MIT
 *
 * Methods of the service: parsing requests and rendering responses. */
#ifndef STORAGE_API_H
#define STORAGE_API_H

#include "api/lean.h"
#include "features/following.h"
#include "kvs/levels.h"
#include "params.h"
#include "reach/reach.h"

/* ---- render.c -------------------------------------------------------------------------------- */

/* Writes the text of a version. T2: if it is not known yet, writes VERSION_GAP, which JSON cannot
 * have, and the number that stands for it. */
#define VERSION_GAP '\x01'
void render_version_text(struct kvs_buf *b, struct version version);
/* Writes ,"version":".." unless the epoch is 0. */
void render_version_member(struct kvs_buf *b, struct version version);
/* Writes an item: {"key":..,"partition_key":..,"value":..,...} */
void render_item(struct kvs_buf *b, struct partition *p, const struct item_view *item,
                 int with_value);

/* What a get says instead of returning the head of a Redis string in pieces. */
#define PIECES_REFUSAL                                                                             \
    "this Redis string is stored in pieces, which this request cannot join. Send GET and its key " \
    "to "                                                                                          \
    "the procedure redis: POST /v1/tables/TABLE/procedures/redis/read"

/* The same, with the member "json" in place of "value". */
void render_selected(struct kvs_buf *b, struct partition *p, const struct item_view *item,
                     struct kvs_slice selected);
/* Writes a row of the lean form. `selected` takes the place of the value, unless its ptr is
 * NULL. */
void render_lean_item(struct kvs_buf *b, struct partition *p, const struct item_view *item,
                      struct kvs_slice selected, int with_value);
/* Writes the members that describe an item in the lean form, except for its names and version.
 * Returns the value that `size` announces. */
struct kvs_slice render_lean_members(struct kvs_buf *b, struct partition *p,
                                     const struct item_view *item, struct kvs_slice selected,
                                     int with_value);
enum value_form { VALUE_OMITTED, VALUE_IN_JSON, VALUE_LEAN };
/* Writes a change: {"partition":..,"kind":"put","key":..,..} */
void render_change(struct kvs_buf *b, struct partition *p, uint32_t partition,
                   const struct log_change *c, enum value_form form);
/* Describes why an operation failed. `limit` is the size that its value or the response exceeds. */
void problem_of(const struct write_op *op, uint64_t limit, struct kvs_problem *ret,
                const char **ret_detail);
int version_parse(struct kvs_slice text, struct version *ret);
#define NDJSON "application/x-ndjson"
/* Whether the text names this media type. Parameters are ignored. */
int text_is_media(struct kvs_slice text, const char *type);
/* Why a put must be refused whose content type is JSON and whose value is not; otherwise NULL. It
 * sets op->text_state. */
const char *json_flaw(const struct kvs_host *host, struct kvs_arena *arena, struct write_op *op);
enum accepted { ACCEPTS_JSON, ACCEPTS_NDJSON, ACCEPTS_LEAN };
/* The form that the `Accept` header prefers. Of those with the same weight, the first one
 * counts. */
enum accepted accepted_form(struct kvs_slice accept);

/* ---- turns.c --------------------------------------------------------------------------------- */

struct reader_turn {
    struct reader_turn *behind;
    void (*run)(struct reader_turn *t);
};

/* Calls `run` in a later round of this loop, after the readers that have waited longer. */
void reader_turn_await(struct loop *l, struct reader_turn *t, void (*run)(struct reader_turn *t));

/* ---- forms.c --------------------------------------------------------------------------------- */

#define MERGE_PATCH "application/merge-patch+json"
#define JSON_PATCH  "application/json-patch+json"
#define TOO_COSTLY                                                                                 \
    "the filter or patch needs more than about 30 ms for one item: make it simpler, or the item "  \
    "smaller"

/* Returns 0, KVS_EINVAL with *ret_detail in the arena, or KVS_ENOMEM after failing the arena. */
int forms_check(struct kvs_arena *arena, const struct forms *forms, const char **ret_detail);
/* Refuses and completes a request whose forms are malformed. Returns 0 if they are valid, or if
 * there are none. */
int answer_bad_forms(struct storage *s, struct kvs_request *req, const struct forms *forms);
/* Like forms_check, and then gives them to an operation, unless there are none. */
int forms_attach(struct kvs_arena *arena, const struct forms *forms, struct write_op *op,
                 const char **ret_detail);

/* ---- admit.c --------------------------------------------------------------------------------- */

/* The place of a write in the queue, and what is set aside for it. It begins zeroed. */
struct ticket {
    struct ticket *next;
    struct kvs_task *task;
    uint64_t needed_bytes, reserved_bytes;
    uint32_t is_woken;
};

/* Called on the loop of a partition, when it is the turn of a write that adds about `size` bytes
 * (partition_defer). After WAIT, `task` is run later, looks for the partition, and calls this
 * again. Any other result is for write_batch.verdict, and admit_end has to follow the write. */
enum verdict admit(struct storage *s, struct ticket *t, uint64_t size, struct kvs_task *task);
void admit_end(struct storage *s, struct ticket *t);
/* One verdict for several writes, so that a batch is not stored in part. WAIT: caches can make
 * room, or the writes fit only one after the other, so each write needs `admit`. On any loop. */
enum verdict admit_together(struct storage *s, uint64_t size);
/* Lets the writes go on that have room now, or no prospect of it; all, once the loop ends. */
void admit_wake(struct loop *l);

/* ---- items.c --------------------------------------------------------------------------------- */

/* Moves `real_key` to the place of the key, so that idempotency keys and other servers see the same
 * request as with the key in the path. Returns 0 if the request was refused. */
int take_real_key(struct storage *s, struct kvs_request *req, uint32_t key, uint32_t real_key);
/* Adds the header KVS-Expires-At, unless the time is 0. */
void answer_expiry(struct kvs_request *req, uint64_t expires_at_ms);

/* ---- wait.c ---------------------------------------------------------------------------------- */

/* A key for whose change a request waits. */
struct wait_key {
    struct wait_key *next;
    struct kvs_slice key; /* needed only during wait_begin */
    struct wait *wait;    /* these two are set by wait_begin */
    struct partition_watch watch;
};

/* A read that may have to wait for a change. All members except `route` must start as zero. */
struct wait {
    struct route route; /* must be first */
    struct wait_key *keys;
    struct kvs_wait rest;
    uint32_t has_waited;
    struct hold_wait held; /* for transactions */
};

/* Whether the request asks to wait, and that time is not over. */
int wait_has_time(const struct wait *w);
/* Lets a read wait until one of w->keys changes, but for at most limit_ms unless that is 0. Must be
 * called after reading, in the same round of the loop. Either route.run is called again later, or
 * the request is completed with a problem. */
void wait_begin(struct wait *w, struct partition *p, uint64_t limit_ms);
/* Sets the text of this parameter to the time that the request may still wait, in case it is
 * forwarded. */
void wait_pass_on(const struct storage *s, struct kvs_request *req, uint32_t arg);
/* Reserves one of the changes.waiting_max places for waiting requests. If all are taken, sets the
 * response to 429 and returns 0; the caller then completes the request. */
int wait_enter(struct storage *s, struct kvs_request *req);
void wait_leave(struct storage *s, const struct kvs_request *req);
void problem_too_many(const struct storage *s, struct kvs_request *req);

/* ---- repeats.c ------------------------------------------------------------------------------- */

struct procedure_call;

/* Gives a call that may write the idempotency key or the number of its request, if it has one.
 * Returns 0 if the request has been answered, or will be started again. */
int repeats_prepare(struct storage *s, struct kvs_request *req, const struct table *t,
                    uint32_t partition, struct procedure_call *call);
void answer_forgotten(struct storage *s, struct kvs_request *req); /* for CALL_IS_FORGOTTEN */
void answer_crowded(struct storage *s, struct kvs_request *req);   /* for CALL_IS_CROWDED */

/* ---- procedures.c ---------------------------------------------------------------------------- */

/* Runs call->task on the leader of a partition, and responds once its writes are committed. */
void task_begin(struct storage *s, struct kvs_request *req, const struct table *t,
                uint32_t partition, const struct procedure_call *call);

/* ---- namesakes.c ----------------------------------------------------------------------------- */

#define BATCH_KEY_TRIES 256u /* of the C client, for a key that hashes to its partition */

struct inquiry;

/* N4: returns NULL unless a write with this idempotency key, which may be absent, has to be looked
 * up in other tables first. The next three functions must then follow at once. */
struct inquiry *inquiry_new(struct storage *s, struct kvs_request *req, const struct table *t,
                            struct kvs_slice key);
/* The request writes the item with this partition key, or else this key; or to this partition. */
void inquiry_add_key(struct inquiry *q, struct kvs_slice key);
void inquiry_add_place(struct inquiry *q, uint64_t partition, uint64_t of);
/* Calls `then` with the table as it is by then, which has the same partitions, unless the request
 * is answered or started again. */
void inquiry_run(struct inquiry *q, void (*then)(void *arg, const struct table *t), void *arg);
/* Answers a retry whose first attempt went to another table. */
void answer_replaced(struct storage *s, struct kvs_request *req, struct kvs_slice name);
void answers_find(void *self, struct kvs_request *req);

/* ---- transactions/ --------------------------------------------------------------------------- */

#define TRANSACTION_OPERATION_COUNT_MAX 1000u

kvs_handler_fn transactions_commit, transactions_step;
/* The upkeep of a partition that has holds, and of a loop. Once the loop has no upkeep any more,
 * the second ends all that is under way. */
void transactions_look_at(const struct table *t, const struct part *part);
void transactions_look(struct loop *l);

/* ---- cursor.c -------------------------------------------------------------------------------- */

struct cursor {
    uint64_t query;                  /* hash of the query */
    uint32_t table_id, secondary_id; /* S8: the first id of the table */
    struct kvs_slice position;       /* the next page starts after this position */
};

/* Encodes a cursor in the arena. Returns NULL if out of memory. */
const char *cursor_make(struct storage *s, struct kvs_arena *arena, const struct cursor *c);
/* The same for a position that the client must not learn. */
const char *cursor_make_secret(struct storage *s, struct kvs_arena *arena, const struct cursor *c);
/* Decodes a cursor. Returns KVS_EINVAL if it was not issued by this cluster. The caller has to
 * check that it belongs to the query. */
int cursor_read(struct storage *s, struct kvs_arena *arena, struct kvs_slice text,
                struct cursor *ret_c);
/* Sign and verify other kinds of cursors, whose first byte identifies the format. In cursor_seal,
 * `bytes` must have room for `len` + CURSOR_MAC bytes. cursor_open returns KVS_EACCES, and the
 * bytes, if only the signature is wrong. */
#define CURSOR_MAC 16u
const char *cursor_seal(const struct storage *s, struct kvs_arena *arena, char *bytes, size_t len);
int cursor_open(const struct storage *s, struct kvs_arena *arena, struct kvs_slice text,
                char format, struct kvs_slice *ret_bytes);
/* The same for secret cursors. Their first byte is replaced by the format. */
const char *cursor_seal_secret(const struct storage *s, struct kvs_arena *arena,
                               struct kvs_slice bytes);
int cursor_open_secret(const struct storage *s, struct kvs_arena *arena, struct kvs_slice text,
                       struct kvs_slice *ret);
/* D12: writes a text that stands for the name of an item, and does not reveal it. */
void item_id_put(struct kvs_buf *b, const struct storage *s, uint32_t table_id,
                 struct kvs_slice name);

/* ---- backup_table.c -------------------------------------------------------------------------- */

/* Returns the whole table as one response, for transports that can send a response in pieces. */
void backup_table(struct storage *s, struct kvs_request *req, const struct table *t);

/* ---- backup.c -------------------------------------------------------------------------------- */

void backup_end(struct part *part);
/* Called periodically. Ends a backup that was abandoned, then cleans up after it in small steps.
 * Returns 1 while there is more to clean up. */
int backup_work(struct part *part, uint64_t now_ms);
/* Responds with 403 and returns 1 if a caller below the role operator has given this argument. */
int answer_not_operator(const struct storage *s, struct kvs_request *req, uint32_t arg,
                        const char *what);

/* ---- backup_pause.c -------------------------------------------------------------------------- */

#define PAUSE_TEXT_SIZE 34u    /* of what backup.pause returns, with its NUL */
#define PAUSE_NONE      "none" /* in its place: the caller needs no pause */

/* T15: ends the pause that a backup.begin names, if any. Returns 0 if its copy must be refused. */
int backup_pause_end(struct part *part, const struct kvs_request *req);

/* ---- methods.c ------------------------------------------------------------------------------- */

kvs_handler_fn items_put, items_patch, items_get, items_delete, items_list, items_query,
    items_batch, storage_status, storage_sizes, items_changes, items_live, changes_share;

kvs_handler_fn items_share, backup_pause, backup_begin, backup_page, backup_stop, tables_restore;
kvs_handler_fn partitions_log, partitions_kept;
int changes_is_stream(const struct kvs_request *req); /* also for items_live */
kvs_handler_fn storage_inquire, storage_databases;
kvs_handler_fn procedures_run, procedures_read, procedures_prepare, storage_places, storage_table;
kvs_handler_fn large_keys_layouts, large_keys_describe, large_keys_load, large_keys_check,
    large_keys_repair;

#define STORAGE_METHOD_COUNT 43u
extern const struct kvs_method STORAGE_METHODS[STORAGE_METHOD_COUNT];
extern const struct kvs_schema STORAGE_SCHEMAS[]; /* in schemas.c */

/* Which versions a read sees, by its parameter `read`. */
static inline uint32_t versions_read(const struct kvs_request *req, uint32_t arg)
{
    return kvs_arg_at(req, arg)->u == READ_UNCOMMITTED ? READ_UNCOMMITTED : READ_COMMITTED;
}

/* changes/log.c. Sends a request to the replica on the server with this id. */
void route_replica(struct route *r, const struct table *t, uint32_t partition, struct kvs_slice id);
void answer_not_apart(const struct route *r);

#endif
