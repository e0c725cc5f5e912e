/* SPDX-License-Identifier: MIT
 *
 * The keys and content types of the items that hold the data of Redis. This is a released format:
 * store/store.h explains it, and the manual has it under "The data as items". kvsctl meets these
 * items in backups and in the changes of a table. */
#ifndef REDIS_ITEMS_H
#define REDIS_ITEMS_H

/* Keys of items that begin with the byte FF. The second byte says what they are. */
#define RESERVED_PREFIX "\377"
#define ESCAPED_PREFIX  "\377\001"     /* then a key of Redis that is empty or begins with FF */
#define LONG_PREFIX     "\377\001\001" /* then the SHA-256 of a key that is too long for an item */
#define KEYS_END        "\377\002"     /* all keys of Redis are below this */
#define MARKER_PREFIX   "\377c" /* then an id; the value is the key of the collection's head */
#define ENTRY_PREFIX    "\377m" /* then an id, a space, and a name */
#define NOTIFY_KEY      "\377n" /* see commands/notifications.c */
#define SCRIPT_PREFIX   "\377s" /* then a SHA-1 in hexadecimal */
#define FUNCTION_PREFIX "\377f" /* then a name; see lua/functions.c */
#define LIBRARY_PREFIX  "\377l"
#define PREFIX_SIZE     2u
#define ENTRY_SPACE_AT  10u /* after the prefix and the id of the collection */
#define LONG_KEY_SIZE   35u

#define HEAD_PREFIX "application/x.redis-" /* then the name of a type */

#endif
