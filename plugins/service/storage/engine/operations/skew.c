/* SPDX-License-Identifier: MIT
 *
 * The two passes over a partition; see skew.h. */
#include "operations/skew.h"

#include <stdio.h>

#include "operations/operations.h"
#include "redis_slots.h"

#define NAMED_SIZE_MAX 40u
#define TALLY_STEP     61u   /* a prime, so that it does not follow a program's pattern */
#define TALLY_COUNT    1024u /* then the older samples count half */
#define TALLY_NAMED    16u   /* from this lead on, the group is worth a label */

enum { PASS_VOTE, PASS_WEIGH, PASS_DONE };

struct look {
    const struct partition *p;
    struct skew *k;
    uint32_t count, max;
};

static void label_set(char *label, const char *kind, const char *marks, struct kvs_slice name)
{
    char text[NAMED_SIZE_MAX + 1] = "";

    for (size_t i = 0; i < name.len && i < NAMED_SIZE_MAX; i++) {
        text[i] = (char)(name.ptr[i] >= ' ' && name.ptr[i] <= '~' ? name.ptr[i] : '?');
    }
    (void)snprintf(label, SKEW_LABEL_SIZE, "the %s %c%s%c", kind, marks[0], text, marks[1]);
}

/* The parts of a collection have no name; its head has. */
static void label_from(const struct partition *p, char *label, struct kvs_slice key)
{
    const char *left, *right;

    if (p->conf.limits.slot_ranges == 0) {
        label_set(label, "partition key", "''", key);
    } else if (is_redis_key(key) && !is_digest(key)) {
        key = redis_key(key);
        left = key.len == 0 ? NULL : memchr(key.ptr, '{', key.len);
        right = left == NULL ? NULL : memchr(left, '}', key.len - (size_t)(left - key.ptr));
        if (right != NULL && right > left + 1) {
            label_set(label, "tag", "{}", kvs_slice(left + 1, (size_t)(right - left - 1)));
        } else if (label[0] == '\0') {
            label_set(label, "slot of", "''", key);
        }
    }
}

static uint32_t group_of(const struct partition *p, struct kvs_slice partition_key)
{
    return p->conf.limits.slot_ranges > 0 ? redis_item_slot(partition_key)
                                          : kvs_crc32c(0, partition_key.ptr, partition_key.len);
}

void tally_add(struct partition *p, struct kvs_slice key, struct kvs_slice partition_key)
{
    struct kvs_slice name = partition_key.ptr != NULL ? partition_key : key;
    struct tally *t = &p->tally;
    uint32_t group = group_of(p, name);

    t->skip = TALLY_STEP - 1;
    if (t->lead == 0 && t->group != group) {
        t->group = group;
        t->label[0] = '\0';
    }
    t->lead = group == t->group ? t->lead + 1 : t->lead - 1;
    if (group == t->group && t->lead >= TALLY_NAMED && t->label[0] == '\0') {
        label_from(p, t->label, name);
    }
    if (++t->count == TALLY_COUNT) {
        t->count /= 2;
        t->lead /= 2;
    }
}

/* A group with three quarters of the votes leads by half of them. */
const char *partition_busy_group(const struct partition *p)
{
    return 2 * p->tally.lead >= p->tally.count ? p->tally.label : "";
}

static enum walk_next visit(void *arg, struct item *newest)
{
    struct look *l = arg;
    struct skew *k = l->k;
    uint64_t bytes = item_size(newest);
    char room[KVS_KEY_SIZE_MAX];
    struct item_view item;
    uint32_t group;

    l->count++;
    item_view_fill(&l->p->items, newest, &item, room);
    group = group_of(l->p, item.partition_key);
    if (group == k->group) {
        k->group_bytes += bytes;
    } else if (k->pass == PASS_VOTE) {
        k->group = bytes > k->group_bytes ? group : k->group;
        k->group_bytes = bytes > k->group_bytes ? bytes - k->group_bytes : k->group_bytes - bytes;
    }
    if (k->pass == PASS_WEIGH) {
        k->all_bytes += bytes;
    }
    if (k->pass == PASS_WEIGH && group == k->group) {
        label_from(l->p, k->label, item.partition_key);
    }
    return l->count < l->max ? WALK_ON : WALK_REST;
}

int partition_skew(struct partition *p, struct skew *k, uint32_t max)
{
    struct look l = {p, k, 0, max};

    if (k->pass == PASS_DONE) {
        return 1;
    }
    if (!k->has_begun) {
        k->has_begun = 1;
        item_walk_reset(&p->skew_walk);
    }
    if (item_walk_step(&p->items, &p->skew_walk, UINT32_MAX, visit, &l) != 1) {
        return 0;
    }
    item_walk_reset(&p->skew_walk);
    if (++k->pass == PASS_WEIGH) {
        k->group_bytes = 0;
    } else if (k->group_bytes <= k->all_bytes - k->all_bytes / 4) {
        k->label[0] = '\0';
    } else if (k->label[0] == '\0') {
        (void)snprintf(k->label, sizeof k->label, "the slot %u", (unsigned)k->group);
    }
    return k->pass == PASS_DONE;
}
