/* SPDX-License-Identifier: MIT
 *
 * Faults that a test can give the disk; see kvs/mock.h. disk.c acts on them. */
#include "disk.h"

void kvs_mock_bad_sector(struct kvs_mock *m, const char *path, uint64_t offset)
{
    struct inode *i = mock_name_inode(m->names, path);

    if (i != NULL) {
        i->bad_end = offset - offset % SECTOR_SIZE + SECTOR_SIZE;
    }
}

void kvs_mock_fail_io(struct kvs_mock *m, uint64_t nth, int once, int code)
{
    m->fail_io = (struct fault){nth, once, code};
    m->fired = 0;
}

void kvs_mock_cut_io(struct kvs_mock *m, uint64_t nth)
{
    m->cut_io = nth;
}

void kvs_mock_fail_sync(struct kvs_mock *m, uint64_t nth, int once)
{
    m->fail_sync = (struct fault){nth, once, KVS_EIO};
    m->fired = 0;
}

void kvs_mock_disk_limit(struct kvs_mock *m, uint64_t bytes)
{
    m->disk_limit = bytes;
}
