/* SPDX-License-Identifier: MIT
 *
 * What each server tells the metadata leader about itself; see host->checkup. */
#ifndef KVS_SERVICE_CHECKUP_H
#define KVS_SERVICE_CHECKUP_H

#include <jansson.h>

#include "kvs/batch.h"
#include "kvs/support.h"

/* Returns NULL if the host is out of memory. */
static inline json_t *checkup_own(const struct kvs_host *host, const struct kvs_mem_tag *tag)
{
    struct kvs_buf text;
    json_t *checkup;

    kvs_buf_init(&text, host, tag);
    host->checkup(host->ctx, &text);
    checkup = text.failed ? NULL : json_loadb(text.ptr, text.len, 0, NULL);
    kvs_buf_fini(&text);
    return checkup;
}

/* A number for the name of a procedure, to share it between threads; never 0. */
static inline uint32_t procedure_mark(struct kvs_slice name)
{
    return kvs_crc32c(0, name.ptr, name.len) | 1u;
}

#endif
