/* SPDX-License-Identifier: MIT
 *
 * Fills a structure according to an option table, as kvsd does, and finds errors in the table. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#include "check.h"
#include "kvs/support.h"

#define OPTION_MAX 256u

/* Memory for the values of options is kept until the process ends. The list keeps it reachable, so
 * that it is not reported as a leak. */
struct kept {
    struct kept *before;
    uint64_t reserved; /* aligns the memory after it to 16 bytes */
};

static struct kept *kept;

static void *keep(size_t size)
{
    struct kept *k = check_alloc(sizeof *k + size);

    memset(k, 0, sizeof *k + size);
    k->before = kept;
    kept = k;
    return k + 1;
}

/* Like kvs_opt_set_list, with memory that is kept. */
static const char *set_list(const struct kvs_opt *o, const char *text, void *conf,
                            char wrong[KVS_WRONG_SIZE])
{
    struct kvs_str_list *list = (struct kvs_str_list *)(void *)((char *)conf + o->offset);
    struct kvs_mock *mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1});
    struct kvs_arena arena;
    const char *said;

    kvs_arena_init(&arena, kvs_mock_host(mock), NULL, 0);
    said = kvs_opt_set_list(o, text, &arena, conf, wrong);
    if (said == NULL) {
        const char **items = keep(list->count * sizeof *items);

        for (uint64_t i = 0; i < list->count; i++) {
            size_t size = strlen(list->items[i]) + 1;

            items[i] = memcpy(keep(size), list->items[i], size);
        }
        list->items = items;
    }
    kvs_arena_fini(&arena);
    kvs_mock_free(mock);
    return said;
}

static void set_one_item(const char *text, void *field)
{
    const char **items = keep(sizeof *items);

    items[0] = text;
    memcpy(field, &(struct kvs_str_list){items, 1}, sizeof(struct kvs_str_list));
}

const struct kvs_opt *check_option(const struct kvs_plugin *plugin, const char *name)
{
    for (const struct kvs_opt *o = plugin->opts; o != NULL && o->type != KVS_OPT_END; o++) {
        if (strcmp(o->name, name) == 0) {
            return o;
        }
    }
    return NULL;
}

/* Returns the last "name=value" that was given for this option, or NULL. */
static const char *given(const struct kvs_opt *o, const char *const *sets, uint32_t set_count)
{
    size_t n = strlen(o->name);

    while (set_count-- > 0) {
        if (strncmp(sets[set_count], o->name, n) == 0 && sets[set_count][n] == '=') {
            return sets[set_count] + n + 1;
        }
    }
    return NULL;
}

void *check_conf(const struct kvs_plugin *plugin, const char *const *sets, uint32_t set_count)
{
    static const char *const NOTHING = "";
    void *conf = plugin->conf_size == 0 ? NULL : keep((size_t)plugin->conf_size);

    if (conf == NULL) {
        /* A plugin without a structure has no options, as the checks of the descriptor ensure. */
        return NULL;
    }
    for (const struct kvs_opt *o = plugin->opts; o != NULL && o->type != KVS_OPT_END; o++) {
        const char *text = given(o, sets, set_count), *wrong = NULL;
        char message[KVS_WRONG_SIZE];

        CHECK(text != NULL || (o->flags & KVS_OPT_REQUIRED) == 0,
              "option '%s' is required: give it with --set %s=VALUE", o->name, o->name);
        if (o->type == KVS_OPT_LIST && text != NULL) {
            if (set_list(o, text, conf, message) != NULL) {
                set_one_item(text, (char *)conf + o->offset); /* such as name=value of a map */
            }
        } else if (o->type == KVS_OPT_LIST && o->fallback != NULL) {
            (void)set_list(o, o->fallback, conf, message); /* or it is empty, as in kvsd */
        } else if (text != NULL || o->fallback != NULL) {
            wrong = kvs_opt_set(o, text != NULL ? text : o->fallback, conf, message);
        } else if (o->type == KVS_OPT_STR) {
            memcpy((char *)conf + o->offset, &NOTHING, sizeof NOTHING);
        }
        CHECK(wrong == NULL, "option '%s': %s", o->name, wrong);
    }
    return conf;
}

