/* SPDX-License-Identifier: MIT
 *
 * Lists of tokens, and the list that the servers of a cluster share; see host->tokens_set.
 *
 * Requests on all loops read the shared list without a lock. When a list is replaced, the old one
 * is posted to each loop in turn and then freed: after that no request can still be reading it. */
#include <sodium.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <strings.h>
#include <time.h>

#include "access/access.h"
#include "base/mem.h"
#include "obs/log.h"
#include "sched/sched.h"

#define BLANKS " \t\r\n"

/* ---- lists ----------------------------------------------------------------------------------- */

size_t kvs__tokens_room(struct kvs_slice text)
{
    size_t lines = 1;

    for (size_t i = 0; i < text.len; i++) {
        lines += text.ptr[i] == '\n';
    }
    return lines * sizeof(struct kvs__token);
}

static int by_expiry(const void *a, const void *b)
{
    const struct kvs__token *x = a, *y = b;

    return (x->expires_s > y->expires_s) - (x->expires_s < y->expires_s);
}

/* Makes the word a string by writing a NUL after it; the character there has already been read. */
static const char *string_of(char *text, struct kvs_slice word)
{
    char *p = text + (word.ptr - text);

    p[word.len] = '\0';
    return p;
}

/* Makes a string of the restrictions that follow the tables. Other options are left out, since they
 * may change without ending the token's requests. */
static const char *options_of(char *text, const struct kvs_credential *c, const char *end)
{
    char *options = text + (c->tables.ptr + c->tables.len + 1 - text), *to = options;
    size_t len;

    options[end - options - (end[-1] == '\n')] = '\0';
    for (const char *word = options; *word != '\0' && *word != '#'; word += len > 0 ? len : 1) {
        len = strcspn(word, BLANKS);
        if (restrictions_exist(restrictions_read(kvs_slice(word, len)))) {
            if (to > options) {
                *to++ = ' ';
            }
            to = (char *)memmove(to, word, len) + len;
        }
    }
    *to = '\0';
    return options;
}

int kvs__token_hash_parse(struct kvs_slice hex, unsigned char ret[KVS__TOKEN_HASH_SIZE])
{
    size_t n = 0;

    return sodium_hex2bin(ret, KVS__TOKEN_HASH_SIZE, hex.ptr, hex.len, NULL, &n, NULL) == 0 &&
           n == KVS__TOKEN_HASH_SIZE;
}

/* `rest` follows the tables of a token. Such options are ignored, since a later release may have
 * written them. */
static int has_unknown_option(const char *rest)
{
    for (rest += strspn(rest, " \t\r"); strchr("#\n", *rest) == NULL;
         rest += strspn(rest, " \t\r")) {
        if (strncmp(rest, "expires=", 8) != 0 && strncmp(rest, "rate=", 5) != 0 &&
            !restrictions_exist(restrictions_read(kvs_slice(rest, strcspn(rest, BLANKS))))) {
            return 1;
        }
        rest += strcspn(rest, BLANKS);
    }
    return 0;
}

void kvs__tokens_warn(const struct kvs__tokens *t)
{
    if (t->misspelled != NULL) {
        KVS__LOG(KVS_LOG_WARN, "host", "token_option_unknown",
                 "token=%s reason='ignoring an option on its line in node.access.tokens_file; "
                 "the options are expires=, rate=, deny= and channels='",
                 t->misspelled);
    }
}

int kvs__tokens_read(char *text, size_t len, struct kvs__tokens *to, struct kvs_error *err)
{
    struct kvs_slice left = kvs_slice(text, len);
    struct kvs_credential one;
    uint32_t line = 0;
    int rc;

    to->count = to->has_restrictions = 0;
    to->misspelled = NULL;
    while ((rc = kvs_credential_next(&left, &line, &one, err)) > 0) {
        struct kvs__token *t = &to->list[to->count++];

        *t = (struct kvs__token){.role = one.role, .rate = kvs_credential_rate(&one, left.ptr)};
        if (!kvs__token_hash_parse(one.hash, t->hash)) {
            return kvs_err(err, KVS_EINVAL, "line %u: the hash is malformed", line);
        }
        t->expires_s = one.expires_s == 0 ? UINT32_MAX : one.expires_s;
        t->name = string_of(text, one.name);
        if (to->misspelled == NULL && has_unknown_option(one.tables.ptr + one.tables.len)) {
            to->misspelled = t->name;
        }
        if (restrictions_exist(restrictions_of_token(&one, left.ptr))) {
            t->restrictions = options_of(text, &one, left.ptr);
            to->has_restrictions = 1;
        }
        t->tables = kvs_slice_eq_str(one.tables, "*") ? NULL : string_of(text, one.tables);
    }
    qsort(to->list, to->count, sizeof *to->list, by_expiry);
    return rc;
}

static int has_inverted_hash(const struct kvs__token *t, const unsigned char *hash)
{
    unsigned char inverted[KVS__TOKEN_HASH_SIZE];

    memcpy(inverted, hash, sizeof inverted);
    restrictions_invert_hash(inverted, sizeof inverted);
    return crypto_verify_32(inverted, t->hash) == 0;
}

