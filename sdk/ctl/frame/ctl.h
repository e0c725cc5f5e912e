/* SPDX-License-Identifier: MIT
 *
 * Functions used by all commands of kvsctl; README.md has an overview. */
#ifndef CTL_FRAME_H
#define CTL_FRAME_H

#include <inttypes.h>
#include <jansson.h>
#include <signal.h>
#include <stdio.h>

#include "kvs/client.h"
#include "kvs/method.h"
#include "kvs/support.h"

/* Exit codes. They never change. */
enum outcome {
    DONE = 0,
    REFUSED = 1,   /* all or part of the request was refused, and a retry will not help */
    MISUSED = 2,   /* invalid command line; nothing was sent */
    MISSING = 3,   /* the item, table or server does not exist */
    CONDITION = 4, /* the condition of a write, such as --if-version, was false */
    DENIED = 5,
    LATER = 6,   /* a server is unreachable or busy, or cannot do this yet; nothing was changed */
    UNKNOWN = 7, /* the request may have taken effect */
    TROUBLE = 8, /* the command worked and found problems */
    INTERRUPTED = 130,
};

struct ctl;
struct keyring;

/* ---- commands -------------------------------------------------------------------------------- */

enum option_type {
    OPTION_FLAG,
    OPTION_TEXT,
    OPTION_NUMBER,
    OPTION_BYTES,    /* 64MiB */
    OPTION_DURATION, /* 30s */
    OPTION_TTL,      /* 30s, none */
    OPTION_CHOICE,   /* one of the words in `value` */
    OPTION_CHOICES,  /* several of them, with commas */
};

struct option_row {
    const char *name;  /* "ttl"; or one letter for options such as -e */
    const char *value; /* "30s|none", as shown in the help; NULL: a flag */
    const char *help;  /* may have several lines */
    uint32_t type;
};

struct command {
    const char *noun, *verb; /* verb: NULL if the command is only a noun */
    const char *words;       /* "TABLE KEY [VALUE]", "KEY.." */
    const char *summary;
    const struct option_row *options; /* ends with a zero row; or NULL */
    const char *examples;             /* one per line */
    enum outcome (*run)(struct ctl *ctl);
    uint32_t flags; /* COMMAND_* */
    /* What the user probably forgot before an extra word, such as "--prefix " or "< ". The error
     * message suggests it. NULL: nothing in particular. */
    const char *spare;
};

/* Options that several commands share. */
#define OPTION_E "e", NULL, "read \\xNN and \\\\ in KEY as escapes", OPTION_FLAG
#define OPTION_READ                                                                                \
    "read", "committed|uncommitted|any", "any: from any replica, may be slightly stale",           \
        OPTION_CHOICE /* enum kvs_read */

#define COMMAND_FIRST       1u /* the verb may be omitted */
#define COMMAND_ANY_OPTION  2u /* accepts any --NAME VALUE, which the server checks */
#define COMMAND_READS_STDIN 4u /* always, or if a word is omitted */
#define COMMAND_LOCAL       8u /* needs no server */
#define COMMAND_HIDDEN      16u
#define COMMAND_CONFIG      32u /* uses config servers */
#define COMMAND_NEEDS_FLOOR 64u /* does not begin in a cluster that is too old; see floor.c */

/* A NULL-terminated list of arrays. Each array ends with a zero row, like COMMON_OPTIONS. */
extern const struct command *const COMMANDS[];
extern const struct option_row COMMON_OPTIONS[];

/* Finds a command by its noun and verb (NULL for a command without a verb). Returns NULL if there
 * is no such command. */
const struct command *command_find(const char *noun, const char *verb);
/* Returns the command that a noun without a verb stands for, or NULL. */
const struct command *command_first(const char *noun);
int command_noun_known(const char *noun);
/* Guesses the command that the user meant with unknown words, which may be typos or synonyms.
 * Returns NULL if there is none. *ret_used is the number of words that the command replaces. */
