/* SPDX-License-Identifier: MIT
 *
 * The library `redis`, and the conversions between replies and Lua values; see lua_private.h. */
#include <math.h>

#include "lua_private.h"

/* ---- from replies ---------------------------------------------------------------------------- */

/* Replaces the value on top of the stack by a table that has it under this name. */
static void wrap(lua_State *lua, const char *name)
{
    lua_createtable(lua, 0, 1);
    lua_insert(lua, -2);
    lua_setfield(lua, -2, name);
}

static void push_wrapped(lua_State *lua, const char *name, struct kvs_slice text)
{
    lua_pushlstring(lua, text.ptr, text.len);
    wrap(lua, name);
}

static const char *push_reply(lua_State *lua, const char *at);

static const char *push_aggregate(lua_State *lua, char kind, int64_t count, const char *at)
{
    luaL_checkstack(lua, 4, "the reply is too deep");
    lua_createtable(lua, kind == AS_ARRAY ? (int)count : 0, 0);
    for (int64_t i = 1; i <= count; i++) {
        at = push_reply(lua, at);
        if (kind == AS_ARRAY) {
            lua_rawseti(lua, -2, (int)i);
            continue;
        }
        if (kind == AS_MAP) {
            at = push_reply(lua, at);
        } else {
            lua_pushboolean(lua, 1);
        }
        lua_rawset(lua, -3);
    }
    if (kind != AS_ARRAY) {
        wrap(lua, kind == AS_MAP ? "map" : "set");
    }
    return at;
}

/* Pushes a reply that a command has written, so it is well-formed. Returns its end. */
static const char *push_reply(lua_State *lua, const char *at)
{
    struct kvs_slice line = {at + 1, 0};
    char kind = at[0];
    int64_t number = 0;
    double score = (double)NAN;

    while (line.ptr[line.len] != '\r') {
        line.len++;
    }
    at = line.ptr + line.len + 2;
    if (kind == '+' || kind == '-') {
        push_wrapped(lua, kind == '+' ? "ok" : "err", line);
    } else if (kind == '_') {
        lua_pushnil(lua);
    } else if (kind == ',') {
        (void)double_parse(line, &score);
        lua_pushnumber(lua, score);
        wrap(lua, "double");
    } else if (integer_parse(line, &number) && kind == ':') {
        lua_pushnumber(lua, (double)number);
    } else if (number < 0) {
        lua_pushboolean(lua, 0);
    } else if (kind == '$') {
        lua_pushlstring(lua, at, (size_t)number);
        at += number + 2;
    } else if (kind == '=') {
        push_wrapped(lua, "string", kvs_slice(at + 4, (size_t)number - 4));
        lua_pushliteral(lua, "txt");
        lua_setfield(lua, -2, "format");
        wrap(lua, "verbatim_string");
        at += number + 2;
    } else {
        at = push_aggregate(lua, kind, number, at);
    }
    return at;
}

/* ---- to replies ------------------------------------------------------------------------------ */

/* If the table on top of the stack has a member of this name and type, pushes it and returns 1. */
static int push_member(lua_State *lua, const char *name, int type)
{
    lua_pushstring(lua, name);
    lua_rawget(lua, -2);
    if (lua_type(lua, -1) != type) {
        lua_pop(lua, 1);
        return 0;
    }
    return 1;
}

/* Replies with the keys of the table on top of the stack and, for a map, their values. */
static void reply_members(lua_State *lua, struct out *o, enum aggregate kind, int depth)
{
    size_t at = o->buf->len;
    uint64_t count = 0;

    for (lua_pushnil(lua); lua_next(lua, -2); count++) {
        lua_pushvalue(lua, -2);
        reply_lua(lua, o, depth + 1);
        if (kind == AS_MAP) {
            reply_lua(lua, o, depth + 1);
        } else {
            lua_pop(lua, 1);
        }
    }
    reply_head_at(o, at, kind, count);
}

static void reply_elements(lua_State *lua, struct out *o, int depth)
{
    size_t at = o->buf->len;
    int count = 0;

    for (lua_rawgeti(lua, -1, 1); !lua_isnil(lua, -1); lua_rawgeti(lua, -1, ++count + 1)) {
        reply_lua(lua, o, depth + 1);
    }
    reply_head_at(o, at, AS_ARRAY, (uint64_t)count);
}

