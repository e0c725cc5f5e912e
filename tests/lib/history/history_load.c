/* SPDX-License-Identifier: MIT
 *
 * One client: chooses operations, performs and repeats them, and records the results. See
 * history.c. */
#define _GNU_SOURCE /* memmem */
#include "history_load.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define REQUEST_MAX  ((LOAD_PAD_MAX + 1024u) * LOAD_BATCH_MAX)
#define BACK_OFF_MS  10u
#define BACK_OFF_MAX 500u
/* Sessions that read from replicas are numbered from here, by endpoint and connection. */
#define SESSION_SHIFT 1000u

static const char *const KIND_NAMES[] = {"put", "del", "cas", "get", "any"};
static const char *const OUTCOME_NAMES[] = {"ok", "failed", "not_applied", "unknown"};

static uint32_t dice(struct client *c, uint32_t n)
{
    c->rng ^= c->rng << 13;
    c->rng ^= c->rng >> 7;
    c->rng ^= c->rng << 17;
    return (uint32_t)((c->rng >> 16) % n);
}

static uint64_t now(void)
{
    return http_now_ns() - load.epoch_ns;
}

void load_client_init(struct client *c, uint32_t number)
{
    *c = (struct client){.number = number, .at = number % load.endpoint_count};
    c->rng = (load.seed * 0x9e3779b97f4a7c15u) ^ ((number + 1) * 0xbf58476d1ce4e5b9u);
    memcpy(c->peers, load.endpoints, sizeof c->peers);
    c->request = malloc(REQUEST_MAX);
    if (c->request == NULL) {
        abort();
    }
}

void load_client_fini(struct client *c)
{
    for (uint32_t i = 0; i < load.endpoint_count; i++) {
        http_peer_close(&c->peers[i]);
    }
    http_answer_fini(&c->answer);
    free(c->request);
}

/* ---- values ---------------------------------------------------------------------------------- */

static void value_token(char *to, uint32_t client, uint32_t sequence)
{
    (void)snprintf(to, LOAD_WORD, "%s%u-%u", load.prefix, client, sequence);
}

/* The JSON text of a value; inside batches, quotes are escaped. */
static int value_text(const char *token, const char *quote, char *to, size_t size)
{
    const char *dash = strrchr(token, '-');
    uint32_t n = dash == NULL ? 0 : (uint32_t)strtoul(dash + 1, NULL, 10);
    uint32_t pad = (uint32_t)((n * 2654435761u) % (load.pad + 1u));

    return snprintf(to, size, "{%sv%s:%s%s%s,%sn%s:%u,%spad%s:%s%0*u%s}", quote, quote, quote,
                    token, quote, quote, quote, n % 100, quote, quote, quote, (int)pad + 1, 0u,
                    quote);
}

/* Reads the token of a returned value; "torn" if the value differs from what was written. */
static void value_read(const struct client *c, const char *quote, const char *text, size_t len,
                       char *ret)
{
    char whole[LOAD_PAD_MAX + 256], begin[16];
    int n = snprintf(begin, sizeof begin, "{%sv%s:%s", quote, quote, quote);
    size_t word = len > (size_t)n ? strspn(text + n, "abcdefghijklmnopqrstuvwxyz0123456789-") : 0;

    (void)snprintf(ret, LOAD_WORD, "torn");
    if (word > 0 && word < LOAD_WORD && (size_t)n + word < len) {
        memcpy(ret, text + n, word);
        ret[word] = '\0';
        n = value_text(ret, quote, whole, sizeof whole);
        if (len < (size_t)n || memcmp(whole, text, (size_t)n) != 0 ||
            (*quote == '"' && len != (size_t)n)) {
            (void)snprintf(ret, LOAD_WORD, "torn");
        }
    }
    if (strcmp(ret, "torn") == 0) {
        load.torn++;
        (void)fprintf(stderr, "history: client %u read a torn value: %.*s\n", c->number, (int)len,
                      text);
    }
}

/* ---- requests -------------------------------------------------------------------------------- */

__attribute__((format(printf, 2, 3))) static void say(struct client *c, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    c->request_len +=
        (size_t)vsnprintf(c->request + c->request_len, REQUEST_MAX - c->request_len, format, args);
    va_end(args);
    if (c->request_len >= REQUEST_MAX) {
        abort();
    }
}

