/* SPDX-License-Identifier: MIT
 *
 * The keys and content types of the items that hold the data of Redis. This is a released format:
 * store/store.h of procedure-redis explains it, and format.md beside that has the bytes.
 * kvsctl meets these items in backups and in the changes of a table. */
#ifndef REDIS_ITEMS_H
#define REDIS_ITEMS_H

#include "kvs/binary.h"
#include "kvs/support.h"

/* Keys of items that begin with the byte FF. The second byte says what they are. */
#define RESERVED_PREFIX     "\377"
#define ESCAPED_PREFIX      "\377\001"     /* then a key of Redis that is empty or begins with FF */
#define LONG_PREFIX         "\377\001\001" /* then the SHA-256 of a key that is too long */
#define KEYS_END            "\377\002"     /* all keys of Redis are below this */
#define DEFINITION_PREFIX   "\377\003"     /* then a command plugin, a zero byte, and a name */
#define ALARM_PREFIX        "\377a"        /* see store/alarms.c */
#define MARKER_PREFIX       "\377c" /* then an id; the value is the key of the collection's head */
#define ENTRY_PREFIX        "\377m" /* then an id, a space, and a name */
#define NOTIFY_KEY          "\377n" /* see commands/notifications.c */
#define SCRIPT_PREFIX       "\377s" /* then a SHA-1 in hexadecimal */
#define FUNCTION_PREFIX     "\377f" /* then a name; see lua/functions.c */
#define LIBRARY_PREFIX      "\377l"
#define OWN_FUNCTION_PREFIX "\377F" /* the same two for this database alone */
#define OWN_LIBRARY_PREFIX  "\377L"
#define PREFIX_SIZE         2u
#define ENTRY_SPACE_AT      10u /* after the prefix and the id of the collection */
#define PART_ID_SIZE        (ENTRY_SPACE_AT - PREFIX_SIZE)
#define LONG_KEY_SIZE       35u

#define HEAD_PREFIX           "application/x.redis-" /* then the name of a type */
#define PIECES_TYPE           HEAD_PREFIX "pieces"   /* the content type of a string in pieces */
#define HEAD_FORMAT           1u                     /* the first byte of a head */
#define HEAD_FORMAT_DEADLINES 2u           /* that of a hash in which some fields expire */
#define HEAD_FORMAT_LONG      3u           /* that of a hash with long values */
#define HEAD_FORMAT_BOTH      4u           /* that of a hash with deadlines and long values */
#define PIECE_SIZE            1024u        /* of a string in pieces */
#define PIECES_ADVISED_ABOVE  (256u << 10) /* bytes of a string whose parts are changed */

/* A value that does not fit into an item is long; see LONG_VALUE_SIZE_MAX. */

static inline int format_has_deadlines(uint8_t format)
{
    return format == HEAD_FORMAT_DEADLINES || format == HEAD_FORMAT_BOTH;
}

static inline int format_has_long_values(uint8_t format)
{
    return format == HEAD_FORMAT_LONG || format == HEAD_FORMAT_BOTH;
}

/* The second byte of a head: where its entries are. */
enum head_form {
    HEAD_PACKED,
    HEAD_SPREAD,
    HEAD_WITH_BLOCKS,
    HEAD_WITH_REMOVAL,
    HEAD_WITH_SELECTION
};
#define STREAM_FIELD_COUNT 5u   /* numbers in the head of a stream, after that of its members */
#define LOOSE_SPACES       "no" /* the byte at ENTRY_SPACE_AT, for named and for ordered entries */
#define BLOCK_SPACES       "NO"
#define GROUP_RECORD       'g' /* the first byte of the name of a consumer group's entry */

/* Whether the item of this key of Redis has ESCAPED_PREFIX before it. */
static inline int redis_key_is_escaped(struct kvs_slice name)
{
    return name.len == 0 || name.ptr[0] == RESERVED_PREFIX[0];
}

/* Whether the item with this key holds a key of Redis, unlike a part or a script. */
static inline int is_redis_key(struct kvs_slice key)
{
    return !redis_key_is_escaped(key) ||
           (key.len >= PREFIX_SIZE && key.ptr[1] == ESCAPED_PREFIX[1]);
}

