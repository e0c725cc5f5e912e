/* SPDX-License-Identifier: MIT
 *
 * A steady load of GET and SET for a Redis server on loopback that has the items of `load -o resp`.
 *
 *   load_paced PORT RATE PERCENT_OF_WRITES KEYS SECONDS
 *
 * Requests are due at random moments, and are sent whether or not earlier ones have been answered.
 * Latency counts from the moment at which a request was due, so a stall shows in all the requests
 * that it delays. Readers have their own connections: a GET never queues behind a SET.
 *
 * Prints a line for GET and one for SET: the rate, and p50 and p99 in microseconds. */
#include <arpa/inet.h>
#include <errno.h>
#include <math.h>
#include <netinet/tcp.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/select.h>
#include <time.h>
#include <unistd.h>

#define CONN_COUNT  16u /* of each kind */
#define VALUE_BYTES 100
#define SILENCE_S   60

enum kind { GET, SET, KIND_COUNT };

static const struct reply {
    const char *start;
    size_t size;
} REPLIES[] = {[GET] = {"$100\r\n", VALUE_BYTES + 8}, [SET] = {"+OK\r\n", 5}};

struct request {
    double due_s;
    struct request *next; /* on its connection */
};

static struct conn {
    int fd;
    enum kind kind;
    struct request *oldest, *newest; /* of those without a reply */
    size_t received;                 /* bytes of the reply to the oldest */
} conns[KIND_COUNT * CONN_COUNT];

static struct sample {
    double *seconds;
    size_t count;
} samples[KIND_COUNT];

static void require(int holds, const char *what)
{
    if (!holds) {
        (void)fprintf(stderr, "load_paced: %s (%s)\n", what, strerror(errno));
        exit(1);
    }
}

static double now_s(void)
{
    struct timespec t;

    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static void conns_open(uint16_t port)
{
    struct sockaddr_in to = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int on = 1;

    for (uint32_t i = 0; i < KIND_COUNT * CONN_COUNT; i++) {
        int fd = socket(AF_INET, SOCK_STREAM, 0);

        require(fd >= 0 && connect(fd, (struct sockaddr *)&to, sizeof to) == 0, "cannot connect");
        (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
        conns[i] = (struct conn){.fd = fd, .kind = i < CONN_COUNT ? GET : SET};
    }
}

static void request_send(struct request *r, enum kind kind, long key)
{
    struct conn *c = &conns[kind * CONN_COUNT + (uint32_t)lrand48() % CONN_COUNT];
    char text[256];
    int len = snprintf(text, sizeof text, "%s\r\n$16\r\nk%015ld\r\n",
                       kind == GET ? "*2\r\n$3\r\nGET" : "*3\r\n$3\r\nSET", key);

    if (kind == SET) {
        len += snprintf(text + len, sizeof text - (size_t)len, "$%d\r\n%0*lx\r\n", VALUE_BYTES,
                        VALUE_BYTES, lrand48());
    }
    *(c->oldest == NULL ? &c->oldest : &c->newest->next) = r;
    c->newest = r;
    require(send(c->fd, text, (size_t)len, MSG_NOSIGNAL) == len, "cannot send");
}

static void replies_take(struct conn *c)
{
    const struct reply *reply = &REPLIES[c->kind];
    struct sample *sample = &samples[c->kind];
    size_t start_len = strlen(reply->start);
    char in[16384];
    ssize_t len = recv(c->fd, in, sizeof in, 0);
    double arrived_s = now_s();

    require(len > 0, "a connection ended");
    for (ssize_t i = 0; i < len; i++) {
        if (c->oldest == NULL || (c->received < start_len && in[i] != reply->start[c->received])) {
            (void)fprintf(stderr, "load_paced: unexpected reply: %.*s\n", (int)(len - i), in + i);
            exit(1);
        }
        if (++c->received == reply->size) {
            sample->seconds[sample->count++] = arrived_s - c->oldest->due_s;
            c->oldest = c->oldest->next;
            c->received = 0;
        }
    }
}

/* Returns whether anything has arrived. Unlike epoll_wait, select can wait for microseconds. */
static int replies_await(double seconds)
{
    int64_t us = (int64_t)ceil(fmax(seconds, 0) * 1e6);
    struct timeval timeout = {us / 1000000, us % 1000000};
    struct conn *end = conns + KIND_COUNT * CONN_COUNT;
    fd_set ready;
    int count;

    FD_ZERO(&ready);
    for (struct conn *c = conns; c < end; c++) {
        if (c->oldest != NULL) {
            FD_SET(c->fd, &ready);
        }
    }
    count = select(end[-1].fd + 1, &ready, NULL, NULL, &timeout);
    for (struct conn *c = conns; c < end && count > 0; c++) {
        if (FD_ISSET(c->fd, &ready)) {
            replies_take(c);
        }
    }
    return count > 0;
}

static int ascending(const void *a, const void *b)
{
    double x = *(const double *)a, y = *(const double *)b;

    return (x > y) - (x < y);
}

static void sample_print(struct sample *s, double seconds)
{
    qsort(s->seconds, s->count, sizeof *s->seconds, ascending);
    (void)printf("%.0f %.0f %.0f\n", (double)s->count / seconds, s->seconds[s->count / 2] * 1e6,
                 s->seconds[s->count * 99 / 100] * 1e6);
}

static void run(struct request *all, size_t total, double rate, long percent, long keys)
{
    double due_s = now_s();

    for (struct request *r = all; r < all + total; r++) {
        r->due_s = due_s -= log(1 - drand48()) / rate; /* as from many independent clients */
        do {
            (void)replies_await(due_s - now_s());
        } while (now_s() < due_s);
        request_send(r, lrand48() % 100 < percent ? SET : GET, lrand48() % keys);
    }
    while (samples[GET].count + samples[SET].count < total) {
        require(replies_await(SILENCE_S), "replies are missing");
    }
}

int main(int argc, char **argv)
{
    struct request *requests;
    size_t total;

    if (argc != 6 || atof(argv[2]) <= 0 || atol(argv[4]) < 1 || atof(argv[5]) <= 0) {
        (void)fprintf(stderr, "usage: load_paced PORT RATE PERCENT_OF_WRITES KEYS SECONDS\n");
        return 2;
    }
    total = (size_t)ceil(atof(argv[2]) * atof(argv[5]));
    requests = calloc(total, sizeof *requests);
    samples[GET].seconds = calloc(total, sizeof(double));
    samples[SET].seconds = calloc(total, sizeof(double));
    require(requests != NULL && samples[GET].seconds != NULL && samples[SET].seconds != NULL,
            "out of memory");
    (void)prctl(PR_SET_TIMERSLACK, 1ul); /* or each wait would add 50 us to the latency */
    conns_open((uint16_t)atoi(argv[1]));
    run(requests, total, atof(argv[2]), atol(argv[3]), atol(argv[4]));
    sample_print(&samples[GET], atof(argv[5]));
    sample_print(&samples[SET], atof(argv[5]));
    free(requests);
    return 0;
}
