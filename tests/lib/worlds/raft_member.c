/* SPDX-License-Identifier: MIT
 *
 * The member's side of raft_member.h: a process with a minimal host. Its main thread is loop 0. It
 * reads commands from stdin, and writes answers to stdout and its log to stderr.
 *
 *   --member ID DIR LISTEN JOIN MEMBERS,.. [OPTION=VALUE ..] */
#define _GNU_SOURCE
#include "raft_member.h"

#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "kvs/batch.h"
#include "raft_private.h"

#define LIST_MAX 16u

const struct kvs_plugin *kvs_plugin_entry(void);

struct op {
    struct kvs_proposal p;
    uint32_t number;
    char word[16];
    char *entry;
};

static struct {
    struct kvs_host host;
    pthread_mutex_t lock;
    struct kvs_task *tasks, **tail; /* guarded by: lock */
    int wake[2];
    pthread_t main;
    uint32_t level;
    char ready[600]; /* guarded by: lock */
    void *plugin;
    const struct kvs_consensus_ops *ops;
    /* The state machine; guarded by: lock. */
    uint8_t seen[OP_MAX];
    uint64_t count, hash, twice, restores;
    /* For the command `load`. */
    uint32_t load_next, load_to, load_out, load_window, load_size;
} me;

/* ---- the host -------------------------------------------------------------------------------- */

static void KVS_PRINTF(4, 5)
    host_log(void *ctx, uint32_t level, const char *event, const char *fmt, ...)
{
    char text[1024];
    va_list args;

    (void)ctx;
    va_start(args, fmt);
    (void)vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    (void)fprintf(stderr, "%" PRIu64 " level=%u event=%s %s\n", mono_ms(), level, event, text);
}

static void *host_alloc(void *ctx, const struct kvs_mem_tag *tag, size_t size)
{
    (void)ctx;
    (void)tag;
    return malloc(size);
}

static void host_free(void *ctx, const struct kvs_mem_tag *tag, void *ptr, size_t size)
{
    (void)ctx;
    (void)tag;
    (void)size;
    free(ptr);
}

static uint64_t host_now_ms(void *ctx)
{
    struct timespec t;

    (void)ctx;
    (void)clock_gettime(CLOCK_REALTIME, &t);
    return (uint64_t)t.tv_sec * 1000u + (uint64_t)t.tv_nsec / 1000000u;
}

static uint64_t host_mono_ns(void *ctx)
{
    struct timespec t;

    (void)ctx;
    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000000000u + (uint64_t)t.tv_nsec;
}

/* Replaces the derivation in kvsd: returns another key for another secret or purpose. */
static int host_cluster_key(void *ctx, const char *purpose, uint32_t index, uint8_t *ret_key)
{
    const char *at = getenv("RAFT_SECRETS");
    size_t len;

    (void)ctx;
    for (; at != NULL && *at != '\0' && index > 0; index--) {
        at = strchr(at, ',') == NULL ? "" : strchr(at, ',') + 1;
    }
    if (at == NULL || *at == '\0') {
        return KVS_ENOTFOUND;
    }
    len = strcspn(at, ",");
    for (uint32_t i = 0; i < KVS_CLUSTER_KEY_SIZE; i++) {
        ret_key[i] =
            (uint8_t)kvs_crc32c(i * 7919u + kvs_crc32c(0, at, len), purpose, strlen(purpose));
    }
    return 0;
}

uint64_t mono_ms(void)
{
    return host_mono_ns(NULL) / 1000000u;
}

static void host_random(void *ctx, void *buf, size_t len)
{
    int fd = open("/dev/urandom", O_RDONLY | O_CLOEXEC);

    (void)ctx;
    if (fd < 0 || read(fd, buf, len) != (ssize_t)len) {
        abort();
    }
    (void)close(fd);
}

static uint32_t host_loop(void *ctx)
{
    (void)ctx;
    return pthread_equal(pthread_self(), me.main) ? 0 : KVS_LOOP_NONE;
}

static void host_post(void *ctx, uint32_t loop, struct kvs_task *task)
{
    (void)ctx;
    (void)loop;
    task->next = NULL;
    (void)pthread_mutex_lock(&me.lock);
    *me.tail = task;
    me.tail = &task->next;
    (void)pthread_mutex_unlock(&me.lock);
    (void)!write(me.wake[1], "", 1);
}

static void host_ready(void *ctx, const char *condition, uint32_t ok, const char *reason)
{
    (void)ctx;
    (void)condition;
    (void)pthread_mutex_lock(&me.lock);
    (void)snprintf(me.ready, sizeof me.ready, "%s", ok ? "ok" : reason);
    (void)pthread_mutex_unlock(&me.lock);
}

