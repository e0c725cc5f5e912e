/* SPDX-License-Identifier: MIT
 *
 * EVAL and SCRIPT; see lua_private.h.
 *
 * A client keeps its connection through a failover, and then still believes that its scripts are
 * known. So EVAL stores them, too. Some programs make up a new script for each call, so only the
 * newest EVALS_MAX of those are kept.
 *
 *   item   key: SCRIPT_PREFIX, SHA-1
 *          value: u64 time of its first EVAL, or 0 after SCRIPT LOAD; text */
#include <gnutls/crypto.h>

#include "lua_private.h"

#define EVALS_MAX 500u
#define FREE_SIZE (64u << 10) /* up to this size, EVAL stores a script even if memory is full */
#define TIME_SIZE 8u
#define KEY_SIZE  (PREFIX_SIZE + SHA_LEN)

void sha_text(struct kvs_slice bytes, char text[SHA_LEN + 1])
{
    unsigned char digest[SHA_LEN / 2] = {0};

    (void)gnutls_hash_fast(GNUTLS_DIG_SHA1, bytes.ptr, bytes.len, digest);
    for (size_t i = 0; i < SHA_LEN; i++) {
        text[i] = "0123456789abcdef"[digest[i / 2] >> (i % 2 == 0 ? 4 : 0) & 15];
    }
    text[SHA_LEN] = '\0';
}

/* ---- stored scripts -------------------------------------------------------------------------- */

static struct kvs_slice key_of(const struct script *s, char room[KEY_SIZE])
{
    return key_join(room, SCRIPT_PREFIX, kvs_slice(s->sha, SHA_LEN));
}

static uint64_t time_of(const struct kvs_txn_item *item)
{
    return item->value.len < TIME_SIZE ? 0 : kvs_get_u64(item->value.ptr);
}

static int script_find(struct call *c, const struct script *s, struct kvs_txn_item *ret)
{
    char room[KEY_SIZE];

    return c->txn->peek(c->txn, key_of(s, room), ret) && ret->value.len >= TIME_SIZE;
}

static int script_by_sha(struct call *c, struct kvs_slice sha, struct script *ret)
{
    struct kvs_txn_item item;

    *ret = (struct script){.may_write = 1};
    for (size_t i = 0; i < sha.len && i < SHA_LEN; i++) {
        ret->sha[i] =
            (char)(sha.ptr[i] >= 'A' && sha.ptr[i] <= 'F' ? sha.ptr[i] | 0x20 : sha.ptr[i]);
    }
    if (sha.len != SHA_LEN || !script_find(c, ret, &item)) {
        return 0;
    }
    ret->text = kvs_slice(item.value.ptr + TIME_SIZE, item.value.len - TIME_SIZE);
    return 1;
}

static int scripts_first(struct call *c, struct kvs_txn_cursor *at)
{
    return c->txn->seek(c->txn, at, kvs_slice_str(SCRIPT_PREFIX), kvs_slice(NULL, 0), 0);
}

static void forget_oldest_eval(struct call *c)
{
    uint64_t oldest_ms = UINT64_MAX;
    struct kvs_txn_cursor at;
    char oldest[KEY_SIZE];
    uint32_t count = 0;

    for (int more = scripts_first(c, &at); more; more = c->txn->next(c->txn, &at)) {
        uint64_t ms = at.item.key.len == KEY_SIZE ? time_of(&at.item) : 0;

        count += ms != 0;
        if (ms != 0 && ms <= oldest_ms) {
            oldest_ms = ms;
            memcpy(oldest, at.item.key.ptr, KEY_SIZE);
        }
    }
    if (count >= EVALS_MAX) {
        item_delete(c, kvs_slice(oldest, KEY_SIZE));
    }
}

static void script_store(struct call *c, const struct script *s, uint64_t time_ms)
{
    uint32_t flags = time_ms != 0 && s->text.len <= FREE_SIZE ? KVS_PUT_FREES : 0;
    uint32_t has_written = c->request->has_written;
    struct kvs_txn_item item;
    char room[KEY_SIZE], *value;

    if (script_find(c, s, &item) && (time_ms != 0 || time_of(&item) == 0)) {
        return;
    }
    if (time_ms != 0) {
        forget_oldest_eval(c);
    }
    value = call_alloc(c, TIME_SIZE + s->text.len);
    if (value != NULL) {
        kvs_put_u64(value, time_ms);
        memcpy(value + TIME_SIZE, s->text.ptr, s->text.len);
        item = (struct kvs_txn_item){key_of(s, room), kvs_slice(value, TIME_SIZE + s->text.len),
                                     kvs_slice_str(KVS_PART_TYPE), 0};
        (void)call_check(c, c->txn->put(c->txn, &item, flags));
    }
    c->request->has_written = has_written; /* the script itself has not begun to write */
}

/* ---- commands -------------------------------------------------------------------------------- */

