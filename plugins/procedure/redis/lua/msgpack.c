/* SPDX-License-Identifier: MIT
 *
 * The library `cmsgpack`: MessagePack, without its extension types; see lua_private.h. */
#include <math.h>

#include "lua_private.h"

#define PACK_DEPTH_MAX 16 /* deeper tables become nil, as in Redis */

/* The first bytes of values. Where there are several sizes, the larger ones follow. */
enum {
    SMALL_MAP = 0x80,
    SMALL_ARRAY = 0x90,
    SMALL_STRING = 0xa0,
    NIL = 0xc0,
    IS_FALSE = 0xc2,
    IS_TRUE = 0xc3,
    BINARY_8 = 0xc4,
    FLOAT_32 = 0xca,
    FLOAT_64 = 0xcb,
    UNSIGNED_8 = 0xcc,
    SIGNED_8 = 0xd0,
    STRING_8 = 0xd9,
    ARRAY_16 = 0xdc,
    MAP_16 = 0xde,
    SMALL_NEGATIVE = 0xe0,
};

/* ---- packing --------------------------------------------------------------------------------- */

/* Appends a first byte and a big-endian number. */
static void put(struct kvs_buf *b, uint64_t first, uint64_t v, uint32_t size)
{
    kvs_buf_u8(b, (uint8_t)first);
    while (size-- > 0) {
        kvs_buf_u8(b, (uint8_t)(v >> 8 * size));
    }
}

/* Takes the smallest of 1, 2, 4 and 8 bytes, but at least `size`, that has room for `bits`. */
static void put_smallest(struct kvs_buf *b, uint32_t first, uint32_t size, uint64_t bits,
                         uint64_t v)
{
    for (; size < 8 && bits >> 8 * size != 0; size *= 2) {
        first++;
    }
    put(b, first, v, size);
}

static void put_count(struct kvs_buf *b, uint32_t small, uint32_t large, uint64_t count)
{
    if (count < (small == SMALL_STRING ? 32 : 16)) {
        put(b, small + count, 0, 0);
    } else {
        put_smallest(b, large, small == SMALL_STRING ? 1 : 2, count, count);
    }
}

static void pack_number(struct kvs_buf *b, double v)
{
    int64_t whole = whole_of(v);
    float single = (float)v;
    uint32_t bits_32;
    uint64_t bits_64;

    memcpy(&bits_32, &single, sizeof single);
    memcpy(&bits_64, &v, sizeof v);
    if ((double)whole != v && (double)single == v) {
        put(b, FLOAT_32, bits_32, 4);
    } else if ((double)whole != v) {
        put(b, FLOAT_64, bits_64, 8);
    } else if (whole >= -32 && whole < 128) {
        put(b, (uint64_t)whole, 0, 0);
    } else if (whole > 0) {
        put_smallest(b, UNSIGNED_8, 1, (uint64_t)whole, (uint64_t)whole);
    } else {
        put_smallest(b, SIGNED_8, 1, ~(uint64_t)whole << 1, (uint64_t)whole);
    }
}

static void pack(lua_State *lua, struct kvs_buf *b, int depth);

/* A table is an array if its keys are exactly 1 to n. */
static void pack_table(lua_State *lua, struct kvs_buf *b, int depth)
{
    double highest = 0;
    int count = 0;

    luaL_checkstack(lua, 4, "the table is too deep");
    for (lua_pushnil(lua); lua_next(lua, -2); lua_pop(lua, 1), count++) {
        double key = lua_type(lua, -2) == LUA_TNUMBER ? lua_tonumber(lua, -2) : 0;

        key = key >= 1 && key == (double)whole_of(key) ? key : (double)INFINITY;
        highest = key > highest ? key : highest;
    }
    if (highest == count) {
        put_count(b, SMALL_ARRAY, ARRAY_16, (uint64_t)count);
        for (int i = 1; i <= count; i++) {
            lua_rawgeti(lua, -1, i);
            pack(lua, b, depth + 1);
        }
        return;
    }
    put_count(b, SMALL_MAP, MAP_16, (uint64_t)count);
    for (lua_pushnil(lua); lua_next(lua, -2);) {
        lua_pushvalue(lua, -2);
        pack(lua, b, depth + 1);
        pack(lua, b, depth + 1);
    }
}

/* Appends the value on top of the stack, and pops it. */
static void pack(lua_State *lua, struct kvs_buf *b, int depth)
{
    int type = lua_type(lua, -1);

    interpreter_tick(lua);
    if (type == LUA_TSTRING) {
        put_count(b, SMALL_STRING, STRING_8, lua_objlen(lua, -1));
        kvs_buf_append(b, lua_tostring(lua, -1), lua_objlen(lua, -1));
    } else if (type == LUA_TNUMBER) {
        pack_number(b, lua_tonumber(lua, -1));
    } else if (type == LUA_TBOOLEAN) {
        put(b, lua_toboolean(lua, -1) ? IS_TRUE : IS_FALSE, 0, 0);
    } else if (type == LUA_TTABLE && depth < PACK_DEPTH_MAX) {
        pack_table(lua, b, depth);
    } else {
        put(b, NIL, 0, 0);
    }
    lua_pop(lua, 1);
}

static int msgpack_pack(lua_State *lua)
{
    struct kvs_buf *b = scratch_begin(lua);
    int count = lua_gettop(lua);

    luaL_argcheck(lua, count > 0, 1, "MessagePack pack needs input.");
    for (int i = 1; i <= count; i++) {
        lua_pushvalue(lua, i);
        pack(lua, b, 0);
    }
    return scratch_push(lua);
}

/* ---- unpacking ------------------------------------------------------------------------------- */

