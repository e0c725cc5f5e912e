/* SPDX-License-Identifier: MIT
 *
 * kvsctl: the command line of kvs. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include "frame/ctl.h"

/* Opens /dev/null in place of standard streams that were closed (`<&-`), so that no socket gets
 * their descriptors. The access mode is the wrong one, so that using such a stream still fails. */
static void keep_standard(void)
{
    for (int fd = 0; fd <= 2; fd++) {
        if (fcntl(fd, F_GETFD) < 0) {
            (void)open("/dev/null", fd == 0 ? O_WRONLY : O_RDONLY);
        }
    }
}

static enum outcome run(struct ctl *ctl, int argc, char **argv)
{
    const struct command *c;
    enum outcome how = line_parse(ctl, argc, argv);

    if (how != DONE) {
        return how;
    }
    c = ctl->line.command;
    if (ctl->line.wants_help) {
        if (c != NULL) {
            help_command(stdout, c);
        } else if (ctl->line.noun != NULL) {
            help_noun(stdout, ctl->line.noun);
        } else {
            help_top(stdout);
        }
        return DONE;
    }
    if ((c->flags & COMMAND_LOCAL) == 0) {
        how = session_open(ctl);
        how = how == DONE ? machines_resolve(ctl) : how;
    }
    if (how == DONE && (c->flags & COMMAND_NEEDS_FLOOR) != 0) {
        how = floor_check(ctl);
    }
    how = how != DONE ? how : c->run(ctl);
    return how == DONE && ctl->has_lost ? REFUSED : how;
}

int main(int argc, char **argv)
{
    struct ctl ctl;
    enum outcome how;

    if (argc == 2 && (strcmp(argv[1], "--version") == 0 || strcmp(argv[1], "version") == 0)) {
        (void)puts("kvsctl " KVS_VERSION);
        return DONE;
    }
    keep_standard();
    (void)signal(SIGPIPE, SIG_IGN); /* a server that disconnects must not end the program */
    ctl_init(&ctl);
    how = run(&ctl, argc, argv);
    live(&ctl, "");
    if ((fflush(stdout) != 0 || ferror(stdout)) && how == DONE) {
        end_if_unread(STDOUT_FILENO);
        how = fail(&ctl, REFUSED, "the output cannot be written: %s", strerror(errno));
    }
    fail_end(&ctl);
    ctl_fini(&ctl);
    return (int)how;
}
