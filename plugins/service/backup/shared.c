/* SPDX-License-Identifier: MIT
 *
 * A store for all jobs of a crew; see crew.h. Each request borrows a twin of the real store. */
#include "archive/store_private.h"
#include "crew.h"

/* An upload beyond this keeps the baton, so that no further files are filled meanwhile. */
#define SENDING_BYTES_MAX (32u << 20)

struct shared {
    struct store store; /* must be the first member */
    struct crew *crew;
    struct store *real; /* makes no requests, so it can always be copied */
    struct store *idle[CREW_MAX];
    size_t idle_count, sending_bytes;
};

struct loan {
    struct shared *from;
    struct store *twin;
    size_t bytes;
    int has_paused;
};

static int borrow(struct store *store, size_t bytes, struct loan *ret, struct kvs_error *err)
{
    struct shared *s = (struct shared *)store;
    int rc = s->idle_count > 0 ? 0 : store_open_twin(s->real, &s->idle[0], err);

    if (rc != 0) {
        return rc;
    }
    s->idle_count -= s->idle_count > 0;
    s->sending_bytes += bytes;
    *ret = (struct loan){s, s->idle[s->idle_count], bytes, s->sending_bytes <= SENDING_BYTES_MAX};
    if (ret->has_paused) {
        crew_pause(s->crew);
    }
    return 0;
}

static int give_back(const struct loan *l, int rc)
{
    if (l->has_paused) {
        crew_resume(l->from->crew);
    }
    l->from->sending_bytes -= l->bytes;
    l->from->idle[l->from->idle_count++] = l->twin;
    return rc;
}

static int shared_get(struct store *s, const char *name, struct kvs_buf *out, struct kvs_error *err)
{
    struct loan l;
    int rc = borrow(s, 0, &l, err);

    return rc != 0 ? rc : give_back(&l, store_get(l.twin, name, out, err));
}

static int shared_put(struct store *s, const char *name, struct kvs_slice bytes,
                      enum store_mode mode, struct kvs_error *err)
{
    struct loan l;
    int rc = borrow(s, bytes.len, &l, err);

    return rc != 0 ? rc : give_back(&l, store_put(l.twin, name, bytes, mode, err));
}

static int shared_remove(struct store *s, const char *name, struct kvs_error *err)
{
    struct loan l;
    int rc = borrow(s, 0, &l, err);

    return rc != 0 ? rc : give_back(&l, store_remove(l.twin, name, err));
}

static int shared_list(struct store *s, const char *folder, const char *after, size_t max,
                       struct kvs_buf *out, struct kvs_error *err)
{
    struct loan l;
    int rc = borrow(s, 0, &l, err);

    return rc != 0 ? rc : give_back(&l, l.twin->ops->list(l.twin, folder, after, max, out, err));
}

static int shared_measure(struct store *s, const char *folder, struct kvs_buf *cursor,
                          uint64_t *bytes, struct kvs_error *err)
{
    struct loan l;
    int rc = borrow(s, 0, &l, err);

    return rc != 0 ? rc : give_back(&l, store_measure(l.twin, folder, cursor, bytes, err));
}

static void shared_close(struct store *store)
{
    struct shared *s = (struct shared *)store;

    while (s->idle_count > 0) {
        store_close(s->idle[--s->idle_count]);
    }
    store_close(s->real);
    kvs_free(store->host, &store_memory, s, sizeof *s);
}

int store_share(struct crew *c, struct store **store, struct kvs_error *err)
{
    static const struct store_ops OPS = {shared_get,  shared_put,     shared_remove,
                                         shared_list, shared_measure, shared_close};
    struct shared *s = kvs_alloc((*store)->host, &store_memory, sizeof *s);

    if (s == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    *s = (struct shared){.store = **store, .crew = c, .real = *store};
    s->store.ops = &OPS;
    *store = &s->store;
    return 0;
}
