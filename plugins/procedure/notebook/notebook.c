/* SPDX-License-Identifier: MIT
 *
 * procedure-notebook: a sample of a procedure with large keys; see struct kvs_layout. A notebook is
 * a series of notes, each in an item of its own. To delete one, delete the item with its name.
 *
 *   input              output
 *   diary rain sun     2             adds notes, and returns how many there are
 *   diary              2 rain sun    only reads
 *
 *   item     key                               value
 *   head     the name                          the id; u64 number of notes, and of the next one
 *   marker   FF 42, id                         the name
 *   note     FF 50, id, number in hexadecimal  its text */
#include <inttypes.h>
#include <stdio.h>

#include "kvs/binary.h"
#include "kvs/procedure.h"

#define HEAD_TYPE     "application/x.notebook"
#define MARKER_PREFIX "\377B"
#define NOTE_PREFIX   "\377P"
#define ID_SIZE       12u
#define HEAD_SIZE     (ID_SIZE + 2 * sizeof(uint64_t))
#define ID_KEY_SIZE   (KVS_PART_PREFIX_SIZE + ID_SIZE)
#define NUMBER_SIZE   16u
#define STEPS_MAX     256u /* of one upkeep, and between two calls of `pace` */
#define NO_KEY        kvs_slice(NULL, 0)

static const struct kvs_mem_tag notebook_memory = {"procedure.notebook"};

struct notebook {
    struct kvs_txn_item head;
    char id[ID_SIZE];
    uint64_t count, next;
};

/* The state of a partition. */
struct shelf {
    const struct kvs_host *host;
    char swept[ID_SIZE]; /* `upkeep` continues at this id */
};

static struct kvs_slice key_of(const char *prefix, const char *id, char room[ID_KEY_SIZE])
{
    memcpy(room, prefix, KVS_PART_PREFIX_SIZE);
    memcpy(room + KVS_PART_PREFIX_SIZE, id, ID_SIZE);
    return kvs_slice(room, ID_KEY_SIZE);
}

static int part_put(struct kvs_txn *txn, struct kvs_slice key, struct kvs_slice value)
{
    return txn->put(txn, &(struct kvs_txn_item){key, value, kvs_slice_str(KVS_PART_TYPE), 0}, 0);
}

static int head_read(const struct kvs_txn_item *item, struct notebook *ret)
{
    *ret = (struct notebook){.head = *item};
    if (!kvs_slice_eq_str(item->content_type, HEAD_TYPE) || item->value.len != HEAD_SIZE) {
        return 0;
    }
    memcpy(ret->id, item->value.ptr, ID_SIZE);
    ret->count = kvs_get_u64(item->value.ptr + ID_SIZE);
    ret->next = kvs_get_u64(item->value.ptr + ID_SIZE + sizeof ret->count);
    return 1;
}

static int head_write(struct kvs_txn *txn, const struct notebook *n)
{
    char value[HEAD_SIZE] = "";
    const struct kvs_txn_item head = {n->head.key, kvs_slice(value, sizeof value),
                                      kvs_slice_str(HEAD_TYPE), n->head.expires_at_ms};

    memcpy(value, n->id, ID_SIZE);
    kvs_put_u64(value + ID_SIZE, n->count);
    kvs_put_u64(value + ID_SIZE + sizeof n->count, n->next);
    return txn->put(txn, &head, 0);
}

/* Sets n->count to the number of stored notes, and appends them to `output` unless that is NULL. */
static int notes_walk(struct kvs_txn *txn, struct notebook *n, struct kvs_buf *output)
{
    struct kvs_txn_cursor at;
    char room[ID_KEY_SIZE];

    n->count = 0;
    for (int more = txn->seek(txn, &at, key_of(NOTE_PREFIX, n->id, room), NO_KEY, 0); more;
         more = txn->next(txn, &at)) {
        if (output != NULL) {
            kvs_buf_append_str(output, " ");
            kvs_buf_append(output, at.item.value.ptr, at.item.value.len);
        }
        if (++n->count % STEPS_MAX == 0 && txn->pace(txn) == KVS_PACE_STOP) {
            return KVS_ECANCELED;
        }
    }
    return 0;
}

