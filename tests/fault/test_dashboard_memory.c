/* SPDX-License-Identifier: MIT
 *
 * service-dashboard when an allocation fails: each one in turn, once or permanently. A request
 * gets the same response as without the failure, or is refused with 507. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>
#include <sodium.h>

#include "kvs/mock.h"
#include "kvs/service.h"
#include "runs.h"

static void serve(void *self, struct kvs_request *req)
{
    static const struct user USER = {.name = "a", .role = KVS_ACCESS_ADMIN};

    req->target = kvs_slice_str("/mockdata");
    runs_serve(self, req, &USER);
}

static const struct kvs_method METHODS[] = {
    KVS_METHOD("runs.start", POST, "/mockdata", NONE, serve, .flags = KVS_METHOD_BODY_REQUIRED,
               .body_types = "*"),
    KVS_METHOD("runs.list", GET, "/mockdata", NONE, serve, .summary = "List runs"),
};

static const struct kvs_mock_answer *ask(struct kvs_mock *m, uint32_t method, struct dashboard *d)
{
    static const char *const NO_PARAMS[] = {NULL};

    return kvs_mock_request(m, &METHODS[method], d, NO_PARAMS,
                            kvs_slice_str(method == 0 ? "{}" : ""), "application/json");
}

static void on_drained(void *arg)
{
    *(int *)arg = 1;
}

/* Returns whether an allocation failed. */
static int start(uint64_t n, int once)
{
    struct kvs_mock *m = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1});
    struct dashboard d = {.host = kvs_mock_host(m), .conf = &(struct dashboard_conf){0}};
    const struct kvs_mock_answer *a;
    int fired, drained = 0;
    uint32_t status;

    assert_int_equal(runs_start(&d, NULL), 0);
    kvs_mock_fail_alloc(m, n, once);
    status = ask(m, 0, &d)->status;
    fired = kvs_mock_fault_fired(m);
    kvs_mock_fail_alloc(m, 0, 0);
    assert_true(status == 202 || (fired && status == 507));
    a = ask(m, 1, &d);
    assert_int_equal(a->status, 200);
    assert_true(status != 202 || memmem(a->body.ptr, a->body.len, "[{\"id\":1,", 9) != NULL);
    runs_drain(&d, on_drained, &drained);
    kvs_mock_run_until(m, &drained);
    runs_stop(&d);
    runs_free(&d);
    kvs_mock_free(m);
    return fired;
}

static void test_memory__run_starts__or_is_refused(void **state)
{
    (void)state;
    for (int once = 0; once < 2; once++) {
        uint64_t n = 1;

        while (start(n, once)) {
            n++;
        }
        assert_true(n > 5);
    }
}

/* ---- dashboard.front ------------------------------------------------------------------------- */

const struct kvs_plugin *kvs_plugin_entry(void);

static const struct visit {
    uint32_t verb, status;
    const char *target, *body;
} VISITS[] = {
    {KVS_VERB_POST, 200, "/session", "{\"name\":\"a\",\"password\":\"s\\u0065cret\"}"},
    {KVS_VERB_GET, 200, "/session", ""},
    {KVS_VERB_GET, 200, "/tables", ""},
    {KVS_VERB_GET, 200, "/users", ""},
    {KVS_VERB_GET, 200, "/v1/tables", ""},
    {KVS_VERB_DELETE, 204, "/session", ""},
};
static const struct visit *visiting;
static char cookie[128];

static struct kvs_slice browser_header(struct kvs_request *req, const char *name, uint32_t nth)
{
    (void)req;
    if (nth == 0 && strcmp(name, "Cookie") == 0) {
        return kvs_slice(cookie, strcspn(cookie, ";"));
    }
    return nth == 0 && strcmp(name, "KVS-Dashboard") == 0 ? kvs_slice("1", 1) : kvs_slice(NULL, 0);
}

static void from_browser(void *self, struct kvs_request *req)
{
    const struct kvs_service_ops *ops = kvs_plugin_entry()->ops;

    req->verb = visiting->verb;
    req->target = kvs_slice_str(visiting->target);
    req->header = browser_header;
    ops->methods[0].handler(self, req);
}

