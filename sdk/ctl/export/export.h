/* SPDX-License-Identifier: MIT
 *
 * kvsctl export writes a table as JSON lines, sorted by key.
 *
 * The items are of one moment, because they come from a backup's copy, which is sorted in temporary
 * space (export_copy.c). A server walks its whole partition for a copy, so with a selection of keys
 * (export_selection.c), lists are tried first. They count if the table has not changed meanwhile.
 *
 * If temporary space is short, or copies are lost, as on a busy server that is full, it goes *by
 * key*: it lists the items (export.c), and reads each large key alone. Then only parts wait for
 * their place in the order, and they are written earlier if even they do not fit. The change feed
 * shows afterwards whether the result is of one moment (export_moment.c).
 *
 * With --lose moment, it lists the items until it meets the head of a large key. The parts of that
 * come much later, and must be of the same moment as the head, so the rest is read as above.
 *
 * With --kept-by, diverged replicas are the copy (export_kept.c). */
#ifndef CTL_EXPORT_H
#define CTL_EXPORT_H

#include "whole/spool.h"
#include "whole/whole.h"

#define HELD_MAX    2000u
#define LOSE_MOMENT "--lose moment"

/* Lines that wait until the servers have described their items. */
struct held {
    struct described items[HELD_MAX];
    struct kvs_slice lines[HELD_MAX], partition_keys[HELD_MAX];
    size_t count, bytes;
    struct kvs_arena arena;
};

struct exporter {
    struct ctl *ctl;
    const char *table, *file; /* file: the one to continue, or NULL */
    const char *keeper;       /* --kept-by, or NULL */
    struct kvs_slice prefix;
    json_t *keys; /* whether each --key was met, or NULL; `prefix` is what they have in common */
    struct kvs_query *ranges; /* those that may hold selected keys, in ascending order */
    size_t range_count;
    FILE *to;
    off_t kept_bytes;       /* of that file, until the rest is cut off; otherwise -1 */
    uint64_t before, count; /* before: lines in the existing file; count: lines written */
    struct kvs_buf key, partition_key; /* of the last line that does not come from the copy */
    struct kvs_buf tagged, extended;   /* room for a line */
    const char *derived;               /* ends the lines that have index entries; or NULL */
    struct layouts layouts;
    struct held held, heads;  /* those of the list, and those of export_copy.c */
    const json_t *definition; /* at the start; NULL: the metadata has not responded */
    int needs_moment;         /* unless --lose moment was given */
    int needs_copy, is_replaced;
    int is_comparing; /* the file has further lines, which the export must repeat */
    int is_futile;    /* to continue the file */
    /* For an export by key. */
    int is_by_key, has_next_part;
    struct sorter parts;            /* their lines, with tags */
    struct sorted_record next_part; /* read from these, but not written yet */
    uint64_t failed_count;
    struct progress progress;
};

/* Whether the output already has the item with this name. */
int export_has(const struct exporter *e, struct kvs_slice key, struct kvs_slice partition_key);
/* Fails if the name belongs to another table than at the start. A cursor notices that only within
 * its own list or copy. */
enum outcome export_check_table(struct exporter *e);
/* Writes a line, with `tag` at the end of its version. */
enum outcome export_write(struct exporter *e, struct kvs_slice line, const char *tag);
/* The same for the line of a marker or a part, which may have to wait. */
enum outcome export_write_part(struct exporter *e, struct sorted_record part, const char *tag);
/* The version in a line, as servers write it. */
struct kvs_slice line_version(struct kvs_slice line);

/* Copies an item. `layout` is NULL unless it is to be described. Returns 0 if no more fit. */
int held_add(struct held *h, const struct kvs_item *item, const struct kvs_layout *layout);
void held_clear(struct held *h);
/* For a line of an export or a backup. Returns 0 if it is not an item. */
int item_parse(struct kvs_arena *arena, struct kvs_slice line, struct kvs_item *ret);

/* Reads --key and --prefix. */
enum outcome selection_read(struct exporter *e);
/* Sets e->ranges. They include those in which procedures store keys under other ones. */
enum outcome selection_locate(struct exporter *e);
int export_wants(const struct exporter *e, struct kvs_slice key);
void absent_keys_warn(const struct exporter *e);

static inline int is_partial(const struct exporter *e)
{
    return e->keys != NULL || e->prefix.len > 0;
}

static inline int export_selects(const struct exporter *e, const struct described *d)
{
    return export_wants(e, d->item.key) || (d->layout != NULL && export_wants(e, d->told.name));
}

/* Write the rest of the table, and one large key. Both return CONDITION, and have written nothing,
 * if they cannot get their items as of one moment. */
enum outcome export_copy(struct exporter *e);
enum outcome export_key(struct exporter *e, const struct kvs_item *head);

/* The present position in the table's change feed; "" if it cannot be had. */
const char *moment_mark(const struct exporter *e);
int moment_lasts(const struct exporter *e, const char *mark); /* nothing was written since */
/* Whether what was listed since the mark has the values of one moment, which is so if at most one
 * key has changed. Expiry times may still be of different moments. */
int moment_has_values(struct exporter *e, const char *mark);

typedef enum outcome (*lines_fn)(void *arg, size_t table,
                                 struct kvs_slice lines); /* as pull.take */
enum outcome export_read_kept(const struct exporter *e, lines_fn take, void *arg);

#endif
