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

#define BUCKETS         20u /* in /metrics */
#define FINE            KVS__METRIC_FINE_COUNT
#define VALUE_WORDS     8u  /* in a cell of a counter or gauge: its value, in one cache line */
#define HISTOGRAM_WORDS 64u /* the sum, then the buckets and what is above them */
#define SHARED_CELLS    4u  /* for threads that are no loops; they come first */
#define TABLE_LABEL     "table=\""

KVS_STATIC_ASSERT(BUCKETS <= KVS_BUCKET_MAX, "method_stats returns all buckets");
KVS_STATIC_ASSERT(1 + FINE + 1 <= HISTOGRAM_WORDS, "a cell holds all buckets");

/* clang-format off */
/* Each of these is also a fine limit. */
static const uint64_t LIMITS_NS[BUCKETS] = {
    1000, 2500, 5000, 10000, 25000, 50000, 100000, 250000, 500000, 1000000, 2500000, 5000000,
    10000000, 25000000, 50000000, 100000000, 500000000, 1000000000, 10000000000, 60000000000};

#define DECADE(n) 10 * (n), 14 * (n), 18 * (n), 25 * (n), 35 * (n), 50 * (n), 70 * (n)
const uint64_t kvs__durations_limits_ns[FINE] = {
    DECADE(100ULL), DECADE(1000ULL), DECADE(10000ULL), DECADE(100000ULL), DECADE(1000000ULL),
    DECADE(10000000ULL), DECADE(100000000ULL),
    10000000000, 14000000000, 18000000000, 25000000000, 35000000000, 50000000000, 60000000000};
/* clang-format on */

struct kvs_metric_ref {
    struct kvs_metric_ref *next;
    const struct kvs_metric *def;
    char *labels; /* after the cells */
    size_t labels_size;
    uint32_t cell_count, cell_words, is_duration;
    _Alignas(64) _Atomic int64_t words[]; /* [cell_count][cell_words] */
};

/* Series with the same name are neighbours. */
static struct kvs_metric_ref *series; /* guarded by: series_lock */
static struct kvs_metric_ref *spares; /* freed histograms; guarded by: series_lock */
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

static _Atomic int64_t *cell_of(struct kvs_metric_ref *ref)
{
    if (KVS_UNLIKELY(slot_plus_one == 0)) {
        slot_plus_one =
            atomic_fetch_add_explicit(&next_slot, 1, memory_order_relaxed) % SHARED_CELLS + 1;
    }
    return &ref->words[(size_t)(slot_plus_one <= ref->cell_count ? slot_plus_one - 1 : 0) *
                       ref->cell_words];
}

static uint64_t size_limit(uint32_t i)
{
    return 64ULL << i;
}

