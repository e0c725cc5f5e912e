/* SPDX-License-Identifier: MIT
 *
 * Lives of a node; see cluster.h. */
#include "cluster.h"

#define START_NS     (1000 * MS)
#define WALL_MS      UINT64_C(1800000000000) /* time of day at the start; epochs follow it (R17) */
#define MILLION      UINT64_C(1000000)
#define DRIFT_PPM    UINT64_C(5000) /* maximum drift of clocks: worse than any real one */
#define ANSWERING_MS 2000u          /* time for answering earlier requests during a stop */

/* ---- clocks ---------------------------------------------------------------------------------- */

uint64_t node_clock(const struct node *n, uint64_t now)
{
    return START_NS + (now - START_NS) * n->clock_rate / MILLION;
}

uint64_t node_clock_when(const struct node *n, uint64_t local)
{
    return local == UINT64_MAX
               ? UINT64_MAX
               : START_NS + ((local - START_NS) * MILLION + n->clock_rate - 1) / n->clock_rate;
}

void node_set_clock(struct node *n)
{
    uint64_t true_ms = WALL_MS + (n->world->now - START_NS) / MS;

    kvs_mock_wall_jump(n->mock,
                       (int64_t)true_ms + n->clock_off_ms - (int64_t)n->host->now_ms(n->host->ctx));
}

/* ---- start and power failure ----------------------------------------------------------------- */

static void host_make(struct node *n)
{
    n->mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = world_random(n->world, UINT64_MAX),
                                                   .loop_count = 1 + n->index % 2,
                                                   .log_level = KVS_LOG_INFO,
                                                   .node_id = n->id});
    n->host = kvs_mock_host(n->mock);
    if (n->world->conf->zones) {
        ((struct kvs_host *)(uintptr_t)n->host)->rack = ZONES[zone_of(n->index)];
    }
    kvs_mock_advance(n->mock, node_clock(n, n->world->now));
    node_set_clock(n);
}

void node_init(struct node *n, struct world *w, uint32_t index)
{
    uint32_t metadata = w->conf->metadata_count;

    *n = (struct node){.world = w,
                       .index = index,
                       .is_metadata = index < metadata,
                       .disk_ms = DISK_MS,
                       .clock_rate = MILLION - DRIFT_PPM + world_random(w, 2 * DRIFT_PPM)};
    (void)snprintf(n->id, sizeof n->id, "%s-%u", n->is_metadata ? "metadata" : "storage",
                   n->is_metadata ? index + 1 : index + 1 - metadata);
    (void)snprintf(n->address, sizeof n->address, "http://node:%u", index);
    host_make(n);
}

static void add_storage(struct node *n)
{
    static const char *const NONE[] = {NULL};
    /* Small, so that files are rolled, recycled and deleted within seconds. */
    static const char *const WAL[] = {"segment_size", "64KiB",         "snapshot_interval",
                                      "5s",           "sync_interval", "2s",
                                      "scrub_pause",  "10s",           NULL};
    char quorum[NODE_MAX * sizeof n->address] = "";
    /* In every second seed, each transfer is a long call with a batch for each record. */
    const char *const turn =
        n->world->conf->procedures && n->world->seed % 2 == 0 ? "procedures.turn" : NULL;
    /* In every third, each idle partition changes to a fetcher of its own. */
    const char *const idle_min = n->world->seed % 3 == 0 ? "1" : "16";
    const char *const storage[] = {"replication.idle_min",
                                   idle_min,
                                   "memory_limit",
                                   memory_limit_of(n),
                                   "metadata",
                                   quorum,
                                   "rejoin",
                                   "true",
                                   turn,
                                   "0ms",
                                   "procedures.writes_max",
                                   "100",
                                   NULL};
    size_t len = 0;

    for (uint32_t i = 0; i < n->world->conf->metadata_count; i++) {
        len +=
            (size_t)snprintf(quorum + len, sizeof quorum - len, " %s", n->world->nodes[i].address);
    }
    plugin_add(n, KVS_LZ4_SO, NONE);
    plugin_add(n, KVS_BTREE_SO, NONE);
    plugin_add(n, KVS_HASH_SO, NONE);
    plugin_add(n, KVS_WAL_SO, WAL);
    plugin_add(n, KVS_TRANSFER_SO, NONE);
    plugin_add(n, n->world->conf->storage_plugin, storage);
}

