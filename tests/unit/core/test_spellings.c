/* SPDX-License-Identifier: MIT
 *
 * A setting means the same in every spelling and place, and the later one wins. An ambiguous
 * choice of the data, the zone or the keys is an error. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/mem.h"
#include "conf_world.h"

#define SECTION "plugins.service.own"
#define ROUNDS  300u

struct opts {
    const char *id, *deep, *beside;
    struct kvs_str_list words, values;
};

#define AT(field) offsetof(struct opts, field)

static const struct kvs_opt OPTS[] = {
    {"my.id", KVS_OPT_STR, KVS_OPT_REQUIRED, NULL, 0, 0, AT(id), NULL, "Who."},
    {"a.b.deep", KVS_OPT_STR, 0, "none", 0, 0, AT(deep), NULL, "What."},
    {"a.beside", KVS_OPT_STR, 0, "none", 0, 0, AT(beside), NULL, "Where."},
    {"a.words", KVS_OPT_LIST, 0, NULL, 0, 0, AT(words), NULL, "Which."},
    {"a.values", KVS_OPT_LIST, KVS_OPT_MAP, NULL, 0, 0, AT(values), NULL, "How."},
    KVS_OPTS_END,
};

static const char *const SETTINGS[] = {"my.id",   "a.b.deep",     "a.beside",
                                       "a.words", "a.values.x.y", "a.values.z"};
enum { WORDS = 3, SETTING_COUNT = KVS_ARRAY_COUNT(SETTINGS) };

static const char *const FILES[] = {"c.yaml", "conf.d/1.yaml", "conf.d/2.yaml"};
enum { SERVED = KVS_ARRAY_COUNT(FILES), PLACE_COUNT = SERVED + 4 }; /* the rest are --set */

/* What the sources say last. */
struct model {
    uint64_t random;
    uint32_t count;
    char values[SETTING_COUNT][16], origins[SETTING_COUNT][64];
};

static uint32_t draw(struct model *m, uint32_t below)
{
    m->random = m->random * 6364136223846793005u + 1442695040888963407u;
    return (uint32_t)(m->random >> 33) % below;
}

/* Writes `"path": value`, where each dot of the path stays or becomes a map. */
static void member_spell(struct model *m, struct kvs_buf *b, const char *path, const char *value)
{
    uint32_t open = 0;

    kvs_buf_append_str(b, "\"");
    for (; *path != '\0'; path++) {
        if (*path == '.' && draw(m, 2) == 0) {
            kvs_buf_append_str(b, "\": {\"");
            open++;
        } else {
            kvs_buf_append(b, path, 1);
        }
    }
    kvs_buf_printf(b, "\": %s%.*s", value, (int)open, "}}}}}}}}");
}

/* Draws a new value for a setting, and returns it as it is written. */
static const char *value_draw(struct model *m, uint32_t setting, const char *origin)
{
    static char text[64];
    uint32_t form = draw(m, 4);
    char *value = m->values[setting], name[32];

    (void)snprintf(value, sizeof m->values[0], "v%u", ++m->count);
    (void)snprintf(m->origins[setting], sizeof m->origins[0], "%s", origin);
    (void)snprintf(name, sizeof name, "KVS_T_%u", m->count);
    assert_int_equal(setenv(name, value, 1), 0);
    if (form == 0) {
        (void)snprintf(text, sizeof text, "\"${%s}\"", name);
    } else if (form == 1) {
        (void)snprintf(text, sizeof text, "\"${KVS_T_UNSET:-${%s}}\"", name);
    } else {
        (void)snprintf(text, sizeof text, setting == WORDS && form == 2 ? "[\"%s\"]" : "\"%s\"",
                       value);
    }
    return text;
}

/* A member on each line. A key that the map already has would be an error, and is left out. */
static void map_draw(struct model *m, struct kvs_buf *b, uint32_t place)
{
    uint32_t line = 2;

    kvs_buf_append_str(b, "{");
    for (uint32_t n = draw(m, 4) + (place == 0); n > 0; n--) {
        uint32_t setting = place == 0 && line == 2 ? 0 : draw(m, SETTING_COUNT);
        struct model before = *m;
        size_t start = b->len;
        char path[64], origin[64], key[80];

        (void)snprintf(path, sizeof path, SECTION ".%s", SETTINGS[setting]);
        (void)snprintf(origin, sizeof origin, "%s:%u:", place < SERVED ? FILES[place] : "", line);
        kvs_buf_append_str(b, "\n");
        member_spell(m, b, path, value_draw(m, setting, place < SERVED ? origin : "config server"));
        kvs_buf_append(b, ",", sizeof ",");
        b->len--;
        (void)snprintf(key, sizeof key, "%.*s", (int)strcspn(b->ptr + start, ":"), b->ptr + start);
        if (strstr(b->ptr, key) < b->ptr + start) {
            before.random = m->random;
            *m = before;
            b->len = start;
        } else {
            line++;
        }
    }
    b->len -= b->ptr[b->len - 1] == ','; /* the response of a config server is JSON */
    kvs_buf_append_str(b, "}");
}

