/* SPDX-License-Identifier: MIT
 *
 * A store with one partition that misbehaves on purpose, for tests of `history` and
 * `check_history`.
 *
 *   fake_store FAULT EVERY [LEADER]     prints its port; SIGTERM ends it
 *
 * At every EVERYth write (for stale and torn: read) it misbehaves as FAULT says:
 *   none      not at all
 *   mute      applies the write and closes the connection without a response
 *   deaf      closes the connection without applying the write
 *   busy      503, not applied, which is true
 *   lose      reports success without applying the write
 *   liar      503, not applied, but applies it
 *   zombie    applies the write, and again some writes later
 *   back      returns an earlier version
 *   split     claims that another node answered
 *   stale     returns an earlier value
 *   torn      returns half a value
 *   away      answers every request with 421 and LEADER */
#define _GNU_SOURCE /* accept4, memmem */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "proxy_net.h"

#define ITEMS_MAX   1024u
#define REQUEST_MAX 16384u
#define VALUE_MAX   1024u

struct item {
    char key[64], value[VALUE_MAX], before[VALUE_MAX];
    unsigned version; /* 0: there is none */
};

struct request {
    char text[REQUEST_MAX];
    size_t len, head_len, body_len;
    const char *body;
    char method[16], key[64];
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct item items[ITEMS_MAX], grave; /* guarded by: lock, like all below */
static unsigned item_count, offset, turns, reads, every;
static const char *fault, *leader;

static int is(const char *name)
{
    return strcmp(fault, name) == 0;
}

static struct item *find(const char *key)
{
    for (unsigned i = 0; i < item_count; i++) {
        if (strcmp(items[i].key, key) == 0) {
            return &items[i];
        }
    }
    if (item_count == ITEMS_MAX) {
        abort();
    }
    (void)snprintf(items[item_count].key, sizeof items[0].key, "%s", key);
    return &items[item_count++];
}

/* 1: a whole request; 0: the connection was closed. */
static int receive(int fd, struct request *r)
{
    r->len = 0;
    for (;;) {
        const char *end = memmem(r->text, r->len, "\r\n\r\n", 4), *at;
        ssize_t n;

        if (end != NULL) {
            r->body = end + 4;
            r->head_len = (size_t)(r->body - r->text);
            at = memmem(r->text, r->head_len, "Content-Length: ", 16);
            r->body_len = at == NULL ? 0 : strtoul(at + 16, NULL, 10);
            if (r->len >= r->head_len + r->body_len) {
                return sscanf(r->text, "%15s %*[^ ?]", r->method) == 1;
            }
        }
        n = recv(fd, r->text + r->len, REQUEST_MAX - 1 - r->len, 0);
        if (n <= 0 || r->len + (size_t)n >= REQUEST_MAX - 1) {
            return 0;
        }
        r->len += (size_t)n;
        r->text[r->len] = '\0';
    }
}

static int answer(char *out, size_t size, int status, unsigned version, const char *extra,
                  const char *body, size_t body_len)
{
    int n = snprintf(out, size,
                     "HTTP/1.1 %d X\r\nKVS-Partition: 0\r\nKVS-Served-By: %s\r\nContent-Length: "
                     "%zu\r\n%s",
                     status, is("split") && turns == 0 ? "other" : "fake", body_len, extra);

    if (version != 0) {
        n += snprintf(out + n, size - (size_t)n, "ETag: \"1-%u\"\r\n", version);
    }
    return n + snprintf(out + n, size - (size_t)n, "\r\n%.*s", (int)body_len, body);
}

static int problem(char *out, size_t size, int status, const char *code)
{
    char body[256];
    int n = snprintf(body, sizeof body,
                     "{\"status\":%d,\"code\":\"%s\",\"outcome\":\"not_applied\",\"leader\":\"%s\","
                     "\"retry_after_ms\":1}",
                     status, code, leader == NULL ? "" : leader);

    return answer(out, size, status, 0, "", body, (size_t)n);
}

static void apply(struct item *it, const struct request *r)
{
    memcpy(it->before, it->value, sizeof it->before);
    it->version = 0;
    offset++;
    if (strcmp(r->method, "PUT") == 0) {
        (void)snprintf(it->value, sizeof it->value, "%.*s", (int)r->body_len, r->body);
        it->version = offset;
    }
}

/* Whether the request's condition is true. */
static int condition(const struct item *it, const struct request *r)
{
    const char *at = memmem(r->text, r->head_len, "If-Match: \"1-", 13);

    if (memmem(r->text, r->head_len, "If-None-Match: *", 16) != NULL) {
        return it->version == 0;
    }
    return at == NULL || it->version == strtoul(at + 13, NULL, 10);
}

static int read_item(const struct item *it, char *out, size_t size)
{
    const char *value = it->value;
    size_t len;

    reads = (reads + 1) % every;
    if (it->version == 0) {
        return problem(out, size, 404, "not_found");
    }
    if (reads == 0 && is("stale") && it->before[0] != '\0') {
        value = it->before;
    }
    len = strlen(value);
    return answer(out, size, 200, it->version, "", value, reads == 0 && is("torn") ? len / 2 : len);
}

static int write_item(struct item *it, const struct request *r, char *out, size_t size)
{
    int there = it->version != 0, deletes = strcmp(r->method, "DELETE") == 0;

    if (deletes && !there) {
        return problem(out, size, 404, "not_found");
    }
    if (!condition(it, r)) {
        return problem(out, size, 412, "precondition_failed");
    }
    turns = (turns + 1) % every;
    if (turns == every / 2 && grave.key[0] != '\0') {
        *find(grave.key) = grave;
        grave.key[0] = '\0';
    }
    if (turns != 0 || (!is("deaf") && !is("busy") && !is("lose"))) {
        apply(it, r);
    }
    if (turns == 0 && (is("mute") || is("deaf"))) {
        return 0;
    }
    if (turns == 0 && (is("busy") || is("liar"))) {
        return problem(out, size, 503, "no_leader");
    }
    if (turns == 0 && is("zombie")) {
        grave = *it;
    }
    return answer(out, size, deletes || there ? 204 : 201,
                  turns == 0 && is("back") && offset > 20 ? offset - 20 : offset, "", "", 0);
}

static void *serve(void *arg)
{
    int fd = (int)(intptr_t)arg;
    static const char ITEMS[] = "/items/";
    struct request *r = malloc(sizeof *r);
    char out[4096];

    while (r != NULL && receive(fd, r)) {
        const char *at = strstr(r->text, ITEMS);
        int n = 0;

        (void)snprintf(r->key, sizeof r->key, "%.*s",
                       at == NULL ? 0 : (int)strcspn(at + sizeof ITEMS - 1, " ?"),
                       at == NULL ? "" : at + sizeof ITEMS - 1);
        (void)pthread_mutex_lock(&lock);
        if (is("away")) {
            n = problem(out, sizeof out, 421, "not_leader");
        } else if (strcmp(r->method, "GET") == 0) {
            n = read_item(find(r->key), out, sizeof out);
        } else {
            n = write_item(find(r->key), r, out, sizeof out);
        }
        (void)pthread_mutex_unlock(&lock);
        if (n == 0 || send(fd, out, (size_t)n, MSG_NOSIGNAL) != n) {
            break;
        }
    }
    free(r);
    (void)close(fd);
    return NULL;
}

int main(int argc, char **argv)
{
    struct http_peer at;
    int listener;

    if (argc < 3 || atoi(argv[2]) < 2) {
        (void)fputs("usage: fake_store FAULT EVERY [LEADER]\n", stderr);
        return 2;
    }
    fault = argv[1];
    every = (unsigned)atoi(argv[2]);
    leader = argc > 3 ? argv[3] : NULL;
    (void)http_peer_init(&at, "127.0.0.1:0");
    listener = proxy_net_blocking(proxy_net_listen(&at));
    if (listener < 0) {
        return 1;
    }
    (void)printf("%s\n", at.port);
    (void)fflush(stdout);
    for (;;) {
        pthread_t t;
        int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC);

        if (fd >= 0 && pthread_create(&t, NULL, serve, (void *)(intptr_t)fd) == 0) {
            (void)pthread_detach(t);
        }
    }
}
