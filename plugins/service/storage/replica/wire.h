/* SPDX-License-Identifier: MIT
 *
 * The protocol between follower and leader: request and response of replica.fetch. Integers are
 * little-endian.
 *
 *   request                                    answer
 *   u8   version, 1                            u8   version, 1
 *   u8   length of the cluster id              u16  R26: a loan in ms, or 0; u8 0
 *   u8   length of the node id                 u32  number of entries
 *   u8   1 + account_shrink, so usually 0         per entry
 *   u32  number of positions                     u64  stream
 *   u64  node epoch of the follower              u32  status, FETCH_*
 *   u32  maximum bytes                           u32  leader epoch
 *   u32  ms to wait for news                     u64  high watermark
 *        cluster id, node id                     u64  LEO
 *   per position                                 u32  DIVERGING: epoch
 *     u64  stream                                u32  bytes of batches that follow
 *     u64  offset: all below is durable there    u64  DIVERGING: end of that epoch
 *     u64  high watermark it knows                    batches (kvs/batch.h)
 *     u32  epoch of its last record (R10)
 *     u32  leader epoch it follows
 *
 * Positions without new records have no entry. */
#ifndef STORAGE_WIRE_H
#define STORAGE_WIRE_H

#include "kvs/batch.h"
#include "kvs/binary.h"

#define FETCH_VERSION       1u
#define FETCH_HEAD_SIZE     24u
#define FETCH_POSITION_SIZE 32u
#define FETCH_ANSWER_SIZE   8u
#define FETCH_ENTRY_SIZE    48u
#define FETCH_COUNT_MAX     65536u
/* A bit of the maximum bytes: the follower's disk is full, and it can store only a few more
 * batches. */
#define FETCH_DISK_FULL 1u
/* Another such bit: the positions have not changed for a while, and there may be thousands. */
#define FETCH_IDLE 2u
/* Clients of the follower wait for changes, so it wants each new high watermark at once. */
#define FETCH_EAGER 4u
/* R26: it asks for a loan, which holds for all positions, and counts from when it has asked. */
#define FETCH_BORROWS 8u
/* R27: other requests of the follower are under way, so it wants only records that none has got. */
#define FETCH_PIPED 0x10u
/* With that bit: it is a further lane, which asks for nothing but such records. */
#define FETCH_LANE 0x20u
/* Likewise: the follower has missed a response, and wants all that it has not acknowledged. */
#define FETCH_AGAIN 0x40u
#define FETCH_FLAGS 0x7fu

enum fetch_status {
    FETCH_OK = 0,
    FETCH_DIVERGING = 1, /* R10 */
    /* This server does not lead in that epoch; the next map names the leader. */
    FETCH_NOT_LEADER = 2,
    FETCH_TOO_OLD = 3, /* the leader's journal begins after the offset of the follower */
    FETCH_FAILED = 4,  /* the journal could not be read */
};

struct fetch_position {
    uint64_t stream, offset, hw;
    uint32_t last_epoch, leader_epoch;
};

struct fetch_entry {
    uint64_t stream, hw, leo, end;
    uint32_t status, leader_epoch, epoch, size;
};

/* The first four bytes of a response. */
static inline uint32_t fetch_answer_head(uint16_t loan_ms)
{
    return FETCH_VERSION | (uint32_t)loan_ms << 8;
}

static inline uint16_t fetch_answer_loan_ms(uint32_t head)
{
    return (uint16_t)(head >> 8);
}

static inline void fetch_position_put(char out[FETCH_POSITION_SIZE], const struct fetch_position *p)
{
    struct kvs_writer w = kvs_write_begin(out, FETCH_POSITION_SIZE);

    kvs_write_u64(&w, p->stream);
    kvs_write_u64(&w, p->offset);
    kvs_write_u64(&w, p->hw);
    kvs_write_u32(&w, p->last_epoch);
    kvs_write_u32(&w, p->leader_epoch);
}

static inline void fetch_position_get(struct kvs_reader *in, struct fetch_position *p)
{
    p->stream = kvs_read_u64(in);
    p->offset = kvs_read_u64(in);
    p->hw = kvs_read_u64(in);
    p->last_epoch = kvs_read_u32(in);
    p->leader_epoch = kvs_read_u32(in);
}

static inline void fetch_entry_put(char out[FETCH_ENTRY_SIZE], const struct fetch_entry *e)
{
    struct kvs_writer w = kvs_write_begin(out, FETCH_ENTRY_SIZE);

    kvs_write_u64(&w, e->stream);
    kvs_write_u32(&w, e->status);
    kvs_write_u32(&w, e->leader_epoch);
    kvs_write_u64(&w, e->hw);
    kvs_write_u64(&w, e->leo);
    kvs_write_u32(&w, e->epoch);
    kvs_write_u32(&w, e->size);
    kvs_write_u64(&w, e->end);
}

static inline void fetch_entry_get(struct kvs_reader *in, struct fetch_entry *e)
{
    e->stream = kvs_read_u64(in);
    e->status = kvs_read_u32(in);
    e->leader_epoch = kvs_read_u32(in);
    e->hw = kvs_read_u64(in);
    e->leo = kvs_read_u64(in);
    e->epoch = kvs_read_u32(in);
    e->size = kvs_read_u32(in);
    e->end = kvs_read_u64(in);
}

/* The offset of the first record of a batch, and the offset after its last one. */
static inline uint64_t fetch_batch_begin(const char *header)
{
    return kvs_get_u64(header + 32);
}

static inline uint64_t fetch_batch_end(const char *header)
{
    return fetch_batch_begin(header) + kvs_get_u32(header + 28);
}

#define FETCH_EXPANSION 8u

/* A follower applies a whole response before it frees or evicts anything. So a batch counts as at
 * least a share of its decompressed size. Shortens batches from the leader's own log to those that
 * count as max_bytes, but keeps the first. Returns what they count as. */
static inline uint64_t fetch_batches_limit(struct kvs_slice *batches, uint64_t max_bytes)
{
    uint64_t sum = 0;
    size_t len = 0;

    while (len + KVS_BATCH_HEADER_SIZE <= batches->len) {
        uint32_t size = kvs_batch_size(batches->ptr + len);
        uint32_t share = kvs_batch_raw_size(batches->ptr + len) / FETCH_EXPANSION;
        uint32_t weight = size > share ? size : share;

        if (len > 0 && sum + weight > max_bytes) {
            batches->len = len;
            break;
        }
        sum += weight;
        len += size;
    }
    return sum;
}

#endif
