/* SPDX-License-Identifier: MIT
 *
 * Kills a server during writes, repeatedly, and checks what is left.
 *
 *   crash_writer KVSD CONFIGURATION DATA_DIR CYCLES CONNECTIONS
 *
 * Each connection has a thread and a few keys of its own, to which it applies operations with
 * increasing numbers: number N puts {"n": N, "pad": ..}, and every seventh one deletes. After a
 * random time the server is killed with SIGKILL and started again. Then for every key
 *   - the item is as the last acknowledged operation left it, or as one in progress would;
 *   - its bytes are those of a single put;
 *   - the index of N finds it under its N.
 * The list and the index contain these items and no others. Sometimes the server runs long enough
 * to write snapshots. The journal has small segments, so that they are created and removed. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "kvsd.h"

#define KEYS            4
#define CONNECTIONS_MAX 256
#define JSON            "application/json"

struct key {
    unsigned acked, sent; /* numbers of operations; 0: none */
};

struct writer {
    pthread_t thread;
    unsigned index, seed, acked;
    struct key keys[KEYS];
};

static struct writer writers[CONNECTIONS_MAX];
static unsigned problems;

static int deletes(unsigned n)
{
    return n % 7 == 0;
}

static int value_of(unsigned n, unsigned pad, char *buf, size_t size)
{
    return snprintf(
        buf, size, "{\"n\":%u,\"pad\":\"%.*s%u\"}", n, (int)pad,
        "xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx"
        "yyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyy",
        n);
}

/* ---- writing --------------------------------------------------------------------------------- */

static int answered_well(unsigned n, int status)
{
    return status == 204 || (status == 201 && !deletes(n));
}

static void *write_keys(void *arg)
{
    struct writer *w = arg;
    struct client c;

    client_init(&c);
    for (unsigned turn = 0;; turn++) {
        struct key *k = &w->keys[turn % KEYS];
        char path[64], value[512];
        int is_delete = deletes(++k->sent);

        (void)snprintf(path, sizeof path, "/v1/tables/t/items/k%u-%u", w->index, turn % KEYS);
        (void)value_of(k->sent, (unsigned)rand_r(&w->seed) % 160, value, sizeof value);
        if (client_ask(&c, is_delete ? "DELETE" : "PUT", path, JSON, is_delete ? "" : value) != 0) {
            break; /* the server was killed */
        }
        if (!answered_well(k->sent, c.status)) {
            (void)fprintf(stderr, "crash_writer: operation %u answered %d: %s\n", k->sent, c.status,
                          c.body);
            problems++;
            break;
        }
        k->acked = k->sent;
        w->acked++;
    }
    client_fini(&c);
    return NULL;
}

/* ---- checks ---------------------------------------------------------------------------------- */

static void complain(const struct writer *w, unsigned key, const char *what)
{
    (void)fprintf(stderr, "crash_writer: k%u-%u: %s (acknowledged %u, sent %u)\n", w->index, key,
                  what, w->keys[key].acked, w->keys[key].sent);
    problems++;
}

static void check_index(struct client *c, const struct writer *w, unsigned key, unsigned n)
{
    char path[128], name[64];

    (void)snprintf(path, sizeof path, "/v1/tables/t/indexes/n/items?eq=%u&limit=1000&values=false",
                   n);
    (void)snprintf(name, sizeof name, "\"key\":\"k%u-%u\"", w->index, key);
    client_must(c, 200, "GET", path, JSON, "");
    if (strstr(c->body, name) == NULL) {
        complain(w, key, "the index does not find it");
    }
}

static void check_absent(const struct writer *w, unsigned key)
{
    struct key *k = &writers[w->index].keys[key];
    unsigned n = k->sent;

    while (n > k->acked && !deletes(n)) {
        n--;
    }
    if (n != 0 && !deletes(n)) {
        complain(w, key, "lost");
    }
    k->acked = k->sent = n;
}

