/* SPDX-License-Identifier: MIT
 *
 * The contract of kind `procedure`; see kvs/procedure.h. The inputs are variations of the plugin's
 * example. Closing the world shows whether any call has left memory behind. */
#include <stdlib.h>

#include "check.h"
#include "kvs/procedure.h"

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

const struct check_case check_procedure_cases[] = {
    {"its example succeeds", check_example},
    {"truncated or damaged input ends with a response or a code", check_damaged_input},
    {"it works again after writes were refused", check_refused_writes},
    {"it frees everything when allocations fail", check_out_of_memory},
    {"upkeep comes to an end", check_upkeep},
    {NULL, NULL},
};
