/* SPDX-License-Identifier: MIT
 *
 * The test's side of raft_member.h. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "kvs/consensus.h"
#include "raft_member.h"

/* The cluster of the current test, whose logs are printed if the test fails. */
static struct cluster *present;

/* An expected answer: its first word, and the rest of the line. */
static struct {
    const char *word;
    uint32_t member;
    int done;
    char *text;
    size_t size;
} wanted;

void raft_test_fail(const char *file, int line, const char *fmt, ...)
{
    va_list args;

    (void)fprintf(stderr, "%s:%d: ", file, line);
    va_start(args, fmt);
    (void)vfprintf(stderr, fmt, args);
    va_end(args);
    (void)fputc('\n', stderr);
    for (uint32_t i = 1; present != NULL && i <= MEMBER_MAX; i++) {
        struct member *m = &present->m[i];
        char text[4096];
        FILE *f = m->log[0] == '\0' ? NULL : fopen(m->log, "r");
        size_t n;

        if (f == NULL) {
            continue;
        }
        (void)fprintf(stderr, "---- %s, the end of its log\n", m->id);
        (void)fseek(f, -(long)sizeof text, SEEK_END);
        n = fread(text, 1, sizeof text, f);
        (void)fwrite(text, 1, n, stderr);
        (void)fclose(f);
        if (m->pid > 0) {
            (void)kill(m->pid, SIGKILL);
        }
    }
    exit(1);
}

/* ---- processes ------------------------------------------------------------------------------- */

struct cluster *cluster_new(uint32_t first)
{
    struct cluster *c = calloc(1, sizeof *c);
    unsigned a = (unsigned)getpid();
    char dir[sizeof c->dir];

    REQUIRE(c != NULL, "no memory");
    for (uint32_t i = 1; present != NULL && i <= MEMBER_MAX; i++) {
        if (present->m[i].pid != 0) {
            member_kill(present, i); /* left by a failed test */
        }
    }
    present = c;
    c->first = first;
    c->options = "";
    (void)signal(SIGPIPE, SIG_IGN);
    (void)snprintf(dir, sizeof dir, "%s/raft-XXXXXX",
                   getenv("TMPDIR") != NULL ? getenv("TMPDIR") : "/tmp");
    REQUIRE(mkdtemp(dir) != NULL, "no directory: %s", strerror(errno));
    (void)snprintf(c->dir, sizeof c->dir, "%s", dir);
    for (uint32_t i = 1; i <= MEMBER_MAX; i++) {
        struct member *m = &c->m[i];
        char host[sizeof m->host];

        (void)snprintf(m->id, sizeof m->id, "m%u", i);
        (void)snprintf(host, sizeof host, "127.%u.%u.%u", 64 + (a >> 12) % 128, (a >> 4) & 255,
                       1 + (a & 15) * 8 + i);
        (void)snprintf(m->host, sizeof m->host, "%s", host);
        (void)snprintf(m->address, sizeof m->address, "%s:%d", host, MEMBER_PORT);
        (void)snprintf(m->dir, sizeof m->dir, "%s/m%u", dir, i);
        (void)snprintf(m->log, sizeof m->log, "%s/m%u.log", dir, i);
        (void)mkdir(m->dir, 0700);
    }
    return c;
}

static void remove_all(const char *path)
{
    char text[256];
    int status;
    pid_t child = fork();

    if (child == 0) {
        (void)snprintf(text, sizeof text, "%s", path);
        (void)execlp("rm", "rm", "-rf", text, (char *)NULL);
        _exit(127);
    }
    (void)waitpid(child, &status, 0);
}

void cluster_free(struct cluster *c)
{
    for (uint32_t i = 1; i <= MEMBER_MAX; i++) {
        if (c->m[i].pid != 0) {
            member_stop(c, i);
        }
    }
    remove_all(c->dir);
    present = NULL;
    free(c);
}

