/* SPDX-License-Identifier: MIT
 *
 * Formatting and levels; see log.h. Components are never removed from their table, so reading it
 * needs no lock. */
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/credentials.h"
#include "kvs/support.h"
#include "obs/log.h"

#define COMPONENT_MAX      64u
#define COMPONENT_NAME_MAX 48u

struct component {
    char name[COMPONENT_NAME_MAX];
    uint32_t level;
};

static struct component components[COMPONENT_MAX];
static atomic_uint component_count;
static pthread_mutex_t components_lock = PTHREAD_MUTEX_INITIALIZER; /* taken by writers only */
static uint32_t level_all = KVS_LOG_INFO;
static enum kvs__log_format format_now = KVS__LOG_LOGFMT;
static int coloured;

static const char *const LEVELS[] = {"error", "warn", "info", "debug"};

void kvs__log_format_set(enum kvs__log_format format)
{
    int terminal = isatty(STDERR_FILENO);
    const char *no_color = getenv("NO_COLOR"); /* https://no-color.org */

    if (format == KVS__LOG_AUTO) {
        format = terminal ? KVS__LOG_HUMAN : KVS__LOG_LOGFMT;
    }
    format_now = format;
    coloured = terminal && (no_color == NULL || *no_color == '\0');
}

static struct component *component_find(const char *name)
{
    uint32_t n = atomic_load_explicit(&component_count, memory_order_acquire);

    for (uint32_t i = 0; i < n; i++) {
        if (strcmp(components[i].name, name) == 0) {
            return &components[i];
        }
    }
    return NULL;
}

static struct component *component_get(const char *name)
{
    struct component *c = component_find(name);
    uint32_t n;

    if (c != NULL) {
        return c;
    }
    (void)pthread_mutex_lock(&components_lock);
    c = component_find(name);
    if (c == NULL) {
        n = atomic_load_explicit(&component_count, memory_order_relaxed);
        c = &components[n < COMPONENT_MAX ? n : COMPONENT_MAX - 1];
        if (n < COMPONENT_MAX) {
            (void)snprintf(c->name, sizeof c->name, "%s", name);
            c->level = level_all;
            atomic_store_explicit(&component_count, n + 1, memory_order_release);
        }
    }
    (void)pthread_mutex_unlock(&components_lock);
    return c;
}

const uint32_t *kvs__log_level(const char *component)
{
    return &component_get(component)->level;
}

void kvs__log_level_set_all(uint32_t level)
{
    uint32_t n;

    (void)pthread_mutex_lock(&components_lock);
    level_all = level;
    n = atomic_load_explicit(&component_count, memory_order_relaxed);
    for (uint32_t i = 0; i < n; i++) {
        __atomic_store_n(&components[i].level, level, __ATOMIC_RELAXED);
    }
    (void)pthread_mutex_unlock(&components_lock);
}

void kvs__log_level_set(const char *component, uint32_t level)
{
    __atomic_store_n(&component_get(component)->level, level, __ATOMIC_RELAXED);
}

/* ---- one line ----------------------------------------------------------------------------------
 *
 * A pair that does not fit is omitted, except that a text is truncated and ends with "...". So each
 * line is valid in its format. RESERVE is space for the end of the line. */

#define RESERVE 8u /* ..."}, newline */

struct line {
    char text[KVS__LOG_LINE_MAX];
    size_t len;
    int full;
};

static void put(struct line *l, const char *text, size_t n)
{
    if (l->full || l->len + n > sizeof l->text - RESERVE) {
        l->full = 1;
        return;
    }
    memcpy(l->text + l->len, text, n);
    l->len += n;
}

static void put_str(struct line *l, const char *text)
{
    put(l, text, strlen(text));
}

/* Ends a value or the line. This uses the reserved space: at most RESERVE bytes per line. */
static void put_end(struct line *l, const char *text)
{
    size_t n = strlen(text);

    memcpy(l->text + l->len, text, n);
    l->len += n;
}

/* Length of the UTF-8 character at text; 0 if it is invalid. */
static size_t utf8_len(const char *text, size_t n)
{
    for (size_t len = 1; len <= 4 && len <= n; len++) {
        if (kvs_utf8_valid(kvs_slice(text, len))) {
            return len;
        }
    }
    return 0;
}

