/* SPDX-License-Identifier: MIT
 *
 * Parses the command line: the command, its words and options. Anything that the server would
 * refuse as malformed is refused here, before sending. */
#include "frame/ctl.h"

/* The state of the parser. Names of options depend on the command, which is known after noun and
 * verb. */
struct parser {
    struct ctl *ctl;
    struct line *line;
    int at, ended; /* ended: -- was read, so no options follow */
};

static const char *name_of(struct ctl *ctl, const struct command *c)
{
    return c->verb == NULL ? c->noun : textf(ctl, "%s %s", c->noun, c->verb);
}

/* ---- unknown commands ------------------------------------------------------------------------ */

static enum outcome show_verbs(struct ctl *ctl, const char *noun)
{
    if (fails_as_json(ctl)) {
        return advise(ctl, "kvsctl %s --help", noun);
    }
    help_noun(stderr, noun);
    return MISUSED;
}

static enum outcome no_command(struct parser *p, int at, const char *first, const char *second)
{
    struct ctl *ctl = p->ctl;
    size_t used;
    const struct command *c = command_meant(first, second, &used);
    const char *typed = second == NULL ? first : textf(ctl, "%s %s", first, second);
    char *whole;

    /* "notes" in "tables notes" may be a name, for which a verb is suggested. But "rename" in
     * "tables rename notes x" is an unknown verb, because words follow it. */
    if (command_noun_known(first) && (c == NULL || (used == 1 && at + 2 < p->line->argc))) {
        (void)fail(ctl, MISUSED, "there is no command '%s'. Commands for %s:", typed, first);
        return show_verbs(ctl, first);
    }
    if (c == NULL) {
        (void)fail(ctl, MISUSED, "there is no command '%s'. To list all:", typed);
        return advise(ctl, "kvsctl --help");
    }
    if (command_noun_known(first) == 0 && used == 1) {
        typed = first;
    }
    whole = textf(ctl, "kvsctl %s", name_of(ctl, c));
    for (int i = at + (int)used; i < p->line->argc; i++) {
        whole = textf(ctl, "%s %s", whole, quoted_argument(ctl, c, p->line->argv[i]));
    }
    (void)fail(ctl, MISUSED, "there is no command '%s'. Did you mean '%s'?", typed,
               name_of(ctl, c));
    return advise(ctl, "%s", whole);
}

/* Reads a word that is not an option: the noun, the verb, or an argument. */
static enum outcome take_word(struct parser *p, const char *word)
{
    struct line *line = p->line;

    if (line->noun == NULL) {
        if (!command_noun_known(word) && command_find(word, NULL) == NULL) {
            const char *next = p->at + 1 < line->argc ? line->argv[p->at + 1] : NULL;

            return no_command(p, p->at, word, next != NULL && *next == '-' ? NULL : next);
        }
        line->noun = word;
        line->command = command_find(word, NULL);
        return DONE;
    }
    if (line->command == NULL) {
        const struct command *first = command_first(line->noun);
        size_t min, max = 0;

        line->command = command_find(line->noun, word);
        if (line->command != NULL) {
            return DONE;
        }
        if (first != NULL) {
            command_words(first, &min, &max);
        }
        if (max == 0) {
            return no_command(p, p->at - 1, line->noun, word);
        }
        line->command = first;
    }
    if (line->word_count == WORDS_MAX) {
        return fail(p->ctl, MISUSED, "a command can have at most %u words", WORDS_MAX);
    }
    line->words[line->word_count++] = word;
    return DONE;
}

/* ---- options --------------------------------------------------------------------------------- */

/* Returns the index of a word in "a|b|c", or -1. */
static int choice_index(const char *choices, const char *value)
{
    struct kvs_slice left = kvs_slice_str(choices);

    for (int i = 0; left.len > 0; i++) {
        if (kvs_slice_eq_str(kvs_list_next(&left, '|'), value)) {
            return i;
        }
    }
    return -1;
}