static int flags_parse(struct call *c, struct kvs_slice flags, struct script *s)
{
    static const char *const KNOWN[] = {
        "no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys", NULL};

    while (flags.len > 0) {
        struct kvs_slice flag = kvs_list_next(&flags, ',');
        int index = kvs_word_index(flag, KNOWN);

        if (index < 0) {
            reply_error(c->out, "ERR Unexpected flag in script shebang: %.*s", (int)flag.len,
                        flag.ptr);
            return 0;
        }
        s->may_write &= index != 0;
    }
    return 1;
}

/* Reads a first line such as "#!lua flags=no-writes", and removes it but for its line break. */
static int shebang_parse(struct call *c, struct script *s)
{
    const char *end = memchr(s->text.ptr, '\n', s->text.len);
    struct kvs_slice line, word;

    if (s->text.len < 2 || memcmp(s->text.ptr, "#!", 2) != 0) {
        return 1;
    }
    if (end == NULL) {
        return refuse(c, "ERR Invalid script shebang");
    }
    line = kvs_slice(s->text.ptr, (size_t)(end - s->text.ptr));
    s->text = kvs_slice(end, s->text.len - line.len);
    word = kvs_list_next(&line, ' ');
    if (!kvs_slice_eq_str(word, "#!lua")) {
        reply_error(c->out, "ERR Could not find scripting engine '%.*s'", (int)word.len - 2,
                    word.ptr + 2);
        return 0;
    }
    while (line.len > 0) {
        word = kvs_list_next(&line, ' ');
        if (word.len > 0 && !kvs_slice_eq_str(kvs_list_next(&word, '='), "flags")) {
            return refuse(c, "ERR Unknown lua shebang option");
        }
        if (!flags_parse(c, word, s)) {
            return 0;
        }
    }
    return 1;
}

static int scripts_are_enabled(struct call *c)
{
    return c->request->db->redis->conf->has_scripts ||
           refuse(c, "ERR scripts are turned off: see scripts.enabled of procedure-redis");
}

/* Compiles a script and stores it, if the call may write. *ret has no shebang. */
static int script_load(struct call *c, struct kvs_slice text, uint64_t time_ms, struct script *ret)
{
    struct script whole = {.text = text, .may_write = 1};

    sha_text(text, whole.sha);
    *ret = whole;
    if (!shebang_parse(c, ret) || !interpreter_compile(c, ret)) {
        return 0;
    }
    if (time_ms == 0 || (c->txn->flags & KVS_TXN_READ_ONLY) == 0) {
        script_store(c, &whole, time_ms);
    }
    return !call_has_failed(c);
}

void cmd_eval(struct call *c)
{
    int64_t key_count;
    struct script s;

    if (!scripts_are_enabled(c) || !arg_integer(c, 2, &key_count)) {
        return;
    }
    if (key_count < 0 || key_count > c->argc - 3) {
        (void)refuse(c, key_count < 0 ? "ERR Number of keys can't be negative"
                                      : "ERR Number of keys can't be greater than number of args");
        return;
    }
    if (!call_has(c, BY_SHA)) {
        if (!script_load(c, c->argv[1], c->txn->now_ms, &s)) {
            return;
        }
    } else if (!(script_by_sha(c, c->argv[1], &s) ||
                 refuse(c, "NOSCRIPT No matching script. Please use EVAL.")) ||
               !shebang_parse(c, &s) || !interpreter_compile(c, &s)) {
        return;
    }
    s.key_count = (uint32_t)key_count;
    s.may_write &= (uint32_t)command_is(c->command, FREES);
    interpreter_run(c, &s);
}

static void scripts_flush(struct call *c)
{
    struct kvs_txn_cursor at;

    if (c->argc == 3 && !arg_is(c, 2, "sync") && !arg_is(c, 2, "async")) {
        (void)refuse(c, "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
        return;
    }
    for (int more = scripts_first(c, &at); more; more = c->txn->next(c->txn, &at)) {
        item_delete(c, at.item.key);
    }
    interpreter_free(c->request->db);
    reply_ok(c->out);
}

void cmd_script(struct call *c)
{
    struct script s;

    if (arg_is(c, 1, "load") && c->argc == 3) {
        if (scripts_are_enabled(c) && script_load(c, c->argv[2], 0, &s)) {
            reply_text(c->out, s.sha);
        }
    } else if (arg_is(c, 1, "exists") && c->argc > 2) {
        reply_array(c->out, c->argc - 2);
        for (uint32_t i = 2; i < c->argc; i++) {
            reply_int(c->out, script_by_sha(c, c->argv[i], &s));
        }
    } else if (arg_is(c, 1, "show") && c->argc == 3) {
        if (script_by_sha(c, c->argv[2], &s) || refuse(c, "NOSCRIPT No matching script.")) {
            reply_bulk(c->out, s.text);
        }
    } else if (arg_is(c, 1, "flush") && c->argc <= 3) {
        scripts_flush(c);
    } else if (arg_is(c, 1, "kill") && c->argc == 2) {
        (void)refuse(c, "NOTBUSY No scripts in execution right now.");
    } else {
        refuse_subcommand(c);
    }
}
