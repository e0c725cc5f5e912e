/* SPDX-License-Identifier: MIT
 *
 * Series and their text format; see metrics.h. */
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <time.h>

#include "base/mem.h"
#include "base/pages.h"
#include "obs/log.h"
#include "obs/metrics.h"

#define BUCKETS      20u
#define CELL_WORDS   24u /* count, sum, BUCKETS: rounded up to whole cache lines */
#define SHARED_CELLS 4u  /* for threads that are no loops; they come first */

KVS_STATIC_ASSERT(BUCKETS <= KVS_BUCKET_MAX, "method_stats returns all buckets");

/* clang-format off */
static const uint64_t LIMITS_NS[BUCKETS] = {
    1000, 2500, 5000, 10000, 25000, 50000, 100000, 250000, 500000, 1000000, 2500000, 5000000,
    10000000, 25000000, 50000000, 100000000, 500000000, 1000000000, 10000000000, 60000000000};
/* clang-format on */

struct cell {
    _Alignas(64) _Atomic int64_t word[CELL_WORDS]; /* [0] value or count, [1] sum, then buckets */
};

struct kvs_metric_ref {
    struct kvs_metric_ref *next;
    const struct kvs_metric *def;
    char *labels; /* after the cells */
    uint32_t cell_count;
    struct cell cells[];
};

/* Series with the same name are neighbours. */
static struct kvs_metric_ref *series; /* guarded by: series_lock */
static pthread_mutex_t series_lock = PTHREAD_MUTEX_INITIALIZER;
static uint32_t loop_count; /* guarded by: series_lock */
static atomic_uint next_slot;
static _Thread_local uint32_t slot_plus_one;

void kvs__metrics_loops_set(uint32_t count)
{
    (void)pthread_mutex_lock(&series_lock);
    loop_count = count;
    (void)pthread_mutex_unlock(&series_lock);
}

void kvs__metrics_loop_enter(uint32_t loop)
{
    slot_plus_one = SHARED_CELLS + loop + 1;
}

static struct cell *cell_of(struct kvs_metric_ref *ref)
{
    if (KVS_UNLIKELY(slot_plus_one == 0)) {
        slot_plus_one =
            atomic_fetch_add_explicit(&next_slot, 1, memory_order_relaxed) % SHARED_CELLS + 1;
    }
    return &ref->cells[slot_plus_one <= ref->cell_count ? slot_plus_one - 1 : 0];
}

static inline uint64_t bucket_limit(const struct kvs_metric *def, uint32_t i)
{
    if (strcmp(def->unit, "seconds") == 0) {
        return LIMITS_NS[i];
    }
    return 64ULL << i;
}

/* The link to the first series with this name, or to the first of all if there is none. */
static struct kvs_metric_ref **place_of(const char *name)
{
    struct kvs_metric_ref **at = &series;

    while (*at != NULL && strcmp((*at)->def->name, name) != 0) {
        at = &(*at)->next;
    }
    return *at == NULL ? &series : at;
}

struct kvs_metric_ref *kvs__metric(const struct kvs_metric *def, const char *labels)
{
    struct kvs_metric_ref *ref;
    size_t size = sizeof *ref + strlen(labels) / 64 * 64 + 64; /* with the NUL */

    (void)pthread_mutex_lock(&series_lock);
    size += (SHARED_CELLS + loop_count) * sizeof(struct cell);
    ref = series;
    while (ref != NULL && (ref->def != def || strcmp(ref->labels, labels) != 0)) {
        ref = ref->next;
    }
    if (ref == NULL && (ref = aligned_alloc(64, size)) != NULL) {
        struct kvs_metric_ref **at = place_of(def->name);

        memset(ref, 0, size);
        ref->def = def;
        ref->cell_count = SHARED_CELLS + loop_count;
        ref->labels = (char *)&ref->cells[ref->cell_count];
        memcpy(ref->labels, labels, strlen(labels) + 1);
        ref->next = *at;
        *at = ref;
    }
    (void)pthread_mutex_unlock(&series_lock);
    return ref;
}

static void word_add(struct kvs_metric_ref *ref, uint32_t word, int64_t delta)
{
    (void)atomic_fetch_add_explicit(&cell_of(ref)->word[word], delta, memory_order_relaxed);
}

void kvs__metric_add(struct kvs_metric_ref *ref, int64_t delta)
{
    if (ref != NULL) {
        word_add(ref, 0, delta);
    }
}

void kvs__metric_set(struct kvs_metric_ref *ref, int64_t value)
{
    if (ref != NULL) {
        atomic_store_explicit(&ref->cells[0].word[0], value, memory_order_relaxed);
    }
}

