/* SPDX-License-Identifier: MIT
 *
 * Finds the built-in commands and those of plugins by name; see commands.h. */
#include <stdio.h>

#include "commands.h"

KVS_STATIC_ASSERT(COMMAND_COUNT_MAX < COMMAND_SLOTS, "a search ends at a free slot");

/* The last eight bytes of a name, in lower case if they are letters. */
static uint64_t word_of(struct kvs_slice name)
{
    uint64_t word = 0;

    for (size_t i = name.len > 8 ? name.len - 8 : 0; i < name.len; i++) {
        word = word << 8 | (unsigned char)name.ptr[i] | 0x20u;
    }
    return word;
}

static uint32_t slot_of(uint64_t word)
{
    return (uint32_t)(word * UINT64_C(0x9e3779b97f4a7c15) >> 48) % COMMAND_SLOTS;
}

const struct command *command_find(const struct command_index *index, struct kvs_slice name)
{
    uint64_t word = word_of(name);

    for (uint32_t slot = slot_of(word);; slot = (slot + 1) % COMMAND_SLOTS) {
        const struct command *c = index->slots[slot].command;

        if (c == NULL || (name.len - 1 < 8 && index->slots[slot].word == word) ||
            is_word(name, c->name)) {
            return c;
        }
    }
}

/* It takes the place of `hidden`, unless that is NULL. */
static void index_put(struct command_index *index, const struct command *c,
                      const struct command *hidden)
{
    struct kvs_slice name = kvs_slice_str(c->name);
    uint32_t slot = slot_of(word_of(name));

    while (index->slots[slot].command != hidden) {
        slot = (slot + 1) % COMMAND_SLOTS;
    }
    index->slots[slot].command = c;
    if (name.len <= 8 && strspn(c->name, "abcdefghijklmnopqrstuvwxyz") == name.len) {
        index->slots[slot].word = word_of(name);
    }
    index->all[hidden != NULL ? (uint32_t)hidden->id : index->count++] = c;
}

static int row_add(struct command_index *index, struct plugin_command added, struct kvs_error *err)
{
    static const uint32_t EFFECTS[] = {
        [KVS_COMMAND_READS] = READS, [KVS_COMMAND_FREES] = FREES, [KVS_COMMAND_ADDS] = ADDS};
    const struct kvs_command *row = added.row;
    const struct command *old = command_find(index, kvs_slice_str(row->name));
    struct plugin_command *p = index->added + index->added_count;

    if (old != NULL && command_is(old, FROM_PLUGIN)) {
        return kvs_err(err, KVS_EINVAL, "plugins.command.%s has the command '%s' already",
                       command_plugin(old)->plugin, row->name);
    }
    if (old != NULL && !command_is(old, YIELDS)) {
        return kvs_err(err, KVS_EINVAL, "the command '%s' is built in. Call it '%s.%s'", row->name,
                       added.plugin, row->name);
    }
    if (index->added_count == KVS_COMMAND_COUNT_MAX) {
        return kvs_err(err, KVS_EINVAL, "all plugins together may add at most %u commands",
                       KVS_COMMAND_COUNT_MAX);
    }
    *p = added;
    (void)snprintf(p->method, sizeof p->method, METHOD_PREFIX "%s", row->name);
    p->command = (struct command){.name = p->method + strlen(METHOD_PREFIX),
                                  .id = (enum command_id)(COMMAND_COUNT + index->added_count++),
                                  .arity = row->arity,
                                  .flags = FROM_PLUGIN | EFFECTS[row->effect],
                                  .first_key = row->first_key,
                                  .last_key = row->last_key,
                                  .key_step = row->key_step};
    if (command_has_steps(&p->command)) {
        p->command.flags |= NO_MULTI;
    }
    index_put(index, &p->command, old);
    return 0;
}

int module_at(const struct kvs_host *host, uint32_t i, struct kvs_command_names *ret)
{
    const struct kvs_command_ops *ops;
    const void *found;
    void *self;

    *ret = (struct kvs_command_names){.size = sizeof *ret, .version = 1};
    if (host->each(host->ctx, KVS_KIND_COMMAND, i, &ret->module, &found, &self) != 0) {
        return 0;
    }
    ops = found;
    if (ops->names != NULL) {
        ops->names(self, ret);
    }
    return 1;
}

int command_index_init(struct command_index *index, const struct kvs_host *host,
                       struct kvs_error *err)
{
    struct plugin_command added = {0};
    struct kvs_command_names names;
    const void *found;

    memset(index, 0, sizeof *index);
    for (uint32_t id = 0; id < COMMAND_COUNT; id++) {
        index_put(index, &COMMANDS[id], NULL);
    }
    for (uint32_t i = 0;
         host->each(host->ctx, KVS_KIND_COMMAND, i, &added.plugin, &found, &added.self) == 0; i++) {
        const struct kvs_command_ops *ops = found;
        int rc = kvs_commands_check(ops, err);

        added.ops = ops;
        for (uint32_t k = 0; rc == 0 && k < ops->command_count; k++) {
            added.row = kvs_command_at(ops, k);
            rc = row_add(index, added, err);
        }
        if (rc != 0) {
            (void)kvs_err_wrap(err, "plugins.command.%s", added.plugin);
            return rc;
        }
        if (module_at(host, i, &names) && names.type != NULL && names.content_type != NULL) {
            index->types[index->type_count++] = names;
        }
    }
    return 0;
}
