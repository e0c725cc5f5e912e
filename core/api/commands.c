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
        "kvs_table_errors_total shows the tables, and INFO errorstats the reasons.");

    for (struct kind *k = kinds; k < kinds + KVS_ARRAY_COUNT(kinds); k++) {
        k->seconds = kvs__metric(&SECONDS, k->labels);
        k->failures = kvs__metric(&FAILURES, k->labels);
    }
}

void kvs__commands_count(void *unused, const struct kvs_commands *all)
{
    struct kvs_usage *usage = all->req->usage;

    (void)unused;
    if ((all->req->flags & KVS__REQUEST_DISPATCHED) == 0) {
        return; /* its caller was not admitted */
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(kinds); i++) {
        if (all->counts[i] > all->failures[i]) {
            kvs__metric_observe_many(kinds[i].seconds, all->duration_ns,
                                     all->counts[i] - all->failures[i]);
        }
        if (all->failures[i] > 0) {
            kvs__metric_add(kinds[i].failures, all->failures[i]);
        }
        if (all->failures[i] > 0 && usage != NULL) {
            (void)__atomic_fetch_add(&usage->errors, all->failures[i], __ATOMIC_RELAXED);
        }
    }
    if (usage != NULL) {
        (void)__atomic_fetch_add(&usage->requests, all->counts[0] + all->counts[1],
                                 __ATOMIC_RELAXED);
    }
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
