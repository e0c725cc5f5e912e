/* SPDX-License-Identifier: MIT
 *
 * Every method of the services when an allocation fails: each one in turn, once or permanently.
 *
 *   test_method_memory PLUGIN_FOLDER - [METHOD]                       metadata and storage
 *   test_method_memory PLUGIN_FOLDER CONFIGURATION_FOLDER [METHOD]    the config server
 *
 * The response is the same as without the failure, byte for byte, and so is the stored data. Or the
 * request is refused with a status of 500 or above; then the data is as its outcome says. Nothing
 * leaks. Each attempt runs in a child process, so that all begin with the same server. Its cost
 * grows with the plugins that are loaded, so the two kinds of server are tested separately.
 *
 * The host's own methods are in tests/unit/core/test_host_memory.c, and dashboard.front is in
 * test_dashboard_memory.c. */
#include <ftw.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>
#include <sodium.h>

#include "kvs/binary.h"
#include "kvs/service.h"
#include "method_samples.h"
#include "standalone.h"

#define TEXT_SIZE (64u << 10)
#define N_MAX     5000u
#define SETTLE_MS 3000u /* fake time in which the server repeats what has failed */

#ifdef __SANITIZE_ADDRESS__
#define ONLY_ONCE 1 /* no permanent failures, because each fork is slow */
#else
#define ONLY_ONCE 0
#endif

struct text {
    size_t len;
    char bytes[TEXT_SIZE];
};

/* What a child reports. */
struct attempt {
    int fired;
    uint32_t status;
    struct text response, data;
};

static struct standalone server;
static char data_dir[] = "/tmp/kvs-memory-XXXXXX";
static char **arguments;
static int is_config_server;
static struct attempt *shared;

/* ---- requests -------------------------------------------------------------------------------- */

KVS_PRINTF(2, 3)
static void add(struct text *t, const char *fmt, ...)
{
    va_list args;

    va_start(args, fmt);
    t->len += (size_t)vsnprintf(t->bytes + t->len, TEXT_SIZE - t->len, fmt, args);
    va_end(args);
    assert_true(t->len < TEXT_SIZE);
}

static void add_bytes(struct text *t, struct kvs_slice s)
{
    assert_true(t->len + s.len < TEXT_SIZE);
    memcpy(t->bytes + t->len, s.len == 0 ? "" : s.ptr, s.len);
    t->len += s.len;
    t->bytes[t->len] = '\0';
}

static struct variable {
    const char *name;
    struct text value;
} variables[12];

static struct text *variable(const char *name)
{
    struct variable *v = variables;

    while (v->name != NULL && strcmp(v->name, name) != 0) {
        v++;
    }
    v->name = name;
    return &v->value;
}

/* The value of a variable, or the text with double quotes. */
static struct kvs_slice expand(const char *text, char to[512])
{
    if (text != NULL && text[0] == '$' && text[1] != '.') {
        return kvs_slice(variable(text)->bytes, variable(text)->len);
    }
    (void)snprintf(to, 512, "%s", text == NULL ? "" : text);
    for (char *quote = to; (quote = strchr(quote, '\'')) != NULL;) {
        *quote = '"';
    }
    return kvs_slice_str(to);
}

static const struct kvs_method *method_at(uint32_t n, void **ret_self)
{
    for (uint32_t i = 0; i < server.count; i++) {
        const struct kvs_service_ops *ops = server.plugins[i]->ops;

        if (server.plugins[i]->kind != KVS_KIND_SERVICE) {
            continue;
        }
        if (n < ops->method_count) {
            *ret_self = server.instances[i];
            return &ops->methods[n];
        }
        n -= ops->method_count;
    }
    return NULL;
}

static int is_served(const struct sample *s)
{
    return is_config_server ==
           (strncmp(s->method, "config.", 7) == 0 || strncmp(s->method, "spring.", 7) == 0);
}

