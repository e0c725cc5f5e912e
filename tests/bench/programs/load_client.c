/* SPDX-License-Identifier: MIT
 *
 * A load generator that uses libkvs-client: one thread, and a new call whenever one has ended.
 *
 *   load_client -e http://127.0.0.1:9200 -t TABLE -o get|put
 *
 *   -c calls at once (64)  -s seconds (3)  -n ends after this many calls instead
 *   -k keys (100000)  -v value bytes (100)  -T token
 *
 * Keys and output are those of load.c. With -s, the first 0.3 seconds are not counted. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "kvs/client.h"

#define CALL_MAX   1024u
#define SAMPLE_MAX (1u << 18) /* the latencies of the last calls are kept */
#define VALUE_MAX  (1u << 20)
#define KEY_SIZE   16u
#define WARM_UP_NS 300000000u

static struct kvs_client *client;
static const char *table = "t";
static uint32_t kind = KVS_OP_GET;
static uint64_t keys = 100000, value_bytes = 100, left = UINT64_MAX, dice = 88172645463325252u;
static uint64_t count_ns, end_ns = UINT64_MAX, last_ns, counted, failures;
static uint64_t began_ns[CALL_MAX];
static uint32_t samples_us[SAMPLE_MAX];
static char values[2 * VALUE_MAX]; /* random hexadecimal digits, from which values are cut */

static uint64_t now_ns(void)
{
    struct timespec t;

    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000000000u + (uint64_t)t.tv_nsec;
}

static uint64_t roll(void)
{
    dice ^= dice << 13;
    dice ^= dice >> 7;
    dice ^= dice << 17;
    return dice;
}

static void on_done(void *arg, struct kvs_result *r);

static void start(uint64_t *began, uint64_t now)
{
    char key[KEY_SIZE + 1] = "k000000000000000";
    struct kvs_op op = {.kind = kind, .key = kvs_slice(key, KEY_SIZE)};

    if (left == 0 || now >= end_ns) {
        return;
    }
    for (uint64_t n = roll() % keys, at = KEY_SIZE; n > 0; n /= 10) {
        key[--at] = (char)('0' + n % 10);
    }
    if (kind == KVS_OP_PUT) {
        op.value = kvs_slice(values + roll() % VALUE_MAX, value_bytes);
    }
    left--;
    *began = now;
    failures += kvs_item_start(client, table, &op, on_done, began) != 0;
}

static void on_done(void *arg, struct kvs_result *r)
{
    uint64_t *began = arg;

    last_ns = now_ns();
    if (r->code != 0 && failures++ == 0) {
        (void)fprintf(stderr, "load_client: %s\n", r->detail);
    }
    if (last_ns >= count_ns) {
        samples_us[counted++ % SAMPLE_MAX] = (uint32_t)((last_ns - *began) / 1000u);
    }
    kvs_result_free(r);
    start(began, last_ns);
}

static int by_size(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

    return x < y ? -1 : x > y;
}

static void report(void)
{
    uint64_t n = counted < SAMPLE_MAX ? counted : SAMPLE_MAX;

    qsort(samples_us, n, sizeof samples_us[0], by_size);
    (void)printf("%.0f %u %u %u %u 0 0 %" PRIu64 "\n",
                 (double)counted * 1e9 / (double)(last_ns - count_ns), samples_us[n / 2],
                 samples_us[n * 99 / 100], samples_us[n * 999 / 1000], samples_us[n - (n > 0)],
                 failures);
}

int main(int argc, char **argv)
{
    const char *given[128] = {
        ['c'] = "64", ['s'] = "3", ['k'] = "100000", ['v'] = "100", ['t'] = "t", ['o'] = "get"};
    uint64_t calls;

    for (int o; (o = getopt(argc, argv, "e:t:o:c:s:n:k:v:T:")) != -1;) {
        given[o] = o == '?' ? "" : optarg;
    }
    table = given['t'];
    kind = strcmp(given['o'], "put") == 0 ? KVS_OP_PUT : KVS_OP_GET;
    calls = strtoull(given['c'], NULL, 10);
    keys = strtoull(given['k'], NULL, 10);
    value_bytes = strtoull(given['v'], NULL, 10);
    if (given['?'] != NULL || given['e'] == NULL || calls > CALL_MAX || keys == 0 ||
        keys > UINT32_MAX || value_bytes > VALUE_MAX ||
        kvs_client_new(KVS_CLIENT_CONF(.endpoints = given['e'], .token = given['T']), &client,
                       NULL) != 0) {
        (void)fprintf(stderr, "usage: see tests/bench/programs/load_client.c\n");
        return 2;
    }
    for (size_t i = 0; kind == KVS_OP_PUT && i < VALUE_MAX + value_bytes; i++) {
        values[i] = "0123456789abcdef"[roll() & 15];
    }
    count_ns = now_ns();
    if (given['n'] != NULL) {
        left = strtoull(given['n'], NULL, 10);
    } else {
        count_ns += WARM_UP_NS;
        end_ns = count_ns + (uint64_t)(strtod(given['s'], NULL) * 1e9);
    }
    for (uint64_t i = 0; i < calls; i++) {
        start(&began_ns[i], now_ns());
    }
    while (kvs_client_wait(client, -1) > 0) {
    }
    kvs_client_free(client);
    report();
    return 0;
}
