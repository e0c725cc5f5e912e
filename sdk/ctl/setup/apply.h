/* SPDX-License-Identifier: MIT
 *
 * kvsctl setup apply. apply.c takes these steps; nothing changes before the fifth.
 *
 *   1. target.c    finds the packages or the download, and asks its kvsd for the settings in use
 *   2. role.c      decides whether the server founds the cluster, joins it, or stays what it is
 *   3. draft.c     lets kvsd check the future files, in a temporary folder
 *   4. losses.c    refuses to drop what `apply` has not written, and any key
 *   5. install.c   renames the files into place
 *   6. service.c   starts or reloads the server
 *
 * setup.sums, a JSON object, records the last run:
 *
 *   folder, machine, serial   of its bundle
 *   id, join                  of the server; "" if it has founded the cluster
 *   settings                  the paths in use, for when kvsd cannot read its files any more
 *   files                     for each file that was written, its record; see lines.c
 *   unfinished                the run has not renamed all files; `files` has the former lines, too
 *   finished                  with `unfinished`: the `files` of the last run that has finished
 *   unstarted                 the server still has to be started with these files */
#ifndef CTL_SETUP_APPLY_H
#define CTL_SETUP_APPLY_H

#include "setup/setup.h"

#define SUMS_FILE   "setup.sums"
#define DATA_DIR    "node.data_dir"
#define TOKENS_FILE "node.access.tokens_file"
#define SECRET_FILE "node.access.cluster_secret_file"
#define KEY_FILE    "node.encryption.key_file"
#define KEY_COMMAND "node.encryption.key_command"
#define USERS_FILE  "plugins.service.dashboard.users_file"

/* What a data directory says about its server. */
struct server_data {
    const char *id; /* "": it has never started */
    int has_tables, has_peers;
    pid_t pid; /* 0: it is not running */
};

struct applying {
    struct ctl *ctl;
    const json_t *description;
    const char *machine;
    struct setup_files files; /* to write into etc */

    const char *download;      /* its folder; NULL: the packages */
    const char *download_data; /* KVS_DATA_DIR of its last start */
    const char *etc, *kvsd, *draft;
    uid_t user;  /* of the service */
    gid_t group; /* the same; NO_GROUP for a download */
    json_t *sums;

    int was_joiner;
    json_t *before, *after; /* the settings that have no default value, by their paths */
    struct server_data data;
    const char *id, *join; /* as in setup.sums */
    int needs_start;
    json_t *changed; /* the names of the files that were written or removed */
};

static inline int is_joiner(const struct applying *a)
{
    return *a->join != '\0';
}

/* The NAME of etc/NAME.yaml and of kvs@NAME. */
static inline const char *instance_of(const struct applying *a, int joins)
{
    return joins && a->download == NULL ? "join" : "standalone";
}

/* Whether an earlier run has written this file. */
static inline int was_written(const struct applying *a, const char *name)
{
    return has(json_object_get(a->sums, "files"), name);
}

/* Only the key_command knows which files it reads. */
static inline int may_have_keys(const struct applying *a, const char *name)
{
    return has(a->before, KEY_COMMAND) && strncmp(name, "files/", strlen("files/")) == 0;
}

/* ---- target.c -------------------------------------------------------------------------------- */

/* For a download, root becomes its owner. */
int target_find(struct applying *a);
/* These return whether the program has succeeded, and what it has printed. They print nothing. */
int systemctl_run(const struct applying *a, const char *verb, const char *option, int joins,
                  const char **ret_said);
int kvsd_run(const struct applying *a, const char *etc, int joins, const char *option,
             const char **ret_said);
/* environment.c. Returns the variables of kvs@NAME, by their names. */
json_t *service_environment(const struct applying *a, int joins);
/* Reads what --print-config has printed. */
json_t *settings_parse(struct ctl *ctl, const char *said);
/* Adds what a program has printed to a failure. Returns 0. */
int said_explain(struct ctl *ctl, const char *said);

/* ---- lines.c --------------------------------------------------------------------------------- */

/* In all of these, `name` is that of the file in the bundle. */

struct line_set {
    struct kvs_slice *lines; /* sorted; they point into the text */
    size_t count;
};

struct kvs_slice line_next(struct kvs_slice *text);
/* Empty lines do not count, and neither do the comments among credentials. */
int line_counts(const char *name, struct kvs_slice line);
void line_set_init(struct line_set *set, const char *name, struct kvs_slice text);
void line_set_fini(struct line_set *set);
int line_set_has(const struct line_set *set, struct kvs_slice line);

json_t *record_new(const char *name, struct kvs_slice text);
/* Whether the record of this text would know its lines, and not only the whole. */
int record_would_list(const char *name, struct kvs_slice text);
/* The record may be NULL. */
int record_has_line(const json_t *record, struct kvs_slice line);
int record_has_whole(const json_t *record, struct kvs_slice text);

/* ---- the other steps ------------------------------------------------------------------------- */

int role_choose(struct applying *a);

int draft_begin(struct applying *a);
int draft_check(struct applying *a);
void draft_end(const struct applying *a);
/* Reads a file as it will be after this run. */
int future_read(const struct applying *a, const char *path, struct kvs_slice *ret);
/* A NUL follows the result. */
struct kvs_slice text_replace(struct ctl *ctl, struct kvs_slice text, const char *old,
                              const char *fresh);

/* Refuses a secret that would cut a member off. */
int secret_check(const struct applying *a);
int losses_check(const struct applying *a);
int is_credential(const char *name); /* of a file of the bundle */

int install_files(struct applying *a);
int sums_write(const struct applying *a);

int service_update(struct applying *a);

struct readiness {
    int is_ready;
    const char *why_not;
    const json_t *restart_needed; /* the paths of settings */
};

/* An address of this machine at which the server listens; NULL without --listen. The name of the
 * machine may lead elsewhere here: to 127.0.1.1 on Debian, or to a router that does not pass the
 * machine's own connections back. */
const char *own_address(const struct applying *a);
/* Asks /readyz, with the ca.pem of that folder. Prints nothing. */
struct readiness machine_ask(const struct applying *a, const char *ca_folder, const char *machine);

#endif
