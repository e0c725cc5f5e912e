/* SPDX-License-Identifier: MIT
 *
 * Creates, runs and frees a client; see kvs/client.h. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <unistd.h>

#include "client_private.h"
#include "kvs/hashing.h"

#define TURNS_MAX 8 /* maximum number of turns in one kvs_client_process */

/* ---- configuration --------------------------------------------------------------------------- */

static void fill_in(uint32_t *value, uint32_t fallback)
{
    *value = *value == 0 ? fallback : *value;
}

static void read_conf(struct kvs_client_conf *to, const struct kvs_client_conf *from)
{
    size_t size = from->size < sizeof *to ? from->size : sizeof *to;

    memset(to, 0, sizeof *to);
    memcpy(to, from, size); /* a program built with an older version has a smaller structure */
    fill_in(&to->timeout_ms, CLIENT_TIMEOUT_MS_DEFAULT);
    fill_in(&to->try_timeout_ms, to->timeout_ms / 3 + 1);
    fill_in(&to->connections, CLIENT_CONNECTIONS_DEFAULT);
    fill_in(&to->calls, CLIENT_CALL_MAX_DEFAULT);
    fill_in(&to->retries_per_second, CLIENT_RETRIES_DEFAULT);
    if (to->answer_bytes_max == 0) {
        to->answer_bytes_max = CLIENT_ANSWER_MAX_DEFAULT;
    }
}

static int read_endpoints(struct kvs_client *c, const char *list, struct kvs_error *err)
{
    int rc;

    list = list == NULL ? "http://127.0.0.1:9200" : list;
    c->map.https_only = strstr(list, "https://") != NULL;
    for (list += strspn(list, ", "); *list != '\0'; list += strspn(list, ", ")) {
        size_t len = strcspn(list, ", ");
        struct server *s = map_server(&c->map, kvs_slice(list, len), &rc);

        if (s == NULL) {
            return kvs_err(err, rc, "endpoint '%.*s': %s", (int)len, list,
                           rc == KVS_EACCES ? "http cannot be mixed with https"
                                            : "not like http://host:9200");
        }
        s->is_given = 1;
        list += len;
    }
    return c->map.server_count == 0 ? kvs_err(err, KVS_EINVAL, "no endpoint was given") : 0;
}

/* Copies the name of a file, after checking that the file can be read. */
static int read_file_name(char **to, const char *path, struct kvs_error *err)
{
    if (path == NULL) {
        return 0;
    }
    if (access(path, R_OK) != 0) {
        return kvs_err_os(err, errno, "cannot read '%s'", path);
    }
    *to = strdup(path);
    return *to == NULL ? kvs_err(err, KVS_ENOMEM, "out of memory") : 0;
}

/* ---- the token; see "Tokens" in protocol.md -------------------------------------------------- */

#define TOKEN_FILE_MAX (64u << 10)
#define FRESH_NS       1000000000u
#define BEARER         "Bearer "

static void token_free(char *token)
{
    if (token != NULL) {
        explicit_bzero(token, strlen(token));
    }
    free(token);
}

