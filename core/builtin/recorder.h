/* SPDX-License-Identifier: MIT
 *
 * Past metrics, stored on this server's disk: every 2 s for an hour, every minute for a day, every
 * 15 minutes for 30 days. It needs no configuration and no other program, and survives restarts.
 *
 * Gauges and counters are recorded if they have no labels, if their first label is `table`, or if
 * they have only kind="read" or kind="write"; so are all histograms of durations that are not
 * empty. This includes the metrics that plugins declare. A gauge takes one column, a counter one
 * (its rate per second), a histogram three: rate, p50 and p99. A counter of a table takes none
 * while it is 0. Columns are named as in /metrics, followed by a colon and the figure:
 * kvs_storage_items, kvs_wal_write_bytes_total:rate, kvs_request_seconds{method="items.get"}:p99.
 *
 * The file `metrics.history` in the data directory is a series of sheets. The first has the columns
 * of the server, and the others those of tables. A sheet contains the names of its columns and
 * three rings of rows. The time of a row determines its position, so no other state is needed:
 *
 *   0       "kvshist1", u32 columns, u32 0
 *   16      names, NUL-terminated: 160 of 96 bytes, or for tables 128 of 120 bytes
 *   16384   rows of each ring: u64 start in Unix ms, 160 floats (NaN: no value)
 *
 * With a key, a sheet begins with "kvshist2", and its names are in an envelope, since they contain
 * those of tables. They follow a new key with the next reading.
 *
 * If the row at a position has another time than expected, it is an old one: the server was down
 * when it should have been replaced. Such a row counts as empty. A coarse row is recomputed from
 * the finer rows whenever one of them is written. It has the average of rates and the maximum of
 * everything else, so that a peak of two seconds is still visible a month later. Responses combine
 * rows in the same way.
 *
 * Limits: a sheet takes 4 MB of disk and 90 kB of memory, and holds about ten busy tables; there
 * are at most 15. Rows are written without fsync, so after a power failure a chart may have one
 * wrong point. A file in another format is replaced. While writes fail, rows are missing; this is
 * logged once. If no column is free, a metric is not recorded. Columns that were not written for 30
 * days are freed at the next restart, and those of dropped tables as soon as all sheets are full.
 *
 * One thread at a time; host/history.c calls everything on its own queue. */
#ifndef KVS_CORE_RECORDER_H
#define KVS_CORE_RECORDER_H

#include "kvs/encryption.h"

#define KVS__RECORDER_STEP_MS   2000u
#define KVS__RECORDER_POINT_MAX 2000u /* maximum number of points in a response */

struct kvs__recorder;

/* Opens or creates the file. `keys` may be NULL. Returns KVS_ENOMEM, KVS_EIO, KVS_ENOKEY or a code
 * of fs->open. */
int kvs__recorder_open(const struct kvs_fs *fs, const struct kvs_keys *keys, const char *path,
                       struct kvs__recorder **ret, struct kvs_error *err);
void kvs__recorder_close(struct kvs__recorder *r); /* accepts NULL */

/* Reports the keys of a file, which a recorder may be writing meanwhile. Any thread. */
int kvs__recorder_report(const struct kvs_fs *fs, const char *path, struct kvs_rekey *rekey,
                         struct kvs_error *err);

/* Reads all metrics and stores their current values. Rates need two readings, so the first call
 * stores none. */
int kvs__recorder_take(struct kvs__recorder *r, uint64_t now_ms, struct kvs_error *err);

struct kvs__recorder_query {
    uint64_t from_ms, to_ms; /* Unix; to is exclusive */
    uint64_t step_ms;        /* between points */
    /* Prefixes of column names, separated by commas; empty: all except those of tables. */
    struct kvs_slice names;
    const char *tables; /* those that the caller may see; NULL: all */
};

/* Writes {"from":..,"step":..,"figures":{"kvs_storage_items":[12,null,..]}}. Points are at
 * multiples of step, so that the points of several servers have the same times. Returns KVS_EINVAL
 * if there would be more than KVS__RECORDER_POINT_MAX points. */
int kvs__recorder_show(struct kvs__recorder *r, const struct kvs__recorder_query *q,
                       struct kvs_buf *b, struct kvs_error *err);

#endif
