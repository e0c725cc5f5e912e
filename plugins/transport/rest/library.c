/* SPDX-License-Identifier: MIT
 *
 * Everything that depends on the version of libmicrohttpd; see library.h. */
#define _GNU_SOURCE /* dup3 */
#include <fcntl.h>
#include <unistd.h>

#include "rest_private.h"

/* After so many runs of a daemon, or this time, the loop does other work. Otherwise a flood of new
 * requests would leave no time for those that have begun. */
#define RUNS_PER_ROUND 16u
#define RUNS_NS        2000000u
/* With TLS: number of runs without progress after which nothing more can be read. */
#define QUIET_RUNS 3u
/* A resumed connection needs this many runs of the daemon until the library watches it again: one
 * for the handler, one to send the response and one to complete the request. */
#define SETTLE_RUNS 3u

/* Add a version when the tests in tests/integration/http pass with it in this list. */
static const char *const TESTED[] = {"0.9.75", "1.0.1", NULL};

struct library library_detect(void)
{
    const char *version = MHD_get_version();

    return (struct library){.is_tested = kvs_word_index(kvs_slice_str(version), TESTED) >= 0,
                            .is_lenient = strncmp(version, "0.", 2) == 0};
}

static int is_tested(const struct server *s)
{
    return s->rest->library.is_tested != 0;
}

/* ---- facts about a connection ---------------------------------------------------------------- */

int library_socket(struct MHD_Connection *mhd)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(mhd, MHD_CONNECTION_INFO_CONNECTION_FD);

    return info == NULL ? -1 : info->connect_fd;
}

gnutls_session_t library_session(struct MHD_Connection *mhd)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(mhd, MHD_CONNECTION_INFO_GNUTLS_SESSION);

    return info == NULL ? NULL : info->tls_session;
}

struct connection *library_connection(struct MHD_Connection *mhd)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(mhd, MHD_CONNECTION_INFO_SOCKET_CONTEXT);

    return info == NULL ? NULL : info->socket_context;
}

size_t library_head_size(struct MHD_Connection *mhd)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(mhd, MHD_CONNECTION_INFO_REQUEST_HEADER_SIZE);

    return info == NULL ? 0 : info->header_size;
}

/* ---- the daemon ------------------------------------------------------------------------------ */

unsigned library_flags(const struct server *s)
{
    unsigned flags =
        MHD_USE_EPOLL | MHD_USE_NO_LISTEN_SOCKET | MHD_ALLOW_SUSPEND_RESUME | MHD_USE_ERROR_LOG;

    if (s->secure) {
        flags |= MHD_USE_TLS;
    }
    /* Without MHD_USE_ITC, the library does not notice by itself that a connection was resumed;
     * server_kick() runs the daemon then. This saves a system call per response. */
    return is_tested(s) ? flags & ~(unsigned)MHD_USE_ITC : flags;
}

int library_strictness(const struct server *s)
{
    return s->rest->library.is_lenient ? 0 : 1;
}

/* Whether the daemon has nothing to do except wait. MHD_get_timeout does not show this while a
 * request waits in place, or a client is in the middle of a TLS handshake: it always returns 0
 * then. If an untested version needs more than a whole round, the next sweep continues. */
static int only_waits(const struct server *s, uint32_t quiet)
{
    return (quiet > 0 && s->in_place > 0) ||
           (quiet >= (is_tested(s) ? QUIET_RUNS : RUNS_PER_ROUND) && s->secure);
}

int library_run(struct server *s)
{
    MHD_UNSIGNED_LONG_LONG timeout = 1;
    uint64_t began_ns = 0;
    uint32_t quiet = 0;

    for (uint32_t i = 0; i < RUNS_PER_ROUND; i++) {
        s->progress = 0;
        s->now_ns = kvs_mono_ns(s->rest->host);
        began_ns = i == 0 ? s->now_ns : began_ns;
        if (s->now_ns - began_ns > RUNS_NS && !s->stopped) {
            break;
        }
        refusal_worded_by(is_tested(s) ? exchange_refused : NULL);
        (void)MHD_run(s->daemon);
        refusal_worded_by(NULL);
        exchange_suspend_queued(s);
        handshakes_suspend(s);
        if (s->settling > 0) {
            s->settling--;
            s->progress = 1;
        }
        quiet = s->progress ? 0 : quiet + 1;
        if (only_waits(s, quiet) || MHD_get_timeout(s->daemon, &timeout) != MHD_YES ||
            timeout > 0) {
            return 1;
        }
    }
    return 0;
}

void library_settle(struct server *s)
{
    s->settling = SETTLE_RUNS;
}

/* ---- a request ------------------------------------------------------------------------------- */

void library_hide_query(const struct server *s, const char *uri)
{
    const char *query = is_tested(s) ? strchr(uri, '?') : NULL;

    if (query != NULL && query[1] != '\0') {
        *(char *)((uintptr_t)query + 1) = '\0'; /* NOLINT(performance-no-int-to-ptr): its buffer */
    }
}

/* Moves *arg to where the next header must begin, or sets it to 0 if this one is out of place. */
static enum MHD_Result follow_header(void *arg, enum MHD_ValueKind kind, const char *key,
                                     size_t key_len, const char *value, size_t value_len)
{
    uintptr_t *at = arg;

    (void)kind;
    (void)key_len;
    *at = value != NULL && (uintptr_t)key == *at ? (uintptr_t)value + value_len + 2 : 0;
    return *at != 0 ? MHD_YES : MHD_NO;
}

/* Before 1.0, the library accepts lines that end with a bare LF, joins folded lines (even into the
 * name), and ends a line at a NUL. Its strings are still in its buffer as they were received, only
 * with zeros instead of the separators. So the request is correct if there is exactly one separator
 * between each string and the next one. */
const char *library_head_fault(const struct exchange *x, const char *method, const char *url,
                               const char *version)
{
    uintptr_t at;

    if (!x->server->rest->library.is_lenient) {
        return NULL;
    }
    if ((uintptr_t)url != (uintptr_t)method + strlen(method) + 1 ||
        (uintptr_t)version != (uintptr_t)url + x->target_len + 1) {
        return HEAD_FAULT_REQUEST_LINE;
    }
    at = (uintptr_t)version + strlen(version) + 2;
    (void)MHD_get_connection_values_n(x->mhd, MHD_HEADER_KIND, follow_header, &at);
    return at + 2 == (uintptr_t)method + x->head_size
               ? NULL
               : "a header line is folded, contains a NUL, or does not end in CRLF";
}

/* Not with TLS, where a single run does not show whether work is left; see QUIET_RUNS. */
int library_may_wait_in_place(const struct server *s)
{
    return is_tested(s) && !s->secure;
}

int library_suspends_in_callback(const struct server *s)
{
    return !is_tested(s);
}

/* The library does not watch the socket of a suspended connection, so it can be replaced. */
int library_take_socket(const struct connection *c)
{
    int fd = is_tested(c->server) ? fcntl(c->fd, F_DUPFD_CLOEXEC, 0) : -1;

    if (fd >= 0 && (kvs_descriptor_use(fd) != KVS_FOR_CLIENTS ||
                    dup3(c->server->stand_in, c->fd, O_CLOEXEC) < 0)) {
        (void)close(fd);
        return -1;
    }
    return fd;
}
