/* SPDX-License-Identifier: MIT
 *
 * DUMP and RESTORE of streams; see dumps.h. */
#include "commands/streams/streams.h"

#include "dumps.h"

/* ---- DUMP ------------------------------------------------------------------------------------ */

static int entries_dump(struct collection *k, struct sink *to)
{
    char room[ENTRY_ID_SIZE];
    struct kvs_buf words;
    struct walk w;
    int is_disputed = 0;

    buf_init(&words, k->call->request->db);
    for (int more = stream_from(&w, k, ID_MIN, 0); more && !is_disputed; more = stream_next(&w)) {
        struct id id = id_named(w.name);
        struct kvs_slice word = entry_id_word(id.ms, id.sequence, room);
        size_t count = 1;

        kvs_buf_clear(&words);
        kvs_buf_append(&words, &word, sizeof word);
        for (struct kvs_reader r = kvs_read_begin(w.value); r.rest.len > 0; count++) {
            word = kvs_read_sized(&r);
            is_disputed |= rdb_is_disputed(word.len);
            kvs_buf_append(&words, &word, sizeof word);
        }
        if (call_check(k->call, words.failed                   ? FAILURE_MEMORY
                                : count == 1 || count % 2 == 0 ? FAILURE_DAMAGED
                                                               : 0)) {
            to->part(to, PART_MEMBER, (const void *)words.ptr, count);
        }
    }
    kvs_buf_fini(&words);
    return !is_disputed;
}

static void consumer_dump(struct group *g, struct consumer n, struct sink *to)
{
    char texts[3][ID_TEXT_SIZE];
    struct records r;

    to->part(to, PART_CONSUMER,
             (struct kvs_slice[]){n.name, integer_text((int64_t)n.seen_ms, texts[0])}, 2);
    for (int more = pendings_from(&r, g, &n, ID_MIN, 0); more; more = records_next(&r)) {
        struct pending p = pending_at(&r, g);
        const struct kvs_slice words[] = {
            id_text(p.id, texts[0]), integer_text((int64_t)p.delivered_ms, texts[1]),
            integer_text((int64_t)p.delivery_count, texts[2]), n.name};

        to->part(to, PART_PENDING, words, KVS_ARRAY_COUNT(words));
    }
}

static void group_dump(struct group g, struct sink *to)
{
    char texts[2][ID_TEXT_SIZE];
    const struct kvs_slice words[] = {g.name, id_text(g.last, texts[0]),
                                      integer_text((int64_t)g.read_count, texts[1])};
    struct records r;

    to->part(to, PART_GROUP, words, KVS_ARRAY_COUNT(words));
    for (int more = consumers_all(&r, &g); more; more = records_next(&r)) {
        consumer_dump(&g, consumer_at(&r), to);
    }
}

int stream_dump(struct collection *k, struct sink *to)
{
    char texts[3][ID_TEXT_SIZE];
    const struct kvs_slice words[] = {id_text(field_id(k, LAST), texts[0]),
                                      integer_text((int64_t)k->fields[ADDED], texts[1]),
                                      id_text(field_id(k, DELETED), texts[2])};
    struct records r;

    if (!entries_dump(k, to)) {
        return 0;
    }
    to->part(to, PART_LAST_ID, words, KVS_ARRAY_COUNT(words));
    for (int more = groups_all(&r, k); more; more = records_next(&r)) {
        group_dump(group_at(&r, k), to);
    }
    return 1;
}

/* ---- RESTORE --------------------------------------------------------------------------------- */

static struct id id_of(struct kvs_slice word)
{
    struct id id;

    return id_parse(word, 0, &id) ? id : ID_MIN;
}

static uint64_t number_next(struct kvs_reader *words, uint64_t otherwise)
{
    int64_t n;

    return integer_parse(kvs_read_sized(words), &n) && n >= 0 ? (uint64_t)n : otherwise;
}

static void counts_restore(struct collection *k, struct id last, struct kvs_reader words)
{
    uint64_t added = number_next(&words, 0);

    field_id_set(k, LAST, last);
    field_id_set(k, DELETED, id_of(kvs_read_sized(&words)));
    k->fields[ADDED] = added > k->count ? added : k->count;
}

static void group_restore(struct group *g, struct kvs_slice name, struct kvs_reader words,
                          int lacks_counts)
{
    struct collection *k = g->stream;

    group_save(g);
    if (!group_find(k, name, g)) {
        *g = group_new(k, name);
    }
    g->last = id_of(kvs_read_sized(&words));
    g->read_count =
        lacks_counts ? added_until(k, stream_first(k), g->last) : number_next(&words, READ_UNKNOWN);
    g->is_changed = 1;
}

static void consumer_restore(struct group *g, struct kvs_slice name, struct kvs_reader words)
{
    group_save(g);
    g->other = (struct consumer){0};
    group_enter(g, name);
    g->own.seen_ms = number_next(&words, g->own.seen_ms);
}

static void pending_restore(struct group *g, struct id id, struct kvs_reader words)
{
    struct pending p;

    (void)pending_find(g, id, &p);
    p.delivered_ms = number_next(&words, 0);
    p.delivery_count = number_next(&words, 0);
    pending_give(g, &p);
}

/* A group, a consumer or a pending entry that is repeated updates the former one. */
void stream_restore(struct collection *k, const struct contents *from, int lacks_counts)
{
    struct group g = {.stream = k};
    char room[ID_NAME_SIZE];
    struct packer p;

    packer_begin(&p, k, HIGH);
    for (uint64_t i = 0; i < from->count && call_spend(k->call, 1); i++) {
        struct kvs_reader words = kvs_read_begin(from->members[i].value);
        struct kvs_slice first = from->members[i].name;

        switch (kvs_read_u8(&words)) {
        case PART_MEMBER:
            k->count++;
            packer_add(
                &p, id_name((struct id){kvs_get_u64(first.ptr), kvs_get_u64(first.ptr + 8)}, room),
                words.rest);
            break;
        case PART_LAST_ID:
            packer_end(&p);
            counts_restore(k, id_of(first), words);
            break;
        case PART_GROUP:
            group_restore(&g, first, words, lacks_counts);
            break;
        case PART_CONSUMER:
            consumer_restore(&g, first, words);
            break;
        default:
            pending_restore(&g, id_of(first), words);
        }
    }
    group_save(&g);
}
