/* SPDX-License-Identifier: MIT
 *
 * kvsctl redis check: what would not work in kvs, judging by the commands that a server has
 * counted, its settings and its keys; see move.h. */
#include <ctype.h>
#include <strings.h>

#include "redis/move.h"
#include "redis_slots.h"

#define SLOW_US        1000000
#define NOTIFY_LETTERS "Ag$lshzxetdnKEm" /* that kvs accepts */
#define JSON_DEPTH_MAX 128u              /* of command-json */

/* Of operators, replicas and monitoring, which programs do not need. */
static const char *const OF_OPERATORS[] = {"acl",
                                           "bgrewriteaof",
                                           "bgsave",
                                           "commandlog",
                                           "debug",
                                           "failover",
                                           "lastsave",
                                           "latency",
                                           "lolwut",
                                           "module",
                                           "psync",
                                           "replconf",
                                           "replicaof",
                                           "save",
                                           "shutdown",
                                           "slaveof",
                                           "slowlog",
                                           "sync",
                                           "client|pause",
                                           "client|unpause",
                                           "config|resetstat",
                                           "config|rewrite",
                                           "memory|doctor",
                                           "memory|stats",
                                           NULL};

/* They write a whole string again, unless it is in pieces. */
static const char *const REWRITERS[] = {"append", "bitfield", "setbit", "setrange", NULL};

/* The transport answers these commands, so the procedure cannot be asked for their subcommands. */
static const char *const PARENTS[] = {"acl",    "client",   "cluster", "command",
                                      "config", "function", "memory",  "module",
                                      "object", "script",   NULL};
static const char *const SUBCOMMANDS[] = {
    "acl|whoami",          "client|caching",    "client|getname",
    "client|getredir",     "client|kill",       "client|tracking",
    "client|trackinginfo", "client|id",         "client|info",
    "client|list",         "client|no-evict",   "client|reply",
    "client|setinfo",      "client|setname",    "cluster|info",
    "cluster|myid",        "cluster|myshardid", "cluster|nodes",
    "cluster|shards",      "cluster|slots",     "command|count",
    "command|docs",        "command|info",      "command|list",
    "config|get",          "config|set",        "function|delete",
    "function|flush",      "function|kill",     "function|list",
    "function|load",       "function|stats",    "memory|usage",
    "module|list",         "object|encoding",   "object|refcount",
    "script|exists",       "script|flush",      "script|kill",
    "script|load",         "script|show",       "cluster|keyslot",
    "command|getkeys",     "object|idletime",   "slowlog|get",
    "slowlog|len",         "slowlog|reset",     "client|unblock",
    "config|resetstat",    "function|dump",     "function|restore",
    "client|capa",         "client|no-touch",   NULL};

/* In a cluster, a script may use these on the keys of its node. */
static const char *const SCRIPTERS[] = {"eval",  "eval_ro",  "evalsha", "evalsha_ro",
                                        "fcall", "fcall_ro", NULL};
static const char *const LISTERS[] = {"flushdb", "keys", "randomkey", "scan", NULL};

struct checker {
    struct sink sink; /* must be first */
    struct move *move;
    json_t *lacking, *of_operators, *notes;
    struct key key;
    struct sizer *sizer;
    uint64_t memory_bytes;
    int has_rewriters, has_scripters, has_listers;
    int lacks_json, has_json_calls, is_valkey_json;
    int has_search_calls;
    uint64_t unusable_count;    /* of documents */
    uint64_t long_tagged_count; /* of keys */
    uint64_t advised_db;        /* the last one that needs pieces, plus 1 */
};

static void note(struct checker *c, const char *text)
{
    (void)json_array_append_new(c->notes, json_string(shown(c->move->ctl, text)));
}

/* ---- keys ------------------------------------------------------------------------------------ */

static void on_begin(struct sink *s, const struct key *key)
{
    struct checker *c = (struct checker *)s;

    c->key = *key;
    c->sizer->sink.begin(&c->sizer->sink, key);
}

static void on_part(struct sink *s, enum part part, const struct kvs_slice *words, size_t count)
{
    struct checker *c = (struct checker *)s;
    struct document d;

    if (c->key.kind == KIND_DOCUMENT &&
        (!document_inspect(words[0], &d) || d.depth > JSON_DEPTH_MAX)) {
        move_note(c->move, &c->move->key, "is too deep for the JSON commands of kvs, or not UTF-8");
        c->unusable_count++;
    }
    c->sizer->sink.part(&c->sizer->sink, part, words, count);
}

