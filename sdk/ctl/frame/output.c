/* SPDX-License-Identifier: MIT
 *
 * Prints results, according to the capabilities of the terminal. */
#include <langinfo.h>
#include <locale.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "encryption/keyring.h"
#include "frame/ctl.h"

static size_t columns(int fd)
{
    const char *env = getenv("COLUMNS");
    uint64_t n;
    struct winsize w;

    if (env != NULL && kvs_u64_parse(kvs_slice_str(env), &n) == 0 && n >= 20 && n <= 10000) {
        return (size_t)n;
    }
    return ioctl(fd, TIOCGWINSZ, &w) == 0 && w.ws_col >= 20 ? w.ws_col : 80;
}

void ctl_init(struct ctl *ctl)
{
    const char *term = getenv("TERM"), *no_color = getenv("NO_COLOR");
    int color =
        (no_color == NULL || *no_color == '\0') && term != NULL && strcmp(term, "dumb") != 0;

    memset(ctl, 0, sizeof *ctl);
    kvs_arena_init(&ctl->arena, &ctl_heap, NULL, 0);
    ctl->documents = json_array();
    ctl->out_tty = isatty(STDOUT_FILENO);
    ctl->err_tty = isatty(STDERR_FILENO);
    ctl->out_color = color && ctl->out_tty;
    ctl->err_color = color && ctl->err_tty;
    ctl->output = ctl->out_tty ? OUTPUT_TABLE : OUTPUT_JSON;
    ctl->width = columns(ctl->out_tty ? STDOUT_FILENO : STDERR_FILENO);
    ctl->cuts = ctl->out_tty || getenv("COLUMNS") != NULL; /* the program `watch` sets COLUMNS */
    (void)setlocale(LC_CTYPE, "");
    ctl->utf8 = strcmp(nl_langinfo(CODESET), "UTF-8") == 0;
    /* The stored texts are UTF-8, whatever the terminal uses. */
    (void)setlocale(LC_CTYPE, "C.UTF-8");
}

void ctl_fini(struct ctl *ctl)
{
    kvs_client_free(ctl->client);
    keyring_free(ctl->keys);
    keyring_free(ctl->scratch_keys);
    json_decref(ctl->documents);
    json_decref(ctl->problem);
    json_decref(ctl->answered);
    kvs_arena_fini(&ctl->arena);
}

const char *paint(const struct ctl *ctl, FILE *to, enum color color)
{
    static const char *const CODES[] = {"\033[0m", "\033[31m", "\033[33m",
                                        "\033[2m", "\033[36m", "\033[1m"};

    return (to == stderr ? ctl->err_color : ctl->out_color) ? CODES[color] : "";
}

const char *painted(struct ctl *ctl, char mark)
{
    return textf(ctl, "%s%c%s", paint(ctl, stdout, mark == 'X' ? RED : AMBER), mark,
                 paint(ctl, stdout, PLAIN));
}

void put_json(struct ctl *ctl, const json_t *o)
{
    (void)put_json_line(stdout, ctl->out_tty, kvs_slice_str(exact_json(ctl, o)));
}

void put_one(struct ctl *ctl, const json_t *o, const char *name)
{
    const json_t *v = json_object_get(o, name);

    if (ctl->output == OUTPUT_JSON) {
        put_json(ctl, o);
    } else if (json_is_string(v)) {
        (void)puts(ctl->out_tty ? shown(ctl, json_string_value(v)) : json_string_value(v));
    } else {
        (void)printf("%" JSON_INTEGER_FORMAT "\n", json_integer_value(v));
    }
}

void put_new(struct ctl *ctl, json_t *take_o, const char *name)
{
    put_one(ctl, take_o, name);
    json_decref(take_o);
}

void put_list(struct ctl *ctl, const json_t *list, const char *name)
{
    size_t i;
    const json_t *o;

    json_array_foreach(list, i, o)
    {
        put_one(ctl, o, name);
    }
}

int put_response(struct ctl *ctl, const json_t *o, const char *name)
{
    if (o == NULL) {
        return 1;
    }
    ctl->outcome = DONE;
    if (for_people(ctl)) {
        return 0;
    }
    if (json_is_array(o)) {
        put_list(ctl, o, name);
    } else {
        put_one(ctl, o, name);
    }
    return 1;
}

int for_people(const struct ctl *ctl)
{
    return ctl->output == OUTPUT_TABLE;
}

void tell(struct ctl *ctl, const char *fmt, ...)
{
    va_list args;

    if (for_people(ctl) && !ctl->quiet) {
        va_start(args, fmt);
        (void)puts(shown(ctl, textv(ctl, fmt, args)));
        va_end(args);
    }
}

void ctl_warn(struct ctl *ctl, const char *line)
{
    live(ctl, "");
    (void)fprintf(stderr, "warning: %s\n", shown(ctl, line));
}
