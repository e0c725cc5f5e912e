/* SPDX-License-Identifier: MIT
 *
 * The names and contents of the files of an archive; README.md describes the format. Functions
 * block, and return the codes of store.h besides those named here. */
#ifndef ARCHIVE_H
#define ARCHIVE_H

#include "archive/store.h"

#define ARCHIVE_FORMAT    "kvs-archive-1"
#define ARCHIVE_ENCRYPTED "kvs-archive-2" /* the format whose new files are encrypted */
/* T14: the same two, once the archive has a transaction. Earlier tools would restore a part. */
#define ARCHIVE_DATED           "kvs-archive-3"
#define ARCHIVE_DATED_ENCRYPTED "kvs-archive-4"
#define ARCHIVE_MARK            "kvs-archive" /* the file that has the version of the format */
#define ARCHIVE_CLUSTERS        "clusters"
#define ARCHIVE_SETUP           "setup"
#define ARCHIVE_TABLES          "tables"
#define ARCHIVE_CLUSTER_SIZE    40u
#define ARCHIVE_SERIES_SIZE     136u
#define ARCHIVE_SKEW_MS         60000u /* if the time goes back by more, a clock was wrong */

/* A member that is a number; 0 if it is missing or negative. */
static inline uint64_t archive_number(const json_t *o, const char *name)
{
    json_int_t n = json_integer_value(json_object_get(o, name));

    return n < 0 ? 0 : (uint64_t)n;
}

/* A member that is a string; "" if it is missing. */
static inline const char *archive_text(const json_t *o, const char *name)
{
    const char *text = json_string_value(json_object_get(o, name));

    return text == NULL ? "" : text;
}

/* The history to which the head of a file of changes, or an entry of a cluster's file, belongs. */
static inline uint64_t archive_history(const json_t *o)
{
    return archive_number(o, "history") == 0 ? 1 : archive_number(o, "history");
}

/* ---- names ----------------------------------------------------------------------------------- */

/* The history of one table without a gap. */
struct series {
    char table[KVS_TABLE_NAME_SIZE_MAX + 1], cluster[ARCHIVE_CLUSTER_SIZE];
    uint32_t table_id, number;
};

struct archive_backup {
    uint64_t finished_ms, begun_ms;
    uint64_t first; /* the first file of changes that it needs */
};

enum series_folder { SERIES_BACKUPS, SERIES_ITEMS, SERIES_CHANGES, SERIES_FOLDER_COUNT };

/* These two return 0 if the name is of something else. */
int series_parse(const char *name, struct series *ret);
int archive_backup_parse(const char *name, struct archive_backup *ret);

/* Whether a series was begun after another one of a table with the same name. */
static inline int series_is_later(const struct series *s, const struct series *than)
{
    return s->table_id != than->table_id ? s->table_id > than->table_id : s->number > than->number;
}

/* Whether `former` is of the same table as `s`, from before a split or a renaming. `definition` is
 * one of `s`. */
int series_precedes(const struct series *former, const struct series *s, const json_t *definition);
/* Whether `other` is of another table of the cluster that has had the name of `s`. N6: a restore by
 * that name then finds the table of `s` only from archive_renamed_at on. */
int series_is_namesake(const struct series *other, const struct series *s,
                       const json_t *definition);
/* When the table with this definition got its name; 0 if it was never renamed. */
uint64_t archive_renamed_at(const json_t *definition);
/* The name that it had at a moment; the oldest one listed, unless archive_knows_name. */
const char *archive_name_at(const json_t *definition, uint64_t at_ms);
int archive_knows_name(const json_t *definition, uint64_t at_ms);

/* These write a name or path into their last argument, and return it. */
char *series_name(const struct series *s, char name[ARCHIVE_SERIES_SIZE]);
char *series_folder(const struct series *s, enum series_folder which, char path[STORE_NAME_SIZE]);
char *series_changes(const struct series *s, uint64_t number, char path[STORE_NAME_SIZE]);
char *series_items(const struct series *s, uint64_t begun_ms, uint64_t piece,
                   char path[STORE_NAME_SIZE]);
char *series_manifest(const struct series *s, const struct archive_backup *b,
                      char path[STORE_NAME_SIZE]);
char *archive_progress(const char *cluster, char path[STORE_NAME_SIZE]);
char *archive_setup(const char *cluster, char path[STORE_NAME_SIZE]);

