/* SPDX-License-Identifier: MIT
 *
 * redis.register_function, with which a library declares its functions; see lua_private.h.
 *
 *   declaration   sized name; u8 flags, a bit for each of SCRIPT_FLAGS; u8 1 and a sized
 *                 description, or u8 0 */
#include "lua_private.h"

#define NAMED_ARGUMENT "argument given to server.register_function"

/* Places on the stack. */
enum { ARGUMENTS = 1, NAME, CALLBACK, DESCRIPTION, FLAGS };

int name_is_valid(struct kvs_slice name)
{
    for (size_t i = 0; i < name.len && i < FUNCTION_NAME_MAX; i++) {
        char letter = (char)(name.ptr[i] | 0x20);

        if (name.ptr[i] != '_' && (letter < 'a' || letter > 'z') &&
            (name.ptr[i] < '0' || name.ptr[i] > '9')) {
            return 0;
        }
    }
    return name.len > 0 && name.len <= FUNCTION_NAME_MAX;
}

struct kvs_slice name_lower(struct kvs_slice name, char *room)
{
    for (size_t i = 0; i < name.len; i++) {
        room[i] =
            (char)(name.ptr[i] >= 'A' && name.ptr[i] <= 'Z' ? name.ptr[i] | 0x20 : name.ptr[i]);
    }
    return kvs_slice(room, name.len);
}

/* Moves the members of the table of ARGUMENTS to their places. */
static void named_take(lua_State *lua)
{
    static const char *const NAMES[] = {"function_name", "callback", "description", "flags", NULL};

    if (!lua_istable(lua, ARGUMENTS)) {
        (void)luaL_error(lua, "calling server.register_function with a single argument is only "
                              "applicable to Lua table (representing named arguments).");
    }
    lua_settop(lua, FLAGS);
    for (lua_pushnil(lua); lua_next(lua, ARGUMENTS);) {
        int index =
            lua_type(lua, -2) == LUA_TSTRING ? kvs_word_index(lua_slice(lua, -2), NAMES) : -1;

        if (index < 0) {
            (void)luaL_error(lua, "unknown " NAMED_ARGUMENT);
        }
        lua_replace(lua, NAME + index);
    }
}

static uint32_t flags_take(lua_State *lua)
{
    uint32_t flags = 0;

    if (lua_isnil(lua, FLAGS)) {
        return 0;
    }
    if (!lua_istable(lua, FLAGS)) {
        (void)luaL_error(lua,
                         "flags " NAMED_ARGUMENT " must be a table representing function flags");
    }
    for (lua_pushnil(lua); lua_next(lua, FLAGS); lua_pop(lua, 1)) {
        int index = lua_type(lua, -1) == LUA_TSTRING
                        ? kvs_word_index(lua_slice(lua, -1), SCRIPT_FLAGS)
                        : -1;

        if (index < 0) {
            return (uint32_t)luaL_error(lua, "unknown flag given");
        }
        flags |= 1u << index;
    }
    return flags;
}

/* Returns what is wrong with the arguments, or NULL. */
static const char *arguments_check(lua_State *lua)
{
    if (lua_type(lua, NAME) != LUA_TSTRING) {
        return "function_name " NAMED_ARGUMENT " must be a string";
    }
    if (!lua_isfunction(lua, CALLBACK)) {
        return "callback " NAMED_ARGUMENT " must be a function";
    }
    if (!lua_isnil(lua, DESCRIPTION) && lua_type(lua, DESCRIPTION) != LUA_TSTRING) {
        return "description " NAMED_ARGUMENT " must be a string";
    }
    return name_is_valid(lua_slice(lua, NAME)) ? NULL : "Function " NAME_RULE;
}

int register_function(lua_State *lua)
{
    struct interpreter *it = interpreter_of(lua);
    struct kvs_buf *b = it->loading == NULL ? NULL : it->loading->declarations;
    char room[FUNCTION_NAME_MAX];
    struct kvs_slice name;
    uint32_t flags;

    if (it->loading == NULL) {
        return luaL_error(lua,
                          "server.register_function can only be called on FUNCTION LOAD command");
    }
    if (lua_gettop(lua) == 1) {
        named_take(lua);
    } else if (lua_gettop(lua) == 2) {
        lua_pushnil(lua);
        lua_insert(lua, ARGUMENTS);
        lua_settop(lua, FLAGS);
    } else {
        return luaL_error(lua, "wrong number of arguments to server.register_function");
    }
    flags = flags_take(lua);
    if (arguments_check(lua) != NULL) {
        return luaL_error(lua, "%s", arguments_check(lua));
    }
    name = name_lower(lua_slice(lua, NAME), room);
    lua_rawgeti(lua, LUA_REGISTRYINDEX, REGISTERED);
    lua_pushlstring(lua, name.ptr, name.len);
    lua_pushvalue(lua, -1);
    lua_rawget(lua, -3);
    if (!lua_isnil(lua, -1)) {
        return luaL_error(lua, "Function already exists in the library");
    }
    lua_pop(lua, 1);
    lua_pushvalue(lua, CALLBACK);
    lua_rawset(lua, -3);
    if (b != NULL) {
        kvs_buf_sized(b, lua_slice(lua, NAME));
        kvs_buf_u8(b, (uint8_t)flags);
        kvs_buf_u8(b, !lua_isnil(lua, DESCRIPTION));
        if (!lua_isnil(lua, DESCRIPTION)) {
            kvs_buf_sized(b, lua_slice(lua, DESCRIPTION));
        }
        (void)call_check(it->call, b->len > COMMAND_SIZE_MAX ? FAILURE_VALUE_SIZE : 0);
        interpreter_tick(lua);
    }
    return 0;
}
