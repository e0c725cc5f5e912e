/* SPDX-License-Identifier: MIT
 *
 * Calls of transport-rest to peers: each ends exactly once, whatever its callback does. */
#include <netinet/in.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>
#include <curl/curl.h>

#include "kvs/mock.h"
#include "rest_private.h"

#define CALL_COUNT 3u

enum way { CANCEL, HANG_UP, BREAK, FREE };

static struct {
    struct kvs_mock *mock;
    struct client *client;
    char peer[32];
    struct kvs_call calls[CALL_COUNT];
    uint32_t ended[CALL_COUNT];
    enum way in_callback;
} w;

static void end_calls(enum way way)
{
    switch (way) {
    case CANCEL:
        for (uint32_t i = 0; i < CALL_COUNT; i++) {
            int has_ended = w.ended[i] > 0;

            assert_int_equal(client_cancel(w.client, &w.calls[i]), !has_ended);
        }
        break;
    case HANG_UP:
        client_hang_up(w.client, w.peer);
        break;
    case BREAK: /* the fake host cannot watch sockets, so libcurl fails */
        (void)kvs_mock_run(w.mock, 10);
        kvs_mock_enter(w.mock, 0);
        break;
    case FREE:
        client_free(w.client);
        w.client = NULL;
        break;
    }
}

static void on_end(struct kvs_call *call, int rc)
{
    assert_true(rc != 0);
    assert_int_equal(w.ended[call - w.calls]++, 0);
    end_calls(w.in_callback);
}

/* A port on which connections are accepted, but never answered. */
static int peer_open(void)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof at;
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    assert_int_equal(bind(fd, (struct sockaddr *)&at, len), 0);
    assert_int_equal(listen(fd, 16), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&at, &len), 0);
    (void)snprintf(w.peer, sizeof w.peer, "127.0.0.1:%u", ntohs(at.sin_port));
    return fd;
}

static void run(enum way first, enum way in_callback)
{
    static const struct rest_conf CONF = {.tls = {"", "", "", ""}};
    struct rest rest = {.conf = &CONF};
    int fd;

    memset(&w, 0, sizeof w);
    fd = peer_open();
    w.in_callback = in_callback;
    w.mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1});
    rest.host = kvs_mock_host(w.mock);
    rest.names = kvs_names_new(rest.host, NULL, NULL);
    kvs_mock_enter(w.mock, 0);
    w.client = client_new(&rest);
    for (uint32_t i = 0; i < CALL_COUNT; i++) {
        w.calls[i] = (struct kvs_call){.peer = w.peer, .method = "items.get", .cb = on_end};
        assert_int_equal(client_call(w.client, &w.calls[i], NULL), 0);
    }
    end_calls(first);
    for (uint32_t i = 0; i < CALL_COUNT; i++) {
        assert_int_equal(w.ended[i], 1);
    }
    client_free(w.client);
    kvs_mock_enter(w.mock, KVS_LOOP_NONE);
    kvs_names_free(rest.names);
    kvs_mock_free(w.mock);
    (void)close(fd);
}

static void test_call__callback_ends_calls__each_ends_once(void **state)
{
    (void)state;
    for (enum way first = CANCEL; first <= FREE; first++) {
        run(first, CANCEL);
        run(first, HANG_UP);
    }
    curl_global_cleanup();
}

static int look(const char *host, struct kvs_names_answer *ret)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};

    (void)host;
    memcpy(&ret->addresses[0].at, &at, sizeof at);
    ret->addresses[ret->count++].len = sizeof at;
    return 0;
}

static void on_ended(struct kvs_call *call, int rc)
{
    (void)rc;
    w.ended[call - w.calls]++;
}

static void test_call__no_timeout_and_a_slow_name_service__reaches_the_peer(void **state)
{
    static const struct rest_conf CONF = {.tls = {"", "", "", ""}};
    struct rest rest = {.conf = &CONF};
    struct pollfd listener = {.events = POLLIN};
    char peer[48];

    (void)state;
    memset(&w, 0, sizeof w);
    listener.fd = peer_open();
    (void)snprintf(peer, sizeof peer, "peer.test%s", strchr(w.peer, ':'));
    w.mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1});
    rest.host = kvs_mock_host(w.mock);
    rest.names = kvs_names_new(rest.host, look, NULL);
    kvs_mock_work_time(w.mock, UINT64_C(300000000));
    kvs_mock_enter(w.mock, 0);
    w.client = client_new(&rest);
    for (uint32_t i = 0; i < CALL_COUNT; i++) { /* the name is new, and then known but old */
        w.calls[i] = (struct kvs_call){.peer = peer, .method = "items.get", .cb = on_ended};
        assert_int_equal(client_call(w.client, &w.calls[i], NULL), 0);
        (void)kvs_mock_run(w.mock, 3000);
        kvs_mock_enter(w.mock, 0);
        assert_int_equal(w.ended[i], 1);
        assert_int_equal(poll(&listener, 1, 10000), 1);
        (void)close(accept(listener.fd, NULL, NULL));
    }
    client_free(w.client);
    kvs_mock_enter(w.mock, KVS_LOOP_NONE);
    kvs_names_free(rest.names);
    kvs_mock_free(w.mock);
    (void)close(listener.fd);
    curl_global_cleanup();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_call__callback_ends_calls__each_ends_once),
        cmocka_unit_test(test_call__no_timeout_and_a_slow_name_service__reaches_the_peer),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
