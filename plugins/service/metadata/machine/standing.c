/* SPDX-License-Identifier: MIT
 *
 * The table of standings; see standing.h. It is part of the replicated state machine: commands of
 * earlier feature levels must keep their effect. */
#include "standing.h"

/* A cell is 1 + the next standing, so that one that was forgotten is 0. */
enum cell {
    OUT = 1 + STANDING_BEHIND,
    ISR = 1 + STANDING_IN_SYNC,
    ELR = 1 + STANDING_ELIGIBLE,
    DBT = 1 + STANDING_DOUBTED,
    LKN = 1 + STANDING_LAST_KNOWN,
    DMG = 1 + STANDING_DAMAGED,
    LFT = 1 + STANDING_LEFT_OUT,
    LAT = 1 + STANDING_LATE,
    KPT = 1 + STANDING_KEEPING,
    o = 0xff /* it stays as it is */
};

#define ALWAYS  0u
#define SUFFICE PEERS_SUFFICE
#define LED     PEERS_LED
#define LAST    PEERS_NONE_ELIGIBLE
#define NO_HOPE (PEERS_NONE_ELIGIBLE | PEERS_NO_PROBATION)

/* The first row counts that has the event, and whose condition holds. */
static const struct row {
    uint8_t event, when, next[STANDING_COUNT];
} ROWS[] = {
    /* clang-format off */
    /* event             when      OUT  ISR  ELR  DBT  LKN  DMG  LFT  LAT  KPT */
    {ON_JOINING,         ALWAYS,  {ISR, o,   ISR, ISR, ISR, ISR, ISR, ISR, ISR}},
    /* R6: while too few are in sync, nothing is committed. */
    {ON_LEAVING,         SUFFICE, {o,   OUT, o,   o,   o,   o,   o,   o,   o  }},
    {ON_LEAVING,         ALWAYS,  {o,   ELR, o,   o,   o,   o,   o,   o,   o  }},
    {ON_SETTLING,        SUFFICE, {o,   o,   OUT, OUT, OUT, OUT, o,   o,   o  }},
    /* R20: once there is a leader, a damaged replica gives up what it cannot use. */
    {ON_SETTLING,        LED,     {o,   o,   o,   o,   o,   OUT, o,   o,   o  }},
    /* R8: doubt alone never leaves a partition without a leader. */
    {ON_SETTLING,        NO_HOPE, {o,   o,   o,   ELR, o,   o,   o,   o,   o  }},
    {ON_SETTLING,        ALWAYS,  {o,   o,   o,   o,   o,   o,   o,   o,   o  }},
    {ON_OVERRULING,      ALWAYS,  {o,   OUT, OUT, OUT, OUT, OUT, o,   OUT, OUT}},
    {ON_YIELDING,        ALWAYS,  {o,   LKN, o,   o,   o,   o,   o,   o,   o  }},
    {ON_PROVING_FULLER,  ALWAYS,  {ELR, ELR, o,   ELR, ELR, ELR, ELR, ELR, ELR}},
    {ON_PASSING_OVER,    ALWAYS,  {o,   o,   LAT, LAT, LAT, o,   o,   o,   o  }},
    /* One that may still be elected stays so, and reports again. */
    {ON_KEEPING,         ALWAYS,  {KPT, o,   o,   o,   o,   o,   o,   KPT, o  }},
    {ON_ABANDONING,      ALWAYS,  {o,   o,   o,   o,   o,   o,   o,   OUT, o  }},
    {ON_RELEASING,       ALWAYS,  {o,   o,   o,   o,   o,   o,   o,   OUT, OUT}},
    /* R20: its files may be back. */
    {ON_RESTART,         ALWAYS,  {o,   o,   o,   o,   o,   ELR, o,   o,   o  }},
    {ON_EMPTY_DISK,      ALWAYS,  {o,   o,   OUT, OUT, OUT, o,   o,   OUT, OUT}},
    {ON_SETBACK,         ALWAYS,  {o,   o,   LKN, LKN, o,   o,   o,   o,   o  }},
    {ON_DOUBT,           LAST,    {o,   o,   o,   o,   o,   o,   o,   o,   o  }},
    {ON_DOUBT,           ALWAYS,  {o,   o,   DBT, o,   o,   o,   o,   o,   o  }},
    {ON_DAMAGE,          ALWAYS,  {o,   o,   DMG, LKN, o,   o,   o,   o,   o  }},
    {ON_DISTRUST,        LAST,    {o,   o,   o,   o,   o,   o,   o,   o,   o  }},
    {ON_DISTRUST,        ALWAYS,  {o,   o,   LKN, o,   o,   o,   o,   o,   o  }},
    {ON_ANOTHER_DOUBTED, ALWAYS,  {o,   o,   o,   LKN, o,   o,   o,   o,   o  }},
    /* clang-format on */
};

enum standing standing_after(enum standing now, enum standing_event what, uint32_t peers)
{
    for (const struct row *r = ROWS; r < ROWS + sizeof ROWS / sizeof *ROWS; r++) {
        if (r->event == what && (peers & r->when) == r->when) {
            uint8_t cell = r->next[now];

            return cell == o ? now : cell == 0 ? STANDING_COUNT : (enum standing)(cell - 1);
        }
    }
    return STANDING_COUNT;
}
