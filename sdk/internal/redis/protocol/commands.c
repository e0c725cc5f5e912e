/* SPDX-License-Identifier: MIT
 *
 * The table of commands; see commands.h. */
#include "commands.h"

#include <stdio.h>

#define SHOWN_MAX 128u /* bytes of arguments in a message */

#define ROW(name, ...) {&(METHOD_PREFIX #name)[sizeof METHOD_PREFIX - 1], CMD_##name, __VA_ARGS__},
#define ROW_WITH_FUNCTION(name, arity, flags, first, last, step, ...)                              \
    ROW(name, arity, flags, first, last, step)
const struct command COMMANDS[COMMAND_COUNT] = {PROCEDURE_COMMANDS(ROW_WITH_FUNCTION)
                                                    CONNECTION_COMMANDS(ROW)};

static int shown(struct kvs_slice text)
{
    return (int)(text.len < SHOWN_MAX ? text.len : SHOWN_MAX);
}

void reply_wrong_arity(struct out *o, const char *name)
{
    reply_error(o, "ERR wrong number of arguments for '%s' command", name);
}

void reply_unknown_command(struct out *o, const struct kvs_slice *argv, uint32_t argc)
{
    char args[2 * SHOWN_MAX + 8] = "";
    size_t len = 0;

    for (uint32_t i = 1; i < argc && len < SHOWN_MAX; i++) {
        len +=
            (size_t)snprintf(args + len, sizeof args - len, "'%.*s' ", shown(argv[i]), argv[i].ptr);
    }
    reply_error(o, "ERR unknown command '%.*s', with args beginning with: %s", shown(argv[0]),
                argv[0].ptr, args);
}

struct kvs_slice reply_unknown_subcommand(struct out *o, const struct command *c,
                                          struct kvs_slice word, char name[SUBCOMMAND_SIZE])
{
    (void)snprintf(name, SUBCOMMAND_SIZE, "%s|%.*s", c->name, shown(word), word.ptr);
    reply_error(o, "ERR unknown subcommand or wrong number of arguments for '%s' command", name);
    return kvs_slice_str(name);
}
