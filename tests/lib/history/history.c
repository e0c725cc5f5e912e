/* SPDX-License-Identifier: MIT
 *
 *   history -e [ID=]HOST:PORT[,..] -t TABLE -o FILE [options]
 *
 * Puts load on one table and records it for check_history (history_file.h).
 *
 *   -c clients (8, at most 64): one thread each      -S seed (1)
 *   -n operations of all clients; 0: until a signal  -s seconds; 0: until a signal
 *   -k keys in use at a time (16)   -r operations per key (400), after which another replaces it
 *   -K prefix of all keys and values (k): other runs on this table need another one
 *   -m mix, in parts: get=45,any=0,put=30,cas=13,del=7,batch=5,ttl=0
 *   -x ttl of a ttl write in ms (2000)   -v maximum bytes of padding (100)
 *   -T timeout of a request in ms (5000)   -R tries per operation (8)
 *   -g pause between operations in us (0)
 *   -f seconds for the last reads (30)   -I send Idempotency-Key   -D send KVS-Route: direct
 *
 * SIGTERM or SIGINT ends the load. Then every key that was ever used is read once more; if one
 * cannot be read within -f seconds, the run has failed. SIGUSR1 writes a mark.
 *
 * An operation that was certainly not applied (421, 503 and other statuses that say so, a refused
 * connection) is tried again, at the leader named by a 421 or at the next endpoint; the history
 * only has the last try. If the result is unknown, it is only tried again with an Idempotency-Key,
 * and all tries from then on are one operation. `any` uses the client's own endpoint first; each
 * connection to each endpoint is a separate session.
 *
 * Exit status 0; 1: torn values, failed last reads, or refusals that no retry explains; 2: usage.
 */
#define _GNU_SOURCE /* getopt, memmem */
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "history_load.h"

struct load_options load = {.clients = 8,
                            .seed = 1,
                            .slots = 16,
                            .key_ops = 400,
                            .prefix = "k",
                            .ttl_ms = 2000,
                            .pad = 100,
                            .timeout_ms = 5000,
                            .tries = 8,
                            .final_s = 30,
                            .mix = {45, 0, 30, 13, 7, 5, 0}};

static uint64_t ops_total, seconds;
static const char *out_name, *const MIX_NAMES[LOAD_KINDS + 1] = {"get", "any",   "put", "cas",
                                                                 "del", "batch", "ttl", NULL};

static int usage(const char *what)
{
    (void)fprintf(stderr, "history: %s; see the head of history.c\n", what);
    return -1;
}

static int parse_endpoints(char *list)
{
    for (char *one; (one = strtok_r(list, ",", &list)) != NULL;) {
        char *at = strchr(one, '=');

        if (load.endpoint_count == LOAD_ENDPOINTS_MAX ||
            http_peer_init(&load.endpoints[load.endpoint_count], at == NULL ? one : at + 1) != 0) {
            return usage("an endpoint is [ID=]HOST:PORT");
        }
        if (at != NULL) {
            *at = '\0';
            load.endpoint_ids[load.endpoint_count] = one;
        }
        load.endpoint_count++;
    }
    return load.endpoint_count == 0 ? usage("no endpoint") : 0;
}

static int parse_mix(char *list)
{
    memset(load.mix, 0, sizeof load.mix);
    for (char *one; (one = strtok_r(list, ",", &list)) != NULL;) {
        char *at = strchr(one, '=');
        uint32_t i = 0;

        if (at == NULL) {
            return usage("a mix is NAME=PARTS,..");
        }
        *at = '\0';
        while (MIX_NAMES[i] != NULL && strcmp(MIX_NAMES[i], one) != 0) {
            i++;
        }
        if (i == LOAD_KINDS) {
            return usage("a mix is of get any put cas del batch ttl");
        }
        load.mix[i] = (uint32_t)atoi(at + 1);
    }
    return 0;
}

static int parse_number(int option, uint64_t v)
{
    static const char LETTERS[] = "ckrvxTRgf";
    uint32_t *const to[] = {&load.clients, &load.slots,    &load.key_ops,
                            &load.pad,     &load.ttl_ms,   &load.timeout_ms,
                            &load.tries,   &load.pause_us, &load.final_s};
    const char *at = strchr(LETTERS, option);

    if (option == 'n') {
        ops_total = v;
    } else if (option == 'S') {
        load.seed = v;
    } else if (option == 's') {
        seconds = v;
    } else if (at == NULL || v > UINT32_MAX) {
        return usage("there is no such option");
    } else {
        *to[at - LETTERS] = (uint32_t)v;
    }
    return 0;
}

