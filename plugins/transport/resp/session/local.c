/* SPDX-License-Identifier: MIT
 *
 * Commands about the connection, which the transport answers itself; see session.h. */
#include "session.h"

#define NAME_SIZE_MAX 1024u
#define DEFAULT_USER  "default"

int is_local(const struct command *command)
{
    return command_is(command, LOCAL) || command->id == CMD_ping || command->id == CMD_echo ||
           command->id == CMD_unwatch;
}

static void ping(const struct local *l)
{
    if (l->argc > 2) {
        reply_wrong_arity(l->out, l->command->name);
    } else if (is_subscribed(l->conn) && l->out->protocol == 2) {
        reply_array(l->out, 2);
        reply_text(l->out, "pong");
        reply_bulk(l->out, l->argc == 2 ? l->argv[1] : kvs_slice("", 0));
    } else if (l->argc == 2) {
        reply_bulk(l->out, l->argv[1]);
    } else {
        reply_status(l->out, "PONG");
    }
}

static void select_database(const struct local *l)
{
    int64_t number;

    if (!integer_parse(l->argv[1], &number)) {
        reply_error(l->out, "ERR value is not an integer or out of range");
    } else if (number < 0 || number >= l->conn->hub->resp->conf->database_count) {
        reply_error(l->out, "ERR DB index is out of range");
    } else if (number != l->conn->database && (l->conn->tracking->options & TRACKING_BCAST) != 0) {
        l->conn->database = (uint32_t)number;
        job_track(l->conn); /* it may only listen, and never send a command to this database */
    } else {
        l->conn->database = (uint32_t)number;
        reply_ok(l->out);
    }
}

/* ---- who the client is ----------------------------------------------------------------------- */

static int name_set(const struct local *l, struct kvs_slice name)
{
    for (size_t i = 0; i < name.len; i++) {
        if (name.ptr[i] <= ' ' || name.ptr[i] > '~' || i == NAME_SIZE_MAX) {
            reply_error(l->out, "ERR Client names cannot contain spaces, newlines or special "
                                "characters.");
            return 0;
        }
    }
    kvs_buf_clear(&l->conn->name);
    kvs_buf_append(&l->conn->name, name.ptr, name.len);
    return 1;
}

/* Applies the options of HELLO. Returns 0 after an error reply. */
static int hello_options(const struct local *l)
{
    struct kvs_slice user = {NULL, 0}, token = {NULL, 0}, name = {NULL, 0};
    const char *refusal;

    for (uint32_t i = 2; i < l->argc; i++) {
        if (local_is(l, i, "auth") && i + 2 < l->argc) {
            user = l->argv[++i];
            token = l->argv[++i];
        } else if (local_is(l, i, "setname") && i + 1 < l->argc) {
            name = l->argv[++i];
        } else {
            reply_error(l->out, "ERR Syntax error in HELLO option '%.*s'", (int)l->argv[i].len,
                        l->argv[i].ptr);
            return 0;
        }
    }
    if (token.ptr != NULL && !login_authenticate(l, user, token)) {
        return 0;
    }
    refusal = l->conn->is_admitted ? NULL : token_refusal(l->conn, NULL);
    if (refusal != NULL) {
        reply_error(l->out, "%s", refusal);
        return 0;
    }
    return name.ptr == NULL || name_set(l, name);
}

static void hello(const struct local *l)
{
    int64_t protocol = l->out->protocol;
    struct out *o = l->out;

    if (l->argc > 1 && !integer_parse(l->argv[1], &protocol)) {
        reply_error(o, "ERR Protocol version is not an integer or out of range");
        return;
    }
    if (protocol != 2 && protocol != 3) {
        reply_error(o, "NOPROTO unsupported protocol version");
        return;
    }
    if (!hello_options(l)) {
        return;
    }
    o->protocol = (uint32_t)protocol;
    reply_head(o, AS_MAP, 7);
    reply_text(o, "server");
    reply_text(o, "redis");
    reply_text(o, "version");
    reply_text(o, REDIS_VERSIONS[l->conn->hub->resp->conf->redis_version]);
    reply_text(o, "proto");
    reply_int(o, protocol);
    reply_text(o, "id");
    reply_count(o, l->conn->id);
    reply_text(o, "mode");
    reply_text(o, server_mode(l->conn));
    reply_text(o, "role");
    reply_text(o, "master");
    reply_text(o, "modules");
    reply_array(o, 0);
}

