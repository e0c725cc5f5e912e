/* SPDX-License-Identifier: MIT
 *
 * Checks the paths of new indexes. The state machine keeps them as text. */
#include "index_paths.h"
#include "metadata.h"

int indexes_check(struct kvs_request *req, const struct meta_spec *spec, struct kvs_error *err)
{
    for (uint32_t i = 0; i < spec->index_count; i++) {
        const struct meta_index *ix = &spec->indexes[i];
        struct index_paths paths;
        struct kvs_error why;

        /* If the arena fails, the host replaces the response. */
        if (index_path_has_members(ix->path) &&
            index_paths_parse(&req->arena, ix->path, "", &paths, &why) != 0) {
            return kvs_err(err, KVS_EINVAL, "'path' of index '%s': %s", ix->name, why.msg);
        }
    }
    return 0;
}

static int has_star(const char *pointer)
{
    for (const char *p = pointer; pointer[0] == '/' && (p = strstr(p, "/*")) != NULL; p++) {
        if (p[2] == '/' || p[2] == '\0') {
            return 1;
        }
    }
    return 0;
}

void indexes_warn(struct kvs_request *req)
{
    json_t *body = req->body.len == 0 ? NULL : json_loadb(req->body.ptr, req->body.len, 0, NULL);

    if (spec_path_find(body, has_star) != NULL) {
        kvs_response_header(
            req, "KVS-Warning",
            "star_in_pointer; in a path that begins with /, the step * means a member with that "
            "name. "
            "To index all elements of an array, write the path like $.lines[*].sku");
    }
    json_decref(body);
}
