/* SPDX-License-Identifier: MIT
 *
 * A load generator: one thread, epoll, keep-alive, one request in progress per client.
 *
 *   load -p PORT -o get    -u /v1/tables/t/items/k{}               random numbers below -k for {}
 *   load -p PORT -o put    -u /v1/tables/t/items/k{} -v 100
 *   load -p PORT -o patch  -u /v1/tables/t/items/k{} -j '{"a":1}'  a JSON Merge Patch
 *   load -p PORT -o batch  -u /v1/tables/t/batch -b 100            random keys, NDJSON
 *   load -p PORT -o fill   -u /v1/tables/t/batch -b 100 -k 1000000 every key once, then ends
 *   load -p PORT -o etcd                                           PUT through etcd's gateway
 *   load -p PORT -o set                                            SET of the Redis protocol
 *   load -p PORT -o waitaof                                        the same, then WAITAOF 1 2 0
 *   load -p PORT -o piped                                          both in one pipeline
 *   load -p PORT -o command -u 'setbit bits {} 1' -b 64            pipelines of it; here {} has no
 *                                                        leading zeros. A reply has one integer
 *   load -o resp -k 1000000 -v 100                       the same items for redis-cli --pipe
 *
 *   -c clients (64)  -s seconds (3)  -w seconds before counting begins (0.3)
 *   -n ends after this many requests
 *   -k keys (100000)  -v value bytes (100)  -b operations of a batch (100)
 *   -i tags: indexes every item
 *   -j JSON: the body of a put or a patch; another random number replaces its first {}
 *   -H 'Name: value': an additional header; a 304 then counts as success
 *   -e ADDRESS:PORT,..    instead of -p: several servers; client i uses server i mod their number
 *   -P PARTITIONS:SEED    of the table, with keys k{}: get and put go to the partition's leader
 *
 * Prints requests per second; p50, p99, p99.9 and maximum in microseconds; the longest pause
 * between two successes (in a partition); the number of redirects followed; failures. SIGTERM ends
 * it early.
 *
 * With -P, requests contain KVS-Route: direct. After a 421 the client goes to the leader it names;
 * after a 503 or a refused connection, to the next server a little later. A connection that closes
 * during a request is a failure.
 *
 * {} has 15 digits, so a key k{} has 16 bytes. A value consists of its key and random hexadecimal
 * digits. Latency is measured from writing the request to the last byte of the response, in buckets
 * that are 1.6 % wide. The loop is closed, so a server that stalls gets fewer requests: compare
 * only percentiles of runs at full load. */
#define _GNU_SOURCE /* getopt, memmem */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "load.h"

#define CLIENT_MAX    1024u
#define PARTITION_MAX 1024u
#define RETRY_NS      5000000u
#define IN_SIZE       (4u << 20)
#define SUB_BITS      6u
#define BUCKETS       (64u << SUB_BITS)

struct options opt = {.op = OP_GET,
                      .target = "/",
                      .json = "",
                      .clients = 64,
                      .requests = UINT64_MAX,
                      .batch = 100,
                      .value_bytes = 100,
                      .keys = 100000,
                      .seconds = 3,
                      .warm_up = 0.3};

static uint64_t buckets[BUCKETS], counted, begun, followed, failures, max_ns, gap_ns;
static struct sockaddr_in servers[SERVER_MAX];
static uint32_t server_count, retrying;
static uint32_t leaders[PARTITION_MAX]; /* servers, as far as known */
static uint64_t succeeded_ns[PARTITION_MAX];
static struct client all[CLIENT_MAX];
static volatile sig_atomic_t ended;
static int epoll_fd = -1;

void die(const char *what)
{
    (void)fprintf(stderr, "load: %s: %s\n", what, strerror(errno));
    exit(1);
}

static uint64_t now_ns(void)
{
    struct timespec t;

    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000000000u + (uint64_t)t.tv_nsec;
}

