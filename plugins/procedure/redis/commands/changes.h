/* SPDX-License-Identifier: MIT
 *
 * What clients are told of changes: keyspace notifications, and invalidations of their caches.
 *
 *   storage --> changes.c --> tracking.c --> the lines of the clients
 *                   |
 *                   '-------> outbox.c --> the leader of the channels --> subscribers
 *
 *   changes.c        names the changes of a command, and holds them back while it may be undone
 *   notifications.c  the setting notify-keyspace-events
 *
 * Storage tells of every change, also over HTTP, by expiry or by eviction, before it is committed.
 * The requests that fetch from a line or the outbox wait for that commit. */
#ifndef REDIS_CHANGES_H
#define REDIS_CHANGES_H

#include "commands.h"

#define NOTIFY_SETTING "notify-keyspace-events"

/* The letters of the setting, in the order of NOTIFY_LETTERS. */
#define NOTIFY_LETTERS "g$lshzxetdnKEm"
enum notification {
    NOTIFY_GENERIC = 1 << 0,
    NOTIFY_STRING = 1 << 1,
    NOTIFY_LIST = 1 << 2,
    NOTIFY_SET = 1 << 3,
    NOTIFY_HASH = 1 << 4,
    NOTIFY_ZSET = 1 << 5,
    NOTIFY_EXPIRED = 1 << 6,
    NOTIFY_EVICTED = 1 << 7,
    NOTIFY_STREAM = 1 << 8,
    NOTIFY_MODULE = 1 << 9,
    NOTIFY_ALL = (1 << 10) - 1, /* the letter A */
    NOTIFY_NEW = 1 << 10,
    NOTIFY_KEYSPACE = 1 << 11,
    NOTIFY_KEYEVENT = 1 << 12,
    NOTIFY_MISS = 1 << 13,
};

/* Stored as a u8 kind, a sized event, and a sized key. */
struct effect {
    uint32_t kind; /* one of the following, or both of the first two */
    struct kvs_slice event, key;
};

enum {
    EFFECT_KEYSPACE = 1,
    EFFECT_KEYEVENT = 2,
    EFFECT_GAP = 4, /* notifications may have been missed */
    EFFECT_INVALIDATION = 8,
    EFFECT_FLUSH = 16, /* an invalidation of all keys */
    /* The next ones never leave the leader of the channels. */
    EFFECT_MESSAGE = 32,     /* `event` is the channel, and `key` the message */
    EFFECT_DELIVERY = 64,    /* of the last message: the u8 kind of a topic, and its name */
    EFFECT_DISCONNECT = 128, /* `key` is the u32 number of a database whose listeners have a gap */
};

void effect_put(struct kvs_buf *b, struct effect e);
int effect_next(struct kvs_reader *r, struct effect *ret);

/* ---- changes.c ------------------------------------------------------------------------------- */

void changes_notice(struct database *db, const struct kvs_txn_change *change);
/* At the end of a request whose units stay. */
void changes_release(struct request *r);

/* ---- messages.c ------------------------------------------------------------------------------ */

/* Whether a subscription may be older than a message that was first sent at least so long ago. */
int may_have_missed(const struct database *db, uint64_t age_ns);
void message_deliver(struct database *db, struct effect message, struct effect delivery);

/* ---- notifications.c ------------------------------------------------------------------------- */

#define NOTIFY_TEXT_SIZE 16u

void notifications_load(struct database *db, struct kvs_txn *txn);
struct kvs_slice notifications_text(const struct request *r, char text[NOTIFY_TEXT_SIZE]);
/* For CONFIG SET; the value is at this index. Returns 0 if the command must end: it has been
 * refused, or is executed again. */
int notifications_set(struct call *c, uint32_t i);
/* Stores the setting as a table with slots needs it. Returns 0 if it is stored so already. */
int notifications_relocate(struct call *c);

/* ---- outbox.c -------------------------------------------------------------------------------- */

/* `names` is the body of an ADDED_NAMES. */
void outbox_open(struct database *db, const struct kvs_txn *txn, struct kvs_slice names);
void outbox_add(struct database *db, struct effect e);
/* Notifications may have been missed, so their subscribers must be disconnected. */
void outbox_lose(struct database *db);
void listeners_disconnect(struct database *db, uint32_t database); /* does so, at the channels */
/* For a table that is frozen, with all its changes committed. Returns whether all are published. */
int outbox_flush(struct database *db, struct kvs_slice table);
void outbox_upkeep(struct database *db);
void outbox_free(struct database *db);
void outbox_fetch(struct request *r);                             /* FRAME_OUTBOX */
int outbox_publish(struct request *r, struct kvs_slice *effects); /* FRAME_NOTIFICATIONS */

/* ---- tracking.c ------------------------------------------------------------------------------ */

int tracking_is_used(const struct database *db);
/* Before and after the commands of a frame. */
void tracking_begin(struct request *r);
void tracking_end(struct request *r);
void tracking_read(struct request *r, struct kvs_slice key);
void tracking_invalidate(struct database *db, struct kvs_reader effects);
void tracking_lose(struct database *db); /* all its clients */

#endif
