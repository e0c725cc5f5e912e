/* SPDX-License-Identifier: MIT
 *
 * Runs are load tests and the creation of mock data. A user starts them, and they continue for
 * minutes even if the user leaves.
 *
 *   runs.c     the lists of runs, their API, and saved results
 *   fill.c     creates a table if it does not exist, and writes rows
 *   room.c     how much memory they may take
 *   rows.c     mock data: products, users, orders
 *   load.c     load tests: clients on all loops
 *   leaders.c  where their requests go
 *   leftovers.c  deletes the tables that they could not delete themselves
 *
 * The state of a run is a JSON object. RUNS_LOOP, which does the work, updates it regularly. The
 * final state is also saved in DATA_DIR/dashboard. */
#ifndef DASHBOARD_RUNS_H
#define DASHBOARD_RUNS_H

#include <jansson.h>

#include "dashboard.h"

#define RUNS_LOOP     0u
#define RUNS_KEPT     50u /* maximum length of the list of each kind */
#define RUN_TEXT_SIZE 256u
#define TELL_MS       500u

enum run_kind { RUN_LOAD = 0, RUN_MOCK = 1, RUN_KINDS = 2 };

extern const char *const RUN_STATES[]; /* indexed by enum run_state */
enum run_state { RUN_RUNNING = 0, RUN_DONE = 1, RUN_STOPPED = 2, RUN_FAILED = 3 };

struct run {
    struct kvs_task task; /* starts the run on RUNS_LOOP */
    struct run *next;     /* the run that was started before; guarded by: runs.lock */
    struct dashboard *d;
    struct user user; /* who started it; its requests have the role of this user */
    uint32_t kind;
    uint32_t going;      /* guarded by: runs.lock */
    uint32_t stop;       /* atomic; nonzero: it must end soon */
    uint32_t is_aborted; /* atomic */
    uint64_t id, started_at;
    void *work; /* used by load.c or rows.c while it is running */
    char *text; /* JSON; guarded by: runs.lock */
    size_t text_size;
};

/* ---- runs.c ---------------------------------------------------------------------------------- */

int runs_start(struct dashboard *d, struct kvs_error *err);
/* Stops all runs and then calls done. */
void runs_drain(struct dashboard *d, void (*done)(void *arg), void *arg);
void runs_stop(struct dashboard *d);
void runs_free(struct dashboard *d);
int runs_is(struct kvs_slice path);
/* The role that may start, stop and delete the runs of this path. */
uint32_t runs_need(struct kvs_slice path);
void runs_serve(struct dashboard *d, struct kvs_request *req, const struct user *user);

struct room *runs_room(struct dashboard *d);
struct leftovers *runs_leftovers(struct dashboard *d);
/* Writes a file of the dashboard's folder in the background. Without a text, deletes it. */
void runs_save(struct dashboard *d, const char *name, struct kvs_slice text);
/* Stops a run as failed. Any loop. */
void run_abort(struct run *run);
int run_stopped(const struct run *run);
/* Updates the state of a run. Takes ownership of the JSON object. */
void run_tell(struct run *run, json_t *take_o);
/* Sets the final state. Frees run->work. Do not use the run afterwards, because users can then
 * delete it. */
void run_end(struct run *run, json_t *take_o);

/* Returns KVS_EINVAL if o has a member that is not in `names`, which end with NULL. */
int setting_known(const json_t *o, const char *const *names, struct kvs_error *err);
/* Reads an integer from the settings; `fallback` if it is missing. */
int setting_number(const json_t *o, const char *name, uint64_t min, uint64_t max, uint64_t fallback,
                   uint64_t *ret, struct kvs_error *err);
/* Reads a text and finds its index in `words`, which end with NULL; 0 if it is missing. */
int setting_word(const json_t *o, const char *name, const char *const *words, uint32_t *ret,
                 struct kvs_error *err);
/* Reads the name of a table; "" if it is missing. */
int setting_table(const json_t *o, char ret[KVS_TABLE_NAME_SIZE_MAX + 1], struct kvs_error *err);

/* ---- load.c, rows.c -------------------------------------------------------------------------- */

/* Checks the settings and creates run->work. Called on any loop. */
int load_new(struct run *run, const json_t *settings, struct kvs_error *err);
int mock_new(struct run *run, const json_t *settings, struct kvs_error *err);
/* The initial state. */
json_t *load_told(struct run *run);
json_t *mock_told(struct run *run);
/* Start the work on RUNS_LOOP. It ends by calling run_end. */
void load_begin(struct run *run);
void mock_begin(struct run *run);
/* Frees run->work. Called after the end of a run, or when the plugin is freed. */
void load_free(struct run *run);
void mock_free(struct run *run);

/* ---- leftovers.c: on RUNS_LOOP --------------------------------------------------------------- */

#define LOAD_TABLE_PREFIX "load-test-"
#define LOAD_TABLE_SIZE   (sizeof LOAD_TABLE_PREFIX + 8)
#define LEFTOVERS_MAX     16u /* further ones are deleted after a restart */

