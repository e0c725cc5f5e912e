/* SPDX-License-Identifier: MIT
 *
 * Shared by the files for transactions. T1 to T18 are the rules in ../../transactions.md, and U6 to
 * U17 those in ../../rules.md.
 *
 *   request.c      checks a request, and takes it to its home
 *   plan.c         sorts its operations by partition, and collects what the partitions reply
 *   attempt.c      the course of an attempt: reserving, reading, preparing; repeats it
 *   staged.c       the looks of an attempt that has its intents; waits for rivals
 *   query.c        parses the queries among the operations
 *   anchors.c      lets transactions with the same query take turns
 *   look.c         asks the partitions for the results of queries;  result.c  merges those
 *   values.c       finds the operations that take a value which is in use
 *   seek.c         asks the partitions whether values are free, also for plain writes
 *   scan.c         looks for items that have the same value of a unique index
 *   precedence.c   lets transactions take turns when memory is short
 *   positions.c    adds positions in the logs to the results of a read
 *   home.c         executes the home's operations, decides, and recalls earlier attempts
 *   response.c     results and failures, as they are remembered and as the client gets them
 *   message.c      sends a step to a partition
 *   operations.c   operations in messages, and their execution
 *   participant.c  takes a step;  witness.c  takes one that looks
 *   delivery.c     has the intents of a decision applied
 *   barred.c       keeps transactions away during backups, deletions and restores
 *   upkeep.c       finds notes that nobody looks after
 *
 * A coordinator stays on one loop: that of its home, or for a read that of its request. */
#ifndef STORAGE_TRANSACTIONS_H
#define STORAGE_TRANSACTIONS_H

#include "api/batch/batch.h"
#include "features/transactions/looks.h"
#include "features/transactions/steps.h"

extern const struct kvs_mem_tag transaction_memory;

/* ---- message.c ------------------------------------------------------------------------------- */

/* A message has a head, and then:
 *
 *   RESERVE  holds (holds.h)
 *   PREPARE  u32 first id of the home's table, sized partition key of the home, varint number of
 *            the first intent, operations
 *   READ     operations. Its attempt is 0 if no VERIFY follows
 *   APPLY    u64 time, u64 tables, u8 flags, votes
 *   STAGE    like PREPARE
 *   TRY      like RESERVE
 *   LOOK     u64 observer or 0, varint max_bytes, varint flags, varint limit, where, select, scope
 *   AGAIN    u64 observer
 *   SEEK     u8 whether the partition has the claim, sized values
 *
 * A reply begins with a u8 enum reply. After REPLY_DONE follow:
 *
 *   PREPARE  sized votes, a sized result for each operation, u64 floor
 *   READ     a sized result for each operation
 *   LOCATE   u32 leader epoch, u64 high watermark
 *   APPLY    for each vote, the version of its first record: u32 epoch, u64 offset
 *   STAGE    like PREPARE, with sized takings before the floor: for each value of a unique index,
 *            varint operation, u8 whether it is new, sized value
 *   LOOK     u64 number of examined entries; then for each item, sized position, u32 epoch,
 *            u64 offset, sized JSON
 *   SEEK     the sized values that are taken
 *
 * After REPLY_NO to a prepare or a try, a byte follows if partition_has_rival. */
enum step_kind {
    STEP_RESERVE = 1,
    STEP_PREPARE,
    STEP_READ,
    STEP_VERIFY,
    STEP_APPLY,
    STEP_ABORT,  /* also ends a read */
    STEP_ASK,    /* T6: is the attempt open or decided? */
    STEP_LOCATE, /* T11: how far is the log committed? */
    /* These need KVS_LEVEL_RULES. */
    STEP_STAGE, /* U9: a prepare whose coordinator looks afterwards */
    STEP_TRY,   /* U11: reserves, unless it would have to wait */
    STEP_LOOK,  /* U10: what is the result of a query? */
    STEP_AGAIN, /* U10: is it still the same? */
    STEP_SEEK,  /* U15: which of these values are taken? */
    STEP_SCAN,  /* U18: which values does this unique index have? See scan.c */
};

