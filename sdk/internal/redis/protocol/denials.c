/* SPDX-License-Identifier: MIT
 *
 * Applies the restrictions of a caller to a command; see commands.h and redis_restrictions.h. */
#include "commands.h"
#include "redis_restrictions.h"

static int is_denied(const char *restrictions, const struct command *c, struct kvs_slice next)
{
    const struct kvs_slice none = {"", 0};

    /* EVALSHA and FCALL fetch their code from another partition with these. */
    if (c->id == CMD_script && is_word(next, "kvs-item")) {
        return restrictions_deny(restrictions, DENIABLE[CMD_evalsha], none) &&
               restrictions_deny(restrictions, DENIABLE[CMD_evalsha_ro], none);
    }
    if (c->id == CMD_function && (is_word(next, "kvs-item") || is_word(next, "kvs-own-item"))) {
        return restrictions_deny(restrictions, DENIABLE[CMD_fcall], none) &&
               restrictions_deny(restrictions, DENIABLE[CMD_fcall_ro], none);
    }
    if (c->id == CMD_flushall && restrictions_deny(restrictions, DENIABLE[CMD_flushdb], none)) {
        return 1;
    }
    if (command_has_steps(c) && restrictions_deny(restrictions, DENIABLE[CMD_scan], none)) {
        return 1; /* it can walk through all keys */
    }
    /* They would show the messages of other channels. */
    if ((c->id == CMD_monitor || (c->id == CMD_slowlog && is_word(next, "get"))) &&
        restrictions_read(kvs_slice_str(restrictions)).channels.ptr != NULL) {
        return 1;
    }
    return restrictions_deny(restrictions, (struct deniable){c->name, c->flags}, next);
}

/* FT.DROPINDEX with DD deletes all keys that the index covers, which may be the whole database. */
static int is_denied_as_flush(const char *restrictions, const struct command *c,
                              const struct kvs_slice *argv, uint32_t argc)
{
    return argc > 2 && command_has_steps(c) && strcmp(c->name, "ft.dropindex") == 0 &&
           is_word(argv[2], "dd") &&
           restrictions_deny(restrictions, DENIABLE[CMD_flushdb], kvs_slice("", 0));
}

enum denial command_denial(const char *restrictions, const struct command *c,
                           const struct kvs_slice *argv, uint32_t argc)
{
    uint32_t channel_count = c->id == CMD_publish || c->id == CMD_spublish;

    if (is_denied(restrictions, c, argc > 1 ? argv[1] : kvs_slice("", 0))) {
        return DENIAL_COMMAND;
    }
    if (is_denied_as_flush(restrictions, c, argv, argc)) {
        return DENIAL_COMMAND;
    }
    if (c->id == CMD_subscribe || c->id == CMD_ssubscribe || c->id == CMD_psubscribe) {
        channel_count = argc - 1;
    }
    for (uint32_t i = 1; i <= channel_count; i++) {
        if (!restrictions_allow_channel(restrictions, argv[i], c->id == CMD_psubscribe)) {
            return DENIAL_CHANNEL;
        }
    }
    return DENIAL_NONE;
}

void reply_denial(struct out *o, enum denial denial, const struct command *c)
{
    if (denial == DENIAL_CHANNEL) {
        reply_error(o, "NOPERM this caller has no permissions to access a channel");
    } else {
        reply_error(o, "NOPERM this caller has no permissions to run the '%s' command", c->name);
    }
}
