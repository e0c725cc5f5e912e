/* SPDX-License-Identifier: MIT
 *
 * libcurl's multi interface on the event loop; see multi.h.
 *
 * libcurl says which sockets to watch, and when to call it again. A socket is watched as long as it
 * is open, even between calls, which saves system calls. */
#include <unistd.h>

#include "kvs/support.h"
#include "multi.h"
#include "rest_private.h"

#define CONNECTIONS_KEPT 256L

struct socket_watch {
    struct socket_watch *next;
    struct multi *of;
    struct kvs_watch *watch;
    curl_socket_t fd;
    uint32_t events;
    int resting; /* no call uses the connection */
};

static void act(struct multi *m, curl_socket_t fd, int what)
{
    int running;

    (void)curl_multi_socket_action(m->curl, fd, what, &running);
    m->progress(m->arg);
}

/* Returns the address of the pointer to the watch of this descriptor. If there is none, returns the
 * address of the NULL at the end of the list. */
static struct socket_watch **watch_find(struct multi *m, curl_socket_t fd)
{
    struct socket_watch **at = &m->sockets;

    while (*at != NULL && (*at)->fd != fd) {
        at = &(*at)->next;
    }
    return at;
}

static void watch_drop(struct multi *m, struct socket_watch **at)
{
    const struct kvs_host *host = m->host;
    struct socket_watch *w = *at;

    if (w != NULL) {
        *at = w->next;
        host->watch_stop(host->ctx, w->watch);
        kvs_free(host, &rest_memory, w, sizeof *w);
    }
}

static void on_socket_event(void *arg, uint32_t events)
{
    struct socket_watch *w = arg;
    int what = ((events & KVS_WATCH_READ) != 0 ? CURL_CSELECT_IN : 0) |
               ((events & KVS_WATCH_WRITE) != 0 ? CURL_CSELECT_OUT : 0);

    /* If no call uses the connection, the event means that the peer has closed it. libcurl notices
     * that before it uses the connection again. */
    if (w->resting) {
        watch_drop(w->of, watch_find(w->of, w->fd));
    } else {
        act(w->of, w->fd, what); /* w may have been freed by this */
    }
}

int multi_close_socket(void *multi, curl_socket_t fd)
{
    struct multi *m = multi;

    watch_drop(m, watch_find(m, fd));
    return close(fd);
}

/* Whether the socket belongs to a connection that libcurl keeps for later calls. libcurl closes all
 * other sockets without calling multi_close_socket, so they must no longer be watched. */
static int is_kept(CURL *easy, curl_socket_t fd)
{
    curl_socket_t kept = CURL_SOCKET_BAD;

    return curl_easy_getinfo(easy, CURLINFO_ACTIVESOCKET, &kept) == CURLE_OK && kept == fd;
}

static int on_socket(CURL *easy, curl_socket_t fd, int what, void *arg, void *socket_arg)
{
    struct multi *m = arg;
    const struct kvs_host *host = m->host;
    uint32_t events = ((what & CURL_POLL_IN) != 0 ? KVS_WATCH_READ : 0) |
                      ((what & CURL_POLL_OUT) != 0 ? KVS_WATCH_WRITE : 0);
    struct socket_watch **at = watch_find(m, fd), *w = *at;

    (void)socket_arg;
    if (what == CURL_POLL_REMOVE) {
        if (w != NULL && is_kept(easy, fd)) {
            w->resting = 1;
        } else {
            watch_drop(m, at);
        }
        return 0;
    }
    if (w != NULL) {
        w->resting = 0;
        if (events != w->events) {
            host->watch_modify(host->ctx, w->watch, events);
            w->events = events;
        }
        return 0;
    }
    w = kvs_xcalloc(host, &rest_memory, sizeof *w);
    *w = (struct socket_watch){.of = m, .fd = fd, .events = events, .next = m->sockets};
    if (host->watch_start(host->ctx, fd, events, on_socket_event, w, &w->watch, NULL) != 0) {
        kvs_free(host, &rest_memory, w, sizeof *w);
        m->broken = 1;
        return -1;
    }
    m->sockets = w;
    return 0;
}

static void on_time(void *arg)
{
    struct multi *m = arg;

    m->timer = NULL; /* a timer that has fired is freed by the host */
    act(m, CURL_SOCKET_TIMEOUT, 0);
}

static int on_timer(CURLM *multi, long timeout_ms, void *arg)
{
    struct multi *m = arg;
    const struct kvs_host *host = m->host;

    (void)multi;
    kvs_timer_end(host, &m->timer);
    if (timeout_ms >= 0) {
        m->timer = host->timer_start(host->ctx, (uint64_t)timeout_ms, 0, on_time, m);
    }
    return 0;
}

int multi_open(struct multi *m, const struct kvs_host *host, void (*progress)(void *arg), void *arg)
{
    *m = (struct multi){.host = host, .progress = progress, .arg = arg, .curl = curl_multi_init()};
    if (m->curl == NULL) {
        return KVS_ENOMEM;
    }
    (void)curl_multi_setopt(m->curl, CURLMOPT_SOCKETFUNCTION, on_socket);
    (void)curl_multi_setopt(m->curl, CURLMOPT_SOCKETDATA, m);
    (void)curl_multi_setopt(m->curl, CURLMOPT_TIMERFUNCTION, on_timer);
    (void)curl_multi_setopt(m->curl, CURLMOPT_TIMERDATA, m);
    (void)curl_multi_setopt(m->curl, CURLMOPT_MAXCONNECTS, CONNECTIONS_KEPT);
    return 0;
}

void multi_close(struct multi *m)
{
    (void)curl_multi_cleanup(m->curl);
    m->curl = NULL;
    while (m->sockets != NULL) {
        watch_drop(m, &m->sockets);
    }
    kvs_timer_end(m->host, &m->timer);
}
