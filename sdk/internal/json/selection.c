/* SPDX-License-Identifier: MIT
 *
 * Selects some members of a value; see edits.h. The paths become a tree of names. */
#include "edits.h"
#include "path.h"

struct selection {
    struct selection *sibling, *first;
    struct kvs_slice name;
    uint32_t child_count;
    int is_whole; /* a path ends here, so its children do not matter */
};

static struct selection *child_named(const struct selection *s, struct kvs_slice name)
{
    struct selection *child = s->first;

    while (child != NULL && !kvs_slice_eq(child->name, name)) {
        child = child->sibling;
    }
    return child;
}

static int selection_add(struct job *j, struct selection *at, const struct step *step)
{
    for (; step != NULL; step = step->next) {
        struct selection *child;

        if (!step_is(step, STEP_NAME)) {
            job_refuse_at(j, "selection", step->offset,
                          "its paths can have only names; select an array as a whole");
            return 0;
        }
        child = child_named(at, step->name);
        if (child == NULL) {
            child = job_alloc(j, sizeof *child);
            if (child == NULL) {
                return 0;
            }
            *child = (struct selection){.sibling = at->first, .name = step->name};
            at->first = child;
            at->child_count++;
        }
        at = child;
    }
    at->is_whole = 1;
    return 1;
}

struct selection *selection_parse(struct job *j, struct kvs_slice text)
{
    struct step *paths[SELECTION_PATHS_MAX];
    uint32_t count = paths_parse(j, text, "selection", SELECTION_PATHS_MAX, paths);
    struct selection *root = job_alloc_zeroed(j, sizeof *root);

    for (uint32_t i = 0; root != NULL && i < count; i++) {
        if (!selection_add(j, root, paths[i])) {
            return NULL;
        }
    }
    return root;
}

/* Appends an object, and returns whether that has any members. */
static int object_select(struct job *j, struct list *out, const struct selection *s,
                         struct kvs_slice value)
{
    struct cursor c = cursor_of(value);
    uint32_t unseen = c.has_names ? s->child_count : 0;
    int has_members = 0;

    list_append(j, out, LITERAL("{"));
    while (unseen > 0 && cursor_next(j, &c)) {
        const struct selection *child = child_named(s, c.member.name);
        size_t size = out->size;

        if (child == NULL) {
            continue;
        }
        unseen--;
        member_begin(j, out, c.member.name);
        if (child->is_whole) {
            list_append(j, out, c.member.value);
        } else if (!object_select(j, out, child, c.member.value)) {
            out->size = size;
            continue;
        }
        has_members = 1;
    }
    list_append(j, out, LITERAL("}"));
    return has_members;
}

struct kvs_slice selection_apply(struct job *j, const struct selection *s, struct kvs_slice value)
{
    struct list out = {0};

    if (s->is_whole) {
        return value;
    }
    object_select(j, &out, s, value);
    return list_text(&out);
}
