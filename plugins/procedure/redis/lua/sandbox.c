/* SPDX-License-Identifier: MIT
 *
 * What a script can see; see lua_private.h.
 *
 * Scripts share an interpreter, so the globals and the libraries are views: empty tables that read
 * from the real ones and refuse assignments. Only the functions listed here are in them. None of
 * those reaches files, loads bytecode, or changes an environment. Some are replaced, because the
 * originals can be kept busy for hours or overflow with extreme arguments. */
#include <limits.h>
#include <lualib.h>

#include "lua_private.h"
/* This needs lua.h first. */
#include <lua-bitop.h>

#define READ_ONLY      "Attempt to modify a readonly table"
#define JSON_SIZE_MAX  (32u << 20)
#define JSON_DEPTH_MAX 1000

/* ---- views ----------------------------------------------------------------------------------- */

static int refuse_change(lua_State *lua)
{
    return luaL_error(lua, READ_ONLY);
}

static int refuse_unknown(lua_State *lua)
{
    return luaL_error(lua, "Script attempted to access nonexistent global variable '%s'",
                      lua_isstring(lua, 2) ? lua_tostring(lua, 2) : "?");
}

/* Has getmetatable return an empty table that cannot be changed, in place of the one on top of the
 * stack. */
static void metatable_hide(lua_State *lua)
{
    lua_newtable(lua);
    lua_createtable(lua, 0, 2);
    lua_pushcfunction(lua, refuse_change);
    lua_setfield(lua, -2, "__newindex");
    lua_pushboolean(lua, 0);
    lua_setfield(lua, -2, "__metatable");
    (void)lua_setmetatable(lua, -2);
    lua_setfield(lua, -2, "__metatable");
}

/* Replaces the table on top of the stack by a view of it. */
static void view_make(lua_State *lua)
{
    lua_newtable(lua);
    lua_createtable(lua, 0, 3);
    lua_pushvalue(lua, -3);
    lua_setfield(lua, -2, "__index");
    lua_pushcfunction(lua, refuse_change);
    lua_setfield(lua, -2, "__newindex");
    metatable_hide(lua);
    (void)lua_setmetatable(lua, -2);
    lua_replace(lua, -2);
}

static void refuse_view(lua_State *lua)
{
    if (luaL_getmetafield(lua, 1, "__newindex")) {
        if (lua_tocfunction(lua, -1) == refuse_change) {
            (void)refuse_change(lua);
        }
        lua_pop(lua, 1);
    }
}

/* ---- guards: each has the original as its upvalue -------------------------------------------- */

/* Only for originals that have no upvalues. Calling them directly keeps their names in messages. */
static int call_original(lua_State *lua)
{
    return lua_tocfunction(lua, lua_upvalueindex(1))(lua);
}

static int guard_change(lua_State *lua)
{
    refuse_view(lua);
    return call_original(lua);
}

static int guard_insert(lua_State *lua)
{
    if (lua_gettop(lua) == 3 && !(lua_tonumber(lua, 2) >= 0 && lua_tonumber(lua, 2) < INT_MAX)) {
        return luaL_argerror(lua, 2, "position out of bounds");
    }
    return guard_change(lua);
}

static int compare(lua_State *lua)
{
    interpreter_tick(lua);
    if (lua_isnil(lua, lua_upvalueindex(1))) {
        lua_pushboolean(lua, lua_lessthan(lua, 1, 2));
    } else {
        lua_pushvalue(lua, lua_upvalueindex(1));
        lua_insert(lua, 1);
        lua_call(lua, 2, 1);
    }
    return 1;
}

static int guard_sort(lua_State *lua)
{
    lua_settop(lua, 2);
    if (lua_isnil(lua, 2) || lua_iscfunction(lua, 2)) { /* the hook would never be called */
        lua_pushcclosure(lua, compare, 1);
    }
    return call_original(lua);
}

static int guard_unpack(lua_State *lua)
{
    double first = luaL_optnumber(lua, 2, 1), last;

    luaL_checktype(lua, 1, LUA_TTABLE);
    last = luaL_optnumber(lua, 3, (double)lua_objlen(lua, 1));
    if (first > last) {
        return 0;
    }
    if (!(first >= INT_MIN && last < INT_MAX && last - first < LUAI_MAXCSTACK)) {
        return luaL_error(lua, "too many results to unpack");
    }
    return call_original(lua);
}

static int guard_rep(lua_State *lua)
{
    struct kvs_slice text = lua_slice_arg(lua, 1);
    int64_t count = whole_of(luaL_checknumber(lua, 2));
    struct kvs_buf *b = scratch_begin(lua);

    for (int64_t i = 0; text.len > 0 && i < count; i++) {
        kvs_buf_append(b, text.ptr, text.len);
        interpreter_tick(lua);
    }
    return scratch_push(lua);
}

