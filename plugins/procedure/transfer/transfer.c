/* SPDX-License-Identifier: MIT
 *
 * procedure-transfer: a sample of the kind `procedure`. It moves an amount from one account to
 * another. An account is an item whose value is a decimal number; a missing one has 0.
 *
 *   input            output
 *   alice bob 30     70 30      both balances afterwards; 409 if alice has too little
 *   alice bob        70 30      only reads, so it also works with procedures.read */
#include <inttypes.h>
#include <stdio.h>

#include "kvs/procedure.h"

struct account {
    struct kvs_slice name;
    uint64_t balance;
};

static int account_read(struct kvs_txn *txn, struct account *a, struct kvs_error *err)
{
    struct kvs_txn_item item;

    a->balance = 0;
    if (txn->get(txn, a->name, &item) && kvs_u64_parse(item.value, &a->balance) != 0) {
        return kvs_err(err, KVS_ECONFLICT, "an account is not a number");
    }
    return 0;
}

static int account_write(struct kvs_txn *txn, const struct account *a)
{
    struct kvs_txn_item item = {.key = a->name, .content_type = kvs_slice_str("text/plain")};
    char text[24];

    (void)snprintf(text, sizeof text, "%" PRIu64, a->balance);
    item.value = kvs_slice_str(text);
    return txn->put(txn, &item, 0);
}

static int move(struct kvs_txn *txn, struct account *from, struct account *to, uint64_t amount,
                struct kvs_error *err)
{
    int rc;

    if (from->balance < amount || amount > UINT64_MAX - to->balance) {
        return kvs_err(err, KVS_ECONFLICT, "the balances do not allow this transfer");
    }
    from->balance -= amount;
    to->balance += amount;
    rc = account_write(txn, from);
    /* Needless for two writes, but a procedure that loops over many items would do this. */
    if (txn->pace(txn) == KVS_PACE_STOP) {
        return KVS_ECANCELED;
    }
    return rc != 0 ? rc : account_write(txn, to); /* if it fails, the first write is undone */
}

static int transfer_run(void *self, struct kvs_txn *txn, struct kvs_slice input,
                        struct kvs_buf *output, struct kvs_error *err)
{
    struct account from, to;
    uint64_t amount = 0;
    int rc;

    (void)self;
    from.name = kvs_list_next(&input, ' ');
    to.name = kvs_list_next(&input, ' ');
    if (from.name.len == 0 || to.name.len == 0 || kvs_slice_eq(from.name, to.name) ||
        (input.len > 0 && kvs_u64_parse(input, &amount) != 0)) {
        return kvs_err(err, KVS_EINVAL, "send two accounts and an amount: alice bob 30");
    }
    if (account_read(txn, &from, err) != 0 || account_read(txn, &to, err) != 0) {
        return KVS_ECONFLICT;
    }
    rc = amount == 0 ? 0 : move(txn, &from, &to, amount, err);
    kvs_buf_printf(output, "%" PRIu64 " %" PRIu64 "\n", from.balance, to.balance);
    return rc;
}

static const struct kvs_procedure_ops ops = {.size = sizeof ops,
                                             .content_type = "text/plain",
                                             .example = "alice bob 0",
                                             .run = transfer_run};

static int transfer_init(const struct kvs_host *host, const void *conf, void **ret_self,
                         struct kvs_error *err)
{
    (void)conf;
    (void)err;
    *ret_self = (void *)(uintptr_t)host; /* it has no state, but an instance must not be NULL */
    return 0;
}

static void transfer_fini(void *self)
{
    (void)self;
}

KVS_PLUGIN(.kind = KVS_KIND_PROCEDURE, .caps = KVS_CAP_ANY_THREAD, .name = "transfer",
           .version = "1.0.0", .summary = "a sample: moves amounts between items", .ops = &ops,
           .init = transfer_init, .fini = transfer_fini);
