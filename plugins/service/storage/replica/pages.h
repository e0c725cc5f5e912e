/* SPDX-License-Identifier: MIT
 *
 * The method replica.snapshot, with which a replica copies the items of its leader page by page:
 * rebuild.c asks, and pages.c answers.
 *
 *   request                              answer
 *   u8   version, 1                      u8   version, 1
 *   u8   length of the cluster id        u8   1 done
 *   u8   length of the node id           u16  PAGE_*
 *   u8   ASK_*                           u32  leader epoch; 0: not the leader
 *   u32  leader epoch                    u64  first page: where the log continues
 *   u64  stream                          u32  length of the history of epochs (first page)
 *   u64  node epoch                      u32  length of the last key
 *        cluster id, node id             u32  length of the block
 *   u64  ASK_FIT: the size               u32  for a child: millionths of the items; or 0
 *   u64  ASK_CHILD: its stream           u64  PAGE_AS_OF: the leader's high watermark
 *   u64  ASK_INHERIT: its oldest offset       history, key, block
 *        key after which to continue */
#ifndef STORAGE_PAGES_H
#define STORAGE_PAGES_H

#define PAGE_VERSION 1u
#define PAGE_BYTES   (1u << 20)
#define FIT_ANY      UINT64_MAX

enum {
    ASK_NO_HISTORY = 1,
    ASK_FIT = 2,   /* the leader has to shrink its cache first */
    ASK_CHILD = 4, /* only the items of this child */
    ASK_AS_OF = 8,
    ASK_INHERIT = 16, /* S3: the server of this child has the log of its parent, from that offset */
};

enum {
    PAGE_SHRINKS = 1,     /* the leader can shrink its cache */
    PAGE_LATER = 2,       /* there is no page yet */
    PAGE_MISPLACED = 4,   /* S3: with PAGE_LATER; an item cannot be divided */
    PAGE_HAS_CLIENTS = 8, /* for a child; see split/turns.c */
    PAGE_AS_OF = 16,      /* the pages have the effect of all records below that offset */
    PAGE_INHERITS = 32,   /* that is enough, so it gets no history */
};

#endif