static void say_head(struct client *c, const char *method, const char *path, const char *query)
{
    c->request_len = 0;
    say(c, "%s /v1/tables/%s/%s%s HTTP/1.1\r\nHost: localhost\r\n", method, load.table, path,
        query);
    if (load.direct) {
        say(c, "KVS-Route: direct\r\n");
    }
    if (load.idempotent && strcmp(method, "GET") != 0) {
        say(c, "Idempotency-Key: %s-%" PRIu64 "-%u-%u\r\n", load.prefix, load.seed, c->number,
            c->sequence);
    }
}

static void say_one(struct client *c, const struct load_op *op)
{
    static const char *const METHODS[] = {"PUT", "DELETE", "PUT", "GET", "GET"};
    char path[LOAD_WORD + 8], query[32] = "", value[LOAD_PAD_MAX + 256];

    (void)snprintf(path, sizeof path, "items/%s", op->key);
    if (op->ttl_ms != 0) {
        (void)snprintf(query, sizeof query, "?ttl=%" PRIu64 "ms", op->ttl_ms);
    }
    say_head(c, METHODS[op->kind], path, op->kind == HISTORY_ANY ? "?read=any" : query);
    if (op->kind == HISTORY_CAS) {
        if (op->if_version[0] == '\0') {
            say(c, "If-None-Match: *\r\n");
        } else {
            say(c, "If-Match: \"%s\"\r\n", op->if_version);
        }
    }
    if (op->kind == HISTORY_PUT || op->kind == HISTORY_CAS) {
        int n = value_text(op->value, "\"", value, sizeof value);

        say(c, "Content-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", n, value);
    } else {
        say(c, "\r\n");
    }
}

static void say_line(struct client *c, const struct load_op *op)
{
    static const char *const NAMES[] = {"put", "delete", "put", "get", "get"};
    char value[LOAD_PAD_MAX + 256];

    say(c, "{\"op\":\"%s\",\"key\":\"%s\"", NAMES[op->kind], op->key);
    if (op->kind == HISTORY_PUT || op->kind == HISTORY_CAS) {
        (void)value_text(op->value, "\\\"", value, sizeof value);
        say(c, ",\"content_type\":\"application/json\",\"value\":\"%s\"", value);
    }
    if (op->kind == HISTORY_CAS && op->if_version[0] == '\0') {
        say(c, ",\"if_absent\":true");
    } else if (op->kind == HISTORY_CAS) {
        say(c, ",\"if_version\":\"%s\"", op->if_version);
    }
    say(c, "}\n");
}

static void say_batch(struct client *c, const struct load_op *ops, uint32_t n)
{
    size_t at, begin;
    char digits[8];

    say_head(c, "POST", "batch", "");
    say(c, "Content-Type: application/x-ndjson\r\nContent-Length: ");
    at = c->request_len;
    say(c, "0000000\r\n\r\n");
    begin = c->request_len;
    for (uint32_t i = 0; i < n; i++) {
        say_line(c, &ops[i]);
    }
    (void)snprintf(digits, sizeof digits, "%07u", (unsigned)(c->request_len - begin) % 10000000u);
    memcpy(c->request + at, digits, 7);
}

/* ---- responses ------------------------------------------------------------------------------- */

enum fate { FATE_ANSWER, FATE_NOT_APPLIED, FATE_REFUSED, FATE_UNKNOWN };

/* What a status and its problem say about the operation. */
static enum fate fate_of(const struct load_op *op, int status, const char *from, const char *until)
{
    char word[32];

    if (status < 300 || (status == 412 && op->kind == HISTORY_CAS)) {
        return FATE_ANSWER;
    }
    if (http_member(from, until, "code", word, sizeof word) != NULL && status == 404) {
        return strcmp(word, "not_found") == 0 && op->kind != HISTORY_PUT && op->kind != HISTORY_CAS
                   ? FATE_ANSWER
                   : FATE_NOT_APPLIED; /* a node that does not know the table yet */
    }
    if (http_member(from, until, "outcome", word, sizeof word) != NULL) {
        if (strcmp(word, "not_applied") != 0) {
            return FATE_UNKNOWN;
        }
        return status < 500 && status != 421 && status != 429 ? FATE_REFUSED : FATE_NOT_APPLIED;
    }
    if (status == 421 || status == 429) {
        return FATE_NOT_APPLIED;
    }
    return status < 500 ? FATE_REFUSED : FATE_UNKNOWN;
}

