/* SPDX-License-Identifier: MIT
 *
 * string.find, match, gmatch and gsub, as in section 5.4.1 of the manual of Lua 5.1. The originals
 * cannot be interrupted, although a short pattern can take years, and a long one overflows the
 * stack. These call interpreter_tick, and limit their depth. */
#include <ctype.h>

#include "lua_private.h"

#define CAPTURES_MAX 32
#define NO_MATCH     (-1)

enum { STILL_OPEN = -1, POSITION = -2 }; /* lengths of captures */

/* Places in the text and in the pattern are offsets. */
struct matcher {
    lua_State *lua;
    const unsigned char *text, *pattern;
    ptrdiff_t text_len, pattern_len;
    int depth, count;
    struct {
        ptrdiff_t begin, len;
    } captures[CAPTURES_MAX];
};

/* ---- single characters ----------------------------------------------------------------------- */

static int is_zero(int c)
{
    return c == 0;
}

/* Whether a character belongs to the class that a % and this letter name. */
static int in_class(int letter, int c)
{
    static const char LETTERS[] = "acdlpsuwxz";
    static int (*const TESTS[])(int) = {isalpha, iscntrl, isdigit, islower,  ispunct,
                                        isspace, isupper, isalnum, isxdigit, is_zero};
    const char *known = memchr(LETTERS, tolower(letter), sizeof LETTERS - 1);

    return known == NULL ? letter == c : (TESTS[known - LETTERS](c) != 0) == (islower(letter) != 0);
}

/* The end of the item for one character that begins at p. */
static ptrdiff_t item_end(const struct matcher *m, ptrdiff_t p)
{
    ptrdiff_t end = p + 1;

    if (m->pattern[p] == '%' && ++end > m->pattern_len) {
        (void)luaL_error(m->lua, "malformed pattern (ends with '%%')");
    }
    if (m->pattern[p] != '[') {
        return end;
    }
    end += m->pattern[end] == '^'; /* strings of Lua end with a zero byte */
    for (ptrdiff_t first = end; end < m->pattern_len; end += m->pattern[end] == '%' ? 2 : 1) {
        if (m->pattern[end] == ']' && end > first) {
            return end + 1;
        }
    }
    return luaL_error(m->lua, "malformed pattern (missing ']')");
}

static int in_set(const struct matcher *m, ptrdiff_t p, ptrdiff_t end, int c)
{
    const unsigned char *at = m->pattern + p + 1, *bracket = m->pattern + end - 1;
    int is_negated = *at == '^', is_found = 0;

    for (at += is_negated; at < bracket && !is_found; at++) {
        if (*at == '%') {
            is_found = in_class(*++at, c);
        } else if (bracket - at > 2 && at[1] == '-') {
            is_found = at[0] <= c && c <= at[2];
            at += 2;
        } else {
            is_found = *at == c;
        }
        interpreter_tick(m->lua);
    }
    return is_found != is_negated;
}

static int item_fits(const struct matcher *m, ptrdiff_t p, ptrdiff_t end, ptrdiff_t t)
{
    interpreter_tick(m->lua);
    if (t == m->text_len) {
        return 0;
    }
    if (m->pattern[p] == '[') {
        return in_set(m, p, end, m->text[t]);
    }
    return m->pattern[p] == '%' ? in_class(m->pattern[p + 1], m->text[t])
                                : m->pattern[p] == '.' || m->pattern[p] == m->text[t];
}

/* ---- items that never have to be tried again: each returns the new place in the text
 * ---------- */

static ptrdiff_t balanced(const struct matcher *m, ptrdiff_t p, ptrdiff_t t)
{
    ptrdiff_t open = 1;

    if (p + 4 > m->pattern_len) {
        (void)luaL_error(m->lua, "unbalanced pattern");
    }
    if (t == m->text_len || m->text[t] != m->pattern[p + 2]) {
        return NO_MATCH;
    }
    while (open > 0 && ++t < m->text_len) {
        open += m->text[t] == m->pattern[p + 3] ? -1 : m->text[t] == m->pattern[p + 2];
        interpreter_tick(m->lua);
    }
    return open == 0 ? t + 1 : NO_MATCH;
}

