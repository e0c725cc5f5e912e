/* SPDX-License-Identifier: MIT
 *
 * consensus-raft: the data directory.
 *
 *   consensus/identity    text: format, id of the server that owns the log, instance of this
 *                         directory, cluster, and whether the first start is complete
 *   consensus/peers       text: format, and "id instance" of each initial member it has met
 *   consensus/moved       text; see moved.c
 *   consensus/progress    see progress.c
 *   consensus/log/        the library's segments, snapshots and term files
 *
 * The texts end with a line that has their checksum, except those of 0.4 and before. No other
 * member has them, so each has a copy beside it.
 *
 * The library needs files of its own, so all paths are below host->data_dir.
 *
 * A directory that was copied to another server is rejected: two members with the same log but
 * different ids could both vote. A directory that was wiped gets a new instance, which the peers
 * reject. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../raft_private.h"
#include "kvs/batch.h"
#include "kvs/files.h"

#define DIR_PATH      "consensus"
#define LOG_PATH      "consensus/log"
#define IDENTITY_PATH "consensus/identity"
#define IDENTITY_HEAD "kvs-consensus 2\n"
#define IDENTITY_OLD  "kvs-consensus 1\nid " /* format 1, of a single voter without a network */
#define PEERS_PATH    "consensus/peers"
#define PEERS_HEAD    "kvs-consensus-peers 1\n"
#define CHECK_FORMAT  "#%08" PRIx32 "\n"
#define CHECK_LEN     10u

static int io_error(struct kvs_error *err, const char *what, const char *path)
{
    int code = errno == ENOENT                      ? KVS_ENOTFOUND
               : errno == ENOSPC || errno == EDQUOT ? KVS_ENOSPC
               : errno == EACCES || errno == EPERM  ? KVS_EACCES
                                                    : KVS_EIO;

    return kvs_err(err, code, "cannot %s '%s': %s", what, path, strerror(errno));
}

static const char *path_of(const struct raft_plugin *self, const char *name,
                           char path[RAFT_PATH_SIZE])
{
    (void)snprintf(path, RAFT_PATH_SIZE, "%s/%s", self->host->data_dir, name);
    return path;
}

static int file_read(struct raft_plugin *self, const char *name, char text[RAFT_TEXT_SIZE],
                     struct kvs_error *err)
{
    char path[RAFT_PATH_SIZE];
    int fd = open(path_of(self, name, path), O_RDONLY | O_CLOEXEC);
    ssize_t n;

    if (fd < 0) {
        return io_error(err, "open", path);
    }
    n = read(fd, text, RAFT_TEXT_SIZE - 1);
    (void)close(fd);
    if (n < 0) {
        return io_error(err, "read", path);
    }
    text[n] = '\0';
    return 0;
}

/* Replaces a file atomically, so that a power failure leaves either the old or the new one. */
static int file_write(struct raft_plugin *self, const char *name, const char *text,
                      struct kvs_error *err)
{
    char path[RAFT_PATH_SIZE], final[RAFT_PATH_SIZE], draft[64];
    int fd;

    (void)snprintf(draft, sizeof draft, "%s.new", name);
    (void)path_of(self, name, final);
    fd = open(path_of(self, draft, path), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0640);
    errno = kvs_file_publish(fd, path, final, kvs_slice_str(text), KVS_PUBLISH_REPLACE);
    return errno == 0 ? 0 : io_error(err, "write", path);
}

int raft_text_write(struct raft_plugin *self, const char *name, const char *text,
                    struct kvs_error *err)
{
    char checked[RAFT_TEXT_SIZE + CHECK_LEN], copy[48];
    int rc;

    (void)snprintf(checked, sizeof checked, "%s" CHECK_FORMAT, text,
                   kvs_crc32c(0, text, strlen(text)));
    (void)snprintf(copy, sizeof copy, "%s.copy", name);
    rc = file_write(self, name, checked, err);
    return rc != 0 ? rc : file_write(self, copy, checked, err);
}

/* Removes the last line if it has the right checksum, and returns whether it has. */
static int check_strip(char *text)
{
    size_t len = strlen(text) < CHECK_LEN ? 0 : strlen(text) - CHECK_LEN;
    char line[CHECK_LEN + 1];

    (void)snprintf(line, sizeof line, CHECK_FORMAT, kvs_crc32c(0, text, len));
    if (strcmp(text + len, line) != 0) {
        return 0;
    }
    text[len] = '\0';
    return 1;
}

