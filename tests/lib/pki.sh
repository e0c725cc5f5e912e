# SPDX-License-Identifier: MIT
# shellcheck shell=bash
#
# For tests of TLS: certificate authorities and certificates in a directory.
#
#   pki_authority DIR NAME                    NAME.pem, NAME.key
#   pki_certificate DIR NAME SIGNER [NAMES]   the same, signed, for localhost and 127.0.0.1, or DNS:kvs,..
#   pki_mutual DIR PLUGIN                     everything for a server that requires client certificates: `server` and
#                                             `client` are signed by `ca`, `stranger` by `other`. $tls has the
#                                             arguments of kvsd for a plugin such as transport.grpc

pki_openssl() {
    openssl "$@" 2>"$pki_dir/openssl.log" || {
        cat "$pki_dir/openssl.log" >&2
        return 1
    }
}

pki_authority() {
    pki_dir=$1
    pki_openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 \
        -addext keyUsage=critical,keyCertSign \
        -subj "/CN=$2" -keyout "$1/$2.key" -out "$1/$2.pem"
}

pki_certificate() {
    pki_dir=$1
    printf 'subjectAltName=%s\n' "${4:-DNS:localhost,IP:127.0.0.1}" >"$1/names"
    pki_openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$2" \
        -keyout "$1/$2.key" -out "$1/$2.csr"
    pki_openssl x509 -req -in "$1/$2.csr" -CA "$1/$3.pem" -CAkey "$1/$3.key" -CAcreateserial \
        -days 2 -extfile "$1/names" -out "$1/$2.pem"
}

pki_mutual() {
    local option
    pki_authority "$1" ca
    pki_authority "$1" other
    pki_certificate "$1" server ca
    pki_certificate "$1" client ca
    pki_certificate "$1" stranger other
    tls=()
    for option in certificate=server.pem key=server.key client_ca=ca.pem; do
        tls+=(--set "plugins.$2.tls.${option%=*}=$1/${option#*=}")
    done
}