static ptrdiff_t repeated(const struct matcher *m, int i, ptrdiff_t t)
{
    if (i < 0 || i >= m->count || m->captures[i].len == STILL_OPEN) {
        return luaL_error(m->lua, "invalid capture index");
    }
    for (ptrdiff_t k = 0; k < m->captures[i].len; k++, t++) {
        if (t == m->text_len || m->text[t] != m->text[m->captures[i].begin + k]) {
            return NO_MATCH;
        }
        interpreter_tick(m->lua);
    }
    return m->captures[i].len == POSITION ? NO_MATCH : t;
}

/* Matches %b, %f or %1 at *p, and moves behind it. */
static ptrdiff_t escape_match(const struct matcher *m, ptrdiff_t *p, ptrdiff_t t)
{
    ptrdiff_t at = *p;

    *p += m->pattern[at + 1] == 'b' ? 4 : 2;
    if (m->pattern[at + 1] != 'f') {
        return m->pattern[at + 1] == 'b' ? balanced(m, at, t)
                                         : repeated(m, m->pattern[at + 1] - '1', t);
    }
    if (m->pattern[at + 2] != '[') {
        (void)luaL_error(m->lua, "missing '[' after '%%f' in pattern");
    }
    *p = item_end(m, at + 2);
    return !in_set(m, at + 2, *p, t == 0 ? 0 : m->text[t - 1]) && in_set(m, at + 2, *p, m->text[t])
               ? t
               : NO_MATCH;
}

/* ---- the rest of a pattern: each returns the end of the whole match
 * --------------------------- */

static ptrdiff_t match(struct matcher *m, ptrdiff_t p, ptrdiff_t t);

/* The item from p to `end` is followed by *, +, ? or -. */
static ptrdiff_t repetition(struct matcher *m, ptrdiff_t p, ptrdiff_t end, ptrdiff_t t)
{
    unsigned char how = m->pattern[end];
    ptrdiff_t count = 0, result = NO_MATCH;

    if (how == '-') {
        while ((result = match(m, end + 1, t)) == NO_MATCH && item_fits(m, p, end, t)) {
            t++;
        }
        return result;
    }
    while ((how != '?' || count == 0) && item_fits(m, p, end, t + count)) {
        count++;
    }
    for (; count >= (how == '+') && result == NO_MATCH; count--) {
        result = match(m, end + 1, t + count);
    }
    return result;
}

static ptrdiff_t capture(struct matcher *m, ptrdiff_t p, ptrdiff_t t)
{
    int opens = m->pattern[p] == '(', is_position = opens && m->pattern[p + 1] == ')';
    int i = m->count;
    ptrdiff_t result;

    while (!opens && --i >= 0 && m->captures[i].len != STILL_OPEN) {
    }
    if (i < 0 || i == CAPTURES_MAX) {
        return luaL_error(m->lua, i < 0 ? "invalid pattern capture" : "too many captures");
    }
    m->count += opens;
    m->captures[i].begin = opens ? t : m->captures[i].begin;
    m->captures[i].len = is_position ? POSITION : opens ? STILL_OPEN : t - m->captures[i].begin;
    result = match(m, p + 1 + is_position, t);
    if (result == NO_MATCH) {
        m->count -= opens;
        m->captures[i].len = STILL_OPEN;
    }
    return result;
}

static ptrdiff_t match_items(struct matcher *m, ptrdiff_t p, ptrdiff_t t)
{
    while (t != NO_MATCH && p < m->pattern_len) {
        unsigned char first = m->pattern[p], second = m->pattern[p + 1];
        ptrdiff_t end;

        if (first == '(' || first == ')') {
            return capture(m, p, t);
        }
        if (first == '$' && p + 1 == m->pattern_len) {
            return t == m->text_len ? t : NO_MATCH;
        }
        if (first == '%' && (second == 'b' || second == 'f' || isdigit(second))) {
            t = escape_match(m, &p, t);
            continue;
        }
        end = item_end(m, p);
        if (m->pattern[end] != '\0' && strchr("*+?-", m->pattern[end]) != NULL) {
            return repetition(m, p, end, t);
        }
        t = item_fits(m, p, end, t) ? t + 1 : NO_MATCH;
        p = end;
    }
    return t;
}

