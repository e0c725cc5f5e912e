# SPDX-License-Identifier: MIT
kvs_plugin(KIND command NAME json LIBS kvs-json
  SOURCES arrays.c command.c document.c get.c json.c reads.c scalars.c set.c)