const struct command *command_meant(const char *first, const char *second, size_t *ret_used);
/* The i-th command in the order of the help, including hidden ones; NULL after the last. */
const struct command *command_at(size_t i);
const struct option_row *option_find(const struct command *c, const char *name);
const char *dashes(const char *name); /* "--", or "-" before a single letter */
void command_words(const struct command *c, size_t *ret_min, size_t *ret_max);

/* ---- a command line, parsed ------------------------------------------------------------------ */

#define WORDS_MAX   4096u
#define OPTIONS_MAX 256u

struct given {
    const char *name, *value; /* value "" for a flag */
};

struct line {
    const struct command *command;
    const char *noun; /* for --help without a verb; or NULL */
    int wants_help;
    const char *words[WORDS_MAX + 1]; /* after noun and verb; ends with NULL */
    size_t word_count;
    struct given given[OPTIONS_MAX];
    size_t given_count;
    int argc; /* as typed */
    char **argv;
};

/* Returns DONE, or MISUSED after printing the reason. */
enum outcome line_parse(struct ctl *ctl, int argc, char **argv);
/* Replaces the names of machines with the ids of their servers. Needs the session. */
enum outcome machines_resolve(struct ctl *ctl);
/* The value of the last option with this name, or NULL. */
const char *option_text(const struct ctl *ctl, const char *name);
int option_set(const struct ctl *ctl, const char *name);
/* The value of an option that contains a number, a size or a duration; `otherwise` if it was not
 * given. For OPTION_CHOICE: the index of the chosen word. */
uint64_t option_number(const struct ctl *ctl, const char *name, uint64_t otherwise);
/* Returns the next value of a repeatable option, or NULL after the last one. *at must be 0 at
 * first. */
const char *option_next(const struct ctl *ctl, const char *name, size_t *at);

/* ---- help.c, completion.c -------------------------------------------------------------------- */

void help_top(FILE *to);
void help_noun(FILE *to, const char *noun);
void help_command(FILE *to, const struct command *c);
void help_options(FILE *to);
enum outcome help_run(struct ctl *ctl);
enum outcome completion_run(struct ctl *ctl);
enum outcome complete_run(struct ctl *ctl);

/* ---- the program ----------------------------------------------------------------------------- */

enum output_form { OUTPUT_TABLE, OUTPUT_JSON, OUTPUT_NAME }; /* in the order of the choices of -o */

#define FAILURES_MAX 16u

/* Why a server did not respond. */
struct failure {
    char url[128], why[96];
};

struct ctl {
    struct line line;
    struct kvs_arena arena;
    json_t *documents; /* responses, kept until the program ends */

    enum output_form output;
    int output_given; /* set with -o, not derived from the terminal */
    int quiet, verbose;
    int out_tty, err_tty, utf8;
    int out_color, err_color;
    size_t width;     /* columns of the terminal */
    int cuts;         /* tables are limited to `width`, because of a terminal or COLUMNS */
    const char *live; /* NULL unless there is a progress line on standard error */

    /* For backups, and for temporary files; NULL until they are needed. */
    struct keyring *keys, *scratch_keys;

    struct kvs_client *client;
    const char *endpoints, *token, *token_file, *ca_file, *cert_file, *key_file;
    const char *context; /* its name, or NULL */
    const char *act;     /* completes "UNKNOWN whether ..": "fox was written"; or NULL */
    const char *missing; /* "there is no item 'fox' in notes"; or NULL */
    const char *cluster; /* its name, if known */
    uint64_t timeout_ms;
    struct failure failures[FAILURES_MAX];
    size_t failure_count;
    char waits_for[160];  /* what a request is waiting for: "a leader"; or "" */
    enum outcome outcome; /* of the last failure */
    int has_lost;         /* see ctl_lose */
    json_t *problem;      /* -o json: the failure being reported; or NULL */
    json_t *answered;     /* the server's problem document, which becomes `problem`; or NULL */
};

