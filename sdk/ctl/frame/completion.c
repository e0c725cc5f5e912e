/* SPDX-License-Identifier: MIT
 *
 * Completion of command lines. Shells call `kvsctl complete-words WORD..` with the word being typed
 * as the last one. Candidates are printed one per line. If a server must be asked for candidates,
 * it has 300 ms to respond. */
#include <stdlib.h>

#include "completion_scripts.h"
#include "frame/ctl.h"

#define SERVER_MS 300u

/* Prints a candidate if it matches. In "--context=no", only the part after = is completed. `begin`
 * is what was typed so far. */
static void offer(const char *begin, const char *word)
{
    const char *is = *begin == '-' ? strchr(begin, '=') : NULL;
    size_t kept = is == NULL ? 0 : (size_t)(is + 1 - begin);

    if (strncmp(word, begin + kept, strlen(begin + kept)) == 0) {
        (void)printf("%.*s%s\n", (int)kept, begin, word);
    }
}

/* Completes a noun or, if `noun` is given, one of its verbs. */
static void offer_commands(const char *begin, const char *noun)
{
    const char *said = ""; /* the last noun, to avoid repeating it */
    const struct command *c;

    for (size_t i = 0; (c = command_at(i)) != NULL; i++) {
        if (noun != NULL && c->verb != NULL && strcmp(c->noun, noun) == 0) {
            offer(begin, c->verb);
        } else if (noun == NULL && (c->flags & COMMAND_HIDDEN) == 0 && strcmp(c->noun, said) != 0) {
            offer(begin, c->noun);
            said = c->noun;
        }
    }
}

static void offer_choices(struct ctl *ctl, const char *begin, const char *choices)
{
    struct kvs_slice left = kvs_slice_str(choices);

    while (left.len > 0) {
        offer(begin, kvs_arena_strdup(&ctl->arena, kvs_list_next(&left, '|')));
    }
}

static void offer_options(struct ctl *ctl, const char *begin, const struct option_row *rows)
{
    for (; rows != NULL && rows->name != NULL; rows++) {
        if (rows->name[0] >= 'a') { /* excludes NAME, which represents any name */
            offer(begin, textf(ctl, "%s%s", dashes(rows->name), rows->name));
        }
    }
}

/* Completes names of tables, servers and so on, according to the word shown in the help. */
static void offer_things(struct ctl *ctl, const char *begin, const char *kind, size_t len)
{
    static const struct {
        const char *kind, *path, *list, *name;
    } THINGS[] = {
        {"TABLE", "/v1/tables", "tables", "name"}, {"PARTITION", "/v1/tables", "tables", "name"},
        {"SERVER", "/v1/nodes", "nodes", "id"},    {"FROM", "/v1/nodes", "nodes", "id"},
        {"TO", "/v1/nodes", "nodes", "id"},        {"JOB", "/v1/jobs", "jobs", "id"}};
    size_t k, i;
    const json_t *o;

    for (k = 0; k < KVS_ARRAY_COUNT(THINGS); k++) {
        if (kvs_slice_eq_str(kvs_slice(kind, len), THINGS[k].kind)) {
            break;
        }
    }
    ctl->timeout_ms = SERVER_MS;
    if (k == KVS_ARRAY_COUNT(THINGS) || session_open(ctl) != DONE) {
        return;
    }
    json_array_foreach(
        json_object_get(ctl_peek(ctl, NULL, THINGS[k].path, SERVER_MS), THINGS[k].list), i, o)
    {
        const char *name = *THINGS[k].kind == 'J' ? textf(ctl, "%" PRIu64, u_of(o, "id"))
                                                  : s_of(o, THINGS[k].name);

        for (uint64_t n = 0; *THINGS[k].kind == 'P' && n < u_of(o, "partitions"); n++) {
            offer(begin, textf(ctl, "%s/%" PRIu64, name, n));
        }
        if (*THINGS[k].kind != 'P') {
            offer(begin, name);
        }
    }
}

/* Completes the n-th word after the command, such as KEY of "TABLE KEY [VALUE]". In "KEY..", the
 * last word may be repeated. */
