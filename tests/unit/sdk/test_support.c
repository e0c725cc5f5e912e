/* SPDX-License-Identifier: MIT
 *
 * The support library: codes, numbers, JSON text, percent-encoding, checksums, batches. */
#include <ctype.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "kvs/batch.h"
#include "kvs/binary.h"
#include "kvs/mock.h"
#include "kvs/support.h"

static const struct kvs_mem_tag TAG = {"test"};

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

/* A wrapped error reads from the outer to the inner one, and a message that is too long for its
 * buffer ends with a mark. */
#define X50 "xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx"

static void test_error__wrapped_and_cut__reads_well(void **state)
{
    struct kvs_error err;
    char longer[400];

    (void)state;
    assert_int_equal(kvs_err(&err, KVS_EIO, "read '%s'", "7.seg"), KVS_EIO);
    assert_int_equal(kvs_err_wrap(&err, "load segment %d", 7), KVS_EIO);
    assert_string_equal(err.msg, "load segment 7: read '7.seg'");
    memset(longer, 'x', sizeof longer - 1);
    longer[sizeof longer - 1] = '\0';
    (void)kvs_err(&err, KVS_EINVAL, "%s", longer);
    assert_int_equal(strlen(err.msg), sizeof err.msg - 1);
    assert_string_equal(err.msg + sizeof err.msg - 4, "...");
    assert_int_equal(kvs_err(NULL, KVS_ENOSPC, "ignored"), KVS_ENOSPC);
}

/* The published check values of CRC-32C (RFC 3720, B.4). However the bytes are divided, the sum is
 * the same. */
static void test_crc32c__known_vectors_and_splits__agree(void **state)
{
    static uint8_t bytes[4096];
    uint32_t whole;

    (void)state;
    assert_int_equal(kvs_crc32c(0, "123456789", 9), 0xe3069283u);
    assert_int_equal(kvs_crc32c(0, bytes, 32), 0x8a9136aau);
    memset(bytes, 0xff, 32);
    assert_int_equal(kvs_crc32c(0, bytes, 32), 0x62a8ab43u);
    for (size_t i = 0; i < sizeof bytes; i++) {
        bytes[i] = (uint8_t)(i * 131 + (i >> 5));
    }
    whole = kvs_crc32c(0, bytes, sizeof bytes);
    for (size_t cut = 0; cut <= sizeof bytes; cut += 7) {
        uint32_t part = kvs_crc32c(0, bytes, cut);

        assert_int_equal(kvs_crc32c(part, bytes + cut, sizeof bytes - cut), whole);
    }
}

/* Durations and sizes: units are required where they matter, overflow is refused, and what is
 * printed can be parsed again. */
static void test_units__parse_and_print__round_trip(void **state)
{
    static const char *const BAD[] = {"",    "5", "s", "1.5s", "-1s", "99999999999999999999s",
                                      "5 s", NULL};
    uint64_t v;
    char buf[32];

    (void)state;
    assert_int_equal(kvs_duration_parse(kvs_slice_str("24h"), &v), 0);
    assert_int_equal(v, 86400000);
    assert_string_equal(kvs_duration_text(v, buf), "1d");
    assert_string_equal(kvs_duration_text(1500, buf), "1500ms");
    for (size_t i = 0; BAD[i] != NULL; i++) {
        assert_int_equal(kvs_duration_parse(kvs_slice_str(BAD[i]), &v), KVS_EINVAL);
    }
    assert_int_equal(kvs_bytes_parse(kvs_slice_str("64MiB"), &v), 0);
    assert_int_equal(v, 64u << 20);
    assert_string_equal(kvs_bytes_text(v, buf), "64MiB");
    assert_int_equal(kvs_bytes_parse(kvs_slice_str("64MB"), &v), KVS_EINVAL);
    assert_int_equal(kvs_u64_parse(kvs_slice_str("18446744073709551615"), &v), 0);
    assert_int_equal(kvs_u64_parse(kvs_slice_str("18446744073709551616"), &v), KVS_EINVAL);
}

