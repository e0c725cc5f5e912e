/* SPDX-License-Identifier: MIT
 *
 * Connects to the servers of the directory; see directory.h. A server is an address of one of the
 * URLs. The one that has worked last is tried first.
 *
 * libldap either limits the time of a handshake, or tries the other addresses of a name. So it
 * gets a socket that is already connected. */
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openldap.h>
#include <poll.h>
#include <stdio.h>
#include <sys/time.h>
#include <unistd.h>

#include "directory.h"
#include "kvs/batch.h"

#define HASTY_MS    1500   /* to connect, and for TLS, if there is another server to try */
#define SEARCH_MS   12000u /* for a server that works */
#define USE_MS      30000u /* for all steps of a sign-in at one server */
#define ADDRESS_MAX 16u    /* of one URL */
#define URL_SIZE    1001u
#define SEPARATORS  " ,"

struct visit {
    struct directory *directory;
    int (*use)(void *arg, LDAP *ld, struct kvs_error *err); /* NULL: it only connects */
    void *arg;
    uint32_t url_index, has_more_urls;
    uint64_t until_ms; /* no further server is tried after that */
    char url[URL_SIZE];
};

/* Returns 0 if there are not so many. */
static int url_get(const char *urls, uint32_t index, char ret[URL_SIZE])
{
    for (urls += strspn(urls, SEPARATORS); index > 0; index--) {
        urls += strcspn(urls, SEPARATORS);
        urls += strspn(urls, SEPARATORS);
    }
    return snprintf(ret, URL_SIZE, "%.*s", (int)strcspn(urls, SEPARATORS), urls) > 0;
}

int servers_check(const char *urls, struct kvs_error *err)
{
    char url[URL_SIZE];

    for (uint32_t i = 0; url_get(urls, i, url) || i == 0; i++) {
        if (strncmp(url, "ldaps://", 8) != 0 && strncmp(url, "ldap://", 7) != 0) {
            return kvs_err(
                err, KVS_EINVAL,
                "url: expected URLs such as ldaps://ldap.example.org, separated by spaces");
        }
    }
    return 0;
}

/* ---- one server ------------------------------------------------------------------------------ */

static int options_set(LDAP *ld, const struct ldap_conf *conf, int timeout_ms)
{
    const int version = LDAP_VERSION3, demand = LDAP_OPT_X_TLS_HARD, is_server = 0;
    const int oldest = conf->min_version == TLS_MIN_1_0 ? LDAP_OPT_X_TLS_PROTOCOL_TLS1_0
                                                        : LDAP_OPT_X_TLS_PROTOCOL_TLS1_2;
    const struct timeval timeout = {timeout_ms / 1000, timeout_ms % 1000 * 1000L};
    char *system_ca = NULL;
    int failed;

    /* A context of its own does not inherit this from ldap.conf. */
    (void)ldap_get_option(NULL, LDAP_OPT_X_TLS_CACERTFILE, &system_ca);
    failed = ldap_set_option(ld, LDAP_OPT_PROTOCOL_VERSION, &version) != 0 ||
             ldap_set_option(ld, LDAP_OPT_REFERRALS, LDAP_OPT_OFF) != 0 ||
             ldap_set_option(ld, LDAP_OPT_RESTART, LDAP_OPT_ON) != 0 ||
             /* Only then does the timeout also limit the handshake. */
             ldap_set_option(ld, LDAP_OPT_CONNECT_ASYNC, LDAP_OPT_ON) != 0 ||
             ldap_set_option(ld, LDAP_OPT_NETWORK_TIMEOUT, &timeout) != 0 ||
             ldap_set_option(ld, LDAP_OPT_TIMEOUT, &timeout) != 0 ||
             ldap_set_option(ld, LDAP_OPT_X_TLS_REQUIRE_CERT, &demand) != 0 ||
             ldap_set_option(ld, LDAP_OPT_X_TLS_PROTOCOL_MIN, &oldest) != 0 ||
             ldap_set_option(ld, LDAP_OPT_X_TLS_CACERTFILE,
                             conf->ca_file[0] != '\0' ? conf->ca_file : system_ca) != 0 ||
             ldap_set_option(ld, LDAP_OPT_X_TLS_NEWCTX, &is_server) != 0;
    ldap_memfree(system_ca);
    return failed;
}

/* Returns 0 or an errno. */
static int socket_connect(int fd, const struct addrinfo *to, int timeout_ms)
{
    struct pollfd wait = {.fd = fd, .events = POLLOUT};
    int reason = ETIMEDOUT;

    if (connect(fd, to->ai_addr, to->ai_addrlen) != 0 && errno != EINPROGRESS) {
        return errno;
    }
    if (poll(&wait, 1, timeout_ms) > 0) {
        (void)getsockopt(fd, SOL_SOCKET, SO_ERROR, &reason, &(socklen_t){sizeof reason});
    }
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    return reason;
}

/* With GnuTLS, libldap ignores LDAP_OPT_X_TLS_PROTOCOL_MIN. Names are "TLS1.2" or "TLSv1.2". */
static int has_modern_tls(LDAP *ld)
{
    char *name = NULL;
    int is_modern = ldap_get_option(ld, LDAP_OPT_X_TLS_VERSION, &name) == 0 && name != NULL &&
                    name[0] == 'T' && strcmp(name + strspn(name, "TLSv"), "1.2") >= 0;

    ldap_memfree(name);
    return is_modern;
}

