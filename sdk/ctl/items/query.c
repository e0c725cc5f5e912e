/* SPDX-License-Identifier: MIT
 *
 * kvsctl items list, query: many items, by key or by an index. */
#include "items/items.h"

#define SHOWN_MAX 100u /* lines shown to people, unless --all is given */
#define CHUNK     1000u

#define LIVE_LIMIT_MAX 100u

/* The items of a list. With --limit or --cursor, it reads one page at a time, so that the last page
 * ends at the limit. Otherwise an iterator reads ahead. */
struct listing {
    struct ctl *ctl;
    struct kvs_query query;
    struct kvs_iter *it;     /* or NULL */
    struct kvs_result *page; /* without an iterator: the last one, or NULL */
    size_t at;               /* in its items */
    uint64_t left;           /* items until the limit */
};

static void page_done(void *arg, struct kvs_result *take_result)
{
    ((struct listing *)arg)->page = take_result;
}

static int page_read(struct listing *l)
{
    struct kvs_result *before = l->page;
    const char *cursor = before != NULL ? before->next : option_text(l->ctl, "cursor");

    l->query.page_items = (uint32_t)(l->left < CHUNK ? l->left : CHUNK);
    l->page = NULL;
    l->at = 0;
    need_memory(kvs_page_start(l->ctl->client, l->ctl->line.words[0], &l->query,
                               cursor != NULL && *cursor == '\0' ? NULL : cursor, page_done,
                               l) == 0);
    kvs_result_free(before);
    while (l->page == NULL) {
        (void)kvs_client_wait(l->ctl->client, -1);
    }
    return l->page->code;
}

/* Like kvs_iter_next. */
static int listing_next(struct listing *l, const struct kvs_item **ret_item)
{
    int rc = 0;

    if (l->it != NULL) {
        return kvs_iter_next(l->it, ret_item);
    }
    while (rc == 0 &&
           (l->page == NULL || (l->at == l->page->item_count && l->page->next != NULL))) {
        rc = page_read(l);
    }
    *ret_item = rc == 0 && l->at < l->page->item_count ? &l->page->items[l->at++] : NULL;
    l->left -= *ret_item != NULL;
    return rc;
}

/* Shortens a value to one line. */
static const char *glance(struct ctl *ctl, struct kvs_slice value)
{
    size_t len = value.len > 200 ? 200 : value.len;
    char *out;

    if (!is_text(value)) {
        return "not text";
    }
    while (len < value.len && len > 0 && ((unsigned char)value.ptr[len] & 0xc0u) == 0x80u) {
        len--;
    }
    out = kvs_arena_strdup(&ctl->arena, kvs_slice(value.ptr, len));
    for (char *p = out; *p != '\0'; p++) {
        *p = *p == '\n' || *p == '\t' || *p == '\r' ? ' ' : *p;
    }
    return out;
}

static void put_item(const struct ctl *ctl, const struct kvs_item *item, struct kvs_buf *line)
{
    if (ctl->output != OUTPUT_NAME) {
        (void)put_json_line(stdout, ctl->out_tty, item->json);
        return;
    }
    kvs_buf_clear(line);
    key_append(line, item->key);
    kvs_buf_append_str(line, "\n");
    (void)fwrite(line->ptr, 1, line->len, stdout);
}

/* Prints all items, one per line. */
static int list_for_programs(const struct ctl *ctl, struct listing *l, uint64_t limit)
{
    const struct kvs_item *item;
    struct kvs_buf line;
    uint64_t count = 0;
    int rc = 0;

    kvs_buf_init(&line, &ctl_heap, &ctl_memory);
    while ((limit == 0 || count++ < limit) && (rc = listing_next(l, &item)) == 0 && item != NULL &&
           !ferror(stdout)) {
        put_item(ctl, item, &line);
    }
    kvs_buf_fini(&line);
    return rc;
}