KVS_NORETURN static void host_panic(void *ctx, const char *file, int line, const char *what)
{
    (void)ctx;
    (void)fprintf(stderr, "%s:%d: untrue: %s\n", file, line, what);
    abort();
}

/* ---- the state machine ----------------------------------------------------------------------- */

static void fsm_apply(void *arg, uint64_t index, struct kvs_slice entry, uint64_t *ret_result)
{
    uint32_t number = kvs_get_u32(entry.ptr);

    (void)arg;
    (void)index;
    (void)pthread_mutex_lock(&me.lock);
    me.twice += me.seen[number % OP_MAX] != 0;
    me.seen[number % OP_MAX] = 1;
    me.count++;
    me.hash = (me.hash ^ number) * 1099511628211ull;
    *ret_result = me.count;
    (void)pthread_mutex_unlock(&me.lock);
}

static int fsm_snapshot(void *arg, struct kvs_slice *ret_bytes, void (**ret_free)(void *),
                        void **ret_arg)
{
    uint8_t *bytes = malloc(24 + OP_MAX);

    (void)arg;
    if (bytes == NULL) {
        return KVS_ENOMEM;
    }
    (void)pthread_mutex_lock(&me.lock);
    kvs_put_u64(bytes, me.count);
    kvs_put_u64(bytes + 8, me.hash);
    kvs_put_u64(bytes + 16, me.twice);
    memcpy(bytes + 24, me.seen, OP_MAX);
    (void)pthread_mutex_unlock(&me.lock);
    *ret_bytes = kvs_slice(bytes, 24 + OP_MAX);
    *ret_free = free;
    *ret_arg = bytes;
    return 0;
}

static int fsm_restore(void *arg, struct kvs_slice bytes, struct kvs_error *err)
{
    (void)arg;
    if (bytes.len != 24 + OP_MAX) {
        return kvs_err(err, KVS_ECORRUPT, "a snapshot of %zu bytes", bytes.len);
    }
    (void)pthread_mutex_lock(&me.lock);
    me.count = kvs_get_u64(bytes.ptr);
    me.hash = kvs_get_u64((const uint8_t *)bytes.ptr + 8);
    me.twice = kvs_get_u64((const uint8_t *)bytes.ptr + 16);
    memcpy(me.seen, (const uint8_t *)bytes.ptr + 24, OP_MAX);
    me.restores++;
    (void)pthread_mutex_unlock(&me.lock);
    return 0;
}

static void fsm_role(void *arg, uint32_t state, uint64_t term, const char *leader)
{
    (void)arg;
    host_log(NULL, KVS_LOG_INFO, "role", "state=%u term=%" PRIu64 " leader='%s'", state, term,
             leader);
}

/* ---- commands -------------------------------------------------------------------------------- */

static void load_more(void);

static void on_done(struct kvs_proposal *p, int rc)
{
    struct op *op = KVS_CONTAINER_OF(p, struct op, p);

    if (op->number != 0) {
        (void)printf("%c%u\n", rc == 0 ? '+' : '-', op->number);
        me.load_out--;
    } else {
        (void)printf("%s %d\n", op->word, rc);
    }
    free(op->entry);
    free(op);
    load_more();
}

static struct op *op_new(const char *word, uint64_t timeout_ms)
{
    struct op *op = calloc(1, sizeof *op);

    if (op == NULL) {
        abort();
    }
    (void)snprintf(op->word, sizeof op->word, "%s", word);
    op->p.cb = on_done;
    op->p.timeout_ms = timeout_ms;
    return op;
}

static int propose(struct op *op, uint32_t number, uint32_t size)
{
    op->entry = calloc(1, size < 8 ? 8 : size);
    if (op->entry == NULL) {
        abort();
    }
    kvs_put_u32(op->entry, number);
    op->p.entry = kvs_slice(op->entry, size < 8 ? 8 : size);
    return me.ops->propose(me.plugin, &op->p);
}

static void load_more(void)
{
    while (me.load_next <= me.load_to && me.load_to != 0 && me.load_out < me.load_window) {
        struct op *op = op_new("load", 3000);
        int rc;

        op->number = me.load_next++;
        me.load_out++;
        rc = propose(op, op->number, me.load_size);
        if (rc != 0) {
            me.load_out--;
            (void)printf("-%u\n", op->number);
            free(op->entry);
            free(op);
        }
    }
    if (me.load_to != 0 && me.load_out == 0) {
        me.load_to = 0;
        (void)printf("load 0\n");
    }
    (void)fflush(stdout);
}

