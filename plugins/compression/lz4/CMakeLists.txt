# SPDX-License-Identifier: MIT
kvs_plugin(KIND compression NAME lz4 SOURCES lz4.c LIBS PkgConfig::LZ4)
