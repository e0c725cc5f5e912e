/* SPDX-License-Identifier: MIT
 *
 * Measures the archive, for the status. That lists every file, so it is done in slices, and takes
 * at most a thousandth of the time. */
#include "backup.h"

#define PAUSE_FACTOR 1000u
#define PAUSE_TURNS  4u /* the shortest pause, in units of changes_every */

void size_step(struct archiver *a, uint64_t deadline_ns)
{
    struct size *s = &a->size;
    uint64_t begin_ns = kvs_mono_ns(a->host);
    struct kvs_error ignored; /* the other jobs report a store that fails */
    int rc;

    if (begin_ns < s->due_ns) {
        return;
    }
    do {
        rc = store_measure(a->store, ARCHIVE_TABLES, &s->cursor, &s->sum_bytes, &ignored);
    } while (rc == 0 && s->cursor.len > 0 && !is_stopped(a) && kvs_mono_ns(a->host) < deadline_ns);
    s->spent_ns += kvs_mono_ns(a->host) - begin_ns;
    if (rc != 0 || s->cursor.len == 0) {
        a->outcome.bytes = rc == 0 ? s->sum_bytes : a->outcome.bytes;
        s->due_ns = ns_after(a, PAUSE_TURNS * a->conf->changes_every_ms) +
                    (rc == 0 ? PAUSE_FACTOR * s->spent_ns : 0);
        s->sum_bytes = s->spent_ns = 0;
        kvs_buf_fini(&s->cursor);
    }
}
