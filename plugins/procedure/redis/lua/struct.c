/* SPDX-License-Identifier: MIT
 *
 * The library `struct`: packs values into bytes, by a format; see lua_private.h.
 *
 *   < > =  byte order      !n  alignment      x  a zero byte      f d  floats
 *   b h l  integers of 1, 2 and 8 bytes; in upper case, and T, without a sign
 *   in In  integers of n bytes, by default 4      s  a string that ends with a zero byte
 *   cn     n bytes. c0 packs a whole string, and unpacks as many bytes as the value before says */
#include <ctype.h>

#include "lua_private.h"

#define SIZE_MAX_GIVEN (1u << 30)

struct format {
    lua_State *lua;
    const char *at;
    uint32_t is_big_endian;
    size_t alignment;
    /* The current item: */
    char letter;
    size_t size, padding;
};

static size_t size_take(struct format *f, size_t fallback)
{
    size_t n = isdigit((unsigned char)*f->at) ? 0 : fallback;

    for (; isdigit((unsigned char)*f->at); f->at++) {
        n = n * 10 + (size_t)(*f->at - '0');
        luaL_argcheck(f->lua, n <= SIZE_MAX_GIVEN, 1, "integral size overflow");
    }
    return n;
}

static size_t size_of(struct format *f)
{
    static const char LETTERS[] = "bBxhHflLTds";
    static const size_t SIZES[] = {1, 1, 1, 2, 2, 4, 8, 8, 8, 8, 0};
    const char *known = strchr(LETTERS, f->letter);
    size_t size;

    if (known != NULL) {
        return SIZES[known - LETTERS];
    }
    luaL_argcheck(f->lua, strchr("iIc", f->letter) != NULL, 1, "invalid format option");
    size = size_take(f, f->letter == 'c' ? 1 : 4);
    luaL_argcheck(f->lua, f->letter == 'c' || (size >= 1 && size <= 8), 1,
                  "integral size is out of range");
    return size;
}

/* Moves to the next item, which would begin at this offset. Returns 0 at the end. */
static int format_next(struct format *f, size_t offset)
{
    size_t alignment;

    for (; (f->letter = *f->at) != '\0' && strchr(" <>=!", f->letter) != NULL;) {
        f->at++;
        f->is_big_endian = strchr("<>=", f->letter) != NULL ? f->letter == '>' : f->is_big_endian;
        f->alignment = f->letter == '!' ? size_take(f, 8) : f->alignment;
    }
    if (f->letter == '\0') {
        return 0;
    }
    interpreter_tick(f->lua);
    f->at++;
    f->size = size_of(f);
    alignment = f->size < f->alignment ? f->size : f->alignment;
    f->padding =
        f->letter == 'c' || alignment < 2 ? 0 : (alignment - offset % alignment) % alignment;
    return 1;
}

static struct format format_begin(lua_State *lua)
{
    return (struct format){.lua = lua, .at = luaL_checkstring(lua, 1), .alignment = 1};
}

/* How far the i-th byte of a number is shifted. */
static size_t shift_of(const struct format *f, size_t i)
{
    return 8 * (f->is_big_endian ? f->size - 1 - i : i);
}

static uint64_t bits_of(const struct format *f, double v)
{
    float single = (float)v;
    uint32_t bits_32;
    uint64_t bits;

    memcpy(&bits_32, &single, sizeof single);
    memcpy(&bits, &v, sizeof v);
    if (f->letter == 'f' || f->letter == 'd') {
        return f->letter == 'f' ? bits_32 : bits;
    }
    return v >= 0 && v < (double)UINT64_MAX ? (uint64_t)v : (uint64_t)whole_of(v);
}

static double number_of(const struct format *f, struct kvs_slice bytes)
{
    uint64_t bits = 0, sign = UINT64_C(1) << (8 * bytes.len - 1) % 64;
    uint32_t bits_32;
    float single;
    double v;

    for (size_t i = 0; i < bytes.len; i++) {
        bits |= (uint64_t)(unsigned char)bytes.ptr[i] << shift_of(f, i);
    }
    bits_32 = (uint32_t)bits;
    memcpy(&single, &bits_32, sizeof single);
    memcpy(&v, &bits, sizeof v);
    if (f->letter == 'f' || f->letter == 'd') {
        return f->letter == 'f' ? (double)single : v;
    }
    return isupper((unsigned char)f->letter) ? (double)bits
                                             : (double)(int64_t)((bits ^ sign) - sign);
}

