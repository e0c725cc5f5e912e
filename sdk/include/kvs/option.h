/* SPDX-License-Identifier: MIT
 *
 * Option tables: each plugin declares its options in one table.
 *
 * Each option is a row. The configuration parser, `kvsd --check`, `kvsd --help-plugin`, `kvsd
 * --print-config`, the README table and GET /v1/plugins all use this table. Nested YAML maps are
 * written with dots: {replication: {transport: grpc}} is the row "replication.transport".
 *
 * The host fills a structure of the plugin (`conf_size` bytes, zeroed) at `offset`:
 *
 *   type               field in the structure        text form
 *   KVS_OPT_BOOL       uint32_t (0 or 1)             true | false
 *   KVS_OPT_INT        int64_t                       -12
 *   KVS_OPT_BYTES      uint64_t, bytes               4096, 64KiB, 64MiB, 8GiB (binary units only)
 *   KVS_OPT_DURATION   uint64_t, milliseconds        500ms 30s 5m 24h 7d
 *   KVS_OPT_STR        const char *                  any; "" if not set and without default
 *   KVS_OPT_ENUM       uint32_t, index in choices    one of the choices
 *   KVS_OPT_LIST       struct kvs_str_list           [a, b] or a single scalar; see KVS_OPT_COMMAS
 *                                                    and KVS_OPT_MAP
 *
 * Strings and lists belong to the host and live as long as the instance. */
#ifndef KVS_OPTION_H
#define KVS_OPTION_H

#include "kvs/base.h"

enum kvs_opt_type {
    KVS_OPT_END = 0,
    KVS_OPT_BOOL = 1,
    KVS_OPT_INT = 2,
    KVS_OPT_BYTES = 3,
    KVS_OPT_DURATION = 4,
    KVS_OPT_STR = 5,
    KVS_OPT_ENUM = 6,
    KVS_OPT_LIST = 7,
};

#define KVS_OPT_REQUIRED 1u  /* must be set */
#define KVS_OPT_SECRET   2u  /* shown as *** everywhere */
#define KVS_OPT_RELOAD   4u  /* SIGHUP applies a change; other options need a restart */
#define KVS_OPT_COMMAS   8u  /* for LIST: "a,b" without brackets means [a, b] */
#define KVS_OPT_MAP      16u /* for LIST: set as a map {name: value}; items are "name=value" */
/* All servers must have the same value, or the status warns. */
#define KVS_OPT_SHARED 32u
/* For STR and LIST: the addresses, host:port, on which the plugin listens. One that other machines
 * can reach needs tokens and the option tls.certificate or, for consensus, the cluster's secret. */
#define KVS_OPT_LISTENS 64u
/* For STR and LIST: it names other servers of the cluster, so with tokens it needs its secret. */
#define KVS_OPT_PEERS 128u

struct kvs_str_list {
    const char *const *items; /* [count] */
    uint64_t count;
};

struct kvs_opt {
    const char *name; /* in lower case; dots stand for nested maps */
    uint32_t type;    /* enum kvs_opt_type; KVS_OPT_END ends the table */
    uint32_t flags;   /* KVS_OPT_REQUIRED ... */
    /* The default as text. NULL: zero or empty, or no default because the option is required. That
     * of a list is written as in one line of settings, without nesting: a, [a, 'b c'], {a: 1}. */
    const char *fallback;
    /* Range for INT, BYTES and DURATION (ms), length for STR; both 0: unlimited. */
    int64_t min, max;
    uint64_t offset;            /* offsetof in the plugin's structure */
    const char *const *choices; /* for ENUM; ends with NULL */
    const char *help;           /* one sentence for the operator */
};

#define KVS_OPTS_END                                                                               \
    {                                                                                              \
        NULL, KVS_OPT_END, 0, NULL, 0, 0, 0, NULL, NULL                                            \
    }

#endif
