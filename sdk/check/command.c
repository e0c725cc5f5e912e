/* SPDX-License-Identifier: MIT
 *
 * The contract of kind `command`; see kvs/command.h.
 *
 * The real procedure-redis executes the example, line by line, so the plugin gets true replies. It
 * is given copies of the rows with the function `intercept`. Before a line takes effect, that
 * makes each attempt of the current check, and has it undone.
 *
 * A command without a key is the argument of a row KEYLESS, and the mock runs its steps. Its plugin
 * keeps its state from line to line, and is told that all keys have changed. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "check.h"
#include "kvs/command.h"
#include "kvs/procedure.h"

#define USES_MAX      100000u /* of call, spend and alloc in one run */
#define LATE_USES_MAX 500u    /* after one has failed */
#define PATH_SIZE     4096u
#define KEYS_MAX      256u
#define KEYLESS       "kvs-plugin-check.keyless"

static const struct kvs_mem_tag output_memory = {"check.output"};

static struct world world;
static struct kvs_command rows[KVS_COMMAND_COUNT_MAX + 1];
static uint8_t is_used[KVS_COMMAND_COUNT_MAX];
static struct kvs_buf shown; /* the words of the last run */

/* For commands without a key. An attempt works on a copy of the definitions. */
static struct kvs_mock_steps keyless;
static struct kvs_command_key keys[KEYS_MAX];
static struct kvs_buf definitions, attempted_definitions;

/* Makes the nth attempt, from 0. Returns whether another one follows. */
static int (*attempt)(struct kvs_command_call *c, uint32_t nth);
static uint32_t attempt_count, is_undone;

static const struct kvs_plugin *redis_find(void)
{
    static const char *const FOLDERS[] = {KVS_LIBDIR, "lib"};
    const struct kvs_plugin *found = NULL;
    char exe[PATH_SIZE] = "", path[2 * PATH_SIZE];
    struct kvs_error err = {0};

    for (uint32_t i = 0; i < check.with_count; i++) {
        if (check.with[i]->kind == KVS_KIND_PROCEDURE &&
            strcmp(check.with[i]->name, "redis") == 0) {
            return check.with[i];
        }
    }
    if (readlink("/proc/self/exe", exe, sizeof exe - 1) > 0 && strrchr(exe, '/') != NULL) {
        *strrchr(exe, '/') = '\0';
    }
    for (size_t i = 0; found == NULL && i < KVS_ARRAY_COUNT(FOLDERS); i++) {
        (void)snprintf(path, sizeof path, "%s/../%s/kvs/plugins/procedure-redis.so", exe,
                       FOLDERS[i]);
        found = check_open(path, &err);
    }
    CHECK(found != NULL, "it needs procedure-redis.so: install kvs-redis, or name it with --with");
    return found;
}

static struct kvs_slice answer(void *arg, const struct kvs_slice *argv, uint32_t argc)
{
    struct kvs_command_call *c = arg;
    struct kvs_slice reply;

    return c->call(c, argv, argc, &reply) ? reply : kvs_slice_str("-ERR the call has failed\r\n");
}

/* Tells the plugin's state of all keys, and lists them for the mock in the order of their names. */
static void keys_list(struct kvs_command_call *c)
{
    const struct kvs_command_ops *ops = check.plugin->ops;
    struct kvs_resp all = {0}, name, type;

    keyless.key_count = 0;
    (void)KVS_DO(c, &all, kvs_slice_str("KEYS"), kvs_slice_str("*")); /* or it finds none */
    while (all.number > 0 && kvs_resp_next(&all.text, 2, &name) &&
           KVS_DO(c, &type, kvs_slice_str("TYPE"), name.text)) {
        struct kvs_command_key *key = &keys[keyless.key_count];

        CHECK(keyless.key_count++ < KEYS_MAX, "the example may have at most %u keys", KEYS_MAX);
        *key = (struct kvs_command_key){.name = name.text};
        key->position = kvs_command_printf(c, "=%.*s", (int)name.text.len, name.text.ptr);
        if (keyless.state != NULL && ops->changed != NULL) {
            ops->changed(keyless.state, key);
        }
        key->type = kvs_command_printf(c, "%.*s", (int)type.text.len, type.text.ptr).ptr;
    }
}

/* Like kvs_mock_command_run. What an attempt has read may be undone, so its state must not last. */
static int keyless_run(struct kvs_command_call *c, struct kvs_mock_command *test,
                       const struct kvs_slice *argv, uint32_t argc)
{
    int rc;

    keys_list(c);
    kvs_buf_clear(&attempted_definitions);
    kvs_buf_append(&attempted_definitions, definitions.ptr, definitions.len);
    keyless.command = *test;
    keyless.definitions = is_undone ? &attempted_definitions : &definitions;
    keyless.keys = keys;
    rc = kvs_mock_steps_run(&keyless, argv, argc, c->reply);
    *test = keyless.command;
    keys_list(c);
    (void)kvs_mock_steps_upkeep(&keyless); /* any wish is fine */
    if (is_undone) {
        kvs_mock_steps_close(&keyless);
    }
    return rc;
}