extern const struct kvs_host ctl_heap; /* malloc; ends the program when out of memory */
extern const struct kvs_mem_tag ctl_memory;
_Noreturn void out_of_memory(void);
static inline void need_memory(int ok)
{
    if (!ok) {
        out_of_memory();
    }
}
/* Set by SIGINT, SIGTERM and SIGHUP after catch_interrupt(). */
extern volatile int interrupted;
void catch_interrupt(void);
/* Called after a failed write to fd. If it is a pipe that is no longer read, as with `| head`, the
 * program ends silently, as other programs do. */
void end_if_unread(int fd);

/* Starts a program. Its name and arguments are the words of the command line from `first` on. `in`
 * is its standard input; -1: that of kvsctl. `mask` is its signal mask, or NULL. The program
 * receives SIGTERM when this process dies. Returns -1 with errno if the program cannot be
 * started. */
pid_t command_start(struct ctl *ctl, size_t first, int in, const sigset_t *mask);
/* The exit status that a shell would return; `status` is from wait(2). */
enum outcome command_status(int status);

/* Both open a file without a name in TMPDIR. If that fails, the first returns -1, and the second
 * uses memory. */
int temporary_try(void);
int temporary_open(void);

void ctl_init(struct ctl *ctl);
void ctl_fini(struct ctl *ctl);
char *textf(struct ctl *ctl, const char *fmt, ...) KVS_PRINTF(2, 3);
char *textv(struct ctl *ctl, const char *fmt, va_list args) KVS_PRINTF(2, 0);
uint64_t now_ms(void);  /* Unix */
uint64_t mono_us(void); /* for durations */

#define BENCH_RATE_CLIENTS 1000u /* maximum requests in progress with bench --rate */

/* ---- session.c, contexts.c ------------------------------------------------------------------- */

/* Determines the cluster and creates ctl->client. */
enum outcome session_open(struct ctl *ctl);
/* Replaces the client with one that does not report each attempt, which takes time. Not with -v. */
void session_unobserve(struct ctl *ctl);
/* A further client, for another thread; NULL if that fails. */
struct kvs_client *session_client_new(struct ctl *ctl);
/* Reads the context with this name, or the default, from ~/.config/kvs.yaml into ctl. *ret_found is
 * 0 if there is no file or no default, or if config servers are needed and the context has none. */
enum outcome context_read(struct ctl *ctl, const char *name, int *ret_found);
enum outcome contexts_run(struct ctl *ctl);
/* The names of all contexts, for completion. */
const char *const *contexts_names(struct ctl *ctl);

/* ---- ask.c ----------------------------------------------------------------------------------- */

/* Formats a path; the arguments for %s are percent-encoded. */
char *path_of(struct ctl *ctl, const char *fmt, ...);
char *encoded(struct ctl *ctl, struct kvs_slice bytes);
/* Sends a GET and returns the response, which remains valid until the program ends. If that fails,
 * prints the reason, sets ctl->outcome to the exit code, and returns NULL. */
json_t *ctl_get(struct ctl *ctl, const char *path);
/* Like ctl_get, but keeps all digits of the numbers that users have stored; see exact.c. */
json_t *ctl_get_exact(struct ctl *ctl, const char *path);
/* Like ctl_get, but returns the response as text. */
const char *ctl_get_text(struct ctl *ctl, const char *path);
json_t *ctl_send(struct ctl *ctl, const char *verb, const char *path, json_t *take_body);
/* Like ctl_send, but to one server, given by its URL or its node ID. NULL means any server. */
json_t *ctl_send_at(struct ctl *ctl, const char *server, const char *verb, const char *path,
                    json_t *take_body);
