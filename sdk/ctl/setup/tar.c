/* SPDX-License-Identifier: MIT
 *
 * A bundle is a ustar archive of regular files, of which the last has the checksums of the others.
 *
 * The reader runs as root, so it interprets only names and sizes. It then writes the archive again,
 * and accepts the input only if that gives the same bytes. This excludes links, modes, owners,
 * extensions and damage, without any code for them. */
#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>

#include "setup/setup.h"

#define BLOCK_SIZE  ((size_t)512)
#define NAME_SIZE   100u
#define SIZE_AT     124u
#define SIZE_DIGITS 11u
#define SUMS        "SHA256SUMS"

struct kvs_slice files_get(const struct setup_files *files, const char *name)
{
    for (size_t i = 0; i < files->count; i++) {
        if (strcmp(files->list[i].name, name) == 0) {
            return files->list[i].text;
        }
    }
    return kvs_slice(NULL, 0);
}

static int is_in(const char *folder, const char *name)
{
    return strncmp(name, folder, strlen(folder)) == 0 && is_plain_name(name + strlen(folder));
}

int is_settings_name(const char *name)
{
    const char *dot = strrchr(name, '.');

    return is_in("standalone.d/", name) && dot != NULL && strcmp(dot, ".yaml") == 0;
}

int is_bundle_name(const char *name)
{
    static const char *const NAMES[] = {DESCRIPTION, "ca.pem",     "cluster",    "tokens", "users",
                                        "keys",      "server.key", "server.pem", NULL};

    return kvs_word_index(kvs_slice_str(name), NAMES) >= 0 || is_in("files/", name) ||
           (is_settings_name(name) && strcmp(name, OWN_SETTINGS) != 0);
}

const char *sha256_text(struct ctl *ctl, struct kvs_slice bytes)
{
    unsigned char hash[32];
    size_t size = 2 * sizeof hash + 1;
    char *text = kvs_arena_alloc(&ctl->arena, size);

    need_memory(gnutls_hash_fast(GNUTLS_DIG_SHA256, bytes.ptr, bytes.len, hash) == 0 &&
                gnutls_hex_encode(&(gnutls_datum_t){hash, sizeof hash}, text, &size) == 0);
    return text;
}

static size_t padded(size_t size)
{
    return (size + BLOCK_SIZE - 1) / BLOCK_SIZE * BLOCK_SIZE;
}

static const char ZEROS[2 * BLOCK_SIZE];

static void entry_put(struct kvs_buf *b, const char *name, struct kvs_slice text)
{
    char head[BLOCK_SIZE] = {0};
    unsigned sum = 0;

    (void)snprintf(head, NAME_SIZE, "%s", name);
    (void)snprintf(head + 100, 8, "0000600"); /* mode */
    (void)snprintf(head + 108, 8, "0000000"); /* owner */
    (void)snprintf(head + 116, 8, "0000000"); /* group */
    (void)snprintf(head + SIZE_AT, SIZE_DIGITS + 1, "%011o", (unsigned)text.len);
    (void)snprintf(head + 136, 12, "%011o", 1u); /* time; tar warns of 0 */
    memset(head + 148, ' ', 8);                  /* checksum */
    head[156] = '0';                             /* a regular file */
    (void)snprintf(head + 257, 6, "ustar");
    memset(head + 263, '0', 2); /* version */
    for (size_t i = 0; i < sizeof head; i++) {
        sum += (unsigned char)head[i];
    }
    (void)snprintf(head + 148, 7, "%06o", sum & 0777777u);
    kvs_buf_append(b, head, sizeof head);
    kvs_buf_append(b, text.ptr, text.len);
    kvs_buf_append(b, ZEROS, padded(text.len) - text.len);
}

struct kvs_slice tar_write(struct ctl *ctl, const struct setup_files *files)
{
    const char *sums = "";
    struct kvs_buf b;

    kvs_buf_init(&b, &ctl_heap, &ctl_memory);
    for (const struct setup_file *f = files->list; f < files->list + files->count; f++) {
        entry_put(&b, f->name, f->text);
        sums = textf(ctl, "%s%s  %s\n", sums, sha256_text(ctl, f->text), f->name);
    }
    entry_put(&b, SUMS, kvs_slice_str(sums));
    kvs_buf_append(&b, ZEROS, sizeof ZEROS);
    return kvs_arena_keep(&ctl->arena, &b);
}

const char *tar_read(struct ctl *ctl, struct kvs_slice bytes, struct setup_files *ret)
{
    ret->count = 0;
    for (size_t at = 0; bytes.len - at >= BLOCK_SIZE;) {
        const char *head = bytes.ptr + at, *name = textf(ctl, "%.*s", (int)NAME_SIZE, head);
        uint64_t size = 0;

        if (strcmp(name, SUMS) == 0) {
            return kvs_slice_eq(tar_write(ctl, ret), bytes) ? NULL : "it was damaged or edited";
        }
        for (size_t i = 0; i < SIZE_DIGITS; i++) {
            size = size * 8 + ((unsigned char)head[SIZE_AT + i] & 7u);
        }
        if (!is_bundle_name(name) || files_get(ret, name).ptr != NULL) {
            return at == 0 ? "it was not made by `kvsctl setup bundle`"
                           : "it has a file that does not belong in a bundle";
        }
        if (size > SETUP_FILE_MAX || ret->count == SETUP_FILES_MAX) {
            return "its files are too large or too many";
        }
        at += BLOCK_SIZE;
        if (padded(size) > bytes.len - at) {
            break;
        }
        ret->list[ret->count++] = (struct setup_file){name, kvs_slice(bytes.ptr + at, size)};
        at += padded(size);
    }
    return bytes.len == 0 ? "it is empty" : "it is incomplete";
}
