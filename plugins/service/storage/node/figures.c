/* SPDX-License-Identifier: MIT
 *
 * Statistics of this server, such as its size and latency: sent with heartbeats, shown in the
 * dashboard and kvsctl, and exported in /metrics. */
#include <stdio.h>

#include "node/held.h"
#include "node/node.h"

#define FLOW_NS UINT64_C(1000000000) /* rates are averages over at least this time */

static const char *const READS[] = {"data.read", "commands.read", NULL};
static const char *const WRITES[] = {"data.write", "commands.write", NULL};

static const struct kvs_metric METRICS[STORAGE_METRIC_COUNT] = {
    [METRIC_ITEMS] = KVS_METRIC("kvs_storage_items", GAUGE, "",
                                "Items on this server, including replicas.", NULL),
    [METRIC_MEMORY] = KVS_METRIC(
        "kvs_storage_memory_bytes", GAUGE, "bytes",
        "Memory used by items, indexes, remembered responses and procedures.",
        "Above kvs_storage_memory_limit_bytes, writes are refused: delete items or add a server."),
    [METRIC_MEMORY_LIMIT] = KVS_METRIC("kvs_storage_memory_limit_bytes", GAUGE, "bytes",
                                       "The memory_limit in effect; 0: no limit.", NULL),
    [METRIC_REMEMBERED] = KVS_METRIC(
        "kvs_storage_idempotency_bytes", GAUGE, "bytes",
        "Memory used by responses that are remembered under an Idempotency-Key.",
        "At a quarter of memory_limit, the oldest are dropped early, and their retries get 410."),
    [METRIC_REQUEST_MEMORY] =
        KVS_METRIC("kvs_storage_request_bytes", GAUGE, "bytes",
                   "Memory that requests in progress and unread responses have reserved.",
                   "If large requests get 503 busy, send fewer at a time, or raise memory_limit."),
    [METRIC_EVICTABLE] = KVS_METRIC(
        "kvs_storage_evictable_bytes", GAUGE, "bytes",
        "Memory that tables with when_full=evict give up before writes are refused.", NULL),
    [METRIC_EVICTIONS] = KVS_METRIC(
        "kvs_storage_evictions_total", COUNTER, "",
        "Items that this server has evicted to make room.",
        "If too few reads find their item, raise max_bytes of the table or memory_limit."),
    [METRIC_EVICTION_WAITS] =
        KVS_METRIC("kvs_storage_eviction_waits_total", COUNTER, "",
                   "Times that a write has waited for evictions or expiry to free memory.",
                   "If writes are too slow, raise memory_limit, or set max_bytes of the caches."),
    [METRIC_NOT_INDEXED] =
        KVS_METRIC("kvs_storage_not_indexed_total", COUNTER, "",
                   "Writes that were refused because an index could not hold a value.",
                   "The response to each write names the index."),
    [METRIC_COMMITS] =
        KVS_METRIC("kvs_transactions_committed_total", COUNTER, "",
                   "Transactions and atomic batches that this server has committed.", NULL),
    [METRIC_COLLISIONS] = KVS_METRIC(
        "kvs_transactions_collisions_total", COUNTER, "",
        "Attempts of transactions that were repeated because another one used an item.",
        "If this is close to the commits, transactions queue for a few items: spread them."),
    [METRIC_MEMORY_TURNS] =
        KVS_METRIC("kvs_transactions_memory_waits_total", COUNTER, "",
                   "Transactions that have waited for their turn, because others used the memory.",
                   "These run one at a time: make them smaller, or raise memory_limit."),
    [METRIC_INTENTS] = KVS_METRIC(
        "kvs_transactions_intents", GAUGE, "",
        "Parts of unfinished transactions that hold items in the partitions that this server "
        "leads.",
        "If it stays above 0 without traffic, a partition that decides them has no leader."),
    [METRIC_LAG] =
        KVS_METRIC("kvs_storage_lag_records", GAUGE, "",
                   "Records that leaders on other servers have and this server does not have yet.",
                   "The server is catching up, or is too slow: GET /v1/tables/{table}/partitions "
                   "shows the lag."),
    [METRIC_FULL] = KVS_METRIC("kvs_storage_full_partitions", GAUGE, "",
                               "Partitions whose last writes failed because the disk was full.",
                               "Free up disk space, or delete items."),
    [METRIC_SYNC] = KVS_METRIC(
        "kvs_storage_sync_microseconds", GAUGE, "",
        "How long the disk takes to make writes durable: the median of the last ones.",
        "Every write waits for this. A server that is much slower than the others is sidelined."),
    [METRIC_CHANGES_WAITING] = KVS_METRIC(
        "kvs_changes_waiting", GAUGE, "", "Requests that are waiting for a change.",
        "If there are changes.waiting_max of them, further ones are refused with status 429."),
    [METRIC_CHANGES_SENT] = KVS_METRIC(
        "kvs_changes_sent_total", COUNTER, "",
        "Changes read from replicas on this server for clients that follow a table.", NULL),
    [METRIC_CHANGES_GONE] = KVS_METRIC(
        "kvs_changes_gone_total", COUNTER, "",
        "Clients that had to start again because the changes they needed had been deleted (410).",
        "If clients fall too far behind, raise keep_size of persistence.wal."),
    [METRIC_CHANGES_DELAY] =
        KVS_METRIC("kvs_changes_delay_seconds", HISTOGRAM, "seconds",
                   "Age of changes when they are read for clients that follow a table.",
                   "This is high for clients that were disconnected. For others, it should be "
                   "close to the duration of a write."),
};

