/* SPDX-License-Identifier: MIT
 *
 * Reports failures: what happened, what it means for the data, and what to do, as a command to
 * copy. */
#include <stdarg.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "download/download.h"
#include "frame/ctl.h"
#include "frame/probe.h"
#include "kvs/url.h"

int fails_as_json(const struct ctl *ctl)
{
    return ctl->output_given && ctl->output == OUTPUT_JSON;
}

static const char *word_of(enum outcome how)
{
    static const char *const WORDS[] = {
        "done",      "refused", "bad_command_line", "not_found", "precondition_failed",
        "forbidden", "not_now", "outcome_unknown",  "trouble"};

    return (size_t)how < KVS_ARRAY_COUNT(WORDS) ? WORDS[how] : "interrupted";
}

/* Removes the sentence that introduces a command, as in "there is no table 'notes'. Create it:",
 * because the command is in `advice`. If there is only one sentence, only the colon is removed. */
static const char *without_colon(struct ctl *ctl, const char *detail)
{
    size_t len = strlen(detail), end;

    if (len == 0 || detail[len - 1] != ':') {
        return detail;
    }
    for (end = len - 1; end > 1; end--) {
        if (detail[end] == ' ' && (detail[end - 1] == '.' || detail[end - 1] == '?')) {
            return textf(ctl, "%.*s", (int)end, detail);
        }
    }
    return textf(ctl, "%.*s.", (int)len - 1, detail);
}

/* The JSON document of a failure is only printed when it is complete, which is at the next failure
 * or at the end. */
void fail_end(struct ctl *ctl)
{
    if (ctl->problem == NULL) {
        return;
    }
    (void)json_object_set_new(ctl->problem, "detail",
                              json_string(without_colon(ctl, s_of(ctl->problem, "detail"))));
    (void)put_json_line(stderr, ctl->err_tty, kvs_slice_str(exact_json(ctl, ctl->problem)));
    json_decref(ctl->problem);
    ctl->problem = NULL;
}

static void fail_begin(struct ctl *ctl, enum outcome how, const char *detail)
{
    fail_end(ctl);
    ctl->problem = ctl->answered;
    ctl->answered = NULL;
    if (ctl->problem == NULL) {
        ctl->problem = json_pack("{s:s, s:s, s:i, s:s, s:s, s:b}", "type", "about:blank", "title",
                                 "kvsctl", "status", 0, "code", word_of(how), "detail", detail,
                                 "retryable", how == LATER);
    }
}

enum outcome fail(struct ctl *ctl, enum outcome how, const char *fmt, ...)
{
    va_list args;
    const char *line;

    va_start(args, fmt);
    line = shown(ctl, textv(ctl, fmt, args));
    va_end(args);
    ctl->outcome = how;
    live(ctl, "");
    (void)fflush(stdout);
    if (fails_as_json(ctl)) {
        fail_begin(ctl, how, line);
    } else {
        (void)fprintf(stderr, "kvsctl: %s\n", line);
    }
    return how;
}

/* A command of kvsctl gets the options that chose the cluster, because otherwise it would act on
 * another one. */
static const char *with_choices(struct ctl *ctl, const char *command)
{
    static const char *const CHOICES[] = {"endpoint", "context", "token-file"};
    const char *options = "";

    if (ctl->endpoints == NULL || strncmp(command, "kvsctl ", 7) != 0) {
        return command;
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CHOICES); i++) {
        const char *value = option_text(ctl, CHOICES[i]), *name = textf(ctl, " --%s", CHOICES[i]);

        if (value != NULL && strstr(command, name) == NULL) {
            options = textf(ctl, "%s%s %s", options, name, quoted(ctl, value));
        }
    }
    return textf(ctl, "kvsctl%s%s", options, command + 6);
}

/* Formats a command to copy. */
KVS_PRINTF(2, 0)
static const char *command_text(struct ctl *ctl, const char *fmt, va_list args)
{
    return with_choices(ctl, shown(ctl, textv(ctl, fmt, args)));
}

/* A server's text may have a command to copy, after a colon or in backquotes. */
static const char *server_text(struct ctl *ctl, const char *text)
{
    const char *at = strstr(text, "`kvsctl ");

    at = at != NULL ? at : strstr(text, ": kvsctl ");
    at = at != NULL ? strchr(at, 'k') : NULL;
    return at == NULL ? text : textf(ctl, "%.*s%s", (int)(at - text), text, with_choices(ctl, at));
}

static void put_command(const struct ctl *ctl, FILE *to, const char *command)
{
    (void)fprintf(to, "  %s%s%s\n", paint(ctl, to, ACCENT), command, paint(ctl, to, PLAIN));
}

