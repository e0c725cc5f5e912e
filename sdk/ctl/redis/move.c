/* SPDX-License-Identifier: MIT
 *
 * The gate between a source and a sink; see move.h. */
#include "redis/move.h"
#include "redis/rdb_file.h"

#define COMMAND_SLACK_BYTES (512u << 10) /* a request fits this besides the largest member */
#define LOADED_DEPTH_MAX    127u         /* of a document that every module loads from a file */

const char *const LOSS_NAMES[LAPSE_END + 1] = {
    "groups", "field-deadlines", "producers", "functions", "modules",   "large", "databases",
    "log",    "changes",         "indexes",   "json",      "conflicts", NULL};

static const char *const LOSS_TEXTS[LOSS_COUNT] = {
    "has consumer groups, or entries that XNACK has released",
    "has fields with expiry times",
    "has idempotent producers",
    "has functions",
    "is a JSON document in an unknown encoding (copy it from its server instead)",
    "has a member above 16 MiB, a hash value above 128 MiB, or a string above 512 MiB",
    "is in a database above the setting `databases` (see --db)"};

/* ---- which keys ------------------------------------------------------------------------------ */

/* Whether a byte matches the element of a pattern at *p, which then moves past it. */
static int byte_matches(const unsigned char **p, unsigned char c)
{
    const unsigned char *at = *p;
    int is_found = 0, is_negated;

    if (*at != '[') {
        at += *at == '\\' && at[1] != '\0';
        is_found = *at == c || (at == *p && *at == '?');
        *p = at + 1;
        return is_found;
    }
    is_negated = *++at == '^';
    for (at += is_negated; *at != '\0' && *at != ']'; at++) {
        unsigned char low = *(at += *at == '\\' && at[1] != '\0');

        at += at[1] == '-' && at[2] != '\0' && at[2] != ']' ? 2 : 0;
        is_found |= (c >= low && c <= *at) || (c <= low && c >= *at);
    }
    *p = at + (*at == ']');
    return is_found != is_negated;
}

static int pattern_matches(const char *pattern, struct kvs_slice name)
{
    const unsigned char *p = (const unsigned char *)pattern, *after_star = NULL;
    size_t i = 0, again = 0;

    while (p != NULL && (i < name.len || *p != '\0')) {
        if (*p == '*') {
            after_star = ++p;
            again = i;
        } else if (*p != '\0' && i < name.len && byte_matches(&p, (unsigned char)name.ptr[i])) {
            i++;
        } else if (after_star != NULL && again < name.len) {
            p = after_star;
            i = ++again;
        } else {
            return 0;
        }
    }
    return 1;
}

void aside_name(struct kvs_buf *to, struct kvs_slice name, int keeps_slot)
{
    uint32_t slot = keeps_slot ? redis_key_slot(name) : 0;

    kvs_buf_append(to, name.ptr, name.len);
    kvs_buf_append_str(to, ASIDE_SUFFIX);
    for (uint32_t n = 0; keeps_slot && redis_key_slot(kvs_buf_slice(to)) != slot; n++) {
        to->len = name.len + strlen(ASIDE_SUFFIX);
        kvs_buf_printf(to, "-%" PRIu32, n);
    }
}

struct kvs_slice without_aside(struct kvs_slice name)
{
    size_t len = strlen(ASIDE_SUFFIX), end = name.len;

    while (end > 0 && name.ptr[end - 1] >= '0' && name.ptr[end - 1] <= '9') {
        end--;
    }
    end = end > 0 && end < name.len && name.ptr[end - 1] == '-' ? end - 1 : name.len;
    return end >= len && memcmp(name.ptr + end - len, ASIDE_SUFFIX, len) == 0
               ? kvs_slice(name.ptr, end - len)
               : name;
}

int move_matches(const struct move *m, struct kvs_slice name)
{
    struct kvs_slice own = without_aside(name);

    return (own.len == name.len || m->lists_asides) && pattern_matches(m->pattern, own);
}

int move_matches_as_json(const struct move *m, struct kvs_slice name)
{
    const char *pattern;

    for (size_t at = 0; (pattern = option_next(m->ctl, "as-json", &at)) != NULL;) {
        if (pattern_matches(pattern, name)) {
            return 1;
        }
    }
    return 0;
}

