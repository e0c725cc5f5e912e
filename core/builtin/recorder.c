/* SPDX-License-Identifier: MIT
 *
 * Metrics over time; see recorder.h. */
#include <inttypes.h>
#include <math.h>
#include <stdio.h>

#include "base/mem.h"
#include "builtin/recorder.h"
#include "obs/metrics.h"

#define MAGIC           "kvshist1"
#define MAGIC_ENCRYPTED "kvshist2"
#define COLUMNS         160u
#define NAME_SIZE       96u
#define NAMES_SIZE      ((size_t)COLUMNS * NAME_SIZE)
#define NAMES_AT        16u
#define ROWS_AT         16384u
#define ROW_SIZE        (8u + COLUMNS * 4u)
#define TABLE_NAME_SIZE 120u /* of a column whose name contains that of a table */
#define SHEET_MAX       15u
#define PAUSE_MS        10000u /* after a longer pause no rates are computed */

KVS_STATIC_ASSERT(NAMES_AT + NAMES_SIZE + KVS_ENVELOPE_OVERHEAD <= ROWS_AT,
                  "the names fit before the rows");

static const struct ring {
    uint64_t step_ms, count;
} RINGS[] = {{KVS__RECORDER_STEP_MS, 1800}, {60000, 1440}, {900000, 2880}};

#define RING_COUNT KVS_ARRAY_COUNT(RINGS)

struct row {
    uint64_t at_ms; /* start of the step; 0: the row is empty */
    float value[COLUMNS];
};

struct sheet {
    const struct kvs_fs *fs;
    struct kvs_file *file;
    const struct kvs_keys *keys;
    uint64_t key_id; /* of the names in the file */
    uint64_t at;     /* its offset in the file */
    uint32_t column_count, name_size;
    int renamed;                 /* the column names have changed and must be written */
    char names[NAMES_SIZE];      /* see name_of; "": the column is free */
    uint8_t is_present[COLUMNS]; /* the last reading had the series of this column */
    /* Last values, to compute rates. Those of a histogram are at its first column. */
    double counted[COLUMNS];
    struct kvs__durations seen[COLUMNS];
    struct row now;
};

struct kvs__recorder {
    const struct kvs_fs *fs;
    struct kvs_file *file;
    const struct kvs_keys *keys;
    uint64_t taken_ms; /* time of the last reading; 0: none yet */
    double seconds;    /* time since the previous reading; 0: rates are unknown */
    int is_full;       /* a series of a table has found no column */
    uint32_t sheet_count;
    struct sheet *sheets[SHEET_MAX];
};

struct column {
    struct sheet *sheet; /* NULL: there is no such column */
    uint32_t i;
};

static char *name_of(struct sheet *s, uint32_t column)
{
    return s->names + (size_t)column * s->name_size;
}

/* ---- rows ------------------------------------------------------------------------------------ */

/* The offset of a ring within a sheet; for RING_COUNT, the size of a sheet. */
static uint64_t ring_offset(uint32_t ring)
{
    uint64_t rows = 0;

    for (uint32_t i = 0; i < ring; i++) {
        rows += RINGS[i].count;
    }
    return ROWS_AT + rows * ROW_SIZE;
}

static uint64_t row_offset(const struct sheet *s, uint32_t ring, uint64_t at_ms)
{
    return s->at + ring_offset(ring) + at_ms / RINGS[ring].step_ms % RINGS[ring].count * ROW_SIZE;
}

static int row_write(struct sheet *s, uint32_t ring, const struct row *row, struct kvs_error *err)
{
    uint8_t bytes[ROW_SIZE] = {0};
    struct kvs_slice slice = kvs_slice(bytes, sizeof bytes);

    kvs_put_u64(bytes, row->at_ms);
    for (size_t i = 0; i < COLUMNS; i++) {
        uint32_t word;

        memcpy(&word, &row->value[i], sizeof word);
        kvs_put_u32(bytes + 8 + 4 * i, word);
    }
    return s->fs->write(s->fs->ctx, s->file, row_offset(s, ring, row->at_ms), &slice, 1, err);
}

/* Reads the row of a given time. Its slot may still contain an older row. */
static int row_read(struct sheet *s, uint32_t ring, uint64_t at_ms, struct row *ret,
                    struct kvs_error *err)
{
    uint8_t bytes[ROW_SIZE];
    size_t n = 0;
    int rc =
        s->fs->read(s->fs->ctx, s->file, row_offset(s, ring, at_ms), bytes, sizeof bytes, &n, err);