static void members_text(const struct cluster *c, uint32_t i, char *text, size_t size)
{
    const struct member *m = &c->m[i];

    text[0] = '\0';
    if (m->join) {
        (void)snprintf(text, size, "%s@%s", m->id, m->address);
        return;
    }
    for (uint32_t k = 1; k <= c->first; k++) {
        size_t len = strlen(text);

        (void)snprintf(text + len, size - len, "%s%s@%s", k == 1 ? "" : ",", c->m[k].id,
                       c->m[k].address);
    }
}

static int await_code(struct cluster *c, uint32_t i, const char *word);

void member_start(struct cluster *c, uint32_t i)
{
    struct member *m = &c->m[i];
    char members[512];
    int in[2], out[2];

    m->join = i > c->first || m->join;
    members_text(c, i, members, sizeof members);
    REQUIRE(pipe2(in, O_CLOEXEC) == 0 && pipe2(out, O_CLOEXEC) == 0, "no pipe");
    m->pid = fork();
    if (m->pid == 0) {
        int log = open(m->log, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);

        (void)dup2(in[0], STDIN_FILENO);
        (void)dup2(out[1], STDOUT_FILENO);
        (void)dup2(log, STDERR_FILENO);
        (void)setenv("RAFT_SECRETS", m->secrets == NULL ? "" : m->secrets, 1);
        (void)execl("/proc/self/exe", "member", "--member", m->id, m->dir, m->address,
                    m->join ? "1" : "0", members, c->options[0] == '\0' ? NULL : c->options,
                    (char *)NULL);
        _exit(127);
    }
    (void)close(in[0]);
    (void)close(out[1]);
    m->to = in[1];
    m->from = out[0];
    m->line_len = 0;
    REQUIRE(await_code(c, i, "started") == 0, "%s does not start", m->id);
}

static int member_reap(struct cluster *c, uint32_t i)
{
    struct member *m = &c->m[i];
    int status = 0;

    (void)close(m->to);
    while (waitpid(m->pid, &status, 0) < 0 && errno == EINTR) {
    }
    m->pid = 0;
    (void)close(m->from);
    return status;
}

void member_kill(struct cluster *c, uint32_t i)
{
    (void)kill(c->m[i].pid, SIGKILL);
    (void)member_reap(c, i);
}

void member_stop(struct cluster *c, uint32_t i)
{
    int status = member_reap(c, i); /* it ends at the end of its input */

    REQUIRE(WIFEXITED(status) && WEXITSTATUS(status) == 0, "%s ends with %d", c->m[i].id, status);
}

void member_wipe(struct cluster *c, uint32_t i)
{
    remove_all(c->m[i].dir);
    (void)mkdir(c->m[i].dir, 0700);
}

void member_signal(struct cluster *c, uint32_t i, int sig)
{
    (void)kill(c->m[i].pid, sig);
}

int member_log_has(struct cluster *c, uint32_t i, const char *text)
{
    FILE *f = fopen(c->m[i].log, "r");
    char line[2048];
    int found = 0;

    while (f != NULL && !found && fgets(line, sizeof line, f) != NULL) {
        found = strstr(line, text) != NULL;
    }
    if (f != NULL) {
        (void)fclose(f);
    }
    return found;
}

/* ---- output of the members ------------------------------------------------------------------- */

static void on_line(struct cluster *c, uint32_t i, const char *line)
{
    size_t len = wanted.word == NULL ? 0 : strlen(wanted.word);

    if (line[0] == '+') {
        c->acked[(uint32_t)atoi(line + 1) % OP_MAX] = 1;
        c->acked_count++;
    } else if (line[0] == '-') {
        c->failed_count++;
    } else if (len > 0 && i == wanted.member && strncmp(line, wanted.word, len) == 0 &&
               line[len] == ' ') {
        (void)snprintf(wanted.text, wanted.size, "%s", line + len + 1);
        wanted.done = 1;
    }
}