/* Percent-decoding can give any byte, including NUL. Broken escapes are refused at every place. */
static void test_percent__any_byte__round_trips(void **state)
{
    struct kvs_buf b;
    char all[256], out[256];
    size_t len;

    kvs_buf_init(&b, kvs_mock_host(*state), &TAG);
    for (int i = 0; i < 256; i++) {
        all[i] = (char)i;
    }
    kvs_percent_encode(&b, kvs_slice(all, sizeof all));
    assert_int_equal(kvs_percent_decode(kvs_buf_slice(&b), 0, out, sizeof out, &len), 0);
    assert_int_equal(len, 256);
    assert_memory_equal(all, out, 256);
    assert_int_equal(kvs_percent_decode(kvs_slice_str("a%4"), 0, out, sizeof out, &len),
                     KVS_EINVAL);
    assert_int_equal(kvs_percent_decode(kvs_slice_str("%"), 0, out, sizeof out, &len), KVS_EINVAL);
    assert_int_equal(kvs_percent_decode(kvs_slice_str("%zz"), 0, out, sizeof out, &len),
                     KVS_EINVAL);
    assert_int_equal(kvs_percent_decode(kvs_slice_str("a+b%2B"), 1, out, sizeof out, &len), 0);
    assert_memory_equal(out, "a b+", 4);
    assert_int_equal(kvs_percent_decode(kvs_slice_str("abc"), 0, out, 2, &len), KVS_EINVAL);
    kvs_buf_fini(&b);
}

/* Reserving nothing in an unused buffer succeeds and writes nothing. */
static void test_buf__nothing_wanted_of_nothing__is_room(void **state)
{
    struct kvs_buf b;

    kvs_buf_init(&b, kvs_mock_host(*state), &TAG);
    kvs_buf_append(&b, NULL, 0);
    assert_null(b.ptr);
    assert_non_null(kvs_buf_reserve(&b, 0));
    assert_int_equal(b.len, 0);
    assert_false(b.failed);
    kvs_buf_fini(&b);
}

/* Long strings are escaped and decoded by blocks, so each length and density is tried. */
static void test_json__escapes_anywhere__come_back(void **state)
{
    static const char ODD[] = "\"\"\"\\\n\x01\x1f\x7f";
    uint32_t random = 1;
    struct kvs_buf b;

    kvs_buf_init(&b, kvs_mock_host(*state), &TAG);
    for (size_t len = 0; len < 1200; len++) {
        char text[1200], back[1200];
        struct kvs_json_reader r;
        struct kvs_json_value v;
        size_t back_len;

        for (size_t i = 0; i < len; i++) {
            random = random * 1103515245u + 12345u;
            text[i] = ODD[random >> 29];
            if ((random >> 16) % (1 + len % 40) != 0) {
                text[i] = 'a';
            }
        }
        kvs_buf_clear(&b);
        kvs_json_str(&b, kvs_slice(text, len));
        kvs_json_begin(&r, kvs_buf_slice(&b), NULL);
        assert_int_equal(kvs_json_read(&r, &v), 0);
        assert_int_equal(kvs_json_end(&r), 0);
        assert_int_equal(kvs_json_unescape(v.text, back, len, &back_len), 0);
        assert_true(kvs_slice_eq(kvs_slice(back, back_len), kvs_slice(text, len)));
    }
    kvs_buf_fini(&b);
}

static uint32_t random_next(uint32_t *state)
{
    *state = *state * 1103515245u + 12345u;
    return *state >> 16;
}

