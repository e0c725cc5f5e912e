/* SPDX-License-Identifier: MIT
 *
 * What `kvsctl redis check` says about the ACL of a server: for each user, the token that comes
 * closest, and the rules that no token can have; see move.h.
 *
 * The rules are applied in their order to the commands of kvs. The server itself says which
 * commands a category has. */
#include "redis/move.h"
#include "redis_restrictions.h"

/* The commands that came after the ACL did, each with the older ones whose work it can do. */
static const char KIN[] =
    "blmove=brpoplpush blmpop=blpop,brpop bzmpop=bzpopmax,bzpopmin copy=dump,restore "
    "delex=del,get delifeq=del,get digest=get eval_ro=eval evalsha_ro=evalsha expiretime=ttl "
    "fcall=eval fcall_ro=eval function=eval geosearch=georadius_ro geosearchstore=georadius "
    "getdel=get,del getex=get,expire hexpire=hdel hexpireat=hdel hexpiretime=hexists "
    "hgetdel=hget,hdel hgetex=hget,hdel hpersist=hset hpexpire=hdel hpexpireat=hdel "
    "hpexpiretime=hexists hpttl=hexists hrandfield=hgetall hsetex=hset,hdel hsetrange=hset "
    "httl=hexists lcs=get "
    "lmove=rpoplpush lmpop=lpop,rpop lpos=lrange msetex=mset,setex pexpiretime=pttl "
    "script|show=script|load sintercard=sinter smismember=sismember sort_ro=sort spublish=publish "
    "ssubscribe=subscribe xackdel=xack,xdel xautoclaim=xclaim xdelex=xdel zdiff=zrange "
    "zdiffstore=zunionstore zinter=zrange zintercard=zcard zmpop=zpopmax,zpopmin zmscore=zscore "
    "zrandmember=zrange zrangestore=zunionstore zunion=zrange "
    "json.merge=json.set json.mset=json.set";

struct user {
    struct move *move;
    json_t *categories; /* what ACL CAT has returned, as deny=LIST; shared by all users */
    json_t *allowed;    /* true or false for each command, or else for each of its subcommands */
    const char *channels, *lost;
    int is_off, has_all_keys, has_keys, has_all_channels;
};

static void list_add(struct ctl *ctl, const char **list, const char *separator, const char *word)
{
    *list = textf(ctl, "%s%s%s", *list, **list == '\0' ? "" : separator, word);
}

static const char *text_of(struct ctl *ctl, struct kvs_slice word)
{
    return textf(ctl, "%.*s", (int)word.len, word.ptr);
}

/* ---- commands -------------------------------------------------------------------------------- */

/* `list` has the form deny=LIST. */
static int list_has(const char *list, const char *name)
{
    struct kvs_slice sub = kvs_slice_str(name), parent = kvs_list_next(&sub, '|');
    char command[32];

    (void)snprintf(command, sizeof command, "%.*s", (int)parent.len, parent.ptr);
    return restrictions_deny(list, deniable_named(command), sub);
}

static const char *category_list(struct user *u, const char *name)
{
    struct ctl *ctl = u->move->ctl;
    struct kvs_slice word = kvs_slice_str(name);
    const char *list = RESTRICTION_DENY;

    if (json_object_get(u->categories, name) == NULL) {
        for (struct reply r = side_ask(u->move->source, DB_PROBE, "ACL CAT ?", &word);
             r.type == '*' && r.text.len > 0;) {
            list_add(ctl, &list, ",", key_text(ctl, reply_next(&r.text).text));
        }
        (void)json_object_set_new(u->categories, name, json_string(list));
    }
    return s_of(u->categories, name);
}

/* Those that both have. Every command of the server is either fast or slow. Before Redis 7, these
 * categories have no subcommands. */
static void commands_init(struct user *u)
{
    struct ctl *ctl = u->move->ctl;
    const char *known = textf(ctl, "%s,%s,", category_list(u, "fast"), category_list(u, "slow"));
    struct kvs_buf ours;

    kvs_buf_init(&ours, &ctl_heap, &ctl_memory);
    deniable_list(&ours);
    for (struct kvs_slice names = kvs_arena_keep(&ctl->arena, &ours); names.len > 0;) {
        const char *name = text_of(ctl, kvs_list_next(&names, ','));
        int is_parent =
            strncmp(names.ptr, name, strlen(name)) == 0 && names.ptr[strlen(name)] == '|';

        if (!is_parent &&
            (strchr(known, '|') == NULL ? list_has(known, name)
                                        : strstr(known, textf(ctl, ",%s,", name)) != NULL)) {
            need_memory(json_object_set_new(u->allowed, name, json_false()) == 0);
        }
    }
    for (struct kvs_slice names =
             kvs_slice_str(side_has_json(u->move->source) ? RESTRICTION_JSON_COMMANDS : "");
         names.len > 0;) {
        const char *name = text_of(ctl, kvs_list_next(&names, ','));

        if (strstr(KIN, textf(ctl, "%s=", name)) == NULL || side_knows(u->move->source, name)) {
            need_memory(json_object_set_new(u->allowed, name, json_false()) == 0);
        }
    }
}

