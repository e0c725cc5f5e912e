/* SPDX-License-Identifier: MIT
 *
 * libkvs-client with a real server: upserts, tables with a partition key, pages in both directions,
 * live queries and watches of many partitions.
 *
 *   test_client_documents ENDPOINT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>

#include "kvs/client.h"

#define S kvs_slice_str

static struct kvs_client *c;
static struct kvs_result *r;
static char said[256];

static int begin(void **state)
{
    (void)state;
    return kvs_table_create(c,
                            "{\"name\":\"d\",\"partitions\":4,\"indexes\":"
                            "[{\"name\":\"n\",\"type\":\"number\",\"path\":\"/n\"}]}",
                            NULL);
}

static int end(void **state)
{
    (void)state;
    return kvs_table_delete(c, "d", NULL);
}

static void upsert(const char *table, const char *key, const char *patch)
{
    const struct kvs_op op = {
        .kind = KVS_OP_MERGE, .flags = KVS_OP_UPSERT, .key = S(key), .value = S(patch)};

    assert_int_equal(kvs_item_run(c, table, &op, NULL), 0);
}

/* Appends the sign and the key to `said`. */
static void say(char sign, const struct kvs_item *item)
{
    size_t len = strlen(said);

    (void)snprintf(said + len, sizeof said - len, "%c%.*s", sign, (int)item->key.len,
                   item->key.len == 0 ? "" : item->key.ptr);
}

static const char *keys_of(const struct kvs_result *page)
{
    said[0] = '\0';
    for (size_t i = 0; i < page->item_count; i++) {
        say(' ', &page->items[i]);
    }
    return said;
}

static const char *differences(struct kvs_iter *it)
{
    const struct kvs_item *item;

    said[0] = '\0';
    for (;;) {
        assert_int_equal(kvs_iter_next(it, &item), 0);
        if (item->change == KVS_CHANGE_READY) {
            return said;
        }
        assert_non_null(item->id);
        assert_int_equal(item->sort == NULL, item->change == KVS_CHANGE_LEAVE);
        say("+~-"[item->change - KVS_CHANGE_ENTER], item);
    }
}

static int copy_in_transaction(void *arg, struct kvs_tx *tx)
{
    const struct kvs_item *item;
    int rc = kvs_tx_get(tx, arg, S("a"), &item);

    return rc != 0 ? rc : item == NULL ? 1 : kvs_tx_put(tx, arg, S("t"), item->value);
}

static int keep_value(void *arg, const struct kvs_item *item, struct kvs_slice *ret_value)
{
    (void)arg;
    assert_non_null(item);
    *ret_value = item->value;
    return 1;
}

static void test_within__every_call__has_the_partition_key(void **state)
{
    const struct kvs_slice key = {"o\0%\xff", 4};
    char buf[KVS_WITHIN_SIZE], small[4];
    const char *mine = kvs_within(buf, sizeof buf, "d", key);
    const struct kvs_op ops[] = {
        {.kind = KVS_OP_MERGE, .flags = KVS_OP_UPSERT, .key = S("b"), .value = S("{}")},
        {.kind = KVS_OP_PUT, .key = S("x"), .partition_key = S("other")}};
    const struct kvs_step step = {mine, {.kind = KVS_OP_ADD, .key = S("c")}};
    const struct kvs_op lock = {.key = S("l"), .ttl_ms = 600000};
    struct kvs_lease *lease;
    uint64_t count;

    (void)state;
    upsert(mine, "a", "{\"n\":1}");
    assert_int_equal(kvs_batch_run(c, mine, ops, 2, 0, &r), KVS_EINVAL);
    assert_int_equal(r->results[0]->code, 0);
    assert_string_equal(r->results[1]->detail, "this table is within another partition key");
    kvs_result_free(r);
    assert_int_equal(kvs_commit_run(c, &step, 1, NULL), 0);
    assert_int_equal(kvs_transaction_run(c, copy_in_transaction, buf, 0, NULL), 0);
    assert_int_equal(kvs_item_touch(c, mine, S("a"), KVS_TTL_NONE, NULL), 0);
    assert_int_equal(
        kvs_item_update(c, mine, &(struct kvs_op){.key = S("a")}, keep_value, NULL, NULL), 0);
    assert_int_equal(kvs_lock(c, mine, &lock, &lease, NULL), 0);
    assert_int_equal(kvs_page_run(c, "d", &(struct kvs_query){.partition_key = key}, NULL, &r), 0);
    assert_string_equal(keys_of(r), " a b c l t");
    kvs_result_free(r);
    assert_int_equal(kvs_unlock(lease), 0);
    upsert("d", "a", "{}");
    assert_int_equal(kvs_count_run(c, mine, NULL, &count, NULL), 0);
    assert_int_equal(count, 4);
    assert_int_equal(kvs_item_run(c, mine, &ops[1], NULL), KVS_EINVAL);
    assert_int_equal(
        kvs_page_run(c, mine, &(struct kvs_query){.partition_key = S("other")}, NULL, NULL),
        KVS_EINVAL);
    assert_int_not_equal(kvs_table_delete(c, mine, NULL), 0);
    assert_string_equal(kvs_within(small, sizeof small, "d", key), "");
    assert_string_equal(kvs_within(buf, sizeof buf, "d", S("")), "");
}

