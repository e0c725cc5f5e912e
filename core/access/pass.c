/* SPDX-License-Identifier: MIT
 *
 * Passes; see access.h. A pass is "kvsp_" and, in base64url:
 *
 *   u8   role      0 if the grants decide
 *   u64  expiry    Unix ms
 *   u32  doubts    see doubts_of; 0 with a role
 *   text caller    "PLUGIN:NAME"; each text ends with NUL
 *   text ..        with a role, the tables unless it has all; otherwise its groups
 *   32   signature keyed BLAKE2b of all that
 *
 * Nothing is read before the signature is checked. A later form must use another prefix and another
 * purpose. Servers of earlier releases refuse a pass like any unknown token. */
#include <sodium.h>

#include "access/access.h"
#include "base/mem.h"
#include "kvs/batch.h"
#include "kvs/binary.h"
#include "sched/sched.h"

#define PURPOSE    "pass 1"
#define DOUBTS_AT  9u
#define HEAD_SIZE  13u
#define MAC_SIZE   32u
#define RELAYED_MS 3600000u /* the relay checks its caller meanwhile; this covers wrong clocks */
#define BASE64     sodium_base64_VARIANT_URLSAFE_NO_PADDING

/* Unlike host->cluster_key, this also works with a secret that only this process knows. */
static void mac_make(struct kvs_slice secret, const void *bytes, size_t len,
                     unsigned char ret[MAC_SIZE])
{
    unsigned char key[KVS_CLUSTER_KEY_SIZE];

    kvs__access_key(secret, PURPOSE, key);
    (void)crypto_generichash(ret, MAC_SIZE, bytes, len, key, sizeof key);
}

static void text_put(struct kvs_buf *b, const char *text)
{
    kvs_buf_append(b, text, strlen(text) + 1);
}

/* A checksum of the plugin's group patterns that come before this grant. A pass lacks most groups
 * of its caller, so only a sign-in can tell that none of these matches. */
static uint32_t doubts_of(const struct kvs__access *a, const struct kvs__grant *grant)
{
    uint32_t sum = 0;

    for (const struct kvs__grant *g = a->grants; grant != NULL && g < grant; g++) {
        if (g->is_for_group && strcmp(g->plugin, grant->plugin) == 0) {
            sum = kvs_crc32c(sum, g->pattern, strlen(g->pattern) + 1);
        }
    }
    return sum;
}

static void pass_begin(struct kvs_buf *b, uint32_t role, uint64_t expires_ms, uint32_t doubts)
{
    kvs_buf_init(b, kvs__mem_host(), &kvs__mem_core);
    kvs_buf_u8(b, (uint8_t)role);
    kvs_buf_u64(b, expires_ms);
    kvs_buf_u32(b, doubts);
}

/* Without memory, the arena fails. */
static struct kvs_slice pass_end(const struct kvs__access *a, struct kvs_arena *arena,
                                 struct kvs_buf *take_b)
{
    size_t prefix = strlen(KVS__PASS_PREFIX), size;
    unsigned char mac[MAC_SIZE];
    struct kvs_slice bytes;
    char *text;

    mac_make(a->secrets[0], take_b->ptr, take_b->len, mac);
    kvs_buf_append(take_b, mac, sizeof mac);
    bytes = kvs_arena_keep(arena, take_b);
    size = sodium_base64_encoded_len(bytes.len, BASE64);
    text = bytes.ptr == NULL ? NULL : kvs_arena_alloc(arena, prefix + size);
    if (text == NULL) {
        return kvs_slice("", 0);
    }
    memcpy(text, KVS__PASS_PREFIX, prefix + 1);
    (void)sodium_bin2base64(text + prefix, size, (const unsigned char *)bytes.ptr, bytes.len,
                            BASE64);
    return kvs_slice_str(text);
}

