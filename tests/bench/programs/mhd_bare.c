/* SPDX-License-Identifier: MIT
 *
 * The speed of libmicrohttpd alone: answers every GET with the headers of an item and the given
 * number of bytes (100 by default). It uses one thread, an external epoll and the flags of
 * plugins/transport/rest, but no routing and no items.
 *
 *   mhd_bare [BYTES]        prints its port */
#include <microhttpd.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

static char value[1 << 16];
static size_t value_size = 100;

static enum MHD_Result handle(void *arg, struct MHD_Connection *mhd, const char *url,
                              const char *method, const char *version, const char *upload_data,
                              size_t *upload_data_size, void **con_cls)
{
    static char seen;
    struct MHD_Response *m;
    enum MHD_Result ok;

    (void)arg;
    (void)url;
    (void)method;
    (void)version;
    (void)upload_data;
    (void)upload_data_size;
    if (*con_cls == NULL) { /* the header; the answer follows in the next call */
        *con_cls = &seen;
        return MHD_YES;
    }
    m = MHD_create_response_from_buffer(value_size, value, MHD_RESPMEM_PERSISTENT);
    if (m == NULL) {
        return MHD_NO;
    }
    ok = MHD_add_response_header(m, "KVS-Request-Id", "b5916d189219ecc2");
    ok &= MHD_add_response_header(m, "Content-Type", "text/plain");
    ok &= MHD_add_response_header(m, "KVS-Partition", "3");
    ok &= MHD_add_response_header(m, "KVS-Served-By", "standalone-1");
    ok &= MHD_add_response_header(m, "ETag", "\"1-123456\"");
    ok &= MHD_add_response_header(m, "X-Content-Type-Options", "nosniff");
    ok &= MHD_add_response_header(m, "Content-Security-Policy", "sandbox");
    ok &= MHD_add_response_header(m, "Cache-Control", "no-cache");
    ok = ok == MHD_YES ? MHD_queue_response(mhd, 200, m) : MHD_NO;
    MHD_destroy_response(m);
    return ok;
}

int main(int argc, char **argv)
{
    struct MHD_Daemon *d;
    int epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    struct epoll_event e = {.events = EPOLLIN};

    if (argc > 1) {
        value_size = strtoul(argv[1], NULL, 10) % sizeof value;
    }
    memset(value, 'v', sizeof value);
    d = MHD_start_daemon(MHD_USE_EPOLL | (MHD_ALLOW_SUSPEND_RESUME & ~(unsigned)MHD_USE_ITC) |
                             MHD_USE_ERROR_LOG,
                         0, NULL, NULL, handle, NULL, MHD_OPTION_CONNECTION_LIMIT, 1024u,
                         MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)(24 << 10), MHD_OPTION_END);
    if (d == NULL || epoll_fd < 0 ||
        epoll_ctl(epoll_fd, EPOLL_CTL_ADD,
                  MHD_get_daemon_info(d, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd, &e) != 0) {
        (void)fprintf(stderr, "mhd_bare: libmicrohttpd does not start\n");
        return 1;
    }
    (void)printf("%u\n", (unsigned)MHD_get_daemon_info(d, MHD_DAEMON_INFO_BIND_PORT)->port);
    (void)fflush(stdout);
    for (;;) {
        MHD_UNSIGNED_LONG_LONG ms;
        int wait = MHD_get_timeout(d, &ms) == MHD_YES ? (int)ms : -1;

        (void)epoll_wait(epoll_fd, &e, 1, wait);
        (void)MHD_run(d);
    }
}
