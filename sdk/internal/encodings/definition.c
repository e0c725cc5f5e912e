/* SPDX-License-Identifier: MIT
 *
 * What a restore makes of the definition of a table; see definition.h. */
#include "definition.h"

#include "kvs/base.h"
#include "kvs/service.h"
#include "table_settings.h"

#define NAME_OF(name, ...) #name,
#define NOTHING(...)

static const char *const SETTINGS[] = {TABLE_LAYOUT,
                                       TABLE_SETTINGS(NAME_OF, NAME_OF, NOTHING) NULL};
static const char *const LIMITS[] = {TABLE_SETTINGS(NOTHING, NOTHING, NAME_OF) NULL};
static const char *const ALL[] = {TABLE_LAYOUT, TABLE_SETTINGS(NAME_OF, NAME_OF, NAME_OF) NULL};

static uint64_t count_of(const json_t *o, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(o, name));
}

static void set_count(json_t *o, const char *name, uint64_t count)
{
    (void)json_object_set_new(o, name, json_integer((json_int_t)count));
}

/* Gives `to` the members with these names as `from` has or lacks them. Returns `to`. */
static json_t *copy_members(json_t *to, const json_t *from, const char *const *names)
{
    for (; *names != NULL; names++) {
        json_t *v = json_object_get(from, *names);

        (void)(v != NULL ? json_object_set(to, *names, v) : json_object_del(to, *names));
    }
    return to;
}

json_t *definition_indexes(const json_t *table)
{
    static const char *const MEMBERS[] = {"name", "type", "path", "unique", NULL};
    json_t *list = json_array(), *index;
    size_t i;

    json_array_foreach(json_object_get(table, "indexes"), i, index)
    {
        (void)json_array_append_new(list, copy_members(json_object(), index, MEMBERS));
    }
    return list;
}

json_t *definition_spec(const json_t *saved, const char *name, uint64_t partitions,
                        uint64_t replicas)
{
    json_t *spec = copy_members(json_object(), saved, SETTINGS);

    (void)json_object_set_new(spec, "name", json_string(name));
    (void)json_object_set_new(spec, "indexes", definition_indexes(saved));
    set_count(spec, "max_value_bytes", KVS_VALUE_SIZE_MAX);
    if (partitions > 0) {
        set_count(spec, "partitions", partitions);
    }
    if (!table_roots_fit(count_of(spec, "roots"), count_of(spec, "partitions")) ||
        count_of(spec, "roots") == count_of(spec, "partitions")) {
        (void)json_object_del(spec, "roots");
    }
    /* The saved min_in_sync_replicas only fits the saved number of replicas. */
    if (replicas > 0 && replicas != count_of(spec, "replication_factor")) {
        set_count(spec, "replication_factor", replicas);
        (void)json_object_del(spec, "min_in_sync_replicas");
    }
    return spec;
}

json_t *definition_limits(const json_t *saved)
{
    json_t *limits = copy_members(json_object(), saved, LIMITS);

    if (json_object_get(limits, "max_value_bytes") == NULL) {
        (void)json_object_set_new(limits, "max_value_bytes", json_null()); /* the default */
    }
    return limits;
}

json_t *definition_differences(const json_t *one, const json_t *other)
{
    json_t *list = json_array();

    for (const char *const *name = ALL; *name != NULL; name++) {
        const json_t *a = json_object_get(one, *name), *b = json_object_get(other, *name);

        if (a != b && !json_equal(a, b)) {
            (void)json_array_append_new(list, json_string(*name));
        }
    }
    return list;
}

void definition_set_layout(json_t *table, const json_t *from)
{
    static const char *const LAYOUT[] = {TABLE_LAYOUT, NULL}, *const SLOTS[] = {"slots", NULL};

    (void)copy_members(table, from, LAYOUT);
    if (count_of(from, "partitions") > 1) { /* with one, `slots` is a setting like any other */
        (void)copy_members(table, from, SLOTS);
    }
}
