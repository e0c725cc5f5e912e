/* SPDX-License-Identifier: MIT
 *
 * kvsctl config validate: checks whether the files of a folder would be served. The server checks
 * them in batches, because a repository may have tens of thousands. */
#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "config/config.h"

#define TEXT_MAX  (4u << 20) /* maximum bytes of a file */
#define BATCH_MAX (4u << 20) /* bytes of files sent together */
#define FILES_MAX 2000u      /* number of files sent together */
#define DEPTH_MAX 50u
#define SHOWN_MAX 20u /* maximum number of ignored files that are printed */

struct validation {
    struct ctl *ctl;
    /* The real path of the folder if links within it are followed, as by `backend: directory`.
     * Otherwise NULL. */
    const char *top;
    FILE *notes;      /* where warnings go: they are only a part of the result for people */
    const char *mark; /* before a warning */
    json_t *batch;    /* {"shop.yaml": "a: 1\n", ..} */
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
    if (v->left_out++ < SHOWN_MAX) {
        (void)fprintf(v->notes, "%s%s is ignored%s\n", v->mark, shown(v->ctl, path), why);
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
        problems_print(v->ctl, stdout, list, "");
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
        leave_out(v, json_string_value(path), ": its folder is not in search_paths");
    }
    v->count -= u_of(answer, "left_out_count");
    put_problems(v, json_object_get(answer, "problems"));
    problems_print(v->ctl, v->notes, json_object_get(answer, "hints"), v->mark);
}

/* ---- files ----------------------------------------------------------------------------------- */

static void bad_file(struct validation *v, const char *relative, const char *what)
{
    json_t *list =
        json_pack("[{s:s,s:i,s:i,s:s}]", "file", relative, "line", 0, "column", 0, "detail", what);

    put_problems(v, list);
    json_decref(list);
}

/* Returns a file as a JSON string, or NULL after reporting why it cannot be read. */
static json_t *text_of(struct validation *v, const char *path, const char *relative, size_t size)
{
    char *text = malloc(size + 1);
    FILE *f = text == NULL ? NULL : fopen(path, "re");
    struct kvs_error err;
    json_t *out = NULL;
    size_t len;

    if (f == NULL) {
        v->failed = 1;
        (void)fail(v->ctl, MISUSED, "'%s' cannot be read: %s", path, strerror(errno));
        free(text);
        return NULL;
    }
    len = fread(text, 1, size, f);
    (void)fclose(f);
    if (kvs_text_check(kvs_slice(text, len), &err) == 0) {
        out = json_stringn(text, len);
    } else if (ends_with(relative, ".properties") && memchr(text, '\0', len) == NULL) {
        for (size_t i = 0; i < len; i++) { /* Latin-1, which as UTF-8 would cause a warning */
            text[i] = (unsigned char)text[i] < 0x80 ? text[i] : '?';
        }
        out = json_stringn(text, len);
    } else {
        bad_file(v, relative, err.msg);
    }
    free(text);
    return out;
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
        return;
    }
    (void)json_object_set_new(v->batch, relative, text);
    v->batch_size += (size_t)st->st_size;
    if (v->batch_size >= BATCH_MAX || json_object_size(v->batch) >= FILES_MAX) {
        send_batch(v);
    }
}

/* A folder that is being read. */
struct folder {
    const char *path, *relative;
    const struct ignore_rule *rules;
    int is_hidden; /* by .gitignore */
    unsigned depth;
};

/* If the server would follow this link, replaces *st with the status of its target. */
static void follow(const struct validation *v, const struct folder *f, const char *path,
                   struct stat *st)
{
    char target[PATH_MAX + 1], here[PATH_MAX + 1], first;
    size_t len;

