/* SPDX-License-Identifier: MIT
 *
 * A connection to a server of the Redis protocol; see side.h. No message contains the URL, which
 * may have a password. */
#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <gnutls/gnutls.h>

#include "kvs/url.h"
#include "redis/side.h"

#define READ_BYTES        (256u << 10)
#define PASSWORD_SIZE_MAX 4096u
#define WAIT_MS_DEFAULT   30000u

struct link {
    struct trouble *trouble;
    const char *label;
    int fd, has_spoken;
    gnutls_certificate_credentials_t credentials;
    gnutls_session_t tls; /* or NULL */
    struct kvs_buf in;
    size_t taken;           /* the part of `in` that was returned */
    struct framing framing; /* of what follows that */
};

/* ---- addresses ------------------------------------------------------------------------------- */

int is_address(const char *word)
{
    return kvs_url_split(word).scheme.ptr != NULL;
}

static const char *unescaped(struct ctl *ctl, struct kvs_slice text)
{
    char *out = kvs_arena_calloc(&ctl->arena, text.len + 1);
    size_t len;

    return kvs_percent_decode(text, 0, out, text.len, &len) == 0
               ? out
               : kvs_arena_strdup(&ctl->arena, text);
}

static void find_password(struct trouble *t, struct address *a)
{
    const char *path = option_text(t->ctl, "password-file"), *variable = getenv("REDISCLI_AUTH");
    struct kvs_error err;
    struct kvs_buf b;
    char *text;

    if (path == NULL) {
        a->password =
            a->password != NULL || variable == NULL || *variable == '\0' ? a->password : variable;
        return;
    }
    buf_begin(&b);
    if (kvs_text_read(&b, path, PASSWORD_SIZE_MAX, &err) != 0) {
        trouble_set(t, MISUSED, "--password-file: %s", err.msg);
    }
    text = kvs_arena_strdup(&t->ctl->arena, b.len == 0 ? kvs_slice("", 0) : kvs_buf_slice(&b));
    text[strcspn(text, "\r\n")] = '\0';
    a->password = text;
    kvs_buf_fini(&b);
}

void address_parse(struct trouble *t, const char *url, struct address *ret)
{
    struct ctl *ctl = t->ctl;
    struct kvs_url whole = kvs_url_split(url);
    struct kvs_slice scheme = whole.scheme;
    /* People write passwords with a slash, so the server is split on its own. */
    const char *rest = whole.rest, *at = strrchr(rest, '@'), *colon = strchr(rest, ':');
    struct kvs_url server = at == NULL ? whole : kvs_url_split(at + 1);

    *ret = (struct address){
        .host = kvs_arena_strdup(&ctl->arena, server.host),
        .port = server.port.ptr == NULL ? "6379" : kvs_arena_strdup(&ctl->arena, server.port),
        .db = strlen(server.path) > 1 ? server.path + 1 : NULL};
    ret->has_tls = kvs_slice_eq_str(scheme, "rediss") || kvs_slice_eq_str(scheme, "valkeys");
    ret->label = textf(ctl, "%.*s%s", (int)server.address.len, server.address.ptr,
                       server.port.ptr == NULL ? ":6379" : "");
    if (at != NULL && colon != NULL && colon < at) {
        ret->user = colon == rest ? NULL : unescaped(ctl, kvs_slice(rest, (size_t)(colon - rest)));
        ret->password = unescaped(ctl, kvs_slice(colon + 1, (size_t)(at - colon - 1)));
    }
    find_password(t, ret);
    if (at != NULL && (colon == NULL || colon > at)) { /* for redis-cli, this is the password */
        *(ret->password == NULL ? &ret->password : &ret->user) =
            unescaped(ctl, kvs_slice(rest, (size_t)(at - rest)));
    }
    if ((!ret->has_tls && !kvs_slice_eq_str(scheme, "redis") &&
         !kvs_slice_eq_str(scheme, "valkey")) ||
        *ret->host == '\0' || number_of(kvs_slice_str(ret->port)) - 1 >= UINT16_MAX ||
        (ret->db != NULL && ret->db[strspn(ret->db, "0123456789")] != '\0')) {
        trouble_set(
            t, MISUSED,
            "the address must be redis://[USER@]HOST[:PORT][/DATABASE], or rediss://.. for TLS");
    }
}

/* ---- connecting ------------------------------------------------------------------------------ */