/* The fake host has no responses in pieces, so they are joined here. */
static struct {
    const struct kvs_method *method;
    void (*done)(struct kvs_request *req);
    struct text sent;
    uint32_t status;
} pieces;

static void piece_sent(struct kvs_task *task)
{
    struct kvs_request *req = KVS_CONTAINER_OF(task, struct kvs_request, task);
    void (*next)(struct kvs_request * req) = req->next;

    req->next = NULL;
    req->magic = KVS_REQUEST_MAGIC;
    req->gone = (uint32_t)kvs_arena_failed(&req->arena); /* as kvsd does */
    next(req);
}

static void on_piece(struct kvs_request *req)
{
    struct kvs_response *r = &req->response;

    if (req->next != NULL) {
        pieces.status = pieces.status == 0 ? r->status : pieces.status;
        add_bytes(&pieces.sent, r->body);
        req->task.run = piece_sent;
        kvs_post(&server.host, req->loop, &req->task);
        return;
    }
    if (pieces.status != 0 && r->status < 400) {
        add_bytes(&pieces.sent, r->body);
        r->status = pieces.status;
        r->body = kvs_slice(pieces.sent.bytes, pieces.sent.len);
    }
    pieces.done(req);
}

static void with_pieces(void *self, struct kvs_request *req)
{
    pieces.done = req->done;
    pieces.sent.len = pieces.status = 0;
    req->done = on_piece;
    req->pieces = 1;
    req->method = pieces.method;
    req->method->handler(self, req);
}

static const char *type_of(const struct sample *s)
{
    if (strcmp(s->method, "items.patch") == 0) {
        return s->body[0] == '[' ? "application/json-patch+json" : "application/merge-patch+json";
    }
    return s->body == NULL ? NULL : "application/json";
}

static const struct kvs_mock_answer *ask(const struct sample *s)
{
    const char *params[KVS_ARRAY_COUNT(s->params)] = {NULL};
    char texts[KVS_ARRAY_COUNT(s->params)][512], body[512];
    const struct kvs_method *m;
    struct kvs_method method;
    void *self = NULL;

    for (uint32_t i = 0; (m = method_at(i, &self)) != NULL && strcmp(m->name, s->method) != 0;) {
        i++;
    }
    assert_non_null(m);
    for (size_t i = 0; s->params[i] != NULL; i++) {
        params[i] = expand(s->params[i], texts[i]).ptr;
    }
    method = *m;
    method.handler = with_pieces;
    pieces.method = m;
    return kvs_mock_request(server.mock, &method, self, params, expand(s->body, body), type_of(s));
}

static struct kvs_slice must(const struct sample *s)
{
    const struct kvs_mock_answer *a = ask(s);

    if (a->status != s->status) {
        fail_msg("%s: %u %s", s->method, a->status, a->body.ptr);
    }
    return a->body;
}

/* The value of the first member with this name, without quotes. */
static struct kvs_slice member(struct kvs_slice json, const char *name)
{
    const char *at = strstr(json.ptr, name);

    assert_non_null(at);
    at += strlen(name) + strspn(at + strlen(name), "\":");
    return kvs_slice(at, strcspn(at, "\",}"));
}

/* ---- the server ------------------------------------------------------------------------------ */

/* The replicated state must not diverge, so it aborts instead of failing:
 * test_metadata_memory.c. */
static void *alloc(void *ctx, const struct kvs_mem_tag *tag, size_t size)
{
    const struct kvs_host *h = kvs_mock_host(ctx);

    return (strcmp(tag->name, "metadata.state") == 0 ? h->alloc_or_abort : h->alloc)(ctx, tag,
                                                                                     size);
}

/* libsodium seals with random keys, but the responses have to be equal. */
static void no_random(void *to, size_t size)
{
    memset(to, 7, size);
}

#define MUST(...) must(&(struct sample){__VA_ARGS__})

