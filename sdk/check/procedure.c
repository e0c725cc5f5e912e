/* SPDX-License-Identifier: MIT
 *
 * The contract of kind `procedure`; see kvs/procedure.h. The inputs are variations of the plugin's
 * example. Closing the world shows whether any call has left memory behind. */
#include <stdlib.h>

#include "check.h"
#include "large_keys.h"

#define UPKEEPS_MAX 10000u
#define OOM_MAX     2000u

static const struct kvs_mem_tag output_memory = {"check.output"};

static const struct kvs_procedure_ops *ops;
static struct world world;
static struct kvs_mock_partition *partition;
static void *state;

static void open_world(void)
{
    ops = check.plugin->ops;
    world_open(&world, 1, 1, 0);
    world_init(&world, check_conf(check.plugin, check.sets, check.set_count));
    world_start(&world);
    kvs_mock_enter(world.mock, 0);
    partition = kvs_mock_partition_new(world.mock);
    CHECK((ops->open == NULL) == (ops->close == NULL), "it has only one of open and close");
    CHECK(ops->open != NULL || (ops->upkeep == NULL && ops->removed == NULL),
          "upkeep and removed are never called without open");
    state = ops->open == NULL ? world.self : ops->open(world.self);
    CHECK(state != NULL, "open returns NULL");
}

static void close_world(void)
{
    if (ops->close != NULL) {
        ops->close(state);
    }
    kvs_mock_partition_free(partition);
    world_close(&world);
}

/* The input gets memory of its exact size, so that a sanitizer notices reads beyond it. */
static int run(struct kvs_slice input, uint32_t flags, int refusal)
{
    char *copy = memcpy(check_alloc(input.len), input.len == 0 ? "" : input.ptr, input.len);
    struct kvs_error err = {0};
    struct kvs_buf output;
    int rc;

    kvs_buf_init(&output, world.host, &output_memory);
    rc = ops->run(state, kvs_mock_txn_begin(partition, flags, refusal), kvs_slice(copy, input.len),
                  &output, &err);
    CHECK(rc <= 0 && strcmp(kvs_code_name(rc), "KVS_E?") != 0, "run returns %d, which is no code",
          rc);
    kvs_buf_fini(&output);
    free(copy);
    return rc;
}

static void check_example(void)
{
    open_world();
    CHECK_CODE(run(kvs_slice_str(ops->example), 0, 0), 0, "run of the example");
    close_world();
}

static void check_damaged_input(void)
{
    uint64_t random = 1;
    size_t len;
    char *input;

    open_world();
    len = strlen(ops->example);
    input = check_alloc(len);
    for (size_t cut = 0; cut < len; cut++) {
        (void)run(kvs_slice(ops->example, cut), 0, 0);
    }
    for (size_t i = 0; i < 8 * len; i++) {
        memcpy(input, ops->example, len);
        input[i % len] = (char)kvs_random_next(&random);
        (void)run(kvs_slice(input, len), 0, 0);
    }
    free(input);
    close_world();
}

static void check_refused_writes(void)
{
    static const int CODES[] = {KVS_ETOOBIG, KVS_ETOOMANY, KVS_ENOMEM, KVS_ENOSPC, KVS_ECANCELED};

    open_world();
    (void)run(kvs_slice_str(ops->example), KVS_TXN_READ_ONLY, 0);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CODES); i++) {
        (void)run(kvs_slice_str(ops->example), 0, CODES[i]);
    }
    CHECK_CODE(run(kvs_slice_str(ops->example), 0, 0), 0, "run after refused writes");
    close_world();
}

static void check_out_of_memory(void)
{
    int has_fired = 1;

    open_world();
    for (uint64_t nth = 1; has_fired && nth < OOM_MAX; nth++) {
        kvs_mock_fail_alloc(world.mock, nth, 1);
        (void)run(kvs_slice_str(ops->example), 0, 0);
        has_fired = kvs_mock_fault_fired(world.mock);
        kvs_mock_fail_alloc(world.mock, 0, 0);
    }
    close_world();
}

static void check_upkeep(void)
{
    uint32_t calls = 0;

    open_world();
    if (ops->upkeep == NULL) {
        check_skip("it has no upkeep");
    }
    (void)run(kvs_slice_str(ops->example), 0, 0);
    while (ops->upkeep(state, kvs_mock_txn_begin(partition, 0, 0))) {
        CHECK(++calls < UPKEEPS_MAX, "upkeep has more to do after %u calls", calls);
    }
    close_world();
}

/* ---- large keys ------------------------------------------------------------------------------ */

struct sample {
    const struct kvs_layout *layout;
    struct kvs_txn *txn;
    struct kvs_txn_cursor at; /* the head */
    struct kvs_head told;
    struct kvs_slice parts; /* their prefix */
    char room[ID_KEY_MAX];
};

