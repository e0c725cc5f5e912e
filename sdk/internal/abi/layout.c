/* SPDX-License-Identifier: MIT
 *
 * Recognizes plugins of the first release, and converts what they use; see layout.h. */
#define _GNU_SOURCE /* memmem */
#include "abi/layout.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "kvs/call.h"

#define FIRST_CALL_SIZE  offsetof(struct kvs_call, reply_type)
#define SECOND_HOST_SIZE offsetof(struct kvs_host, hang_up)

static const struct kvs_mem_tag memory = {"calls"};

const char *const abi_releases[] = {"f57b77b", "ba76ec6", NULL};

/* ---- which release --------------------------------------------------------------------------- */

enum abi_layout abi_layout_of_ops(const struct kvs_plugin *p)
{
    static const uint32_t FIRST_SIZES[KVS_KIND_COUNT] = {
        [KVS_KIND_TRANSPORT] = 32, [KVS_KIND_PERSISTENCE] = 88, [KVS_KIND_INDEX] = 96};
    uint32_t size;

    memcpy(&size, p->ops, sizeof size);
    if (p->abi_minor > 0) {
        return ABI_LAYOUT_TODAY;
    }
    if (FIRST_SIZES[p->kind] == 0) {
        return ABI_LAYOUT_UNKNOWN;
    }
    return size == FIRST_SIZES[p->kind] ? ABI_LAYOUT_FIRST : ABI_LAYOUT_TODAY;
}

static int has_text(struct kvs_slice file, const char *text)
{
    return memmem(file.ptr, file.len, text, strlen(text)) != NULL;
}

enum abi_layout abi_layout_of_file(struct kvs_slice file)
{
    /* Each pair is from one table of the support library: a text of both releases, and one that
     * ba76ec6 has added. */
    static const char *const TEXTS[][2] = {
        {"failed earlier and stopped for good", "the peer cannot be reached"},
        {"Misdirected Request", "HTTP Version Not Supported"},
    };

    for (size_t i = 0; i < KVS_ARRAY_COUNT(TEXTS); i++) {
        if (has_text(file, TEXTS[i][0])) {
            return has_text(file, TEXTS[i][1]) ? ABI_LAYOUT_TODAY : ABI_LAYOUT_FIRST;
        }
    }
    return ABI_LAYOUT_UNKNOWN;
}

enum abi_layout abi_layout_of_path(const char *path)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    enum abi_layout layout = ABI_LAYOUT_UNKNOWN;
    void *bytes = MAP_FAILED;
    struct stat st;

    if (fd < 0) {
        return layout;
    }
    if (fstat(fd, &st) == 0) {
        bytes = mmap(NULL, (size_t)st.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
    }
    if (bytes != MAP_FAILED) {
        layout = abi_layout_of_file(kvs_slice(bytes, (size_t)st.st_size));
        (void)munmap(bytes, (size_t)st.st_size);
    }
    (void)close(fd);
    return layout;
}

/* ---- their tables ---------------------------------------------------------------------------- */

/* A call of the first release ends before the members that the host now writes. */
struct widened {
    struct kvs_call call;
    struct kvs_call *first;
    const struct kvs_host *host;
};

static void on_widened(struct kvs_call *call, int rc)
{
    struct widened *w = KVS_CONTAINER_OF(call, struct widened, call);

    w->first->status = call->status;
    w->first->reply = call->reply;
    w->first->cb(w->first, rc);
    kvs_free(w->host, &memory, w, sizeof *w);
}

int abi_call_first(const struct kvs_host *host, struct kvs_call *first, struct kvs_error *err)
{
    struct widened *w = kvs_xcalloc(host, &memory, sizeof *w);
    int rc;

    memcpy(&w->call, first, FIRST_CALL_SIZE);
    w->call.flags = 0;
    w->call.cb = on_widened;
    w->first = first;
    w->host = host;
    rc = host->call(host->ctx, &w->call, err);
    if (rc != 0) {
        kvs_free(w->host, &memory, w, sizeof *w);
    }
    return rc;
}

void abi_table_first(struct kvs_host *host)
{
    /* The members that ba76ec6 has inserted, beginning with the last. */
    static const size_t LATER[] = {
        offsetof(struct kvs_host, cluster_key), offsetof(struct kvs_host, admit),
        offsetof(struct kvs_host, forward), offsetof(struct kvs_host, method_stats),
        offsetof(struct kvs_host, watch_modify)};
    char *bytes = (char *)host;

    host->size = (uint32_t)SECOND_HOST_SIZE;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(LATER); i++) {
        size_t behind = LATER[i] + sizeof(void *);

        memmove(bytes + LATER[i], bytes + behind, sizeof *host - behind);
        host->size -= (uint32_t)sizeof(void *);
    }
}

static void *do_nothing(void)
{
    return NULL;
}

void abi_table_blank(struct kvs_host *host)
{
    void *(*const nothing)(void) = do_nothing;

    for (size_t at = offsetof(struct kvs_host, watch_modify); at < SECOND_HOST_SIZE;
         at += sizeof nothing) {
        memcpy((char *)host + at, &nothing, sizeof nothing);
    }
}
