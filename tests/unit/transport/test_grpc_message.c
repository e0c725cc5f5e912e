/* SPDX-License-Identifier: MIT
 *
 * The parts of transport-grpc that need no HTTP/2: framing, timeouts, statuses, messages of
 * kvs.v1.Peer. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "grpc_private.h"
#include "kvs/mock.h"

static int make_host(void **state)
{
    *state = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1});
    return *state == NULL;
}

static int free_host(void **state)
{
    kvs_mock_free(*state);
    return 0;
}

/* However a message is divided, it is complete at its last byte, and nothing after that is
 * consumed. */
static void test_message__any_cut__is_whole_at_its_end(void **state)
{
    const struct kvs_host *host = kvs_mock_host(*state);
    static const char bytes[] = "\0\0\0\0\3abcNEXT";

    for (size_t cut = 0; cut <= 8; cut++) {
        struct message m = {.size = 0};
        size_t taken;

        assert_int_equal(message_take(&m, host, kvs_slice(bytes, cut), 100, &taken), 0);
        assert_int_equal(taken, cut);
        assert_int_equal(m.complete, cut == 8);
        assert_int_equal(
            message_take(&m, host, kvs_slice(bytes + cut, sizeof bytes - 1 - cut), 100, &taken), 0);
        assert_int_equal(taken, 8 - cut);
        assert_true(m.complete);
        assert_memory_equal(m.data, "abc", 3);
        message_clear(&m, host);
    }
}

/* Messages that are too long or compressed are refused after their five-byte header, before memory
 * is allocated. */
static void test_message__refused_by_its_head(void **state)
{
    const struct kvs_host *host = kvs_mock_host(*state);
    struct message m = {.size = 0};
    size_t taken;

    assert_int_equal(message_take(&m, host, kvs_slice("\0\0\0\0\5a", 6), 4, &taken), KVS_ETOOBIG);
    message_clear(&m, host);
    assert_int_equal(message_take(&m, host, kvs_slice("\1\0\0\0\5a", 6), 9, &taken), KVS_ENOTSUP);
    message_clear(&m, host);
    assert_int_equal(message_take(&m, host, kvs_slice("\0\4\0\0\0a", 6), 1u << 30, &taken), 0);
    assert_true(m.cap <= MESSAGE_FIRST_SIZE);
    message_clear(&m, host);
    kvs_mock_fail_alloc(*state, 1, 1);
    assert_int_equal(message_take(&m, host, kvs_slice("\0\0\0\0\5a", 6), 9, &taken), KVS_ENOMEM);
    kvs_mock_fail_alloc(*state, 0, 0);
    message_clear(&m, host);
}

/* grpc-timeout has 1 to 8 digits and a unit. Fractions of a millisecond are rounded up. */
static void test_timeout__texts(void **state)
{
    static const struct {
        const char *text;
        int rc;
        uint64_t ms;
    } CASES[] = {
        {"1m", 0, 1},           {"250m", 0, 250},
        {"2S", 0, 2000},        {"3M", 0, 180000},
        {"1H", 0, 3600000},     {"1u", 0, 1},
        {"1500u", 0, 2},        {"1n", 0, 1},
        {"0m", 0, 0},           {"99999999H", 0, 359999996400000},
        {"m", KVS_EINVAL, 0},   {"", KVS_EINVAL, 0},
        {"1", KVS_EINVAL, 0},   {"1x", KVS_EINVAL, 0},
        {"-1m", KVS_EINVAL, 0}, {"123456789m", KVS_EINVAL, 0},
    };

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        uint64_t ms = 0;

        assert_int_equal(timeout_parse(kvs_slice_str(CASES[i].text), &ms), CASES[i].rc);
        assert_int_equal(ms, CASES[i].ms);
    }
}

/* Every HTTP status that is used has a gRPC code. For 409 it depends on the problem's code. */
static void test_status__of_http(void **state)
{
    static const uint32_t CASES[][2] = {
        {200, 0}, {201, 0}, {204, 0},  {304, 0}, {400, 3}, {401, 16}, {403, 7}, {404, 5}, {409, 10},
        {412, 9}, {413, 8}, {421, 14}, {422, 3}, {429, 8}, {503, 14}, {504, 4}, {507, 8}, {599, 2}};

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        assert_int_equal(status_of(CASES[i][0], kvs_slice_str("conflict")), CASES[i][1]);
    }
    assert_int_equal(status_of(409, kvs_slice_str("exists")), GRPC_ALREADY_EXISTS);
}

