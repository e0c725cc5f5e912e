/* SPDX-License-Identifier: MIT
 *
 * Finds out what a copy will delete or replace in its target, and says so before the first write;
 * see move.h. As a sink, it looks for the keys and libraries that both sides have. */
#include "redis/move.h"

struct planner {
    struct sink sink; /* must be first */
    struct move *move;
    struct key key;
    struct kvs_buf bytes;      /* of `libraries` */
    struct reply libraries;    /* of the target */
    struct route *route;       /* of the questions */
    struct commands questions; /* EXISTS */
    struct sink *conflicts;    /* NULL unless they would end the work */
    int is_compared;           /* that sink has the current key */
    const char *library;       /* one that a merge would replace, or NULL */
};

/* With --dry-run, this is the result. `take_row` is its form in JSON. */
static void announce(struct move *m, const char *action, const char *what, json_t *take_row)
{
    struct ctl *ctl = m->ctl;

    m->has_announced = 1;
    live(ctl, "");
    if (!option_set(ctl, "dry-run")) {
        move_say(m, textf(ctl, "will %s %s", action, what));
    } else if (for_people(ctl)) {
        (void)printf("would %s %s\n", action, shown(ctl, what));
    } else {
        (void)json_object_set_new(take_row, "action", json_string(action));
        put_one(ctl, take_row, "action");
    }
    json_decref(take_row);
}

static void announce_keys(struct move *m, const struct route *route, const char *action,
                          uint64_t count)
{
    struct ctl *ctl = m->ctl;

    if (count > 0) {
        announce(
            m, action,
            textf(ctl, "%s in database %" PRIu32 " of %s%s", plural(ctl, count, "key", "keys"),
                  route->to, m->target->label,
                  route->example == NULL ? "" : textf(ctl, ", such as '%.200s'", route->example)),
            json_pack("{s:I, s:I}", "database", (json_int_t)route->to, "keys", (json_int_t)count));
    }
}

void plan_file(struct move *m, const char *path, uint64_t size)
{
    announce(m, "replace", textf(m->ctl, "%s, which has %s", path, bytes_text(m->ctl, size)),
             json_pack("{s:s, s:I}", "file", shown(m->ctl, path), "bytes", (json_int_t)size));
}

/* ---- what both sides have -------------------------------------------------------------------- */

static void send_questions(struct planner *p)
{
    struct kvs_slice questions = kvs_buf_slice(&p->questions.bytes), replies;
    struct kvs_slice shared[2 * NAMES_MAX]; /* see ask_for */
    size_t count = 0;

    if (p->route == NULL) {
        return;
    }
    for (replies = side_run(p->move->target, p->route->to, RUN_READ, &p->questions);
         replies.len > 0;) {
        struct kvs_slice name = reply_at(reply_next(&questions), 1).text;

        if (reply_next(&replies).number <= 0) {
            continue;
        }
        shared[count++] = name;
        if (p->route->replaced_count++ == 0) {
            p->route->example = key_text(p->move->ctl, name);
        }
    }
    for (size_t i = 0; p->conflicts != NULL && p->move->source != NULL && i < count;
         i += NAMES_MAX) {
        conflicts_look_up(p->conflicts, p->route, shared + i, (size_t)least(NAMES_MAX, count - i));
    }
    commands_clear(&p->questions);
}

static void ask_for(void *planner, uint32_t db, const struct kvs_slice *names, size_t count)
{
    struct planner *p = planner;
    struct route *route = move_route(p->move, db);

    if (route != p->route || p->questions.count >= NAMES_MAX) {
        send_questions(p);
        p->route = route;
    }
    for (size_t i = 0; i < count && route->is_merged; i++) {
        commands_add(&p->questions, "EXISTS ?", &names[i]);
    }
}

static void on_begin(struct sink *s, const struct key *key)
{
    struct planner *p = (struct planner *)s;

    p->key = *key;
    p->is_compared = 0;
    if (key->kind == KIND_LIBRARY) {
        return;
    }
    ask_for(p, p->move->key.db, &key->name, 1);
    p->is_compared = p->conflicts != NULL && p->route->is_merged;
    if (p->is_compared) {
        p->conflicts->begin(p->conflicts, key);
    }
}

static struct kvs_slice library_name(struct kvs_slice title)
{
    (void)kvs_list_next(&title, '=');
    return kvs_list_next(&title, ' ');
}

