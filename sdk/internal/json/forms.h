/* SPDX-License-Identifier: MIT
 *
 * Applies the `where`, the patch and the `select` of a request to the value of an item. */
#ifndef JSON_FORMS_H
#define JSON_FORMS_H

#include "kvs/support.h"
#include "outline.h"

#define FORM_SIZE_MAX   4096u /* of `where` and of `select` */
#define FORMS_ROOM_SIZE 8192u /* as the first chunk of an arena, this is enough for most values */
/* The same for a loop over many values. It also has room for the 20 KB that a pattern takes. */
#define FORMS_LOOP_ROOM_SIZE (32u << 10)

enum patch_format { PATCH_MERGE, PATCH_OPERATIONS }; /* RFC 7396 and RFC 6902 */

/* The texts of a request. ptr is NULL for those that it lacks. */
struct forms {
    struct kvs_slice where, patch, select;
    enum patch_format patch_format;
    uint64_t now_ms; /* for a patch that stores the time */
};

static inline int forms_are_given(const struct forms *f)
{
    return f->where.ptr != NULL || f->patch.ptr != NULL || f->select.ptr != NULL;
}

enum forms_outcome {
    FORMS_DONE = 0,
    FORMS_MALFORMED,  /* only from forms_parse */
    FORMS_UNMATCHED,  /* the value does not pass the filter, or is not JSON */
    FORMS_MISFIT,     /* the patch does not apply to the value */
    FORMS_TOO_LARGE,  /* a result of the patch exceeds size_max */
    FORMS_TOO_COSTLY, /* the work for this value would exceed about 30 ms */
    FORMS_NO_MEMORY,
};

/* What is known about a value, so that it need not be checked again. */
enum text_state {
    TEXT_UNKNOWN,
    TEXT_COMPACT,
    TEXT_SPACED, /* an object with white space or optional escapes; see job.spaced */
};

/* Its texts are static, or point into the arena or into the inputs. */
struct forms_result {
    enum text_state state; /* of the value that was given; `patched` is always compact */
    struct kvs_slice patched;
    struct kvs_slice selected; /* ptr is NULL without `select`, or if the value is not JSON */
    const char *detail;        /* for FORMS_MALFORMED and FORMS_MISFIT: what is wrong, and where */
    uint64_t cost; /* the bytes that were read or written; more if the forms are costly */
};

/* Parsed forms. They last as long as their arena and their texts, and belong to one thread at a
 * time. */
struct parsed_forms;

enum forms_outcome forms_parse(struct kvs_arena *arena, const struct forms *forms,
                               struct parsed_forms **ret_parsed, struct forms_result *ret);
/* Checks a value that is about to be stored. Any result but TEXT_UNKNOWN means that it is JSON. */
enum text_state forms_examine(const struct kvs_host *host, struct kvs_slice value);
/* The caller of forms_apply may put the outline of the value there. */
struct outline *forms_outline(struct parsed_forms *parsed);
/* Tests the filter, applies the patch, and selects from the result. value.ptr is NULL for a value
 * that counts as not JSON. `state` is TEXT_UNKNOWN, or what an earlier call has found for the same
 * value. The arena may be freed after each value. */
enum forms_outcome forms_apply(struct kvs_arena *arena, struct parsed_forms *parsed,
                               struct kvs_slice value, enum text_state state, uint64_t size_max,
                               struct forms_result *ret);

/* After FORMS_UNMATCHED: the part of `where` that the value fails, which may be all of it. Its ptr
 * is NULL if the value is not JSON. */
struct kvs_slice forms_culprit(struct kvs_arena *arena, struct parsed_forms *parsed,
                               struct kvs_slice value);

/* Whether the filter passes a value merely because it has some member, whose value may be false or
 * null. A test under a negation does not count. */
int forms_test_existence(const struct parsed_forms *parsed);

#endif
