/* SPDX-License-Identifier: MIT
 *
 * service-backup: its settings and life cycle; see README.md. */
#include <stdlib.h>

#include <curl/curl.h>

#include "backup.h"

#define YEARS_MS (3650LL * 86400000)

const struct kvs_mem_tag backup_memory = {"backup.files"};

#define AT(field) offsetof(struct backup_conf, field)

static const char *const STYLES[] = {"auto", "path", "host", NULL};

static const struct kvs_opt OPTIONS[] = {
    {"to", KVS_OPT_STR, KVS_OPT_REQUIRED, NULL, 1, 1000, AT(store.where), NULL,
     "Where the archive is: the absolute path of a folder, or s3://BUCKET/PREFIX."},
    {"tables", KVS_OPT_LIST, KVS_OPT_COMMAS, NULL, 0, 0, AT(tables), NULL,
     "Tables to archive, as names or patterns such as orders-*. Default: all."},
    {"every", KVS_OPT_DURATION, 0, "24h", 100, YEARS_MS, AT(every_ms), NULL,
     "Time between full backups of a table. A restore reads the changes since the last one."},
    {"changes_every", KVS_OPT_DURATION, 0, "5s", 10, 86400000, AT(changes_every_ms), NULL,
     "How often changes are archived. If the cluster is lost, so are those of about this time."},
    {"backup_after", KVS_OPT_BYTES, 0, "192MiB", 1024, INT64_C(1) << 50, AT(tail_bytes), NULL,
     "A table also gets a backup when its archived changes exceed this, and four times the last."},
    {"verify_per_day", KVS_OPT_BYTES, 0, "1GiB", 0, INT64_C(1) << 50, AT(verify_bytes), NULL,
     "How much is read again each day, to find damage. 0: only new files are read, once."},
    {"keep", KVS_OPT_DURATION, 0, "14d", 100, YEARS_MS, AT(keep_ms), NULL,
     "How far back tables can be restored, including deleted ones."},
    {"late_after", KVS_OPT_DURATION, 0, "5m", 100, YEARS_MS, AT(late_after_ms), NULL,
     "The cluster is degraded if the archive is further behind than this."},
    {"endpoint", KVS_OPT_STR, 0, NULL, 0, 1000, AT(store.endpoint), NULL,
     "S3: URL of the storage, such as https://s3.example.org. Default: AWS_ENDPOINT_URL."},
    {"region", KVS_OPT_STR, 0, NULL, 0, 64, AT(store.region), NULL,
     "S3: region of the bucket. Default: AWS_REGION, or us-east-1."},
    {"style", KVS_OPT_ENUM, 0, "auto", 0, 0, AT(store.addressing), STYLES,
     "S3: whether the bucket is part of the path or of the host name. auto: host for Amazon S3."},
    {"credentials_file", KVS_OPT_STR, 0, NULL, 0, 4000, AT(store.credentials_file), NULL,
     "S3: file with the lines `aws_access_key_id = ..` and `aws_secret_access_key = ..`; read "
     "again when they are refused. Without any keys, the role in AWS_ROLE_ARN is used."},
    {"access_key_id", KVS_OPT_STR, 0, NULL, 0, 255, AT(store.access_key_id), NULL,
     "S3: the access key, instead of credentials_file. Default: AWS_ACCESS_KEY_ID."},
    {"secret_access_key", KVS_OPT_STR, KVS_OPT_SECRET, NULL, 0, 255, AT(store.secret_access_key),
     NULL, "S3: its secret. Default: AWS_SECRET_ACCESS_KEY."},
    {"ca_file", KVS_OPT_STR, 0, NULL, 0, 4000, AT(store.ca_file), NULL,
     "S3: CA certificate file (PEM) for the endpoint. Default: AWS_CA_BUNDLE, or the system's."},
    KVS_OPTS_END,
};

#define MISPLACED                                                                                  \
    "this is a storage server: move plugins.service.backup to the settings of the metadata "       \
    "servers"

static void backup_review(const void *conf, const struct kvs_review *r)
{
    (void)conf;
    if (r->plugin(r->ctx, KVS_KIND_CONSENSUS, NULL) == NULL &&
        r->plugin(r->ctx, KVS_KIND_SERVICE, "storage") != NULL) {
        r->object(r->ctx, KVS_VERDICT_REFUSED, MISPLACED);
    }
}