/* The model is the concatenation of what each character gives alone, which takes no block. */
static void test_json__any_text__is_escaped_like_its_characters(void **state)
{
    static const char *const ALONE[][2] = {
        {"\"", "\\\""},      {"\\", "\\\\"},      {"\n", "\\n"},       {"\t", "\\t"},
        {"\r", "\\r"},       {"\b", "\\b"},       {"\f", "\\f"},       {"\xc3\xa9", "\xc3\xa9"},
        {" ", " "},          {"~", "~"},          {"\x0b", "\\u000b"}, {"\x18", "\\u0018"},
        {"\x1f", "\\u001f"}, {"\x7f", "\\u007f"},
    };
    struct kvs_buf text, wanted, got;
    uint32_t random = 1;

    kvs_buf_init(&text, kvs_mock_host(*state), &TAG);
    wanted = got = text;
    for (uint32_t round = 0; round < 5000; round++) {
        uint32_t kinds = 1 + random_next(&random) % KVS_ARRAY_COUNT(ALONE);
        uint32_t rarity = 1 + random_next(&random) % (round % 2 == 0 ? 3 : 60);
        struct kvs_json_reader r;
        struct kvs_json_value v;
        char back[1400];
        size_t len;

        kvs_buf_clear(&text);
        kvs_buf_clear(&wanted);
        kvs_buf_clear(&got);
        for (uint32_t n = 1 + round % (round % 7 == 0 ? 700 : 70); n > 0; n--) {
            const char *const *pair = ALONE[random_next(&random) % kinds];
            const char letter[] = {(char)('a' + n % 26), '\0'};
            int is_odd = random_next(&random) % rarity == 0;

            kvs_buf_append_str(&text, is_odd ? pair[0] : letter);
            kvs_buf_append_str(&wanted, is_odd ? pair[1] : letter);
        }
        kvs_json_bytes(&got, kvs_buf_slice(&text));
        assert_int_equal(got.len, wanted.len + 2);
        assert_memory_equal(got.ptr + 1, wanted.ptr, wanted.len);
        assert_int_equal(kvs_json_unescape(kvs_buf_slice(&wanted), back, sizeof back, &len), 0);
        assert_true(kvs_slice_eq(kvs_slice(back, len), kvs_buf_slice(&text)));
        kvs_buf_append_str(&got, ",\"another, with \\\" in it\"");
        kvs_json_begin(&r, kvs_buf_slice(&got), NULL);
        assert_int_equal(kvs_json_read(&r, &v), 0);
        assert_true(kvs_slice_eq(v.text, kvs_buf_slice(&wanted)));
        got.ptr[1 + random_next(&random) % wanted.len] = '\n';
        kvs_json_begin(&r, kvs_buf_slice(&got), NULL);
        assert_int_not_equal(kvs_json_read(&r, &v), 0);
        text.ptr[random_next(&random) % text.len] = '\xff';
        assert_false(kvs_utf8_valid(kvs_buf_slice(&text)));
    }
    kvs_buf_fini(&text);
    kvs_buf_fini(&wanted);
    kvs_buf_fini(&got);
}

/* Long texts are converted by blocks, and three bytes alone are not. */
static void test_base64__long_texts__agree_with_their_pieces(void **state)
{
    struct kvs_buf whole, pieces;
    uint32_t random = 1;
    char bytes[200];
    size_t len;

    kvs_buf_init(&whole, kvs_mock_host(*state), &TAG);
    pieces = whole;
    for (size_t n = 1; n <= sizeof bytes; n++) {
        char *exact = test_malloc(n); /* cmocka notices a write beyond it */

        kvs_buf_clear(&whole);
        kvs_buf_clear(&pieces);
        for (size_t i = 0; i < n; i++) {
            bytes[i] = (char)random_next(&random);
        }
        for (size_t i = 0; i < n; i += 3) {
            kvs_base64(&pieces, kvs_slice(bytes + i, n - i < 3 ? n - i : 3));
        }
        kvs_base64(&whole, kvs_slice(bytes, n));
        assert_true(kvs_slice_eq(kvs_buf_slice(&whole), kvs_buf_slice(&pieces)));
        assert_int_equal(kvs_base64_decode(kvs_buf_slice(&whole), exact, n, &len), 0);
        assert_true(kvs_slice_eq(kvs_slice(exact, len), kvs_slice(bytes, n)));
        test_free(exact);
    }
    for (int c = 0; c < 256; c++) {
        int is_valid = isalnum(c) || c == '+' || c == '/';

        whole.ptr[c % 64] = (char)c;
        assert_int_equal(kvs_base64_decode(kvs_buf_slice(&whole), bytes, sizeof bytes, &len),
                         is_valid ? 0 : KVS_EINVAL);
        whole.ptr[c % 64] = 'A';
    }
    kvs_buf_fini(&whole);
    kvs_buf_fini(&pieces);
}

