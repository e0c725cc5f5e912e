/* SPDX-License-Identifier: MIT
 *
 * Head and parts of a large key of Redis, as an import or a check meets them. The first byte
 * chooses a type and a packing, and every four after it damage an item. A key that is verified must
 * be readable, and one that was salvaged must be verified. */
#include <stdlib.h>

#include "kvs/mock.h"
#include "redis.h"

#define DAMAGES_MAX 8u
#define VALUE_MAX   4096u
#define EACH(call)  "EVAL \"for i = 1, 135 do redis.call(" call ") end\" 0\n"

const struct kvs_plugin *kvs_plugin_entry(void);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char *const FILLS[] = {
    EACH("'sadd', 'k', i") "EVAL \"redis.call('sadd', 'k', ('m'):rep(600))\" 0",
    EACH("'hset', 'k', i, i") "HEXPIRE k 9000 FIELDS 3 1 2 3",
    EACH("'zadd', 'k', i, i") "ZUNIONSTORE k 1 k",
    EACH("'rpush', 'k', i, i") "LPOP k 9",
    EACH("'xadd', 'k', i, 'f', i") "XGROUP CREATE k g 0\nXREADGROUP GROUP g a COUNT 3 STREAMS k >",
    "SETRANGE k 20000000 a\nSETRANGE k 1023 b",
};

static const char *const LEAF_FILLS[] = {
    EACH("'sadd', 'k', i % 50 == 0 and ('m'):rep(4 * i) or i"),
    EACH("'hset', 'k', 'f' .. i, i") "HEXPIRE k 9000 FIELDS 2 f1 f2",
    EACH("'zadd', 'k', i / 2, i") "ZUNIONSTORE k 1 k",
    EACH("'zadd', 'k', i / 2, i % 100"),
};

/* They may fail on a damaged key, but must not crash or hang. */
static const char WRITES[] = "SADD k a b c 1000\nSPOP k 90\nHSET k f1 x a b\nHDEL k f3 f4 f5\n"
                             "ZADD k 9 a 1 50\nZRANK k 70\nZSCAN k 99\nZREMRANGEBYRANK k 5 60";

struct world {
    struct kvs_mock_partition *partition;
    const struct kvs_procedure_ops *ops;
    void *self, *state;
    struct kvs_buf output;
    uint32_t flags;
};

static void must(int is_true)
{
    if (!is_true) {
        abort();
    }
}

static void run(struct world *w, const char *commands)
{
    kvs_buf_clear(&w->output);
    (void)w->ops->run(w->state, kvs_mock_txn_begin(w->partition, w->flags, 0),
                      kvs_slice_str(commands), &w->output, NULL); /* a removal may be under way */
}

/* The bytes are the number of the item from the end, or 0 for the head; what is done; a place; and
 * a byte. */
static void damage(struct kvs_txn *txn, const uint8_t how[4])
{
    char key[KVS_KEY_SIZE_MAX], value[VALUE_MAX] = {0};
    struct kvs_txn_cursor at;
    struct kvs_txn_item item;
    int more = txn->seek(txn, &at, kvs_slice("", 0), kvs_slice(NULL, 0),
                         how[0] == 0 ? 0 : KVS_WALK_BACKWARD);

    for (uint32_t i = 1; more && i < how[0]; i++) {
        more = txn->next(txn, &at);
    }
    if (!more || at.item.value.len >= sizeof value) {
        return;
    }
    item = at.item;
    item.key.ptr = memcpy(key, item.key.ptr, item.key.len);
    item.value.ptr = memcpy(value, item.value.ptr, item.value.len);
    must(txn->del(txn, item.key) == 0);
    switch (how[1] % 5) {
    case 0:
        return;
    case 1:
        value[how[2] % (item.value.len + 1)] = (char)how[3];
        break;
    case 2:
        item.value.len = how[2];
        break;
    case 3:
        key[how[2] % item.key.len] = (char)how[3];
        break;
    default:
        item.key.len -= how[2] % item.key.len;
    }
    must(txn->put(txn, &item, 0) == 0);
}

static int head_find(const struct world *w, struct kvs_txn *txn, struct kvs_txn_item *ret)
{
    return txn->peek(txn, kvs_slice_str("k"), ret) &&
           w->ops->layout->describe(w->self, ret, &(struct kvs_head){0}) > 0;
}

static void judge(struct world *w, struct kvs_txn *txn)
{
    const struct kvs_layout *l = w->ops->layout;
    struct kvs_txn_item head;

    if (!head_find(w, txn, &head)) {
        return;
    }
    if (l->verify(w->state, txn, &head, NULL) != 0) {
        if (l->salvage(w->state, txn, &head, NULL) != 0) {
            return;
        }
        must(!head_find(w, txn, &head) || l->verify(w->state, txn, &head, NULL) == 0);
    }
    run(w,
        "GETRANGE k 0 9\nSMEMBERS k\nHGETALL k\nZRANGE k 0 -1\nLRANGE k 0 -1\nXINFO STREAM k FULL");
    must(w->output.len == 0 || strncmp(w->output.ptr, "-ERR this key is damaged", 24) != 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct redis_conf CONF = {1, 60000, 1 << 20, 60000, 100};
    struct kvs_mock *mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1, .loop_count = 1});
    const struct kvs_plugin *plugin = kvs_plugin_entry();
    struct world w = {.partition = kvs_mock_partition_new(mock), .ops = plugin->ops};
    struct kvs_txn_item head;
    struct kvs_txn *txn;

    must(plugin->init(kvs_mock_host(mock), &CONF, &w.self, NULL) == 0);
    w.state = w.ops->open(w.self);
    kvs_buf_init(&w.output, kvs_mock_host(mock), &redis_memory);
    w.flags = size > 0 && data[0] > INT8_MAX ? KVS_TXN_LEAVES : 0;
    run(&w, w.flags != 0 ? LEAF_FILLS[data[0] % KVS_ARRAY_COUNT(LEAF_FILLS)]
                         : FILLS[size == 0 ? 0 : data[0] % KVS_ARRAY_COUNT(FILLS)]);
    txn = kvs_mock_txn_begin(w.partition, w.flags, 0);
    must(head_find(&w, txn, &head));
    for (size_t i = 0; i < DAMAGES_MAX && 4 * i + 4 < size; i++) {
        damage(txn, data + 1 + 4 * i);
    }
    if (w.flags != 0 && size % 2 == 0) {
        run(&w, WRITES);
        txn = kvs_mock_txn_begin(w.partition, w.flags, 0);
    }
    judge(&w, txn);
    kvs_buf_fini(&w.output);
    w.ops->close(w.state);
    plugin->fini(w.self);
    kvs_mock_partition_free(w.partition);
    kvs_mock_free(mock);
    return 0;
}