/* Prints the line above the items. `more` is set if there may be further items. */
static void say_head(struct ctl *ctl, size_t count, int more)
{
    const char *table = ctl->line.words[0];
    int some = option_set(ctl, "prefix") || option_set(ctl, "start") || option_set(ctl, "end") ||
               option_set(ctl, "partition-key") || option_set(ctl, "where") ||
               ctl->line.word_count > 1;

    if (count == 0) {
        (void)printf("%s: %s %s.\n", cluster_name(ctl),
                     some ? "no matching items in" : "no items in", table);
    } else if (more) {
        (void)printf("%s: the first %s of %s.\n\n", cluster_name(ctl),
                     count == 1 ? "item" : plural(ctl, count, "", "items"), table);
    } else {
        (void)printf("%s: %s in %s.\n\n", cluster_name(ctl),
                     some ? plural(ctl, count, "matching item", "matching items")
                          : plural(ctl, count, "item", "items"),
                     table);
    }
}

/* Prints a table with the first SHOWN_MAX items, or with as many as --limit or --all ask for. Long
 * tables are printed in parts, so that the first items appear immediately. */
static int list_for_people(struct ctl *ctl, struct listing *l, uint64_t limit)
{
    int all = option_set(ctl, "all"), rc = 0;
    uint64_t most = all || limit != 0 ? CHUNK : SHOWN_MAX, count = 0;
    const struct kvs_item *item = NULL;
    struct table t;

    table_begin(&t, ctl, "KEY|EXPIRES|>SIZE|VALUE");
    while ((limit == 0 || count < limit) && (rc = listing_next(l, &item)) == 0 && item != NULL) {
        if (count == most && !all && limit == 0) {
            break;
        }
        if (count > 0 && count % CHUNK == 0) {
            if (!t.headed) {
                (void)printf("%s: items of %s.\n\n", cluster_name(ctl), ctl->line.words[0]);
            }
            table_print(&t);
        }
        TABLE_ROW(&t, ' ', key_text(ctl, item->key),
                  item->expires_at_ms == 0 ? "never" : time_text(ctl, item->expires_at_ms),
                  bytes_text(ctl, item->value.len), glance(ctl, item->value));
        count++;
    }
    if (rc != 0) {
        return rc;
    }
    if (!t.headed) {
        say_head(ctl, count, item != NULL);
    }
    table_print(&t);
    if (item != NULL && limit == 0) {
        (void)printf("\nMore follow (--all shows them).\n");
    }
    return 0;
}

static enum outcome no_index(struct ctl *ctl, const char *table, const char *index)
{
    const json_t *o = ctl_peek(ctl, NULL, path_of(ctl, "/v1/tables/%s", table), 1000);
    const json_t *all = json_object_get(o, "indexes");
    const char *near = nearest_in(ctl, all, "name", kvs_slice_str(index));

    if (near != NULL) {
        return fail(ctl, MISSING, "%s has no index '%s'. Did you mean '%s'?", table, index, near);
    }
    if (json_array_size(all) > 0) {
        return fail(ctl, MISSING, "%s has no index '%s'. Its indexes: %s", table, index,
                    list_text(ctl, all, "name", " "));
    }
    (void)fail(ctl, MISSING, "%s has no indexes. Create one:", table);
    return advise(ctl, "kvsctl tables change %s --add-index %s:string:/%s", quoted(ctl, table),
                  quoted(ctl, index), quoted(ctl, index));
}

enum outcome fail_query(struct ctl *ctl, const struct kvs_query *q, const struct kvs_result *r)
{
    need_memory(r != NULL);
    if (strcmp(r->problem, "index_not_found") == 0) {
        return no_index(ctl, ctl->line.words[0], q->index);
    }
    return fail_result(ctl, r);
}

static enum outcome count_run(struct ctl *ctl, const struct kvs_query *q)
{
    enum outcome how = DONE;
    struct kvs_result *r;
    uint64_t count;

    if (option_set(ctl, "limit") || option_set(ctl, "select")) {
        return fail(ctl, MISUSED, "--count does not go with --limit or --select");
    }
    if (kvs_count_run(ctl->client, ctl->line.words[0], q, &count, &r) != 0) {
        how = fail_query(ctl, q, r);
    } else if (ctl->output_given && ctl->output == OUTPUT_JSON) {
        (void)printf("{\"count\":%" PRIu64 "}\n", count);
    } else {
        (void)printf("%" PRIu64 "\n", count);
    }
    kvs_result_free(r);
    return how;
}