static void on_lose(struct sink *s, enum loss loss)
{
    struct checker *c = (struct checker *)s;

    c->key.size = 0;
    c->sizer->sink.lose(&c->sizer->sink, loss);
}

static void advise_pieces(struct checker *c)
{
    char table[KVS_TABLE_NAME_SIZE_MAX + 1];

    if (c->has_rewriters && c->key.kind == KIND_STRING && c->key.size > PIECES_ADVISED_ABOVE &&
        c->key.size <= KVS_VALUE_SIZE_MAX && c->advised_db != c->key.db + UINT64_C(1)) {
        c->advised_db = c->key.db + UINT64_C(1);
        note(c, textf(c->move->ctl,
                      "it has long strings, which kvs writes anew for each APPEND, SETRANGE, "
                      "SETBIT or BITFIELD. To avoid that, run after the copy: kvsctl tables change "
                      "%s --split-above-bytes 16KiB",
                      side_table(c->move->target, c->key.db, table)));
    }
}

static int on_end(struct sink *s)
{
    struct checker *c = (struct checker *)s;

    advise_pieces(c);
    c->long_tagged_count += c->key.kind != KIND_LIBRARY && redis_key_tag(c->key.name).len > 0 &&
                            redis_key_slot(c->key.name) != redis_cluster_slot(c->key.name);
    return c->sizer->sink.end(&c->sizer->sink);
}

/* ---- commands and settings ------------------------------------------------------------------- */

static int kvs_has(struct move *m, struct kvs_slice name)
{
    struct kvs_slice sub = name, parent = kvs_list_next(&sub, '|');
    struct reply r;

    if (sub.len > 0 && kvs_word_index(parent, PARENTS) >= 0) {
        return kvs_word_index(name, SUBCOMMANDS) >= 0;
    }
    r = side_ask(m->target, DB_PROBE, "?", &parent); /* it may only read, so this changes nothing */
    return !reply_says(r, "unknown command") && !kvs_slice_eq_str(sub, "help");
}

static int is_json_command(struct kvs_slice name)
{
    return name.len > strlen("json.") && strncasecmp(name.ptr, "json.", strlen("json.")) == 0;
}

/* Whether it is a command of command-search. kvsctl itself sends the last two. */
static int is_search_command(struct kvs_slice name, int *ret_is_own)
{
    static const char *const NAMES[] = {"ft.create", "ft.dropindex", "ft.search", "ft.info",
                                        "ft._list"};

    for (size_t i = 0; i < KVS_ARRAY_COUNT(NAMES); i++) {
        if (name.len == strlen(NAMES[i]) && strncasecmp(name.ptr, NAMES[i], name.len) == 0) {
            *ret_is_own = i + 2 >= KVS_ARRAY_COUNT(NAMES);
            return 1;
        }
    }
    return 0;
}

/* Whether its JSON commands, if any, are those of valkey-json. A service may hide its modules. */
static int is_valkey_json(const char *info)
{
    return strstr(info, "module:name=json,") != NULL ||
           (strstr(info, "module:name=ReJSON,") == NULL && strstr(info, "valkey_version:") != NULL);
}