int raft_text_read(struct raft_plugin *self, const char *name, char text[RAFT_TEXT_SIZE],
                   int *ret_is_checked, struct kvs_error *err)
{
    char other[RAFT_TEXT_SIZE], copy[48];
    int rc = file_read(self, name, text, err), is_good = rc == 0 && check_strip(text), has_copy;

    (void)snprintf(copy, sizeof copy, "%s.copy", name);
    has_copy = file_read(self, copy, other, NULL) == 0 && check_strip(other);
    *ret_is_checked = is_good || has_copy;
    if (!*ret_is_checked || (is_good && has_copy && strcmp(text, other) == 0)) {
        return rc;
    }
    if (!is_good) {
        memcpy(text, other, RAFT_TEXT_SIZE);
    }
    KVS_LOG(self->host, KVS_LOG_WARN, "file_damaged", "file=%s effect='it is written again'",
            is_good ? copy : name);
    return raft_text_write(self, name, text, err);
}

/* ---- identity -------------------------------------------------------------------------------- */

const char *raft_identity_path(const struct raft_plugin *self, char path[RAFT_PATH_SIZE])
{
    return path_of(self, IDENTITY_PATH, path);
}

static int identity_parse(struct raft_plugin *self, const char *text, struct kvs_error *err)
{
    struct raft_identity *identity = &self->identity;
    char id[RAFT_ID_SIZE] = "", state[16] = "member";
    int rc = 0;

    if (strncmp(text, IDENTITY_OLD, sizeof IDENTITY_OLD - 1) == 0) {
        rc = sscanf(text + sizeof IDENTITY_OLD - 1, "%63[^\n]", id) == 1 ? 0 : KVS_EFORMAT;
    } else {
        rc = strncmp(text, IDENTITY_HEAD, sizeof IDENTITY_HEAD - 1) == 0 &&
                     /* NOLINTNEXTLINE(cert-err34-c) */
                     sscanf(text + sizeof IDENTITY_HEAD - 1,
                            "id %63[^\n]\ninstance %" SCNx64 "\ncluster %" SCNx64 "\nstate %15s",
                            id, &identity->instance, &identity->cluster, state) == 4
                 ? 0
                 : KVS_EFORMAT;
    }
    if (rc != 0) {
        return kvs_err(err, KVS_EFORMAT,
                       "'%s/%s' is not an identity file, or was written by a newer version",
                       self->host->data_dir, IDENTITY_PATH);
    }
    if (strcmp(id, self->id) != 0) {
        return kvs_err(err, KVS_ESTATE,
                       "'%s/%s' belongs to node '%s', but this is '%s'. Restore node.id, or use "
                       "another data directory",
                       self->host->data_dir, DIR_PATH, id, self->id);
    }
    identity->formed = strcmp(state, "member") == 0;
    return 0;
}

int raft_data_save(struct raft_plugin *self, struct kvs_error *err)
{
    const struct raft_identity *identity = &self->identity;
    char text[512];

    (void)snprintf(
        text, sizeof text,
        IDENTITY_HEAD "id %s\ninstance %016" PRIx64 "\ncluster %016" PRIx64 "\nstate %s\n",
        self->id, identity->instance, identity->cluster, identity->formed ? "member" : "forming");
    return raft_text_write(self, IDENTITY_PATH, text, err);
}

/* ---- peers ----------------------------------------------------------------------------------- */

static int peers_load(struct raft_plugin *self, struct kvs_error *err)
{
    char text[RAFT_TEXT_SIZE];
    const char *at = text + sizeof PEERS_HEAD - 1;
    int is_checked, rc = raft_text_read(self, PEERS_PATH, text, &is_checked, err), n;

    self->peer_count = 0;
    if (rc == KVS_ENOTFOUND) {
        return 0;
    }
    if (rc == 0 && strncmp(text, PEERS_HEAD, sizeof PEERS_HEAD - 1) != 0) {
        rc = kvs_err(err, KVS_EFORMAT, "'%s/%s' is damaged, or was written by a newer version",
                     self->host->data_dir, PEERS_PATH);
    }
    while (rc == 0 && self->peer_count < RAFT_PEER_MAX) {
        struct raft_peer *p = &self->peers[self->peer_count];

        /* NOLINTNEXTLINE(cert-err34-c) */
        if (sscanf(at, "%63[^ \n] %" SCNx64 "\n%n", p->id, &p->instance, &n) != 2) {
            break;
        }
        at += n;
        self->peer_count++;
    }
    return rc != 0 || is_checked ? rc : raft_text_write(self, PEERS_PATH, text, err);
}