static void client_reply(const struct local *l)
{
    if (local_is(l, 2, "on")) {
        session_reply_set(l->conn, REPLY_ON);
        reply_ok(l->out);
    } else if (local_is(l, 2, "off") || local_is(l, 2, "skip")) {
        session_reply_set(
            l->conn, local_is(l, 2, "off") || l->conn->reply == REPLY_OFF ? REPLY_OFF : REPLY_SKIP);
    } else {
        reply_error(l->out, "ERR syntax error");
    }
}

static void client_setinfo(const struct local *l)
{
    if (local_is(l, 2, "lib-name")) {
        l->conn->reads_anywhere = !kvs_table_in("ioredis*,iovalkey*,node-redis*", l->argv[3]);
    }
    reply_ok(l->out);
}

static void client_no_touch(const struct local *l)
{
    if (local_is(l, 2, "on") || local_is(l, 2, "off")) {
        l->conn->is_untouching = (uint32_t)local_is(l, 2, "on");
        reply_ok(l->out);
    } else {
        reply_error(l->out, "ERR syntax error");
    }
}

static void client(const struct local *l)
{
    const struct conn *c = l->conn;

    if (local_is(l, 1, "setname") && l->argc == 3) {
        if (name_set(l, l->argv[2])) {
            reply_ok(l->out);
        }
    } else if (local_is(l, 1, "getname") && l->argc == 2) {
        c->name.len == 0 ? reply_null(l->out) : reply_bulk(l->out, kvs_buf_slice(&c->name));
    } else if (local_is(l, 1, "id") && l->argc == 2) {
        reply_count(l->out, c->id);
    } else if (local_is(l, 1, "info") && l->argc == 2) {
        client_info(l);
    } else if (local_is(l, 1, "list")) {
        client_list(l);
    } else if (local_is(l, 1, "kill") && l->argc > 2) {
        client_kill(l);
    } else if (local_is(l, 1, "unblock") && (l->argc == 3 || l->argc == 4)) {
        client_unblock(l);
    } else if (local_is(l, 1, "tracking") && l->argc > 2) {
        client_tracking(l);
    } else if (local_is(l, 1, "caching") && l->argc == 3) {
        client_caching(l);
    } else if (local_is(l, 1, "getredir") && l->argc == 2) {
        client_getredir(l);
    } else if (local_is(l, 1, "trackinginfo") && l->argc == 2) {
        client_trackinginfo(l);
    } else if (local_is(l, 1, "setinfo") && l->argc == 4) {
        client_setinfo(l);
    } else if ((local_is(l, 1, "no-evict") && l->argc == 3) ||
               (local_is(l, 1, "capa") && l->argc > 2)) { /* kvs never redirects */
        reply_ok(l->out);
    } else if (local_is(l, 1, "no-touch") && l->argc == 3) {
        client_no_touch(l);
    } else if (local_is(l, 1, "reply") && l->argc == 3) {
        client_reply(l);
    } else if (local_is(l, 1, "maint_notifications")) { /* clients try it, and need no answer */
        reply_error(l->out, "ERR unknown subcommand 'maint_notifications'");
    } else {
        local_unknown(l);
    }
}

static void reset(const struct local *l)
{
    struct conn *c = l->conn;

    subscriber_end(c);
    tracking_end(c);
    monitor_end(c);
    multi_end(c->multi);
    session_reply_set(c, REPLY_ON);
    kvs_buf_fini(&c->name);
    login_end(c);
    login_begin(c);
    c->is_admitted = c->database = c->is_untouching = c->is_to_replica = 0;
    c->out.protocol = 2;
    reply_status(l->out, "RESET");
}

/* ---- the rest -------------------------------------------------------------------------------- */

static void auth(const struct local *l)
{
    if (l->argc > 3) {
        reply_error(l->out, "ERR syntax error");
    } else if (login_authenticate(l, l->argc == 3 ? l->argv[1] : kvs_slice_str(DEFAULT_USER),
                                  l->argv[l->argc - 1])) {
        reply_ok(l->out);
    }
}

