/* SPDX-License-Identifier: MIT
 *
 * A TCP proxy that simulates network failures.
 *
 *   proxy -l HOST:PORT -t HOST:PORT -c SOCKET    prints the port it listens on; SIGTERM ends it
 *   proxy ctl SOCKET WORD ..                     sends it a command, prints the answer
 *
 * "up" is from the client to the target, "down" the other direction.
 *
 *   delay up|down|both MS       delays bytes by that time
 *   stall up|down|both          holds bytes until heal, like a broken connection
 *   drop up|down|both           discards bytes and the end of connections; heal resets those
 *   cut up|down BYTES           resets the connection that carries the last of that many further
 *                               bytes, in the middle of a message
 *   half up|down                closes that direction of the present connections
 *   refuse                      refuses new connections
 *   reset                       resets the present connections
 *   heal                        ends all of this
 *   from PID delay|stall|drop ..   only for connections of that local process
 *   status                      links N up BYTES down BYTES
 *
 * One thread, poll. */
#define _GNU_SOURCE /* getopt, strtok_r */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "http_client.h" /* http_peer: addresses; http_now_ns */
#include "proxy_net.h"

#define LINK_MAX  256u
#define FLOW_SIZE 65536u
#define MARK_MAX  64u
#define RULE_MAX  16u
#define LINE_SIZE 256u
#define WORD_MAX  6

enum { UP, DOWN, DIRECTIONS };

/* Bytes being forwarded in one direction. */
struct flow {
    uint8_t buf[FLOW_SIZE];
    size_t len;
    struct {
        uint64_t due;
        size_t bytes;
    } marks[MARK_MAX]; /* parts of buf, oldest first */
    uint32_t mark_count;
    int ended; /* the sender has closed this direction */
    int shut;  /* and the receiver was notified */
    int lossy; /* bytes were dropped */
};

struct link {
    int fd[DIRECTIONS]; /* fd[UP]: the client, from which bytes go up; fd[DOWN]: the target */
    int connecting;
    unsigned long inode;   /* of the client's socket; 0: unknown */
    uint32_t asked, ruled; /* number of rules compared so far; the one for its process */
    struct flow flow[DIRECTIONS];
};

struct rule {
    int pid; /* 0: everybody */
    struct {
        uint32_t delay_ms;
        int stall, drop;
    } dir[DIRECTIONS];
};

static struct link *links[LINK_MAX];
static uint32_t link_count, rule_count;
static struct rule rules[RULE_MAX + 1]; /* the first one applies to all processes */
static uint64_t cut_after[DIRECTIONS], passed[DIRECTIONS];
static int listener = -1, control = -1;
static struct http_peer listen_at, target;
static volatile sig_atomic_t ended;

static void on_signal(int sig)
{
    (void)sig;
    ended = 1;
}

static void die(const char *what)
{
    (void)fprintf(stderr, "proxy: %s: %s\n", what, strerror(errno));
    exit(1);
}

/* ---- links ----------------------------------------------------------------------------------- */

static const struct rule *rule_of(struct link *l)
{
    if (l->inode == 0 && l->asked < rule_count) { /* slow, so only when a rule needs it */
        l->inode = proxy_net_inode(l->fd[UP]);
    }
    while (l->asked < rule_count) {
        l->asked++;
        l->ruled = proxy_net_owns(rules[l->asked].pid, l->inode) ? l->asked : l->ruled;
    }
    return &rules[l->ruled];
}

static void link_open(void)
{
    struct link *l;
    int fd = accept4(listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);

    if (fd < 0) {
        return;
    }
    l = link_count == LINK_MAX ? NULL : calloc(1, sizeof *l);
    if (l == NULL) {
        proxy_net_reset(fd);
        return;
    }
    l->fd[UP] = fd;
    l->connecting = 1;
    l->fd[DOWN] = proxy_net_connect(&target);
    if (l->fd[DOWN] < 0) {
        proxy_net_reset(fd);
        free(l);
        return;
    }
    links[link_count++] = l;
}

static void link_reset(struct link *l)
{
    for (int d = 0; d < DIRECTIONS; d++) {
        if (l->fd[d] >= 0) {
            proxy_net_reset(l->fd[d]);
        }
        l->fd[d] = -1;
    }
}