static int backup_check(const void *conf_, struct kvs_error *err)
{
    const struct backup_conf *conf = conf_;
    int rc = store_check(&conf->store, err);

    if (rc != 0) {
        return rc;
    }
    if (!store_is_s3(conf->store.where) && conf->store.where[0] != '/') {
        return kvs_err(err, KVS_EINVAL,
                       "to: '%.100s' must be an absolute path, or s3://BUCKET/PREFIX",
                       conf->store.where);
    }
    if (conf->late_after_ms <= conf->changes_every_ms) {
        return kvs_err(err, KVS_EINVAL, "late_after must be longer than changes_every");
    }
    if (*conf->store.access_key_id != '\0' && *conf->store.credentials_file != '\0') {
        return kvs_err(err, KVS_EINVAL, "set either access_key_id or credentials_file, not both");
    }
    return 0;
}

static void backup_fini(void *self)
{
    struct archiver *a = self;

    turn_forget(a);
    free(a->shown.tables);
    kvs_buf_fini(&a->map_text);
    kvs_buf_fini(&a->report);
    kvs_buf_fini(&a->reply);
    (void)sem_destroy(&a->ask.answered);
    curl_global_cleanup();
    kvs_free(a->host, &backup_memory, a, sizeof *a);
}

static int backup_init(const struct kvs_host *host, const void *conf, void **ret_self,
                       struct kvs_error *err)
{
    struct archiver *a = kvs_calloc(host, &backup_memory, sizeof *a);

    if (a == NULL || curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) {
        kvs_free(host, &backup_memory, a, sizeof *a);
        return no_memory(err);
    }
    a->host = host;
    a->conf = conf;
    (void)sem_init(&a->ask.answered, 0, 0);
    kvs_buf_init(&a->ask.reply, host, &backup_memory);
    kvs_buf_init(&a->report, host, &backup_memory);
    kvs_buf_init(&a->reply, host, &backup_memory);
    keys_publish(a);
    kvs_buf_init(&a->map_text, host, &backup_memory);
    kvs_buf_init(&a->changes, host, &backup_memory);
    kvs_buf_init(&a->items, host, &backup_memory);
    kvs_buf_init(&a->size.cursor, host, &backup_memory);
    *ret_self = a;
    return 0;
}

static void backup_drain(void *self, void (*done)(void *arg), void *arg)
{
    struct archiver *a = self;

    a->drained = done;
    a->drained_arg = arg;
    a->host->run_on(a->host->ctx, HOME, schedule_stop, a);
}

static void nothing(void *arg)
{
    (void)arg;
}

static void backup_stop(void *self)
{
    struct archiver *a = self;

    if (a->queue != NULL) {
        a->host->run_on(a->host->ctx, HOME, schedule_stop, a);
        a->host->queue_free(a->host->ctx, a->queue);
        crew_stop(&a->crew);
        a->queue = NULL;
        a->host->run_on(a->host->ctx, HOME, nothing, NULL); /* the end of a turn comes first */
    }
}

/* Finds the consensus plugin of this metadata server. It is not listed in `needs`, because the host
 * would then advise to add one to a storage server. */
static int find_quorum(struct archiver *a, struct kvs_error *err)
{
    const struct kvs_host *host = a->host;
    const void *consensus = NULL;

    if (host->find(host->ctx, KVS_KIND_CONSENSUS, NULL, &consensus, &a->consensus_self, NULL) !=
            0 &&
        host->find(host->ctx, KVS_KIND_SERVICE, "storage", NULL, NULL, NULL) == 0) {
        return kvs_err(err, KVS_EINVAL, MISPLACED);
    }
    if (consensus == NULL) {
        KVS_LOG(host, KVS_LOG_WARN, "standing_by", "reason='this is not a metadata server'");
    }
    a->consensus = consensus;
    return 0;
}

static int backup_start(void *self, struct kvs_error *err)
{
    struct archiver *a = self;
    int rc = find_quorum(a, err);

    rc = rc != 0 ? rc : a->host->queue_new(a->host->ctx, "backup", 0, &a->queue, err);
    if (rc != 0) {
        return rc;
    }
    rc = crew_start(&a->crew, a->host, err);
    if (rc == 0) {
        a->host->run_on(a->host->ctx, HOME, schedule_start, a);
    }
    if (a->ticker == NULL) {
        backup_stop(a);
        return rc != 0 ? rc : no_memory(err);
    }
    return 0;
}

static const struct kvs_service_ops OPS = {.size = sizeof OPS, .drain = backup_drain};

KVS_PLUGIN(
        .kind = KVS_KIND_SERVICE, .caps = KVS_CAP_ANY_THREAD, .name = "backup", .version = "1.0.0",
        .summary = "keeps backups and changes in a folder or in S3, to restore any point in time",
        .opts = OPTIONS, .conf_size = sizeof(struct backup_conf), .ops = &OPS,
        .check = backup_check, .review = backup_review, .init = backup_init, .start = backup_start,
        .stop = backup_stop, .fini = backup_fini, .rekey = keys_report);
