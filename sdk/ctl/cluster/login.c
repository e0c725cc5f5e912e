/* SPDX-License-Identifier: MIT
 *
 * kvsctl login and whoami: a pass for a user of a directory, and who the servers take a caller
 * for. */
#include <termios.h>
#include <unistd.h>

#include "cluster/cluster.h"

#define PASSWORD_SIZE 1024u

/* Reads a line of the standard input; from a terminal, without showing it. Returns 0 or
 * KVS_EFORMAT. */
static int password_read(char password[PASSWORD_SIZE], struct kvs_error *err)
{
    struct termios before, quiet;
    int is_terminal = tcgetattr(STDIN_FILENO, &before) == 0, c = 0, rc;
    size_t len = 0;

    if (is_terminal) {
        quiet = before;
        quiet.c_lflag = (quiet.c_lflag & ~(tcflag_t)ECHO) | ECHONL;
        (void)tcsetattr(STDIN_FILENO, TCSAFLUSH, &quiet);
        (void)fputs("password: ", stderr);
    }
    while (len + 1 < PASSWORD_SIZE && c != '\n' && (c = getchar()) != EOF) {
        password[len++] = (char)c;
    }
    rc = kvs_text_check(kvs_slice(password, len), err);
    password[kvs_text_tidy(password, len)] = '\0';
    password[strcspn(password, "\r\n")] = '\0';
    if (is_terminal) {
        (void)tcsetattr(STDIN_FILENO, TCSAFLUSH, &before);
    }
    return rc;
}

static enum outcome login_run(struct ctl *ctl)
{
    char password[PASSWORD_SIZE];
    const json_t *answer;
    struct kvs_error err;
    json_t *body;

    if (password_read(password, &err) != 0) {
        return fail(ctl, MISUSED, "the password on the standard input: %s", err.msg);
    }
    body = password[0] == '\0'
               ? NULL
               : json_pack("{s:s,s:s}", "name", ctl->line.words[0], "password", password);
    if (body == NULL) {
        return fail(ctl, MISUSED, "expected a password on the standard input, in UTF-8");
    }
    ctl->act = "the sign-in has succeeded";
    answer = ctl_send(ctl, "POST", "/v1/login", body);
    if (answer == NULL) {
        return ctl->outcome;
    }
    if (ctl->output_given && !for_people(ctl)) {
        put_one(ctl, answer, "name");
        return DONE;
    }
    (void)printf("%s\n", s_of(answer, "token")); /* only the pass, for $(..) and files */
    if (ctl->err_tty && !ctl->quiet) {
        (void)fprintf(stderr, "%s has the role %s until %s.\n", shown(ctl, s_of(answer, "name")),
                      shown(ctl, s_of(answer, "role")), shown(ctl, s_of(answer, "expires")));
    }
    return DONE;
}

static void list_show(struct ctl *ctl, const char *label, const json_t *list, size_t first)
{
    for (size_t i = first; json_is_string(json_array_get(list, i)); i++) {
        (void)printf("%-8s %s\n", label, shown(ctl, json_string_value(json_array_get(list, i))));
    }
}

static enum outcome whoami_run(struct ctl *ctl)
{
    static const char *const MEMBERS[] = {"name",     "role",    "tables", "deny",
                                          "channels", "expires", "grant"};
    const json_t *answer = ctl_get(ctl, "/v1/whoami");

    if (answer == NULL) {
        return ctl->outcome;
    }
    if (!for_people(ctl)) {
        put_one(ctl, answer, *s_of(answer, "name") != '\0' ? "name" : "role");
        return DONE;
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(MEMBERS); i++) {
        if (*s_of(answer, MEMBERS[i]) != '\0') {
            (void)printf("%-8s %s\n", MEMBERS[i], shown(ctl, s_of(answer, MEMBERS[i])));
        }
    }
    list_show(ctl, "grant", json_object_get(answer, "grants"), 1);
    list_show(ctl, "group", json_object_get(answer, "groups"), 0);
    return DONE;
}

const struct command LOGIN_COMMANDS[] = {
    {"login", NULL, "NAME", "sign in with the password of a directory, and print a token", NULL,
     "export KVS_TOKEN=$(kvsctl login ann)", login_run, 0, NULL},
    {"whoami", NULL, NULL, "show your name, your rights and the grant that gives them", NULL,
     "kvsctl whoami", whoami_run, 0, NULL},
    {.noun = NULL},
};