static void take_in(struct cluster *c, uint32_t i)
{
    static char big[OP_MAX]; /* one answer is long */
    struct member *m = &c->m[i];
    char *at = big, *end;
    ssize_t n;

    memcpy(big, m->line, m->line_len);
    n = read(m->from, big + m->line_len, sizeof big - m->line_len - 1);
    if (n <= 0) {
        REQUIRE(kill(m->pid, 0) != 0 || n == 0, "%s: read: %s", m->id, strerror(errno));
        raft_test_fail(__FILE__, __LINE__, "%s ended by itself", m->id);
    }
    n += (ssize_t)m->line_len;
    big[n] = '\0';
    while ((end = strchr(at, '\n')) != NULL) {
        *end = '\0';
        on_line(c, i, at);
        at = end + 1;
    }
    m->line_len = (size_t)(big + n - at);
    if (m->line_len < sizeof m->line) {
        memcpy(m->line, at, m->line_len);
        return;
    }
    /* A long line: continues reading until it is complete. */
    memmove(big, at, m->line_len);
    while (big[m->line_len - 1] != '\n') {
        n = read(m->from, big + m->line_len, sizeof big - m->line_len - 1);
        REQUIRE(n > 0, "%s ended by itself", m->id);
        m->line_len += (size_t)n;
    }
    big[m->line_len - 1] = '\0';
    m->line_len = 0;
    on_line(c, i, big);
}

void cluster_pump(struct cluster *c, uint32_t ms)
{
    struct pollfd fds[MEMBER_MAX + 1];

    for (uint32_t i = 0; i <= MEMBER_MAX; i++) {
        fds[i] =
            (struct pollfd){.fd = i == 0 || c->m[i].pid == 0 ? -1 : c->m[i].from, .events = POLLIN};
    }
    (void)poll(fds, MEMBER_MAX + 1, (int)ms);
    for (uint32_t i = 1; i <= MEMBER_MAX; i++) {
        if (fds[i].revents != 0) {
            take_in(c, i);
        }
    }
}

static void await(struct cluster *c, uint32_t i, const char *word, char *text, size_t size)
{
    uint64_t end = mono_ms() + WAIT_MS;

    wanted.word = word;
    wanted.member = i;
    wanted.done = 0;
    wanted.text = text;
    wanted.size = size;
    while (!wanted.done) {
        REQUIRE(mono_ms() < end, "%s does not answer '%s'", c->m[i].id, word);
        cluster_pump(c, 20);
    }
    wanted.word = NULL;
}

static int await_code(struct cluster *c, uint32_t i, const char *word)
{
    char text[64];

    await(c, i, word, text, sizeof text);
    return atoi(text);
}

static void say(struct cluster *c, uint32_t i, const char *line)
{
    size_t len = strlen(line);

    REQUIRE(write(c->m[i].to, line, len) == (ssize_t)len, "%s does not read its input", c->m[i].id);
}

int member_ask(struct cluster *c, uint32_t i, const char *fmt, ...)
{
    char line[256], word[16];
    va_list args;

    va_start(args, fmt);
    (void)vsnprintf(line, sizeof line - 1, fmt, args);
    va_end(args);
    (void)sscanf(line, "%15s", word);
    (void)strcat(line, "\n");
    say(c, i, line);
    return await_code(c, i, word);
}

void member_load(struct cluster *c, uint32_t i, uint32_t from, uint32_t to, uint32_t window,
                 uint32_t size)
{
    char line[128];

    (void)snprintf(line, sizeof line, "load %u %u %u %u\n", from, to, window, size);
    say(c, i, line);
}

void member_status(struct cluster *c, uint32_t i, struct member_status *ret)
{
    char text[1200];
    int at = 0;

    memset(ret, 0, sizeof *ret);
    say(c, i, "status\n");
    await(c, i, "status", text, sizeof text);
    (void)sscanf(text,
                 "%u %u %u %u %u %" SCNu64 " %" SCNu64 " %" SCNu64 " %" SCNu64 " %" SCNu64
                 " %" SCNu64 " %" SCNu64 " %" SCNu64 " %" SCNu64 " %15s %399s %n",
                 &ret->state, &ret->role, &ret->member_count, &ret->voters, &ret->online,
                 &ret->term, &ret->commit, &ret->applied, &ret->snapshot, &ret->count, &ret->hash,
                 &ret->twice, &ret->restores, &ret->match_min, ret->leader, ret->members, &at);
    (void)snprintf(ret->ready, sizeof ret->ready, "%s", text + at);
}

