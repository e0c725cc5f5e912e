/* SPDX-License-Identifier: MIT
 *
 * The consistent hashing library in figures: balance, moved keys, speed, memory. */
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "kvs/hashing.h"

#define KEY_COUNT 1000000u

/* Processor time, so that other programs on the machine matter less. */
static uint64_t now_ns(void)
{
    struct timespec t;

    (void)clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &t);
    return (uint64_t)t.tv_sec * 1000000000u + (uint64_t)t.tv_nsec;
}

static struct kvs_ring *ring_of(uint32_t servers)
{
    struct kvs_ring *ring;
    char name[24];

    if (kvs_ring_new2(0, 1, &ring) != 0) {
        abort();
    }
    for (uint32_t i = 0; i < servers; i++) {
        (void)snprintf(name, sizeof name, "server-%u", i);
        if (kvs_ring_add(ring, name, 1) != 0) {
            abort();
        }
    }
    return ring;
}

static uint32_t server_of(const struct kvs_ring *ring, uint64_t key)
{
    const char *name = kvs_ring_find(ring, kvs_slice(&key, sizeof key));

    return (uint32_t)strtoul(name + strlen("server-"), NULL, 10);
}

static double max_to_mean(const uint32_t *counts, uint32_t n)
{
    uint32_t max = 0;

    for (uint32_t i = 0; i < n; i++) {
        max = counts[i] > max ? counts[i] : max;
    }
    return (double)max * n / KEY_COUNT;
}

static void balance(void)
{
    static const uint32_t PARTITIONS[] = {8, 24, 64};
    struct kvs_ring *ring = ring_of(10);
    uint32_t counts[64] = {0};

    for (uint64_t key = 0; key < KEY_COUNT; key++) {
        counts[server_of(ring, key)]++;
    }
    printf("ring, 10 servers, fullest to mean        %8.3f\n", max_to_mean(counts, 10));
    kvs_ring_free(ring);
    for (uint32_t i = 0; i < KVS_ARRAY_COUNT(PARTITIONS); i++) {
        memset(counts, 0, sizeof counts);
        for (uint64_t key = 0; key < KEY_COUNT; key++) {
            counts[kvs_hash_bucket(kvs_slice(&key, sizeof key), 1, PARTITIONS[i])]++;
        }
        printf("jump, %2u partitions, fullest to mean     %8.3f\n", PARTITIONS[i],
               max_to_mean(counts, PARTITIONS[i]));
    }
}

static void movement(void)
{
    struct kvs_ring *ten = ring_of(10), *eleven = ring_of(11);
    uint32_t moved = 0;

    for (uint64_t key = 0; key < KEY_COUNT; key++) {
        moved += server_of(ten, key) != server_of(eleven, key);
    }
    printf("ring, 10 to 11 servers, moved to ideal   %8.3f\n", (double)moved * 11 / KEY_COUNT);
    kvs_ring_free(ten);
    kvs_ring_free(eleven);
}

static void speed(uint32_t servers)
{
    size_t before = mallinfo2().uordblks + mallinfo2().hblkhd;
    struct kvs_ring *ring = ring_of(servers);
    size_t held = mallinfo2().uordblks + mallinfo2().hblkhd - before;
    uint64_t began = now_ns(), sum = 0;

    for (uint64_t key = 0; key < 10 * KEY_COUNT; key++) {
        sum += (uint64_t)(uintptr_t)kvs_ring_find(ring, kvs_slice(&key, sizeof key));
    }
    printf("ring, %4u servers, ns a look-up          %8.1f\n", servers,
           (double)(now_ns() - began) / (10.0 * KEY_COUNT));
    printf("ring, %4u servers, KiB a server          %8.1f\n", servers,
           (double)held / 1024 / servers);
    kvs_ring_free(ring);
    if (sum == 1) {
        abort(); /* never happens; keeps the compiler from removing the loop */
    }
}

static void speed_of_jump(uint32_t partitions)
{
    uint64_t began = now_ns(), sum = 0;

    for (uint64_t key = 0; key < 10 * KEY_COUNT; key++) {
        sum += kvs_hash_bucket(kvs_slice(&key, sizeof key), 1, partitions);
    }
    printf("jump, %4u partitions, ns a look-up       %8.1f\n", partitions,
           (double)(now_ns() - began) / (10.0 * KEY_COUNT));
    if (sum == 1) {
        abort();
    }
}

int main(void)
{
    balance();
    movement();
    speed(10);
    speed(1000);
    speed_of_jump(24);
    speed_of_jump(4096);
    return 0;
}