static enum outcome items_run(struct ctl *ctl, const struct kvs_query *q)
{
    uint64_t limit = option_number(ctl, "limit", 0);
    struct listing l = {.ctl = ctl, .query = *q, .left = limit == 0 ? UINT64_MAX : limit};
    enum outcome how = DONE;

    if (limit == 0 && !option_set(ctl, "cursor")) {
        l.query.page_items = for_people(ctl) && !option_set(ctl, "all") ? SHOWN_MAX + 1 : 0;
        need_memory(kvs_iter_begin(ctl->client, ctl->line.words[0], &l.query, &l.it) == 0);
    }
    if ((for_people(ctl) ? list_for_people(ctl, &l, limit) : list_for_programs(ctl, &l, limit)) !=
        0) {
        how = fail_query(ctl, q, l.it != NULL ? kvs_iter_result(l.it) : l.page);
    } else if (l.left == 0 && l.page != NULL && l.page->next != NULL && !ctl->quiet) {
        (void)fflush(stdout); /* a failure is reported at the end */
        (void)fprintf(stderr, "More may follow. To continue, add --cursor %s\n",
                      shown(ctl, l.page->next));
    }
    kvs_iter_end(l.it);
    kvs_result_free(l.page);
    return how;
}

/* Returns MISUSED after printing the reason if two options contradict each other. */
static enum outcome check_pairs(struct ctl *ctl)
{
    static const char *const PAIRS[][2] = {
        {"count", "cursor"},    {"stats", "cursor"},    {"stats", "limit"},
        {"stats", "select"},    {"group-by", "cursor"}, {"group-by", "limit"},
        {"group-by", "select"}, {"live", "cursor"},     {"live", "read"},
        {"live", "count"},      {"live", "stats"},      {"live", "group-by"}};

    for (size_t i = 0; i < KVS_ARRAY_COUNT(PAIRS); i++) {
        if (option_set(ctl, PAIRS[i][0]) && option_set(ctl, PAIRS[i][1])) {
            return fail(ctl, MISUSED, "--%s does not go with --%s", PAIRS[i][0], PAIRS[i][1]);
        }
    }
    return DONE;
}

static enum outcome run(struct ctl *ctl, struct kvs_query *q)
{
    if (check_pairs(ctl) != DONE) {
        return MISUSED;
    }
    q->read = (uint32_t)option_number(ctl, "read", KVS_READ_COMMITTED);
    q->partition_key = kvs_slice_str(option_text(ctl, "partition-key"));
    q->descending = (uint32_t)option_number(ctl, "order", 0);
    q->clauses = clauses_of(ctl);
    if (option_set(ctl, "stats") || option_set(ctl, "group-by")) {
        return stats_run(ctl, q);
    }
    if (option_set(ctl, "count")) {
        return count_run(ctl, q);
    }
    q->without_values = ctl->output == OUTPUT_NAME && !option_set(ctl, "select");
    if (!option_set(ctl, "live")) {
        return items_run(ctl, q);
    }
    if (option_set(ctl, "order") && option_number(ctl, "limit", 0) == 0) {
        return fail(ctl, MISUSED, "--live goes with --order only if it also has a --limit");
    }
    if (option_number(ctl, "limit", 0) > LIVE_LIMIT_MAX) {
        return fail(ctl, MISUSED, "with --live, the --limit can be at most %u", LIVE_LIMIT_MAX);
    }
    q->page_items = (uint32_t)option_number(ctl, "limit", 0);
    return live_run(ctl, q);
}

static enum outcome list_run(struct ctl *ctl)
{
    struct kvs_query q = {.index = NULL};

    if (!key_typed(ctl, option_text(ctl, "prefix"), &q.prefix) ||
        !key_typed(ctl, option_text(ctl, "start"), &q.start) ||
        !key_typed(ctl, option_text(ctl, "end"), &q.end)) {
        return MISUSED;
    }
    return run(ctl, &q);
}