/* A caller may have hundreds of groups. The pass has one for each grant that they match. */
struct kvs_slice kvs__pass_of_identity(const struct kvs__access *a, struct kvs_arena *arena,
                                       const char *plugin, const struct kvs_identity *id)
{
    struct kvs_buf b;

    pass_begin(&b, KVS_ACCESS_NONE, id->expires_ms,
               doubts_of(a, kvs__grant_find(a, plugin, id->name, kvs_buf_slice(&id->groups))));
    kvs_buf_printf(&b, "%s:", plugin);
    text_put(&b, id->name);
    for (uint64_t i = 0; i < a->grant_count; i++) {
        const char *group = kvs__grant_group(&a->grants[i], plugin, kvs_buf_slice(&id->groups));

        if (group != NULL) {
            text_put(&b, group);
        }
    }
    return pass_end(a, arena, &b);
}

struct kvs_slice kvs__pass_of_request(const struct kvs__access *a, struct kvs_request *req)
{
    struct kvs_buf b;

    pass_begin(&b, req->access, kvs__now_ms() + RELAYED_MS, 0);
    text_put(&b, req->caller);
    if (req->tables != NULL) {
        text_put(&b, req->tables);
    }
    return pass_end(a, &req->arena, &b);
}

static int is_signed(const struct kvs__access *a, const unsigned char *bytes, size_t len)
{
    unsigned char mac[MAC_SIZE];

    for (uint32_t i = 0; i < a->secret_count; i++) {
        mac_make(a->secrets[i], bytes, len, mac);
        if (sodium_memcmp(mac, bytes + len, MAC_SIZE) == 0) {
            return 1;
        }
    }
    return 0;
}

/* Returns 0 if the grants have changed in a way that needs a new sign-in. */
static int contents_read(const struct kvs__access *a, char *bytes, size_t len,
                         struct kvs_arena *arena, struct kvs__caller *ret)
{
    char *name = bytes + HEAD_SIZE, *colon = name + strcspn(name, ":");
    size_t rest_at = HEAD_SIZE + strlen(name) + 1;
    struct kvs_slice rest = kvs_slice(bytes + rest_at, len - rest_at);
    const struct kvs__grant *grant = NULL;

    if (bytes[0] == KVS_ACCESS_NONE) {
        *colon = '\0';
        grant = kvs__grant_find(a, name, colon + 1, rest);
        *colon = ':';
    }
    kvs__caller_make(arena, name, grant, kvs_get_u64(bytes + 1), ret);
    if (bytes[0] != KVS_ACCESS_NONE) {
        ret->role = (uint8_t)bytes[0];
        ret->tables = rest.len > 0 ? rest.ptr : NULL;
    }
    return grant == NULL || doubts_of(a, grant) == kvs_get_u32(bytes + DOUBTS_AT);
}

int kvs__pass_read(const struct kvs__access *a, struct kvs_slice token, struct kvs_arena *arena,
                   struct kvs__caller *ret, struct kvs_error *err)
{
    size_t prefix = strlen(KVS__PASS_PREFIX), len = 0;
    unsigned char *bytes;

    if (token.len <= prefix || token.len > KVS_PROOF_SIZE_MAX ||
        memcmp(token.ptr, KVS__PASS_PREFIX, prefix) != 0) {
        return KVS_ENOTFOUND;
    }
    bytes = kvs_arena_alloc(arena, token.len);
    if (bytes == NULL ||
        sodium_base642bin(bytes, token.len, token.ptr + prefix, token.len - prefix, NULL, &len,
                          NULL, BASE64) != 0 ||
        len <= HEAD_SIZE + MAC_SIZE || !is_signed(a, bytes, len - MAC_SIZE)) {
        return kvs_err(err, KVS_EACCES, "this cluster has not signed this pass: sign in again");
    }
    if (!contents_read(a, (char *)bytes, len - MAC_SIZE, arena, ret)) {
        return kvs_err(err, KVS_EACCES, "the grants for groups have changed: sign in again");
    }
    return ret->expires_ms > kvs__now_ms()
               ? 0
               : kvs_err(err, KVS_EACCES, "this pass has expired: sign in again");
}
