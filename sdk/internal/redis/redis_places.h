/* SPDX-License-Identifier: MIT
 *
 * The response of storage.places, from which transport-resp tells clients in cluster mode where a
 * database is. It has a record for each active server that speaks the Redis protocol:
 *
 *   sized id; sized URL; sized roles: a u8 of enum place_role for each partition
 *
 * There are no roles if the table is missing, or cannot be a database. */
#ifndef REDIS_PLACES_H
#define REDIS_PLACES_H

enum place_role { PLACE_NONE, PLACE_REPLICA, PLACE_LEADER };

#endif