static void config_server_start(void)
{
    static const char KEY[] = "000102030405060708090a0b0c0d0e0f000102030405060708090a0b0c0d0e0f";
    const struct kvs_fs *fs;
    struct kvs_file *file;
    char path[64];

    (void)snprintf(path, sizeof path, "%s/config", data_dir);
    assert_int_equal(mkdir(path, 0700), 0); /* git needs a real folder */
    fs = server.host.fs;
    assert_int_equal(fs->open(fs->ctx, "key", KVS_FS_WRITE | KVS_FS_CREATE, &file, NULL), 0);
    assert_int_equal(fs->write(fs->ctx, file, 0, &(struct kvs_slice){KEY, 64}, 1, NULL), 0);
    fs->close(fs->ctx, file);
    standalone_add(&server, "service-config",
                   (const char *[]){"backend", "directory", "repository", arguments[2], "interval",
                                    "1h", "cipher_key_file", "key", NULL});
    standalone_start(&server);
    add_bytes(variable("$cipher"), MUST("spring.encrypt", 200, {NULL}, "secret"));
}

static struct kvs_writer binary_begin(const char *name)
{
    return kvs_write_begin(variable(name)->bytes, TEXT_SIZE);
}

static void binary_end(const char *name, const struct kvs_writer *w)
{
    variable(name)->len = kvs_written(w);
}

static void write_u32s(struct kvs_writer *w, const uint32_t *words, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        kvs_write_u32(w, words[i]);
    }
}

#define WORDS(w, ...)                                                                              \
    write_u32s(w, (const uint32_t[]){__VA_ARGS__}, sizeof((const uint32_t[]){__VA_ARGS__}) / 4)

/* The requests of server b for partition 0 of table 1. See list_away.c, changes_away.c, wire.h and
 * rebuild.c of service-storage. */
static void peer_requests_make(struct kvs_slice cluster, uint32_t epoch)
{
    uint32_t head = 1u | (uint32_t)cluster.len << 8 | 1u << 16;
    struct kvs_writer w = binary_begin("$list_share");

    WORDS(&w, 0x10004, 1, 0, 9, 0, 9999, 0, 1, 0, ~0u, ~0u, ~0u, ~0u);
    WORDS(&w, ~0u, ~0u, ~0u, ~0u, ~0u, ~0u, 0, ~0u, 1, ~0u, ~0u, 0);
    kvs_write_u16(&w, 0);
    WORDS(&w, 0, ~0u, 2, 0, 1);
    binary_end("$list_share", &w);
    w = binary_begin("$changes_share");
    WORDS(&w, 0x101, 1, 9999, 0, 0, 0, 1, 0, 0, 0, 0, 0);
    binary_end("$changes_share", &w);
    w = binary_begin("$fetch");
    WORDS(&w, head, 1, epoch, 0, 9999, 0);
    kvs_write_bytes(&w, cluster.ptr, cluster.len);
    kvs_write_u8(&w, 'b');
    WORDS(&w, 0, 1, 0, 0, 0, 0, 0, 1);
    binary_end("$fetch", &w);
    w = binary_begin("$snapshot");
    WORDS(&w, head, 1, 0, 1, epoch, 0);
    kvs_write_bytes(&w, cluster.ptr, cluster.len);
    kvs_write_u8(&w, 'b');
    binary_end("$snapshot", &w);
    w = binary_begin("$divide");
    WORDS(&w, head, 0, 0, 1, 0, 0, 0);
    kvs_write_bytes(&w, cluster.ptr, cluster.len);
    kvs_write_u8(&w, 'b');
    binary_end("$divide", &w);
}