struct kvs__token *kvs__tokens_find(const struct kvs__tokens *t,
                                    const unsigned char hash[KVS__TOKEN_HASH_SIZE])
{
    struct kvs__token *found = NULL;

    /* Compare with every token, so that the time does not depend on the hash. */
    for (uint32_t i = 0; i < t->count; i++) {
        if (crypto_verify_32(hash, t->list[i].hash) == 0) {
            found = &t->list[i];
        }
    }
    for (uint32_t i = 0; found == NULL && t->has_restrictions && i < t->count; i++) {
        if (t->list[i].restrictions != NULL && has_inverted_hash(&t->list[i], hash)) {
            found = &t->list[i];
        }
    }
    return found;
}

int kvs__token_is_in(const struct kvs__token *t, const char *text)
{
    char hex[2 * KVS__TOKEN_HASH_SIZE + 1];

    (void)sodium_bin2hex(hex, sizeof hex, t->hash, sizeof t->hash);
    for (const char *at = text + strspn(text, BLANKS); *at != '\0'; at += strspn(at, BLANKS)) {
        if (strncasecmp(at, hex, sizeof hex - 1) == 0) {
            return 1;
        }
        at += strcspn(at, *at == '#' ? "\n" : BLANKS);
    }
    return 0;
}

uint32_t kvs__tokens_state(const struct kvs__tokens *t)
{
    uint32_t expired = 0;

    if (t->count > 0 && t->list[0].expires_s != UINT32_MAX) {
        time_t now = time(NULL);

        while (expired < t->count && t->list[expired].expires_s <= now) {
            expired++;
        }
    }
    return t->serial + expired;
}

/* ---- tokens of the cluster ------------------------------------------------------------------- */

KVS_STATIC_ASSERT(KVS__TOKEN_HASH_SIZE == crypto_verify_32_BYTES, "compared by kvs__tokens_find");

struct shared {
    struct kvs_task task; /* posts a replaced list to each loop before it is freed */
    uint32_t loop, reserved;
    uint64_t version;
    size_t size; /* size of this block, including tokens.list and the text after it */
    struct kvs__tokens tokens;
};

static _Atomic(struct shared *) shared;
static atomic_uint awaited;

static void shared_free(struct shared *s)
{
    if (s != NULL) {
        kvs__mem_free(&kvs__mem_core, s, s->size);
    }
}

static void visit(struct kvs_task *task)
{
    struct shared *s = KVS_CONTAINER_OF(task, struct shared, task);

    if (s->loop == kvs__loop_count()) {
        shared_free(s);
    } else {
        kvs__loop_post(s->loop++, &s->task);
    }
}

const struct kvs__tokens *kvs__tokens_shared(void)
{
    const struct shared *s = atomic_load_explicit(&shared, memory_order_acquire);

    return s == NULL ? NULL : &s->tokens;
}

int kvs__tokens_awaited(void)
{
    return atomic_load_explicit(&awaited, memory_order_relaxed) != 0 &&
           kvs__tokens_shared() == NULL;
}

static struct shared *shared_new(uint64_t version, struct kvs_slice text)
{
    size_t room = kvs__tokens_room(text), size = sizeof(struct shared) + room + text.len + 1;
    struct shared *s = kvs__mem_alloc(&kvs__mem_core, size);
    struct kvs_error err = {0};
    char *copy;

    if (s == NULL) {
        return NULL;
    }
    memset(s, 0, sizeof *s);
    s->task.run = visit;
    s->version = version;
    s->size = size;
    s->tokens.list = (struct kvs__token *)(void *)(s + 1);
    copy = (char *)(s + 1) + room;
    memcpy(copy, text.ptr, text.len);
    copy[text.len] = '\0';
    if (kvs__tokens_read(copy, text.len, &s->tokens, &err) != 0) {
        KVS__LOG(KVS_LOG_ERROR, "host", "tokens_refused", "error='%s' keeping=former", err.msg);
        shared_free(s);
        return NULL;
    }
    return s;
}

int kvs__tokens_share(uint64_t version, struct kvs_slice text)
{
    struct shared *before = atomic_load_explicit(&shared, memory_order_relaxed), *s;

    if (text.ptr == NULL) {
        atomic_store_explicit(&awaited, 1, memory_order_relaxed);
        return 0;
    }
    if (before != NULL && version <= before->version) {
        return 0;
    }
    s = shared_new(version, text);
    if (s == NULL) {
        return KVS_EFAILED;
    }
    s->tokens.serial = before == NULL ? 0 : before->tokens.serial + before->tokens.count + 1;
    atomic_store_explicit(&shared, s, memory_order_release);
    if (before != NULL) {
        visit(&before->task);
    }
    return 0;
}

void kvs__tokens_fini(void)
{
    shared_free(atomic_exchange_explicit(&shared, NULL, memory_order_acq_rel));
    atomic_store_explicit(&awaited, 0, memory_order_relaxed);
}
