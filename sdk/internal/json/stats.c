/* SPDX-License-Identifier: MIT
 *
 * See stats.h. */
#include "stats.h"

#include <stdlib.h>

#include "arena_job.h"
#include "figures.h"
#include "kvs/binary.h"
#include "path.h"

#define PATHS_MAX   4u
#define GROUPS_ROOM 16u /* at first */

struct group {
    struct kvs_slice by; /* the values, with commas between them */
    uint64_t count;
    struct figures figures[];
};

struct paths {
    struct step *all[PATHS_MAX];
    uint32_t count;
};

struct stats {
    struct arena_job a;
    struct paths of, group_by;
    struct map groups;    /* by the normal forms of their values; each value is a struct group */
    uint32_t room;        /* of that map */
    struct list name, by; /* of the group that is being looked for */
    uint64_t size_bytes;  /* of what it has allocated since stats_begin */
    uint64_t text_bytes;
};

static void paths_take(struct job *j, struct kvs_slice text, const char *what, struct paths *ret)
{
    ret->count = text.ptr == NULL ? 0 : paths_parse(j, text, what, PATHS_MAX, ret->all);
    for (uint32_t i = 0; i < ret->count; i++) {
        for (const struct step *step = ret->all[i]; step != NULL; step = step->next) {
            if (!step_is(step, STEP_NAME)) {
                job_refuse_at(j, what, step->offset, "its paths can have only names");
            }
        }
    }
}

static int is_running(const struct stats *s, const char **ret_detail)
{
    *ret_detail = s->a.job.error != NULL ? arena_job_detail(&s->a) : NULL;
    return !s->a.job.has_stopped;
}

struct stats *stats_parse(struct kvs_arena *arena, struct kvs_slice of, struct kvs_slice group_by,
                          const char **ret_detail)
{
    struct stats *s = kvs_arena_xcalloc(arena, sizeof *s);

    arena_job_init(&s->a, arena, UINT64_MAX); /* the size of a page bounds its work */
    paths_take(&s->a.job, of, "stats", &s->of);
    paths_take(&s->a.job, group_by, "group_by", &s->group_by);
    return is_running(s, ret_detail) ? s : NULL;
}

static void *counted_alloc(void *job, size_t size)
{
    KVS_CONTAINER_OF(job, struct stats, a)->size_bytes += size;
    return arena_job_alloc(job, size);
}

int stats_begin(struct stats *s, struct kvs_arena *arena)
{
    s->a.arena = arena;
    s->a.job.alloc = counted_alloc;
    s->room = GROUPS_ROOM;
    return map_make(&s->a.job, &s->groups, s->room);
}

uint64_t stats_size_bytes(const struct stats *s)
{
    return s->size_bytes;
}

/* ---- adding ---------------------------------------------------------------------------------- */

/* A missing value counts as null. */
static struct kvs_slice path_follow(struct job *j, const struct step *step, struct kvs_slice value)
{
    value = value.len > 0 ? names_follow(j, step, value) : ABSENT;
    return value.len > 0 ? value : LITERAL("null");
}

static void type_refuse(struct job *j, const struct step *step, const char *reason)
{
    struct list path = {0};

    for (; step != NULL; step = step->next) {
        list_append(j, &path, LITERAL("."));
        list_append(j, &path, inside(step->name));
    }
    job_refusef(j, "WRONGTYPE the value at $%.*s of an item %s. Leave such items out with `where`",
                (int)path.size, list_text(&path).ptr, reason);
}

static struct group *group_at(const struct member *place)
{
    return (struct group *)(uintptr_t)place->value.ptr;
}

static int groups_grow(struct stats *s)
{
    const struct map former = s->groups;
    struct job *j = &s->a.job;

    s->room *= 4;
    if (!map_make(j, &s->groups, s->room)) {
        return 0;
    }
    for (uint32_t i = 0; i < former.count; i++) {
        struct member *place = map_at(j, &s->groups, former.members[i].name);

        if (place == NULL) {
            return 0;
        }
        place->value = former.members[i].value;
    }
    return 1;
}

/* Gives a new place in the map its group, and a copy of its name. */
static struct group *group_new(struct stats *s, struct member *place, struct kvs_slice by)
{
    size_t size = sizeof(struct group) + s->of.count * sizeof(struct figures);
    struct group *g = job_alloc(&s->a.job, size + place->name.len + by.len);
    char *texts;

    if (g == NULL) {
        return NULL;
    }
    s->text_bytes += place->name.len + by.len;
    texts = (char *)memset(g, 0, size) + size;
    place->name.ptr = memcpy(texts, place->name.ptr, place->name.len);
    place->value = kvs_slice(g, 0);
    g->by = kvs_slice(memcpy(texts + place->name.len, by.ptr, by.len), by.len);
    return s->groups.count < s->room || groups_grow(s) ? g : NULL;
}

static struct group *group_find(struct stats *s, struct kvs_slice value)
{
    struct kvs_slice values[PATHS_MAX] = {{0}};
    struct job *j = &s->a.job;
    struct member *place;

    s->name.size = 0;
    for (uint32_t i = 0; i < s->group_by.count; i++) {
        values[i] = path_follow(j, s->group_by.all[i], value);
        if (is_container(values[i])) {
            type_refuse(j, s->group_by.all[i],
                        "is an array or an object, so it cannot name a group");
            return NULL;
        }
        scalar_normalize(j, &s->name, values[i]);
        list_append(j, &s->name, LITERAL(","));
    }
    place = map_at(j, &s->groups, list_text(&s->name));
    if (place == NULL || place->value.ptr != NULL) {
        return place == NULL ? NULL : group_at(place);
    }
    s->by.size = 0;
    for (uint32_t i = 0; i < s->group_by.count; i++) {
        member_begin(j, &s->by, ABSENT);
        list_append(j, &s->by, values[i]);
    }
    return group_new(s, place, list_text(&s->by));
}

