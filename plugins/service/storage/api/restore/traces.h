/* SPDX-License-Identifier: MIT
 *
 * B9: the traces of recent writes on their way through a backup. A list of them has this form, with
 * the words of engine/features/saved_traces.h:
 *
 *   {"traces":"WORD WORD ","partition":3,"of":16,"until":1767225600000}
 *
 * They come from this partition among so many, and all have expired at `until`. */
#ifndef STORAGE_API_TRACES_H
#define STORAGE_API_TRACES_H

#include "api/api.h"
#include "features/saved_traces.h"

#define TRACES_BEGIN         "{\"traces\":\""
#define TRACES_BODY_SIZE_MAX (1u << 20)

enum { TRACES_TABLE, TRACES_PARTITION, TRACES_MAP_VERSION };

/* Appends what follows the words. */
void traces_render_end(struct kvs_buf *b, const struct storage *s, uint32_t partition, uint32_t of);

kvs_handler_fn backup_traces;

#endif