void move_see_string(struct move *m, const struct key *key, struct kvs_slice text)
{
    struct document d;

    if (m->string_note != NULL && !m->is_silent && key->kind == KIND_STRING &&
        (has_prefix(text, "{") || has_prefix(text, "[")) && document_inspect(text, &d)) {
        move_note(m, key, m->string_note);
        m->string_note = NULL;
    }
}

void move_see_document(struct move *m, const struct key *key)
{
    const char *pattern;

    for (size_t at = 0; (pattern = option_next(m->ctl, "as-json", &at)) != NULL;) {
        if (pattern_matches(pattern, key->name)) {
            need_memory(json_object_set_new_nocheck(m->used_patterns, pattern, json_null()) == 0);
        }
    }
}

void move_note_unused_patterns(struct move *m)
{
    const char *pattern;

    for (size_t at = 0; (pattern = option_next(m->ctl, "as-json", &at)) != NULL;) {
        if (json_object_get(m->used_patterns, pattern) == NULL && is_fine(&m->trouble)) {
            move_note(
                m, NULL,
                textf(m->ctl, "--as-json '%s' matches no JSON document", shown(m->ctl, pattern)));
        }
    }
}

/* A server judges each document itself, but would refuse a whole file because of one. */
int move_makes_document(struct move *m, const struct key *key, struct kvs_slice text)
{
    struct document d;

    if (is_long_string(key) || !move_matches_as_json(m, key->name)) {
        move_see_string(m, key, text);
        return 0;
    }
    if (!document_inspect(text, &d)) {
        move_note(m, key,
                  d.depth > LOADED_DEPTH_MAX ? "is nested too deeply, so it stays a string"
                                             : "is not JSON, so it stays a string");
        return 0;
    }
    move_see_document(m, key);
    if (m->target == NULL && (d.depth > LOADED_DEPTH_MAX || d.has_huge_number)) {
        move_risk(m, key, LAPSE_JSON,
                  "stays a string: it is too deep, or has too large a number, for a server to load "
                  "it as JSON");
        return 0;
    }
    return 1;
}

struct route *move_route(struct move *m, uint32_t db)
{
    for (size_t i = 0; i < m->route_count; i++) {
        if (m->routes[i].from == db) {
            return &m->routes[i];
        }
    }
    if (m->has_fixed_routes) {
        return NULL;
    }
    if (m->route_count == DATABASES_MAX) {
        trouble_set(&m->trouble, REFUSED, "there are more than %u databases: choose some with --db",
                    DATABASES_MAX);
        return NULL;
    }
    m->routes[m->route_count] = (struct route){.from = db, .to = db};
    return &m->routes[m->route_count++];
}

void move_add_routes(struct move *m, const struct side *s)
{
    for (size_t i = 0; i < s->database_count; i++) {
        if (database_has_keys(&s->databases[i])) {
            (void)move_route(m, s->databases[i].number);
        }
    }
}

static void take_routes(struct move *m, struct kvs_slice list)
{
    m->has_fixed_routes = 1;
    do {
        struct kvs_slice both = kvs_list_next(&list, ','), to = both,
                         from = kvs_list_next(&to, '=');
        uint64_t a = 0, b = 0;
        int is_ok = kvs_u64_parse(from, &a) == 0 &&
                    kvs_u64_parse(from.len < both.len ? to : from, &b) == 0 && a < INT32_MAX &&
                    b < INT32_MAX && m->route_count < DATABASES_MAX;

        for (size_t i = 0; i < m->route_count; i++) {
            is_ok &= m->routes[i].from != a && m->routes[i].to != b;
        }
        if (!is_ok) {
            trouble_set(
                &m->trouble, MISUSED,
                "--db takes numbers of databases, each at most once on each side, as in 0,2=5");
            return;
        }
        m->routes[m->route_count++] = (struct route){.from = (uint32_t)a, .to = (uint32_t)b};
    } while (list.len > 0);
}

/* ---- losses ---------------------------------------------------------------------------------- */

