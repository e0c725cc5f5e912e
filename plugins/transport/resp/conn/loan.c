/* SPDX-License-Identifier: MIT
 *
 * Large replies are sent from the response of storage, since a copy would double their memory; see
 * conn.h. Their last byte is in `output`, so that is empty only when all has been sent. */
#include "conn.h"

struct loan {
    struct remains remains;
    size_t size;
    uint32_t holds;
};

void remains_free(struct remains *r)
{
    if (r->body_free != NULL) {
        r->body_free(r->body_arg);
    }
    kvs_arena_fini(&r->arena);
}

struct loan *loan_new(struct remains take_remains, size_t size)
{
    struct loan *l = kvs_xcalloc(take_remains.arena.host, &resp_memory, sizeof *l);

    *l = (struct loan){take_remains, size, 1};
    return l;
}

void loan_release(struct loan *l)
{
    const struct kvs_host *host = l->remains.arena.host;

    if (--l->holds == 0) {
        remains_free(&l->remains);
        kvs_free(host, &resp_memory, l, sizeof *l);
    }
}

void loan_take(struct conn *c, struct loan *l, struct kvs_slice *replies)
{
    l->holds++;
    c->lent = (struct lent){l, kvs_slice(replies->ptr, replies->len - 1), l->size};
    *replies = kvs_slice(replies->ptr + replies->len - 1, 1);
}

void loan_end(struct conn *c)
{
    if (c->lent.loan != NULL) {
        loan_release(c->lent.loan);
        c->lent = (struct lent){0};
    }
}