static int parse(int argc, char **argv)
{
    for (int o; (o = getopt(argc, argv, "e:t:o:c:n:s:k:r:K:m:x:v:T:R:S:g:f:ID")) != -1;) {
        int rc = 0;

        if (o == 'e') {
            rc = parse_endpoints(optarg);
        } else if (o == 'm') {
            rc = parse_mix(optarg);
        } else if (o == 't') {
            load.table = optarg;
        } else if (o == 'o') {
            out_name = optarg;
        } else if (o == 'K') {
            load.prefix = optarg;
        } else if (o == 'I') {
            load.idempotent = 1;
        } else if (o == 'D') {
            load.direct = 1;
        } else {
            rc = o == '?' ? -1 : parse_number(o, strtoull(optarg, NULL, 10));
        }
        if (rc != 0) {
            return -1;
        }
    }
    for (uint32_t i = 0; i < LOAD_KINDS; i++) {
        load.mix_sum += load.mix[i];
    }
    if (load.table == NULL || out_name == NULL || load.endpoint_count == 0 || optind != argc) {
        return usage("-e, -t and -o are needed");
    }
    if (load.clients < 1 || load.clients > LOAD_CLIENTS_MAX || load.slots < 1 ||
        load.slots > LOAD_SLOTS_MAX || load.key_ops < 1 || load.tries < 1 || load.mix_sum < 1 ||
        load.pad > LOAD_PAD_MAX || strlen(load.prefix) > 16) {
        return usage("a number is out of bounds");
    }
    return 0;
}

/* Waits for a signal, the last operation or the end of the time. */
static void wait_for_end(const sigset_t *signals)
{
    uint64_t until = seconds == 0 ? UINT64_MAX : http_now_ns() + seconds * 1000000000u;
    const struct timespec tick = {.tv_nsec = 20000000};

    for (;;) {
        int sig = sigtimedwait(signals, NULL, &tick);

        if (sig == SIGUSR1) {
            (void)fprintf(load.out, "! %" PRIu64 " mark\n", http_now_ns() - load.epoch_ns);
        }
        (void)fflush(load.out);
        if (sig == SIGTERM || sig == SIGINT || http_now_ns() > until ||
            (ops_total != 0 && atomic_load(&load.ops_left) <= 0)) {
            break;
        }
    }
    atomic_store(&load.stop, 1);
}

int main(int argc, char **argv)
{
    static struct client clients[LOAD_CLIENTS_MAX + 1];
    sigset_t signals;
    uint32_t unread;

    if (parse(argc, argv) != 0) {
        return 2;
    }
    load.out = strcmp(out_name, "-") == 0 ? stdout : fopen(out_name, "we");
    if (load.out == NULL) {
        (void)fprintf(stderr, "history: %s: %s\n", out_name, strerror(errno));
        return 2;
    }
    (void)sigemptyset(&signals);
    (void)sigaddset(&signals, SIGTERM);
    (void)sigaddset(&signals, SIGINT);
    (void)sigaddset(&signals, SIGUSR1);
    (void)pthread_sigmask(SIG_BLOCK, &signals, NULL);
    load.epoch_ns = http_now_ns();
    load.ops_left = ops_total == 0 ? INT64_MAX : (int64_t)ops_total;
    (void)fprintf(load.out, "# table %s, seed %" PRIu64 ", %u clients\n", load.table, load.seed,
                  load.clients);
    for (uint32_t i = 0; i < load.clients; i++) {
        load_client_init(&clients[i], i);
        if (pthread_create(&clients[i].thread, NULL, load_client_run, &clients[i]) != 0) {
            return 2;
        }
    }
    wait_for_end(&signals);
    for (uint32_t i = 0; i < load.clients; i++) {
        (void)pthread_join(clients[i].thread, NULL);
    }
    load_client_init(&clients[load.clients], load.clients);
    unread = load_read_all(&clients[load.clients]);
    for (uint32_t i = 0; i <= load.clients; i++) {
        load_client_fini(&clients[i]);
    }
    if (fclose(load.out) != 0) {
        (void)fprintf(stderr, "history: %s: %s\n", out_name, strerror(errno));
        return 1;
    }
    (void)fprintf(
        stderr,
        "history: %u ok, %u failed, %u not applied, %u unknown, %u retries, %u refused, %u "
        "torn, %u last reads missing\n",
        load.outcomes[0], load.outcomes[1], load.outcomes[2], load.outcomes[3], load.retries,
        load.refused, load.torn, unread);
    return load.torn != 0 || load.refused != 0 || unread != 0;
}
