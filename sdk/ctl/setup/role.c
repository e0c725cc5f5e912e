/* SPDX-License-Identifier: MIT
 *
 * Whether a server founds the cluster or joins it; see apply.h. Two mistakes must not happen: a
 * second cluster under the same names, and a server that leaves its tables behind.
 *
 *   the data directory                  with --first                  without
 *   is that of a member                 it stays                      it stays
 *   is that of the founder, alone       it stays, unless another machine is ready: then it has
 *                                       lost its disk, and the next rows apply
 *   has tables                          founds, if no other responds  refused
 *   has none                            founds, if no other responds  joins */
#include <netdb.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "setup/apply.h"

#define JOIN_MAX   8u /* addresses in a join list */
#define JOIN_DATA  "/var/lib/kvs/join"
#define CONNECT_MS 3000

/* ---- this machine ---------------------------------------------------------------------------- */

/* The service owns these files, so a link must not make root read another. "" if it is missing. */
static int data_read(const struct applying *a, const char *name, const char **ret)
{
    const char *path = disk_path(a->ctl, s_of(a->before, DATA_DIR), name);
    struct kvs_slice text = {NULL, 0};
    struct stat st;
    int ok = (lstat(path, &st) == 0 && S_ISLNK(st.st_mode)) || disk_read(a->ctl, path, &text);

    *ret = text.ptr == NULL ? "" : text.ptr;
    return ok;
}

static pid_t running_pid(struct ctl *ctl, const char *lock)
{
    pid_t pid = (pid_t)strtol(lock, NULL, 10);
    FILE *file = fopen(textf(ctl, "/proc/%d/stat", (int)pid), "re");
    char state = 'Z';

    if (file != NULL) {
        if (fscanf(file, "%*s (kvsd) %c", &state) != 1) {
            state = 'Z';
        }
        (void)fclose(file);
    }
    return state == 'Z' ? 0 : pid;
}

/* The map may be encrypted, and servers before 0.9.0 have no facts. Data of which neither tells is
 * taken to have tables, unless it has stored nothing, as in the middle of a first start. */
static int data_look(struct applying *a)
{
    const char *id, *facts, *text, *lock;
    const char *data = s_of(a->before, DATA_DIR);
    json_t *map, *journal, *snapshots;

    if (!data_read(a, "node_id", &id) || !data_read(a, "facts", &facts) ||
        !data_read(a, "cluster-map", &text) || !data_read(a, "lock", &lock) ||
        !disk_list(a->ctl, disk_path(a->ctl, data, "journal"), &journal) ||
        !disk_list(a->ctl, disk_path(a->ctl, data, "snapshots"), &snapshots)) {
        return 0;
    }
    map = setup_keep(a->ctl, json_loads(text + strcspn(text, "\n"), 0, NULL));
    a->data = (struct server_data){
        .id = textf(a->ctl, "%.*s", (int)strcspn(id, "\n"), id),
        .has_tables = json_array_size(json_object_get(map, "tables")) > 0 ||
                      strstr(facts, "\nservice.storage " KVS_FACT_NEEDS " ") != NULL ||
                      (map == NULL && *facts == '\0' &&
                       json_array_size(journal) + json_array_size(snapshots) > 0),
        .has_peers = json_array_size(json_object_get(map, "nodes")) > 1 ||
                     strstr(facts, " " KVS_FACT_PEERS " ") != NULL,
        .pid = running_pid(a->ctl, lock)};
    return 1;
}

static int instance_read(struct applying *a, int joins)
{
    const char *said;

    a->was_joiner = joins;
    if (kvsd_run(a, a->etc, a->was_joiner, "--print-config", &said)) {
        a->before = settings_parse(a->ctl, said);
    } else if (has(a->sums, "folder")) { /* this run may repair them */
        a->before = json_object_get(a->sums, "settings");
    } else {
        (void)setup_refuse(a->ctl,
                           "the present settings of this machine have errors. Correct them first:");
        return said_explain(a->ctl, said);
    }
    return data_look(a);
}

