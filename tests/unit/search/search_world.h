/* SPDX-License-Identifier: MIT
 *
 * Runs command-search on one partition of JSON documents, which are numbered. */
#ifndef TESTS_SEARCH_WORLD_H
#define TESTS_SEARCH_WORLD_H

#include <stdio.h>
#include <stdlib.h>

#include "kvs/command.h"
#include "kvs/mock.h"

#define WORLD_KEYS_MAX  1200u
#define WORLD_WORDS_MAX 64u

const struct kvs_plugin *kvs_plugin_entry(void);

struct world {
    struct kvs_mock *mock;
    struct kvs_mock_steps test;
    int64_t results_max; /* the settings of the plugin */
    struct kvs_buf definitions, reply, answer;
    struct document {
        char name[16];
        struct kvs_buf text; /* empty: there is no such key */
        uint64_t expires_at_ms;
    } documents[WORLD_KEYS_MAX];
    struct kvs_command_key keys[WORLD_KEYS_MAX];
};

static inline void world_require(int holds)
{
    if (!holds) {
        abort();
    }
}

static inline int world_has(const struct world *w, const struct document *d)
{
    return d->text.len > 0 && (d->expires_at_ms == 0 || d->expires_at_ms > w->test.command.now_ms);
}

/* To be called after the documents or the time have changed. */
static inline void world_list(struct world *w)
{
    w->test.key_count = 0;
    for (const struct document *d = w->documents; d < w->documents + WORLD_KEYS_MAX; d++) {
        if (world_has(w, d)) {
            w->keys[w->test.key_count++] = (struct kvs_command_key){
                kvs_slice_str(d->name), kvs_slice_str(d->name), "string", d->expires_at_ms};
        }
    }
}

/* An empty text deletes the key. */
static inline void world_put(struct world *w, uint32_t number, struct kvs_slice text,
                             uint64_t expires_at_ms)
{
    struct document *d = &w->documents[number];
    const struct kvs_command_key key = {kvs_slice_str(d->name), kvs_slice_str(d->name), NULL, 0};

    kvs_buf_clear(&d->text);
    kvs_buf_append(&d->text, text.ptr, text.len);
    d->expires_at_ms = expires_at_ms;
    if (w->test.state != NULL) {
        w->test.command.ops->changed(w->test.state, &key);
    }
}

/* It plays GET, and answers DEL without deleting. */
static inline struct kvs_slice world_answer(void *arg, const struct kvs_slice *argv, uint32_t argc)
{
    struct world *w = arg;
    const struct document *d;
    uint64_t number;

    world_require(argc >= 2 && argv[1].len > 2);
    world_require(kvs_u64_parse(kvs_slice(argv[1].ptr + 2, argv[1].len - 2), &number) == 0);
    d = &w->documents[number];
    world_require(world_has(w, d));
    if (!kvs_slice_eq_str(argv[0], "GET")) {
        return kvs_slice_str(":1\r\n");
    }
    kvs_buf_clear(&w->answer);
    kvs_buf_printf(&w->answer, "$%zu\r\n", d->text.len);
    kvs_buf_append(&w->answer, d->text.ptr, d->text.len);
    kvs_buf_append_str(&w->answer, "\r\n");
    return kvs_buf_slice(&w->answer);
}

/* The keys are a:0000 and so on, then b:0400 and c:0800. The test's own buffers have another host,
 * so that only the plugin runs out of memory. */
static inline struct world *world_new(const struct kvs_host *own_host)
{
    static const struct kvs_mem_tag memory = {"test"};
    const struct kvs_plugin *plugin = kvs_plugin_entry();
    struct world *w = calloc(1, sizeof *w);

    world_require(w != NULL && plugin->conf_size == sizeof w->results_max);
    w->mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1});
    w->results_max = 10000;
    kvs_buf_init(&w->definitions, own_host, &memory);
    w->reply = w->answer = w->definitions;
    for (uint32_t i = 0; i < WORLD_KEYS_MAX; i++) {
        (void)snprintf(w->documents[i].name, sizeof w->documents[i].name, "%c:%04u",
                       'a' + (int)(3 * i / WORLD_KEYS_MAX), i);
        w->documents[i].text = w->definitions;
    }
    w->test = (struct kvs_mock_steps){
        .command = {.ops = plugin->ops, .answer = world_answer, .arg = w, .now_ms = 1000000},
        .keys = w->keys,
        .definitions = &w->definitions};
    world_require(
        plugin->init(kvs_mock_host(w->mock), &w->results_max, &w->test.command.self, NULL) == 0);
    world_require(plugin->start(w->test.command.self, NULL) == 0);
    return w;
}

static inline void world_free(struct world *w)
{
    kvs_mock_steps_close(&w->test);
    kvs_plugin_entry()->stop(w->test.command.self);
    kvs_plugin_entry()->fini(w->test.command.self);
    kvs_mock_free(w->mock);
    for (uint32_t i = 0; i < WORLD_KEYS_MAX; i++) {
        kvs_buf_fini(&w->documents[i].text);
    }
    kvs_buf_fini(&w->definitions);
    kvs_buf_fini(&w->reply);
    kvs_buf_fini(&w->answer);
    free(w);
}

/* Runs words that tabs separate, and `last` behind them unless that is NULL. Returns like
 * kvs_mock_steps_run, with the reply in w->reply. */
static inline int world_run(struct world *w, struct kvs_slice line, const char *last)
{
    struct kvs_slice argv[WORLD_WORDS_MAX + 1];
    uint32_t argc = 0;

    do {
        argv[argc++] = kvs_list_next(&line, '\t');
    } while (line.len > 0 && argc < WORLD_WORDS_MAX);
    if (last != NULL) {
        argv[argc++] = kvs_slice_str(last);
    }
    kvs_buf_clear(&w->reply);
    return kvs_mock_steps_run(&w->test, argv, argc, &w->reply);
}

#define WORLD_INDEX                                                                                \
    "FT.CREATE\ti\tON\tJSON\tPREFIX\t3\ta:\tc:\ta:00\tSCHEMA\t$.tags[*]\tAS\ttag\tTAG\t"           \
    "INDEXMISSING\t$.n\tAS\tn\tNUMERIC\t$.text\tAS\ttext\tTEXT\t$."                                \
    "title\tAS\ttitle\tTEXT\tNOSTEM\t"                                                             \
    "SORTABLE\t$.at\tAS\tat\tGEO\t$.v\tAS\tv\tVECTOR\tFLAT\t6\tTYPE\tINT8\tDIM\t2\t"               \
    "DISTANCE_METRIC\tL2"

#endif
