/* SPDX-License-Identifier: MIT
 *
 * Who reacts to each change of the items and of the log; see events.h. A new feature adds its reactions
 * here. Most of these functions run for every write, so each first tests whether a feature is in use. */
#include "recovery/recovery.h"

int event_version_adding(struct items *items, const struct item *fresh)
{
    struct partition *p = KVS_CONTAINER_OF(items, struct partition, items);

    if (KVS_LIKELY(p->holds == NULL && fresh->type != TYPE_NOTE)) {
        return 0;
    }
    return holds_meet(p, fresh);
}

void event_delete_added(struct items *items, const struct item *tombstone)
{
    struct partition *p = KVS_CONTAINER_OF(items, struct partition, items);

    if (KVS_UNLIKELY(p->procedures.deletes != NULL)) {
        deletes_note(p->procedures.deletes, item_name(tombstone));
    }
    if (KVS_UNLIKELY(p->delete_ends != NULL)) {
        delete_ends_note(p, tombstone);
    }
}

void event_note_counted(struct items *items, const struct item *note, int sign)
{
    struct partition *p = KVS_CONTAINER_OF(items, struct partition, items);

    note_count(p, note, sign);
}

void event_note_freeing(struct items *items, const struct item *note)
{
    struct partition *p = KVS_CONTAINER_OF(items, struct partition, items);

    note_end(p, note);
}

void event_undoing(struct log *log, uint64_t offset)
{
    struct partition *p = KVS_CONTAINER_OF(log, struct partition, log);

    if (offset < p->procedures.announced) {
        p->procedures.announced = offset;
        procedures_tell_change(p, KVS_CAUSE_UNDONE, NULL, NULL);
    }
}

void event_answer_undone(struct log *log, struct answer *a)
{
    struct partition *p = KVS_CONTAINER_OF(log, struct partition, log);

    answer_remove(p, a);
}

void event_append_failed(struct log *log)
{
    struct partition *p = KVS_CONTAINER_OF(log, struct partition, log);

    long_call_stop(p, KVS_EUNREACHABLE);
}

void event_committing(struct log *log, uint64_t hw)
{
    struct partition *p = KVS_CONTAINER_OF(log, struct partition, log);

    if (KVS_UNLIKELY(p->copy.state == COPY_WAITS) && p->copy.offset <= hw) {
        /* The copy has to contain the items as of exactly this offset. */
        offsets_commit(&p->items, p->copy.offset);
        copy_look(p);
    }
}

void event_purging(struct log *log, const struct pending *record)
{
    struct partition *p = KVS_CONTAINER_OF(log, struct partition, log);

    if (record->answer != NULL) {
        answer_committed(p, record->answer);
    }
    if (KVS_UNLIKELY(p->watches.count > 0)) {
        watches_pass(p, record);
    }
    if (KVS_UNLIKELY(p->copy.state != COPY_NONE) && record->previous != NULL) {
        copy_rescue(p, record->previous);
    }
}

void event_write_kept(struct partition *p, uint64_t from)
{
    if (p->procedures.states != NULL) {
        procedures_tell_writes(p, from);
        procedures_rely(p, from);
    }
}

void event_evicting(struct partition *p)
{
    procedures_wake(p);
}

void event_item_removed(struct partition *p, const struct item *it)
{
    if (p->procedures.states != NULL) {
        procedures_tell_removed(p, it);
        procedures_tell_change(p, KVS_CAUSE_REMOVED, it, NULL);
        procedures_rely(p, p->items.leo - 1);
    }
}

void event_answer_leaving(struct partition *p, const struct answer *a)
{
    snapshot_answer_goes(p, a);
}
