/* SPDX-License-Identifier: MIT
 *
 * What `kvsctl setup apply` reads as root. Checksums would stop every mutation of a description, so
 * the input is also taken as one. */
#include <stdlib.h>
#include <yaml.h>

#include "setup/setup.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void must(int is_true)
{
    if (!is_true) {
        abort();
    }
}

static void archive_try(struct ctl *ctl, struct kvs_slice bytes)
{
    struct setup_files files, again;

    (void)tar_read(ctl, bytes, &files);
    for (const struct setup_file *f = files.list; f < files.list + files.count; f++) {
        must(f->name[0] != '/' && f->name[0] != '.' && strstr(f->name, "/.") == NULL &&
             strchr(f->name, '/') == strrchr(f->name, '/'));
        must(f->text.ptr >= bytes.ptr && f->text.ptr + f->text.len <= bytes.ptr + bytes.len);
    }
    must(tar_read(ctl, tar_write(ctl, &files), &again) == NULL && again.count == files.count);
}

static const yaml_node_t *member_of(yaml_document_t *d, const yaml_node_t *map, const char *name)
{
    must(map != NULL && map->type == YAML_MAPPING_NODE);
    for (const yaml_node_pair_t *p = map->data.mapping.pairs.start; p < map->data.mapping.pairs.top;
         p++) {
        if (strcmp((const char *)yaml_document_get_node(d, p->key)->data.scalar.value, name) == 0) {
            return yaml_document_get_node(d, p->value);
        }
    }
    return NULL;
}

/* Whatever is accepted stays text in the settings. */
static void description_try(struct ctl *ctl, const json_t *o)
{
    struct kvs_slice text = settings_text(ctl, o, "/etc/kvs", s_of(o, "machine"), "");
    const char *zone = s_of(o, "zone");
    const yaml_node_t *rack;
    yaml_parser_t parser;
    yaml_document_t d;

    must(yaml_parser_initialize(&parser));
    yaml_parser_set_input_string(&parser, (const unsigned char *)text.ptr, text.len);
    must(yaml_parser_load(&parser, &d));
    rack = member_of(&d, member_of(&d, yaml_document_get_root_node(&d), "node"), "rack");
    must(*zone == '\0' || strstr(zone, "${") != NULL ||
         (rack != NULL && strcmp((const char *)rack->data.scalar.value, zone) == 0));
    yaml_document_delete(&d);
    yaml_parser_delete(&parser);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct ctl ctl;
    const json_t *o;

    ctl_init(&ctl);
    archive_try(&ctl, kvs_slice((const char *)data, size));
    o = setup_keep(&ctl, json_loadb((const char *)data, size, 0, NULL));
    if (description_flaw(o) == NULL) {
        description_try(&ctl, o);
    }
    ctl_fini(&ctl);
    return 0;
}
