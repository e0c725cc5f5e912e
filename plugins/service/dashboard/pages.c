/* SPDX-License-Identifier: MIT
 *
 * The built pages. They are read at the start and after SIGHUP, compressed, and served from memory.
 * A set of pages is freed after the last response that uses it.
 *
 * Files in /assets have a hash in their name, so browsers keep them forever. Others are requested
 * with their ETag each time. A path without a file belongs to the application in the browser, so
 * the response is index.html. */
#define _GNU_SOURCE /* dladdr */
#include <dlfcn.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <zlib.h>

#include <sodium.h>

#include "dashboard.h"

#define PAGE_MAX      512u
#define DIRECTORY_MAX 64u
#define PAGE_SIZE_MAX (16u << 20)
#define NAME_SIZE     256u

struct page {
    char name[NAME_SIZE]; /* "/assets/index-1a2b.js" */
    const char *type;
    struct kvs_slice plain, gzip, brotli; /* ptr NULL: not compressed */
    char tag[24];
};

struct page_set {
    const struct kvs_host *host;
    uint32_t refs; /* atomic */
    uint32_t count;
    struct page pages[PAGE_MAX];
};

static const char MISSING[] =
    "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><title>kvs</title><h1>The pages of "
    "the dashboard are not built yet</h1><p>In a checkout of kvs: <code>packaging/dev "
    "build</code>, then restart this server or send it SIGHUP. Without a checkout, set "
    "<code>plugins.service.dashboard.pages</code> to the directory that contains them.</p><p>The "
    "API does not need them: <a href=\"/openapi.json\">/openapi.json</a>, after you log in.</p>\n";

/* ---- reading --------------------------------------------------------------------------------- */

static const char *type_of(const char *name)
{
    static const struct {
        const char *end, *type;
    } TYPES[] = {{".html", "text/html; charset=utf-8"},
                 {".js", "text/javascript; charset=utf-8"},
                 {".css", "text/css; charset=utf-8"},
                 {".json", "application/json"},
                 {".webmanifest", "application/manifest+json"},
                 {".svg", "image/svg+xml"},
                 {".png", "image/png"},
                 {".ico", "image/x-icon"},
                 {".woff2", "font/woff2"},
                 {".txt", "text/plain; charset=utf-8"}};
    size_t len = strlen(name);

    for (size_t i = 0; i < KVS_ARRAY_COUNT(TYPES); i++) {
        size_t n = strlen(TYPES[i].end);

        if (len > n && strcmp(name + len - n, TYPES[i].end) == 0) {
            return TYPES[i].type;
        }
    }
    return NULL;
}

static void bytes_free(const struct kvs_host *host, struct kvs_slice *s)
{
    if (s->ptr != NULL) {
        kvs_free(host, &dashboard_memory, (void *)(uintptr_t)s->ptr, s->len + 1);
        s->ptr = NULL;
    }
}

static void set_unref(void *arg)
{
    struct page_set *set = arg;

    if (__atomic_sub_fetch(&set->refs, 1, __ATOMIC_ACQ_REL) > 0) {
        return;
    }
    for (uint32_t i = 0; i < set->count; i++) {
        bytes_free(set->host, &set->pages[i].plain);
        bytes_free(set->host, &set->pages[i].gzip);
        bytes_free(set->host, &set->pages[i].brotli);
    }
    kvs_free(set->host, &dashboard_memory, set, sizeof *set);
}

/* Loads the Brotli file of the build if there is one, and makes a gzip version, which is kept if it
 * is smaller. */
static void compress_page(const struct kvs_host *host, struct page *p, const char *path)
{
    char other[4600];
    uLong bound = compressBound((uLong)p->plain.len) + 18;
    z_stream z = {0};
    char *out;

    (void)snprintf(other, sizeof other, "%s.br", path);
    if (file_read(host, other, PAGE_SIZE_MAX, &p->brotli, NULL) != 0) {
        p->brotli = kvs_slice(NULL, 0);
    }
    out = p->plain.len < 256 || strncmp(p->type, "image/p", 7) == 0 ||
                  strncmp(p->type, "font/", 5) == 0
              ? NULL
              : kvs_alloc(host, &dashboard_memory, bound);
    if (out == NULL ||
        deflateInit2(&z, Z_BEST_COMPRESSION, Z_DEFLATED, 15 + 16, 9, Z_DEFAULT_STRATEGY) != Z_OK) {
        kvs_free(host, &dashboard_memory, out, bound);
        return;
    }
    z.next_in = (Bytef *)(uintptr_t)p->plain.ptr;
    z.avail_in = (uInt)p->plain.len;
    z.next_out = (Bytef *)out;
    z.avail_out = (uInt)bound;
    if (deflate(&z, Z_FINISH) == Z_STREAM_END && z.total_out < p->plain.len) {
        char *fit = kvs_alloc(host, &dashboard_memory, z.total_out + 1);

        if (fit != NULL) {
            memcpy(fit, out, z.total_out);
            p->gzip = kvs_slice(fit, z.total_out);
        }
    }
    (void)deflateEnd(&z);
    kvs_free(host, &dashboard_memory, out, bound);
}

