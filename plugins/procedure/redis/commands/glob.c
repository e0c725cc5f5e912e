/* SPDX-License-Identifier: MIT
 *
 * The patterns of KEYS, SCAN and PSUBSCRIBE. */
#include "commands.h"

#define STARS_MAX 1000u /* as in Redis, a pattern that needs more does not match */

/* Matches a byte with the set that begins at *at, behind its bracket, and moves behind the set. */
static int set_matches(const unsigned char **at, const unsigned char *end, unsigned char c)
{
    const unsigned char *p = *at;
    int is_negated = p < end && *p == '^', is_found = 0;

    for (p += is_negated; p < end && *p != ']'; p++) {
        if (*p == '\\' && end - p > 1) {
            is_found |= *++p == c;
        } else if (end - p > 2 && p[1] == '-') {
            is_found |= (p[0] <= c && c <= p[2]) || (p[2] <= c && c <= p[0]);
            p += 2;
        } else {
            is_found |= *p == c;
        }
    }
    *at = p < end ? p + 1 : end;
    return is_found != is_negated;
}

static int byte_matches(const unsigned char **at, const unsigned char *end, unsigned char c)
{
    unsigned char first = *(*at)++;

    if (first == '[') {
        return set_matches(at, end, c);
    }
    if (first == '\\' && *at < end) {
        return *(*at)++ == c;
    }
    return first == '?' || first == c;
}

/* Only the last star is ever tried again, so no pattern takes exponential time. But it may take
 * the product of both lengths. */
int glob_matches(struct call *c, struct kvs_slice pattern, struct kvs_slice text)
{
    const unsigned char *p = (const unsigned char *)pattern.ptr, *end = p + pattern.len;
    const unsigned char *after_star = NULL;
    size_t i = 0, star_ends = 0, wasted = 0, stars = 0;

    if (!call_spend(c, 1 + (pattern.len + text.len) / STEP_SIZE)) {
        return 0;
    }
    while (i < text.len) {
        if (p < end && *p == '*') {
            stars += p != after_star;
            after_star = ++p;
            star_ends = i;
            if (p == end || stars > STARS_MAX) {
                return p == end;
            }
        } else if (p < end && byte_matches(&p, end, (unsigned char)text.ptr[i])) {
            i++;
        } else if (after_star != NULL) {
            wasted += 1 + (size_t)(p - after_star);
            if (wasted >= STEP_SIZE && !call_spend(c, wasted / STEP_SIZE)) {
                return 0;
            }
            wasted %= STEP_SIZE;
            p = after_star;
            i = ++star_ends;
        } else {
            return 0;
        }
    }
    while (p < end && *p == '*') {
        p++;
    }
    return p == end;
}
