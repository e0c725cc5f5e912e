# SPDX-License-Identifier: MIT
kvs_plugin(KIND compression NAME zlib SOURCES zlib.c LIBS PkgConfig::ZLIB)
