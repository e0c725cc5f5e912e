/* SPDX-License-Identifier: MIT
 *
 * FUNCTION and FCALL; see lua_private.h.
 *
 * A library can be replaced, so there must be only one copy: that in database 0. The transport
 * sends FUNCTION there, and other databases ask for the library with each call.
 *
 *   library   key: LIBRARY_PREFIX, name
 *             value: SHA-1 of the code in hexadecimal; sized code; its declarations
 *   function  key: FUNCTION_PREFIX, name in lower case
 *             value: the name of its library */
#include "commands/commands.h"
#include "lua_private.h"

#define FUNCTIONS_LEVEL 4u
#define KEY_SIZE        (PREFIX_SIZE + FUNCTION_NAME_MAX)
#define NO_FUNCTION     "ERR Function not found"

struct library {
    struct kvs_slice sha, code;
    struct kvs_reader declarations;
};

struct declaration {
    struct kvs_slice name, description; /* ptr is NULL if it has none */
    uint32_t flags;
};

/* ---- stored libraries ------------------------------------------------------------------------ */

static struct library library_read(struct kvs_slice value)
{
    struct library l = {.declarations = kvs_read_begin(value)};

    l.sha = kvs_read_bytes(&l.declarations, SHA_LEN);
    l.code = kvs_read_sized(&l.declarations);
    return l;
}

static int declaration_next(struct kvs_reader *r, struct declaration *ret)
{
    ret->name = kvs_read_sized(r);
    ret->flags = kvs_read_u8(r);
    ret->description = kvs_read_u8(r) == 0 ? kvs_slice(NULL, 0) : kvs_read_sized(r);
    return !r->failed && ret->name.len <= FUNCTION_NAME_MAX;
}

static struct kvs_slice function_key(struct kvs_slice name, char room[KEY_SIZE])
{
    char lower[FUNCTION_NAME_MAX];

    return key_join(room, FUNCTION_PREFIX, name_lower(name, lower));
}

static int value_peek(struct call *c, struct kvs_slice key, struct kvs_slice *ret)
{
    struct kvs_txn_item item;
    int is_found = c->txn->peek(c->txn, key, &item);

    *ret = is_found ? item.value : kvs_slice(NULL, 0);
    return is_found;
}

/* Both find the value of a library's item: by its name, or by that of a function. */
static int library_find(struct call *c, struct kvs_slice name, struct kvs_slice *ret)
{
    char room[KEY_SIZE];

    return name_is_valid(name) && value_peek(c, key_join(room, LIBRARY_PREFIX, name), ret);
}

static int function_find(struct call *c, struct kvs_slice name, struct kvs_slice *ret)
{
    char room[KEY_SIZE];

    return name_is_valid(name) && value_peek(c, function_key(name, room), &name) &&
           library_find(c, name, ret);
}

static struct kvs_slice name_at(const struct kvs_txn_cursor *at)
{
    return kvs_slice(at->item.key.ptr + PREFIX_SIZE, at->item.key.len - PREFIX_SIZE);
}

static int libraries_first(struct call *c, struct kvs_txn_cursor *at)
{
    return c->txn->seek(c->txn, at, kvs_slice_str(LIBRARY_PREFIX), kvs_slice(NULL, 0), 0);
}

/* Returns whether there was one. */
static int library_delete(struct call *c, struct kvs_slice name)
{
    struct kvs_slice value;
    struct declaration d;
    char room[KEY_SIZE];

    if (!library_find(c, name, &value)) {
        return 0;
    }
    for (struct library l = library_read(value);
         declaration_next(&l.declarations, &d) && call_spend(c, 1);) {
        item_delete(c, function_key(d.name, room));
    }
    item_delete(c, key_join(room, LIBRARY_PREFIX, name));
    return 1;
}

/* ---- FCALL ----------------------------------------------------------------------------------- */

/* Finds the value of the item of the function's library, here or in database 0. */
static int library_fetch(struct call *c, struct kvs_slice *ret)
{
    const struct kvs_slice question[] = {kvs_slice_str("function"), kvs_slice_str("kvs-item"),
                                         c->argv[1]};
    struct kvs_reader answers;
    struct answer a;

    if (c->request->database == 0) {
        return function_find(c, c->argv[1], ret) || refuse(c, NO_FUNCTION);
    }
    if (!name_is_valid(c->argv[1])) {
        return refuse(c, NO_FUNCTION);
    }
    if (!question_ask(c, ASK_HOME, question, KVS_ARRAY_COUNT(question), &answers)) {
        return 0;
    }
    if (!answer_next(&answers, &a)) {
        return refuse(c, NO_FUNCTION);
    }
    if (a.kind == '-') {
        reply_line(c->out, '-', a.text);
    }
    *ret = a.text;
    return a.kind != '-';
}