/* ---- calls ----------------------------------------------------------------------------------- */

static int notebook_begin(struct kvs_txn *txn, struct notebook *n)
{
    struct kvs_txn_item taken;
    char room[ID_KEY_SIZE];

    do {
        txn->choose_id(txn, n->head.key, n->id, ID_SIZE);
    } while (txn->peek(txn, key_of(MARKER_PREFIX, n->id, room), &taken));
    return part_put(txn, kvs_slice(room, sizeof room), n->head.key);
}

static int notes_add(struct kvs_txn *txn, struct notebook *n, struct kvs_slice words)
{
    char room[ID_KEY_SIZE + NUMBER_SIZE + 1];
    int rc = n->head.value.len == 0 ? notebook_begin(txn, n) : 0;

    (void)key_of(NOTE_PREFIX, n->id, room);
    while (rc == 0 && words.len > 0) {
        (void)snprintf(room + ID_KEY_SIZE, NUMBER_SIZE + 1, "%016" PRIx64, n->next++);
        rc = part_put(txn, kvs_slice(room, sizeof room - 1), kvs_list_next(&words, ' '));
        if (++n->count % STEPS_MAX == 0 && txn->pace(txn) == KVS_PACE_STOP) {
            rc = KVS_ECANCELED;
        }
    }
    return rc != 0 ? rc : head_write(txn, n);
}

static int notebook_run(void *state, struct kvs_txn *txn, struct kvs_slice input,
                        struct kvs_buf *output, struct kvs_error *err)
{
    struct notebook n = {.head.key = kvs_list_next(&input, ' ')};
    struct kvs_txn_item item;
    int rc;

    (void)state;
    if (n.head.key.len == 0 || n.head.key.ptr[0] == '\377') {
        return kvs_err(err, KVS_EINVAL, "send a name and notes: diary rain sun");
    }
    if (txn->get(txn, n.head.key, &item) && !head_read(&item, &n)) {
        return kvs_err(err, KVS_ECONFLICT, "this item is not a notebook");
    }
    rc = input.len > 0 ? notes_add(txn, &n, input) : 0;
    kvs_buf_printf(output, "%" PRIu64, n.count);
    return input.len > 0 || n.count == 0 ? rc : notes_walk(txn, &n, output);
}

/* ---- garbage --------------------------------------------------------------------------------- */

static int is_garbage(struct kvs_txn *txn, const char *id, struct kvs_slice name)
{
    struct kvs_txn_item item;
    char room[ID_KEY_SIZE];
    struct notebook n;

    if (txn->peek(txn, name, &item) && kvs_slice_eq_str(item.content_type, HEAD_TYPE) &&
        (!head_read(&item, &n) || memcmp(n.id, id, ID_SIZE) == 0)) {
        return 0;
    }
    return !txn->peek(txn, key_of(KVS_LEASE_PREFIX, id, room), &item);
}

static int garbage_delete(struct kvs_txn *txn, const char *id)
{
    struct kvs_txn_cursor at;
    char room[ID_KEY_SIZE];
    int more = txn->seek(txn, &at, key_of(NOTE_PREFIX, id, room), NO_KEY, 0), rc = 0;

    for (uint32_t i = 0; rc == 0 && more && i < STEPS_MAX; i++, more = txn->next(txn, &at)) {
        rc = txn->del(txn, at.item.key);
    }
    return rc != 0 || more ? rc : txn->del(txn, key_of(MARKER_PREFIX, id, room));
}

static int notebook_upkeep(void *state, struct kvs_txn *txn)
{
    struct shelf *s = state;
    struct kvs_txn_cursor at;
    char room[ID_KEY_SIZE];
    int more =
        txn->seek(txn, &at, kvs_slice_str(MARKER_PREFIX), key_of(MARKER_PREFIX, s->swept, room), 0);

    for (uint32_t i = 0; more && i < STEPS_MAX; i++, more = txn->next(txn, &at)) {
        if (at.item.key.len != ID_KEY_SIZE ||
            !kvs_slice_eq_str(at.item.content_type, KVS_PART_TYPE)) {
            continue;
        }
        memcpy(s->swept, at.item.key.ptr + KVS_PART_PREFIX_SIZE, ID_SIZE);
        if (is_garbage(txn, s->swept, at.item.value)) {
            return garbage_delete(txn, s->swept) == 0 ? KVS_UPKEEP_AT_LEISURE : KVS_UPKEEP_DONE;
        }
    }
    if (!more) {
        memset(s->swept, 0, ID_SIZE);
    }
    return KVS_UPKEEP_DONE;
}

