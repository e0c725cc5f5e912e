# SPDX-License-Identifier: MIT
kvs_plugin(KIND access NAME certificate SOURCES certificate.c LIBS PkgConfig::GNUTLS)
