/* SPDX-License-Identifier: MIT
 *
 * Finds the keys among the arguments of a command; see commands.h. */
#include "commands.h"

struct counted_keys keys_counted(const struct command *c)
{
    static const struct counted_keys ROWS[COMMAND_COUNT_MAX] = {
        [CMD_blmpop] = {2, 1},      [CMD_bzmpop] = {2, 1},     [CMD_eval] = {2, 1},
        [CMD_eval_ro] = {2, 1},     [CMD_evalsha] = {2, 1},    [CMD_evalsha_ro] = {2, 1},
        [CMD_fcall] = {2, 1},       [CMD_fcall_ro] = {2, 1},   [CMD_lmpop] = {1, 1},
        [CMD_msetex] = {1, 2},      [CMD_sintercard] = {1, 1}, [CMD_zdiff] = {1, 1},
        [CMD_zdiffstore] = {2, 1},  [CMD_zinter] = {1, 1},     [CMD_zintercard] = {1, 1},
        [CMD_zinterstore] = {2, 1}, [CMD_zmpop] = {1, 1},      [CMD_zunion] = {1, 1},
        [CMD_zunionstore] = {2, 1}};

    return ROWS[c->id];
}

static int reads_streams(const struct command *c)
{
    return c->id == CMD_xread || c->id == CMD_xreadgroup;
}

int keys_move(const struct command *c)
{
    return keys_counted(c).count_at > 0 || reads_streams(c) || command_is(c, KEY_OPTIONS);
}

/* A group or a consumer may be called "streams", too. */
static struct key_run streams_find(const struct kvs_slice *argv, uint32_t argc)
{
    uint32_t i = 1;

    while (i < argc && !is_word(argv[i], "streams")) {
        i += is_word(argv[i], "group") ? 3 : 1;
    }
    return i < argc && (argc - i) % 2 == 1 ? (struct key_run){i + 1, i + 1 + (argc - i) / 2, 1}
                                           : (struct key_run){0};
}

/* The key after the last STORE among the options. */
static struct key_run destination_find(const struct kvs_slice *argv, uint32_t argc, uint32_t first)
{
    struct key_run run = {0};

    for (uint32_t i = first; i + 1 < argc; i++) {
        int stores = is_word(argv[i], "store") || is_word(argv[i], "storedist");

        run = stores ? (struct key_run){i + 1, i + 2, 1} : run;
        i += stores || is_word(argv[i], "by") || is_word(argv[i], "get");
    }
    return run;
}

void key_indexes_begin(struct keys *keys, const struct command *c, const struct kvs_slice *argv,
                       uint32_t argc)
{
    int64_t end = 1 + (c->last_key < 0 ? (int64_t)argc + c->last_key : c->last_key), count;
    struct counted_keys counted = keys_counted(c);
    uint32_t first = counted.count_at + 1u;

    *keys = (struct keys){0};
    if (c->first_key > 0) {
        keys->fixed = (struct key_run){(uint32_t)c->first_key, end < argc ? (uint32_t)end : argc,
                                       (uint32_t)c->key_step};
    }
    if (reads_streams(c)) {
        keys->moving = streams_find(argv, argc);
    } else if (command_is(c, KEY_OPTIONS | ADDS)) {
        keys->moving = destination_find(argv, argc, (uint32_t)-c->arity);
    } else if (counted.count_at > 0 && integer_parse(argv[counted.count_at], &count) && count > 0 &&
               count <= (argc - first) / counted.step) {
        keys->moving =
            (struct key_run){first, first + (uint32_t)count * counted.step, counted.step};
    }
}

uint32_t key_index_next(struct keys *keys)
{
    struct key_run *run = keys->fixed.at < keys->fixed.end ? &keys->fixed : &keys->moving;
    uint32_t i = run->at;

    if (i >= run->end) {
        return 0;
    }
    run->at += run->step;
    return i;
}