static uint64_t notebook_removed(void *state, const struct kvs_txn_item *item)
{
    struct shelf *s = state;
    struct notebook n;

    if (!head_read(item, &n)) {
        return 0;
    }
    memcpy(s->swept, n.id, ID_SIZE);
    return n.count + 1;
}

/* ---- the layout ------------------------------------------------------------------------------ */

static int notebook_describe(void *self, const struct kvs_txn_item *item, struct kvs_head *ret)
{
    struct notebook n;

    (void)self;
    if (!head_read(item, &n)) {
        return kvs_slice_eq_str(item->content_type, HEAD_TYPE) ? KVS_ECORRUPT : 0;
    }
    ret->id = kvs_slice(item->value.ptr, ID_SIZE);
    ret->part_count = n.count;
    return 1;
}

static int notebook_verify(void *state, struct kvs_txn *txn, const struct kvs_txn_item *head,
                           struct kvs_error *err)
{
    struct notebook n;
    uint64_t count = head_read(head, &n) ? n.count : 0;
    int rc = notes_walk(txn, &n, NULL);

    (void)state;
    if (rc == 0 && n.count != count) {
        return kvs_err(err, KVS_ECORRUPT, "it has %" PRIu64 " of %" PRIu64 " notes", n.count,
                       count);
    }
    return rc;
}

static int notebook_install(void *state, struct kvs_txn *txn, const struct kvs_txn_item *head,
                            struct kvs_error *err)
{
    (void)state;
    (void)err;
    return txn->put(txn, head, 0);
}

static int notebook_salvage(void *state, struct kvs_txn *txn, const struct kvs_txn_item *head,
                            struct kvs_error *err)
{
    struct notebook n;
    int rc = head_read(head, &n) ? notes_walk(txn, &n, NULL) : 0;

    (void)state;
    if (rc == 0 && n.count == 0) {
        return kvs_err(err, KVS_ECORRUPT, "it has no notes");
    }
    n.next += n.count; /* it may have notes that are newer than its head */
    return rc != 0 ? rc : head_write(txn, &n);
}

static const struct kvs_layout layout = {.size = sizeof layout,
                                         .id_size = ID_SIZE,
                                         .head_type = HEAD_TYPE,
                                         .marker_prefix = MARKER_PREFIX,
                                         .part_prefix = NOTE_PREFIX,
                                         .describe = notebook_describe,
                                         .verify = notebook_verify,
                                         .install = notebook_install,
                                         .salvage = notebook_salvage};

/* ---- the plugin ------------------------------------------------------------------------------ */

static void *notebook_open(void *self)
{
    struct shelf *s = kvs_xcalloc(self, &notebook_memory, sizeof *s);

    s->host = self;
    return s;
}

static void notebook_close(void *state)
{
    struct shelf *s = state;

    kvs_free(s->host, &notebook_memory, s, sizeof *s);
}

static const struct kvs_procedure_ops ops = {.size = sizeof ops,
                                             .content_type = "text/plain",
                                             .example = "diary rain sun",
                                             .run = notebook_run,
                                             .open = notebook_open,
                                             .close = notebook_close,
                                             .upkeep = notebook_upkeep,
                                             .removed = notebook_removed,
                                             .layout = &layout};

static int notebook_init(const struct kvs_host *host, const void *conf, void **ret_self,
                         struct kvs_error *err)
{
    (void)conf;
    (void)err;
    *ret_self = (void *)(uintptr_t)host;
    return 0;
}

static void notebook_fini(void *self)
{
    (void)self;
}

KVS_PLUGIN(.kind = KVS_KIND_PROCEDURE, .caps = KVS_CAP_ANY_THREAD, .name = "notebook",
           .version = "1.0.0", .summary = "a sample: keys that consist of many items", .ops = &ops,
           .init = notebook_init, .fini = notebook_fini);