/* Leaves values on the stack. */
static void reply_table(lua_State *lua, struct out *o, int depth)
{
    if (push_member(lua, "err", LUA_TSTRING)) {
        reply_line(o, '-', lua_slice(lua, -1));
    } else if (push_member(lua, "ok", LUA_TSTRING)) {
        reply_line(o, '+', lua_slice(lua, -1));
    } else if (push_member(lua, "double", LUA_TNUMBER)) {
        reply_double(o, lua_tonumber(lua, -1));
    } else if (push_member(lua, "big_number", LUA_TSTRING)) {
        if (o->protocol == 2) {
            reply_bulk(o, lua_slice(lua, -1));
        } else {
            reply_line(o, '(', lua_slice(lua, -1));
        }
    } else if (push_member(lua, "verbatim_string", LUA_TTABLE) &&
               push_member(lua, "string", LUA_TSTRING)) {
        reply_verbatim(o, lua_slice(lua, -1));
    } else if (push_member(lua, "map", LUA_TTABLE)) {
        reply_members(lua, o, AS_MAP, depth);
    } else if (push_member(lua, "set", LUA_TTABLE)) {
        reply_members(lua, o, AS_SET, depth);
    } else {
        reply_elements(lua, o, depth);
    }
}

static void reply_boolean(struct out *o, uint32_t script_protocol, int is_true)
{
    if (script_protocol == 3 && o->protocol == 3) {
        reply_line(o, '#', kvs_slice_str(is_true ? "t" : "f"));
    } else if (script_protocol == 3 || is_true) {
        reply_int(o, is_true);
    } else {
        reply_null(o);
    }
}

void reply_lua(lua_State *lua, struct out *o, int depth)
{
    int top = lua_gettop(lua), type = lua_type(lua, -1);

    interpreter_tick(lua);
    if (depth > DEPTH_MAX || !lua_checkstack(lua, 6)) {
        reply_error(o, "ERR reached lua stack limit");
    } else if (type == LUA_TSTRING) {
        reply_bulk(o, lua_slice(lua, -1));
    } else if (type == LUA_TNUMBER) {
        reply_int(o, whole_of(lua_tonumber(lua, -1)));
    } else if (type == LUA_TBOOLEAN) {
        reply_boolean(o, interpreter_of(lua)->protocol, lua_toboolean(lua, -1));
    } else if (type == LUA_TTABLE) {
        reply_table(lua, o, depth);
    } else {
        reply_null(o);
    }
    lua_settop(lua, top - 1);
}

/* ---- commands -------------------------------------------------------------------------------- */

/* Fills c->argv from the stack. Returns what is wrong, or NULL. */
static const char *arguments_take(lua_State *lua, struct call *c)
{
    struct interpreter *it = interpreter_of(lua);
    char text[NUMBER_TEXT_SIZE];

    c->argc = (uint32_t)lua_gettop(lua);
    it->argv.len = 0;
    for (int i = 1; i <= (int)c->argc; i++) {
        struct kvs_slice arg;

        if (lua_type(lua, i) == LUA_TNUMBER) { /* Lua would keep only 14 digits */
            arg = double_text(lua_tonumber(lua, i), text);
            lua_pushlstring(lua, arg.ptr, arg.len);
            lua_replace(lua, i);
        }
        if (lua_type(lua, i) != LUA_TSTRING) {
            return "ERR Command arguments must be strings or integers";
        }
        arg = lua_slice(lua, i);
        kvs_buf_append(&it->argv, &arg, sizeof arg);
    }
    if (!call_check(it->call, it->argv.failed ? FAILURE_MEMORY : 0)) {
        return "ERR out of memory";
    }
    c->argv = (const struct kvs_slice *)(void *)it->argv.ptr;
    return c->argc == 0 ? "ERR Please specify at least one argument for this call" : NULL;
}

/* Finds c->command. Returns why the script may not execute it, or NULL. */
static const char *command_take(const struct interpreter *it, struct call *c)
{
    if (it->loading != NULL) {
        return "ERR A library cannot execute commands while it is loaded, only its functions can";
    }
    c->command = command_find(&it->db->redis->commands, c->argv[0]);
    if (c->command == NULL) {
        unknown_note(c->request, c->argv[0]);
        return "ERR Unknown command called from script";
    }
    if (!command_takes(c->command, c->argc)) {
        return "ERR Wrong number of args calling command from script";
    }
    if ((command_is(c->command, NO_SCRIPT) && !call_is(c, CMD_pubsub)) ||
        (command_is(c->command, CHANNELS) && c->request->kind == 0)) {
        return "ERR This command is not allowed from script";
    }
    return command_is(c->command, FREES) && !it->may_write
               ? "ERR Write commands are not allowed from read-only scripts."
               : NULL;
}

