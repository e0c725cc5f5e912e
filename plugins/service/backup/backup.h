/* SPDX-License-Identifier: MIT
 *
 * Declarations shared by the files of service-backup; see README.md. */
#ifndef SERVICE_BACKUP_H
#define SERVICE_BACKUP_H

#include <fnmatch.h>
#include <inttypes.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>

#include "archive/archive.h"
#include "crew.h"
#include "kvs/consensus.h"
#include "kvs/service.h"

#define HOME       0u         /* the loop on which the plugin runs */
#define FILE_BYTES (8u << 20) /* a file is written when it has this much, before compression */
#define CALL_MS    10000u
#define KEYS_MAX   64u /* that the status names */

#define NOT_VERIFIED "not verified" /* in front of the error of a check that has no result */

struct backup_conf {
    struct store_conf store;
    struct kvs_str_list tables;
    uint64_t every_ms, changes_every_ms, keep_ms, late_after_ms;
    uint64_t tail_bytes, verify_bytes;
};

/* Files of a folder whose numbers follow each other. */
struct files {
    struct series series;
    enum series_folder folder;
    uint64_t begun_ms; /* SERIES_ITEMS: of their backup */
    uint64_t first, end;
};

/* The reading of all files of the latest moment. */
struct pass {
    struct kvs_buf files; /* those that are left: struct files, none of them empty */
    uint64_t backup_ms;   /* the end of their backup */
    uint64_t begun_ms;
    uint32_t is_due;              /* in this round */
    uint32_t failures, is_paused; /* the next file could not be read, and waits for an audit */
    struct kvs_error error;       /* why, if there are failures */
};

/* What the manifest of a backup says about stored bytes; both are 0 before 0.9.0. */
struct extent {
    uint64_t bytes;
    uint64_t changes_bytes; /* of the series, when the backup began */
};

/* A backup in progress. */
struct copy {
    struct archive_backup name; /* begun_ms is 0 if there is none */
    json_t *partitions;         /* for the manifest: those that are complete */
    uint32_t has_failed;        /* no partition was completed since the last failure */
    uint32_t is_waiting;        /* that failure was only another backup of the partition */
    uint64_t piece;             /* number of the next file */
    uint64_t transaction_ms;    /* T14: no transaction in it is later; 0: it has none */
    struct extent extent;
    /* The partition being copied. */
    char cursor[72]; /* of its next page; "": it has not begun */
    uint64_t leader_epoch, offset, first_piece, partition_bytes;
    json_t *recent; /* B9: lists of traces for the head of the next file; or NULL */
};

/* A table of the cluster that is archived. */
struct table {
    struct table *next;
    struct series series;
    /* In the map of this turn. */
    json_t *definition;
    size_t first_partition; /* index in its list of partitions */
    uint32_t partition_count;
    /* What the archive has; valid if is_loaded. */
    uint32_t is_loaded;
    uint64_t file_count;         /* the number of the next file of changes */
    uint64_t changes_bytes;      /* of all files before that one */
    uint64_t until_ms, saved_ms; /* saved_ms: until_ms as the cluster's file has it */
    uint64_t history;            /* the number of the series with which it began */
    uint64_t key_id;             /* of the last file of changes */
    uint32_t has_lost_keys;      /* the cluster's file no longer tells those of its earlier files */
    uint64_t renew_ms;           /* for its keys, it needs a backup that begins after this; or 0 */
    json_t *stored_definition;
    json_t *shares;  /* see sharing.c; NULL until its first turn */
    json_t *cursors; /* [partition_count] */
    /* Of its chain; all zero without a backup. own: the first one since its last split or gap. */
    struct archive_backup oldest, newest, own;
    struct extent extent;
    uint64_t extent_ms; /* the end of the backup that has this extent */
    uint64_t wished_ms; /* an operator wants a backup that begins after this; or 0 */
    uint64_t lost_ms; /* backups that ended by then are pruned, or lack a file up to the next one */
    uint64_t locked_ms;  /* the end of the newest backup whose key is missing; or 0 */
    uint64_t keyless_ms; /* when a key that has left the settings was last used for it; or 0 */
    /* Audits. */
    uint64_t audited_ms; /* the end of the older backup that was checked last; or 0 */
    uint32_t needs_audit;
    uint32_t has_gap; /* its series follows one that could not be continued */
    struct pass pass;
    uint64_t verified_ms; /* since then, all files of the latest moment were read; or 0 */
    /* Reading changes. */
    uint32_t resume;    /* the partition to read first */
    uint32_t is_behind; /* the last file was full, so the next one follows at once */
    uint64_t safe_ms; /* the latest moment that can be restored, or when the table was first seen */
    struct copy copy;
    uint64_t copy_again_ns; /* after a failure, the backup pauses until then */
    uint32_t is_missing;    /* the server that was asked last does not know the table */
    uint64_t missed_ns;     /* since when a server does not know the table; or 0 */
    uint64_t read_ms[];     /* [partition_count]; all changes before this time were read */
};