static void offer_word(struct ctl *ctl, const struct command *c, size_t n, const char *begin)
{
    const char *p = c->words == NULL ? "" : c->words;

    for (; n > 0 && *p != '\0'; n--) {
        const char *many = strstr(p, "..");

        if (many != NULL && many < p + strcspn(p, " ")) {
            break;
        }
        p += strcspn(p, " ");
        p += strspn(p, " ");
    }
    p += *p == '[';
    if (strchr(p, '|') != NULL) {
        offer_choices(ctl, begin, p);
    } else if (*p != '\0') {
        offer_things(ctl, begin, p, strcspn(p, " ].:"));
    }
}

/* Applies an option of the line being completed, because it may choose the cluster. */
static void give(struct line *line, const struct option_row *o, const char *value)
{
    if (line->given_count < OPTIONS_MAX) {
        line->given[line->given_count++] = (struct given){o->name, value};
    }
}

/* Finds an option as it was typed: "-o", "--context", "--context=north-1". Returns NULL if there is
 * none. */
static const struct option_row *option_typed(const struct command *c, const char *w)
{
    char name[64];

    w += strspn(w, "-");
    (void)snprintf(name, sizeof name, "%.*s", (int)strcspn(w, "="), w);
    return option_find(c, name);
}

/* Reads the words before the one being typed. Returns the command, how many of its words are
 * complete, and an option that still needs its value. */
static const struct command *before(struct line *line, const char **ret_noun, size_t *ret_n,
                                    const struct option_row **ret_option)
{
    const struct command *c = NULL;

    *ret_noun = NULL;
    *ret_n = 0;
    *ret_option = NULL;
    for (size_t i = 0; i + 1 < line->word_count; i++) {
        const char *w = line->words[i];

        if (*ret_option != NULL) {
            give(line, *ret_option, w);
            *ret_option = NULL;
        } else if (*w == '-') {
            const struct option_row *o = option_typed(c, w);
            const char *is = strchr(w, '=');

            if (o != NULL && is != NULL) {
                give(line, o, is + 1);
            } else if (o != NULL && o->value != NULL) {
                *ret_option = o;
            }
        } else if (*ret_noun == NULL && strcmp(w, "help") == 0) {
            continue;
        } else if (*ret_noun == NULL) {
            *ret_noun = w;
            c = command_find(w, NULL);
        } else if (c == NULL) {
            c = command_find(*ret_noun, w);
            if (c == NULL) {
                c = command_first(*ret_noun);
                *ret_n = 1;
            }
        } else {
            ++*ret_n;
        }
    }
    return c;
}

enum outcome complete_run(struct ctl *ctl)
{
    struct line *line = &ctl->line;
    const char *begin = line->words[line->word_count - 1], *noun;
    const struct option_row *option;
    size_t n;
    const struct command *c = before(line, &noun, &n, &option);

    if (option == NULL && *begin == '-' && strchr(begin, '=') != NULL) {
        option = option_typed(c, begin);
    }
    if (option != NULL) {
        if (strcmp(option->name, "context") == 0) {
            for (const char *const *name = contexts_names(ctl); *name != NULL; name++) {
                offer(begin, *name);
            }
        } else if (option->type == OPTION_CHOICE || option->type == OPTION_CHOICES) {
            offer_choices(ctl, begin, option->value);
        }
    } else if (*begin == '-') {
        offer_options(ctl, begin, c == NULL ? NULL : c->options);
        offer_options(ctl, begin, COMMON_OPTIONS);
    } else if (c == NULL) {
        offer_commands(begin, noun);
    } else {
        offer_word(ctl, c, n, begin);
    }
    return DONE;
}

enum outcome completion_run(struct ctl *ctl)
{
    const char *shell = ctl->line.words[0];

    if (strcmp(shell, "bash") == 0) {
        (void)fputs(COMPLETION_BASH, stdout);
    } else if (strcmp(shell, "zsh") == 0) {
        (void)fputs(COMPLETION_ZSH, stdout);
    } else if (strcmp(shell, "fish") == 0) {
        (void)fputs(COMPLETION_FISH, stdout);
    } else {
        return fail(ctl, MISUSED, "completion is available for bash, zsh and fish, not for '%s'",
                    shell);
    }
    return DONE;
}