static void commands_apply(struct user *u, const char *rule)
{
    int is_all = strcmp(rule + 1, "@all") == 0;
    const char *name, *list = textf(u->move->ctl, RESTRICTION_DENY "%s", rule + 1);
    json_t *value;

    list = rule[1] == '@' && !is_all && strcmp(rule + 1, "@json") != 0 ? category_list(u, rule + 2)
                                                                       : list;
    json_object_foreach(u->allowed, name, value)
    {
        if (is_all || list_has(list, name)) {
            (void)json_object_set_new(u->allowed, name, json_boolean(rule[0] == '+'));
        }
    }
    if (rule[0] == '-' && !is_all && (list_has(list, "multi") || list_has(list, "exec"))) {
        list_add(u->move->ctl, &u->lost, " ", rule);
    }
    if (strncmp(rule, "+select|", strlen("+select|")) == 0) {
        (void)json_object_set_new(u->allowed, "select", json_true());
        list_add(u->move->ctl, &u->lost, " ", rule);
    }
}

static int has_any(const struct user *u, const char *list, int is_allowed)
{
    const char *name;
    json_t *value;

    json_object_foreach(u->allowed, name, value)
    {
        if (json_is_true(value) == is_allowed && list_has(list, name)) {
            return 1;
        }
    }
    return 0;
}

static int allows_any(const struct user *u, const char *list)
{
    return has_any(u, list, 1);
}

/* No rule covers a command that the server lacks, so it is denied if one of its kin is. That is
 * needless for the kin of `implied`. */
static void kin_deny(struct user *u, const char *implied)
{
    struct ctl *ctl = u->move->ctl;

    for (struct kvs_slice rows = kvs_slice_str(KIN); rows.len > 0;) {
        struct kvs_slice kin = kvs_list_next(&rows, ' ');
        const char *name = text_of(ctl, kvs_list_next(&kin, '='));
        const char *own = textf(ctl, RESTRICTION_DENY "%s", name);
        int is_denied = 0, is_implied = 0;

        while (kin.len > 0) {
            const char *older = text_of(ctl, kvs_list_next(&kin, ','));

            is_denied |= json_object_get(u->allowed, older) == json_false();
            is_implied |= list_has(implied, older);
        }
        if (is_denied && !is_implied && !has_any(u, own, 0) && !has_any(u, own, 1)) {
            need_memory(json_object_set_new(u->allowed, name, json_false()) == 0);
        }
    }
}

/* Names each denied command by the widest name that denies nothing else. `implied` need none.
 * `only` may limit it to some. */
static const char *denials_text(const struct user *u, const char *implied, const char *only)
{
    struct ctl *ctl = u->move->ctl;
    const char *list = "", *name;
    json_t *value;

    json_object_foreach(u->allowed, name, value)
    {
        const char *const wider[] = {
            "@dangerous", "@admin", "@pubsub",
            "@scripting", "@json",  text_of(ctl, kvs_slice(name, strcspn(name, "|"))),
            name};
        int is_named = json_is_true(value) || list_has(implied, name) ||
                       (only != NULL && !list_has(only, name)) ||
                       list_has(textf(ctl, RESTRICTION_DENY "%s", list), name);

        for (size_t i = 0; !is_named && i < KVS_ARRAY_COUNT(wider); i++) {
            const char *one = textf(ctl, RESTRICTION_DENY "%s", wider[i]);

            is_named = list_has(one, name) && !allows_any(u, one);
            if (is_named) {
                list_add(ctl, &list, ",", wider[i]);
            }
        }
    }
    return list;
}

/* ---- users ----------------------------------------------------------------------------------- */

/* Passwords and flags are ignored. */
static void rule_apply(struct user *u, const char *rule)
{
    struct ctl *ctl = u->move->ctl;

    u->has_keys |= rule[0] == '~' || rule[0] == '%';
    if (rule[0] == '+' || rule[0] == '-') {
        commands_apply(u, rule);
    } else if (strcmp(rule, "~*") == 0) {
        u->has_all_keys = 1;
    } else if (strcmp(rule, "&*") == 0 || strcmp(rule, "resetchannels") == 0) {
        u->has_all_channels = rule[0] == '&';
    } else if (rule[0] == '&' && strpbrk(rule, "?[\\,'") == NULL) {
        u->has_all_channels = 0;
        list_add(ctl, &u->channels, ",", rule + 1);
    } else if (strspn(rule, "~%&(") > 0 || strncmp(rule, "db=", strlen("db=")) == 0) {
        list_add(ctl, &u->lost, " ", rule);
    } else {
        u->is_off |= strcmp(rule, "off") == 0;
    }
}