void cmd_fcall(struct call *c)
{
    char name[FUNCTION_NAME_MAX], other[FUNCTION_NAME_MAX];
    struct script s = {.is_library = 1};
    struct declaration d;
    struct kvs_slice value = kvs_slice("", 0);
    struct library l;
    int is_found = 0;

    if (!scripts_are_enabled(c) || !library_fetch(c, &value) || !key_count_parse(c, &s.key_count)) {
        return;
    }
    l = library_read(value);
    s.function = name_lower(c->argv[1], name);
    while (!is_found && declaration_next(&l.declarations, &d)) {
        is_found = kvs_slice_eq(name_lower(d.name, other), s.function);
    }
    if (!call_check(c, is_found ? 0 : FAILURE_DAMAGED)) {
        return;
    }
    memcpy(s.sha, l.sha.ptr, SHA_LEN);
    s.text = l.code;
    s.may_write = (d.flags & NO_WRITES) == 0;
    if (s.may_write && !command_is(c->command, FREES)) {
        (void)refuse(c, "ERR Can not execute a script with write flag using *_ro command.");
    } else if (shebang_parse(c, &s) && interpreter_compile(c, &s)) {
        interpreter_run(c, &s);
    }
}

/* ---- FUNCTION -------------------------------------------------------------------------------- */

/* Refuses a library if one of its functions belongs to another one. */
static int names_are_free(struct call *c, struct kvs_slice library, struct kvs_reader declarations)
{
    struct kvs_slice owner;
    struct declaration d;
    char room[KEY_SIZE];

    while (declaration_next(&declarations, &d) && call_spend(c, 1)) {
        if (value_peek(c, function_key(d.name, room), &owner) && !kvs_slice_eq(owner, library)) {
            reply_error(c->out, "ERR Function %.*s already exists", (int)d.name.len, d.name.ptr);
            return 0;
        }
    }
    return 1;
}

static void library_store(struct call *c, struct kvs_slice name, struct kvs_slice value)
{
    struct library l = library_read(value);
    struct declaration d;
    char room[KEY_SIZE];

    if (l.declarations.rest.len == 0) {
        (void)refuse(c, "ERR No functions registered");
        return;
    }
    if (!names_are_free(c, name, l.declarations) ||
        !call_check(c, call_has_level(c, FUNCTIONS_LEVEL) ? 0 : FAILURE_OLD_SERVERS)) {
        return;
    }
    (void)library_delete(c, name);
    /* This write is refused when the memory is full; the others follow it. */
    (void)call_wrote(c, c->txn->put(c->txn,
                                    &(struct kvs_txn_item){key_join(room, LIBRARY_PREFIX, name),
                                                           value, kvs_slice_str(KVS_PART_TYPE), 0},
                                    0));
    while (declaration_next(&l.declarations, &d) && call_spend(c, 1)) {
        part_put(c, function_key(d.name, room), name);
    }
    reply_bulk(c->out, name);
}

static void function_load(struct call *c)
{
    struct kvs_buf value;
    struct script s = {.text = c->argv[c->argc - 1], .is_library = 1, .declarations = &value};
    struct kvs_slice name, former;

    for (uint32_t i = 2; i + 1 < c->argc; i++) {
        if (!arg_is(c, i, "replace")) {
            reply_error(c->out, "ERR Unknown option given: %.*s", (int)c->argv[i].len,
                        c->argv[i].ptr);
            return;
        }
    }
    sha_text(s.text, s.sha);
    if (!scripts_are_enabled(c) || !shebang_parse(c, &s)) {
        return;
    }
    name = s.library;
    if (c->argc == 3 && library_find(c, name, &former)) {
        reply_error(c->out, "ERR Library '%.*s' already exists", (int)name.len, name.ptr);
        return;
    }
    buf_init(&value, c->request->db);
    kvs_buf_append(&value, s.sha, SHA_LEN);
    kvs_buf_sized(&value, c->argv[c->argc - 1]);
    if (interpreter_compile(c, &s) && call_check(c, value.failed ? FAILURE_MEMORY : 0)) {
        library_store(c, name, kvs_buf_slice(&value));
    }
    kvs_buf_fini(&value);
}

static void function_delete(struct call *c)
{
    if (library_delete(c, c->argv[2]) || refuse(c, "ERR Library not found")) {
        reply_ok(c->out);
    }
}