static int token_set(struct kvs_client *c, const char *token, struct kvs_error *err)
{
    size_t size = strlen(token) + sizeof BEARER;
    char *header;

    if (*token == '\0' || !header_ok(token)) {
        return kvs_err(err, KVS_EINVAL, "the token must be one line and not empty");
    }
    if (c->token != NULL && strcmp(c->token + strlen(BEARER), token) == 0) {
        return 0;
    }
    header = malloc(size);
    if (header == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    (void)snprintf(header, size, BEARER "%s", token);
    token_free(c->token);
    c->token = header;
    mux_renew(c);
    return 0;
}

static int token_read(struct kvs_client *c, struct kvs_error *err)
{
    struct kvs_buf text;
    int rc;

    kvs_buf_init(&text, &client_heap, &client_memory);
    rc = kvs_text_read(&text, c->token_file, TOKEN_FILE_MAX, err);
    if (rc == 0) {
        text.ptr[strcspn(text.ptr, " \t\r\n")] = '\0';
        rc = token_set(c, text.ptr, err) == 0 ? 0 : kvs_err_wrap(err, "'%s'", c->token_file);
        explicit_bzero(text.ptr, text.len);
    }
    kvs_buf_fini(&text);
    return rc;
}

static int token_init(struct kvs_client *c, struct kvs_error *err)
{
    if (c->conf.token_file == NULL) {
        return c->conf.token == NULL ? 0 : token_set(c, c->conf.token, err);
    }
    c->token_file = strdup(c->conf.token_file);
    c->token_read_ns = wire_now_ns();
    return c->token_file == NULL ? kvs_err(err, KVS_ENOMEM, "out of memory") : token_read(c, err);
}

void token_refresh(struct kvs_client *c, uint64_t now_ns)
{
    if (c->token_file != NULL && now_ns - c->token_read_ns >= FRESH_NS) {
        c->token_read_ns = now_ns;
        (void)token_read(c, &(struct kvs_error){0}); /* the former token may still work */
    }
}

static void token_fini(struct kvs_client *c)
{
    token_free(c->token);
    free(c->token_file);
}

/* ---- life cycle ------------------------------------------------------------------------------ */

int client_seed(struct kvs_client *c, struct kvs_error *err)
{
    static const char LETTERS[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    uint64_t random[2];

    if (getrandom(random, sizeof random, 0) != (ssize_t)sizeof random) {
        return kvs_err_os(err, errno, "cannot read random bytes");
    }
    c->random = random[0] | 1;
    c->key_stem[0] = '~';
    for (size_t i = 1; i + 1 < sizeof c->key_stem; i++, random[1] >>= 6) {
        c->key_stem[i] = LETTERS[random[1] & 63];
    }
    c->key_stem[sizeof c->key_stem - 1] = '\0';
    return 0;
}

int kvs_client_new(const struct kvs_client_conf *conf, struct kvs_client **ret_client,
                   struct kvs_error *err)
{
    struct kvs_client *c;
    int rc;

    if (!KVS_HAS(conf, endpoints)) {
        return kvs_err(err, KVS_EINVAL, "size of the configuration is not set");
    }
    c = calloc(1, sizeof *c);
    if (c == NULL || curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) {
        free(c);
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    c->wire.epoll = c->wire.timer = c->wire.wake = -1;
    kvs_buf_init(&c->wire.request, &client_heap, &client_memory);
    process_init(c);
    c->rest_due_ms = c->lease_due_ms = c->follow.check_ms = UINT64_MAX;
    map_init(&c->map);
    read_conf(&c->conf, conf);
    budget_init(&c->budget, c->conf.retries_per_second, wire_now_ms());
    rc = client_seed(c, err);
    rc = rc != 0 ? rc : read_endpoints(c, conf->endpoints, err);
    rc = rc != 0 ? rc : token_init(c, err);
    rc = rc != 0 ? rc : read_file_name(&c->ca_file, conf->ca_file, err);
    rc = rc != 0 ? rc : read_file_name(&c->cert_file, conf->cert_file, err);
    rc = rc != 0 ? rc : read_file_name(&c->key_file, conf->key_file, err);
    rc = rc != 0 ? rc : wire_open(c, err);
    if (rc != 0) {
        kvs_client_free(c);
        return rc;
    }
    *ret_client = c;
    return 0;
}

void kvs_client_free(struct kvs_client *c)
{
    if (c == NULL) {
        return;
    }
    process_check_fork(c);
    c->closing = 1;
    calls_cancel(c);
    wire_close(c);
    map_fini(&c->map);
    token_fini(c);
    free(c->ca_file);
    free(c->cert_file);
    free(c->key_file);
    free(c);
    curl_global_cleanup();
}

/* ---- running --------------------------------------------------------------------------------- */

uint64_t client_timeout_ms(const struct kvs_client *c, uint64_t timeout_ms)
{
    timeout_ms = timeout_ms == 0 ? c->conf.timeout_ms : timeout_ms;
    return timeout_ms > CLIENT_TIMEOUT_MS_MAX ? CLIENT_TIMEOUT_MS_MAX : timeout_ms;
}

uint32_t client_dice(struct kvs_client *c)
{
    c->random ^= c->random << 13;
    c->random ^= c->random >> 7;
    c->random ^= c->random << 17;
    return (uint32_t)(c->random >> 32);
}

/* The number comes first, because servers compare the first bytes of keys much faster than the
 * others. */
void client_new_key(struct kvs_client *c, char key[40])
{
    static const char DIGITS[] = "0123456789abcdef";
    uint64_t number = ++c->key_number;
    int shift = 60;

    while (number >> shift == 0) {
        shift -= 4;
    }
    for (; shift >= 0; shift -= 4) {
        *key++ = DIGITS[number >> shift & 15];
    }
    memcpy(key, c->key_stem, sizeof c->key_stem);
}

/* Returns the time at which the client has something to do other than wait for sockets; 0 means
 * now. */
static uint64_t due_ns(const struct kvs_client *c)
{
    uint64_t due = wire_due_ns(c);
    uint64_t ms = c->rest_due_ms < c->lease_due_ms ? c->rest_due_ms : c->lease_due_ms;

    if (c->finished != NULL) {
        return 0;
    }
    ms = c->follow.check_ms < ms ? c->follow.check_ms : ms;
    ms = follow_due_ms(c) < ms ? follow_due_ms(c) : ms;
    return ms < due / CLIENT_NS_PER_MS ? ms * CLIENT_NS_PER_MS : due;
}

void client_turn(struct kvs_client *c, int timeout_ms)
{
    uint32_t generation = c->generation;
    int is_in_function = c->is_in_function;
    uint64_t due, now;

    process_check_fork(c);
    if (generation != c->generation) {
        return; /* the call that the caller waits for has just ended */
    }
    process_check_interrupt(c);
    due = due_ns(c);
    now = wire_now_ns();
    if (due <= now) {
        timeout_ms = 0;
    } else if (due != UINT64_MAX) {
        uint64_t ms = (due - now + CLIENT_NS_PER_MS - 1) / CLIENT_NS_PER_MS;

        timeout_ms = timeout_ms < 0 || ms < (uint64_t)timeout_ms ? (int)ms : timeout_ms;
    }
    c->turning = 1;
    c->is_in_function = 0;
    wire_turn(c, timeout_ms);
    process_check_interrupt(c);
    follow_check(c, wire_now_ms());
    calls_resume(c, wire_now_ms());
    follow_turn(c, wire_now_ms());
    leases_turn(c, wire_now_ms());
    calls_deliver(c);
    process_check_fork(c); /* a callback may have forked */
    mux_flush(c);          /* sends the calls that callbacks have started, and replies to PINGs */
    c->turning = 0;
    c->is_in_function = is_in_function;
    if (c->polled) {
        wire_wake(c, due_ns(c));
    }
}

void client_pause(struct kvs_client *c, uint64_t ms)
{
    uint64_t now = wire_now_ms(), until_ms = now + ms;

    for (; now < until_ms; now = wire_now_ms()) {
        client_turn(c, (int)(until_ms - now));
    }
}

int kvs_client_fd(struct kvs_client *c)
{
    process_check_fork(c);
    if (!c->polled) {
        c->polled = 1;
        wire_wake(c, due_ns(c));
    }
    return c->wire.epoll;
}

uint32_t kvs_client_process(struct kvs_client *c)
{
    int turns = 0;

    do {
        client_turn(c, 0);
    } while (++turns < TURNS_MAX && due_ns(c) <= wire_now_ns());
    return c->call_count;
}

uint32_t kvs_client_wait(struct kvs_client *c, int timeout_ms)
{
    if (c->call_count > 0 || c->conf.on_map != NULL || c->leases != NULL) {
        client_turn(c, timeout_ms);
    }
    return c->call_count;
}

/* ---- locations ------------------------------------------------------------------------------- */

int kvs_client_locate(struct kvs_client *c, const char *table, struct kvs_slice partition_key,
                      struct kvs_location *ret_location)
{
    const struct kvs_ask ask = {.path = "/v1/metadata"};
    struct kvs_result *r;
    const struct table *t = map_table(&c->map, table);
    int rc = 0, partition;

    if (t == NULL) { /* the table does not exist, or the map is too old to have it */
        rc = kvs_ask_run(c, &ask, &r);
        rc = rc == 0 ? map_read(&c->map, r->body, map_find(&c->map, r->endpoint)) : rc;
        kvs_result_free(r);
        t = map_table(&c->map, table);
    }
    partition = map_partition(t, partition_key);
    if (rc != 0 || partition < 0) {
        return rc != 0 ? rc : t == NULL ? KVS_ENOTFOUND : KVS_ENOTSUP;
    }
    *ret_location = (struct kvs_location){.partition = (uint32_t)partition};
    if (t->leaders[partition] != NULL) {
        (void)snprintf(ret_location->leader, sizeof ret_location->leader, "%s",
                       t->leaders[partition]->url);
    }
    return 0;
}
