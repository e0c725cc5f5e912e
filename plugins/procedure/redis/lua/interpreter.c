/* SPDX-License-Identifier: MIT
 *
 * Runs scripts within their limits of time and memory; see lua_private.h.
 *
 * A script that exceeds a limit makes its unit fail. From then on, every instruction raises an
 * error, so pcall cannot keep it alive. The interpreter is then replaced. */
#include "lua_private.h"

#define HOOK_COUNT   100  /* instructions between two looks at the clock */
#define TICK_COUNT   256u /* and calls of interpreter_tick */
#define LARGE_SIZE   (64u << 10)
#define COMPILED_MAX 1000u /* then all are compiled anew */
#define SOURCE_PIECE 1024u /* bytes that are compiled between two looks at the clock */
#define GARBAGE_PART 32u   /* of scripts.memory_limit; a script that leaves more collects it */
#define GARBAGE_MIN  (128u << 10) /* or more than this, and than that part of the server's room */
#define COLLECT_KIB  64           /* a step of that */

struct job {
    struct interpreter *it;
    const struct script *script;
    uint32_t is_valid;
};

/* ---- limits ---------------------------------------------------------------------------------- */

struct interpreter *interpreter_of(lua_State *lua)
{
    void *it;

    (void)lua_getallocf(lua, &it);
    return it;
}

static int must_stop(struct interpreter *it)
{
    uint64_t deadline_ns = it->call->request->unit.budget.script_deadline_ns;

    (void)call_check(it->call, call_clock(it->call) > deadline_ns ? FAILURE_SCRIPT_TIME : 0);
    return call_has_failed(it->call);
}

static void on_hook(lua_State *lua, lua_Debug *where)
{
    (void)where;
    if (must_stop(interpreter_of(lua))) {
        (void)lua_sethook(lua, on_hook, LUA_MASKCOUNT, 1);
        lua_pushnil(lua);
        (void)lua_error(lua);
    }
}

/* Whether the server has room for the interpreter with so much more. Otherwise the unit fails. */
static int may_grow(struct interpreter *it, size_t more)
{
    uint64_t bytes = it->memory + it->scratch.len + more;

    if (bytes <= it->granted) {
        return 1;
    }
    if (!server_has_room(it->db, bytes)) {
        it->is_spoiled = 1;
        return call_check(it->call, FAILURE_MEMORY);
    }
    it->granted = bytes + LARGE_SIZE;
    return 1;
}

void interpreter_tick(lua_State *lua)
{
    struct interpreter *it = interpreter_of(lua);

    if (it->scratch.len > it->db->redis->conf->script_memory_bytes || it->scratch.failed) {
        (void)call_check(it->call, FAILURE_SCRIPT_MEMORY);
    }
    (void)may_grow(it, 0);
    if (++it->ticks % TICK_COUNT == 0 || call_has_failed(it->call)) {
        on_hook(lua, NULL);
    }
}

void interpreter_check(lua_State *lua)
{
    interpreter_tick(lua);
    on_hook(lua, NULL);
}

static void *allocate(void *arg, void *old, size_t old_size, size_t size)
{
    struct interpreter *it = arg;
    const struct kvs_host *host = it->db->host;
    void *fresh = NULL;

    if (size > old_size && !it->is_collecting) {
        if (size > it->memory_max || it->memory - old_size > it->memory_max - size) {
            (void)call_check(it->call, FAILURE_SCRIPT_MEMORY);
            return NULL;
        }
        if (!may_grow(it, size - old_size) || (size > LARGE_SIZE && must_stop(it))) {
            return NULL;
        }
    }
    if (size == 0) {
        kvs_free(host, &redis_memory, old, old_size);
    } else {
        fresh = old == NULL ? kvs_alloc(host, &redis_memory, size)
                            : host->realloc(host->ctx, &redis_memory, old, old_size, size);
        if (fresh == NULL) {
            (void)call_check(it->call, FAILURE_MEMORY);
            return NULL;
        }
    }
    it->memory += size - old_size;
    return fresh;
}

struct kvs_buf *scratch_begin(lua_State *lua)
{
    struct kvs_buf *b = &interpreter_of(lua)->scratch;

