/* SPDX-License-Identifier: MIT
 *
 * All commands, and suggestions for unknown ones. */
#include <assert.h>

#include "frame/ctl.h"

extern const struct command CLUSTER_COMMANDS[], TOP_COMMANDS[], OUTAGES_COMMANDS[],
    ITEMS_COMMANDS[], TRANSACT_COMMANDS[], QUERY_COMMANDS[], TABLES_COMMANDS[], EXPORT_COMMANDS[],
    IMPORT_COMMANDS[], BACKUP_COMMANDS[], RESTORE_COMMANDS[], ARCHIVE_COMMANDS[],
    ENCRYPTION_COMMANDS[], NODES_COMMANDS[], QUORUM_COMMANDS[], PARTITIONS_COMMANDS[],
    JOBS_COMMANDS[], SETTINGS_COMMANDS[], TOKENS_COMMANDS[], LOGIN_COMMANDS[], CONFIG_COMMANDS[],
    PLUGINS_COMMANDS[], SNAPSHOT_COMMANDS[], BENCH_COMMANDS[], CHECK_COMMANDS[], LOCK_COMMANDS[],
    REDIS_COMMANDS[], WATCH_COMMANDS[], SETUP_COMMANDS[], LOCAL_COMMANDS[];

const struct command *const COMMANDS[] = {CLUSTER_COMMANDS,
                                          TOP_COMMANDS,
                                          OUTAGES_COMMANDS,
                                          ITEMS_COMMANDS,
                                          TRANSACT_COMMANDS,
                                          QUERY_COMMANDS,
                                          TABLES_COMMANDS,
                                          EXPORT_COMMANDS,
                                          IMPORT_COMMANDS,
                                          BACKUP_COMMANDS,
                                          RESTORE_COMMANDS,
                                          ARCHIVE_COMMANDS,
                                          ENCRYPTION_COMMANDS,
                                          REDIS_COMMANDS,
                                          SETUP_COMMANDS,
                                          NODES_COMMANDS,
                                          QUORUM_COMMANDS,
                                          PARTITIONS_COMMANDS,
                                          JOBS_COMMANDS,
                                          SETTINGS_COMMANDS,
                                          TOKENS_COMMANDS,
                                          LOGIN_COMMANDS,
                                          CONFIG_COMMANDS,
                                          PLUGINS_COMMANDS,
                                          SNAPSHOT_COMMANDS,
                                          BENCH_COMMANDS,
                                          CHECK_COMMANDS,
                                          LOCK_COMMANDS,
                                          WATCH_COMMANDS,
                                          LOCAL_COMMANDS,
                                          NULL};

const struct option_row COMMON_OPTIONS[] = {
    {"endpoint", "URL,..", "one or more servers of the cluster", OPTION_TEXT},
    {"context", "NAME", "a cluster from ~/.config/kvs.yaml", OPTION_TEXT},
    {"token-file", "FILE", "use the token in this file", OPTION_TEXT},
    {"o", "table|json|name", "format; default: table on a terminal, else json", OPTION_CHOICE},
    {"all", NULL, "show all rows of long tables", OPTION_FLAG},
    {"q", NULL, "no progress and no confirmations", OPTION_FLAG},
    {"v", NULL, "log each request with its duration and ID", OPTION_FLAG},
    {"timeout", "10s", "give up after this time, retries included", OPTION_DURATION},
    {"color", "auto|always|never", "when to use colors; NO_COLOR=1 also works", OPTION_CHOICE},
    {"help", NULL, "show help for the command, with examples", OPTION_FLAG},
    {NULL, NULL, NULL, 0},
};

/* ---- look-ups -------------------------------------------------------------------------------- */

const struct command *command_at(size_t i)
{
    for (const struct command *const *list = COMMANDS; *list != NULL; list++) {
        for (const struct command *c = *list; c->noun != NULL; c++) {
            if (i-- == 0) {
                return c;
            }
        }
    }
    return NULL;
}

