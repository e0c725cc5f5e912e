/* SPDX-License-Identifier: MIT
 *
 * A help desk: prints one person's open tickets, newest first and page by page, and patches one. */
#include <err.h>
#include <inttypes.h>
#include <kvs/client.h>
#include <stdio.h>
#include <stdlib.h>

/* Ends the program if a call has failed. */
static void check(struct kvs_result *take_result)
{
    if (take_result->code != 0) {
        errx(1, "%s", take_result->detail);
    }
    kvs_result_free(take_result);
}

static void fill(struct kvs_client *c)
{
    struct kvs_result *r;

    (void)kvs_table_create(c, "{\"name\":\"tickets\"}", NULL); /* it may exist already */
    (void)kvs_table_add_index(c, "tickets", "inbox",
                              "$.assignee,$.status,$.created:string,string,number", 0, &r);
    check(r);
    for (int i = 1; i <= 5; i++) {
        char key[16], value[160];
        struct kvs_op op = {.kind = KVS_OP_PUT, .content_type = "application/json"};

        (void)snprintf(key, sizeof key, "t%d", i);
        (void)snprintf(value, sizeof value,
                       "{\"assignee\":\"ann\",\"status\":\"open\",\"created\":%d,\"priority\":%d,"
                       "\"title\":\"Printer %d\"}",
                       i, i % 3, i);
        op.key = kvs_slice_str(key);
        op.value = kvs_slice_str(value);
        (void)kvs_item_run(c, "tickets", &op, &r);
        check(r);
    }
}

static void print_inbox(struct kvs_client *c, const char *assignee, int lowest_priority)
{
    char filter[64], cursor[4096] = "";
    const struct kvs_query query = {
        .index = "inbox",
        .eq_list = (const char *const[]){assignee, "open", NULL},
        .descending = 1,
        .page_items = 3,
        .clauses = KVS_CLAUSES(.where = kvs_where(filter, sizeof filter, "@.priority >= %d",
                                                  lowest_priority),
                               .select = "$.title")};
    struct kvs_result *r;
    uint64_t count = 0;

    (void)kvs_count_run(c, "tickets", &query, &count, &r);
    check(r);
    printf("%" PRIu64 " tickets\n", count);
    do { /* a web server would put the cursor into the link to the next page */
        (void)kvs_page_run(c, "tickets", &query, cursor, &r);
        for (size_t i = 0; i < r->item_count; i++) {
            printf("%.*s\n", (int)r->items[i].value.len, r->items[i].value.ptr);
        }
        (void)snprintf(cursor, sizeof cursor, "%s", r->next == NULL ? "" : r->next);
        check(r);
    } while (*cursor != '\0');
}

int main(void)
{
    const struct kvs_op close_ticket = {.kind = KVS_OP_MERGE,
                                        .key = kvs_slice_str("t5"),
                                        .value = kvs_slice_str("{\"status\":\"closed\"}"),
                                        .clauses = KVS_CLAUSES(.where = "!@.locked")};
    struct kvs_client *c;
    struct kvs_result *r;
    struct kvs_error e;

    if (kvs_client_new(KVS_CLIENT_CONF(.endpoints = getenv("KVS_ENDPOINTS")), &c, &e) != 0) {
        errx(1, "%s", e.msg);
    }
    fill(c);
    print_inbox(c, "ann", 1);
    (void)kvs_item_run(c, "tickets", &close_ticket, &r);
    check(r);
    print_inbox(c, "ann", 1);
    kvs_client_free(c);
    return 0;
}