    b->len = 0;
    return b;
}

int scratch_push(lua_State *lua)
{
    const struct kvs_buf *b = &interpreter_of(lua)->scratch;

    interpreter_tick(lua);
    lua_pushlstring(lua, b->len == 0 ? "" : b->ptr, b->len);
    return 1;
}

/* ---- life cycle ------------------------------------------------------------------------------ */

static void compiled_clear(lua_State *lua)
{
    lua_newtable(lua);
    lua_rawseti(lua, LUA_REGISTRYINDEX, COMPILED);
    lua_newtable(lua);
    lua_rawseti(lua, LUA_REGISTRYINDEX, LOADED);
    interpreter_of(lua)->compiled_count = 0;
    memset(interpreter_of(lua)->compiled_sha, 0, SHA_LEN);
}

static int prepare(lua_State *lua)
{
    sandbox_open(lua);
    lua_rawseti(lua, LUA_REGISTRYINDEX, GLOBALS);
    compiled_clear(lua);
    return 0;
}

void interpreter_free(struct database *db)
{
    struct interpreter *it = db->interpreter;

    if (it == NULL) {
        return;
    }
    if (it->lua != NULL) {
        (void)lua_sethook(it->lua, NULL, 0, 0);
        lua_close(it->lua);
    }
    kvs_buf_fini(&it->scratch);
    kvs_buf_fini(&it->argv);
    kvs_free(db->host, &redis_memory, it, sizeof *it);
    db->interpreter = NULL;
}

/* Both are for the table of a library on top of the stack. */
static void use_note(lua_State *lua, int which)
{
    lua_pushnumber(lua, (double)++interpreter_of(lua)->db->library_uses);
    lua_rawseti(lua, -2, which);
}

static uint64_t use_of(lua_State *lua, int which)
{
    uint64_t use;

    lua_rawgeti(lua, -1, which);
    use = (uint64_t)lua_tonumber(lua, -1);
    lua_pop(lua, 1);
    return use;
}

/* It allocates nothing, so Lua raises no error. */
void libraries_unload(struct database *db, uint64_t since)
{
    struct interpreter *it = db->interpreter;

    if (it == NULL || db->library_uses == since) {
        return;
    }
    lua_rawgeti(it->lua, LUA_REGISTRYINDEX, LOADED);
    for (lua_pushnil(it->lua); lua_next(it->lua, -2); lua_pop(it->lua, 1)) {
        if (use_of(it->lua, LAST_USE) <= since) {
            continue;
        }
        if (use_of(it->lua, FIRST_USE) <= it->collected_at) {
            it->live_memory = 0; /* any part of it may be garbage now */
        }
        lua_pushvalue(it->lua, -2);
        lua_pushnil(it->lua);
        lua_rawset(it->lua, -5);
    }
    lua_pop(it->lua, 1);
}

/* Sets KEYS and ARGV to the two values on top of the stack, and pops them. */
static void arguments_set(lua_State *lua)
{
    lua_rawgeti(lua, LUA_REGISTRYINDEX, GLOBALS);
    lua_insert(lua, -3);
    lua_setfield(lua, -3, "ARGV");
    lua_setfield(lua, -2, "KEYS");
    lua_pop(lua, 1);
}

/* A library must not see those of the last script. */
static void arguments_clear(lua_State *lua)
{
    lua_pushnil(lua);
    lua_pushnil(lua);
    arguments_set(lua);
}

/* What earlier scripts may have left behind. */
static uint64_t garbage_of(const struct interpreter *it)
{
    return it->memory > it->live_memory ? it->memory - it->live_memory : 0;
}

/* The first cycle may have begun long ago, and each only halves the buffers of Lua. */
static int collect(lua_State *lua)
{
    struct interpreter *it = interpreter_of(lua);

    arguments_clear(lua);
    for (uint32_t cycle = 0; cycle < 2 || it->memory + LARGE_SIZE < it->live_memory; cycle++) {
        it->live_memory = it->memory;
        while (!lua_gc(lua, LUA_GCSTEP, COLLECT_KIB)) {
            (void)call_clock(it->call);
            if (it->call->request->unit.failure == FAILURE_CANCELED) {
                it->live_memory = 0; /* the next script finishes this */
                return 0;
            }
        }
    }
    it->live_memory = it->memory;
    it->collected_at = it->db->library_uses;
    return 0;
}