/* Returns 0 if the line was printed before. */
static int print_once(struct move *m, const char *label, const struct key *key, const char *text)
{
    struct kvs_buf b;
    int is_new, len;

    buf_begin(&b);
    if (key != NULL) {
        key_describe(&b, key);
    }
    kvs_buf_printf(&b, "%s%s", key == NULL ? "" : " ", text);
    len = (int)b.len;
    if (key != NULL) { /* the line has only the beginning of a long name */
        kvs_buf_append(&b, key->name.ptr, key->name.len);
    }
    is_new = json_object_getn(m->named, b.ptr, b.len) == NULL;
    if (is_new) {
        if (m->follower == NULL) { /* no earlier key comes again */
            (void)json_object_clear(m->named);
        }
        live(m->ctl, "");
        (void)fprintf(stderr, "%s: %.*s\n", label, len, b.ptr);
        (void)json_object_setn_new_nocheck(m->named, b.ptr, b.len, json_null());
    }
    kvs_buf_fini(&b);
    return is_new;
}

void move_warn(struct move *m, const struct key *key, const char *text)
{
    (void)print_once(m, "warning", key, text);
}

void move_note(struct move *m, const struct key *key, const char *text)
{
    (void)print_once(m, "note", key, text);
}

void move_say(struct move *m, const char *line)
{
    live(m->ctl, "");
    if (!m->ctl->quiet) {
        (void)fprintf(stderr, "%s\n", shown(m->ctl, line));
    }
}

static void loss_describe(struct kvs_buf *b, const struct key *key, enum loss loss)
{
    if (loss == LOSS_MODULES && strcmp(key->type, DOCUMENT_TYPE) != 0) {
        kvs_buf_append_str(b, "has the type '");
        key_append(b, kvs_slice_str(key->type));
        kvs_buf_append_str(b, "' of a module or a later version");
    } else if (loss == LOSS_LARGE && key->kind == KIND_DOCUMENT) {
        kvs_buf_append_str(b, "is a JSON document above 16 MiB, or too deep");
    } else {
        kvs_buf_append_str(b, LOSS_TEXTS[loss]);
    }
}

void move_lose(struct move *m, const struct key *key, enum loss loss)
{
    const char *target = m->target == NULL ? "the file" : m->target->label;
    struct kvs_buf what;
    char text[400];

    if (m->is_silent) {
        m->tally.losses[loss]++;
        return;
    }
    buf_begin(&what);
    loss_describe(&what, key, loss);
    (void)snprintf(text, sizeof text, "%.*s, which %s cannot keep", (int)what.len, what.ptr,
                   target);
    kvs_buf_fini(&what);
    /* A key that is followed comes again with each change. */
    m->tally.losses[loss] += print_once(m, "warning", key, text) || m->follower == NULL;
    if (!m->is_survey && !move_allows(m, loss)) {
        trouble_set(
            &m->trouble, REFUSED,
            "the copy has stopped there. To go on without that, add --lose %s%s", LOSS_NAMES[loss],
            loss == LOSS_FIELD_DEADLINES && m->target == NULL ? ". To keep it, choose a --format"
                                                              : "");
    }
}

void move_risk(struct move *m, const struct key *key, uint32_t kind, const char *text)
{
    struct kvs_buf b;

    if (m->is_survey || move_allows(m, kind)) {
        move_warn(m, key, text);
        return;
    }
    buf_begin(&b);
    if (key != NULL) {
        key_describe(&b, key);
    }
    kvs_buf_printf(&b, "%s%.400s", key == NULL ? "" : " ", text);
    trouble_set(&m->trouble, REFUSED, "%.*s. To accept that loss, add --lose %s", (int)b.len, b.ptr,
                LOSS_NAMES[kind]);
    kvs_buf_fini(&b);
}

static void take_allowed(struct move *m, struct kvs_slice list)
{
    while (list.len > 0) {
        struct kvs_slice word = kvs_list_next(&list, ',');
        int loss = kvs_word_index(word, LOSS_NAMES);

        m->allowed |= loss >= 0 ? 1u << loss : (1u << LAPSE_END) - 1;
        if (loss < 0 && !kvs_slice_eq_str(word, "all")) {
            trouble_set(
                &m->trouble, MISUSED,
                "--lose takes all, or some of groups, field-deadlines, producers, "
                "functions, modules, large, databases, log, changes, indexes, json and conflicts");
        }
    }
}

