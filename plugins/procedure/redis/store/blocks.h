/* SPDX-License-Identifier: MIT
 *
 * Blocks: items that hold a run of neighbouring entries of a spread collection. README.md has the
 * design. An entry that has an item of its own is loose.
 *
 *   block.c    the bytes of one block
 *   spread.c   loose entries and blocks together, as one sorted map
 *   packer.c   makes blocks of the entries that are added at an end, or all at once
 *
 * Here the key of an entry is what follows the prefix of its space in the key of a loose one; see
 * entries.h. A block has the key of its last entry, behind a prefix with a capital letter. */
#ifndef REDIS_BLOCKS_H
#define REDIS_BLOCKS_H

#include "entries.h"

KVS_STATIC_ASSERT(BLOCK_COUNT <= 64, "a set of the entries of a block is a uint64_t");

enum holder { LOOSE, BLOCK };

static inline uint64_t bit_of(uint32_t index)
{
    return UINT64_C(1) << index;
}

static inline void space_write(struct kvs_writer *w, const struct collection *k, enum space space,
                               enum holder holder)
{
    kvs_write_bytes(w, ENTRY_PREFIX, PREFIX_SIZE);
    kvs_write_bytes(w, k->id, ID_SIZE);
    kvs_write_u8(w, (uint8_t)(holder == LOOSE ? LOOSE_SPACES : BLOCK_SPACES)[space]);
}

/* ---- block.c --------------------------------------------------------------------------------- */

/* Appends a block with these keys and values, which are sorted. Returns 0 if it would not save
 * enough memory to be worth its bytes in the journal. */
int block_write(struct kvs_buf *to, enum type type, const struct pair entries[BLOCK_COUNT]);
/* Appends a copy of a block without what is cut off, and without the entries whose bits are set. */
void block_write_without(struct kvs_buf *to, const struct block *b, uint64_t gone);
/* Appends a copy of a block without a pattern, in which one entry has another value. */
void block_write_with(struct kvs_buf *to, const struct block *b, uint32_t index,
                      struct kvs_slice value);
/* Returns 0 if it is damaged. */
int block_read(struct kvs_slice bytes, struct block *ret);
struct kvs_slice block_key(const struct block *b, uint32_t index, char room[SHORT_KEY_SIZE]);
struct kvs_slice block_value(struct call *c, const struct block *b, uint32_t index);
int block_has_value(const struct block *b, uint32_t index); /* that is not damaged */
/* Finds the first entry with at least this key, or b->end. Returns whether it has that key. */
int block_find(const struct block *b, struct kvs_slice key, uint32_t *ret_index);

/* ---- spread.c -------------------------------------------------------------------------------- */

/* The key of the item for an entry or a block. */
struct kvs_slice spread_key(const struct collection *k, enum space space, enum holder holder,
                            struct kvs_slice key, char room[ENTRY_KEY_SIZE]);

/* Reads a block without what is cut off. Returns 0 if it is damaged. */
int block_of_item(const struct collection *k, const struct kvs_txn_item *item, struct block *ret);
int spread_get(const struct collection *k, enum space space, struct kvs_slice key,
               struct kvs_slice *ret_value);
void spread_put(struct collection *k, enum space space, struct kvs_slice key,
                struct kvs_slice value);
void spread_delete(struct collection *k, enum space space, struct kvs_slice key);
/* Deletes the first of the keys for entries_delete, and those in its block. Returns how many. */
uint32_t spread_delete_some(struct collection *k, const struct sorted *keys, uint64_t count);
/* For a key that lies in no block. */
void loose_put(struct collection *k, enum space space, struct kvs_slice key,
               struct kvs_slice value);
void loose_delete(struct collection *k, enum space space, struct kvs_slice key);
/* Writes a block whose keys lie in no other one, and between no loose entries. */
void block_put(struct collection *k, enum space space, const struct kvs_buf *bytes);
/* Cuts more entries, but not all, off the outermost block at an end, which has this key. */
void cut_extend(struct collection *k, enum end end, struct kvs_slice block, uint32_t count);
/* Dissolves the block that is cut at this end, if there is one. */
void cut_dissolve(struct collection *k, enum end end);
/* Dissolves the first NAMED block, which must exist. Returns 0 if the unit has failed. */
int named_block_dissolve(struct collection *k);

/* These move a walk, and set its key and value. Without key.ptr, it starts at an end. */
int spread_seek(struct walk *w, struct kvs_slice key);
int spread_seek_rank(struct walk *w, uint64_t rank);
int spread_next(struct walk *w);
/* For a walk that is in a block: see walk_drop and walk_leap. */
uint64_t spread_drop(struct walk *w, uint64_t most);
uint64_t spread_leap(struct walk *w, struct kvs_slice limit);
/* The number of ORDERED entries below a key. */
uint64_t spread_rank(const struct collection *k, struct kvs_slice key);

/* ---- walk.c ---------------------------------------------------------------------------------- */

/* Opens the NAMED leaf, block or loose entry with this rank in the partition, and returns the
 * number of its entries. walk_within then reads one, as a fleeting walk that cannot go on. */
uint32_t walk_item(struct walk *w, struct collection *k, enum holder holder, uint64_t rank);
int walk_within(struct walk *w, uint32_t index);

/* ---- collection.c ---------------------------------------------------------------------------- */

uint64_t name_hash(struct kvs_slice name); /* of HASH_BITS bits */
/* The key and the value under which an entry is spread. */
struct kvs_slice entry_key(struct call *c, enum space space, struct kvs_slice name,
                           char room[ENTRY_KEY_SIZE]);
struct kvs_slice entry_value(struct call *c, struct kvs_slice name, struct kvs_slice value);
/* Deletes all parts but the marker. */
void entries_erase(const struct collection *k);
/* Moves the entries out of the head. */
void collection_spread(struct collection *k);

#endif
