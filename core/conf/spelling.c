/* SPDX-License-Identifier: MIT
 *
 * Leaves one value for each setting, however it is spelled, and finds it; see conf.h. */
#include <errno.h>
#include <stdarg.h>
#include <sys/stat.h>

#include "conf/conf.h"

/* ---- finding --------------------------------------------------------------------------------- */

typedef void on_spelling(void *arg, struct kvs__node *node);

/* Calls `on` for each node at `path`, in the order of the tree. The parser limits the depth. */
static void spellings_each(const struct kvs__node *map, const char *path, on_spelling *on,
                           void *arg)
{
    struct kvs__node *n = map == NULL || map->kind != KVS__NODE_MAP ? NULL : map->child;

    for (; n != NULL; n = n->next) {
        size_t len = strlen(n->key);

        if (strncmp(path, n->key, len) != 0) {
            continue;
        }
        if (path[len] == '\0') {
            on(arg, n);
        } else if (path[len] == '.') {
            spellings_each(n, path + len + 1, on, arg);
        }
    }
}

static void remember(void *arg, struct kvs__node *node)
{
    *(const struct kvs__node **)arg = node;
}

const struct kvs__node *kvs__conf_opt_node(const struct kvs__node *node, const char *option)
{
    const struct kvs__node *found = option[0] == '\0' ? node : NULL;

    spellings_each(node, option, remember, (void *)&found);
    return found;
}

/* ---- regrouping ------------------------------------------------------------------------------ */

void kvs__node_nest(struct kvs__conf *c, struct kvs__node *member, size_t len)
{
    struct kvs__node *inner = kvs__conf_alloc(c, sizeof *inner);

    *inner = *member;
    inner->key += len + 1;
    inner->next = NULL;
    *member = (struct kvs__node){.next = member->next,
                                 .child = inner,
                                 .kind = KVS__NODE_MAP,
                                 .key = kvs__conf_strdup(c, member->key, len),
                                 .source = inner->source,
                                 .line = inner->key_line,
                                 .col = inner->key_col,
                                 .key_line = inner->key_line,
                                 .key_col = inner->key_col};
}

/* Each map at `path` takes over the members of the one before it, which is *last. */
static void gather(struct kvs__conf *c, const struct kvs__node *map, const char *path,
                   struct kvs__node **last)
{
    struct kvs__node *n = map == NULL || map->kind != KVS__NODE_MAP ? NULL : map->child;

    for (size_t len = strlen(path); n != NULL; n = n->next) {
        if (strncmp(n->key, path, len) == 0 && n->key[len] == '.') {
            kvs__node_nest(c, n, len);
        }
        if (n->kind == KVS__NODE_MAP && strcmp(n->key, path) == 0) {
            struct kvs__node *members = *last == NULL ? NULL : (*last)->child, **end = &members;

            while (*end != NULL) {
                end = &(*end)->next;
            }
            *end = n->child;
            n->child = members;
            if (*last != NULL) {
                (*last)->child = NULL;
            }
            *last = n;
        } else if (strncmp(path, n->key, strlen(n->key)) == 0 && path[strlen(n->key)] == '.') {
            gather(c, n, path + strlen(n->key) + 1, last);
        }
    }
}

void kvs__conf_gather(struct kvs__conf *c, const struct kvs__node *section, const char *option)
{
    struct kvs__node *last = NULL;

    gather(c, section, option, &last);
}

/* ---- settling -------------------------------------------------------------------------------- */

struct settling {
    struct kvs__conf *conf;
    struct kvs__conf_readings *readings;
    char path[KVS__CONF_PATH_SIZE]; /* of the node whose turn it is */
};

/* The values that one setting has in several spellings. */
struct rivals {
    struct kvs__node *latest; /* in the order of reading */
    struct kvs__node *last;   /* in the order of the tree, which decided before 0.9.0 */
    const struct kvs__node *winner;
};

static void KVS_PRINTF(3, 4)
    warn(struct settling *s, const struct kvs__node *at, const char *fmt, ...)
{
    struct kvs__conf_warning *w = kvs__conf_alloc(s->conf, sizeof *w), **end;
    int n = snprintf(w->text, sizeof w->text, "%.128s: ", s->path);
    va_list args;

    va_start(args, fmt);
    (void)vsnprintf(w->text + n, sizeof w->text - (size_t)n, fmt, args);
    va_end(args);
    w->at = at;
    for (end = &s->readings->warnings; *end != NULL; end = &(*end)->next) {
    }
    *end = w;
}

/* Why this setting is read as before 0.9.0, or NULL. No check shows the harm of the first three. */
static const char *why_as_before(const struct settling *s)
{
    if (strcmp(s->path, "node.data_dir") == 0) {
        return "the data would be left behind";
    }
    if (strcmp(s->path, "node.rack") == 0) {
        return "the zone would change";
    }
    if (strcmp(s->path, "node.encryption.key_command") == 0) {
        return "the keys would change";
    }
    return s->readings->chosen == KVS__READ_AS_BEFORE ? "the server would not work" : NULL;
}

/* For two spellings, both of which may name a valid file. Only the data or the cluster knows. */
static const char *why_last_wins(const struct settling *s)
{
    if (strcmp(s->path, "node.encryption.key_file") == 0 ||
        strcmp(s->path, "node.access.cluster_secret_file") == 0) {
        return "the keys would change";
    }
    return why_as_before(s);
}