/* The condition never holds, so this changes nothing. */
static int keeps_field_deadlines(struct side *s)
{
    struct reply r = side_ask(s, DB_PROBE, "HPEXPIREAT " ASIDE_SUFFIX " 0 GT FIELDS 1 a", NULL);

    return !reply_says(r, "unknown command");
}

void move_probe(struct move *m)
{
    struct side *t = m->target;

    if (option_set(m->ctl, "dry-run")) { /* a question to kvs may create a table */
        m->lacking = 0;
        return;
    }
    if (t != NULL) {
        m->lacking = (side_knows(t, "XGROUP") && side_knows(t, "XCLAIM") ? 0 : 1u << LOSS_GROUPS) |
                     (side_knows(t, "FCALL") ? 0 : 1u << LOSS_FUNCTIONS) |
                     (keeps_field_deadlines(t) ? 0 : 1u << LOSS_FIELD_DEADLINES);
        t->has_field_deadlines = !move_lacks(m, LOSS_FIELD_DEADLINES);
        t->has_long_fields = t->kind == &KVS_SIDE && side_knows(t, "HSETRANGE");
        t->clock_ms = side_clock_ms(t);
    } else if (option_text(m->ctl, "format") == NULL) {
        m->lacking = 1u << LOSS_FIELD_DEADLINES;
    }
    if (m->source != NULL) {
        m->source->has_field_deadlines =
            m->source->link == NULL || side_knows(m->source, "HPEXPIRETIME");
        m->source->clock_ms = side_clock_ms(m->source);
        m->evictions = side_evictions(m->source);
    }
}

int move_has_evicted(struct move *m)
{
    return m->source != NULL && side_evictions(m->source) > m->evictions;
}

int has_new_streams(struct ctl *ctl)
{
    const char *format = option_text(ctl, "format");

    return option_set(ctl, "new-streams") || (format != NULL && strcmp(format, FORMAT_VALKEY) == 0);
}

void move_keep_rate(struct move *m, size_t count)
{
    while (m->rate_due_us > mono_us() && is_fine(&m->trouble)) {
        pause_ms(1 + (m->rate_due_us - mono_us()) / 2000 % 100);
    }
    m->rate_due_us = m->rate == 0 ? 0 : mono_us() + count * 1000000 / m->rate;
}

/* ---- the gate -------------------------------------------------------------------------------- */

static uint64_t target_now_ms(const struct move *m)
{
    return now_ms() + (uint64_t)(m->target == NULL ? 0 : m->target->clock_ms);
}

static void gate_lose(struct sink *gate, enum loss loss)
{
    struct move *m = (struct move *)gate;

    if (m->state != KEY_OPEN || (m->key_losses & 1u << loss) != 0) {
        return;
    }
    m->key_losses |= 1u << loss;
    move_lose(m, &m->key, loss);
    if (loss >= LOSS_MODULES || m->key.kind == KIND_LIBRARY) {
        m->state = KEY_REFUSED;
    }
    if (m->state == KEY_REFUSED && m->has_begun) {
        m->sink->lose(m->sink, loss);
    }
}

