/* SPDX-License-Identifier: MIT
 *
 * libkvs-client with many concurrent calls, which share a connection to a server with gRPC.
 * Whatever happens to that connection, no call may fail because of it or return a wrong result. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client_mock.h"

#define MANY     60
#define IN_PLACE "KVS-Partition: 0\r\nETag: \"1-5\"\r\n"

static const struct kvs_op PUT = {.kind = KVS_OP_PUT, .key = {"k", 1}, .value = {"v", 1}};
static const struct kvs_op GET = {.kind = KVS_OP_GET, .key = {"k", 1}};

struct world {
    struct mock *m;
    struct kvs_client *c;
    struct kvs_result *results[MANY];
    int count;      /* number of results */
    int seen_early; /* new requests that the server had during the last callback */
};

static void on_done(void *arg, struct kvs_result *take_result)
{
    struct world *w = arg;

    w->results[w->count++] = take_result;
}

static void forget(struct world *w)
{
    while (w->count > 0) {
        kvs_result_free(w->results[--w->count]);
    }
}

/* Starts `count` calls and waits for all of them. */
static void run(struct world *w, const struct kvs_op *op, int count)
{
    forget(w);
    for (int i = 0; i < count; i++) {
        assert_int_equal(kvs_item_start(w->c, "t", op, on_done, w), 0);
    }
    while (w->count < count) {
        (void)kvs_client_wait(w->c, 1);
        mock_turn(w->m);
    }
}

static const char *always_well(struct mock *m, const struct mock_request *r, int i)
{
    (void)r;
    (void)i;
    return mock_answer(m, 200, IN_PLACE, "value");
}

static int is_shared(const struct world *w)
{
    return w->m->requests[w->m->request_count - 1].shared;
}

/* Makes calls in pairs until they share a connection. Returns 0 if they never do. */
static int warm(struct world *w)
{
    const char *(*serve)(struct mock *, const struct mock_request *, int) = w->m->serve;
    int shared = 0;

    w->m->serve = always_well;
    for (int i = 0; i < 100 && !shared; i++) {
        run(w, &GET, 2);
        shared = is_shared(w);
        w->m->request_count = 0;
    }
    w->m->serve = serve;
    return shared;
}

static int begin(void **state)
{
    struct world *w = calloc(1, sizeof *w);

    w->m = mock_new();
    w->m->shares = 1;
    *state = w;
    return kvs_client_new(KVS_CLIENT_CONF(.endpoints = w->m->urls[2], .timeout_ms = 240000,
                                          .answer_bytes_max = 4096, .token = "s3cret",
                                          .retries_per_second = 1000),
                          &w->c, NULL);
}

static int end(void **state)
{
    struct world *w = *state;

    forget(w);
    kvs_client_free(w->c);
    mock_free(w->m);
    free(w);
    return 0;
}

/* A response over gRPC contains the same information, and one connection serves all calls. */
static void test_shared__many_calls__one_connection(void **state)
{
    struct world *w = *state;

    w->m->serve = always_well;
    assert_true(warm(w));
    run(w, &GET, MANY);
    for (int i = 0; i < MANY; i++) {
        const struct mock_request *r = &w->m->requests[i];

        assert_true(r->shared && r->direct);
        assert_string_equal(r->line, "GET /v1/tables/t/items/k");
        assert_string_equal(r->who, "Bearer s3cret");
        assert_int_equal(w->results[i]->code, 0);
        assert_int_equal(w->results[i]->status, 200);
        assert_true(kvs_slice_eq_str(w->results[i]->item.value, "value"));
        assert_string_equal(w->results[i]->item.version, "1-5");
        assert_true(w->results[i]->request_id[0] == 'r');
    }
    run(w, &PUT, 2);
    assert_true(is_shared(w));
    assert_int_equal(w->results[1]->fate, KVS_FATE_APPLIED);
    assert_string_equal(w->results[1]->item.version, "1-5");
    assert_string_equal(w->results[1]->endpoint, w->m->urls[0]);
    assert_int_equal(w->m->links_opened, 1);
}

static void on_done_again(void *arg, struct kvs_result *take_result)
{
    struct world *w = arg;

    assert_int_equal(take_result->code, 0);
    kvs_result_free(take_result);
    mock_turn(w->m);
    w->seen_early = w->m->request_count - MANY;
    assert_int_equal(kvs_item_start(w->c, "t", &GET, on_done, w), 0);
}

