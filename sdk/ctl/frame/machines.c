/* SPDX-License-Identifier: MIT
 *
 * Where a command expects the id of a server, the name of its machine will do. That is the host in
 * the server's address, with or without its domain. An id always goes first. */
#include <ctype.h>
#include <strings.h>

#include "frame/ctl.h"
#include "kvs/url.h"

#define LOOK_MS 1000u

struct servers {
    int are_fetched;
    const json_t *nodes, *members;
};

/* `address` is a URL, or host:port. */
static int is_on(const char *address, const char *machine)
{
    struct kvs_slice host = kvs_url_split(address).host;
    size_t len = strlen(machine);

    if (host.len < len || strncasecmp(host.ptr, machine, len) != 0) {
        return 0;
    }
    return host.len == len || (host.ptr[len] == '.' && !isdigit((unsigned char)host.ptr[0]));
}

static void servers_add(json_t *found, const json_t *servers, const char *machine)
{
    const json_t *server, *url;
    size_t i, k;

    json_array_foreach(servers, i, server)
    {
        int is_there = is_on(s_of(server, "address"), machine);

        json_array_foreach(json_object_get(server, "endpoints"), k, url)
        {
            is_there |= json_is_string(url) && is_on(json_string_value(url), machine);
        }
        if (is_there && find_in(found, "id", s_of(server, "id")) == NULL) {
            (void)json_array_append(found, json_array_get(servers, i));
        }
    }
}

static int is_named(const struct ctl *ctl, const char *noun, const char *verb)
{
    const struct command *c = ctl->line.command;

    return strcmp(c->noun, noun) == 0 &&
           (verb == NULL || (c->verb != NULL && strcmp(c->verb, verb) == 0));
}

/* A command that is repeated must not hit the successor of a server that had this id. In
 * doubt, it is taken for such an id. */
static int was_removed(struct ctl *ctl, const char *id)
{
    const struct kvs_ask ask = {.path = path_of(ctl, "/v1/nodes/%s", id)};
    struct kvs_result *r = ctl_run(ctl, &ask);
    int was = r->status != 404 || strstr(r->detail, "it was removed") != NULL;

    kvs_result_free(r);
    return was;
}

/* Returns `word` unless it names a machine; NULL after failing. */
static const char *id_of(struct ctl *ctl, struct servers *s, const char *word)
{
    int wants_member = is_named(ctl, "quorum", NULL);
    int wants_any = is_named(ctl, "nodes", "can-stop") || is_named(ctl, "encryption", NULL);
    json_t *found;

    if (!s->are_fetched) {
        s->are_fetched = 1;
        s->nodes = json_object_get(ctl_peek(ctl, NULL, "/v1/nodes", LOOK_MS), "nodes");
    }
    if (s->nodes == NULL || word[0] == '\0' || find_in(s->nodes, "id", word) != NULL) {
        return word;
    }
    s->members = json_object_get(ctl_peek(ctl, NULL, "/v1/quorum", LOOK_MS), "members");
    if (s->members == NULL || find_in(s->members, "id", word) != NULL) {
        return word;
    }
    found = json_array();
    (void)json_array_append_new(ctl->documents, found);
    servers_add(found, wants_member ? NULL : s->nodes, word);
    servers_add(found, wants_member || wants_any ? s->members : NULL, word);
    if (json_array_size(found) == 0 || was_removed(ctl, word)) {
        return word;
    }
    if (json_array_size(found) > 1) {
        (void)fail(ctl, MISSING, "the machine %s has several servers. Use their ids: %s", word,
                   list_text(ctl, found, "id", ", "));
        return NULL;
    }
    return s_of(json_array_get(found, 0), "id");
}

/* The same for a list with commas. */
static const char *ids_of(struct ctl *ctl, struct servers *s, const char *words)
{
    const char *ids = "";

    for (struct kvs_slice left = kvs_slice_str(words); left.len > 0;) {
        struct kvs_slice word = kvs_list_next(&left, ',');
        const char *id = id_of(ctl, s, textf(ctl, "%.*s", (int)word.len, word.ptr));

        if (id == NULL) {
            return NULL;
        }
        ids = textf(ctl, "%s%s%s", ids, ids[0] == '\0' ? "" : ",", id);
    }
    return ids[0] == '\0' ? words : ids;
}

static int stands_for_server(struct kvs_slice usage)
{
    static const char *const USAGES[] = {"SERVER",    "SERVER..", "[SERVER]", "[SERVER..]",
                                         "SERVER,..", "FROM",     "TO",       NULL};

    return kvs_word_index(usage, USAGES) >= 0;
}

static int words_resolve(struct ctl *ctl, struct servers *s)
{
    struct line *line = &ctl->line;
    struct kvs_slice rest = kvs_slice_str(line->word_count == 0 ? "" : line->command->words);
    struct kvs_slice usage = rest;

    for (size_t i = 0; i < line->word_count; i++) {
        usage = rest.len > 0 ? kvs_list_next(&rest, ' ') : usage;
        if (stands_for_server(usage)) {
            line->words[i] = id_of(ctl, s, line->words[i]);
        }
        if (line->words[i] == NULL) {
            return 0;
        }
    }
    return 1;
}

static int options_resolve(struct ctl *ctl, struct servers *s)
{
    struct line *line = &ctl->line;

    for (const struct option_row *o = line->command->options; o != NULL && o->name != NULL; o++) {
        for (size_t i = 0; o->value != NULL && i < line->given_count; i++) {
            struct given *g = &line->given[i];

            if (strcmp(g->name, o->name) == 0 && stands_for_server(kvs_slice_str(o->value))) {
                g->value = ids_of(ctl, s, g->value);
            }
            if (g->value == NULL) {
                return 0;
            }
        }
    }
    return 1;
}

enum outcome machines_resolve(struct ctl *ctl)
{
    struct servers s = {0};

    /* The server of `quorum add` is new, and FROM and TO of `config` are labels. */
    if (is_named(ctl, "quorum", "add") || is_named(ctl, "config", NULL)) {
        return DONE;
    }
    return words_resolve(ctl, &s) && options_resolve(ctl, &s) ? DONE : ctl->outcome;
}