static void say_status(void)
{
    struct kvs_consensus_status st;
    char members[400] = "";
    uint32_t voters = 0, online = 0, role = 9;
    uint64_t match_min = UINT64_MAX;

    me.ops->status(me.plugin, &st);
    for (uint32_t i = 0; i < st.member_count; i++) {
        const struct kvs_member *m = &st.members[i];
        size_t len = strlen(members);

        voters += m->role == KVS_ROLE_VOTER;
        online += m->online;
        role = strcmp(m->id, st.id) == 0 ? m->role : role;
        match_min = m->match_index < match_min ? m->match_index : match_min;
        (void)snprintf(members + len, sizeof members - len, "%s%s", i == 0 ? "" : ",", m->id);
    }
    (void)pthread_mutex_lock(&me.lock);
    (void)printf("status %u %u %u %u %u %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64
                 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %s %s %s\n",
                 st.state, role, st.member_count, voters, online, st.term, st.commit_index,
                 st.applied_index, st.snapshot_index, me.count, me.hash, me.twice, me.restores,
                 match_min, st.leader_id[0] == '\0' ? "-" : st.leader_id,
                 members[0] == '\0' ? "-" : members, me.ready);
    (void)pthread_mutex_unlock(&me.lock);
}

/* Prints how many of FROM..TO were not applied here. */
static void say_seen(void)
{
    (void)pthread_mutex_lock(&me.lock);
    (void)printf("seen ");
    for (uint32_t i = 0; i < OP_MAX; i += 4) {
        int v = 0;

        for (uint32_t k = 0; k < 4; k++) {
            v |= me.seen[i + k] << k;
        }
        (void)putchar("0123456789abcdef"[v]);
    }
    (void)putchar('\n');
    (void)pthread_mutex_unlock(&me.lock);
}

static void command(const char *line)
{
    char word[16] = "", a[64] = "", b[128] = "";
    struct op *op;
    int rc;

    (void)sscanf(line, "%15s %63s %127s", word, a, b);
    if (strcmp(word, "status") == 0) {
        say_status();
        return;
    }
    if (strcmp(word, "seen") == 0) {
        say_seen();
        return;
    }
    if (strcmp(word, "load") == 0) {
        (void)sscanf(line, "load %u %u %u %u", &me.load_next, &me.load_to, &me.load_window,
                     &me.load_size);
        load_more();
        return;
    }
    op = op_new(word, strcmp(word, "reach") == 0 ? 1000 : 20000);
    rc = strcmp(word, "propose") == 0    ? propose(op, (uint32_t)atoi(a), 8)
         : strcmp(word, "barrier") == 0  ? me.ops->barrier(me.plugin, &op->p)
         : strcmp(word, "snapshot") == 0 ? me.ops->snapshot(me.plugin, &op->p)
         : strcmp(word, "add") == 0 || strcmp(word, "reach") == 0
             ? me.ops->member_add(me.plugin, a, b, KVS_ROLE_VOTER, &op->p)
         : strcmp(word, "remove") == 0   ? me.ops->member_remove(me.plugin, a, &op->p)
         : strcmp(word, "transfer") == 0 ? me.ops->transfer(me.plugin, a, &op->p)
                                         : KVS_EINVAL;
    if (rc != 0) {
        (void)printf("%s %d\n", word, rc);
        free(op->entry);
        free(op);
    }
}

/* ---- start and end --------------------------------------------------------------------------- */

static void run_tasks(void)
{
    struct kvs_task *task, *next;

    (void)pthread_mutex_lock(&me.lock);
    task = me.tasks;
    me.tasks = NULL;
    me.tail = &me.tasks;
    (void)pthread_mutex_unlock(&me.lock);
    for (; task != NULL; task = next) {
        next = task->next;
        task->run(task);
    }
}

/* Runs until the end of input. */
static void serve(void)
{
    struct pollfd fds[2] = {{.fd = STDIN_FILENO, .events = POLLIN},
                            {.fd = me.wake[0], .events = POLLIN}};
    char buf[4096], spill[256];
    size_t len = 0;

    for (;;) {
        char *end;
        ssize_t n;

        (void)fflush(stdout);
        (void)poll(fds, 2, -1);
        while (read(me.wake[0], spill, sizeof spill) > 0) {
        }
        run_tasks();
        if (fds[0].revents == 0) {
            continue;
        }
        n = read(STDIN_FILENO, buf + len, sizeof buf - len - 1);
        if (n <= 0) {
            return;
        }
        len += (size_t)n;
        buf[len] = '\0';
        while ((end = strchr(buf, '\n')) != NULL) {
            *end = '\0';
            command(buf);
            len -= (size_t)(end + 1 - buf);
            memmove(buf, end + 1, len + 1);
        }
    }
}

