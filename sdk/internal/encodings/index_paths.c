/* SPDX-License-Identifier: MIT
 *
 * See index_paths.h. */
#include "index_paths.h"

#include "kvs/binary.h"
#include "json/arena_job.h"
#include "json/path.h"

#define WHAT "path"

/* Returns whether the member has [*]. */
static int steps_write(struct job *j, const struct step *s, struct kvs_writer *w)
{
    int is_plural = 0;

    if (s == NULL) {
        job_refuse(j, "SYNTAXERR each path must lead into the value, as $.name does");
    }
    for (; s != NULL && !j->has_stopped; s = s->next) {
        if (step_is(s, STEP_NAME)) {
            struct kvs_slice name = string_decode(j, s->name);

            kvs_write_u8(w, INDEX_STEP_NAME);
            kvs_write_u8(w, (uint8_t)name.len);
            kvs_write_bytes(w, name.ptr, name.len);
        } else if (step_is(s, STEP_INDEX) && s->index == (int32_t)s->index) {
            kvs_write_u8(w, INDEX_STEP_POSITION);
            kvs_write_u32(w, (uint32_t)s->index);
        } else if (step_is(s, STEP_ALL)) {
            kvs_write_u8(w, INDEX_STEP_ALL);
            is_plural = 1;
        } else {
            job_refuse_at(j, WHAT, s->offset, "an index can follow only names, positions and [*]");
        }
    }
    kvs_write_u8(w, INDEX_STEP_END);
    return is_plural;
}

static void members_write(struct job *j, struct kvs_slice text, struct index_paths *p)
{
    struct kvs_writer w = kvs_write_begin(p->steps, sizeof p->steps);
    struct step *members[INDEX_MEMBERS_MAX];
    uint32_t plural_count = 0;

    p->count = (uint8_t)paths_parse(j, text, WHAT, INDEX_MEMBERS_MAX, members);
    p->plural = (uint8_t)(p->count - 1);
    for (uint8_t i = 0; i < p->count; i++) {
        p->begins[i] = (uint16_t)kvs_written(&w);
        if (steps_write(j, members[i], &w)) {
            p->plural = i;
            plural_count++;
        }
    }
    if (plural_count > 1) {
        job_refuse(j, "SYNTAXERR only one of its paths can have [*]");
    }
}

int index_paths_parse(struct kvs_arena *arena, const char *path, const char *types,
                      struct index_paths *ret, struct kvs_error *err)
{
    struct kvs_slice rest = kvs_slice_str(types);
    struct index_paths p = {0};
    struct arena_job a;

    if (strlen(path) >= INDEX_PATH_SIZE) {
        return kvs_err(err, KVS_EINVAL, "it can have at most %u bytes", INDEX_PATH_SIZE - 1);
    }
    arena_job_init(&a, arena, UINT64_MAX);
    members_write(&a.job, kvs_slice_str(path), &p);
    if (a.job.error != NULL) {
        return kvs_err(err, KVS_EINVAL, "%s", arena_job_detail(&a));
    }
    if (a.job.has_stopped) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    for (uint32_t i = 0; i < p.count && rest.len > 0; i++) {
        p.numbers |= (uint8_t)(kvs_slice_eq_str(kvs_list_next(&rest, ','), "number") << i);
    }
    *ret = p;
    return 0;
}