static int has_steps(void)
{
    const struct kvs_command_ops *ops = check.plugin->ops;

    return ops->scan != NULL;
}

/* Returns how often it has used call, spend and alloc. */
static uint64_t run(struct kvs_command_call *c, struct kvs_mock_command test,
                    const struct kvs_slice *argv, uint32_t argc)
{
    int rc;

    kvs_buf_clear(&shown);
    for (uint32_t i = 0; i < argc; i++) {
        kvs_buf_printf(&shown, " '%.*s'", (int)(argv[i].len < 40 ? argv[i].len : 40), argv[i].ptr);
    }
    test.ops = check.plugin->ops;
    test.self = world.self;
    test.answer = answer;
    test.arg = c;
    test.now_ms = c->now_ms;
    test.fail_at = test.fail_at == 0 ? USES_MAX : test.fail_at;
    rc = has_steps() ? keyless_run(c, &test, argv, argc)
                     : kvs_mock_command_run(&test, argv, argc, c->reply);
    CHECK(rc != KVS_ECORRUPT, "the reply is not one value of RESP%u%s:%.*s",
          test.protocol == 3 ? 3u : 2u, has_steps() ? ", or a step uses what it may not" : "",
          (int)shown.len, shown.ptr);
    CHECK(test.use_count < test.fail_at + LATE_USES_MAX,
          "it goes on after call, spend or alloc has failed:%.*s", (int)shown.len, shown.ptr);
    return test.use_count;
}

static void intercept(void *self, struct kvs_command_call *c)
{
    const struct kvs_command_ops *ops = check.plugin->ops;

    (void)self;
    if (kvs_command_arg_is(c, 0, KEYLESS)) {
        c->argv++;
        c->argc--;
    }
    for (uint32_t i = 0; i < ops->command_count; i++) {
        is_used[i] |= (uint8_t)kvs_command_arg_is(c, 0, kvs_command_at(ops, i)->name);
    }
    is_undone = attempt_count != UINT32_MAX;
    if (!is_undone) {
        (void)run(c, (struct kvs_mock_command){0}, c->argv, c->argc);
        return;
    }
    attempt_count = attempt(c, attempt_count) ? attempt_count + 1 : UINT32_MAX;
    (void)c->alloc(c, SIZE_MAX); /* it fails, and so undoes the attempt */
}

static int is_keyless(struct kvs_slice line)
{
    const struct kvs_command_ops *ops = check.plugin->ops;
    const struct kvs_slice name = kvs_list_next(&line, ' ');
    const struct kvs_command_call words = {.argc = 1, .argv = &name};

    for (uint32_t i = 0; i < ops->command_count; i++) {
        if (kvs_command_arg_is(&words, 0, kvs_command_at(ops, i)->name)) {
            return kvs_command_at(ops, i)->first_key == 0;
        }
    }
    return 0;
}

static void line_run(const struct kvs_procedure_ops *redis, void *state,
                     struct kvs_mock_partition *partition, struct kvs_slice line)
{
    struct kvs_error err = {0};
    struct kvs_buf input, output;

    kvs_buf_init(&output, world.host, &output_memory);
    input = output;
    kvs_buf_append_str(&input, is_keyless(line) ? KEYLESS " " : "");
    kvs_buf_append(&input, line.ptr, line.len);
    attempt_count = 0;
    do {
        is_undone = 0;
        kvs_buf_clear(&output);
        CHECK(redis->run(state, kvs_mock_txn_begin(partition, 0, 0), kvs_buf_slice(&input), &output,
                         &err) == 0,
              "the example '%.*s' is refused: %s", (int)line.len, line.ptr, err.msg);
        kvs_buf_append(&output, "", 1);
        output.ptr[strcspn(output.ptr, "\r")] = '\0';
        CHECK(strstr(output.ptr, "has a bug") == NULL, "%s:%.*s", output.ptr + 1, (int)shown.len,
              shown.ptr);
    } while (is_undone);
    CHECK(output.ptr[0] != '-', "the example '%.*s' gets %s", (int)line.len, line.ptr,
          output.ptr + 1);
    kvs_buf_fini(&input);
    kvs_buf_fini(&output);
}

/* Returns their number. */
static uint32_t rows_copy(const struct kvs_command_ops *ops, int attempt_writes)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < ops->command_count; i++) {
        if (kvs_command_at(ops, i)->first_key == 0) {
            continue;
        }
        rows[count] = *kvs_command_at(ops, i);
        rows[count].run = intercept;
        if (attempt_writes) {
            rows[count].effect = KVS_COMMAND_ADDS;
        }
        count++;
    }
    if (count < ops->command_count) {
        rows[count++] = (struct kvs_command){KEYLESS, -2, 1, 1, 1, KVS_COMMAND_ADDS, intercept};
    }
    return count;
}