/* Sends a request and prints nothing. The caller must free the result, which is never NULL. */
struct kvs_result *ctl_run(struct ctl *ctl, const struct kvs_ask *ask);
/* What ctl_send would return for this result. */
json_t *ctl_document(struct ctl *ctl, const struct kvs_result *r);
/* Like ctl_get, but prints nothing if it fails. `server` is the same as for ctl_send_at. */
json_t *ctl_peek(struct ctl *ctl, const char *server, const char *path, uint64_t timeout_ms);
/* Sends several requests at the same time. Returns 0 if one fails, after printing the reason. */
int ctl_get_all(struct ctl *ctl, const char *const *paths, size_t count, json_t **ret_documents);
int is_table_name(const char *name);
enum outcome table_name_refuse(struct ctl *ctl,
                               const char *name); /* says what a name consists of */
/* Checks a table in a response, because kvsctl uses its name in file names and allocates memory for
 * its partitions. Returns DONE, or another outcome after printing the reason. */
enum outcome table_check(struct ctl *ctl, const json_t *table);
/* Executes an operation on an item. The caller must free the result, which is never NULL. */
struct kvs_result *ctl_item(struct ctl *ctl, const char *table, const struct kvs_op *op);
/* Waits until *open, the number of requests in progress, is 0. If that takes long, shows on the
 * terminal what they are waiting for. */
void ctl_wait(struct ctl *ctl, const size_t *open);
/* The name to print for the cluster: its own, that of the context, or that of its only server. */
const char *cluster_name(struct ctl *ctl);
/* The settings of a plugin, as in GET /v1/plugins. Returns NULL if no server has it. */
const json_t *plugin_options(struct ctl *ctl, const char *name);
/* Whether the Redis protocol is on, and uses a table of this name. */
int is_for_redis(struct ctl *ctl, const char *name);

/* ---- floor.c --------------------------------------------------------------------------------- */

/* Fails, and says what to do, if the cluster reports a feature level below KVS_FEATURE_FLOOR. */
enum outcome floor_check(struct ctl *ctl);

/* ---- exact.c --------------------------------------------------------------------------------- */

/* Parses JSON without changing numbers, because users may store any digits: 0.1, 19.90, or a number
 * with 30 digits. Numbers become marked strings, recognized by exact_text. Returns NULL if the body
 * is not JSON. */
json_t *exact_parse(struct kvs_slice body);
/* Returns the number as written, or NULL if v is not a number. */
const char *exact_text(const json_t *v);
/* Any document as JSON on one line, with numbers as written. */
char *exact_json(struct ctl *ctl, const json_t *v);

/* ---- fail.c ---------------------------------------------------------------------------------- */

/* Prints "kvsctl: ..." on standard error and returns `how`, which is also stored in
 * ctl->outcome. */
enum outcome fail(struct ctl *ctl, enum outcome how, const char *fmt, ...) KVS_PRINTF(3, 4);
/* Prints another line about a failure. Also used without fail() when a command ends early for
 * another reason, for example Ctrl-C. */
void explain(struct ctl *ctl, const char *line);
/* Prints, on a separate line, a command that the user can copy. Call it after fail(); it returns
 * the same outcome. */
enum outcome advise(struct ctl *ctl, const char *fmt, ...) KVS_PRINTF(2, 3);
/* Whether -o json was given. If so, a failure is printed as a JSON document, with the commands in
 * `advice`. */
int fails_as_json(const struct ctl *ctl);
/* Ends the last failure, to which nothing more will be added. With -o json, prints it. */
void fail_end(struct ctl *ctl);
/* Like advise, but for commands that are part of a successful result, on standard output. */
void suggest(struct ctl *ctl, const char *fmt, ...) KVS_PRINTF(2, 3);
/* Reports the result of a failed request. */
enum outcome fail_result(struct ctl *ctl, const struct kvs_result *r);
enum outcome outcome_of(const struct kvs_result *r);
/* Returns the current command line, quoted, with the option `more`, and with redirected files. */
char *again(struct ctl *ctl, const char *more);
char *same(struct ctl *ctl, const char *more); /* without redirected files */
/* The name of the file behind a descriptor, quoted, or "FILE". */
char *file_of(struct ctl *ctl, int fd);
char *quoted(struct ctl *ctl, const char *word);
/* The command that starts a server of this kind, such as "standalone", with the packages or the
 * download that this program belongs to. */