/* The server has new calls to work on before the program has handled all responses. */
static void test_shared__callbacks_start_calls__half_is_sent_early(void **state)
{
    struct world *w = *state;

    w->m->serve = always_well;
    assert_true(warm(w));
    forget(w);
    for (int i = 0; i < MANY; i++) {
        assert_int_equal(kvs_item_start(w->c, "t", &GET, on_done_again, w), 0);
    }
    while (w->count < MANY) {
        (void)kvs_client_wait(w->c, 1);
        mock_turn(w->m);
    }
    assert_true(w->seen_early >= MANY / 2);
}

/* Sequential calls do not open a shared connection, because it would not help. */
static void test_shared__one_at_a_time__none_opened(void **state)
{
    struct world *w = *state;

    w->m->serve = always_well;
    for (int i = 0; i < 20; i++) {
        run(w, &GET, 1);
    }
    assert_int_equal(w->m->links_opened, 0);
}

static const char *refuses(struct mock *m, const struct mock_request *r, int i)
{
    (void)i;
    return strncmp(r->line, "PUT", 3) == 0
               ? mock_answer(m, 412, IN_PLACE, "{\"status\":412,\"code\":\"precondition_failed\"}")
               : mock_problem(m, 404, "not_found", "");
}

/* Refusals are the same as over HTTP, with the current version of the item. */
static void test_shared__refusals__as_over_http(void **state)
{
    struct world *w = *state;

    assert_true(warm(w));
    w->m->serve = refuses;
    run(w, &GET, 2);
    assert_int_equal(w->results[0]->code, KVS_ENOTFOUND);
    assert_string_equal(w->results[0]->problem, "not_found");
    assert_string_equal(w->results[0]->detail, "mock");
    run(w, &PUT, 2);
    assert_int_equal(w->results[0]->code, KVS_EPRECONDITION);
    assert_string_equal(w->results[0]->item.version, "1-5");
    assert_int_equal(w->m->request_count, 4);
    assert_true(is_shared(w));
}

static const char *leader_is_b(struct mock *m, const struct mock_request *r, int i)
{
    char more[128];

    (void)i;
    (void)snprintf(more, sizeof more, ",\"outcome\":\"not_applied\",\"leader\":\"%s\"", m->urls[1]);
    return r->server == 1 ? mock_answer(m, 200, IN_PLACE, "value")
                          : mock_problem(m, 421, "not_leader", more);
}

static void test_shared__421__goes_to_the_leader(void **state)
{
    struct world *w = *state;

    assert_true(warm(w));
    w->m->serve = leader_is_b;
    run(w, &PUT, MANY);
    for (int i = 0; i < MANY; i++) {
        assert_int_equal(w->results[i]->code, 0);
        assert_int_equal(w->results[i]->tries, 2);
        assert_string_equal(w->results[i]->endpoint, w->m->urls[1]);
    }
}

/* Every key was written once, or twice with the same idempotency key. */
static void all_written(const struct world *w)
{
    for (int i = 0; i < MANY; i++) {
        int times = 0;

        assert_int_equal(w->results[i]->code, 0);
        assert_int_equal(w->results[i]->fate, KVS_FATE_APPLIED);
        assert_int_equal(w->results[i]->tries, 1);
        for (int k = 0; k < w->m->request_count; k++) {
            times += strcmp(w->m->requests[k].key, w->results[i]->idempotency_key) == 0;
        }
        assert_in_range(times, 1, 2);
    }
}

static const char *lost_at_the_last(struct mock *m, const struct mock_request *r, int i)
{
    return !r->shared ? mock_answer(m, 201, IN_PLACE, "") : i < MANY - 1 ? MOCK_SILENT : MOCK_CLOSE;
}

/* The connection fails while all calls use it. Each continues separately, within the same attempt.
 */
static void test_shared__connection_dies__all_go_on(void **state)
{
    struct world *w = *state;

    assert_true(warm(w));
    w->m->serve = lost_at_the_last;
    run(w, &PUT, MANY);
    all_written(w);
    assert_int_equal(w->m->request_count, 2 * MANY);
}

static const char *leaves_half_way(struct mock *m, const struct mock_request *r, int i)
{
    return r->shared && i == MANY / 2 ? MOCK_LEAVES : mock_answer(m, 201, IN_PLACE, "");
}

/* A server that stops answers the requests it accepted. The client repeats the others elsewhere. */
static void test_shared__goaway__the_rest_goes_on(void **state)
{
    struct world *w = *state;

    assert_true(warm(w));
    w->m->serve = leaves_half_way;
    run(w, &PUT, MANY);
    all_written(w);
    assert_false(is_shared(w));
}

static const char *bare_at_first(struct mock *m, const struct mock_request *r, int i)
{
    (void)i;
    return r->shared ? MOCK_BARE : mock_answer(m, 201, IN_PLACE, "");
}

