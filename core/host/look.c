/* SPDX-License-Identifier: MIT
 *
 * The method host.checkup: has the main thread look at the files that a restart needs, and responds
 * with what it finds. The metadata leader calls it before it lets a server stop, because the
 * regular look may be ten seconds old. */
#include <stdatomic.h>

#include "api/requests.h"
#include "base/mem.h"
#include "host/host_private.h"
#include "sched/sched.h"

#define POLL_MS     5u
#define PATIENCE_NS 2000000000u /* a key command or a disk may take longer */

/* Each request raises `wanted`. A look that begins afterwards raises `done` as far. */
static _Atomic uint64_t wanted, done;

void kvs__look_if_wanted(const struct kvs__run_args *args, const struct kvs__node_conf *node)
{
    uint64_t last = atomic_load(&wanted);

    if (last != atomic_load(&done)) {
        kvs__files_look(args, node);
        atomic_store(&done, last);
    }
}

struct look {
    uint64_t number, end_ns;
};

static void respond(struct kvs_request *req)
{
    struct kvs_buf b;

    kvs_buf_init(&b, kvs__mem_host(), &kvs__mem_core);
    kvs__checkup(NULL, &b);
    if (b.failed) {
        kvs_refuse(req, 503, "not_ready", "this server is out of memory");
    } else {
        kvs_respond(req, 200, "application/json",
                    kvs_slice_str(kvs_arena_xstrdup(&req->arena, kvs_buf_slice(&b))));
    }
    kvs_buf_fini(&b);
}

static void look_await(void *arg)
{
    struct kvs_request *req = arg;
    const struct look *l = req->state;

    if (atomic_load(&done) >= l->number) {
        respond(req);
    } else if (kvs__mono_ns() >= l->end_ns) {
        kvs_refuse(req, 503, "not_ready", "this server is still checking its files");
    } else {
        (void)kvs__timer_start(POLL_MS, 0, look_await, req);
        return;
    }
    kvs__request_complete(req);
}

void kvs__look_handle(void *self, struct kvs_request *req)
{
    struct look *l = kvs_arena_xcalloc(&req->arena, sizeof *l);

    (void)self;
    l->number = atomic_fetch_add(&wanted, 1) + 1;
    l->end_ns = kvs__mono_ns() + PATIENCE_NS;
    req->state = l;
    if (kvs__ready_changed != NULL) {
        kvs__ready_changed(); /* wakes the main thread */
    }
    look_await(req);
}