static void put_left_out(struct ctl *ctl, const struct kvs_item *item, const char *reason,
                         struct kvs_buf *line)
{
    if (ctl->output == OUTPUT_NAME) {
        put_item(ctl, item, line);
        return;
    }
    kvs_buf_clear(line);
    if (for_people(ctl)) {
        key_append(line, item->key);
        kvs_buf_printf(line, ": %s\n", reason);
        need_memory(!line->failed);
        (void)fwrite(line->ptr, 1, line->len, stdout);
        return;
    }
    kvs_buf_append_str(line, "{\"reason\":");
    kvs_json_str(line, kvs_slice_str(reason));
    kvs_buf_append_str(line, ",");
    kvs_buf_append(line, item->json.ptr + 1, item->json.len - 1);
    need_memory(!line->failed);
    (void)put_json_line(stdout, ctl->out_tty, kvs_buf_slice(line));
}

/* Reads all items, and prints those that the index leaves out. */
static enum outcome left_out_run(struct ctl *ctl, const json_t *index)
{
    const char *table = ctl->line.words[0], *name = s_of(index, "name");
    const struct kvs_query q = {.read = (uint32_t)option_number(ctl, "read", KVS_READ_COMMITTED),
                                .partition_key = kvs_slice_str(option_text(ctl, "partition-key"))};
    uint64_t limit = option_number(ctl, "limit", 0), count = 0;
    const struct kvs_item *item;
    struct kvs_buf line;
    struct kvs_iter *it;
    enum outcome how;
    int rc = 0;

    need_memory(kvs_iter_begin(ctl->client, table, &q, &it) == 0);
    kvs_buf_init(&line, &ctl_heap, &ctl_memory);
    while ((limit == 0 || count < limit) && (rc = kvs_iter_next(it, &item)) == 0 && item != NULL &&
           !ferror(stdout)) {
        const char *reason = left_out_reason(index, item);

        if (reason != NULL) {
            put_left_out(ctl, item, reason, &line);
            count++;
        }
    }
    kvs_buf_fini(&line);
    need_memory(rc == 0 || kvs_iter_result(it) != NULL);
    how = rc == 0 ? DONE : fail_result(ctl, kvs_iter_result(it));
    kvs_iter_end(it);
    if (how == DONE && count == 0 && for_people(ctl)) {
        (void)printf("%s: the index %s of %s leaves no item out.\n", cluster_name(ctl), name,
                     table);
    }
    return how;
}

/* The index may also be a planned one, given as NAME:TYPE:PATH. */
static enum outcome left_out_choose(struct ctl *ctl)
{
    const char *table = ctl->line.words[0], *name = ctl->line.words[1];
    const json_t *o = ctl_get(ctl, path_of(ctl, "/v1/tables/%s", table));
    const json_t *index = find_in(json_object_get(o, "indexes"), "name", name);
    json_t *planned;
    enum outcome how;

    if (o == NULL) {
        return ctl->outcome;
    }
    if (strchr(name, ':') == NULL) {
        return index == NULL ? no_index(ctl, table, name) : left_out_run(ctl, index);
    }
    planned = index_of(ctl, name);
    how = left_out_can_judge(planned)
              ? left_out_run(ctl, planned)
              : fail(ctl, MISUSED, "'%s' is not an index such as zip:string:$.zip", name);
    json_decref(planned);
    return how;
}

static int index_has_one_member(struct ctl *ctl)
{
    const json_t *table =
        ctl_peek(ctl, NULL, path_of(ctl, "/v1/tables/%s", ctl->line.words[0]), ctl->timeout_ms);
    const json_t *index = find_in(json_object_get(table, "indexes"), "name", ctl->line.words[1]);

    return index != NULL && strchr(s_of(index, "type"), ',') == NULL;
}

static enum outcome query_run(struct ctl *ctl)
{
    static const char *const NOT_FOR_LEFT_OUT[] = {"prefix", "where", "select",   "count", "in",
                                                   "cursor", "stats", "group-by", "live"};
    struct kvs_query q = {.index = ctl->line.words[1],
                          .eq_list = values_of(ctl, "eq"),
                          .prefix = kvs_slice_str(option_text(ctl, "prefix")),
                          .from = kvs_slice_str(option_text(ctl, "from")),
                          .to = kvs_slice_str(option_text(ctl, "to"))};