/* Writes a JSON string, truncated if the line is full. Invalid UTF-8 becomes U+FFFD. */
static void put_quoted(struct line *l, const char *text, size_t n)
{
    size_t i = 0;

    put(l, "\"", 1);
    if (l->full) {
        return;
    }
    while (i < n && !l->full) {
        unsigned char c = (unsigned char)text[i];
        size_t len = utf8_len(text + i, n - i);
        char esc[8];

        if (c == '"' || c == '\\') {
            esc[0] = '\\';
            esc[1] = (char)c;
            put(l, esc, 2);
        } else if (c < 0x20 || c == 0x7f) {
            (void)snprintf(esc, sizeof esc, "\\u%04x", c);
            put(l, esc, 6);
        } else if (len == 0) {
            put(l, "\xef\xbf\xbd", 3);
        } else {
            put(l, text + i, len);
        }
        i += len == 0 ? 1 : len;
    }
    put_end(l, l->full ? "...\"" : "\"");
}

static int is_number(const char *text, size_t n)
{
    size_t i = n > 0 && text[0] == '-' ? 1 : 0;

    if (i == n || n > 18 || (text[i] == '0' && n > i + 1)) {
        return 0;
    }
    while (i < n && text[i] >= '0' && text[i] <= '9') {
        i++;
    }
    return i == n;
}

/* ---- pairs ----------------------------------------------------------------------------------- */

static size_t key_len(const char *p)
{
    return strspn(p, "abcdefghijklmnopqrstuvwxyz0123456789_.");
}

/* A quoted value ends at a quote that is followed by another pair or the end, because messages
 * contain quotes themselves. */
static size_t quoted_len(const char *value)
{
    const char *end = strchr(value, '\'');

    for (; end != NULL; end = strchr(end + 1, '\'')) {
        size_t n = end[1] == ' ' ? key_len(end + 2) : 0;

        if (end[1] == '\0' || (n > 0 && end[2 + n] == '=')) {
            return (size_t)(end - value);
        }
    }
    return strlen(value);
}

struct pair {
    const char *key, *value;
    size_t key_len, value_len;
    int quoted;
};

/* Reads the pair at p, as in "a=1 b='two words'"; returns the position after it. */
static const char *pair_next(const char *p, struct pair *ret)
{
    ret->key = p;
    ret->key_len = strcspn(p, "= ");
    p += ret->key_len;
    ret->quoted = strncmp(p, "='", 2) == 0;
    if (ret->quoted) {
        ret->value = p + 2;
        ret->value_len = quoted_len(ret->value);
        p = ret->value + ret->value_len;
        p += *p == '\'';
    } else {
        ret->value = *p == '=' ? p + 1 : p;
        ret->value_len = strcspn(ret->value, " ");
        p = ret->value + ret->value_len;
    }
    return p + strspn(p, " ");
}

static int needs_quotes(const struct pair *p)
{
    for (size_t i = 0; i < p->value_len; i++) {
        unsigned char c = (unsigned char)p->value[i];

        if (c <= ' ' || c == '"' || c == '=' || c == '\\' || c >= 0x7f) {
            return 1;
        }
    }
    return p->value_len == 0;
}

/* Whether the host itself writes a pair with this key. Messages may contain text that looks like
 * such a pair, which must not override the real one. */
static int is_reserved(const struct pair *p)
{
    static const char *const OWN[] = {"time", "level", "component", "event"};

    for (size_t i = 0; i < KVS_ARRAY_COUNT(OWN); i++) {
        if (strlen(OWN[i]) == p->key_len && memcmp(OWN[i], p->key, p->key_len) == 0) {
            return 1;
        }
    }
    return 0;
}

