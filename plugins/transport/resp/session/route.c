/* SPDX-License-Identifier: MIT
 *
 * Finds the partition of a command, in a database with slots; see session.h.
 *
 * A unit goes to the partition of its first key, and a watched key comes first. Only the procedure
 * checks the other keys: it also sees those that a script makes up. */
#include "session.h"

int words_init(struct words *w, struct conn *c, const char *command, uint32_t count)
{
    w->count = count;
    w->argv = count <= WORDS_SMALL ? w->small
                                   : kvs_alloc(c->hub->host, &resp_memory, count * sizeof *w->argv);
    if (w->argv == NULL) {
        c->in.failed = 1;
        return 0;
    }
    command_split(command, count, w->argv);
    return 1;
}

void words_fini(struct words *w, const struct conn *c)
{
    if (w->argv != w->small) {
        kvs_free(c->hub->host, &resp_memory, w->argv, w->count * sizeof *w->argv);
    }
}

/* The partition of the first key. With `checks_all`, ROUTE_SEVERAL if any other has another. */
static uint32_t route_keys(struct conn *c, const struct command *command, const char *bytes,
                           uint32_t argc, int checks_all)
{
    uint32_t partition = ROUTE_ANY, i;
    struct keys keys;
    struct words w;

    if (!words_init(&w, c, bytes, argc)) {
        return ROUTE_ANY;
    }
    key_indexes_begin(&keys, command, w.argv, argc);
    if ((i = key_index_next(&keys)) > 0) {
        partition = route_key(c, w.argv[i]);
    }
    while (checks_all && partition != ROUTE_SEVERAL && (i = key_index_next(&keys)) > 0) {
        partition = route_key(c, w.argv[i]) == partition ? partition : ROUTE_SEVERAL;
    }
    words_fini(&w, c);
    return partition;
}

uint32_t route_queued(struct conn *c, const struct command *command, const char *bytes,
                      uint32_t argc)
{
    uint32_t first = (uint32_t)command->first_key;
    struct kvs_slice argv[KVS_COMMAND_FIRST_KEY_MAX + 1];

    if (command_has_channels(command) || first >= argc) {
        return ROUTE_ANY;
    }
    if (first > 0) {
        command_split(bytes, first + 1, argv);
        return route_key(c, argv[first]);
    }
    if (keys_move(command)) {
        return route_keys(c, command, bytes, argc, 0);
    }
    return command_is(command, AT_HOME) ? 0 : ROUTE_ANY;
}

/* An unknown cursor starts at the beginning. */
static uint32_t route_scan(const struct conn *c, const char *bytes)
{
    struct kvs_slice argv[2];
    uint64_t cursor = 0;

    command_split(bytes, 2, argv);
    (void)kvs_u64_parse(argv[1], &cursor); /* the procedure refuses any other */
    cursor %= 1u << CURSOR_PARTITION_BITS;
    return cursor < partition_count(c) ? (uint32_t)cursor : 0;
}

/* Whether its reply is the same in every partition. */
static int is_neutral(const struct command *command)
{
    return is_local(command) || command->id == CMD_time || command_has_channels(command);
}

uint32_t route_alone(struct conn *c, const struct command *command, const char *bytes,
                     uint32_t argc)
{
    uint32_t partition;

    if (command_is(command, ANY_SLOTS) && !command_is_uneven(command, argc)) {
        return route_keys(c, command, bytes, argc, 1);
    }
    if (command_is(command, ALL_KEYS) || command->id == CMD_wait || command->id == CMD_waitaof) {
        return command->id == CMD_scan ? route_scan(c, bytes) : ROUTE_SEVERAL;
    }
    partition = route_queued(c, command, bytes, argc);
    return partition != ROUTE_ANY || is_neutral(command) ? partition : 0;
}

uint32_t route_unit(struct conn *c, struct kvs_slice watches, struct kvs_slice commands)
{
    struct kvs_reader stamps = kvs_read_begin(watches);
    uint32_t partition = ROUTE_ANY;

    if (partition_count(c) == 1) {
        return 0;
    }
    if (watches.len > 0) {
        return redis_item_partition(kvs_read_sized(&stamps), partition_count(c));
    }
    for (struct scanner s = {0}; partition == ROUTE_ANY && command_scan(&s, commands) == SCAN_DONE;
         s = (struct scanner){0}) {
        const struct command *command =
            command_find(&c->hub->resp->commands, kvs_slice(commands.ptr + s.name_at, s.name_len));

        partition = command == NULL ? ROUTE_ANY : route_queued(c, command, commands.ptr, s.count);
        commands = kvs_slice(commands.ptr + s.len, commands.len - s.len);
    }
    return partition == ROUTE_ANY ? 0 : partition;
}
