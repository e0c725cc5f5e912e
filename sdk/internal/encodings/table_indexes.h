/* SPDX-License-Identifier: MIT
 *
 * The limits of an index's definition, for the services and kvsctl. */
#ifndef KVS_TABLE_INDEXES_H
#define KVS_TABLE_INDEXES_H

#define INDEX_REASON_SIZE 320u /* of the text that says why an index was refused */
#define INDEX_PATH_SIZE   256u /* with its NUL */
#define INDEX_MEMBERS_MAX 4u

/* Whether this path is a list of members. Any other one is a JSON Pointer, or empty. */
static inline int index_path_has_members(const char *path)
{
    return path[0] == '$';
}

#endif
