/* SPDX-License-Identifier: MIT
 *
 * Checks a pattern against RFC 9485, translates it, and runs it on PCRE2; see pattern.h.
 *
 * The limit that PCRE2 sets for a match begins anew at each position of the text. So it calls back
 * before each step instead, and that counts as work of the job.
 *
 * Backtracking is fast, unless it tries a long stretch again at each position. Then it is given up
 * for PCRE2's other algorithm, which reads the text once. */
#define PCRE2_CODE_UNIT_WIDTH 8
#include "pattern.h"

#include <pcre2.h>

#include "text.h"

#define REPEATS_MAX   1000u
#define HEAP_KIB_MAX  4096u
#define WORK_PER_STEP 40u
#define WORK_PER_BYTE 8u /* of the text that a step has passed, or may have */
/* Backtracking is given up after this work, and so much for each byte of the text. */
#define BACKTRACK_WORK          20000u
#define BACKTRACK_WORK_PER_BYTE 128u
/* The other algorithm has a state for each count of a range, and compares all its states. */
#define ONCE_REPEATS_MAX 32u
#define ONCE_ROOM_COUNT  1024u

struct compiled {
    struct pattern pattern; /* must be first */
    pcre2_code *code;
    struct kvs_slice once; /* its text for once_match */
    uint32_t options;
    uint32_t repeats_max; /* a repetition that fails may have read so much without moving */
};

/* ---- translating ----------------------------------------------------------------------------- */

struct translator {
    struct job *job;
    const char *at, *end;
    struct list out, once; /* the latter is for once_match */
    uint32_t repeats_max;
    const char *flaw;
};

static int flaw_note(struct translator *t, const char *flaw)
{
    t->flaw = flaw;
    return 0;
}

static int take(struct translator *t, char c)
{
    int is_next = t->at < t->end && *t->at == c;

    t->at += is_next;
    return is_next;
}

static int is_one_of(char c, const char *set)
{
    return c != '\0' && strchr(set, c) != NULL;
}

static int is_letter(char c)
{
    return (c | ' ') >= 'a' && (c | ' ') <= 'z';
}

/* After \p or \P. PCRE2 checks the second letter. */
static int category_skip(struct translator *t)
{
    if (take(t, '{') && t->at < t->end && is_one_of(*t->at++, "LMNPZSC")) {
        t->at += t->at < t->end && *t->at >= 'a' && *t->at <= 'z';
        if (take(t, '}')) {
            return 1;
        }
    }
    return flaw_note(t, "\\p needs a general category of Unicode, such as \\p{Lu}");
}

/* After the backslash. */
static int escape_skip(struct translator *t)
{
    char c = t->at < t->end ? *t->at++ : '\0';

    if (c == 'p' || c == 'P') {
        return category_skip(t);
    }
    if (is_one_of(c, "nrtdswDSW") ||
        (c >= ' ' && c <= '~' && !is_letter(c) && (c < '0' || c > '9'))) {
        return 1;
    }
    return flaw_note(
        t, "a backslash can precede only punctuation, a space, or one of d s w D S W n r t p P");
}

/* After the bracket. */
static int class_skip(struct translator *t)
{
    (void)take(t, '^');
    if (take(t, ']')) {
        return flaw_note(t, "a class cannot be empty; write a bracket in it as \\]");
    }
    while (t->at < t->end && *t->at != ']') {
        char c = *t->at++;

        if (c == '[') {
            return flaw_note(t, "write a bracket in a class as \\[");
        }
        if (c == '\\' && !escape_skip(t)) {
            return 0;
        }
    }
    return take(t, ']') || flaw_note(t, "a class is not closed");
}

static int repeats_take(struct translator *t)
{
    const char *from = t->at;
    uint32_t count = 0;

    while (t->at < t->end && *t->at >= '0' && *t->at <= '9') {
        count = count > REPEATS_MAX ? count : count * 10 + (uint32_t)(*t->at - '0');
        t->at++;
    }
    t->repeats_max = count > t->repeats_max ? count : t->repeats_max;
    return t->at > from;
}

/* After the brace. */
static int range_skip(struct translator *t)
{
    int has_least = repeats_take(t);

    if (take(t, ',')) {
        (void)repeats_take(t);
    }
    if (!has_least || !take(t, '}')) {
        return flaw_note(t, "write a repetition as {2}, {2,} or {2,5}, and a brace as \\{");
    }
    return t->repeats_max <= REPEATS_MAX || flaw_note(t, "a repetition can count up to 1000");
}

