/* SPDX-License-Identifier: MIT
 *
 * Envelopes, and where keys come from. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "key_world.h"
#include "kvs/batch.h"

#define KEY   "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
#define OTHER "FF0102030405060708090A0B0C0D0E0F101112131415161718191A1B1C1D1E1F"
#define ID    UINT64_C(0xc9432654f1c411bd)
#define LABEL kvs_slice_str("label")

static const struct kvs_mem_tag memory = {"test"};
static struct kvs_mock *mock;
static struct key_world keys;
static struct kvs_buf envelope, plain;
static struct kvs_error err;

static int setup(void **state)
{
    (void)state;
    mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1});
    keys = (struct key_world){0};
    assert_int_equal(key_list_parse(&keys.list, kvs_slice_str(KEY), NULL), 0);
    keys_attach(&keys, mock);
    kvs_buf_init(&envelope, kvs_mock_host(mock), &memory);
    plain = envelope;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    kvs_buf_fini(&envelope);
    kvs_buf_fini(&plain);
    keyring_free(keys.ring);
    kvs_mock_free(mock);
    return 0;
}

static void seal(struct kvs_slice bytes)
{
    const struct kvs_keys *table = keyring_table(keys.ring);

    kvs_buf_clear(&envelope);
    assert_int_equal(kvs_encrypt(table, kvs_key_first(table), LABEL, bytes, &envelope, &err), 0);
}

static int unseal(struct kvs_slice label)
{
    kvs_buf_clear(&plain);
    return kvs_decrypt(keyring_table(keys.ring), "it", label, kvs_buf_slice(&envelope), &plain,
                       &err);
}

/* Python's `cryptography` has made this one from the description in kvs/encryption.h. */
static void test_envelope__of_another_implementation__is_read(void **state)
{
    static const char CODED[] =
        "S1ZTRWigKCMFAAAAvRHE8VQmQ8lzYWx0c2FsdHNhbHRub25jZW5vbmNlbm8GZaRWUI7"
        "yARKLYKQxfpaNqiyhNFA=";

    (void)state;
    assert_int_equal(
        kvs_base64_decode(kvs_slice_str(CODED), kvs_buf_reserve(&envelope, 99), 99, &envelope.len),
        0);
    assert_int_equal(kvs_envelope_key(kvs_buf_slice(&envelope)), ID);
    assert_int_equal(unseal(LABEL), 0);
    assert_true(kvs_slice_eq_str(kvs_buf_slice(&plain), "hello"));
}

/* Each size comes back, and the same text never gives the same envelope. */
static void test_envelope__any_size__comes_back(void **state)
{
    static char text[70000];
    char nonce[12] = "";

    (void)state;
    memset(text, 'x', sizeof text);
    for (size_t len = 0; len < sizeof text; len += 1 + len / 8) {
        seal(kvs_slice(text, len));
        assert_int_equal(envelope.len, len + KVS_ENVELOPE_OVERHEAD);
        assert_memory_not_equal(nonce, envelope.ptr + 32, sizeof nonce);
        memcpy(nonce, envelope.ptr + 32, sizeof nonce);
        assert_true(len < 8 || memcmp(envelope.ptr + KVS_ENVELOPE_HEAD_SIZE, text, len) != 0);
        assert_int_equal(unseal(LABEL), 0);
        assert_true(kvs_slice_eq(kvs_buf_slice(&plain), kvs_slice(text, len)));
    }
}

/* No derived key is used for more than a million envelopes. */
static void test_envelope__a_million__get_another_salt(void **state)
{
    char salt[12];

    (void)state;
    seal(kvs_slice(NULL, 0));
    memcpy(salt, envelope.ptr + 20, sizeof salt);
    for (uint32_t i = 0; i < 1u << 20; i++) {
        seal(kvs_slice(NULL, 0));
    }
    assert_memory_not_equal(salt, envelope.ptr + 20, sizeof salt);
    assert_int_equal(unseal(LABEL), 0);
}

