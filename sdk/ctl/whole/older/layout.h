/* SPDX-License-Identifier: MIT
 *
 * This folder serves clusters that cannot install large keys themselves: those below
 * KVS_LEVEL_LARGE_KEYS, or without procedure-redis. There, kvsctl has to know the items of Redis.
 * arrivals.h describes how it imports them. */
#ifndef CTL_FORMER_LAYOUT_H
#define CTL_FORMER_LAYOUT_H

#include "kvs/procedure.h"

extern const struct kvs_layout FORMER_LAYOUT; /* its only function is `describe` */

#endif
