/* SPDX-License-Identifier: MIT
 *
 * See probe.h. */
#include "frame/probe.h"
#include "kvs/url.h"

#include <curl/curl.h>
#include <gnutls/x509.h>
#include <time.h>

#define PROBE_MS      3000L
#define BODY_SIZE_MAX (1u << 20)
#define PEM_LABEL     "Cert:"

static CURL *easy_new(const char *url)
{
    CURL *easy = curl_easy_init();

    need_memory(easy != NULL);
    (void)curl_easy_setopt(easy, CURLOPT_URL, url);
    (void)curl_easy_setopt(easy, CURLOPT_NOPROXY, "*");
    (void)curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
    (void)curl_easy_setopt(easy, CURLOPT_TIMEOUT_MS, PROBE_MS);
    return easy;
}

/* ---- certificates ---------------------------------------------------------------------------- */

/* `host` is NULL for the certificate of a CA. */
static const char *flaw_of(struct ctl *ctl, gnutls_x509_crt_t c, const char *host)
{
    const char *whose = host != NULL ? "The certificate of the server" : "A certificate of its CA";
    time_t begins = gnutls_x509_crt_get_activation_time(c);
    time_t ends = gnutls_x509_crt_get_expiration_time(c);

    if (ends < time(NULL)) {
        return textf(ctl, "%s has expired (%s). Renew it, or correct the clock of this machine.",
                     whose, time_text(ctl, (uint64_t)ends * 1000));
    }
    if (begins > time(NULL)) {
        return textf(ctl, "%s is not valid yet (until %s). Check the clock of this machine.", whose,
                     time_text(ctl, (uint64_t)begins * 1000));
    }
    if (host != NULL && !gnutls_x509_crt_check_hostname(c, host)) {
        return textf(ctl, "%s is not valid for the name %s. Use a name that it has.", whose, host);
    }
    return NULL;
}

/* Returns NULL if these facts have no certificate. */
static gnutls_x509_crt_t certificate_new(const struct curl_slist *facts)
{
    gnutls_x509_crt_t c;
    gnutls_datum_t pem;

    while (facts != NULL && strncmp(facts->data, PEM_LABEL, strlen(PEM_LABEL)) != 0) {
        facts = facts->next;
    }
    if (facts == NULL || gnutls_x509_crt_init(&c) < 0) {
        return NULL;
    }
    pem.data = (unsigned char *)facts->data + strlen(PEM_LABEL);
    pem.size = (unsigned)(strlen(facts->data) - strlen(PEM_LABEL));
    if (gnutls_x509_crt_import(c, &pem, GNUTLS_X509_FMT_PEM) != 0) {
        gnutls_x509_crt_deinit(c);
        return NULL;
    }
    return c;
}

static gnutls_x509_trust_list_t trust_list_new(const struct ctl *ctl)
{
    gnutls_x509_trust_list_t trusted = NULL;

    need_memory(gnutls_x509_trust_list_init(&trusted, 0) == 0);
    /* If they cannot be read, no issuer is known. */
    if (ctl->ca_file == NULL) {
        (void)gnutls_x509_trust_list_add_system_trust(trusted, 0, 0);
    } else {
        (void)gnutls_x509_trust_list_add_trust_file(trusted, ctl->ca_file, NULL,
                                                    GNUTLS_X509_FMT_PEM, 0, 0);
    }
    return trusted;
}

static const char *issuer_name(struct ctl *ctl, gnutls_x509_crt_t c)
{
    char name[256] = "";

    if (gnutls_x509_crt_get_issuer_dn(c, name, &(size_t){sizeof name}) < 0) {
        return "";
    }
    return shown(ctl, textf(ctl, "%s", name));
}

