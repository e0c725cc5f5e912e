# SPDX-License-Identifier: MIT
kvs_plugin(KIND index NAME btree SOURCES btree.c node.c read.c)
