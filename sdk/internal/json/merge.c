/* SPDX-License-Identifier: MIT
 *
 * JSON Merge Patch (RFC 7396); see edits.h. */
#include "edits.h"

void merge_apply(struct job *j, struct list *out, struct kvs_slice target, struct kvs_slice patch)
{
    struct map changes;

    if (type_of(patch) != TYPE_OBJECT) {
        list_append(j, out, patch);
        return;
    }
    if (target.ptr == NULL || type_of(target) != TYPE_OBJECT) {
        target = LITERAL("{}");
    }
    if (!map_load(j, &changes, patch, children_count(j, target))) {
        return;
    }
    list_append(j, out, LITERAL("{"));
    for (struct cursor c = cursor_of(target); cursor_next(j, &c);) {
        struct member *change = map_at(j, &changes, c.member.name);

        if (change == NULL) {
            return;
        }
        if (change->value.ptr == NULL) {
            member_begin(j, out, c.member.name);
            list_append(j, out, c.member.value);
        } else if (type_of(change->value) != TYPE_NULL) {
            member_begin(j, out, c.member.name);
            merge_apply(j, out, c.member.value, change->value);
        }
        change->value = ABSENT;
    }
    for (uint32_t i = 0; i < changes.count && job_work(j, 0); i++) {
        struct member added = changes.members[i];

        if (added.value.ptr != NULL && type_of(added.value) != TYPE_NULL) {
            member_begin(j, out, added.name);
            merge_apply(j, out, ABSENT, added.value);
        }
    }
    list_append(j, out, LITERAL("}"));
}