/* Lua 5.1 does not collect when an allocation fails. So much garbage is collected between scripts,
 * and a little is not counted against the next one. Returns 0, or the code of an error. */
static int garbage_limit(struct interpreter *it)
{
    uint64_t limit = it->db->redis->conf->script_memory_bytes, usual = it->live_memory / 4;
    uint64_t garbage = garbage_of(it) > usual ? garbage_of(it) - usual : 0;
    int rc = 0;

    if (garbage > limit / GARBAGE_PART ||
        (garbage > GARBAGE_MIN && !server_has_room(it->db, garbage * GARBAGE_PART))) {
        it->is_collecting = 1;
        rc = lua_cpcall(it->lua, collect, NULL);
        it->is_collecting = 0;
    }
    it->memory_max = limit + garbage_of(it);
    it->granted = SMALL_PART_SIZE;
    return rc;
}

/* Runs a function of this file where Lua may raise errors. Returns 1 if it has come to its end. */
static int protect(struct call *c, const struct script *s, lua_CFunction function)
{
    struct database *db = c->request->db;
    struct job job = {db->interpreter, s, 0};
    struct interpreter *it = job.it;
    uint64_t now_ns = kvs_mono_ns(db->host), ns = db->redis->conf->script_timeout_ms * 1000000;
    int is_penalized = now_ns - db->stopped_ns < PENALTY_NS && strcmp(db->stopped_sha, s->sha) == 0;
    uint64_t began_ns = call_clock(c);
    int rc;

    if (!call_check(c, c->request->unit.budget.scripts_ns > UNIT_TIMEOUTS * ns ? FAILURE_SCRIPT_TIME
                                                                               : 0)) {
        return 0;
    }
    if (it == NULL) {
        it = job.it = db->interpreter = kvs_xcalloc(db->host, &redis_memory, sizeof *it);
        it->db = db;
        buf_init(&it->scratch, db);
        buf_init(&it->argv, db);
    }
    it->call = c;
    it->is_seeded = 0;
    rc = garbage_limit(it);
    c->request->unit.budget.script_deadline_ns = began_ns + (is_penalized ? ns / PENALTY_PART : ns);
    if (it->lua == NULL) {
        it->lua = lua_newstate(allocate, it);
        rc = it->lua == NULL ? LUA_ERRMEM : lua_cpcall(it->lua, prepare, NULL);
    }
    if (rc == 0) {
        rc = lua_cpcall(it->lua, function, &job);
    }
    if (rc == 0 && !call_has_failed(c)) {
        rc = garbage_limit(it);
    }
    c->request->unit.budget.scripts_ns +=
        call_clock(c) - began_ns; /* it matters only if nothing has failed */
    if (c->request->unit.failure == FAILURE_SCRIPT_TIME && !is_penalized) {
        memcpy(db->stopped_sha, s->sha, sizeof s->sha);
        db->stopped_ns = kvs_mono_ns(db->host);
    }
    (void)call_check(c, rc != 0 && !call_has_failed(c) ? FAILURE_SCRIPT_MEMORY : 0);
    if (rc != 0 || it->is_spoiled || c->request->unit.failure == FAILURE_SCRIPT_TIME ||
        c->request->unit.failure == FAILURE_SCRIPT_MEMORY ||
        (c->request->unit.failure == FAILURE_MEMORY && garbage_of(it) > SMALL_PART_SIZE)) {
        interpreter_free(db);
    } else if (it->scratch.cap > LARGE_SIZE || it->argv.cap > LARGE_SIZE || it->scratch.failed ||
               it->argv.failed) {
        kvs_buf_fini(&it->scratch);
        kvs_buf_fini(&it->argv);
    }
    c->request->unit.budget.script_deadline_ns = 0;
    return job.is_valid && !call_has_failed(c);
}

/* ---- compiling ------------------------------------------------------------------------------- */

