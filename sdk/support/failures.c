/* SPDX-License-Identifier: MIT
 *
 * Counts failed logins by address; see kvs/support.h. Each slot belongs to one address at a time.
 * It has a part of the address's hash, and the time until which its failures count. If another
 * address needs the slot, the failures are forgotten. An attacker could only cause that with about
 * as many addresses as there are slots. */
#include <arpa/inet.h>
#include <stdio.h>

#include "kvs/support.h"

#define COST_MS   3000u /* each failure counts for this time, after the earlier ones */
#define FREE      10u
#define VISITORS  4u /* so many can use up their failures before their address has to wait */
#define TIME_MASK ((1ULL << 40) - 1) /* enough for 34 years */

static uint64_t hash_add(uint64_t hash, struct kvs_slice bytes)
{
    for (size_t i = 0; i < bytes.len; i++) {
        hash = (hash ^ (unsigned char)bytes.ptr[i]) * 1099511628211u;
    }
    return hash;
}

static uint64_t address_hash(const char *peer)
{
    const char *end = peer == NULL ? NULL : strrchr(peer, ':');
    struct in6_addr six;
    char text[64];
    size_t n;

    (void)snprintf(text, sizeof text, "%.*s", end == NULL ? 0 : (int)(end - peer), peer);
    n = strlen(text);
    if (text[0] == '[') {
        text[strcspn(text, "]%")] = '\0';
        if (inet_pton(AF_INET6, text + 1, &six) == 1) {
            n = 8; /* only the network, since a machine may use all of its addresses */
            memcpy(text, six.s6_addr, n);
        }
    }
    return hash_add(14695981039346656037u, kvs_slice(text, n));
}

/* Returns how many more ms the failures of an address count; 0 if there are none. */
static uint64_t owed(uint64_t place, uint64_t hash, uint64_t now_ms)
{
    uint64_t until = place & TIME_MASK;

    return ((place ^ hash) & ~TIME_MASK) == 0 && until > now_ms ? until - now_ms : 0;
}

static uint64_t charge(struct kvs_failures *f, uint64_t hash, uint64_t cost_ms, uint64_t now_ms)
{
    const uint64_t most_ms = (uint64_t)COST_MS * FREE - cost_ms;
    uint64_t *place = &f->at[hash % KVS_ARRAY_COUNT(f->at)];
    uint64_t seen = __atomic_load_n(place, __ATOMIC_RELAXED), owed_ms, next;

    do {
        owed_ms = owed(seen, hash, now_ms);
        if (owed_ms > most_ms) {
            return owed_ms - most_ms;
        }
        next = (hash & ~TIME_MASK) | ((now_ms + owed_ms + cost_ms) & TIME_MASK);
    } while (
        !__atomic_compare_exchange_n(place, &seen, next, 0, __ATOMIC_RELAXED, __ATOMIC_RELAXED));
    return 0;
}

static void refund(struct kvs_failures *f, uint64_t hash, uint64_t cost_ms, uint64_t now_ms)
{
    uint64_t *place = &f->at[hash % KVS_ARRAY_COUNT(f->at)];
    uint64_t seen = __atomic_load_n(place, __ATOMIC_RELAXED), owed_ms, next;

    do {
        owed_ms = owed(seen, hash, now_ms);
        if (owed_ms == 0) {
            return;
        }
        owed_ms = owed_ms > cost_ms ? owed_ms - cost_ms : 0;
        next = (hash & ~TIME_MASK) | ((now_ms + owed_ms) & TIME_MASK);
    } while (
        !__atomic_compare_exchange_n(place, &seen, next, 0, __ATOMIC_RELAXED, __ATOMIC_RELAXED));
}

uint64_t kvs_failures_add(struct kvs_failures *f, const char *peer, uint64_t now_ms)
{
    return charge(f, address_hash(peer), COST_MS, now_ms);
}

void kvs_failures_take_back(struct kvs_failures *f, const char *peer, uint64_t now_ms)
{
    refund(f, address_hash(peer), COST_MS, now_ms);
}

/* The two counts take slots of different parity, so that no visitor can choose a name that
 * displaces the count of an address. */
static uint64_t shared_hash(const char *peer)
{
    return address_hash(peer) & ~1ULL;
}

static uint64_t visitor_hash(const char *peer, struct kvs_slice visitor)
{
    uint64_t state = hash_add(address_hash(peer), visitor);

    return kvs_random_next(&state) | 1u;
}

uint64_t kvs_failures_add_visitor(struct kvs_failures *f, const char *peer,
                                  struct kvs_slice visitor, uint64_t now_ms)
{
    uint64_t wait_ms = charge(f, visitor_hash(peer, visitor), COST_MS, now_ms);

    if (wait_ms == 0 && (wait_ms = charge(f, shared_hash(peer), COST_MS / VISITORS, now_ms)) > 0) {
        refund(f, visitor_hash(peer, visitor), COST_MS, now_ms);
    }
    return wait_ms;
}

void kvs_failures_take_back_visitor(struct kvs_failures *f, const char *peer,
                                    struct kvs_slice visitor, uint64_t now_ms)
{
    refund(f, visitor_hash(peer, visitor), COST_MS, now_ms);
    refund(f, shared_hash(peer), COST_MS / VISITORS, now_ms);
}
