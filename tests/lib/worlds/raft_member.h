/* SPDX-License-Identifier: MIT
 *
 * A cluster of consensus-raft. Each member is a process with a minimal host for the plugin and a
 * state machine that counts; the test controls it over a pipe. main() of a test starts with
 * raft_member_main(), which does not return in such a process.
 *
 * Operations are numbers. The state machine records which it has applied, and a hash over them in
 * order. Addresses are in 127/8 and derived from the test's pid, so tests can run in parallel. */
#ifndef KVS_TESTS_RAFT_MEMBER_H
#define KVS_TESTS_RAFT_MEMBER_H

#include <stdint.h>
#include <sys/types.h>

#define MEMBER_MAX  6u
#define OP_MAX      200000u
#define WAIT_MS     60000u
#define MEMBER_PORT 9310

struct member {
    char id[16], host[32], address[64], dir[160], log[200];
    pid_t pid; /* 0: not running */
    int to, from;
    uint32_t join;
    const char *secrets; /* secrets of the cluster, "new,old"; NULL: none */
    char line[4096];     /* incomplete line of its output */
    size_t line_len;
};

struct cluster {
    char dir[128];
    uint32_t first; /* number of members at the first start: m1..m<first> */
    struct member m[MEMBER_MAX + 1];
    uint8_t acked[OP_MAX];
    uint64_t acked_count, failed_count;
    const char *options; /* such as "snapshot_threshold=64", for members started from now on */
};

struct member_status {
    uint32_t state, role; /* as reported by the member; role: from its own list */
    uint32_t member_count, voters, online;
    uint64_t term, commit, applied, snapshot, count, hash, twice, restores, match_min;
    char leader[16], ready[600], members[400]; /* members: "m1 m2 .." */
};

/* Runs the member and does not return if the arguments request it. */
void raft_member_main(int argc, char **argv);

struct cluster *cluster_new(uint32_t first);
void cluster_free(struct cluster *c); /* stops all running members and deletes the directory */
void member_start(struct cluster *c, uint32_t i);
void member_kill(struct cluster *c, uint32_t i); /* SIGKILL */
void member_stop(struct cluster *c, uint32_t i); /* orderly; the exit status must be 0 */
/* Deletes its data directory; it must not be running. */
void member_wipe(struct cluster *c, uint32_t i);
void member_signal(struct cluster *c, uint32_t i, int sig);
void member_status(struct cluster *c, uint32_t i, struct member_status *ret);
int member_log_has(struct cluster *c, uint32_t i, const char *text);

/* Sends a command and returns the answer, which starts with the same word. "propose N", "barrier",
 * "snapshot", "add ID ADDRESS", "remove ID", "transfer ID": the answer's number is the code;
 * "reach" is add with a timeout of one second. */
int member_ask(struct cluster *c, uint32_t i, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));
/* Starts proposing FROM..TO, `window` at a time, with `size` bytes each; acknowledged ones are
 * marked in c->acked as they are received. */
void member_load(struct cluster *c, uint32_t i, uint32_t from, uint32_t to, uint32_t window,
                 uint32_t size);
/* Reads the members' output for a while. */
void cluster_pump(struct cluster *c, uint32_t ms);
/* Waits until that many operations are acknowledged, or all requested ones have ended. */
void cluster_wait_acked(struct cluster *c, uint64_t count);
void cluster_wait_idle(struct cluster *c, uint32_t i);

/* Waits until one member leads and all running ones follow it. Returns its number. */
uint32_t cluster_wait_leader(struct cluster *c);
/* Waits until all running members have the same state. Then checks that no acknowledged operation
 * is missing anywhere, and none was applied twice. */
void cluster_check(struct cluster *c);
/* Waits until the readiness of a member contains the text. */
void member_wait_ready(struct cluster *c, uint32_t i, const char *text);

uint64_t mono_ms(void);

#define REQUIRE(cond, ...)                                                                         \
    do {                                                                                           \
        if (!(cond)) {                                                                             \
            raft_test_fail(__FILE__, __LINE__, __VA_ARGS__);                                       \
        }                                                                                          \
    } while (0)

void raft_test_fail(const char *file, int line, const char *fmt, ...)
    __attribute__((format(printf, 3, 4), noreturn));

#endif