static void gone(struct node *n)
{
    n->up = n->stopping = n->paused = n->fuse = 0;
    n->member = NULL;
    watch_forget(n);
    kvs_mock_crash(n->mock, world_random(n->world, UINT64_MAX));
}

static void plugins_load(struct node *n)
{
    static const char *const NONE[] = {NULL};

    disks_boot(n);
    keys_boot(n);
    n->up = 1;
    n->life++;
    n->fuse = n->instance_count = 0;
    kvs_mock_work_time(n->mock, n->disk_ms * MS);
    wire_attach(n);
    if (n->is_metadata) {
        agreed_attach(n);
        plugin_add(n, n->world->conf->metadata_plugin, NONE);
    } else {
        add_storage(n);
    }
}

void node_boot(struct node *n)
{
    struct kvs_error err = {0};

    for (plugins_load(n); !keys_allow_start(n); plugins_load(n)) {
        gone(n);
    }
    for (uint32_t i = 0; i < n->instance_count; i++) {
        const struct instance *in = &n->instances[i];

        if (in->plugin->start != NULL && in->plugin->start(in->self, &err) != 0) {
            world_fail(n->world, "%s: plugin %s does not start: %s", n->id, in->plugin->name,
                       err.msg);
        }
    }
    if (n->is_metadata) {
        agreed_start(n);
    }
    world_tell(n->world, "%s is up, life %u", n->id, n->life);
}

void node_cut(struct node *n)
{
    if (!n->up) {
        return;
    }
    gone(n);
    world_tell(n->world, "%s: power failure", n->id);
}

void node_wipe(struct node *n)
{
    node_cut(n);
    kvs_mock_free(n->mock);
    host_make(n);
    world_tell(n->world, "%s: its disk is lost", n->id);
    n->was_wiped = 1;
}

int node_ready(const struct node *n)
{
    return n->up && !n->stopping && !n->paused && kvs_mock_not_ready(n->mock, "metadata") == NULL &&
           (n->is_metadata || (kvs_mock_not_ready(n->mock, "data") == NULL &&
                               kvs_mock_not_ready(n->mock, "contact") == NULL));
}

void node_disk_speed(struct node *n, uint32_t ms)
{
    n->disk_ms = ms;
    kvs_mock_work_time(n->mock, ms * MS);
}

/* ---- orderly stop ---------------------------------------------------------------------------- */

static void turn_all(struct node *n)
{
    while (kvs_mock_step(n->mock)) {
    }
}

/* Services have drained and requests are answered: stops the rest in the order of kvsd. */
static void stop_now(struct node *n)
{
    kvs_mock_cut_io(n->mock, 0);
    kvs_mock_work_time(n->mock, 0);
    keys_stop(n);
    wire_cancel(n);
    turn_all(n);
    for (uint32_t i = n->instance_count; i-- > 0;) {
        if (n->instances[i].plugin->stop != NULL) {
            n->instances[i].plugin->stop(n->instances[i].self);
        }
    }
    turn_all(n);
    watch_forget(n);
    for (uint32_t i = n->instance_count; i-- > 0;) {
        n->instances[i].plugin->fini(n->instances[i].self);
    }
    if (kvs_mock_leaks(n->mock) > 0) {
        world_fail(n->world, "%s: a clean stop leaks memory, files or tasks", n->id);
    }
    gone(n); /* this must not lose anything */
    world_tell(n->world, "%s has stopped", n->id);
}

static void stop_look(void *arg)
{
    struct node *n = arg;

    if (!n->up || !n->stopping) {
        return; /* the power failed first */
    }
    if (kvs_mock_asked(n->mock) > 0 && n->world->now < n->answer_until) {
        world_after(n->world, MS, stop_look, n);
        return;
    }
    stop_now(n);
}

static void on_drained(void *arg)
{
    struct node *n = arg;

    n->answer_until = n->world->now + ANSWERING_MS * MS;
    world_after(n->world, 0, stop_look, n); /* not inside an event of the node */
}

void node_stop(struct node *n)
{
    const struct instance *service = &n->instances[n->instance_count - 1];

    n->stopping = 1;
    kvs_mock_drain(n->mock, service->self,
                   ((const struct kvs_service_ops *)service->plugin->ops)->drain, on_drained, n);
}
