/* SPDX-License-Identifier: MIT
 *
 * kvsctl settings: settings of the running cluster. kvsctl plugins: the plugins loaded by a server.
 */
#include <stdlib.h>

#include "cluster/cluster.h"

/* Formats a value as in a settings file: 64MiB, 10s. Sizes are recognized by their names. */
static const char *value_text(struct ctl *ctl, const json_t *o, const char *name)
{
    const json_t *v = json_object_get(o, name);

    if (json_is_array(v)) {
        return list_text(ctl, v, NULL, ", ");
    }
    if (json_is_string(v) && json_string_length(v) == 0 && strcmp(s_of(o, "unit"), "text") == 0) {
        return "none";
    }
    if (json_is_integer(v) && strstr(s_of(o, "name"), "_bytes") != NULL) {
        return kvs_bytes_text((uint64_t)json_integer_value(v), kvs_arena_alloc(&ctl->arena, 32));
    }
    return json_is_integer(v) ? textf(ctl, "%" JSON_INTEGER_FORMAT, json_integer_value(v))
           : json_is_true(v)  ? "true"
           : json_is_false(v) ? "false"
                              : s_of(o, name);
}

static enum outcome list_run(struct ctl *ctl)
{
    const json_t *list = json_object_get(ctl_get(ctl, "/v1/configuration"), "configuration"), *o;
    size_t i, changed = 0;
    struct table t;

    if (put_response(ctl, list, "name")) {
        return ctl->outcome;
    }
    table_begin(&t, ctl, "SETTING|VALUE|DESCRIPTION");
    t.wraps = 1;
    json_array_foreach(list, i, o)
    {
        int own = strcmp(s_of(o, "origin"), "default") != 0;
        const char *value = value_text(ctl, o, "value");

        changed += (size_t)own;
        TABLE_ROW(&t, ' ', s_of(o, "name"),
                  own ? textf(ctl, "%s (not %s)", value, value_text(ctl, o, "default")) : value,
                  s_of(o, "help"));
    }
    (void)printf("%s: %zu settings, %s.\n", cluster_name(ctl), json_array_size(list),
                 changed == 0 ? "all at their defaults"
                              : textf(ctl, "%s changed", count_word(ctl, changed)));
    table_print_below(&t);
    return DONE;
}

static json_t *value_of(const struct given *g)
{
    uint64_t n;

    if (strcmp(g->value, "default") == 0) {
        return json_null();
    }
    if (strcmp(g->name, "leader-zone") == 0) { /* the name of a zone may be a number */
        return strcmp(g->value, "none") == 0 ? json_null() : json_string(g->value);
    }
    if (kvs_bytes_parse(kvs_slice_str(g->value), &n) == 0) {
        return json_integer((json_int_t)n);
    }
    return json_string(g->value);
}

/* Converts options such as --replica-lag-time-max 20s to JSON. The server checks them. */
static json_t *patch_of(struct ctl *ctl)
{
    json_t *patch = json_object();

    for (size_t i = 0; i < ctl->line.given_count; i++) {
        const struct given *g = &ctl->line.given[i];

        if (option_find(NULL, g->name) == NULL) {
            (void)json_object_set_new(patch, member_name(ctl, g->name), value_of(g));
        }
    }
    return patch;
}

/* The server accepts any name, because the servers of a zone may join later. */
static void zone_check(struct ctl *ctl, const char *zone)
{
    const json_t *nodes = json_object_get(ctl_get(ctl, "/v1/nodes"), "nodes");

    if (nodes != NULL && find_in(nodes, "rack", zone) == NULL) {
        ctl_warn(ctl,
                 textf(ctl,
                       "no storage server is in zone '%s' yet; `kvsctl nodes list` shows the zones",
                       shown(ctl, zone)));
    }
}

static enum outcome change_run(struct ctl *ctl)
{
    json_t *patch = patch_of(ctl);
    const json_t *before, *after, *old, *new, *v;
    const char *name;

