/* SPDX-License-Identifier: MIT
 *
 * Other plugins, metrics, readiness conditions and fault points of a fake host. */
#include <stdio.h>
#include <stdlib.h>

#include "kvs/access.h"
#include "mock_private.h"

static int mock_each(void *ctx, uint32_t kind, uint32_t i, const char **ret_name,
                     const void **ret_ops, void **ret_self)
{
    const struct kvs_mock *m = ctx;

    for (uint32_t n = 0; n < m->plugin_count; n++) {
        if (m->plugins[n].kind != kind || i-- != 0) {
            continue;
        }
        if (ret_name != NULL) {
            *ret_name = m->plugins[n].name;
        }
        if (ret_ops != NULL) {
            *ret_ops = m->plugins[n].ops;
        }
        if (ret_self != NULL) {
            *ret_self = m->plugins[n].self;
        }
        return 0;
    }
    return KVS_ENOTFOUND;
}

static int mock_find(void *ctx, uint32_t kind, const char *name, const void **ret_ops,
                     void **ret_self, struct kvs_error *err)
{
    const struct kvs_mock *m = ctx;

    return kvs_find(&m->host, kind, name, ret_ops, ret_self, err);
}

/* The ops of the nth plugin, if it keeps an audit trail. */
static const struct kvs_access_ops *trail_of(const struct kvs_mock *m, uint32_t n)
{
    const struct kvs_access_ops *ops = m->plugins[n].ops;

    return m->plugins[n].kind == KVS_KIND_ACCESS && ops->audit != NULL ? ops : NULL;
}

static void mock_audit(void *ctx, const struct kvs_audit_event *event)
{
    const struct kvs_mock *m = ctx;

    for (uint32_t n = 0; n < m->plugin_count; n++) {
        const struct kvs_access_ops *ops = trail_of(m, n);

        if (ops != NULL && ops->audit_level(m->plugins[n].self) >= event->level) {
            ops->audit(m->plugins[n].self, event);
        }
    }
}

static int mock_audit_is_full(void *ctx, uint32_t level)
{
    const struct kvs_mock *m = ctx;

    for (uint32_t n = 0; n < m->plugin_count; n++) {
        const struct kvs_access_ops *ops = trail_of(m, n);

        if (ops != NULL && ops->audit_is_full != NULL &&
            ops->audit_level(m->plugins[n].self) >= level &&
            ops->audit_is_full(m->plugins[n].self)) {
            return 1;
        }
    }
    return 0;
}

void kvs_mock_add(struct kvs_mock *m, uint32_t kind, const char *name, const void *ops, void *self)
{
    const struct kvs_access_ops *trail;
    uint32_t i = 0;

    while (i < m->plugin_count &&
           (m->plugins[i].kind != kind || strcmp(m->plugins[i].name, name) != 0)) {
        i++;
    }
    if (i == MOCK_PLUGIN_MAX) {
        mock_stop_test("too many plugins");
    }
    m->plugin_count += i == m->plugin_count;
    m->plugins[i].kind = kind;
    m->plugins[i].name = name;
    m->plugins[i].ops = ops;
    m->plugins[i].self = self;
    trail = trail_of(m, i);
    if (trail != NULL && trail->audit_level(self) > m->audit_level) {
        m->audit_level = trail->audit_level(self);
    }
}

static struct kvs_metric_ref *mock_metric(void *ctx, const struct kvs_metric *def,
                                          const char *labels)
{
    struct kvs_mock *m = ctx;
    struct kvs_metric_ref *r = m->metrics;

    while (r != NULL && (r->def != def || strcmp(r->labels, labels) != 0)) {
        r = r->next;
    }
    if (r == NULL && !mock_fault(m, &m->fail_alloc)) {
        r = mock_need(calloc(1, sizeof *r + strlen(labels) + 1));
        r->def = def;
        memcpy(r->labels, labels, strlen(labels) + 1);
        r->next = m->metrics;
        m->metrics = r;
    }
    return r; /* NULL if out of memory; then the metric is not counted */
}

static void mock_metric_add(void *ctx, struct kvs_metric_ref *ref, int64_t delta)
{
    (void)ctx;
    if (ref != NULL) {
        ref->value += delta;
    }
}

static void mock_metric_set(void *ctx, struct kvs_metric_ref *ref, int64_t value)
{
    (void)ctx;
    if (ref != NULL) {
        ref->value = value;
    }
}

static void mock_metric_observe(void *ctx, struct kvs_metric_ref *ref, uint64_t value)
{
    (void)ctx;
    (void)value;
    if (ref != NULL) {
        ref->value++;
    }
}

static void mock_metric_free(void *ctx, struct kvs_metric_ref *ref)
{
    struct kvs_mock *m = ctx;

    for (struct kvs_metric_ref **at = &m->metrics; *at != NULL; at = &(*at)->next) {
        if (*at == ref) {
            *at = ref->next;
            free(ref);
            return;
        }
    }
}

int64_t kvs_mock_metric(struct kvs_mock *m, const char *name)
{
    int64_t sum = 0;

    for (const struct kvs_metric_ref *r = m->metrics; r != NULL; r = r->next) {
        if (strcmp(r->def->name, name) == 0) {
            sum += r->value;
        }
    }
    return sum;
}

static void mock_ready_set(void *ctx, const char *condition, uint32_t ok, const char *reason)
{
    struct kvs_mock *m = ctx;
    uint32_t i = 0;

    while (i < m->condition_count && strcmp(m->conditions[i].name, condition) != 0) {
        i++;
    }
    if (i == KVS_ARRAY_COUNT(m->conditions)) {
        mock_stop_test("too many conditions");
    }
    m->condition_count += i == m->condition_count;
    (void)snprintf(m->conditions[i].name, sizeof m->conditions[i].name, "%s", condition);
    (void)snprintf(m->conditions[i].reason, sizeof m->conditions[i].reason, "%s",
                   reason == NULL ? "" : reason);
    m->conditions[i].ok = ok != 0;
}

const char *kvs_mock_not_ready(struct kvs_mock *m, const char *condition)
{
    for (uint32_t i = 0; i < m->condition_count; i++) {
        if (strcmp(m->conditions[i].name, condition) == 0) {
            return m->conditions[i].ok ? NULL : m->conditions[i].reason;
        }
    }
    return NULL;
}

static int mock_fault_point(void *ctx, const char *point)
{
    struct kvs_mock *m = ctx;

    if (m->fail_point == NULL || strcmp(m->fail_point, point) != 0) {
        return 0;
    }
    m->fired = 1;
    return m->fail_point_code;
}

void kvs_mock_fail_point(struct kvs_mock *m, const char *point, int code)
{
    m->fail_point = point;
    m->fail_point_code = code;
    m->fired = 0;
}

int kvs_mock_fault_fired(struct kvs_mock *m)
{
    return m->fired;
}

void mock_metrics_free(struct kvs_mock *m)
{
    while (m->metrics != NULL) {
        struct kvs_metric_ref *next = m->metrics->next;

        free(m->metrics);
        m->metrics = next;
    }
}

void mock_registry_fill(struct kvs_mock *m)
{
    m->host.audit_level = &m->audit_level;
    m->host.audit = mock_audit;
    m->host.audit_is_full = mock_audit_is_full;
    m->host.find = mock_find;
    m->host.each = mock_each;
    m->host.metric = mock_metric;
    m->host.metric_add = mock_metric_add;
    m->host.metric_set = mock_metric_set;
    m->host.metric_observe = mock_metric_observe;
    m->host.metric_free = mock_metric_free;
    m->host.ready_set = mock_ready_set;
    m->host.fault = mock_fault_point;
}