static void acl(const struct local *l)
{
    struct identity who;

    if (local_is(l, 1, "whoami") && l->argc == 2) {
        (void)token_refusal(l->conn, &who); /* it has been admitted */
        reply_text(l->out, who.has_token ? who.name : DEFAULT_USER);
    } else {
        local_unknown(l);
    }
}

static void flushall(const struct local *l)
{
    struct identity who;

    if (token_refusal(l->conn, &who) == NULL && !who.has_all) {
        reply_error(l->out, "NOPERM FLUSHALL needs a token for all databases: use FLUSHDB");
    } else if (l->argc == 1 ||
               (l->argc == 2 && (local_is(l, 1, "sync") || local_is(l, 1, "async")))) {
        job_flushall(l->conn);
    } else {
        reply_error(l->out, "ERR syntax error");
    }
}

/* Only where there are no functions: the leader runs 0.3, or database 0 is out of reach. */
static void function(const struct local *l)
{
    if (local_is(l, 1, "flush")) {
        reply_ok(l->out);
    } else if (local_is(l, 1, "list")) {
        reply_array(l->out, 0);
    } else {
        local_unknown(l);
    }
}

/* The plugins that add commands stand for modules. */
static void module(const struct local *l)
{
    const struct kvs_host *host = l->conn->hub->host;
    size_t at = l->out->buf->len;
    struct kvs_command_names names;
    uint32_t count = 0;

    if (!local_is(l, 1, "list") || l->argc != 2) {
        local_unknown(l);
        return;
    }
    for (; module_at(host, count, &names); count++) {
        reply_head(l->out, AS_MAP, 2);
        reply_text(l->out, "name");
        reply_text(l->out, names.module);
        reply_text(l->out, "ver");
        reply_int(l->out, names.version);
    }
    reply_head_at(l->out, at, AS_ARRAY, count);
}

/* The journal gets each write as it happens, so saving has begun for all of them. */
static void bgsave(const struct local *l)
{
    if (l->argc == 1 || (l->argc == 2 && local_is(l, 1, "schedule"))) {
        reply_status(l->out, "Background saving started");
    } else {
        reply_error(l->out, "ERR syntax error");
    }
}

/* Snapshots shorten the journal on a schedule of their own. */
static void bgrewriteaof(const struct local *l)
{
    reply_status(l->out, "Background append only file rewriting scheduled");
}

static void role(const struct local *l)
{
    reply_array(l->out, 3);
    reply_text(l->out, "master");
    reply_int(l->out, 0);
    reply_array(l->out, 0);
}

static void echo(const struct local *l)
{
    reply_bulk(l->out, l->argv[1]);
}

static void agree(const struct local *l)
{
    reply_ok(l->out);
}

static void quit(const struct local *l)
{
    reply_ok(l->out);
    conn_refuse(l->conn, NULL);
}

void local_execute(const struct local *l)
{
    static void (*const FUNCTIONS[COMMAND_COUNT])(const struct local *l) = {
        [CMD_acl] = acl,
        [CMD_asking] = agree,
        [CMD_auth] = auth,
        [CMD_bgrewriteaof] = bgrewriteaof,
        [CMD_bgsave] = bgsave,
        [CMD_client] = client,
        [CMD_cluster] = about_cluster,
        [CMD_command] = about_command,
        [CMD_discard] = multi_discard,
        [CMD_echo] = echo,
        [CMD_exec] = multi_exec,
        [CMD_flushall] = flushall,
        [CMD_function] = function,
        [CMD_hello] = hello,
        [CMD_latency] = latency_command,
        [CMD_module] = module,
        [CMD_monitor] = monitor_begin,
        [CMD_multi] = multi_begin,
        [CMD_ping] = ping,
        [CMD_quit] = quit,
        [CMD_readonly] = about_role,
        [CMD_readwrite] = about_role,
        [CMD_reset] = reset,
        [CMD_role] = role,
        [CMD_select] = select_database,
        [CMD_slowlog] = slowlog_command,
        [CMD_unwatch] = multi_unwatch,
    };

    FUNCTIONS[l->command->id](l);
}
