/* SPDX-License-Identifier: MIT
 *
 * The limits of an index's definition, for the services and kvsctl. */
#ifndef KVS_TABLE_INDEXES_H
#define KVS_TABLE_INDEXES_H

#define INDEX_REASON_SIZE 320u /* of the text that says why an index was refused */
#define INDEX_PATH_SIZE   256u /* with its NUL */
#define INDEX_MEMBERS_MAX 4u
#define DUPLICATES_MAX    20u /* U19: the pairs of items that a scan names */
/* U18: stands for the check of a table in `refused_indexes`. No index can have this name. */
#define CHECK_NAME      "(check)"
#define HAVE_SAME_VALUE "have the same value" /* ends the reason that names two items */

/* Whether this path is a list of members. Any other one is a JSON Pointer, or empty. */
static inline int index_path_has_members(const char *path)
{
    return path[0] == '$';
}

#endif