static int are_choices(struct ctl *ctl, const char *choices, struct kvs_slice list)
{
    do {
        if (choice_index(choices, kvs_arena_strdup(&ctl->arena, kvs_list_next(&list, ','))) < 0) {
            return 0;
        }
    } while (list.len > 0);
    return 1;
}

/* Returns the end of a message that suggests one of the choices, or "". */
static const char *choice_guess(struct ctl *ctl, const char *choices, const char *value,
                                char guess[KVS_GUESS_SIZE])
{
    const char **words = kvs_arena_alloc(&ctl->arena, (strlen(choices) + 1) * sizeof *words);
    struct kvs_slice left = kvs_slice_str(choices);
    size_t count = 0;

    while (left.len > 0) {
        words[count++] = kvs_arena_strdup(&ctl->arena, kvs_list_next(&left, '|'));
    }
    words[count] = NULL;
    return kvs_guess(kvs_slice_str(value), words, guess);
}

const char *dashes(const char *name)
{
    return name[1] == '\0' ? "-" : "--";
}

/* Returns the expected form, or NULL if the value is valid. 0 is invalid, because servers would use
 * the default of the table, and the item might never expire. */
static const char *ttl_fault(const char *value)
{
    uint64_t ms;

    if (strcmp(value, "none") == 0) {
        return NULL;
    }
    if (kvs_duration_parse(kvs_slice_str(value), &ms) != 0 || ms == 0) {
        return "a time such as 500ms, 30s, 5m or 24h, or none";
    }
    return ms > KVS_TTL_MAX_MS ? "at most 876000h, a hundred years" : NULL;
}

static enum outcome check_value(struct ctl *ctl, const struct option_row *o, const char *value)
{
    struct kvs_slice v = kvs_slice_str(value);
    const char *want = NULL, *hint = "";
    char guess[KVS_GUESS_SIZE];
    uint64_t n;

    switch (o->type) {
    case OPTION_NUMBER:
        want = kvs_u64_parse(v, &n) != 0 ? "a number" : NULL;
        break;
    case OPTION_BYTES:
        want = kvs_bytes_parse(v, &n) != 0 ? "a size such as 64KiB or 1MiB" : NULL;
        break;
    case OPTION_TTL:
        want = ttl_fault(value);
        break;
    case OPTION_DURATION:
        want = kvs_duration_parse(v, &n) != 0 ? "a time such as 500ms, 30s, 5m or 24h" : NULL;
        break;
    case OPTION_CHOICE:
        want = choice_index(o->value, value) < 0 ? o->value : NULL;
        hint = choice_guess(ctl, o->value, value, guess);
        break;
    case OPTION_CHOICES:
        want = are_choices(ctl, o->value, v) ? NULL : o->value;
        break;
    default:
        break;
    }
    return want == NULL ? DONE
                        : fail(ctl, MISUSED, "%s%s takes %s, not '%s'%s", dashes(o->name), o->name,
                               want, value, hint);
}

/* Names of options do not start with a digit or contain spaces: "-5" and "- milk" are words. */
static int is_option(const char *arg)
{
    char end = arg[strcspn(arg, "= \n")];

    return arg[0] == '-' && arg[1] != '\0' && strchr("0123456789", arg[1]) == NULL && end != ' ' &&
           end != '\n';
}

/* Returns the current command line with `spare` in front of an extra word, such as "--prefix " or
 * "< ". */
static const char *placed(struct ctl *ctl, const char *word, const char *spare)
{
    char *out = textf(ctl, "kvsctl");

    for (int i = 1; i < ctl->line.argc; i++) {
        const char *arg = ctl->line.argv[i];

        out = textf(ctl, "%s %s%s", out, arg == word ? spare : "", quoted(ctl, arg));
    }
    return out;
}

/* Explains how to pass a key or a value that starts with "-". */
static enum outcome advise_word(struct parser *p)
{
    struct line *line = p->line;
    const char *arg = line->argv[p->at];
    size_t min, max;
    int last = p->at + 1;