/* JSON strings are escaped as RFC 8259 requires. Bytes that are not UTF-8 become base64. */
static void test_json__odd_bytes__escaped_or_base64(void **state)
{
    struct kvs_buf b;

    kvs_buf_init(&b, kvs_mock_host(*state), &TAG);
    kvs_json_str(&b, kvs_slice("a\"\\\n\x01z", 6));
    kvs_buf_append(&b, "", 1);
    assert_string_equal(b.ptr, "\"a\\\"\\\\\\n\\u0001z\"");
    kvs_buf_clear(&b);
    kvs_json_bytes_member(&b, "key", kvs_slice("\xff\x00", 2));
    kvs_buf_append(&b, "", 1);
    assert_string_equal(b.ptr, "\"key_base64\":\"/wA=\"");
    kvs_buf_clear(&b);
    kvs_json_bytes(&b, kvs_slice("\xff\x00", 2));
    kvs_json_bytes(&b, kvs_slice_str("\xc3\xa9\""));
    kvs_buf_append(&b, "", 1);
    assert_string_equal(b.ptr, "{\"base64\":\"/wA=\"}\"\xc3\xa9\\\"\"");
    kvs_buf_fini(&b);
    assert_true(kvs_utf8_valid(kvs_slice_str("\xc3\xa9 \xe2\x82\xac \xf0\x9f\x98\x80")));
    assert_false(kvs_utf8_valid(kvs_slice_str("\xc0\x80")));
    assert_false(kvs_utf8_valid(kvs_slice_str("\xed\xa0\x80")));
    assert_false(kvs_utf8_valid(kvs_slice_str("\xf4\x90\x80\x80")));
    assert_false(kvs_utf8_valid(kvs_slice_str("\xe2\x82")));
}

/* Any number of bytes can be encoded as base64 and decoded again. Text that is not canonical is
 * refused. */
static void test_base64__all_lengths__round_trip(void **state)
{
    struct kvs_buf b;
    char bytes[32], out[32];
    size_t len;

    kvs_buf_init(&b, kvs_mock_host(*state), &TAG);
    for (size_t n = 1; n <= sizeof bytes; n++) {
        memset(bytes, (int)(n * 37), n);
        kvs_buf_clear(&b);
        kvs_base64(&b, kvs_slice(bytes, n));
        assert_int_equal(kvs_base64_decode(kvs_buf_slice(&b), out, sizeof out, &len), 0);
        assert_int_equal(len, n);
        assert_memory_equal(bytes, out, n);
    }
    kvs_buf_fini(&b);
    assert_int_equal(kvs_base64_decode(kvs_slice_str("/wB="), out, sizeof out, &len), KVS_EINVAL);
    assert_int_equal(kvs_base64_decode(kvs_slice_str("/w="), out, sizeof out, &len), KVS_EINVAL);
    assert_int_equal(kvs_base64_decode(kvs_slice_str("=AAA"), out, sizeof out, &len), KVS_EINVAL);
    assert_int_equal(kvs_base64_decode(kvs_slice_str("AAAA"), out, 2, &len), KVS_EINVAL);
}

/* A sealed batch can be opened. With any flipped bit it is refused. */
static void test_batch__any_flipped_bit__is_refused(void **state)
{
    uint8_t buf[KVS_BATCH_HEADER_SIZE + 20];
    struct kvs_batch_header h = {.total_size = sizeof buf, .count = 3, .raw_size = 20, .stream = 7};
    struct kvs_batch_header got;
    struct kvs_slice payload;
    struct kvs_error err;

    (void)state;
    memset(buf, 0x5a, sizeof buf);
    kvs_batch_seal(buf, &h);
    assert_int_equal(kvs_batch_open(kvs_slice(buf, sizeof buf), &got, &payload, &err), 0);
    assert_int_equal(got.stream, 7);
    assert_int_equal(payload.len, 20);
    for (size_t bit = 0; bit < sizeof buf * 8; bit++) {
        buf[bit / 8] ^= (uint8_t)(1u << (bit % 8));
        assert_int_equal(kvs_batch_open(kvs_slice(buf, sizeof buf), &got, &payload, &err),
                         KVS_ECORRUPT);
        buf[bit / 8] ^= (uint8_t)(1u << (bit % 8));
    }
    for (size_t len = 0; len < sizeof buf; len++) {
        assert_int_equal(kvs_batch_open(kvs_slice(buf, len), &got, &payload, &err), KVS_ECORRUPT);
    }
}

/* Variable-length numbers are decoded as they were encoded, at their limits too. Truncated and
 * overlong ones are refused. */
static void test_varint__edges__round_trip(void **state)
{
    static const uint64_t EDGES[] = {0, 1, 127, 128, 16383, 16384, UINT32_MAX, UINT64_MAX};
    uint8_t buf[10];
    uint64_t v;

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(EDGES); i++) {
        size_t n = kvs_varint_put(buf, EDGES[i]);

        assert_int_equal(kvs_varint_get(kvs_slice(buf, n), &v), n);
        assert_true(v == EDGES[i]);
        assert_int_equal(kvs_varint_get(kvs_slice(buf, n - 1), &v), 0);
    }
    memset(buf, 0xff, sizeof buf);
    assert_int_equal(kvs_varint_get(kvs_slice(buf, sizeof buf), &v), 0);
}

