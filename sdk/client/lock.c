/* SPDX-License-Identifier: MIT
 *
 * Implements locks; see kvs/client.h. protocol.md describes the protocol. */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "client_private.h"

#define TTL_MS     15000u
#define TTL_MIN_MS 1000u
/* A failed renewal is repeated after a tenth of the usual interval. */
#define AGAIN_PART      10u
#define LATE_GRANTS_MAX 3u

/* All times are those of lease_now_ms. */
struct kvs_lease {
    struct kvs_lease *next, **at; /* links in the client's list */
    struct kvs_client *client;
    uint32_t generation;  /* of the process that holds the lock */
    struct record *texts; /* owns the copies of table and op */
    const char *table;
    /* The renewal. It has an idempotency key if the outcome of the previous one is unknown. */
    struct kvs_op op;
    char version[72], key[129], fence[48];
    uint64_t renew_ms; /* when to renew it next */
    uint64_t valid_ms; /* no other client can get the lock before this time; 0: the lock is lost */
    uint64_t sent_ms;  /* when the latest renewal was first sent */
    int is_renewing;   /* a renewal is in progress */
    int is_gone;       /* the item is missing, or no longer ours */
};

/* Unlike the clock of deadlines, this one also runs while the machine is suspended. */
static uint64_t lease_now_ms(void)
{
    struct timespec t;

    (void)clock_gettime(CLOCK_BOOTTIME, &t);
    return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / CLIENT_NS_PER_MS;
}

uint64_t kvs_lease_left_ms(const struct kvs_lease *l)
{
    uint64_t now = lease_now_ms();

    return l->valid_ms > now && l->generation == process_generation() ? l->valid_ms - now : 0;
}

const char *kvs_lease_fence(const struct kvs_lease *l)
{
    return l->fence;
}

/* Starts a call that kvs_client_interrupt does not end. */
static int start_shielded(struct kvs_lease *l, struct kvs_op op, uint64_t timeout_ms,
                          kvs_done_fn done, void *arg)
{
    struct kvs_client *c = l->client;
    int rc;

    op.timeout_ms = timeout_ms < c->conf.timeout_ms ? timeout_ms : c->conf.timeout_ms;
    c->shields = 1;
    rc = kvs_item_start(c, l->table, &op, done, arg);
    c->shields = 0;
    return rc;
}

/* ---- renewing -------------------------------------------------------------------------------- */

static void wake_at(struct kvs_client *c, uint64_t at_ms)
{
    uint64_t now = lease_now_ms(), due_ms = wire_now_ms() + (at_ms > now ? at_ms - now : 0);

    c->lease_due_ms = due_ms < c->lease_due_ms ? due_ms : c->lease_due_ms;
    if (c->polled) {
        wire_wake(c, due_ms * CLIENT_NS_PER_MS);
    }
}

static void renew_at(struct kvs_lease *l, uint64_t at_ms)
{
    l->renew_ms = at_ms;
    wake_at(l->client, at_ms);
}

/* Records that the lock is held, after a successful write that was sent at l->sent_ms. */
static void hold(struct kvs_lease *l)
{
    l->valid_ms = l->sent_ms + l->op.ttl_ms;
    renew_at(l, l->sent_ms + l->op.ttl_ms / 3);
}

static void on_renewed(void *arg, struct kvs_result *take_result)
{
    struct kvs_result *r = take_result;
    struct kvs_lease *l = arg;

    l->is_renewing = 0;
    l->is_gone = r->code == KVS_ENOTFOUND || r->code == KVS_EPRECONDITION;
    (void)snprintf(l->key, sizeof l->key, "%s", r->idempotency_key);
    l->op.idempotency_key = r->fate == KVS_FATE_UNKNOWN ? l->key : NULL;
    if (r->code == 0 && r->item.version != NULL) {
        (void)snprintf(l->version, sizeof l->version, "%s", r->item.version);
    }
    if (l->is_gone || kvs_lease_left_ms(l) == 0) {
        /* The user may already have seen that the lock is lost, so it must stay lost. */
        l->valid_ms = 0;
    } else if (r->code == 0) {
        hold(l);
    } else {
        renew_at(l, lease_now_ms() + l->op.ttl_ms / 3 / AGAIN_PART);
    }
    kvs_result_free(r);
}

/* Renews the item, or repeats a renewal whose outcome is unknown: only its response has the item's
 * version. */