/* Executes a command and pushes its reply. Returns 0 if that is an error. */
static int execute(lua_State *lua)
{
    struct interpreter *it = interpreter_of(lua);
    struct out out = {
        .buf = scratch_begin(lua), .protocol = it->protocol, .len_max = REPLY_SIZE_MAX};
    struct call c = {.request = it->call->request, .out = &out, .place = CALL_IN_SCRIPT};
    const char *wrong = arguments_take(lua, &c);

    wrong = wrong != NULL ? wrong : command_take(it, &c);
    if (wrong != NULL) {
        (void)refuse(&c, wrong);
    } else {
        call_execute(&c);
    }
    it->call->out->is_over |= out.is_over;
    interpreter_check(lua);
    (void)push_reply(lua, out.buf->ptr);
    return out.buf->ptr[0] != '-';
}

static int redis_call(lua_State *lua)
{
    return execute(lua) ? 1 : lua_error(lua);
}

static int redis_pcall(lua_State *lua)
{
    (void)execute(lua);
    return 1;
}

/* ---- the rest of the library ----------------------------------------------------------------- */

/* Raises an error as a command does. */
static int raise_error(lua_State *lua, const char *message)
{
    push_wrapped(lua, "err", kvs_slice_str(message));
    return lua_error(lua);
}

static int redis_status_reply(lua_State *lua)
{
    push_wrapped(lua, "ok", lua_slice_arg(lua, 1));
    return 1;
}

/* A text of one word is a message without a code. */
static int redis_error_reply(lua_State *lua)
{
    const char *text = luaL_checkstring(lua, 1);

    text += text[0] == '-';
    (void)lua_pushfstring(lua, strchr(text, ' ') == NULL ? "ERR %s" : "%s", text);
    wrap(lua, "err");
    return 1;
}

static int redis_sha1hex(lua_State *lua)
{
    char text[SHA_LEN + 1];

    if (lua_gettop(lua) != 1) {
        return luaL_error(lua, "wrong number of arguments");
    }
    sha_text(lua_isstring(lua, 1) ? lua_slice(lua, 1) : kvs_slice("", 0), text);
    lua_pushstring(lua, text);
    return 1;
}

static int redis_setresp(lua_State *lua)
{
    int64_t protocol = whole_of(luaL_checknumber(lua, 1));

    if (protocol != 2 && protocol != 3) {
        return raise_error(lua, "ERR RESP version must be 2 or 3.");
    }
    interpreter_of(lua)->protocol = (uint32_t)protocol;
    return 0;
}

/* Messages may contain data of users, which only the level debug may show. */
static int redis_log(lua_State *lua)
{
    int64_t level = lua_isnumber(lua, 1) ? whole_of(lua_tonumber(lua, 1)) : -1;
    const char *message = lua_isstring(lua, 2) ? lua_tostring(lua, 2) : "";

    if (lua_gettop(lua) < 2) {
        return raise_error(lua, "ERR server.log() requires two arguments or more.");
    }
    if (level < 0 || level > 3) {
        return raise_error(lua, "ERR Invalid log level.");
    }
    KVS_LOG(interpreter_of(lua)->db->host, KVS_LOG_DEBUG, "script", "message='%.500s'", message);
    return 0;
}

/* These two choose how Redis replicates a script. kvs always replicates its effects. */
static int redis_replicate_commands(lua_State *lua)
{
    lua_pushboolean(lua, 1);
    return 1;
}

static int redis_set_repl(lua_State *lua)
{
    return lua_gettop(lua) == 1 ? 0
                                : raise_error(lua, "ERR server.set_repl() requires one argument.");
}

void redis_library(lua_State *lua)
{
    static const luaL_Reg FUNCTIONS[] = {{"call", redis_call},
                                         {"pcall", redis_pcall},
                                         {"status_reply", redis_status_reply},
                                         {"error_reply", redis_error_reply},
                                         {"sha1hex", redis_sha1hex},
                                         {"setresp", redis_setresp},
                                         {"log", redis_log},
                                         {"replicate_commands", redis_replicate_commands},
                                         {"set_repl", redis_set_repl},
                                         {"register_function", register_function},
                                         {NULL, NULL}};
    static const struct {
        const char *name;
        int value;
    } NUMBERS[] = {{"LOG_DEBUG", 0},    {"LOG_VERBOSE", 1},
                   {"LOG_NOTICE", 2},   {"LOG_WARNING", 3},
                   {"REPL_NONE", 0},    {"REPL_AOF", 1},
                   {"REPL_REPLICA", 2}, {"REPL_SLAVE", 2},
                   {"REPL_ALL", 3},     {"REDIS_VERSION_NUM", REDIS_VERSION_NUMBER}};

    lua_newtable(lua);
    luaL_register(lua, NULL, FUNCTIONS);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(NUMBERS); i++) {
        lua_pushinteger(lua, NUMBERS[i].value);
        lua_setfield(lua, -2, NUMBERS[i].name);
    }
    lua_pushliteral(lua, REDIS_VERSION);
    lua_setfield(lua, -2, "REDIS_VERSION");
}
