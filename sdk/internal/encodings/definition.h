/* SPDX-License-Identifier: MIT
 *
 * What a restore makes of the definition of a table, as GET /v1/tables/{table} returns it and every
 * kind of backup keeps it. The members come from table_settings.h.
 *
 * The results are new references. They are NULL or incomplete if jansson is out of memory. */
#ifndef KVS_DEFINITION_H
#define KVS_DEFINITION_H

#include <jansson.h>
#include <stdint.h>

/* The body of POST /v1/tables that creates the table again, but without its limits. partitions and
 * replicas: 0 for those of the saved table. It keeps `roots` if the partitions allow that. */
json_t *definition_spec(const json_t *saved, const char *name, uint64_t partitions,
                        uint64_t replicas);
/* The body of PATCH /v1/tables/{table} that sets the limits. They follow the items, which may be
 * more than they allow: limits can be lowered, and a table that evicts may spread its items
 * differently. */
json_t *definition_limits(const json_t *saved);
/* The name, type, path and uniqueness of each index. */
json_t *definition_indexes(const json_t *table);
/* The names of the members in which two tables differ, apart from their indexes. */
json_t *definition_differences(const json_t *one, const json_t *other);
/* Gives a table the partitions of another definition of it, with all that places its keys. */
void definition_set_layout(json_t *table, const json_t *from);

#endif