/* ---- the table ------------------------------------------------------------------------------- */

static int name_ok(const char *name)
{
    int part = 0;

    for (const char *p = name; *p != '\0'; p++) {
        if (*p == '.') {
            if (!part) {
                return 0;
            }
            part = 0;
        } else if (islower((unsigned char)*p) ||
                   (part && (isdigit((unsigned char)*p) || *p == '_'))) {
            part = 1;
        } else {
            return 0;
        }
    }
    return part;
}

static void option_sane(const struct kvs_opt *o, uint64_t conf_size)
{
    size_t size = kvs_opt_size(o), align = size < 8 ? 4 : 8;
    char message[KVS_WRONG_SIZE];
    const char *wrong;
    void *scratch;

    CHECK(o->name != NULL && name_ok(o->name), "option '%s': a name has lower-case words and dots",
          o->name == NULL ? "" : o->name);
    CHECK(o->type <= KVS_OPT_LIST, "option '%s': unknown type %u", o->name, o->type);
    CHECK((o->flags & ~(KVS_OPT_REQUIRED | KVS_OPT_SECRET | KVS_OPT_RELOAD | KVS_OPT_COMMAS |
                        KVS_OPT_MAP | KVS_OPT_SHARED | KVS_OPT_LISTENS | KVS_OPT_PEERS)) == 0,
          "option '%s': unknown flags", o->name);
    CHECK(o->type == KVS_OPT_STR || o->type == KVS_OPT_LIST ||
              (o->flags & (KVS_OPT_LISTENS | KVS_OPT_PEERS)) == 0,
          "option '%s' has addresses, but is neither a string nor a list", o->name);
    CHECK((o->flags & KVS_OPT_SHARED) == 0 || (o->flags & KVS_OPT_SECRET) == 0,
          "option '%s': servers cannot compare a secret", o->name);
    CHECK(o->help != NULL && o->help[0] != '\0', "option '%s': has no help", o->name);
    CHECK(o->offset <= conf_size && size <= conf_size - o->offset,
          "option '%s': its field lies outside of conf_size", o->name);
    CHECK(o->offset % align == 0, "option '%s': its field is not aligned", o->name);
    CHECK(o->min <= o->max || o->max == 0, "option '%s': min is above max", o->name);
    CHECK((o->flags & KVS_OPT_REQUIRED) == 0 || o->fallback == NULL,
          "option '%s': is required and has a default", o->name);
    CHECK(o->type != KVS_OPT_ENUM || (o->choices != NULL && o->choices[0] != NULL),
          "option '%s': has no choices", o->name);
    if (o->fallback == NULL) {
        return;
    }
    scratch = check_alloc((size_t)conf_size);
    wrong = o->type == KVS_OPT_LIST ? set_list(o, o->fallback, scratch, message)
                                    : kvs_opt_set(o, o->fallback, scratch, message);
    CHECK(wrong == NULL, "option '%s': its default: %s", o->name, wrong);
    free(scratch);
}

void check_options_sane(void)
{
    const struct kvs_plugin *p = check.plugin;
    uint32_t n = 0;

    CHECK(p->conf_size <= 1 << 20, "conf_size is %llu: an option structure of more than 1 MiB",
          (unsigned long long)p->conf_size);
    for (const struct kvs_opt *o = p->opts; o != NULL && o->type != KVS_OPT_END; o++) {
        CHECK(n++ < OPTION_MAX, "the option table has no KVS_OPTS_END row");
        option_sane(o, p->conf_size);
        for (const struct kvs_opt *k = p->opts; k != o; k++) {
            CHECK(strcmp(k->name, o->name) != 0, "option '%s' exists twice", o->name);
            CHECK(k->offset + kvs_opt_size(k) <= o->offset ||
                      o->offset + kvs_opt_size(o) <= k->offset,
                  "options '%s' and '%s' share bytes of the structure", k->name, o->name);
        }
    }
}