int stats_add(struct stats *s, struct kvs_slice value, struct outline *outline,
              const char **ret_detail)
{
    struct job *j = &s->a.job;
    struct group *g;

    j->outline = outline;
    g = group_find(s, value);
    for (uint32_t i = 0; g != NULL && i < s->of.count && !j->has_stopped; i++) {
        struct kvs_slice number = path_follow(j, s->of.all[i], value);

        if (type_of(number) == TYPE_NUMBER) {
            figures_add(j, &g->figures[i], number);
            s->text_bytes += number.len > DECIMAL_SIZE ? number.len : 0;
        } else if (type_of(number) != TYPE_NULL) {
            type_refuse(j, s->of.all[i], "is not a number, so it cannot be summed");
        }
    }
    if (g != NULL) {
        g->count++;
    }
    return is_running(s, ret_detail);
}

uint32_t stats_group_count(const struct stats *s)
{
    return s->groups.count;
}

uint64_t stats_text_bytes(const struct stats *s)
{
    return s->text_bytes;
}

static void figures_unpack(struct job *j, struct figures *f, struct kvs_reader *in)
{
    uint64_t count = kvs_read_varint(in);
    struct kvs_slice sum, min;

    if (count > 0) {
        sum = kvs_read_sized(in);
        min = kvs_read_sized(in);
        figures_merge(j, f, count, sum, min, kvs_read_sized(in));
    }
}

int stats_merge(struct stats *s, struct kvs_slice packed)
{
    struct kvs_reader in = kvs_read_begin(packed);
    struct job *j = &s->a.job;

    while (in.rest.len > 0 && !in.failed) {
        struct kvs_slice name = kvs_read_sized(&in);
        struct kvs_slice by = kvs_read_sized(&in);
        struct member *place = in.failed ? NULL : map_at(j, &s->groups, name);
        struct group *g;

        if (place == NULL) {
            return 0;
        }
        g = place->value.ptr != NULL ? group_at(place) : group_new(s, place, by);
        if (g == NULL) {
            return 0;
        }
        g->count += kvs_read_varint(&in);
        for (uint32_t i = 0; i < s->of.count; i++) {
            figures_unpack(j, &g->figures[i], &in);
        }
    }
    return !in.failed && !j->has_stopped;
}

/* ---- writing --------------------------------------------------------------------------------- */

static void text_put(struct kvs_buf *b, const char *before, struct kvs_slice text)
{
    kvs_buf_append_str(b, before);
    kvs_buf_append(b, text.ptr, text.len);
}

static void figures_put(struct job *j, const struct figures *f, struct kvs_buf *b)
{
    struct figure_texts texts;

    figures_print(j, f, &texts);
    kvs_json_comma(b);
    kvs_buf_append_str(b, "{\"count\":");
    kvs_json_u64(b, f->count);
    text_put(b, ",\"sum\":", texts.sum);
    if (f->count > 0) {
        text_put(b, ",\"min\":", texts.min);
        text_put(b, ",\"max\":", texts.max);
    }
    kvs_buf_append_str(b, "}");
}

static int names_compare(const void *a, const void *b)
{
    return kvs_slice_cmp(((const struct member *)a)->name, ((const struct member *)b)->name);
}

void stats_put(struct stats *s, struct kvs_buf *b)
{
    if (s->groups.count > 1) {
        qsort(s->groups.members, s->groups.count, sizeof *s->groups.members, names_compare);
    }
    kvs_buf_append_str(b, "[");
    for (uint32_t i = 0; i < s->groups.count; i++) {
        const struct group *g = group_at(&s->groups.members[i]);

        kvs_json_comma(b);
        text_put(b, "{\"by\":[", g->by);
        kvs_buf_append_str(b, "],\"count\":");
        kvs_json_u64(b, g->count);
        kvs_buf_append_str(b, ",\"stats\":[");
        for (uint32_t k = 0; k < s->of.count; k++) {
            figures_put(&s->a.job, &g->figures[k], b);
        }
        kvs_buf_append_str(b, "]}");
    }
    kvs_buf_append_str(b, "]");
    b->failed |= s->a.job.has_stopped != 0;
}

static void figures_pack(struct job *j, const struct figures *f, struct kvs_buf *b)
{
    struct figure_texts texts;

    kvs_buf_varint(b, f->count);
    if (f->count > 0) {
        figures_print(j, f, &texts);
        kvs_buf_sized(b, texts.sum);
        kvs_buf_sized(b, texts.min);
        kvs_buf_sized(b, texts.max);
    }
}

void stats_pack(struct stats *s, struct kvs_buf *b)
{
    for (uint32_t i = 0; i < s->groups.count; i++) {
        const struct group *g = group_at(&s->groups.members[i]);

        kvs_buf_sized(b, s->groups.members[i].name);
        kvs_buf_sized(b, g->by);
        kvs_buf_varint(b, g->count);
        for (uint32_t k = 0; k < s->of.count; k++) {
            figures_pack(&s->a.job, &g->figures[k], b);
        }
    }
    b->failed |= s->a.job.has_stopped != 0;
}