static void function_flush(struct call *c)
{
    struct kvs_txn_cursor at;

    if (c->argc == 3 && !arg_is(c, 2, "sync") && !arg_is(c, 2, "async")) {
        (void)refuse(c, "ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
        return;
    }
    for (int more = libraries_first(c, &at); more && !call_has_failed(c);
         more = c->txn->next(c->txn, &at)) {
        (void)library_delete(c, name_at(&at));
    }
    interpreter_free(c->request->db);
    reply_ok(c->out);
}

static void reply_declarations(struct out *o, struct kvs_reader declarations)
{
    size_t at = o->buf->len;
    struct declaration d;
    uint64_t count = 0;

    for (; declaration_next(&declarations, &d); count++) {
        reply_head(o, AS_MAP, 3);
        reply_text(o, "name");
        reply_bulk(o, d.name);
        reply_text(o, "description");
        d.description.ptr == NULL ? reply_null(o) : reply_bulk(o, d.description);
        reply_text(o, "flags");
        reply_head(o, AS_SET, (uint64_t)__builtin_popcount(d.flags % (1u << SCRIPT_FLAG_COUNT)));
        for (uint32_t i = 0; i < SCRIPT_FLAG_COUNT; i++) {
            if ((d.flags & 1u << i) != 0) {
                reply_status(o, SCRIPT_FLAGS[i]);
            }
        }
    }
    reply_head_at(o, at, AS_ARRAY, count);
}

static int list_parse(struct call *c, struct kvs_slice *pattern, int *with_code)
{
    for (uint32_t i = 2; i < c->argc; i++) {
        if (!*with_code && arg_is(c, i, "withcode")) {
            *with_code = 1;
        } else if (pattern->ptr != NULL || !arg_is(c, i, "libraryname")) {
            reply_error(c->out, "ERR Unknown argument %.*s", (int)c->argv[i].len, c->argv[i].ptr);
            return 0;
        } else if (++i == c->argc) {
            return refuse(c, "ERR library name argument was not given");
        } else {
            *pattern = c->argv[i];
        }
    }
    return 1;
}

static void function_list(struct call *c)
{
    struct kvs_slice pattern = {NULL, 0};
    size_t begin = c->out->buf->len;
    struct kvs_txn_cursor at;
    uint64_t count = 0;
    int with_code = 0;

    if (!list_parse(c, &pattern, &with_code)) {
        return;
    }
    for (int more = libraries_first(c, &at); more && call_spend(c, 1);
         more = c->txn->next(c->txn, &at)) {
        struct kvs_slice name = name_at(&at);
        struct library l = library_read(at.item.value);

        if (pattern.ptr != NULL && !glob_matches(c, pattern, name)) {
            continue;
        }
        reply_head(c->out, AS_MAP, with_code ? 4 : 3);
        reply_text(c->out, "library_name");
        reply_bulk(c->out, name);
        reply_text(c->out, "engine");
        reply_text(c->out, "LUA");
        reply_text(c->out, "functions");
        reply_declarations(c->out, l.declarations);
        if (with_code) {
            reply_text(c->out, "library_code");
            reply_bulk(c->out, l.code);
        }
        count++;
    }
    reply_head_at(c->out, begin, AS_ARRAY, count);
}

uint64_t stored_count(struct call *c, const char *prefix)
{
    struct kvs_txn_cursor at;
    uint64_t count = 0;

    for (int more = c->txn->seek(c->txn, &at, kvs_slice_str(prefix), kvs_slice(NULL, 0), 0);
         more && call_spend(c, 1); more = c->txn->next(c->txn, &at)) {
        count++;
    }
    return count;
}

static void function_stats(struct call *c)
{
    reply_head(c->out, AS_MAP, 2);
    reply_text(c->out, "running_script");
    reply_null(c->out);
    reply_text(c->out, "engines");
    reply_head(c->out, AS_MAP, 1);
    reply_text(c->out, "LUA");
    reply_head(c->out, AS_MAP, 2);
    reply_text(c->out, "libraries_count");
    reply_count(c->out, stored_count(c, LIBRARY_PREFIX));
    reply_text(c->out, "functions_count");
    reply_count(c->out, stored_count(c, FUNCTION_PREFIX));
}

void cmd_function(struct call *c)
{
    struct kvs_slice value = {NULL, 0};

    if (c->request->database != 0) {
        (void)refuse(c, "ERR FUNCTION works in a transaction only in database 0, which holds the "
                        "functions of all databases");
    } else if (arg_is(c, 1, "load") && c->argc > 2) {
        function_load(c);
    } else if (arg_is(c, 1, "delete") && c->argc == 3) {
        function_delete(c);
    } else if (arg_is(c, 1, "flush") && c->argc <= 3) {
        function_flush(c);
    } else if (arg_is(c, 1, "list")) {
        function_list(c);
    } else if (arg_is(c, 1, "stats") && c->argc == 2) {
        function_stats(c);
    } else if (arg_is(c, 1, "kill") && c->argc == 2) {
        (void)refuse(c, NOT_BUSY);
    } else if (!arg_is(c, 1, "kvs-item") || c->argc != 3) { /* the question of library_fetch */
        refuse_subcommand(c);
    } else if (function_find(c, c->argv[2], &value) || refuse(c, NO_FUNCTION)) {
        reply_bulk(c->out, value);
    }
}
