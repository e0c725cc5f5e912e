/* SPDX-License-Identifier: MIT
 *
 * kvsctl quorum: the metadata servers. */
#include "cluster/cluster.h"

#define LOOK_MS 1000u

static const char *role_of(const json_t *quorum, const json_t *m)
{
    return strcmp(s_of(m, "id"), s_of(quorum, "leader")) == 0 ? "leader"
           : strcmp(s_of(m, "role"), "voter") == 0            ? "follower"
                                                              : s_of(m, "role");
}

static int answers(const json_t *quorum, const json_t *m)
{
    return json_is_true(json_object_get(m, "online")) ||
           strcmp(s_of(m, "id"), s_of(quorum, "id")) == 0;
}

/* Takes the next URL from a list of endpoints. */
static const char *endpoint_next(struct ctl *ctl, struct kvs_slice *left)
{
    struct kvs_slice one = kvs_list_next(left, ',');

    return textf(ctl, "%s%.*s", memchr(one.ptr, '/', one.len) == NULL ? "http://" : "",
                 (int)one.len, one.ptr);
}

static int is_stalled(const json_t *m)
{
    return json_is_true(json_object_get(m, "stalled"));
}

/* Returns what this member reports about itself, or NULL if it does not respond. Also tries the
 * endpoints that the user has given, because the cluster might not know the address of a new member
 * yet. *ret_server becomes the address that has responded. */
static const json_t *told_by(struct ctl *ctl, const char *id, const char **ret_server)
{
    const json_t *o = ctl_peek(ctl, id, "/v1/quorum", LOOK_MS);
    const char *server = id;

    for (struct kvs_slice left = kvs_slice_str(ctl->endpoints); o == NULL && left.len > 0;) {
        server = endpoint_next(ctl, &left);
        o = ctl_peek(ctl, server, "/v1/quorum", LOOK_MS);
        o = strcmp(s_of(o, "id"), id) == 0 ? o : NULL;
    }
    if (ret_server != NULL) {
        *ret_server = server;
    }
    return o;
}

const char *quorum_server(struct ctl *ctl, const char *id)
{
    const char *server;

    return told_by(ctl, id, &server) == NULL ? NULL : server;
}

static int is_from_leader(const json_t *quorum)
{
    return has(quorum, "leader") && strcmp(s_of(quorum, "leader"), s_of(quorum, "id")) == 0;
}

/* Returns the report of the leader that one of the user's endpoints knows, or NULL. */
static const json_t *told_by_any(struct ctl *ctl, const char **ret_server)
{
    struct kvs_slice left = kvs_slice_str(ctl->endpoints);

    while (left.len > 0) {
        const json_t *o = ctl_peek(ctl, endpoint_next(ctl, &left), "/v1/quorum", LOOK_MS);

        o = has(o, "leader") ? told_by(ctl, s_of(o, "leader"), ret_server) : NULL;
        if (is_from_leader(o)) {
            return o;
        }
    }
    return NULL;
}

const json_t *quorum_look(struct ctl *ctl, const char **ret_server)
{
    json_t *quorum = ctl_get(ctl, "/v1/quorum"), *m;
    const char *leader = s_of(quorum, "leader");
    const json_t *better;
    size_t i;

    *ret_server = NULL;
    if (quorum == NULL || strcmp(leader, s_of(quorum, "id")) == 0) {
        return quorum;
    }
    better = *leader == '\0' ? NULL : told_by(ctl, leader, NULL);
    if (better != NULL) {
        return better;
    }
    /* The others may have a leader: this server may be cut off, removed, or not admitted yet. */
    json_array_foreach(json_object_get(quorum, "members"), i, m)
    {
        better = strcmp(s_of(m, "id"), s_of(quorum, "id")) == 0
                     ? quorum
                     : told_by(ctl, s_of(m, "id"), ret_server);
        if (is_from_leader(better)) {
            return better;
        }
        (void)json_object_set_new(m, "online", json_boolean(better != NULL));
    }
    better = json_array_size(json_object_get(quorum, "members")) > 0 ? NULL
                                                                     : told_by_any(ctl, ret_server);
    *ret_server = better != NULL ? *ret_server : NULL;
    return better != NULL ? better : quorum;
}

void quorum_count(const json_t *quorum, uint64_t *ret_voters, uint64_t *ret_online)
{
    size_t i;
    const json_t *m;

    *ret_voters = *ret_online = 0;
    json_array_foreach(json_object_get(quorum, "members"), i, m)
    {
        if (strcmp(s_of(m, "role"), "voter") == 0) {
            ++*ret_voters;
            *ret_online += answers(quorum, m) && !is_stalled(m);
        }
    }
}

static void put_sentence(struct ctl *ctl, const json_t *quorum, uint64_t voters, uint64_t online)
{
    uint64_t spare = online > voters / 2 ? online - voters / 2 - 1 : 0;

    (void)printf("%s: ", cluster_name(ctl));
    if (!has(quorum, "leader")) {
        (void)printf("no leader, %" PRIu64 " of %" PRIu64 " metadata servers respond.\n", online,
                     voters);
    } else if (voters == 1) {
        (void)printf("one metadata server, without a spare.\n");
    } else if (online == voters) {
        (void)printf("all %" PRIu64 " metadata servers are up; %s can fail without an outage.\n",
                     voters, count_word(ctl, spare));
    } else {
        (void)printf("%" PRIu64 " of %" PRIu64
                     " metadata servers are up; %s of them can fail without an outage.\n",
                     online, voters, count_word(ctl, spare));
    }
}