/* Records the contents of a final response. */
static void take(struct client *c, struct load_op *op, int status, const char *from,
                 const char *until)
{
    op->outcome = status < 300 || op->kind == HISTORY_GET || op->kind == HISTORY_ANY
                      ? HISTORY_OK
                      : HISTORY_FAILED;
    if (op->kind == HISTORY_PUT || op->kind == HISTORY_CAS) {
        (void)snprintf(op->seen, sizeof op->seen, "%s",
                       status == 201   ? "new"
                       : status == 204 ? "old"
                                       : "-");
    } else if (op->kind != HISTORY_DEL && status == 404) {
        (void)snprintf(op->seen, sizeof op->seen, "nil");
    }
    if (from != NULL && status < 300) { /* a line of a batch */
        if (http_member(from, until, "version", op->version, sizeof op->version) == NULL) {
            (void)snprintf(op->version, sizeof op->version, "-");
        }
        if (op->kind == HISTORY_GET) {
            const char *at = memmem(from, (size_t)(until - from), "\"value\":\"", 9);

            value_read(c, "\\\"", at == NULL ? from : at + 9,
                       at == NULL ? 0 : (size_t)(until - at - 9), op->seen);
        }
    }
}

static void take_one(struct client *c, struct load_op *op, int repeated)
{
    const struct http_answer *a = &c->answer;
    char tag[LOAD_WORD], partition[16], node[128];

    take(c, op, a->status, NULL, NULL);
    if (op->outcome == HISTORY_OK && op->kind >= HISTORY_GET && a->status == 200) {
        value_read(c, "\"", a->body, a->body_len, op->seen);
    }
    if (a->status < 300 && http_header(a, "ETag", tag, sizeof tag) != NULL && strlen(tag) > 2) {
        tag[strlen(tag) - 1] = '\0';
        (void)snprintf(op->version, sizeof op->version, "%s", tag + 1);
    }
    if (!repeated && http_header(a, "KVS-Partition", partition, sizeof partition) != NULL &&
        http_header(a, "KVS-Served-By", node, sizeof node) != NULL) {
        (void)snprintf(op->place, sizeof op->place, "%s@%s", partition, node);
    }
}

/* Reads the lines of a batch's response. An operation that was not applied this time may have been
 * applied by an earlier try. */
static void take_lines(struct client *c, struct load_op *ops, uint32_t n, int doubt)
{
    const char *at = c->answer.body, *end = at + c->answer.body_len;

    for (uint32_t i = 0; i < n; i++) {
        const char *until = memchr(at, '\n', (size_t)(end - at));
        char status[8];

        until = until == NULL ? end : until;
        ops[i].outcome = HISTORY_UNKNOWN;
        if (http_member(at, until, "status", status, sizeof status) != NULL) {
            switch (fate_of(&ops[i], atoi(status), at, until)) {
            case FATE_ANSWER:
                take(c, &ops[i], atoi(status), at, until);
                break;
            case FATE_UNKNOWN:
                break;
            default:
                ops[i].outcome = doubt ? HISTORY_UNKNOWN : HISTORY_NOT_APPLIED;
            }
        }
        at = until == end ? end : until + 1;
    }
}

/* ---- one operation with its retries ---------------------------------------------------------- */

static void rest_ms(uint32_t ms)
{
    (void)usleep((ms > BACK_OFF_MAX ? BACK_OFF_MAX : ms) * 1000u);
}

/* After a redirect or a temporary refusal, chooses the endpoint for the next attempt and waits. */
static void move_on(struct client *c, uint32_t try, int answered)
{
    const struct http_answer *a = &c->answer;
    char text[128];
    uint32_t ms = BACK_OFF_MS << (try < 6 ? try : 6), next = (c->at + 1) % load.endpoint_count;

    if (answered && a->status == 421 &&
        http_member(a->body, a->body + a->body_len, "leader", text, sizeof text) != NULL) {
        struct http_peer leader;
        int parsed = http_peer_init(&leader, text) == 0;

        for (uint32_t i = 0; i < load.endpoint_count; i++) {
            const struct http_peer *p = &load.endpoints[i];
            const char *id = load.endpoint_ids[i];

            if ((id != NULL && strcmp(id, text) == 0) ||
                (parsed && strcmp(p->host, leader.host) == 0 &&
                 strcmp(p->port, leader.port) == 0)) {
                next = i;
                ms = try == 0 ? 0 : ms;
            }
        }
    } else if (answered && http_member(a->body, a->body + a->body_len, "retry_after_ms", text,
                                       sizeof text) != NULL) {
        ms = (uint32_t)atoi(text);
    }
    c->at = next;
    rest_ms(ms);
}

