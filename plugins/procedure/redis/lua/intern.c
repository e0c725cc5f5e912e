/* SPDX-License-Identifier: MIT
 *
 * Gives long strings a hash of all their bytes; see lua_private.h.
 *
 * Lua 5.1 keeps each string once, in a hash table, and hashes at most 32 of its bytes. Documents
 * that differ only in an id collide, and reading n of them takes n * n comparisons. The API has no
 * way to change that. So the plugin links the distribution's static library, and the linker sends
 * its calls of luaS_newlstr here. The structs are the beginnings of those of 5.1.5, the last
 * release of 5.1; CMakeLists.txt leaves this file out for any other. */
#define XXH_INLINE_ALL
#include <limits.h>
#include <lua.h>
#include <stdio.h>
#include <string.h>
#include <xxhash.h>

#define SAMPLED_LEN 32u /* from this length on, Lua skips bytes */
#define WHITES      3u  /* the two colors of objects that the collector has not reached */

#define REPLACES(name) __asm__("__wrap_" #name) __attribute__((used))
#define ORIGINAL(name) __asm__("__real_" #name)

struct string {
    struct string *next;
    uint8_t type, color, keyword;
    uint32_t hash;
    size_t len;
    char bytes[];
};

struct shared {
    struct string **buckets;
    uint32_t string_count;
    int bucket_count;
    void *allocator[2];
    uint8_t white;
};

struct lua_State {
    void *next;
    uint8_t type, color, status;
    void *stack[2];
    struct shared *shared;
};

void *heap_resize(lua_State *lua, void *old, size_t old_size, size_t size) __asm__("luaM_realloc_");
void buckets_resize(lua_State *lua, int count) __asm__("luaS_resize");
struct string *intern_short(lua_State *lua, const char *bytes, size_t len) ORIGINAL(luaS_newlstr);
struct string *intern(lua_State *lua, const char *bytes, size_t len) REPLACES(luaS_newlstr);

static struct string *intern_long(lua_State *lua, const char *bytes, size_t len)
{
    struct shared *all = lua->shared;
    uint32_t hash = (uint32_t)XXH3_64bits(bytes, len);
    struct string **bucket = &all->buckets[hash & ((uint32_t)all->bucket_count - 1)], *s = *bucket;

    while (s != NULL && (s->hash != hash || s->len != len || memcmp(s->bytes, bytes, len) != 0)) {
        s = s->next;
    }
    if (s != NULL) {
        if ((s->color & (all->white ^ WHITES) & WHITES) != 0) {
            s->color ^= WHITES; /* it was about to be swept */
        }
        return s;
    }
    s = heap_resize(lua, NULL, 0, sizeof *s + len + 1);
    *s = (struct string){*bucket, LUA_TSTRING, all->white & WHITES, 0, hash, len};
    memcpy(s->bytes, bytes, len);
    s->bytes[len] = '\0';
    *bucket = s;
    if (++all->string_count > (uint32_t)all->bucket_count && all->bucket_count < INT_MAX / 2) {
        buckets_resize(lua, 2 * all->bucket_count);
    }
    return s;
}

struct string *intern(lua_State *lua, const char *bytes, size_t len)
{
    return len < SAMPLED_LEN ? intern_short(lua, bytes, len) : intern_long(lua, bytes, len);
}

/* The static libraries are compiled for programs, and expect these variables in the same file. No
 * script can reach the first two. */
FILE *const local_stdin REPLACES(stdin) = NULL;
FILE *const local_stdout REPLACES(stdout) = NULL;
FILE *local_stderr REPLACES(stderr);
extern FILE *process_stderr ORIGINAL(stderr);

__attribute__((constructor)) static void stderr_copy(void)
{
    local_stderr = process_stderr;
}