    if (q.eq_list != NULL && q.eq_list[1] != NULL && index_has_one_member(ctl)) {
        return fail(ctl, MISUSED,
                    "--eq is given twice, but the index '%s' has one member. For any of several "
                    "values, use --in",
                    q.index);
    }
    if (!option_set(ctl, "left-out")) {
        return run(ctl, &q);
    }
    if (q.eq_list != NULL || q.from.ptr != NULL || q.to.ptr != NULL || option_set(ctl, "order")) {
        return fail(ctl, MISUSED, "--left-out does not go with --eq, --from, --to or --order");
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(NOT_FOR_LEFT_OUT); i++) {
        if (option_set(ctl, NOT_FOR_LEFT_OUT[i])) {
            return fail(ctl, MISUSED, "--left-out does not go with --%s", NOT_FOR_LEFT_OUT[i]);
        }
    }
    return left_out_choose(ctl);
}

#define OPTION_ORDER  "order", "asc|desc", "desc: largest first", OPTION_CHOICE
#define OPTION_WHERE  "where", "FILTER", "only values that match, as in '@.total > 10'", OPTION_TEXT
#define OPTION_COUNT  "count", NULL, "print only the number of items", OPTION_FLAG
#define OPTION_LIMIT  "limit", "N", "at most this many items", OPTION_NUMBER
#define OPTION_CURSOR "cursor", "CURSOR", "continue where --limit has ended a list", OPTION_TEXT
#define OPTION_STATS                                                                               \
    "stats", "PATHS", "print sum, minimum and maximum, as of '$.total'", OPTION_TEXT
#define OPTION_GROUP                                                                               \
    "group-by", "PATHS", "count or sum for each value of these members", OPTION_TEXT
#define OPTION_LIVE "live", NULL, "print the items, and then every difference", OPTION_FLAG
#define OPTION_PLACE                                                                               \
    "partition-key", "KEY", "only items written with this partition key", OPTION_TEXT

static const struct option_row LIST_OPTIONS[] = {
    {"prefix", "KEY", "keys that start with this", OPTION_TEXT},
    {"start", "KEY", "start at this key", OPTION_TEXT},
    {"end", "KEY", "stop before this key", OPTION_TEXT},
    {OPTION_ORDER},
    {OPTION_WHERE},
    {OPTION_SELECT},
    {OPTION_COUNT},
    {OPTION_STATS},
    {OPTION_GROUP},
    {OPTION_LIVE},
    {OPTION_LIMIT},
    {OPTION_CURSOR},
    {OPTION_PLACE},
    {OPTION_READ},
    {OPTION_E},
    {NULL, NULL, NULL, 0},
};

static const struct option_row QUERY_OPTIONS[] = {
    {"eq", "VALUE",
     "exactly this value; for a compound index,\nrepeat it for each of the first members",
     OPTION_TEXT},
    {"in", "VALUE", "any of these values, for the member after\nthose of --eq; repeatable",
     OPTION_TEXT},
    {"from", "VALUE", "at least this value", OPTION_TEXT},
    {"to", "VALUE", "less than this value", OPTION_TEXT},
    {"prefix", "VALUE", "values that start with this", OPTION_TEXT},
    {OPTION_ORDER},
    {OPTION_WHERE},
    {OPTION_SELECT},
    {OPTION_COUNT},
    {OPTION_STATS},
    {OPTION_GROUP},
    {OPTION_LIVE},
    {"left-out", NULL, "the items that it cannot hold, and why", OPTION_FLAG},
    {OPTION_LIMIT},
    {OPTION_CURSOR},
    {OPTION_PLACE},
    {OPTION_READ},
    {NULL, NULL, NULL, 0},
};

const struct command QUERY_COMMANDS[] = {
    {"items", "list", "TABLE", "list items by key", LIST_OPTIONS,
     "kvsctl items list notes --prefix f\n"
     "kvsctl items list notes --prefix f -o json | jq -r .key\n"
     "kvsctl items list desk --where '@.status == \"open\"' --count\n"
     "kvsctl items list orders --stats '$.total' --group-by '$.status'",
     list_run, 0, "--prefix "},
    {"items", "query", "TABLE INDEX", "find items by a secondary index", QUERY_OPTIONS,
     "kvsctl items query notes color --eq red\n"
     "kvsctl items query products price --from 10 --to 20 --order desc\n"
     "kvsctl items query desk inbox --eq ann --eq open --select '$.title'\n"
     "kvsctl items query desk inbox --eq ann --in open --in waiting --live",
     query_run, 0, "--eq "},
    {.noun = NULL},
};
