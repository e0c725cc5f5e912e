/* SPDX-License-Identifier: MIT
 *
 * Commands for hashes: a NAMED entry for each field. */
#include <math.h>

#include "commands.h"

static int hash_open(struct call *c, struct collection *ret)
{
    return collection_open(c, c->argv[1], TYPE_HASH, ret);
}

static void reply_field(struct collection *k, struct kvs_slice field)
{
    struct kvs_slice value;

    if (entry_get(k, NAMED, field, &value)) {
        reply_bulk(k->call->out, value);
    } else {
        reply_null(k->call->out);
    }
}

void cmd_hget(struct call *c)
{
    struct collection k;

    if (hash_open(c, &k)) {
        reply_field(&k, c->argv[2]);
    }
}

void cmd_hmget(struct call *c)
{
    struct collection k;

    if (!hash_open(c, &k)) {
        return;
    }
    reply_array(c->out, c->argc - 2);
    for (uint32_t i = 2; i < c->argc; i++) {
        reply_field(&k, c->argv[i]);
    }
}

void cmd_hexists(struct call *c)
{
    struct kvs_slice value;
    struct collection k;

    if (hash_open(c, &k)) {
        reply_int(c->out, entry_get(&k, NAMED, c->argv[2], &value));
    }
}

void cmd_hstrlen(struct call *c)
{
    struct kvs_slice value;
    struct collection k;

    if (hash_open(c, &k)) {
        reply_count(c->out, entry_get(&k, NAMED, c->argv[2], &value) ? value.len : 0);
    }
}

void cmd_hlen(struct call *c)
{
    struct collection k;

    if (hash_open(c, &k)) {
        reply_count(c->out, k.count);
    }
}

void cmd_hgetall(struct call *c)
{
    size_t at = c->out->buf->len;
    struct collection k;
    uint64_t count = 0;
    struct walk w;

    if (!hash_open(c, &k)) {
        return;
    }
    for (int more = walk_all(&w, &k, NAMED, 0); more; more = walk_next(&w), count++) {
        if (!call_has(c, NO_NAMES)) {
            reply_bulk(c->out, w.name);
        }
        if (!call_has(c, NO_VALUES)) {
            reply_bulk(c->out, w.value);
        }
    }
    reply_head_at(c->out, at, c->variant == 0 ? AS_MAP : AS_ARRAY, count);
}

/* ---- writes ---------------------------------------------------------------------------------- */

static int has_pairs(struct call *c)
{
    if (c->argc % 2 != 0) {
        reply_wrong_arity(c->out, c->command->name);
    }
    return c->argc % 2 == 0;
}

static void fields_set(struct call *c, struct collection *k)
{
    uint64_t before = k->count;
    struct kvs_slice old;

    for (uint32_t i = 2; i < c->argc; i += 2) {
        int is_new = !entry_get(k, NAMED, c->argv[i], &old);

        if (is_new || !call_has(c, ONLY_NEW)) {
            entry_put(k, NAMED, c->argv[i], c->argv[i + 1]);
        }
        k->count += (uint64_t)is_new;
    }
    if (call_has(c, SAYS_OK)) {
        reply_ok(c->out);
    } else {
        reply_count(c->out, k->count - before);
    }
}

void cmd_hset(struct call *c)
{
    struct collection k;

    if (!has_pairs(c) || !hash_open(c, &k)) {
        return;
    }
    do {
        entries_foresee(&k, 2);
        fields_set(c, &k);
    } while (series_next(c) && has_pairs(c));
    collection_save(&k);
}

void cmd_remove_members(struct call *c)
{
    struct kvs_slice old;
    struct collection k;
    uint64_t before;

    if (!collection_open(c, c->argv[1], call_type(c), &k)) {
        return;
    }
    before = k.count;
    for (uint32_t i = 2; i < c->argc; i++) {
        if (entry_get(&k, NAMED, c->argv[i], &old)) {
            entry_delete(&k, NAMED, c->argv[i]);
            k.count--;
        }
    }
    collection_save(&k);
    reply_count(c->out, before - k.count);
}

void cmd_hgetdel(struct call *c)
{
    struct kvs_slice old;
    struct collection k;
    int64_t count;

    if (!(arg_is(c, 2, "fields") || refuse(c, SYNTAX_ERROR)) || !arg_integer(c, 3, &count) ||
        !(count == c->argc - 4 || refuse(c, "ERR numfields should be greater than 0 and match the "
                                            "provided number of fields")) ||
        !hash_open(c, &k)) {
        return;
    }
    reply_array(c->out, c->argc - 4);
    for (uint32_t i = 4; i < c->argc; i++) {
        if (entry_get(&k, NAMED, c->argv[i], &old)) {
            reply_bulk(c->out, old);
            entry_delete(&k, NAMED, c->argv[i]);
            k.count--;
        } else {
            reply_null(c->out);
        }
    }
    collection_save(&k);
}

static void field_change(struct collection *k, struct kvs_slice old, struct kvs_slice value)
{
    k->count += old.ptr == NULL;
    entry_put(k, NAMED, k->call->argv[2], value);
    collection_save(k);
}

void cmd_hincrby(struct call *c)
{
    char text[NUMBER_TEXT_SIZE];
    int64_t amount, sum = 0;
    struct kvs_slice old;
    struct collection k;

    if (!arg_integer(c, 3, &amount) || !hash_open(c, &k)) {
        return;
    }
    if (entry_get(&k, NAMED, c->argv[2], &old) && !integer_parse(old, &sum)) {
        (void)refuse(c, "ERR hash value is not an integer");
    } else if (__builtin_add_overflow(sum, amount, &sum)) {
        (void)refuse(c, "ERR increment or decrement would overflow");
    } else {
        field_change(&k, old, integer_text(sum, text));
        reply_int(c->out, sum);
    }
}

void cmd_hincrbyfloat(struct call *c)
{
    struct kvs_slice old, sum;
    struct collection k;
    double amount;

    if (double_parse(c->argv[3], &amount) && isinf(amount)) {
        (void)refuse(c, "ERR value is NaN or Infinity");
        return;
    }
    if (!hash_open(c, &k)) {
        return;
    }
    (void)entry_get(&k, NAMED, c->argv[2], &old);
    if (floats_add(c, old, c->argv[3], "ERR hash value is not a float", &sum)) {
        field_change(&k, old, sum);
        reply_bulk(c->out, sum);
    }
}