    ret->at_ms = rc == 0 && n == sizeof bytes ? kvs_get_u64(bytes) : 0;
    for (size_t i = 0; ret->at_ms != 0 && i < COLUMNS; i++) {
        uint32_t word = kvs_get_u32(bytes + 8 + 4 * i);

        memcpy(&ret->value[i], &word, sizeof word);
    }
    return rc;
}

static int is_rate(const char *name)
{
    size_t len = strlen(name);

    return len > 5 && strcmp(name + len - 5, ":rate") == 0;
}

/* Combines `count` rows of a ring: the average of rates, the maximum of everything else. */
static int rows_merge(struct sheet *s, uint32_t ring, uint64_t at_ms, uint64_t count,
                      struct row *ret, struct kvs_error *err)
{
    uint32_t told[COLUMNS] = {0};
    struct row row;

    ret->at_ms = at_ms;
    for (uint64_t k = 0; k < count; k++) {
        uint64_t wanted = at_ms + k * RINGS[ring].step_ms;
        int rc = row_read(s, ring, wanted, &row, err);

        if (rc != 0) {
            return rc;
        }
        for (uint32_t i = 0; row.at_ms != 0 && row.at_ms == wanted && i < s->column_count; i++) {
            float was = ret->value[i], is = row.value[i];

            if (!isfinite(is)) {
                continue;
            }
            if (told[i]++ == 0) {
                ret->value[i] = is;
            } else if (is_rate(name_of(s, i))) {
                ret->value[i] = was + (is - was) / (float)told[i];
            } else {
                ret->value[i] = is > was ? is : was;
            }
        }
    }
    for (uint32_t i = 0; i < COLUMNS; i++) {
        ret->value[i] = told[i] == 0 ? NAN : ret->value[i];
    }
    return 0;
}

/* ---- columns --------------------------------------------------------------------------------- */

/* Frees the columns that no row of the last month uses. */
static int columns_free(struct sheet *s, struct kvs_error *err)
{
    const struct ring *last = &RINGS[RING_COUNT - 1];
    uint8_t used[COLUMNS] = {0};
    struct row row;

    for (uint64_t k = 0; k < last->count; k++) {
        int rc = row_read(s, RING_COUNT - 1, k * last->step_ms, &row, err);

        if (rc != 0) {
            return rc;
        }
        for (uint32_t i = 0; row.at_ms != 0 && i < COLUMNS; i++) {
            used[i] |= isfinite(row.value[i]) != 0;
        }
    }
    for (uint32_t i = 0; i < s->column_count; i++) {
        char *name = name_of(s, i);

        name[0] = used[i] ? name[0] : '\0';
        name[s->name_size - 1] = '\0';
    }
    return 0;
}

/* Frees the columns whose series are gone, and erases their values. */
static int columns_reclaim(struct sheet *s, struct kvs_error *err)
{
    uint32_t gone[COLUMNS], count = 0;
    int rc = 0;

    for (uint32_t i = 0; i < s->column_count; i++) {
        if (!s->is_present[i] && name_of(s, i)[0] != '\0') {
            gone[count++] = i;
        }
    }
    for (uint32_t ring = 0; count > 0 && ring < RING_COUNT; ring++) {
        for (uint64_t k = 0; rc == 0 && k < RINGS[ring].count; k++) {
            struct row row;

            rc = row_read(s, ring, k * RINGS[ring].step_ms, &row, err);
            for (uint32_t i = 0; i < count; i++) {
                row.value[gone[i]] = NAN;
            }
            rc = row.at_ms == 0 ? rc : row_write(s, ring, &row, err);
        }
    }
    for (uint32_t i = 0; rc == 0 && i < count; i++) {
        name_of(s, gone[i])[0] = '\0';
        s->renamed = 1;
    }
    return rc;
}

static int names_write(struct sheet *s, struct kvs_error *err)
{
    uint64_t key_id = kvs_key_first(s->keys);
    uint8_t head[NAMES_AT] = {0};
    struct kvs_slice parts[2] = {kvs_slice(head, sizeof head), kvs_slice(s->names, NAMES_SIZE)};
    struct kvs_buf envelope;
    int rc = 0;

    memcpy(head, key_id != 0 ? MAGIC_ENCRYPTED : MAGIC, sizeof MAGIC - 1);
    kvs_put_u32(head + 8, s->column_count);
    kvs_buf_init(&envelope, kvs__mem_host(), &kvs__mem_core);
    if (key_id != 0) {
        rc = kvs_encrypt(s->keys, key_id, parts[0], parts[1], &envelope, err);
        parts[1] = kvs_buf_slice(&envelope);
    }
    rc = rc != 0 ? rc : s->fs->write(s->fs->ctx, s->file, s->at, parts, 2, err);
    /* The former key may be removed next. */
    rc = rc != 0 || key_id == s->key_id ? rc : s->fs->sync(s->fs->ctx, s->file, err);
    s->key_id = rc == 0 ? key_id : s->key_id;
    kvs_buf_fini(&envelope);
    return rc;
}