/* A key that is not copied reaches the sink as a missing one, in case it has an earlier value. */
static void gate_begin(struct sink *gate, const struct key *key)
{
    struct move *m = (struct move *)gate;
    int is_library = key->kind == KIND_LIBRARY;
    const struct route *route = is_library ? NULL : move_route(m, key->db);
    struct key passed = *key;

    m->key = *key;
    m->key_losses = 0;
    m->has_begun = m->has_members = 0;
    m->state =
        !is_library && (route == NULL || !move_matches(m, key->name)) ? KEY_IGNORED
        : key->kind == KIND_NONE || (key->expires_ms != 0 && key->expires_ms <= target_now_ms(m))
            ? KEY_EXPIRED
            : KEY_OPEN;
    if (route != NULL && m->target != NULL && route->to >= m->target->database_limit) {
        gate_lose(gate, LOSS_DATABASES);
        return;
    }
    if (key->kind == KIND_OTHER || (is_library && move_lacks(m, LOSS_FUNCTIONS))) {
        gate_lose(gate, is_library ? LOSS_FUNCTIONS : LOSS_MODULES);
    } else if (key->kind == KIND_STRING && key->size > STRING_BYTES_MAX) {
        gate_lose(gate, LOSS_LARGE);
    } else if (is_long_string(key) && move_matches_as_json(m, key->name)) {
        move_note(m, key, "is above 16 MiB, so it stays a string");
    }
    m->has_documents |= key->kind == KIND_DOCUMENT && m->state == KEY_OPEN;
    if (m->sink != NULL && (m->state == KEY_OPEN ||
                            (route != NULL && m->state != KEY_IGNORED && m->follower != NULL))) {
        passed.db = route == NULL ? 0 : route->to;
        passed.kind = m->state == KEY_OPEN ? key->kind : KIND_NONE;
        m->has_begun = 1;
        m->sink->begin(m->sink, &passed);
    }
}

static int fits_into(const struct side *s, const struct key *key, const struct kvs_slice *words,
                     size_t count)
{
    size_t total = key->name.len;

    for (size_t i = 0; key->kind != KIND_STRING && i < count; i++) {
        if (key->kind == KIND_HASH && i == 1 && is_long_field(s, words[i])) {
            total += PIECE_BYTES;
            continue;
        }
        if (words[i].len > s->kind->member_bytes_max) {
            return 0;
        }
        total += words[i].len + 16;
    }
    return total <= s->kind->member_bytes_max + COMMAND_SLACK_BYTES;
}

static void refuse_disputed(struct move *m)
{
    struct kvs_buf b;

    buf_begin(&b);
    key_describe(&b, &m->key);
    trouble_set(&m->trouble, REFUSED,
                "%.*s has a text whose length servers encode in two ways, and the wrong one makes "
                "them crash. For Valkey 9.1, Redis 8.8 and later versions, add --new-streams; for "
                "earlier ones, --old-streams",
                (int)b.len, b.ptr);
    kvs_buf_fini(&b);
}

static void gate_part(struct sink *gate, enum part part, const struct kvs_slice *words,
                      size_t count)
{
    struct move *m = (struct move *)gate;

    if (has_field_deadline(&m->key, count)) {
        if (number_of(words[2]) <= target_now_ms(m)) {
            return;
        }
        if (move_lacks(m, LOSS_FIELD_DEADLINES)) {
            gate_lose(gate, LOSS_FIELD_DEADLINES);
            count = 2;
        }
    }
    m->has_members = part != PART_RESET;
    if (part >= PART_GROUP && move_lacks(m, LOSS_GROUPS)) {
        gate_lose(gate, LOSS_GROUPS);
        return;
    }
    if (m->target != NULL && !fits_into(m->target, &m->key, words, count)) {
        gate_lose(gate, LOSS_LARGE);
    }
    for (size_t i = 0; m->target == NULL && m->key.kind == KIND_STREAM && i < count; i++) {
        if (rdb_is_disputed(words[i].len) && !has_new_streams(m->ctl) &&
            !option_set(m->ctl, "old-streams")) {
            refuse_disputed(m);
        }
    }
    if (m->state == KEY_OPEN && m->has_begun) {
        m->sink->part(m->sink, part, words, count);
    }
}

void move_retract(struct move *m)
{
    if (m->has_begun) {
        m->sink->lose(m->sink, LOSS_COUNT);
        (void)m->sink->end(m->sink); /* a sink that has stopped says so at the next end too */
    }
    for (size_t i = 0; i < LOSS_COUNT && m->follower == NULL; i++) { /* see move_lose */
        m->tally.losses[i] -= m->key_losses >> i & 1;
    }
    m->has_begun = m->has_members = 0;
    m->key_losses = 0;
    m->state = KEY_IGNORED;
}

