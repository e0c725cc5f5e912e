/* SPDX-License-Identifier: MIT
 *
 * Kind `access`: says who is calling, or keeps an audit trail. Every function is
 * optional.
 *
 * These plugins start before all others, and stop after them. The settings may load one several
 * times, as NAME/LABEL.
 *
 * Callers. A plugin says who someone is; node.access.grants says what they may do. The host tries
 * its own tokens first, and then the plugins in the order of the settings, until one accepts.
 *
 * The trail. The server that a client has called reports each request once: when it is refused, or
 * when it ends. Calls between servers are not reported. A transport or service reports what the
 * host cannot see, such as the commands within a request, with kvs_audit. */
#ifndef KVS_ACCESS_H
#define KVS_ACCESS_H

#include "kvs/method.h"
#include "kvs/plugin.h"
#include "kvs/support.h"

#ifdef __cplusplus
extern "C" {
#endif

/* ---- callers --------------------------------------------------------------------------------- */

#define KVS_PROOF_SIZE_MAX     (16u << 10) /* the host refuses larger ones itself */
#define KVS_IDENTITY_NAME_SIZE 256u

enum kvs_proof_kind {
    KVS_PROOF_TOKEN = 1,       /* a bearer token; any bytes */
    KVS_PROOF_CERTIFICATE = 2, /* DER; a transport has verified it, and that its owner is calling */
    KVS_PROOF_PASSWORD = 3,    /* with `name`; neither is empty, and neither contains NUL */
    KVS_PROOF_CODE = 4,        /* what a browser has brought back from sign_in_url */
};

/* The values of one sign-in with a browser (RFC 6749, RFC 7636). Each is text. */
struct kvs_sign_in {
    const char *redirect_uri, *nonce;
    const char *state, *challenge; /* only for sign_in_url; the method is S256 */
    const char *verifier;          /* only for login */
};

struct kvs_proof {
    uint32_t size;
    uint32_t kind; /* enum kvs_proof_kind */
    struct kvs_slice bytes;
    const char *name;
    const struct kvs_sign_in *sign_in; /* for KVS_PROOF_CODE */
};

/* The host provides it empty. Its callers have the name "PLUGIN:NAME". */
struct kvs_identity {
    uint32_t size;
    uint32_t reserved;
    uint64_t expires_ms; /* by host->now_ms; 0: never */
    char name[KVS_IDENTITY_NAME_SIZE];
    struct kvs_buf groups; /* each with its NUL */
    /* It has groups that are not known. Then it is refused if a grant for a group could apply. */
    uint64_t lacks_groups;
};

/* A transport sets this flag of a sign-in that it repeats by itself. The host does not pass such a
 * password on again once it has been refused, since that could lock the account. */
#define KVS_REQUEST_RENEWAL 0x40000000u

/* A transport that requires certificates sets this flag if the caller's is only for servers. The
 * host then refuses the request unless it proves the cluster's secret. A server that calls another
 * one as a client does that with KVS_SERVER_HEADER, which has the host's cluster_key for the
 * purpose KVS_SERVER_HEADER in hexadecimal. That gives no rights. */
#define KVS_REQUEST_NEEDS_SECRET 0x2000000u
#define KVS_SERVER_HEADER        "KVS-Server"

/* Whether this may be the name of a caller: up to 255 bytes of UTF-8, without control
 * characters. */
static inline int kvs_identity_name_ok(struct kvs_slice name)
{
    for (size_t i = 0; i < name.len; i++) {
        if ((unsigned char)name.ptr[i] < ' ' || name.ptr[i] == 0x7f) {
            return 0;
        }
    }
    return name.len > 0 && name.len < KVS_IDENTITY_NAME_SIZE && kvs_utf8_valid(name);
}

/* Returns 0, or KVS_EACCES if that is no name. */
static inline int kvs_identity_set_name(struct kvs_identity *id, struct kvs_slice name,
                                        struct kvs_error *err)
{
    if (!kvs_identity_name_ok(name)) {
        return kvs_err(err, KVS_EACCES, "the caller's name must be 1 to 255 bytes of text");
    }
    memcpy(id->name, name.ptr, name.len);
    id->name[name.len] = '\0';
    return 0;
}

/* A group may have any length. One that is empty or contains NUL is ignored. */
static inline void kvs_identity_add_group(struct kvs_identity *id, struct kvs_slice group)
{
    if (group.len > 0 && memchr(group.ptr, '\0', group.len) == NULL) {
        kvs_buf_append(&id->groups, group.ptr, group.len);
        kvs_buf_append(&id->groups, "", 1);
    }
}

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
    struct kvs_slice name;    /* of something else that it concerns: a token, a server, a user */
    struct kvs_slice keep_as; /* what a renaming calls the table that had `name` */
    struct kvs_slice reason;  /* of a refusal */
    /* `name` is what someone has typed to sign in. The host hides it if it looks like a token. */
    uint64_t is_sign_in;
};

/* Whether a trail records events of this level. */
static inline int kvs_audit_wants(const struct kvs_host *host, uint32_t level)
{
    return __atomic_load_n(host->audit_level, __ATOMIC_RELAXED) >= level;
}

/* Whether something of this level must not begin, because it could not be recorded. */
static inline int kvs_audit_refuses(const struct kvs_host *host, uint32_t level)
{
    return kvs_audit_wants(host, level) && host->audit_is_full(host->ctx, level);
}

static inline void kvs_audit(const struct kvs_host *host, const struct kvs_audit_event *event)
{
    if (kvs_audit_wants(host, event->level)) {
        host->audit(host->ctx, event);
    }
}

#define KVS_AUDIT_FULL "the audit log cannot be written: see the log of this server"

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

    /* Says whose token or certificate this is. The host remembers that until it expires. Returns
     *   0              with the identity
     *   KVS_ENOTFOUND  it is not for this plugin
     *   KVS_EACCES     it is wrong (401)
     *   KVS_EBUSY      that is not known yet (503)
     * The last two explain why in err, which the caller sees. It must not repeat the proof. */
    int (*verify)(void *self, const struct kvs_proof *proof, struct kvs_identity *ret,
                  struct kvs_error *err);
    /* Returns a number that changes whenever verify may refuse what it has accepted. */
    uint64_t (*generation)(void *self);
    /* Like verify, for a password or a code. It runs on a queue, and may block; after five seconds
     * its caller gets a 503. KVS_ENOTFOUND is also for a name that it does not know. */
    int (*login)(void *self, const struct kvs_proof *proof, struct kvs_identity *ret,
                 struct kvs_error *err);
    /* Returns whether `login` accepts this enum kvs_proof_kind. Required with `login`. */
    int (*offers)(void *self, uint32_t kind);
    /* Appends the address at which a browser signs in. Returns 0, or KVS_EBUSY with err. Required
     * if it offers KVS_PROOF_CODE. */
    int (*sign_in_url)(void *self, const struct kvs_sign_in *sign_in, struct kvs_buf *ret,
                       struct kvs_error *err);
};

#ifdef __cplusplus
}
#endif

#endif