static int guard_tohex(lua_State *lua)
{
    double digits = luaL_optnumber(lua, 2, 8);

    lua_settop(lua, 1);
    lua_pushnumber(lua, digits > -8 && digits < 8 ? digits : digits < 0 ? -8 : 8);
    return call_original(lua);
}

/* As in Redis, the error of a command is caught as its text. */
static int guard_pcall(lua_State *lua)
{
    int count = call_original(lua);

    if (count == 2 && !lua_toboolean(lua, 1) && lua_istable(lua, 2)) {
        lua_pushliteral(lua, "err");
        lua_rawget(lua, 2);
        if (lua_type(lua, -1) == LUA_TSTRING) {
            lua_replace(lua, 2);
        } else {
            lua_pop(lua, 1);
        }
    }
    return count;
}

/* A script may look at the memory and collect, but not change how that is done for others. */
static int guard_collect(lua_State *lua)
{
    const char *what = luaL_optstring(lua, 1, "collect");

    interpreter_check(lua);
    return strcmp(what, "count") == 0 || strcmp(what, "collect") == 0 ? call_original(lua) : 0;
}

/* Each coroutine counts its own instructions, so many short ones would never call the hook. */
static int guard_resume(lua_State *lua)
{
    interpreter_check(lua);
    lua_pushvalue(lua, lua_upvalueindex(1));
    lua_insert(lua, 1);
    lua_call(lua, lua_gettop(lua) - 1, LUA_MULTRET);
    interpreter_check(lua);
    return lua_gettop(lua);
}

static int guard_wrap(lua_State *lua)
{
    (void)call_original(lua);
    lua_pushcclosure(lua, guard_resume, 1);
    return 1;
}

/* The error that stops a script is raised by the hook, and its handler would run without one. */
static int guard_handler(lua_State *lua)
{
    if (!call_has_failed(interpreter_of(lua)->call)) {
        lua_pushvalue(lua, lua_upvalueindex(1));
        lua_insert(lua, 1);
        lua_call(lua, 1, 1);
    }
    return 1;
}

static int guard_xpcall(lua_State *lua)
{
    luaL_checkany(lua, 2);
    lua_settop(lua, 2);
    lua_pushcclosure(lua, guard_handler, 1);
    return call_original(lua);
}

static int guard_loadstring(lua_State *lua)
{
    struct kvs_slice text = lua_slice_arg(lua, 1);
    const char *name = luaL_optstring(lua, 2, text.ptr);

    if (source_load(lua, text, name) == 0) {
        return 1;
    }
    lua_pushnil(lua);
    lua_insert(lua, -2);
    return 2;
}

/* Adds roughly the size of a value as JSON. cjson takes its memory elsewhere, and a small table can
 * have a huge text if it contains another one many times. */
static void json_measure(lua_State *lua, int depth, size_t *size)
{
    interpreter_tick(lua);
    *size += 8 + (lua_type(lua, -1) == LUA_TSTRING ? lua_objlen(lua, -1) : 0);
    if (*size > JSON_SIZE_MAX || depth > JSON_DEPTH_MAX) {
        (void)luaL_error(lua, "Cannot serialise, excessive %s",
                         depth > JSON_DEPTH_MAX ? "nesting" : "size");
    }
    if (!lua_istable(lua, -1)) {
        return;
    }
    luaL_checkstack(lua, 4, "excessive nesting");
    for (lua_pushnil(lua); lua_next(lua, -2); lua_pop(lua, 1)) {
        *size += lua_type(lua, -2) == LUA_TSTRING ? lua_objlen(lua, -2) : 0;
        json_measure(lua, depth + 1, size);
    }
}

static int guard_encode(lua_State *lua)
{
    size_t size = 0;

    luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
    json_measure(lua, 0, &size);
    lua_pushvalue(lua, lua_upvalueindex(1));
    lua_insert(lua, 1);
    lua_call(lua, 1, 1);
    return 1;
}

/* A setting of cjson must not reach the next script. None may exceed the depth that is safe. */
static int guard_setting(lua_State *lua)
{
    luaL_argcheck(lua, lua_tonumber(lua, 1) <= JSON_DEPTH_MAX, 1, "too large");
    interpreter_of(lua)->is_spoiled |= lua_gettop(lua) > 0;
    lua_pushvalue(lua, lua_upvalueindex(1));
    lua_insert(lua, 1);
    lua_call(lua, lua_gettop(lua) - 1, 1);
    return 1;
}

/* Without its kept buffer, cjson would lose memory when a script is stopped. */
static int guard_keep_buffer(lua_State *lua)
{
    lua_pushboolean(lua, 1);
    return 1;
}

/* ---- libraries ------------------------------------------------------------------------------- */

struct library {
    const char *name;
    lua_CFunction open;
    const char *members; /* the ones that are kept, separated by spaces; NULL: all */
    luaL_Reg guards[8];  /* the last one is empty */
};