static void set_option(struct raft_conf *conf, const char *text)
{
    long v = atol(strchr(text, '=') + 1);

    if (strncmp(text, "snapshot_threshold=", 19) == 0) {
        conf->snapshot_threshold = v;
    } else if (strncmp(text, "election_timeout=", 17) == 0) {
        conf->election_timeout_ms = (uint64_t)v;
        conf->heartbeat_timeout_ms = (uint64_t)v / 10;
    } else {
        abort();
    }
}

/* There are no other plugins. */
static int host_each(void *ctx, uint32_t kind, uint32_t i, const char **ret_name,
                     const void **ret_ops, void **ret_self)
{
    (void)ctx;
    (void)kind;
    (void)i;
    (void)ret_name;
    (void)ret_ops;
    (void)ret_self;
    return KVS_ENOTFOUND;
}

static void host_reload_on_change(void *ctx, const char *path)
{
    (void)ctx;
    (void)path;
}

static void host_finding(void *ctx, const struct kvs_finding *finding)
{
    (void)ctx;
    (void)finding;
}

static void host_remember(void *ctx, const char *name, const char *value)
{
    (void)ctx;
    (void)name;
    (void)value;
}

static void host_fill(char **argv)
{
    static const uint32_t audit_level = 0;
    static int64_t clock_zero_ms, clock_latest_ms;

    me.host = (struct kvs_host){.size = sizeof me.host,
                                .node_id = argv[2],
                                .rack = "",
                                .data_dir = argv[3],
                                .version = "test",
                                .loop_count = 1,
                                .log_level = &me.level,
                                .log = host_log,
                                .alloc = host_alloc,
                                .free = host_free,
                                .now_ms = host_now_ms,
                                .mono_ns = host_mono_ns,
                                .clock_zero_ms = &clock_zero_ms,
                                .clock_latest_ms = &clock_latest_ms,
                                .remember = host_remember,
                                .finding = host_finding,
                                .reload_on_change = host_reload_on_change,
                                .each = host_each,
                                .audit_level = &audit_level,
                                .random = host_random,
                                .cluster_key = host_cluster_key,
                                .loop_current = host_loop,
                                .post = host_post,
                                .ready_set = host_ready,
                                .panic = host_panic};
    me.level = KVS_LOG_DEBUG;
    me.main = pthread_self();
    me.tail = &me.tasks;
    (void)pthread_mutex_init(&me.lock, NULL);
    if (pipe2(me.wake, O_NONBLOCK | O_CLOEXEC) != 0) {
        abort();
    }
}

static int run(const struct raft_conf *conf)
{
    struct kvs_fsm fsm = {&me, fsm_apply, fsm_snapshot, fsm_restore, fsm_role, NULL};
    const struct kvs_plugin *plugin = kvs_plugin_entry();
    struct kvs_error err = {0};
    int rc;

    me.ops = plugin->ops;
    rc = plugin->check(conf, &err);
    rc = rc != 0 ? rc : plugin->init(&me.host, conf, &me.plugin, &err);
    if (rc == 0) {
        me.ops->levels(me.plugin, KVS_FEATURE_LEVEL, 0);
        rc = me.ops->bind(me.plugin, &fsm, &err);
        rc = rc != 0 ? rc : plugin->start(me.plugin, &err);
        if (rc == 0) {
            (void)printf("started 0\n");
            serve();
            plugin->stop(me.plugin);
            run_tasks();
        }
        plugin->fini(me.plugin);
    }
    if (rc != 0) {
        (void)fprintf(stderr, "not started: %s\n", err.msg);
        (void)printf("started %d\n", rc);
    }
    return rc == 0 ? 0 : 1;
}

void raft_member_main(int argc, char **argv)
{
    static const char *list[LIST_MAX];
    struct raft_conf conf = {.cluster = "test",
                             .advertise = "",
                             .election_timeout_ms = 1000,
                             .heartbeat_timeout_ms = 100,
                             .snapshot_threshold = 8192,
                             .snapshot_trailing = 16,
                             .snapshot_bytes = 16u << 20};
    char *at;

    if (argc < 7 || strcmp(argv[1], "--member") != 0) {
        return;
    }
    host_fill(argv);
    conf.listen = argv[4];
    conf.join = (uint32_t)atoi(argv[5]);
    at = argv[6];
    for (char *item = strsep(&at, ","); item != NULL; item = strsep(&at, ",")) {
        list[conf.members.count++] = item;
    }
    conf.members.items = list;
    for (int i = 7; i < argc; i++) {
        set_option(&conf, argv[i]);
    }
    exit(run(&conf));
}