    command_words(line->command, &min, &max);
    if (line->word_count >= max) {
        return MISUSED;
    }
    while (last < line->argc && !is_option(line->argv[last])) {
        last++;
    }
    explain(p->ctl, textf(p->ctl, "If %s is not an option, put it after --, following all options:",
                          quoted(p->ctl, arg)));
    return last == line->argc ? advise(p->ctl, "%s", placed(p->ctl, arg, "-- "))
                              : advise(p->ctl, "kvsctl %s .. -- %s", name_of(p->ctl, line->command),
                                       line->command->words);
}

static enum outcome unknown_option(struct parser *p, const char *name)
{
    const struct command *c = p->line->command;
    const char *names[80] = {NULL}, *near;
    size_t n = 0;

    if (c == NULL) {
        (void)fail(p->ctl, MISUSED,
                   "there is no global option %s%s. Put the options of a command after the "
                   "command. To list the global options:",
                   dashes(name), name);
        return advise(p->ctl, "kvsctl help options");
    }
    for (const struct option_row *o = c->options; o != NULL && o->name != NULL && n < 60; o++) {
        names[n++] = o->name;
    }
    for (const struct option_row *o = COMMON_OPTIONS; o->name != NULL; o++) {
        names[n++] = o->name;
    }
    near = kvs_nearest(kvs_slice_str(name), names);
    if (near != NULL) {
        (void)fail(p->ctl, MISUSED, "%s has no option %s%s. Did you mean %s%s?", name_of(p->ctl, c),
                   dashes(name), name, dashes(near), near);
    } else {
        (void)fail(p->ctl, MISUSED,
                   "%s has no option %s%s. To list its options:", name_of(p->ctl, c), dashes(name),
                   name);
        advise(p->ctl, "kvsctl %s --help", name_of(p->ctl, c));
    }
    return near == NULL || p->line->argv[p->at][1] != '-' ? advise_word(p) : MISUSED;
}

/* Reads an option. If `value` is NULL, the next argument is the value. */
static enum outcome take_option(struct parser *p, const char *name, const char *value)
{
    struct line *line = p->line;
    const struct option_row *o;
    int any;

    /* An option directly after the noun: the verb was omitted. */
    if (line->command == NULL && line->noun != NULL && option_find(NULL, name) == NULL) {
        line->command = command_first(line->noun);
    }
    any = line->command != NULL && (line->command->flags & COMMAND_ANY_OPTION) != 0;
    o = option_find(line->command, name);
    if (o == NULL && !any) {
        return unknown_option(p, name);
    }
    if (o != NULL && o->value == NULL) {
        if (value != NULL) {
            return fail(p->ctl, MISUSED, "%s%s takes no value", dashes(name), name);
        }
        value = "";
    } else if (value == NULL) {
        if (++p->at == line->argc) {
            return fail(p->ctl, MISUSED, "%s%s needs a value: %s", dashes(name), name,
                        o == NULL ? "VALUE" : o->value);
        }
        value = line->argv[p->at];
    }
    if (line->given_count == OPTIONS_MAX) {
        return fail(p->ctl, MISUSED, "a command can have at most %u options", OPTIONS_MAX);
    }
    line->given[line->given_count++] = (struct given){o == NULL ? name : o->name, value};
    line->wants_help |= o != NULL && strcmp(o->name, "help") == 0;
    return o == NULL ? DONE : check_value(p->ctl, o, value);
}

static enum outcome take_long(struct parser *p, const char *arg)
{
    size_t len = strcspn(arg, "=");
    const char *name = textf(p->ctl, "%.*s", (int)len, arg);

    return take_option(p, name, arg[len] == '=' ? arg + len + 1 : NULL);
}

/* Reads short options, as in -q, -qv, -o json and -ojson. */
static enum outcome take_short(struct parser *p, const char *arg)
{
    enum outcome how = DONE;