/* If an error does not say whether the write was applied, the client asks again over HTTP. */
static void test_shared__error_without_problem__asked_over_http(void **state)
{
    struct world *w = *state;

    assert_true(warm(w));
    w->m->serve = bare_at_first;
    run(w, &PUT, MANY);
    all_written(w);
}

static const char *dies(struct mock *m, const struct mock_request *r, int i)
{
    (void)r;
    for (int k = 0; k < MOCK_SERVERS && i == 1; k++) {
        mock_refuse(m, k);
    }
    return i == 1 ? MOCK_CLOSE : MOCK_SILENT;
}

/* When all servers are gone, nobody can tell whether the writes were applied. */
static void test_shared__server_dies__writes_are_unknown(void **state)
{
    struct world *w = *state;

    kvs_client_free(w->c);
    assert_int_equal(kvs_client_new(KVS_CLIENT_CONF(.endpoints = w->m->urls[2], .fail_fast = 1,
                                                    .timeout_ms = 2000),
                                    &w->c, NULL),
                     0);
    assert_true(warm(w));
    w->m->serve = dies;
    run(w, &PUT, 2);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(w->results[i]->fate, KVS_FATE_UNKNOWN);
        assert_int_equal(w->results[i]->code, KVS_ETIMEDOUT);
    }
}

static const char *shared_hangs(struct mock *m, const struct mock_request *r, int i)
{
    (void)i;
    return r->shared ? MOCK_SILENT : mock_answer(m, 201, IN_PLACE, "");
}

/* When a call times out on a connection without any response, the connection is no longer used. */
static void test_shared__hangs__others_do_not_follow(void **state)
{
    struct kvs_op patient = PUT;
    struct world *w = *state;

    kvs_client_free(w->c);
    assert_int_equal(kvs_client_new(KVS_CLIENT_CONF(.endpoints = w->m->urls[2],
                                                    .timeout_ms = 240000, .try_timeout_ms = 300),
                                    &w->c, NULL),
                     0);
    assert_true(warm(w));
    w->m->serve = shared_hangs;
    run(w, &PUT, 2);
    assert_int_equal(w->results[0]->code, 0);
    assert_true(w->results[0]->tries > 1);
    w->m->request_count = 0;
    patient.timeout_ms = 60000; /* an attempt gets a third, so a busy machine causes no retry */
    run(w, &patient, 2);
    assert_int_equal(w->m->request_count, 2);
    assert_false(is_shared(w));
}

/* Behind a tunnel, the gRPC port may belong to a server of another cluster. */
static void test_shared__another_cluster__not_used(void **state)
{
    struct world *w = *state;

    w->m->cluster = "d";
    w->m->serve = always_well;
    assert_false(warm(w));
    assert_int_equal(w->m->links_opened, 1);
}

/* Nor is a port without HTTP/2 used, or one where nothing listens. */
static void test_shared__no_grpc_there__http(void **state)
{
    struct world *w = *state;
    int port;

    w->m->serve = always_well;
    port = w->m->grpc_ports[0];
    w->m->grpc_ports[0] = atoi(strrchr(w->m->urls[1], ':') + 1);
    assert_false(warm(w));
    w->m->grpc_ports[0] = port;
    kvs_client_free(w->c);
    mock_close_grpc(w->m, 0);
    assert_int_equal(kvs_client_new(KVS_CLIENT_CONF(.endpoints = w->m->urls[2]), &w->c, NULL), 0);
    assert_false(warm(w));
}

static const char *long_value(struct mock *m, const struct mock_request *r, int i)
{
    char body[5000];

    (void)r;
    memset(body, 'x', sizeof body);
    body[i % 2 == 0 ? 4096 : 4097] = '\0';
    return mock_answer(m, 200, IN_PLACE, body);
}

/* Large values get their own connection. The limit for responses is the same as over HTTP. */
static void test_shared__large_values__alone(void **state)
{
    struct kvs_op large = PUT;
    struct world *w = *state;
    int codes[2];

    assert_true(warm(w));
    large.value = (struct kvs_slice){calloc(1, 40000), 40000};
    w->m->serve = always_well;
    run(w, &large, 2);
    assert_false(is_shared(w));
    free((void *)(uintptr_t)large.value.ptr);
    w->m->request_count = 0;
    w->m->serve = long_value;
    run(w, &GET, 2);
    assert_true(is_shared(w));
    codes[0] = w->results[0]->code;
    codes[1] = w->results[1]->code;
    assert_int_equal(codes[0] + codes[1], KVS_ETOOBIG);
    assert_true(codes[0] == 0 || codes[1] == 0);
}

