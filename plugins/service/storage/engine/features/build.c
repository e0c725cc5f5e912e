/* SPDX-License-Identifier: MIT
 *
 * Builds a secondary index for existing items, in steps between requests.
 *
 * One index is built at a time; the others wait and use no memory. While an index is built, every
 * new version is added to it when it is written, and the build adds the older ones. A version is in
 * the index if its flag ITEM_MARK equals the partition's mark. New versions get that mark. A build
 * starts by inverting the partition's mark, so that no version counts as marked. After an aborted
 * build, some versions are marked and others are not, so the next build first gives all of them the
 * same mark.
 *
 * J15: if an unchecked index has left values out, the leader walks through the items once more to
 * name one of them. Those values may also belong to items that have expired or been replaced. */
#include <stdio.h>

#include "features/features_private.h"
#include "features/scan.h"
#include "operations/checks.h"

#define KEY_SHOWN_MAX        100u /* bytes */
#define PAIRED_KEY_SHOWN_MAX 44u  /* of a key and of its partition key */

/* Writes the beginning of a key. Unless all of it is short text, other bytes than ASCII become
 * \xNN, so that the result is UTF-8 wherever it ends. */
static void key_show(struct kvs_slice key, size_t len_max, char text[KEY_SHOWN_MAX + 8])
{
    int is_text = key.len <= len_max && kvs_utf8_valid(key);
    size_t len = 0, i = 0;

    for (size_t k = 0; k < key.len; k++) {
        is_text &= (uint8_t)key.ptr[k] >= ' ' && key.ptr[k] != 0x7f;
    }
    for (; i < key.len && len < len_max; i++) {
        uint8_t c = (uint8_t)key.ptr[i];
        int is_plain = is_text || (c >= ' ' && c < 0x7f);

        len += (size_t)snprintf(text + len, 5, is_plain ? "%c" : "\\x%02x", c);
    }
    (void)snprintf(text + len, 4, "%s", i < key.len ? "..." : "");
}

void item_show(const struct item *it, char text[ITEM_SHOWN_SIZE])
{
    char room[KVS_KEY_SIZE_MAX], key[KEY_SHOWN_MAX + 8], owner[KEY_SHOWN_MAX + 8];
    struct item_parts parts;

    item_parts(it, &parts, room);
    if (parts.partition_key.len == 0) {
        key_show(parts.key, KEY_SHOWN_MAX, key);
        (void)snprintf(text, ITEM_SHOWN_SIZE, "'%s'", key);
        return;
    }
    key_show(parts.key, PAIRED_KEY_SHOWN_MAX, key);
    key_show(parts.partition_key, PAIRED_KEY_SHOWN_MAX, owner);
    (void)snprintf(text, ITEM_SHOWN_SIZE, "'%.52s' (partition key '%.52s')", key, owner);
}

static void search(struct partition *p, struct secondary *s, const struct item *it)
{
    char room[KVS_KEY_SIZE_MAX], key[KEY_SHOWN_MAX + 8];
    enum misfit_cause cause;

    if (it == NULL || s->is_searched || item_expired(it, kvs_now_ms(p->host))) {
        return;
    }
    cause = secondary_misfit(&p->items, s, it);
    if (cause != MISFIT_NONE) {
        key_show(name_key(item_name(it), item_partition_key_len(it), room), KEY_SHOWN_MAX, key);
        (void)snprintf(s->unfit_reason, sizeof s->unfit_reason,
                       "it cannot hold the value of the item '%s': %s", key, misfit_advice(cause));
        s->is_searched = 1;
    }
}

/* Adds all versions of an item that the index does not have yet. */
static enum walk_next visit(void *arg, struct item *newest)
{
    struct partition *p = arg;
    struct build *b = &p->items.build;

    if (b->searching) {
        search(p, b->index, version_visible(&p->items, newest, READ_COMMITTED));
        search(p, b->index, version_visible(&p->items, newest, READ_UNCOMMITTED));
        return WALK_ON;
    }
    b->done += !b->evening;
    for (struct item *v = newest; v != NULL && b->rc == 0; v = version_older(&p->items, v)) {
        if (!item_is_marked(&p->items, v) && !b->evening) {
            b->rc = secondary_add(&p->items, b->index, v);
        }
        if (b->rc == 0) {
            v->flags = (uint8_t)((v->flags & ~ITEM_MARK) | p->items.mark);
        }
    }
    return b->rc == 0 ? WALK_ON : WALK_RETRY;
}

static void search_begin(struct partition *p, struct secondary *s)
{
    p->items.build.index = s;
    p->items.build.searching = 1;
    item_walk_reset(&p->items.build.walk);
}

static void begin(struct partition *p, struct secondary *s)
{
    p->items.build.index = s;
    p->items.build.searching = 0;
    p->items.build.evening = p->items.build.uneven;
    p->items.build.uneven = 0;
    p->items.build.done = 0;
    item_walk_reset(&p->items.build.walk);
    if (!p->items.build.evening) {
        p->items.mark ^= ITEM_MARK;
        s->state = BUILD_RUNNING;
    }
}