/* Rate and latency of reads or writes, and the counters from which they were computed. */
struct flow {
    uint64_t count, within[KVS_BUCKET_MAX];
    uint64_t per_second, p50_us, p99_us;
};

/* Used only on loop 0. */
struct figures {
    struct flow reads, writes;
    uint64_t flows_ns;      /* when their counters were last read */
    struct kvs_call about;  /* the current call to the host; cb is NULL if there is none */
    char configuration[64]; /* version of the settings from the config server, or "" */
    uint32_t knows_plugins;
    uint64_t checkup_ns; /* when the next checkup is due; 0: when redis_prefix is known */
    char redis_prefix[KVS_TABLE_NAME_SIZE_MAX + 1]; /* of the Redis transport here, or "" */
};

void figures_begin(struct storage *s)
{
    s->figures = kvs_arena_xcalloc(&s->states, sizeof *s->figures);
    for (uint32_t i = 0; i < STORAGE_METRIC_COUNT; i++) {
        s->metrics[i] = s->host->metric(s->host->ctx, &METRICS[i], "");
    }
}

void figures_show(struct storage *s, const struct balance *memory)
{
    const struct kvs_host *host = s->host;
    uint64_t items = 0, behind = 0, full = 0, intents = 0;

    for (uint32_t i = 0; i < host->loop_count; i++) {
        items += atomic_load_explicit(&s->sums[i].items, memory_order_relaxed);
        intents += atomic_load_explicit(&s->sums[i].intents, memory_order_relaxed);
        behind += atomic_load_explicit(&s->sums[i].behind, memory_order_relaxed);
        full += atomic_load_explicit(&s->sums[i].full, memory_order_relaxed);
    }
    host->metric_set(host->ctx, s->metrics[METRIC_ITEMS], (int64_t)items);
    host->metric_set(host->ctx, s->metrics[METRIC_MEMORY], (int64_t)memory->used);
    host->metric_set(host->ctx, s->metrics[METRIC_MEMORY_LIMIT],
                     (int64_t)account_limit(&s->account));
    host->metric_set(host->ctx, s->metrics[METRIC_REMEMBERED], (int64_t)s->account.remembered);
    host->metric_set(host->ctx, s->metrics[METRIC_REQUEST_MEMORY], (int64_t)s->account.requests);
    host->metric_set(host->ctx, s->metrics[METRIC_EVICTABLE], (int64_t)memory->evictable);
    host->metric_set(host->ctx, s->metrics[METRIC_LAG], (int64_t)behind);
    host->metric_set(host->ctx, s->metrics[METRIC_INTENTS], (int64_t)intents);
    host->metric_set(host->ctx, s->metrics[METRIC_FULL], (int64_t)full);
    host->metric_set(host->ctx, s->metrics[METRIC_SYNC], (int64_t)s->disk_time.sync_us);
    host->metric_set(host->ctx, s->metrics[METRIC_CHANGES_WAITING],
                     atomic_load_explicit(&s->waiting[0], memory_order_relaxed) +
                         atomic_load_explicit(&s->waiting[2], memory_order_relaxed) +
                         (int64_t)atomic_load_explicit(&s->waiting[1], memory_order_relaxed));
    usage_show(s);
}