const char *start_command(struct ctl *ctl, const char *kind);
/* Quotes an argument of `c`, which may be NULL, without the password in an address of Redis. */
char *quoted_argument(struct ctl *ctl, const struct command *c, const char *word);

/* ---- loss.c ---------------------------------------------------------------------------------- */

/* The way to report data that a command skips, cuts or loses. `consent` is the option that accepts
 * this loss, such as "--lose changes" or "--more-files"; NULL: none does. If that was given, this
 * prints a warning and returns DONE. Otherwise it fails and returns REFUSED. The command may still
 * finish its other work, but can no longer exit with 0. */
enum outcome ctl_lose(struct ctl *ctl, const char *consent, const char *fmt, ...) KVS_PRINTF(3, 4);
int loss_is_accepted(const struct ctl *ctl, const char *consent);

/* ---- output.c, text.c ------------------------------------------------------------------------ */

enum color { PLAIN, RED, AMBER, FAINT, ACCENT, BOLD };
/* The escape sequence for `to`, or "". */
const char *paint(const struct ctl *ctl, FILE *to, enum color color);
/* 'X' or '!' in its color, for standard output. */
const char *painted(struct ctl *ctl, char mark);
/* Prints any document on one line, see exact_json. */
void put_json(struct ctl *ctl, const json_t *o);
/* Prints an object, or with `-o name` only its member `name`. */
void put_one(struct ctl *ctl, const json_t *o, const char *name);
/* Like put_one, and frees the object. */
void put_new(struct ctl *ctl, json_t *take_o, const char *name);
/* Prints each element of a list on a line of its own. */
void put_list(struct ctl *ctl, const json_t *list, const char *name);
/* Prints a response (an object or a list) as JSON or as names, if that is the output format.
 * Returns 1 if the command is done, because the response was printed or the request has failed;
 * ctl->outcome is then the exit code. Returns 0 if the caller must print a table or a sentence. */
int put_response(struct ctl *ctl, const json_t *o, const char *name);
/* Whether the output is for people: tables and sentences instead of JSON or names. */
int for_people(const struct ctl *ctl);
/* Prints a sentence such as "created notes" for people, unless -q was given. */
void tell(struct ctl *ctl, const char *fmt, ...) KVS_PRINTF(2, 3);
/* Prints a line about something that does not stop the command, even with --quiet. It is not for
 * lost data, which takes ctl_lose. */
void ctl_warn(struct ctl *ctl, const char *line);

char *number_text(struct ctl *ctl, uint64_t n);        /* 1,204,311 */
char *rounded_text(struct ctl *ctl, double n);         /* 98,400: rounded to three digits */
char *amount_text(struct ctl *ctl, uint64_t n);        /* 29.6 million */
char *bytes_text(struct ctl *ctl, uint64_t bytes);     /* 1.9 GiB */
char *span_text(struct ctl *ctl, uint64_t ms);         /* 6.4 s, 3 min */
char *time_text(struct ctl *ctl, uint64_t at_ms);      /* 14:31:52; with the date on other days */
char *key_text(struct ctl *ctl, struct kvs_slice key); /* \x00\xffx */
void key_append(struct kvs_buf *b, struct kvs_slice key); /* appends what key_text returns */
/* Makes a text safe for a terminal, on one line: control characters and bytes that are not UTF-8
 * become \xNN. Returns `text` itself if it has none. Everything that comes from a server, a file or
 * a repository is printed through this; fail, explain, advise, suggest, tell, live and tables call
 * it themselves. */
const char *shown(struct ctl *ctl, const char *text);
/* Prints JSON and a line break. For a terminal, what `shown` would change is written as \uNNNN.
 * Returns 0 if that fails. */
int put_json_line(FILE *to, int is_tty, struct kvs_slice json);
/* Converts a text from key_text back to bytes. Returns 0 if it is invalid. */
int key_parse(struct ctl *ctl, const char *word, struct kvs_slice *ret_key);
/* Reads a key from the command line, with escapes if -e was given. `word` may be NULL. Returns 0
 * after printing the reason if the key is invalid. */