static void end(struct partition *p)
{
    struct secondary *s = p->items.build.index;

    s->is_searched |= p->items.build.searching;
    if (p->items.build.evening && !p->items.build.searching) {
        begin(p, s); /* all marks are equal, so the build itself can begin */
        return;
    }
    s->state = BUILD_READY;
    p->items.build.index = NULL;
    item_walk_reset(&p->items.build.walk);
}

int partition_secondaries_set(struct partition *p, const struct secondary_def *defs, uint32_t count,
                              struct kvs_error *err)
{
    return secondaries_set(&p->items, defs, count, err);
}

uint64_t partition_left_out(const struct partition *p, uint32_t secondary_id)
{
    const struct secondary *s = secondary_find(&p->items, secondary_id);

    return s == NULL ? 0 : s->left_out;
}

uint32_t partition_secondary_state(struct partition *p, uint32_t secondary_id)
{
    const struct secondary *s = secondary_find(&p->items, secondary_id);

    if (s == NULL) {
        return BUILD_NONE;
    }
    return s->state == BUILD_READY && !build_is_in_doubt(s) && !s->def.awaits_scan ? BUILD_READY
                                                                                   : BUILD_RUNNING;
}

struct index_findings partition_index_findings(const struct partition *p)
{
    const struct checks *c = p->checks;
    struct index_findings f = {0};
    uint32_t first_open = UINT32_MAX;

    for (uint32_t i = 0; i < p->items.secondary_count && p->log.role == PARTITION_LEADER; i++) {
        const struct secondary *s = p->items.secondaries[i];

        f.passed = s->def.id > f.passed ? s->def.id : f.passed;
        if (s->def.is_unchecked && (s->state != BUILD_READY || build_is_in_doubt(s))) {
            first_open = s->def.id < first_open ? s->def.id : first_open;
        }
        if (s->def.is_unchecked && s->unfit_reason[0] != '\0') {
            f.unfit = s->def.id;
            f.reason = s->unfit_reason;
        }
    }
    if (c != NULL && c->unchecked_id != 0 && p->log.role == PARTITION_LEADER) {
        f.passed = c->unchecked_id > f.passed ? c->unchecked_id : f.passed;
        if (c->conformity != CONFORMITY_PROVEN && c->unchecked_id < first_open) {
            first_open = c->unchecked_id;
        }
        if (c->conformity == CONFORMITY_REFUTED) {
            f.unfit = c->unchecked_id;
            f.reason = c->reason;
        }
    }
    f.passed = !log_is_readable(&p->log) ? 0 : first_open <= f.passed ? first_open - 1 : f.passed;
    return f;
}

const char *partition_building(const struct partition *p, uint32_t i, uint64_t *ret_done)
{
    for (uint32_t k = 0; k < p->items.secondary_count; k++) {
        const struct secondary *s = p->items.secondaries[k];

        if (s->state == BUILD_READY || i-- > 0) {
            continue;
        }
        *ret_done = s->state != BUILD_RUNNING                   ? 0
                    : p->items.build.done < p->items.item_count ? p->items.build.done
                                                                : p->items.item_count;
        return s->def.name;
    }
    return NULL;
}

void partition_secondary_defer(struct partition *p, uint32_t secondary_id)
{
    struct secondary *s = secondary_find(&p->items, secondary_id);

    KVS_ASSERT(p->host, p->items.item_count == 0);
    if (s != NULL) {
        s->state = BUILD_WAITS;
    }
}

void partition_defer_like(struct partition *p, const struct partition *former)
{
    for (uint32_t i = 0; i < former->items.secondary_count; i++) {
        if (former->items.secondaries[i]->state != BUILD_READY) {
            partition_secondary_defer(p, former->items.secondaries[i]->def.id);
        }
    }
}

int partition_is_shedding(const struct partition *p)
{
    return p->items.dropped != NULL;
}

static int build_step(struct partition *p, uint32_t max)
{
    int is_done;

    if (secondaries_shed(&p->items, max)) {
        return 1;
    }
    if (!log_is_readable(&p->log)) {
        /* Wait until the log has reached the newest version in the snapshot. Until then, replayed
         * records replace items, which would have to be indexed again. */
        return 0;
    }
    for (uint32_t i = 0; p->items.build.index == NULL && i < p->items.secondary_count; i++) {
        if (p->items.secondaries[i]->state == BUILD_WAITS) {
            begin(p, p->items.secondaries[i]);
        }
    }
    for (uint32_t i = 0; p->items.build.index == NULL && i < p->items.secondary_count; i++) {
        struct secondary *s = p->items.secondaries[i];

        if (p->log.role == PARTITION_LEADER && !s->is_searched && build_is_in_doubt(s)) {
            search_begin(p, s);
        }
    }
    if (p->items.build.index == NULL) {
        return p->checks != NULL && conformity_step(p, max);
    }
    p->items.build.rc = 0;
    is_done = item_walk_step(&p->items, &p->items.build.walk, max, visit, p) == 1;
    if (is_done || (p->items.build.searching && p->items.build.index->is_searched)) {
        end(p);
    }
    return 1;
}

int partition_build_step(struct partition *p, uint32_t max)
{
    int has_worked = build_step(p, max);

    if (has_worked) {
        items_post(&p->items);
    }
    return has_worked;
}