enum outcome advise(struct ctl *ctl, const char *fmt, ...)
{
    json_t *list = json_object_get(ctl->problem, "advice");
    const char *command;
    va_list args;

    va_start(args, fmt);
    command = command_text(ctl, fmt, args);
    va_end(args);
    if (!fails_as_json(ctl)) {
        put_command(ctl, stderr, command);
    } else if (ctl->problem != NULL) {
        if (list == NULL) {
            list = json_array();
            (void)json_object_set_new(ctl->problem, "advice", list);
        }
        (void)json_array_append_new(list, json_string(command));
    }
    return ctl->outcome;
}

void suggest(struct ctl *ctl, const char *fmt, ...)
{
    va_list args;

    va_start(args, fmt);
    put_command(ctl, stdout, command_text(ctl, fmt, args));
    va_end(args);
}

/* Adds a line to the text as a sentence; indented lines are the elements of a list. */
static const char *with_sentence(struct ctl *ctl, const char *detail, const char *line)
{
    size_t len = strlen(detail), indent = strspn(line, " ");
    int colon = line[strlen(line) - 1] == ':'; /* a command follows, which is in `advice` */
    const char *between = len == 0                                  ? ""
                          : strchr(".:?!", detail[len - 1]) != NULL ? " "
                          : indent > 0                              ? "; "
                                                                    : ". ";

    return textf(ctl, "%s%s%.*s%s", detail, between, (int)(strlen(line) - indent) - colon,
                 line + indent, colon ? "." : "");
}

void explain(struct ctl *ctl, const char *line)
{
    line = shown(ctl, line);
    if (!fails_as_json(ctl)) {
        (void)fprintf(stderr, "%s\n", line);
        return;
    }
    if (ctl->problem == NULL) {
        fail_begin(ctl, INTERRUPTED, "");
    }
    if (strcmp(s_of(ctl->problem, "title"), "kvsctl") ==
        0) { /* do not change a text from the server */
        (void)json_object_set_new(
            ctl->problem, "detail",
            json_string(with_sentence(ctl, s_of(ctl->problem, "detail"), line)));
    }
}

/* ---- this command, to be repeated ------------------------------------------------------------ */