/* `path=value`, where the end of the path may be in the value. */
static void set_draw(struct model *m, struct kvs_buf *b)
{
    uint32_t setting = draw(m, SETTING_COUNT);
    const char *value = value_draw(m, setting, "--set"), *dot;
    char path[64];

    (void)snprintf(path, sizeof path, SECTION ".%s", SETTINGS[setting]);
    dot = strchr(path + draw(m, (uint32_t)strlen(path)), '.');
    if (dot == NULL) {
        kvs_buf_printf(b, "%s=%s", path, value);
    } else {
        kvs_buf_printf(b, "%.*s={", (int)(dot - path), path);
        member_spell(m, b, dot + 1, value);
        kvs_buf_append_str(b, "}");
    }
}

static struct kvs__conf *conf_draw(struct model *m)
{
    struct kvs_buf texts[PLACE_COUNT];
    const char *sets[PLACE_COUNT];
    uint32_t set_count = draw(m, PLACE_COUNT - SERVED);
    struct kvs__conf *c;

    for (uint32_t place = 0; place <= SERVED + set_count; place++) {
        struct kvs_buf *b = &texts[place];

        kvs_buf_init(b, kvs__mem_host(), &kvs__mem_core);
        if (place < SERVED) {
            map_draw(m, b, place);
            conf_put(FILES[place], b->ptr, b->len);
        } else if (place == SERVED) {
            kvs_buf_append_str(b, "{\"version\": \"abc\", \"config\": ");
            map_draw(m, b, place);
            kvs_buf_append_str(b, "}");
        } else {
            set_draw(m, b);
        }
        kvs_buf_append(b, "", 1);
        sets[place] = b->ptr;
    }
    c = kvs__conf_load_served(FILES[0], sets + SERVED + 1, set_count, sets[SERVED]);
    for (uint32_t place = 0; place <= SERVED + set_count; place++) {
        kvs_buf_fini(&texts[place]);
    }
    return c;
}

static const char *value_of(const struct opts *o, uint32_t setting)
{
    const char *const texts[] = {o->id, o->deep, o->beside}, *found = NULL;
    const char *name = SETTINGS[setting] + strlen("a.values.");

    if (setting < WORDS) {
        return texts[setting];
    }
    if (setting == WORDS) {
        assert_true(o->words.count <= 1);
        return o->words.count == 0 ? "none" : o->words.items[0];
    }
    for (uint64_t i = 0; i < o->values.count; i++) {
        if (strncmp(o->values.items[i], name, strlen(name)) == 0) {
            assert_null(found);
            found = o->values.items[i] + strlen(name) + 1;
        }
    }
    return found == NULL ? "none" : found;
}

static void test_spellings__generated_sources__give_the_last_value_and_its_origin(void **state)
{
    (void)state;
    for (uint32_t seed = 0; seed < ROUNDS; seed++) {
        struct model m = {.random = seed};
        struct kvs__conf *c = conf_draw(&m);
        const struct kvs__node *section = kvs__conf_opt_node(kvs__conf_root(c), SECTION);
        struct opts o = {0};

        kvs__conf_apply(c, section, SECTION, OPTS, &o);
        assert_string_equal(conf_problems(c), "");
        for (uint32_t i = 0; i < SETTING_COUNT; i++) {
            char text[KVS__CONF_ORIGIN_SIZE];
            const char *origin = kvs__conf_origin(kvs__conf_opt_node(section, SETTINGS[i]), text);
            int is_set = m.values[i][0] != '\0';

            if (strcmp(value_of(&o, i), is_set ? m.values[i] : "none") != 0 ||
                strstr(origin, is_set ? m.origins[i] : "default") == NULL) {
                fail_msg("seed %u: %s is %s from %s, not %s from %s", seed, SETTINGS[i],
                         value_of(&o, i), origin, m.values[i], m.origins[i]);
            }
        }
        kvs__conf_free(c);
    }
    assert_int_equal(unlink(FILES[1]) | unlink(FILES[2]), 0);
}

static void test_spellings__map__may_have_a_value_and_members_under_one_name(void **state)
{
    struct kvs__conf *c = conf_of("p: {my.id: x, a.values: {log: 1, log.root: 2, .b..c: 3}}\n",
                                  (const char *const[]){"p.a.b={}"}, 1);
    struct opts o = {0};

    (void)state;
    kvs__conf_apply(c, kvs__node_get(kvs__conf_root(c), "p"), "p", OPTS, &o);
    assert_string_equal(conf_problems(c), "");
    assert_int_equal(o.values.count, 3);
    assert_string_equal(o.values.items[0], "log=1");
    assert_string_equal(o.values.items[1], "log.root=2");
    assert_string_equal(o.values.items[2], ".b..c=3");
    kvs__conf_free(c);
}