/* A call is decoded as it was encoded, with any bytes, repeated and empty arguments, and a body. */
static void test_peer__request__round_trip(void **state)
{
    const struct kvs_host *host = kvs_mock_host(*state);
    const struct kvs_call_arg args[] = {
        {"key", {"a\0b", 3}}, {"n", {"1", 1}}, {"n", {"2", 1}}, {"empty", {"", 0}}};
    struct kvs_call call = {.method = "items.put",
                            .args = args,
                            .arg_count = 4,
                            .content_type = "text/plain",
                            .flags = KVS_CALL_FORWARDED,
                            .body = {"body\0", 5}};
    struct peer_request p;
    struct kvs_arena arena;
    struct kvs_buf b;

    kvs_arena_init(&arena, host, NULL, 0);
    kvs_buf_init(&b, host, &grpc_memory);
    peer_request_write(&b, &call);
    kvs_buf_append(&b, call.body.ptr, call.body.len);
    assert_int_equal((uint8_t)b.ptr[4], b.len - 5);
    assert_int_equal(peer_request_read(kvs_slice(b.ptr + 5, b.len - 5), &arena, &p), 0);
    assert_int_equal(p.version, PEER_VERSION);
    assert_true(kvs_slice_eq_str(p.method, "items.put"));
    assert_int_equal(p.flags, 1);
    assert_int_equal(p.argument_count, 4);
    for (size_t i = 0; i < 4; i++) {
        assert_true(kvs_slice_eq_str(p.arguments[2 * i], args[i].name));
        assert_true(kvs_slice_eq(p.arguments[2 * i + 1], args[i].value));
    }
    assert_true(kvs_slice_eq(p.body, call.body));
    /* If it is truncated anywhere, it is refused, or at least nothing after its end is read. */
    for (size_t n = 0; n < b.len - 5; n++) {
        char *cut = malloc(n + 1);

        assert_non_null(cut);
        memcpy(cut, b.ptr + 5, n);
        (void)peer_request_read(kvs_slice(cut, n), &arena, &p);
        free(cut);
    }
    assert_int_equal(peer_request_read(kvs_slice("", 0), &arena, &p), KVS_EINVAL);
    kvs_buf_fini(&b);
    kvs_arena_fini(&arena);
}

/* Responses with a problem, without a body and without a status are decoded as they were
 * encoded. */
static void test_peer__response__round_trip(void **state)
{
    const struct kvs_host *host = kvs_mock_host(*state);
    struct kvs_response r = {.status = 421,
                             .header_count = 1,
                             .headers = {{"Retry-After", "1"}},
                             .content_type = "application/problem+json",
                             .body = {"{}", 2}};
    struct kvs_arena arena;
    struct kvs_call call;
    struct kvs_buf b;

    kvs_arena_init(&arena, host, NULL, 0);
    kvs_buf_init(&b, host, &grpc_memory);
    peer_response_write(&b, &r);
    kvs_buf_append(&b, r.body.ptr, r.body.len);
    assert_int_equal(peer_response_read(kvs_slice(b.ptr + 5, b.len - 5), &arena, &call), 0);
    assert_int_equal(call.status, 421);
    assert_string_equal(call.reply_type, "application/problem+json");
    assert_int_equal(call.reply_header_count, 1);
    assert_string_equal(call.reply_headers[0].name, "Retry-After");
    assert_true(kvs_slice_eq_str(call.reply, "{}"));
    kvs_buf_clear(&b);
    r = (struct kvs_response){.status = 204};
    peer_response_write(&b, &r);
    assert_int_equal(peer_response_read(kvs_slice(b.ptr + 5, b.len - 5), &arena, &call), 0);
    assert_null(call.reply_type);
    assert_int_equal(call.reply.len, 0);
    assert_int_equal(peer_response_read(kvs_slice("", 0), &arena, &call), KVS_EINVAL);
    kvs_buf_fini(&b);
    kvs_arena_fini(&arena);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_message__any_cut__is_whole_at_its_end, make_host,
                                        free_host),
        cmocka_unit_test_setup_teardown(test_message__refused_by_its_head, make_host, free_host),
        cmocka_unit_test(test_timeout__texts),
        cmocka_unit_test(test_status__of_http),
        cmocka_unit_test_setup_teardown(test_peer__request__round_trip, make_host, free_host),
        cmocka_unit_test_setup_teardown(test_peer__response__round_trip, make_host, free_host),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
