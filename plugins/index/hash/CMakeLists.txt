# SPDX-License-Identifier: MIT
kvs_plugin(KIND index NAME hash SOURCES hash.c LIBS PkgConfig::XXHASH)
