/* SPDX-License-Identifier: MIT
 *
 * Shared by load.c, which runs the clients, and load_requests.c, which makes their requests. */
#ifndef LOAD_H
#define LOAD_H

#include <stddef.h>
#include <stdint.h>

#define SERVER_MAX 8u

enum op {
    OP_GET,
    OP_PUT,
    OP_PATCH,
    OP_BATCH,
    OP_FILL,
    OP_ETCD,
    OP_RESP,
    OP_SET,
    OP_WAITAOF,
    OP_PIPED,
    OP_COMMAND
};

/* The bytes of a request. */
struct out {
    char *ptr;
    size_t cap, len;
};

struct client {
    int fds[SERVER_MAX]; /* -1: not open */
    uint32_t server;     /* the one being asked, and the last one that answered */
    uint32_t partition;  /* of the request; 0 without -P */
    struct out out;
    size_t sent;
    char *in;
    size_t in_len, need; /* need: size of the whole answer, once its header was received */
    uint32_t follows;    /* number of 421 answers to this request */
    /* retry_ns: when the request is sent again; 0: it is in progress. */
    uint64_t begun_ns, retry_ns;
};

extern struct options {
    enum op op;
    const char *target, *header, *json;
    uint32_t clients, batch, value_bytes, tags, partitions;
    uint64_t keys, seed, requests;
    double seconds, warm_up;
} opt;

void die(const char *what);

void requests_begin(void);           /* chooses random numbers */
int requests_end(void);              /* OP_FILL: every key was sent */
void request_make(struct client *c); /* sets its `out` and `partition` */
/* Adds a WAITAOF to the SET. */
void request_add_wait(struct client *c);
void print_resp(void); /* all items, for redis-cli --pipe */

#endif