static const struct command *find(const char *noun, const char *verb, uint32_t flags)
{
    const struct command *c;

    for (size_t i = 0; (c = command_at(i)) != NULL; i++) {
        int same = verb == NULL ? c->verb == NULL || (c->flags & flags) != 0
                                : c->verb != NULL && strcmp(c->verb, verb) == 0;

        if (same && strcmp(c->noun, noun) == 0) {
            return c;
        }
    }
    return NULL;
}

const struct command *command_find(const char *noun, const char *verb)
{
    return find(noun, verb, 0);
}

const struct command *command_first(const char *noun)
{
    return find(noun, NULL, COMMAND_FIRST);
}

int command_noun_known(const char *noun)
{
    const struct command *c;

    for (size_t i = 0; (c = command_at(i)) != NULL; i++) {
        if ((c->flags & COMMAND_HIDDEN) == 0 && strcmp(c->noun, noun) == 0) {
            return 1;
        }
    }
    return 0;
}

const struct option_row *option_find(const struct command *c, const char *name)
{
    static const struct {
        const char *name, *is;
    } LONG[] = {{"output", "o"}, {"quiet", "q"}, {"verbose", "v"}};
    const struct option_row *const lists[] = {c == NULL ? NULL : c->options, COMMON_OPTIONS};

    for (size_t i = 0; i < KVS_ARRAY_COUNT(LONG); i++) {
        name = strcmp(LONG[i].name, name) == 0 ? LONG[i].is : name;
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(lists); i++) {
        for (const struct option_row *o = lists[i]; o != NULL && o->name != NULL; o++) {
            if (strcmp(o->name, name) == 0) {
                return o;
            }
        }
    }
    return NULL;
}

void command_words(const struct command *c, size_t *ret_min, size_t *ret_max)
{
    const char *p = c->words == NULL ? "" : c->words;

    *ret_min = *ret_max = 0;
    while (*p != '\0') {
        size_t len = strcspn(p, " ");
        int many = len >= 2 && strstr(p, "..") != NULL && strstr(p, "..") < p + len;

        *ret_min += *p != '[';
        *ret_max = many ? WORDS_MAX : *ret_max + 1;
        p += len + strspn(p + len, " ");
    }
}

/* ---- suggestions ----------------------------------------------------------------------------- */

/* Returns the most similar word, or NULL. The first letter must be the same, because "mugins" does
 * not mean "plugins". */
static const char *typo_of(const char *word, const char *const *words)
{
    const char *near = kvs_nearest(kvs_slice_str(word), words);

    return near == NULL || *near != *word ? NULL : near;
}

/* Verbs with a similar meaning. For an unknown verb, the first one in its group that exists for the
 * noun is suggested. */
static const char *const VERB_GROUPS[][10] = {
    {"create", "add", "put", "make", "new"},
    {"delete", "remove", "drop", "rm", "del", "destroy"},
    {"list", "ls", "all"},
    {"show", "get", "describe", "info", "view"},
    {"change", "put", "set", "alter", "edit", "update", "write"},
    {"get", "read", "fetch", "cat"},
    {"query", "find", "search", "select"},
    {"cancel", "stop", "abort", "kill"},
    {"touch", "expire", "renew", "persist"},
    {"move", "reassign"},
    {"elect", "rebalance", "balance"},
    {"transfer", "stepdown", "step-down"},
    {"drain", "cordon", "decommission"},
    {"undrain", "uncordon"},
    {"can-stop", "ok-to-stop"},
    {"status", "health", "info", "show"},
};

