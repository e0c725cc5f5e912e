/* SPDX-License-Identifier: MIT
 *
 * Writing small files so that they survive a power failure; part of the support library.
 *
 * A file is written under another name, the draft, and synced. It then gets its own name, and its
 * folder is synced. So a crash leaves the old file or the new one, and after success the new one.
 * All functions block. */
#ifndef KVS_FILES_H
#define KVS_FILES_H

#include "kvs/host.h"

#ifdef __cplusplus
extern "C" {
#endif

/* ---- through the host: for plugins ----------------------------------------------------------- */

/* Creates or replaces a file with these `count` slices. The draft must be in the same folder; it
 * is overwritten if it exists, and does not remain. Returns the codes of struct kvs_fs. *ret_named,
 * unless that is NULL, says whether the new file has got its name, even after an error. */
int kvs_fs_replace(const struct kvs_fs *fs, const char *path, const char *draft,
                   const struct kvs_slice *slices, uint32_t count, int *ret_named,
                   struct kvs_error *err);
/* Creates a folder unless it exists, and syncs the folder that contains it. */
int kvs_fs_make_folder(const struct kvs_fs *fs, const char *path, struct kvs_error *err);

/* ---- without a host: these return 0 or an errno ---------------------------------------------- */

enum kvs_publish {
    KVS_PUBLISH_REPLACE = 0,
    KVS_PUBLISH_CREATE = 1, /* fails with EEXIST if the file exists */
};

/* Writes the bytes to a draft that the caller has opened, with the mode and owner it wants, and
 * gives it the name `path`. The descriptor is always closed, and the draft does not remain. If
 * take_fd is negative, returns errno. `how` is an enum kvs_publish. */
int kvs_file_publish(int take_fd, const char *draft, const char *path, struct kvs_slice bytes,
                     uint32_t how);
/* Makes the name of a file or folder durable, by syncing the folder that contains it. */
int kvs_name_sync(const char *path);

#ifdef __cplusplus
}
#endif

#endif
