/* SPDX-License-Identifier: MIT
 *
 * The names that imply flags; see frozen.h. */
#include "access/frozen.h"

struct implied {
    const char *name; /* NULL ends the table */
    uint32_t only;    /* the access, place or kind for which it holds; 0: any */
    uint32_t flags;
};

static const struct implied METHODS[] = {
    {"tables.rename", KVS_ACCESS_OPERATOR, KVS_METHOD_REPLACES_TABLES},
    {"tables.restore", KVS_ACCESS_OPERATOR, KVS_METHOD_REPLACES_TABLES},
    {"restores.begin", KVS_ACCESS_OPERATOR, KVS_METHOD_REPLACES_TABLES},
    {"restores.finish", KVS_ACCESS_OPERATOR, KVS_METHOD_REPLACES_TABLES},
    {"tokens.create", 0, KVS_METHOD_MAKES_CREDENTIALS},
    {0},
};

static const struct implied PARAMS[] = {
    {"table", 0, KVS_PARAM_TABLE},
    {"application", KVS_IN_PATH, KVS_PARAM_SCOPE},
    {"key", KVS_IN_PATH, KVS_PARAM_KEY},
    {"real_key", KVS_IN_QUERY, KVS_PARAM_KEY},
    {0},
};

static const struct implied OPTIONS[] = {
    {"listen", 0, KVS_OPT_LISTENS},
    {KVS__OPTION_METADATA, 0, KVS_OPT_PEERS},
    {"join", 0, KVS_OPT_PEERS},
    {"table_prefix", KVS_KIND_TRANSPORT, KVS_OPT_SHARED},
    {0},
};

static uint32_t flags_implied(const struct implied *row, const char *name, uint32_t where)
{
    for (; row->name != NULL; row++) {
        if (row->name[0] == name[0] && (row->only == 0 || row->only == where) &&
            strcmp(row->name, name) == 0) {
            return row->flags;
        }
    }
    return 0;
}

uint32_t kvs__method_flags(const struct kvs_method *m)
{
    return m->flags | flags_implied(METHODS, m->name, m->access);
}

uint32_t kvs__param_flags(const struct kvs_param *p)
{
    return p->flags | flags_implied(PARAMS, p->name, p->place);
}

uint32_t kvs__option_flags(const struct kvs_plugin *plugin, const struct kvs_opt *o)
{
    return o->flags | flags_implied(OPTIONS, o->name, plugin->kind) |
           (plugin->kind == KVS_KIND_COMMAND ? KVS_OPT_SHARED : 0);
}

int kvs__action_signs_in(const char *action)
{
    static const char *const ACTIONS[] = {"AUTH", "host.login", "dashboard.login", NULL};

    return kvs_word_index(kvs_slice_str(action), ACTIONS) >= 0;
}
