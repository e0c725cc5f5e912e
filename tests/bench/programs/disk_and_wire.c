/* SPDX-License-Identifier: MIT
 *
 * The least that a write on two disks can cost: one round trip between two processes over loopback
 * TCP and two concurrent fdatasync calls, with one frame of the journal each.
 *
 *   disk_and_wire DIRECTORY SECONDS [push]
 *
 * With `push`, it is a whole cluster that does nothing else: a client, and a leader that pushes the
 * frame to two followers. As in kvsd, each of the three has a thread for its journal.
 *
 * Prints in the format of load.c: per second, p50, p99, p99.9, maximum in microseconds, 0 0 0. */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define FRAME_SIZE 512u
#define FILE_SIZE  (64 << 20)
#define COUNT_MAX  1000000u

static void die(const char *what)
{
    (void)fprintf(stderr, "disk_and_wire: %s: %s\n", what, strerror(errno));
    exit(1);
}

static uint64_t now_ns(void)
{
    struct timespec t;

    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000000000u + (uint64_t)t.tv_nsec;
}

/* A preallocated file like those of the journal. */
static int journal_open(const char *directory, const char *name)
{
    char path[4096];
    int fd;

    (void)snprintf(path, sizeof path, "%s/%s", directory, name);
    fd = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0 || posix_fallocate(fd, 0, FILE_SIZE) != 0 || unlink(path) != 0) {
        die(path);
    }
    return fd;
}

static void journal_write(int fd, const char *frame)
{
    static off_t at;

    at = (at + (off_t)FRAME_SIZE) % FILE_SIZE;
    if (pwrite(fd, frame, FRAME_SIZE, at) != (ssize_t)FRAME_SIZE || fdatasync(fd) != 0) {
        die("write");
    }
}

static int receive(int fd, char *frame)
{
    size_t got = 0;

    while (got < FRAME_SIZE) {
        ssize_t n = recv(fd, frame + got, FRAME_SIZE - got, 0);

        if (n <= 0) {
            return 0;
        }
        got += (size_t)n;
    }
    return 1;
}

static void send_frame(int fd, const char *frame)
{
    if (send(fd, frame, FRAME_SIZE, MSG_NOSIGNAL) != (ssize_t)FRAME_SIZE) {
        die("send");
    }
}

/* Two ends of one TCP connection. */
static void connect_pair(int ends[2])
{
    struct sockaddr_in at = {.sin_family = AF_INET};
    socklen_t len = sizeof at;
    int on = 1, listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    ends[0] = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (bind(listener, (struct sockaddr *)&at, sizeof at) != 0 || listen(listener, 1) != 0 ||
        getsockname(listener, (struct sockaddr *)&at, &len) != 0 ||
        connect(ends[0], (struct sockaddr *)&at, sizeof at) != 0 ||
        (ends[1] = accept(listener, NULL, NULL)) < 0) {
        die("connect");
    }
    for (int i = 0; i < 2; i++) {
        (void)setsockopt(ends[i], IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    }
    (void)close(listener);
}

static void follow(int fd, const char *directory)
{
    char frame[FRAME_SIZE];
    int journal = journal_open(directory, "follower");

    while (receive(fd, frame)) {
        journal_write(journal, frame);
        send_frame(fd, frame);
    }
    exit(0);
}

/* ---- push ------------------------------------------------------------------------------------ */

struct writer {
    int journal, asked, done;
};

static void *writer_run(void *arg)
{
    const struct writer *w = arg;
    const char frame[FRAME_SIZE] = {0};
    eventfd_t n;

    while (eventfd_read(w->asked, &n) == 0) {
        journal_write(w->journal, frame);
        (void)eventfd_write(w->done, 1);
    }
    return NULL;
}

/* Answers each frame when it is on this disk and on those of the followers. */
static void serve(int fd, const char *directory, const char *name, const int *followers, int count)
{
    struct writer w = {journal_open(directory, name), eventfd(0, 0), eventfd(0, 0)};
    char frame[FRAME_SIZE];
    pthread_t thread;
    eventfd_t n;

    if (pthread_create(&thread, NULL, writer_run, &w) != 0) {
        die("thread");
    }
    while (receive(fd, frame)) {
        for (int i = 0; i < count; i++) {
            send_frame(followers[i], frame);
        }
        (void)eventfd_write(w.asked, 1);
        (void)eventfd_read(w.done, &n);
        for (int i = 0; i < count; i++) {
            (void)receive(followers[i], frame);
        }
        send_frame(fd, frame);
    }
    exit(0);
}

static void lead(int fd, const char *directory)
{
    int followers[2], ends[2];

    for (int i = 0; i < 2; i++) {
        connect_pair(ends);
        if (fork() == 0) {
            (void)close(ends[0]);
            serve(ends[1], directory, i == 0 ? "first" : "second", NULL, 0);
        }
        (void)close(ends[1]);
        followers[i] = ends[0];
    }
    serve(fd, directory, "pusher", followers, 2);
}

/* ---- measuring ------------------------------------------------------------------------------- */

static int by_size(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

    return x < y ? -1 : x > y;
}

int main(int argc, char **argv)
{
    static uint32_t us[COUNT_MAX];
    char frame[FRAME_SIZE] = {0};
    int ends[2], journal, pushes = argc == 4 && strcmp(argv[3], "push") == 0;
    uint64_t begin, until;
    uint32_t n = 0;
    pid_t follower;

    if (argc != 3 && !pushes) {
        (void)fprintf(stderr, "usage: disk_and_wire DIRECTORY SECONDS [push]\n");
        return 2;
    }
    connect_pair(ends);
    follower = fork();
    if (follower == 0) {
        (void)close(ends[0]);
        (pushes ? lead : follow)(ends[1], argv[1]);
    }
    (void)close(ends[1]);
    journal = journal_open(argv[1], "leader");
    begin = now_ns();
    until = begin + (uint64_t)(atof(argv[2]) * 1e9);
    for (uint64_t at = begin, now; at < until && n < COUNT_MAX; at = now) {
        send_frame(ends[0], frame);
        if (!pushes) {
            journal_write(journal, frame);
        }
        if (!receive(ends[0], frame)) {
            die("the follower ended");
        }
        now = now_ns();
        us[n++] = (uint32_t)((now - at) / 1000u);
    }
    (void)close(ends[0]);
    (void)waitpid(follower, NULL, 0);
    qsort(us, n, sizeof us[0], by_size);
    (void)printf("%.0f %u %u %u %u 0 0 0\n", n / ((double)(now_ns() - begin) / 1e9), us[n / 2],
                 us[(uint64_t)n * 99 / 100], us[(uint64_t)n * 999 / 1000], us[n - 1]);
    return 0;
}