/* The flags of STEP_LOOK. */
#define LOOK_COUNTS     1u
#define LOOK_DESCENDS   2u
#define LOOK_HAS_ITEMS  4u /* otherwise their JSON is empty, or what a count selects */
#define LOOK_HAS_VALUES 8u

/* The flags of STEP_APPLY. */
#define APPLY_REMEMBERS 1u /* the versions */
#define APPLY_MAY_RIDE  2u /* T5: no client waits for them; it needs KVS_LEVEL_RIDERS */

/* They share a byte with the kind, and need KVS_LEVEL_PRECEDENCE or KVS_LEVEL_POSITIONS. */
#define STEP_HAS_PRECEDENCE 0x80u /* T18 */
#define STEP_IS_NARROW      0x40u /* its transaction has few partitions */
#define STEP_TELLS_SINCE    0x20u /* T11: the results of its gets have positions */
#define STEP_IS_GIVEN_UP    0x10u /* T10: it aborts because its caller has left */
#define STEP_FLAGS          0xf0u

enum reply {
    REPLY_DONE,
    REPLY_NO,     /* the step has collided, the items have changed, or the attempt is unknown */
    REPLY_FAILED, /* a failure follows */
    REPLY_STALE,  /* the table is frozen, or was split, renamed or deleted */
};

struct address {
    uint32_t first_id, table_id, partition;
    uint64_t naming; /* 0: the table may have any name */
};

struct step_head {
    enum step_kind kind;
    struct address to;
    uint64_t attempt;
    /* The reservation that the step uses or makes. A step that ends the partition's part in the
     * attempt releases it after keep_ms. */
    uint64_t reservation;
    uint32_t keep_ms;
    uint32_t flags;
};

struct message {
    struct kvs_call call; /* must be first */
    LIST_ENTRY(message) link;
    struct address to;
    uint32_t leader_epoch, is_canceled;
    uint64_t timeout_ms; /* may be lowered before it is sent */
    struct kvs_buf body;
    /* rc is 0 if call.status and call.reply are valid, or KVS_ECANCELED if the partition has got
     * another leader. May be called before message_send returns. */
    void (*answered)(struct message *m, int rc);
};

struct address address_of(const struct table *t, uint32_t partition);
/* Begins m->body, to which the caller appends the rest. */
void message_begin(struct storage *s, struct message *m, const struct step_head *head);
void message_send(struct storage *s, struct message *m, void (*answered)(struct message *, int));
/* Sends a step that has only a head, and ignores its reply. */
void message_tell(struct storage *s, const struct step_head *head);
struct step_head head_take(struct kvs_reader *in);
/* The kind of a reply, with the rest in *ret_in; or -1 if the step has had an error. */
int reply_open(const struct message *m, int rc, struct kvs_reader *ret_in);
/* Cancels the messages whose partitions have got other leaders; all, once the loop ends. */
void messages_look(struct loop *l);

/* ---- operations.c ---------------------------------------------------------------------------- */

/* Operations that are being executed, with the memory for their results. */
struct execution {
    struct write_batch wb;
    struct kvs_arena arena;
    struct kvs_reservation results;
    _Atomic uint64_t reserved_bytes;
    _Atomic int64_t room;
    uint64_t max_bytes;
};

void operation_put(struct kvs_buf *b, const struct write_op *op);
/* Reads so many. The result is in the arena, and points into the input. Returns NULL if out of
 * memory, or after failing the input. */
struct write_op *operations_take(struct kvs_reader *in, uint64_t count, struct kvs_arena *arena);
void execution_init(struct execution *x, struct storage *s, struct write_op *ops, uint32_t count,
                    uint64_t max_bytes, uint32_t has_precedence);
/* Frees the results. x->wb may still wait for a commit. */
void execution_fini(struct execution *x, struct storage *s);

/* ---- response.c ------------------------------------------------------------------------------ */

/* The operation that has made a transaction fail. */
struct failure {
    uint32_t index, result;
    struct version version;
    uint64_t limit;
    struct kvs_slice detail; /* empty if it has none */
};

