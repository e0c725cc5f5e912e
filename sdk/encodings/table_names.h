/* SPDX-License-Identifier: MIT
 *
 * The names that a table has had: the member `former_names` of its definition. */
#ifndef KVS_TABLE_NAMES_H
#define KVS_TABLE_NAMES_H

#include "kvs/service.h"

#define FORMER_NAME_MAX 8u /* a table keeps so many, the last one first */

struct former_name {
    char name[KVS_TABLE_NAME_SIZE_MAX + 1];
    uint64_t until_ms; /* Unix time at which it got the next one */
};

#endif