/* ---- files ----------------------------------------------------------------------------------- */

/* Returns 0 if the store is an archive, KVS_ENOTFOUND if not, or KVS_EFORMAT for a newer one. */
int archive_check(struct store *store, struct kvs_error *err) KVS_MUST_CHECK;
/* Makes the store an archive, unless it is one; with store->key_id, an encrypted one. Returns
 * KVS_EFORMAT for a newer one, KVS_ENOKEY for an encrypted one if there is no key, and KVS_ENOTSUP
 * if the store overwrites files that it should only create. */
int archive_claim(struct store *store, struct kvs_error *err) KVS_MUST_CHECK;
/* Makes an archive an encrypted one, permanently. Its earlier files stay as they are. */
int archive_encrypt(struct store *store, struct kvs_error *err) KVS_MUST_CHECK;
/* Must precede the first file with a transaction. It is permanent, too. */
int archive_admit_transactions(struct store *store, struct kvs_error *err) KVS_MUST_CHECK;

/* The id of the key for the next file; 0: it is not encrypted. */
static inline uint64_t archive_key(const struct store *store)
{
    return store->is_encrypted ? store->key_id : 0;
}

/* The id of the key that the file with this head is under, or 0. */
uint64_t archive_key_of(const json_t *head);

/* Writes a file with this head and these lines. take_head is NULL if memory ran out. */
int archive_put(struct store *store, const char *path, json_t *take_head, struct kvs_slice lines,
                enum store_mode mode, struct kvs_error *err) KVS_MUST_CHECK;
/* Reads and checks a file. The lines after its head replace the contents of `lines`, which may be
 * NULL. Returns KVS_ENOTFOUND if the store says that it is missing, and KVS_ECORRUPT if it was read
 * twice and is wrong. Other codes, such as KVS_ENOKEY, say nothing about the state of the file. */
int archive_get(struct store *store, const char *path, json_t **ret_head, struct kvs_buf *lines,
                struct kvs_error *err) KVS_MUST_CHECK;

/* The second half of archive_get: `fetched` is the result of store_get, which has set `frame` or
 * `err`. */
int archive_decode(const struct store *store, const char *path, int fetched, struct kvs_slice frame,
                   json_t **ret_head, struct kvs_buf *lines, struct kvs_error *err) KVS_MUST_CHECK;

/* Raises *next to the number after that of the last file of changes. */
int series_end(struct store *store, const struct series *s, uint64_t *next,
               struct kvs_error *err) KVS_MUST_CHECK;

/* ---- chain.c --------------------------------------------------------------------------------- */

#define CHAIN_COUNT_MAX 9u /* for eight splits; after more renamings, it lacks the oldest */

/* The part that one series has in a chain. */
struct stretch {
    struct series series;
    uint64_t end; /* the number after that of its last file of changes in the chain */
    size_t backup_count;
};

/* A series, after those from before splits and renamings that it continues without a gap. The
 * changes lead from any of the backups to the end. */
struct chain {
    struct stretch stretches[CHAIN_COUNT_MAX]; /* [count], oldest first */
    size_t count;
    json_t *backups;    /* the names of the complete ones, oldest first */
    uint64_t joined_ms; /* the `until` at which the last series has taken over; or 0 */
    json_t *definition; /* of the table when it did; or NULL */
};

/* Reads the chain that ends with a series, except for the `end` of that one. It has no table id
 * below lowest_id, which spares most tables a request; 0 if it may have been renamed. It needs
 * chain_fini even if this fails. */
int chain_read(struct store *store, const struct series *s, uint32_t lowest_id, struct chain *c,
               struct kvs_error *err) KVS_MUST_CHECK;
int chain_find_end(struct store *store, struct chain *c, struct kvs_error *err) KVS_MUST_CHECK;
void chain_fini(struct chain *c);
/* The i-th backup; all zero if there is none. */
struct archive_backup chain_backup(const struct chain *c, size_t i);
/* The stretch that has the i-th backup; the last one if there is none. */
const struct stretch *chain_stretch(const struct chain *c, size_t i);

static inline const struct stretch *chain_last(const struct chain *c)
{
    return &c->stretches[c->count - 1];
}

static inline size_t chain_backup_count(const struct chain *c)
{
    return json_array_size(c->backups);
}

#endif
