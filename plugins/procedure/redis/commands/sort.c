/* SPDX-License-Identifier: MIT
 *
 * SORT and SORT_RO. */
#include <ctype.h>

#include "commands.h"

struct sort {
    struct call *call;
    struct kvs_slice by, destination; /* ptr is NULL if there is none */
    struct kvs_slice *gets;           /* [get_count] patterns */
    uint32_t get_count;
    int64_t offset, count; /* a negative count means all */
    int is_alpha, is_descending, keeps_order;
    struct kvs_buf key; /* the last one that a pattern has named */
};

struct element {
    struct kvs_slice compared; /* must be first; see struct sorted */
    struct kvs_slice value;
};

static int options_parse(struct call *c, struct sort *s)
{
    for (uint32_t i = 2; i < c->argc; i++) {
        if (arg_is(c, i, "asc") || arg_is(c, i, "desc")) {
            s->is_descending = arg_is(c, i, "desc");
        } else if (arg_is(c, i, "alpha")) {
            s->is_alpha = 1;
        } else if (i + 2 < c->argc && arg_is(c, i, "limit")) {
            if (!arg_integer(c, i + 1, &s->offset) || !arg_integer(c, i + 2, &s->count)) {
                return 0;
            }
            i += 2;
        } else if (i + 1 < c->argc && arg_is(c, i, "by")) {
            s->by = c->argv[++i];
            s->keeps_order |= memchr(s->by.ptr, '*', s->by.len) == NULL;
        } else if (i + 1 < c->argc && arg_is(c, i, "get")) {
            s->gets[s->get_count++] = c->argv[++i];
        } else if (i + 1 < c->argc && arg_is(c, i, "store") && call_has(c, STORES)) {
            s->destination = c->argv[++i];
        } else {
            return refuse(c, SYNTAX_ERROR);
        }
    }
    if (s->get_count == 0) {
        s->gets[s->get_count++] = kvs_slice_str("#");
    }
    return 1;
}

/* The value that a pattern such as #, weight:* or user:*->age names; ptr is NULL if there is
 * none. */
static struct kvs_slice look_up(struct sort *s, struct kvs_slice pattern, struct kvs_slice element)
{
    const char *star = memchr(pattern.ptr, '*', pattern.len), *end = pattern.ptr + pattern.len,
               *arrow = star;
    struct kvs_slice none = {NULL, 0}, key;
    struct field f;
    struct call *c = s->call;
    struct collection k;
    struct value v;

    if (!call_spend(c, 1 + pattern.len / STEP_SIZE) || star == NULL) {
        return kvs_slice_eq_str(pattern, "#") ? element : none;
    }
    while (arrow < end && (end - arrow < 3 || arrow[0] != '-' || arrow[1] != '>')) {
        arrow++;
    }
    s->key.len = 0;
    kvs_buf_append(&s->key, pattern.ptr, (size_t)(star - pattern.ptr));
    kvs_buf_append(&s->key, element.ptr, element.len);
    kvs_buf_append(&s->key, star + 1, (size_t)(arrow - star - 1));
    key = kvs_buf_slice(&s->key);
    if (!call_check(c, s->key.failed ? FAILURE_MEMORY : 0) ||
        (c->request->bound != BOUND_NONE && !slot_admit(c->request, redis_key_slot(key), key)) ||
        !value_find(c, key, &v)) {
        return none;
    }
    if (arrow == end) {
        value_join(c, &v);
        return v.type == TYPE_STRING ? v.item.value : none;
    }
    return v.type == TYPE_HASH && collection_of(c, &v, &k) &&
                   field_find(&k, kvs_slice(arrow + 2, (size_t)(end - arrow - 2)), &f)
               ? field_join(&k, (struct pair){f.name, f.value})
               : none;
}

/* Sets what an element is sorted by. A missing weight counts as 0, or comes before all texts. */
static int element_weigh(struct sort *s, struct element *e, uint64_t *ret_order)
{
    struct kvs_slice weight = s->by.ptr == NULL ? e->value : look_up(s, s->by, e->value);
    double number = 0;

    if (s->is_alpha) {
        e->compared = weight.ptr != NULL ? weight : kvs_slice("", 0);
        *ret_order = weight.ptr != NULL;
        return 1;
    }
    weight.len = weight.len == 0 ? 0 : strnlen(weight.ptr, weight.len); /* as Redis reads it */
    while (weight.len > 1 && isspace((unsigned char)weight.ptr[0])) {
        weight = kvs_slice(weight.ptr + 1, weight.len - 1);
    }
    if (weight.len > 0 && !double_parse(weight, &number)) {
        return refuse(s->call, "ERR One or more scores can't be converted into double");
    }
    *ret_order = score_ordinal(number == 0 ? 0 : number);
    return 1;
}

