# SPDX-License-Identifier: MIT
kvs_plugin(KIND procedure NAME transfer SOURCES transfer.c NO_INSTALL)