static void check_commands(struct checker *c)
{
    struct move *m = c->move;
    struct reply r = side_ask(m->source, DB_PROBE, "INFO commandstats", NULL);
    struct kvs_slice value;

    if (r.type == '-') {
        note(c, "this user may not call INFO, so the commands of the programs were not checked");
    }
    while (r.text.len > 0 && is_fine(&m->trouble)) {
        struct kvs_slice name = info_next(&r.text, &value);
        uint64_t calls = info_number(value, "calls");
        int is_own;

        if (!has_prefix(name, "cmdstat_") || calls == 0) {
            continue;
        }
        name = kvs_slice(name.ptr + strlen("cmdstat_"), name.len - strlen("cmdstat_"));
        c->has_rewriters |= kvs_word_index(name, REWRITERS) >= 0;
        c->has_scripters |= kvs_word_index(name, SCRIPTERS) >= 0;
        c->has_listers |= kvs_word_index(name, LISTERS) >= 0;
        if (is_json_command(name)) {
            c->has_json_calls |= calls > info_number(value, "failed_calls"); /* as probes do */
        }
        if (is_search_command(name, &is_own)) {
            c->has_search_calls |= !is_own;
        } else if (!(c->lacks_json && is_json_command(name)) && !kvs_has(m, name)) {
            struct kvs_slice sub = name, parent = kvs_list_next(&sub, '|');
            int is_operators = kvs_word_index(name, OF_OPERATORS) >= 0 ||
                               kvs_word_index(parent, OF_OPERATORS) >= 0;
            char *text = key_text(m->ctl, name);

            for (char *p = text; *p != '\0'; p++) {
                *p = *p == '|' ? ' ' : (char)toupper((unsigned char)*p);
            }
            (void)json_array_append_new(
                is_operators ? c->of_operators : c->lacking,
                json_pack("{s:s, s:I}", "command", text, "calls", (json_int_t)calls));
        }
    }
}

/* Adds the classes under which kvs sends the same events. Like Valkey, it counts `hexpired` as an
 * expiry, where Redis counts it as an event of a hash. RedisJSON uses the class d, and
 * valkey-json g. */
static void check_notifications(struct checker *c, struct kvs_slice info)
{
    struct move *m = c->move;
    struct reply r = side_ask(m->source, DB_PROBE, "CONFIG GET notify-keyspace-events", NULL);
    const char *given = key_text(m->ctl, reply_at(r, 1).text), *kept = "", *lacking = "";

    if (*given == '\0') {
        return;
    }
    for (const char *letter = given; *letter != '\0'; letter++) {
        const char **list = strchr(NOTIFY_LETTERS, *letter) != NULL ? &kept : &lacking;

        *list = textf(m->ctl, "%s%c", *list, *letter);
    }
    if (strchr(given, 'h') != NULL && strpbrk(given, "Ax") == NULL &&
        m->source->has_field_deadlines && info_value(info, "valkey_version").len == 0) {
        kept = textf(m->ctl, "%sx", kept);
    }
    if (strpbrk(given, c->is_valkey_json ? "Ag" : "Ad") != NULL && side_has_json(m->source)) {
        kept = textf(m->ctl, "%s%s%s", kept, strpbrk(given, "Ag") == NULL ? "g" : "",
                     strpbrk(given, "A$") == NULL ? "$" : "");
        note(c,
             "kvs reports a change of a JSON document as `set` or `del`, with the flags $ and g");
    }
    note(c, textf(m->ctl,
                  "it sends keyspace notifications, and settings are not copied. Send this to kvs: "
                  "CONFIG SET notify-keyspace-events %s",
                  *kept == '\0' ? "\"\"" : kept));
    if (*lacking != '\0') {
        note(c, textf(m->ctl, "kvs lacks the notifications with the flags '%s'", lacking));
    }
}

static void check_settings(struct checker *c, struct kvs_slice info)
{
    struct move *m = c->move;
    struct kvs_slice policy = info_value(info, "maxmemory_policy");
    uint64_t limit = number_of(info_value(info, "maxmemory"));
    char table[KVS_TABLE_NAME_SIZE_MAX + 1];
    uint32_t db = m->route_count == 0 ? 0 : m->routes[0].to;
    int has_table = side_database(m->target, db) != NULL;
    struct reply r;

    if (kvs_slice_eq_str(info_value(info, "role"), "slave")) {
        note(c, textf(m->ctl,
                      "this is a replica, which does not count the commands that programs send to "
                      "its primary. Check that too: %s:%s",
                      key_text(m->ctl, info_value(info, "master_host")),
                      key_text(m->ctl, info_value(info, "master_port"))));
    }
    if (m->source->is_cluster_node) {
        note(c, "this is one node of a Redis Cluster: check the other primaries too. For all their "
                "keys, create the table first, with --slots on and several partitions");
    }
    if (limit > 0 && has_prefix(policy, "volatile-")) {
        note(c,
             textf(m->ctl,
                   "it evicts only keys with an expiry time (%.*s), which kvs cannot do. A table "
                   "with --when-full evict may lose any key, so use that only for a database "
                   "that is a cache",
                   (int)policy.len, policy.ptr));
    } else if (limit > 0 && !kvs_slice_eq_str(policy, "noeviction")) {
        note(c,
             textf(m->ctl,
                   "it evicts keys (%.*s). For the same in kvs, first run: kvsctl tables %s %s%s "
                   "--max-bytes %" PRIu64 " --when-full evict",
                   (int)policy.len, policy.ptr, has_table ? "change" : "create",
                   side_table(m->target, db, table),
                   has_table ? "" : " --partitions 1 --max-value-bytes 16MiB", limit));
    }
    check_notifications(c, info); /* second, because following its advice creates a table */
    for (r = side_ask(m->source, DB_PROBE, "SLOWLOG GET 128", NULL);
         r.type == '*' && r.text.len > 0;) {
        struct reply entry = reply_next(&r.text);

        if (reply_at(entry, 2).number > SLOW_US) {
            note(c, textf(m->ctl,
                          "%s has taken %s. kvs stops a command after 10 s, and a script after 5 s",
                          key_text(m->ctl, reply_at(reply_at(entry, 3), 0).text),
                          span_text(m->ctl, (uint64_t)reply_at(entry, 2).number / 1000)));
            break;
        }
    }
}

