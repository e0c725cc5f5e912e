/* SPDX-License-Identifier: MIT
 *
 * U6, U7: merges what the partitions have found for a query into its result and its version; see
 * transactions.h.
 *
 * The version is a hash of the items' positions and versions, or of the count and the sums. */
#include <sodium.h>
#include <stdlib.h>

#include "api/transactions/transactions.h"
#include "json/stats.h"

#define NO_ROOM                                                                                    \
    "the results of the queries do not fit into the response: give them a limit, or raise "        \
    "max_bytes"

struct row {
    struct kvs_slice position, json;
    struct kvs_slice identity; /* the position and the version, as they were sent */
};

struct merge {
    struct coordinator *c;
    const struct asked *q;
    struct row *rows; /* [count] */
    size_t count;
    struct kvs_buf hashed;  /* what its version is made of */
    struct kvs_buf members; /* of the result */
};

/* Returns 0. */
static int merge_fail(const struct merge *m, uint32_t result, const char *detail)
{
    trouble_fail_at(m->c, (struct failure){m->q->index,
                                           result,
                                           {.epoch = EPOCH_UNKNOWN},
                                           m->c->b->max_bytes,
                                           kvs_slice_str(detail)});
    return 0;
}

/* ---- rows ------------------------------------------------------------------------------------ */

static struct row row_take(struct kvs_reader *in)
{
    struct row row = {.identity = in->rest};

    row.position = kvs_read_sized(in);
    (void)kvs_read_u32(in);
    (void)kvs_read_u64(in);
    row.identity.len -= in->rest.len;
    row.json = kvs_read_sized(in);
    return row;
}

/* Counts them, and also stores them unless `rows` is NULL. */
static size_t rows_take(const struct look *looks, const struct look *end, struct row *rows)
{
    size_t count = 0;

    for (; looks < end; looks++) {
        for (struct kvs_reader in = kvs_read_begin(looks->rows); in.rest.len > 0; count++) {
            const struct row row = row_take(&in);

            if (rows != NULL) {
                rows[count] = row;
            }
        }
    }
    return count;
}

static int row_compare(const void *a, const void *b)
{
    return kvs_slice_cmp(((const struct row *)a)->position, ((const struct row *)b)->position);
}

static int row_compare_back(const void *a, const void *b)
{
    return row_compare(b, a);
}

/* An item that has several of the values of `in` comes once. */
static void rows_order(struct merge *m)
{
    size_t kept = 0;

    qsort(m->rows, m->count, sizeof *m->rows,
          m->q->sight.descending ? row_compare_back : row_compare);
    for (size_t i = 0; i < m->count; i++) {
        if (kept == 0 || row_compare(&m->rows[kept - 1], &m->rows[i]) != 0) {
            m->rows[kept++] = m->rows[i];
        }
    }
    m->count = m->q->sight.limit != 0 && kept > m->q->sight.limit ? m->q->sight.limit : kept;
}

/* These functions return 0 after they have noted a trouble. */
static int rows_merge(struct merge *m, const struct look *looks, const struct look *end)
{
    uint64_t examined = 0;

    for (const struct look *look = looks; look < end; look++) {
        examined += look->examined;
    }
    if (examined > LOOK_ENTRIES_MAX && m->q->sight.limit == 0) {
        return merge_fail(m, WRITE_TOO_COSTLY, QUERY_TOO_LARGE);
    }
    m->rows = plan_alloc(m->c, (rows_take(looks, end, NULL) + 1) * sizeof *m->rows);
    if (m->rows == NULL) {
        return 0;
    }
    m->count = rows_take(looks, end, m->rows);
    rows_order(m);
    return 1;
}

/* ---- results --------------------------------------------------------------------------------- */

static void hash_add(struct merge *m, struct kvs_slice bytes)
{
    kvs_buf_append(&m->hashed, bytes.ptr, bytes.len);
}

static int items_put_all(struct merge *m)
{
    if (m->count > QUERY_ITEMS_MAX) {
        return merge_fail(m, WRITE_TOO_COSTLY, QUERY_TOO_LARGE);
    }
    kvs_buf_append_str(&m->members, ",\"items\":[");
    for (size_t i = 0; i < m->count; i++) {
        hash_add(m, m->rows[i].identity);
        kvs_buf_append_str(&m->members, i > 0 ? "," : "");
        kvs_buf_append(&m->members, m->rows[i].json.ptr, m->rows[i].json.len);
    }
    kvs_buf_append_str(&m->members, "]");
    return 1;
}