static void example_run(int (*make_attempt)(struct kvs_command_call *c, uint32_t nth),
                        int attempt_writes)
{
    const struct kvs_plugin *plugin = redis_find();
    const struct kvs_procedure_ops *redis = plugin->ops;
    const struct kvs_command_ops *ops = check.plugin->ops;
    struct kvs_command_ops copy = {KVS_COMMANDS(rows)};
    struct kvs_mock_partition *partition;
    struct kvs_error err = {0};
    void *self, *state;

    CHECK(kvs_commands_check(ops, &err) == 0, "%s", err.msg);
    CHECK(ops->command_count <= KVS_COMMAND_COUNT_MAX, "it has too many commands");
    copy.command_count = rows_copy(ops, attempt_writes);
    attempt = make_attempt;
    world_open(&world, 1, 1, 0);
    world_init(&world, check_conf(check.plugin, check.sets, check.set_count));
    kvs_mock_add(world.mock, KVS_KIND_COMMAND, check.plugin->name, &copy, world.self);
    CHECK(plugin->init(world.host, check_conf(plugin, NULL, 0), &self, &err) == 0, "%s", err.msg);
    world_start(&world);
    kvs_mock_enter(world.mock, 0);
    kvs_buf_init(&shown, world.host, &output_memory);
    definitions = attempted_definitions = shown;
    keyless.command.ops = ops;
    partition = kvs_mock_partition_new(world.mock);
    state = redis->open(self);
    for (struct kvs_slice lines = kvs_slice_str(ops->example); lines.len > 0;) {
        line_run(redis, state, partition, kvs_list_next(&lines, '\n'));
    }
    kvs_mock_steps_close(&keyless);
    kvs_buf_fini(&definitions);
    kvs_buf_fini(&attempted_definitions);
    redis->close(state);
    plugin->fini(self);
    kvs_mock_partition_free(partition);
    kvs_buf_fini(&shown);
    world_close(&world);
}

/* ---- the attempts ---------------------------------------------------------------------------- */

static int in_resp3(struct kvs_command_call *c, uint32_t nth)
{
    (void)nth;
    (void)run(c, (struct kvs_mock_command){.protocol = 3}, c->argv, c->argc);
    return 0;
}

static int with_failure(struct kvs_command_call *c, uint32_t nth)
{
    return run(c, (struct kvs_mock_command){.fail_at = nth + 1}, c->argv, c->argc) > nth;
}

/* One argument is replaced or appended, or the command ends before it. */
static int with_other_argument(struct kvs_command_call *c, uint32_t nth)
{
    static const char *const WORDS[] = {
        NULL, "", "0", "-1", "0.5", "x", "\r\n\377", "9223372036854775807", "-9223372036854775808"};
    const char *word = WORDS[nth % KVS_ARRAY_COUNT(WORDS)];
    uint32_t at = 1 + nth / (uint32_t)KVS_ARRAY_COUNT(WORDS);
    struct kvs_slice *argv;

    if (at > c->argc) {
        return 0;
    }
    argv = memcpy(check_alloc((c->argc + 1) * sizeof *argv), c->argv, c->argc * sizeof *argv);
    argv[at] = kvs_slice_str(word == NULL ? "" : word);
    (void)run(c, (struct kvs_mock_command){0}, argv, word == NULL ? at : c->argc + (at == c->argc));
    free(argv);
    return 1;
}

/* One argument names a key of another type, or with other contents. */
static int with_other_key(struct kvs_command_call *c, uint32_t nth)
{
    static const char *const WRITES[][2] = {
        {"SET", ""}, {"SET", "x"}, {"SET", "-1"}, {"RPUSH", "x"}, {"SADD", "x"}};
    const char *const *write = WRITES[nth % KVS_ARRAY_COUNT(WRITES)];
    uint32_t at = 1 + nth / (uint32_t)KVS_ARRAY_COUNT(WRITES);

    if (at < c->argc && KVS_DO(c, NULL, kvs_slice_str("DEL"), c->argv[at]) &&
        KVS_DO(c, NULL, kvs_slice_str(write[0]), c->argv[at], kvs_slice_str(write[1]))) {
        (void)run(c, (struct kvs_mock_command){0}, c->argv, c->argc);
    }
    return at < c->argc;
}

static void check_example(void)
{
    const struct kvs_command_ops *ops = check.plugin->ops;

    example_run(in_resp3, 0);
    for (uint32_t i = 0; i < ops->command_count; i++) {
        CHECK(is_used[i], "the example does not use '%s'", kvs_command_at(ops, i)->name);
    }
}

static void check_failures(void)
{
    example_run(with_failure, 0);
}

static void check_arguments(void)
{
    example_run(with_other_argument, 0);
}

static void check_keys(void)
{
    example_run(with_other_key, 1);
}

const struct check_case check_command_cases[] = {
    {"its rows are valid, and its example runs each in RESP2 and RESP3", check_example},
    {"it returns when any call, spend or alloc fails", check_failures},
    {"other arguments get one reply", check_arguments},
    {"keys with other types and contents get one reply", check_keys},
    {NULL, NULL},
};
