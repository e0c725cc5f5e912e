/* SPDX-License-Identifier: MIT
 *
 * The part of an envelope that needs no key: its size and checksum; see kvs/encryption.h. */
#include <inttypes.h>

#include "kvs/batch.h"
#include "kvs/encryption.h"

enum { AT_CRC = 4, AT_LENGTH = 8, AT_KEY = 12 };

static uint32_t crc_of(const char *envelope, size_t size)
{
    return kvs_crc32c(0, envelope + AT_LENGTH, size - AT_LENGTH);
}

size_t kvs_envelope_size(struct kvs_slice bytes)
{
    size_t size;

    if (bytes.len < KVS_ENVELOPE_HEAD_SIZE || kvs_get_u32(bytes.ptr) != KVS_ENVELOPE_MAGIC) {
        return 0;
    }
    size = kvs_get_u32(bytes.ptr + AT_LENGTH);
    return size > KVS_ENVELOPE_SIZE_MAX - KVS_ENVELOPE_OVERHEAD ? 0 : size + KVS_ENVELOPE_OVERHEAD;
}

uint64_t kvs_envelope_key(struct kvs_slice envelope)
{
    return envelope.len > 0 && kvs_envelope_size(envelope) == envelope.len &&
                   kvs_get_u32(envelope.ptr + AT_CRC) == crc_of(envelope.ptr, envelope.len)
               ? kvs_get_u64(envelope.ptr + AT_KEY)
               : 0;
}

int kvs_encrypt(const struct kvs_keys *keys, uint64_t key_id, struct kvs_slice label,
                struct kvs_slice plain, struct kvs_buf *out, struct kvs_error *err)
{
    size_t size = plain.len + KVS_ENVELOPE_OVERHEAD;
    char *to;
    int rc;

    if (keys == NULL || key_id == 0) {
        return kvs_err(err, KVS_ENOKEY, "cannot encrypt: there is no key");
    }
    if (plain.len > KVS_ENVELOPE_SIZE_MAX - KVS_ENVELOPE_OVERHEAD) {
        return kvs_err(err, KVS_ETOOBIG, "cannot encrypt %zu bytes at once", plain.len);
    }
    to = kvs_buf_reserve(out, size);
    if (to == NULL) {
        return kvs_err(err, KVS_ENOMEM, "cannot encrypt: out of memory");
    }
    rc = keys->encrypt(keys->ctx, key_id, label, plain, to, err);
    if (rc == 0) {
        kvs_put_u32(to, KVS_ENVELOPE_MAGIC);
        kvs_put_u32(to + AT_CRC, crc_of(to, size));
        out->len += size;
    }
    return rc;
}

static int open_into(const struct kvs_keys *keys, struct kvs_slice label, struct kvs_slice envelope,
                     struct kvs_buf *out, struct kvs_error *err)
{
    uint64_t key_id = kvs_envelope_key(envelope);
    char *to;
    int rc;

    if (key_id == 0) {
        return kvs_err(err, KVS_ECORRUPT, "is damaged: its checksum does not match");
    }
    if (keys == NULL) {
        return kvs_err(err, KVS_ENOKEY, "is encrypted with key %016" PRIx64 ", which is missing",
                       key_id);
    }
    to = kvs_buf_reserve(out, envelope.len - KVS_ENVELOPE_OVERHEAD);
    if (to == NULL) {
        return kvs_err(err, KVS_ENOMEM, "cannot be decrypted: out of memory");
    }
    rc = keys->decrypt(keys->ctx, label, envelope, to, err);
    out->len += rc == 0 ? envelope.len - KVS_ENVELOPE_OVERHEAD : 0;
    return rc;
}

int kvs_decrypt(const struct kvs_keys *keys, const char *what, struct kvs_slice label,
                struct kvs_slice envelope, struct kvs_buf *out, struct kvs_error *err)
{
    struct kvs_error why;
    int rc = open_into(keys, label, envelope, out, &why);

    return rc == 0 ? 0 : kvs_err(err, rc, "%s %s", what, why.msg);
}