static void storage_server_start(void)
{
    uint64_t epoch;

    standalone_add(&server, "index-btree", NULL);
    standalone_add(&server, "compression-lz4", NULL);
    standalone_add(&server, "persistence-wal", (const char *[]){"segment_size", "1MiB", NULL});
    standalone_add(&server, "procedure-transfer", NULL);
    standalone_add(&server, "procedure-notebook", NULL);
    standalone_add(&server, "service-metadata", NULL);
    standalone_add(&server, "service-storage", NULL);
    standalone_start(&server);
    MUST("configuration.set", 200, {NULL}, "{'session_timeout':'10m'}");
    MUST("tables.create", 201, {NULL},
         "{'name':'t','partitions':2,'indexes':[{'name':'color','path':'/color'},{'name':'tag'},"
         "{'name':'pair','path':'$.color,$.n','type':'string,number'}]}");
    MUST("items.batch", 200, {T},
         "[{'op':'put','key':'a','value':'{\\'color\\':\\'red\\'}','indexes':{'tag':'x'}},"
         "{'op':'put','key':'b','value':'2','indexes':{'tag':['x','y']}},"
         "{'op':'put','key':'c','value':'3','ttl':'1h'}]");
    MUST("tables.create", 201, {NULL}, "{'name':'u','partitions':1}");
    MUST("items.put", 201, {"table", "u", "key", "k"}, "v");
    MUST("items.put", 201, {"table", "u", "key", "n"}, "10");
    MUST("tokens.create", 201, {NULL}, "{'name':'old','role':'admin'}");
    assert_int_equal(kvs_u64_parse(member(MUST("nodes.register", 200, {NULL},
                                               "{'id':'b','rack':'b','incarnation':'b','endpoints':"
                                               "['http://b:1'],'level':12}"),
                                          "node_epoch"),
                                   &epoch),
                     0);
    add_bytes(variable("$job"), member(MUST("nodes.drain", 202, {"id", "b"}, NULL), "id"));
    add(variable("$heartbeat"), "{\"id\":\"b\",\"node_epoch\":%u,\"level\":%u}", (unsigned)epoch,
        KVS_FEATURE_LEVEL);
    add(variable("$alter"),
        "{\"id\":\"b\",\"node_epoch\":%u,\"changes\":[{\"table\":1,\"partition\":0,"
        "\"leader_epoch\":1,\"partition_epoch\":1,\"isr\":[{\"id\":\"b\",\"node_epoch\":1}]}]}",
        (unsigned)epoch);
    peer_requests_make(member(MUST("metadata.watch", 200, {NULL}, NULL), "cluster_id"),
                       (uint32_t)epoch);
    add_bytes(variable("$backup"), MUST("backup.begin", 200, {T}, NULL));
    add_bytes(variable("$cursor"),
              member(MUST("backup.begin", 201, {"table", "u", "partition", "0"}, NULL), "cursor"));
}

static int setup(void **state)
{
    static randombytes_implementation sodium_random = {.buf = no_random};

    (void)state;
    shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    assert_int_equal(randombytes_set_implementation(&sodium_random), 0);
    standalone_init(&server, arguments[1]);
    assert_non_null(mkdtemp(data_dir));
    server.host.data_dir = data_dir;
    server.host.alloc = alloc;
    is_config_server = strcmp(arguments[2], "-") != 0;
    if (is_config_server) {
        config_server_start();
    } else {
        storage_server_start();
    }
    (void)kvs_mock_run(server.mock, 1000);
    return 0;
}

static int remove_one(const char *path, const struct stat *st, int type, struct FTW *walk)
{
    (void)st;
    (void)type;
    (void)walk;
    return remove(path);
}

static int teardown(void **state)
{
    (void)state;
    standalone_fini(&server);
    return nftw(data_dir, remove_one, 16, FTW_DEPTH | FTW_PHYS);
}

/* ---- attempts -------------------------------------------------------------------------------- */

static void times_forget(struct text *t, const char *member)
{
    char *at = t->bytes;

    while ((at = memmem(at, (size_t)(t->bytes + t->len - at), member, strlen(member))) != NULL) {
        at += strlen(member);
        memset(at, '0', strspn(at, "0123456789"));
    }
}

/* A restore leaves its job also if it fails. If a step is repeated, a restored table appears later,
 * and a deleted one ends its jobs later. */