static int present_read(struct applying *a)
{
    const char *said;

    if (has(a->sums, "folder")) {
        return instance_read(a, *s_of(a->sums, "join") != '\0');
    }
    if (a->download == NULL && (disk_has(a->ctl, JOIN_DATA, "node_id") ||
                                systemctl_run(a, "is-enabled", "--quiet", 1, &said))) {
        /* If kvs@join was only tried, kvs@standalone has what counts. */
        return instance_read(a, 1) &&
               (a->data.has_peers || a->data.has_tables || instance_read(a, 0));
    }
    if (!instance_read(a, 0)) {
        return 0;
    }
    if (a->download != NULL && *a->data.id != '\0') {
        a->was_joiner = strcmp(a->data.id, s_of(a->before, "node.id")) != 0 ||
                        strcmp(s_of(a->before, "plugins.consensus.raft.join"), "true") == 0;
    }
    return 1;
}

/* ---- the network ----------------------------------------------------------------------------- */

static int can_bind(int fd, const struct addrinfo *at)
{
    return bind(fd, at->ai_addr, at->ai_addrlen) == 0;
}

static int can_connect(int fd, const struct addrinfo *at)
{
    struct pollfd p = {.fd = fd, .events = POLLOUT};

    return connect(fd, at->ai_addr, at->ai_addrlen) == 0 ||
           (poll(&p, 1, CONNECT_MS) == 1 && p.revents == POLLOUT);
}

