/* SPDX-License-Identifier: MIT
 *
 * Applying option tables to the tree; see conf.h. */
#include "base/mem.h"
#include "conf/conf.h"
#include "kvs/method.h"

#define WORDS_MAX 128u

struct target {
    struct kvs__conf *conf;
    const char *path; /* prefix of option names */
    const struct kvs_opt *opts;
    void *out;
};

/* The elements of a list option while it is being read. */
struct items {
    struct target *t;
    const char *path;
    const char **list;
    size_t count, room;
    int broken;
};

static void add_item(struct items *s, const char *text)
{
    if (s->count == s->room) {
        const char **more = kvs__conf_alloc(s->t->conf, (2 * s->room + 8) * sizeof *more);

        if (s->count > 0) {
            memcpy(more, s->list, s->count * sizeof *more);
        }
        s->list = more;
        s->room = 2 * s->room + 8;
    }
    s->list[s->count++] = text;
}

/* Adds the elements of a comma-separated text; spaces around commas are ignored. */
static void add_words(struct items *s, const char *text)
{
    while (*text != '\0') {
        size_t n, len;

        text += strspn(text, " ");
        n = len = strcspn(text, ",");
        while (len > 0 && text[len - 1] == ' ') {
            len--;
        }
        if (len > 0) {
            add_item(s, kvs__conf_strdup(s->t->conf, text, len));
        }
        text += n + (text[n] == ',');
    }
}

/* Flattens nested maps: {a: {b: 1}} becomes "a.b=1". The parser limits the depth of the
 * recursion. */
static void add_members(struct items *s, const struct kvs__node *map, const char *prefix)
{
    char name[KVS__CONF_PATH_SIZE];

    for (const struct kvs__node *n = map->child; n != NULL; n = n->next) {
        size_t len = (size_t)snprintf(name, sizeof name, "%s%s%s", prefix,
                                      prefix[0] == '\0' ? "" : ".", n->key);
        char *text;

        s->broken |= n->broken;
        if (n->kind == KVS__NODE_MAP) {
            add_members(s, n, name);
        } else if (n->kind == KVS__NODE_LIST || len >= sizeof name) {
            kvs__conf_error(s->t->conf, n, 0, s->path, "expected a single value for '%s'", n->key);
            s->broken = 1;
        } else {
            const char *value = n->text == NULL ? "" : n->text;

            text = kvs__conf_alloc(s->t->conf, len + strlen(value) + 2);
            (void)snprintf(text, len + strlen(value) + 2, "%s=%s", name, value);
            add_item(s, text);
        }
    }
}

static void add_list(struct items *s, const struct kvs__node *node)
{
    const struct kvs__node *item = node->kind == KVS__NODE_LIST ? node->child : node;

    for (; item != NULL && !s->broken; item = node->kind == KVS__NODE_LIST ? item->next : NULL) {
        s->broken |= item->broken;
        if (!item->broken && item->kind != KVS__NODE_SCALAR) {
            kvs__conf_error(s->t->conf, item, 0, s->path, "expected a list of words: [a, b]");
            s->broken = 1;
        } else {
            add_item(s, item->text);
        }
    }
}

static void set_list(struct target *t, const struct kvs_opt *opt, const char *path,
                     const struct kvs__node *node)
{
    struct items s = {.t = t, .path = path};
    int commas = node->kind == KVS__NODE_SCALAR && strchr(node->text, ',') != NULL;

    if (node->kind == KVS__NODE_MAP) {
        add_members(&s, node, "");
    } else if ((opt->flags & KVS_OPT_MAP) != 0) {
        kvs__conf_error(t->conf, node, 0, path, "expected a map: {name: value}");
        return;
    } else if (commas && (opt->flags & KVS_OPT_COMMAS) != 0) {
        add_words(&s, node->text);
    } else if (commas) {
        kvs__conf_error(t->conf, node, 0, path, "expected one word; write several as a list: [%s]",
                        node->text);
        return;
    } else {
        add_list(&s, node);
    }
    if (!s.broken) {
        struct kvs_str_list list = {s.list, s.count};

        memcpy((char *)t->out + opt->offset, &list, sizeof list);
    }
}