static int server_visit(const struct visit *v, const struct addrinfo *to, int timeout_ms,
                        struct kvs_error *err)
{
    int fd = socket(to->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    int rc = fd < 0 ? errno : socket_connect(fd, to, timeout_ms);
    struct deadline deadline = {v->directory, fd, 0};
    LDAP *ld = NULL;

    if (rc != 0 || ldap_init_fd(fd, LDAP_PROTO_TCP, v->url, &ld) != LDAP_SUCCESS) {
        if (fd >= 0) {
            (void)close(fd);
        }
        (void)kvs_err_os(err, rc != 0 ? rc : ENOMEM, "it is down");
        return KVS_EBUSY;
    }
    rc = options_set(ld, v->directory->conf, timeout_ms) || !deadline_attach(&deadline, ld);
    deadline.at_ms = directory_now_ms(v->directory) + (uint64_t)timeout_ms;
    if (rc != 0) {
        rc = kvs_err(err, KVS_EBUSY, "TLS cannot be set up: check ca_file");
    } else if ((rc = ldap_is_ldaps_url(v->url) ? ldap_install_tls(ld)
                                               : ldap_start_tls_s(ld, NULL, NULL)) != 0) {
        rc = kvs_err(err, KVS_EBUSY, "TLS has failed, or its certificate is not trusted: %s",
                     ldap_err2string(deadline.at_ms == 0 ? LDAP_TIMEOUT : rc));
    } else if (v->directory->conf->min_version != TLS_MIN_1_0 && !has_modern_tls(ld)) {
        rc = kvs_err(err, KVS_EBUSY, "it does not offer TLS 1.2: upgrade it, or see min_version");
    } else if (v->use != NULL) {
        deadline.at_ms = directory_now_ms(v->directory) + USE_MS;
        (void)ldap_set_option(ld, LDAP_OPT_TIMEOUT, &(struct timeval){TIMEOUT_S, 0});
        rc = v->use(v->arg, ld, err);
    }
    (void)ldap_unbind_ext_s(ld, NULL, NULL);
    return rc;
}

/* ---- all of them ----------------------------------------------------------------------------- */

static struct addrinfo *addresses_find(const char *url, struct kvs_error *err)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *all = NULL;
    LDAPURLDesc *parts;
    char port[12];
    int rc;

    if (ldap_url_parse(url, &parts) != 0) {
        (void)kvs_err(err, KVS_EBUSY, "this is not a valid URL");
        return NULL;
    }
    (void)snprintf(port, sizeof port, "%d", parts->lud_port);
    rc = getaddrinfo(parts->lud_host, port, &hints, &all);
    ldap_free_urldesc(parts);
    if (rc != 0) {
        (void)kvs_err(err, KVS_EBUSY, "%s", gai_strerror(rc));
    }
    return rc == 0 ? all : NULL;
}

static uint32_t address_mark(const struct addrinfo *a)
{
    return kvs_crc32c(0, a->ai_addr, a->ai_addrlen);
}

static int has_time(const struct visit *v)
{
    return directory_now_ms(v->directory) < v->until_ms &&
           !__atomic_load_n(&v->directory->is_stopping, __ATOMIC_RELAXED);
}

static int url_visit(const struct visit *v, struct kvs_error *err)
{
    struct directory *d = v->directory;
    struct addrinfo *all = addresses_find(v->url, err), *list[ADDRESS_MAX];
    uint32_t count = 0, first = 0;
    int rc = KVS_EBUSY;

    for (struct addrinfo *a = all; a != NULL && count < ADDRESS_MAX; a = a->ai_next) {
        first =
            address_mark(a) == __atomic_load_n(&d->first_address, __ATOMIC_RELAXED) ? count : first;
        list[count++] = a;
    }
    for (uint32_t i = 0; i < count && rc == KVS_EBUSY && (i == 0 || has_time(v)); i++) {
        const struct addrinfo *a = list[(first + i) % count];

        rc = server_visit(v, a, v->has_more_urls || i + 1 < count ? HASTY_MS : TIMEOUT_S * 1000,
                          err);
        if (rc != KVS_EBUSY && v->use != NULL) {
            __atomic_store_n(&d->first_url, v->url_index, __ATOMIC_RELAXED);
            __atomic_store_n(&d->first_address, address_mark(a), __ATOMIC_RELAXED);
        }
    }
    if (all != NULL) {
        freeaddrinfo(all);
    }
    if (rc == KVS_EBUSY) {
        __atomic_store_n(&d->is_in_doubt, 1, __ATOMIC_RELAXED);
        (void)kvs_err_wrap(err, "the directory %.100s", v->url);
    }
    return rc;
}

/* It goes on after its caller has got a 503, so that the next one finds a server at once. */
int servers_use(struct directory *d, int (*use)(void *arg, LDAP *ld, struct kvs_error *err),
                void *arg, struct kvs_error *err)
{
    struct visit v = {d, use, arg, .until_ms = directory_now_ms(d) + SEARCH_MS};
    uint32_t count = 0, first = __atomic_load_n(&d->first_url, __ATOMIC_RELAXED);
    int rc = KVS_EBUSY;

    while (url_get(d->conf->url, count, v.url)) {
        count++;
    }
    for (uint32_t i = 0; i < count && rc == KVS_EBUSY && (i == 0 || has_time(&v)); i++) {
        v.url_index = (first + i) % count;
        v.has_more_urls = i + 1 < count;
        (void)url_get(d->conf->url, v.url_index, v.url);
        rc = url_visit(&v, err);
    }
    return rc;
}

int servers_reach(struct directory *d, struct kvs_error *err)
{
    struct visit v = {d, .until_ms = UINT64_MAX};
    int rc = 0;

    while (rc == 0 && has_time(&v) && url_get(d->conf->url, v.url_index++, v.url)) {
        rc = url_visit(&v, err);
    }
    return rc;
}