static const struct {
    const char *word, *noun, *verb;
} FIRST_WORDS[] = {
    {"set", "items", "put"},
    {"put", "items", "put"},
    {"write", "items", "put"},
    {"patch", "items", "patch"},
    {"incr", "items", "add"},
    {"expire", "items", "touch"},
    {"touch", "items", "touch"},
    {"get", "items", "get"},
    {"read", "items", "get"},
    {"del", "items", "delete"},
    {"delete", "items", "delete"},
    {"rm", "items", "delete"},
    {"scan", "items", "list"},
    {"keys", "items", "list"},
    {"query", "items", "query"},
    {"ls", "tables", "list"},
    {"list", "tables", "list"},
    {"create", "tables", "create"},
    {"drop", "tables", "delete"},
    {"status", "cluster", "status"},
    {"health", "cluster", "status"},
    {"info", "cluster", "status"},
    {"ping", "cluster", "status"},
    {"dump", "export", NULL},
    {"load", "import", NULL},
    {"save", "snapshot", NULL},
    {"benchmark", "bench", NULL},
    {"monitor", "top", NULL},
    {"stats", "top", NULL},
    {"servers", "nodes", "list"},
    {"server", "nodes", "list"},
    {"members", "quorum", "list"},
    {"replicas", "partitions", "list"},
    {"move", "partitions", "move"},
    {"drain", "nodes", "drain"},
    {"configuration", "settings", "list"},
    {"collections", "tables", "list"},
    {"databases", "tables", "list"},
};

static const struct command *verb_meant(const char *noun, const char *verb)
{
    const char *verbs[32] = {NULL}, *near;
    const struct command *c;
    size_t n = 0;

    for (size_t g = 0; g < KVS_ARRAY_COUNT(VERB_GROUPS); g++) {
        const char *const *group = VERB_GROUPS[g];
        int in = 0;

        for (size_t i = 0; i < KVS_ARRAY_COUNT(VERB_GROUPS[g]) && group[i] != NULL; i++) {
            in |= strcmp(group[i], verb) == 0;
        }
        for (size_t i = 0; in && i < KVS_ARRAY_COUNT(VERB_GROUPS[g]) && group[i] != NULL; i++) {
            c = command_find(noun, group[i]);
            if (c != NULL) {
                return c;
            }
        }
    }
    for (size_t i = 0; (c = command_at(i)) != NULL; i++) {
        if (c->verb != NULL && strcmp(c->noun, noun) == 0 && n + 1 < KVS_ARRAY_COUNT(verbs)) {
            verbs[n++] = c->verb;
        }
    }
    near = typo_of(verb, verbs);
    return near == NULL ? NULL : command_find(noun, near);
}

static const char *noun_meant(const char *word)
{
    const char *nouns[64] = {NULL};
    const struct command *c;
    size_t n = 0;

    for (size_t i = 0; (c = command_at(i)) != NULL; i++) {
        if ((c->flags & COMMAND_HIDDEN) == 0 && n + 1 < KVS_ARRAY_COUNT(nouns)) {
            nouns[n++] = c->noun;
        }
    }
    return typo_of(word, nouns);
}

/* Finds the command for a noun and a name without a verb, as in "tables notes". */
static const struct command *named(const char *noun)
{
    const struct command *c = command_first(noun);
    size_t min, max;

    if (c == NULL) {
        return NULL;
    }
    command_words(c, &min, &max);
    return max > 0 ? c : command_find(noun, "show");
}

const struct command *command_meant(const char *first, const char *second, size_t *ret_used)
{
    const char *noun = command_noun_known(first) ? first : NULL;
    const struct command *c;

    assert(first != NULL);
    *ret_used = 1;
    for (size_t i = 0; noun == NULL && i < KVS_ARRAY_COUNT(FIRST_WORDS); i++) {
        if (strcmp(FIRST_WORDS[i].word, first) == 0) {
            return command_find(FIRST_WORDS[i].noun, FIRST_WORDS[i].verb);
        }
    }
    noun = noun == NULL ? noun_meant(first) : noun;
    if (noun == NULL) {
        return NULL;
    }
    c = second == NULL ? NULL : command_find(noun, second);
    c = c == NULL && second != NULL ? verb_meant(noun, second) : c;
    if (c != NULL) {
        *ret_used = 2;
        return c;
    }
    return second == NULL ? command_first(noun) : named(noun);
}
