/* SPDX-License-Identifier: MIT
 *
 * What the load generator sends; see load.c. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "kvs/hashing.h"
#include "load.h"

static uint64_t rng = 0x9e3779b97f4a7c15u, next_key;
static char noise[1 << 16];

static uint64_t dice(uint64_t n)
{
    rng ^= rng << 13;
    rng ^= rng >> 7;
    rng ^= rng << 17;
    return rng % n;
}

int requests_end(void)
{
    return next_key >= opt.keys;
}

void requests_begin(void)
{
    struct timespec t;

    (void)clock_gettime(CLOCK_REALTIME, &t);
    rng ^= (uint64_t)t.tv_nsec << 20 ^ (uint64_t)t.tv_sec;
    for (size_t i = 0; i < sizeof noise; i++) {
        noise[i] = "0123456789abcdef"[dice(16)];
    }
}

static char *room(struct out *o, size_t n)
{
    if (o->cap - o->len < n) {
        o->cap = (o->len + n) * 2;
        o->ptr = realloc(o->ptr, o->cap);
        if (o->ptr == NULL) {
            die("memory");
        }
    }
    return o->ptr + o->len;
}

static void put_text(struct out *o, const char *text, size_t n)
{
    memcpy(room(o, n), text, n);
    o->len += n;
}

static void put_str(struct out *o, const char *text)
{
    put_text(o, text, strlen(text));
}

static void put_number(struct out *o, uint64_t v, uint32_t digits)
{
    char *to = room(o, digits);

    o->len += digits;
    for (uint32_t i = digits; i > 0; i--, v /= 10) {
        to[i - 1] = (char)('0' + v % 10);
    }
}

static void put_value(struct out *o, uint64_t key)
{
    uint32_t n = opt.value_bytes < 16 ? 0 : opt.value_bytes - 16;

    if (n > 0) {
        put_str(o, "v");
        put_number(o, key, 15);
    } else {
        n = opt.value_bytes;
    }
    for (uint32_t part; n > 0; n -= part) {
        part = n < 4096 ? n : 4096;
        put_text(o, noise + dice(sizeof noise - 4096), part);
    }
}

/* Writes the text with the number in place of its first {}. */
static void put_template(struct out *o, const char *text, uint64_t number)
{
    const char *mark = strstr(text, "{}");

    if (mark == NULL) {
        put_str(o, text);
    } else {
        put_text(o, text, (size_t)(mark - text));
        put_number(o, number, 15);
        put_str(o, mark + 2);
    }
}

static void put_target(struct out *o, const char *verb, uint64_t key)
{
    put_str(o, verb);
    put_template(o, opt.target, key);
    put_str(o, " HTTP/1.1\r\nHost: localhost\r\n");
    if (opt.partitions > 0) {
        put_str(o, "KVS-Route: direct\r\n");
    }
    if (opt.header != NULL) {
        put_str(o, opt.header);
        put_str(o, "\r\n");
    }
}

static void put_operation(struct out *o, uint64_t key)
{
    put_str(o, "{\"op\":\"put\",\"key\":\"k");
    put_number(o, key, 15);
    put_str(o, "\",\"value\":\"");
    put_value(o, key);
    if (opt.tags != 0) {
        put_str(o, "\",\"indexes\":{\"tag\":\"t");
        put_number(o, dice(opt.tags), 6);
        put_str(o, "\"}}\n");
    } else {
        put_str(o, "\"}\n");
    }
}

/* Leaves room for Content-Length, which is filled in when the body is complete. */
static size_t body_begin(struct out *o, const char *type)
{
    put_str(o, "Content-Type: ");
    put_str(o, type);
    put_str(o, "\r\nContent-Length: 000000000\r\n\r\n");
    return o->len;
}

static void body_end(struct out *o, size_t begin)
{
    size_t n = o->len - begin;

    for (char *p = o->ptr + begin - 5; n > 0; n /= 10) {
        *p-- = (char)('0' + n % 10);
    }
}

static void put_json(struct out *o, const char *type)
{
    size_t begin = body_begin(o, type);

    put_template(o, opt.json, dice(opt.keys));
    body_end(o, begin);
}

static void put_batch(struct out *o)
{
    size_t begin;

    put_target(o, "POST ", 0);
    begin = body_begin(o, "application/x-ndjson");
    for (uint32_t i = 0; i < opt.batch; i++) {
        if (opt.op == OP_BATCH) {
            put_operation(o, dice(opt.keys));
        } else if (next_key < opt.keys) {
            put_operation(o, next_key++);
        }
    }
    body_end(o, begin);
}