/* Everything before the host of an address is hidden, and nothing else. */
static void test_secrets__in_addresses__are_hidden(void **state)
{
    static const char *const TEXTS[][2] = {
        {"https://u:pw@host/a", "https://***@host/a"},
        {"url='HTTP://u:p@w@host:1' more", "url='HTTP://***@host:1' more"},
        {"https://token@host", "https://***@host"},
        {"https://a:b@h/,postgres://c:dddd@i", "https://***@h/,postgres://***@i"},
        {"https://u:p/w#d@host/a b@c", "https://***@host/a b@c"},
        {"\"https://u:pw@host\"", "\"https://***@host\""},
        {"http://host:9200/a@b ssh://git@host/a", "http://host:9200/a@b ssh://git@host/a"},
        {"http://[::1]:9200/a@b", "http://[::1]:9200/a@b"},
        {"https://@host ://x:y@z", "https://@host ://***@z"},
        {"git@host:path who=a@b file:///a:b@c", "git@host:path who=a@b file:///a:b@c"},
        {"https://", "https://"},
        {"", ""},
    };
    char text[100];

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(TEXTS); i++) {
        (void)snprintf(text, sizeof text, "%s", TEXTS[i][0]);
        text[kvs_secrets_hide(text, strlen(text))] = '\0';
        assert_string_equal(text, TEXTS[i][1]);
    }
}

/* A similar word is suggested, a different one is not. */
static void test_nearest__typo__finds_the_word(void **state)
{
    static const char *const WORDS[] = {"listen", "idle_timeout", "limit", NULL};

    (void)state;
    assert_string_equal(kvs_nearest(kvs_slice_str("lsiten"), WORDS), "listen");
    assert_string_equal(kvs_nearest(kvs_slice_str("limits"), WORDS), "limit");
    assert_null(kvs_nearest(kvs_slice_str("replication"), WORDS));
    assert_string_equal(kvs_nearest(kvs_slice_str("TTL"), (const char *const[]){"ttl", NULL}),
                        "ttl");
    assert_string_equal(kvs_nearest(kvs_slice_str("Lsiten"), WORDS), "listen");
}

/* A text is the same whatever editor saved it, also if it is read in pieces. */
static void test_opt__long_choices__message_is_cut(void **state)
{
    static const char *const CHOICES[] = {"a", X50 X50 X50 X50, NULL};
    static const struct kvs_opt OPT = {.name = "mode", .type = KVS_OPT_ENUM, .choices = CHOICES};
    char text[KVS_WRONG_SIZE + 64];
    uint32_t mode = 7;

    (void)state;
    memset(text, '#', sizeof text);
    assert_ptr_equal(kvs_opt_set(&OPT, "b", &mode, text), text);
    assert_int_equal(strlen(text), KVS_WRONG_SIZE - 1);
    assert_int_equal(strncmp(text, "'b' is none of a, xxxx", 22), 0);
    for (size_t i = KVS_WRONG_SIZE; i < sizeof text; i++) {
        assert_int_equal(text[i], '#');
    }
    assert_int_equal(mode, 7);
}

static void test_text__of_any_editor__as_a_clean_one(void **state)
{
    static const char *const SAVED[] = {"a\xc3\xa4\nb\r", "\xef\xbb\xbf\x61\xc3\xa4\r\nb\r"};

    for (size_t i = 0; i < KVS_ARRAY_COUNT(SAVED); i++) {
        struct kvs_buf b;

        kvs_buf_init(&b, kvs_mock_host(*state), &TAG);
        assert_int_equal(kvs_text_check(kvs_slice_str(SAVED[i]), NULL), 0);
        kvs_text_plain(&b, kvs_slice_str(SAVED[i]));
        assert_string_equal(b.ptr, SAVED[0]);
        kvs_buf_fini(&b);
    }
}