static void renew(struct kvs_lease *l, uint64_t timeout_ms)
{
    uint64_t now = lease_now_ms();

    if (l->op.idempotency_key == NULL) {
        l->sent_ms = now;
    }
    l->is_renewing = start_shielded(l, l->op, timeout_ms, on_renewed, l) == 0;
    if (!l->is_renewing) {
        renew_at(l, now + l->op.ttl_ms / 3 / AGAIN_PART);
    }
}

void leases_turn(struct kvs_client *c, uint64_t now_ms)
{
    if (now_ms < c->lease_due_ms) {
        return;
    }
    c->lease_due_ms = UINT64_MAX;
    for (struct kvs_lease *l = c->leases; l != NULL; l = l->next) {
        if (kvs_lease_left_ms(l) == 0) {
            continue;
        }
        if (!l->is_renewing && lease_now_ms() >= l->renew_ms) {
            renew(l, l->op.ttl_ms / 3);
        }
        wake_at(c, l->is_renewing || l->renew_ms > l->valid_ms ? l->valid_ms : l->renew_ms);
    }
}

/* ---- taking and releasing -------------------------------------------------------------------- */

static void lease_free(struct kvs_lease *l)
{
    if (l != NULL) {
        if (l->texts != NULL) {
            kvs_result_free(&l->texts->r);
        }
        free(l);
    }
}

static struct kvs_lease *lease_new(struct kvs_client *c, const char *table, const struct kvs_op *op)
{
    struct kvs_lease *l = calloc(1, sizeof *l);

    if (l == NULL || (l->texts = record_new()) == NULL) {
        lease_free(l);
        return NULL;
    }
    l->client = c;
    l->generation = process_generation();
    l->table = record_text(l->texts, kvs_slice_str(table));
    l->op = (struct kvs_op){.kind = KVS_OP_TOUCH,
                            .key = op->key,
                            .partition_key = op->partition_key,
                            .if_version = l->version,
                            .acks = KVS_ACKS_ALL,
                            .ttl_ms = op->ttl_ms == 0 ? TTL_MS : op->ttl_ms};
    if (record_keep(l->texts, &l->op.key) | record_keep(l->texts, &l->op.partition_key)) {
        lease_free(l);
        return NULL;
    }
    return l;
}

/* If this fails, the item expires a little later. */
static int delete_item(struct kvs_lease *l, uint64_t timeout_ms)
{
    struct kvs_op op = l->op;
    struct waiter w = {NULL};
    int rc;

    op.kind = KVS_OP_DELETE;
    op.ttl_ms = 0;
    op.idempotency_key = NULL;
    rc = waiter_wait(l->client, start_shielded(l, op, timeout_ms, waiter_done, &w), &w, NULL);
    return rc == KVS_ENOTFOUND ? KVS_EPRECONDITION : rc;
}

/* Creates the item as soon as no other client holds the lock, or fails at until_ms. */
static struct kvs_result *create_item(struct kvs_lease *l, const struct kvs_op *op,
                                      uint64_t until_ms)
{
    struct kvs_op put = *op, gone = l->op;
    struct kvs_result *r;

    put.kind = KVS_OP_PUT;
    put.flags = KVS_OP_IF_ABSENT;
    put.if_version = put.idempotency_key = NULL;
    put.acks = KVS_ACKS_ALL;
    put.ttl_ms = l->op.ttl_ms;
    put.expires_at_ms = 0;
    gone.kind = KVS_OP_GET;
    gone.if_version = "*";
    for (;;) {
        uint64_t now;
        int rc;

        l->sent_ms = lease_now_ms();
        rc = kvs_item_run(l->client, l->table, &put, &r);
        now = lease_now_ms();
        if (rc != KVS_EPRECONDITION || now >= until_ms) {
            return r;
        }
        kvs_result_free(r);
        gone.wait_ms = until_ms - now;
        /* Other results do not matter, because the next put checks the condition. */
        if (kvs_item_run(l->client, l->table, &gone, &r) == KVS_ECANCELED) {
            return r;
        }
        kvs_result_free(r);
    }
}

/* Ask after the put: before it, the client may not have a map. */
static int table_evicts(const struct kvs_lease *l)
{
    const struct table *t = within_table(&l->client->map, l->table);

    return t != NULL && t->evicts;
}

