/* SPDX-License-Identifier: MIT
 *
 * The replicas of a partition, each with its standing; see state.h and machine.h. Only this file
 * writes standings, and it changes one only as standing_after says. */
#include "machine.h"

/* ---- lists of slots -------------------------------------------------------------------------- */

static int place_in(const uint16_t *list, uint8_t count, uint32_t slot)
{
    for (int i = 0; i < count; i++) {
        if (list[i] == slot) {
            return i;
        }
    }
    return -1;
}

int state_slot_in(const uint16_t *list, uint8_t count, uint32_t slot)
{
    return place_in(list, count, slot) >= 0;
}

void slots_add(uint16_t *list, uint8_t *count, uint32_t slot)
{
    if (!state_slot_in(list, *count, slot)) {
        list[(*count)++] = (uint16_t)slot;
    }
}

void slots_remove(uint16_t *list, uint8_t *count, uint32_t slot)
{
    int i = place_in(list, *count, slot);

    if (i >= 0) {
        memmove(&list[i], &list[i + 1], (size_t)(*count - i - 1) * sizeof *list);
        list[--*count] = 0;
    }
}

/* ---- questions ------------------------------------------------------------------------------- */

static int is_among(uint8_t standing, uint32_t set)
{
    return (set >> standing & 1u) != 0;
}

int state_is_in(const struct meta_partition *p, uint32_t slot, uint32_t set)
{
    int i = place_in(p->replicas, p->replica_count, slot);

    return i >= 0 && is_among(p->standings[i], set);
}

uint32_t state_count_in(const struct meta_partition *p, uint32_t set)
{
    uint32_t count = 0;

    for (uint8_t i = 0; i < p->replica_count; i++) {
        count += (uint32_t)is_among(p->standings[i], set);
    }
    return count;
}

struct slots state_slots_in(const struct meta_partition *p, uint32_t set)
{
    struct slots found = {0};

    for (uint8_t i = 0; i < p->replica_count; i++) {
        if (is_among(p->standings[i], set)) {
            found.at[found.count++] = p->replicas[i];
        }
    }
    return found;
}

/* ---- which replicas there are ---------------------------------------------------------------- */

void roster_add(struct meta_partition *p, uint32_t slot, enum standing first)
{
    slots_add(p->replicas, &p->replica_count, slot);
    p->standings[place_in(p->replicas, p->replica_count, slot)] = (uint8_t)first;
}

void roster_keep(struct meta_partition *p, const uint16_t *slots, uint8_t count)
{
    const struct meta_partition was = *p;

    memset(p->replicas, 0, sizeof p->replicas);
    memset(p->standings, 0, sizeof p->standings);
    p->replica_count = 0;
    for (uint8_t i = 0; i < count; i++) {
        int at = place_in(was.replicas, was.replica_count, slots[i]);

        roster_add(p, slots[i], at < 0 ? STANDING_BEHIND : (enum standing)was.standings[at]);
    }
}

void roster_remove(struct meta_partition *p, uint32_t slot)
{
    struct slots others = state_slots_in(p, IN_ANY);

    slots_remove(others.at, &others.count, slot);
    roster_keep(p, others.at, others.count);
}

/* ---- events ---------------------------------------------------------------------------------- */

static void note(struct meta_partition *p, int i, enum standing_event what, int isr_suffices)
{
    uint32_t others =
        state_count_in(p, IN_ISR | IN_ELR) - (uint32_t)is_among(p->standings[i], IN_ISR | IN_ELR);
    uint32_t peers = (isr_suffices ? PEERS_SUFFICE : 0u) | (p->leader >= 0 ? PEERS_LED : 0u) |
                     (others == 0 ? PEERS_NONE_ELIGIBLE : 0u) |
                     (p->probation_epoch == 0 ? PEERS_NO_PROBATION : 0u);

    p->standings[i] = (uint8_t)standing_after((enum standing)p->standings[i], what, peers);
}

void roster_note(struct meta_partition *p, uint32_t slot, enum standing_event what)
{
    note(p, place_in(p->replicas, p->replica_count, slot), what, 0);
}

int state_would_change(const struct meta_partition *p, uint32_t slot, enum standing_event what)
{
    struct meta_partition after = *p;

    if (state_is_in(p, slot, IN_ANY)) {
        roster_note(&after, slot, what);
    }
    return memcmp(&after, p, sizeof after) != 0;
}

void roster_note_others(struct meta_partition *p, int32_t slot, enum standing_event what)
{
    for (int i = 0; i < p->replica_count; i++) {
        if (p->replicas[i] != slot) {
            note(p, i, what, 0);
        }
    }
}

void roster_isr_set(struct meta_partition *p, const uint16_t *isr, uint32_t count, uint32_t min_isr)
{
    for (int i = 0; i < p->replica_count; i++) {
        note(p, i, state_slot_in(isr, (uint8_t)count, p->replicas[i]) ? ON_JOINING : ON_LEAVING,
             count >= min_isr);
    }
}

void roster_settle(struct meta_partition *p, uint32_t min_isr)
{
    int isr_suffices = state_count_in(p, IN_ISR) >= min_isr;

    for (int i = 0; i < p->replica_count; i++) {
        note(p, i, ON_SETTLING, isr_suffices);
    }
    p->elr_restarted = isr_suffices ? 0 : p->elr_restarted;
    p->swap_epoch = state_count_in(p, IN_LEFT_OUT) == 0 ? 0 : p->swap_epoch;
}
