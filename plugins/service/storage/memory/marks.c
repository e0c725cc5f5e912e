/* SPDX-License-Identifier: MIT
 *
 * Computes the thresholds; see marks.h. */
#include "marks.h"

#define RESERVE_MIN              (4u << 20)
#define RECENT_WITHOUT_LIMIT     (256u << 20)
#define SELECTIONS_WITHOUT_LIMIT (256u << 20)
#define LIMIT_MAX                (MARK_NEVER / 2) /* so that no level passes MARK_NEVER */

static uint64_t at_least_reserve(uint64_t bytes)
{
    return bytes > RESERVE_MIN ? bytes : RESERVE_MIN;
}

struct marks marks_of(uint64_t limit, uint64_t container)
{
    uint64_t fatal = container == 0 ? MARK_NEVER : container - container / 8;

    if (limit == 0 || limit > LIMIT_MAX) {
        return (struct marks){.shrink = MARK_NEVER,
                              .refuse = MARK_NEVER,
                              .build = MARK_NEVER,
                              .ceiling = MARK_NEVER,
                              .fatal = fatal,
                              .remembered = MARK_NEVER,
                              .selections = SELECTIONS_WITHOUT_LIMIT,
                              .replies = MARK_NEVER,
                              .reserve = RESERVE_MIN,
                              .response = MARK_NEVER,
                              .recent = RECENT_WITHOUT_LIMIT,
                              .step = MARK_NEVER};
    }
    return (struct marks){.shrink = limit - limit / 10,
                          .refuse = limit,
                          .build = limit + limit / 16,
                          .ceiling = limit + at_least_reserve(limit / 6),
                          .fatal = fatal,
                          .process = limit + limit / 4,
                          .cache_floor = limit / 10,
                          .remembered = limit / 4,
                          .selections = limit / 8,
                          .replies = at_least_reserve(limit / 16),
                          .overdraft = limit / 8,
                          .reserve = at_least_reserve(limit / 32),
                          .restart = limit / 6,
                          .response = at_least_reserve(limit / 6) / 4,
                          .recent = at_least_reserve(limit / 32),
                          .step = limit / 32};
}

uint64_t marks_default_limit(uint64_t container)
{
    return container / 4 * 3;
}
