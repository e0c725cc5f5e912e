/* SPDX-License-Identifier: MIT
 *
 * Converts arguments of our own methods into requests; see config.h. */
#include "config.h"

/* Starts a request whose first arguments are the application, the profile and, if has_label is set,
 * the label. They must not be patterns or parts of paths. Returns NULL if the request was
 * answered. */
static struct config_ask *begin(struct config *self, struct kvs_request *req, uint32_t has_label)
{
    struct kvs_arena *arena = &req->arena;
    struct kvs_slice application = kvs_arg(req, 0), profiles = kvs_arg(req, 1);
    char *name = kvs_arena_xstrdup(arena, application), *list = kvs_arena_xstrdup(arena, profiles);
    struct config_ask *a =
        ask_new(self, req, has_label ? kvs_arena_xstrdup(arena, kvs_arg(req, 2)) : self->label);

    a->profile = kvs_arena_xstrdup(arena, profiles);
    a->who.name_count = ask_words(name, application.len, a->who.names, 1);
    a->who.profile_count = ask_words(list, profiles.len, a->who.profiles, CONFIG_PROFILE_MAX);
    if (a->who.name_count > 0 && a->who.profile_count > 0) {
        a->application = a->who.names[0];
        return a;
    }
    kvs_refuse(req, 400, "malformed",
               "the application and each of up to %u profiles must consist of letters, digits, "
               "'.', '_' and '-'",
               CONFIG_PROFILE_MAX);
    kvs_complete(self->host, req);
    return NULL;
}

/* Answers the request. `more` is an additional string that the response depends on, such as a
 * path. */
static void step(struct config_ask *a, const char *more)
{
    ask_step_as(a, (const char *const[]){a->req->method->name, a->application, a->profile, more,
                                         a->who.label, NULL});
}

void on_applications(void *self, struct kvs_request *req)
{
    const char *label = kvs_arg_given(req, 0) ? kvs_arena_xstrdup(&req->arena, kvs_arg(req, 0))
                                              : ((struct config *)self)->label;
    struct config_ask *a = ask_new(self, req, label);

    a->make = make_applications;
    step(a, "");
}

/* Positions of the query arguments, which follow those of the path. */
enum { AFTER = 0, WAIT = 1, ORIGINS = 2 };

void on_config(void *arg, struct kvs_request *req)
{
    struct config *self = arg;
    uint32_t has_label = req->method->params[2].place == KVS_IN_PATH ? 1 : 0;
    struct config_ask *a = begin(self, req, has_label);
    uint32_t more = 2 + has_label;

    if (a != NULL) {
        a->after = kvs_arg(req, more + AFTER);
        a->wait_until_ns = kvs_mono_ns(self->host) + req->args[more + WAIT].u * 1000000u;
        a->flags = req->args[more + ORIGINS].u != 0 ? MAKE_ORIGINS : 0;
        a->make = make_config;
        a->is_cached = 1;
        step(a, "");
    }
}

/* Handles requests with a label and one more argument, which is a path or a commit. */
static void ask_more(struct config *self, struct kvs_request *req, config_make_fn *make)
{
    struct config_ask *a = begin(self, req, 1);
    const char *text = kvs_arena_xstrdup(&req->arena, kvs_arg(req, 3));

    if (a == NULL) {
        return;
    }
    a->path = a->from = text;
    a->limit = make == make_history ? req->args[4].u : 0;
    if (make == make_file) {
        a->content_type = "text/plain; charset=utf-8";
    }
    a->make = make;
    step(a, text);
}

void on_file(void *self, struct kvs_request *req)
{
    ask_more(self, req, make_file);
}

void on_history(void *self, struct kvs_request *req)
{
    ask_more(self, req, make_history);
}

void on_changes(void *self, struct kvs_request *req)
{
    ask_more(self, req, make_changes);
}

void on_status(void *self, struct kvs_request *req)
{
    ask_status(self, req);
}

void on_refresh(void *self, struct kvs_request *req)
{
    ask_refresh(self, req, NULL);
}

void on_seal(void *self, struct kvs_request *req)
{
    ask_seal(self, req);
}

void on_validate(void *self, struct kvs_request *req)
{
    ask_validate(self, req);
}
