/* SPDX-License-Identifier: MIT */
#include "fake_consensus.h"

#include <stdio.h>
#include <stdlib.h>

static struct fake_member *member_of(const struct kvs_proposal *p)
{
    return (struct fake_member *)(uintptr_t)p->plugin_data[0]; /* NOLINT */
}

static int leads(const struct fake_member *m)
{
    const struct fake_cluster *c = m->cluster;

    return c->leader >= 0 && &c->members[c->leader] == m;
}

static void finish(struct kvs_proposal *p)
{
    struct fake_member *m = member_of(p);
    struct fake_cluster *c = m->cluster;
    uint64_t ignored;

    if (!leads(m)) {
        p->cb(p, KVS_ENOTLEADER);
        return;
    }
    if (p->entry.len > 0) {
        p->index = ++c->index;
        for (uint32_t i = 0; i < c->member_count; i++) {
            struct fake_member *o = &c->members[i];

            o->fsm.apply(o->fsm.arg, p->index, p->entry, o == m ? &p->result : &ignored);
            if (!o->lags) {
                o->fsm.applied(o->fsm.arg, p->index);
            }
        }
    }
    p->cb(p, 0);
}

static void on_turn(struct kvs_task *task)
{
    struct kvs_proposal *p = KVS_CONTAINER_OF(task, struct kvs_proposal, task);
    struct fake_cluster *c = member_of(p)->cluster;

    if (!c->held) {
        finish(p);
    } else if (c->waiting_count < KVS_ARRAY_COUNT(c->waiting)) {
        c->waiting[c->waiting_count++] = p;
    } else {
        abort();
    }
}

static int submit(struct fake_member *m, struct kvs_proposal *p, void (*run)(struct kvs_task *))
{
    const struct kvs_host *host = kvs_mock_host(m->mock);

    if (!m->started) {
        return KVS_ESTATE;
    }
    p->loop = host->loop_current(host->ctx);
    p->plugin_data[0] = (uint64_t)(uintptr_t)m;
    p->task.run = run;
    kvs_post(host, p->loop, &p->task);
    return 0;
}

static int fake_bind(void *self, const struct kvs_fsm *fsm, struct kvs_error *err)
{
    struct fake_member *m = self;

    (void)err;
    m->fsm = *fsm;
    m->started = 1;
    return 0;
}

static int fake_propose(void *self, struct kvs_proposal *p)
{
    return submit(self, p, on_turn);
}

static int fake_barrier(void *self, struct kvs_proposal *p)
{
    struct fake_member *m = self;

    m->barriers++;
    p->entry = kvs_slice(NULL, 0);
    return submit(m, p, on_turn);
}

static void on_changed(struct kvs_task *task)
{
    struct kvs_proposal *p = KVS_CONTAINER_OF(task, struct kvs_proposal, task);

    p->cb(p, member_of(p)->cluster->change_rc);
}

static int change(struct fake_member *m, struct kvs_proposal *p, const char *what, const char *id,
                  const char *address)
{
    (void)snprintf(m->cluster->changed, sizeof m->cluster->changed, "%s %s %s", what, id, address);
    return submit(m, p, on_changed);
}

static int fake_snapshot(void *self, struct kvs_proposal *p)
{
    return change(self, p, "snapshot", "", "");
}

static int fake_add(void *self, const char *id, const char *address, uint32_t role,
                    struct kvs_proposal *p)
{
    return change(self, p, role == KVS_ROLE_VOTER ? "add" : "add standby", id, address);
}

static int fake_remove(void *self, const char *id, struct kvs_proposal *p)
{
    return change(self, p, "remove", id, "");
}

static int fake_transfer(void *self, const char *id, struct kvs_proposal *p)
{
    return change(self, p, "transfer", id, "");
}

static void fake_status(void *self, struct kvs_consensus_status *st)
{
    const struct fake_member *m = self;
    const struct fake_cluster *c = m->cluster;

    memset(st, 0, sizeof *st);
    st->state = leads(m) ? KVS_CONSENSUS_LEADER : KVS_CONSENSUS_FOLLOWER;
    st->term = c->term;
    st->applied_index = c->index;
    st->last_index = c->index + m->unapplied;
    (void)snprintf(st->id, sizeof st->id, "%s", m->id);
    (void)snprintf(st->leader_id, sizeof st->leader_id, "%s",
                   c->leader < 0 ? "" : c->members[c->leader].id);
    st->member_count = c->member_count;
    for (uint32_t i = 0; i < c->member_count; i++) {
        (void)snprintf(st->members[i].id, sizeof st->members[i].id, "%s", c->members[i].id);
        st->members[i].role = KVS_ROLE_VOTER;
        st->members[i].online = !c->members[i].away;
        st->members[i].match_index = c->members[i].stalled ? 0 : c->index;
    }
}

/* A member that lags has heard nothing. */
static uint64_t fake_age_ms(void *self)
{
    const struct fake_member *m = self;

    return m->lags || m->cluster->leader < 0 || !m->cluster->tells_age ? UINT64_MAX : 0;
}

void fake_lead(struct fake_cluster *c, int32_t leader)
{
    c->leader = leader;
    c->term++;
    for (uint32_t i = 0; i < c->member_count; i++) {
        struct fake_member *m = &c->members[i];

        m->fsm.role_changed(m->fsm.arg, leads(m) ? KVS_CONSENSUS_LEADER : KVS_CONSENSUS_FOLLOWER,
                            c->term, leader < 0 ? "" : c->members[leader].id);
    }
}

void fake_release(struct fake_cluster *c)
{
    uint32_t n = c->waiting_count;

    c->held = 0;
    c->waiting_count = 0;
    for (uint32_t i = 0; i < n; i++) {
        struct fake_member *m = member_of(c->waiting[i]);

        kvs_post(kvs_mock_host(m->mock), c->waiting[i]->loop, &c->waiting[i]->task);
    }
}

const struct kvs_consensus_ops FAKE_CONSENSUS_OPS = {
    .size = sizeof(struct kvs_consensus_ops),
    .bind = fake_bind,
    .propose = fake_propose,
    .barrier = fake_barrier,
    .snapshot = fake_snapshot,
    .member_add = fake_add,
    .member_remove = fake_remove,
    .transfer = fake_transfer,
    .status = fake_status,
    .age_ms = fake_age_ms,
};
