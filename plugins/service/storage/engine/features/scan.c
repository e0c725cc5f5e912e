/* SPDX-License-Identifier: MIT
 *
 * Reads a page of a unique index for its scan; see scan.h. */
#include "features/scan.h"

#include "features/features_private.h"
#include "operations/takings.h"

#define ENTRY_COST 64u /* in addition to its bytes */

struct reading {
    struct partition *p;
    struct scan_page *page;
    const struct secondary *index;
    uint64_t now_ms, spent;
    const struct item *it; /* these two are of the present entry */
    struct kvs_slice position;
};

int partition_keeps_unique(const struct partition *p, uint32_t secondary_id)
{
    const struct secondary *s = secondary_find(&p->items, secondary_id);

    return s != NULL && s->state == BUILD_READY && s->def.unique != UNIQUE_NOT;
}

static void row_give(const struct reading *r, const struct item *it, uint32_t has_name)
{
    char name[ITEM_SHOWN_SIZE] = "";

    if (has_name) {
        item_show(it, name);
    }
    r->page->take(r->page->arg,
                  &(struct scan_row){r->position, item_version(&r->p->items, it), name});
}

/* Only the first item of a pair reports it. */
static int is_later(const struct partition *p, const struct item *it, const void *reading)
{
    const struct reading *r = reading;

    (void)p;
    return kvs_slice_cmp(item_name(it), item_name(r->it)) > 0 && !item_expired(it, r->now_ms);
}

/* Returns 1 if this is the value of the present entry. */
static int value_visit(void *reading, struct secondary *s, struct kvs_slice value)
{
    struct reading *r = reading;
    const struct item *other;

    if (s != r->index || !kvs_slice_eq(unique_value_of(value).position, r->position)) {
        return 0;
    }
    if (s->def.unique == UNIQUE_IN_TABLE) {
        row_give(r, r->it, r->page->has_names);
        return 1;
    }
    other = owner_find(r->p, value, READ_UNCOMMITTED, is_later, r);
    if (other != NULL) {
        row_give(r, r->it, 1);
        row_give(r, other, 1);
        r->spent += r->page->room / DUPLICATES_MAX;
    }
    return 1;
}

/* Returns 0 if the entry is exempt, and so are all others with its value. */
static int entry_take(struct reading *r)
{
    char room[KVS_KEY_SIZE_MAX];
    struct record put;

    if (r->index->def.unique == UNIQUE_IN_TABLE && r->index->def.type != SECONDARY_COMPOUND) {
        row_give(r, r->it, r->page->has_names);
        return 1;
    }
    put = version_record(&r->p->items, r->it, room);
    r->spent += put.value.len / 8;
    return unique_values_each(r->p, &put, value_visit, r) != 0;
}

static void value_skip(const struct reading *r, struct kvs_index_cursor *at)
{
    char behind[POSITION_SIZE_MAX];
    size_t len;

    memcpy(behind, r->position.ptr, r->position.len);
    len = position_behind(behind, r->position.len);
    if (len == 0) {
        at->entry = NULL;
    } else {
        r->p->conf.ordered->seek(r->index->map, kvs_slice(behind, len), KVS_INDEX_GE, at);
    }
}

void partition_scan(struct partition *p, struct scan_page *page)
{
    struct reading r = {.p = p,
                        .page = page,
                        .index = secondary_find(&p->items, page->secondary_id),
                        .now_ms = kvs_now_ms(p->host)};
    int is_local = r.index->def.unique == UNIQUE_IN_PARTITION_KEY;
    struct partition_cursor c;
    uint32_t owner_count = 0;

    cursor_begin(&c, p, READ_UNCOMMITTED, r.now_ms);
    p->counts.reads--; /* no client has asked for it */
    c.secondary = page->secondary_id;
    page->next = kvs_slice(NULL, 0);
    p->conf.ordered->seek(r.index->map, page->from, KVS_INDEX_GE, &c.at);
    while (c.at.entry != NULL) {
        const struct entry *e = c.at.entry;
        int is_new_value = !kvs_slice_eq(entry_value(e), r.position);

        /* Other partitions may have this value, too, so their pages must not end within it. */
        if (r.spent > page->room && (is_local || is_new_value)) {
            page->next = is_local ? entry_position(e) : entry_value(e);
            return;
        }
        r.position = entry_value(e);
        r.spent += ENTRY_COST + r.position.len;
        r.it = cursor_version(&c, c.at.entry);
        owner_count = (is_new_value ? 0 : owner_count) + (r.it != NULL);
        if (r.it != NULL && (!entry_take(&r) || (!is_local && owner_count == 2))) {
            value_skip(&r, &c.at);
        } else {
            p->conf.ordered->next(&c.at);
        }
    }
}