static struct kvs_slice take(lua_State *lua, struct kvs_reader *r, uint64_t len)
{
    struct kvs_slice bytes = kvs_read_bytes(r, len);

    if (r->failed) {
        (void)luaL_error(lua, "Missing bytes in input.");
    }
    return bytes;
}

static uint64_t take_number(lua_State *lua, struct kvs_reader *r, uint32_t size)
{
    struct kvs_slice bytes = take(lua, r, size);
    uint64_t v = 0;

    for (size_t i = 0; i < bytes.len; i++) {
        v = v << 8 | (unsigned char)bytes.ptr[i];
    }
    return v;
}

static double take_scalar(lua_State *lua, struct kvs_reader *r, uint32_t first)
{
    uint32_t size = first <= FLOAT_64 ? 4u << (first - FLOAT_32) : 1u << (first - UNSIGNED_8) % 4;
    uint64_t bits = take_number(lua, r, size), sign = UINT64_C(1) << (8 * size - 1);
    uint32_t bits_32 = (uint32_t)bits;
    float single;
    double v;

    memcpy(&single, &bits_32, sizeof single);
    memcpy(&v, &bits, sizeof v);
    if (first <= FLOAT_64) {
        return first == FLOAT_32 ? (double)single : v;
    }
    return first < SIGNED_8 ? (double)bits : (double)(int64_t)((bits ^ sign) - sign);
}

static void unpack(lua_State *lua, struct kvs_reader *r, int depth);

static void unpack_string(lua_State *lua, struct kvs_reader *r, uint64_t len)
{
    struct kvs_slice bytes = take(lua, r, len);

    lua_pushlstring(lua, bytes.ptr, bytes.len);
}

static void unpack_table(lua_State *lua, struct kvs_reader *r, int is_map, uint64_t count,
                         int depth)
{
    lua_newtable(lua);
    for (uint64_t i = 1; i <= count; i++) {
        if (is_map) {
            unpack(lua, r, depth + 1);
        } else {
            lua_pushnumber(lua, (double)i);
        }
        unpack(lua, r, depth + 1);
        lua_rawset(lua, -3);
    }
}

static void unpack(lua_State *lua, struct kvs_reader *r, int depth)
{
    uint32_t first = (uint32_t)take_number(lua, r, 1);

    interpreter_tick(lua);
    if (depth > DEPTH_MAX || !lua_checkstack(lua, 4)) {
        (void)luaL_error(lua, "too many values at once; use unpack_one or unpack_limit instead.");
    } else if (first < SMALL_MAP || first >= SMALL_NEGATIVE) {
        lua_pushinteger(lua, first < SMALL_MAP ? (int)first : (int)first - 256);
    } else if (first < SMALL_STRING) {
        unpack_table(lua, r, first < SMALL_ARRAY, first % 16, depth);
    } else if (first < NIL) {
        unpack_string(lua, r, first - SMALL_STRING);
    } else if (first == NIL) {
        lua_pushnil(lua);
    } else if (first == IS_FALSE || first == IS_TRUE) {
        lua_pushboolean(lua, first == IS_TRUE);
    } else if (first - BINARY_8 < 3 || first - STRING_8 < 3) {
        unpack_string(
            lua, r, take_number(lua, r, 1u << (first - (first < STRING_8 ? BINARY_8 : STRING_8))));
    } else if (first >= FLOAT_32 && first < SIGNED_8 + 4) {
        lua_pushnumber(lua, take_scalar(lua, r, first));
    } else if (first >= ARRAY_16) {
        unpack_table(lua, r, first >= MAP_16, take_number(lua, r, first % 2 == 0 ? 2 : 4), depth);
    } else {
        (void)luaL_error(lua, "Bad data format in input.");
    }
}

/* With tells_offset, the results begin with the offset of the rest, or -1 if there is none. */
static int unpack_some(lua_State *lua, int64_t limit, int64_t offset, int tells_offset)
{
    struct kvs_slice bytes = lua_slice_arg(lua, 1);
    struct kvs_reader r = kvs_read_begin(bytes);

    luaL_argcheck(lua, limit >= 0 && offset >= 0 && (uint64_t)offset <= bytes.len, 2,
                  "the offset or the limit is out of range");
    (void)kvs_read_bytes(&r, (uint64_t)offset);
    lua_settop(lua, 1);
    for (int64_t i = 0; i < limit && r.rest.len > 0; i++) {
        unpack(lua, &r, 0);
    }
    if (tells_offset) {
        lua_pushnumber(lua, r.rest.len == 0 ? -1 : (double)(bytes.len - r.rest.len));
        lua_insert(lua, 2);
    }
    return lua_gettop(lua) - 1;
}

static int msgpack_unpack(lua_State *lua)
{
    return unpack_some(lua, INT64_MAX, 0, 0);
}

static int msgpack_unpack_one(lua_State *lua)
{
    return unpack_some(lua, 1, whole_of(luaL_optnumber(lua, 2, 0)), 1);
}

static int msgpack_unpack_limit(lua_State *lua)
{
    return unpack_some(lua, whole_of(luaL_checknumber(lua, 2)), whole_of(luaL_optnumber(lua, 3, 0)),
                       1);
}

void msgpack_library(lua_State *lua)
{
    static const luaL_Reg FUNCTIONS[] = {{"pack", msgpack_pack},
                                         {"unpack", msgpack_unpack},
                                         {"unpack_one", msgpack_unpack_one},
                                         {"unpack_limit", msgpack_unpack_limit},
                                         {NULL, NULL}};

    lua_newtable(lua);
    luaL_register(lua, NULL, FUNCTIONS);
}
