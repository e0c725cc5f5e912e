/* SPDX-License-Identifier: MIT
 *
 * Reads keys from a file, or from the output of a program; see keyring.h. */
#define _GNU_SOURCE /* pipe2, environ */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include <gnutls/crypto.h>

#include "encryption/keyring.h"

#define TEXT_SIZE_MAX 16384u
#define LOOK_MS       20
#define ADVICE        "Create one with: openssl rand -hex 32"

/* ---- lists ----------------------------------------------------------------------------------- */

int key_list_has(const struct key_list *list, uint64_t key_id)
{
    for (uint32_t i = 0; i < list->count; i++) {
        if (list->ids[i] == key_id) {
            return 1;
        }
    }
    return 0;
}

int key_list_add(struct key_list *list, const uint8_t secret[KEY_SIZE])
{
    /* No salt has this length, so the id says nothing about a derived key. */
    static const char PURPOSE[] = "the id of a kvs key";
    uint8_t hash[KEY_SIZE];
    uint64_t id;

    if (gnutls_hmac_fast(GNUTLS_MAC_SHA256, secret, KEY_SIZE, PURPOSE, strlen(PURPOSE), hash) !=
        0) {
        abort(); /* out of memory */
    }
    id = kvs_get_u64(hash) | 1; /* never 0 */
    if (key_list_has(list, id)) {
        return 0;
    }
    if (list->count == KEY_COUNT_MAX) {
        return KVS_ETOOMANY;
    }
    list->ids[list->count] = id;
    memcpy(list->secrets[list->count++], secret, KEY_SIZE);
    return 0;
}

void key_list_clear(struct key_list *list)
{
    gnutls_memset(list, 0, sizeof *list);
}

/* ---- texts ----------------------------------------------------------------------------------- */

static int is_blank(char c)
{
    return c == ' ' || c == '\t' || c == '\r';
}

/* A line without its comment, and without blanks around it. */
static struct kvs_slice content_of(struct kvs_slice line)
{
    const char *comment = line.len == 0 ? NULL : memchr(line.ptr, '#', line.len);

    line.len = comment == NULL ? line.len : (size_t)(comment - line.ptr);
    while (line.len > 0 && is_blank(line.ptr[line.len - 1])) {
        line.len--;
    }
    while (line.len > 0 && is_blank(line.ptr[0])) {
        line = kvs_slice(line.ptr + 1, line.len - 1);
    }
    return line;
}

static int line_add(struct key_list *list, struct kvs_slice line)
{
    uint8_t secret[KEY_SIZE];
    int rc = line.len == 2 * sizeof secret ? 0 : KVS_EINVAL;

    for (size_t i = 0; i < sizeof secret && rc == 0; i++) {
        int high = kvs_hex_digit(line.ptr[2 * i]), low = kvs_hex_digit(line.ptr[2 * i + 1]);

        secret[i] = (uint8_t)(high * 16 + low);
        rc = high < 0 || low < 0 ? KVS_EINVAL : 0;
    }
    rc = rc != 0 ? rc : key_list_add(list, secret);
    gnutls_memset(secret, 0, sizeof secret);
    return rc;
}

int key_list_parse(struct key_list *list, struct kvs_slice text, struct kvs_error *err)
{
    static const char MARK[] = "\xef\xbb\xbf"; /* of the byte order, from editors on Windows */
    int has_key = 0;

    if (kvs_text_check(text, err) != 0) {
        return KVS_EFORMAT;
    }
    if (text.len >= strlen(MARK) && memcmp(text.ptr, MARK, strlen(MARK)) == 0) {
        text = kvs_slice(text.ptr + strlen(MARK), text.len - strlen(MARK));
    }
    for (uint32_t number = 1; text.len > 0; number++) {
        struct kvs_slice line = content_of(kvs_list_next(&text, '\n'));
        int rc = line.len == 0 ? 0 : line_add(list, line);

        if (rc == KVS_ETOOMANY) {
            return kvs_err(err, KVS_EINVAL, "there are more than %u keys", KEY_COUNT_MAX);
        }
        if (rc != 0) {
            return kvs_err(err, rc, "line %u is not a key of 64 hexadecimal digits. " ADVICE,
                           number);
        }
        has_key |= line.len > 0;
    }
    return has_key ? 0 : kvs_err(err, KVS_EINVAL, "there is no key. " ADVICE);
}

/* On the stack, so that no copy of a key is left in freed memory. */
struct text {
    size_t len;
    char bytes[TEXT_SIZE_MAX];
};

/* Returns 1 if more may follow, 0 at the end, or a code. */
static int text_read(struct text *t, int fd, struct kvs_error *err)
{
    ssize_t n = read(fd, t->bytes + t->len, sizeof t->bytes - t->len);

    if (n < 0) {
        return errno == EINTR ? 1 : kvs_err_os(err, errno, "cannot read");
    }
    t->len += (size_t)n;
    return t->len == sizeof t->bytes
               ? kvs_err(err, KVS_EINVAL, "this is too long for a list of keys")
               : n > 0;
}

