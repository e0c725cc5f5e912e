/* SPDX-License-Identifier: MIT
 *
 * Follows a table that has too many partitions for one request; see "Watches" in protocol.md. Its
 * cursor has one for each range of partitions, as in "0-255.AQ,256-259~start". */
#include <jansson.h>

#include "client_private.h"

#define PARTITIONS_MAX 256  /* in one request */
#define ROUND_MS       200u /* how long one round through all ranges waits without changes */
#define COPYING        '~'
#define FOLLOWING      '.'

/* The parts of a cursor: those of its first range, and the other ranges. */
struct ranges {
    struct kvs_slice partitions, cursor;
    char state;
    const char *others;
};

int feed_has_ranges(const char *cursor)
{
    return cursor != NULL && strchr(cursor, ',') != NULL;
}

static struct ranges ranges_of(const char *cursor)
{
    size_t end = strcspn(cursor, ","), mark = strcspn(cursor, ".~,");
    size_t begin = mark < end ? mark + 1 : end;

    return (struct ranges){.partitions = kvs_slice(cursor, mark),
                           .cursor = kvs_slice(cursor + begin, end - begin),
                           .state = cursor[mark] == COPYING ? COPYING : FOLLOWING,
                           .others = cursor + end + 1};
}

/* The range that was read becomes the last. Only the last copy to end reports that. */
static int read_range(struct call *call)
{
    struct record *rec = call->record;
    struct ranges ranges = ranges_of(call->data);
    struct kvs_item *items;
    size_t count = 0;
    int rc = answer_page(rec, answer_of(rec));

    if (rc != 0 || rec->r.next == NULL) {
        return rc != 0 ? rc : KVS_EPEER;
    }
    items = (struct kvs_item *)(uintptr_t)rec->r.items; /* the record owns them */
    for (size_t i = 0; i < rec->r.item_count; i++) {
        ranges.state = items[i].change == KVS_CHANGE_COPIED ? FOLLOWING : ranges.state;
        if (items[i].change != KVS_CHANGE_COPIED || strchr(ranges.others, COPYING) == NULL) {
            items[count++] = items[i];
        }
    }
    rec->r.item_count = count;
    rec->r.next =
        kvs_arena_printf(&rec->arena, "%s,%.*s%c%s", ranges.others, (int)ranges.partitions.len,
                         ranges.partitions.ptr, ranges.state, rec->r.next);
    return rec->r.next == NULL ? KVS_ENOMEM : 0;
}

uint64_t feed_range_ask(struct call *call, const struct page_ask *ask, struct kvs_buf *path)
{
    struct ranges ranges = ranges_of(ask->cursor);
    uint32_t count = 1;

    for (const char *p = ask->cursor; *p != '\0'; p++) {
        count += *p == ',';
    }
    call->data = kvs_arena_strdup(&call->record->arena, kvs_slice_str(ask->cursor));
    call->no_memory |= call->data == NULL;
    call->read = read_range;
    query_bytes(path, "partitions", ranges.partitions);
    query_bytes(path, "after", ranges.cursor.len == 0 ? kvs_slice(NULL, 0) : ranges.cursor);
    return ask->idle_count < count || ranges.state == COPYING ? 0 : ROUND_MS / count + 1;
}

/* Writes a cursor with the ranges of this table. Returns their number, or 0 if it needs none. */
static uint32_t ranges_write(struct kvs_buf *b, struct kvs_slice table_json, int copies)
{
    json_t *table = json_loadb(table_json.ptr, table_json.len, 0, NULL);
    json_int_t partitions = json_integer_value(json_object_get(table, "partitions"));
    json_int_t roots = json_integer_value(json_object_get(table, "roots")), step;
    uint32_t count = 0;

    json_decref(table);
    if (partitions <= PARTITIONS_MAX || partitions > UINT16_MAX + 1) {
        return 0;
    }
    roots = roots <= 0 || roots > partitions ? partitions : roots;
    step = PARTITIONS_MAX / (partitions / roots);
    for (json_int_t first = 0; step > 0 && first < roots; first += step) {
        kvs_buf_printf(b, "%s%lld-%lld%c%s", count++ == 0 ? "" : ",", first,
                       (first + step < roots ? first + step : roots) - 1,
                       copies ? COPYING : FOLLOWING, copies ? "start" : "");
    }
    kvs_buf_append(b, "", 1);
    return count;
}

/* Turns the result of any request into an empty page. Unless the ranges begin with a copy, each of
 * them first gets its present position. */
static struct kvs_result *first_page(struct kvs_client *c, struct page_ask ask, uint32_t turn_count,
                                     struct kvs_result *take_result)
{
    struct kvs_result *page = take_result;

    page->next = record_text((struct record *)(void *)page, kvs_slice_str(ask.cursor));
    if (*page->next == '\0') {
        kvs_result_free(page);
        return record_no_memory();
    }
    for (uint32_t i = 0; i < turn_count && page->code == 0; i++) {
        struct kvs_result *before = page;

        ask.cursor = before->next;
        page = page_run(c, &ask);
        kvs_result_free(before);
    }
    return page;
}

struct kvs_result *feed_divide(struct kvs_client *c, const struct page_ask *ask,
                               struct kvs_result *take_error)
{
    const char *cursor = ask->cursor == NULL ? "now" : ask->cursor;
    int copies = strcmp(cursor, "start") == 0;
    struct page_ask divided = *ask;
    struct kvs_result *r;
    struct kvs_buf b;
    uint32_t count;

    if (take_error->status != 400 || (!copies && strcmp(cursor, "now") != 0) ||
        ask->query.partition_key.ptr != NULL || within_wrong(ask->table) != NULL) {
        return take_error;
    }
    if (ask_of_table(c, ask->table, &(struct kvs_ask){.verb = "GET"}, &r) != 0) {
        kvs_result_free(take_error);
        return r;
    }
    kvs_buf_init(&b, &client_heap, &client_memory);
    count = ranges_write(&b, r->body, copies);
    if (count == 0) {
        kvs_result_free(r);
        r = take_error;
    } else {
        kvs_result_free(take_error);
        divided.cursor = b.failed ? NULL : b.ptr;
        divided.idle_count = 0;
        r = first_page(c, divided, copies ? 0 : count, r);
    }
    kvs_buf_fini(&b);
    return r;
}
