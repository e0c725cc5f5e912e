/* SPDX-License-Identifier: MIT
 *
 * Counts the commands that requests carry; see host->count_commands. */
#include "api/requests.h"
#include "api/sample.h"
#include "obs/metrics.h"

static struct kind {
    const char *name, *labels;
    struct kvs_metric_ref *seconds, *failures;
} kinds[] = {{"commands.read", "kind=\"read\"", NULL, NULL},
             {"commands.write", "kind=\"write\"", NULL, NULL}};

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

    for (struct kind *k = kinds; k < kinds + KVS_ARRAY_COUNT(kinds); k++) {
        k->seconds = kvs__metric(&SECONDS, k->labels);
        k->failures = kvs__metric(&FAILURES, k->labels);
    }
}

void kvs__operations_count(const struct kvs_request *req, uint32_t count, uint32_t errors)
{
    struct kvs_operations *sums = (struct kvs_operations *)req->usage;

    if (sums == NULL || (req->flags & KVS_REQUEST_OPERATIONS) == 0) {
        return;
    }
    (void)__atomic_fetch_add(&sums->count, count, __ATOMIC_RELAXED);
    if (errors > 0) {
        (void)__atomic_fetch_add(&sums->errors, errors, __ATOMIC_RELAXED);
    }
}

void kvs__operations_time(const struct kvs_request *req, size_t kind, uint64_t duration_ns,
                          uint32_t count)
{
    struct kvs_timed_operations *timed = (struct kvs_timed_operations *)req->usage;

    if (timed != NULL && (req->flags & KVS_REQUEST_TIMED) != 0) {
        /* Pairs with the service's store, which follows the creation of the series. */
        kvs__metric_observe_many(__atomic_load_n(&timed->seconds[kind], __ATOMIC_ACQUIRE),
                                 duration_ns, count);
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
    for (size_t i = 0; i < KVS_ARRAY_COUNT(kinds); i++) {
        if (all->counts[i] > all->failures[i]) {
            kvs__metric_observe_many(kinds[i].seconds, all->duration_ns,
                                     all->counts[i] - all->failures[i]);
            kvs__operations_time(all->req, i, all->duration_ns, all->counts[i] - all->failures[i]);
        }
        if (all->failures[i] > 0) {
            kvs__metric_add(kinds[i].failures, all->failures[i]);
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
    for (const struct kind *k = kinds; k < kinds + KVS_ARRAY_COUNT(kinds); k++) {
        if (k->seconds != NULL && strcmp(k->name, name) == 0) {
            kvs__metric_read(k->seconds, ret);
            return 0;
        }
    }
    return KVS_ENOTFOUND;
}
