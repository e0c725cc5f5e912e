/* SPDX-License-Identifier: MIT
 *
 * Reading from a disk that may have bad sectors. */
#ifndef WAL_SECTORS_H
#define WAL_SECTORS_H

#include "kvs/host.h"

struct wal;

/* Whether the disk has lost what was asked for, unlike a lack of rights, descriptors or memory.
 * File systems with checksums have codes of their own for that. */
int is_lost_by_disk(int rc, const struct kvs_error *err);
/* Whether the server lacks memory, descriptors or rights: that says nothing about the file. */
int is_lack(int rc, const struct kvs_error *err);
/* For a file that could not be opened: turns a lack into KVS_ENOMEM, which is tried again. */
int lack_soften(int rc, const struct kvs_error *err);
/* Opens a file and finds its size. If the disk has lost it, returns KVS_ECORRUPT. */
int file_open_sized(struct wal *w, const char *path, uint32_t flags, struct kvs_file **ret_file,
                    uint64_t *ret_size, struct kvs_error *err);
/* Reads up to `len` bytes. Sectors that the disk cannot read become zeros, which no checksum
 * accepts: so they are damage like any other, and the rest of the file can be used. Returns 1 if
 * there were any, 0, or an error. */
int sectors_read(struct wal *w, struct kvs_file *file, uint64_t offset, void *to, size_t len,
                 size_t *ret_len, struct kvs_error *err);

#endif
