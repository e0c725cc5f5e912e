/* SPDX-License-Identifier: MIT
 *
 * cjson.decode; see lua_private.h.
 *
 * The original cannot be stopped, and loses a buffer as large as its text if Lua runs out of
 * memory. This one accepts the same texts and has the same messages. A zero byte ends the text; Lua
 * puts one behind every string. */
#include <ctype.h>
#include <stdlib.h>
#include <strings.h>

#include "lua_private.h"
/* This needs lua.h first. */
#include <lua-cjson.h>

/* Other tokens are their character, and the end is 0. Reading one of the first four pushes it. */
enum token { STRING = 's', NUMBER = 'd', BOOLEAN = 'b', NULL_VALUE = 'n', WRONG = '?' };

struct parser {
    lua_State *lua;
    const char *text, *at;
    int token; /* the last one */
    const char *token_at, *wrong;
    int depth_max, is_lenient; /* decode_max_depth, decode_invalid_numbers */
};

/* ---- tokens ---------------------------------------------------------------------------------- */

static int wrong(struct parser *p, const char *why)
{
    p->token_at = p->at;
    p->wrong = why;
    return WRONG;
}

/* The number of an escape such as \u00e9, or -1. */
static long code_unit(const char *at)
{
    char digits[5] = "";

    if (at[0] != '\\' || at[1] != 'u') {
        return -1;
    }
    for (size_t i = 0; i < 4; i++) {
        digits[i] = at[2 + i];
        if (!isxdigit((unsigned char)digits[i])) {
            return -1;
        }
    }
    return strtol(digits, NULL, 16);
}

/* Appends such an escape, or a pair of surrogates, as UTF-8. Returns 0 if it is invalid. */
static int unicode_read(struct parser *p, struct kvs_buf *b)
{
    static const uint8_t LEADS[] = {0, 0xc0, 0xe0, 0xf0};
    long code = code_unit(p->at);
    int more;

    if (code >= 0xd800 && code < 0xe000) {
        long low = code_unit(p->at + 6);

        code = code < 0xdc00 && low >= 0xdc00 && low < 0xe000
                   ? 0x10000 + (code - 0xd800) * 0x400 + low - 0xdc00
                   : -1;
    }
    if (code < 0) {
        return 0;
    }
    more = (code >= 0x80) + (code >= 0x800) + (code >= 0x10000);
    p->at += more == 3 ? 12 : 6;
    kvs_buf_u8(b, (uint8_t)(LEADS[more] | code >> 6 * more));
    while (more-- > 0) {
        kvs_buf_u8(b, (uint8_t)(0x80 | (code >> 6 * more & 0x3f)));
    }
    return 1;
}

static int quoted_read(struct parser *p)
{
    static const char ESCAPES[] = "\"\\/bfnrt", MEANINGS[] = "\"\\/\b\f\n\r\t";
    size_t len = strcspn(++p->at, "\"\\");

    if (p->at[len] == '"') {
        lua_pushlstring(p->lua, p->at, len);
        p->at += len + 1;
        return STRING;
    }
    for (struct kvs_buf *b = scratch_begin(p->lua);; len = strcspn(p->at, "\"\\")) {
        const char *escape;

        interpreter_tick(p->lua);
        kvs_buf_append(b, p->at, len);
        p->at += len;
        if (*p->at != '\\') {
            break;
        }
        escape = memchr(ESCAPES, p->at[1], sizeof ESCAPES - 1);
        if (escape != NULL) {
            kvs_buf_append(b, &MEANINGS[escape - ESCAPES], 1);
            p->at += 2;
        } else if (!unicode_read(p, b)) {
            return wrong(p,
                         p->at[1] == 'u' ? "invalid unicode escape code" : "invalid escape code");
        }
    }
    if (*p->at != '"') {
        return wrong(p, "unexpected end of string");
    }
    p->at++;
    (void)scratch_push(p->lua);
    return STRING;
}

/* Whether it begins like a number that C has and JSON has not. */
static int is_c_number(const char *at)
{
    const char *rest = at + (*at == '-');

    if (isdigit((unsigned char)*rest)) {
        return *rest == '0' && (isdigit((unsigned char)rest[1]) || (rest[1] | 0x20) == 'x');
    }
    return *at == '+' || strncasecmp(rest, "inf", 3) == 0 || strncasecmp(rest, "nan", 3) == 0;
}