/* The beginning of a sheet, as it is in the file. */
struct stored {
    size_t len;
    char bytes[NAMES_AT + NAMES_SIZE + KVS_ENVELOPE_OVERHEAD];
};

/* 0 unless its names are an intact envelope. */
static uint64_t stored_key(const struct stored *t)
{
    return t->len == sizeof t->bytes && memcmp(t->bytes, MAGIC_ENCRYPTED, 8) == 0
               ? kvs_envelope_key(kvs_slice(t->bytes + NAMES_AT, t->len - NAMES_AT))
               : 0;
}

/* *ret_found is 0 if the file has no such sheet, or one of an unknown format. */
static int names_read(struct sheet *s, int *ret_found, struct kvs_error *err)
{
    struct stored t = {0};
    struct kvs_slice names = kvs_slice(t.bytes + NAMES_AT, NAMES_SIZE);
    struct kvs_buf plain;
    int rc = s->fs->read(s->fs->ctx, s->file, s->at, t.bytes, sizeof t.bytes, &t.len, err);

    kvs_buf_init(&plain, kvs__mem_host(), &kvs__mem_core);
    s->key_id = stored_key(&t);
    if (rc == 0 && s->key_id != 0) {
        rc = kvs_decrypt(s->keys, "the history of metrics", kvs_slice(t.bytes, NAMES_AT),
                         kvs_slice(names.ptr, t.len - NAMES_AT), &plain, err);
        names = kvs_buf_slice(&plain);
    }
    *ret_found = rc == 0 && t.len >= NAMES_AT + NAMES_SIZE &&
                 (s->key_id != 0 || memcmp(t.bytes, MAGIC, 8) == 0) &&
                 kvs_get_u32(t.bytes + 8) == s->column_count;
    if (*ret_found) {
        memcpy(s->names, names.ptr, NAMES_SIZE);
    }
    kvs_buf_fini(&plain);
    return *ret_found ? columns_free(s, err) : rc;
}

/* ---- sheets ---------------------------------------------------------------------------------- */

static void row_clear(struct row *row)
{
    for (uint32_t i = 0; i < COLUMNS; i++) {
        row->value[i] = NAN;
    }
}

/* Appends an empty sheet. Returns NULL if there are too many, or memory is short. */
static struct sheet *sheet_add(struct kvs__recorder *r)
{
    struct sheet *s =
        r->sheet_count == SHEET_MAX ? NULL : kvs__mem_alloc(&kvs__mem_core, sizeof *s);

    if (s == NULL) {
        return NULL;
    }
    memset(s, 0, sizeof *s);
    s->fs = r->fs;
    s->file = r->file;
    s->keys = r->keys;
    s->at = r->sheet_count * ring_offset(RING_COUNT);
    s->name_size = r->sheet_count == 0 ? NAME_SIZE : TABLE_NAME_SIZE;
    s->column_count = (uint32_t)(sizeof s->names / s->name_size);
    row_clear(&s->now);
    r->sheets[r->sheet_count++] = s;
    return s;
}

static void sheet_drop_last(struct kvs__recorder *r)
{
    kvs__mem_free(&kvs__mem_core, r->sheets[--r->sheet_count], sizeof(struct sheet));
}