static int link_dead(const struct link *l)
{
    return l->fd[UP] < 0;
}

/* ---- bytes ----------------------------------------------------------------------------------- */

static int room(const struct flow *f)
{
    return f->len < FLOW_SIZE && f->mark_count < MARK_MAX && !f->ended;
}

static void flow_read(struct link *l, int d, const struct rule *r)
{
    struct flow *f = &l->flow[d];
    ssize_t n = recv(l->fd[d], f->buf + f->len, FLOW_SIZE - f->len, 0);

    if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
        return;
    }
    if (r->dir[d].drop) {
        f->lossy = 1;
        f->ended = n <= 0;
        return;
    }
    if (n < 0) {
        link_reset(l);
        return;
    }
    if (n == 0) {
        f->ended = 1;
        return;
    }
    f->len += (size_t)n;
    f->marks[f->mark_count].due = http_now_ns() + r->dir[d].delay_ms * 1000000ull;
    f->marks[f->mark_count++].bytes = (size_t)n;
}

/* Number of bytes whose delay is over. */
static size_t due_bytes(const struct flow *f, uint64_t now)
{
    size_t n = 0;

    for (uint32_t i = 0; i < f->mark_count && f->marks[i].due <= now; i++) {
        n += f->marks[i].bytes;
    }
    return n;
}

static void flow_take(struct flow *f, size_t n)
{
    memmove(f->buf, f->buf + n, f->len - n);
    f->len -= n;
    while (n > 0) {
        size_t part = n < f->marks[0].bytes ? n : f->marks[0].bytes;

        n -= part;
        f->marks[0].bytes -= part;
        if (f->marks[0].bytes == 0) {
            f->mark_count--;
            memmove(&f->marks[0], &f->marks[1], f->mark_count * sizeof f->marks[0]);
        }
    }
}

static void flow_write(struct link *l, int d, uint64_t now)
{
    struct flow *f = &l->flow[d];
    size_t n = due_bytes(f, now);
    ssize_t sent;

    if (cut_after[d] != 0 && n > cut_after[d]) {
        n = cut_after[d];
    }
    if (n > 0) {
        sent = send(l->fd[!d], f->buf, n, MSG_NOSIGNAL);
        if (sent < 0 && errno != EAGAIN && errno != EINTR) {
            link_reset(l);
        }
        if (sent <= 0) {
            return;
        }
        flow_take(f, (size_t)sent);
        passed[d] += (uint64_t)sent;
        if (cut_after[d] != 0) {
            cut_after[d] -= (uint64_t)sent;
            if (cut_after[d] == 0) {
                link_reset(l);
                return;
            }
        }
    }
    if (f->ended && f->len == 0 && !f->shut) {
        f->shut = 1;
        (void)shutdown(l->fd[!d], SHUT_WR);
    }
}

/* ---- commands -------------------------------------------------------------------------------- */

static int open_listener(void)
{
    listener = proxy_net_listen(&listen_at);
    return listener < 0 ? -1 : 0;
}

static struct rule *rule_for(int pid)
{
    for (uint32_t i = 1; i <= rule_count; i++) {
        if (rules[i].pid == pid) {
            return &rules[i];
        }
    }
    if (rule_count == RULE_MAX) {
        return NULL;
    }
    rules[++rule_count] = (struct rule){.pid = pid};
    return &rules[rule_count];
}

static int heal(void)
{
    memset(rules, 0, sizeof rules);
    memset(cut_after, 0, sizeof cut_after);
    rule_count = 0;
    for (uint32_t i = 0; i < link_count; i++) {
        links[i]->asked = links[i]->ruled = 0;
        if (links[i]->flow[UP].lossy || links[i]->flow[DOWN].lossy) {
            link_reset(links[i]);
        }
    }
    return listener < 0 ? open_listener() : 0;
}

/* Applies a command to one direction. NULL: there is no such command. */
static const char *direct(struct rule *r, int d, const char *verb, const char *count)
{
    uint64_t n = count == NULL ? 0 : strtoull(count, NULL, 10);

    if (strcmp(verb, "delay") == 0 && count != NULL) {
        r->dir[d].delay_ms = (uint32_t)n;
    } else if (strcmp(verb, "stall") == 0) {
        r->dir[d].stall = 1;
    } else if (strcmp(verb, "drop") == 0) {
        r->dir[d].drop = 1;
    } else if (strcmp(verb, "cut") == 0 && n > 0 && r->pid == 0) {
        cut_after[d] = n;
    } else if (strcmp(verb, "half") == 0 && r->pid == 0) {
        for (uint32_t i = 0; i < link_count; i++) {
            links[i]->flow[d].ended = 1;
        }
    } else {
        return NULL;
    }
    return "ok";
}