static void test_text__in_another_encoding__is_refused_with_the_cause(void **state)
{
    static const struct {
        struct kvs_slice bytes;
        const char *cause;
    } SAVED[] = {
        {{"\xff\xfe", 2}, "this is UTF-16"},
        {{"\xfe\xff\0x", 4}, "this is UTF-16"},
        {{"\xff\xfe\0\0x\0\0\0", 8}, "this is UTF-32"},
        {{"\0\0\xfe\xff", 4}, "this is UTF-32"},
        {{"x\0", 2}, "line 1 has a NUL byte"},
        {{"\0x", 2}, "line 1 has a NUL byte"},
        {{"x\n\n# \xe4\n", 7}, "line 3 is in another encoding"},
    };
    struct kvs_error err;

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(SAVED); i++) {
        assert_int_equal(kvs_text_check(SAVED[i].bytes, &err), KVS_EFORMAT);
        assert_non_null(strstr(err.msg, SAVED[i].cause));
        assert_non_null(strstr(err.msg, "save it as UTF-8"));
    }
}

/* The short form of a schema means what the JSON beside it says; a malformed one is refused. */
static void test_schema__short_form__is_converted(void **state)
{
    static const struct {
        const char *text, *json;
    } CASES[] = {
        {"string", "{'type':'string'}"},
        {"any", "{}"},
        {"Node", "{'$ref':'#/components/schemas/Node'}"},
        {"integer | null", "{'type':['integer','null']}"},
        {"'up'|'down'", "{'enum':['up','down']}"},
        {"true", "{'enum':[true]}"},
        {"[string] ..9", "{'items':{'type':'string'},'type':'array','maxItems':9}"},
        {"string 1..63 /^[a-z]+$/ (a name)", "{'type':'string','minLength':1,'maxLength':63,'"
                                             "pattern':'^[a-z]+$','description':'a name'}"},
        {"integer 1..", "{'type':'integer','minimum':1}"},
        {"{*: number}", "{'additionalProperties':{'type':'number'},'type':'object'}"},
        {"{a: any, b?: {c?: boolean}|null}", "{'properties':{'a':{},'b':{'properties':{'c':{'type':"
                                             "'boolean'}},'type':['object','null']}},"
                                             "'required':['a'],'type':'object'}"},
        {"{\"type\":\"object\"}", "{'type':'object'}"}, /* JSON stays as it is */
        {"", NULL},
        {"strings", NULL},
        {"{a}", NULL},
        {"{a: string", NULL},
        {"[string", NULL},
        {"'up", NULL},
        {"''", NULL},
        {"string (open", NULL},
        {"string string", NULL},
    };

    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        char json[256];
        struct kvs_buf b;

        (void)snprintf(json, sizeof json, "%s", CASES[i].json == NULL ? "" : CASES[i].json);
        for (char *at = json; (at = strchr(at, '\'')) != NULL;) {
            *at = '"';
        }
        kvs_buf_init(&b, kvs_mock_host(*state), &TAG);
        assert_int_equal(kvs_schema_put(&b, CASES[i].text), CASES[i].json == NULL ? KVS_EINVAL : 0);
        if (CASES[i].json != NULL) {
            kvs_buf_append(&b, "", 1);
            assert_string_equal(b.ptr, json);
        }
        kvs_buf_fini(&b);
    }
}

static void test_path__of_items__is_known(void **state)
{
    static const char *const THEIRS[] = {"/v1/tables/t/live",
                                         "/v1/restore",
                                         "/v1/tables/t/items",
                                         "/v1/tables/t/items/a/b",
                                         "/v1/tables/t/batch",
                                         "/v1/tables/t/backup",
                                         "/v1/tables/t/indexes/n/items",
                                         "/v1/tables/t/changes",
                                         "/v1/transactions",
                                         "/v1/transactions/read",
                                         "/v1/tables/t/procedures/p/run",
                                         "/v1/tables/t/partitions/0/kept",
                                         "/v1/tables/t/partitions/0/log"};
    static const char *const OTHERS[] = {"/v1/tables",
                                         "/v1/tables/items",
                                         "/v1/tables/t/itemsx",
                                         "/v1/tables/t/partitions",
                                         "/v1/tables/t/partitions/0/release",
                                         ""};

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(THEIRS); i++) {
        assert_true(kvs_path_has_items(kvs_slice_str(THEIRS[i])));
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(OTHERS); i++) {
        assert_false(kvs_path_has_items(kvs_slice_str(OTHERS[i])));
    }
}

