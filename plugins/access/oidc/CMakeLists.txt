# SPDX-License-Identifier: MIT
if(JOSE_FOUND)
  kvs_plugin(KIND access NAME oidc SOURCES oidc.c jwt.c issuer.c
    LIBS PkgConfig::JOSE PkgConfig::JANSSON PkgConfig::CURL)
endif()