static void lose(struct link *l, const char *why)
{
    l->trouble->is_passing |= l->trouble->how == DONE;
    trouble_set(l->trouble, LATER, "%s %s: %s%s",
                l->has_spoken ? "lost the connection to" : "cannot reach", l->label, why,
                l->has_spoken || l->fd < 0 ? ""
                : l->tls == NULL           ? ". If it uses TLS, write rediss://"
                                 : ". Check that it uses TLS, and whether it needs --redis-cert");
}

static const char *os_text(int error)
{
    return error == EAGAIN || error == EINPROGRESS ? "no response in time" : strerror(error);
}

static void connect_to(struct link *l, const struct address *a)
{
    uint64_t ms = option_number(l->trouble->ctl, "timeout", WAIT_MS_DEFAULT);
    const struct timeval wait = {(time_t)(ms / 1000), (suseconds_t)(ms % 1000 * 1000)};
    struct addrinfo *all = NULL;
    int rc = getaddrinfo(a->host, a->port, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &all);
    const char *why = gai_strerror(rc);

    for (const struct addrinfo *i = all; i != NULL && l->fd < 0; i = i->ai_next) {
        int fd = socket(i->ai_family, i->ai_socktype | SOCK_CLOEXEC, 0);

        if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &wait, sizeof wait) == 0 &&
            setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &wait, sizeof wait) == 0 &&
            setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) == 0 &&
            connect(fd, i->ai_addr, i->ai_addrlen) == 0) {
            l->fd = fd;
            break;
        }
        why = os_text(errno);
        if (fd >= 0) {
            (void)close(fd);
        }
    }
    if (all != NULL) {
        freeaddrinfo(all);
    }
    if (l->fd < 0) {
        lose(l, why);
    }
}

static void load_certificates(struct link *l)
{
    const struct ctl *ctl = l->trouble->ctl;
    const char *ca = option_text(ctl, "redis-ca"), *cert = option_text(ctl, "redis-cert");
    const char *key = option_text(ctl, "redis-key");

    need_memory(gnutls_certificate_allocate_credentials(&l->credentials) == 0);
    if (ca == NULL) {
        (void)gnutls_certificate_set_x509_system_trust(l->credentials); /* or the handshake fails */
    } else if (gnutls_certificate_set_x509_trust_file(l->credentials, ca, GNUTLS_X509_FMT_PEM) <=
               0) {
        trouble_set(l->trouble, MISUSED, "--redis-ca: no certificate can be read from '%s'", ca);
    }
    if (cert != NULL &&
        gnutls_certificate_set_x509_key_file(l->credentials, cert, key != NULL ? key : cert,
                                             GNUTLS_X509_FMT_PEM) < 0) {
        trouble_set(l->trouble, MISUSED, "--redis-cert: '%s' and its key cannot be read", cert);
    }
}

static void shake_hands(struct link *l, const char *host)
{
    struct in6_addr number;
    int rc;

    need_memory(gnutls_init(&l->tls, GNUTLS_CLIENT) == 0 &&
                gnutls_set_default_priority(l->tls) == 0 &&
                gnutls_credentials_set(l->tls, GNUTLS_CRD_CERTIFICATE, l->credentials) == 0);
    if (inet_pton(AF_INET, host, &number) != 1 && inet_pton(AF_INET6, host, &number) != 1) {
        (void)gnutls_server_name_set(l->tls, GNUTLS_NAME_DNS, host, strlen(host));
    }
    gnutls_session_set_verify_cert(l->tls, host, 0);
    gnutls_transport_set_int(l->tls, l->fd);
    do {
        rc = gnutls_handshake(l->tls);
    } while (rc == GNUTLS_E_INTERRUPTED && !interrupted);
    if (rc == GNUTLS_E_CERTIFICATE_VERIFICATION_ERROR) {
        trouble_set(l->trouble, DENIED,
                    "the certificate of %s is not trusted, or is not for that name. For a private "
                    "CA, add --redis-ca FILE",
                    l->label);
    } else if (rc < 0) {
        lose(l, rc == GNUTLS_E_AGAIN ? os_text(EAGAIN) : gnutls_strerror(rc));
    }
}

