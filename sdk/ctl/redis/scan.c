/* SPDX-License-Identifier: MIT
 *
 * Lists the keys and the libraries of a side; see move.h. */
#include "redis/move.h"

void read_names(struct move *m, struct side *s, uint32_t db, names_fn take, void *arg)
{
    size_t max = m->rate == 0 || m->rate / 10 >= NAMES_MAX ? NAMES_MAX : (size_t)m->rate / 10 + 1;
    struct kvs_slice names[NAMES_MAX];
    char cursor[ID_SIZE] = "0";
    struct repeats repeats = {.last_len = 0};
    struct kvs_buf page;

    if (!side_may_have(s, db)) {
        return;
    }
    repeats.slot_ranges = s->kind->slot_ranges(s, db);
    buf_begin(&page);
    do {
        struct reply r =
            reply_keep(&page, side_ask(s, db, "SCAN ? COUNT 480", WORDS(kvs_slice_str(cursor))));
        struct kvs_slice next = reply_at(r, 0).text, rest = reply_at(r, 1).text;

        if (r.type == '-') {
            side_refused(s, r, "list its keys", NULL);
        }
        (void)snprintf(cursor, sizeof cursor, "%.*s", (int)next.len, next.ptr);
        while (rest.len > 0 && is_fine(&m->trouble) && !m->has_enough) {
            size_t count = 0;

            while (rest.len > 0 && count < max) {
                names[count] = reply_next(&rest).text;
                count += names[count].len >= m->listed_size_min && move_matches(m, names[count]) &&
                         repeats_admit(&repeats, s, names[count]);
            }
            take(arg, db, names, count);
            move_keep_alive(m);
        }
    } while (strcmp(cursor, "0") != 0 && is_fine(&m->trouble) && !m->has_enough);
    if (s->kind->slot_ranges(s, db) > repeats.slot_ranges && is_fine(&m->trouble)) {
        m->trouble.is_passing = 1; /* the order has changed, so new keys may look like repeats */
        trouble_set(&m->trouble, LATER, "a database of %s has got more partitions meanwhile",
                    s->label);
    }
    repeats_fini(&repeats);
    kvs_buf_fini(&page);
}

void count_names(void *sum, uint32_t db, const struct kvs_slice *names, size_t count)
{
    (void)db;
    (void)names;
    *(uint64_t *)sum += count;
}

struct extras {
    struct move *move;
    uint32_t db; /* of the source */
    names_fn take;
    void *arg;
};

static void take_missing(void *extras, uint32_t db, const struct kvs_slice *names, size_t count)
{
    const struct extras *e = extras;
    struct side *s = e->move->source;
    struct kvs_slice missing[NAMES_MAX], replies;
    size_t missing_count = 0;

    (void)db;
    commands_clear(&s->one);
    for (size_t i = 0; i < count && side_may_have(s, e->db); i++) {
        commands_add(&s->one, "EXISTS ?", &names[i]);
    }
    replies = side_run(s, e->db, RUN_READ, &s->one);
    for (size_t i = 0; i < count; i++) {
        missing[missing_count] = names[i];
        missing_count += reply_next(&replies).number == 0;
    }
    e->take(e->arg, e->db, missing, missing_count);
}

void read_extra_names(struct move *m, const struct route *route, names_fn take, void *arg)
{
    read_names(m, m->target, route->to, take_missing, &(struct extras){m, route->from, take, arg});
}

void read_libraries(struct move *m)
{
    struct kvs_buf list;
    struct reply all;

    buf_begin(&list);
    all = side_libraries(m->source, &list);
    if (reply_says(all, "NOPERM") && !m->is_silent) {
        move_warn(m, NULL, "this user may not list functions, so none are copied");
    }
    while (all.type == '*' && all.text.len > 0) {
        struct kvs_slice code = reply_field(reply_next(&all.text), "library_code").text;

        m->gate.begin(&m->gate, &(struct key){.kind = KIND_LIBRARY, .name = library_title(code)});
        m->gate.part(&m->gate, PART_MEMBER, &code, 1);
        (void)m->gate.end(&m->gate); /* it sets the trouble */
    }
    kvs_buf_fini(&list);
}

void read_into_gate(void *move, uint32_t db, const struct kvs_slice *names, size_t count)
{
    struct move *m = move;

    read_keys(m, m->source, db, names, count, &m->gate);
}

void read_all(struct move *m)
{
    read_libraries(m);
    for (size_t i = 0; i < m->route_count; i++) {
        read_names(m, m->source, m->routes[i].from, read_into_gate, m);
    }
}
