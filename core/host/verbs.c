/* SPDX-License-Identifier: MIT
 *
 * Options that print something and exit: --check, --print-config, --list-plugins, --help-plugin. */
#include <stdlib.h>

#include "base/mem.h"
#include "host/candidate.h"

static void print_config(const struct kvs__candidate *k)
{
    struct kvs_buf b;

    kvs_buf_init(&b, kvs__mem_host(), &kvs__mem_core);
    kvs__conf_print(&b, kvs__node_get(kvs__conf_root(k->c), "node"), "node", kvs__node_opts,
                    &k->node);
    for (uint32_t i = 0; i < k->count; i++) {
        const struct kvs__instance *in = k->instances[i];

        if (in->plugin->opts == NULL || in->plugin->opts->type == KVS_OPT_END) {
            kvs_buf_printf(&b, "%s: {}\n", in->conf_path);
        }
        kvs__conf_print(&b, in->node, in->conf_path, in->plugin->opts, in->conf);
    }
    (void)fwrite(b.ptr, 1, b.len, stdout);
    kvs_buf_fini(&b);
}

int kvs__check(const struct kvs__run_args *args, int print)
{
    char origin[KVS__CONF_ORIGIN_SIZE];
    struct kvs__candidate k;
    int rc;

    kvs__candidate_judge(args, print ? KVS__TO_PRINT : KVS__TO_CHECK, &k);
    for (const struct kvs__objection *o = k.objections; o != NULL; o = o->next) {
        if (o->verdict > KVS_VERDICT_DOUBTFUL) {
            kvs__conf_error(k.c, o->at, 0, "", "%s", o->text);
        } else {
            (void)fprintf(stderr, "%s: warning: %s\n",
                          o->at == NULL ? args->conf_path : kvs__conf_origin(o->at, origin),
                          o->text);
        }
    }
    rc = kvs__candidate_errors_print(&k);
    if (rc == 0 && print) {
        print_config(&k);
    } else if (rc == 0) {
        (void)printf("%s: ok, %u plugins\n", args->conf_path, k.count);
    }
    kvs__conf_free(k.c);
    return rc;
}

/* Reads only node.plugin_dir, so that plugins can be listed even if other settings are invalid.
 * Returns 0 or the exit status. */
static int load_dirs(const struct kvs__run_args *args, struct kvs__conf **ret_c)
{
    struct kvs__conf *c = kvs__conf_load(args->conf_path, args->sets, args->set_count);
    struct kvs__node_conf node = {0};
    struct kvs__node *map;

    *ret_c = c;
    if (c == NULL) {
        return 1;
    }
    map = kvs__node_get(kvs__conf_root(c), "node");
    if (kvs__conf_errors(c) > 0) {
        kvs__conf_errors_print(c, stderr);
        return 2;
    }
    kvs__conf_apply(c, map, "node", kvs__node_opts, &node); /* other errors do not matter here */
    (void)kvs__loader_dirs(&node.plugin_dir);
    return 0;
}

static void list_one(void *arg, const char *file, const struct kvs_plugin *plugin,
                     const char *why_not)
{
    (void)arg;
    if (plugin == NULL) {
        (void)printf("%-24s broken: %s\n", strrchr(file, '/') + 1, why_not);
    } else {
        (void)printf("%s-%-*s %-8s abi %u.%u  %s\n", kvs_kind_names[plugin->kind],
                     (int)(23 - strlen(kvs_kind_names[plugin->kind])), plugin->name,
                     plugin->version, plugin->abi_major, plugin->abi_minor, plugin->summary);
    }
}

int kvs__list_plugins(const struct kvs__run_args *args)
{
    struct kvs__conf *c;
    int rc = load_dirs(args, &c);

    if (rc == 0) {
        kvs__loader_each(list_one, NULL);
    }
    kvs__conf_free(c);
    return rc;
}

static void help(const char *kind, const struct kvs_plugin *plugin, const char *path)
{
    (void)printf("%s-%s %s (plugin ABI %u.%u)\n%s\n%s\n\nplugins.%s.%s:\n", kind, plugin->name,
                 plugin->version, plugin->abi_major, plugin->abi_minor, plugin->summary, path, kind,
                 plugin->name);
    if (plugin->opts == NULL || plugin->opts->type == KVS_OPT_END) {
        (void)puts("  no options");
    }
    kvs__conf_help(stdout, plugin->opts);
}

int kvs__help_plugin(const struct kvs__run_args *args, const char *name)
{
    const char *path, *dash = strchr(name, '-');
    const struct kvs_plugin *plugin;
    struct kvs_error err = {0};
    struct kvs__conf *c;
    char kind[32];
    int rc = load_dirs(args, &c);

    (void)snprintf(kind, sizeof kind, "%.*s", dash == NULL ? 0 : (int)(dash - name), name);
    if (rc != 0) {
        goto out;
    }
    if (strcmp(name, "node") == 0) {
        (void)puts("node:");
        kvs__conf_help(stdout, kvs__node_opts);
        (void)puts("\nconfig_server:");
        kvs__conf_help(stdout, kvs__served_opts);
        goto out;
    }
    if (dash == NULL) {
        (void)kvs_err(&err, KVS_EINVAL, "the name of a plugin is <kind>-<name>");
    } else if (kvs__loader_open(kind, dash + 1, &plugin, &path, &err) == 0) {
        help(kind, plugin, path);
        goto out;
    }
    (void)fprintf(stderr, "kvsd: '%s': %s. See kvsd --list-plugins\n", name, err.msg);
    rc = 2;
out:
    kvs__conf_free(c);
    return rc;
}