static void compiled_push(lua_State *lua, const struct script *s)
{
    lua_rawgeti(lua, LUA_REGISTRYINDEX, s->is_library ? LOADED : COMPILED);
    lua_getfield(lua, -1, s->sha);
}

/* Compiling can take long, too. So the text ends early if the time is over. */
static const char *source_read(lua_State *lua, void *arg, size_t *ret_len)
{
    struct kvs_reader *text = arg;

    *ret_len = text->rest.len < SOURCE_PIECE ? text->rest.len : SOURCE_PIECE;
    return *ret_len == 0 || must_stop(interpreter_of(lua)) ? NULL
                                                           : kvs_read_bytes(text, *ret_len).ptr;
}

int source_load(lua_State *lua, struct kvs_slice text, const char *name)
{
    struct kvs_reader reader = kvs_read_begin(text);
    int rc;

    if (text.len > 0 && text.ptr[0] == LUA_SIGNATURE[0]) {
        lua_pushliteral(lua, "bytecode is not accepted");
        return LUA_ERRSYNTAX;
    }
    (void)lua_gc(lua, LUA_GCSTOP, 0); /* the parser of Lua 5.1 does not anchor all that it uses */
    rc = lua_load(lua, source_read, &reader, name);
    (void)lua_gc(lua, LUA_GCRESTART, 0);
    interpreter_check(lua);
    return rc;
}

static const char *chunk_name(const struct script *s)
{
    return s->is_library ? "@user_function" : "@user_script";
}

static int call_limited(lua_State *lua, int argument_count, int handler)
{
    int rc;

    (void)lua_sethook(lua, on_hook, LUA_MASKCOUNT, HOOK_COUNT);
    rc = lua_pcall(lua, argument_count, 1, handler);
    (void)lua_sethook(lua, NULL, 0, 0);
    return rc;
}

/* Runs the code of a library on top of the stack, and keeps its functions. */
static int library_load(lua_State *lua, const struct job *job)
{
    int rc;

    arguments_clear(lua);
    lua_newtable(lua);
    lua_rawseti(lua, LUA_REGISTRYINDEX, REGISTERED);
    job->it->loading = job->script;
    rc = call_limited(lua, 0, 0);
    job->it->loading = NULL;
    if (rc != 0 && lua_istable(lua, -1)) {
        lua_pushliteral(lua, "err");
        lua_rawget(lua, -2);
    }
    if (rc != 0) {
        reply_error(job->it->call->out, "ERR Error registering functions: %s",
                    lua_isstring(lua, -1) ? lua_tostring(lua, -1) : "unknown error");
        return 0;
    }
    lua_rawgeti(lua, LUA_REGISTRYINDEX, LOADED);
    lua_rawgeti(lua, LUA_REGISTRYINDEX, REGISTERED);
    use_note(lua, FIRST_USE);
    lua_setfield(lua, -2, job->script->sha);
    lua_pushnil(lua);
    lua_rawseti(lua, LUA_REGISTRYINDEX, REGISTERED);
    return 1;
}

/* All callers share the compiled code, but any of them can forge an answer, and writers an item. */
static int sha_is_genuine(const struct script *s)
{
    char sha[SHA_LEN + 1];

    sha_text(s->source, sha);
    return memcmp(sha, s->sha, SHA_LEN) == 0;
}

/* Pushes the compiled code. Returns 0 if it has replied with an error, or the unit has failed. */
static int code_push(lua_State *lua, const struct job *job)
{
    const struct script *s = job->script;

    lua_rawgeti(lua, LUA_REGISTRYINDEX, COMPILED);
    lua_getfield(lua, -1, s->sha);
    if (!lua_isnil(lua, -1)) {
        return 1;
    }
    if (!sha_is_genuine(s)) {
        return call_check(job->it->call, FAILURE_DAMAGED);
    }
    if (++job->it->compiled_count > COMPILED_MAX) {
        compiled_clear(lua);
    }
    lua_rawgeti(lua, LUA_REGISTRYINDEX, COMPILED);
    if (source_load(lua, s->text, chunk_name(s)) != 0) {
        reply_error(job->it->call->out, "ERR Error compiling %s: %s",
                    s->is_library ? "function" : "script (new function)", lua_tostring(lua, -1));
        return 0;
    }
    lua_pushvalue(lua, -1);
    lua_setfield(lua, -3, s->sha);
    return 1;
}