void kvs__metric_observe(struct kvs_metric_ref *ref, uint64_t value)
{
    kvs__metric_observe_many(ref, value, 1);
}

void kvs__metric_observe_many(struct kvs_metric_ref *ref, uint64_t value, uint32_t count)
{
    uint32_t i = 0;

    if (ref == NULL) {
        return;
    }
    while (i < BUCKETS && value > bucket_limit(ref->def, i)) {
        i++;
    }
    word_add(ref, 0, count);
    word_add(ref, 1, (int64_t)(value * count));
    if (i < BUCKETS) {
        word_add(ref, 2 + i, count);
    }
}

static int64_t sum_word(const struct kvs_metric_ref *ref, uint32_t word)
{
    int64_t sum = 0;

    for (uint32_t i = 0; i < ref->cell_count; i++) {
        sum += atomic_load_explicit(&ref->cells[i].word[word], memory_order_relaxed);
    }
    return sum;
}

void kvs__metric_read(const struct kvs_metric_ref *ref, struct kvs_method_stats *ret)
{
    memset(ret, 0, sizeof *ret);
    ret->bucket_count = BUCKETS;
    if (ref == NULL) {
        return;
    }
    ret->count = (uint64_t)sum_word(ref, 0);
    for (uint32_t i = 0; i < BUCKETS; i++) {
        ret->limit_ns[i] = bucket_limit(ref->def, i);
        ret->within[i] = (uint64_t)sum_word(ref, 2 + i);
    }
}

void kvs__metric_free(struct kvs_metric_ref *ref)
{
    if (ref == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&series_lock);
    for (struct kvs_metric_ref **at = &series; *at != NULL; at = &(*at)->next) {
        if (*at == ref) {
            *at = ref->next;
            break;
        }
    }
    (void)pthread_mutex_unlock(&series_lock);
    free(ref);
}

void kvs__metrics_fini(void)
{
    while (series != NULL) {
        kvs__metric_free(series);
    }
}

/* ---- text ------------------------------------------------------------------------------------ */

/* Escapes backslashes and line feeds, and in labels quotes as well. */
static void put_escaped(struct kvs_buf *b, const char *text, int in_label)
{
    for (; *text != '\0'; text++) {
        if (*text == '\n') {
            kvs_buf_append_str(b, "\\n");
        } else {
            kvs_buf_append(b, "\\", *text == '\\' || (in_label && *text == '"') ? 1 : 0);
            kvs_buf_append(b, text, 1);
        }
    }
}

static void render_head(struct kvs_buf *b, const char *name, const char *type, const char *unit,
                        const char *help)
{
    kvs_buf_printf(b, "# HELP %s ", name);
    put_escaped(b, help, 0);
    kvs_buf_printf(b, "\n# TYPE %s %s\n", name, type);
    /* Prometheus reads this line as a comment in format 0.0.4, and takes the unit from the name. */
    if (unit[0] != '\0') {
        kvs_buf_printf(b, "# UNIT %s %s\n", name, unit);
    }
}

static void render_histogram(struct kvs_buf *b, const struct kvs_metric_ref *ref)
{
    const char *name = ref->def->name, *labels = ref->labels;
    const char *comma = labels[0] == '\0' ? "" : ",";
    int in_seconds = strcmp(ref->def->unit, "seconds") == 0;
    int64_t running = 0, count;

    for (uint32_t i = 0; i < BUCKETS; i++) {
        running += sum_word(ref, 2 + i);
        if (in_seconds) {
            kvs_buf_printf(b, "%s_bucket{%s%sle=\"%g\"} %" PRId64 "\n", name, labels, comma,
                           (double)LIMITS_NS[i] / 1e9, running);
        } else {
            kvs_buf_printf(b, "%s_bucket{%s%sle=\"%" PRIu64 "\"} %" PRId64 "\n", name, labels,
                           comma, bucket_limit(ref->def, i), running);
        }
    }
    /* The count is read once, because other threads keep counting. It must not be smaller than the
     * sum of the buckets. */
    count = sum_word(ref, 0);
    count = count < running ? running : count;
    kvs_buf_printf(b, "%s_bucket{%s%sle=\"+Inf\"} %" PRId64 "\n", name, labels, comma, count);
    if (in_seconds) {
        kvs_buf_printf(b, "%s_sum{%s} %.9f\n", name, labels, (double)sum_word(ref, 1) / 1e9);
    } else {
        kvs_buf_printf(b, "%s_sum{%s} %" PRId64 "\n", name, labels, sum_word(ref, 1));
    }
    kvs_buf_printf(b, "%s_count{%s} %" PRId64 "\n", name, labels, count);
}