static enum fate ask(struct client *c, const struct load_op *op, uint32_t n)
{
    const struct http_answer *a = &c->answer;
    enum fate fate;

    switch (
        http_exchange(&c->peers[c->at], c->request, c->request_len, load.timeout_ms, &c->answer)) {
    case HTTP_NOT_SENT:
        return FATE_NOT_APPLIED;
    case HTTP_UNKNOWN:
        return FATE_UNKNOWN;
    default:
        break;
    }
    if (n > 1) {
        struct load_op put = {.kind = HISTORY_PUT};

        fate = fate_of(&put, a->status, a->body, a->body + a->body_len);
    } else {
        fate = fate_of(op, a->status, a->body, a->body + a->body_len);
    }
    if (fate == FATE_REFUSED && load.refused++ == 0) {
        (void)fprintf(stderr, "history: refused: %.60s -> %.*s\n", c->request, (int)a->len,
                      a->text);
    }
    return fate;
}

/* Repeats the request until the result is known or no tries are left. The request is in c. */
static void perform(struct client *c, struct load_op *ops, uint32_t n)
{
    int reads = n == 1 && ops->kind >= HISTORY_GET, doubt = 0, answered = 0;
    uint64_t begin = 0;

    for (uint32_t try = 0; try < load.tries && !answered; try++) {
        enum fate fate;

        if (try > 0) {
            load.retries++;
        }
        begin = doubt ? begin : now();
        fate = ask(c, ops, n);
        if (fate == FATE_ANSWER) {
            answered = 1;
        } else if (fate == FATE_REFUSED) {
            break;
        } else if (fate == FATE_UNKNOWN && !reads) {
            doubt = 1;
            if (!load.idempotent) {
                break;
            }
        }
        if (!answered) {
            move_on(c, try, fate != FATE_UNKNOWN && c->peers[c->at].fd >= 0);
        }
    }
    for (uint32_t i = 0; i < n; i++) {
        ops[i].begin = begin;
        ops[i].end = now();
        ops[i].outcome = doubt || reads ? HISTORY_UNKNOWN : HISTORY_NOT_APPLIED;
    }
    if (answered && n == 1) {
        take_one(c, ops, doubt);
    } else if (answered) {
        take_lines(c, ops, n, doubt);
    }
}

static void record(struct client *c, const struct load_op *op)
{
    uint32_t client = c->number;
    char end[24] = "-";

    if (op->kind == HISTORY_ANY) { /* the endpoint that answered may not be the client's own */
        client += SESSION_SHIFT * (1 + c->at + load.endpoint_count * c->peers[c->at].opened);
    }
    if (op->outcome != HISTORY_UNKNOWN) {
        (void)snprintf(end, sizeof end, "%" PRIu64, op->end);
    }
    load.outcomes[op->outcome]++;
    (void)fprintf(load.out, "%u %" PRIu64 " %s %s %s %s %s %s %s %s %s %" PRIu64 "\n", client,
                  op->begin, end, KIND_NAMES[op->kind], op->key, op->value, op->expect,
                  OUTCOME_NAMES[op->outcome], op->seen, op->version, op->place, op->ttl_ms);
}

/* ---- choice of the next operation ------------------------------------------------------------ */

static void op_init(struct client *c, struct load_op *op, enum load_kind kind, uint32_t slot)
{
    static const enum history_kind KINDS[LOAD_KINDS] = {
        HISTORY_GET, HISTORY_ANY, HISTORY_PUT, HISTORY_CAS, HISTORY_DEL, HISTORY_PUT, HISTORY_PUT};
    struct load_known *known = &c->known[slot];

    *op = (struct load_op){.kind = KINDS[kind],
                           .slot = slot,
                           .generation = atomic_fetch_add(&load.used[slot], 1) / load.key_ops,
                           .sequence = c->sequence++,
                           .ttl_ms = kind == LOAD_TTL ? load.ttl_ms : 0,
                           .value = "-",
                           .expect = "-",
                           .seen = "-",
                           .version = "-",
                           .place = "-"};
    (void)snprintf(op->key, sizeof op->key, "%s%u.%u", load.prefix, slot, op->generation);
    if (known->generation != op->generation || known->value[0] == '\0') {
        *known = (struct load_known){.generation = op->generation, .value = "nil"};
    }
    if (op->kind == HISTORY_PUT || op->kind == HISTORY_CAS) {
        value_token(op->value, c->number, op->sequence);
    }
    if (op->kind == HISTORY_CAS) {
        (void)snprintf(op->expect, sizeof op->expect, "%s", known->value);
        (void)snprintf(op->if_version, sizeof op->if_version, "%s", known->version);
    }
}