char *quoted(struct ctl *ctl, const char *word)
{
    static const char SAFE[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
                               "_-+=:,./@%";
    const char *quote = "'\\''";
    char *out, *p;

    if (*word != '\0' && word[strspn(word, SAFE)] == '\0') {
        return kvs_arena_strdup(&ctl->arena, kvs_slice_str(word));
    }
    p = out = kvs_arena_alloc(&ctl->arena, strlen(word) * 4 + 4);
    if (shown(ctl, word) != word) { /* shells read \xNN within $'..' */
        word = key_text(ctl, kvs_slice_str(word));
        quote = "\\x27";
        *p++ = '$';
    }
    *p++ = '\'';
    for (; *word != '\0'; word++) {
        if (*word == '\'') {
            memcpy(p, quote, 4);
            p += 4;
        } else {
            *p++ = *word;
        }
    }
    *p++ = '\'';
    *p = '\0';
    return out;
}

char *file_of(struct ctl *ctl, int fd)
{
    char link[40], path[1024], here[1024];
    struct stat st;
    ssize_t n;
    size_t len;

    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    n = readlink(link, path, sizeof path - 1);
    if (n <= 0 || fstat(fd, &st) != 0 || !S_ISREG(st.st_mode)) {
        return textf(ctl, "FILE");
    }
    path[n] = '\0';
    if (getcwd(here, sizeof here) != NULL) {
        len = strlen(here);
        if (strncmp(path, here, len) == 0 && path[len] == '/') {
            return quoted(ctl, path + len + 1);
        }
    }
    return quoted(ctl, path);
}

char *quoted_argument(struct ctl *ctl, const struct command *c, const char *word)
{
    const char *rest = kvs_url_split(word).rest, *at = strrchr(rest, '@'), *colon;

    if (c == NULL || c->noun == NULL || strcmp(c->noun, "redis") != 0 || rest == word ||
        at == NULL) {
        return quoted(ctl, word);
    }
    colon = strchr(rest, ':');
    if (colon != NULL && colon < at) {
        word = textf(ctl, "%.*s:PASSWORD%s", (int)(colon - word), word, at);
    }
    return quoted(ctl, word);
}

/* Whether `more`, such as " --name VALUE", sets the same option as this argument. */
static int says_anew(const char *more, const char *arg)
{
    size_t len = strcspn(arg, "=");

    return len > 2 && strncmp(arg, "--", 2) == 0 && *more == ' ' &&
           strncmp(more + 1, arg, len) == 0 && more[1 + len] == ' ';
}

char *same(struct ctl *ctl, const char *more)
{
    const struct line *line = &ctl->line;
    char *out = textf(ctl, "kvsctl");

    for (int i = 1; i < line->argc; i++) {
        if (strcmp(line->argv[i], "--") == 0) { /* insert `more` before it */
            out = textf(ctl, "%s%s", out, more);
            more = "";
        }
        if (says_anew(more, line->argv[i])) {
            i += strchr(line->argv[i], '=') == NULL; /* also skip its value */
        } else {
            out = textf(ctl, "%s %s", out, quoted_argument(ctl, line->command, line->argv[i]));
        }
    }
    return textf(ctl, "%s%s", out, more);
}

char *again(struct ctl *ctl, const char *more)
{
    const struct line *line = &ctl->line;
    char *out = same(ctl, more);
    size_t min, max;

    if (line->command != NULL && (line->command->flags & COMMAND_READS_STDIN) != 0 &&
        !isatty(STDIN_FILENO)) {
        command_words(line->command, &min, &max);
        if (min == max || line->word_count < max) {
            out = textf(ctl, "%s < %s", out, file_of(ctl, STDIN_FILENO));
        }
    }
    return out;
}

/* ---- requests -------------------------------------------------------------------------------- */

enum outcome outcome_of(const struct kvs_result *r)
{
    if (r->fate == KVS_FATE_UNKNOWN) {
        return UNKNOWN;
    }
    switch (r->code) {
    case 0:
        return DONE;
    case KVS_ENOTFOUND:
        return MISSING;
    case KVS_EPRECONDITION:
        return CONDITION;
    case KVS_EACCES:
        return r->status == 0 ? LATER
                              : DENIED; /* 0: the connection failed because of a certificate */
    case KVS_EUNREACHABLE:
    case KVS_EBUSY:
    case KVS_ETIMEDOUT:
        return LATER;
    default:
        return REFUSED;
    }
}

/* Suggests https if the server has closed the connection without a response, as servers with TLS do
 * when a client uses http. */
static void ask_for_tls(struct ctl *ctl, const char *url, const char *why)
{
    if (strstr(url, "http://") != NULL &&
        (strstr(why, "Empty reply") != NULL || strstr(why, "cut off") != NULL)) {
        explain(ctl, "Does it need https?");
    }
}

const char *start_command(struct ctl *ctl, const char *kind)
{
    int is_joined = strcmp(kind, "join") == 0;
    struct download d;

    if (!download_find(&d)) {
        return textf(ctl, "sudo systemctl start kvs@%s%s", kind,
                     is_joined ? "    # on the first server: kvs@standalone" : "");
    }
    if (is_joined || strcmp(kind, "standalone") == 0) {
        return textf(ctl, "%s/start", quoted(ctl, d.folder));
    }
    return textf(ctl, "%s -c %s/etc/%s.yaml", d.kvsd, quoted(ctl, d.folder), kind);
}

static enum outcome nobody_answers(struct ctl *ctl)
{
    const struct failure *f = ctl->failures;
    int here = strstr(f->url, "//127.0.0.1:") != NULL && strstr(f->why, "refused") != NULL;
    int config = (ctl->line.command->flags & COMMAND_CONFIG) != 0;

    if (ctl->failure_count == 1 && ctl->context == NULL) {
        (void)fail(ctl, LATER, "no kvs server at %s (%s)", f->url, f->why);
        explain(ctl, here ? "Start one on this machine, or set the address of yours:"
                          : "Is it running, and is the address right? To use another:");
        if (here) {
            advise(ctl, "%s", start_command(ctl, config ? "config" : "standalone"));
        }
        if (config) {
            advise(ctl, "%s", again(ctl, " --endpoint http://HOST:8071"));
        } else {
            advise(ctl, "export KVS_ENDPOINTS=http://HOST:9200");
        }
        ask_for_tls(ctl, f->url, f->why);
        return LATER;
    }
    (void)fail(ctl, LATER, "no server of %s responds. Check the network, then the servers:",
               ctl->context == NULL ? "the cluster" : ctl->context);
    for (size_t i = 0; i < ctl->failure_count; i++) {
        explain(ctl, textf(ctl, "  %s  %s", f[i].url, f[i].why));
    }
    return LATER;
}

static void add_request(struct ctl *ctl, const struct kvs_result *r)
{
    if (!fails_as_json(ctl) && (r->status >= 500 || r->status == 401 || r->status == 403)) {
        explain(ctl, textf(ctl, "(%d %s, request %s)", (int)r->status, r->problem, r->request_id));
    }
}

static enum outcome denied(struct ctl *ctl, const struct kvs_result *r, const json_t *problem)
{
    const char *role = s_of(problem, "role"), *needs = s_of(problem, "needs");

    if (strcmp(ctl->line.command->noun, "login") == 0) {
        return fail(ctl, DENIED, "not signed in: %s", r->detail);
    }
    if (*needs == '\0') {
        (void)fail(ctl, DENIED, "not allowed: %s. Use a token:", r->detail);
    } else {
        (void)fail(ctl, DENIED, "not allowed: this needs %s %s's token, yours is %s %s's. Use:",
                   strchr("aeiou", *needs) != NULL ? "an" : "a", needs,
                   strchr("aeiou", *role) != NULL ? "an" : "a", role);
    }
    advise(ctl, "%s", again(ctl, " --token-file FILE"));
    if (ctl->token == NULL && getenv("KVS_TOKEN") != NULL) {
        explain(ctl, "KVS_TOKEN is not used with a context, or with an --endpoint that "
                     "KVS_ENDPOINTS lacks.");
    }
    add_request(ctl, r);
    return DENIED;
}

static enum outcome in_doubt(struct ctl *ctl, const struct kvs_result *r)
{
    const char *what = ctl->act == NULL ? "this took effect" : ctl->act;

    (void)fail(ctl, UNKNOWN, "UNKNOWN whether %s: %s", what,
               *r->detail == '\0' ? "no server responded in time" : r->detail);
    if (*r->idempotency_key != '\0' && r->status != 410 && /* a retry would get that again */
        option_find(ctl->line.command, "idempotency-key") != NULL) {
        explain(ctl, "To retry it without the risk that it takes effect twice:");
        advise(ctl, "%s",
               option_set(ctl, "idempotency-key")
                   ? again(ctl, "")
                   : again(ctl, textf(ctl, " --idempotency-key %s", r->idempotency_key)));
    } else {
        explain(ctl, "Check before you retry it.");
    }
    add_request(ctl, r);
    return UNKNOWN;
}

/* Whether this is the response of a dashboard. It requires a login for reads, and a certain header
 * for writes. */
static int is_dashboard(const struct kvs_result *r)
{
    return strcmp(r->detail, "log in first") == 0 || strstr(r->detail, "KVS-Dashboard") != NULL;
}

/* Whether the response comes from a kvs server of another kind, which does not have this method: a
 * config server has no tables. */
static int is_other_kind(const struct kvs_result *r)
{
    return strcmp(r->problem, "resource_not_found") == 0 || is_dashboard(r);
}

/* Whether a server does not know the method or one of its parameters. */
static int is_not_understood(const struct kvs_result *r)
{
    static const char *const CODES[] = {"resource_not_found", "unknown_parameter",
                                        "upgrade_unfinished", NULL};

    return kvs_word_index(kvs_slice_str(r->problem), CODES) >= 0;
}

static enum outcome other_kind(struct ctl *ctl, const struct kvs_result *r)
{
    int config = (ctl->line.command->flags & COMMAND_CONFIG) != 0;

    (void)fail(ctl, MISSING, "%s is %s:", r->endpoint,
               is_dashboard(r) ? "a dashboard, for browsers. Use the address of the API"
               : config        ? "not a config server. Use the address of one"
                               : "a kvs server without tables. Use the address of one with tables");
    return advise(
        ctl, "%s",
        again(ctl, config ? " --endpoint http://HOST:8071" : " --endpoint http://HOST:9200"));
}

/* Extracts the name from "there is no table 'nots'", and suggests a similar one. */
static enum outcome no_such(struct ctl *ctl, const struct kvs_result *r)
{
    static const struct {
        const char *problem, *path, *list, *name, *command;
    } THINGS[] = {{"table_not_found", "/v1/tables", "tables", "name", "kvsctl tables"},
                  {"node_not_found", "/v1/nodes", "nodes", "id", "kvsctl nodes"},
                  {"member_not_found", "/v1/quorum", "members", "id", "kvsctl quorum"}};
    const char *from = strchr(r->detail, '\''), *to = from == NULL ? NULL : strchr(from + 1, '\'');
    const json_t *list;
    struct kvs_slice name;
    const char *near, *verb = ctl->line.command->verb;

    if (strcmp(r->problem, "not_found") == 0 && ctl->missing != NULL) {
        return fail(ctl, MISSING, "%s", ctl->missing);
    }
    for (size_t k = 0; k < KVS_ARRAY_COUNT(THINGS) && to != NULL; k++) {
        if (strcmp(THINGS[k].problem, r->problem) != 0) {
            continue;
        }
        name = kvs_slice(from + 1, (size_t)(to - from - 1));
        list = json_object_get(ctl_peek(ctl, NULL, THINGS[k].path, 1000), THINGS[k].list);
        /* The ids of servers are all alike, and the wrong one must not be removed or stopped. */
        near = k == 0 || (verb != NULL && strcmp(verb, "show") == 0)
                   ? nearest_in(ctl, list, THINGS[k].name, name)
                   : NULL;
        if (near != NULL && kvs_slice_eq_str(name, near)) { /* another one has that name now */
            return fail(ctl, MISSING, "%s", r->detail);
        }
        if (near != NULL) {
            return fail(ctl, MISSING, "%s. Did you mean '%s'?", r->detail, near);
        }
        if (k == 0 && list != NULL && json_array_size(list) == 0) {
            (void)fail(ctl, MISSING, "%s. Create it:", r->detail);
            return advise(ctl, "kvsctl tables create %s",
                          quoted(ctl, kvs_arena_strdup(&ctl->arena, name)));
        }
        (void)fail(ctl, MISSING, "%s. To list all:", r->detail);
        return advise(ctl, "%s", THINGS[k].command);
    }
    return fail(ctl, MISSING, "%s", r->detail);
}

enum outcome fail_result(struct ctl *ctl, const struct kvs_result *r)
{
    enum outcome how = outcome_of(r);
    json_t *problem = r->body.len == 0 ? NULL : json_loadb(r->body.ptr, r->body.len, 0, NULL);

    (void)json_array_append_new(ctl->documents, problem);
    if (fails_as_json(ctl) && r->status >= 400 && r->body.len > 0) {
        json_decref(ctl->answered);
        ctl->answered = json_incref(problem); /* used by fail */
    }
    if (r->code == KVS_EUNREACHABLE && ctl->failure_count > 0) {
        return nobody_answers(ctl);
    }
    if (r->code == KVS_EACCES && how == LATER) {
        struct probed found = probe_certificate(ctl, r->endpoint);

        if (found.flaw != NULL) {
            return fail(ctl, how, "cannot connect to %s. %s", r->endpoint, found.flaw);
        }
        (void)fail(ctl, how, "%s", r->detail);
        if (found.unknown_issuer != NULL) {
            explain(ctl, textf(ctl, "The server's certificate has an unknown issuer: '%s'.",
                               found.unknown_issuer));
        }
        if (option_set(ctl, "endpoint") && ctl->ca_file == NULL) {
            explain(ctl,
                    "For this endpoint, kvsctl has used the CAs of the system. To use your own:");
            return advise(ctl, "export KVS_ENDPOINTS=%s KVS_CA_FILE=FILE",
                          quoted(ctl, ctl->endpoints));
        }
        explain(ctl, ctl->context == NULL
                         ? "Is KVS_CA_FILE the CA certificate of this cluster?"
                         : "Is ca_file in ~/.config/kvs.yaml the CA certificate of this cluster?");
        return how;
    }
    if (how == UNKNOWN) {
        return in_doubt(ctl, r);
    }
    if (is_not_understood(r) && floor_check(ctl) != DONE) {
        return REFUSED;
    }
    if (is_other_kind(r)) {
        return other_kind(ctl, r);
    }
    if (how == DENIED) {
        return denied(ctl, r, problem);
    }
    if (strcmp(r->problem, "no_problem_document") == 0 && r->status < 500) {
        return fail(ctl, how, "%s returned %d and gave no reason. Is it a kvs server?", r->endpoint,
                    (int)r->status);
    }
    if (how == MISSING) {
        return no_such(ctl, r);
    }
    if (strcmp(r->problem, "limit_reached") == 0 &&
        strstr(r->detail, "GET /v1/configuration") != NULL) {
        /* The server's text continues with the API method that shows the limit. Print the command
         * for it instead. */
        (void)fail(ctl, REFUSED, "%.*s. To see the limits:", (int)strcspn(r->detail, ";"),
                   r->detail);
        return advise(ctl, "kvsctl settings");
    }
    if (how == REFUSED && r->status == 409 && json_is_true(json_object_get(problem, "retryable"))) {
        how = LATER;
    }
    (void)fail(ctl, how, "%s%s%s", how == LATER ? "try again later: " : "",
               server_text(ctl, r->detail),
               strcmp(r->problem, "not_here") == 0 ? ", but it does not respond" : "");
    if (r->status == 0) {
        ask_for_tls(ctl, r->detail, r->detail);
    }
    add_request(ctl, r);
    return how;
}