static void render_series(struct kvs_buf *b, const struct kvs_metric_ref *ref)
{
    if (ref->def->type == KVS_METRIC_HISTOGRAM) {
        render_histogram(b, ref);
    } else if (ref->labels[0] == '\0') {
        kvs_buf_printf(b, "%s %" PRId64 "\n", ref->def->name, sum_word(ref, 0));
    } else {
        kvs_buf_printf(b, "%s{%s} %" PRId64 "\n", ref->def->name, ref->labels, sum_word(ref, 0));
    }
}

static int is_hidden(const struct kvs_metric_ref *ref, const char *tables)
{
    static const char LABEL[] = "table=\"";
    const size_t n = sizeof LABEL - 1;

    return strncmp(ref->labels, LABEL, n) == 0 &&
           !kvs_table_in(tables, kvs_slice(ref->labels + n, strcspn(ref->labels + n, "\"")));
}

/* Writes all series. The format requires that those with the same name follow a common header. */
static void render_all(struct kvs_buf *b, const char *tables)
{
    static const char *const TYPES[] = {"untyped", "counter", "gauge", "histogram"};
    const char *name = "";

    for (const struct kvs_metric_ref *ref = series; ref != NULL; ref = ref->next) {
        if (tables != NULL && is_hidden(ref, tables)) {
            continue;
        }
        if (strcmp(ref->def->name, name) != 0) {
            name = ref->def->name;
            render_head(b, name, TYPES[ref->def->type & 3], ref->def->unit, ref->def->help);
        }
        render_series(b, ref);
    }
}

static void render_memory(void *arg, const char *name, int64_t bytes)
{
    kvs_buf_append_str(arg, "kvs_memory_bytes{tag=\"");
    put_escaped(arg, name, 1);
    kvs_buf_printf(arg, "\"} %" PRId64 "\n", bytes);
}

static void read_process(double *ret_bytes, double *ret_seconds)
{
    struct rusage usage;

    (void)getrusage(RUSAGE_SELF, &usage);
    *ret_bytes = (double)kvs__pages_resident();
    *ret_seconds = (double)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) +
                   (double)(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) / 1e6;
}

#define RESIDENT "process_resident_memory_bytes"
#define CPU      "process_cpu_seconds_total"

static void render_process(struct kvs_buf *b)
{
    double bytes, seconds;

    read_process(&bytes, &seconds);
    render_head(b, RESIDENT, "gauge", "bytes", "Resident memory of the process.");
    kvs_buf_printf(b, RESIDENT " %.0f\n", bytes);
    render_head(b, CPU, "counter", "seconds", "CPU time used, user and system.");
    kvs_buf_printf(b, CPU " %.3f\n", seconds);
}

void kvs__metrics_each(void (*fn)(void *arg, const struct kvs__reading *r), void *arg)
{
    struct kvs__reading bytes = {.name = RESIDENT, .labels = "", .type = KVS_METRIC_GAUGE};
    struct kvs__reading seconds = {.name = CPU, .labels = "", .type = KVS_METRIC_COUNTER};

    read_process(&bytes.value, &seconds.value);
    fn(arg, &bytes);
    fn(arg, &seconds);
    (void)pthread_mutex_lock(&series_lock);
    for (const struct kvs_metric_ref *ref = series; ref != NULL; ref = ref->next) {
        struct kvs__reading r = {
            .name = ref->def->name, .labels = ref->labels, .type = ref->def->type};

        if (r.type != KVS_METRIC_HISTOGRAM) {
            r.value = (double)sum_word(ref, 0);
        } else if (strcmp(ref->def->unit, "seconds") == 0) {
            kvs__metric_read(ref, &r.stats);
        } else {
            continue;
        }
        fn(arg, &r);
    }
    (void)pthread_mutex_unlock(&series_lock);
}

void kvs__metrics_render(struct kvs_buf *b, const char *tables)
{
    (void)pthread_mutex_lock(&series_lock);
    render_all(b, tables);
    (void)pthread_mutex_unlock(&series_lock);
    render_head(b, "kvs_memory_bytes", "gauge", "bytes", "Allocated bytes, by account.");
    kvs__mem_each(render_memory, b);
    render_head(b, "kvs_log_lost_lines_total", "counter", "",
                "Log lines that were dropped because the output was too slow.");
    kvs_buf_printf(b, "kvs_log_lost_lines_total %" PRIu64 "\n", kvs__log_lost());
    render_process(b);
}