int key_typed(struct ctl *ctl, const char *word, struct kvs_slice *ret_key);
char *plural(struct ctl *ctl, uint64_t n, const char *one, const char *many); /* 1 item, 3 items */
const char *s_of(const json_t *o, const char *name); /* "" if it is missing */
uint64_t u_of(const json_t *o, const char *name);
double d_of(const json_t *o, const char *name);
int has(const json_t *o, const char *name); /* exists and is not null */
/* The name that an option has in the API: "max_bytes" for "max-bytes". */
char *member_name(struct ctl *ctl, const char *option);
/* The element of a list whose member `name` is this text, or NULL. */
json_t *find_in(const json_t *list, const char *name, const char *text);
/* Compares `word` with the member `name` of each element. Returns the most similar one, or NULL. */
const char *nearest_in(struct ctl *ctl, const json_t *list, const char *name,
                       struct kvs_slice word);
/* Joins the strings in a list, or those in the members `name` of its elements, with `between`
 * between them. */
const char *list_text(struct ctl *ctl, const json_t *list, const char *name, const char *between);
size_t width_of(const char *utf8); /* columns */
/* Whether a value can be printed as it is: `shown` would only change its tabs and line ends. */
int is_text(struct kvs_slice value);

/* ---- table.c --------------------------------------------------------------------------------- */

#define COLUMNS_MAX 16u

struct cell_row {
    struct cell_row *next;
    char mark; /* ' ', '!', 'X' */
    const char *cells[COLUMNS_MAX];
};

/* Rows are kept until the table is printed. */
struct table {
    struct ctl *ctl;
    const char *heads[COLUMNS_MAX];
    int right[COLUMNS_MAX]; /* right-aligned: numbers */
    int whole[COLUMNS_MAX]; /* never shortened: numbers, and times that users copy */
    struct cell_row *first, *last;
    size_t row_count, column_count;
    size_t widths[COLUMNS_MAX]; /* of the printed columns */
    const char *omitted;        /* the headings of those that did not fit, or NULL */
    int headed;
    int wraps; /* the last column contains sentences, which are wrapped and not truncated */
};

/* `columns` are the headings, as in "TABLE|>ITEMS"; > marks a column with numbers, and = a column
 * that must not be shortened. */
void table_begin(struct table *t, struct ctl *ctl, const char *columns);
/* Adds a row. Cells are NULL if unknown, and must live as long as the table. */
void table_row(struct table *t, char mark, const char *const *cells);
#define TABLE_ROW(t, mark, ...) table_row((t), (mark), (const char *const[]){__VA_ARGS__})
/* Prints the rows without empty columns. If they are too wide, also omits other columns, beginning
 * with the last. More rows may be added afterwards and printed under the same header. */
void table_print(struct table *t);
/* Like table_print, but prints an empty line first if there are rows, and names omitted columns. */
void table_print_below(struct table *t);
/* Returns the part of a text that fits into the width, up to a space. *text becomes the rest, or
 * NULL. */
const char *next_line(struct ctl *ctl, size_t width, const char **text);

/* ---- progress.c ------------------------------------------------------------------------------ */

struct progress {
    const char *subject, *unit; /* "carts", "items" */
    uint64_t done, total;       /* total 0: unknown */
    uint64_t counted;           /* the number to display if it differs from `done` */
    uint64_t begin_us, shown_us;
};

/* Replaces the progress line, or removes it if `line` is "". Does nothing if there is no
 * terminal. */
void live(struct ctl *ctl, const char *line);
/* A bar of 25 columns. */
char *bar(struct ctl *ctl, uint64_t done, uint64_t total);
void progress_begin(struct progress *p, const char *subject, const char *unit, uint64_t total);
void progress_show(struct ctl *ctl, struct progress *p);

#endif
