/* SPDX-License-Identifier: MIT
 *
 * CONFIG SET reaches only the databases that have a table. So a new table that has no setting of
 * its own gets that of database 0; see storage.h. The server copies it with its own rights, in
 * three steps: it gets the setting of database 0, gets that of the table, and sets that of each
 * partition. */
#include <stdio.h>

#include "storage.h"

#define SETTING "$22\r\nnotify-keyspace-events\r\n"
#define GET     "*3\r\n$6\r\nconfig\r\n$3\r\nget\r\n" SETTING
#define SET     "*4\r\n$6\r\nconfig\r\n$3\r\nset\r\n" SETTING

#define LETTERS_SIZE 32u

struct inheritance {
    struct call *heir; /* or NULL */
    uint32_t database;
    char letters[LETTERS_SIZE];
};

static void step_send(struct call *call, uint32_t database, uint32_t partition, int sets,
                      void (*done)(struct call *, struct kvs_slice, const char *))
{
    frame_begin(call, FRAME_PIPELINE, kvs_slice(NULL, 0));
    call_aim(call, database, partition);
    frame_add_names(call);
    kvs_buf_append_str(&call->frame, sets ? SET : GET);
    if (sets) {
        reply_text(&(struct out){.buf = &call->frame, .protocol = 2}, call->inheritance->letters);
    }
    call->may_write = (uint32_t)sets;
    call->may_create = 0;
    call->done = done;
    call_send(call);
}

/* A failure that may pass leaves the rest to a later sweep. */
static void inheritance_end(struct call *call, const char *error)
{
    struct inheritance *all = call->inheritance;
    struct hub *hub = call->hub;
    struct layout *l = layout_of(hub, all->database);

    l->is_looked_up = error == NULL || call->database == 0;
    l->must_inherit |= error != NULL && call->status >= 500;
    if (all->heir != NULL) {
        call_resume(all->heir);
    }
    call_abandon(call);
    kvs_free(hub->host, &resp_memory, all, sizeof *all);
    (void)atomic_fetch_sub_explicit(&hub->resp->listing_count, 1, memory_order_release);
}

/* The value in the reply to GET; empty if there is none. */
static struct kvs_slice letters_in(struct kvs_slice bytes)
{
    struct kvs_slice pair[2] = {{0}};
    struct scanner s = {0};
    struct output o;

    if (output_read(bytes, &o) && command_scan(&s, o.replies) == SCAN_DONE && s.count == 2) {
        command_split(o.replies.ptr, 2, pair);
    }
    return pair[1];
}

static void on_set(struct call *call, struct kvs_slice bytes, const char *error)
{
    uint32_t next = call->is_outdated ? 0 : call->place.partition + 1;

    (void)bytes;
    if (call->hub->is_stopped || (error != NULL && !call->is_outdated) ||
        next == layout_of(call->hub, call->database)->count) {
        inheritance_end(call, error);
    } else {
        step_send(call, call->database, next, 1, on_set);
    }
}

/* The last partition is asked, so that an unfinished copy does not count as a setting. */
static void on_got(struct call *call, struct kvs_slice bytes, const char *error)
{
    struct inheritance *all = call->inheritance;
    uint32_t next = call->is_outdated ? call->database : all->database;
    uint32_t last = layout_of(call->hub, next)->count - 1;
    struct kvs_slice letters = error == NULL ? letters_in(bytes) : kvs_slice(NULL, 0);

    if (call->hub->is_stopped || (error != NULL && !call->is_outdated)) {
        inheritance_end(call, error);
    } else if (call->is_outdated) {
        step_send(call, next, last, 0, on_got);
    } else if (call->database == 0 && letters.len > 0) {
        (void)snprintf(all->letters, sizeof all->letters, "%.*s", (int)letters.len, letters.ptr);
        step_send(call, next, last, 0, on_got);
    } else if (call->database != 0 && letters.len == 0) {
        step_send(call, next, 0, 1, on_set);
    } else {
        inheritance_end(call, NULL);
    }
}

static void inheritance_begin(struct hub *hub, uint32_t database, struct call *heir)
{
    struct call *call = call_for_line(hub, NULL, kvs_slice("", 0));

    call->inheritance = kvs_xcalloc(hub->host, &resp_memory, sizeof *call->inheritance);
    *call->inheritance = (struct inheritance){.heir = heir, .database = database};
    (void)atomic_fetch_add_explicit(&hub->resp->listing_count, 1, memory_order_relaxed);
    step_send(call, 0, 0, 0, on_got);
}

void inherit_begin(struct call *heir)
{
    heir->state = CALL_INHERITING;
    inheritance_begin(heir->hub, heir->database, heir);
}

void inherit_for_database(struct hub *hub, uint32_t database)
{
    inheritance_begin(hub, database, NULL);
}
