/* SPDX-License-Identifier: MIT
 *
 * What the data directory says about its server and cluster; see host->remember.
 *
 * The file "facts" has lines "COMPONENT NAME VALUE", after one with their checksum. Running plugins
 * state all of them again, so a file that is missing or damaged only makes a review know less. */
#ifndef KVS_CORE_FACTS_H
#define KVS_CORE_FACTS_H

#include "kvs/host.h"

/* These two are thread-safe. kvs__fact_get returns whether there is a value; `ret` may be NULL.
 * component NULL: the values of all, separated by spaces. */
void kvs__fact_set(const char *component, const char *name, const char *value);
int kvs__fact_get(const char *component, const char *name, char ret[KVS_FACT_SIZE]);

void kvs__facts_read(const char *data_dir);
/* Forgets the facts of plugins that this process lacks. */
void kvs__facts_prune(void);
/* Writes the file if a fact has changed. */
void kvs__facts_save(void);

#endif
