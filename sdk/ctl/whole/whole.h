/* SPDX-License-Identifier: MIT
 *
 * Large keys, which consist of a head and parts; see struct kvs_layout. The servers tell kvsctl
 * about them.
 *
 *   layouts.c       asks which items belong together
 *   redis_layout.c  tells that for Redis keys, if the servers cannot
 *   loader.c        sends keys to the servers, which install each as a whole
 *   room.c          waits for the room that deleted parts still take
 *   spool.c         temporary space; see spool.h */
#ifndef CTL_WHOLE_H
#define CTL_WHOLE_H

#include "frame/ctl.h"
#include "large_keys.h"

/* ---- layouts.c ------------------------------------------------------------------------------- */

#define LAYOUTS_MAX 17u

/* In an export, the `version` of a marker or a part goes on with this, the version of its head,
 * this again, and the number of that head's parts. Without a head, it goes on with TAG_NO_HEAD. */
#define TAG_SEPARATOR '/'
#define TAG_NO_HEAD   "/none"

/* The caller sets the first two members, and zeroes the others. */
struct layouts {
    struct ctl *ctl;
    const char *table;
    int is_read;
    enum outcome how; /* of reading them; a failure was printed */
    size_t count;
    struct kvs_layout all[LAYOUTS_MAX]; /* without functions, except for REDIS_LAYOUT */
};

/* Stands in for the layout of procedure-redis in a cluster that lacks this plugin, but may have its
 * items. Its only function is `describe`, and no server loads its keys. */
extern const struct kvs_layout REDIS_LAYOUT;
/* The part of a value that indexes read. A long key of Redis precedes it. */
struct kvs_slice document_of(struct kvs_slice key, struct kvs_slice value);
/* Whether the item is the head of a Redis string that is stored in pieces. */
int is_in_pieces(const struct kvs_item *item);

static inline int layout_is_stand_in(const struct kvs_layout *l)
{
    return l->describe != NULL;
}

enum outcome layouts_read(struct layouts *all); /* only the first call asks */
/* Reads them if the content type calls for that, so check all->how. May return NULL. */
const struct kvs_layout *layout_find(struct layouts *all, struct kvs_slice key,
                                     struct kvs_slice content_type, enum item_role *ret_role);

struct described {
    struct kvs_txn_item item;
    const struct kvs_layout *layout; /* NULL: the item is passed over */
    int verdict;                     /* of kvs_layout.describe */
    struct kvs_head told;
};

/* Sets the last two members of each. Names may be in the arena. */
enum outcome layouts_describe(struct layouts *all, struct described *list, size_t count,
                              struct kvs_arena *arena);

/* A ptr that is NULL stays so. */
struct kvs_slice bytes_copy(struct kvs_arena *arena, struct kvs_slice bytes);
/* Copies the member `name` or `name`_base64; ptr is NULL if neither exists. */
struct kvs_slice bytes_of(struct kvs_arena *arena, const json_t *o, const char *name);

/* Lists name the key as the partition key of an item that has none. */
static inline struct kvs_slice own_scope(struct kvs_slice key, struct kvs_slice partition_key)
{
    return partition_key.len == 0 || kvs_slice_eq(key, partition_key) ? kvs_slice(NULL, 0)
                                                                      : partition_key;
}

typedef enum outcome (*item_fn)(void *arg, const struct kvs_item *item);
/* Lists a table. An outcome of `take` other than DONE ends that. */
enum outcome items_each(struct ctl *ctl, const char *table, const struct kvs_query *query,
                        item_fn take, void *arg);
/* Sends bytes to a method that may be repeated. The caller frees the response. */
enum outcome keys_ask(struct ctl *ctl, const char *path, struct kvs_slice body, json_t **ret);
/* Repeats keys.repair until it is finished. `place` has the parameters for the partition. Unless
 * ret_refusal is NULL, the reason for REFUSED goes there instead of being printed. */
enum outcome key_repair(struct ctl *ctl, const char *table, const char *place, struct kvs_slice key,
                        struct kvs_slice scope, const char **ret_state, const char **ret_refusal);

/* Lists the items with a key, which a NUL must follow. A GET may return more than a head. */
static inline struct kvs_query query_of_key(struct kvs_slice key)
{
    if (key.len >= KVS_KEY_SIZE_MAX) {
        return (struct kvs_query){.prefix = key};
    }
    return (struct kvs_query){.start = key, .end = kvs_slice(key.ptr, key.len + 1)};
}

/* ---- room.c ---------------------------------------------------------------------------------- */

/* Servers delete the parts of a replaced key a little later. So a key that has found no room is
 * tried again for a while, unless that has not helped the last ones. Zero at first. */
struct patience {
    uint64_t waited_ms; /* for the current key */
    uint32_t vain_count;
};

/* Pauses before the next attempt, or returns 0 if there is none. A large key gets `more_ms`. */
int room_await(struct patience *p, uint64_t more_ms);

/* ---- loader.c -------------------------------------------------------------------------------- */

/* A *bundle* is some parts of one key, as in the body of keys.load. It ends at these limits. */
#define BUNDLE_COUNT 2000u
#define BUNDLE_BYTES (256u << 10)

struct load {
    /* Set by the caller. */
    struct kvs_txn_item head;
    struct kvs_slice scope; /* the partition key of the parts; ptr is NULL if they have none */
    uint32_t flags;         /* enum load_flag, without LOAD_FIRST and LOAD_LAST */
    uint64_t number, total_plus_one;
    size_t bundle_count;
    enum outcome (*read)(struct load *l, size_t index, struct kvs_buf *to); /* appends a bundle */
    /* Called once, and must not start a load. `response` is NULL if there is none. A key that was
     * refused is LOAD_DROPPED with a `detail`; one that was stopped has none. */
    enum outcome (*done)(struct load *l, enum load_state state, const char *detail,
                         const json_t *response);
    int lacks_room; /* for `done`: that is why it was refused */
    /* Private. */
    struct loader *loader;
    struct load *next;
    struct kvs_result *result;
    size_t sent_count, sent_bytes;
    size_t step_from, step_count; /* sent_count and the loader's step_count, before this step */
    uint32_t restart_count, has_lease;
    char refusal[256];
};

/* The caller sets the first three members, and zeroes the others. */
struct loader {
    struct ctl *ctl;
    const char *table;
    int tries_alone;  /* a key without room is tried again alone, and does not stop the others */
    enum outcome how; /* after a failure, which was printed, all loads are dropped */
    struct load *answered, *postponed;
    struct patience patience;
    size_t open_count, open_bytes, is_waiting;
    size_t step_count; /* that have succeeded */
    int is_limited;    /* by the rate of the token, or by the room in the table */
};

/* Both return loader->how. The first waits while many loads are under way, the second until all are
 * done. */
enum outcome loader_start(struct loader *loader, struct load *l);
enum outcome loader_finish(struct loader *loader, enum outcome so_far);

#endif