static ptrdiff_t match(struct matcher *m, ptrdiff_t p, ptrdiff_t t)
{
    if (++m->depth > DEPTH_MAX) {
        return luaL_error(m->lua, "pattern too complex");
    }
    interpreter_tick(m->lua);
    t = match_items(m, p, t);
    m->depth--;
    return t;
}

/* ---- searches -------------------------------------------------------------------------------- */

static void matcher_init(struct matcher *m, lua_State *lua, struct kvs_slice text,
                         struct kvs_slice pattern)
{
    m->lua = lua;
    m->text = (const unsigned char *)text.ptr;
    m->text_len = (ptrdiff_t)text.len;
    m->pattern = (const unsigned char *)pattern.ptr;
    m->pattern_len = (ptrdiff_t)pattern.len;
    m->depth = m->count = 0;
}

/* Finds the first match from *t on, or only at *t. Moves *t to its beginning; returns its end. */
static ptrdiff_t search(struct matcher *m, ptrdiff_t *t, int is_anchored)
{
    for (; *t <= m->text_len; ++*t) {
        ptrdiff_t end;

        m->count = 0;
        end = match(m, is_anchored, *t);
        if (end != NO_MATCH || is_anchored) {
            return end;
        }
    }
    return NO_MATCH;
}

static ptrdiff_t search_plain(const struct matcher *m, ptrdiff_t *t)
{
    for (; *t + m->pattern_len <= m->text_len; ++*t) {
        ptrdiff_t same = 0;

        for (; same < m->pattern_len && m->text[*t + same] == m->pattern[same]; same++) {
            interpreter_tick(m->lua);
        }
        if (same == m->pattern_len) {
            return *t + same;
        }
    }
    return NO_MATCH;
}

static void push_text(const struct matcher *m, ptrdiff_t begin, ptrdiff_t end)
{
    lua_pushlstring(m->lua, (const char *)m->text + begin, (size_t)(end - begin));
}

/* Without captures, the whole match counts as the first one. */
static void push_capture(const struct matcher *m, int i, ptrdiff_t begin, ptrdiff_t end)
{
    if (i == 0 && m->count == 0) {
        push_text(m, begin, end);
    } else if (i >= m->count || m->captures[i].len == STILL_OPEN) {
        (void)luaL_error(m->lua, i >= m->count ? "invalid capture index" : "unfinished capture");
    } else if (m->captures[i].len == POSITION) {
        lua_pushinteger(m->lua, m->captures[i].begin + 1);
    } else {
        push_text(m, m->captures[i].begin, m->captures[i].begin + m->captures[i].len);
    }
}

static int push_captures(const struct matcher *m, int least, ptrdiff_t begin, ptrdiff_t end)
{
    int count = m->count > least ? m->count : least;

    luaL_checkstack(m->lua, count, "too many captures");
    for (int i = 0; i < count; i++) {
        push_capture(m, i, begin, end);
    }
    return count;
}

static int find_first(lua_State *lua, int tells_place)
{
    struct kvs_slice text = lua_slice_arg(lua, 1), pattern = lua_slice_arg(lua, 2);
    ptrdiff_t begin = whole_of(luaL_optnumber(lua, 3, 1)), end;
    struct matcher m;

    matcher_init(&m, lua, text, pattern);
    begin = begin < 0 ? begin + m.text_len : begin - 1;
    begin = begin < 0 ? 0 : begin > m.text_len ? m.text_len : begin;
    end = tells_place && (lua_toboolean(lua, 4) || strpbrk(pattern.ptr, "^$*+?.([%-") == NULL)
              ? search_plain(&m, &begin)
              : search(&m, &begin, pattern.ptr[0] == '^');
    if (end == NO_MATCH) {
        lua_pushnil(lua);
        return 1;
    }
    if (!tells_place) {
        return push_captures(&m, 1, begin, end);
    }
    lua_pushinteger(lua, begin + 1);
    lua_pushinteger(lua, end);
    return 2 + push_captures(&m, 0, begin, end);
}

static int string_find(lua_State *lua)
{
    return find_first(lua, 1);
}

static int string_match(lua_State *lua)
{
    return find_first(lua, 0);
}