static void test_pages__both_directions__are_full(void **state)
{
    static const char *const VALUES[] = {"1", "2", "3", "5", "6", NULL};
    /* Each response has one item, so the client must join them. */
    const struct kvs_query q = {
        .index = "n", .page_items = 3, .page_bytes = 1, .clauses = KVS_CLAUSES(.any_of = VALUES)};
    struct kvs_result *first, *second;
    char key[2] = "", patch[16];

    (void)state;
    for (key[0] = '1'; key[0] < '8'; key[0]++) {
        (void)snprintf(patch, sizeof patch, "{\"n\":%s}", key);
        upsert("d", key, patch);
    }
    assert_int_equal(kvs_page_run(c, "d", &q, NULL, &first), 0);
    assert_null(first->previous);
    assert_int_equal(kvs_page_run(c, "d", &q, first->next, &second), 0);
    assert_string_equal(keys_of(second), " 5 6");
    kvs_result_free(first);
    assert_int_equal(kvs_page_before(c, "d", &q, second->previous, &first), 0);
    assert_string_equal(keys_of(first), " 1 2 3");
    kvs_result_free(second);
    assert_int_equal(kvs_page_run(c, "d", &q, first->next, &second), 0);
    assert_string_equal(keys_of(second), " 5 6");
    kvs_result_free(first);
    kvs_result_free(second);
    assert_int_equal(kvs_page_before(c, "d", &q, NULL, NULL), KVS_EINVAL);
    assert_int_equal(kvs_stats_run(c, "d", &q, "$.n", NULL, NULL, &r), 0);
    assert_non_null(strstr(r->body.ptr, "\"sum\":17"));
    kvs_result_free(r);
}

static void test_live__writes__become_differences(void **state)
{
    const struct kvs_query q = {.index = "n", .from = S("1")};
    char buf[KVS_WITHIN_SIZE];
    const char *mine = kvs_within(buf, sizeof buf, "d", S("ann"));
    const struct kvs_item *item;
    struct kvs_iter *it, *watch;

    (void)state;
    assert_int_equal(kvs_watch(c, mine, NULL, NULL, &watch), 0);
    assert_int_equal(kvs_live(c, mine, &q, &it), 0);
    assert_string_equal(differences(it), "");
    upsert("d", "other", "{\"n\":1}");
    upsert(mine, "low", "{\"n\":0}");
    upsert(mine, "a", "{\"n\":1}");
    assert_string_equal(differences(it), "+a");
    upsert(mine, "a", "{\"n\":2}");
    assert_string_equal(differences(it), "~a");
    upsert(mine, "a", "{\"n\":0}");
    assert_string_equal(differences(it), "-a");
    assert_int_equal(kvs_iter_next(watch, &item), 0);
    assert_true(kvs_slice_eq_str(item->key, "low"));
    kvs_iter_end(it);
    kvs_iter_end(watch);
}

static void test_watch__keep_previous__has_the_removed_value(void **state)
{
    const struct kvs_item *item;
    struct kvs_iter *it;

    (void)state;
    assert_int_equal(kvs_table_create(c, "{\"name\":\"kept\",\"keep_previous\":true}", NULL), 0);
    assert_int_equal(kvs_item_put(c, "kept", S("a"), S("\xff"), NULL), 0);
    assert_int_equal(kvs_watch(c, "kept", &(struct kvs_query){.without_json = 1}, NULL, &it), 0);
    assert_int_equal(kvs_item_delete(c, "kept", S("a"), NULL), 0);
    assert_int_equal(kvs_iter_next(it, &item), 0);
    assert_int_equal(item->change, KVS_CHANGE_DELETE);
    assert_true(kvs_slice_eq_str(item->value, "\xff"));
    assert_string_equal(item->content_type, "application/octet-stream");
    kvs_iter_end(it);
    assert_int_equal(kvs_table_delete(c, "kept", NULL), 0);
}

