/* SPDX-License-Identifier: MIT
 *
 * The input of procedure-redis: frames, arrays and lines, which the parser of transport-resp reads,
 * too. Scanning must give the same result however the bytes arrive. */
#include <stdlib.h>

#include "kvs/mock.h"
#include "redis.h"

#define INPUT_SIZE_MAX 4096u

const struct kvs_plugin *kvs_plugin_entry(void);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void scan_in_pieces(struct kvs_slice input)
{
    struct scanner whole = {0}, pieces = {0};
    enum scan_result result = SCAN_MORE;

    for (size_t len = 1; len <= input.len && result == SCAN_MORE; len++) {
        result = command_scan(&pieces, kvs_slice(input.ptr, len));
    }
    if (result != command_scan(&whole, input) || (result == SCAN_DONE && whole.len != pieces.len)) {
        abort();
    }
}

static uint64_t fast_clock_ns(void *ctx)
{
    static uint64_t now_ns;

    (void)ctx;
    return now_ns += 100000; /* so that endless scripts end */
}

static void run(struct kvs_mock *mock, struct kvs_slice input)
{
    static const struct redis_conf CONF = {1, 100, 1 << 20, 100, 100};
    const struct kvs_plugin *plugin = kvs_plugin_entry();
    const struct kvs_procedure_ops *ops = plugin->ops;
    struct kvs_mock_partition *partition = kvs_mock_partition_new(mock);
    struct kvs_host host = *kvs_mock_host(mock);
    struct kvs_buf output;
    void *self = NULL, *state;

    host.mono_ns = fast_clock_ns;
    (void)plugin->init(&host, &CONF, &self, NULL);
    state = ops->open(self);
    kvs_buf_init(&output, kvs_mock_host(mock), &redis_memory);
    (void)ops->run(state, kvs_mock_txn_begin(partition, KVS_TXN_LEAVES, 0), input, &output, NULL);
    (void)ops->upkeep(state, kvs_mock_txn_begin(partition, KVS_TXN_LEAVES, 0));
    kvs_buf_fini(&output);
    ops->close(state);
    plugin->fini(self);
    kvs_mock_partition_free(partition);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct kvs_mock *mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1, .loop_count = 1});
    struct kvs_slice input = kvs_slice(data, size < INPUT_SIZE_MAX ? size : INPUT_SIZE_MAX);

    scan_in_pieces(input);
    run(mock, input);
    kvs_mock_free(mock);
    return 0;
}