/* ---- percentiles ----------------------------------------------------------------------------- */

static uint32_t bucket_of(uint64_t ns)
{
    uint32_t top = ns < (1u << SUB_BITS) ? SUB_BITS : 63u - (uint32_t)__builtin_clzll(ns);
    uint32_t shift = top - SUB_BITS;

    return (shift << SUB_BITS) + (uint32_t)(ns >> shift);
}

static double bucket_us(uint32_t b)
{
    uint32_t shift = b < (2u << SUB_BITS) ? 0 : (b >> SUB_BITS) - 1;
    uint64_t low = (uint64_t)(b - (shift << SUB_BITS)) << shift;

    return (double)(low + ((1ull << shift) >> 1)) / 1000.0;
}

static double percentile(double p)
{
    uint64_t want = (uint64_t)(p * (double)counted), seen = 0;

    for (uint32_t b = 0; b < BUCKETS; b++) {
        seen += buckets[b];
        if (seen > want) {
            return bucket_us(b);
        }
    }
    return (double)max_ns / 1000.0;
}

/* ---- clients --------------------------------------------------------------------------------- */

static void watch(struct client *c, int how, uint32_t events)
{
    struct epoll_event e = {.events = events,
                            .data.u64 = (uint64_t)(c - all) * SERVER_MAX + c->server};

    if (epoll_ctl(epoll_fd, how, c->fds[c->server], &e) != 0) {
        die("epoll");
    }
}

/* Sends the request again to a server a little later. */
static void retry(struct client *c, uint32_t server)
{
    c->server = server % server_count;
    c->retry_ns = now_ns() + RETRY_NS;
    retrying++;
}

static void disconnect(struct client *c, uint32_t server)
{
    (void)close(c->fds[server]);
    c->fds[server] = -1;
}

/* The connection ended while a request was in progress. */
static void lose(struct client *c)
{
    if (opt.partitions == 0) {
        die("a connection ended");
    }
    failures++;
    disconnect(c, c->server);
    retry(c, c->server + 1);
}