struct leftovers {
    struct ask ask; /* must be first */
    struct kvs_timer *timer;
    uint32_t count, is_asking, is_stopped;
    char tables[LEFTOVERS_MAX][LOAD_TABLE_SIZE], method[64];
};

/* A load test is about to create this table, or has deleted it. */
void leftovers_remember(struct dashboard *d, const char *table);
void leftovers_forget(struct dashboard *d, const char *table);
/* Deletes the table of a load test that has ended, as soon as the cluster allows it. */
void leftovers_add(struct dashboard *d, const char *table);
/* For each file of the dashboard's folder, before leftovers_start. */
void leftovers_take_file(struct dashboard *d, const char *name);
void leftovers_start(void *dashboard);
void leftovers_stop(struct dashboard *d);

/* ---- room.c: on RUNS_LOOP -------------------------------------------------------------------- */

#define ROOM_SLOTS     64u
#define ROOM_UNLIMITED (UINT64_C(1) << 62)

struct room_figures {
    uint64_t asked_ms, age_ms; /* monotonic; how old the oldest was then */
    uint64_t free_bytes;       /* what runs may still take on the server `fullest` */
    uint64_t total_bytes;      /* what they could take on all servers, if those were empty */
    uint64_t limit_bytes;      /* the lowest memory_limit */
    int is_scarce;             /* `fullest` is about to refuse writes */
    char fullest[SERVER_ID_SIZE];
};

struct room {
    struct ask ask; /* must be first */
    int is_asking;
    uint64_t asked_ms;
    struct room_figures figures;
    uint64_t taken_bytes; /* by batches in progress */
    struct room_slot {
        uint64_t last_ms, bytes;
    } slots[ROOM_SLOTS]; /* batches that have ended lately */
};

/* Returns NULL while there are no recent figures. Asks for new ones if that is due. */
const struct room_figures *room_figures(struct dashboard *d);
/* Returns 0 if the bytes do not fit yet. Otherwise call room_settle when the batch has ended. */
int room_take(struct dashboard *d, uint64_t bytes);
void room_settle(struct dashboard *d, uint64_t bytes);
void room_refusal(const struct room_figures *f, char text[RUN_TEXT_SIZE]);

/* ---- fill.c ---------------------------------------------------------------------------------- */

#define FILL_BATCHES 4u /* batches in progress at a time */

struct fill;

struct fill_batch {
    struct ask ask; /* must be first */
    struct fill *fill;
    struct kvs_buf body;
    uint64_t count;     /* number of rows in it; 0: not in use */
    uint64_t unknown;   /* so many of them may have been written by an attempt that failed */
    uint64_t failed_ms; /* monotonic time of the first failure; 0: none */
};

/* Writes `count` rows to a table, which is created first if it does not exist. Runs on one loop. */
struct fill {
    struct run *run;
    char table[KVS_TABLE_NAME_SIZE_MAX + 1];
    const char *spec; /* more members of the JSON object that creates the table, or "" */
    uint64_t count;
    uint64_t least_bytes; /* the rows need at least this much memory */
    uint64_t spare_bytes; /* must stay free for what follows */
    uint32_t if_absent;   /* existing items are not replaced */
    /* Appends the members that follow "op":"put", such as "key":"a","value":"b". */
    void (*row)(struct fill *f, uint64_t i, struct kvs_buf *b);
    /* Called once, when everything has been written, the run was stopped, or f->wrong contains an
     * error. */
    void (*done)(struct fill *f);

    uint64_t next, written, kept; /* numbers of rows; kept: their keys existed */
    uint64_t unknown;             /* rows that were given up, but may have been written */
    uint32_t busy;                /* number of batches in progress */
    char wrong[RUN_TEXT_SIZE];
    struct ask ask; /* requests about the table */
    char method[128], body[1024];
    struct fill_batch batches[FILL_BATCHES];
};

void fill_begin(struct fill *f);
/* Adds the numbers of rows to the state of a run. */
void fill_tell(const struct fill *f, json_t *run);
void fill_free(struct fill *f);
/* Writes why a call has failed: the detail in its response or, without one, the meaning of rc. */
void wrong_text(char text[RUN_TEXT_SIZE], const struct kvs_call *call, int rc);

/* ---- leaders.c ------------------------------------------------------------------------------- */

#define LEADER_NAMES 64u

/* The leader of each partition of the table. Clients on other loops read this without a lock, so a
 * name is added before `of` refers to it, and is never removed. */
struct leaders {
    struct ask ask;
    void (*done)(struct leaders *s); /* called after each request */
    uint64_t seed;
    uint32_t partitions; /* atomic; 0: unknown */
    uint32_t roots;      /* before its first split */
    uint32_t names, asking;
    char method[128], name[LEADER_NAMES][SERVER_ID_SIZE];
    uint8_t of[KVS_PARTITION_COUNT_MAX]; /* atomic; 0: unknown, otherwise index in `name` + 1 */
};

/* Asks for them again, on RUNS_LOOP. */
void leaders_look(struct leaders *s, const struct fill *f);
/* Directs a call to the leader of the key, if that is known. */
void leaders_choose(const struct leaders *s, struct ask *a, struct kvs_slice key);

#endif