struct failure failure_of(struct storage *s, const struct table *t, const struct execution *x);
void failure_put(struct kvs_buf *b, const struct failure *f);
struct failure failure_take(struct kvs_reader *in);
/* Appends the result of an operation, with its size. `more` is NULL, or has further members, each
 * after a comma. */
void result_put(struct kvs_buf *b, struct kvs_arena *arena, const struct write_op *op,
                const char *more);

/* A *response* is a u8 enum response_kind, and then a failure, or a sized result for each
 * operation. A result is its JSON, in which render_version_text may have left gaps. */
enum response_kind { RESPONSE_RESULTS = 1, RESPONSE_FAILURE, RESPONSE_LOST };

/* J12: appends the response without the results that are too large to be remembered. */
void response_abridge(const struct storage *s, struct kvs_slice response, struct kvs_buf *b);
/* Appends the response with the versions that the first records of its intents have got. If
 * `firsts` is NULL, it leaves those versions out. */
void response_fill(struct kvs_slice response, const struct version *firsts, uint32_t count,
                   struct kvs_buf *b);
/* Sets the response of the request, in the form of its method. */
void response_give(struct batch_request *b, struct kvs_slice response);
/* Sets a problem that has the member `operation`. */
void problem_at(struct kvs_request *req, const struct kvs_problem *problem, const char *detail,
                uint32_t index, struct version version);

/* ---- delivery.c ------------------------------------------------------------------------------ */

/* A request that waits until the intents of a decision are applied. */
struct recipient {
    LIST_ENTRY(recipient) link;
    uint64_t since_ns;
    /* firsts is NULL if that takes too long. */
    void (*done)(struct recipient *r, const struct version *firsts, uint32_t count);
};

/* T4: delivers a committed decision of a partition on this loop, unless that is under way. r may be
 * NULL. */
void delivery_join(struct storage *s, const struct address *home, uint64_t attempt,
                   struct kvs_slice decision, struct recipient *r);
/* Repeats what has failed, and ends what nobody needs. */
void deliveries_look(struct loop *l);
/* Whether the table was deleted, and not only unknown to an outdated map. */
int lineage_is_gone(const struct map *m, uint32_t first_id);

/* ---- participant.c, witness.c
 * ----------------------------------------------------------------- */

struct step {
    struct route route; /* must be first */
    struct step_head head;
    struct kvs_reader in; /* what follows the head */
    struct preparation preparation;
    struct write_op *ops; /* NULL until they are read */
    uint32_t count;
    uint64_t max_bytes;
    struct hold_wait wait;
    struct ticket ticket;
    struct write_batch wb;   /* with which the reply waits */
    uint32_t may_ride;       /* see struct write_batch */
    struct partition *voter; /* it adds its floor to the reply; or NULL */
    struct kvs_buf reply;
    struct kvs_reservation memory; /* of the rows in it */
};

void reply_begin(struct step *st, enum reply reply);
void reply_only(struct step *st, enum reply reply);
/* Sends the reply when `await` allows it. */
void reply_after(struct step *st, struct partition *p,
                 int (*await)(struct partition *p, struct write_batch *wb));
/* Responds with a code of partition_write, and not with the reply. */
void step_refuse(struct step *st, int rc, int from_callback);
void step_look(struct step *st, struct partition *p);
void step_look_again(struct step *st, struct partition *p);
void step_seek(struct step *st, struct partition *p);

/* ---- seek.c ---------------------------------------------------------------------------------- */

/* What keeps an attempt from succeeding. If there are several, the last one in this list counts. */
enum trouble {
    TROUBLE_NONE,
    TROUBLE_COLLISION,
    TROUBLE_NO_ROOM,    /* other requests use the memory */
    TROUBLE_NEW_LEADER, /* only of a seek */
    TROUBLE_STALE,
    TROUBLE_ERROR,
    TROUBLE_FAILURE,
};

#define NO_PARTITION UINT32_MAX

