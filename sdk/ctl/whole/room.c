/* SPDX-License-Identifier: MIT
 *
 * Waits for the room that deleted parts still take; see whole.h. */
#include <time.h>

#include "whole/whole.h"

#define PAUSE_MS_MIN 25u
#define PATIENCE_MS  3000u
#define VAIN_MAX     3u /* keys in a row */

int room_await(struct patience *p, uint64_t more_ms)
{
    const uint64_t ms = p->waited_ms + PAUSE_MS_MIN;

    if (interrupted || p->vain_count >= VAIN_MAX || p->waited_ms > PATIENCE_MS + more_ms) {
        p->waited_ms = 0;
        p->vain_count++;
        return 0;
    }
    (void)nanosleep(&(struct timespec){(time_t)(ms / 1000), (long)(ms % 1000) * 1000000}, NULL);
    p->waited_ms += ms;
    return 1;
}
