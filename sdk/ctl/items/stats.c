/* SPDX-License-Identifier: MIT
 *
 * The options --stats and --group-by of lists and queries. Servers describe one page at a time, so
 * this file adds the pages up, with the servers' own arithmetic. */
#include <stdlib.h>

#include "items/items.h"
#include "items/numbers.h"

#define PATHS_MAX 4u

static struct kvs_slice number_in(const json_t *o, const char *name)
{
    return kvs_slice_str(exact_text(json_object_get(o, name)));
}

static void add_number(json_t *total, const json_t *more, const char *name)
{
    struct kvs_slice a = number_in(total, name), b = number_in(more, name);
    struct kvs_arena arena;

    if (a.ptr == NULL || b.ptr == NULL) {
        return;
    }
    kvs_arena_init(&arena, &ctl_heap, NULL, 0);
    need_memory(json_object_set_new(total, name, exact_parse(numbers_add(&arena, a, b))) == 0);
    kvs_arena_fini(&arena);
}

/* Keeps the greater number if sign is 1, and the lesser if it is -1. */
static void keep_extreme(json_t *total, const json_t *more, const char *name, int sign)
{
    struct kvs_slice a = number_in(total, name), b = number_in(more, name);

    if (b.ptr != NULL && (a.ptr == NULL || numbers_compare(b, a) * sign > 0)) {
        need_memory(json_object_set(total, name, json_object_get(more, name)) == 0);
    }
}

/* Returns a text that groups with equal values share. */
static struct kvs_slice name_of(struct kvs_arena *arena, const json_t *by)
{
    struct kvs_buf name;

    kvs_buf_init(&name, &ctl_heap, &ctl_memory);
    kvs_buf_append_str(&name, "by"); /* so that it is never empty */
    for (size_t i = 0; i < json_array_size(by); i++) {
        const char *number = exact_text(json_array_get(by, i));
        char *text = json_dumps(json_array_get(by, i), JSON_ENCODE_ANY | JSON_SORT_KEYS);
        struct kvs_slice bytes =
            number == NULL ? kvs_slice_str(text) : number_normalize(arena, kvs_slice_str(number));

        need_memory(text != NULL);
        kvs_buf_printf(&name, ",%zu:", bytes.len);
        kvs_buf_append(&name, bytes.ptr, bytes.len);
        free(text);
    }
    return kvs_arena_keep(arena, &name);
}

static void add_group(json_t *totals, json_t *group)
{
    const json_t *stats = json_object_get(group, "stats");
    struct kvs_arena arena;
    struct kvs_slice name;
    json_t *total;

    kvs_arena_init(&arena, &ctl_heap, NULL, 0);
    name = name_of(&arena, json_object_get(group, "by"));
    total = json_object_getn(totals, name.ptr, name.len);
    need_memory(total != NULL || json_object_setn_nocheck(totals, name.ptr, name.len, group) == 0);
    kvs_arena_fini(&arena);
    if (total == NULL) {
        return;
    }
    add_number(total, group, "count");
    for (size_t i = 0; i < json_array_size(stats); i++) {
        json_t *one = json_array_get(json_object_get(total, "stats"), i);

        add_number(one, json_array_get(stats, i), "count");
        add_number(one, json_array_get(stats, i), "sum");
        keep_extreme(one, json_array_get(stats, i), "min", -1);
        keep_extreme(one, json_array_get(stats, i), "max", 1);
    }
}

static void add_row(struct ctl *ctl, struct table *t, const json_t *group)
{
    static const char *const NAMES[] = {"sum", "min", "max"};
    const json_t *by = json_object_get(group, "by"), *stats = json_object_get(group, "stats");
    const char *cells[2 + 3 * PATHS_MAX] = {NULL};
    size_t n = 0;

    if (option_set(ctl, "group-by")) {
        cells[n++] = exact_json(ctl, json_array_size(by) == 1 ? json_array_get(by, 0) : by);
    }
    cells[n++] = number_in(group, "count").ptr;
    for (size_t i = 0; i < 3 * json_array_size(stats) && n < KVS_ARRAY_COUNT(cells); i++) {
        const char *number = number_in(json_array_get(stats, i / 3), NAMES[i % 3]).ptr;

        cells[n++] = number == NULL ? "-" : number;
    }
    table_row(t, ' ', cells);
}

static void print_groups(struct ctl *ctl, json_t *totals)
{
    const json_t *first = json_object_iter_value(json_object_iter(totals));
    size_t path_count = json_array_size(json_object_get(first, "stats"));
    const char *columns = option_set(ctl, "group-by") ? "GROUP|>ITEMS" : ">ITEMS";
    struct table t;

    for (size_t i = 0; i < path_count && i < PATHS_MAX; i++) {
        columns = textf(ctl, "%s|>SUM|>MIN|>MAX", columns);
    }
    table_begin(&t, ctl, columns);
    for (void *at = json_object_iter(totals); at != NULL; at = json_object_iter_next(totals, at)) {
        if (for_people(ctl)) {
            add_row(ctl, &t, json_object_iter_value(at));
        } else {
            put_json(ctl, json_object_iter_value(at));
        }
    }
    if (t.row_count > 0) {
        table_print(&t);
    } else if (for_people(ctl)) {
        (void)printf("%s: no matching items in %s.\n", cluster_name(ctl), ctl->line.words[0]);
    }
}

enum outcome stats_run(struct ctl *ctl, const struct kvs_query *q)
{
    json_t *totals = json_object();
    struct kvs_result *r = NULL;
    enum outcome how = DONE;

    do {
        struct kvs_result *before = r;
        const json_t *groups;
        json_t *page;

        (void)kvs_stats_run(ctl->client, ctl->line.words[0], q, option_text(ctl, "stats"),
                            option_text(ctl, "group-by"), before == NULL ? NULL : before->next, &r);
        kvs_result_free(before);
        page = r->code == 0 ? exact_parse(r->body) : NULL;
        groups = json_object_get(page, "groups");
        for (size_t i = 0; i < json_array_size(groups); i++) {
            add_group(totals, json_array_get(groups, i));
        }
        json_decref(page);
    } while (r->code == 0 && r->next != NULL);
    if (r->code == 0) {
        print_groups(ctl, totals);
    } else {
        how = fail_query(ctl, q, r);
    }
    kvs_result_free(r);
    json_decref(totals);
    return how;
}