static const char *command(char *const *w, int n)
{
    static char status[128];
    struct rule *r = &rules[0];
    const char *answer = NULL;

    if (n == 1 && strcmp(w[0], "status") == 0) {
        (void)snprintf(status, sizeof status, "links %u up %" PRIu64 " down %" PRIu64, link_count,
                       passed[UP], passed[DOWN]);
        return status;
    }
    if (n == 1 && strcmp(w[0], "heal") == 0) {
        return heal() == 0 ? "ok" : NULL;
    }
    if (n == 1 && strcmp(w[0], "refuse") == 0) {
        if (listener >= 0) {
            (void)close(listener);
        }
        listener = -1;
        return "ok";
    }
    if (n == 1 && strcmp(w[0], "reset") == 0) {
        for (uint32_t i = 0; i < link_count; i++) {
            link_reset(links[i]);
        }
        return "ok";
    }
    if (n > 2 && strcmp(w[0], "from") == 0) {
        r = atoi(w[1]) <= 0 ? NULL : rule_for(atoi(w[1]));
        w += 2;
        n -= 2;
    }
    for (int d = 0; r != NULL && n > 1 && d < DIRECTIONS; d++) {
        if (strcmp(w[1], d == UP ? "up" : "down") == 0 || strcmp(w[1], "both") == 0) {
            answer = direct(r, d, w[0], n > 2 ? w[2] : NULL);
        }
    }
    return answer;
}

static void serve_control(void)
{
    char line[LINE_SIZE], *words[WORD_MAX], *rest = line;
    const char *answer;
    struct timeval patience = {.tv_sec = 1};
    int fd = accept(control, NULL, NULL), n = 0;
    ssize_t len;

    if (fd < 0) {
        return;
    }
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    len = recv(fd, line, sizeof line - 1, 0);
    line[len < 0 ? 0 : len] = '\0';
    for (char *w; n < WORD_MAX && (w = strtok_r(rest, " \n", &rest)) != NULL;) {
        words[n++] = w;
    }
    answer = command(words, n);
    answer = answer == NULL ? "refused: no such command" : answer;
    (void)send(fd, answer, strlen(answer), MSG_NOSIGNAL);
    (void)close(fd);
}

/* ---- the loop -------------------------------------------------------------------------------- */

/* Sets the events to wait for on both ends of a connection; shortens the timeout for delayed bytes.
 */
static void watch(struct link *l, struct pollfd *p, uint64_t now, int *wait_ms)
{
    const struct rule *r = rule_of(l);

    for (int d = 0; d < DIRECTIONS; d++) {
        p[d] = (struct pollfd){.fd = l->fd[d]};
    }
    if (l->connecting) {
        p[DOWN].events = POLLOUT;
        return;
    }
    for (int d = 0; d < DIRECTIONS; d++) {
        struct flow *f = &l->flow[d];

        if (r->dir[d].drop && f->len > 0) {
            f->lossy = 1;
            flow_take(f, f->len);
        }
        if (r->dir[d].stall) {
            continue;
        }
        if (room(f)) {
            p[d].events |= POLLIN;
        }
        if (due_bytes(f, now) > 0 || (f->ended && f->len == 0 && !f->shut && !r->dir[d].drop)) {
            p[!d].events |= POLLOUT;
        } else if (f->mark_count > 0) {
            int ms = (int)((f->marks[0].due - now) / 1000000u) + 1;

            *wait_ms = ms < *wait_ms ? ms : *wait_ms;
        }
    }
    for (int d = 0; d < DIRECTIONS; d++) { /* poll reports errors even without events */
        p[d].fd = p[d].events == 0 ? -1 : p[d].fd;
    }
}

