/* SPDX-License-Identifier: MIT
 *
 * What a token or grant may not do with the Redis protocol. restrictions.h has the form.
 *
 *   deny=keys,config|set,@admin   commands, subcommands and categories; case does not matter
 *   channels=shop:*,news          the only channels; * stands for any text
 *
 * Users write each at most once. Where those of several grants are combined, every deny= holds, any
 * channels= is enough, and deny=LIST;LIST denies what all its lists do.
 *
 * procedure-redis checks each command that it executes, and transport-resp those that it answers
 * itself. The other ways into a database are barred: by protocol/callers.c for the table_prefix of
 * this server, and by the services for those of the cluster. */
#ifndef REDIS_RESTRICTIONS_H
#define REDIS_RESTRICTIONS_H

#include "restrictions.h"

/* A command, with the flags of its row in redis_commands.h. One that has no row has none. */
struct deniable {
    const char *name;
    uint32_t flags;
};

extern const struct deniable DENIABLE[]; /* by enum command_id; the subcommands follow */
struct deniable deniable_named(const char *name);
/* Appends the names that can be denied, in order and with commas. So subcommands, such as
 * config|set, follow their command. */
void deniable_list(struct kvs_buf *b);
extern const char RESTRICTION_JSON_COMMANDS[]; /* of other plugins, any name with a dot passes */

/* For what users write, so that a misspelled name is an error. Returns 0 or KVS_EINVAL. */
int restrictions_check(struct restrictions r, struct kvs_error *err);

/* `next` is the second word of the command, or empty. */
int restrictions_deny(const char *text, struct deniable command, struct kvs_slice next);
/* A pattern is allowed only if all channels that it can match are. */
int restrictions_allow_channel(const char *text, struct kvs_slice name, int is_pattern);
/* Whether they allow each subscription that the former ones did. NULL stands for none. */
int restrictions_keep_subscriptions(const char *text, const char *former);

#define RESTRICTIONS_BARRED                                                                        \
    "a caller with deny= can use Redis databases only through Redis commands"

/* Whether a table belongs to Redis under one of these prefixes, which commas separate. */
int restrictions_cover(struct kvs_slice table, struct kvs_slice prefixes);
/* Whether the request must be refused if they cover the table in its path. */
int restrictions_bar(const struct kvs_request *req);

#endif