/* Follows the chain until a trusted CA has issued a link. */
static struct probed chain_judge(struct ctl *ctl, const struct curl_certinfo *chain,
                                 const char *host)
{
    gnutls_x509_trust_list_t trusted = trust_list_new(ctl);
    struct probed found = {0};
    int is_anchored = 0;

    for (int i = 0; i < chain->num_of_certs && found.flaw == NULL && !is_anchored; i++) {
        gnutls_x509_crt_t c = certificate_new(chain->certinfo[i]), issuer;

        if (c == NULL) {
            continue;
        }
        found.flaw = flaw_of(ctl, c, i == 0 ? host : NULL);
        is_anchored =
            gnutls_x509_trust_list_get_issuer(trusted, c, &issuer, GNUTLS_TL_GET_COPY) == 0;
        found.unknown_issuer = is_anchored ? NULL : issuer_name(ctl, c);
        if (is_anchored) {
            found.flaw = found.flaw != NULL ? found.flaw : flaw_of(ctl, issuer, NULL);
            gnutls_x509_crt_deinit(issuer);
        }
        gnutls_x509_crt_deinit(c);
    }
    gnutls_x509_trust_list_deinit(trusted, 1);
    return found;
}

struct probed probe_certificate(struct ctl *ctl, const char *url)
{
    struct curl_certinfo *chain = NULL;
    struct probed found = {0};
    CURL *easy;

    if (url == NULL || strncmp(url, "https://", strlen("https://")) != 0) {
        return found;
    }
    easy = easy_new(url);
    /* The connection ends after the handshake, so nothing is entrusted to this server. */
    (void)curl_easy_setopt(easy, CURLOPT_CONNECT_ONLY, 1L);
    (void)curl_easy_setopt(easy, CURLOPT_SSL_VERIFYPEER, 0L);
    (void)curl_easy_setopt(easy, CURLOPT_SSL_VERIFYHOST, 0L);
    (void)curl_easy_setopt(easy, CURLOPT_CERTINFO, 1L);
    if (curl_easy_perform(easy) == CURLE_OK) {
        (void)curl_easy_getinfo(easy, CURLINFO_CERTINFO, &chain);
    }
    if (chain != NULL) {
        found = chain_judge(ctl, chain, kvs_arena_strdup(&ctl->arena, kvs_url_split(url).host));
    }
    curl_easy_cleanup(easy);
    return found;
}

/* ---- requests -------------------------------------------------------------------------------- */

static size_t on_bytes(char *bytes, size_t size, size_t count, void *arg)
{
    struct kvs_buf *body = arg;

    kvs_buf_append(body, bytes, size * count);
    return body->len > BODY_SIZE_MAX ? 0 : size * count;
}

long probe_get(struct ctl *ctl, const char *url, const char *address, const char *ca_file,
               const char **ret_text)
{
    struct curl_slist *detour = NULL;
    char why[CURL_ERROR_SIZE] = "";
    CURL *easy = easy_new(url);
    struct kvs_buf body;
    long status = 0;
    CURLcode code;

    if (address != NULL) {
        int is_v6 = strchr(address, ':') != NULL;

        detour = curl_slist_append(NULL, textf(ctl, is_v6 ? "::[%s]:" : "::%s:", address));
        need_memory(detour != NULL);
    }
    kvs_buf_init(&body, &ctl_heap, &ctl_memory);
    (void)curl_easy_setopt(easy, CURLOPT_CONNECT_TO, detour);
    (void)curl_easy_setopt(easy, CURLOPT_CAINFO, ca_file);
    (void)curl_easy_setopt(easy, CURLOPT_CAPATH, NULL);
    (void)curl_easy_setopt(easy, CURLOPT_ERRORBUFFER, why);
    (void)curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_bytes);
    (void)curl_easy_setopt(easy, CURLOPT_WRITEDATA, &body);
    code = curl_easy_perform(easy);
    if (code == CURLE_OK) {
        (void)curl_easy_getinfo(easy, CURLINFO_RESPONSE_CODE, &status);
        *ret_text = textf(ctl, "%.*s", (int)body.len, body.len == 0 ? "" : body.ptr);
    } else {
        *ret_text = textf(ctl, "%s", why[0] != '\0' ? why : curl_easy_strerror(code));
    }
    curl_easy_cleanup(easy);
    curl_slist_free_all(detour);
    kvs_buf_fini(&body);
    return status;
}
