/* SPDX-License-Identifier: MIT
 *
 * The parameters of a call's request, as the texts that the host reads; see storage.h. */
#include <inttypes.h>
#include <stdio.h>

#include "storage.h"

/* Returns the value of the parameter that begins like this name, or NULL if the call has none. */
static const char *param_find(const struct call *call, const char *name, const char **ret_name)
{
    switch (name[0]) {
    case 't':
        *ret_name = "table";
        return call->table;
    case 'p':
        *ret_name = name[1] == 'r' ? "procedure" : "partition";
        return name[1] == 'r' ? "redis" : call->place.count > 1 ? call->partition_text : NULL;
    case 'o':
        *ret_name = "of";
        return call->place.count > 1 ? call->count_text : NULL;
    case 'a':
        *ret_name = "acks";
        return call->needs_all ? "all" : NULL;
    default:
        *ret_name = "wait";
        return call->wait_ms > 0 ? call->wait_text : NULL;
    }
}

struct kvs_slice params_read(struct kvs_request *req, const char *name, uint32_t nth)
{
    const char *known, *value = param_find((struct call *)req, name, &known);

    return value != NULL && nth == 0 && strcmp(name, known) == 0 ? kvs_slice_str(value)
                                                                 : kvs_slice(NULL, 0);
}

void params_name_table(struct call *call)
{
    const char *prefix = call->hub->resp->conf->table_prefix;
    char text[NUMBER_TEXT_SIZE];
    struct kvs_slice rest = call->database == CHANNELS_DB ? kvs_slice_str("channels")
                                                          : integer_text(call->database, text);
    struct kvs_writer w = kvs_write_begin(call->table, sizeof call->table);

    kvs_write_bytes(&w, prefix, strlen(prefix));
    kvs_write_bytes(&w, rest.ptr, rest.len);
    kvs_write_u8(&w, 0);
}

static void number_text(uint32_t number, char to[NUMBER_TEXT_SIZE])
{
    char room[NUMBER_TEXT_SIZE];
    struct kvs_slice text = integer_text(number, room);

    memcpy(to, text.ptr, text.len);
    to[text.len] = '\0';
}

void params_prepare(struct call *call)
{
    const struct call_params now = {call->wait_ms, call->place, call->database, call->needs_all};

    if (call->routed_method != NULL && memcmp(&now, &call->params, sizeof now) == 0) {
        return;
    }
    call->params = now;
    call->routed_method = NULL;
    params_name_table(call);
    if (call->wait_ms > 0) {
        (void)snprintf(call->wait_text, sizeof call->wait_text, "%" PRIu64 "ms", call->wait_ms);
    }
    if (call->place.count > 1) {
        number_text(call->place.partition, call->partition_text);
        number_text(call->place.count, call->count_text);
    }
}