static void log_in(struct link *l, const struct address *a)
{
    struct commands c = {.count = 0};
    struct kvs_slice replies;
    struct reply r;

    buf_begin(&c.bytes);
    if (a->password == NULL) {
        commands_add(&c, "PING", NULL);
    } else if (a->user == NULL) {
        commands_add(&c, "AUTH ?", WORDS(kvs_slice_str(a->password)));
    } else {
        commands_add(&c, "AUTH ? ?", WORDS(kvs_slice_str(a->user), kvs_slice_str(a->password)));
    }
    link_send(l, &c);
    replies = link_receive(l, 1, 1);
    r = reply_next(&replies);
    if (reply_says(r, "NOAUTH")) {
        trouble_set(l->trouble, DENIED,
                    "%s needs a password: set REDISCLI_AUTH, or add --password-file FILE",
                    l->label);
    } else if (reply_says(r, "max number of clients") || reply_says(r, "protected mode")) {
        l->trouble->is_passing = 1;
        trouble_set(l->trouble, LATER, "%s refused the connection: %.*s", l->label, (int)r.text.len,
                    r.text.ptr);
    } else if (r.type == '-' && a->password != NULL) {
        trouble_set(l->trouble, DENIED, "%s refused the password: %.*s", l->label, (int)r.text.len,
                    r.text.ptr);
    }
    kvs_buf_fini(&c.bytes);
}

struct link *link_open(struct trouble *t, const struct address *a)
{
    struct link *l = kvs_xcalloc(&ctl_heap, &ctl_memory, sizeof *l);

    *l = (struct link){.trouble = t, .label = a->label, .fd = -1};
    buf_begin(&l->in);
    if (a->has_tls) {
        load_certificates(l);
    }
    if (is_fine(t)) {
        connect_to(l, a);
    }
    if (is_fine(t) && a->has_tls) {
        shake_hands(l, a->host);
    }
    log_in(l, a);
    if (!is_fine(t)) {
        link_close(l);
        return NULL;
    }
    return l;
}

void link_close(struct link *l)
{
    if (l == NULL) {
        return;
    }
    if (l->tls != NULL) {
        gnutls_deinit(l->tls);
    }
    if (l->credentials != NULL) {
        gnutls_certificate_free_credentials(l->credentials);
    }
    if (l->fd >= 0) {
        (void)close(l->fd);
    }
    kvs_buf_fini(&l->in);
    kvs_free(&ctl_heap, &ctl_memory, l, sizeof *l);
}

/* ---- bytes ----------------------------------------------------------------------------------- */

/* Takes the result of a transfer, and returns its number of bytes. */
static size_t transferred(struct link *l, ssize_t n)
{
    int error = errno;

    if (n > 0) {
        return (size_t)n;
    }
    if (n == 0) {
        lose(l, "it has closed the connection");
    } else if (l->tls == NULL ? error != EINTR : n == GNUTLS_E_AGAIN && error == EAGAIN) {
        lose(l, os_text(error));
    } else if (l->tls != NULL && gnutls_error_is_fatal((int)n)) {
        lose(l, gnutls_strerror((int)n));
    }
    return 0;
}

void link_send(struct link *l, const struct commands *c)
{
    for (size_t at = 0; at < c->bytes.len && is_fine(l->trouble);) {
        const char *from = c->bytes.ptr + at;
        size_t len = c->bytes.len - at;

        errno = 0;
        at += transferred(l, l->tls != NULL ? gnutls_record_send(l->tls, from, len)
                                            : send(l->fd, from, len, MSG_NOSIGNAL));
    }
}

static int has_arrived(const struct link *l)
{
    return (l->tls != NULL && gnutls_record_check_pending(l->tls) > 0) ||
           poll(&(struct pollfd){.fd = l->fd, .events = POLLIN}, 1, 0) > 0;
}

struct kvs_slice link_receive(struct link *l, size_t count, int waits)
{
    l->framing.missing = l->framing.at == 0 ? count : l->framing.missing;
    while (is_fine(l->trouble)) {
        struct kvs_slice rest = l->in.len == 0
                                    ? kvs_slice("", 0)
                                    : kvs_slice(l->in.ptr + l->taken, l->in.len - l->taken);
        int rc = framing_advance(&l->framing, rest);
        char *to;

        if (rc > 0) {
            rest.len = l->framing.at;
            l->taken += rest.len;
            l->framing.at = 0;
            l->has_spoken = 1;
            return rest;
        }
        if (rc < 0) {
            trouble_set(l->trouble, REFUSED, "%s does not speak the protocol of Redis", l->label);
        }
        if (rc < 0 || (!waits && !has_arrived(l))) {
            break;
        }
        if (l->taken > 0) {
            kvs_buf_drop(&l->in, l->taken);
            l->taken = 0;
        }
        to = buf_room(&l->in, READ_BYTES);
        errno = 0;
        l->in.len += transferred(l, l->tls != NULL ? gnutls_record_recv(l->tls, to, READ_BYTES)
                                                   : recv(l->fd, to, READ_BYTES, 0));
    }
    return kvs_slice("", 0);
}