/* Writes a key. Unusual characters become underscores, because keys cannot be quoted in logfmt. */
static void put_key(struct line *l, const char *key, size_t n)
{
    static const char PLAIN[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-";

    for (size_t i = 0; i < n; i++) {
        put(l, strchr(PLAIN, key[i]) != NULL ? &key[i] : "_", 1);
    }
    put(l, "_", n == 0 ? 1 : 0);
}

/* Writes the value, truncated if necessary, or omits the whole pair. */
static void put_pair(struct line *l, const struct pair *p, int json)
{
    size_t before = l->len;

    if (is_reserved(p)) {
        return;
    }
    if (json) {
        put(l, ",", 1);
        put_quoted(l, p->key, p->key_len);
        put(l, ":", 1);
    } else {
        put(l, " ", 1);
        put_key(l, p->key, p->key_len);
        put(l, "=", 1);
    }
    if (!l->full && (json ? !p->quoted && is_number(p->value, p->value_len) : !needs_quotes(p))) {
        put(l, p->value, p->value_len);
    } else if (!l->full) {
        size_t start = l->len;

        put_quoted(l, p->value, p->value_len);
        if (l->len != start) {
            return;
        }
    }
    if (l->full) {
        l->len = before;
    }
}

static void put_pairs(struct line *l, const char *pairs, int json)
{
    struct pair p;

    pairs += strspn(pairs, " ");
    while (*pairs != '\0' && !l->full) {
        pairs = pair_next(pairs, &p);
        put_pair(l, &p, json);
    }
}

/* ---- formats --------------------------------------------------------------------------------- */

static void put_time(struct line *l, int date)
{
    struct timespec now;
    struct tm tm;
    char text[48];

    (void)clock_gettime(CLOCK_REALTIME, &now);
    if (date) {
        (void)gmtime_r(&now.tv_sec, &tm);
    } else {
        (void)localtime_r(&now.tv_sec, &tm);
    }
    (void)strftime(text, sizeof text, date ? "%Y-%m-%dT%H:%M:%S" : "%H:%M:%S", &tm);
    put_str(l, text);
    (void)snprintf(text, sizeof text, ".%03ld%s", now.tv_nsec / 1000000, date ? "Z" : "");
    put_str(l, text);
}

static void compose_head(struct line *l, uint32_t level, const char *component, const char *event)
{
    static const char *const COLOURS[] = {"\033[31m", "\033[33m", "\033[32m", "\033[90m"};
    char text[256];

    if (format_now == KVS__LOG_HUMAN) {
        put_time(l, 0);
        (void)snprintf(text, sizeof text,
                       coloured ? " %s%-5s\033[0m %-20.64s \033[1m%.64s\033[0m "
                                : "%s %-5s %-20.64s %.64s ",
                       coloured ? COLOURS[level] : "", LEVELS[level], component, event);
        put_str(l, text);
        return;
    }
    put_str(l, format_now == KVS__LOG_JSON ? "{\"time\":\"" : "time=");
    put_time(l, 1);
    (void)snprintf(text, sizeof text,
                   format_now == KVS__LOG_JSON
                       ? "\",\"level\":\"%s\",\"component\":\"%.64s\",\"event\":\"%.64s\""
                       : " level=%s component=%.64s event=%.64s",
                   LEVELS[level], component, event);
    put_str(l, text);
}

static void compose(struct line *l, uint32_t level, const char *component, const char *event,
                    const char *pairs)
{
    l->len = 0;
    l->full = 0;
    compose_head(l, level, component, event);
    put_pairs(l, pairs, format_now == KVS__LOG_JSON);
    put_end(l, format_now == KVS__LOG_JSON ? "}\n" : "\n");
}

/* ---- output ---------------------------------------------------------------------------------- */

static pthread_mutex_t out_lock = PTHREAD_MUTEX_INITIALIZER;
static uint64_t lost; /* lines dropped since the last line written; guarded by: out_lock */
static _Atomic uint64_t lost_ever;

uint64_t kvs__log_lost(void)
{
    return atomic_load_explicit(&lost_ever, memory_order_relaxed);
}

/* A reader that stops reading must not block an event loop, so lines that do not fit into the pipe
 * are dropped and counted. Linux reports a pipe as writable only if it has room for a whole line
 * (PIPE_BUF). */
static int out_locked(const struct line *l)
{
    struct pollfd fd = {STDERR_FILENO, POLLOUT, 0};

    return poll(&fd, 1, 0) == 1 && (fd.revents & POLLOUT) != 0 &&
           write(STDERR_FILENO, l->text, l->len) == (ssize_t)l->len;
}

KVS_PRINTF(4, 0)
void kvs__log_v(uint32_t level, const char *component, const char *event, const char *fmt,
                va_list args)
{
    struct line l;
    char pairs[KVS__LOG_LINE_MAX], count[40];

    level = level > KVS_LOG_DEBUG ? KVS_LOG_DEBUG : level;
    if (vsnprintf(pairs, sizeof pairs, fmt, args) < 0) {
        pairs[0] = '\0';
    }
    pairs[kvs__credentials_hide(pairs, kvs_secrets_hide(pairs, strlen(pairs)))] = '\0';
    (void)pthread_mutex_lock(&out_lock);
    if (lost > 0) {
        (void)snprintf(count, sizeof count, "lines=%" PRIu64, lost);
        compose(&l, KVS_LOG_WARN, "host", "log_lost", count);
        if (out_locked(&l)) {
            lost = 0;
        }
    }
    compose(&l, level, component, event, pairs);
    if (!out_locked(&l)) {
        lost++;
        (void)atomic_fetch_add_explicit(&lost_ever, 1, memory_order_relaxed);
    }
    (void)pthread_mutex_unlock(&out_lock);
}

void kvs__log(uint32_t level, const char *component, const char *event, const char *fmt, ...)
{
    va_list args;

    va_start(args, fmt);
    kvs__log_v(level, component, event, fmt, args);
    va_end(args);
}