static int compile(lua_State *lua)
{
    struct job *job = lua_touserdata(lua, 1);

    compiled_push(lua, job->script);
    job->is_valid = (!lua_isnil(lua, -1) && job->script->declarations == NULL) ||
                    (code_push(lua, job) && (!job->script->is_library || library_load(lua, job)));
    if (job->is_valid && !job->script->is_library) {
        memcpy(job->it->compiled_sha, job->script->sha, SHA_LEN);
    }
    return 0;
}

int interpreter_compile(struct call *c, const struct script *s)
{
    const struct interpreter *it = c->request->db->interpreter;

    if (it != NULL && !s->is_library && memcmp(it->compiled_sha, s->sha, SHA_LEN) == 0) {
        return !call_has_failed(c);
    }
    return protect(c, s, compile);
}

/* ---- running --------------------------------------------------------------------------------- */

static void list_push(lua_State *lua, const struct kvs_slice *items, uint32_t count)
{
    lua_createtable(lua, (int)count, 0);
    for (uint32_t i = 0; i < count; i++) {
        lua_pushlstring(lua, items[i].ptr, items[i].len);
        lua_rawseti(lua, -2, (int)i + 1);
    }
}

/* Turns what a script has raised into the text of an error reply, with its place. */
static int describe_error(lua_State *lua)
{
    lua_Debug where = {.currentline = -1};
    const char *text;

    for (int level = 1; where.currentline < 0 && lua_getstack(lua, level, &where); level++) {
        (void)lua_getinfo(lua, "l", &where);
    }
    if (lua_istable(lua, 1)) {
        lua_pushliteral(lua, "err");
        lua_rawget(lua, 1);
        text = lua_type(lua, -1) == LUA_TSTRING ? lua_tostring(lua, -1) : "ERR unknown error";
    } else {
        text = lua_pushfstring(lua, "ERR %s",
                               lua_isstring(lua, 1) ? lua_tostring(lua, 1) : luaL_typename(lua, 1));
    }
    (void)lua_pushfstring(lua, "%s script: %s, on %s:%d.", text,
                          lua_tostring(lua, lua_upvalueindex(1)),
                          lua_tostring(lua, lua_upvalueindex(2)), where.currentline);
    return 1;
}

static int run(lua_State *lua)
{
    struct job *job = lua_touserdata(lua, 1);
    const struct script *s = job->script;
    struct kvs_slice name = s->is_library ? s->function : kvs_slice_str(s->sha);
    struct call *c = job->it->call;
    enum note_kind need = c->request->unit.need.kind;
    int rc, handler;

    job->it->protocol = 2;
    job->it->may_write = s->may_write;
    lua_pushlstring(lua, name.ptr, name.len);
    lua_pushstring(lua, chunk_name(s));
    lua_pushcclosure(lua, describe_error, 2);
    handler = lua_gettop(lua);
    compiled_push(lua, s);
    if (s->is_library) {
        use_note(lua, LAST_USE);
        arguments_clear(lua);
        lua_pushlstring(lua, name.ptr, name.len);
        lua_gettable(lua, -2);
    }
    list_push(lua, c->argv + 3, s->key_count);
    list_push(lua, c->argv + 3 + s->key_count, c->argc - 3 - s->key_count);
    if (!s->is_library) {
        arguments_set(lua);
    }
    rc = call_limited(lua, s->is_library ? 2 : 0, handler);
    if (call_has_failed(c)) {
        return 0;
    }
    if (rc == 0) {
        if (clearance_is_denied(&c->request->clearance)) {
            c->request->unit.need.kind = need; /* it has caught the error of any PUBLISH */
        }
        reply_lua(lua, c->out, 0);
    } else if (rc == LUA_ERRRUN && lua_isstring(lua, -1)) {
        reply_line(c->out, '-', lua_slice(lua, -1));
    } else {
        reply_error(c->out, "ERR the script has overflowed its stack");
    }
    return 0;
}

void interpreter_run(struct call *c, const struct script *s)
{
    (void)protect(c, s, run);
}