/* The other algorithm counts the repetitions of a character, and has a state for each count. It
 * does not count those of a group. */
static void piece_append(struct translator *t, struct kvs_slice piece, int is_character)
{
    int needs_group = is_character && t->at < t->end && is_one_of(*t->at, "+{");

    list_append(t->job, &t->out, piece);
    if (needs_group) {
        list_append(t->job, &t->once, kvs_slice_str("(?:"));
    }
    list_append(t->job, &t->once, piece);
    if (needs_group) {
        list_append(t->job, &t->once, kvs_slice_str(")"));
    }
}

/* Translates one piece. Returns whether a repetition may follow it. */
static int piece_translate(struct translator *t, int may_repeat)
{
    static const char *const MEANINGS[128] = {
        ['.'] = "[^\\n\\r]", ['^'] = "\\A", ['$'] = "\\z", ['('] = "(?:"};
    const char *from = t->at++;
    unsigned char c = (unsigned char)*from;
    int is_repetition = is_one_of(*from, "*+?{");

    if (is_repetition && !may_repeat) {
        return flaw_note(t, "a repetition must follow a character, a class or a group. There are "
                            "no lazy repetitions, and no groups that begin with (?");
    }
    if (c == ']' || c == '}') {
        return flaw_note(t, "write a closing bracket or brace as \\] or \\}");
    }
    if ((c == '\\' && !escape_skip(t)) || (c == '[' && !class_skip(t)) ||
        (c == '{' && !range_skip(t))) {
        return 0;
    }
    while (t->at < t->end && ((unsigned char)*t->at & 0xc0u) == 0x80u) {
        t->at++; /* the rest of a character */
    }
    may_repeat = !is_repetition && !is_one_of(*from, "(|^$");
    piece_append(t,
                 c < 128 && MEANINGS[c] != NULL ? kvs_slice_str(MEANINGS[c]) : between(from, t->at),
                 may_repeat && c != ')');
    return may_repeat;
}

/* ---- running --------------------------------------------------------------------------------- */

struct matcher {
    struct job *job;
    pcre2_match_data *data;
    pcre2_match_context *context;
    size_t position, repeats_max;
    uint64_t work_left; /* for this attempt */
};

static void *memory_get(PCRE2_SIZE size, void *job)
{
    return job_alloc(job, size);
}

static void memory_keep(void *memory, void *job)
{
    (void)memory;
    (void)job;
}

static int step_charge(pcre2_callout_block *step, void *matcher)
{
    struct matcher *m = matcher;
    size_t moved = step->current_position > m->position ? step->current_position - m->position : 0;
    uint64_t work = WORK_PER_STEP + WORK_PER_BYTE * (moved + m->repeats_max);

    m->position = step->current_position;
    if (work > m->work_left) {
        return PCRE2_ERROR_MATCHLIMIT;
    }
    m->work_left -= work;
    return job_work(m->job, work) ? 0 : PCRE2_ERROR_CALLOUT;
}

static struct matcher *matcher_new(struct job *j)
{
    pcre2_general_context *memory = pcre2_general_context_create(memory_get, memory_keep, j);
    struct matcher *m = job_alloc(j, sizeof *m);

    if (memory == NULL || m == NULL) {
        return NULL;
    }
    *m = (struct matcher){
        j, pcre2_match_data_create(1, memory), pcre2_match_context_create(memory), 0, 0, 0};
    if (m->data == NULL || m->context == NULL) {
        return NULL;
    }
    (void)pcre2_set_heap_limit(m->context, HEAP_KIB_MAX);
    (void)pcre2_set_callout(m->context, step_charge, m);
    return m;
}

static pcre2_code *code_compile(struct job *j, struct kvs_slice text, uint32_t options,
                                int *ret_error)
{
    pcre2_general_context *memory = pcre2_general_context_create(memory_get, memory_keep, j);
    pcre2_compile_context *context = memory == NULL ? NULL : pcre2_compile_context_create(memory);
    size_t size = 0, offset;
    pcre2_code *code;

    *ret_error = 0;
    if (context == NULL || j->has_stopped) {
        return NULL;
    }
    code = pcre2_compile((PCRE2_SPTR)text.ptr, text.len, options, ret_error, &offset, context);
    if (code == NULL) {
        return NULL;
    }
    *ret_error = 0;
    (void)pcre2_pattern_info(code, PCRE2_INFO_SIZE, &size);
    return job_work(j, 32 * size) ? code : NULL;
}