static void check_dialect(struct checker *c)
{
    struct ctl *ctl = c->move->ctl;
    const char *dialect = s_of(find_in(plugin_options(ctl, "json"), "name", "dialect"), "value");

    if ((strcmp(dialect, "valkey") == 0) != c->is_valkey_json) {
        note(c, textf(ctl,
                      "some JSON commands differ between Redis and Valkey. For those of this "
                      "server, give each storage server `plugins.command.json: {dialect: %s}`",
                      c->is_valkey_json ? "valkey" : "redis"));
    }
}

static void check_documents(struct checker *c)
{
    struct move *m = c->move;
    int uses_json = c->has_json_calls || m->has_documents;

    if (uses_json && c->lacks_json) {
        note(c, "it uses JSON, whose commands are a plugin in kvs: " JSON_PLUGIN_ADVICE);
    }
    if (uses_json && !m->source->is_other_kvs) {
        check_dialect(c);
    }
    if (c->unusable_count > 0) {
        note(c, textf(m->ctl, "%s can be copied, but then read only with GET",
                      plural(m->ctl, c->unusable_count, "JSON document", "JSON documents")));
    }
}

static void check_indexes(struct checker *c)
{
    struct move *m = c->move;
    int uses_search = indexes_check(m, c->notes) > 0 || c->has_search_calls;

    if (uses_search && !side_knows(m->target, "FT._LIST")) {
        note(c, "it uses search, whose commands are a plugin in kvs: " SEARCH_PLUGIN_ADVICE);
    }
}

/* What a cluster allows on one node, and a table with slots refuses. */
static void check_slots(struct checker *c)
{
    struct move *m = c->move;

    if (c->has_scripters) {
        note(c, textf(m->ctl,
                      "it runs scripts. With slots, each must declare a key, and stay within the "
                      "slot of that key%s. To find those that do not, run the programs with "
                      "--slots warn on one partition",
                      c->has_listers ? "; SCAN and KEYS in a script need its {tag} in their pattern"
                                     : ""));
    }
    if (c->long_tagged_count > 0) {
        note(c, textf(m->ctl,
                      "%s with a {tag} would get another slot, because a key above 1,024 bytes has "
                      "no tag in kvs",
                      plural(m->ctl, c->long_tagged_count, "key", "keys")));
    }
}

/* ---- the report ------------------------------------------------------------------------------ */