/* Its upvalues are the text, the pattern, and where to go on. */
static int next_match(lua_State *lua)
{
    ptrdiff_t begin = lua_tointeger(lua, lua_upvalueindex(3)), end;
    struct matcher m;

    matcher_init(&m, lua, lua_slice(lua, lua_upvalueindex(1)), lua_slice(lua, lua_upvalueindex(2)));
    end = search(&m, &begin, 0);
    if (end == NO_MATCH) {
        return 0;
    }
    lua_pushinteger(lua, end + (end == begin));
    lua_replace(lua, lua_upvalueindex(3));
    return push_captures(&m, 1, begin, end);
}

static int string_gmatch(lua_State *lua)
{
    (void)lua_slice_arg(lua, 1);
    (void)lua_slice_arg(lua, 2);
    lua_settop(lua, 2);
    lua_pushinteger(lua, 0);
    lua_pushcclosure(lua, next_match, 3);
    return 1;
}

/* ---- string.gsub: the replacement is its third argument
 * --------------------------------------- */

static void add_template(const struct matcher *m, luaL_Buffer *b, ptrdiff_t begin, ptrdiff_t end)
{
    struct kvs_slice text = lua_slice(m->lua, 3);

    for (size_t i = 0; i < text.len; i++) {
        int is_escaped = text.ptr[i] == '%';

        interpreter_tick(m->lua);
        i += (size_t)is_escaped;
        if (!is_escaped || !isdigit((unsigned char)text.ptr[i])) {
            luaL_addlstring(b, text.ptr + i, 1);
        } else if (text.ptr[i] == '0') {
            luaL_addlstring(b, (const char *)m->text + begin, (size_t)(end - begin));
        } else {
            push_capture(m, text.ptr[i] - '1', begin, end);
            luaL_addvalue(b);
        }
    }
}

static void add_replacement(const struct matcher *m, luaL_Buffer *b, ptrdiff_t begin, ptrdiff_t end)
{
    lua_State *lua = m->lua;

    if (lua_isstring(lua, 3)) {
        add_template(m, b, begin, end);
        return;
    }
    if (lua_istable(lua, 3)) {
        push_capture(m, 0, begin, end);
        lua_gettable(lua, 3);
    } else {
        lua_pushvalue(lua, 3);
        lua_call(lua, push_captures(m, 1, begin, end), 1);
    }
    if (!lua_toboolean(lua, -1)) {
        lua_pop(lua, 1);
        push_text(m, begin, end);
    } else if (!lua_isstring(lua, -1)) {
        (void)luaL_error(lua, "invalid replacement value (a %s)", luaL_typename(lua, -1));
    }
    luaL_addvalue(b);
}

static int string_gsub(lua_State *lua)
{
    struct kvs_slice text = lua_slice_arg(lua, 1), pattern = lua_slice_arg(lua, 2);
    int64_t limit = whole_of(luaL_optnumber(lua, 4, (double)text.len + 1)), count = 0;
    int is_anchored = pattern.ptr[0] == '^';
    ptrdiff_t copied = 0, begin = 0, end;
    struct matcher m;
    luaL_Buffer b;

    luaL_argcheck(lua, lua_isstring(lua, 3) || lua_istable(lua, 3) || lua_isfunction(lua, 3), 3,
                  "string/function/table expected");
    matcher_init(&m, lua, text, pattern);
    luaL_buffinit(lua, &b);
    limit = is_anchored && limit > 1 ? 1 : limit;
    for (; count < limit && (end = search(&m, &begin, is_anchored)) != NO_MATCH; count++) {
        luaL_addlstring(&b, text.ptr + copied, (size_t)(begin - copied));
        add_replacement(&m, &b, begin, end);
        copied = end;
        begin = end + (end == begin);
    }
    luaL_addlstring(&b, text.ptr + copied, text.len - (size_t)copied);
    luaL_pushresult(&b);
    lua_pushinteger(lua, count);
    return 2;
}

const luaL_Reg PATTERN_FUNCTIONS[] = {{"find", string_find},
                                      {"match", string_match},
                                      {"gmatch", string_gmatch},
                                      {"gsub", string_gsub},
                                      {NULL, NULL}};
