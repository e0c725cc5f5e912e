/* SPDX-License-Identifier: MIT
 *
 * Kind `access` (since ABI 1.6): keeps an audit trail. Every function is optional.
 *
 * These plugins start before all others, and stop after them. The settings may load one several
 * times, as NAME/LABEL.
 *
 * The trail. The server that a client has called reports each request once: when it is refused, or
 * when it ends. Calls between servers are not reported. A transport or service reports what the
 * host cannot see, such as the commands within a request, with kvs_audit. */
#ifndef KVS_ACCESS_H
#define KVS_ACCESS_H

#include "kvs/method.h"
#include "kvs/plugin.h"

#ifdef __cplusplus
extern "C" {
#endif

/* ---- the trail ------------------------------------------------------------------------------- */

/* Each level includes those before it. */
enum kvs_audit_level {
    KVS_AUDIT_NONE = 0,
    KVS_AUDIT_CHANGES = 1, /* refusals, sign-ins, administration, backups and flushes */
    KVS_AUDIT_WRITES = 2,
    KVS_AUDIT_READS = 3,
};

/* A flag of a method: its requests have the level KVS_AUDIT_CHANGES, whatever role they need. */
#define KVS_METHOD_AUDITED 1024u
/* A transport sets this flag of a request before route if it reports what the request carries. */
#define KVS_REQUEST_SELF_AUDITED 0x10000000u

/* Never contains a value or a credential. Table, key and name are any bytes that a client has sent;
 * their ptr is NULL if there is none. */
struct kvs_audit_event {
    uint32_t size;
    uint32_t level;      /* enum kvs_audit_level: the lowest that includes it */
    uint32_t status;     /* as in HTTP */
    uint32_t is_refused; /* the caller is unknown, or lacks the right */
    const char *who;     /* as kvs_request.caller; NULL: unknown */
    const char *from;    /* the caller's address, or "local" */
    const char *transport;
    const char *action;  /* "items.put", "FLUSHALL" */
    const char *request; /* its id, or NULL */
    struct kvs_slice table, key;
    struct kvs_slice name; /* of something else that it concerns: a token, a server, a user */
};

/* Whether a trail records events of this level. */
static inline int kvs_audit_wants(const struct kvs_host *host, uint32_t level)
{
    return host->audit_level != NULL &&
           __atomic_load_n(host->audit_level, __ATOMIC_RELAXED) >= level;
}

/* Whether something of this level must not begin, because it could not be recorded. */
static inline int kvs_audit_refuses(const struct kvs_host *host, uint32_t level)
{
    return kvs_audit_wants(host, level) && host->audit_is_full(host->ctx);
}

static inline void kvs_audit(const struct kvs_host *host, const struct kvs_audit_event *event)
{
    if (kvs_audit_wants(host, event->level)) {
        host->audit(host->ctx, event);
    }
}

#define KVS_AUDIT_FULL "the audit trail cannot be written: see the log of this server"

/* ---- the plugin ------------------------------------------------------------------------------ */

/* Unless stated otherwise, the functions are called on any thread, also at the same time, from init
 * until fini, and must not block. */
struct kvs_access_ops {
    uint32_t size;
    uint32_t reserved;
    /* Returns the enum kvs_audit_level that it records. Called on the main thread, after init and
     * after each reload. Required with `audit`. */
    uint32_t (*audit_level)(void *self);
    /* Records an event of that level or a lower one. The event is valid until it returns. */
    void (*audit)(void *self, const struct kvs_audit_event *event);
    /* While this returns nonzero, requests that would be recorded get a 503 before they run. Those
     * that are already running are still reported. */
    int (*audit_is_full)(void *self);
};

#ifdef __cplusplus
}
#endif

#endif