    if (json_object_size(patch) == 0) {
        json_decref(patch);
        (void)fail(ctl, MISUSED, "name a setting to change:");
        return advise(ctl, "kvsctl settings change --replica-lag-time-max 20s");
    }
    (void)json_array_append_new(ctl->documents, patch);
    before = json_object_get(ctl_get(ctl, "/v1/configuration"), "configuration");
    after = before == NULL
                ? NULL
                : json_object_get(ctl_send(ctl, "PATCH", "/v1/configuration", json_incref(patch)),
                                  "configuration");
    if (after == NULL) {
        return ctl->outcome;
    }
    json_object_foreach(patch, name, v)
    {
        old = find_in(before, "name", name);
        new = find_in(after, "name", name);
        if (for_people(ctl)) {
            tell(ctl, "changed %s of %s from %s to %s, %s", name, cluster_name(ctl),
                 value_text(ctl, old, "value"), value_text(ctl, new, "value"),
                 json_is_true(json_object_get(new, "needs_restart"))
                     ? "which needs a restart of the servers"
                     : "no restart needed");
        } else {
            put_one(ctl, new, "name");
        }
    }
    if (s_of(patch, "leader_zone")[0] != '\0') {
        zone_check(ctl, s_of(patch, "leader_zone"));
    }
    return DONE;
}

static const struct option_row CHANGE_OPTIONS[] = {
    {"NAME", "VALUE", "setting to change, with dashes; 'default' resets it", OPTION_TEXT},
    {NULL, NULL, NULL, 0},
};

const struct command SETTINGS_COMMANDS[] = {
    {"settings", "list", NULL, "list cluster-wide settings", NULL, "kvsctl settings", list_run,
     COMMAND_FIRST, NULL},
    {"settings", "change", NULL, "change settings on all servers", CHANGE_OPTIONS,
     "kvsctl settings change --leader-zone frankfurt\n"
     "kvsctl settings change --replica-lag-time-max 20s\n"
     "kvsctl settings change --replica-lag-time-max default",
     change_run, COMMAND_ANY_OPTION, "--"},
    {.noun = NULL},
};

/* ---- plugins --------------------------------------------------------------------------------- */

static void put_options(struct ctl *ctl, const json_t *plugin)
{
    const json_t *o;
    struct table t;
    size_t i;

    table_begin(&t, ctl, "OPTION|VALUE|FROM");
    json_array_foreach(json_object_get(plugin, "options"), i, o)
    {
        TABLE_ROW(&t, ' ', s_of(o, "name"), value_text(ctl, o, "value"), s_of(o, "origin"));
    }
    (void)printf("%s-%s %s: %s\n", s_of(plugin, "kind"), s_of(plugin, "name"),
                 shown(ctl, s_of(plugin, "version")), shown(ctl, s_of(plugin, "summary")));
    table_print_below(&t);
}

static enum outcome plugins_run(struct ctl *ctl)
{
    const char *only = ctl->line.words[0];
    const json_t *list = json_object_get(ctl_get(ctl, "/v1/plugins"), "plugins"), *o;
    struct table t;
    size_t i, found = 0;

    if (list == NULL) {
        return ctl->outcome;
    }
    table_begin(&t, ctl, "PLUGIN|VERSION|DESCRIPTION");
    t.wraps = 1;
    json_array_foreach(list, i, o)
    {
        const char *name = textf(ctl, "%s-%s", s_of(o, "kind"), s_of(o, "name"));

        if (only != NULL && strcmp(only, name) != 0) {
            continue;
        }
        found++;
        if (ctl->output == OUTPUT_JSON) {
            put_json(ctl, o);
        } else if (ctl->output == OUTPUT_NAME) {
            (void)printf("%s\n", name);
        } else if (only != NULL) {
            put_options(ctl, o);
        } else {
            TABLE_ROW(&t, ' ', name, s_of(o, "version"), s_of(o, "summary"));
        }
    }
    if (found == 0 && only != NULL) {
        (void)fail(ctl, MISSING, "plugin '%s' is not loaded. To list those that are:", only);
        return advise(ctl, "kvsctl plugins");
    }
    if (for_people(ctl) && only == NULL) {
        (void)printf("%s: %s loaded.\n", cluster_name(ctl),
                     plural(ctl, found, "plugin", "plugins"));
        table_print_below(&t);
    }
    return DONE;
}

const struct command PLUGINS_COMMANDS[] = {
    {"plugins", NULL, "[PLUGIN]", "list loaded plugins and their options", NULL,
     "kvsctl plugins\nkvsctl plugins persistence-wal", plugins_run, 0, NULL},
    {.noun = NULL},
};