static int lacks_commands_for_json(const struct user *u)
{
    return (allows_any(u, RESTRICTION_DENY "@json") && !allows_any(u, RESTRICTION_DENY "get")) ||
           (allows_any(u, RESTRICTION_DENY "json.set") && !allows_any(u, RESTRICTION_DENY "set")) ||
           (allows_any(u, RESTRICTION_DENY "json.del") && !allows_any(u, RESTRICTION_DENY "del"));
}

/* Returns NULL for a default user that may do everything. */
static const char *advice_text(struct user *u, const char *name)
{
    struct ctl *ctl = u->move->ctl;
    const char *writes = category_list(u, "write"), *deny, *options = "";
    const char *tables = textf(ctl, "%s*", u->move->target->prefix);
    int is_writer;

    if (!u->has_all_channels && u->channels[0] == '\0') {
        commands_apply(u, "-@pubsub");
    }
    is_writer = allows_any(u, writes);
    kin_deny(u, is_writer ? "" : writes);
    deny = denials_text(u, is_writer ? "" : writes, NULL);
    if (strlen(tables) + strlen(deny) + strlen(u->channels) > RESTRICTIONS_SIZE_MAX) {
        list_add(ctl, &u->lost, " and ", "its list of commands, which leaves too many to deny");
        deny = denials_text(u, is_writer ? "" : writes,
                            RESTRICTION_DENY "@dangerous,@pubsub,@scripting");
    }
    if (!is_writer && allows_any(u, RESTRICTION_DENY "publish,spublish")) {
        list_add(ctl, &u->lost, " and ", "PUBLISH without the right to write");
    }
    if (u->channels[0] != '\0' && allows_any(u, RESTRICTION_DENY "monitor,slowlog|get")) {
        list_add(ctl, &u->lost, " and ", "MONITOR or SLOWLOG GET with only some channels");
    }
    if (lacks_commands_for_json(u)) {
        list_add(ctl, &u->lost, " and ",
                 "JSON commands without the GET, SET and DEL that they call");
    }
    if (!u->has_keys) {
        list_add(ctl, &u->lost, " and ", "that it has no keys");
    }
    options = deny[0] == '\0' ? options : textf(ctl, " --deny '%s'", deny);
    options =
        u->channels[0] == '\0' ? options : textf(ctl, "%s --channels '%s'", options, u->channels);
    if (strcmp(name, "default") == 0 && is_writer && options[0] == '\0' && u->lost[0] == '\0') {
        return NULL;
    }
    return textf(ctl, "ACL user %s: %s: kvsctl tokens create %s --role %s --tables '%s'%s", name,
                 u->lost[0] == '\0'
                     ? "all rules carry over"
                     : textf(ctl, "a token cannot have %s.%s For the other rules", u->lost,
                             u->has_all_keys
                                 ? ""
                                 : " To keep it from other keys, give it a database of its own."),
                 kvs_credential_name_ok(kvs_slice_str(name)) ? name : "NAME",
                 is_writer ? "writer" : "viewer", tables, options);
}

/* `line` is "user NAME RULE..", with any selectors at its end. */
static const char *user_check(struct move *m, json_t *categories, struct kvs_slice line)
{
    struct user u = {m, categories, json_object(), "", "", .has_all_channels = 1};
    const char *name, *advice;

    commands_init(&u);
    (void)kvs_list_next(&line, ' ');
    name = key_text(m->ctl, kvs_list_next(&line, ' '));
    while (line.len > 0) {
        rule_apply(&u, key_text(m->ctl, kvs_list_next(&line, line.ptr[0] == '(' ? '\n' : ' ')));
    }
    advice = u.is_off ? NULL : advice_text(&u, name);
    json_decref(u.allowed);
    return advice;
}

void acl_check(struct move *m, json_t *notes)
{
    struct reply r = side_ask(m->source, DB_PROBE, "ACL CAT", NULL);
    json_t *categories = json_object();

    r = r.type == '*' ? side_ask(m->source, DB_PROBE, "ACL LIST", NULL) : r;
    if (reply_says(r, "NOPERM")) {
        ctl_warn(m->ctl, "this user may not call ACL LIST and ACL CAT, so the ACL was not checked");
    } else if (r.type == '*') {
        r.text.ptr = kvs_arena_xstrdup(&m->ctl->arena, r.text); /* further questions reuse it */
    }
    while (r.type == '*' && r.text.len > 0 && is_fine(&m->trouble)) {
        const char *advice = user_check(m, categories, reply_next(&r.text).text);

        if (advice != NULL) {
            (void)json_array_append_new(notes, json_string(shown(m->ctl, advice)));
        }
    }
    json_decref(categories);
}