static void put_base64(struct out *o, const char *bytes, size_t n)
{
    static const char LETTERS[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

    for (size_t i = 0; i < n; i += 3) {
        uint32_t v = (uint32_t)(unsigned char)bytes[i] << 16;
        char four[4];

        v |= i + 1 < n ? (uint32_t)(unsigned char)bytes[i + 1] << 8 : 0;
        v |= i + 2 < n ? (uint32_t)(unsigned char)bytes[i + 2] : 0;
        for (uint32_t k = 0; k < 4; k++) {
            four[k] = i + k > n ? '=' : LETTERS[v >> (18 - 6 * k) & 63];
        }
        put_text(o, four, 4);
    }
}

static void put_etcd(struct out *o, uint64_t key)
{
    struct out plain = {0};
    size_t begin;

    put_str(o, "POST /v3/kv/put HTTP/1.1\r\nHost: localhost\r\n");
    begin = body_begin(o, "application/json");
    put_str(&plain, "k");
    put_number(&plain, key, 15);
    put_value(&plain, key);
    put_str(o, "{\"key\":\"");
    put_base64(o, plain.ptr, 16);
    put_str(o, "\",\"value\":\"");
    put_base64(o, plain.ptr + 16, plain.len - 16);
    put_str(o, "\"}");
    body_end(o, begin);
    free(plain.ptr);
}

static void put_set(struct out *o, uint64_t key)
{
    char length[24];

    put_str(o, "*3\r\n$3\r\nSET\r\n$16\r\nk");
    put_number(o, key, 15);
    (void)snprintf(length, sizeof length, "\r\n$%u\r\n", opt.value_bytes);
    put_str(o, length);
    put_value(o, key);
    put_str(o, "\r\n");
}

static void put_command(struct out *o)
{
    char number[24], head[24];
    uint32_t count = 1;

    for (const char *at = opt.target; (at = strchr(at, ' ')) != NULL; at++) {
        count++;
    }
    put_text(o, head, (size_t)snprintf(head, sizeof head, "*%u\r\n", count));
    for (const char *at = opt.target; count-- > 0; at += strcspn(at, " ") + 1) {
        struct kvs_slice word = kvs_slice(at, strcspn(at, " "));

        if (word.len == 2 && memcmp(at, "{}", 2) == 0) {
            (void)snprintf(number, sizeof number, "%" PRIu64, dice(opt.keys));
            word = kvs_slice(number, strlen(number));
        }
        put_text(o, head, (size_t)snprintf(head, sizeof head, "$%zu\r\n", word.len));
        put_text(o, word.ptr, word.len);
        put_str(o, "\r\n");
    }
}

static uint32_t partition_of(uint64_t key)
{
    char text[24];

    (void)snprintf(text, sizeof text, "k%015" PRIu64, key);
    return kvs_hash_bucket(kvs_slice(text, 16), opt.seed, opt.partitions);
}

void request_make(struct client *c)
{
    uint64_t key = dice(opt.keys);
    size_t begin;

    c->out.len = 0;
    c->partition = opt.partitions > 0 ? partition_of(key) : 0;
    switch (opt.op) {
    case OP_PUT:
        put_target(&c->out, "PUT ", key);
        if (opt.json[0] != '\0') {
            put_json(&c->out, "application/json");
            break;
        }
        begin = body_begin(&c->out, "text/plain");
        put_value(&c->out, key);
        body_end(&c->out, begin);
        break;
    case OP_PATCH:
        put_target(&c->out, "PATCH ", key);
        put_json(&c->out, "application/merge-patch+json");
        break;
    case OP_BATCH:
    case OP_FILL:
        put_batch(&c->out);
        break;
    case OP_ETCD:
        put_etcd(&c->out, key);
        break;
    case OP_PIPED:
        put_set(&c->out, key);
        request_add_wait(c);
        break;
    case OP_SET:
    case OP_WAITAOF:
        put_set(&c->out, key);
        break;
    case OP_COMMAND:
        for (uint32_t i = 0; i < opt.batch; i++) {
            put_command(&c->out);
        }
        break;
    default:
        put_target(&c->out, "GET ", key);
        put_str(&c->out, "\r\n");
    }
}

void request_add_wait(struct client *c)
{
    put_str(&c->out, "*4\r\n$7\r\nWAITAOF\r\n$1\r\n1\r\n$1\r\n2\r\n$1\r\n0\r\n");
}

void print_resp(void)
{
    struct out o = {0};

    for (uint64_t key = 0; key < opt.keys; key++) {
        o.len = 0;
        put_set(&o, key);
        (void)fwrite(o.ptr, 1, o.len, stdout);
    }
    free(o.ptr);
}
