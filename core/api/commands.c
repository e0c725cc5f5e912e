/* SPDX-License-Identifier: MIT
 *
 * Counts reads and writes: the requests of methods with KVS_METHOD_DATA, and the commands that
 * other requests carry; see host->count_commands. */
#include "api/requests.h"
#include "api/sample.h"
#include "obs/metrics.h"

#define KIND_COUNT 2u

/* Both lists have the reads first. */
static struct kind {
    const char *name; /* for host->method_stats */
    struct kvs_metric_ref *seconds, *failures;
} commands[KIND_COUNT] = {{.name = "commands.read"}, {.name = "commands.write"}},
  data[KIND_COUNT] = {{.name = "data.read"}, {.name = "data.write"}};

void kvs__commands_init(void)
{
    static const struct kvs_metric SECONDS = KVS_METRIC(
        "kvs_command_seconds", HISTOGRAM, "seconds",
        "How long clients have waited for Redis commands that were served, without blocking.",
        "Each command of a pipeline has the time of all that were sent with it.");
    static const struct kvs_metric FAILURES = KVS_METRIC(
        "kvs_commands_failed_total", COUNTER, "",
        "Redis commands that failed for lack of memory, disk space, a leader or replicas.",
        "kvs_table_operation_errors_total shows the tables, and INFO errorstats the reasons.");
    static const struct kvs_metric DATA_SECONDS = KVS_METRIC(
        "kvs_data_seconds", HISTOGRAM, "seconds",
        "Time from routing a request that reads or writes data to its response; without failures.",
        "kvs_request_seconds shows the methods.");
    static const struct kvs_metric DATA_FAILURES =
        KVS_METRIC("kvs_data_failed_total", COUNTER, "",
                   "Requests that were to read or write data, and failed with 429 or 5xx.",
                   "kvs_table_errors_total shows the tables, and kvs_requests_total the methods.");
    static const char *const LABELS[KIND_COUNT] = {"kind=\"read\"", "kind=\"write\""};

    for (size_t i = 0; i < KIND_COUNT; i++) {
        commands[i].seconds = kvs__metric(&SECONDS, LABELS[i]);
        commands[i].failures = kvs__metric(&FAILURES, LABELS[i]);
        data[i].seconds = kvs__metric(&DATA_SECONDS, LABELS[i]);
        data[i].failures = kvs__metric(&DATA_FAILURES, LABELS[i]);
    }
}

/* ---- the counters of tables ------------------------------------------------------------------ */

struct kvs_further_usage kvs__usages_of(const struct kvs_request *req)
{
    return (struct kvs_further_usage){req->usage,
                                      KVS_HAS(req, further_usage) ? req->further_usage : NULL};
}

void kvs__operations_count(const struct kvs_request *req, uint32_t count, uint32_t errors)
{
    const struct kvs_further_usage first = kvs__usages_of(req);

    if (req->usage == NULL || (req->flags & KVS_REQUEST_OPERATIONS) == 0) {
        return;
    }
    for (const struct kvs_further_usage *u = &first; u != NULL; u = u->next) {
        struct kvs_operations *sums = (struct kvs_operations *)u->usage;

        (void)__atomic_fetch_add(&sums->count, count, __ATOMIC_RELAXED);
        if (errors > 0) {
            (void)__atomic_fetch_add(&sums->errors, errors, __ATOMIC_RELAXED);
        }
    }
}

static void operations_time(const struct kvs_request *req, size_t kind, uint64_t duration_ns,
                            uint32_t count)
{
    const struct kvs_further_usage first = kvs__usages_of(req);

    if (req->usage == NULL || (req->flags & KVS_REQUEST_TIMED) == 0) {
        return;
    }
    for (const struct kvs_further_usage *u = &first; u != NULL; u = u->next) {
        struct kvs_timed_operations *timed = (struct kvs_timed_operations *)u->usage;

        /* Pairs with the service's store, which follows the creation of the series. */
        kvs__metric_observe_many(__atomic_load_n(&timed->seconds[kind], __ATOMIC_ACQUIRE),
                                 duration_ns, count);
    }
}

/* ---- requests and commands ------------------------------------------------------------------- */

static size_t kind_of(const struct kvs_request *req)
{
    return (req->method->flags & KVS_METHOD_WRITE) != 0;
}

/* What a transport does for its own purposes is no traffic of clients. */
static int is_for_data(const struct kvs_request *req)
{
    return (req->method->flags & KVS_METHOD_DATA) != 0 &&
           ((req->flags & KVS_REQUEST_OWN) == 0 || strcmp(req->transport, "local") == 0);
}

void kvs__operation_served(const struct kvs_request *req, uint64_t duration_ns)
{
    operations_time(req, kind_of(req), duration_ns, 1);
    if (is_for_data(req)) {
        kvs__metric_observe(data[kind_of(req)].seconds, duration_ns);
    }
}

void kvs__operation_failed(const struct kvs_request *req)
{
    if (is_for_data(req)) {
        kvs__metric_add(data[kind_of(req)].failures, 1);
    }
}

void kvs__commands_count(void *unused, const struct kvs_commands *all)
{
    struct kvs_usage *usage = all->req->usage;
    uint32_t failures = all->failures[0] + all->failures[1];

    (void)unused;
    if ((all->req->flags & KVS__REQUEST_DISPATCHED) == 0) {
        return; /* its caller was not admitted */
    }
    for (size_t i = 0; i < KIND_COUNT; i++) {
        if (all->counts[i] > all->failures[i]) {
            kvs__metric_observe_many(commands[i].seconds, all->duration_ns,
                                     all->counts[i] - all->failures[i]);
            operations_time(all->req, i, all->duration_ns, all->counts[i] - all->failures[i]);
        }
        if (all->failures[i] > 0) {
            kvs__metric_add(commands[i].failures, all->failures[i]);
        }
    }
    /* With another status, the request was judged when it completed. */
    if (failures > 0 && usage != NULL && all->req->response.status == 200) {
        (void)__atomic_fetch_add(&usage->errors, 1, __ATOMIC_RELAXED);
    }
    kvs__operations_count(all->req, all->counts[0] + all->counts[1], failures);
    kvs__sample_commands(all);
}

int kvs__commands_stats(const char *name, struct kvs_method_stats *ret)
{
    for (size_t i = 0; i < (size_t)2 * KIND_COUNT; i++) {
        const struct kind *k = i < KIND_COUNT ? &commands[i] : &data[i - KIND_COUNT];

        if (k->seconds != NULL && strcmp(k->name, name) == 0) {
            kvs__metric_read(k->seconds, ret);
            return 0;
        }
    }
    return KVS_ENOTFOUND;
}
