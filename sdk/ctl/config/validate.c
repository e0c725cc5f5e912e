/* SPDX-License-Identifier: MIT
 *
 * kvsctl config validate: checks whether the files of a folder would be served. The server checks
 * them in batches, because a repository may have tens of thousands. */
#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/stat.h>

#include "config/config.h"

#define TEXT_MAX  (4u << 20) /* maximum bytes of a file */
#define BATCH_MAX (4u << 20) /* bytes of files sent together */
#define FILES_MAX 2000u      /* number of files sent together */
#define DEPTH_MAX 50u
#define SHOWN_MAX 20u /* maximum number of ignored files that are printed */

struct validation {
    struct ctl *ctl;
    json_t *batch; /* {"shop.yaml": "a: 1\n", ..} */
    size_t batch_size;
    uint64_t count, bad, left_out;
    char last[1024]; /* the last file with a problem */
    int failed;      /* a file cannot be read or sent, and the reason was printed */
};

static int ends_with(const char *name, const char *end)
{
    size_t len = strlen(name), n = strlen(end);

    return len > n && strcasecmp(name + len - n, end) == 0;
}

static int is_document(const char *name)
{
    const char *dot = strrchr(name, '.');

    return dot != NULL && dot > name &&
           (strcmp(dot, ".yaml") == 0 || strcmp(dot, ".yml") == 0 ||
            strcmp(dot, ".properties") == 0);
}

/* Whether a user might expect this file to be served, although its name does not allow it. */
static int is_nearly(const char *name)
{
    return !is_document(name) &&
           (ends_with(name, ".yaml") || ends_with(name, ".yml") || ends_with(name, ".properties") ||
            ends_with(name, ".xml") || ends_with(name, ".toml"));
}

static void leave_out(struct validation *v, const char *path, const char *why)
{
    if (v->left_out++ < SHOWN_MAX && for_people(v->ctl)) {
        (void)printf("%s %s is ignored: %s\n", painted(v->ctl, '!'), shown(v->ctl, path), why);
    }
}

/* ---- the server's view ----------------------------------------------------------------------- */

static void put_problems(struct validation *v, const json_t *list)
{
    const json_t *p;
    size_t i;

    json_array_foreach(list, i, p) /* counts each file once: its problems are adjacent */
    {
        v->bad += strcmp(v->last, s_of(p, "file")) != 0;
        (void)snprintf(v->last, sizeof v->last, "%s", s_of(p, "file"));
    }
    if (for_people(v->ctl)) {
        problems_print(v->ctl, list, "");
    } else {
        put_list(v->ctl, list, "file");
    }
}

static void send_batch(struct validation *v)
{
    const json_t *answer, *path;
    size_t i;

    if (v->failed || json_object_size(v->batch) == 0) {
        return;
    }
    answer = ctl_send(v->ctl, "POST", "/v1/config/validate", json_pack("{s:o}", "files", v->batch));
    v->batch = json_object();
    v->batch_size = 0;
    v->failed = answer == NULL;
    json_array_foreach(json_object_get(answer, "left_out"), i, path)
    {
        leave_out(v, json_string_value(path), "its folder is not in search_paths");
    }
    v->count -= u_of(answer, "left_out_count");
    put_problems(v, json_object_get(answer, "problems"));
    if (for_people(v->ctl)) {
        problems_print(v->ctl, json_object_get(answer, "hints"),
                       textf(v->ctl, "%s ", painted(v->ctl, '!')));
    }
}

/* ---- files ----------------------------------------------------------------------------------- */

/* Returns a file as a JSON string, or NULL if it is not text. If the file cannot be read, also sets
 * v->failed and prints the reason. */
static json_t *text_of(struct validation *v, const char *path, const char *relative, size_t size)
{
    char *text = malloc(size + 1);
    FILE *f = text == NULL ? NULL : fopen(path, "re");
    size_t len = f == NULL ? 0 : fread(text, 1, size, f);
    json_t *out = f == NULL ? NULL : json_stringn(text, len);

    if (f == NULL) {
        v->failed = 1;
        (void)fail(v->ctl, MISUSED, "'%s' cannot be read: %s", path, strerror(errno));
    } else {
        (void)fclose(f);
    }
    if (f != NULL && out == NULL && ends_with(relative, ".properties")) { /* may be in Latin-1 */
        struct kvs_buf b;

        kvs_buf_init(&b, &ctl_heap, &ctl_memory);
        for (size_t i = 0; i < len; i++) {
            unsigned char c = (unsigned char)text[i];
            char two[2] = {(char)(0xc0 | (c >> 6)), (char)(0x80 | (c & 0x3f))};

            kvs_buf_append(&b, c < 0x80 ? &text[i] : two, c < 0x80 ? 1 : 2);
        }
        out = json_stringn(b.ptr, b.len);
        kvs_buf_fini(&b);
    }
    free(text);
    return out;
}

