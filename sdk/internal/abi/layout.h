/* SPDX-License-Identifier: MIT
 *
 * Plugins that were built for the first release, f57b77b, whose host table and calls have another
 * layout. Like those of ba76ec6 they say ABI 1.0, so kvsd and kvs-plugin-check tell them apart:
 *
 *   by the size of their ops    transports, journals and indexes
 *   by the release that the operator names
 *   by the texts in the file    those of the support library, which almost every plugin links
 *
 * With the wrong table a plugin would hang or crash. So one that remains unknown is refused, unless
 * it is a codec: that needs only the functions that are the same in both. */
#ifndef ABI_LAYOUT_H
#define ABI_LAYOUT_H

#include "kvs/plugin.h"

enum abi_layout { ABI_LAYOUT_TODAY, ABI_LAYOUT_FIRST, ABI_LAYOUT_UNKNOWN };

extern const char *const abi_releases[]; /* those with ABI 1.0; ends with NULL */

static inline enum abi_layout abi_layout_of_release(int index)
{
    return index == 0 ? ABI_LAYOUT_FIRST : ABI_LAYOUT_TODAY;
}

enum abi_layout abi_layout_of_ops(const struct kvs_plugin *p);
enum abi_layout abi_layout_of_file(struct kvs_slice file);
enum abi_layout abi_layout_of_path(const char *path);

/* Converts a host table to the layout of the first release. Its `call` must use abi_call_first. */
void abi_table_first(struct kvs_host *host);
/* Replaces the functions whose places differ. Of those, a codec can only have use for metrics. */
void abi_table_blank(struct kvs_host *host);
/* Makes a call of the first release through today's table, which must outlive it. */
int abi_call_first(const struct kvs_host *host, struct kvs_call *first, struct kvs_error *err);

#endif
