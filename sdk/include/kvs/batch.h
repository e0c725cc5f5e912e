/* SPDX-License-Identifier: MIT
 *
 * A batch of records is the unit that is journaled, replicated and acknowledged. It has the same
 * encoding everywhere.
 *
 * A stream is one partition of one table. Its id is (table id << 32) | partition. The records of a
 * stream have offsets 0, 1, 2, ..; a batch contains `count` records with offsets base_offset ..
 * base_offset + count - 1. The meaning of a record is defined by the service; see record.h of the
 * storage engine.
 *
 *   offset size field               all little-endian
 *        0    4 magic               "KVB1"
 *        4    4 crc32c              over bytes 8 .. total_size - 1
 *        8    4 total_size          header and payload, bytes
 *       12    1 codec               of the payload, KVS_CODEC_*
 *       13    1 flags               KVS_BATCH_*
 *       14    2 reserved            0
 *       16    8 stream
 *       24    4 leader_epoch
 *       28    4 count               records, 1..KVS_BATCH_RECORD_MAX
 *       32    8 base_offset
 *       40    8 append_time_ms      Unix
 *       48    4 raw_size            payload bytes when decompressed
 *       52    4 lag                 see KVS_BATCH_LAG_SHIFT
 *       56      payload */
#ifndef KVS_BATCH_H
#define KVS_BATCH_H

#include "kvs/base.h"
#include "kvs/error.h"

#ifdef __cplusplus
extern "C" {
#endif

#define KVS_BATCH_MAGIC       0x3142564bu /* "KVB1" */
#define KVS_BATCH_HEADER_SIZE 56u
#define KVS_BATCH_SIZE_MAX    (64u << 20) /* maximum size of a batch, including the header */
#define KVS_BATCH_RECORD_MAX  65536u      /* maximum number of records in a batch */

#define KVS_BATCH_ATOMIC  1u /* either all records take effect or none */
#define KVS_BATCH_EXPIRES 2u /* the batch deletes items that have expired */
/* The next batch of the stream belongs to the same unit: they are committed together. */
#define KVS_BATCH_CONTINUED 4u
/* Never stored. Recovery sets it for batches from a journal of format 1, whose records have a
 * different meaning. */
#define KVS_BATCH_FORMAT_1 0x100u
/* In a struct kvs_batch_header, the bits of `flags` from this one on hold the lag: when the batch
 * was sealed, all records below base_offset + count - lag were committed. 0: unknown. */
#define KVS_BATCH_LAG_SHIFT 10u
#define KVS_BATCH_LAG_MAX   (UINT32_MAX >> KVS_BATCH_LAG_SHIFT)

struct kvs_batch_header {
    uint32_t total_size;
    uint32_t codec;
    uint32_t flags;
    uint32_t leader_epoch;
    uint32_t count;
    uint32_t raw_size;
    uint64_t stream;
    uint64_t base_offset;
    uint64_t append_time_ms;
};

static inline uint64_t kvs_stream(uint32_t table_id, uint32_t partition)
{
    return ((uint64_t)table_id << 32) | partition;
}

/* Writes the header with its checksum. The payload must already be at buf + KVS_BATCH_HEADER_SIZE,
 * and h->total_size must include both header and payload. */
void kvs_batch_seal(void *buf, const struct kvs_batch_header *h);

/* Reads and verifies the batch at the start of `bytes`; other data may follow it. Returns 0, or
 * KVS_ECORRUPT with the reason in err if this is not a batch, or if its sizes or checksum are
 * wrong. Safe for untrusted input. */
int kvs_batch_open(struct kvs_slice bytes, struct kvs_batch_header *ret_h,
                   struct kvs_slice *ret_payload, struct kvs_error *err);

/* Read total_size and raw_size from a whole header, without verifying anything. */
uint32_t kvs_batch_size(const void *header);
uint32_t kvs_batch_raw_size(const void *header);

/* CRC-32C (Castagnoli), with SSE4.2 if available. Start with seed 0; to continue with more data,
 * pass the last result as seed. */
uint32_t kvs_crc32c(uint32_t seed, const void *data, size_t len);

#ifdef __cplusplus
}
#endif

#endif
