# SPDX-License-Identifier: MIT
if(LDAP_FOUND)
  kvs_plugin(KIND access NAME ldap SOURCES deadline.c ldap.c servers.c watch.c LIBS PkgConfig::LDAP)
endif()
