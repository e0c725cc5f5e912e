/* SPDX-License-Identifier: MIT
 *
 * Contenders for a lease, beside a model of storage that delays and loses requests and
 * responses. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "kvs/lease.h"
#include "kvs/mock.h"

#define TTL_MS 3000u
#define COUNT  3u

/* The call of one contender, and what storage remembers of its last write. */
struct exchange {
    struct kvs_call *call;
    char key[16], reply[64];
};

static struct world {
    struct kvs_mock *mock;
    const struct kvs_host *host;
    struct kvs_contender *contenders[COUNT], **holder;
    struct exchange exchanges[COUNT];
    uint64_t expires_ms;
    uint32_t version, delay_ms, lost_percent, gains, releases;
    char fence[48];
} w;

static uint32_t below(uint32_t end)
{
    uint32_t n;

    w.host->random(w.host->ctx, &n, sizeof n);
    return n % end;
}

static uint64_t now_ms(void)
{
    return kvs_mono_ns(w.host) / 1000000u;
}

static void write_apply(struct exchange *x)
{
    int exists = now_ms() < w.expires_ms;
    char body[256], version[32];

    if (memcmp(x->key, x->call->args[2].value.ptr, sizeof x->key) == 0) {
        return;
    }
    memcpy(x->key, x->call->args[2].value.ptr, sizeof x->key);
    (void)snprintf(body, sizeof body, "%.*s", (int)x->call->body.len, x->call->body.ptr);
    (void)snprintf(version, sizeof version, "\"1-%u\"", w.version);
    if (strstr(body, exists ? version : "if_absent") == NULL) {
        (void)snprintf(x->reply, sizeof x->reply, "[{\"status\":%d}]", exists ? 412 : 404);
        return;
    }
    assert_true(exists || w.holder == NULL);
    w.expires_ms = strstr(body, "delete") != NULL ? 0 : now_ms() + TTL_MS;
    assert_true(w.expires_ms != 0 || w.holder == NULL);
    (void)snprintf(x->reply, sizeof x->reply, "[{\"status\":200,\"version\":\"1-%u\"}]",
                   ++w.version);
}

static void on_returned(void *arg)
{
    struct kvs_call *call = arg;

    call->cb(call, call->status == 0 || below(100) < w.lost_percent ? KVS_ETIMEDOUT : 0);
}

static void on_arrived(void *arg)
{
    struct exchange *x = arg;

    if (below(100) >= w.lost_percent) {
        write_apply(x);
        x->call->status = 200;
        x->call->reply = kvs_slice_str(x->reply);
    }
    (void)w.host->timer_start(w.host->ctx, below(w.delay_ms), 0, on_returned, x->call);
}

static void on_write(void *arg, struct kvs_call *call)
{
    struct exchange *x = arg;

    while (x->call != NULL && x->call != call) {
        x++;
    }
    x->call = call;
    (void)w.host->timer_start(w.host->ctx, below(w.delay_ms), 0, on_arrived, x);
}

static void on_read(void *arg, struct kvs_call *call)
{
    (void)arg;
    call->status = 200;
    call->reply = kvs_slice_str("{}");
}

static void on_gained(void *arg, const char *fence)
{
    assert_null(w.holder);
    w.holder = arg;
    w.gains++;
    assert_true(kvs_lease_is_held(*w.holder) && now_ms() < w.expires_ms);
    assert_true(strcmp(fence, w.fence) > 0);
    (void)snprintf(w.fence, sizeof w.fence, "%s", fence);
}

static void on_lost(void *arg)
{
    assert_ptr_equal(w.holder, arg);
    assert_false(kvs_lease_is_held(*w.holder));
    w.holder = NULL;
}

static void on_released(void *arg)
{
    assert_ptr_not_equal(w.holder, arg);
    w.releases++;
}

static void world_begin(uint64_t seed, uint32_t delay_ms, uint32_t lost_percent)
{
    w = (struct world){.delay_ms = delay_ms, .lost_percent = lost_percent};
    w.mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = seed});
    w.host = kvs_mock_host(w.mock);
    kvs_mock_on_call(w.mock, "storage.table", on_read, NULL);
    kvs_mock_on_call(w.mock, "items.get", on_read, NULL);
    kvs_mock_on_call(w.mock, "items.batch", on_write, w.exchanges);
    for (struct kvs_contender **c = w.contenders; c < w.contenders + COUNT; c++) {
        struct kvs_lease_conf conf = {"locks", "task", TTL_MS, on_gained, on_lost, c};

        assert_int_equal(kvs_lease_start(w.host, &conf, c, NULL), 0);
    }
}