/* The first bucket whose limit is not below the value, or the one after the last. */
static uint32_t bucket_of(const struct kvs_metric_ref *ref, uint64_t value)
{
    uint32_t i = 0;

    if (!ref->is_duration) {
        while (i < BUCKETS && value > size_limit(i)) {
            i++;
        }
        return i;
    }
    /* Above 1,024 ns, each doubling passes at least two limits. */
    i = 2 * (63 - (uint32_t)__builtin_clzll(value >> 10 | 1));
    while (i < FINE && value > kvs__durations_limits_ns[i]) {
        i++;
    }
    return i < FINE ? i : FINE;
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

static struct kvs_metric_ref *spare_take_locked(const struct kvs_metric *def, size_t labels_size)
{
    for (struct kvs_metric_ref **at = &spares; *at != NULL; at = &(*at)->next) {
        struct kvs_metric_ref *ref = *at;

        if (ref->def == def && ref->labels_size == labels_size) {
            *at = ref->next;
            for (uint32_t i = 0; i < ref->cell_count * ref->cell_words; i++) {
                atomic_store_explicit(&ref->words[i], 0, memory_order_relaxed);
            }
            return ref;
        }
    }
    return NULL;
}

static struct kvs_metric_ref *series_new_locked(const struct kvs_metric *def, size_t labels_size)
{
    uint32_t cell_words = def->type == KVS_METRIC_HISTOGRAM ? HISTOGRAM_WORDS : VALUE_WORDS;
    size_t words = (size_t)(SHARED_CELLS + loop_count) * cell_words;
    struct kvs_metric_ref *ref = spare_take_locked(def, labels_size);
    size_t size = sizeof *ref + words * sizeof ref->words[0] + labels_size;

    if (ref == NULL && (ref = aligned_alloc(64, size)) != NULL) {
        memset(ref, 0, size);
        ref->def = def;
        ref->cell_count = SHARED_CELLS + loop_count;
        ref->cell_words = cell_words;
        ref->is_duration = def->type == KVS_METRIC_HISTOGRAM && strcmp(def->unit, "seconds") == 0;
        ref->labels = (char *)ref + size - labels_size;
        ref->labels_size = labels_size;
    }
    return ref;
}

struct kvs_metric_ref *kvs__metric(const struct kvs_metric *def, const char *labels)
{
    struct kvs_metric_ref *ref;

    (void)pthread_mutex_lock(&series_lock);
    ref = series;
    while (ref != NULL && (ref->def != def || strcmp(ref->labels, labels) != 0)) {
        ref = ref->next;
    }
    if (ref == NULL && (ref = series_new_locked(def, strlen(labels) / 64 * 64 + 64)) != NULL) {
        struct kvs_metric_ref **at = place_of(def->name);

        memcpy(ref->labels, labels, strlen(labels) + 1);
        ref->next = *at;
        *at = ref;
    }
    (void)pthread_mutex_unlock(&series_lock);
    return ref;
}

void kvs__metric_add(struct kvs_metric_ref *ref, int64_t delta)
{
    if (ref != NULL) {
        (void)atomic_fetch_add_explicit(cell_of(ref), delta, memory_order_relaxed);
    }
}

void kvs__metric_set(struct kvs_metric_ref *ref, int64_t value)
{
    if (ref != NULL) {
        atomic_store_explicit(&ref->words[0], value, memory_order_relaxed);
    }
}

void kvs__metric_observe(struct kvs_metric_ref *ref, uint64_t value)
{
    kvs__metric_observe_many(ref, value, 1);
}

void kvs__metric_observe_many(struct kvs_metric_ref *ref, uint64_t value, uint32_t count)
{
    _Atomic int64_t *cell;

    if (ref == NULL || ref->cell_words != HISTOGRAM_WORDS) {
        return;
    }
    cell = cell_of(ref);
    (void)atomic_fetch_add_explicit(&cell[0], (int64_t)(value * count), memory_order_relaxed);
    (void)atomic_fetch_add_explicit(&cell[1 + bucket_of(ref, value)], count, memory_order_relaxed);
}

static int64_t sum_word(const struct kvs_metric_ref *ref, uint32_t word)
{
    int64_t sum = 0;

    for (size_t i = 0; i < ref->cell_count; i++) {
        sum += atomic_load_explicit(&ref->words[i * ref->cell_words + word], memory_order_relaxed);
    }
    return sum;
}

void kvs__metric_read(const struct kvs_metric_ref *ref, struct kvs_method_stats *ret)
{
    uint32_t own = 0; /* the next bucket of the cells */

    memset(ret, 0, sizeof *ret);
    ret->bucket_count = BUCKETS;
    if (ref == NULL) {
        return;
    }
    for (uint32_t i = 0; i < BUCKETS; i++) {
        ret->limit_ns[i] = ref->is_duration ? LIMITS_NS[i] : size_limit(i);
        for (uint32_t last = bucket_of(ref, ret->limit_ns[i]); own <= last; own++) {
            ret->within[i] += (uint64_t)sum_word(ref, 1 + own);
        }
        ret->count += ret->within[i];
    }
    ret->count += (uint64_t)sum_word(ref, 1 + own);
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
    if (ref->cell_words == HISTOGRAM_WORDS) {
        ref->next = spares;
        spares = ref;
    } else {
        free(ref);
    }
    (void)pthread_mutex_unlock(&series_lock);
}

static void list_free(struct kvs_metric_ref **list)
{
    while (*list != NULL) {
        struct kvs_metric_ref *ref = *list;

        *list = ref->next;
        free(ref);
    }
}

void kvs__metrics_fini(void)
{
    list_free(&series);
    list_free(&spares);
}

int kvs__labels_have_table(const char *labels)
{
    return strncmp(labels, TABLE_LABEL, sizeof TABLE_LABEL - 1) == 0;
}

int kvs__labels_are_hidden(const char *labels, const char *tables)
{
    if (tables == NULL || !kvs__labels_have_table(labels)) {
        return 0;
    }
    labels += sizeof TABLE_LABEL - 1;
    return !kvs_table_in(tables, kvs_slice(labels, strcspn(labels, "\"")));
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
    struct kvs_method_stats stats;
    uint64_t running = 0;

    kvs__metric_read(ref, &stats);
    for (uint32_t i = 0; i < BUCKETS; i++) {
        running += stats.within[i];
        if (ref->is_duration) {
            kvs_buf_printf(b, "%s_bucket{%s%sle=\"%g\"} %" PRIu64 "\n", name, labels, comma,
                           (double)stats.limit_ns[i] / 1e9, running);
        } else {
            kvs_buf_printf(b, "%s_bucket{%s%sle=\"%" PRIu64 "\"} %" PRIu64 "\n", name, labels,
                           comma, stats.limit_ns[i], running);
        }
    }
    kvs_buf_printf(b, "%s_bucket{%s%sle=\"+Inf\"} %" PRIu64 "\n", name, labels, comma, stats.count);
    if (ref->is_duration) {
        kvs_buf_printf(b, "%s_sum{%s} %.9f\n", name, labels, (double)sum_word(ref, 0) / 1e9);
    } else {
        kvs_buf_printf(b, "%s_sum{%s} %" PRId64 "\n", name, labels, sum_word(ref, 0));
    }
    kvs_buf_printf(b, "%s_count{%s} %" PRIu64 "\n", name, labels, stats.count);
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

/* Writes all series. The format requires that those with the same name follow a common header. */
static void render_all(struct kvs_buf *b, const char *tables)
{
    static const char *const TYPES[] = {"untyped", "counter", "gauge", "histogram"};
    const char *name = "";

    for (const struct kvs_metric_ref *ref = series; ref != NULL; ref = ref->next) {
        if (kvs__labels_are_hidden(ref->labels, tables)) {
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
        } else if (ref->is_duration) {
            for (uint32_t i = 0; i <= FINE; i++) {
                r.durations.within[i] = (uint64_t)sum_word(ref, 1 + i);
            }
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