/* Returns true if the item exists. */
static int check_key(struct client *c, struct writer *w, unsigned key)
{
    struct key *k = &w->keys[key];
    char path[64], value[512];
    unsigned n = 0;
    int whole = 0;

    (void)snprintf(path, sizeof path, "/v1/tables/t/items/k%u-%u", w->index, key);
    if (client_ask(c, "GET", path, JSON, "") != 0) {
        die("crash_writer: the server does not answer");
    }
    if (c->status == 404) {
        check_absent(w, key);
        return 0;
    }
    if (c->status != 200 || sscanf(c->body, "{\"n\":%u,", &n) != 1) {
        complain(w, key, "unreadable");
        return 0;
    }
    if (n < k->acked || n > k->sent || deletes(n)) {
        complain(w, key, n < k->acked ? "an older version than was acknowledged" : "never sent");
    }
    for (unsigned pad = 0; pad <= 160 && !whole; pad++) {
        int len = value_of(n, pad, value, sizeof value);

        whole = (size_t)len == c->body_len && memcmp(value, c->body, c->body_len) == 0;
    }
    if (!whole) {
        complain(w, key, "torn");
    }
    k->acked = k->sent = n;
    check_index(c, w, key, n);
    return 1;
}

static void check_count(struct client *c, const char *path, unsigned items)
{
    unsigned found = 0;

    client_must(c, 200, "GET", path, JSON, "");
    for (const char *p = c->body; (p = strstr(p, "\"key\":")) != NULL; p++) {
        found++;
    }
    if (found != (items < 1000 ? items : 1000)) {
        (void)fprintf(stderr, "crash_writer: %u items, but %u in %s\n", items, found, path);
        problems++;
    }
}

static void look(unsigned count)
{
    struct client c;
    unsigned items = 0;

    client_init(&c);
    for (unsigned i = 0; i < count; i++) {
        for (unsigned k = 0; k < KEYS; k++) {
            items += (unsigned)check_key(&c, &writers[i], k);
        }
    }
    check_count(&c, "/v1/tables/t/indexes/n/items?from=0&limit=1000&values=false", items);
    check_count(&c, "/v1/tables/t/items?limit=1000&values=false", items);
    client_fini(&c);
}

static void create_table(void)
{
    struct client c;

    client_init(&c);
    client_must(&c, 201, "POST", "/v1/tables", JSON,
                "{\"name\":\"t\",\"partitions\":8,\"indexes\":"
                "[{\"name\":\"n\",\"type\":\"number\",\"path\":\"/n\"}]}");
    client_fini(&c);
}

int main(int argc, char **argv)
{
    static const char *const SETTINGS[] = {"plugins.persistence.wal.segment_size=4MiB",
                                           "plugins.persistence.wal.snapshot_interval=1s", NULL};
    unsigned cycles, count, acked = 0, seed = (unsigned)time(NULL);

    if (argc != 6) {
        (void)fputs("usage: crash_writer KVSD CONFIGURATION DATA_DIR CYCLES CONNECTIONS\n", stderr);
        return 2;
    }
    cycles = (unsigned)atoi(argv[4]);
    count = (unsigned)atoi(argv[5]);
    count = count > CONNECTIONS_MAX ? CONNECTIONS_MAX : count;
    server_start(argv[1], argv[2], argv[3], SETTINGS);
    create_table();
    for (unsigned cycle = 0; cycle < cycles && problems == 0; cycle++) {
        for (unsigned i = 0; i < count; i++) {
            writers[i].index = i;
            writers[i].seed = seed + i * 7919u + cycle;
            if (pthread_create(&writers[i].thread, NULL, write_keys, &writers[i]) != 0) {
                die("crash_writer: no thread");
            }
        }
        (void)usleep((cycle % 10 == 9 ? 1000000 : 20000) + (useconds_t)rand_r(&seed) % 400000);
        server_kill();
        for (unsigned i = 0; i < count; i++) {
            (void)pthread_join(writers[i].thread, NULL);
        }
        server_start(argv[1], argv[2], argv[3], SETTINGS);
        look(count);
    }
    for (unsigned i = 0; i < count; i++) {
        acked += writers[i].acked;
    }
    server_stop();
    (void)printf("crash_writer: %u kills, %u connections, %u acknowledged writes, %u problems\n",
                 cycles, count, acked, problems);
    return problems == 0 ? 0 : 1;
}
