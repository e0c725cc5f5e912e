/* SPDX-License-Identifier: MIT
 *
 * Finds the files of tokens and users; see places.h. */
#include "access/places.h"

#include <glob.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "access/frozen.h"
#include "base/mem.h"
#include "conf/conf.h"

#define DATA_VARIABLE "KVS_DATA_DIR"
#define SERVICES_DATA "/var/lib/kvs" /* as in kvs@.service */

/* What the settings of one server name; "" where they name nothing. */
struct places {
    char data[KVS__PLACE_SIZE], tokens[KVS__PLACE_SIZE], users[KVS__PLACE_SIZE];
};

static void setting_copy(const struct kvs__node *map, const char *name, char ret[KVS__PLACE_SIZE])
{
    const struct kvs__node *node = kvs__conf_opt_node(map, name);
    int is_set = node != NULL && node->kind == KVS__NODE_SCALAR && node->text != NULL;

    (void)snprintf(ret, KVS__PLACE_SIZE, "%s", is_set ? node->text : "");
}

/* `data` is what the service, or `start`, puts into the environment. */
static void places_read(const char *settings, const char *data, struct places *ret)
{
    int is_ours = getenv(DATA_VARIABLE) == NULL && setenv(DATA_VARIABLE, data, 0) == 0;
    struct kvs__conf *c = kvs__conf_load(settings, NULL, 0);
    const struct kvs__node *root = c == NULL ? NULL : kvs__conf_root(c);
    const struct kvs__node *service =
        kvs__node_get(kvs__node_get(kvs__node_get(root, "plugins"), "service"), KVS__USERS_SERVICE);

    setting_copy(root, "node.data_dir", ret->data);
    setting_copy(root, "node.access.tokens_file", ret->tokens);
    setting_copy(service, KVS__USERS_OPTION, ret->users);
    if (service != NULL && ret->users[0] == '\0' && ret->data[0] != '\0') {
        (void)snprintf(ret->users, sizeof ret->users, "%.4000s/users", ret->data);
    }
    kvs__conf_free(c);
    if (is_ours) {
        (void)unsetenv(DATA_VARIABLE);
    }
}

static void places_of_download(const struct download *d, struct places *ret)
{
    char settings[KVS__PLACE_SIZE], data[KVS__PLACE_SIZE];

    (void)snprintf(settings, sizeof settings, "%s/etc/standalone.yaml", d->folder);
    (void)snprintf(data, sizeof data, "%s/data", d->folder);
    places_read(settings, data, ret);
}

void kvs__place_default(const struct download *d, int is_token, char ret[KVS__PLACE_SIZE])
{
    const char *name = is_token ? "tokens" : "users", *named;
    struct places p;

    (void)snprintf(ret, KVS__PLACE_SIZE, KVS_CONFIG_DIR "/%s", name);
    if (d->folder[0] == '\0') {
        return;
    }
    places_of_download(d, &p);
    if (access(p.data, F_OK) != 0 && access(ret, W_OK) == 0) {
        return; /* only the programs of the download are used, with the settings of the machine */
    }
    named = is_token ? p.tokens : p.users;
    if (named[0] == '\0') {
        (void)snprintf(ret, KVS__PLACE_SIZE, "%s/etc/%s", d->folder, name);
        return;
    }
    (void)snprintf(ret, KVS__PLACE_SIZE, "%s", named);
    if (strncmp(named, p.data, strlen(p.data)) == 0) {
        (void)mkdir(p.data, 0750); /* the command reports a folder that is missing */
    }
}

/* Returns whether the server reads this file. Otherwise it adds the one that it reads to `list`. */
static int reads_users(const struct places *p, const char *server, const char *path,
                       struct kvs_buf *list)
{
    char word[DOWNLOAD_WORD_SIZE];
    struct stat a, b;

    if (stat(p->users, &a) == 0 && stat(path, &b) == 0 && a.st_dev == b.st_dev &&
        a.st_ino == b.st_ino) {
        return 1;
    }
    if (p->users[0] != '\0') {
        kvs_buf_printf(list, "  for %s, use --file %s\n", server, download_word(p->users, word));
    }
    return 0;
}

/* The packages have settings for every kind of server. Those that were started have data. */
static int is_read_by_service(const char *path, struct kvs_buf *list)
{
    char data[KVS__PLACE_SIZE], unit[300];
    struct places p;
    glob_t found = {0};
    int is_read = 0;

    (void)glob(KVS_CONFIG_DIR "/*.yaml", 0, NULL, &found); /* there may be none */
    for (size_t i = 0; i < found.gl_pathc; i++) {
        const char *name = found.gl_pathv[i] + sizeof KVS_CONFIG_DIR;
        int len = (int)(strlen(name) - strlen(".yaml"));

        (void)snprintf(data, sizeof data, SERVICES_DATA "/%.*s", len, name);
        (void)snprintf(unit, sizeof unit, "kvs@%.*s", len, name);
        places_read(found.gl_pathv[i], data, &p);
        is_read |= access(p.data, F_OK) == 0 && reads_users(&p, unit, path, list);
    }
    globfree(&found);
    return is_read;
}

static int is_in_unused_data(const struct places *p)
{
    char id[KVS__PLACE_SIZE + 16];

    (void)snprintf(id, sizeof id, "%s/node_id", p->data);
    return strncmp(p->users, p->data, strlen(p->data)) == 0 && access(id, F_OK) != 0;
}

int kvs__place_check_users(const struct download *d, const char *path, int is_named)
{
    struct kvs_buf list;
    struct places p;
    int is_read = 0;

    kvs_buf_init(&list, kvs__mem_host(), &kvs__mem_core);
    if (d->folder[0] != '\0') {
        places_of_download(d, &p);
        is_read = reads_users(&p, "`start`", path, &list);
        if (is_read && !is_named && is_in_unused_data(&p)) {
            (void)fprintf(
                stderr,
                "kvsd user new: no server has used %s yet. If yours runs with " DATA_VARIABLE
                ", repeat this command with it\n",
                p.data);
        }
    }
    is_read = is_read || is_read_by_service(path, &list);
    if (!is_read && (list.len > 0 || !is_named)) {
        (void)fprintf(stderr,
                      "kvsd user new: warning: no server of this installation reads %s until you "
                      "name it in " KVS__USERS_SETTING "\n%.*s",
                      path, (int)list.len, list.len == 0 ? "" : list.ptr);
    }
    kvs_buf_fini(&list);
    return is_read;
}
