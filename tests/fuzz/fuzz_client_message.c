/* SPDX-License-Identifier: MIT
 *
 * Parsing of the replies of a pipeline in libkvs-client. The call goes to a busy server, so that
 * the event loops that the replies name are recorded. */
#include <stdlib.h>

#include "client_private.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct table table = {.name = "t", .partition_count = 8, .root_count = 8, .known = 1};
    static struct table *tables[] = {&table};
    static struct kvs_client client = {.conf = {.answer_bytes_max = 4096},
                                       .map = {.tables = tables, .table_count = 1}};
    struct server server = {.shared_count = CLIENT_CALL_MAX_DEFAULT};
    struct call call = {.client = &client,
                        .record = record_new(),
                        .asked = &server,
                        .table = table.name,
                        .partition_key = kvs_slice_str("k")};
    struct kvs_slice bytes = {(const char *)data, size}, message;

    (void)message_names_cluster(bytes, "c");
    while (message_next(&bytes, &message) > 0) {
        int status = message_read(&call, message);

        if (status != 0 && (status < 200 || status >= 600 || call.record->body.len > size)) {
            abort();
        }
        if (server.lanes != NULL && lanes_loop(&call) > LANES_MAX) {
            abort();
        }
        (void)message_id(message);
    }
    free(server.lanes);
    kvs_result_free(&call.record->r);
    return 0;
}