/* A measurement of the archive in progress. */
struct size {
    struct kvs_buf cursor;
    uint64_t sum_bytes, spent_ns, due_ns;
};

enum job { JOB_CHANGES, JOB_COPY, JOB_PRUNE, JOB_AUDIT, JOB_SETUP, JOB_COUNT };

/* The result of the last turn. */
struct outcome {
    uint64_t safe_ms;   /* the minimum of all tables */
    uint64_t proven_ms; /* the same, without the grace that tables get when they are first seen */
    uint32_t is_forked; /* another history was archived within late_after */
    uint32_t is_encrypted;
    uint64_t missing_key_id; /* the latest moment needs it, and a restart would lack it; or 0 */
    uint64_t overdue_ms;     /* when the first table will have missed a whole backup */
    uint64_t failures;       /* in that turn */
    uint64_t bytes;          /* of all series, when they were last measured; or 0 */
    char *tables;            /* members of the report, as JSON from malloc; or NULL */
    struct kvs_error error;
};

/* A call that the queue makes through the loop. */
struct ask {
    struct kvs_task task;
    struct kvs_call call;
    sem_t answered;
    int rc;
    uint32_t is_open; /* used on the loop: the call can be canceled */
    struct kvs_buf reply;
    char next[72];         /* the header KVS-Next, or "" */
    uint64_t complete_ms;  /* the header KVS-Complete-Before, or 0 */
    uint32_t has_diverged; /* the cursor was refused because the table has another history */
    uint32_t is_taken;     /* another backup of the partition is running */
};

/* The settings and tokens that this server has stored last. */
struct setup {
    json_t *stored; /* NULL: they must be stored again */
    uint64_t map_version, key_id;
};

/* A file with the settings and tokens of metadata that the present one does not follow from. */
struct newer_setup {
    uint64_t at_ms;    /* its `at` */
    uint64_t found_ms; /* when this server first read it; 0: there is none */
};

struct archiver {
    const struct kvs_host *host;
    const struct backup_conf *conf;
    const struct kvs_consensus_ops *consensus; /* NULL unless this is a metadata server */
    void *consensus_self;
    struct kvs_queue *queue;
    volatile int stop; /* atomic; set on the loop */
    struct ask ask;
    /* The keys that the archive needs, with 0 for files that have none. Any thread reads them. */
    _Atomic uint64_t key_ids[KEYS_MAX];
    _Atomic uint32_t key_count;
    _Atomic uint32_t stands_by; /* another server writes the archive */
    /* How many requests for a rewrite have come, and how many of them have their backups. */
    _Atomic uint64_t rewrites_asked, rewrites_done;

    /* Used on the loop. */
    struct kvs_timer *ticker, *pause;
    struct kvs_work work;
    struct kvs_call map_call, report_call;
    struct kvs_call_arg map_args[2];
    char map_tag[24], map_wait[24];
    struct kvs_buf report, reply; /* reply: to the last report */
    struct outcome shown;
    uint32_t is_active, is_in_turn, is_fetching, is_reporting, is_late;
    uint64_t readiness_due_ns;
    struct kvs_metric_ref *age, *late, *failures;
    void (*drained)(void *arg);
    void *drained_arg;

    /* Used on the queue during a turn, and on the loop between turns. */
    struct kvs_buf map_text; /* empty if `map` is current */
    json_t *map;
    uint64_t map_ms; /* when it was known to be current */
    json_t *silent;  /* names of the servers that did not respond in this turn */
    json_t *wishes;  /* see table.wished_ms; by the first id of the table */
    struct crew crew;
    struct store *store;
    uint32_t is_store_unusable; /* it is closed at the end of the turn */
    double allowance;           /* bytes that may be read again */
    uint64_t allowed_ns;        /* when it last grew */
    struct table *tables;
    json_t *series;   /* the names of all series, if they were listed in this turn */
    json_t *progress; /* `series` of the cluster's file */
    uint32_t has_progress_changed;
    json_t *strangers; /* the same of other clusters in the archive; NULL until they are read */
    /* Of the files being filled. All jobs of the crew use `changes`, also to read files, so none of
     * them finds its contents there after a call of the store. */
    struct kvs_buf changes, items;
    uint64_t busy_until_ns; /* until then, `changes` keeps its memory */
    json_t *to_prune;       /* names of series, or NULL */
    uint32_t has_pruned;
    uint64_t rewrites_begun;
    struct setup setup;
    struct newer_setup newer_setup;
    struct size size;
    uint64_t changes_due_ns, prune_due_ns, audit_due_ns, next_turn_ns;
    struct kvs_error errors[JOB_COUNT]; /* of the last attempt */
    uint64_t logged_ns[JOB_COUNT], protected_logged_ns;
    struct outcome outcome;
};