static int page_load(struct page_set *set, const char *root, const char *name,
                     struct kvs_error *err)
{
    struct page *p = &set->pages[set->count];
    unsigned char hash[crypto_generichash_BYTES];
    char path[4500];
    int rc;

    if (set->count == PAGE_MAX) {
        return kvs_err(err, KVS_ETOOMANY, "pages: at most %u files are allowed", PAGE_MAX);
    }
    (void)snprintf(p->name, sizeof p->name, "%s", name);
    (void)snprintf(path, sizeof path, "%s%.255s", root, name);
    p->type = type_of(name);
    rc = file_read(set->host, path, PAGE_SIZE_MAX, &p->plain, err);
    if (rc != 0) {
        return kvs_err_wrap(err, "pages");
    }
    set->count++;
    (void)crypto_generichash(hash, sizeof hash, (const unsigned char *)p->plain.ptr, p->plain.len,
                             NULL, 0);
    (void)snprintf(p->tag, sizeof p->tag, "\"%016" PRIx64 "\"", kvs_get_u64(hash));
    compress_page(set->host, p, path);
    return 0;
}

/* State while reading the folders. */
struct walk {
    struct page_set *set;
    const char *root;
    uint32_t at, count;
    char folders[DIRECTORY_MAX][NAME_SIZE]; /* [count]; `at` is being read */
    struct kvs_error err;                   /* error of a page */
};

/* Loads a page, or adds a folder to the list. Ignores files of unknown types. */
static int on_name(void *arg, const char *file)
{
    struct walk *w = arg;
    char name[NAME_SIZE];
    int n = snprintf(name, sizeof name, "%.255s/%s", w->folders[w->at], file);

    if (file[0] == '.' || n < 0 || (size_t)n >= sizeof name) {
        return 0;
    }
    if (type_of(name) != NULL) {
        return page_load(w->set, w->root, name, &w->err);
    }
    if (strchr(file, '.') == NULL && w->count < DIRECTORY_MAX) {
        memcpy(w->folders[w->count++], name, sizeof name);
    }
    return 0;
}

static int walk(struct walk *w)
{
    const struct kvs_fs *fs = w->set->host->fs;
    struct kvs_error err = {0};
    char path[4500];
    int rc = 0;

    w->count = 1;
    for (w->at = 0; w->at < w->count && rc == 0; w->at++) {
        (void)snprintf(path, sizeof path, "%s%.255s", w->root, w->folders[w->at]);
        rc = fs->list(fs->ctx, path, on_name, w, &err);
        if (rc != 0 && w->err.code == 0 && w->at > 0) {
            rc = 0; /* not a folder, but a file without an extension */
        } else if (rc != 0 && w->err.code == 0) {
            w->err = err;
        }
    }
    return rc;
}

/* The pages of the installation that this plugin belongs to, which may have been moved. */
static const char *pages_beside(char ret[PATH_MAX])
{
    static const char ANCHOR = 0;
    char plugin[PATH_MAX];
    Dl_info info;

    if (dladdr(&ANCHOR, &info) == 0 || realpath(info.dli_fname, plugin) == NULL ||
        snprintf(ret, PATH_MAX, "%s/" KVS_DASHBOARD_BESIDE, dirname(plugin)) >= PATH_MAX) {
        return KVS_DASHBOARD_PAGES;
    }
    return ret;
}

/* Loads the pages from the directory in the option, or the installed ones, or those of the
 * checkout. There may be none. */
static int root_load(struct page_set *set, const char *named, struct kvs_error *err)
{
    char beside[PATH_MAX];
    const char *const roots[] = {named, pages_beside(beside), KVS_DASHBOARD_PAGES,
                                 KVS_DASHBOARD_BUILT};
    struct walk *w = kvs_alloc(set->host, &dashboard_memory, sizeof *w);
    int rc = w == NULL ? KVS_ENOMEM : KVS_ENOTFOUND;

    for (size_t i = named[0] == '\0'; rc == KVS_ENOTFOUND && i < KVS_ARRAY_COUNT(roots); i++) {
        memset(w, 0, sizeof *w);
        w->set = set;
        w->root = roots[i];
        kvs_reload_on_change(set->host, w->root);
        rc = walk(w);
        if (i == 0 && rc != 0) {
            break;
        }
    }
    if (w == NULL || (rc != 0 && (rc != KVS_ENOTFOUND || named[0] != '\0'))) {
        rc = kvs_err(err, rc, "pages: %s", w == NULL ? "out of memory" : w->err.msg);
    } else {
        KVS_LOG(set->host, KVS_LOG_INFO, "pages", "directory='%s' files=%u",
                rc == 0 ? w->root : "none", set->count);
        rc = 0;
    }
    kvs_free(set->host, &dashboard_memory, w, sizeof *w);
    return rc;
}

