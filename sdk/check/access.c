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

static void refusal_expect(int (*fn)(void *, const struct kvs_proof *, struct kvs_identity *,
                                     struct kvs_error *),
                           uint32_t kind, size_t len, uint64_t *random)
{
    static const struct kvs_mem_tag TAG = {"check.groups"};
    static const char LETTERS[] = "abcXYZ019-_..eyJ";
    const struct kvs_sign_in sign_in = {"https://localhost/", "nonce", NULL, NULL, "verifier"};
    char *bytes = check_alloc(len + 1);
    struct kvs_proof proof = {sizeof proof, kind, kvs_slice(bytes, len), "nobody", &sign_in};
    struct kvs_identity id = {.size = sizeof id};
    struct kvs_error err = {0};
    int rc;

    for (size_t i = 0; i < len; i++) {
        uint64_t n = kvs_random_next(random);

        bytes[i] = kind == KVS_PROOF_CERTIFICATE ? (char)n : LETTERS[n % (sizeof LETTERS - 1)];
    }
    bytes[len] = '\0';
    kvs_buf_init(&id.groups, world.host, &TAG);
    rc = fn(world.self, &proof, &id, &err);
    CHECK(rc == KVS_ENOTFOUND || rc == KVS_EACCES || rc == KVS_EBUSY,
          "%zu random bytes of kind %u get %s", len, kind, check_code(rc));
    CHECK(rc == KVS_ENOTFOUND || err.msg[0] != '\0', "%s leaves err empty", check_code(rc));
    CHECK(len < 16 || kind == KVS_PROOF_CERTIFICATE || strstr(err.msg, bytes) == NULL,
          "err repeats the proof");
    kvs_buf_fini(&id.groups);
    free(bytes);
}

static void check_verify(void)
{
    uint64_t random = 1;

    open_world();
    if (ops.verify == NULL) {
        check_skip("it has no verify");
    }
    for (size_t len = 1; len <= KVS_PROOF_SIZE_MAX; len += len < 64 ? 1 : len) {
        refusal_expect(ops.verify, KVS_PROOF_TOKEN, len, &random);
        refusal_expect(ops.verify, KVS_PROOF_CERTIFICATE, len, &random);
    }
    world_close(&world);
}

static void check_login(void)
{
    uint64_t random = 1;

    open_world();
    CHECK((ops.login == NULL) == (ops.offers == NULL), "it has only one of login and offers");
    if (ops.login == NULL) {
        check_skip("it has no login");
    }
    CHECK(!ops.offers(world.self, KVS_PROOF_CODE) || ops.sign_in_url != NULL,
          "it offers codes, but has no sign_in_url");
    for (uint32_t kind = KVS_PROOF_PASSWORD; kind <= KVS_PROOF_CODE; kind++) {
        if (ops.offers(world.self, kind)) {
            refusal_expect(ops.login, kind, 32, &random);
        }
    }
    world_close(&world);
}

const struct check_case check_access_cases[] = {
    {"it accepts no random token or certificate, and says why", check_verify},
    {"it accepts no random password or code, and says why", check_login},
    {"it records events without a caller, and with any bytes", check_trail},
    {NULL, NULL},
};
