/* SPDX-License-Identifier: MIT
 *
 * B9: the traces of recent writes on their way through a backup. They travel in the lists of
 * trace_lists.h, with the words of engine/features/saved_traces.h. */
#ifndef STORAGE_API_TRACES_H
#define STORAGE_API_TRACES_H

#include "api/api.h"
#include "features/saved_traces.h"
#include "trace_lists.h"

#define KIND_TRACED          't' /* begins the cursor of a page with traces */
#define TRACES_BODY_SIZE_MAX (1u << 20)

/* Appends what follows the words. */
void traces_render_end(struct kvs_buf *b, const struct storage *s, uint32_t partition, uint32_t of);

kvs_handler_fn backup_traces;

#endif