/* Parses the text unless rc is an error, and erases it. */
static int text_end(struct text *t, int rc, struct key_list *list, struct kvs_error *err)
{
    rc = rc != 0 ? rc : key_list_parse(list, kvs_slice(t->bytes, t->len), err);
    gnutls_memset(t, 0, sizeof *t);
    return rc;
}

int key_list_read(struct key_list *list, const char *path, struct kvs_error *err)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC), rc;
    struct text t = {0};

    if (fd < 0) {
        return kvs_err_os(err, errno, "cannot open the key file '%s'", path);
    }
    do {
        rc = text_read(&t, fd, err);
    } while (rc == 1);
    (void)close(fd);
    rc = text_end(&t, rc, list, err);
    if (rc != 0) {
        (void)kvs_err_wrap(err, "key file '%s'", path);
    }
    return rc;
}

/* ---- programs -------------------------------------------------------------------------------- */

static uint64_t mono_ms(void)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000u + (uint64_t)now.tv_nsec / 1000000u;
}

/* Returns 0 or an errno. The program gets neither the input nor the signal settings of this one. */
static int program_start(const char *const *words, int out, pid_t *ret_pid)
{
    posix_spawn_file_actions_t files;
    posix_spawnattr_t how;
    sigset_t signals;
    int e;

    (void)posix_spawn_file_actions_init(&files);
    (void)posix_spawnattr_init(&how);
    (void)sigemptyset(&signals);
    (void)posix_spawnattr_setsigmask(&how, &signals);
    (void)sigaddset(&signals, SIGPIPE);
    (void)posix_spawnattr_setsigdefault(&how, &signals);
    (void)posix_spawnattr_setflags(&how, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
    e = posix_spawn_file_actions_adddup2(&files, out, STDOUT_FILENO);
    e = e != 0 ? e : posix_spawn_file_actions_addopen(&files, 0, "/dev/null", O_RDONLY, 0);
    /* This casts const away, which is safe because the words are only read. */
    e = e != 0 ? e
               : posix_spawnp(ret_pid, words[0], &files, &how, (char *const *)(uintptr_t)words,
                              environ);
    (void)posix_spawnattr_destroy(&how);
    (void)posix_spawn_file_actions_destroy(&files);
    return e;
}

/* Reads what the program prints until it has ended. It may leave an agent behind that keeps the
 * pipe open, so the end of the output is not awaited. */
static int program_follow(pid_t pid, int in, uint64_t timeout_ms, struct text *t,
                          struct kvs_error *err)
{
    struct pollfd output = {.fd = in, .events = POLLIN};
    uint64_t until_ms = mono_ms() + timeout_ms;
    int status = 0, has_ended = 0, rc = 1;

    while (rc >= 0) {
        if (poll(&output, 1, has_ended ? 0 : LOOK_MS) > 0) {
            rc = text_read(t, in, err);
            output.fd = rc == 0 ? -1 : in;
        } else if (has_ended) {
            return WIFSIGNALED(status)
                       ? kvs_err(err, KVS_EIO, "it was ended by signal %d", WTERMSIG(status))
                   : WEXITSTATUS(status) != 0
                       ? kvs_err(err, KVS_EIO, "it failed with status %d", WEXITSTATUS(status))
                       : 0;
        }
        has_ended = has_ended || waitpid(pid, &status, WNOHANG) != 0;
        if (rc >= 0 && !has_ended && mono_ms() >= until_ms) {
            rc = kvs_err(err, KVS_ETIMEDOUT, "it did not end within %s",
                         kvs_duration_text(timeout_ms, (char[32]){0}));
        }
    }
    if (!has_ended) {
        (void)kill(pid, SIGKILL);
        (void)waitpid(pid, NULL, 0);
    }
    return rc;
}

int key_list_run(struct key_list *list, const char *const *words, uint64_t timeout_ms,
                 struct kvs_error *err)
{
    struct text t = {0};
    int ends[2], rc;
    pid_t pid = 0;

    if (pipe2(ends, O_CLOEXEC) != 0) {
        return kvs_err_os(err, errno, "cannot run the key command");
    }
    rc = program_start(words, ends[1], &pid);
    (void)close(ends[1]);
    rc = rc != 0 ? kvs_err_os(err, rc, "cannot run '%s'", words[0])
                 : program_follow(pid, ends[0], timeout_ms, &t, err);
    (void)close(ends[0]);
    rc = text_end(&t, rc, list, err);
    if (rc != 0) {
        (void)kvs_err_wrap(err, "key command");
    }
    return rc;
}

void core_dumps_forbid(void)
{
    /* Linux pipes a dump to the program in core_pattern whatever the limit is, unless it is 1. */
    if (setrlimit(RLIMIT_CORE, &(struct rlimit){1, 1}) != 0) {
        (void)setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
    }
}
