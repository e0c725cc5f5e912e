/* SPDX-License-Identifier: MIT
 *
 * The model of test_partition_random.c: what a partition must contain after any writes. Include it
 * after cmocka.h. */
#ifndef PARTITION_MODEL_H
#define PARTITION_MODEL_H

#include "partition_world.h"

#define KEYS     16u
#define STEPS    300u
#define OPS_MAX  12u
#define LOG_MAX  8192u
#define TEXT_MAX 64u

/* The keys of an item in an index. Explicit keys belong to the index they were given for. */
struct keyed {
    uint32_t index; /* id; 0: none */
    char text[12];
};

struct state {
    uint32_t there;
    char value[TEXT_MAX];
    const char *type;
    uint64_t expires_at_ms;
    struct version version;
    struct keyed tags[2], paths[3]; /* paths: index 3 is color, 4 is n, by their definitions */
};

struct change {
    uint64_t offset;
    uint32_t key;
    struct state state;
};

/* An operation, what it writes, and the expected result. */
struct wanted {
    uint32_t key, result;
    struct state put, after;
    struct index_value given[2];
};

struct writing {
    struct request r; /* must be first */
    struct writing *next;
    struct write_op given[OPS_MAX], ops[OPS_MAX];
    struct wanted wanted[OPS_MAX];
    uint32_t count, work, id;
    uint64_t end; /* after its last record */
};

struct model {
    struct world w;
    struct state committed[KEYS], newest[KEYS];
    struct change log[LOG_MAX]; /* [log_count], not committed yet */
    struct writing *waiting;
    uint32_t log_count, next_id, first_seed, seed, snapshot_runs;
    uint32_t writes, repeats; /* so far */
};

static struct model *m;

static uint32_t pick(uint32_t n)
{
    m->seed = m->seed * 1664525u + 1013904223u;
    return (uint32_t)(((uint64_t)m->seed * n) >> 32);
}

/* ---- names ----------------------------------------------------------------------------------- */

static const struct kvs_slice NAMES[] = {{"a", 1},     {"a\0", 2}, {"a\0b", 3}, {"ab", 2},
                                         {"a\xff", 2}, {"b", 1},   {"\0", 1},   {"\xff\xff", 2}};

static struct kvs_slice key_of(uint32_t k)
{
    return NAMES[k % 8];
}

static struct kvs_slice partition_key_of(uint32_t k)
{
    return k < 8 ? key_of(k) : NAMES[(k + 3) % 8];
}

static uint32_t item_number(const struct item_view *v)
{
    for (uint32_t k = 0; k < KEYS; k++) {
        if (kvs_slice_eq(v->key, key_of(k)) &&
            kvs_slice_eq(v->partition_key, partition_key_of(k))) {
            return k;
        }
    }
    fail_msg("an item that nobody wrote");
    return 0;
}

/* ---- the model ------------------------------------------------------------------------------- */

static int visible(const struct state *s)
{
    return s->there && (s->expires_at_ms == 0 || s->expires_at_ms > world_now(&m->w));
}

static void model_commit(uint64_t hw)
{
    uint32_t n = 0;

    while (n < m->log_count && m->log[n].offset < hw) {
        m->committed[m->log[n].key] = m->log[n].state;
        n++;
    }
    m->log_count -= n;
    memmove(m->log, &m->log[n], m->log_count * sizeof *m->log);
}

static int keyed_is(const struct keyed *k, const struct secondary_def *def)
{
    return def->path[0] == '\0' ? k->index == def->id
                                : k->index == (def->type == SECONDARY_STRING ? 3u : 4u);
}

/* The distinct keys of an item in an index. Returns their number. */
static uint32_t keys_in(const struct state *s, const struct secondary_def *def,
                        const char *ret_texts[5])
{
    const struct keyed *all = def->path[0] == '\0' ? s->tags : s->paths;
    uint32_t n = 0, max = def->path[0] == '\0' ? 2 : 3;

    for (uint32_t i = 0; i < max; i++) {
        uint32_t known = 0;

        while (known < n && strcmp(ret_texts[known], all[i].text) != 0) {
            known++;
        }
        if (keyed_is(&all[i], def) && known == n) {
            ret_texts[n++] = all[i].text;
        }
    }
    return n;
}

#endif