int pages_load(struct dashboard *d, struct kvs_error *err)
{
    struct page_set *set = kvs_calloc(d->host, &dashboard_memory, sizeof *set), *old;
    int rc;

    if (set == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    set->host = d->host;
    set->refs = 1;
    rc = root_load(set, d->conf->pages, err);
    if (rc != 0) {
        set_unref(set);
        return rc;
    }
    (void)pthread_mutex_lock(&d->lock);
    old = d->pages;
    d->pages = set;
    (void)pthread_mutex_unlock(&d->lock);
    if (old != NULL) {
        set_unref(old);
    }
    return 0;
}

void pages_unload(struct dashboard *d)
{
    if (d->pages != NULL) {
        set_unref(d->pages);
        d->pages = NULL;
    }
}

/* ---- serving --------------------------------------------------------------------------------- */

static const struct page *page_find(const struct page_set *set, struct kvs_slice path)
{
    for (uint32_t i = 0; i < set->count; i++) {
        if (kvs_slice_eq_str(path, set->pages[i].name)) {
            return &set->pages[i];
        }
    }
    return NULL;
}

/* Whether a coding is accepted, with a weight above 0. */
static int accepts(struct kvs_request *req, const char *coding)
{
    struct kvs_slice all = kvs_header_list(req, "Accept-Encoding");
    size_t n = strlen(coding), at = 0;

    while (at < all.len) {
        const char *p = all.ptr + at, *comma = memchr(p, ',', all.len - at);
        size_t len = comma == NULL ? all.len - at : (size_t)(comma - p);

        while (len > 0 && *p == ' ') {
            p++;
            len--;
        }
        if (len >= n && strncasecmp(p, coding, n) == 0 &&
            (len == n || p[n] == ';' || p[n] == ' ')) {
            const char *q = len == n ? NULL : memchr(p, '=', len);

            return q == NULL || strspn(q + 1, "0.") < (size_t)(p + len - q - 1);
        }
        at = (size_t)(p - all.ptr) + len + 1;
    }
    return 0;
}

/* Allows scripts, styles and data only from this server, and no use in a frame. */
static void secure(struct kvs_request *req)
{
    kvs_response_header(req, "Content-Security-Policy",
                        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' "
                        "data:; font-src 'self'; connect-src 'self'; manifest-src 'self'; base-uri "
                        "'none'; form-action 'self'; frame-ancestors 'none'");
    kvs_response_header(req, "X-Content-Type-Options", "nosniff");
    kvs_response_header(req, "Referrer-Policy", "no-referrer");
    kvs_response_header(req, "Cross-Origin-Opener-Policy", "same-origin");
}

static void fill(struct kvs_request *req, const struct page *p)
{
    struct kvs_response *r = &req->response;
    int for_ever = strncmp(p->name, "/assets/", 8) == 0;
    struct kvs_slice have = kvs_header_list(req, "If-None-Match");

    secure(req);
    kvs_response_header(req, "Cache-Control",
                        for_ever ? "public, max-age=31536000, immutable" : "no-cache");
    kvs_response_header(req, "Vary", "Accept-Encoding");
    kvs_response_header(req, "ETag", p->tag);
    r->status = have.ptr != NULL && kvs_tags_name(have, p->tag, 1) ? 304 : 200;
    r->content_type = p->type;
    r->body = p->plain;
    if (p->brotli.ptr != NULL && accepts(req, "br")) {
        r->body = p->brotli;
        kvs_response_header(req, "Content-Encoding", "br");
    } else if (p->gzip.ptr != NULL && accepts(req, "gzip")) {
        r->body = p->gzip;
        kvs_response_header(req, "Content-Encoding", "gzip");
    }
}

void pages_serve(struct dashboard *d, struct kvs_request *req)
{
    struct kvs_slice path = path_of(req);
    const struct page *p;
    struct page_set *set;

    if (req->verb != KVS_VERB_GET && req->verb != KVS_VERB_HEAD) {
        kvs_response_header(req, "Allow", "GET, HEAD");
        answer_problem(d, req, 405, "method_not_allowed", "pages are read-only");
        return;
    }
    (void)pthread_mutex_lock(&d->lock);
    set = d->pages;
    (void)__atomic_add_fetch(&set->refs, 1, __ATOMIC_RELAXED);
    (void)pthread_mutex_unlock(&d->lock);
    req->response.body_free = set_unref;
    req->response.body_arg = set;
    p = page_find(set, path);
    if (p == NULL && (path.len < 8 || memcmp(path.ptr, "/assets/", 8) != 0)) {
        p = page_find(set, kvs_slice_str("/index.html"));
        if (p == NULL) {
            secure(req);
            req->response.status = 200;
            req->response.content_type = "text/html; charset=utf-8";
            req->response.body = kvs_slice_str(MISSING);
            answer(d, req);
            return;
        }
    }
    if (p == NULL) {
        answer_problem(
            d, req, 404, "not_found",
            "this file no longer exists. Reload the page: the server may have been upgraded");
        return;
    }
    fill(req, p);
    answer(d, req);
}