static const struct kvs_mock_answer *visit(struct kvs_mock *m, void *self, const struct visit *v)
{
    static const struct kvs_method FRONT =
        KVS_METHOD("dashboard.front", NONE, "", NONE, from_browser,
                   .flags = KVS_METHOD_BODY_OPTIONAL, .body_types = "*");

    visiting = v;
    return kvs_mock_request(m, &FRONT, self, (const char *[]){NULL}, kvs_slice_str(v->body),
                            "application/json");
}

static void cluster_answers(void *arg, struct kvs_call *call)
{
    static const struct kvs_header TAG = {"ETag", "\"1\""};

    (void)arg;
    call->status = 200;
    call->reply = kvs_slice_str("{\"tables\":[]}");
    call->reply_type = "application/json";
    call->reply_headers = &TAG;
    call->reply_header_count = 1;
}

static void users_write(const struct kvs_host *host)
{
    char hash[crypto_pwhash_STRBYTES];
    struct kvs_buf b;

    assert_int_equal(crypto_pwhash_str(hash, "secret", 6, crypto_pwhash_OPSLIMIT_MIN,
                                       crypto_pwhash_MEMLIMIT_MIN),
                     0);
    kvs_buf_init(&b, host, &dashboard_memory);
    kvs_credential_add(&b,
                       &(struct kvs_credential){.name = kvs_slice_str("a"),
                                                .role = KVS_ACCESS_ADMIN,
                                                .hash = kvs_slice_str(hash),
                                                .tables = kvs_slice_str("*")},
                       0);
    assert_int_equal(file_write(host, "users", kvs_buf_slice(&b), NULL), 0);
    kvs_buf_fini(&b);
}

/* Logs in, and sends a request whose nth allocation fails. Returns whether one did. */
static int front(const struct visit *v, uint64_t n, int once, char ret_response[4096])
{
    static const struct dashboard_conf CONF = {.pages = "",
                                               .users_file = "users",
                                               .token_file = "",
                                               .name = "",
                                               .session_timeout_ms = 9000};
    const struct kvs_plugin *plugin = kvs_plugin_entry();
    struct kvs_mock *m = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1});
    struct kvs_host host = *kvs_mock_host(m);
    const struct kvs_mock_answer *a;
    int fired, at;
    void *self;

    host.data_dir = "users"; /* it is opened as a lock */
    assert_int_equal(plugin->init(&host, &CONF, &self, NULL), 0);
    assert_int_equal(plugin->start(self, NULL), 0);
    users_write(&host);
    kvs_mock_on_call(m, "GET /v1/tables", cluster_answers, NULL);
    a = visit(m, self, &VISITS[0]);
    assert_string_equal(a->headers[0].name, "Set-Cookie");
    (void)snprintf(cookie, sizeof cookie, "%s", a->headers[0].value);
    kvs_mock_fail_alloc(m, n, once);
    a = visit(m, self, v);
    fired = kvs_mock_fault_fired(m);
    kvs_mock_fail_alloc(m, 0, 0);
    assert_int_equal(a->status, fired && a->status == 507 ? 507 : v->status);
    at = snprintf(ret_response, 4096, "%u %.2000s", a->status, a->body.ptr);
    for (uint32_t i = 0; i < a->header_count; i++) {
        at += snprintf(ret_response + at, 4096 - (size_t)at, "\n%.150s", a->headers[i].value);
    }
    plugin->stop(self);
    plugin->fini(self);
    kvs_mock_free(m);
    return fired;
}

static void test_front__nth_allocation_fails__right_or_507(void **state)
{
    char normal[4096], response[4096];

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(VISITS); i++) {
        assert_false(front(&VISITS[i], 0, 0, normal));
        for (int once = 0; once < 2; once++) {
            for (uint64_t n = 1; front(&VISITS[i], n, once, response); n++) {
                assert_true(strncmp(response, "507 ", 4) == 0 || strcmp(response, normal) == 0);
            }
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_memory__run_starts__or_is_refused),
        cmocka_unit_test(test_front__nth_allocation_fails__right_or_507),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
