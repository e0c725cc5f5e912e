/* SPDX-License-Identifier: MIT
 *
 * See stats.h. */
#include "stats.h"

#include "arena_job.h"
#include "path.h"

#define PATHS_MAX 4u

struct figures {
    uint64_t count;
    struct list min, max;
    size_t sum_len;
    char sum[DECIMAL_SIZE];
};

struct group {
    struct list by; /* the values, with commas between them */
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
    struct map groups;   /* by the normal forms of their values; each value is a struct group */
    struct list name;    /* room for such a name */
    uint64_t size_bytes; /* of what it has allocated since stats_begin */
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
    return map_make(&s->a.job, &s->groups, s->group_by.count > 0 ? STATS_GROUPS_MAX : 1);
}

uint64_t stats_size_bytes(const struct stats *s)
{
    return s->size_bytes;
}

/* ---- adding ---------------------------------------------------------------------------------- */

/* A missing value counts as null. */
static struct kvs_slice path_follow(struct job *j, const struct step *step, struct kvs_slice value)
{
    for (; step != NULL && value.len > 0; step = step->next) {
        struct kvs_slice object = value;

        if (type_of(object) != TYPE_OBJECT || !member_seek(j, &object, step->name, &value)) {
            value = ABSENT;
        }
    }
    return value.len > 0 ? value_trim(j, value) : LITERAL("null");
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

static struct group *group_new(struct stats *s, struct member *place,
                               const struct kvs_slice *values)
{
    struct job *j = &s->a.job;
    struct group *g = job_alloc_zeroed(j, sizeof *g + s->of.count * sizeof g->figures[0]);

    place->value = kvs_slice(g, 0);
    s->name = (struct list){0}; /* the map keeps its memory */
    for (uint32_t i = 0; g != NULL && i < s->group_by.count; i++) {
        member_begin(j, &g->by, ABSENT);
        list_append(j, &g->by, values[i]);
    }
    return g;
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
    if (place == NULL) {
        return NULL;
    }
    return place->value.ptr != NULL ? (struct group *)(uintptr_t)place->value.ptr
                                    : group_new(s, place, values);
}

static void bound_offer(struct job *j, struct list *bound, struct kvs_slice number,
                        enum order order)
{
    if (bound->size == 0 || scalars_compare(j, number, list_text(bound)) == order) {
        bound->size = 0;
        list_append(j, bound, number);
    }
}

static void figures_add(struct job *j, struct figures *f, struct kvs_slice number)
{
    char sum[DECIMAL_SIZE];

    f->sum_len =
        decimals_add(j, f->count == 0 ? LITERAL("0") : kvs_slice(f->sum, f->sum_len), number, sum);
    memcpy(f->sum, sum, f->sum_len);
    f->count++;
    bound_offer(j, &f->min, number, LESS);
    bound_offer(j, &f->max, number, GREATER);
}

int stats_add(struct stats *s, struct kvs_slice value, const char **ret_detail)
{
    struct group *g = group_find(s, value);
    struct job *j = &s->a.job;

    for (uint32_t i = 0; g != NULL && i < s->of.count && !j->has_stopped; i++) {
        struct kvs_slice number = path_follow(j, s->of.all[i], value);

        if (type_of(number) == TYPE_NUMBER) {
            figures_add(j, &g->figures[i], number);
        } else if (type_of(number) != TYPE_NULL) {
            type_refuse(j, s->of.all[i], "is not a number, so it cannot be summed");
        }
    }
    if (g != NULL) {
        g->count++;
    }
    return is_running(s, ret_detail);
}

int stats_is_full(const struct stats *s)
{
    return s->groups.count == STATS_GROUPS_MAX;
}

/* ---- writing --------------------------------------------------------------------------------- */

static void text_put(struct kvs_buf *b, const char *before, struct kvs_slice text)
{
    kvs_buf_append_str(b, before);
    kvs_buf_append(b, text.ptr, text.len);
}

static void figures_put(const struct figures *f, struct kvs_buf *b)
{
    kvs_json_comma(b);
    kvs_buf_append_str(b, "{\"count\":");
    kvs_json_u64(b, f->count);
    text_put(b, ",\"sum\":", f->count == 0 ? LITERAL("0") : kvs_slice(f->sum, f->sum_len));
    if (f->count > 0) {
        text_put(b, ",\"min\":", list_text(&f->min));
        text_put(b, ",\"max\":", list_text(&f->max));
    }
    kvs_buf_append_str(b, "}");
}

void stats_put(const struct stats *s, struct kvs_buf *b)
{
    kvs_buf_append_str(b, "[");
    for (uint32_t i = 0; i < s->groups.count; i++) {
        const struct group *g = (const void *)s->groups.members[i].value.ptr;

        kvs_json_comma(b);
        text_put(b, "{\"by\":[", list_text(&g->by));
        kvs_buf_append_str(b, "],\"count\":");
        kvs_json_u64(b, g->count);
        kvs_buf_append_str(b, ",\"stats\":[");
        for (uint32_t k = 0; k < s->of.count; k++) {
            figures_put(&g->figures[k], b);
        }
        kvs_buf_append_str(b, "]}");
    }
    kvs_buf_append_str(b, "]");
}
