/* SPDX-License-Identifier: MIT
 *
 * Reads an item, changes its value and writes it back; see kvs_item_update in kvs/client.h. */
#include "client_private.h"

struct update {
    struct kvs_client *client;
    const char *table;
    const struct kvs_op *op;
    uint64_t deadline_ms;
};

static uint64_t time_left_ms(const struct update *u)
{
    uint64_t now = wire_now_ms();

    return u->deadline_ms > now ? u->deadline_ms - now : 1;
}

static int has_index(const char *const *index, struct kvs_slice name)
{
    for (; index != NULL && index[0] != NULL && index[1] != NULL; index += 2) {
        if (kvs_slice_eq_str(name, index[0])) {
            return 1;
        }
    }
    return 0;
}

/* Copies the members of the object that `r` has just opened, except those that `index` has. They
 * are copied as text, so numbers keep all their digits. */
static int copy_indexes(struct kvs_json_reader *r, const char *const *index, struct kvs_buf *to)
{
    struct kvs_json_value v;
    struct kvs_slice name;
    uint32_t n = 0;
    int more;

    while ((more = kvs_json_member(r, &n, &name)) > 0) {
        const char *begin = r->at;

        if (kvs_json_read(r, &v) != 0 || kvs_json_skip(r, &v) != 0) {
            return KVS_EPEER;
        }
        if (!has_index(index, name)) {
            kvs_buf_append_str(to, to->len > 0 ? "," : "");
            kvs_json_str(to, name);
            kvs_buf_append_str(to, ":");
            kvs_buf_append(to, begin, (size_t)(r->at - begin));
        }
    }
    return more < 0 ? KVS_EPEER : 0;
}

/* Writes the index entries that the item keeps, as members of a JSON object. */
static int kept_indexes(struct record *read, const char *const *index, struct kvs_buf *to)
{
    struct kvs_json_reader r;
    struct kvs_json_value v;
    struct kvs_slice name;
    uint32_t n = 0;
    int rc;

    kvs_json_begin(&r, read->r.item.json, &read->arena);
    rc = kvs_json_read(&r, &v);
    while (rc == 0 && kvs_json_member(&r, &n, &name) > 0) {
        rc = kvs_json_read(&r, &v);
        if (rc == 0 && v.type == KVS_JSON_OBJECT && kvs_slice_eq_str(name, "indexes")) {
            rc = copy_indexes(&r, index, to);
        } else if (rc == 0) {
            rc = kvs_json_skip(&r, &v);
        }
    }
    if (to->failed) {
        return KVS_ENOMEM;
    }
    return rc == 0 ? 0 : KVS_EPEER;
}

/* Keeps the deadline of the item, unless the time to live of the table extends it. */
static void keep_deadline(const struct update *u, const struct kvs_item *old, struct kvs_op *put)
{
    const struct table *t = within_table(&u->client->map, u->table);
    uint64_t table_ttl_ms = t == NULL ? 0 : t->ttl_ms;

    if (old->expires_at_ms == 0) {
        put->ttl_ms = KVS_TTL_NONE;
    } else if (table_ttl_ms == 0 || old->expires_at_ms > wire_unix_ms() + table_ttl_ms) {
        put->expires_at_ms = old->expires_at_ms;
    }
}

/* Writes the value if the item is still the one that was read. */
static int write_back(const struct update *u, struct kvs_result *read, struct kvs_slice value,
                      struct kvs_result **ret_result)
{
    struct kvs_op put = *u->op;
    struct waiter w = {NULL};
    struct kvs_buf indexes;
    int rc = 0;

    put.kind = KVS_OP_PUT;
    put.value = value;
    put.idempotency_key = NULL;
    put.timeout_ms = time_left_ms(u);
    put.flags = read->code == 0 ? 0 : KVS_OP_IF_ABSENT;
    put.if_version = read->code == 0 ? read->item.version : NULL;
    if ((u->op->flags & KVS_OP_AS_PUT) != 0) {
        return kvs_item_run(u->client, u->table, &put, ret_result);
    }
    kvs_buf_init(&indexes, &client_heap, &client_memory);
    if (read->code == 0) {
        put.content_type = put.content_type == NULL ? read->item.content_type : put.content_type;
        if (put.ttl_ms == 0 && put.expires_at_ms == 0) {
            keep_deadline(u, &read->item, &put);
        }
        rc = kept_indexes((struct record *)(void *)read, put.index, &indexes);
    }
    if (rc == 0) {
        rc = single_start(u->client, u->table, &put, kvs_buf_slice(&indexes), waiter_done, &w);
    }
    kvs_buf_fini(&indexes);
    return waiter_wait(u->client, rc, &w, ret_result);
}

/* Reads, changes and writes once. Sets *ret_result in any case. */
static int run_round(struct update *u, kvs_update_fn change, void *arg,
                     struct kvs_result **ret_result)
{
    const struct kvs_op get = {.kind = KVS_OP_GET,
                               .flags = OP_ENVELOPE | (u->op->flags & KVS_OP_IF_ABSENT),
                               .if_version = u->op->if_version, /* op_check refuses conditions */
                               .clauses = u->op->clauses,
                               .key = u->op->key,
                               .partition_key = u->op->partition_key,
                               .timeout_ms = time_left_ms(u)};
    struct kvs_slice value = {NULL, 0};
    struct kvs_result *read;
    uint64_t began_ms;
    int rc = kvs_item_run(u->client, u->table, &get, &read);

    *ret_result = read;
    if (rc != 0 && strcmp(read->problem, "not_found") != 0) {
        return rc;
    }
    began_ms = wire_now_ms();
    if (!change(arg, rc == 0 ? &read->item : NULL, &value)) {
        read->code = 0;
        read->problem = read->detail = "";
        return 0;
    }
    u->deadline_ms += wire_now_ms() - began_ms;
    rc = write_back(u, read, value, ret_result);
    kvs_result_free(read);
    return rc;
}

int kvs_item_update(struct kvs_client *c, const char *table, const struct kvs_op *op,
                    kvs_update_fn change, void *arg, struct kvs_result **ret_result)
{
    uint64_t timeout_ms = client_timeout_ms(c, op->timeout_ms), now = wire_now_ms();
    uint64_t give_up_ms = now + timeout_ms * 2 / 3; /* later, another round has too little time */
    struct update u = {.client = c, .table = table, .op = op, .deadline_ms = now + timeout_ms};
    struct kvs_result *r = NULL;
    int rc;

    do {
        kvs_result_free(r);
        rc = run_round(&u, change, arg, &r);
    } while (rc == KVS_EPRECONDITION && wire_now_ms() <= give_up_ms);
    result_hand_over(r, ret_result);
    return rc;
}