    while (how == DONE && *arg != '\0') {
        const char *name = *arg == 'h' ? "help" : textf(p->ctl, "%c", *arg);
        const struct option_row *o = option_find(p->line->command, name);

        arg++;
        if (o != NULL && o->value != NULL && *arg != '\0') {
            return take_option(p, name, arg);
        }
        how = take_option(p, name, NULL);
    }
    return how;
}

/* ---- the whole line -------------------------------------------------------------------------- */

static enum outcome too_many(struct ctl *ctl, size_t max)
{
    const struct line *line = &ctl->line;
    const struct command *c = line->command;
    const char *extra = "";

    if (c->words != NULL && strstr(c->words, "[VALUE]") != NULL) {
        for (size_t i = max - 1; i < line->word_count; i++) {
            extra = textf(ctl, "%s '%s'", extra, line->words[i]);
        }
        return fail(ctl, MISUSED, "one value expected, %zu given:%s. Put it in single quotes.",
                    line->word_count - max + 1, extra);
    }
    (void)fail(ctl, MISUSED, "unexpected '%s': this takes %s", line->words[max],
               max == 0 ? "no arguments" : c->words);
    return c->spare != NULL ? advise(ctl, "%s", placed(ctl, line->words[max], c->spare))
                            : advise(ctl, "kvsctl %s --help", name_of(ctl, c));
}

/* These become parts of a path. An empty one would make it the path of something else. */
static enum outcome check_names(struct ctl *ctl)
{
    static const char *const NAMES[] = {"APPLICATION", "PROFILE", "TABLE", "INDEX",
                                        "SERVER",      "NAME",    NULL};
    const struct line *line = &ctl->line;
    struct kvs_slice rest = kvs_slice_str(line->word_count == 0 ? "" : line->command->words);

    for (size_t i = 0; i < line->word_count && rest.len > 0; i++) {
        int index = kvs_word_index(kvs_list_next(&rest, ' '), NAMES);

        if (index >= 0 && line->words[i][0] == '\0') {
            return fail(ctl, MISUSED, "%s is empty", NAMES[index]);
        }
    }
    return DONE;
}

/* For other options, the last one counts. A condition must not be dropped in that way. */
static enum outcome check_once(struct ctl *ctl, const char *name, const char *advice)
{
    size_t at = 0;

    if (option_next(ctl, name, &at) != NULL && option_next(ctl, name, &at) != NULL) {
        return fail(ctl, MISUSED, "--%s is given twice. %s", name, advice);
    }
    return DONE;
}

static enum outcome check_words(struct ctl *ctl)
{
    const struct line *line = &ctl->line;
    const struct command *c = line->command;
    size_t min, max;
    const char *missing = c->words == NULL ? "" : c->words;

    command_words(c, &min, &max);
    if (line->word_count > max) {
        return too_many(ctl, max);
    }
    if (line->word_count < min) {
        for (size_t i = 0; i < line->word_count; i++) {
            missing += strcspn(missing, " ");
            missing += strspn(missing, " ");
        }
        (void)fail(ctl, MISUSED, "%.*s is missing:", (int)strcspn(missing, " ."), missing);
        return advise(ctl, "kvsctl %s %s", name_of(ctl, c), c->words);
    }
    return check_names(ctl);
}

static enum outcome settle(struct ctl *ctl)
{
    struct line *line = &ctl->line;

    if (line->wants_help) {
        return DONE;
    }
    if (line->noun == NULL && fails_as_json(ctl)) {
        (void)fail(ctl, MISUSED, "a command is missing. To list all:");
        return advise(ctl, "kvsctl --help");
    }
    if (line->noun == NULL) {
        help_top(stderr);
        return MISUSED;
    }
    if (line->command == NULL) {
        line->command = command_first(line->noun);
    }
    if (line->command == NULL) {
        (void)fail(ctl, MISUSED, "%s needs a verb:", line->noun);
        return show_verbs(ctl, line->noun);
    }
    if (check_once(ctl, "where", "Join the filters with &&") != DONE ||
        check_once(ctl, "select", "Join the paths with commas") != DONE) {
        return MISUSED;
    }
    return check_words(ctl);
}