static void sample_find(struct sample *s)
{
    s->txn = kvs_mock_txn_begin(partition, 0, 0);
    for (int more = s->txn->seek(s->txn, &s->at, kvs_slice("", 0), kvs_slice(NULL, 0), 0); more;
         more = s->txn->next(s->txn, &s->at)) {
        const struct kvs_txn_item *head = &s->at.item;

        s->told = (struct kvs_head){.name = head->key};
        if (layout_role(s->layout, head->key, head->content_type) == ITEM_DESCRIBED &&
            s->layout->describe(world.self, head, &s->told) > 0) {
            CHECK(s->told.id.len == s->layout->id_size && s->told.id.ptr >= head->value.ptr &&
                      s->told.id.ptr + s->told.id.len <= head->value.ptr + head->value.len,
                  "describe returns an id that is not within the value, or lacks id_size");
            s->parts = id_key(s->layout->part_prefix, s->told.id, s->room);
            return;
        }
    }
    CHECK(0, "there is no large key: the example must write one with at least two parts");
}

static void sample_open(struct sample *s)
{
    const struct kvs_layout *l;

    open_world();
    s->layout = l = ops->layout;
    if (l == NULL) {
        check_skip("it has no layout");
    }
    CHECK(layout_flaw(l) == NULL, "in its layout, %s", layout_flaw(l));
    CHECK(l->describe != NULL && l->verify != NULL && l->install != NULL && l->salvage != NULL &&
              ops->removed != NULL && ops->upkeep != NULL,
          "a layout needs all its functions, and removed and upkeep");
    (void)run(kvs_slice_str(ops->example), 0, 0);
    sample_find(s);
}

static void check_torn_key(void)
{
    struct kvs_txn_cursor part;
    struct kvs_error err;
    struct sample s;

    sample_open(&s);
    CHECK_CODE(s.layout->verify(state, s.txn, &s.at.item, &err), 0, "verify of a whole key");
    CHECK_CODE(s.layout->install(state, s.txn, &s.at.item, &err), 0, "install");
    CHECK(s.txn->seek(s.txn, &part, s.parts, kvs_slice(NULL, 0), 0), "the key has no parts");
    CHECK_CODE(s.txn->del(s.txn, part.item.key), 0, "the delete of a part");
    CHECK_CODE(s.layout->verify(state, s.txn, &s.at.item, &err), KVS_ECORRUPT,
               "verify of a torn key");
    CHECK_CODE(s.layout->salvage(state, s.txn, &s.at.item, &err), 0, "salvage");
    sample_find(&s);
    CHECK_CODE(s.layout->verify(state, s.txn, &s.at.item, &err), 0, "verify after salvage");
    close_world();
}

static void check_damaged_head(void)
{
    uint64_t random = 1;
    struct kvs_error err;
    struct sample s;

    sample_open(&s);
    for (size_t i = 1; i < 32 * s.at.item.value.len; i++) {
        struct kvs_txn_item head = s.at.item;
        size_t len = i < head.value.len ? i : head.value.len;
        char *copy = memcpy(check_alloc(len), head.value.ptr, len);

        if (i >= head.value.len) {
            copy[i % len] = (char)kvs_random_next(&random);
        }
        head.value = kvs_slice(copy, len);
        if (s.layout->describe(world.self, &head, &s.told) > 0) {
            int rc = s.layout->verify(state, s.txn, &head, &err);

            CHECK(rc == 0 || rc == KVS_ECORRUPT, "verify returns %d", rc);
        }
        free(copy);
    }
    close_world();
}

static int outlasts_upkeep(struct sample *s)
{
    struct kvs_txn_cursor part;

    for (uint32_t i = 0; i < UPKEEPS_MAX; i++) {
        (void)ops->upkeep(state, kvs_mock_txn_begin(partition, 0, 0));
    }
    return s->txn->seek(s->txn, &part, s->parts, kvs_slice(NULL, 0), 0);
}

static void check_lease(void)
{
    struct kvs_txn_item lease = {.value = {"", 0}, .content_type = kvs_slice_str(KVS_PART_TYPE)};
    char room[ID_KEY_MAX];
    struct sample s;

    sample_open(&s);
    lease.key = id_key(KVS_LEASE_PREFIX, s.told.id, room);
    CHECK_CODE(s.txn->put(s.txn, &lease, 0), 0, "the put of a lease");
    CHECK_CODE(s.txn->del(s.txn, s.at.item.key), 0, "the delete of the head");
    CHECK(outlasts_upkeep(&s), "upkeep deletes parts that have a lease");
    CHECK_CODE(s.txn->del(s.txn, lease.key), 0, "the delete of the lease");
    CHECK(!outlasts_upkeep(&s), "upkeep leaves parts that have neither a head nor a lease");
    close_world();
}

const struct check_case check_procedure_cases[] = {
    {"its example succeeds", check_example},
    {"truncated or damaged input ends with a response or a code", check_damaged_input},
    {"it works again after writes were refused", check_refused_writes},
    {"it frees everything when allocations fail", check_out_of_memory},
    {"upkeep comes to an end", check_upkeep},
    {"a large key that lacks a part is noticed and salvaged", check_torn_key},
    {"a damaged head is refused or verified", check_damaged_head},
    {"parts without a head last as long as their lease", check_lease},
    {NULL, NULL},
};
