/* SPDX-License-Identifier: MIT
 *
 * Finds out whether items that were listed, and not copied, are of one moment; see export.h. */
#include "export/export.h"

#define PAGE_BYTES (8u << 20)

static const json_t *feed_peek(const struct exporter *e, const char *after)
{
    struct ctl *ctl = e->ctl;
    const char *path =
        path_of(ctl, "/v1/tables/%s/changes?values=false&after=%s&max_bytes=", e->table, after);

    return ctl_peek(ctl, NULL, textf(ctl, "%s%u", path, PAGE_BYTES), ctl->timeout_ms);
}

const char *moment_mark(const struct exporter *e)
{
    return s_of(feed_peek(e, "now"), "next");
}

int moment_lasts(const struct exporter *e, const char *mark)
{
    return *mark != '\0' && strcmp(mark, moment_mark(e)) == 0;
}

/* A head changes with each of its parts, so those do not count. */
static int is_of_value(struct exporter *e, const json_t *change, struct kvs_slice key)
{
    const char *kind = s_of(change, "kind");

    if (strcmp(kind, "touch") == 0 || strcmp(kind, "expire") == 0) {
        return 0;
    }
    for (const struct kvs_layout *l = e->layouts.all; l < e->layouts.all + e->layouts.count; l++) {
        if (bytes_begin_str(key, l->part_prefix) || bytes_begin_str(key, l->marker_prefix)) {
            return 0;
        }
        if (l->alias_prefix != NULL && bytes_begin_str(key, l->alias_prefix)) {
            return 1;
        }
    }
    return bytes_begin(key, e->prefix);
}

int moment_has_values(struct exporter *e, const char *mark)
{
    const uint64_t ended_ms = now_ms();
    struct kvs_arena *arena = &e->ctl->arena;
    struct kvs_slice changed = {NULL, 0}, changed_scope = {NULL, 0};

    for (int is_behind = 1; is_behind;) {
        const json_t *page = *mark == '\0' ? NULL : feed_peek(e, mark), *change;
        size_t i;

        if (page == NULL || interrupted) {
            return 0;
        }
        is_behind = 0;
        json_array_foreach(json_object_get(page, "changes"), i, change)
        {
            struct kvs_slice key = bytes_of(arena, change, "key");
            struct kvs_slice scope = bytes_of(arena, change, "partition_key");

            is_behind |= u_of(change, "written_at") <= ended_ms;
            if (!is_of_value(e, change, key)) {
                continue;
            }
            if (changed.ptr != NULL &&
                (!kvs_slice_eq(key, changed) || !kvs_slice_eq(scope, changed_scope))) {
                return 0;
            }
            changed = key;
            changed_scope = scope;
        }
        mark = s_of(page, "next");
    }
    return 1;
}