static void world_end(void)
{
    for (uint32_t i = 0; i < COUNT; i++) {
        kvs_lease_stop(w.contenders[i]);
    }
    assert_null(w.holder);
    (void)kvs_mock_run(w.mock, TTL_MS);
    kvs_mock_free(w.mock);
}

/* Two bad minutes, and a good one. Returns how often the lease was gained. */
static uint32_t play(uint64_t seed, uint32_t delay_ms, uint32_t lost_percent)
{
    world_begin(seed, delay_ms, lost_percent);
    kvs_mock_fail_alloc(w.mock, 1 + below(100), 1);
    (void)kvs_mock_run(w.mock, 120000);
    w.delay_ms = 100;
    w.lost_percent = 0;
    (void)kvs_mock_run(w.mock, 60000);
    assert_non_null(w.holder);
    world_end();
    return w.gains;
}

static void test_a_holder_outlasts_lost_responses(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        assert_int_equal(play(seed, 20, 5), 1);
    }
}

static void test_holders_never_overlap(void **state)
{
    uint32_t gains = 0;

    (void)state;
    for (uint32_t seed = 1; seed <= 100; seed++) {
        gains += play(seed, seed * 30, seed % 7 * 10);
    }
    assert_true(gains > 200);
}

/* At any moment. If storage is slow or loses requests, it still ends. */
static void test_a_release_frees_the_item(void **state)
{
    (void)state;
    for (uint32_t seed = 1; seed <= 300; seed++) {
        int is_bad = seed % 3 == 0;

        world_begin(seed, is_bad ? 1400 : 200, is_bad ? 30 : 0);
        (void)kvs_mock_run(w.mock, below(TTL_MS));
        for (uint32_t i = 0; i < COUNT; i++) {
            kvs_lease_release(w.contenders[i], on_released, &w.contenders[i]);
            (void)kvs_mock_run(w.mock, 1001);
            assert_int_equal(w.releases, i + 1);
        }
        assert_true(w.holder == NULL && (is_bad || w.expires_ms == 0));
        world_end();
        assert_int_equal(w.releases, COUNT);
    }
}

static void test_a_start_needs_all_members_and_a_ttl_in_range(void **state)
{
    static const struct {
        struct kvs_lease_conf conf;
        const char *refusal;
    } ROWS[] = {
        {{NULL, "k", 0, on_gained, on_lost, NULL}, "a table"},
        {{"t", NULL, 0, on_gained, on_lost, NULL}, "a key"},
        {{"t", "k", 0, NULL, on_lost, NULL}, "on_gained"},
        {{"t", "k", 0, on_gained, NULL, NULL}, "on_lost"},
        {{"t", "k", 999, on_gained, on_lost, NULL}, "ttl"},
        {{"t", "k", 86400001, on_gained, on_lost, NULL}, "ttl"},
        {{"t", "k", 0, on_gained, on_lost, NULL}, NULL},
        {{"t", "k", 1000, on_gained, on_lost, NULL}, NULL},
        {{"t", "k", 86400000, on_gained, on_lost, NULL}, NULL},
    };

    (void)state;
    world_begin(1, 1, 0);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(ROWS); i++) {
        struct kvs_contender *c = NULL;
        struct kvs_error err = {0};
        int rc = kvs_lease_start(w.host, &ROWS[i].conf, &c, &err);

        assert_int_equal(rc, ROWS[i].refusal == NULL ? 0 : KVS_EINVAL);
        assert_true(ROWS[i].refusal == NULL ||
                    (c == NULL && strstr(err.msg, ROWS[i].refusal) != NULL));
        kvs_lease_stop(c);
    }
    world_end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_holder_outlasts_lost_responses),
        cmocka_unit_test(test_holders_never_overlap),
        cmocka_unit_test(test_a_release_frees_the_item),
        cmocka_unit_test(test_a_start_needs_all_members_and_a_ttl_in_range),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