/* Whether it is the key of a library or function that all databases share. */
static inline int redis_key_is_shared(struct kvs_slice key)
{
    return key.len >= PREFIX_SIZE && (memcmp(key.ptr, LIBRARY_PREFIX, PREFIX_SIZE) == 0 ||
                                      memcmp(key.ptr, FUNCTION_PREFIX, PREFIX_SIZE) == 0);
}

/* Whether that key of Redis is too long for an item, whose value therefore begins with it. */
static inline int is_digest(struct kvs_slice key)
{
    return key.len == LONG_KEY_SIZE && memcmp(key.ptr, LONG_PREFIX, strlen(LONG_PREFIX)) == 0;
}

/* The value of an item, without such a key. */
static inline struct kvs_slice redis_value_of(struct kvs_slice key, struct kvs_slice value)
{
    struct kvs_reader r = kvs_read_begin(value);

    if (!is_digest(key)) {
        return value;
    }
    (void)kvs_read_sized(&r);
    return r.failed ? value : r.rest;
}

/* Whether this item is the head of a collection that has a marker and entries. */
static inline int head_has_parts(struct kvs_slice key, struct kvs_slice content_type,
                                 struct kvs_slice value)
{
    struct kvs_reader r = kvs_read_begin(value);

    if (content_type.len < strlen(HEAD_PREFIX) ||
        memcmp(content_type.ptr, HEAD_PREFIX, strlen(HEAD_PREFIX)) != 0) {
        return 0;
    }
    if (is_digest(key)) {
        (void)kvs_read_sized(&r);
    }
    (void)kvs_read_u8(&r); /* the format */
    return kvs_read_u8(&r) != HEAD_PACKED;
}

/* What such a head says about its parts. */
struct head_parts {
    size_t id_at;        /* the offset of the id in the value */
    uint64_t item_count; /* of entries and blocks */
    int omits_groups;    /* it is a stream, and the records of its groups are not among those */
};

/* Returns 0 if the head is damaged, or has a later format. */
int head_parts_read(struct kvs_slice key, struct kvs_slice content_type, struct kvs_slice value,
                    struct head_parts *ret);

/* Counts the items with ENTRY_PREFIX and one id. It begins as zeros. */
struct part_census {
    uint64_t item_count;
    uint64_t record_count;      /* those of them that belong to consumer groups */
    uint64_t record_count_told; /* by the groups, and by the record that numbers them */
    int has_first_records;      /* of a consumer or a group: they sort before the others */
    int has_number;
};

/* Only the values of streams are needed. */
void part_census_add(struct part_census *c, struct kvs_slice key, struct kvs_slice value);
/* Less than 0 if the collection lacks items, more if it has too many. Nothing tells that a stream
 * lacks all records of its groups. */
int part_census_cmp(const struct part_census *c, const struct head_parts *head);

/* Whether the key in a line of a backup has this prefix. Only four of its digits are decoded. */
static inline int line_has_key_prefix(struct kvs_slice line, const char prefix[PREFIX_SIZE])
{
    static const char KEY[] = "{\"key_base64\":\"";
    size_t len = strlen(KEY);
    char start[4];

    return line.len > len + 4 && memcmp(line.ptr, KEY, len) == 0 &&
           kvs_base64_decode(kvs_slice(line.ptr + len, 4), start, sizeof start, &len) == 0 &&
           len >= PREFIX_SIZE && memcmp(start, prefix, PREFIX_SIZE) == 0;
}

/* The key of Redis for that of an item, unless that is a digest. */
static inline struct kvs_slice redis_key(struct kvs_slice key)
{
    return key.len >= PREFIX_SIZE && key.ptr[0] == '\xff'
               ? kvs_slice(key.ptr + PREFIX_SIZE, key.len - PREFIX_SIZE)
               : key;
}

/* The same for any key: one that Redis cannot have escaped stays as it is. */
static inline struct kvs_slice redis_name(struct kvs_slice key)
{
    return is_redis_key(key) && redis_key_is_escaped(redis_key(key)) ? redis_key(key) : key;
}

/* The key of the item for a key of Redis. `room` takes the result, which has at most
 * KVS_KEY_SIZE_MAX bytes, and LONG_KEY_SIZE for a long key. Returns its length; 0 if out of
 * memory. */
size_t redis_key_store(struct kvs_slice name, char *room);

#endif