static void test_problem__after_a_possible_effect__outcome_is_unknown(void **state)
{
    static const struct kvs_method WRITE = {.name = "t.write", .flags = KVS_METHOD_WRITE};

    for (int possible = 0; possible < 2; possible++) {
        const char *outcome = possible ? "\"outcome\":\"unknown\"" : "\"outcome\":\"not_applied\"";
        struct kvs_request req = {.size = sizeof req, .method = &WRITE};

        kvs_arena_init(&req.arena, kvs_mock_host(*state), NULL, 0);
        kvs_effect_possible(&req);
        if (!possible) {
            kvs_effect_none(&req);
        }
        kvs_refuse(&req, 503, "busy", "a path that has forgotten the outcome");
        kvs_effect_judge(&req);
        assert_non_null(strstr(
            kvs_arena_printf(&req.arena, "%.*s", (int)req.response.body.len, req.response.body.ptr),
            outcome));
        kvs_arena_fini(&req.arena);
    }
}

/* Only allocations that may fail mark the arena, and the mark stays. */
static void test_arena__allocation_fails__is_remembered(void **state)
{
    struct kvs_mock *m = *state;
    struct kvs_arena arena;

    kvs_arena_init(&arena, kvs_mock_host(m), NULL, 0);
    kvs_mock_fail_alloc(m, 1, 0);
    assert_string_equal(kvs_arena_xprintf(&arena, "%d", 7), "7");
    assert_int_equal(((char *)kvs_arena_xcalloc(&arena, 5000))[4999], 0);
    assert_false(kvs_arena_failed(&arena));
    assert_null(kvs_arena_alloc(&arena, 5000));
    kvs_mock_fail_alloc(m, 0, 0);
    assert_non_null(kvs_arena_alloc(&arena, 5000));
    assert_true(kvs_arena_failed(&arena));
    kvs_arena_fini(&arena);
    assert_false(kvs_arena_failed(&arena));
}

/* A handler has ignored a failed allocation. Its response is replaced, but its outcome is not. */
static void test_response__arena_has_failed__is_507(void **state)
{
    static const struct kvs_method WRITE = {.name = "t.write", .flags = KVS_METHOD_WRITE};
    static const struct {
        uint32_t status, outcome, effect, expected;
    } CASES[] = {
        {201, KVS_OUTCOME_NONE, 0, KVS_OUTCOME_UNKNOWN},
        {404, KVS_OUTCOME_NONE, 0, KVS_OUTCOME_NOT_APPLIED},
        {404, KVS_OUTCOME_NONE, 1, KVS_OUTCOME_UNKNOWN},
        {503, KVS_OUTCOME_APPLIED, 1, KVS_OUTCOME_APPLIED},
        {0, KVS_OUTCOME_NONE, 0, KVS_OUTCOME_NOT_APPLIED},
        {0, KVS_OUTCOME_NONE, 1, KVS_OUTCOME_UNKNOWN},
    };

    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        struct kvs_request req = {.size = sizeof req, .method = &WRITE};
        struct kvs_problem_seen seen;

        kvs_arena_init(&req.arena, kvs_mock_host(*state), NULL, 0);
        assert_null(kvs_arena_alloc(&req.arena, SIZE_MAX));
        req.flags = CASES[i].effect ? KVS_REQUEST_EFFECT : 0;
        req.response.status = CASES[i].status;
        if (CASES[i].status >= 400) {
            kvs_problem(&req,
                        &(struct kvs_problem){
                            .status = CASES[i].status, .code = "c", .outcome = CASES[i].outcome},
                        "wrong");
        }
        kvs_response_header(&req, "ETag", "\"1-1\"");
        assert_true(kvs_response_judge(&req));
        kvs_problem_read(req.response.body, &seen);
        assert_int_equal(req.response.status, 507);
        assert_int_equal(req.response.header_count, 0);
        assert_string_equal(seen.code, "no_memory");
        assert_int_equal(seen.outcome, CASES[i].expected);
        kvs_arena_fini(&req.arena);
    }
}