void figures_evicted(struct storage *s, uint64_t count)
{
    if (count > 0) {
        s->host->metric_add(s->host->ctx, s->metrics[METRIC_EVICTIONS], (int64_t)count);
    }
}

void figures_not_indexed(struct storage *s)
{
    s->host->metric_add(s->host->ctx, s->metrics[METRIC_NOT_INDEXED], 1);
}

void figures_changes_sent(struct storage *s, uint32_t count, uint64_t oldest_ms)
{
    const struct kvs_host *host = s->host;
    uint64_t now_ms = kvs_now_ms(host);

    host->metric_add(host->ctx, s->metrics[METRIC_CHANGES_SENT], count);
    if (oldest_ms != 0) { /* 0: unknown */
        host->metric_observe(host->ctx, s->metrics[METRIC_CHANGES_DELAY],
                             now_ms > oldest_ms ? (now_ms - oldest_ms) * 1000000u : 0);
    }
}

void figures_changes_gone(struct storage *s)
{
    s->host->metric_add(s->host->ctx, s->metrics[METRIC_CHANGES_GONE], 1);
}

/* The latency in microseconds within which `percent` of the requests completed, interpolated
 * linearly within a bucket. */
static uint64_t percentile(const struct kvs_method_stats *st, const uint64_t *within,
                           uint64_t count, uint32_t percent)
{
    uint64_t wanted = (count * percent + 99) / 100, seen = 0, low = 0;

    for (uint32_t i = 0; i < st->bucket_count && wanted > 0; i++) {
        if (seen + within[i] >= wanted) {
            return (low + (st->limit_ns[i] - low) * (wanted - seen) / within[i]) / 1000;
        }
        seen += within[i];
        low = st->limit_ns[i];
    }
    return low / 1000;
}

static void look(const struct kvs_host *host, const char *const *methods, struct flow *f,
                 uint64_t elapsed_ns)
{
    struct kvs_method_stats st = {0}, one;
    uint64_t now[KVS_BUCKET_MAX] = {0}, fresh[KVS_BUCKET_MAX] = {0}, count = 0, news;

    for (; *methods != NULL; methods++) {
        if (host->method_stats(host->ctx, *methods, &one) != 0) {
            continue;
        }
        st = one;
        count += one.count;
        for (uint32_t i = 0; i < one.bucket_count; i++) {
            now[i] += one.within[i];
        }
    }
    news = count - f->count;
    for (uint32_t i = 0; i < st.bucket_count; i++) {
        fresh[i] = now[i] - f->within[i];
    }
    f->per_second = (news * UINT64_C(1000000000) + elapsed_ns / 2) / elapsed_ns;
    f->p50_us = percentile(&st, fresh, news, 50);
    f->p99_us = percentile(&st, fresh, news, 99);
    f->count = count;
    memcpy(f->within, now, sizeof now);
}

/* ---- the configuration ----------------------------------------------------------------------- */

static void on_version(struct kvs_call *call, int rc)
{
    struct figures *f = KVS_CONTAINER_OF(call, struct figures, about);

    kvs_configuration_of(rc != 0 ? kvs_slice(NULL, 0) : call->reply, f->configuration,
                         sizeof f->configuration);
    f->about.cb = NULL;
}

