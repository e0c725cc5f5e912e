/* SPDX-License-Identifier: MIT
 *
 * What `kvsctl setup apply` reads as root. Checksums would stop every mutation of a description, so
 * the input is also taken as one. */
#include <libfyaml.h>
#include <stdlib.h>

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

/* Whatever is accepted stays text in the settings. */
static void description_try(struct ctl *ctl, const json_t *o)
{
    struct kvs_slice text = settings_text(ctl, o, "/etc/kvs", s_of(o, "machine"), "");
    struct fy_document *document = fy_document_build_from_string(NULL, text.ptr, text.len);
    const char *zone = s_of(o, "zone"), *rack;

    must(document != NULL);
    rack = fy_node_get_scalar0(fy_node_by_path(fy_document_root(document), "/node/rack", FY_NT, 0));
    must(*zone == '\0' || strstr(zone, "${") != NULL || (rack != NULL && strcmp(rack, zone) == 0));
    fy_document_destroy(document);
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
