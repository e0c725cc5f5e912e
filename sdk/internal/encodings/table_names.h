/* SPDX-License-Identifier: MIT
 *
 * The names that a table has had, which are the member `former_names` of its definition, and those
 * under which it is a database of Redis, or may hold its shared libraries. */
#ifndef KVS_TABLE_NAMES_H
#define KVS_TABLE_NAMES_H

#include <string.h>

#include "kvs/service.h"
#include "kvs/support.h"

#define FORMER_NAME_MAX 8u /* a table keeps so many, the last one first */

struct former_name {
    char name[KVS_TABLE_NAME_SIZE_MAX + 1];
    uint64_t until_ms; /* Unix time at which it got the next one */
};

#define REDIS_PREFIX   "redis-" /* the default of table_prefix */
#define REDIS_CHANNELS "channels"

/* What the table is to a Redis transport with this table_prefix: the number of a database, or
 * REDIS_CHANNELS. Otherwise the result is empty. */
static inline struct kvs_slice table_serves(struct kvs_slice name, struct kvs_slice prefix)
{
    struct kvs_slice as = {0};
    size_t digits = 0;

    if (name.len > prefix.len && kvs_slice_eq(kvs_slice(name.ptr, prefix.len), prefix)) {
        as = kvs_slice(name.ptr + prefix.len, name.len - prefix.len);
    }
    while (digits < as.len && as.ptr[digits] >= '0' && as.ptr[digits] <= '9') {
        digits++;
    }
    return digits == as.len || kvs_slice_eq_str(as, REDIS_CHANNELS) ? as : kvs_slice(NULL, 0);
}

/* Without the last suffix that `kvsctl restore` gives a copy, such as _replaced or _replaced-2. */
static inline struct kvs_slice table_name_uncopied(struct kvs_slice name)
{
    static const char *const SUFFIXES[] = {"_replaced", "_restoring", "_restored"};
    size_t end = name.len;

    while (end > 0 && name.ptr[end - 1] >= '0' && name.ptr[end - 1] <= '9') {
        end--;
    }
    end = end > 0 && end < name.len && name.ptr[end - 1] == '-' ? end - 1 : name.len;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(SUFFIXES); i++) {
        size_t len = strlen(SUFFIXES[i]);

        if (end > len && memcmp(name.ptr + end - len, SUFFIXES[i], len) == 0) {
            return kvs_slice(name.ptr, end - len);
        }
    }
    return name;
}

/* The name of the database 0 that this table may be, or be a copy of, under any prefix; otherwise
 * it is empty. */
static inline struct kvs_slice table_name_of_home(struct kvs_slice name)
{
    size_t len;

    do {
        len = name.len;
        name = table_name_uncopied(name);
    } while (name.len < len);
    return kvs_slice(name.ptr, len > 0 && name.ptr[len - 1] == '0' ? len : 0);
}

/* Whether the table is database 0, or a copy of it, under one of these prefixes, which commas
 * separate. Without any, they are unknown, and every prefix counts. */
static inline int table_is_guarded(struct kvs_slice name, struct kvs_slice prefixes)
{
    struct kvs_slice home = table_name_of_home(name);
    int is_guarded = home.len > 0 && prefixes.len == 0;

    while (home.len > 0 && prefixes.len > 0 && !is_guarded) {
        is_guarded = kvs_slice_eq_str(table_serves(home, kvs_list_next(&prefixes, ',')), "0");
    }
    return is_guarded;
}

/* For a guarded table: whether these patterns lack some of the databases that share its libraries.
 * No table has ? in its name, so only a pattern for all databases covers that. */
static inline int table_is_shared_beyond(struct kvs_slice name, const char *tables)
{
    struct kvs_slice home = table_name_of_home(name);
    char any[KVS_TABLE_NAME_SIZE_MAX];

    if (tables == NULL || home.len == 0 || home.len > sizeof any) {
        return 0;
    }
    memcpy(any, home.ptr, home.len);
    any[home.len - 1] = '?';
    return !kvs_table_in(tables, kvs_slice(any, home.len));
}

/* A parameter with the tables of the client for which a restore makes a call. */
#define CALLER_TABLES_ARG "caller"

/* The patterns that limit a request; NULL: none. */
static inline const char *request_tables(struct kvs_request *req)
{
    struct kvs_slice caller =
        req->param == NULL ? kvs_slice(NULL, 0) : req->param(req, CALLER_TABLES_ARG, 0);

    return req->tables != NULL || caller.ptr == NULL ? req->tables
                                                     : kvs_arena_xstrdup(&req->arena, caller);
}

#endif