/* Hides all lines of the node from error messages. The parser limits the depth of the recursion. */
static void hide(struct kvs__conf *c, const struct kvs__node *node)
{
    kvs__conf_hide(c, node);
    for (const struct kvs__node *child = node->child; child != NULL; child = child->next) {
        hide(c, child);
    }
}

static void set_node(struct target *t, const struct kvs_opt *opt, const char *path,
                     const struct kvs__node *node)
{
    char message[KVS_WRONG_SIZE];
    const char *wrong;
    int secret = (opt->flags & KVS_OPT_SECRET) != 0;

    if (secret) {
        hide(t->conf, node);
    } else if (node->kind == KVS__NODE_SCALAR) {
        secret = kvs_address_secret(kvs_slice_str(node->text)).ptr != NULL;
    }
    if (node->broken) {
        return;
    }
    if (node->kind == KVS__NODE_NULL) {
        kvs__conf_error(t->conf, node, 1, path, "has no value");
    } else if (opt->type == KVS_OPT_LIST &&
               (node->kind != KVS__NODE_MAP || (opt->flags & KVS_OPT_MAP) != 0)) {
        set_list(t, opt, path, node);
    } else if (node->kind != KVS__NODE_SCALAR) {
        kvs__conf_error(t->conf, node, 0, path, "expected a single value");
    } else {
        wrong = kvs_opt_set(opt, node->text, t->out, message);
        if (wrong != NULL) {
            kvs__conf_error(t->conf, node, 0, path, "%s",
                            secret ? "is not accepted; the value is secret and not shown" : wrong);
        }
    }
}

/* ---- names ----------------------------------------------------------------------------------- */

static const struct kvs_opt *find_opt(const struct target *t, const char *name)
{
    for (const struct kvs_opt *o = t->opts; o != NULL && o->type != KVS_OPT_END; o++) {
        if (strcmp(o->name, name) == 0) {
            return o;
        }
    }
    return NULL;
}

/* Whether there is an option "<prefix>.something". */
static int is_prefix(const struct target *t, const char *prefix)
{
    size_t n = strlen(prefix);

    for (const struct kvs_opt *o = t->opts; o != NULL && o->type != KVS_OPT_END; o++) {
        if (strncmp(o->name, prefix, n) == 0 && o->name[n] == '.') {
            return 1;
        }
    }
    return 0;
}

static void complain_unknown(struct target *t, const struct kvs__node *node, const char *name,
                             const char *path)
{
    const char *words[2 * WORDS_MAX + 1];
    char maps[WORDS_MAX][64], guess[KVS_GUESS_SIZE];
    size_t n = 0, map_n = 0;

    for (const struct kvs_opt *o = t->opts;
         o != NULL && o->type != KVS_OPT_END && n + 2 < KVS_ARRAY_COUNT(words); o++) {
        const char *dot = strchr(o->name, '.');

        words[n++] = o->name;
        if (dot != NULL) { /* with an option "log.level", "log" is a known name too */
            (void)snprintf(maps[map_n], sizeof maps[0], "%.*s", (int)(dot - o->name), o->name);
            words[n++] = maps[map_n++];
        }
    }
    words[n] = NULL;
    kvs__conf_error(t->conf, node, 1, path, "unknown key%s",
                    n == 0 ? ": no keys are allowed here"
                           : kvs_guess(kvs_slice_str(name), words, guess));
}

