/* SPDX-License-Identifier: MIT
 *
 * Notices when a database gets a table, however that was created; see storage.h. Each loop looks at
 * the map of this server once in a sweep. */
#include <stdio.h>

#include "storage.h"

#define FIRST_LOOK_MS 20u

struct lookup {
    struct kvs_call call; /* must be first */
    struct hub *hub;
    struct kvs_call_arg args[2];
    char count[NUMBER_TEXT_SIZE];
};

static void namings_take(struct hub *hub, struct kvs_slice bytes)
{
    struct kvs_reader namings = kvs_read_begin(bytes);
    int is_first = hub->naming_count == 0, has_changed = is_first;

    for (uint32_t database = 0; database < hub->resp->conf->database_count; database++) {
        struct layout *l = layout_of(hub, database);
        uint64_t naming = kvs_read_u64(&namings);

        has_changed |= naming != l->naming;
        l->is_new = naming != l->naming && !is_first;
        l->must_inherit |= l->is_new && hub->loop == 0 && database != 0;
        /* One look is enough. Writes wait for it, and it waits for scripts in database 0. */
        l->is_new &= l->naming != 0 || !l->is_looked_up;
        l->naming = naming;
        l->is_looked_up = 0;
        if (l->must_inherit && naming != 0) {
            l->must_inherit = 0;
            inherit_for_database(hub, database);
        }
    }
    hub->naming_count += (uint64_t)has_changed;
}

static void on_looked_up(struct kvs_call *call, int rc)
{
    struct hub *hub = ((struct lookup *)call)->hub;

    if (rc == 0 && call->status == 200 && !hub->is_stopped) {
        namings_take(hub, call->reply);
    }
    if (hub->naming_count != 0 || rc == KVS_ENOTFOUND) {
        kvs_timer_end(hub->host, &hub->first_look);
    }
    kvs_free(hub->host, &resp_memory, call, sizeof(struct lookup));
    (void)atomic_fetch_sub_explicit(&hub->resp->listing_count, 1, memory_order_release);
}

void databases_sweep(struct hub *hub)
{
    const struct resp_conf *conf = hub->resp->conf;
    struct lookup *l = kvs_xcalloc(hub->host, &resp_memory, sizeof *l);

    (void)snprintf(l->count, sizeof l->count, "%u", (unsigned)conf->database_count);
    l->hub = hub;
    l->args[0] = (struct kvs_call_arg){"prefix", kvs_slice_str(conf->table_prefix)};
    l->args[1] = (struct kvs_call_arg){"count", kvs_slice_str(l->count)};
    l->call = (struct kvs_call){.method = "storage.databases",
                                .args = l->args,
                                .arg_count = KVS_ARRAY_COUNT(l->args),
                                .cb = on_looked_up};
    (void)atomic_fetch_add_explicit(&hub->resp->listing_count, 1, memory_order_relaxed);
    if (hub->host->call(hub->host->ctx, &l->call, NULL) != 0) {
        on_looked_up(&l->call, KVS_ENOTFOUND);
    }
}

static void on_first_look(void *hub)
{
    databases_sweep(hub);
}

/* The tables of the first map count as old, so that map must be seen soon. */
void databases_begin(struct hub *hub)
{
    hub->first_look =
        hub->host->timer_start(hub->host->ctx, FIRST_LOOK_MS, FIRST_LOOK_MS, on_first_look, hub);
}

int database_may_be_new(struct hub *hub, uint32_t database)
{
    const struct layout *l = layout_of(hub, database);

    if ((l->naming != 0 && !l->is_new) || l->is_looked_up || hub->naming_count == 0) {
        return 0;
    }
    return database != 0 && database != CHANNELS_DB;
}