/* Takes the lock, and again if less than half of its time is left when it is granted. */
static struct kvs_result *take(struct kvs_lease *l, const struct kvs_op *op)
{
    uint64_t now = lease_now_ms();
    uint64_t until_ms = op->wait_ms < UINT64_MAX - now ? now + op->wait_ms : UINT64_MAX;

    if (l->op.ttl_ms < TTL_MIN_MS || l->op.ttl_ms > CLIENT_TIMEOUT_MS_MAX) {
        return result_refusal(KVS_EINVAL, "malformed",
                              "the ttl of a lock must be between 1 second and 1 day");
    }
    if (op->clauses != NULL) {
        return result_refusal(KVS_EINVAL, "malformed", "a lock takes no where or select");
    }
    for (uint32_t late = 0; late < LATE_GRANTS_MAX; late++) {
        struct kvs_result *r = create_item(l, op, until_ms);

        if (r->code != 0) {
            return r;
        }
        (void)snprintf(l->version, sizeof l->version, "%s", r->item.version);
        if (table_evicts(l)) {
            kvs_result_free(r);
            (void)delete_item(l, l->op.ttl_ms); /* otherwise it expires */
            return result_refusal(KVS_EINVAL, "table_evicts",
                                  "the table evicts items, so a lock in it could have two holders. "
                                  "Keep locks in a table with when_full=refuse");
        }
        if (lease_now_ms() - l->sent_ms <= l->op.ttl_ms / 2) {
            return r;
        }
        kvs_result_free(r);
        (void)delete_item(l, l->op.ttl_ms);
    }
    return result_refusal(KVS_EBUSY, "lock_too_late",
                          "acquiring the lock took more than half of its ttl, three times. Use a "
                          "longer ttl");
}

/* Pads "3-1042" with zeros, so that versions can be compared as strings. */
static void set_fence(struct kvs_lease *l)
{
    char *dash;
    unsigned long long epoch = strtoull(l->version, &dash, 10);

    (void)snprintf(l->fence, sizeof l->fence, "%010llu-%020llu", epoch,
                   *dash == '-' ? strtoull(dash + 1, NULL, 10) : 0);
}

int kvs_lock(struct kvs_client *c, const char *table, const struct kvs_op *op,
             struct kvs_lease **ret_lease, struct kvs_result **ret_result)
{
    struct kvs_lease *l = lease_new(c, table, op);
    struct kvs_result *r = l == NULL ? record_no_memory() : take(l, op);
    int rc = r->code;

    result_hand_over(r, ret_result);
    if (l == NULL || rc != 0) {
        lease_free(l);
        return rc;
    }
    hold(l);
    set_fence(l);
    l->next = c->leases;
    l->at = &c->leases;
    if (l->next != NULL) {
        l->next->at = &l->next;
    }
    c->leases = l;
    *ret_lease = l;
    return 0;
}

static void await_renewal(struct kvs_lease *l)
{
    while (l->is_renewing) {
        client_turn(l->client, -1);
    }
}

/* Deletes the item even if the lock has expired here: a renewal may have been applied. */
static int release(struct kvs_lease *l)
{
    uint64_t left_ms = kvs_lease_left_ms(l), valid_ms = l->valid_ms;
    uint64_t timeout_ms = left_ms > l->op.ttl_ms / 3 ? left_ms : l->op.ttl_ms / 3;
    int rc;

    await_renewal(l);
    if (l->op.idempotency_key != NULL) {
        renew(l, timeout_ms);
        await_renewal(l);
    }
    rc = l->is_gone ? KVS_EPRECONDITION : delete_item(l, timeout_ms);
    if (left_ms == 0) {
        return KVS_EPRECONDITION;
    }
    /* Another version proves nothing if ours is unknown, or the release has outlasted the ttl. */
    if (rc == KVS_EPRECONDITION && (l->op.idempotency_key != NULL || lease_now_ms() >= valid_ms)) {
        return 0;
    }
    return rc;
}

int kvs_unlock(struct kvs_lease *take_lease)
{
    struct kvs_lease *l = take_lease;
    int rc;

    if (l == NULL) {
        return 0;
    }
    process_check_fork(l->client);
    *l->at = l->next;
    if (l->next != NULL) {
        l->next->at = l->at;
    }
    rc = l->generation == process_generation() ? release(l) : KVS_EPRECONDITION;
    lease_free(l);
    return rc;
}