/* The question to the partitions of a table, which of some values are taken. */
struct seek {
    struct storage *svc;
    uint64_t id;             /* see struct looker */
    struct takings *takings; /* sorted. After a trouble, a free one may be taken, too */
    uint32_t own;            /* the partition that has their claim, or NO_PARTITION */
    void (*done)(struct seek *seek);
    /* The outcome. */
    enum trouble trouble;
    struct kvs_problem
        problem; /* these two are of TROUBLE_ERROR, and in the arena of the takings */
    const char *detail;
    /* Used by seek.c. */
    uint32_t table_id, asked_count, awaited_count, taken_count, is_asking;
    LIST_HEAD(, question) awaited;
    uint64_t sent_bytes; /* of those questions */
};

/* seek->done may be called before this returns. */
void seek_begin(struct seek *seek, const struct table *t);
/* U16: an id for a request that looks. The more often it has collided, the lower is the id. */
uint64_t looker_id(const struct kvs_host *host, uint32_t collision_count);
/* An id above all those, for an attempt that never waits while it has intents. */
uint64_t attempt_id(const struct kvs_host *host);

/* ---- scan.c ---------------------------------------------------------------------------------- */

void step_scan(struct step *st, struct partition *p);
/* Begins the scans that the map wants, continues those that have paused, and ends the others. */
void scans_look(struct loop *l);

/* ---- coordinators ---------------------------------------------------------------------------- */

/* An operation in the order of the plan. */
struct place {
    uint32_t index, first_id, partition;
    struct kvs_slice partition_key; /* empty at the home, which keeps the order of the request */
};

/* A partition that has operations. */
struct party {
    struct message message; /* must be first */
    struct coordinator *c;
    struct address to;
    const struct place *places; /* [count] */
    uint32_t count, first_vote, vote_count;
    uint32_t may_hold; /* it may have an intent, an observer or a reservation */
};

#define QUERY_COUNT_MAX    100u  /* in a transaction */
#define QUERY_ITEMS_MAX    1000u /* in the result of one */
#define QUERY_GROUPS_MAX   999u
#define QUERY_VERSION_SIZE 16u
#define QUERY_TOO_LARGE                                                                            \
    "a query in a transaction can examine 10,000 entries, and return 1,000 items or 999 groups: "  \
    "give it a narrower range, or a limit"

/* An operation `query`. */
struct asked {
    uint32_t index; /* of the operation */
    struct sight sight;
    uint32_t with_value;
    struct kvs_slice stats_of, group_by;
    struct kvs_slice if_version; /* ptr is NULL if it has none */
    uint32_t is_written;         /* the transaction writes its table */
};

/* A query in one partition. */
struct look {
    struct party party; /* must be first */
    struct place place;
    const struct asked *asked;
    uint64_t examined;
    struct kvs_slice rows;
};

/* The partition at which the transactions with some query take turns. */
struct anchor {
    struct party party; /* must be first */
    uint64_t word;
};

/* All of it begins anew after a collision. */
struct attempt {
    uint64_t id;
    struct kvs_arena arena;
    struct party *parties, *home; /* [party_count], in the order of T10; a read has no home */
    uint32_t party_count, awaited_count;
    void (*then)(struct coordinator *c); /* when nothing is awaited any more */
    /* U9: all its operations go into intents, so that it can look before it decides. Its home has
     * no operations then, and is not one of the parties. */
    uint32_t is_staged;
    uint32_t has_yielded;   /* U11: it has no intents, and waits for its rivals */
    uint64_t reserved_ns;   /* when it got its first reservation; or 0 */
    struct look *looks;     /* [look_count], in the order of their queries */
    struct anchor *anchors; /* [anchor_count], in the order of T10 */
    uint32_t look_count, anchor_count;
    uint64_t anchor_owner;
    struct takings takings;
    struct write_op *home_ops;
    struct vote *votes; /* [vote_count] */
    uint32_t vote_count;
    uint64_t floor_ms;
    struct kvs_slice *results; /* by the index of the operation */
    struct kvs_reservation memory;
    _Atomic uint64_t reserved_bytes;
    enum trouble trouble;
    uint32_t has_rival;         /* of TROUBLE_COLLISION; see partition_has_rival */
    struct failure failure;     /* of TROUBLE_FAILURE */
    struct kvs_problem problem; /* these two are of TROUBLE_ERROR */
    const char *detail;
};