static enum outcome list_run(struct ctl *ctl)
{
    const char *server;
    const json_t *quorum = quorum_look(ctl, &server), *m;
    uint64_t voters, online, last = u_of(quorum, "last_index");
    struct table t;
    size_t i;

    if (put_response(ctl, json_object_get(quorum, "members"), "id")) {
        return ctl->outcome;
    }
    table_begin(&t, ctl, "SERVER|ROLE|>TERM|>LAST ENTRY|>BEHIND|VERSION");
    json_array_foreach(json_object_get(quorum, "members"), i, m)
    {
        const char *role = role_of(quorum, m);
        int here = answers(quorum, m), leads = strcmp(role, "leader") == 0;
        uint64_t at = leads ? last : u_of(m, "match_index");

        TABLE_ROW(&t, here && !is_stalled(m) ? ' ' : '!', s_of(m, "id"),
                  !here           ? "not responding"
                  : is_stalled(m) ? "stalled"
                                  : role,
                  number_text(ctl, u_of(quorum, "term")), number_text(ctl, at),
                  leads ? "" : number_text(ctl, last > at ? last - at : 0),
                  has(m, "version") ? s_of(m, "version") : NULL);
    }
    quorum_count(quorum, &voters, &online);
    put_sentence(ctl, quorum, voters, online);
    table_print_below(&t);
    return DONE;
}

/* ---- changes --------------------------------------------------------------------------------- */

static enum outcome changed(struct ctl *ctl, const json_t *quorum, const char *what, const char *id)
{
    if (!put_response(ctl, json_object_get(quorum, "members"), "id")) {
        tell(ctl, "%s %s", what, id);
    }
    return ctl->outcome;
}

static enum outcome add_run(struct ctl *ctl)
{
    const char *id = ctl->line.words[0], *role = option_text(ctl, "role");
    json_t *body = json_pack("{s:s, s:s, s:s}", "id", id, "address", ctl->line.words[1], "role",
                             role == NULL ? "voter" : role);

    ctl->act = textf(ctl, "%s was added", id);
    return changed(ctl, ctl_send(ctl, "POST", "/v1/quorum/members", body), "added", id);
}

static enum outcome remove_run(struct ctl *ctl)
{
    const char *id = ctl->line.words[0];
    const json_t *node = ctl_peek(ctl, NULL, path_of(ctl, "/v1/nodes/%s", id), LOOK_MS);
    const json_t *members = json_object_get(ctl_peek(ctl, NULL, "/v1/quorum", LOOK_MS), "members");

    ctl->act = textf(ctl, "%s was removed", id);
    if (changed(ctl, ctl_send(ctl, "DELETE", path_of(ctl, "/v1/quorum/members/%s", id), NULL),
                "removed", id) == DONE &&
        for_people(ctl) && u_of(node, "holds") > 0 && strcmp(s_of(node, "state"), "fenced") != 0) {
        tell(ctl, "It cannot serve its %s now. To move them, or to take it back:",
             plural(ctl, u_of(node, "holds"), "replica", "replicas"));
        suggest(ctl, "kvsctl nodes remove %s", id);
        suggest(ctl, "kvsctl quorum add %s %s", id, s_of(find_in(members, "id", id), "address"));
    }
    return ctl->outcome;
}

static enum outcome transfer_run(struct ctl *ctl)
{
    const char *id = ctl->line.words[0];
    json_t *body = id == NULL ? json_object() : json_pack("{s:s}", "id", id);
    const json_t *quorum = ctl_send(ctl, "POST", "/v1/quorum/transfer", body);

    return changed(ctl, quorum, "leadership goes to",
                   id == NULL ? *s_of(quorum, "leader") == '\0' ? "another" : s_of(quorum, "leader")
                              : id);
}

static const struct option_row ADD_OPTIONS[] = {
    {"role", "voter|standby", "a standby replicates but does not vote", OPTION_CHOICE},
    {NULL, NULL, NULL, 0},
};

const struct command QUORUM_COMMANDS[] = {
    {"quorum", "list", NULL, "list metadata servers", NULL, "kvsctl quorum", list_run,
     COMMAND_FIRST, NULL},
    {"quorum", "add", "SERVER HOST:PORT", "add a metadata server", ADD_OPTIONS,
     "kvsctl quorum add metadata-4 kvs-4:9310 --timeout 60s", add_run, 0, NULL},
    {"quorum", "remove", "SERVER", "remove a metadata server", NULL,
     "kvsctl quorum remove metadata-4", remove_run, 0, NULL},
    {"quorum", "transfer", "[SERVER]", "transfer leadership to another server", NULL,
     "kvsctl quorum transfer metadata-2", transfer_run, 0, NULL},
    {.noun = NULL},
};