static int struct_pack(lua_State *lua)
{
    struct format f = format_begin(lua);
    struct kvs_buf *b = scratch_begin(lua);
    int arg = 2;

    while (format_next(&f, b->len)) {
        kvs_buf_append(b, "\0\0\0\0\0\0\0", f.padding + (f.letter == 'x'));
        if (f.letter == 'c' || f.letter == 's') {
            struct kvs_slice text = lua_slice_arg(lua, arg);

            luaL_argcheck(lua, text.len >= f.size, arg, "string too short");
            kvs_buf_append(b, text.ptr, f.size > 0 ? f.size : text.len + (f.letter == 's'));
            arg++;
        } else if (f.letter != 'x') {
            uint64_t bits = bits_of(&f, luaL_checknumber(lua, arg++));

            for (size_t i = 0; i < f.size; i++) {
                kvs_buf_u8(b, (uint8_t)(bits >> shift_of(&f, i)));
            }
        }
    }
    return scratch_push(lua);
}

/* The size of an item whose format does not tell it. */
static size_t size_found(const struct format *f, struct kvs_slice rest)
{
    const char *end = memchr(rest.ptr, '\0', f->letter == 's' ? rest.len : 0);
    size_t size;

    if (f->letter == 's') {
        return end != NULL ? (size_t)(end + 1 - rest.ptr)
                           : (size_t)luaL_error(f->lua, "unfinished string in data");
    }
    if (lua_gettop(f->lua) <= 2 || lua_type(f->lua, -1) != LUA_TNUMBER) {
        return (size_t)luaL_error(f->lua, "format 'c0' needs a previous size");
    }
    size = (size_t)whole_of(lua_tonumber(f->lua, -1));
    lua_pop(f->lua, 1);
    return size;
}

static int struct_unpack(lua_State *lua)
{
    struct format f = format_begin(lua);
    struct kvs_slice data = lua_slice_arg(lua, 2);
    struct kvs_reader r = kvs_read_begin(data);
    int64_t first = whole_of(luaL_optnumber(lua, 3, 1));

    luaL_argcheck(lua, first >= 1, 3, "offset must be 1 or greater");
    (void)kvs_read_bytes(&r, (uint64_t)first - 1);
    lua_settop(lua, 2);
    while (format_next(&f, data.len - r.rest.len)) {
        struct kvs_slice bytes;

        (void)kvs_read_bytes(&r, f.padding);
        bytes = kvs_read_bytes(&r, f.size > 0 ? f.size : size_found(&f, r.rest));
        luaL_argcheck(lua, !r.failed, 2, "data string too short");
        luaL_checkstack(lua, 2, "too many results");
        if (f.letter == 'c' || f.letter == 's') {
            lua_pushlstring(lua, bytes.ptr, bytes.len - (f.letter == 's'));
        } else if (f.letter != 'x') {
            lua_pushnumber(lua, number_of(&f, bytes));
        }
    }
    lua_pushnumber(lua, (double)(data.len - r.rest.len + 1));
    return lua_gettop(lua) - 2;
}

static int struct_size(lua_State *lua)
{
    struct format f = format_begin(lua);
    size_t size = 0;

    while (format_next(&f, size)) {
        luaL_argcheck(lua, f.size > 0, 1, "options 'c0' and 's' have no fixed size");
        size += f.padding + f.size;
    }
    lua_pushnumber(lua, (double)size);
    return 1;
}

void struct_library(lua_State *lua)
{
    static const luaL_Reg FUNCTIONS[] = {
        {"pack", struct_pack}, {"unpack", struct_unpack}, {"size", struct_size}, {NULL, NULL}};

    lua_newtable(lua);
    luaL_register(lua, NULL, FUNCTIONS);
}
