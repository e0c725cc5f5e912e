# SPDX-License-Identifier: MIT
target_sources(kvs-core PRIVATE access.c conf.c tokens.c rate.c audit.c plugins.c trail.c
  grants.c rights.c identity.c pass.c sites.c proxies.c guesses.c renewals.c places.c frozen.c objects.c)
target_link_libraries(kvs-core PUBLIC kvs-restrictions PRIVATE PkgConfig::SODIUM kvs-download)
