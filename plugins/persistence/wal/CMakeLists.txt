# SPDX-License-Identifier: MIT
kvs_plugin(KIND persistence NAME wal SOURCES wal.c writer.c sync.c segment.c history.c recover.c frames.c sectors.c
  snapshot.c snapshot_read.c drop.c runs.c detail.c read.c inherit.c truncate.c blob.c manifest.c
  damage.c remains.c scrub.c stored.c rekey.c compact.c
  LIBS kvshash)
