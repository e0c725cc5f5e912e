/* SPDX-License-Identifier: MIT
 *
 * A module for Redis that stands in for those for JSON. It has their type, and JSON.SET and
 * JSON.GET of whole documents. It parses nothing, but refuses a text that begins too deep.
 * An argument gives it another name. */
#include <stdint.h>
#include <string.h>

#define DEPTH_MAX 128u

enum { OPEN_READ = 1, OPEN_WRITE = 2 };

typedef int command_fn(void *ctx, void **argv, int argc);

struct type_methods {
    uint64_t version;
    void *(*load)(void *io, int encoding);
    void (*save)(void *io, void *text);
    void *unused[3];
    void (*free)(void *text);
};

/* clang-format off */
#define FUNCTIONS(F) \
    F(void, SetModuleAttribs, void *, const char *, int, int) \
    F(int, CreateCommand, void *, const char *, command_fn *, const char *, int, int, int) \
    F(void *, CreateDataType, void *, const char *, int, struct type_methods *) \
    F(void, AutoMemory, void *) \
    F(void *, OpenKey, void *, void *, int) \
    F(int, KeyType, void *) \
    F(void *, ModuleTypeGetValue, void *) \
    F(int, ModuleTypeSetValue, void *, void *, void *) \
    F(void *, CreateStringFromString, void *, void *) \
    F(const char *, StringPtrLen, void *, size_t *) \
    F(void, FreeString, void *, void *) \
    F(void *, LoadString, void *) \
    F(void, SaveString, void *, void *) \
    F(int, ReplyWithError, void *, const char *) \
    F(int, ReplyWithNull, void *) \
    F(int, ReplyWithSimpleString, void *, const char *) \
    F(int, ReplyWithString, void *, void *)
#define DECLARE(result, name, ...) static result (*(name))(__VA_ARGS__);
#define FIND(result, name, ...) (void)find("RedisModule_" #name, (void *)&(name));
/* clang-format on */

FUNCTIONS(DECLARE)
static void *type;

static void *text_load(void *io, int encoding)
{
    return encoding == 3 ? LoadString(io) : NULL;
}

static void text_free(void *text)
{
    FreeString(NULL, text);
}

static int get_or_set(void *ctx, void **argv, int argc)
{
    void *key, *text;

    if (argc != 2 && argc != 4) {
        return ReplyWithError(ctx, "ERR wrong number of arguments");
    }
    AutoMemory(ctx);
    key = OpenKey(ctx, argv[1], argc == 2 ? OPEN_READ : OPEN_WRITE);
    text = ModuleTypeGetValue(key);
    if (text == NULL && KeyType(key) != 0) {
        return ReplyWithError(ctx, "WRONGTYPE not a document");
    }
    if (argc == 2) {
        return text == NULL ? ReplyWithNull(ctx) : ReplyWithString(ctx, text);
    }
    if (strspn(StringPtrLen(argv[3], NULL), "[") > DEPTH_MAX) {
        return ReplyWithError(ctx, "LIMIT too deep");
    }
    (void)ModuleTypeSetValue(key, type, CreateStringFromString(NULL, argv[3]));
    return ReplyWithSimpleString(ctx, "OK");
}

__attribute__((visibility("default"))) command_fn RedisModule_OnLoad;

int RedisModule_OnLoad(void *ctx, void **argv, int argc)
{
    int (*find)(const char *name, void *ret_function);

    memcpy((void *)&find, ctx, sizeof find);
    FUNCTIONS(FIND)
    SetModuleAttribs(ctx, argc > 0 ? StringPtrLen(argv[0], NULL) : "ReJSON", 1, 1);
    type = CreateDataType(ctx, "ReJSON-RL", 3,
                          &(struct type_methods){1, text_load, SaveString, .free = text_free});
    return CreateCommand(ctx, "JSON.GET", get_or_set, "readonly", 1, 1, 1) |
           CreateCommand(ctx, "JSON.SET", get_or_set, "write", 1, 1, 1);
}