static void apply_map(struct target *t, const struct kvs__node *map, const char *prefix,
                      uint32_t depth)
{
    char name[KVS__CONF_PATH_SIZE], path[KVS__CONF_PATH_SIZE];

    for (const struct kvs__node *child = map->child; child != NULL; child = child->next) {
        const struct kvs_opt *opt;

        (void)snprintf(name, sizeof name, "%s%s%s", prefix, prefix[0] == '\0' ? "" : ".",
                       child->key);
        (void)snprintf(path, sizeof path, "%s.%.200s", t->path, name);
        opt = find_opt(t, name);
        if (opt == NULL && child->broken) {
            continue;
        }
        if (opt != NULL) {
            set_node(t, opt, path, child);
        } else if (is_prefix(t, name) && child->kind == KVS__NODE_MAP &&
                   depth < KVS__CONF_DEPTH_MAX) {
            apply_map(t, child, name, depth + 1);
        } else if (!is_prefix(t, name)) {
            complain_unknown(t, child, name, path);
        } else if (child->kind != KVS__NODE_NULL) { /* its lines may all be commented out */
            kvs__conf_error(t->conf, child, 0, path, "expected a map: {%s: ..}", child->key);
        }
    }
}

/* A malformed default leaves the list empty, because such plugins have always started. The review
 * warns of it. */
static void set_default_list(struct target *t, const struct kvs_opt *opt)
{
    struct kvs_str_list *list = (struct kvs_str_list *)(void *)((char *)t->out + opt->offset);
    char message[KVS_WRONG_SIZE];
    struct items s = {.t = t};
    struct kvs_arena arena;

    kvs_arena_init(&arena, kvs__mem_host(), NULL, 0);
    if (kvs_opt_set_list(opt, opt->fallback, &arena, t->out, message) == NULL) {
        for (uint64_t i = 0; i < list->count; i++) {
            add_item(&s, kvs__conf_strdup(t->conf, list->items[i], strlen(list->items[i])));
        }
        list->items = s.list;
    }
    kvs_arena_fini(&arena);
}

static void apply_defaults(struct target *t, const struct kvs__node *node)
{
    char message[KVS_WRONG_SIZE], path[KVS__CONF_PATH_SIZE];
    static const char *const nothing = "";

    for (const struct kvs_opt *o = t->opts; o != NULL && o->type != KVS_OPT_END; o++) {
        if (kvs__conf_opt_node(node, o->name) != NULL) {
            continue;
        }
        if ((o->flags & KVS_OPT_REQUIRED) != 0 && kvs__conf_is_part(t->conf)) {
            continue; /* the file that this one will be merged into may set it */
        }
        if ((o->flags & KVS_OPT_REQUIRED) != 0) {
            (void)snprintf(path, sizeof path, "%s.%s", t->path, o->name);
            /* An option can only be missing from a file, so the message never names a --set
             * option. */
            kvs__conf_error(t->conf, node != NULL && node->source->is_file ? node : NULL, 1, path,
                            "is required: %s", o->help);
        } else if (o->fallback != NULL && o->type == KVS_OPT_LIST) {
            set_default_list(t, o);
        } else if (o->fallback != NULL) {
            const char *wrong = kvs_opt_set(o, o->fallback, t->out, message);

            if (wrong != NULL) {
                kvs__conf_error(t->conf, node, 1, t->path, "default of %s: %s", o->name, wrong);
            }
        } else if (o->type == KVS_OPT_STR) {
            memcpy((char *)t->out + o->offset, &nothing, sizeof nothing);
        }
    }
}

void kvs__conf_apply(struct kvs__conf *c, const struct kvs__node *node, const char *path,
                     const struct kvs_opt *opts, void *out)
{
    struct target t = {c, path, opts, out};

    if (node != NULL && node->broken) {
        return;
    }
    if (node != NULL && node->kind != KVS__NODE_NULL && node->kind != KVS__NODE_MAP) {
        kvs__conf_error(c, node, 0, path, "expected a map of settings: {}");
        return;
    }
    for (const struct kvs_opt *o = opts; o != NULL && o->type != KVS_OPT_END; o++) {
        if ((o->flags & KVS_OPT_MAP) != 0 && !is_prefix(&t, o->name)) {
            kvs__conf_gather(c, node, o->name);
        }
    }
    apply_defaults(&t, node);
    if (node != NULL && node->kind == KVS__NODE_MAP) {
        apply_map(&t, node, "", 0);
    }
}
