/* SPDX-License-Identifier: MIT
 *
 * Commands for hashes; see store/fields.c. Those for the deadlines of fields are in deadlines.c. */
#include <math.h>

#include "commands.h"

static int hash_open(struct call *c, struct collection *ret)
{
    return collection_open(c, c->argv[1], TYPE_HASH, ret);
}

static struct pair entry_of(const struct field *f)
{
    return (struct pair){f->name, f->value};
}

void reply_field(struct collection *k, const struct field *f)
{
    if (f->value.ptr != NULL) {
        reply_field_value(k, entry_of(f));
    } else {
        reply_null(k->call->out);
    }
}

static void field_get(struct collection *k, struct kvs_slice name)
{
    struct field f;

    (void)field_find(k, name, &f);
    reply_field(k, &f);
}

void cmd_hget(struct call *c)
{
    struct collection k;

    if (hash_open(c, &k)) {
        field_get(&k, c->argv[2]);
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
        field_get(&k, c->argv[i]);
    }
}

void cmd_hexists(struct call *c)
{
    struct collection k;
    struct field f;

    if (hash_open(c, &k)) {
        reply_int(c->out, field_find(&k, c->argv[2], &f));
    }
}

void cmd_hstrlen(struct call *c)
{
    struct collection k;
    struct field f;

    if (hash_open(c, &k)) {
        reply_count(c->out, field_find(&k, c->argv[2], &f) ? field_len(&k, entry_of(&f)) : 0);
    }
}

void cmd_hlen(struct call *c)
{
    struct collection k;

    if (hash_open(c, &k)) {
        reply_count(c->out, fields_count(&k));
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
    if (k.long_item_count > 0 && !call_has(c, NO_VALUES)) {
        (void)reply_widen(c); /* wherever the long value comes */
    }
    for (int more = walk_all(&w, &k, NAMED, WALK_FLEETING); more; more = walk_next(&w)) {
        if (field_is_expired(&k, w.name)) {
            continue;
        }
        count++;
        if (!call_has(c, NO_NAMES)) {
            reply_bulk(c->out, w.name);
        }
        if (!call_has(c, NO_VALUES)) {
            reply_field_value(&k, (struct pair){w.name, w.value});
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
    uint64_t count = 0;
    struct field f;

    for (uint32_t i = 2; i < c->argc; i += 2) {
        int is_new = !field_find(k, c->argv[i], &f);

        if (is_new || !call_has(c, ONLY_NEW)) {
            field_put(k, &f, c->argv[i + 1], 0);
        }
        count += (uint64_t)is_new;
    }
    if (call_has(c, SAYS_OK)) {
        reply_ok(c->out);
    } else {
        reply_count(c->out, count);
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
    struct collection k;
    struct field f;
    uint64_t before;

    if (!collection_open(c, c->argv[1], call_type(c), &k)) {
        return;
    }
    before = k.count;
    for (uint32_t i = 2; i < c->argc; i++) {
        if (field_find(&k, c->argv[i], &f)) {
            field_delete(&k, &f);
        }
    }
    collection_save(&k);
    reply_count(c->out, before - k.count);
}

void cmd_hgetdel(struct call *c)
{
    struct collection k;
    struct field f;
    int64_t count;

    if (!(arg_is(c, 2, "fields") || refuse(c, SYNTAX_ERROR)) || !arg_integer(c, 3, &count) ||
        !(count == c->argc - 4 || refuse(c, WRONG_FIELD_COUNT)) || !hash_open(c, &k)) {
        return;
    }
    reply_array(c->out, c->argc - 4);
    for (uint32_t i = 4; i < c->argc; i++) {
        int is_found = field_find(&k, c->argv[i], &f);

        reply_field(&k, &f);
        if (is_found) {
            field_delete(&k, &f);
        }
    }
    collection_save(&k);
}

static void field_change(struct collection *k, const struct field *f, struct kvs_slice value)
{
    field_put(k, f, value, f->at_ms);
    collection_save(k);
}

/* Returns the new length of a value that is not long yet. */
static uint64_t short_value_write(struct collection *k, const struct field *f, uint64_t offset,
                                  struct kvs_slice bytes)
{
    size_t len = offset + bytes.len > f->value.len ? offset + bytes.len : f->value.len;
    char *room = call_alloc(k->call, len + 1);

    if (room == NULL) {
        return 0;
    }
    if (f->value.len > 0) {
        memcpy(room, f->value.ptr, f->value.len);
    }
    memcpy(room + offset, bytes.ptr, bytes.len);
    field_change(k, f, kvs_slice(room, len));
    return len;
}

/* With this, a long value can be sent in requests of a size that HTTP allows. */
void cmd_hsetrange(struct call *c)
{
    struct long_value v;
    struct collection k;
    struct field f;
    int64_t offset;
    int is_long;

    if (!arg_integer(c, 3, &offset) || !hash_open(c, &k)) {
        return;
    }
    is_long = field_find(&k, c->argv[2], &f) && long_value_find(&k, entry_of(&f), &v);
    if (offset < 0 || (uint64_t)offset > (is_long ? v.len : f.value.len)) {
        (void)refuse(c, "ERR offset is out of range: it must not be beyond the end of the value");
        return;
    }
    if (!is_long) {
        reply_count(c->out, short_value_write(&k, &f, (uint64_t)offset, c->argv[4]));
        return;
    }
    if (call_check(c, c->txn->value_size_max < KVS_VALUE_SIZE_MAX ? FAILURE_VALUE_SIZE : 0)) {
        long_value_write(&k, f.name, &v, (uint64_t)offset, c->argv[4]);
        collection_save(&k);
        reply_count(c->out, v.len);
    }
}

void cmd_hincrby(struct call *c)
{
    char text[NUMBER_TEXT_SIZE];
    int64_t amount, sum = 0;
    struct collection k;
    struct field f;

    if (!arg_integer(c, 3, &amount) || !hash_open(c, &k)) {
        return;
    }
    if (field_find(&k, c->argv[2], &f) && !integer_parse(f.value, &sum)) {
        (void)refuse(c, "ERR hash value is not an integer");
    } else if (__builtin_add_overflow(sum, amount, &sum)) {
        (void)refuse(c, "ERR increment or decrement would overflow");
    } else {
        field_change(&k, &f, integer_text(sum, text));
        reply_int(c->out, sum);
    }
}

void cmd_hincrbyfloat(struct call *c)
{
    struct kvs_slice sum;
    struct collection k;
    struct field f;
    double amount;

    if (double_parse(c->argv[3], &amount) && isinf(amount)) {
        (void)refuse(c, "ERR value is NaN or Infinity");
        return;
    }
    if (!hash_open(c, &k)) {
        return;
    }
    (void)field_find(&k, c->argv[2], &f);
    if (floats_add(c, f.value, c->argv[3], "ERR hash value is not a float", &sum)) {
        field_change(&k, &f, sum);
        reply_bulk(c->out, sum);
    }
}