static int is_later(const struct kvs__node *a, const struct kvs__node *b)
{
    if (a->source->order != b->source->order) {
        return a->source->order > b->source->order;
    }
    return a->key_line != b->key_line ? a->key_line > b->key_line : a->key_col > b->key_col;
}

static void rival_add(void *arg, struct kvs__node *node)
{
    struct rivals *r = arg;

    if (node->kind != KVS__NODE_MAP && !node->is_overridden) {
        r->latest = r->latest == NULL || is_later(node, r->latest) ? node : r->latest;
        r->last = node;
    }
}

static void rival_mark(void *arg, struct kvs__node *node)
{
    const struct rivals *r = arg;

    node->is_overridden = node->kind != KVS__NODE_MAP && node != r->winner;
}

static int is_same(const struct kvs__node *a, const struct kvs__node *b)
{
    if (a->kind != b->kind || (a->text == NULL) != (b->text == NULL) ||
        (a->text != NULL && strcmp(a->text, b->text) != 0)) {
        return 0;
    }
    for (a = a->child, b = b->child; a != NULL && b != NULL; a = a->next, b = b->next) {
        if (!is_same(a, b)) {
            return 0;
        }
    }
    return a == b;
}

/* Decides between the spellings of a value that has a dotted key on its way. */
static void rivals_settle(struct settling *s)
{
    const struct kvs__node *root = kvs__conf_root(s->conf);
    const char *why = why_last_wins(s);
    char origin[KVS__CONF_ORIGIN_SIZE];
    struct rivals r = {0};

    spellings_each(root, s->path, rival_add, &r);
    if (r.latest == NULL) {
        return; /* the path is too long to be a setting */
    }
    r.winner = s->readings->chosen == KVS__READ_AS_MEANT ? r.latest : r.last;
    if (!is_same(r.latest, r.last) && why != NULL) {
        r.winner = r.last;
        warn(s, r.last,
             "holds instead of the later value from %.200s, because otherwise %s. Remove one of "
             "them",
             kvs__conf_origin(r.latest, origin), why);
    } else if (!is_same(r.latest, r.last)) {
        s->readings->differ = 1;
    }
    spellings_each(root, s->path, rival_mark, &r);
}

static int may_exist(const char *path)
{
    struct stat st;

    return stat(path, &st) == 0 || errno == EACCES;
}

static int names_a_file(struct settling *s, const char *text)
{
    const struct kvs__node *dir = kvs__conf_opt_node(kvs__conf_root(s->conf), "node.data_dir");
    const char *data = dir == NULL ? NULL : dir->former_text != NULL ? dir->former_text : dir->text;
    char path[8192];

    (void)snprintf(path, sizeof path, "%s/%s", data == NULL ? "." : data, text);
    return may_exist(text) || (text[0] != '/' && may_exist(path));
}

/* Decides for a scalar that has a variable within a default. */
static void variables_settle(struct settling *s, struct kvs__node *n)
{
    const char *why = why_as_before(s);

    if (n->text == NULL) {
        why = "it would be an error";
    } else if (why == NULL && names_a_file(s, n->former_text)) {
        why = "a file of that name would be left behind";
    }
    if (why == NULL) {
        s->readings->differ = 1;
        return;
    }
    n->text = n->former_text;
    n->env = n->former_env;
    warn(s, n,
         "the ${..} within a default is not replaced, because otherwise %s. Write the value "
         "without it; "
         "--print-config shows the present one",
         why);
}

/* Appends the key of a node to the path, and returns the former length. */
static size_t path_enter(struct settling *s, const struct kvs__node *n)
{
    size_t len = strlen(s->path);

    if (n->key != NULL) {
        (void)snprintf(s->path + len, sizeof s->path - len, "%s%s", len == 0 ? "" : ".", n->key);
    }
    return len;
}

/* The parser limits the depth of this recursion, and of the next. */
static void mark_overridden(struct settling *s, const struct kvs__node *map, int is_dotted)
{
    for (const struct kvs__node *n = map->child; n != NULL; n = n->next) {
        int has_dot = is_dotted || strchr(n->key, '.') != NULL;
        size_t len = path_enter(s, n);

        if (n->kind == KVS__NODE_MAP) {
            mark_overridden(s, n, has_dot);
        } else if (has_dot) {
            rivals_settle(s);
        }
        s->path[len] = '\0';
    }
}

static void finish(struct settling *s, struct kvs__node *parent)
{
    struct kvs__node **at = &parent->child, *n;

    while ((n = *at) != NULL) {
        size_t len = path_enter(s, n);

        /* Before, each spelling had to be valid. The last one in the tree then wins by itself. */
        if (n->is_overridden && s->readings->chosen == KVS__READ_AS_MEANT) {
            *at = n->next;
        } else if (n->former_text != NULL) {
            variables_settle(s, n);
            at = &n->next;
        } else {
            finish(s, n);
            at = &n->next;
        }
        s->path[len] = '\0';
    }
}

void kvs__conf_settle(struct kvs__conf *c)
{
    struct settling s = {.conf = c, .readings = kvs__conf_readings(c)};

    mark_overridden(&s, kvs__conf_root(c), 0);
    finish(&s, kvs__conf_root(c));
}