/* Reads the sheets of the file, and cuts off whatever follows them. */
static int sheets_read(struct kvs__recorder *r, struct kvs_error *err)
{
    uint64_t size = 0, end;
    int rc = r->fs->file_size(r->fs->ctx, r->file, &size, err), found = 1;

    while (rc == 0 && found && r->sheet_count < SHEET_MAX) {
        struct sheet *s = sheet_add(r);

        rc = s == NULL ? kvs_err(err, KVS_ENOMEM, "out of memory") : names_read(s, &found, err);
    }
    if (rc != 0 || found) {
        return rc;
    }
    sheet_drop_last(r);
    end = r->sheet_count * ring_offset(RING_COUNT);
    rc = size > end ? r->fs->truncate(r->fs->ctx, r->file, end, err) : 0;
    if (rc == 0 && r->sheet_count == 0 && sheet_add(r) == NULL) {
        rc = kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    return rc;
}

static int sheet_write(struct sheet *s, uint64_t now_ms, struct kvs_error *err)
{
    struct row coarse;
    int rc = s->renamed || s->key_id != kvs_key_first(s->keys) ? names_write(s, err) : 0;

    s->renamed = rc != 0; /* tried again with the next reading */
    s->now.at_ms = now_ms - now_ms % RINGS[0].step_ms;
    rc = rc != 0 ? rc : row_write(s, 0, &s->now, err);
    for (uint32_t ring = 1; rc == 0 && ring < RING_COUNT; ring++) {
        uint64_t step = RINGS[ring].step_ms, below = RINGS[ring - 1].step_ms;

        rc = rows_merge(s, ring - 1, now_ms - now_ms % step, step / below, &coarse, err);
        rc = rc != 0 ? rc : row_write(s, ring, &coarse, err);
    }
    return rc;
}

/* ---- recording ------------------------------------------------------------------------------- */

/* Looks among the columns of the server, or those of tables. "" finds a free one. */
static struct column column_find(const struct kvs__recorder *r, int of_table, const char *name)
{
    for (uint32_t k = of_table ? 1 : 0; k < (of_table ? r->sheet_count : 1); k++) {
        for (uint32_t i = 0; i < r->sheets[k]->column_count; i++) {
            if (strcmp(name_of(r->sheets[k], i), name) == 0) {
                return (struct column){r->sheets[k], i};
            }
        }
    }
    return (struct column){NULL, 0};
}

static struct column column_new(struct kvs__recorder *r, int of_table, const char *name)
{
    struct column c = column_find(r, of_table, "");

    if (c.sheet == NULL && of_table) {
        c.sheet = sheet_add(r);
        r->is_full |= c.sheet == NULL;
    }
    if (c.sheet != NULL) {
        memcpy(name_of(c.sheet, c.i), name, strlen(name) + 1);
        c.sheet->renamed = 1;
        c.sheet->counted[c.i] = 0;
        c.sheet->seen[c.i] = (struct kvs__durations){{0}};
    }
    return c;
}

/* The column of a figure of a series. It is created if it is needed and there is room. */
static struct column column_of(struct kvs__recorder *r, const struct kvs__reading *m,
                               const char *figure, int is_needed)
{
    int of_table = kvs__labels_have_table(m->labels);
    struct column c = {NULL, 0};
    char name[TABLE_NAME_SIZE];
    int len = snprintf(name, sizeof name, m->labels[0] == '\0' ? "%s%s%s" : "%s{%s}%s", m->name,
                       m->labels, figure);

    if (len < 0 || (size_t)len >= (of_table ? TABLE_NAME_SIZE : NAME_SIZE)) {
        return c;
    }
    c = column_find(r, of_table, name);
    if (c.sheet == NULL && is_needed) {
        c = column_new(r, of_table, name);
    }
    if (c.sheet != NULL) {
        c.sheet->is_present[c.i] = 1;
    }
    return c;
}

static void put(struct column c, double value)
{
    if (c.sheet != NULL) {
        c.sheet->now.value[c.i] = (float)value;
    }
}

static uint64_t count_of(const struct kvs__durations *d)
{
    uint64_t count = 0;

    for (size_t i = 0; i < KVS_ARRAY_COUNT(d->within); i++) {
        count += d->within[i];
    }
    return count;
}

/* The duration in seconds that this share of all does not exceed, interpolated linearly within a
 * bucket. NaN if there are none. */
static double percentile(const struct kvs__durations *d, double share)
{
    double wanted = share * (double)count_of(d), seen = 0, low = 0;

    for (uint32_t i = 0; i < KVS__METRIC_FINE_COUNT; i++) {
        double within = (double)d->within[i], high = (double)kvs__durations_limits_ns[i];

        if (within > 0 && seen + within >= wanted) {
            return (low + (high - low) * (wanted - seen) / within) / 1e9;
        }
        seen += within;
        low = high;
    }
    return wanted > 0 ? low / 1e9 : (double)NAN;
}

/* What was observed since `was`. A series starts again when its table is created again. */
static struct kvs__durations news_of(const struct kvs__durations *was,
                                     const struct kvs__durations *is)
{
    struct kvs__durations news;

    for (size_t i = 0; i < KVS_ARRAY_COUNT(news.within); i++) {
        if (is->within[i] < was->within[i]) {
            return *is;
        }
        news.within[i] = is->within[i] - was->within[i];
    }
    return news;
}

static void take_histogram(struct kvs__recorder *r, const struct kvs__reading *m)
{
    struct column c = column_of(r, m, ":rate", count_of(&m->durations) > 0);
    struct kvs__durations news;
    uint64_t count;

    if (c.sheet == NULL) {
        return;
    }
    news =
        r->seconds > 0 ? news_of(&c.sheet->seen[c.i], &m->durations) : (struct kvs__durations){{0}};
    count = count_of(&news);
    c.sheet->seen[c.i] = m->durations;
    put(c, r->seconds > 0 ? (double)count / r->seconds : (double)NAN);
    put(column_of(r, m, ":p50", count > 0), percentile(&news, 0.5));
    put(column_of(r, m, ":p99", count > 0), percentile(&news, 0.99));
}

static void take_counter(struct kvs__recorder *r, const struct kvs__reading *m)
{
    struct column c = column_of(r, m, ":rate", m->labels[0] == '\0' || m->value > 0);
    double was;

    if (c.sheet == NULL) {
        return;
    }
    was = c.sheet->counted[c.i] <= m->value ? c.sheet->counted[c.i] : 0;
    c.sheet->counted[c.i] = m->value;
    put(c, r->seconds > 0 ? (m->value - was) / r->seconds : (double)NAN);
}

static void take_one(void *arg, const struct kvs__reading *m)
{
    struct kvs__recorder *r = arg;

    if (m->type == KVS_METRIC_HISTOGRAM) {
        take_histogram(r, m);
    } else if (m->labels[0] != '\0' && !kvs__labels_have_table(m->labels) &&
               strcmp(m->labels, "kind=\"read\"") != 0 &&
               strcmp(m->labels, "kind=\"write\"") != 0) {
        return;
    } else if (m->type == KVS_METRIC_GAUGE) {
        put(column_of(r, m, "", 1), m->value);
    } else {
        take_counter(r, m);
    }
}

int kvs__recorder_take(struct kvs__recorder *r, uint64_t now_ms, struct kvs_error *err)
{
    uint64_t passed = now_ms - r->taken_ms;
    int rc = 0;

    r->seconds = now_ms > r->taken_ms && passed <= PAUSE_MS ? (double)passed / 1e3 : 0;
    r->taken_ms = now_ms;
    r->is_full = 0;
    for (uint32_t k = 0; k < r->sheet_count; k++) {
        row_clear(&r->sheets[k]->now);
        memset(r->sheets[k]->is_present, 0, sizeof r->sheets[k]->is_present);
    }
    kvs__metrics_each(take_one, r);
    for (uint32_t k = 0; rc == 0 && k < r->sheet_count; k++) {
        rc = k > 0 && r->is_full ? columns_reclaim(r->sheets[k], err) : 0;
        rc = rc != 0 ? rc : sheet_write(r->sheets[k], now_ms, err);
    }
    return rc;
}

/* ---- the response ---------------------------------------------------------------------------- */

/* The points of a response. */
struct points {
    uint32_t ring;
    uint64_t from_ms, step_ms, count;
    struct row *rows; /* [count] */
};

static int is_wanted(const char *name, const struct kvs__recorder_query *q)
{
    const char *brace = strchr(name, '{'), *labels = brace == NULL ? "" : brace + 1;
    struct kvs_slice names = q->names;
    int found = names.len == 0 && !kvs__labels_have_table(labels);

    while (names.len > 0 && !found) {
        struct kvs_slice prefix = kvs_list_next(&names, ',');

        found = prefix.len > 0 && strncmp(name, prefix.ptr, prefix.len) == 0;
    }
    return found && name[0] != '\0' && !kvs__labels_are_hidden(labels, q->tables);
}

static void put_figure(struct kvs_buf *b, const char *name, const struct row *rows, uint32_t column,
                       uint64_t count)
{
    kvs_json_str(b, kvs_slice_str(name));
    kvs_buf_append_str(b, ":[");
    for (uint64_t k = 0; k < count; k++) {
        kvs_buf_append_str(b, k == 0 ? "" : ",");
        if (isfinite(rows[k].value[column])) {
            kvs_buf_printf(b, "%.6g", (double)rows[k].value[column]);
        } else {
            kvs_buf_append_str(b, "null");
        }
    }
    kvs_buf_append_str(b, "]");
}

/* Reads the rows of a sheet only if one of its columns is wanted. */
static int put_sheet(struct sheet *s, const struct kvs__recorder_query *q, const struct points *p,
                     struct kvs_buf *b, struct kvs_error *err)
{
    uint64_t read = 0;

    for (uint32_t i = 0; i < s->column_count; i++) {
        if (!is_wanted(name_of(s, i), q)) {
            continue;
        }
        for (; read < p->count; read++) {
            int rc = rows_merge(s, p->ring, p->from_ms + read * p->step_ms,
                                p->step_ms / RINGS[p->ring].step_ms, &p->rows[read], err);

            if (rc != 0) {
                return rc;
            }
        }
        kvs_json_comma(b);
        put_figure(b, name_of(s, i), p->rows, i, p->count);
    }
    return 0;
}

int kvs__recorder_show(struct kvs__recorder *r, const struct kvs__recorder_query *q,
                       struct kvs_buf *b, struct kvs_error *err)
{
    uint64_t below, step, from, count;
    uint32_t ring = RING_COUNT - 1;
    struct row *rows;
    int rc = 0;

    while (ring > 0 && q->step_ms < RINGS[ring].step_ms) {
        ring--; /* the coarsest ring that still has the requested resolution */
    }
    below = q->step_ms < RINGS[ring].step_ms ? 1 : q->step_ms / RINGS[ring].step_ms;
    step = below * RINGS[ring].step_ms;
    from = q->from_ms - q->from_ms % step;
    count = q->to_ms <= from ? 0 : (q->to_ms - from + step - 1) / step;
    if (count == 0 || count > KVS__RECORDER_POINT_MAX) {
        return kvs_err(err, KVS_EINVAL,
                       "from, to and step select %" PRIu64 " points: the allowed range is 1 to %u",
                       count, KVS__RECORDER_POINT_MAX);
    }
    rows = kvs__mem_alloc(&kvs__mem_core, count * sizeof *rows);
    if (rows == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    kvs_buf_printf(b, "{\"from\":%" PRIu64 ",\"step\":%" PRIu64 ",\"figures\":{", from, step);
    for (uint32_t k = 0; rc == 0 && k < r->sheet_count; k++) {
        rc = put_sheet(r->sheets[k], q, &(struct points){ring, from, step, count, rows}, b, err);
    }
    kvs_buf_append_str(b, "}}\n");
    kvs__mem_free(&kvs__mem_core, rows, count * sizeof *rows);
    return rc;
}

/* ---- opening --------------------------------------------------------------------------------- */

int kvs__recorder_open(const struct kvs_fs *fs, const struct kvs_keys *keys, const char *path,
                       struct kvs__recorder **ret, struct kvs_error *err)
{
    struct kvs__recorder *r = kvs__mem_alloc(&kvs__mem_core, sizeof *r);
    int rc;

    if (r == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    memset(r, 0, sizeof *r);
    r->fs = fs;
    r->keys = keys;
    rc = fs->open(fs->ctx, path, KVS_FS_READ | KVS_FS_WRITE | KVS_FS_CREATE, &r->file, err);
    rc = rc != 0 ? rc : sheets_read(r, err);
    if (rc != 0) {
        kvs__recorder_close(r);
        return rc;
    }
    *ret = r;
    return 0;
}

void kvs__recorder_close(struct kvs__recorder *r)
{
    while (r != NULL && r->sheet_count > 0) {
        sheet_drop_last(r);
    }
    if (r != NULL && r->file != NULL) {
        r->fs->close(r->fs->ctx, r->file);
    }
    kvs__mem_free(&kvs__mem_core, r, sizeof *r);
}

int kvs__recorder_report(const struct kvs_fs *fs, const char *path, struct kvs_rekey *rekey,
                         struct kvs_error *err)
{
    struct kvs_file *file;
    struct stored t;
    int rc = fs->open(fs->ctx, path, KVS_FS_READ, &file, err);

    if (rc != 0) {
        return rc == KVS_ENOTFOUND ? 0 : rc;
    }
    for (uint64_t k = 0; k < SHEET_MAX && rc == 0; k++) {
        rc = fs->read(fs->ctx, file, k * ring_offset(RING_COUNT), t.bytes, sizeof t.bytes, &t.len,
                      err);
        if (rc == 0 && t.len >= NAMES_AT &&
            (stored_key(&t) != 0 || memcmp(t.bytes, MAGIC, 8) == 0)) {
            rekey->report(rekey, path, KVS_FILE_LIVE, stored_key(&t), NAMES_SIZE);
        }
    }
    fs->close(fs->ctx, file);
    return rc;
}
