/* SPDX-License-Identifier: MIT
 *
 * The disk in memory: declarations shared by disk.c, faults.c and crash.c. */
#ifndef KVS_MOCK_DISK_H
#define KVS_MOCK_DISK_H

#include "mock_private.h"

#define SECTOR_SIZE    512u
#define INODE_SIZE_MIN 64u
#define FILE_SIZE_MAX  (1ull << 32) /* writes beyond it fail with KVS_ENOSPC */

/* A file. Outside the ranges [dirty_from, dirty_to) and [lost_from, lost_to), `data` and `durable`
 * are equal. If both ranges are empty, `size` and `durable_size` are equal, too. Bytes that a
 * failed sync should have written are lost: programs can still read them, but no later sync writes
 * them, unless they are written again. */
struct inode {
    struct inode *next;
    uint8_t *data, *durable;
    size_t size, cap, durable_size, durable_cap;
    size_t dirty_from, dirty_to, lost_from, lost_to;
    uint64_t bad_end; /* of the sector that cannot be read; 0: there is none */
    uint32_t refs, open_count;
    int is_dir, counted;
};

struct name {
    struct name *next;
    struct inode *inode;
    uint32_t hash; /* of the path: sanitizers make strcmp slow */
    char path[MOCK_NAME_MAX];
};

/* A change of names that is not durable yet. `path` now refers to inode (NULL: it was deleted), and
 * `from` was deleted unless it is empty. */
struct name_op {
    struct name_op *next;
    struct inode *inode;
    char path[MOCK_NAME_MAX], from[MOCK_NAME_MAX];
};

struct kvs_file {
    struct kvs_file *next;
    struct inode *inode;
    uint32_t flags;
};

void mock_inode_resize(struct inode *i, size_t size);
/* Makes the whole file durable. Only the bytes in [from, to) have to be copied. */
void mock_inode_make_durable(struct inode *i, size_t from, size_t to);

struct inode *mock_name_inode(struct name *list, const char *path);
void mock_name_set(struct kvs_mock *m, struct name **list, const char *path, struct inode *inode);
void mock_name_op_apply(struct kvs_mock *m, struct name **list, const struct name_op *op);
void mock_name_op_free(struct kvs_mock *m, struct name_op *op);
int mock_parent_exists(struct name *list, const char *path);
void mock_disk_close_all(struct kvs_mock *m);

#endif