struct precedence {
    TAILQ_ENTRY(coordinator) link;
    struct kvs_wait wait;
    void (*then)(struct coordinator *c, uint32_t has_it);
    uint64_t since_ns;
    uint32_t is_held;
};

struct logs {
    struct kvs_buf text; /* the members of a JSON object */
    uint32_t awaited_count;
    void (*then)(struct coordinator *c);
};

struct coordinator {
    struct route route; /* must be first */
    struct batch_request *b;
    struct request_name name;
    uint32_t only_reads;
    uint32_t first; /* the first operation that is no query, and whose partition is the home */
    struct asked *queries; /* [query_count] */
    uint32_t query_count;
    uint32_t is_dated; /* T12: it has several partition keys or tables */
    uint64_t reservation;
    uint32_t keep_ms;
    uint32_t is_reserved; /* partitions may have its reservation */
    uint32_t fails_if_busy;
    uint32_t needs_no_versions; /* T5 */
    enum positions positions;
    struct logs logs;
    uint32_t collision_count, shortage_count; /* of its attempts */
    struct precedence precedence;
    struct attempt attempt;
    struct kvs_task task;
    struct ticket ticket;
    struct write_batch wb;  /* with which it waits for its home */
    struct kvs_buf outcome; /* its response, which it may give after that */
    struct kvs_buf decision;
    uint64_t decided; /* the attempt to which the decision belongs */
    uint32_t is_replayed;
    struct recipient recipient;
};

/* Whether it has intents, and therefore needs a decision. */
static inline int attempt_is_spread(const struct attempt *a)
{
    return a->party_count > 1 || a->is_staged;
}

/* Whether a read can use what it has read at once, without a second round. */
static inline int attempt_reads_once(const struct attempt *a)
{
    return a->party_count + a->look_count == 1;
}

/* U11: whoever holds nothing has the id 0, and waits for every rival. */
static inline uint64_t looking_id(const struct coordinator *c)
{
    return c->only_reads || c->attempt.has_yielded ? 0 : c->attempt.id;
}

/* plan.c. Begins c->attempt. It has a trouble if a table has changed, or a leader is missing. */
void plan_make(struct coordinator *c);
void plan_end(struct coordinator *c);
/* NULL if it is no longer what the request has named, or is frozen. */
const struct table *plan_table(const struct coordinator *c, uint32_t operation);
/* Returns NULL after noting a trouble. */
void *plan_alloc(struct coordinator *c, size_t size);
/* A party without operations. It notes a trouble if the partition has no leader. */
struct party party_make(struct coordinator *c, const struct table *t, uint32_t partition);
/* Copies a part of a reply. Its ptr is NULL after a trouble. */
struct kvs_slice reply_keep(struct coordinator *c, struct kvs_slice bytes);
/* Notes a trouble, unless the attempt has a worse one. */
void trouble_note(struct coordinator *c, enum trouble trouble);
void trouble_fail(struct coordinator *c, const struct party *party, struct failure failure);
/* The same for a failure that has the index of its operation in the request. */
void trouble_fail_at(struct coordinator *c, struct failure failure);
void trouble_problem(struct coordinator *c, struct kvs_problem problem, const char *detail);
/* A code of partition_write, with which nothing was written. */
void trouble_code(struct coordinator *c, int rc);
/* Takes the reply to a step, or notes its trouble. Returns whether the step was done. */
int party_answered(struct party *party, enum step_kind kind, int rc);
/* Copies the sized results of the party from the input. */
void party_results_take(struct party *party, struct kvs_reader *in);
/* Writes the response that has all results. */
void results_join(const struct coordinator *c, struct kvs_buf *b);