/* Some of the elements, by their places in ascending order. */
struct span {
    uint64_t first, count;
};

/* Those within LIMIT. */
static struct span page_of(const struct sort *s, uint64_t len)
{
    uint64_t skipped = s->offset < 0 ? 0 : (uint64_t)s->offset < len ? (uint64_t)s->offset : len;
    uint64_t count = (uint64_t)s->count < len - skipped ? (uint64_t)s->count : len - skipped;

    return (struct span){s->is_descending ? len - skipped - count : skipped, count};
}

static int walk_past(struct walk *w, struct collection *k, uint64_t count)
{
    int more;

    if (k->type != TYPE_SET) {
        return walk_at(w, k, count, 0);
    }
    for (more = walk_all(w, k, NAMED, 0); more && count > 0; count--) {
        more = walk_next(w);
    }
    return more;
}

/* Reads a span, and returns it in ascending order, or NULL after an error. */
static struct sorted *elements_sort(struct sort *s, struct collection *k, struct span read)
{
    struct element *elements = call_alloc(s->call, (read.count + 1) * sizeof *elements);
    struct sorted *all = call_alloc(s->call, (read.count + 1) * sizeof *all);
    uint64_t n = 0;
    struct walk w;

    if (elements == NULL || all == NULL) {
        return NULL;
    }
    for (int more = read.count > 0 && walk_past(&w, k, read.first); more;
         more = ++n < read.count && walk_next(&w)) {
        struct element *e = &elements[n];

        e->value = k->type == TYPE_LIST  ? w.value
                   : k->type == TYPE_SET ? w.name
                                         : scored_of(w.name).member;
        e->compared = e->value;
        all[n] = (struct sorted){n, &e->compared};
        if (!s->keeps_order && !element_weigh(s, e, &all[n].order)) {
            return NULL;
        }
    }
    return call_check(s->call, n == read.count ? 0 : FAILURE_DAMAGED) && names_sort(s->call, all, n)
               ? all
               : NULL;
}

/* Replies with what GET names for the elements of the page, or stores it. */
static void results_give(struct sort *s, const struct sorted *all, uint64_t len)
{
    uint64_t count = len * s->get_count;
    struct kvs_slice *stored = NULL;
    struct call *c = s->call;
    struct collection list;

    if (s->destination.ptr == NULL) {
        reply_array(c->out, count);
    } else if (call_check(c, count / BLOCK_COUNT > c->txn->writes_max ? FAILURE_WRITE_LIMIT : 0)) {
        stored = call_alloc(c, (count + 1) * sizeof *stored);
    }
    for (uint64_t i = 0; i < count && !call_has_failed(c); i++) {
        uint64_t at = i / s->get_count;
        const struct element *e =
            (const struct element *)all[s->is_descending ? len - 1 - at : at].name;
        struct kvs_slice value = look_up(s, s->gets[i % s->get_count], e->value);

        if (stored != NULL) {
            stored[i] = value.ptr != NULL ? value : kvs_slice("", 0);
        } else {
            value.ptr != NULL ? reply_bulk(c->out, value) : reply_null(c->out);
        }
    }
    if (stored != NULL) {
        collection_new(c, item_key(c, s->destination), TYPE_LIST, &list);
        list_push_all(&list, HIGH, stored, count);
        collection_save(&list);
        reply_count(c->out, count);
    }
}

void cmd_sort(struct call *c)
{
    struct sort s = {.call = c, .count = -1, .gets = call_alloc(c, c->argc * sizeof *s.gets)};
    const struct sorted *all;
    struct span page, read;
    struct collection k;
    struct value v;

    drafts_write(c->request); /* patterns may name any string */
    if (s.gets == NULL || !options_parse(c, &s)) {
        return;
    }
    if (!value_find(c, c->argv[1], &v)) {
        collection_new(c, v.item.key, TYPE_LIST, &k);
    } else if (v.type != TYPE_LIST && v.type != TYPE_SET && v.type != TYPE_ZSET) {
        (void)refuse(c, WRONG_TYPE);
        return;
    } else if (!collection_of(c, &v, &k)) {
        return;
    }
    /* A set has no order to keep. Redis gives it one where the result may be written. */
    if (s.keeps_order && k.type == TYPE_SET &&
        (s.destination.ptr != NULL || c->place == CALL_IN_SCRIPT)) {
        s.by = kvs_slice(NULL, 0);
        s.is_alpha = 1;
        s.keeps_order = 0;
    }
    buf_init(&s.key, c->request->db);
    page = page_of(&s, k.count);
    read = s.keeps_order ? page : (struct span){0, k.count};
    all = elements_sort(&s, &k, read);
    if (all != NULL) {
        results_give(&s, all + (page.first - read.first), page.count);
    }
    kvs_buf_fini(&s.key);
}