static void take_common(struct ctl *ctl)
{
    uint64_t color = option_number(ctl, "color", 0); /* auto, always, never */

    ctl->output_given = option_set(ctl, "o");
    ctl->output = (enum output_form)option_number(ctl, "o", ctl->output);
    if (color != 0) {
        ctl->out_color = ctl->err_color = color == 1;
    }
    ctl->quiet = option_set(ctl, "q");
    ctl->verbose = option_set(ctl, "v");
    ctl->timeout_ms = option_number(ctl, "timeout", 10000);
}

/* Looks for -o json before the command line is parsed, so that errors are also printed as JSON. */
static int asks_for_json(int argc, char **argv)
{
    for (int i = 1; i < argc && strcmp(argv[i], "--") != 0; i++) {
        int is_option = strcmp(argv[i], "-o") == 0 || strcmp(argv[i], "--output") == 0;

        if (strcmp(argv[i], "-ojson") == 0 || strcmp(argv[i], "--output=json") == 0 ||
            (is_option && i + 1 < argc && strcmp(argv[i + 1], "json") == 0)) {
            return 1;
        }
    }
    return 0;
}

enum outcome line_parse(struct ctl *ctl, int argc, char **argv)
{
    struct parser p = {.ctl = ctl, .line = &ctl->line, .at = 1};
    enum outcome how = DONE;
    enum output_form guessed = ctl->output;

    ctl->output_given = asks_for_json(argc, argv);
    ctl->output = ctl->output_given ? OUTPUT_JSON : guessed;
    ctl->line.argc = argc;
    ctl->line.argv = argv;
    for (; how == DONE && p.at < argc; p.at++) {
        const char *arg = argv[p.at];

        if (p.ended || !is_option(arg)) {
            how = take_word(&p, arg);
        } else if (strcmp(arg, "--") == 0) {
            p.ended = 1;
        } else {
            how = arg[1] == '-' ? take_long(&p, arg + 2) : take_short(&p, arg + 1);
        }
    }
    if (how != DONE) {
        return how;
    }
    ctl->output = guessed;
    take_common(ctl);
    return settle(ctl);
}

/* ---- access to options ----------------------------------------------------------------------- */

const char *option_text(const struct ctl *ctl, const char *name)
{
    for (size_t i = ctl->line.given_count; i > 0; i--) {
        if (strcmp(ctl->line.given[i - 1].name, name) == 0) {
            return ctl->line.given[i - 1].value;
        }
    }
    return NULL;
}

int option_set(const struct ctl *ctl, const char *name)
{
    return option_text(ctl, name) != NULL;
}

const char *option_next(const struct ctl *ctl, const char *name, size_t *at)
{
    while (*at < ctl->line.given_count) {
        const struct given *g = &ctl->line.given[(*at)++];

        if (strcmp(g->name, name) == 0) {
            return g->value;
        }
    }
    return NULL;
}

uint64_t option_number(const struct ctl *ctl, const char *name, uint64_t otherwise)
{
    const char *value = option_text(ctl, name);
    const struct option_row *o = option_find(ctl->line.command, name);
    uint64_t n = otherwise;

    if (value == NULL || o == NULL) {
        return otherwise;
    }
    if (o->type == OPTION_TTL && strcmp(value, "none") == 0) {
        return KVS_TTL_NONE;
    }
    if (o->type == OPTION_CHOICE) {
        return (uint64_t)choice_index(o->value, value);
    }
    (void)(o->type == OPTION_NUMBER  ? kvs_u64_parse(kvs_slice_str(value), &n)
           : o->type == OPTION_BYTES ? kvs_bytes_parse(kvs_slice_str(value), &n)
                                     : kvs_duration_parse(kvs_slice_str(value), &n));
    return n;
}
