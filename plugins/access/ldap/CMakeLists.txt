# SPDX-License-Identifier: MIT
if(LDAP_FOUND)
  kvs_plugin(KIND access NAME ldap SOURCES ldap.c LIBS PkgConfig::LDAP)
endif()
