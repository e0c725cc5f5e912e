/* SPDX-License-Identifier: MIT
 *
 * kvsctl setup: one folder describes a cluster, and becomes ordinary files on each machine.
 *
 *   on the workstation   folder.c, bundle.c; derived.c writes env and haproxy.cfg
 *   in between           tar.c, and description.c for what a bundle says about its machine
 *   on the machine       see apply.h
 *   for all              disk.c, certificates.c, chain.c
 *
 * Unless stated otherwise, a function that returns int returns 1, or 0 after it has printed the
 * reason and set ctl->outcome. All memory lasts as long as the command. */
#ifndef CTL_SETUP_H
#define CTL_SETUP_H

#include <sys/stat.h>

#include "frame/ctl.h"

#define SETUP_FILES_MAX 128u
#define SETUP_FILE_MAX  (1u << 20)
#define BUNDLE_SIZE_MAX (8u << 20)
#define MACHINES_MAX    256u
#define DESCRIPTION     "bundle.json"
#define OWN_SETTINGS    "standalone.d/10-setup.yaml"

struct setup_file {
    const char *name;
    struct kvs_slice text;
};

struct setup_files {
    size_t count;
    struct setup_file list[SETUP_FILES_MAX];
};

/* ---- commands.c ------------------------------------------------------------------------------ */

/* Fails with REFUSED, and returns 0. */
int setup_refuse(struct ctl *ctl, const char *fmt, ...) KVS_PRINTF(2, 3);
/* Prints a line on standard error, also in a pipe: these commands usually run in one. */
void setup_say(struct ctl *ctl, const char *fmt, ...) KVS_PRINTF(2, 3);
json_t *setup_keep(struct ctl *ctl, json_t *take_o);

/* ---- disk.c ---------------------------------------------------------------------------------- */

char *disk_path(struct ctl *ctl, const char *folder, const char *name);
int disk_has(struct ctl *ctl, const char *folder, const char *name); /* prints nothing */
/* Refuses with "cannot VERB PATH" and errno. */
int disk_refuse(struct ctl *ctl, const char *verb, const char *path);
/* A NUL follows the text. */
int disk_read_fd(struct ctl *ctl, int fd, const char *name, size_t size_max, struct kvs_slice *ret);
/* ret->ptr is NULL if there is no such file. */
int disk_read(struct ctl *ctl, const char *path, struct kvs_slice *ret);
/* The object is empty if there is no such file. */
int disk_read_json(struct ctl *ctl, const char *path, json_t **ret);
/* Replaces a file durably, unless it has this text. It is private, or readable for a group. */
#define NO_GROUP ((gid_t)-1)
int disk_write(struct ctl *ctl, const char *path, struct kvs_slice text, gid_t group);
int disk_make_folder(struct ctl *ctl, const char *path, gid_t group);
/* The sorted names in a folder, if it exists, without hidden files and the backups of editors. */
int disk_list(struct ctl *ctl, const char *path, json_t **ret);
/* Waits for other commands that change this folder, including `kvsd token`. */
int disk_lock(struct ctl *ctl, const char *folder, int *ret_fd);
struct kvs_slice disk_json_text(struct ctl *ctl, const json_t *o);

/* ---- tar.c ----------------------------------------------------------------------------------- */

/* ptr is NULL if there is no such file. */
struct kvs_slice files_get(const struct setup_files *files, const char *name);
int is_settings_name(const char *name);
/* Whether a bundle may have a file of this name. */
int is_bundle_name(const char *name);
const char *sha256_text(struct ctl *ctl, struct kvs_slice bytes);
struct kvs_slice tar_write(struct ctl *ctl, const struct setup_files *files);
/* Returns NULL, or what is wrong. */
const char *tar_read(struct ctl *ctl, struct kvs_slice bytes, struct setup_files *ret);

/* ---- description.c --------------------------------------------------------------------------- */

enum setup_port { PORT_REST, PORT_GRPC, PORT_RESP, PORT_RAFT, PORT_PAGES, PORT_COUNT };

static inline const char *text_at(const json_t *list, size_t i)
{
    const char *text = json_string_value(json_array_get(list, i));

    return text == NULL ? "" : text;
}

static inline int flag_of(const json_t *o, const char *name)
{
    return json_is_true(json_object_get(o, name));
}

int is_plain_name(const char *name); /* letters, digits and, except at first, ._- */
int is_machine_name(const char *name);
/* Returns the length of an IPv4 or IPv6 address, or 0 if this is none. */
unsigned ip_parse(const char *text, unsigned char ret[16]);
/* These return NULL, or what is wrong: with the options of `new`; with those of `bundle`, too. */
const char *cluster_flaw(const json_t *o);
const char *description_flaw(const json_t *o);
unsigned setup_port(const json_t *o, enum setup_port which);
const char *machine_url(struct ctl *ctl, const json_t *o, const char *machine);
/* The text of OWN_SETTINGS. id and join are "" for the server that founds the cluster. */
struct kvs_slice settings_text(struct ctl *ctl, const json_t *o, const char *etc, const char *id,
                               const char *join);

/* ---- certificates.c: all in PEM -------------------------------------------------------------- */

struct key_pair {
    struct kvs_slice key, certificate;
};

const char *random_hex(struct ctl *ctl, size_t byte_count); /* at most 32 */
/* Uses ca->key, if there is one. */
int authority_make(struct ctl *ctl, const char *name, struct key_pair *ca);
/* Replaces *server, unless it is what would be issued, and in the first half of its lifetime. Of
 * the certificates in `ca`, the one that belongs to its key signs. */
int certificate_renew(struct ctl *ctl, const struct key_pair *ca, const json_t *names,
                      uint64_t lifetime_s, struct key_pair *server);

/* ---- chain.c: the texts continue "the certificate FILE" -------------------------------------- */

/* Returns NULL, or why a server that trusts `ca` would refuse the chain `sent` for this name. */
const char *certificate_flaw(struct ctl *ctl, struct kvs_slice ca, struct kvs_slice sent,
                             const char *name);
/* For a chain without such a flaw. Returns a list: which stricter clients refuse it, and why. */
json_t *certificate_doubts(struct ctl *ctl, struct kvs_slice ca, struct kvs_slice sent);

/* ---- folder.c, derived.c, bundle.c ----------------------------------------------------------- */

struct setup_folder {
    struct ctl *ctl;
    const char *path; /* as typed */
    const char *whole;
    json_t *options; /* setup.json */
    json_t *machines;
    int lock_fd;
};

/* Locks and reads a folder that exists. */
int setup_folder_open(struct ctl *ctl, const char *path, struct setup_folder *ret);
int setup_folder_read(const struct setup_folder *f, const char *name, struct kvs_slice *ret);
int setup_folder_write(const struct setup_folder *f, const char *name, struct kvs_slice text);
/* Refuses if a credential is missing. */
int setup_folder_check(const struct setup_folder *f);
/* Writes setup.json, and what is derived from it and from the machines. */
int setup_folder_save(struct setup_folder *f);
int derived_write(const struct setup_folder *f);

enum outcome setup_new_run(struct ctl *ctl);
enum outcome setup_bundle_run(struct ctl *ctl);
enum outcome setup_apply_run(struct ctl *ctl);

#endif
