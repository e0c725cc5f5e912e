/* SPDX-License-Identifier: MIT
 *
 * Chooses operations and keys.
 *
 * Zipf distribution: Gray et al., Quickly Generating Billion-Record Synthetic Databases, SIGMOD
 * 1994, with the constant 0.99 of YCSB; ranks are scattered over the keys. */
#include <math.h>
#include <string.h>

#include "kvs/support.h"
#include "load/load.h"

#define THETA 0.99
/* Number of terms of the sum that are added up. An integral is accurate enough for the rest. */
#define ZETA_SUMS 10000u

static double fraction(struct workload *w)
{
    return (double)(kvs_random_next(&w->seed) >> 11) / 9007199254740992.0;
}

static double zeta(uint64_t n)
{
    uint64_t terms = n < ZETA_SUMS ? n : ZETA_SUMS;
    double sum = 0;

    for (uint64_t i = 1; i <= terms; i++) {
        sum += pow((double)i, -THETA);
    }
    if (n > terms) { /* Euler-Maclaurin formula with the first correction */
        sum += (pow((double)n, 1 - THETA) - pow((double)terms, 1 - THETA)) / (1 - THETA) +
               (pow((double)n, -THETA) - pow((double)terms, -THETA)) / 2;
    }
    return sum;
}

static uint64_t zipf(struct workload *w)
{
    double n = (double)w->zipf_keys, u = fraction(w), uz = u * w->zeta, eta;
    uint64_t rank;

    if (uz < 1.0 || w->zipf_keys < 2) {
        return 0;
    }
    if (uz < w->zeta2) {
        return 1;
    }
    eta = (1.0 - pow(2.0 / n, 1.0 - THETA)) / (1.0 - w->zeta2 / w->zeta);
    rank = (uint64_t)(n * pow(eta * u - eta + 1.0, 1.0 / (1.0 - THETA)));
    return rank < w->zipf_keys ? rank : w->zipf_keys - 1;
}

static uint64_t scatter(uint64_t rank, uint64_t keys)
{
    return (rank + 1) * 0x9e3779b97f4a7c15u % keys;
}

int workload_init(struct workload *w, char letter, uint32_t read_percent, uint32_t spread,
                  uint64_t keys)
{
    static const struct {
        uint32_t percent[STEP_COUNT], spread;
    } CORE[] = {
        {{50, 50, 0, 0, 0}, SPREAD_ZIPFIAN}, {{95, 5, 0, 0, 0}, SPREAD_ZIPFIAN},
        {{100, 0, 0, 0, 0}, SPREAD_ZIPFIAN}, {{95, 0, 5, 0, 0}, SPREAD_LATEST},
        {{0, 0, 5, 95, 0}, SPREAD_ZIPFIAN},  {{50, 0, 0, 0, 50}, SPREAD_ZIPFIAN},
    };

    *w = (struct workload){.keys = keys, .zipf_keys = keys, .spread = spread, .seed = 1};
    if (letter != '\0') {
        if (letter < 'a' || letter > 'f') {
            return 0;
        }
        memcpy(w->percent, CORE[letter - 'a'].percent, sizeof w->percent);
        w->spread = CORE[letter - 'a'].spread;
    } else {
        w->percent[STEP_READ] = read_percent;
        w->percent[STEP_UPDATE] = 100 - read_percent;
    }
    if (w->spread == SPREAD_ZIPFIAN || w->spread == SPREAD_LATEST) {
        w->zeta = zeta(keys);
        w->zeta2 = zeta(2);
    }
    return 1;
}

enum step workload_step(struct workload *w)
{
    uint32_t dice = (uint32_t)(kvs_random_next(&w->seed) % 100), step = 0;

    while (step + 1 < STEP_COUNT && dice >= w->percent[step]) {
        dice -= w->percent[step++];
    }
    return (enum step)step;
}

uint64_t workload_key(struct workload *w, enum step step)
{
    if (step == STEP_INSERT) {
        return w->keys++;
    }
    switch (w->spread) {
    case SPREAD_ZIPFIAN:
        return scatter(zipf(w), w->zipf_keys);
    case SPREAD_LATEST:
        return w->keys - 1 - zipf(w);
    case SPREAD_HOT: /* nine of ten requests use one percent of the keys */
        if (kvs_random_next(&w->seed) % 10 != 0) {
            return kvs_random_next(&w->seed) % (w->keys / 100 + 1);
        }
        break;
    default:
        break;
    }
    return kvs_random_next(&w->seed) % w->keys;
}