static int number_read(struct parser *p)
{
    int is_foreign = is_c_number(p->at);
    char *end;

    if (*p->at != '-' && !isdigit((unsigned char)*p->at) && !(is_foreign && p->is_lenient)) {
        return wrong(p, "invalid token");
    }
    lua_pushnumber(p->lua, strtod(p->at, &end));
    if (end == p->at || (is_foreign && !p->is_lenient)) {
        return wrong(p, "invalid number");
    }
    p->at = end;
    return NUMBER;
}

static int word_read(struct parser *p, const char *word)
{
    int is_there = *p->at == *word && strncmp(p->at, word, strlen(word)) == 0;

    p->at += is_there ? strlen(word) : 0;
    return is_there;
}

static int token_next(struct parser *p)
{
    char c;

    while ((c = *p->at) == ' ' || c == '\n' || c == '\t' || c == '\r') {
        p->at++;
    }
    p->token_at = p->at;
    if (c == '"') {
        p->token = quoted_read(p);
    } else if (c == ',' || c == ':' || c == '{' || c == '}' || c == '[' || c == ']' || c == '\0') {
        p->token = (unsigned char)c;
        p->at += c != '\0';
    } else if (word_read(p, "true") || word_read(p, "false")) {
        lua_pushboolean(p->lua, c == 't');
        p->token = BOOLEAN;
    } else if (word_read(p, "null")) {
        lua_pushlightuserdata(p->lua, NULL);
        p->token = NULL_VALUE;
    } else {
        p->token = number_read(p);
    }
    return p->token;
}

/* ---- values ---------------------------------------------------------------------------------- */

static void expect(const struct parser *p, int is_met, const char *what)
{
    static const char TOKENS[] = "{}[]:,sdbn";
    static const char *const NAMES[] = {"T_OBJ_BEGIN", "T_OBJ_END", "T_ARR_BEGIN", "T_ARR_END",
                                        "T_COLON",     "T_COMMA",   "T_STRING",    "T_NUMBER",
                                        "T_BOOLEAN",   "T_NULL",    "T_END"};

    if (!is_met) {
        (void)luaL_error(p->lua, "Expected %s but found %s at character %d", what,
                         p->token == WRONG ? p->wrong : NAMES[strchr(TOKENS, p->token) - TOKENS],
                         (int)(p->token_at - p->text) + 1);
    }
}

/* Leaves the value on the stack that begins with the last token. */
static void value_read(struct parser *p, int depth)
{
    int is_object = p->token == '{', end = is_object ? '}' : ']';

    interpreter_tick(p->lua);
    if (!is_object && p->token != '[') {
        expect(p,
               p->token == STRING || p->token == NUMBER || p->token == BOOLEAN ||
                   p->token == NULL_VALUE,
               "value");
        return;
    }
    if (depth > p->depth_max || !lua_checkstack(p->lua, LUA_MINSTACK)) {
        (void)luaL_error(p->lua, "Found too many nested data structures (%d) at character %d",
                         depth, (int)(p->at - p->text));
    }
    lua_newtable(p->lua);
    for (int i = 1; token_next(p) != end || i > 1; i++) {
        if (is_object) {
            expect(p, p->token == STRING, "object key string");
            expect(p, token_next(p) == ':', "colon");
            (void)token_next(p);
        }
        value_read(p, depth + 1);
        is_object ? lua_rawset(p->lua, -3) : lua_rawseti(p->lua, -2, i);
        if (token_next(p) == end) {
            break;
        }
        expect(p, p->token == ',', is_object ? "comma or object end" : "comma or array end");
    }
}

/* Its upvalues are the functions for its two settings. */
static int decode(lua_State *lua)
{
    struct parser p = {.lua = lua};
    size_t len;

    luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
    p.at = p.text = luaL_checklstring(lua, 1, &len);
    if (len >= 2 && memchr(p.text, 0, 2) != NULL) {
        return luaL_error(lua, "JSON parser does not support UTF-16 or UTF-32");
    }
    for (int i = 1; i <= 2; i++) {
        lua_pushvalue(lua, lua_upvalueindex(i));
        lua_call(lua, 0, 1);
    }
    p.depth_max = (int)lua_tointeger(lua, -2);
    p.is_lenient = lua_toboolean(lua, -1);
    (void)token_next(&p);
    value_read(&p, 1);
    expect(&p, token_next(&p) == '\0', "the end");
    return 1;
}

int json_open(lua_State *lua)
{
    (void)luaopen_cjson(lua);
    lua_getfield(lua, -1, "decode_max_depth");
    lua_getfield(lua, -2, "decode_invalid_numbers");
    lua_pushcclosure(lua, decode, 2);
    lua_setfield(lua, -2, "decode");
    return 1;
}