static int peers_save(struct raft_plugin *self, struct kvs_error *err)
{
    char text[RAFT_TEXT_SIZE] = PEERS_HEAD;
    size_t len = sizeof PEERS_HEAD - 1;

    for (uint32_t i = 0; i < self->peer_count; i++) {
        len += (size_t)snprintf(text + len, sizeof text - len, "%s %016" PRIx64 "\n",
                                self->peers[i].id, self->peers[i].instance);
    }
    return raft_text_write(self, PEERS_PATH, text, err);
}

int raft_data_meet(struct raft_plugin *self, const char *id, uint64_t instance,
                   struct kvs_error *err)
{
    int rc;

    for (uint32_t i = 0; i < self->peer_count; i++) {
        if (strcmp(self->peers[i].id, id) != 0) {
            continue;
        }
        if (self->peers[i].instance == instance || !self->forming) {
            return self->peers[i].instance == instance ? 0 : KVS_ECONFLICT;
        }
        /* Until the first start is complete, nothing has been decided, so the peer may start again
         * with an empty directory. */
        self->peers[i].instance = instance;
        return peers_save(self, err);
    }
    if (self->peer_count == RAFT_PEER_MAX) {
        return kvs_err(err, KVS_ETOOMANY, "too many members");
    }
    (void)snprintf(self->peers[self->peer_count].id, RAFT_ID_SIZE, "%s", id);
    self->peers[self->peer_count++].instance = instance;
    rc = peers_save(self, err);
    self->peer_count -= rc != 0;
    return rc;
}

/* ---- opening --------------------------------------------------------------------------------- */

/* Creates a directory and syncs its parent. Otherwise a power failure could remove the directory
 * again. */
static int make_dir(struct raft_plugin *self, const char *name, struct kvs_error *err)
{
    char path[RAFT_PATH_SIZE];

    if (mkdir(path_of(self, name, path), 0750) == 0) {
        errno = kvs_name_sync(path);
        return errno == 0 ? 0 : io_error(err, "sync", path);
    }
    return errno == EEXIST ? 0 : io_error(err, "make directory", path);
}

int raft_data_restore(struct raft_plugin *self, struct kvs_error *err)
{
    int rc = make_dir(self, DIR_PATH, err);

    rc = rc != 0 ? rc : make_dir(self, LOG_PATH, err);
    return rc != 0 ? rc : raft_data_save(self, err);
}

int raft_data_open(struct raft_plugin *self, struct kvs_error *err)
{
    char text[RAFT_TEXT_SIZE];
    int is_checked, rc = make_dir(self, DIR_PATH, err);
    int n = snprintf(self->dir, sizeof self->dir, "%s/" LOG_PATH, self->host->data_dir);

    if (n < 0 || (size_t)n >= sizeof self->dir) {
        return kvs_err(err, KVS_ETOOBIG, "the path of the data directory is too long");
    }
    rc = rc != 0 ? rc : make_dir(self, LOG_PATH, err);
    rc = rc != 0 ? rc : peers_load(self, err);
    if (rc != 0) {
        return rc;
    }
    rc = raft_text_read(self, IDENTITY_PATH, text, &is_checked, err);
    rc = rc != 0 ? rc : identity_parse(self, text, err);
    if (rc != 0 && rc != KVS_ENOTFOUND) {
        return rc;
    }
    if (self->identity.instance != 0) {
        return is_checked ? 0 : raft_data_save(self, err);
    }
    self->host->random(self->host->ctx, &self->identity, 2 * sizeof(uint64_t));
    self->identity.instance |= 1; /* never 0 */
    self->identity.cluster |= 1;
    /* If the identity was in the old format, save it in the new one. */
    return self->identity.formed ? raft_data_save(self, err) : 0;
}
