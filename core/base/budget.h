/* SPDX-License-Identifier: MIT
 *
 * The implementation of host->budget; see kvs/budget.h. */
#ifndef KVS_CORE_BUDGET_H
#define KVS_CORE_BUDGET_H

#include "kvs/budget.h"

extern const struct kvs_budget kvs__budget;

#endif
