/* SPDX-License-Identifier: MIT
 *
 * A layer between the TLS of libldap and its socket; see directory.h.
 *
 * The timeouts of libldap cover the wait for a message, but not for the rest of one that has begun.
 * Here every byte has to pass. */
#include <errno.h>
#include <poll.h>
#include <sys/socket.h>

#include "directory.h"

#define WAIT_MS_MAX (TIMEOUT_S * UINT64_C(1000))

/* Once the time is over it ends the connection, so that the library cannot wait for it either. */
static int is_ready(struct deadline *d, short events)
{
    int count;

    do {
        uint64_t now_ms = directory_now_ms(d->directory), left_ms = d->at_ms - now_ms;

        count = now_ms >= d->at_ms ? 0
                                   : poll(&(struct pollfd){d->fd, events, 0}, 1,
                                          (int)(left_ms < WAIT_MS_MAX ? left_ms : WAIT_MS_MAX));
    } while (count < 0 && errno == EINTR);
    if (count <= 0) {
        (void)shutdown(d->fd, SHUT_RDWR);
        d->at_ms = 0;
        errno = ETIMEDOUT;
    }
    return count > 0;
}

static ber_slen_t on_read(Sockbuf_IO_Desc *layer, void *to, ber_len_t len)
{
    struct deadline *d = layer->sbiod_pvt;

    return is_ready(d, POLLIN) ? recv(d->fd, to, len, MSG_DONTWAIT) : -1;
}

static ber_slen_t on_write(Sockbuf_IO_Desc *layer, void *from, ber_len_t len)
{
    struct deadline *d = layer->sbiod_pvt;

    return is_ready(d, POLLOUT) ? send(d->fd, from, len, MSG_DONTWAIT | MSG_NOSIGNAL) : -1;
}

static int on_setup(Sockbuf_IO_Desc *layer, void *deadline)
{
    layer->sbiod_pvt = deadline;
    return 0;
}

static int on_control(Sockbuf_IO_Desc *layer, int option, void *arg)
{
    return LBER_SBIOD_CTRL_NEXT(layer, option, arg);
}

int deadline_attach(struct deadline *deadline, LDAP *ld)
{
    static const Sockbuf_IO LAYER = {
        .sbi_setup = on_setup, .sbi_ctrl = on_control, .sbi_read = on_read, .sbi_write = on_write};
    Sockbuf *layers = NULL;

    return ldap_get_option(ld, LDAP_OPT_SOCKBUF, &layers) == 0 &&
           ber_sockbuf_add_io(layers, (Sockbuf_IO *)(uintptr_t)&LAYER,
                              LBER_SBIOD_LEVEL_PROVIDER + 1, deadline) == 0;
}