/* ---- waiting --------------------------------------------------------------------------------- */

void cluster_wait_acked(struct cluster *c, uint64_t count)
{
    uint64_t end = mono_ms() + WAIT_MS;

    while (c->acked_count < count) {
        REQUIRE(mono_ms() < end, "%" PRIu64 " of %" PRIu64 " operations go through", c->acked_count,
                count);
        cluster_pump(c, 20);
    }
}

void cluster_wait_idle(struct cluster *c, uint32_t i)
{
    (void)await_code(c, i, "load");
}

/* The leader followed by all members, or 0. */
static uint32_t agreed_leader(struct cluster *c)
{
    struct member_status st[MEMBER_MAX + 1];
    uint32_t leader = 0;

    for (uint32_t i = 1; i <= MEMBER_MAX; i++) {
        if (c->m[i].pid != 0) {
            member_status(c, i, &st[i]);
            leader = st[i].state == KVS_CONSENSUS_LEADER ? i : leader;
        }
    }
    for (uint32_t i = 1; i <= MEMBER_MAX && leader != 0; i++) {
        if (c->m[i].pid != 0 && (strcmp(st[i].leader, c->m[leader].id) != 0 ||
                                 st[i].term != st[leader].term || strcmp(st[i].ready, "ok") != 0)) {
            leader = 0;
        }
    }
    return leader;
}

uint32_t cluster_wait_leader(struct cluster *c)
{
    uint64_t end = mono_ms() + WAIT_MS;
    uint32_t leader;

    while ((leader = agreed_leader(c)) == 0) {
        REQUIRE(mono_ms() < end, "no leader that all follow");
        cluster_pump(c, 20);
    }
    return leader;
}

static int all_equal(struct cluster *c)
{
    struct member_status st, first = {0};
    int any = 0, equal = 1;

    for (uint32_t i = 1; i <= MEMBER_MAX; i++) {
        if (c->m[i].pid != 0) {
            member_status(c, i, &st);
            first = any ? first : st;
            any = 1;
            equal &= st.hash == first.hash && st.count == first.count;
        }
    }
    return equal;
}

static void check_one(struct cluster *c, uint32_t i)
{
    static char seen[OP_MAX];
    struct member_status st;

    member_status(c, i, &st);
    REQUIRE(st.twice == 0, "%s applied %" PRIu64 " operations twice", c->m[i].id, st.twice);
    say(c, i, "seen\n");
    await(c, i, "seen", seen, sizeof seen);
    for (uint32_t n = 1; n < OP_MAX; n++) {
        char digit = seen[n / 4];
        int bits = digit <= '9' ? digit - '0' : digit - 'a' + 10;

        REQUIRE(!c->acked[n] || (bits >> n % 4 & 1) != 0,
                "operation %u was acknowledged, and %s has lost it", n, c->m[i].id);
    }
}

void cluster_check(struct cluster *c)
{
    uint64_t end = mono_ms() + WAIT_MS;

    while (!all_equal(c)) {
        REQUIRE(mono_ms() < end, "the members do not come to the same state");
        cluster_pump(c, 20);
    }
    for (uint32_t i = 1; i <= MEMBER_MAX; i++) {
        if (c->m[i].pid != 0) {
            check_one(c, i);
        }
    }
}

void member_wait_ready(struct cluster *c, uint32_t i, const char *text)
{
    uint64_t end = mono_ms() + WAIT_MS;
    struct member_status st;

    for (member_status(c, i, &st); strstr(st.ready, text) == NULL; member_status(c, i, &st)) {
        REQUIRE(mono_ms() < end, "readiness of %s does not say '%s', but '%s'", c->m[i].id, text,
                st.ready);
        cluster_pump(c, 20);
    }
}