extern const struct kvs_mem_tag backup_memory;

static inline int is_stopped(const struct archiver *a)
{
    return __atomic_load_n(&a->stop, __ATOMIC_RELAXED);
}

static inline uint64_t ns_after(const struct archiver *a, uint64_t ms)
{
    return kvs_mono_ns(a->host) + ms * UINT64_C(1000000);
}

/* The id of the table before its first split. */
static inline uint32_t first_id_of(const struct table *t)
{
    uint32_t id = (uint32_t)archive_number(t->definition, "first_id");

    return id != 0 ? id : t->series.table_id;
}

static inline uint64_t rename_count_of(const json_t *definition)
{
    return archive_number(definition, "rename_count");
}

/* For chain_read. */
static inline uint32_t lowest_id_of(const struct table *t)
{
    return rename_count_of(t->definition) > 0 ? 0 : first_id_of(t);
}

static inline int is_restorable(const struct table *t)
{
    return t->oldest.finished_ms != 0 && t->oldest.finished_ms <= t->until_ms;
}

static inline int knows_extent(const struct table *t)
{
    return t->own.finished_ms != 0 && t->extent_ms == t->newest.finished_ms;
}

/* Of the changes since the newest backup. A server of 0.8.0 sets the count back to 0. */
static inline uint64_t tail_bytes_of(const struct table *t)
{
    return t->changes_bytes -
           (t->extent.changes_bytes <= t->changes_bytes ? t->extent.changes_bytes : 0);
}

static inline char *files_path(const struct files *f, uint64_t number, char path[STORE_NAME_SIZE])
{
    return f->folder == SERIES_ITEMS ? series_items(&f->series, f->begun_ms, number, path)
                                     : series_changes(&f->series, number, path);
}

/* Whether a file of the latest moment could not be read at the last attempt. */
static inline int is_unverified(const struct table *t)
{
    return t->pass.failures > 0 && t->pass.backup_ms == t->newest.finished_ms;
}

/* Whether a file is missing or damaged. No other failure is a reason to give up any moments. */
static inline int is_loss(int rc)
{
    return rc == KVS_ENOTFOUND || rc == KVS_ECORRUPT;
}

static inline int is_same_table(const struct series *a, const struct series *b)
{
    return a->table_id == b->table_id && strcmp(a->cluster, b->cluster) == 0 &&
           strcmp(a->table, b->table) == 0;
}

static inline int no_memory(struct kvs_error *err)
{
    return kvs_err(err, KVS_ENOMEM, "out of memory");
}

/* ---- schedule.c: on the loop ----------------------------------------------------------------- */

void schedule_start(void *archiver);
/* Ends the turn, then calls a->drained if it is set. */
void schedule_stop(void *archiver);

/* ---- ask.c ----------------------------------------------------------------------------------- */

/* Calls a method for a partition on its leader, with the table and these arguments, which end with
 * a zero row. The response is in a->ask. Returns 0, KVS_ECONFLICT if the cursor in `args` is no
 * longer valid, or KVS_EPEER for any other failure of the cluster. */
int ask_leader(struct archiver *a, struct table *t, uint32_t partition, const char *method,
               const struct kvs_call_arg *args, struct kvs_error *err) KVS_MUST_CHECK;
/* Calls a method of this metadata server; the response is in a->ask.reply. */
int ask_here(struct archiver *a, const char *method, uint32_t timeout_ms,
             struct kvs_error *err) KVS_MUST_CHECK;
void ask_cancel(struct archiver *a); /* on the loop */

/* ---- on the queue ---------------------------------------------------------------------------- */

/* For an element of the option `tables`. Unlike a token, it goes only by the present name. */
static inline int pattern_matches(const char *patterns, const char *name)
{
    for (struct kvs_slice left = kvs_slice_str(patterns); left.len > 0;) {
        struct kvs_slice one = kvs_list_next(&left, ',');
        char pattern[257];

        (void)snprintf(pattern, sizeof pattern, "%.*s", (int)one.len, one.ptr);
        if (fnmatch(pattern, name, 0) == 0) {
            return 1;
        }
    }
    return 0;
}

/* turn.c. Sets a->outcome and a->next_turn_ns. */
void turn_run(struct archiver *a);
/* Drops all that is known about the archive. Also called between turns. */
void turn_forget(struct archiver *a);