static void bad_file(struct validation *v, const char *relative, const char *what)
{
    json_t *list =
        json_pack("[{s:s,s:i,s:i,s:s}]", "file", relative, "line", 0, "column", 0, "detail", what);

    put_problems(v, list);
    json_decref(list);
}

static void add_file(struct validation *v, const char *path, const char *relative,
                     const struct stat *st)
{
    json_t *text;

    v->count++;
    if (st->st_size > (off_t)TEXT_MAX) {
        bad_file(v, relative, "is larger than 4 MiB, the limit");
        return;
    }
    text = text_of(v, path, relative, (size_t)st->st_size);
    if (text == NULL) {
        if (!v->failed) {
            bad_file(v, relative, "is not UTF-8 text");
        }
        return;
    }
    (void)json_object_set_new(v->batch, relative, text);
    v->batch_size += (size_t)st->st_size;
    if (v->batch_size >= BATCH_MAX || json_object_size(v->batch) >= FILES_MAX) {
        send_batch(v);
    }
}

static void walk(struct validation *v, const char *folder, const char *relative, unsigned depth)
{
    struct dirent **list = NULL;
    int count = scandir(folder, &list, NULL, alphasort);

    if (count < 0) {
        v->failed = 1;
        (void)fail(v->ctl, MISUSED, "'%s' cannot be read: %s", folder, strerror(errno));
    }
    for (int i = 0; i < count; i++) {
        const char *name = list[i]->d_name;
        char path[4096], below[4096];
        struct stat st;
        int fits = snprintf(path, sizeof path, "%s/%s", folder, name) < (int)sizeof path &&
                   snprintf(below, sizeof below, "%s%s%s", relative, *relative == '\0' ? "" : "/",
                            name) < (int)sizeof below;

        if (!v->failed && fits && name[0] != '.' && lstat(path, &st) == 0) {
            if (S_ISDIR(st.st_mode) && depth < DEPTH_MAX) {
                walk(v, path, below, depth + 1);
            } else if (is_document(name) && S_ISLNK(st.st_mode)) {
                leave_out(v, below, "symbolic links are not followed");
            } else if (is_document(name) && S_ISREG(st.st_mode)) {
                add_file(v, path, below, &st);
            } else if (is_nearly(name)) {
                leave_out(v, below, "its name must end in .yml, .yaml or .properties");
            }
        }
        free(list[i]);
    }
    free(list);
}

enum outcome validate_run(struct ctl *ctl)
{
    const char *top = ctl->line.words[0] == NULL ? "." : ctl->line.words[0];
    struct validation v = {.ctl = ctl, .batch = json_object()};

    walk(&v, top, "", 0);
    send_batch(&v);
    json_decref(v.batch);
    if (v.failed) {
        return ctl->outcome;
    }
    if (v.count == 0) {
        return fail(ctl, MISUSED, "'%s' has no file whose name ends in .yml, .yaml or .properties",
                    top);
    }
    if (v.left_out > SHOWN_MAX && for_people(ctl)) {
        (void)printf("  and %" PRIu64 " more\n", v.left_out - SHOWN_MAX);
    }
    if (v.bad == 0) {
        tell(ctl, "%s: the server would serve this commit",
             v.count == 1 ? "the file is well-formed"
                          : textf(ctl, "all %" PRIu64 " files are well-formed", v.count));
        return DONE;
    }
    if (for_people(ctl)) {
        (void)printf("%s %" PRIu64
                     " of %s %s an error. Until it is corrected, the last good version "
                     "is served, if there is one.\n",
                     painted(ctl, 'X'), v.bad, plural(ctl, v.count, "file", "files"),
                     v.bad == 1 ? "has" : "have");
    }
    return TROUBLE;
}
