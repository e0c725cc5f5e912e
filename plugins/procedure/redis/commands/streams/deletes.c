/* SPDX-License-Identifier: MIT
 *
 * XDEL, and XDELEX and XACKDEL, which also look at the consumer groups; see streams.h. */
#include "streams.h"

/* What becomes of an id; the values of the reply. Until the end, GONE means that it is to go. */
enum fate { FATE_UNKNOWN = -1, FATE_GONE = 1, FATE_NEEDED = 2 };

struct deletion {
    struct call *call;
    enum { KEEP_REFERENCES, DELETE_REFERENCES, ONLY_ACKED } mode;
    uint32_t first, count; /* the arguments with the ids */
    struct doomed {
        struct kvs_slice name; /* of its entry, if it has one; must be first */
        struct id id;
        enum fate fate;
        uint32_t was_there; /* if an id is repeated, only for the first */
    } * all;
};

static int options_parse(struct deletion *d, uint32_t i)
{
    static const char *const MODES[] = {"keepref", "delref", "acked", NULL};
    struct call *c = d->call;
    int mode = -1;
    int64_t count;

    for (; i < c->argc; i++) {
        if (mode < 0 && (mode = arg_among(c, i, MODES)) >= 0) {
            d->mode = (uint32_t)mode;
            continue;
        }
        if (!arg_is(c, i, "ids") || ++i == c->argc) {
            return refuse(c, SYNTAX_ERROR);
        }
        if (!arg_least(c, i, 1, "ERR Number of IDs must be a positive integer", &count)) {
            return 0;
        }
        if (count >= c->argc - i) {
            return refuse(c, "ERR The `numids` parameter must match the number of arguments");
        }
        d->first = i + 1;
        d->count = (uint32_t)count;
        i += d->count;
    }
    return 1;
}

static int ids_parse(struct deletion *d)
{
    d->all = call_alloc(d->call, d->count * sizeof *d->all);
    for (uint32_t i = 0; d->all != NULL && i < d->count; i++) {
        d->all[i] = (struct doomed){.fate = FATE_GONE};
        if (!call_spend(d->call, 1) || !arg_id(d->call, d->first + i, &d->all[i].id)) {
            return 0;
        }
    }
    return d->all != NULL;
}

/* Ends the pending state of the ids that are to go. The others among them get this fate. */
static void group_acknowledge(struct deletion *d, struct group *g, enum fate of_others)
{
    struct pending p;

    for (struct doomed *x = d->all; x < d->all + d->count && call_spend(d->call, 1); x++) {
        if (x->fate == FATE_GONE && pending_find(g, x->id, &p)) {
            pending_remove(g, &p);
        } else if (x->fate == FATE_GONE) {
            x->fate = of_others;
        }
    }
    group_save(g);
}

static void group_retain(struct deletion *d, struct group *g)
{
    struct pending p;

    for (struct doomed *x = d->all; x < d->all + d->count && call_spend(d->call, 1); x++) {
        if (x->fate == FATE_GONE &&
            (id_compare(g->last, x->id) < 0 || pending_find(g, x->id, &p))) {
            x->fate = FATE_NEEDED;
        }
    }
}

/* Their names are listed first, since no walk outlasts a change of its stream. */
static void groups_consult(struct deletion *d)
{
    struct listed {
        struct listed *next;
        struct kvs_slice name;
    } *names = NULL, *one;
    struct call *c = d->call;
    struct collection k;
    struct records r;
    struct group g;

    for (int more = stream_open(c, 1, &k) && groups_all(&r, &k);
         more && (one = call_alloc(c, sizeof *one)) != NULL; more = records_next(&r)) {
        *one = (struct listed){names, call_copy(c, group_at(&r, &k).name)};
        names = one;
    }
    for (; names != NULL && stream_open(c, 1, &k) && group_find(&k, names->name, &g);
         names = names->next) {
        if (d->mode == ONLY_ACKED) {
            group_retain(d, &g);
        } else {
            group_acknowledge(d, &g, FATE_GONE);
        }
    }
}

/* Lists the entries that are to go, sorted and each once. Returns their number. */
static uint64_t entries_find(struct deletion *d, struct collection *k, struct sorted *list)
{
    uint64_t count = 0, different = 0;
    char room[ID_NAME_SIZE];
    struct kvs_slice value;

    for (struct doomed *x = d->all; x < d->all + d->count && call_spend(d->call, 1); x++) {
        if (x->fate == FATE_GONE && stream_get(k, x->id, &value)) {
            x->name = call_copy(d->call, id_name(x->id, room));
            list[count++] = (struct sorted){x->id.ms, &x->name};
        }
    }
    count = names_sort(d->call, list, count) ? count : 0;
    for (uint64_t i = 0; i < count; i++) {
        if (i == 0 || !kvs_slice_eq(*list[i].name, *list[different - 1].name)) {
            list[different++] = list[i];
        } else if (list[i].name < list[different - 1].name) {
            list[different - 1] = list[i];
        }
    }
    for (uint64_t i = 0; i < different; i++) {
        d->all[(const struct doomed *)list[i].name - d->all].was_there = 1;
    }
    return different;
}

/* Returns how many it has deleted. */
static uint64_t doomed_delete(struct deletion *d, struct collection *k)
{
    struct sorted *list = call_alloc(d->call, d->count * sizeof *list);
    uint64_t count = list == NULL ? 0 : entries_find(d, k, list);

    if (count > 0) {
        struct id last = id_named(*list[count - 1].name), before = field_id(k, DELETED);

        field_id_set(k, DELETED, id_compare(last, before) > 0 ? last : before);
        entries_delete(k, list, count);
        k->count -= count;
        collection_save(k);
        changes_add(d->call, "xdel", d->call->argv[1]);
    }
    return count;
}

void cmd_xdel(struct call *c)
{
    struct deletion d = {.call = c, .first = 2, .count = c->argc - 2};
    struct collection k;

    if (stream_open(c, 1, &k) && (!k.exists || ids_parse(&d))) {
        reply_count(c->out, k.exists ? doomed_delete(&d, &k) : 0);
    }
}

/* Without a stream or group, d->all is NULL. */
static void reply_fates(const struct deletion *d, int acknowledges)
{
    reply_array(d->call->out, d->count);
    for (uint32_t i = 0; i < d->count && call_spend(d->call, 1); i++) {
        int is_known =
            d->all != NULL && (d->all[i].fate != FATE_GONE || d->all[i].was_there || acknowledges);

        reply_int(d->call->out, is_known ? d->all[i].fate : FATE_UNKNOWN);
    }
}

void cmd_xdelex(struct call *c)
{
    int acknowledges = call_is(c, CMD_xackdel);
    struct deletion d = {.call = c};
    struct collection k;
    struct group g;

    if (!stream_open(c, 1, &k) || !options_parse(&d, acknowledges ? 3 : 2)) {
        return;
    }
    if (k.exists && (!acknowledges || group_find(&k, c->argv[2], &g))) {
        if (!ids_parse(&d)) {
            return;
        }
        if (acknowledges) {
            group_acknowledge(&d, &g, FATE_UNKNOWN);
        }
        if (d.mode != KEEP_REFERENCES) {
            groups_consult(&d);
        }
        if (stream_open(c, 1, &k)) {
            (void)doomed_delete(&d, &k);
        }
    }
    reply_fates(&d, acknowledges);
}