static void on_part(struct sink *s, enum part part, const struct kvs_slice *words, size_t count)
{
    struct planner *p = (struct planner *)s;
    struct move *m = p->move;

    if (p->is_compared) {
        p->conflicts->part(p->conflicts, part, words, count);
    }
    for (struct reply all = p->libraries;
         p->key.kind == KIND_LIBRARY && all.type == '*' && all.text.len > 0;) {
        struct kvs_slice code = reply_field(reply_next(&all.text), "library_code").text;
        struct kvs_slice name = library_name(library_title(code));

        if (kvs_slice_eq(name, library_name(p->key.name)) && !kvs_slice_eq(code, words[0])) {
            p->library = key_text(m->ctl, name);
            if (p->conflicts != NULL) {
                return;
            }
            announce(
                m, "replace",
                textf(m->ctl, "the library '%s' of %s", key_text(m->ctl, name), m->target->label),
                json_pack("{s:s}", "library", key_text(m->ctl, name)));
        }
    }
}

static void on_lose(struct sink *s, enum loss loss)
{
    (void)s;
    (void)loss;
}

static int on_end(struct sink *s)
{
    struct planner *p = (struct planner *)s;

    return !p->is_compared || p->conflicts->end(p->conflicts);
}

/* `names` are JSON keys of the target. */
static void documents_protect_page(struct move *m, const struct route *route,
                                   struct kvs_slice names)
{
    struct commands types = {0};
    struct kvs_slice questions, replies;

    buf_begin(&types.bytes);
    while (names.len > 0) {
        struct kvs_slice name = reply_next(&names).text;

        if (move_matches(m, name) && !move_matches_as_json(m, name)) {
            commands_add(&types, "TYPE ?", &name);
        }
    }
    questions = kvs_buf_slice(&types.bytes);
    replies = types.count == 0 ? questions : side_run(m->source, route->from, RUN_READ, &types);
    while (replies.len > 0 && is_fine(&m->trouble)) {
        struct kvs_slice name = reply_at(reply_next(&questions), 1).text;
        struct kvs_slice type = reply_next(&replies).text;

        if (is_string_type(m->source, type)) {
            trouble_set(&m->trouble, REFUSED,
                        "the JSON key '%.200s' in database %" PRIu32 " of %s would become a plain "
                        "string. Name all such keys with --as-json PATTERN, or delete them there",
                        key_text(m->ctl, name), route->to, m->target->label);
        }
    }
    kvs_buf_fini(&types.bytes);
}

/* Ends the work if a string would replace a JSON key, which its programs could then not read. */
static void documents_protect(struct move *m, const struct route *route)
{
    char cursor[ID_SIZE] = "0";

    if (m->target->kind != &SERVER_SIDE || m->target->is_other_kvs ||
        !side_may_have(m->source, route->from) || !side_has_json(m->target)) {
        return;
    }
    do {
        struct reply r = side_ask(m->target, route->to, "SCAN ? COUNT 480 TYPE " DOCUMENT_TYPE,
                                  WORDS(kvs_slice_str(cursor)));
        struct kvs_slice next = reply_at(r, 0).text;

        if (r.type != '*') { /* a copy does not need the right to scan */
            return;
        }
        (void)snprintf(cursor, sizeof cursor, "%.*s", (int)next.len, next.ptr);
        documents_protect_page(m, route, reply_at(r, 1).text);
    } while (strcmp(cursor, "0") != 0 && is_fine(&m->trouble));
}

/* ---- databases ------------------------------------------------------------------------------- */

/* The number of chosen keys in a database of the target. */
static uint64_t key_count(struct move *m, uint32_t db)
{
    uint64_t count = 0;
    struct reply r;

    m->target->kind->try_database(m->target, db);
    if (!side_may_have(m->target, db)) {
        return 0;
    }
    if (m->pattern == NULL) {
        r = side_ask(m->target, db, "DBSIZE", NULL);
        if (r.type == '-') {
            side_refused(m->target, r, "count its keys", NULL);
        }
        if (r.number > 0 || !side_has_keys(m->target, db)) {
            return (uint64_t)r.number;
        }
    }
    m->lists_asides = 1;
    read_names(m, m->target, db, count_names, &count);
    m->lists_asides = 0;
    return count;
}