static void serve_link(struct link *l, const struct pollfd *p)
{
    const struct rule *r = rule_of(l);
    uint64_t now = http_now_ns();
    int failed = 0;
    socklen_t size = sizeof failed;

    if (l->connecting && p[DOWN].revents != 0) {
        l->connecting = 0;
        if (getsockopt(l->fd[DOWN], SOL_SOCKET, SO_ERROR, &failed, &size) != 0 || failed != 0) {
            link_reset(l);
        }
        return;
    }
    for (int d = 0; d < DIRECTIONS; d++) {
        if (!link_dead(l) && (p[d].events & POLLIN) != 0 && p[d].revents != 0) {
            flow_read(l, d, r);
        }
        if (!link_dead(l) && (p[!d].events & POLLOUT) != 0 && p[!d].revents != 0 &&
            !r->dir[d].stall && !r->dir[d].drop) {
            flow_write(l, d, now);
        }
    }
    if (!link_dead(l) && l->flow[UP].shut && l->flow[DOWN].shut) {
        (void)close(l->fd[UP]);
        (void)close(l->fd[DOWN]);
        l->fd[UP] = l->fd[DOWN] = -1;
    }
}

static void sweep(void)
{
    for (uint32_t i = link_count; i-- > 0;) {
        if (link_dead(links[i])) {
            free(links[i]);
            links[i] = links[--link_count];
        }
    }
}

static void run(void)
{
    static struct pollfd p[2 + LINK_MAX * DIRECTIONS];

    while (!ended) {
        uint64_t now = http_now_ns();
        int wait_ms = 1000;
        uint32_t count = link_count;

        p[0] = (struct pollfd){.fd = control, .events = POLLIN};
        p[1] = (struct pollfd){.fd = listener, .events = POLLIN};
        for (uint32_t i = 0; i < count; i++) {
            watch(links[i], &p[2 + i * DIRECTIONS], now, &wait_ms);
        }
        if (poll(p, 2 + count * DIRECTIONS, wait_ms) < 0) {
            continue;
        }
        for (uint32_t i = 0; i < count; i++) {
            serve_link(links[i], &p[2 + i * DIRECTIONS]);
        }
        if (p[1].revents != 0) {
            link_open();
        }
        if (p[0].revents != 0) {
            serve_control();
        }
        sweep();
    }
    while (link_count > 0) {
        link_reset(links[link_count - 1]);
        sweep();
    }
}

static int talk(const char *path, char **words, int n)
{
    char line[LINE_SIZE] = "";
    int fd = proxy_net_unix(path, 0);
    size_t at = 0;
    ssize_t len;

    for (int i = 0; i < n && at < sizeof line; i++) {
        at += (size_t)snprintf(line + at, sizeof line - at, "%s%s", i == 0 ? "" : " ", words[i]);
    }
    if (fd < 0 || at >= sizeof line || send(fd, line, at, MSG_NOSIGNAL) < 0) {
        die(path);
    }
    len = recv(fd, line, sizeof line - 1, 0);
    line[len < 0 ? 0 : len] = '\0';
    (void)close(fd);
    (void)printf("%s\n", line);
    return len <= 0 || strncmp(line, "refused", 7) == 0;
}

int main(int argc, char **argv)
{
    const char *path = NULL;
    struct sigaction end = {.sa_handler = on_signal};

    if (argc > 3 && strcmp(argv[1], "ctl") == 0) {
        return talk(argv[2], argv + 3, argc - 3);
    }
    for (int o; (o = getopt(argc, argv, "l:t:c:")) != -1;) {
        if (o == 'c') {
            path = optarg;
        } else if (o == '?' || http_peer_init(o == 'l' ? &listen_at : &target, optarg) != 0) {
            path = NULL;
            break;
        }
    }
    if (path == NULL || target.port[0] == '\0' || listen_at.port[0] == '\0') {
        (void)fputs("usage: proxy -l HOST:PORT -t HOST:PORT -c SOCKET | proxy ctl SOCKET WORD ..\n",
                    stderr);
        return 2;
    }
    (void)sigaction(SIGTERM, &end, NULL);
    (void)sigaction(SIGINT, &end, NULL);
    if (open_listener() != 0) {
        die("listen");
    }
    control = proxy_net_unix(path, 1);
    if (control < 0) {
        die(path);
    }
    (void)printf("%s\n", listen_at.port);
    (void)fflush(stdout);
    run();
    (void)unlink(path);
    return 0;
}
