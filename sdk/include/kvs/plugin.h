/* SPDX-License-Identifier: MIT
 *
 * The binary interface (ABI) between a plugin and the host.
 *
 * A plugin is `<kind>-<name>.so` and exports one function, kvs_plugin_entry(), which returns a
 * static const descriptor. It links no symbols of the host: everything it needs is in struct
 * kvs_host (host.h).
 *
 * Versioning. The host accepts plugins that were built with the SDK of its own release or of the
 * one before it, and refuses all others. Fields are appended, never reordered or reused. A field
 * that the older of the two SDKs lacks stands after a comment that says so, and is read only if
 * `size` covers it (KVS_HAS). Ops tables and struct kvs_host follow the same rule.
 *
 * Life cycle, all on the main thread:
 *
 *   loaded -> checked -> inited -> started -> stopped -> finished      (any state can fail)
 *
 *   check  pure: validates the configuration only. Optional.
 *   review says what would become of a start with a configuration that has passed `check`; see
 *          struct kvs_review. `kvsd --check` runs only these two. Optional.
 *   init   allocates memory and opens files; must not start threads, timers or requests.
 *   start  may start threads, timers and requests. Kinds in `needs` were started before. Optional.
 *   stop   ends them; event loops are still running. Called only if start returned 0. Idempotent.
 *   fini   frees everything; event loops have ended. Called only if init returned 0.
 *   reload applies a new configuration after SIGHUP; only options with KVS_OPT_RELOAD differ.
 *          Optional.
 *   rekey  says which of the plugin's files are under which key, and rewrites them; see
 *          kvs/encryption.h. Called on a pool thread, one call at a time, between init and stop;
 *          first before start. It may block. With a key, the host refuses a consensus plugin or a
 *          durable persistence plugin that lacks it.
 *
 * Instances. The descriptor stands for the plugin, and `self` for an instance of it. A process may
 * contain several instances of a plugin, so a plugin must not have mutable globals. */
#ifndef KVS_PLUGIN_H
#define KVS_PLUGIN_H

#include "kvs/base.h"
#include "kvs/error.h"
#include "kvs/host.h"
#include "kvs/option.h"

