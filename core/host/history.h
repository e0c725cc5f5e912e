/* SPDX-License-Identifier: MIT
 *
 * GET /v1/history: past metrics of this server; see builtin/recorder.h. */
#ifndef KVS_CORE_HISTORY_H
#define KVS_CORE_HISTORY_H

#include "kvs/service.h"

extern const struct kvs_service_ops kvs__history_ops;

/* Starts recording, and measuring the disk of `data_dir`, which stays borrowed. The main thread
 * calls this once that directory is open. If the file with the history cannot be opened, a warning
 * is logged, and the server runs without history. */
void kvs__history_start(const char *data_dir);
/* Reads the metrics if the next reading is due. The main thread calls it at least once a second. */
void kvs__history_pulse(void);
void kvs__history_stop(void); /* after the last request */
/* Reports the keys of its file. Blocks; any thread. */
int kvs__history_report(struct kvs_rekey *rekey, struct kvs_error *err);

#endif
