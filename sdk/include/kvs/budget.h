/* SPDX-License-Identifier: MIT
 *
 * The memory of requests in progress. All plugins reserve it here, before they use it.
 *
 * One request is small beside the memory of a server, but a hundred at once are not. So whatever a
 * client can make large needs a reservation: its body, what is parsed from that, and its response
 * until the client has read it. A request that finds no room waits, or calls kvs_no_memory and
 * changes nothing. Its client then gets 503 `busy` if other requests are in the way, and 507
 * `memory_limit` if the request is too large for this server.
 *
 * There are three ways to reserve:
 *
 *   - A buffer whose host is kvs_output_memory() reserves as it grows, and fails if there is no
 *     room. kvs_respond_buf keeps any buffer counted until it is freed.
 *   - kvs_arena_reserve allocates from an arena, and the reservation ends with the arena.
 *   - kvs_reserve is for work in several steps, and for memory that has other owners.
 *
 * Amounts below KVS_BUDGET_SMALL cost nothing and are never refused. A server without a memory
 * limit refuses nothing. All functions are thread-safe. */
#ifndef KVS_BUDGET_H
#define KVS_BUDGET_H

#include "kvs/host.h"

#ifdef __cplusplus
extern "C" {
#endif

#define KVS_BUDGET_SMALL 4096u
/* While kvs_memory_is_short, a transport disconnects a client that holds more than KVS_STALL_SIZE,
 * and has neither sent nor read any of it for KVS_STALL_MS. */
#define KVS_STALL_SIZE (64u << 10)
#define KVS_STALL_MS   2000u

/* Calls of other servers up to this size are never refused, since they may be heartbeats. */
#define KVS_PEER_BODY_SMALL (1u << 20)
/* A server that reads nothing of a large response for so long is taken to hang, and
 * disconnected. */
#define KVS_PEER_STALL_MS 5000u

/* The `detail` of the 503. */
#define KVS_DETAIL_NO_ROOM "other requests use the memory that this one needs: try again"

/* Each use has room of its own, so that responses which nobody reads keep out no write. */
enum kvs_use { KVS_FOR_INPUT = 0, KVS_FOR_OUTPUT = 1 };

enum kvs_lack {
    KVS_LACK_NONE = 0,
    KVS_LACK_PASSING = 1, /* other requests are in the way, or data that is about to give way */
    KVS_LACK_LASTING = 2, /* the request does not fit, although it is nearly alone */
};

/* In place of other_bytes: the request may take all the room that is left; see
 * KVS_REQUEST_FIRST. */
#define KVS_RESERVE_FIRST UINT64_MAX

/* What the data of a server takes, in bytes. */
struct kvs_held {
    uint64_t now;   /* with the writes in progress */
    uint64_t least; /* when those are committed, and caches and the like have given way */
};

/* host->budget. Use it through the functions below. */
struct kvs_budget {
    uint32_t size, reserved;
    /* Changes a reservation from one size to another, if there is room. other_bytes: what the same
     * request has reserved besides, for this use. Returns an enum kvs_lack. */
    uint32_t (*reserve)(uint32_t use, uint64_t from, uint64_t to, uint64_t other_bytes);
    /* The same for memory that is in use already, or cannot be refused. */
    void (*count)(uint32_t use, uint64_t from, uint64_t to);
    uint64_t (*taken)(uint32_t use);    /* by all requests */
    uint64_t (*capacity)(uint32_t use); /* what they may take together, at the moment */
    uint32_t (*lack)(void);             /* an enum kvs_lack, for the last second */
    /* For the plugin that keeps the data: sets the memory limit (0: none), and the function that
     * says on any thread how much of it the data takes. Only the limit may change later. */
    void (*limit_set)(uint64_t bytes, struct kvs_held (*held)(void *arg), void *arg);
    /* The size to which the data has to shrink for a request that has just been refused; or 0. */
    uint64_t (*held_max)(void);
    /* Tables with only the functions for memory. The first counts, and the others reserve. */
    const struct kvs_host *input, *output, *output_first;
};

/* Starts as zero, except for `use`, which is an enum kvs_use. */
struct kvs_reservation {
    uint64_t bytes;
    uint32_t use, reserved;
};

/* Makes the reservation `bytes` large. If there is no room, it stays as it is, and the result is an
 * enum kvs_lack other than 0. For other_bytes, see kvs_budget.reserve. */
static inline uint32_t kvs_reserve(const struct kvs_host *host, struct kvs_reservation *r,
                                   uint64_t bytes, uint64_t other_bytes)
{
    uint32_t lack = KVS_LACK_NONE;

    if ((bytes | r->bytes) >= KVS_BUDGET_SMALL) {
        lack = host->budget->reserve(r->use, r->bytes, bytes, other_bytes);
    }
    if (lack == KVS_LACK_NONE) {
        r->bytes = bytes;
    }
    return lack;
}

/* The same, whether there is room or not. With 0 bytes, it ends the reservation. */
static inline void kvs_reserve_anyway(const struct kvs_host *host, struct kvs_reservation *r,
                                      uint64_t bytes)
{
    if ((bytes | r->bytes) >= KVS_BUDGET_SMALL) {
        host->budget->count(r->use, r->bytes, bytes);
    }
    r->bytes = bytes;
}

/* Whether a request has just been refused because of others. */
static inline int kvs_memory_is_short(const struct kvs_host *host)
{
    return host->budget->lack() == KVS_LACK_PASSING;
}

/* Whether requests could take so much more. For memory that only makes them faster. */
static inline int kvs_memory_is_spare(const struct kvs_host *host, uint32_t use, uint64_t bytes)
{
    return host->budget->taken(use) + bytes <= host->budget->capacity(use);
}

struct kvs_buf;
struct kvs_request;

/* In kvs_request.flags: the request may take all the room that is left. A transport sets it for one
 * client at a time, so that requests which hold a part of what they need cannot block each
 * other. */
#define KVS_REQUEST_FIRST 0x80000000u

/* ---- Support library (statically linked) ----------------------------------------------------- */

/* The host for a buffer that will hold the response to this request. */
const struct kvs_host *kvs_output_memory(const struct kvs_host *host,
                                         const struct kvs_request *req);
/* Has a buffer counted as output until it is freed, whether there is room or not. */
void kvs_buf_count(struct kvs_buf *b);
/* Like kvs_arena_alloc, but also fails if there is no room. From then on, the whole arena counts as
 * input. other_bytes: what the request has reserved outside of the arena. */
void *kvs_arena_reserve(struct kvs_arena *arena, size_t n, uint64_t other_bytes);

#ifdef __cplusplus
}
#endif

#endif
