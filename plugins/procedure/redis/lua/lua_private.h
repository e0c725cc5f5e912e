/* SPDX-License-Identifier: MIT
 *
 * Scripts. Each partition has its own Lua 5.1 interpreter.
 *
 *   scripts.c      EVAL and SCRIPT; scripts are stored as items, so that they survive a failover
 *   functions.c    FCALL and FUNCTION;  register.c  how a library declares its functions
 *   interpreter.c  runs a script within its limits
 *   sandbox.c      what a script can see: libraries that it cannot change
 *   calls.c        the library `redis`, and the conversions between replies and Lua values
 *   patterns.c     string.find and its relatives;  msgpack.c, struct.c  libraries of Redis
 *   json.c         cjson.decode;  random.c  math.random;  intern.c  the hash of long strings
 *
 * A script blocks its loop, so it must be possible to stop it anywhere. Lua's hook covers its own
 * code. Every function in C that a script could keep busy calls interpreter_tick, or is replaced by
 * one that does.
 *
 * Lua raises errors with longjmp, also when memory runs out. So functions that call it hold no
 * memory of their own: they use that of Lua, or the buffers of the interpreter. */
#ifndef REDIS_LUA_PRIVATE_H
#define REDIS_LUA_PRIVATE_H

#include <lauxlib.h>
#include <lua.h>

#include "store/store.h"

#define SHA_LEN   40u
#define DEPTH_MAX 200 /* of tables that are converted, and of patterns */

#define HASHED_SIZE_MAX   2048u
#define FUNCTION_NAME_MAX 1000u /* also of a library */
#define NAME_RULE                                                                                  \
    "names can only contain letters, numbers, or underscores(_) and must be at least one "         \
    "character long, and at most 1000"
#define NOT_BUSY "NOTBUSY No scripts in execution right now."

/* The flags of scripts and functions, which end with NULL. Only the first has an effect. */
#define SCRIPT_FLAG_COUNT 5u
#define NO_WRITES         1u
extern const char *const SCRIPT_FLAGS[SCRIPT_FLAG_COUNT + 1];

/* Places in the registry. COMPILED has the code for the SHA-1 of each script or library. LOADED has
 * a table of functions for that of each library whose code has run; under FIRST_USE and LAST_USE,
 * that has values of database.library_uses. REGISTERED is the table of the library that is
 * loading. */
enum { GLOBALS = 1000, COMPILED, LOADED, REGISTERED };
enum { FIRST_USE = 1, LAST_USE };

/* The last short script whose SHA-1 was computed. */
struct hashed {
    size_t len; /* 0: none */
    char sha[SHA_LEN + 1], text[HASHED_SIZE_MAX];
};

struct interpreter {
    struct database *db;
    lua_State *lua;
    uint64_t memory, live_memory; /* now, and after the last full collection */
    uint64_t memory_max;          /* for the script that runs */
    uint64_t granted;             /* with more memory than this, it asks the server again */
    uint64_t collected_at;        /* database.library_uses at that collection */
    uint32_t is_collecting;
    uint32_t compiled_count, ticks;
    struct kvs_buf scratch, argv;
    struct hashed hashed;
    char compiled_sha[SHA_LEN]; /* of a script that is in COMPILED, or zeros */
    /* Of the script that runs: */
    struct call *call;
    const struct script *loading; /* the library whose own code runs, or NULL */
    uint32_t protocol;            /* of the replies that it gets */
    uint32_t may_write;
    uint32_t is_seeded;
    uint64_t random;     /* the state of math.random */
    uint32_t is_spoiled; /* it has changed a setting, so the interpreter is replaced afterwards */
};

struct script {
    char sha[SHA_LEN + 1];
    struct kvs_slice text;
    struct kvs_slice source; /* the text with its shebang; `sha` claims to be its SHA-1 */
    uint32_t may_write;
    uint32_t key_count;
    uint32_t is_library;
    struct kvs_slice library;     /* its name, from the shebang */
    struct kvs_slice function;    /* of it, to run; in lower case */
    struct kvs_buf *declarations; /* unless NULL, it is loaded anew and they are appended */
};

/* ---- interpreter.c --------------------------------------------------------------------------- */

/* Returns 1 if the script is valid, and otherwise replies with an error. */
int interpreter_compile(struct call *c, const struct script *s);
/* Runs a script with the keys and arguments of an EVAL or FCALL, and replies with its result. */
void interpreter_run(struct call *c, const struct script *s);
/* Like luaL_loadbuffer, but refuses bytecode, and raises an error if the script must stop. */
int source_load(lua_State *lua, struct kvs_slice text, const char *name);
void interpreter_free(struct database *db);
/* Forgets the variables of the libraries that have run since database.library_uses had this
 * value. */
void libraries_unload(struct database *db, uint64_t since);
struct interpreter *interpreter_of(lua_State *lua);
/* Raise an error if the script must stop. The first is cheap enough for every step of a loop,
 * because it rarely looks at the clock. */
void interpreter_tick(lua_State *lua);
void interpreter_check(lua_State *lua);
/* Empties the scratch buffer and returns it; scratch_push pushes its contents as a string. */
struct kvs_buf *scratch_begin(lua_State *lua);
int scratch_push(lua_State *lua);

/* ---- the other files ------------------------------------------------------------------------- */

void sha_text(struct kvs_slice bytes, char text[SHA_LEN + 1]);
int scripts_are_enabled(struct call *c);
int key_count_parse(struct call *c, uint32_t *ret);
/* Reads a first line such as "#!lua flags=no-writes", and removes it but for its line break. That
 * of a library has a name instead of flags. Sets s->source, so it precedes each compilation. */
int shebang_parse(struct call *c, struct script *s);
/* The number of scripts, libraries or functions. */
uint64_t stored_count(struct call *c, const char *prefix);
int name_is_valid(struct kvs_slice name);
struct kvs_slice name_lower(struct kvs_slice name, char *room);
int register_function(lua_State *lua);
/* Replaces the globals by a view that cannot be changed. Pushes the table behind it. */
void sandbox_open(lua_State *lua);
/* Replies with the value on top of the stack, and pops it. */
void reply_lua(lua_State *lua, struct out *o, int depth);

/* Each pushes the table of a library. */
void redis_library(lua_State *lua);
void msgpack_library(lua_State *lua);
void struct_library(lua_State *lua);
int math_random(lua_State *lua);
int math_randomseed(lua_State *lua);
int json_open(lua_State *lua); /* like luaopen_cjson */
extern const luaL_Reg PATTERN_FUNCTIONS[];

static inline struct kvs_slice lua_slice(lua_State *lua, int at)
{
    struct kvs_slice s = {NULL, 0};

    s.ptr = lua_tolstring(lua, at, &s.len);
    return s;
}

static inline struct kvs_slice lua_slice_arg(lua_State *lua, int at)
{
    struct kvs_slice s = {NULL, 0};

    s.ptr = luaL_checklstring(lua, at, &s.len);
    return s;
}

/* Cuts off the fraction. Numbers beyond 64 bits become the lowest integer. */
static inline int64_t whole_of(double v)
{
    return v >= (double)INT64_MIN && v < (double)INT64_MAX ? (int64_t)v : INT64_MIN;
}

#endif
