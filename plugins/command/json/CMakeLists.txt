# SPDX-License-Identifier: MIT
kvs_plugin(KIND command NAME json
  SOURCES arrays.c compare.c document.c get.c job.c json.c parse.c path.c reads.c scalars.c scan.c
          select.c set.c text.c)
