/* SPDX-License-Identifier: MIT
 *
 * What a restore changes besides items; see restore.h. Tools only print these texts. */
#include <inttypes.h>

#include "definition.h"
#include "metadata.h"

void restore_warn(struct beginning *b, json_t *take_text)
{
    (void)json_array_append_new(b->warnings, take_text);
}

static const char *listed(struct beginning *b, const char *list, const char *kind, const char *name)
{
    return kvs_arena_xprintf(&b->req->arena, "%s%s%s%s", list, *list == '\0' ? "" : ", ", kind,
                             name);
}

/* Adds the names of the members in which two objects differ. */
static const char *members_listed(struct beginning *b, const char *list, const char *kind,
                                  json_t *one, json_t *other)
{
    const char *name;
    json_t *v;

    json_object_foreach(one, name, v)
    {
        list = json_equal(v, json_object_get(other, name)) ? list : listed(b, list, kind, name);
    }
    json_object_foreach(other, name, v)
    {
        list = json_object_get(one, name) != NULL ? list : listed(b, list, kind, name);
    }
    return list;
}

static json_t *indexes_by_name(const json_t *table)
{
    json_t *list = definition_indexes(table), *all = json_object(), *index;
    size_t i;

    json_array_foreach(list, i, index)
    {
        (void)json_object_set(all, json_string_value(json_object_get(index, "name")), index);
    }
    json_decref(list);
    return all;
}

/* The settings and indexes in which the table that has the name differs from a definition. */
static const char *differences(struct beginning *b, json_t *take_other)
{
    json_t *holder = table_view(b->holder), *names = definition_differences(holder, take_other);
    json_t *here = indexes_by_name(holder), *there = indexes_by_name(take_other), *name;
    const char *list = members_listed(b, "", "the index ", here, there);
    size_t i;

    json_array_foreach(names, i, name)
    {
        list = listed(b, list, "", json_string_value(name));
    }
    json_decref(holder);
    json_decref(names);
    json_decref(here);
    json_decref(there);
    json_decref(take_other);
    return list;
}

static void warn_of_settings(struct beginning *b)
{
    int replaces = b->existing == EXISTING_REPLACE;
    const char *list = differences(b, replaces ? table_view(&b->table) : json_incref(b->saved));

    if (*list != '\0' && replaces) {
        restore_warn(b, json_sprintf("%s also gets its settings of that time. These differ: %s",
                                     b->table.name, list));
    } else if (*list != '\0') {
        restore_warn(b, json_sprintf("%s already exists, and differs from the backup in %s. It "
                                     "keeps its own settings; a table that does not exist gets "
                                     "those of the backup",
                                     b->table.name, list));
    }
}

int restore_takes_libraries_back(const struct beginning *b)
{
    struct kvs_slice name = kvs_slice_str(b->table.name);

    return b->holder != NULL && b->existing == EXISTING_REPLACE &&
           redis_name_of(b->self, b->holder) == NAME_OF_DATABASE &&
           table_is_guarded(name, state_redis_prefixes(&b->self->view->state));
}

static void warn_of_libraries(struct beginning *b)
{
    const char *list =
        b->libraries == NULL || b->content == NULL
            ? "any that were changed since"
            : members_listed(b, "", "", b->libraries, json_object_get(b->content, "libraries"));

    if (*list != '\0') {
        restore_warn(b, json_sprintf("%s has the functions that all databases share. These "
                                     "libraries go back to the backup, or are gone: %s",
                                     b->table.name, list));
    }
}

/* S9: consumers of a table that was split still share it by its roots. */
static void warn_of_roots(struct beginning *b)
{
    uint64_t roots = (uint64_t)json_integer_value(json_object_get(b->saved, "roots"));

    if (roots != 0 && roots != b->table.spec.partitions && b->table.roots == 0) {
        restore_warn(
            b, json_sprintf("%s cannot keep its %" PRIu64
                            " first partitions, because of --partitions. Consumers of its "
                            "changes that share partitions=0-%" PRIu64 " must share 0-%u instead",
                            b->table.name, roots, roots - 1, b->table.spec.partitions - 1));
    }
}

void restore_warn_of_changes(struct beginning *b)
{
    if (b->table.spec.replication_factor > state_active_nodes(&b->self->view->state)) {
        restore_warn(
            b, json_sprintf("%s gets all its %u replicas only when more servers are active again",
                            b->table.name, b->table.spec.replication_factor));
    }
    if (b->holder != NULL) {
        warn_of_settings(b);
    }
    if (b->holder == NULL || b->existing == EXISTING_REPLACE) {
        warn_of_roots(b);
    }
    if (restore_takes_libraries_back(b)) {
        warn_of_libraries(b);
    }
}