void plan_add(struct move *m, const struct route *route)
{
    uint64_t count;

    side_list_databases(m->target);
    count = key_count(m, route->to);
    if (count > 0) {
        trouble_set(&m->trouble, REFUSED,
                    "%s now has keys in database %" PRIu32
                    ", where %s has %s of its own. Choose the databases to copy with --db",
                    m->source == NULL ? "the file" : m->source->label, route->to, m->target->label,
                    plural(m->ctl, count, "key", "keys"));
    }
}

/* --replace empties no database that the source does not use: it may be another program's. It may
 * also be left from an earlier copy, which only the user can know. */
static void name_kept_databases(struct move *m)
{
    for (size_t i = 0; !m->has_fixed_routes && i < m->target->database_count; i++) {
        const struct database *d = &m->target->databases[i];
        int is_kept = database_has_keys(d);

        for (size_t r = 0; r < m->route_count; r++) {
            is_kept &= m->routes[r].to != d->number;
        }
        if (is_kept) {
            move_note(
                m, NULL,
                textf(m->ctl,
                      "database %" PRIu32 " of %s keeps its %s, because the source has none "
                      "there. To empty it too, list it with the others in --db",
                      d->number, m->target->label,
                      d->is_uncounted ? "keys" : plural(m->ctl, d->key_count, "key", "keys")));
        }
    }
}

int plan_begin(struct move *m)
{
    struct planner *p = kvs_arena_calloc(&m->ctl->arena, sizeof *p);
    int is_merged = 0;

    *p = (struct planner){.sink = {on_begin, on_part, on_lose, on_end}, .move = m};
    m->sink = &p->sink;
    if (option_set(m->ctl, "merge") && !option_set(m->ctl, "dry-run") &&
        !move_allows(m, LAPSE_CONFLICTS)) {
        p->conflicts = conflicts_new(m);
    }
    buf_begin(&p->bytes);
    buf_begin(&p->questions.bytes);
    for (struct route *r = m->routes; r < m->routes + m->route_count; r++) {
        uint64_t count = key_count(m, r->to);

        r->is_planned = 1;
        if (option_set(m->ctl, "replace")) {
            r->deleted_count = count;
        } else if (option_set(m->ctl, "merge")) {
            is_merged |= r->is_merged = count > 0;
        } else if (count > 0) {
            trouble_set(&m->trouble, REFUSED,
                        "database %" PRIu32
                        " of %s has %s. To delete them first, add --replace; to keep them, --merge",
                        r->to, m->target->label, plural(m->ctl, count, "key", "keys"));
        }
        if (count > 0 && m->source != NULL) {
            documents_protect(m, r);
        }
        if (r->is_merged && m->source != NULL) {
            read_names(m, m->source, r->from, ask_for, p);
        }
    }
    p->libraries = side_libraries(m->target, &p->bytes);
    if (p->libraries.number > 0 && m->source != NULL) {
        read_libraries(m);
    }
    return is_merged || p->libraries.number > 0;
}

#define CONFLICT_ADVICE                                                                            \
    "Nothing was written. Copy to another database with --db, or to replace what differs, add "    \
    "--lose conflicts"

static void conflicts_refuse(struct planner *p)
{
    struct move *m = p->move;
    const char *example;
    uint64_t count = conflicts_end(p->conflicts, &example);

    if (count > 0) {
        trouble_set(&m->trouble, REFUSED,
                    "the merge would replace %s of %s, such as %s. " CONFLICT_ADVICE,
                    plural(m->ctl, count, "key", "keys"), m->target->label, example);
    } else if (p->library != NULL) {
        trouble_set(&m->trouble, REFUSED,
                    "the merge would replace the library '%.200s' of %s. " CONFLICT_ADVICE,
                    p->library, m->target->label);
    }
}

void plan_end(struct move *m)
{
    struct planner *p = (struct planner *)m->sink;

    send_questions(p);
    if (p->conflicts != NULL) {
        conflicts_refuse(p);
    }
    for (size_t i = 0; i < m->route_count && is_fine(&m->trouble); i++) {
        announce_keys(m, &m->routes[i], "delete", m->routes[i].deleted_count);
        announce_keys(m, &m->routes[i], "replace", m->routes[i].replaced_count);
    }
    if (option_set(m->ctl, "replace") && is_fine(&m->trouble)) {
        name_kept_databases(m);
    }
    kvs_buf_fini(&p->bytes);
    kvs_buf_fini(&p->questions.bytes);
    m->sink = NULL;
}
