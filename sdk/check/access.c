/* SPDX-License-Identifier: MIT
 *
 * The contract of kind `access`; see kvs/access.h. */
#include <stdlib.h>

#include "check.h"
#include "kvs/access.h"

#define LONG_SIZE 70000u

static struct kvs_access_ops ops;
static struct world world;

static void open_world(void)
{
    const struct kvs_access_ops *given = check.plugin->ops;

    memcpy(&ops, given, given->size);
    world_open(&world, 1, 1, 1);
    world_init(&world, check_conf(check.plugin, check.sets, check.set_count));
    world_start(&world);
}

static void check_trail(void)
{
    char *bytes = memset(check_alloc(LONG_SIZE), 0xff, LONG_SIZE);
    struct kvs_audit_event e = {.size = sizeof e,
                                .level = KVS_AUDIT_CHANGES,
                                .status = 401,
                                .is_refused = 1,
                                .from = "local",
                                .transport = "rest",
                                .action = "items.get"};
    uint32_t level;

    open_world();
    CHECK((ops.audit == NULL) == (ops.audit_level == NULL),
          "it has only one of audit and audit_level");
    if (ops.audit == NULL) {
        check_skip("it keeps no trail");
    }
    level = ops.audit_level(world.self);
    CHECK(level <= KVS_AUDIT_READS, "audit_level returns %u, which is no level", level);
    CHECK(ops.audit_is_full == NULL || !ops.audit_is_full(world.self), "it is full at its start");
    ops.audit(world.self, &e);
    e.table = e.key = e.name = kvs_slice(bytes, LONG_SIZE);
    ops.audit(world.self, &e);
    free(bytes); /* so that a sanitizer notices if it has kept a pointer */
    world_close(&world);
}

const struct check_case check_access_cases[] = {
    {"it records events without a caller, and with any bytes", check_trail},
    {NULL, NULL},
};