static void test_problem__read__has_only_members_of_the_right_type(void **state)
{
    struct kvs_problem_seen seen;

    (void)state;
    kvs_problem_read(
        kvs_slice_str("{\"x\":{\"code\":\"inner\"},\"detail\":\"a \\\"b\\\"\",\"leader\":1,"
                      "\"retryable\":true,\"outcome\":\"unknown\"}"),
        &seen);
    assert_string_equal(seen.code, "");
    assert_string_equal(seen.leader, "");
    assert_string_equal(seen.detail, "a \"b\"");
    assert_true(seen.retryable);
    assert_int_equal(seen.outcome, KVS_OUTCOME_UNKNOWN);
    kvs_problem_read(kvs_slice_str("<html>"), &seen);
    assert_string_equal(seen.detail, "");
    assert_int_equal(seen.outcome, KVS_OUTCOME_NONE);
}

/* Fields come back as they were written, and every shorter input fails. */
static void test_binary__any_prefix__is_whole_or_fails(void **state)
{
    char bytes[32];
    struct kvs_writer w = kvs_write_begin(bytes, sizeof bytes);

    (void)state;
    kvs_write_u8(&w, 0xfe);
    kvs_write_u16(&w, 0x0102);
    kvs_write_u32(&w, 3);
    kvs_write_u64(&w, UINT64_MAX - 4);
    kvs_write_varint(&w, 300);
    kvs_write_varint(&w, 2);
    kvs_write_bytes(&w, "ab", 2);
    assert_memory_equal(bytes, "\xfe\x02\x01\x03", 4);
    for (size_t len = 0; len <= kvs_written(&w); len++) {
        struct kvs_reader r = kvs_read_begin(kvs_slice(bytes, len));
        int same = kvs_read_u8(&r) == 0xfe && kvs_read_u16(&r) == 0x0102 && kvs_read_u32(&r) == 3 &&
                   kvs_read_u64(&r) == UINT64_MAX - 4 && kvs_read_varint(&r) == 300 &&
                   kvs_slice_eq_str(kvs_read_sized(&r), "ab");

        assert_int_equal(same, len == kvs_written(&w));
        assert_int_equal(r.failed, !same);
        assert_int_equal(r.rest.len, 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_error__wrapped_and_cut__reads_well),
        cmocka_unit_test(test_crc32c__known_vectors_and_splits__agree),
        cmocka_unit_test(test_units__parse_and_print__round_trip),
        cmocka_unit_test_setup_teardown(test_percent__any_byte__round_trips, make_host, free_host),
        cmocka_unit_test_setup_teardown(test_json__odd_bytes__escaped_or_base64, make_host,
                                        free_host),
        cmocka_unit_test_setup_teardown(test_json__escapes_anywhere__come_back, make_host,
                                        free_host),
        cmocka_unit_test_setup_teardown(test_json__any_text__is_escaped_like_its_characters,
                                        make_host, free_host),
        cmocka_unit_test_setup_teardown(test_base64__long_texts__agree_with_their_pieces, make_host,
                                        free_host),
        cmocka_unit_test_setup_teardown(test_base64__all_lengths__round_trip, make_host, free_host),
        cmocka_unit_test_setup_teardown(test_buf__nothing_wanted_of_nothing__is_room, make_host,
                                        free_host),
        cmocka_unit_test(test_batch__any_flipped_bit__is_refused),
        cmocka_unit_test(test_varint__edges__round_trip),
        cmocka_unit_test(test_secrets__in_addresses__are_hidden),
        cmocka_unit_test(test_nearest__typo__finds_the_word),
        cmocka_unit_test(test_path__of_items__is_known),
        cmocka_unit_test_setup_teardown(test_schema__short_form__is_converted, make_host,
                                        free_host),
        cmocka_unit_test(test_opt__long_choices__message_is_cut),
        cmocka_unit_test(test_text__in_another_encoding__is_refused_with_the_cause),
        cmocka_unit_test_setup_teardown(test_text__of_any_editor__as_a_clean_one, make_host,
                                        free_host),
        cmocka_unit_test_setup_teardown(test_problem__after_a_possible_effect__outcome_is_unknown,
                                        make_host, free_host),
        cmocka_unit_test_setup_teardown(test_arena__allocation_fails__is_remembered, make_host,
                                        free_host),
        cmocka_unit_test_setup_teardown(test_response__arena_has_failed__is_507, make_host,
                                        free_host),
        cmocka_unit_test_setup_teardown(test_problem__read__has_only_members_of_the_right_type,
                                        make_host, free_host),
        cmocka_unit_test_setup_teardown(test_binary__any_prefix__is_whole_or_fails, make_host,
                                        free_host),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
