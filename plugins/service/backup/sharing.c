/* SPDX-License-Identifier: MIT
 *
 * Which tables share transactions, and so must be restored together. The entry of a table in the
 * progress file has them as "shares": {first id of the other table: when it was last seen}. */
#define _GNU_SOURCE /* memmem */
#include <stdlib.h>

#include "backup.h"
#include "table_sets.h"

#define ID_SIZE 12u

/* Within keys and values, the quotes would be escaped. */
static const char TRANSACTION[] = ",\"transaction\":{", TABLES[] = ",\"tables\":\"";

static const char *after(const char *at, const char *end, const char *text)
{
    const char *found = at == NULL ? NULL : memmem(at, (size_t)(end - at), text, strlen(text));

    return found == NULL ? NULL : found + strlen(text);
}

int has_transaction(const struct kvs_buf *pages)
{
    return pages->len > 0 && after(pages->ptr, pages->ptr + pages->len, TRANSACTION) != NULL;
}

static uint32_t first_id_in(const json_t *definition)
{
    uint32_t id = (uint32_t)archive_number(definition, "first_id");

    return id != 0 ? id : (uint32_t)archive_number(definition, "id");
}

static void set_note(const struct archiver *a, struct table *t, uint64_t set)
{
    const json_t *definition;
    char name[ID_SIZE];
    size_t i;

    json_array_foreach(json_object_get(a->map, "tables"), i, definition)
    {
        uint32_t id = first_id_in(definition);

        if (id != first_id_of(t) && table_set_may_have(set, table_set_of(id))) {
            t->shares = t->shares != NULL ? t->shares : json_object();
            (void)snprintf(name, sizeof name, "%" PRIu32, id);
            (void)json_object_set_new(t->shares, name,
                                      json_integer((json_int_t)kvs_now_ms(a->host)));
        }
    }
}

void shares_note(const struct archiver *a, struct table *t, const struct kvs_buf *pages)
{
    const char *at = pages->ptr, *end = pages->len == 0 ? at : at + pages->len;
    uint64_t last = 0;

    while ((at = after(after(at, end, TRANSACTION), end, TABLES)) != NULL) {
        uint64_t set = memchr(at, '"', (size_t)(end - at)) == NULL ? 0 : strtoull(at, NULL, 16);

        if (set != 0 && set != last) {
            set_note(a, t, set);
        }
        last = set;
    }
}

void shares_keep(const struct archiver *a, const struct table *t, json_t *entry)
{
    json_t *shares = json_object_get(entry, "shares"), *seen;
    const char *id;
    void *next;

    if (shares == NULL && t->shares != NULL) {
        (void)json_object_set_new(entry, "shares", json_object());
        shares = json_object_get(entry, "shares");
    }
    (void)json_object_update(shares, t->shares);
    json_object_foreach_safe(shares, next, id, seen)
    {
        if ((uint64_t)json_integer_value(seen) + a->conf->keep_ms < kvs_now_ms(a->host)) {
            (void)json_object_del(shares, id);
        }
    }
}

json_t *shares_names(const struct archiver *a, const struct table *t)
{
    char series[ARCHIVE_SERIES_SIZE], id[ID_SIZE];
    const json_t *entry = json_object_get(a->progress, series_name(&t->series, series));
    const json_t *shares = json_object_get(entry, "shares"), *definition;
    json_t *names = NULL;
    size_t i;

    json_array_foreach(shares == NULL ? NULL : json_object_get(a->map, "tables"), i, definition)
    {
        (void)snprintf(id, sizeof id, "%" PRIu32, first_id_in(definition));
        if (json_object_get(shares, id) != NULL) {
            names = names != NULL ? names : json_array();
            (void)json_array_append(names, json_object_get(definition, "name"));
        }
    }
    return names;
}
