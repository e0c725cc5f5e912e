/* SPDX-License-Identifier: MIT
 *
 * A whole server on one fake host: the real plugins from their files, which call each other as in
 * kvsd. Only consensus is fake, and other servers cannot be reached. */
#ifndef TESTS_STANDALONE_H
#define TESTS_STANDALONE_H

#include "fake_consensus.h"

#define STANDALONE_PLUGIN_MAX 8u

struct standalone {
    struct kvs_mock *mock;
    struct kvs_budget budget;
    struct kvs_host host; /* what plugins get; a test may change it before it adds one */
    struct fake_cluster cluster;
    const char *folder; /* of the plugin files */
    const struct kvs_plugin *plugins[STANDALONE_PLUGIN_MAX];
    void *instances[STANDALONE_PLUGIN_MAX], *confs[STANDALONE_PLUGIN_MAX];
    uint32_t count;
};

void standalone_init(struct standalone *s, const char *folder);
/* Adds a plugin such as "index-btree". options: name, value, .., NULL. */
void standalone_add(struct standalone *s, const char *name, const char *const *options);
void standalone_start(struct standalone *s);
/* Shuts the server down, and aborts the test if anything has leaked. */
void standalone_fini(struct standalone *s);

#endif
