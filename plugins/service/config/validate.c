/* SPDX-License-Identifier: MIT
 *
 * Checks documents that are not in a repository yet: they become a commit in memory, which is
 * checked on the slow queue. Nothing is stored; see config.h. */
#include <git2/sys/mempack.h>
#include <stdio.h>

#include "config.h"

#define LEFT_OUT_MAX 20u /* maximum number of files listed */

struct validate {
    struct kvs_work work;
    struct config *self;
    struct kvs_request *req;
    struct config_problems problems, hints;
    /* Files that are not in search_paths, such as "a/b.yml","c/d.yml"; only the first ones. */
    struct kvs_buf left_out;
    uint32_t left_out_count;
};

static int failed(struct kvs_error *err)
{
    const git_error *e = git_error_last();

    return kvs_err(err, KVS_EINVAL, "%s", e == NULL ? "unknown error" : e->message);
}

/* ---- a commit in memory ---------------------------------------------------------------------- */

static int memory_open(git_repository **ret_repo)
{
    git_odb_backend *memory = NULL;
    git_odb *odb = NULL;
    int rc = git_odb_new(&odb);

    rc = rc != 0 ? rc : git_mempack_new(&memory);
    rc = rc != 0 ? rc : git_odb_add_backend(odb, memory, 1); /* now owned by the odb */
    rc = rc != 0 ? rc : git_repository_wrap_odb(ret_repo, odb);
    git_odb_free(odb);
    return rc;
}

static int add(git_repository *repo, git_index *files, const char *path, struct kvs_slice text)
{
    git_index_entry entry = {.mode = GIT_FILEMODE_BLOB, .path = path};
    int rc = git_blob_create_from_buffer(&entry.id, repo, text.ptr, text.len);

    return rc != 0 ? rc : git_index_add(files, &entry);
}

/* ---- the request ----------------------------------------------------------------------------- */

static void note_left_out(void *arg, const char *path)
{
    struct validate *v = arg;

    if (v->left_out_count++ < LEFT_OUT_MAX) {
        kvs_buf_append_str(&v->left_out, v->left_out_count == 1 ? "" : ",");
        kvs_json_str(&v->left_out, kvs_slice_str(path));
    }
}

static int read_files(struct kvs_json_reader *r, git_repository *repo, git_index *files,
                      struct kvs_error *err)
{
    struct kvs_slice name;
    uint32_t count = 0;
    int more;

    while ((more = kvs_json_member(r, &count, &name)) > 0) {
        const char *path = kvs_arena_strdup(r->arena, name);
        struct kvs_json_value v;

        if (path == NULL) {
            return kvs_err(err, KVS_ENOMEM, "out of memory");
        }
        if (kvs_json_read(r, &v) != 0) {
            return -1;
        }
        if (v.type != KVS_JSON_STRING) {
            return kvs_err(err, KVS_EINVAL, "the text of '%.100s' must be a string", path);
        }
        if (strlen(path) != name.len || add(repo, files, path, v.text) != 0) {
            return kvs_err(err, KVS_EINVAL, "'%.100s' is not a valid file name in a repository",
                           path);
        }
    }
    return more;
}

static int read_body(struct kvs_request *req, git_repository *repo, git_index *files,
                     struct kvs_error *err)
{
    struct kvs_json_reader r;
    struct kvs_json_value v;
    struct kvs_slice name;
    uint32_t count = 0;
    int rc = 0, found = 0;

    kvs_json_begin(&r, req->body, &req->arena);
    if (kvs_json_read(&r, &v) == 0 && v.type == KVS_JSON_OBJECT) {
        while (rc == 0 && kvs_json_member(&r, &count, &name) > 0) {
            found = kvs_slice_eq_str(name, "files") && kvs_json_read(&r, &v) == 0 &&
                    v.type == KVS_JSON_OBJECT;
            rc = found ? read_files(&r, repo, files, err) : -1;
        }
    }
    if (err->msg[0] != '\0') {
        return rc;
    }
    return found && rc == 0 && kvs_json_end(&r) == 0
               ? 0
               : kvs_err(err, KVS_EINVAL, "expected {\"files\": {\"NAME.yaml\": \"TEXT\", ..}}%s%s",
                         r.wrong == NULL ? "" : ": ", r.wrong == NULL ? "" : r.wrong);
}

static int check(struct validate *v, git_repository *repo, struct kvs_error *err)
{
    char tip[CONFIG_COMMIT_SIZE] = "";
    git_index *files = NULL;
    git_oid tree;
    int rc = git_index_new(&files) == 0 ? 0 : failed(err);

    rc = rc != 0 ? rc : read_body(v->req, repo, files, err);
    if (rc == 0 && git_index_write_tree_to(&tree, files, repo) != 0) {
        rc = failed(err);
    }
    git_index_free(files);
    rc = rc != 0 ? rc : mirror_commit(repo, &tree, NULL, 0, tip, err);
    return rc != 0
               ? rc
               : check_files(v->self, repo, tip, &v->problems, &v->hints, note_left_out, v, err);
}

static void run(struct kvs_work *work)
{
    struct validate *v = KVS_CONTAINER_OF(work, struct validate, work);
    git_repository *repo = NULL;
    struct kvs_error err = {0};
    struct kvs_buf b;
    int rc;

    kvs_buf_init(&v->left_out, v->self->host, &config_memory);
    rc = memory_open(&repo) == 0 ? check(v, repo, &err) : failed(&err);
    git_repository_free(repo);
    kvs_buf_init(&b, v->self->host, &config_memory);
    kvs_buf_append_str(&b, "{");
    config_problems_json(&b, &v->problems);
    kvs_buf_append_str(&b, ",\"hints\":");
    config_problem_list(&b, &v->hints);
    kvs_buf_printf(&b, ",\"left_out_count\":%u,\"left_out\":[", v->left_out_count);
    kvs_buf_append(&b, v->left_out.ptr, v->left_out.len);
    b.failed |= v->left_out.failed;
    kvs_buf_append_str(&b, "]}\n");
    kvs_buf_fini(&v->left_out);
    if (rc == KVS_EINVAL) {
        kvs_refuse(v->req, 400, "malformed", "%s", err.msg);
    } else if (rc != 0) {
        kvs_problem_code(v->req, rc, err.msg);
    } else {
        kvs_respond_buf(v->req, 200, "application/json", &b);
    }
    kvs_buf_fini(&b);
}

static void done(struct kvs_work *work)
{
    struct validate *v = KVS_CONTAINER_OF(work, struct validate, work);

    kvs_complete(v->self->host, v->req);
}

void ask_validate(struct config *self, struct kvs_request *req)
{
    struct validate *v = kvs_arena_xcalloc(&req->arena, sizeof *v);

    *v = (struct validate){
        .work = {.reply_loop = req->loop, .run = run, .done = done}, .self = self, .req = req};
    self->host->queue_submit(self->host->ctx, self->slow, &v->work);
}