/* Servers close a connection if the client does not reply to a PING. A client whose descriptor is
 * polled replies even without calls in progress. */
static void test_shared__ping__answered_when_idle(void **state)
{
    struct world *w = *state;
    struct pollfd p = {.fd = kvs_client_fd(w->c), .events = POLLIN};

    assert_true(warm(w));
    assert_int_equal(nghttp2_submit_ping(w->m->links[0].h2, NGHTTP2_FLAG_NONE, NULL), 0);
    for (int i = 0; i < 1000 && w->m->links[0].pongs == 0; i++) {
        mock_turn(w->m);
        if (poll(&p, 1, 1) == 1) {
            (void)kvs_client_process(w->c);
        }
    }
    assert_int_equal(w->m->links[0].pongs, 1);
}

/* A child process that never uses the client has copies of its sockets. When they are closed, they
 * must cause no more events: these would point to freed memory. */
static void test_shared__idle_child__closed_sockets_are_quiet(void **state)
{
    struct world *w = *state;
    struct pollfd events = {.fd = kvs_client_fd(w->c), .events = POLLIN};
    int until_done[2], turns = 0;
    pid_t child;
    char none;

    assert_true(warm(w));
    assert_int_equal(pipe(until_done), 0);
    child = fork();
    if (child == 0) {
        (void)close(until_done[1]);
        _exit((int)read(until_done[0], &none, 1));
    }
    for (int i = 0; i < MOCK_CONNECTIONS; i++) {
        (void)shutdown(w->m->connections[i].fd, SHUT_RDWR);
    }
    (void)shutdown(w->m->links[0].fd, SHUT_RDWR);
    while (turns < 100 && poll(&events, 1, 20) > 0) {
        (void)kvs_client_process(w->c);
        turns++;
    }
    assert_in_range(turns, 0, 99);
    (void)close(until_done[0]);
    (void)close(until_done[1]);
    assert_int_equal(waitpid(child, NULL, 0), child);
}

/* A child frees the client while the parent's calls are in progress, and these are not affected. */
static void test_shared__child_frees_the_client__calls_go_on(void **state)
{
    struct world *w = *state;
    int status;
    pid_t child;

    assert_true(warm(w));
    forget(w);
    w->m->serve = always_well;
    for (int i = 0; i < 3; i++) {
        assert_int_equal(kvs_item_start(w->c, "t", &PUT, on_done, w), 0);
    }
    child = fork();
    if (child == 0) {
        kvs_client_free(w->c);
        _exit(w->count == 3 && w->results[0]->code == KVS_ECANCELED ? 0 : 1);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    while (w->count < 3) {
        (void)kvs_client_wait(w->c, 1);
        mock_turn(w->m);
    }
    assert_int_equal(w->results[2]->code, 0);
    assert_int_equal(w->m->request_count, 3);
    assert_true(is_shared(w));
}

/* No connection of the client stays open in a program that this one starts. */
static void test_shared__sockets__close_on_exec(void **state)
{
    struct world *w = *state;
    unsigned long metadata_port = strtoul(strrchr(w->m->urls[2], ':') + 1, NULL, 10);
    int found = 0;

    assert_true(warm(w));
    for (int fd = 0; fd < 1024; fd++) {
        struct sockaddr_in peer = {.sin_port = 0};
        socklen_t size = sizeof peer;

        if (getpeername(fd, (struct sockaddr *)&peer, &size) == 0 && peer.sin_family == AF_INET &&
            ntohs(peer.sin_port) == metadata_port) {
            assert_true(fcntl(fd, F_GETFD) & FD_CLOEXEC);
            found++;
        }
    }
    assert_true(found > 0);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(test_shared__many_calls__one_connection),
        CASE(test_shared__callbacks_start_calls__half_is_sent_early),
        CASE(test_shared__one_at_a_time__none_opened),
        CASE(test_shared__refusals__as_over_http),
        CASE(test_shared__421__goes_to_the_leader),
        CASE(test_shared__connection_dies__all_go_on),
        CASE(test_shared__goaway__the_rest_goes_on),
        CASE(test_shared__error_without_problem__asked_over_http),
        CASE(test_shared__server_dies__writes_are_unknown),
        CASE(test_shared__hangs__others_do_not_follow),
        CASE(test_shared__another_cluster__not_used),
        CASE(test_shared__no_grpc_there__http),
        CASE(test_shared__large_values__alone),
        CASE(test_shared__ping__answered_when_idle),
        CASE(test_shared__idle_child__closed_sockets_are_quiet),
        CASE(test_shared__child_frees_the_client__calls_go_on),
        CASE(test_shared__sockets__close_on_exec),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