static const struct library BASE = {
    "_G",
    luaopen_base,
    "_VERSION assert collectgarbage error getmetatable ipairs next pairs pcall rawequal rawget "
    "rawset select setmetatable tonumber tostring type unpack xpcall",
    {{"collectgarbage", guard_collect},
     {"loadstring", guard_loadstring},
     {"pcall", guard_pcall},
     {"rawset", guard_change},
     {"setmetatable", guard_change},
     {"unpack", guard_unpack},
     {"xpcall", guard_xpcall}}};

/* luaopen_base has opened it. */
static int coroutine_open(lua_State *lua)
{
    lua_getglobal(lua, "coroutine");
    return 1;
}

/* Processor time in seconds. Only differences within a script mean anything. */
static int os_clock(lua_State *lua)
{
    lua_pushnumber(lua, (double)call_clock(interpreter_of(lua)->call) / 1e9);
    interpreter_check(lua);
    return 1;
}

static int empty_open(lua_State *lua)
{
    lua_newtable(lua);
    return 1;
}

static const struct library LIBRARIES[] = {
    {"os", empty_open, NULL, {{"clock", os_clock}}},
    {"coroutine", coroutine_open, NULL, {{"resume", guard_resume}, {"wrap", guard_wrap}}},
    {"string",
     luaopen_string,
     "byte char dump format len lower rep reverse sub upper",
     {{"rep", guard_rep}}},
    {"table",
     luaopen_table,
     "concat getn insert maxn remove sort",
     {{"insert", guard_insert}, {"sort", guard_sort}}},
    {"math", luaopen_math, NULL, {{"random", math_random}, {"randomseed", math_randomseed}}},
    {"bit", luaopen_bit, NULL, {{"tohex", guard_tohex}}},
    {"cjson",
     json_open,
     "decode decode_invalid_numbers decode_max_depth encode encode_invalid_numbers "
     "encode_keep_buffer encode_max_depth encode_number_precision null",
     {{"decode_invalid_numbers", guard_setting},
      {"decode_max_depth", guard_setting},
      {"encode", guard_encode},
      {"encode_invalid_numbers", guard_setting},
      {"encode_keep_buffer", guard_keep_buffer},
      {"encode_max_depth", guard_setting},
      {"encode_number_precision", guard_setting}}},
};

/* Replaces the table on top of the stack by a new one with these of its members. */
static void keep_only(lua_State *lua, struct kvs_slice members)
{
    lua_newtable(lua);
    while (members.len > 0) {
        struct kvs_slice name = kvs_list_next(&members, ' ');

        lua_pushlstring(lua, name.ptr, name.len);
        lua_pushvalue(lua, -1);
        lua_rawget(lua, -4);
        lua_rawset(lua, -3);
    }
    lua_replace(lua, -2);
}

static void library_push(lua_State *lua, const struct library *l)
{
    lua_pushcfunction(lua, l->open);
    lua_pushstring(lua, l->name);
    lua_call(lua, 1, 1);
    if (l->members != NULL) {
        keep_only(lua, kvs_slice_str(l->members));
    }
    for (const luaL_Reg *g = l->guards; g->name != NULL; g++) {
        lua_getfield(lua, -1, g->name);
        lua_pushcclosure(lua, g->func, 1);
        lua_setfield(lua, -2, g->name);
    }
}

/* The methods of strings come from the table on top of the stack. */
static void string_methods_set(lua_State *lua)
{
    luaL_register(lua, NULL, PATTERN_FUNCTIONS);
    lua_pushliteral(lua, "");
    lua_createtable(lua, 0, 2);
    lua_pushvalue(lua, -3);
    lua_setfield(lua, -2, "__index");
    metatable_hide(lua);
    (void)lua_setmetatable(lua, -2);
    lua_pop(lua, 1);
}

/* Pops a table, and makes a view of it a member of the one below. */
static void global_set(lua_State *lua, const char *name)
{
    view_make(lua);
    lua_setfield(lua, -2, name);
}

void sandbox_open(lua_State *lua)
{
    library_push(lua, &BASE);
    for (const struct library *l = LIBRARIES; l < LIBRARIES + KVS_ARRAY_COUNT(LIBRARIES); l++) {
        library_push(lua, l);
        if (l->open == luaopen_string) {
            string_methods_set(lua);
        }
        global_set(lua, l->name);
    }
    msgpack_library(lua);
    global_set(lua, "cmsgpack");
    struct_library(lua);
    global_set(lua, "struct");
    redis_library(lua);
    global_set(lua, "redis");
    lua_getfield(lua, -1, "redis");
    lua_setfield(lua, -2, "server");

    lua_createtable(lua, 0, 1);
    lua_pushcfunction(lua, refuse_unknown);
    lua_setfield(lua, -2, "__index");
    (void)lua_setmetatable(lua, -2);
    lua_pushvalue(lua, -1);
    view_make(lua);
    lua_pushvalue(lua, -1);
    lua_setfield(lua, -3, "_G");
    lua_replace(lua, LUA_GLOBALSINDEX);
}
