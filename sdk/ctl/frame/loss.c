/* SPDX-License-Identifier: MIT
 *
 * Reports data that a command skips, cuts or loses; see ctl.h. */
#include <stdarg.h>

#include "frame/ctl.h"

static int list_has(const char *list, const char *word)
{
    for (struct kvs_slice left = kvs_slice_str(list); left.len > 0;) {
        struct kvs_slice one = kvs_list_next(&left, ',');

        if (kvs_slice_eq_str(one, word) || kvs_slice_eq_str(one, "all")) {
            return 1;
        }
    }
    return 0;
}

int loss_is_accepted(const struct ctl *ctl, const char *consent)
{
    char name[32];
    const char *value;
    size_t len, at = 0;

    if (consent == NULL) {
        return 0;
    }
    len = strcspn(consent, " ");
    (void)snprintf(name, sizeof name, "%.*s", (int)len - 2, consent + 2);
    while ((value = option_next(ctl, name, &at)) != NULL) {
        if (consent[len] == '\0' || list_has(value, consent + len + 1)) {
            return 1;
        }
    }
    return 0;
}

enum outcome ctl_lose(struct ctl *ctl, const char *consent, const char *fmt, ...)
{
    const char *text;
    va_list args;

    va_start(args, fmt);
    text = textv(ctl, fmt, args);
    va_end(args);
    if (loss_is_accepted(ctl, consent)) {
        ctl_warn(ctl, text);
        return DONE;
    }
    ctl->has_lost = 1;
    if (consent == NULL) {
        return fail(ctl, REFUSED, "%s", text);
    }
    return fail(ctl, REFUSED, "%s. To accept that, add %s", text, consent);
}