#ifdef __cplusplus
extern "C" {
#endif

#define KVS_ABI_MAJOR 1
#define KVS_ABI_MINOR 11
/* The oldest minor version that the host accepts, which is that of KVS_FLOOR_RELEASE. */
#define KVS_ABI_MINOR_FLOOR 10

/* The feature level of this release. It rises with each release that stores or replicates something
 * that an earlier one would misread; kvs/levels.h lists what each level adds. A cluster has
 * the level that all its servers support. That never falls, and servers below it are refused. */
#define KVS_FEATURE_LEVEL 12u

/* The floor is the feature level of a recent release. This release works only with servers
 * that have reached it, so code tests for a level only if that is above the floor, or in order to
 * read stored data. */
#define KVS_FEATURE_FLOOR 11u
#define KVS_FLOOR_RELEASE "0.11.0"

/* Values are part of the ABI. */
enum kvs_kind {
    KVS_KIND_NONE = 0,
    KVS_KIND_TRANSPORT = 1,
    KVS_KIND_COMPRESSION = 2,
    KVS_KIND_PERSISTENCE = 3,
    KVS_KIND_INDEX = 4,
    KVS_KIND_CONSENSUS = 5,
    KVS_KIND_SERVICE = 6,
    KVS_KIND_PROCEDURE = 7,
    KVS_KIND_ACCESS = 8,
    KVS_KIND_COMMAND = 9,
    KVS_KIND_COUNT = 10,
};

/* For every kind: the plugin keeps nothing in thread-local variables from one callback
 * to the next, and no two of its loops watch the same descriptor. If all plugins declare this,
 * loops share threads and move between them, which makes requests cheaper. A procedure may also
 * change its thread within a function of kvs_txn, so a function that calls these must not use
 * errno. */
#define KVS_CAP_ANY_THREAD (1u << 31)

struct kvs_plugin;
struct kvs_rekey;

/* What would become of a start, from the best to the worst. */
enum kvs_verdict {
    KVS_VERDICT_FINE = 0,
    KVS_VERDICT_DOUBTFUL = 1, /* it would serve, but probably not as intended: a warning */
    /* It could serve only if the other servers change likewise. While it is stopped, they may be
     * doing so, and this is a warning. */
    KVS_VERDICT_APART = 2,
    KVS_VERDICT_UNFIT = 3, /* it would start, but could not serve */
    /* It would fail, as the files and addresses of this machine are now. Without its data
     * directory, this may be another machine or user, and it is a warning. */
    KVS_VERDICT_BLOCKED = 4,
    KVS_VERDICT_REFUSED = 5, /* it would fail anywhere */
};

/* A whole configuration that is being judged, perhaps while the server runs with another one. So
 * `review` must not listen, change a file, or use an instance. */
struct kvs_review {
    uint32_t size, reserved;
    void *ctx;
    /* Has only node_id, data_dir, the functions for memory, and fs for reading absolute paths. */
    const struct kvs_host *host;
    /* A plugin of this configuration, or NULL. name NULL: the only one of its kind. */
    const struct kvs_plugin *(*plugin)(void *ctx, uint32_t kind, const char *name);
    /* What the data directory has from this plugin's host->remember or, for KVS_FACT_PEERS, from
     * any plugin's; "": nothing. */
    const char *(*recall)(void *ctx, const char *name);
    /* Has the host judge an address, host:port, on which the plugin would listen. */
    void (*listens)(void *ctx, const char *address);
    /* Reports an enum kvs_verdict. As with `check`, the text may begin with "OPTION: ". */
    void (*object)(void *ctx, uint32_t verdict, const char *fmt, ...) KVS_PRINTF(3, 4);
};

struct kvs_plugin {
    uint32_t size;                 /* sizeof at build time */
    uint16_t abi_major, abi_minor; /* KVS_ABI_* at build time */
    uint32_t kind;                 /* enum kvs_kind */
    uint32_t caps;                 /* KVS_CAP_* and KVS_<KIND>_CAP_* bits */
    const char *name;    /* [a-z][a-z0-9-]*, unique among plugins of its kind; never contains '/' */
    const char *version; /* version of the plugin, any text such as "1.0.0" */
    const char *summary; /* one sentence */
    const struct kvs_opt *opts; /* ends with a row KVS_OPT_END; may be NULL */
    uint64_t conf_size;         /* size of the structure that the options fill */
    /* Kinds that must be started before this plugin; ends with 0; may be NULL. */
    const uint32_t *needs;
    const void *ops; /* struct kvs_<kind>_ops, whose first member is its size */
    int (*check)(const void *conf, struct kvs_error *err);
    int (*init)(const struct kvs_host *host, const void *conf, void **ret_self,
                struct kvs_error *err);
    int (*start)(void *self, struct kvs_error *err);
    void (*stop)(void *self);
    void (*fini)(void *self);
    int (*reload)(void *self, const void *conf, struct kvs_error *err);
    int (*rekey)(void *self, struct kvs_rekey *rekey, struct kvs_error *err);
    void (*review)(const void *conf, const struct kvs_review *review);
};

KVS_STATIC_ASSERT(offsetof(struct kvs_plugin, kind) == 8, "ABI");
KVS_STATIC_ASSERT(offsetof(struct kvs_plugin, name) == 16, "ABI");
KVS_STATIC_ASSERT(offsetof(struct kvs_plugin, ops) == 64, "ABI");
KVS_STATIC_ASSERT(sizeof(struct kvs_plugin) == 136, "ABI");

typedef const struct kvs_plugin *(*kvs_plugin_entry_fn)(void);

#define KVS_PLUGIN_ENTRY_NAME "kvs_plugin_entry"

/* Defines the one exported function. The arguments are designated initializers of struct
 * kvs_plugin:
 *
 *   KVS_PLUGIN(.kind = KVS_KIND_COMPRESSION, .name = "nop", .version = "1.0.0", .ops = &nop_ops);
 */
#define KVS_PLUGIN(...)                                                                            \
    KVS_EXTERN_C KVS_EXPORT const struct kvs_plugin *kvs_plugin_entry(void);                       \
    const struct kvs_plugin *kvs_plugin_entry(void)                                                \
    {                                                                                              \
        static const struct kvs_plugin descriptor = {                                              \
            .size = (uint32_t)sizeof(struct kvs_plugin),                                           \
            .abi_major = KVS_ABI_MAJOR,                                                            \
            .abi_minor = KVS_ABI_MINOR,                                                            \
            __VA_ARGS__,                                                                           \
        };                                                                                         \
        return &descriptor;                                                                        \
    }                                                                                              \
    KVS_STATIC_ASSERT(KVS_ABI_MAJOR == 1, "rebuild the plugin against this SDK")

#ifdef __cplusplus
}
#endif

#endif