static void restore_forget(struct text *t)
{
    static const char JOB[] = "\"kind\":\"restore\"";
    char *job = memmem(t->bytes, t->len, JOB, strlen(JOB));

    if (job != NULL) { /* it is the last one */
        t->len = (size_t)((char *)memrchr(t->bytes, '}', (size_t)(job - t->bytes)) + 1 - t->bytes);
        add(t, "]}\n");
    }
    times_forget(t, "\"created_at\":");
    times_forget(t, "\"finished_at\":");
}

/* A failure may delay the heartbeat that ends the check of a new index. */
static void check_forget(struct text *t)
{
    static const char MEMBER[] = ",\"unchecked_from\":";
    char *at = memmem(t->bytes, t->len, MEMBER, strlen(MEMBER));

    if (at != NULL) {
        size_t len = strlen(MEMBER) + strspn(at + strlen(MEMBER), "0123456789");

        t->len -= len;
        memmove(at, at + len, (size_t)(t->bytes + t->len - at));
        t->bytes[t->len] = '\0';
    }
}

static void data_read(struct text *t)
{
    static const struct sample READS[] = {
        {"items.list", 0, {T}, NULL},
        {"items.query", 0, {T, "index", "color"}, NULL},
        {"items.query", 0, {T, "index", "tag"}, NULL},
        {"items.list", 0, {"table", "new"}, NULL},
        {"tables.list", 0, {NULL}, NULL},
        {"configuration.get", 0, {NULL}, NULL},
        {"tokens.list", 0, {NULL}, NULL},
        {"jobs.list", 0, {NULL}, NULL},
        {"config.get", 0, {SHOP}, NULL},
    };

    for (size_t i = 0; i < KVS_ARRAY_COUNT(READS); i++) {
        if (is_served(&READS[i])) {
            add_bytes(t, ask(&READS[i])->body);
            add(t, "\n");
        }
    }
}

/* Sends a request (NULL: none) whose nth allocation fails (0: none). */
static void attempt_run(const struct sample *s, uint64_t n, int once, struct attempt *to)
{
    to->response.len = to->data.len = 0;
    kvs_mock_fail_alloc(server.mock, n, once);
    if (s != NULL) {
        const struct kvs_mock_answer *a = ask(s);

        to->status = a->status;
        add(&to->response, "%u %s\n", a->status, a->content_type == NULL ? "" : a->content_type);
        for (uint32_t i = 0; i < a->header_count; i++) {
            add(&to->response, "%s: %s\n", a->headers[i].name, a->headers[i].value);
        }
        add_bytes(&to->response, a->body);
    }
    to->fired = kvs_mock_fault_fired(server.mock);
    kvs_mock_fail_alloc(server.mock, 0, 0);
    (void)kvs_mock_run(server.mock, SETTLE_MS);
    data_read(&to->data);
    restore_forget(&to->data);
    check_forget(&to->response);
    check_forget(&to->data);
    standalone_fini(&server);
}

static void text_copy(struct text *to, const struct text *from)
{
    to->len = 0;
    add_bytes(to, kvs_slice(from->bytes, from->len));
}

