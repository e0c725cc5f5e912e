/* SPDX-License-Identifier: MIT
 *
 * access-ldap: checks names and passwords in a directory.
 *
 *   ldap.c     options, life cycle, and the steps of a sign-in
 *   servers.c  connects to a server of the directory, always with TLS
 *   deadline.c ends the reads and writes of libldap in time
 *   watch.c    tells the status which servers cannot be reached */
#ifndef LDAP_DIRECTORY_H
#define LDAP_DIRECTORY_H

#include <ldap.h>
#include <pthread.h>

#include "kvs/access.h"

#define TIMEOUT_S 4 /* for each step */

enum tls_min { TLS_MIN_AUTO, TLS_MIN_1_0, TLS_MIN_1_2 };

struct ldap_conf {
    const char *url, *ca_file, *base, *filter, *name_attribute, *bind_dn, *bind_password_file;
    const char *group_base, *group_filter;
    int64_t group_depth;
    uint32_t min_version; /* enum tls_min */
};

struct directory {
    const struct kvs_host *host;
    const struct ldap_conf *conf;
    uint32_t first_url, first_address; /* atomic: the server that has worked last */

    struct kvs_queue *queue; /* this block is for watch.c */
    struct kvs_timer *timer;
    struct kvs_work work;
    uint64_t next_look_ms;
    uint32_t is_looking, is_in_doubt, is_stopping; /* atomic */

    pthread_mutex_t lock; /* guards the rest: a password of bind_dn that was refused */
    uint32_t refused_checksum;
    uint64_t refused_ms, pause_ms; /* pause_ms is 0 if there is none */
};

static inline uint64_t directory_now_ms(const struct directory *d)
{
    return kvs_mono_ns(d->host) / 1000000u;
}

/* ---- servers.c: these functions block -------------------------------------------------------- */

int servers_check(const char *urls, struct kvs_error *err);
/* Calls `use` with a connection to one server after the other, while that returns KVS_EBUSY.
 * Returns its last result, or KVS_EBUSY. */
int servers_use(struct directory *d, int (*use)(void *arg, LDAP *ld, struct kvs_error *err),
                void *arg, struct kvs_error *err);
/* Returns 0 if each URL has a server that can be reached. */
int servers_reach(struct directory *d, struct kvs_error *err);

/* ---- deadline.c ------------------------------------------------------------------------------ */

struct deadline {
    const struct directory *directory;
    int fd;
    uint64_t at_ms; /* by directory_now_ms; may be changed */
};

/* From now on, no read or write of this connection lasts beyond the deadline, or for more than
 * TIMEOUT_S. The deadline must outlive the connection. Returns 0 if it has no memory. */
int deadline_attach(struct deadline *deadline, LDAP *ld);

/* ---- watch.c --------------------------------------------------------------------------------- */

int watch_start(void *self, struct kvs_error *err);
void watch_stop(void *self);
void finding_tell(const struct directory *d, const char *name, const char *text,
                  const char *advice);

#endif