static void print_report(const struct checker *c, const json_t *o)
{
    struct ctl *ctl = c->move->ctl;
    const json_t *row;
    struct table t;
    size_t i;

    (void)printf("%s, %s, %s, %s; about %s in kvs, on each replica\n",
                 shown(ctl, s_of(o, "server")),
                 plural(ctl, u_of(o, "databases"), "database", "databases"),
                 plural(ctl, u_of(o, "keys"), "key", "keys"),
                 bytes_text(ctl, u_of(o, "used_bytes")), bytes_text(ctl, c->memory_bytes));
    (void)printf("kvs lacks %s that programs have used in the last %s%s\n",
                 json_array_size(c->lacking) == 0
                     ? "no command"
                     : plural(ctl, json_array_size(c->lacking), "command", "commands"),
                 span_text(ctl, u_of(o, "uptime_ms")), json_array_size(c->lacking) == 0 ? "" : ":");
    table_begin(&t, ctl, "COMMAND|>CALLS");
    json_array_foreach(c->lacking, i, row)
    {
        TABLE_ROW(&t, '!', s_of(row, "command"), number_text(ctl, u_of(row, "calls")));
    }
    table_print_below(&t);
    if (json_array_size(c->of_operators) > 0) {
        (void)printf("It also lacks these, for operators and replicas: %s\n",
                     list_text(ctl, c->of_operators, "command", ", "));
    }
    json_array_foreach(c->notes, i, row)
    {
        (void)printf("%s %s\n", painted(ctl, '!'), json_string_value(row));
    }
}

static void check_keys(struct checker *c, struct kvs_slice info)
{
    struct move *m = c->move;

    c->sizer = sizer_new(m);
    c->sizer->source_bytes = number_of(info_value(info, "used_memory"));
    m->sink = &c->sink;
    m->is_survey = m->is_sampling = 1;
    move_progress(m, m->source->label);
    read_all(m);
    sizer_judge(c->sizer, 0);
    for (size_t i = 0; i < c->sizer->room.count; i++) {
        c->memory_bytes += demand_memory(&c->sizer->room.demands[i]);
    }
    for (size_t i = 0; i < LOSS_COUNT; i++) {
        if (m->tally.losses[i] > 0) {
            note(c,
                 textf(m->ctl, "%s cannot be copied whole, and need%s --lose %s",
                       plural(m->ctl, m->tally.losses[i], i == LOSS_FUNCTIONS ? "library" : "key",
                              i == LOSS_FUNCTIONS ? "libraries" : "keys"),
                       m->tally.losses[i] == 1 ? "s" : "", LOSS_NAMES[i]));
        }
    }
}

enum outcome check_redis_run(struct ctl *ctl)
{
    struct move *m = move_open(ctl, ctl->line.words[0][0] == '\0' ? "?" : ctl->line.words[0], "");
    struct checker c = {.sink = {on_begin, on_part, on_lose, on_end},
                        .move = m,
                        .lacking = json_array(),
                        .of_operators = json_array(),
                        .notes = json_array()};
    struct kvs_slice info = kvs_slice_str(
        kvs_arena_strdup(&ctl->arena, side_ask(m->source, DB_PROBE, "INFO", NULL).text));
    struct kvs_slice valkey = info_value(info, "valkey_version");
    enum outcome how;
    json_t *o;

    move_probe(m);
    c.lacks_json = !side_has_json(m->target);
    c.is_valkey_json = info.ptr != NULL && is_valkey_json(info.ptr);
    check_commands(&c);
    if (is_fine(&m->trouble)) {
        check_settings(&c, info);
        acl_check(m, c.notes);
        check_keys(&c, info);
        check_documents(&c);
        check_indexes(&c);
    }
    if (m->source->is_cluster_node) {
        check_slots(&c);
    }
    how = move_close(m);
    o = json_pack("{s:s, s:I, s:I, s:I, s:I, s:I, s:o, s:o, s:o}", "server",
                  textf(ctl, "%s %s", valkey.len > 0 ? "Valkey" : "Redis",
                        key_text(ctl, valkey.len > 0 ? valkey : info_value(info, "redis_version"))),
                  "databases", (json_int_t)m->route_count, "keys", (json_int_t)m->tally.read,
                  "used_bytes", (json_int_t)number_of(info_value(info, "used_memory")),
                  "memory_bytes", (json_int_t)c.memory_bytes, "uptime_ms",
                  (json_int_t)number_of(info_value(info, "uptime_in_seconds")) * 1000, "lacking",
                  c.lacking, "lacking_for_operators", c.of_operators, "notes", c.notes);
    need_memory(o != NULL);
    if (how == DONE && for_people(ctl)) {
        print_report(&c, o);
    } else if (how == DONE) {
        put_one(ctl, o, "server");
    }
    how = how == DONE && json_array_size(c.lacking) + json_array_size(c.notes) > 0 ? TROUBLE : how;
    json_decref(o);
    return how;
}