/* Returns 0 if the child has crashed. */
static int attempt(const struct sample *s, uint64_t n, int once, struct attempt *ret)
{
    pid_t child = fork();
    int status = -1;

    if (child == 0) {
        (void)signal(SIGSEGV, SIG_DFL); /* the handler of cmocka would run the other cases */
        (void)setenv("CMOCKA_TEST_ABORT", "1", 1);
        attempt_run(s, n, once, shared);
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    ret->fired = shared->fired;
    ret->status = shared->status;
    text_copy(&ret->response, &shared->response);
    text_copy(&ret->data, &shared->data);
    return status == 0;
}

static int same(const struct text *a, const struct text *b)
{
    return kvs_slice_eq(kvs_slice(a->bytes, a->len), kvs_slice(b->bytes, b->len));
}

static int says(const struct attempt *a, const char *what)
{
    return memmem(a->response.bytes, a->response.len, what, strlen(what)) != NULL;
}

static int is_refusal(const struct sample *s, const struct attempt *a)
{
    for (size_t i = 0; i < KVS_ARRAY_COUNT(OTHER_TRUTHS); i++) {
        if (strcmp(OTHER_TRUTHS[i].method, s->method) == 0 && says(a, OTHER_TRUTHS[i].says)) {
            return 1;
        }
    }
    return a->status >= 500 || says(a, "\"status\":50"); /* a batch has a status for each part */
}

/* Returns what is wrong with an attempt, or NULL. */
static const char *judge(const struct sample *s, const struct attempt *a,
                         const struct attempt *normal, const struct attempt *idle)
{
    int applied = same(&a->data, &normal->data), untouched = same(&a->data, &idle->data);

    if (same(&a->response, &normal->response) || says(a, "\"outcome\":\"applied\"")) {
        return applied ? NULL : "the response reports success, but the data differs";
    }
    if (!is_refusal(s, a)) {
        return "the response is wrong";
    }
    if (says(a, "\"outcome\":\"unknown\"")) {
        return applied || untouched ? NULL : "the request was applied in part";
    }
    return untouched ? NULL : "the request was refused, but the data has changed";
}

/* Returns the number of wrong attempts. */
static uint32_t sweep(const struct sample *s, const struct attempt *idle)
{
    static struct attempt normal, a;
    uint32_t wrong = 0;

    if (!attempt(s, 0, 0, &normal) || normal.status != s->status) {
        (void)fprintf(stderr, "%s without a failure: %s\n", s->method, normal.response.bytes);
        return 1;
    }
    for (int once = ONLY_ONCE; once < 2; once++) {
        a.fired = 1;
        for (uint64_t n = 1; a.fired; n++) {
            const char *why = attempt(s, n, once, &a) ? judge(s, &a, &normal, idle) : "it crashed";

            assert_true(n < N_MAX);
            if (why != NULL && wrong++ == 0) {
                (void)fprintf(stderr, "%s, allocation %u fails%s: %s\n", s->method, (unsigned)n,
                              once ? " once" : "", why);
                (void)fprintf(stderr, "%s\n%s--- without the failure:\n%s\n%s", a.response.bytes,
                              a.data.bytes, normal.response.bytes, normal.data.bytes);
            }
        }
    }
    return wrong;
}

/* ---- cases ----------------------------------------------------------------------------------- */

static void test_methods__all__have_a_sample(void **state)
{
    const struct kvs_method *m;
    void *self;

    (void)state;
    for (uint32_t i = 0; (m = method_at(i, &self)) != NULL; i++) {
        size_t k = 0;

        while (k < KVS_ARRAY_COUNT(SAMPLES) && strcmp(SAMPLES[k].method, m->name) != 0) {
            k++;
        }
        if (k == KVS_ARRAY_COUNT(SAMPLES)) {
            fail_msg("add a request for %s to method_samples.h", m->name);
        }
    }
}

static void test_methods__nth_allocation_fails__right_or_refused(void **state)
{
    static struct attempt idle;
    uint32_t wrong = 0;

    (void)state;
    assert_true(attempt(NULL, 0, 0, &idle));
    for (size_t i = 0; i < KVS_ARRAY_COUNT(SAMPLES); i++) {
        if (is_served(&SAMPLES[i]) &&
            (arguments[3] == NULL || strcmp(arguments[3], SAMPLES[i].method) == 0)) {
            wrong += sweep(&SAMPLES[i], &idle);
        }
    }
    assert_int_equal(wrong, 0);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_methods__all__have_a_sample),
        cmocka_unit_test(test_methods__nth_allocation_fails__right_or_refused),
    };

    arguments = argv;
    return argc < 3 ? 2 : cmocka_run_group_tests(tests, setup, teardown);
}
