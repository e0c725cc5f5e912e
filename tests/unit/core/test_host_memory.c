/* SPDX-License-Identifier: MIT
 *
 * The host when an allocation fails: its own methods, and handlers that ignore the failure. The
 * methods of services are in tests/fault/test_method_memory.c. */
#include <ftw.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include <cmocka.h>

#include "api/sample.h"
#include "base/mem.h"
#include "host/history.h"
#include "host/host_private.h"

#define HISTORY "/v1/history?from=0&to=600000"

static struct kvs_request req;
static _Atomic uint32_t sent; /* the history answers on its own thread */
static uint32_t cleaned_up;
static const char *front; /* the method that gets all requests of an address, or NULL */
static char data_dir[] = "/tmp/kvs-host-memory-XXXXXX";

static struct kvs_slice no_header(struct kvs_request *r, const char *name, uint32_t nth)
{
    (void)r;
    (void)name;
    (void)nth;
    return kvs_slice(NULL, 0);
}

static void on_done(struct kvs_request *r)
{
    (void)r;
    sent++;
}

static void request_free(void)
{
    if (req.response.body_free != NULL) {
        req.response.body_free(req.response.body_arg);
    }
    kvs_arena_fini(&req.arena);
    memset(&req, 0, sizeof req);
}

static uint32_t ask(uint32_t verb, const char *target)
{
    request_free();
    req = (struct kvs_request){.magic = KVS_REQUEST_MAGIC,
                               .size = sizeof req,
                               .loop = KVS_LOOP_NONE, /* so it is completed at once */
                               .verb = verb,
                               .target = kvs_slice_str(target),
                               .method_name = front,
                               .header = no_header,
                               .transport = "test",
                               .done = on_done};
    kvs_arena_init(&req.arena, kvs__mem_host(), NULL, 0);
    sent = 0;
    if (kvs__request_route(&req) == 0) {
        kvs__request_dispatch(kvs__mem_host(), &req);
        while (sent == 0) {
            (void)nanosleep(&(struct timespec){.tv_nsec = 100000}, NULL);
        }
        assert_int_equal(sent, 1);
    }
    return req.response.status;
}

static void careless(void *self, struct kvs_request *r)
{
    (void)self;
    kvs_respond(r, 201, "text/plain", kvs_slice_str(kvs_arena_alloc(&r->arena, SIZE_MAX)));
    kvs__request_complete(r);
}

static void clean_up(struct kvs_request *r)
{
    cleaned_up += r->gone;
    kvs__request_complete(r);
}

static void careless_piece(void *self, struct kvs_request *r)
{
    r->next = clean_up;
    careless(self, r);
}

static const struct kvs_method METHODS[] = {
    KVS_METHOD("t.write", POST, "/write", NONE, careless, .flags = KVS_METHOD_WRITE),
    KVS_METHOD("t.pieces", GET, "/pieces", NONE, careless_piece, .flags = 0),
};
static const struct kvs_service_ops OPS = {
    .size = sizeof OPS, .method_count = KVS_ARRAY_COUNT(METHODS), .methods = METHODS};
static const struct kvs_service_ops *const SERVICES[] = {&kvs__builtin_ops, &kvs__sample_ops,
                                                         &kvs__history_ops, &OPS};

static int setup(void **state)
{
    static const char *const SETS[] = {"node.id=a", "node.data_dir=/nonexistent"};
    static struct kvs__node_conf node;
    uint32_t threads;
    const char *path;

    assert_non_null(mkdtemp(data_dir));
    assert_int_equal(kvs__datadir_open(data_dir, "a", &path, NULL), 0);
    kvs__history_start(path);
    *state = kvs__conf_load(NULL, SETS, KVS_ARRAY_COUNT(SETS));
    kvs__settings_read(*state, &node, &threads);
    kvs__settings_show(*state, &node);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(SERVICES); i++) {
        assert_int_equal(kvs__router_add(SERVICES[i], NULL, NULL), 0);
    }
    /* The history opens its file on its own thread, which an injected failure must not hit. */
    assert_int_equal(ask(KVS_VERB_GET, HISTORY), 200);
    return kvs__openapi_make(SERVICES, KVS_ARRAY_COUNT(SERVICES), NULL);
}

static int remove_one(const char *path, const struct stat *st, int type, struct FTW *walk)
{
    (void)st;
    (void)type;
    (void)walk;
    return remove(path);
}

static int teardown(void **state)
{
    kvs__history_stop();
    kvs__datadir_close();
    request_free();
    kvs__openapi_fini();
    kvs__router_fini();
    kvs__conf_free(*state);
    return nftw(data_dir, remove_one, 4, FTW_DEPTH | FTW_PHYS);
}

static void test_handler__ignores_a_failure__response_is_507(void **state)
{
    struct kvs_problem_seen seen;

    (void)state;
    assert_int_equal(ask(KVS_VERB_POST, "/write"), 507);
    kvs_problem_read(req.response.body, &seen);
    assert_int_equal(seen.outcome, KVS_OUTCOME_UNKNOWN);
}

/* The piece is not sent, and the service can free what it has. */
static void test_piece__after_a_failure__ends_the_response(void **state)
{
    (void)state;
    assert_int_equal(ask(KVS_VERB_GET, "/pieces"), 507);
    assert_int_equal(cleaned_up, 1);
    assert_null(req.next);
}

/* The figures in some responses change with every request, so only the lines are counted. */
static size_t lines_sent(void)
{
    size_t n = 0;

    for (size_t i = 0; i < req.response.body.len; i++) {
        n += req.response.body.ptr[i] == '\n';
    }
    return n;
}

static void sweep(const char *path)
{
    uint32_t status = ask(KVS_VERB_GET, path);
    int fired = 1;

    assert_int_equal(status, 200);
    for (int64_t n = 1; fired; n++) {
        size_t lines = lines_sent();

        (void)kvs__mem_fail(n);
        status = ask(KVS_VERB_GET, path);
        fired = kvs__mem_fail(0) <= 0;
        assert_true((status == 200 && lines_sent() >= lines) || (status == 507 && fired));
        assert_int_equal(ask(KVS_VERB_GET, path), 200);
    }
}

static void test_methods__nth_allocation_fails__whole_or_507(void **state)
{
    (void)state;
    for (size_t i = 0; SERVICES[i] != &OPS; i++) {
        for (uint32_t k = 0; k < SERVICES[i]->method_count; k++) {
            const struct kvs_method *m = &SERVICES[i]->methods[k];

            if (m->access == KVS_ACCESS_PEER) { /* no client can ask it */
                continue;
            }
            front = m->verb == KVS_VERB_NONE ? m->name : NULL;
            if (front != NULL) {
                sweep("/healthz");
                sweep("/readyz");
            } else {
                sweep(SERVICES[i] == &kvs__history_ops ? HISTORY : m->path);
            }
        }
    }
    front = NULL;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_handler__ignores_a_failure__response_is_507),
        cmocka_unit_test(test_piece__after_a_failure__ends_the_response),
        cmocka_unit_test(test_methods__nth_allocation_fails__whole_or_507),
    };

    return cmocka_run_group_tests(tests, setup, teardown);
}
