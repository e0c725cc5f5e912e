/* SPDX-License-Identifier: MIT
 *
 * consensus-raft: raft_uv, the part of the library that writes the log and the snapshots. */
#include <errno.h>

#include "../raft_private.h"

#define SEGMENT_BYTES (8u << 20)

/* A transport that does nothing: only the disk part of raft_uv is used. */
static int none_init(struct raft_uv_transport *t, raft_id id, const char *address)
{
    (void)t;
    (void)id;
    (void)address;
    return 0;
}

static int none_listen(struct raft_uv_transport *t, raft_uv_accept_cb cb)
{
    (void)t;
    (void)cb;
    return 0;
}

static int none_connect(struct raft_uv_transport *t, struct raft_uv_connect *req, raft_id id,
                        const char *address, raft_uv_connect_cb cb)
{
    (void)t;
    (void)req;
    (void)id;
    (void)address;
    (void)cb;
    return RAFT_NOCONNECTION;
}

static void none_close(struct raft_uv_transport *t, raft_uv_transport_close_cb cb)
{
    cb(t);
}

/* Whether the library has found a file too short, which it reports as an error of I/O. */
static int is_cut_off(const char *text)
{
    return strstr(text, "short read") != NULL || strstr(text, "has size") != NULL ||
           strstr(text, "has only") != NULL;
}

/* Whether the disk could not read a file. The library gives only the texts of errno and libuv. */
static int is_unreadable(const char *text)
{
    return strstr(text, strerror(EIO)) != NULL || strstr(text, uv_strerror(UV_EIO)) != NULL ||
           strstr(text, strerror(EBADMSG)) != NULL || strstr(text, strerror(EUCLEAN)) != NULL;
}

int raft_load_error(int rv, const char *text, struct kvs_error *err)
{
    int is_written = strstr(text, "write") != NULL || strstr(text, "sync") != NULL;

    return raft_error(is_unreadable(text) && !is_written ? RAFT_CORRUPT : rv, text, err);
}

int raft_error(int rv, const char *text, struct kvs_error *err)
{
    int rc = rv == RAFT_NOMEM       ? KVS_ENOMEM
             : rv == RAFT_NOSPACE   ? KVS_ENOSPC
             : rv == RAFT_CORRUPT   ? KVS_ECORRUPT
             : rv == RAFT_MALFORMED ? KVS_ECORRUPT
             : is_cut_off(text)     ? KVS_ECORRUPT
                                    : KVS_EIO;

    return kvs_err(err, rc, "consensus log: %s", text[0] != '\0' ? text : raft_strerror(rv));
}

int raft_disk_open(struct raft_plugin *self, struct kvs_error *err)
{
    int rv;

    self->no_transport = (struct raft_uv_transport){
        .init = none_init, .listen = none_listen, .connect = none_connect, .close = none_close};
    RAFT_LIB_SET_VERSION(&self->no_transport);
    memset(&self->io, 0, sizeof self->io);
    rv = raft_uv_init(&self->io, &self->loop, self->dir, &self->no_transport);
    if (rv != 0) {
        return raft_error(rv, self->io.errmsg, err);
    }
    self->io_inited = 1;
    self->io.version = 2; /* raft_uv resets it; version 2 is needed for asynchronous snapshots */
    raft_net_hook(self);
    raft_encryption_hook(self);
    raft_repair_hook(self);
    raft_uv_set_segment_size(&self->io, SEGMENT_BYTES);
    raft_uv_set_auto_recovery(&self->io, false);
    /* Some distributions build the library without LZ4, and could not read such a snapshot. */
    rv = raft_uv_set_snapshot_compression(&self->io, false);
    return rv == 0 ? 0 : raft_error(rv, self->io.errmsg, err);
}

static void stop_timer(uv_handle_t *handle, void *own)
{
    if (handle->type == UV_TIMER && (void *)handle != own) {
        (void)uv_timer_stop((uv_timer_t *)handle);
    }
}

void raft_disk_halt(struct raft_plugin *self)
{
    uv_walk(&self->loop, stop_timer, &self->timer);
}