/* Remembers values for later conditional writes. */
static void learn(struct client *c, const struct load_op *op)
{
    struct load_known *known = &c->known[op->slot];
    const char *value = op->kind >= HISTORY_GET ? op->seen : op->value;

    if (op->outcome != HISTORY_OK || op->kind == HISTORY_ANY || strcmp(value, "torn") == 0) {
        return;
    }
    *known = (struct load_known){.generation = op->generation, .value = "nil"};
    if (strcmp(value, "nil") != 0 && op->kind != HISTORY_DEL && strcmp(op->version, "-") != 0) {
        (void)snprintf(known->value, sizeof known->value, "%s", value);
        (void)snprintf(known->version, sizeof known->version, "%s", op->version);
    }
}

static uint32_t pick(struct client *c, struct load_op *ops)
{
    static const enum load_kind IN_BATCH[] = {LOAD_PUT, LOAD_PUT, LOAD_CAS, LOAD_DEL, LOAD_GET};
    uint32_t n = dice(c, load.mix_sum), kind = 0, slot = dice(c, load.slots);

    while (n >= load.mix[kind]) {
        n -= load.mix[kind++];
    }
    if (kind != LOAD_BATCH || load.slots < 2) {
        kind = kind == LOAD_BATCH ? LOAD_PUT : kind;
        op_init(c, ops, (enum load_kind)kind, slot);
        return 1;
    }
    n = 2 + dice(c, LOAD_BATCH_MAX - 1);
    n = n > load.slots ? load.slots : n;
    /* The operations of a batch have different keys. With an Idempotency-Key there are no gets,
     * because repeating the request may return newer values for them. */
    for (uint32_t i = 0; i < n; i++) {
        op_init(c, &ops[i], IN_BATCH[dice(c, load.idempotent ? 4 : 5)], (slot + i) % load.slots);
    }
    return n;
}

static void turn(struct client *c)
{
    struct load_op ops[LOAD_BATCH_MAX];
    uint32_t n = pick(c, ops), at = c->at;

    if (n > 1) {
        say_batch(c, ops, n);
    } else {
        say_one(c, ops);
    }
    if (ops[0].kind == HISTORY_ANY) {
        c->at = c->number % load.endpoint_count;
    }
    perform(c, ops, n);
    for (uint32_t i = 0; i < n; i++) {
        record(c, &ops[i]);
        learn(c, &ops[i]);
    }
    if (ops[0].kind == HISTORY_ANY) {
        c->at = at;
    }
}

void *load_client_run(void *client)
{
    struct client *c = client;

    while (!atomic_load(&load.stop) && atomic_fetch_sub(&load.ops_left, 1) > 0) {
        turn(c);
        if (load.pause_us != 0) {
            (void)usleep(dice(c, 2 * load.pause_us));
        }
    }
    return NULL;
}

uint32_t load_read_all(struct client *c)
{
    uint64_t until = http_now_ns() + load.final_s * 1000000000ull;
    uint32_t unread = 0;

    for (uint32_t slot = 0; slot < load.slots; slot++) {
        uint32_t used = load.used[slot], keys = (used + load.key_ops - 1) / load.key_ops;

        for (uint32_t k = 0; k < keys; k++) {
            struct load_op op;

            op_init(c, &op, LOAD_GET, slot);
            (void)snprintf(op.key, sizeof op.key, "%s%u.%u", load.prefix, slot, k);
            say_one(c, &op);
            do {
                perform(c, &op, 1);
            } while (op.outcome != HISTORY_OK && http_now_ns() < until);
            unread += op.outcome != HISTORY_OK;
            record(c, &op);
        }
    }
    return unread;
}
