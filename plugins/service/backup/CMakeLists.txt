# SPDX-License-Identifier: MIT
kvs_plugin(KIND service NAME backup LIBS kvs-archive kvs-encodings PkgConfig::CURL Threads::Threads
  SOURCES backup.c schedule.c turn.c changes.c copy.c prune.c audit.c keys.c setup.c size.c ask.c
    crew.c shared.c sharing.c verify.c outcome.c)