static const json_t *find_named(const json_t *list, const char *name)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *found = json_string_value(json_object_get(json_array_get(list, i), "name"));

        if (found != NULL && strcmp(found, name) == 0) {
            return json_array_get(list, i);
        }
    }
    return NULL;
}

static void on_plugins(struct kvs_call *call, int rc)
{
    struct figures *f = KVS_CONTAINER_OF(call, struct figures, about);
    json_t *reply = rc != 0 ? NULL : json_loadb(call->reply.ptr, call->reply.len, 0, NULL);
    const json_t *resp = find_named(json_object_get(reply, "plugins"), "resp");
    const char *prefix = json_string_value(
        json_object_get(find_named(json_object_get(resp, "options"), "table_prefix"), "value"));

    (void)snprintf(f->redis_prefix, sizeof f->redis_prefix, "%s", prefix == NULL ? "" : prefix);
    f->checkup_ns = 1;
    json_decref(reply);
    f->about.cb = NULL;
}

static void host_ask(struct storage *s, const char *method, void (*cb)(struct kvs_call *, int))
{
    struct kvs_error err;

    s->figures->about = (struct kvs_call){.method = method, .timeout_ms = 1000, .cb = cb};
    if (s->host->call(s->host->ctx, &s->figures->about, &err) != 0) {
        s->figures->about.cb = NULL;
    }
}

/* Asks the host, for the next heartbeats: once which tables are for Redis, and then always which
 * version of the settings from a config server is active. */
static void settings_ask(struct storage *s)
{
    if (s->figures->about.cb == NULL && !s->figures->knows_plugins) {
        s->figures->knows_plugins = 1;
        host_ask(s, "host.plugins", on_plugins);
    } else if (s->figures->about.cb == NULL) {
        host_ask(s, "host.version", on_version);
    }
}

/* ---- the heartbeat --------------------------------------------------------------------------- */

/* Adds the ids that the list lacks, except zeros. The list stays NULL while there are none. */
static void ids_gather(json_t **list, const _Atomic uint64_t *ids, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        json_int_t id = (json_int_t)atomic_load_explicit(&ids[i], memory_order_relaxed);
        int is_new = id != 0;

        for (size_t k = 0; is_new && k < json_array_size(*list); k++) {
            is_new = json_integer_value(json_array_get(*list, k)) != id;
        }
        if (is_new) {
            *list = *list == NULL ? json_array() : *list;
            (void)json_array_append_new(*list, json_integer(id));
        }
    }
}

static uint64_t wait_us(const struct storage *s)
{
    uint64_t us = 0;

    for (uint32_t i = 0; i < s->host->loop_count; i++) {
        us = timing_at_least(us, atomic_load_explicit(&s->sums[i].wait_us, memory_order_relaxed));
    }
    return us;
}

/* Adds the table id and the label if no split would divide the partition. */
static void undividable_gather(json_t **list, const struct outgrown *o)
{
    uint64_t id = atomic_load_explicit(&o->id, memory_order_acquire);
    char label[SKEW_LABEL_SIZE] = "";

    for (size_t k = 0; id != 0 && k + 1 < sizeof label; k++) {
        label[k] = atomic_load_explicit(&o->label[k], memory_order_relaxed);
    }
    if (label[0] != '\0') {
        *list = *list == NULL ? json_array() : *list;
        (void)json_array_append_new(*list, json_pack("[I, s]", (json_int_t)id, label));
    }
}

