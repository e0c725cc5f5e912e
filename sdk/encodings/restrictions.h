/* SPDX-License-Identifier: MIT
 *
 * What a token or grant may not do with the Redis protocol. It is text, in files as in
 * kvs_request.restrictions: words, of which only these two count.
 *
 *   deny=keys,config|set,@admin   commands, subcommands and categories; case does not matter
 *   channels=shop:*,news          the only channels; * stands for any text
 *
 * Users write each at most once. The host combines those of several grants: every deny= holds, any
 * channels= is enough, and deny=LIST;LIST denies what all its lists do.
 *
 * procedure-redis checks each command that it executes, and transport-resp those that it answers
 * itself. The other ways into a database are barred: by the host for its own table_prefix, and by
 * the services for those of the cluster.
 *
 * Releases before 0.8.0 ignore these words in a tokens file. So the line of such a token has its
 * hash with all bits inverted, by which they never find it. */
#ifndef KVS_RESTRICTIONS_H
#define KVS_RESTRICTIONS_H

#include "kvs/method.h"
#include "kvs/support.h"

#define RESTRICTION_DENY     "deny="
#define RESTRICTION_CHANNELS "channels="

#define RESTRICTIONS_SIZE_MAX 800u /* of both lists and the tables, for a token of the cluster */

/* What can be denied, so that a misspelled name is an error: all commands except those for signing
 * in and transactions. They are separated by commas, and subcommands follow their command. */
extern const char RESTRICTION_COMMANDS[];
extern const char RESTRICTION_JSON_COMMANDS[]; /* of other plugins, any name with a dot passes */

struct restrictions {
    struct kvs_slice deny, channels; /* the lists; ptr is NULL if there is none */
};

/* Reads the words up to a comment. */
struct restrictions restrictions_read(struct kvs_slice text);
/* Those of a token. `end` as for kvs_credential_rate. */
struct restrictions restrictions_of_token(const struct kvs_credential *c, const char *end);

static inline int restrictions_exist(struct restrictions r)
{
    return r.deny.ptr != NULL || r.channels.ptr != NULL;
}

/* Both are for what users write, and return 0 or KVS_EINVAL. */
int restrictions_check(struct restrictions r, struct kvs_error *err);
int restrictions_check_text(struct kvs_slice text, struct kvs_error *err);
/* Adds them to the line that kvs_credential_add has just written. */
void restrictions_add(struct kvs_buf *text, struct restrictions r);
void restrictions_invert_hash(unsigned char *hash, size_t size);

/* `next` is the second word of the command, or empty. */
int restrictions_deny(const char *text, const char *command, struct kvs_slice next);
/* A pattern is allowed only if all channels that it can match are. */
int restrictions_allow_channel(const char *text, struct kvs_slice name, int is_pattern);
/* Whether they allow each subscription that the former ones did. NULL stands for none. */
int restrictions_keep_subscriptions(const char *text, const char *former);

#define RESTRICTIONS_BARRED                                                                        \
    "a caller with deny= can use Redis databases only through Redis commands"

/* Whether a table belongs to Redis under one of these prefixes, which commas separate. */
int restrictions_cover(struct kvs_slice table, struct kvs_slice prefixes);
/* Whether the request must be refused if they cover the table that is its first parameter. */
int restrictions_bar(const struct kvs_request *req);

#endif