static int groups_put(struct merge *m)
{
    struct kvs_arena *arena = &m->c->attempt.arena;
    const char *detail = NULL;
    struct stats *stats = stats_parse(arena, m->q->stats_of, m->q->group_by, &detail);
    int is_summed = stats != NULL && stats_begin(stats, arena);

    for (size_t i = 0; is_summed && i < m->count; i++) {
        is_summed = stats_add(stats, m->rows[i].json, NULL, &detail);
        if (stats_group_count(stats) > QUERY_GROUPS_MAX) {
            return merge_fail(m, WRITE_TOO_COSTLY, QUERY_TOO_LARGE);
        }
    }
    if (is_summed) {
        kvs_buf_append_str(&m->members, ",\"groups\":");
        stats_put(stats, &m->members);
    } else if (detail != NULL) {
        trouble_problem(m->c, (struct kvs_problem){.status = 409, .code = "wrong_type"}, detail);
    } else {
        trouble_code(m->c, KVS_ENOMEM);
    }
    return is_summed;
}

static int count_put(struct merge *m)
{
    kvs_buf_append_str(&m->members, ",\"count\":");
    kvs_json_u64(&m->members, m->count);
    if ((m->q->stats_of.ptr != NULL || m->q->group_by.ptr != NULL) && !groups_put(m)) {
        return 0;
    }
    hash_add(m, kvs_buf_slice(&m->members));
    return 1;
}

/* A query with a condition returns only its version. */
static int result_keep(struct merge *m, uint64_t *size)
{
    struct attempt *a = &m->c->attempt;
    char version[2 * QUERY_VERSION_SIZE + 1];
    uint8_t hash[QUERY_VERSION_SIZE];

    if (m->members.failed || m->hashed.failed) {
        trouble_code(m->c, KVS_ENOMEM);
        return 0;
    }
    (void)crypto_generichash(hash, sizeof hash, (const uint8_t *)m->hashed.ptr, m->hashed.len, NULL,
                             0);
    (void)sodium_bin2hex(version, sizeof version, hash, sizeof hash);
    if (m->q->if_version.ptr != NULL) {
        if (!kvs_slice_eq_str(m->q->if_version, version)) {
            return merge_fail(m, WRITE_PRECONDITION, NULL);
        }
        kvs_buf_clear(&m->members);
    }
    *size += m->members.len;
    if (*size > m->c->b->max_bytes) {
        return merge_fail(m, WRITE_NO_ROOM, NO_ROOM);
    }
    a->results[m->q->index] = kvs_slice_str(
        kvs_arena_printf(&a->arena, "{\"status\":200,\"version\":\"%s\"%.*s}", version,
                         (int)m->members.len, m->members.len > 0 ? m->members.ptr : ""));
    if (a->results[m->q->index].len == 0) {
        trouble_code(m->c, KVS_ENOMEM);
    }
    return a->results[m->q->index].len > 0;
}

static int query_merge(struct coordinator *c, const struct look *looks, const struct look *end,
                       uint64_t *size)
{
    struct merge m = {.c = c, .q = looks->asked};
    int is_done;

    for (const struct look *look = looks; look < end; look++) {
        if (look->rows.ptr == NULL) {
            return 0; /* it has had a trouble */
        }
    }
    kvs_buf_init(&m.hashed, c->route.svc->host, &transaction_memory);
    kvs_buf_init(&m.members, c->route.svc->host, &transaction_memory);
    is_done = rows_merge(&m, looks, end) &&
              (m.q->sight.counts ? count_put(&m) : items_put_all(&m)) && result_keep(&m, size);
    kvs_buf_fini(&m.members);
    kvs_buf_fini(&m.hashed);
    return is_done;
}

void looks_merge(struct coordinator *c)
{
    const struct look *looks = c->attempt.looks;
    uint32_t count = c->attempt.look_count;
    uint64_t size = 0;

    for (uint32_t begin = 0, end = 1; begin < count; end++) {
        if (end < count && looks[end].asked == looks[begin].asked) {
            continue;
        }
        if (!query_merge(c, &looks[begin], &looks[end], &size)) {
            return;
        }
        begin = end;
    }
}