static int any_address(const char *host, const char *port,
                       int (*works)(int fd, const struct addrinfo *at))
{
    struct addrinfo *all;
    int found = 0;

    if (getaddrinfo(host, port, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &all) != 0) {
        return 0;
    }
    for (const struct addrinfo *at = all; at != NULL && !found; at = at->ai_next) {
        int fd = socket(at->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

        if (fd >= 0) {
            found = works(fd, at);
            (void)close(fd);
        }
    }
    freeaddrinfo(all);
    return found;
}

/* Before the first run, only the address tells that a bundle has reached the wrong machine. */
static int address_check(const struct applying *a)
{
    const char *listen = s_of(a->description, "listen");

    if (*listen != '\0') {
        return any_address(listen, "0", can_bind) ||
               setup_refuse(
                   a->ctl,
                   "this bundle is for %s, with --listen %s, but this machine lacks that address",
                   a->machine, listen);
    }
    return has(a->sums, "folder") || any_address(a->machine, "0", can_bind) ||
           setup_refuse(a->ctl,
                        "this bundle is for %s, which does not resolve to an address of this "
                        "machine. If that is right, as behind NAT, make it with --listen 0.0.0.0",
                        a->machine);
}

/* Returns another machine that responds, even with a certificate that has expired; or NULL. */
static const char *other_find(const struct applying *a, int must_be_ready)
{
    const json_t *others = json_object_get(a->description, "others");
    const char *port = textf(a->ctl, "%u", setup_port(a->description, PORT_REST));

    for (size_t i = 0; i < json_array_size(others); i++) {
        if (must_be_ready ? machine_ask(a, a->draft, text_at(others, i)).is_ready
                          : any_address(text_at(others, i), port, can_connect)) {
            return text_at(others, i);
        }
    }
    return NULL;
}

/* ---- the choice ------------------------------------------------------------------------------ */

static const char *join_list(const struct applying *a)
{
    const json_t *others = json_object_get(a->description, "others");
    const char *list = "";

    for (size_t i = 0; i < json_array_size(others) && i < JOIN_MAX; i++) {
        list = textf(a->ctl, "%s%s%s", list, i > 0 ? "," : "",
                     machine_url(a->ctl, a->description, text_at(others, i)));
    }
    return list;
}

/* Another join list would ask for a restart. */
static int stay(struct applying *a)
{
    a->needs_start = !has(a->sums, "folder") || flag_of(a->sums, "unstarted");
    if (!a->was_joiner) {
        return 1;
    }
    a->id = a->data.id;
    a->join = has(a->sums, "join") ? s_of(a->sums, "join") : join_list(a);
    return (is_plain_name(a->id) && is_joiner(a)) ||
           setup_refuse(
               a->ctl,
               "this server is a member of a cluster that the setup directory does not describe");
}

static int refuse_data(const struct applying *a, const char *why)
{
    const char *data = quoted(a->ctl, s_of(a->before, DATA_DIR));

    (void)setup_refuse(a->ctl,
                       "%s. To begin with an empty server, stop it, and move its data away:", why);
    (void)advise(a->ctl, "%smv -T %s %s.old",
                 a->download != NULL ? ""
                                     : textf(a->ctl, "sudo systemctl stop kvs@%s && sudo ",
                                             instance_of(a, a->was_joiner)),
                 data, data);
    return 0;
}

static int found(struct applying *a)
{
    const char *other = other_find(a, 0);

    if (other != NULL) {
        return setup_refuse(a->ctl,
                            "%s responds, so --first would found a second cluster. To join it, "
                            "leave out --first. If all data is lost, stop the other servers first",
                            other);
    }
    if (json_array_size(json_object_get(a->description, "others")) > 0) {
        ctl_warn(a->ctl, "the other machines of the setup directory do not respond. If one of them "
                         "has data, or got "
                         "--first, too, there will be two clusters");
    }
    return !a->was_joiner || *a->data.id == '\0' ||
           refuse_data(a, "this server was started to join a cluster, so it cannot found one");
}

static int join(struct applying *a)
{
    a->id = a->was_joiner && is_plain_name(a->data.id) ? a->data.id : a->machine;
    a->join = join_list(a);
    if (!is_joiner(a)) {
        return setup_refuse(a->ctl,
                            "the setup directory has no other machine that %s could join. To found "
                            "the cluster, add --first",
                            a->machine);
    }
    if (a->data.has_tables) {
        return refuse_data(a, "this server has tables, which it cannot take into another cluster: "
                              "make it the --first, or back them up");
    }
    if (a->download == NULL && !a->was_joiner && disk_has(a->ctl, JOIN_DATA, "node_id")) {
        (void)setup_refuse(a->ctl, "kvs@join has run here before. Move its data away:");
        (void)advise(a->ctl,
                     "sudo systemctl stop kvs@join && sudo mv -T " JOIN_DATA " " JOIN_DATA ".old");
        return 0;
    }
    /* With the packages, kvs@join has a data directory of its own. */
    return a->download == NULL || a->was_joiner || *a->data.id == '\0' ||
           refuse_data(a, "this server has run as a cluster of its own, without tables");
}

static int stopped_check(const struct applying *a)
{
    const char *port = textf(a->ctl, "%u", setup_port(a->description, PORT_REST));

    if (a->data.pid != 0) {
        return setup_refuse(a->ctl, "the server gets new addresses, so stop it first (process %d)",
                            (int)a->data.pid);
    }
    return !any_address(own_address(a) != NULL ? own_address(a) : a->machine, port, can_connect) ||
           setup_refuse(a->ctl,
                        "port %s of %s is taken. If that is this server, stop it, and set "
                        "KVS_DATA_DIR as for its start",
                        port, a->machine);
}

int role_choose(struct applying *a)
{
    int is_founder, ok;

    a->id = a->join = "";
    a->needs_start = 1;
    if (!address_check(a) || !present_read(a)) {
        return 0;
    }
    /* It has no data yet between --first and its start. */
    is_founder = has(a->sums, "folder") && !a->was_joiner &&
                 (*a->data.id != '\0' || (!option_set(a->ctl, "first") &&
                                          (a->download != NULL || flag_of(a->sums, "unstarted"))));
    if (a->data.has_peers || (a->was_joiner && a->data.has_tables) ||
        (is_founder && other_find(a, 1) == NULL)) {
        ok = stay(a);
    } else {
        ok = option_set(a->ctl, "first") ? found(a) : join(a);
    }
    return ok && (a->download == NULL || has(a->sums, "folder") || stopped_check(a));
}