/* Returns a code of PCRE2. A search becomes one match, which may pass over any beginning. */
static int once_match(struct matcher *m, const struct compiled *c, struct kvs_slice text)
{
    int is_whole = (c->options & PCRE2_ENDANCHORED) != 0, error;
    uint32_t options = (c->options & ~PCRE2_ENDANCHORED) | PCRE2_ANCHORED | PCRE2_NO_AUTO_POSSESS;
    int *room = job_alloc(m->job, ONCE_ROOM_COUNT * sizeof *room);
    struct list form = {0};
    pcre2_code *code;

    list_append(m->job, &form, kvs_slice_str(is_whole ? "(?:" : "(?s).*(?:"));
    list_append(m->job, &form, c->once);
    list_append(m->job, &form, kvs_slice_str(is_whole ? ")\\z" : ")"));
    code = room == NULL ? NULL : code_compile(m->job, list_text(&form), options, &error);
    if (code == NULL) {
        return PCRE2_ERROR_NOMEMORY;
    }
    m->position = 0;
    m->work_left = UINT64_MAX;
    return pcre2_dfa_match(code, (PCRE2_SPTR)text.ptr, text.len, 0, PCRE2_DFA_SHORTEST, m->data,
                           m->context, room, ONCE_ROOM_COUNT);
}

static int pattern_matches(struct job *j, const struct pattern *p, struct kvs_slice text)
{
    const struct compiled *c = (const struct compiled *)p;
    struct matcher *m = j->matcher != NULL ? j->matcher : matcher_new(j);
    int rc;

    j->matcher = m;
    if (m == NULL || !job_work(j, text.len)) {
        return 0;
    }
    m->position = 0;
    m->repeats_max = c->repeats_max;
    m->work_left = c->repeats_max > ONCE_REPEATS_MAX
                       ? UINT64_MAX
                       : BACKTRACK_WORK + BACKTRACK_WORK_PER_BYTE * (uint64_t)text.len;
    rc = pcre2_match(c->code, (PCRE2_SPTR)text.ptr, text.len, 0, 0, m->data, m->context);
    if ((rc == PCRE2_ERROR_MATCHLIMIT || rc == PCRE2_ERROR_HEAPLIMIT) &&
        c->repeats_max <= ONCE_REPEATS_MAX) {
        rc = once_match(m, c, text);
    }
    if (rc < PCRE2_ERROR_NOMATCH) {
        job_refuse(j, "LIMIT the pattern takes too long");
    }
    return rc >= 0;
}

/* ---- parsing --------------------------------------------------------------------------------- */

static const char *error_text(struct job *j, int error)
{
    const size_t size = 128;
    PCRE2_UCHAR *text = job_alloc(j, size);

    return text == NULL || pcre2_get_error_message(error, text, size) < 0 ? "it is invalid"
                                                                          : (const char *)text;
}

struct pattern *pattern_parse(struct job *j, struct kvs_slice text, int is_whole,
                              const char **ret_flaw)
{
    struct translator t = {.job = j, .at = text.ptr, .end = end_of(text)};
    uint32_t options =
        PCRE2_UTF | PCRE2_AUTO_CALLOUT | (is_whole ? PCRE2_ANCHORED | PCRE2_ENDANCHORED : 0);
    struct compiled *c = job_alloc(j, sizeof *c);
    int error;

    if (text.len >= strlen("(?i)") && memcmp(text.ptr, "(?i)", strlen("(?i)")) == 0) {
        options |= PCRE2_CASELESS;
        t.at += strlen("(?i)");
    }
    if (!is_whole && t.end - t.at > 2 && memcmp(t.at, ".*", 2) == 0) {
        t.at += 2; /* a search begins anywhere; a repetition of this is still refused */
    }
    for (int may_repeat = 0; t.at < t.end && t.flaw == NULL;) {
        may_repeat = piece_translate(&t, may_repeat);
    }
    *ret_flaw = t.flaw;
    if (t.flaw != NULL || c == NULL || j->has_stopped) {
        return NULL;
    }
    *c = (struct compiled){.pattern.matches = pattern_matches,
                           .once = list_text(&t.once),
                           .options = options,
                           .repeats_max = t.repeats_max};
    c->code = code_compile(j, list_text(&t.out), options, &error);
    if (error != 0) {
        *ret_flaw = error_text(j, error);
    }
    return c->code == NULL ? NULL : &c->pattern;
}