/* sharing.c. `pages` are changes of one table. */
int has_transaction(const struct kvs_buf *pages);
void shares_note(const struct archiver *a, struct table *t, const struct kvs_buf *pages);
/* Brings the table's entry in a->progress up to date. */
void shares_keep(const struct archiver *a, struct table *t, json_t *entry);
/* The names of the tables with which it has had transactions within `keep`; NULL: none. */
json_t *shares_names(const struct archiver *a, const struct table *t);

/* outcome.c. Sets a->outcome at the end of a turn. */
void outcome_sum_up(struct archiver *a);
/* The first moment to which the table can be restored under its name; 0 without a backup. */
uint64_t first_moment(const struct archiver *a, const struct table *t);

/* changes.c. Writes at most one file with the new changes of a table. */
int changes_collect(struct archiver *a, struct table *t, struct kvs_error *err) KVS_MUST_CHECK;
/* Leaves a series that cannot be continued. The next one may exist already, from another server. */
void series_begin(const struct archiver *a, struct table *t, const char *why);
void table_set_backups(struct table *t, const struct chain *c);

/* copy.c. Returns the table whose backup should continue or begin now, or NULL. */
struct table *copy_choose(const struct archiver *a);
/* Whether a restore would read so many changes that a backup has to begin. */
int copy_is_urgent(const struct archiver *a, const struct table *t);
/* Copies one page, or completes the backup. */
int copy_step(struct archiver *a, struct table *t, struct kvs_error *err) KVS_MUST_CHECK;
void copy_clear(struct copy *c);

/* audit.c. Checks that the files of the newest backup, of one older backup and of their changes
 * exist. If one does not, it takes back what the status promises, and returns KVS_ENOTFOUND or
 * KVS_ECORRUPT. */
int audit_table(struct archiver *a, struct table *t, struct kvs_error *err) KVS_MUST_CHECK;
/* Writes the mark of the archive again if it is gone, because no restore works without it. */
int audit_mark(struct archiver *a, struct kvs_error *err) KVS_MUST_CHECK;
/* Takes the result of a read, and returns it. A loss becomes another error if the archive as a
 * whole is out of reach, as with a disk that is not mounted or a proxy that sends a login page. */
int audit_confirm(struct archiver *a, int rc, struct kvs_error *err) KVS_MUST_CHECK;

/* verify.c. Creates a file and reads it back, which overwrites a->changes. a->store->read_bytes is
 * then its size. */
int verify_put(struct archiver *a, const char *path, json_t *take_head, struct kvs_slice lines,
               struct kvs_error *err) KVS_MUST_CHECK;
/* Begins a pass with these files, unless one is in progress. */
void verify_offer(const struct archiver *a, struct table *t, struct kvs_buf *take_files);
/* Returns whether verify_step has work with some table. */
int verify_begin_round(struct archiver *a);
/* Reads at most one file. If it is damaged, a new series begins. If it cannot be read, it is tried
 * again after the next audit. */
int verify_step(struct archiver *a, struct table *t, struct kvs_error *err) KVS_MUST_CHECK;

/* keys.c. Gives the store the key for this turn, and encrypts the archive once that is allowed. */
int keys_choose(struct archiver *a, struct kvs_error *err) KVS_MUST_CHECK;
/* Notes in the entry of a series in the cluster's file that a key was in use until now. */
void keys_note(const struct archiver *a, json_t *entry, uint64_t key_id);
/* Forgets the keys that a series has last used before this time; its older files are deleted. */
void keys_expire(struct archiver *a, const struct series *s, uint64_t before_ms);
/* Sets t->has_lost_keys, for a series that has files but no entry. */
int keys_recall(struct archiver *a, struct table *t, const struct chain *c,
                struct kvs_error *err) KVS_MUST_CHECK;
int keys_read_strangers(struct archiver *a, struct kvs_error *err) KVS_MUST_CHECK;
/* After the changes of a turn: asks for the backups that rewrites and missing keys call for. */
void keys_renew(struct archiver *a);
int keys_need_backup(const struct archiver *a, const struct table *t);
void keys_publish(struct archiver *a);
int keys_report(void *archiver, struct kvs_rekey *rekey, struct kvs_error *err); /* any thread */

/* size.c. Continues to measure the archive, if that is due. Sets a->outcome.bytes at the end. */
void size_step(struct archiver *a, uint64_t deadline_ns);

/* prune.c. Begins to clean up, or continues until the deadline. It is complete when a->to_prune is
 * NULL again. */
int prune_step(struct archiver *a, uint64_t deadline_ns, struct kvs_error *err) KVS_MUST_CHECK;

/* setup.c. Stores the settings and tokens of the cluster if they have changed. */
int setup_save(struct archiver *a, struct kvs_error *err) KVS_MUST_CHECK;
void setup_forget(struct archiver *a); /* the next setup_save stores them in any case */

#endif
