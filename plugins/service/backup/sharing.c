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
            (void)snprintf(name, sizeof name, "%" PRIu32, id);
            (void)json_object_set_new(t->shares, name,
                                      json_integer((json_int_t)kvs_now_ms(a->host)));
        }
    }
}

/* A split, a new name or a gap begins a new series, which takes over what the former ones have. */
static void shares_inherit(const struct archiver *a, struct table *t)
{
    const char *name;
    json_t *entry;
    struct series s;

    if (t->shares != NULL) {
        return;
    }
    t->shares = json_object();
    json_object_foreach(a->progress, name, entry)
    {
        json_t *shares = json_object_get(entry, "shares"), *seen;
        const char *id;

        if (shares == NULL || !series_parse(name, &s) ||
            (s.table_id != t->series.table_id && !series_precedes(&s, &t->series, t->definition))) {
            continue;
        }
        json_object_foreach(shares, id, seen)
        {
            if ((uint64_t)json_integer_value(seen) > archive_number(t->shares, id)) {
                (void)json_object_set(t->shares, id, seen);
            }
        }
    }
}

void shares_note(const struct archiver *a, struct table *t, const struct kvs_buf *pages)
{
    const char *at = pages->ptr, *end = pages->len == 0 ? at : at + pages->len;
    uint64_t last = 0;

    shares_inherit(a, t);
    while ((at = after(after(at, end, TRANSACTION), end, TABLES)) != NULL) {
        uint64_t set = memchr(at, '"', (size_t)(end - at)) == NULL ? 0 : strtoull(at, NULL, 16);

        if (set != 0 && set != last) {
            set_note(a, t, set);
        }
        last = set;
    }
}

void shares_keep(const struct archiver *a, struct table *t, json_t *entry)
{
    json_t *shares = json_object_get(entry, "shares"), *seen;
    const char *id;
    void *next;

    shares_inherit(a, t);
    if (shares == NULL && json_object_size(t->shares) > 0) {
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

static const json_t *shares_of(const struct archiver *a, const struct table *t)
{
    char series[ARCHIVE_SERIES_SIZE];

    return json_object_get(json_object_get(a->progress, series_name(&t->series, series)), "shares");
}

static int has_id(const json_t *shares, uint32_t first_id)
{
    char id[ID_SIZE];

    (void)snprintf(id, sizeof id, "%" PRIu32, first_id);
    return json_object_get(shares, id) != NULL;
}

/* A set may seem to have a table that was never added. The changes of that table tell, unless the
 * archive leaves it out. */
static int is_mutual(const struct archiver *a, const struct table *t, uint32_t other_first_id)
{
    const struct table *other = a->tables;

    while (other != NULL && first_id_of(other) != other_first_id) {
        other = other->next;
    }
    return other == NULL || has_id(shares_of(a, other), first_id_of(t));
}

json_t *shares_names(const struct archiver *a, const struct table *t)
{
    const json_t *shares = shares_of(a, t), *definition;
    json_t *names = NULL;
    size_t i;

    json_array_foreach(shares == NULL ? NULL : json_object_get(a->map, "tables"), i, definition)
    {
        uint32_t id = first_id_in(definition);

        if (has_id(shares, id) && is_mutual(a, t, id)) {
            names = names != NULL ? names : json_array();
            (void)json_array_append(names, json_object_get(definition, "name"));
        }
    }
    return names;
}