/* A changed byte is damage. With a checksum that fits again, it is not, but is still refused. */
static void test_envelope__changed__is_refused(void **state)
{
    (void)state;
    for (size_t at = 0; at < KVS_ENVELOPE_OVERHEAD + 5; at++) {
        seal(kvs_slice_str("hello"));
        envelope.ptr[at] ^= 4;
        assert_int_equal(unseal(LABEL), KVS_ECORRUPT);
        assert_int_equal(kvs_envelope_key(kvs_buf_slice(&envelope)), 0);
        if (at >= 12) {
            kvs_put_u32(envelope.ptr + 4, kvs_crc32c(0, envelope.ptr + 8, envelope.len - 8));
            assert_int_equal(unseal(LABEL), KVS_ENOKEY);
            assert_int_equal(plain.len, 0);
        }
        seal(kvs_slice_str("hello"));
        envelope.len = at;
        assert_int_equal(unseal(LABEL), KVS_ECORRUPT);
    }
    seal(kvs_slice_str("hello"));
    assert_int_equal(unseal(kvs_slice_str("elsewhere")), KVS_ENOKEY);
}

/* A former key decrypts until it is removed. The error then names it. */
static void test_envelope__key_is_replaced__needs_the_former(void **state)
{
    (void)state;
    seal(kvs_slice_str("hello"));
    keys_rotate(&keys);
    assert_int_not_equal(kvs_key_first(keyring_table(keys.ring)), ID);
    assert_int_equal(unseal(LABEL), 0);
    assert_int_equal(keys_prune(&keys, &(struct census){0}), 1);
    assert_int_equal(unseal(LABEL), KVS_ENOKEY);
    assert_string_equal(err.msg, "it is encrypted with key c9432654f1c411bd, which is missing");
    assert_int_equal(kvs_encrypt(keyring_table(keys.ring), ID, LABEL, LABEL, &plain, NULL),
                     KVS_ENOKEY);
    assert_int_equal(kvs_decrypt(NULL, "it", LABEL, kvs_buf_slice(&envelope), &plain, NULL),
                     KVS_ENOKEY);
}

/* Files as people and editors write them. */
static void test_key_list__texts__are_read_or_explained(void **state)
{
    static const struct {
        const char *text, *says;
        uint32_t count;
    } CASES[] = {
        {KEY "\n" OTHER "\n" KEY, NULL, 2},
        {"\xef\xbb\xbf# since March\r\n\r\n  " KEY "\t# new\r\n", NULL, 1},
        {"", "there is no key", 0},
        {"# " KEY "\n", "there is no key", 0},
        {KEY "\n\n" KEY "0\n", "line 3 is not a key", 0},
        {"0x0102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f", "line 1 is not", 0},
        {KEY " " OTHER, "line 1 is not", 0},
    };

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        struct key_list list = {0};
        int rc = key_list_parse(&list, kvs_slice_str(CASES[i].text), &err);

        assert_int_equal(rc, CASES[i].says == NULL ? 0 : KVS_EINVAL);
        assert_true(rc == 0 ? list.count == CASES[i].count && list.ids[0] == ID
                            : strstr(err.msg, CASES[i].says) != NULL);
        assert_true(rc == 0 || strstr(err.msg, "0405") == NULL);
    }
}

static const char *run(const char *command, uint64_t timeout_ms)
{
    const char *const words[] = {"sh", "-c", command, NULL};
    struct key_list list = {0};

    return key_list_run(&list, words, timeout_ms, &err) != 0 ? err.msg
           : list.count == 1 && list.ids[0] == ID            ? "the key"
                                                             : "other keys";
}

static void test_key_list__commands__give_keys_or_a_reason(void **state)
{
    struct key_list list = {0};

    (void)state;
    assert_string_equal(run("cat; echo " KEY, KEY_COMMAND_MS), "the key");
    assert_string_equal(run("echo " KEY "; exit 3", KEY_COMMAND_MS),
                        "key command: it failed with status 3");
    assert_string_equal(run("kill -9 $$", KEY_COMMAND_MS), "key command: it was ended by signal 9");
    assert_string_equal(run("echo " KEY "; exec sleep 600", 50),
                        "key command: it did not end within 50ms");
    assert_string_equal(run("exec yes " KEY, KEY_COMMAND_MS),
                        "key command: this is too long for a list of keys");
    assert_int_equal(
        key_list_run(&list, (const char *const[]){"/no/such/program", NULL}, KEY_COMMAND_MS, &err),
        KVS_ENOTFOUND);
    assert_int_equal(key_list_read(&list, "/", &err), KVS_EIO);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_envelope__of_another_implementation__is_read),
        TEST(test_envelope__any_size__comes_back),
        TEST(test_envelope__a_million__get_another_salt),
        TEST(test_envelope__changed__is_refused),
        TEST(test_envelope__key_is_replaced__needs_the_former),
        TEST(test_key_list__texts__are_read_or_explained),
        TEST(test_key_list__commands__give_keys_or_a_reason),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