    if (v->top == NULL || readlink(path, &first, 1) != 1 || first == '/' ||
        realpath(path, target) == NULL || realpath(f->path, here) == NULL) {
        return;
    }
    len = strlen(target);
    if (strncmp(target, v->top, strlen(v->top)) == 0 && target[strlen(v->top)] == '/' &&
        (strncmp(here, target, len) != 0 || (here[len] != '/' && here[len] != '\0'))) {
        (void)stat(target, st); /* if this fails, it remains a link */
    }
}

static void walk(struct validation *v, struct folder f);

static void visit(struct validation *v, const struct folder *f, const char *name)
{
    char path[PATH_MAX], relative[PATH_MAX];
    struct stat st;
    int is_hidden;

    if (snprintf(path, sizeof path, "%s/%s", f->path, name) >= (int)sizeof path ||
        snprintf(relative, sizeof relative, "%s%s%s", f->relative, *f->relative == '\0' ? "" : "/",
                 name) >= (int)sizeof relative ||
        lstat(path, &st) != 0) {
        return;
    }
    is_hidden = f->is_hidden || ignore_hides(f->rules, relative, S_ISDIR(st.st_mode));
    if (S_ISLNK(st.st_mode)) {
        follow(v, f, path, &st);
    }
    if (S_ISDIR(st.st_mode) && f->depth < DEPTH_MAX) {
        walk(v, (struct folder){path, relative, f->rules, is_hidden, f->depth + 1});
    } else if (is_document(name) && S_ISLNK(st.st_mode)) {
        leave_out(v, relative,
                  v->top == NULL ? ": symbolic links are not followed"
                                 : ": only relative links within the folder are followed");
    } else if (is_document(name) && S_ISREG(st.st_mode)) {
        if (is_hidden) { /* it is checked anyway, because it may have been committed */
            leave_out(v, relative,
                      v->top == NULL ? " by .gitignore: it is not served unless it is committed"
                                     : " by .gitignore: it is not served");
        }
        add_file(v, path, relative, &st);
    } else if (is_nearly(name) && !is_hidden) {
        leave_out(v, relative, ": its name must end in .yml, .yaml or .properties");
    }
}

static void walk(struct validation *v, struct folder f)
{
    struct dirent **list = NULL;
    struct kvs_error err = {0};
    int count = scandir(f.path, &list, NULL, alphasort);

    if (count < 0) {
        v->failed = 1;
        (void)fail(v->ctl, MISUSED, "'%s' cannot be read: %s", f.path, strerror(errno));
    }
    f.rules = ignore_read(v->ctl, f.rules, f.path, f.relative, &err);
    if (err.code == KVS_EFORMAT) {
        v->failed = 1;
        (void)fail(v->ctl, MISUSED, "%s", err.msg);
    }
    for (int i = 0; i < count; i++) {
        if (!v->failed && list[i]->d_name[0] != '.') {
            visit(v, &f, list[i]->d_name);
        }
        free(list[i]);
    }
    free(list);
}

enum outcome validate_run(struct ctl *ctl)
{
    const char *top = ctl->line.words[0] == NULL ? "." : ctl->line.words[0];
    const json_t *status = ctl_peek(ctl, NULL, "/v1/config", ctl->timeout_ms);
    struct validation v = {.ctl = ctl,
                           .notes = for_people(ctl) ? stdout : stderr,
                           .mark = for_people(ctl) ? textf(ctl, "%s ", painted(ctl, '!'))
                                                   : "kvsctl: warning: ",
                           .batch = json_object()};
    char real[PATH_MAX];

    if (strcmp(s_of(status, "backend"), "directory") == 0) {
        v.top = realpath(top, real);
    }
    walk(&v, (struct folder){.path = top, .relative = ""});
    send_batch(&v);
    json_decref(v.batch);
    if (v.failed) {
        return ctl->outcome;
    }
    if (v.count == 0) {
        return fail(ctl, MISUSED, "'%s' has no file whose name ends in .yml, .yaml or .properties",
                    top);
    }
    if (v.left_out > SHOWN_MAX) {
        (void)fprintf(v.notes, "  and %" PRIu64 " more\n", v.left_out - SHOWN_MAX);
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
