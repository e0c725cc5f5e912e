/* SPDX-License-Identifier: MIT
 *
 * Runs the commands of command-json on one string, whatever key they name. */
#ifndef TESTS_JSON_KEY_H
#define TESTS_JSON_KEY_H

#include "kvs/command.h"
#include "kvs/mock.h"

const struct kvs_plugin *kvs_plugin_entry(void);

struct json_key {
    struct kvs_mock *mock;
    struct kvs_mock_command test;
    struct kvs_buf value, answer, reply; /* without a value, the key does not exist */
    uint32_t dialect;                    /* the settings of the plugin: 0 or 1 */
    uint32_t write_count;                /* of the last command */
};

static inline struct kvs_slice json_key_answer(void *arg, const struct kvs_slice *argv,
                                               uint32_t argc)
{
    struct json_key *k = arg;

    if (kvs_slice_eq_str(argv[0], "GET")) {
        kvs_buf_clear(&k->answer);
        kvs_resp_string(&(struct kvs_command_call){.reply = &k->answer}, kvs_buf_slice(&k->value));
        return k->value.len > 0 ? kvs_buf_slice(&k->answer) : kvs_slice_str("$-1\r\n");
    }
    k->write_count++;
    kvs_buf_clear(&k->value);
    if (argc == 2) {
        return kvs_slice_str(":1\r\n");
    }
    kvs_buf_append(&k->value, argv[2].ptr, argv[2].len);
    return kvs_slice_str("+OK\r\n");
}

static inline void json_key_init(struct json_key *k)
{
    static const struct kvs_mem_tag TAG = {.name = "json_key"};

    *k = (struct json_key){
        kvs_mock_new(&(struct kvs_mock_conf){.seed = 1, .loop_count = 1}),
        .test = {kvs_plugin_entry()->ops, &k->dialect, .answer = json_key_answer, .arg = k}};
    kvs_buf_init(&k->value, kvs_mock_host(k->mock), &TAG);
    k->answer = k->reply = k->value;
}

static inline void json_key_fini(struct json_key *k)
{
    kvs_buf_fini(&k->value);
    kvs_buf_fini(&k->answer);
    kvs_buf_fini(&k->reply);
    kvs_mock_free(k->mock);
}

/* Tabs separate the words. Returns the result of kvs_mock_command_run. */
static inline int json_key_run(struct json_key *k, struct kvs_slice line)
{
    struct kvs_slice words[16] = {{"", 0}};
    uint32_t count = 0;

    while (line.len > 0 && count < KVS_ARRAY_COUNT(words)) {
        words[count++] = kvs_list_next(&line, '\t');
    }
    k->write_count = 0;
    kvs_buf_clear(&k->reply);
    return kvs_mock_command_run(&k->test, words, count, &k->reply);
}

#endif
