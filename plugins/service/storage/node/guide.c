/* SPDX-License-Identifier: MIT
 *
 * Lets a server forward requests while it reads its own data; see node.h. Runs on loop 0.
 *
 * The first map belongs to the recovery, and loops get it only when that has ended. Until then they
 * have a guide: the newest map, without parts. It decides only where a request goes. There is none
 * before the data is known to belong to this cluster, and a short recovery never needs one. */
#include "node/session.h"

#define GUIDE_WAIT_MS 2000u

struct handover {
    struct kvs_task task;
    struct loop *loop;
    struct map *guide;
};

static int is_loading(const struct storage *s)
{
    return s->session->state == SESSION_RECOVERING && !s->stopped &&
           atomic_load_explicit(&s->data_state, memory_order_relaxed) == DATA_READING;
}

static void on_handover(struct kvs_task *task)
{
    struct handover *h = KVS_CONTAINER_OF(task, struct handover, task);
    struct loop *l = h->loop;
    struct map *former = l->guide;

    l->guide = h->guide;
    kvs_free(l->svc->host, &storage_service, h, sizeof *h);
    if (former != NULL && map_routing(l) != NULL) {
        hang_up_fenced(l->svc, map_routing(l), former);
    }
    map_release(l->svc, former);
}

/* take_m is NULL at the end. */
static void guide_publish(struct storage *s, struct map *take_m)
{
    if (take_m != NULL) {
        atomic_store_explicit(&take_m->refs, s->host->loop_count + 1, memory_order_relaxed);
    }
    for (uint32_t i = 0; i < s->host->loop_count; i++) {
        struct handover *h = kvs_xcalloc(s->host, &storage_service, sizeof *h);

        *h = (struct handover){.task.run = on_handover, .loop = &s->loops[i], .guide = take_m};
        kvs_post(s->host, i, &h->task);
    }
    map_release(s, s->guide);
    s->guide = take_m;
}

void guide_take(struct storage *s, struct kvs_slice text)
{
    struct map *m = is_loading(s) ? map_read(s, text) : NULL;

    if (m != NULL && (s->guide == NULL || m->version > s->guide->version)) {
        guide_publish(s, m);
    } else if (m != NULL) {
        map_free(s, m);
    }
}

static void on_watched(struct storage *s, struct ask *a, int rc)
{
    s->is_guide_watched = 0;
    if (rc == 0 && a->call.status == 200) {
        guide_take(s, a->call.reply);
    }
}

static void on_look(void *arg)
{
    struct storage *s = arg;

    if (s->session->state != SESSION_RECOVERING) {
        kvs_timer_end(s->host, &s->guide_timer);
        if (s->guide != NULL) {
            guide_publish(s, NULL);
        }
    } else if (is_loading(s) && !s->is_guide_watched) {
        s->session->wants_whole_map = s->is_guide_watched = 1;
        if (session_watch(s, s->guide == NULL ? 0 : s->guide->version, GUIDE_WAIT_MS, on_watched) !=
            0) {
            s->is_guide_watched = 0;
        }
    }
}

void guide_begin(struct storage *s)
{
    if (s->guide_timer == NULL) {
        s->guide_timer =
            s->host->timer_start(s->host->ctx, STORAGE_RETRY_MS, STORAGE_RETRY_MS, on_look, s);
    }
}