static void on_put(void *ret_code, struct kvs_result *take_result)
{
    *(int *)ret_code = take_result->code;
    kvs_result_free(take_result);
}

static void put_again(void *ret_code, struct kvs_result *take_result)
{
    const struct kvs_op put = {.kind = KVS_OP_PUT, .key = S("again"), .value = S("v")};

    kvs_result_free(take_result);
    assert_int_equal(kvs_item_start(c, "d", &put, on_put, ret_code), 0);
}

static int wait_for_callbacks(void *arg, struct kvs_tx *tx)
{
    (void)arg;
    (void)tx;
    while (kvs_client_wait(c, -1) > 0) {
    }
    assert_int_equal(
        kvs_batch_run(c, "d", &(struct kvs_op){.kind = KVS_OP_GET, .key = S("a")}, 1, 0, NULL),
        KVS_EINVAL);
    return 0;
}

static void test_transaction__callback_within_function__may_use_items(void **state)
{
    const struct kvs_op get = {.kind = KVS_OP_GET, .key = S("a")};
    int code = 1;

    (void)state;
    assert_int_equal(kvs_item_start(c, "d", &get, put_again, &code), 0);
    assert_int_equal(kvs_transaction_run(c, wait_for_callbacks, NULL, 0, NULL), 0);
    assert_int_equal(code, 0);
}

static void test_watch__many_partitions__follows_all(void **state)
{
    static struct kvs_op puts[300];
    static char keys[KVS_ARRAY_COUNT(puts)][8];
    struct kvs_iter *later, *copy, *resumed;
    const struct kvs_item *item;
    size_t count = 0;

    (void)state;
    assert_int_equal(kvs_table_create(c, "{\"name\":\"wide\",\"partitions\":260}", NULL), 0);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(puts); i++) {
        (void)snprintf(keys[i], sizeof keys[i], "k%zu", i);
        puts[i] = (struct kvs_op){.kind = KVS_OP_PUT, .key = S(keys[i]), .value = S("v")};
    }
    assert_int_equal(kvs_batch_run(c, "wide", puts, KVS_ARRAY_COUNT(puts), 0, NULL), 0);
    assert_int_equal(kvs_watch(c, "wide", NULL, NULL, &later), 0);
    assert_int_equal(kvs_watch(c, "wide", NULL, "start", &copy), 0);
    while (kvs_iter_next(copy, &item) == 0 && item->change == KVS_CHANGE_COPY) {
        count++;
    }
    assert_int_equal(count, KVS_ARRAY_COUNT(puts));
    assert_int_equal(kvs_item_delete(c, "wide", S("k7"), NULL), 0);
    assert_int_equal(kvs_watch(c, "wide", NULL, kvs_iter_cursor(copy), &resumed), 0);
    assert_int_equal(kvs_iter_next(later, &item), 0);
    assert_int_equal(item->change, KVS_CHANGE_DELETE);
    assert_int_equal(kvs_iter_next(resumed, &item), 0);
    assert_int_equal(item->change, KVS_CHANGE_DELETE);
    kvs_iter_end(later);
    kvs_iter_end(copy);
    kvs_iter_end(resumed);
    assert_int_equal(kvs_table_delete(c, "wide", NULL), 0);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_within__every_call__has_the_partition_key, begin, end),
        cmocka_unit_test_setup_teardown(test_pages__both_directions__are_full, begin, end),
        cmocka_unit_test_setup_teardown(test_live__writes__become_differences, begin, end),
        cmocka_unit_test_setup_teardown(test_transaction__callback_within_function__may_use_items,
                                        begin, end),
        cmocka_unit_test(test_watch__keep_previous__has_the_removed_value),
        cmocka_unit_test(test_watch__many_partitions__follows_all),
    };
    int failed;

    if (argc != 2 ||
        kvs_client_new(KVS_CLIENT_CONF(.endpoints = argv[1], .timeout_ms = 60000), &c, NULL) != 0) {
        (void)fprintf(stderr, "usage: test_client_documents ENDPOINT\n");
        return 2;
    }
    failed = cmocka_run_group_tests(tests, NULL, NULL);
    kvs_client_free(c);
    return failed;
}