/* attempt.c. Begins the first attempt. */
void coordinator_run(struct coordinator *c);
/* A *round* sends steps, and calls `then` when round_end has been called once for the round itself,
 * and once for each increment of attempt.awaited_count. */
void round_begin(struct coordinator *c, void (*then)(struct coordinator *c));
void round_end(struct coordinator *c);
/* Goes on after the anchors. */
void attempt_reserve(struct coordinator *c);
/* Takes the reply to a STEP_TRY that belongs to the current round. */
void on_renewed(struct message *m, int rc);
/* Has the other partitions of an open attempt prepare. home_decide follows. */
void attempt_prepare(struct coordinator *c);
/* Has the partitions drop what they may have of the attempt, including its reservation. */
void attempt_abort(struct coordinator *c);
/* Ends an attempt that has a trouble: begins another one, or responds. */
void attempt_fail(struct coordinator *c);
/* Frees what it has, so that the caller can complete the request, or start it again. */
void coordinator_end(struct coordinator *c);
/* Gives c->outcome to the client, and ends the coordinator. */
void coordinator_respond(struct coordinator *c);

/* staged.c. Goes on after the reservations. */
void staged_begin(struct coordinator *c);
/* Goes on after the prepares. home_decide follows. */
void staged_look(struct coordinator *c);

/* query.c. Fills c->queries. Returns 0 after it has refused the request. */
int queries_read(struct coordinator *c);
/* request.c. Refuses and completes the request. Returns 1. */
int refuse_operation(struct batch_request *b, uint32_t index, const char *detail);

/* anchors.c. Reserves them, and calls attempt_reserve, perhaps with a trouble. */
void anchors_reserve(struct coordinator *c);
/* Reserves them again without waiting, in the current round. */
void anchors_renew(struct coordinator *c);
/* Releases them after keep_ms, unless that was done before. */
void anchors_release(struct coordinator *c, uint32_t keep_ms);

/* look.c. Adds the looks to the plan. */
void looks_plan(struct coordinator *c);
/* These two send steps of the current round. */
void looks_send(struct coordinator *c);
void looks_verify(struct coordinator *c);
/* Ends the observers that are left. */
void looks_end(struct coordinator *c);
void look_take(struct look *look, struct kvs_reader *in);
/* result.c. Gives the queries their results, or notes the failure of one. */
void looks_merge(struct coordinator *c);

/* values.c. Reads the takings in the reply of a party. */
void values_take(struct party *party, struct kvs_reader *in);
/* Sends steps of the current round, which note the duplicates as failures. */
void values_seek(struct coordinator *c);

/* precedence.c. Calls `then` later, when the coordinator has precedence or has waited in vain. If
 * it has that already, it only pauses. */
void precedence_await(struct coordinator *c, void (*then)(struct coordinator *c, uint32_t has_it));
void precedence_end(struct coordinator *c);

/* positions.c. Fills c->logs.text, and then calls `then`. */
void logs_ask(struct coordinator *c, void (*then)(struct coordinator *c));
/* Adds them to the first result of the attempt. */
void logs_attach(struct coordinator *c);
/* Appends the reply to STEP_LOCATE. */
void position_put(struct kvs_buf *b, struct partition *p);
/* The members `log` and `since` for the result of a get; or NULL. */
const char *position_members(struct kvs_arena *arena, const struct address *at, struct partition *p,
                             const struct write_op *op);

/* home.c. These continue a transaction that writes. */
void home_begin(struct coordinator *c);
void home_decide(struct coordinator *c);
/* Closes the attempt, and releases the home's items after keep_ms. */
void home_release(struct coordinator *c, uint32_t keep_ms);

/* barred.c. T16, T17: why the transaction has to wait for another map; or NULL. */
const char *transaction_bar(const struct coordinator *c);
/* What keeps the home from deciding now. That includes a pause (T15). */
enum trouble decision_trouble(const struct coordinator *c, const struct partition *home);
/* T16: whether an intent in `t` would link a closed table with another one. */
int prepare_is_barred(struct storage *s, const struct table *t, uint32_t home_id);

#endif
