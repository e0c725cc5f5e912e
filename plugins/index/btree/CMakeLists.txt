# SPDX-License-Identifier: MIT
kvs_plugin(KIND index NAME btree SOURCES btree.c finger.c node.c read.c)
