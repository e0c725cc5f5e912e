/* SPDX-License-Identifier: MIT
 *
 * Utilities for plugins: buffers, JSON, durations and sizes as text, percent-encoding, spelling
 * suggestions. Plugins link them statically (libkvs-support.a). They have no state, and need no
 * symbols of the host. */
#ifndef KVS_SUPPORT_H
#define KVS_SUPPORT_H

#include "kvs/base.h"
#include "kvs/error.h"
#include "kvs/host.h"

#ifdef __cplusplus
extern "C" {
#endif

/* ---- growing bytes --------------------------------------------------------------------------- */

/* A buffer that grows. After an allocation has failed, `failed` is set and appending does nothing,
 * so it is enough to check `failed` once at the end. */
struct kvs_buf {
    const struct kvs_host *host;
    const struct kvs_mem_tag *tag;
    char *ptr;
    size_t len, cap;
    uint32_t failed;
};

void kvs_buf_init(struct kvs_buf *b, const struct kvs_host *host, const struct kvs_mem_tag *tag);
void kvs_buf_fini(struct kvs_buf *b);
void kvs_buf_clear(struct kvs_buf *b);          /* empties it, but keeps its memory */
void kvs_buf_drop(struct kvs_buf *b, size_t n); /* removes the first n bytes */
/* Makes room for n more bytes. Returns 0, or KVS_ENOMEM with `failed` set. kvs_buf_reserve calls
 * this when there is not enough room. */
int kvs_buf_grow(struct kvs_buf *b, size_t n);

/* Makes room for n more bytes (n may be 0) and returns their address. The caller writes them and
 * adds their number to len. Returns NULL only if out of memory. */
static inline char *kvs_buf_reserve(struct kvs_buf *b, size_t n)
{
    if (KVS_UNLIKELY(n >= b->cap - b->len || b->failed) && kvs_buf_grow(b, n) != 0) {
        return NULL;
    }
    return b->ptr + b->len;
}

static inline void kvs_buf_append(struct kvs_buf *b, const void *data, size_t len)
{
    char *at = len > 0 ? kvs_buf_reserve(b, len) : NULL;

    if (at != NULL) {
        memcpy(at, data, len);
        b->len += len;
    }
}

static inline void kvs_buf_append_str(struct kvs_buf *b, const char *text)
{
    kvs_buf_append(b, text, strlen(text));
}

void kvs_buf_printf(struct kvs_buf *b, const char *fmt, ...) KVS_PRINTF(2, 3);
static inline struct kvs_slice kvs_buf_slice(const struct kvs_buf *b)
{
    return kvs_slice(b->ptr, b->len);
}

/* ---- text files ------------------------------------------------------------------------------ */

/* Text files are UTF-8, and may have a byte order mark and \r\n. Returns 0, or KVS_EFORMAT with a
 * message that says what to do if these bytes are in another encoding, or have a NUL. */
int kvs_text_check(struct kvs_slice bytes, struct kvs_error *err);
/* Removes a byte order mark, and replaces \r\n with \n, in place. Returns the new length. */
size_t kvs_text_tidy(char *text, size_t len);
/* Appends a whole text as kvs_text_tidy leaves it. A NUL follows, which is not counted. */
void kvs_text_plain(struct kvs_buf *out, struct kvs_slice bytes);
/* Like kvs_text_plain and then kvs_text_check, for a file; path NULL means the standard input.
 * Returns 0, KVS_EFORMAT, KVS_ETOOBIG if it is larger than size_max, or the system's error with
 * err->os_errno. Plugins must not use it, since they access files through the host. */
int kvs_text_read(struct kvs_buf *out, const char *path, size_t size_max, struct kvs_error *err);

/* The content type of the lean form; see sdk/client/protocol.md. */
#define KVS_MEDIA_LEAN "application/vnd.kvs.lean"

/* ---- JSON text ------------------------------------------------------------------------------- */

/* Appends a JSON string with its quotes. The text must be UTF-8 (kvs_utf8_valid); control
 * characters are escaped. */
void kvs_json_str(struct kvs_buf *b, struct kvs_slice text);
void kvs_json_u64(struct kvs_buf *b, uint64_t v);
/* Appends the comma between two elements or members, unless the text is empty or ends with an
 * opening bracket. */
void kvs_json_comma(struct kvs_buf *b);
/* Appends "name":"text", after a comma if necessary. NULL is written as "". */
void kvs_json_text(struct kvs_buf *b, const char *name, const char *text);
/* Appends "name":"..." or, if the bytes are not UTF-8, "name_base64":"...". Appends no comma. */
void kvs_json_bytes_member(struct kvs_buf *b, const char *name, struct kvs_slice bytes);
/* Appends a JSON string or, if the bytes are not UTF-8, {"base64":"..."}. */
void kvs_json_bytes(struct kvs_buf *b, struct kvs_slice bytes);
int kvs_utf8_valid(struct kvs_slice text); /* as defined in RFC 3629; NUL is valid */
/* Encodes a character, and returns the number of bytes. */
size_t kvs_utf8_put(uint32_t character, char to[4]);
void kvs_base64(struct kvs_buf *b, struct kvs_slice bytes);
/* Decodes base64 with the standard alphabet and padding. Returns KVS_EINVAL if it is malformed, or
 * longer than dst_size. */
int kvs_base64_decode(struct kvs_slice text, void *dst, size_t dst_size, size_t *ret_len);

/* ---- reading JSON ---------------------------------------------------------------------------- */

/* Reads JSON (RFC 8259) value by value: the caller asks for the values that it expects, in the
 * order of the text. There is neither a tree nor recursion. Strings point into the text, or into
 * the arena if they have escapes. Without an arena (NULL) nothing is allocated, and strings are not
 * decoded; see kvs_json_unescape. Only such a reader accepts an unpaired surrogate.
 *
 *   kvs_json_begin(&r, body, &arena);
 *   kvs_json_read(&r, &v);                            v.type is KVS_JSON_OBJECT
 *   while ((more = kvs_json_member(&r, &count, &name)) > 0) {
 *       kvs_json_read(&r, &v);                        then kvs_json_skip if you do not need v
 *   }
 *   kvs_json_end(&r);
 *
 * After an error all functions fail. r.wrong describes the first error, and kvs_json_place() says
 * where it is. Duplicate members are not an error. */
#define KVS_JSON_DEPTH_MAX          64u   /* maximum depth of values that are skipped */
#define KVS_JSON_DOCUMENT_DEPTH_MAX 1024u /* the same for kvs_json_skip_document */

enum kvs_json_type {
    KVS_JSON_NULL = 0,
    KVS_JSON_FALSE = 1,
    KVS_JSON_TRUE = 2,
    KVS_JSON_NUMBER = 3,
    KVS_JSON_STRING = 4,
    KVS_JSON_ARRAY = 5,
    KVS_JSON_OBJECT = 6,
};

struct kvs_json_value {
    uint32_t type; /* enum kvs_json_type */
    uint32_t reserved;
    struct kvs_slice text; /* a string: decoded, in UTF-8; a number: as it is written */
};

struct kvs_arena;

struct kvs_json_reader {
    const char *begin, *at, *end;
    struct kvs_arena *arena; /* NULL: strings are not decoded */
    const char *wrong;       /* description of the first error, static; NULL: no error so far */
};

void kvs_json_begin(struct kvs_json_reader *r, struct kvs_slice text, struct kvs_arena *arena);
/* Reads the next value. Of an array or object it only reads the opening bracket. Returns 0 or
 * -1. */
int kvs_json_read(struct kvs_json_reader *r, struct kvs_json_value *ret_v);
/* Moves to the next element or member within an array or object; *count must be 0 at first. Returns
 * 1 if there is one, whose value must be read next, 0 if the bracket was closed, or -1. */
int kvs_json_element(struct kvs_json_reader *r, uint32_t *count);
int kvs_json_member(struct kvs_json_reader *r, uint32_t *count, struct kvs_slice *ret_name);
/* Skips the rest of a value that was read. Returns 0 or -1. */
int kvs_json_skip(struct kvs_json_reader *r, const struct kvs_json_value *v);
/* The same for a user's document, which may be deeper than a request or response. */
int kvs_json_skip_document(struct kvs_json_reader *r, const struct kvs_json_value *v);
/* Returns 0 if only white space follows, otherwise -1. */
int kvs_json_end(struct kvs_json_reader *r);
/* Decodes a string returned by a reader without an arena. Returns KVS_ETOOBIG if it is longer than
 * buf[size], or KVS_EINVAL if its escapes are malformed or have an unpaired surrogate. */
int kvs_json_unescape(struct kvs_slice raw, char *buf, size_t size, size_t *ret_len);
/* The same for a string of a user's document, in which an unpaired surrogate stands for U+FFFD. */
int kvs_json_unescape_document(struct kvs_slice raw, char *buf, size_t size, size_t *ret_len);
/* Line and column of the current position, counted from 1. */
void kvs_json_place(const struct kvs_json_reader *r, uint64_t *ret_line, uint64_t *ret_column);
/* Whether reading failed because there was no memory for a string. The text may then be valid. */
int kvs_json_no_memory(const struct kvs_json_reader *r);

/* ---- text of values -------------------------------------------------------------------------- */

/* Parses "500ms", "30s", "5m", "24h" or "7d". Returns KVS_EINVAL for anything else, including
 * overflow. */
int kvs_duration_parse(struct kvs_slice text, uint64_t *ret_ms);
/* Parses "4096", "64KiB", "64MiB", "8GiB" or "1TiB". */
int kvs_bytes_parse(struct kvs_slice text, uint64_t *ret_bytes);
int kvs_u64_parse(struct kvs_slice text, uint64_t *ret_v); /* decimal digits only */
int kvs_hex_digit(char c);                                 /* returns its value, or -1 */
/* Like kvs_u64_parse, with an optional minus sign. */
int kvs_i64_parse(struct kvs_slice text, int64_t *ret_v);
/* Writes the shortest exact text with a unit: 1500 is "1500ms", 60000 is "1m". buf has 32 bytes. */
const char *kvs_duration_text(uint64_t ms, char buf[32]);
const char *kvs_bytes_text(uint64_t bytes, char buf[32]);
const char *kvs_time_text(uint64_t seconds, char buf[32]); /* Unix time as 2026-12-31T23:59:59Z */

/* Removes the first part of a list, and returns it without the spaces around it. */
struct kvs_slice kvs_list_next(struct kvs_slice *list, char separator);
/* Whether the list `tags`, from If-Match or If-None-Match, includes this entity tag (with its
 * quotes). A weak comparison ignores a leading W/; otherwise a tag with W/ is never equal (RFC
 * 9110, 8.8.3.2). */
int kvs_tags_name(struct kvs_slice tags, const char *tag, int weakly);
/* Whether storage servers serve this path, such as /v1/tables/{table}/items. */
int kvs_path_has_items(struct kvs_slice path);

/* Decodes percent-encoding into dst, for which text.len bytes are always enough. If `plus` is set,
 * '+' means a space, as in a query. Returns KVS_EINVAL for a malformed escape. The result may
 * contain any byte, including NUL. */
int kvs_percent_decode(struct kvs_slice text, int plus, char *dst, size_t dst_size,
                       size_t *ret_len);
/* Percent-encodes everything except unreserved characters (RFC 3986). */
void kvs_percent_encode(struct kvs_buf *b, struct kvs_slice bytes);

/* Finds the word in `words` (which ends with NULL) that is most similar to `given`, ignoring case.
 * Returns NULL if none is similar enough. */
const char *kvs_nearest(struct kvs_slice given, const char *const *words);
/* Like kvs_nearest, but returns the end of a message: ". Did you mean 'word'?", or "" if no word is
 * similar enough. */
#define KVS_GUESS_SIZE 96u
const char *kvs_guess(struct kvs_slice given, const char *const *words, char text[KVS_GUESS_SIZE]);
/* The index of a word in `words` (which ends with NULL), or -1. */
int kvs_word_index(struct kvs_slice word, const char *const *words);

/* ---- secrets in addresses -------------------------------------------------------------------- */

/* Finds the first address that contains a secret, such as https://user:PASSWORD@.. or
 * https://TOKEN@.., and returns the part before its host. ptr is NULL if there is none. */
struct kvs_slice kvs_address_secret(struct kvs_slice text);
/* Replaces the secrets in all such addresses with ***. Returns the new length; the text need not
 * end with NUL. The host does this for its log and for all settings that it shows. If a text has to
 * be truncated, call this first. */
size_t kvs_secrets_hide(char *text, size_t len);

/* ---- servers --------------------------------------------------------------------------------- */

/* Extracts the version of the settings that a server got from its config server. `version` is that
 * server's response to the method host.version. Writes "" if there is none, or if it does not
 * fit. */
void kvs_configuration_of(struct kvs_slice version, char *buf, size_t size);

/* ---- tokens and users ------------------------------------------------------------------------ */

/* An entry of a credentials file. Each line has a name, a role, a hash, the date of creation and
 * the tables ("*", or patterns separated by commas), with spaces between them.
 * expires=2026-12-31T23:59:59Z and rate=1000 may follow. Lines starting with # are comments. `kvsd
 * token` and `kvsd user` write these files. */
#define KVS_CREDENTIAL_NAME_SIZE 64u
#define KVS_CREDENTIAL_RATE_MAX  1000000u

struct kvs_credential {
    struct kvs_slice name, hash, created, tables;
    uint32_t role;      /* enum kvs_access, from VIEWER to ADMIN */
    uint32_t expires_s; /* Unix time; 0: never */
};

/* Reads the next entry and removes it from the text. Returns 1, 0 at the end, or KVS_EINVAL; then
 * only ret->name is set, and the next call continues after that line. *line_n must be 0 at
 * first. */
int kvs_credential_next(struct kvs_slice *text, uint32_t *line_n, struct kvs_credential *ret,
                        struct kvs_error *err);
/* Finds the first valid entry with this name, and returns its whole line. ptr is NULL if there is
 * none; then err describes the first malformed line, if there is one. */
struct kvs_slice kvs_credential_find(struct kvs_slice text, const char *name,
                                     struct kvs_credential *ret, struct kvs_error *err);
/* Appends the text without the lines that begin with this name, valid or not. Returns
 * their number. */
uint32_t kvs_credential_remove(struct kvs_buf *to, struct kvs_slice text, const char *name);
/* Appends an entry with the date now_s (Unix seconds). If that is 0, c->created is kept, if any. */
void kvs_credential_add(struct kvs_buf *text, const struct kvs_credential *c, uint64_t now_s);
/* The requests per second that an entry may send to each server; 0: unlimited. `end` is where its
 * line ends, which is where kvs_credential_next continues. */
uint32_t kvs_credential_rate(const struct kvs_credential *c, const char *end);
/* Gives the entry that was just added a rate, unless that is 0. */
void kvs_credential_limit(struct kvs_buf *text, uint32_t rate);
/* Whether this is a valid name: letters, digits and, except at the beginning, ._@- */
int kvs_credential_name_ok(struct kvs_slice name);
/* Whether these are patterns separated by commas, without spaces. */
int kvs_credential_tables_ok(struct kvs_slice tables);
/* Whether a credential with these patterns (separated by commas) covers this table. */
int kvs_table_in(const char *globs, struct kvs_slice table);
/* Convert between "viewer", "writer", "operator" or "admin", and enum kvs_access. */
int kvs_role_parse(struct kvs_slice text, uint32_t *ret_access);
const char *kvs_role_name(uint32_t access);

/* ---- wrong passwords ------------------------------------------------------------------------- */

/* Counts failed logins by address. Every three seconds, one failure of an address is forgotten. An
 * address with ten failures must wait until one is forgotten. Zero the structure at first.
 * Thread-safe. */
struct kvs_failures {
    uint64_t at[1024];
};

/* Counts a failure. peer is "10.0.0.1:4711" or "[2001:db8::1]:4711", or NULL if it is unknown; the
 * port and, for IPv6, the last 64 bits are ignored. Returns 0, or how many ms the address has to
 * wait; in that case the failure is not counted. */
uint64_t kvs_failures_add(struct kvs_failures *f, const char *peer, uint64_t now_ms);
/* Takes back a failure. To limit simultaneous attempts, callers count each attempt as a failure
 * before they know its result, and take it back if it succeeds. */
void kvs_failures_take_back(struct kvs_failures *f, const char *peer, uint64_t now_ms);
/* The same for one of several visitors who may share an address, as behind a proxy. Each gets ten
 * failures, and the address four times as many, since visitors can claim to be someone else. */
uint64_t kvs_failures_add_visitor(struct kvs_failures *f, const char *peer,
                                  struct kvs_slice visitor, uint64_t now_ms);
void kvs_failures_take_back_visitor(struct kvs_failures *f, const char *peer,
                                    struct kvs_slice visitor, uint64_t now_ms);

/* ---- random numbers -------------------------------------------------------------------------- */

/* Returns the next number of the series that begins with this state (splitmix64). The numbers are
 * predictable, so never use them for secrets. */
static inline uint64_t kvs_random_next(uint64_t *state)
{
    uint64_t z = *state += 0x9e3779b97f4a7c15u;

    z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9u;
    z = (z ^ z >> 27) * 0x94d049bb133111ebu;
    return z ^ z >> 31;
}

/* ---- little-endian fields -------------------------------------------------------------------- */

static inline void kvs_put_u16(void *p, uint16_t v)
{
    uint8_t *b = (uint8_t *)p;

    b[0] = (uint8_t)v;
    b[1] = (uint8_t)(v >> 8);
}

static inline void kvs_put_u32(void *p, uint32_t v)
{
    kvs_put_u16(p, (uint16_t)v);
    kvs_put_u16((uint8_t *)p + 2, (uint16_t)(v >> 16));
}

static inline void kvs_put_u64(void *p, uint64_t v)
{
    kvs_put_u32(p, (uint32_t)v);
    kvs_put_u32((uint8_t *)p + 4, (uint32_t)(v >> 32));
}

static inline uint16_t kvs_get_u16(const void *p)
{
    const uint8_t *b = (const uint8_t *)p;

    return (uint16_t)(b[0] | (b[1] << 8));
}

static inline uint32_t kvs_get_u32(const void *p)
{
    return (uint32_t)kvs_get_u16(p) | ((uint32_t)kvs_get_u16((const uint8_t *)p + 2) << 16);
}

static inline uint64_t kvs_get_u64(const void *p)
{
    return (uint64_t)kvs_get_u32(p) | ((uint64_t)kvs_get_u32((const uint8_t *)p + 4) << 32);
}

/* Numbers of variable length (LEB128). kvs_varint_put writes at most 10 bytes and returns their
 * number. kvs_varint_get returns 0 if the number is malformed or incomplete. */
size_t kvs_varint_put(void *p, uint64_t v);
size_t kvs_varint_get(struct kvs_slice bytes, uint64_t *ret_v);

/* ---- for hosts ------------------------------------------------------------------------------- */

/* Indexed by enum kvs_kind; ends with NULL at KVS_KIND_COUNT. */
extern const char *const kvs_kind_names[];
/* Implements host->find with host->each. Plugins call host->find instead. */
int kvs_find(const struct kvs_host *host, uint32_t kind, const char *name, const void **ret_ops,
             void **ret_self, struct kvs_error *err);
/* Implements host->call for another server, with the first transport that supports the scheme of
 * its address. */
int kvs_call_peer(const struct kvs_host *host, struct kvs_call *call, struct kvs_error *err);
/* Implements host->call_cancel for such a call. */
void kvs_call_peer_cancel(const struct kvs_host *host, struct kvs_call *call);

enum kvs_waits_stage { KVS_WAITS_SERVING = 0, KVS_WAITS_DRAINING = 1, KVS_WAITS_DRAINED = 2 };

/* The suspended requests of one plugin on one loop. Starts as zero; only that loop uses it. */
struct kvs_waits {
    const struct kvs_host *host;
    struct kvs_wait *first;
    struct kvs_timer *look; /* runs while away_count is not 0 */
    uint32_t away_count;    /* requests whose client has to be watched from another loop */
    uint32_t stage;         /* enum kvs_waits_stage */
};

/* These implement host->suspend and host->wake, with the timers and tasks of that host. */
void kvs_waits_add(struct kvs_waits *waits, const struct kvs_host *host, struct kvs_request *req,
                   struct kvs_wait *w, uint64_t limit_ms);
void kvs_waits_wake(void *unused, struct kvs_wait *w);
/* Moves on to a stage of the shutdown, and resumes the requests that may not wait in it. */
void kvs_waits_end(struct kvs_waits *waits, uint32_t stage);

struct kvs_opt;
struct kvs_param;
struct kvs_arg;

#define KVS_WRONG_SIZE 200u
#define KVS_RANGE_SIZE 80u
/* Sets an option that is not a list in the structure `conf`. Returns NULL, or what is wrong with
 * the text. */
const char *kvs_opt_set(const struct kvs_opt *opt, const char *text, void *conf,
                        char wrong[KVS_WRONG_SIZE]);
/* The same for a list, written like its default in struct kvs_opt. The items are in the arena. */
const char *kvs_opt_set_list(const struct kvs_opt *opt, const char *text, struct kvs_arena *arena,
                             void *conf, char wrong[KVS_WRONG_SIZE]);
size_t kvs_opt_size(const struct kvs_opt *opt); /* the size of its field in the structure */
/* The range of an option as text: "1MiB to 1GiB". */
const char *kvs_opt_range(const struct kvs_opt *opt, char text[KVS_RANGE_SIZE]);
/* Parses arg->text according to the type of the parameter. Returns NULL, or what is wrong: "must be
 * .." */
const char *kvs_param_parse(const struct kvs_param *p, struct kvs_arg *arg,
                            char wrong[KVS_WRONG_SIZE]);
/* Checks that the method accepts the body of the request. Returns 0, or 1 with a response. */
int kvs_body_check(struct kvs_request *req);

#ifdef __cplusplus
}
#endif

#endif
