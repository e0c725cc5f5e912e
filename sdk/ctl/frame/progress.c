/* SPDX-License-Identifier: MIT
 *
 * The progress line on standard error. */
#include "frame/ctl.h"

#define BAR_COLUMNS 25u
#define SHOW_US     100000u

void live(struct ctl *ctl, const char *line)
{
    if (!ctl->err_tty || ctl->quiet || (*line == '\0' && ctl->live == NULL)) {
        return;
    }
    (void)fprintf(stderr, "\r\033[K%s", shown(ctl, line));
    (void)fflush(stderr);
    ctl->live = *line == '\0' ? NULL : "";
}

char *bar(struct ctl *ctl, uint64_t done, uint64_t total)
{
    const char *full = ctl->utf8 ? "\xe2\x96\x88" : "#", *rest = ctl->utf8 ? "\xe2\x96\x91" : "-";
    size_t n = total == 0
                   ? 0
                   : (size_t)((double)(done > total ? total : done) * BAR_COLUMNS / (double)total);
    char *out = kvs_arena_alloc(&ctl->arena, BAR_COLUMNS * 3 + 1), *p = out;

    for (size_t i = 0; i < BAR_COLUMNS; i++) {
        const char *c = i < n ? full : rest;

        memcpy(p, c, strlen(c));
        p += strlen(c);
    }
    *p = '\0';
    return out;
}

void progress_begin(struct progress *p, const char *subject, const char *unit, uint64_t total)
{
    *p = (struct progress){.subject = subject, .unit = unit, .total = total, .begin_us = mono_us()};
}

/* carts  ███░░░░  48 %   578,102 items   98,400/s   6 s left */
void progress_show(struct ctl *ctl, struct progress *p)
{
    uint64_t now = mono_us(), count = p->counted != 0 ? p->counted : p->done;
    double seconds = (double)(now - p->begin_us) / 1e6, speed;
    char *head, *tail;

    if (!ctl->err_tty || ctl->quiet || now - p->shown_us < SHOW_US || seconds < 0.3) {
        return;
    }
    p->shown_us = now;
    speed = (double)p->done / seconds;
    head = p->total == 0
               ? textf(ctl, "%s", p->subject)
               : textf(ctl, "%s  %s  %" PRIu64 " %%", p->subject, bar(ctl, p->done, p->total),
                       (p->done >= p->total ? 100 : p->done * 100 / p->total));
    tail = p->total > p->done && speed > 0
               ? textf(ctl, "   %s left",
                       span_text(ctl, (uint64_t)((double)(p->total - p->done) / speed + 1) * 1000))
               : textf(ctl, "%s", "");
    live(ctl, textf(ctl, "%s   %s %s   %s/s%s", head, number_text(ctl, count), p->unit,
                    rounded_text(ctl, (double)count / seconds), tail));
}