static void test_spellings__served__the_later_file_wins_in_any_place_of_the_response(void **state)
{
    static const char *const CONFIGS[] = {
        "\"node\": {\"log\": {\"level\": \"%c\"}, \"log.level\": \"%c\"}",
        "\"node.log.level\": \"%c\", \"node\": {\"log.level\": \"%c\"}",
    };
    char config[200], text[400], origin[KVS__CONF_ORIGIN_SIZE];

    (void)state;
    for (uint32_t i = 0; i < 2 * KVS_ARRAY_COUNT(CONFIGS); i++) {
        const char *files = i % 2 == 0 ? "ab" : "ba";
        const struct kvs__node *level;
        struct kvs__conf *c;

        (void)snprintf(config, sizeof config, "%s", CONFIGS[i / 2]);
        for (uint32_t n = 0; n < 2; n++) {
            char *mark = strchr(config, '%');

            mark[0] = mark[1] = files[n];
        }
        (void)snprintf(text, sizeof text,
                       "{\"version\": \"v\", \"sources\": [\"a\", \"b\"], \"config\": {%s}, "
                       "\"origins\": {\"node.log.level\": \"%c:1\", \"node.log.level\": \"%c:1\"}}",
                       config, files[0], files[1]);
        c = kvs__conf_load_served(NULL, NULL, 0, text);
        level = kvs__conf_opt_node(kvs__conf_root(c), "node.log.level");
        assert_string_equal(conf_problems(c), "");
        assert_string_equal(level->text, "bb");
        assert_string_equal(kvs__conf_origin(level, origin), "b:1 (config server, v)");
        kvs__conf_free(c);
    }
}

static void test_spellings__ambiguous_data_zone_or_keys__are_refused(void **state)
{
    static const struct {
        const char *text, *set, *error;
    } CASES[] = {
        {"node.data_dir: ${KVS_T_SET:-${B}}/a", "a=1", "node.data_dir: must not have a ${..}"},
        {"node.data_dir: ${KVS_T_UNSET:-${KVS_T_SET}}", "a=1", "start without its data"},
        {"node.data_dir: ${KVS_T_SET:-${B}}", "node.data_dir=/a", NULL},
        {"node.data_dir: ${KVS_T_UNSET:-/a}/${KVS_T_SET}", "a=1", NULL},
        {"node.rack: ${KVS_T_UNSET:-${KVS_T_SET}}", "a=1", "change its zone"},
        {"node.encryption.key_command: [a, '${KVS_T_SET:-${B}}']", "a=1", "other keys"},
        {"node.encryption.key_file: ${KVS_T_UNSET:-${KVS_T_SET}}", "a=1", NULL},
        {"p.file: ${KVS_T_UNSET:-${KVS_T_UNSET}}", "a=1", "'KVS_T_UNSET' is not set"},
        {"node: {encryption: {}, encryption.key_file: a}", "node.encryption.key_file=b",
         "c.yaml:1:45: error: node.encryption.key_file: has another value in another spelling at "
         "--set"},
        {"node: {encryption: {}, encryption.key_command: [a]}", "node.encryption.key_command=[b]",
         "other keys"},
        {"node: {access: {}, access.cluster_secret_file: a}", "node.access.cluster_secret_file=b",
         "other keys"},
        {"node: {encryption: {}, encryption.key_file: a}", "node.encryption.key_file=a", NULL},
        {"node: {encryption: {key_file: a}}", "node.encryption.key_file=b", NULL},
    };

    (void)state;
    assert_int_equal(setenv("KVS_T_SET", "seven", 1), 0);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        struct kvs__conf *c = conf_of(CASES[i].text, &CASES[i].set, 1);

        assert_int_equal(kvs__conf_errors(c), CASES[i].error != NULL);
        if (CASES[i].error != NULL) {
            assert_non_null(strstr(conf_problems(c), CASES[i].error));
        }
        kvs__conf_free(c);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_spellings__generated_sources__give_the_last_value_and_its_origin),
        cmocka_unit_test(test_spellings__map__may_have_a_value_and_members_under_one_name),
        cmocka_unit_test(test_spellings__served__the_later_file_wins_in_any_place_of_the_response),
        cmocka_unit_test(test_spellings__ambiguous_data_zone_or_keys__are_refused),
    };

    return cmocka_run_group_tests(tests, conf_world_setup, conf_world_teardown);
}