static int connected(struct client *c)
{
    int *fd = &c->fds[c->server], on = 1;

    if (*fd >= 0) {
        return 1;
    }
    *fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (*fd < 0 || connect(*fd, (struct sockaddr *)&servers[c->server], sizeof *servers) != 0) {
        if (opt.partitions == 0 || errno != ECONNREFUSED) {
            die("connect");
        }
        disconnect(c, c->server);
        return 0;
    }
    (void)setsockopt(*fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    if (fcntl(*fd, F_SETFL, O_NONBLOCK) != 0) {
        die("fcntl");
    }
    watch(c, EPOLL_CTL_ADD, EPOLLIN);
    return 1;
}

static void send_more(struct client *c)
{
    while (c->sent < c->out.len) {
        ssize_t n =
            send(c->fds[c->server], c->out.ptr + c->sent, c->out.len - c->sent, MSG_NOSIGNAL);

        if (n < 0 && errno == EAGAIN) {
            watch(c, EPOLL_CTL_MOD, EPOLLIN | EPOLLOUT);
            return;
        }
        if (n < 0) {
            lose(c);
            return;
        }
        c->sent += (size_t)n;
    }
}

static void request_send(struct client *c)
{
    c->sent = c->in_len = c->need = 0;
    if (connected(c)) {
        send_more(c);
    } else {
        retry(c, c->server + 1);
    }
}

static void request_begin(struct client *c)
{
    request_make(c);
    if (opt.partitions > 0) {
        c->server = leaders[c->partition];
    }
    begun++;
    c->follows = 0;
    c->begun_ns = now_ns();
    request_send(c);
}

/* What a Redis server has to reply; NULL for HTTP. */
static const char *reply_expected(void)
{
    if (opt.op == OP_WAITAOF || opt.op == OP_PIPED) {
        return "+OK\r\n*2\r\n:1\r\n:2\r\n";
    }
    return opt.op == OP_SET ? "+OK\r\n" : NULL;
}

/* Size of the whole answer, or 0 until its header is complete. A 304 contains the length of a body
 * that is not sent. */
static size_t answer_size(const struct client *c)
{
    static const char LENGTH[] = "\r\nContent-Length: ";
    const char *end = memmem(c->in, c->in_len, "\r\n\r\n", 4), *at;
    size_t head;

    if (end == NULL) {
        return 0;
    }
    head = (size_t)(end - c->in) + 4;
    if (strncmp(c->in + 9, "304", 3) == 0) {
        return head;
    }
    at = memmem(c->in, head, LENGTH, sizeof LENGTH - 1);
    return head + (at == NULL ? 0 : strtoul(at + sizeof LENGTH - 1, NULL, 10));
}

/* Whether each command of the pipeline has its reply. */
static int has_integers(const struct client *c)
{
    uint32_t count = 0;

    for (const char *at = c->in, *end; (end = strchr(at, '\n')) != NULL; at = end + 1) {
        if (*at == '-') {
            (void)fprintf(stderr, "load: %.*s\n", (int)(end - at), at);
            exit(1);
        }
        count += *at == ':';
    }
    return count == opt.batch;
}

/* Returns 1 if an answer is complete. */
static int receive(struct client *c)
{
    ssize_t n = recv(c->fds[c->server], c->in + c->in_len, IN_SIZE - 1 - c->in_len, 0);

    if (n < 0 && errno == EAGAIN) {
        return 0;
    }
    if (n <= 0) {
        lose(c);
        return 0;
    }
    c->in_len += (size_t)n;
    c->in[c->in_len] = '\0';
    if (opt.op == OP_COMMAND) {
        return has_integers(c);
    }
    if (opt.op == OP_WAITAOF && strcmp(c->in, "+OK\r\n") == 0) {
        request_add_wait(c);
        send_more(c);
    }
    if (c->need == 0) {
        c->need = reply_expected() != NULL ? strlen(reply_expected()) : answer_size(c);
    }
    return c->need != 0 && c->in_len >= c->need;
}

static struct sockaddr_in server_read(const char *text)
{
    struct sockaddr_in to = {.sin_family = AF_INET};
    unsigned ip[4], port;

    if (sscanf(text, "%3u.%3u.%3u.%3u:%5u", &ip[0], &ip[1], &ip[2], &ip[3], &port) != 5) {
        (void)fprintf(stderr, "load: no address with a port: %s\n", text);
        exit(2);
    }
    to.sin_addr.s_addr = htonl(ip[0] << 24 | ip[1] << 16 | ip[2] << 8 | ip[3]);
    to.sin_port = htons((uint16_t)port);
    return to;
}

/* The server named by a 421, or else the next one. */
static uint32_t leader_named(const struct client *c)
{
    static const char LEADER[] = "\"leader\":\"http://";
    const char *at = strstr(c->in, LEADER);

    if (at != NULL) {
        struct sockaddr_in to = server_read(at + sizeof LEADER - 1);

        for (uint32_t i = 0; i < server_count; i++) {
            if (memcmp(&to, &servers[i], sizeof to) == 0) {
                return i;
            }
        }
    }
    return c->server + 1;
}

/* Returns 1 if the answer refers the client to another server. */
static int follow(struct client *c)
{
    int elsewhere = strncmp(c->in + 9, "421", 3) == 0;

    if (opt.partitions == 0 || (!elsewhere && strncmp(c->in + 9, "503", 3) != 0)) {
        return 0;
    }
    followed++;
    if (elsewhere && c->follows++ == 0) {
        c->server = leader_named(c) % server_count;
        request_send(c);
    } else {
        retry(c, elsewhere ? leader_named(c) : c->server + 1);
    }
    return 1;
}

static void note_gap(uint32_t partition, uint64_t now)
{
    uint64_t since = succeeded_ns[partition];

    if (now > since && now - since > gap_ns) {
        gap_ns = now - since;
    }
}

static int has_succeeded(const struct client *c)
{
    if (reply_expected() != NULL) {
        return strcmp(c->in, reply_expected()) == 0;
    }
    return opt.op == OP_COMMAND || c->in[9] == '2' ||
           (opt.header != NULL && strncmp(c->in + 9, "304", 3) == 0);
}

static void count(struct client *c, int counting)
{
    uint64_t now = now_ns(), ns = now - c->begun_ns;

    if (has_succeeded(c)) {
        note_gap(c->partition, now);
        succeeded_ns[c->partition] =
            now > succeeded_ns[c->partition] ? now : succeeded_ns[c->partition];
        leaders[c->partition] = c->server;
    } else if (failures++ == 0) {
        (void)fprintf(stderr, "load: first failure: %.300s\n", c->in);
    }
    if (counting) {
        buckets[bucket_of(ns)]++;
        counted++;
        max_ns = ns > max_ns ? ns : max_ns;
    }
}

/* ---- runs ------------------------------------------------------------------------------------ */

/* Returns 1 if the client has a final answer. */
static int on_event(struct client *c, uint32_t server, uint32_t events)
{
    if (server != c->server || c->retry_ns != 0) {
        if ((events & (EPOLLIN | EPOLLHUP | EPOLLERR)) != 0 && c->fds[server] >= 0) {
            disconnect(c, server); /* no request is in progress there, so it can only be the end */
        }
        return 0;
    }
    if ((events & EPOLLOUT) != 0) {
        watch(c, EPOLL_CTL_MOD, EPOLLIN);
        send_more(c);
    }
    return (events & ~(uint32_t)EPOLLOUT) != 0 && c->retry_ns == 0 && receive(c) && !follow(c);
}

static void retry_due(uint64_t now)
{
    for (uint32_t i = 0; i < opt.clients && retrying > 0; i++) {
        if (all[i].retry_ns != 0 && all[i].retry_ns <= now) {
            all[i].retry_ns = 0;
            retrying--;
            request_send(&all[i]);
        }
    }
}

static int is_over(void)
{
    return begun >= opt.requests || (opt.op == OP_FILL && requests_end());
}

static void on_term(int signal)
{
    ended = signal;
}

static void run(void)
{
    uint64_t from = now_ns() + (uint64_t)(opt.warm_up * 1e9), now = 0;
    uint64_t until = from + (uint64_t)(opt.seconds * 1e9);
    uint32_t busy = opt.clients;

    for (uint32_t i = 0; i < PARTITION_MAX; i++) {
        succeeded_ns[i] = from;
    }
    for (uint32_t i = 0; i < opt.clients; i++) {
        if (is_over()) {
            busy--;
        } else {
            request_begin(&all[i]);
        }
    }
    (void)signal(SIGTERM, on_term);
    while (now < until && busy > 0 && !ended) {
        struct epoll_event events[64];
        int n = epoll_wait(epoll_fd, events, 64, retrying > 0 ? 2 : 1000);

        for (int i = 0; i < n; i++) {
            struct client *c = &all[events[i].data.u64 / SERVER_MAX];

            if (on_event(c, events[i].data.u64 % SERVER_MAX, events[i].events)) {
                count(c, c->begun_ns >= from);
                if (is_over()) {
                    busy--;
                } else {
                    request_begin(c);
                }
            }
        }
        now = now_ns();
        retry_due(now);
    }
    for (uint32_t i = 0; i < (opt.partitions > 0 ? opt.partitions : 1); i++) {
        note_gap(i, now);
    }
    opt.seconds = (double)(now - from) / 1e9;
}

static enum op op_named(const char *name)
{
    static const char *const NAMES[] = {"get",  "put", "patch",   "batch", "fill",   "etcd",
                                        "resp", "set", "waitaof", "piped", "command"};

    for (size_t i = 0; i < sizeof NAMES / sizeof NAMES[0]; i++) {
        if (strcmp(name, NAMES[i]) == 0) {
            return (enum op)i;
        }
    }
    (void)fprintf(stderr,
                  "load: -o get|put|patch|batch|fill|etcd|resp|set|waitaof|piped|command\n");
    exit(2);
}

static void server_add(const char *text)
{
    if (server_count == SERVER_MAX) {
        (void)fprintf(stderr, "load: at most %u servers\n", SERVER_MAX);
        exit(2);
    }
    servers[server_count++] = server_read(text);
}

/* -p, -e, -P */
static void option_server(int o, char *text)
{
    char local[32], *rest = NULL;

    switch (o) {
    case 'p':
        (void)snprintf(local, sizeof local, "127.0.0.1:%s", text);
        server_add(local);
        break;
    case 'e':
        for (char *at = strtok_r(text, ",", &rest); at != NULL; at = strtok_r(NULL, ",", &rest)) {
            server_add(at);
        }
        break;
    default:
        opt.partitions = (uint32_t)strtoul(text, &rest, 10);
        opt.seed = *rest == ':' ? strtoull(rest + 1, NULL, 10) : 0;
    }
}

static void options(int argc, char **argv)
{
    for (int o; (o = getopt(argc, argv, "p:e:P:o:u:c:s:w:n:k:v:b:i:j:H:")) != -1;) {
        switch (o) {
        case 'p':
        case 'e':
        case 'P':
            option_server(o, optarg);
            break;
        case 'o':
            opt.op = op_named(optarg);
            break;
        case 'u':
            opt.target = optarg;
            break;
        case 'c':
            opt.clients = (uint32_t)atoi(optarg);
            break;
        case 's':
            opt.seconds = atof(optarg);
            break;
        case 'w':
            opt.warm_up = atof(optarg);
            break;
        case 'n':
            opt.requests = strtoull(optarg, NULL, 10);
            break;
        case 'k':
            opt.keys = strtoull(optarg, NULL, 10);
            break;
        case 'v':
            opt.value_bytes = (uint32_t)atoi(optarg);
            break;
        case 'b':
            opt.batch = (uint32_t)atoi(optarg);
            break;
        case 'i':
            opt.tags = (uint32_t)atoi(optarg);
            break;
        case 'j':
            opt.json = optarg;
            break;
        case 'H':
            opt.header = optarg;
            break;
        default:
            exit(2);
        }
    }
    if (opt.clients < 1 || opt.clients > CLIENT_MAX || opt.keys < 1 ||
        opt.partitions > PARTITION_MAX || (server_count == 0 && opt.op != OP_RESP)) {
        (void)fprintf(stderr, "load: a server, 1 to %u clients, at least one key\n", CLIENT_MAX);
        exit(2);
    }
    if (opt.op == OP_FILL || opt.requests != UINT64_MAX) {
        opt.warm_up = 0; /* everything counts, however long it takes */
        opt.seconds = 1e9;
    }
}

int main(int argc, char **argv)
{
    options(argc, argv);
    requests_begin();
    if (opt.op == OP_RESP) {
        print_resp();
        return 0;
    }
    epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    for (uint32_t i = 0; i < opt.clients; i++) {
        memset(all[i].fds, 0xff, sizeof all[i].fds);
        all[i].server = i % server_count;
        all[i].in = malloc(IN_SIZE);
        if (all[i].in == NULL) {
            die("memory");
        }
    }
    run();
    (void)printf("%.0f %.0f %.0f %.0f %.0f %.0f %" PRIu64 " %" PRIu64 "\n",
                 (double)counted / opt.seconds, percentile(0.5), percentile(0.99),
                 percentile(0.999), (double)max_ns / 1000.0, (double)gap_ns / 1000.0, followed,
                 failures);
    return 0;
}
