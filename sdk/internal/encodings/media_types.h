/* SPDX-License-Identifier: MIT
 *
 * What the content type of an item says about its value. */
#ifndef KVS_MEDIA_TYPES_H
#define KVS_MEDIA_TYPES_H

#include <strings.h>

#include "kvs/support.h"

/* Whether the value must be JSON, as with application/json and application/geo+json. */
static inline int media_is_json(struct kvs_slice content_type)
{
    struct kvs_slice type =
        content_type.len == 0 ? content_type : kvs_list_next(&content_type, ';');

    return type.len >= 5 && (type.ptr[type.len - 5] == '/' || type.ptr[type.len - 5] == '+') &&
           strncasecmp(type.ptr + type.len - 4, "json", 4) == 0;
}

#endif