static int gate_end(struct sink *gate)
{
    struct move *m = (struct move *)gate;
    int goes_on = !m->has_begun || m->sink->end(m->sink);

    if (m->state == KEY_OPEN && !m->has_members) { /* it was deleted while it was read */
        m->state = KEY_EXPIRED;
    }
    if (m->state != KEY_IGNORED && m->key.kind != KIND_LIBRARY && is_fine(&m->trouble)) {
        m->tally.read++;
        m->tally.copied += m->state == KEY_OPEN;
        m->tally.expired += m->state == KEY_EXPIRED;
        m->tally.refused += m->state == KEY_REFUSED;
    }
    if (m->source == NULL && m->has_begun && !m->is_survey && ++m->unpaced_count > m->rate / 10) {
        move_keep_rate(m, m->unpaced_count); /* of a file; read.c does it for a side */
        m->unpaced_count = 0;
    }
    if (m->progress.subject != NULL) {
        m->progress.done++;
        progress_show(m->ctl, &m->progress);
    }
    if (!goes_on) {
        trouble_set(&m->trouble, REFUSED, "%s", ""); /* the owner of the sink knows why */
    }
    return is_fine(&m->trouble);
}

void move_progress(struct move *m, const char *subject)
{
    uint64_t total = 0;

    for (size_t i = 0; m->source != NULL && m->pattern == NULL && i < m->route_count; i++) {
        const struct database *d = side_database(m->source, m->routes[i].from);

        total += d == NULL ? 0 : d->key_count;
    }
    progress_begin(&m->progress, subject, "keys", total);
}

void move_keep_alive(struct move *m)
{
    side_keep_alive(m->source);
    side_keep_alive(m->target);
    follow_listen(m);
}

/* ---- life cycle ------------------------------------------------------------------------------ */

static struct side *open_side(struct move *m, const char *address)
{
    struct side *s =
        address == NULL ? NULL : side_open(&m->trouble, *address == '\0' ? NULL : address);

    if (s != NULL && s->address.db != NULL && m->has_fixed_routes) {
        trouble_set(&m->trouble, MISUSED,
                    "give the database in the address or with --db, not both");
    } else if (s != NULL && s->address.db != NULL) {
        take_routes(m, kvs_slice_str(s->address.db));
    }
    return s;
}

struct move *move_open(struct ctl *ctl, const char *source, const char *target)
{
    struct move *m = kvs_arena_calloc(&ctl->arena, sizeof *m);
    const char *text;

    m->gate = (struct sink){gate_begin, gate_part, gate_lose, gate_end};
    m->trouble.ctl = m->ctl = ctl;
    m->named = json_object();
    m->used_patterns = json_object();
    m->pattern = option_text(ctl, "match");
    m->rate = option_number(ctl, "rate", 0);
    for (size_t at = 0; (text = option_next(ctl, "db", &at)) != NULL;) {
        take_routes(m, kvs_slice_str(text));
    }
    for (size_t at = 0; (text = option_next(ctl, "lose", &at)) != NULL;) {
        take_allowed(m, kvs_slice_str(text));
    }
    catch_interrupt();
    m->source = open_side(m, source);
    m->target = open_side(m, target);
    if (m->source != NULL) {
        move_add_routes(m, m->source);
    }
    for (size_t i = 0; i < m->route_count; i++) {
        struct side *kvs = source != NULL && *source == '\0' ? m->source : m->target;

        KVS_SIDE.try_database(kvs, kvs == m->source ? m->routes[i].from : m->routes[i].to);
    }
    return m;
}

void move_check_link(struct move *m, int is_final)
{
    const char *text;

    if (m->source == NULL || !is_fine(&m->trouble) || !side_is_orphan(m->source)) {
        return;
    }
    text = textf(m->ctl, "%s is a replica without a link to its primary, so it may lack changes",
                 m->source->label);
    if (is_final) {
        move_risk(m, NULL, LAPSE_CHANGES, text);
    } else {
        move_note(m, NULL, text);
    }
}

enum outcome move_close(struct move *m)
{
    if (!m->is_sampling && move_has_evicted(m)) {
        move_note(
            m, NULL,
            textf(
                m->ctl,
                "%s is full, and has evicted keys while it was read. The copy may still have them",
                m->source->label));
    }
    side_close(m->source);
    side_close(m->target);
    json_decref(m->named);
    json_decref(m->used_patterns);
    return trouble_tell(&m->trouble);
}