static json_t *figures_now(struct storage *s)
{
    const struct kvs_host *host = s->host;
    uint64_t now = kvs_mono_ns(host), items = 0, bytes = 0, behind = 0, full = 0;
    struct balance memory = account_balance(&s->account);
    json_t *diverged = NULL, *crowded = NULL, *large = NULL, *busy = NULL, *rewritten = NULL;
    json_t *large_groups = NULL, *busy_groups = NULL, *loose = NULL;

    for (uint32_t i = 0; i < host->loop_count; i++) {
        items += atomic_load_explicit(&s->sums[i].items, memory_order_relaxed);
        bytes += atomic_load_explicit(&s->sums[i].bytes, memory_order_relaxed);
        behind += atomic_load_explicit(&s->sums[i].behind, memory_order_relaxed);
        full += atomic_load_explicit(&s->sums[i].full, memory_order_relaxed);
        ids_gather(&diverged, s->sums[i].diverged, DIVERGED_MAX);
        ids_gather(&crowded, s->sums[i].crowded, CROWDED_MAX);
        ids_gather(&large, &s->sums[i].large.id, 1);
        ids_gather(&busy, &s->sums[i].busy.id, 1);
        undividable_gather(&large_groups, &s->sums[i].large);
        undividable_gather(&busy_groups, &s->sums[i].busy);
        ids_gather(&rewritten, &s->sums[i].rewritten, 1);
        ids_gather(&loose, &s->sums[i].loose, 1);
    }
    if (now - s->figures->flows_ns >= FLOW_NS) {
        look(host, READS, &s->figures->reads, now - s->figures->flows_ns);
        look(host, WRITES, &s->figures->writes, now - s->figures->flows_ns);
        s->figures->flows_ns = now;
        settings_ask(s);
    }
    return json_pack(
        "{s:s, s:s, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, "
        "s:I, s:o*, s:o*, s:I, s:I, s:o*, s:o*, s:o*, s:o*, s:o*, s:o*, s:o*, s:o*, s:o*, s:s*, "
        "s:I}",
        "version", host->version, "configuration", s->figures->configuration, "items",
        (json_int_t)items, "bytes", (json_int_t)bytes, "memory_bytes", (json_int_t)memory.used,
        "memory_limit_bytes", (json_int_t)account_limit(&s->account), "evictable_bytes",
        (json_int_t)(memory.is_full ? 0 : memory.evictable), "full_partitions", (json_int_t)full,
        "behind", (json_int_t)behind, "reads_per_second", (json_int_t)s->figures->reads.per_second,
        "writes_per_second", (json_int_t)s->figures->writes.per_second, "read_p50_us",
        (json_int_t)s->figures->reads.p50_us, "read_p99_us", (json_int_t)s->figures->reads.p99_us,
        "write_p50_us", (json_int_t)s->figures->writes.p50_us, "write_p99_us",
        (json_int_t)s->figures->writes.p99_us, "sync_us", (json_int_t)s->disk_time.sync_us,
        "cut_from", contact_marked(s, MARK_CUT), "slow", contact_marked(s, MARK_SLOW), "wait_us",
        (json_int_t)wait_us(s), "ping_us", (json_int_t)ping_us(s), "diverged", diverged, "crowded",
        crowded, "large", large, "busy", busy, "rewritten", rewritten, "large_groups", large_groups,
        "busy_groups", busy_groups, "loose", loose, "split", split_report(s), "redis_prefix",
        s->figures->redis_prefix[0] == '\0' ? NULL : s->figures->redis_prefix, "derived_bytes",
        (json_int_t)atomic_load_explicit(&s->account.derived, memory_order_relaxed));
}

/* A checkup with findings is in every heartbeat, so that a new metadata leader has it at once. */
json_t *figures(struct storage *s)
{
    json_t *stats = figures_now(s), *checkup;
    uint64_t now = kvs_mono_ns(s->host);

    if (s->figures->checkup_ns != 0 && now >= s->figures->checkup_ns) {
        checkup = checkup_own(s->host, &storage_service);
        if (json_array_size(json_object_get(checkup, "findings")) == 0) {
            s->figures->checkup_ns = now + FLOW_NS;
        }
        (void)json_object_set_new(stats, "checkup", checkup);
        (void)json_object_set_new(stats, "calls", usage_calls(s));
    }
    (void)json_object_set_new(stats, "index_checks", index_checks_report(s));
    (void)json_object_set_new(stats, "held", held_report(s));
    (void)json_object_set_new(stats, "trips", ping_trips(s));
    return stats;
}
