/* SPDX-License-Identifier: MIT
 *
 * Prints the help. The overview is written by hand, the other pages are created from the command
 * table. A test checks that the overview contains all commands. */
#include "frame/ctl.h"

#define SUMMARY_COLUMN 41
#define PAGE_COLUMNS   80
#define LABEL_COLUMNS  30 /* columns of an option's label */

static const char TOP[] =
    "kvsctl COMMAND [VERB] [NAME...] [--option VALUE]\n"
    "\n"
    "View  cluster         status recover rebuild              is it healthy?\n"
    "      top                                                 watch it live\n"
    "      outages                                             past outages\n"
    "      check                                               do all replicas agree?\n"
    "Data  items           put get show patch add touch delete single items\n"
    "                      list query batch transact           many items\n"
    "      tables          list show create change rename revert delete\n"
    "      import export                                       a table as JSON lines\n"
    "      backup restore                                      whole tables as files\n"
    "      archive         status forget                       scheduled backups\n"
    "      redis           check copy verify pack              from Redis, and back\n"
    "      watch                                               changes as they happen\n"
    "Admin setup           new bundle apply                    a secure cluster\n"
    "      nodes           list show drain undrain remove      storage servers\n"
    "                      balance can-stop\n"
    "      quorum          list add remove transfer            metadata servers\n"
    "      partitions      list show move elect recover        where the data is\n"
    "                      diff merge                          if two copies differ\n"
    "      jobs            list show cancel                    data being moved\n"
    "      settings        list change                         cluster-wide settings\n"
    "      tokens          list create limit delete            API tokens\n"
    "      encryption      status rewrite                      keys of stored data\n"
    "      config          show status diff history            settings for programs,\n"
    "                      validate compare refresh encrypt    served from git\n"
    "More  lock                                                run a command alone\n"
    "      plugins                                             loaded plugins\n"
    "      snapshot                                            write a snapshot now\n"
    "      bench                                               measure throughput\n"
    "      login whoami                                        who you are\n"
    "      contexts                                            named clusters\n"
    "      completion                                          for bash, zsh, fish\n"
    "\n"
    "To get started:\n"
    "  kvsctl tables create notes\n"
    "  kvsctl items put notes first hello\n"
    "  kvsctl items get notes first\n"
    "\n"
    "Every command has --help with examples. `kvsctl help options` lists the options\n"
    "that every command accepts.\n";

void help_top(FILE *to)
{
    (void)fputs(TOP, to);
}

/* Aligns the summary in a column. A long one begins closer to the usage, or on the next line. */
static void put_usage(FILE *to, const struct command *c)
{
    char line[160];
    int column = SUMMARY_COLUMN, summary = (int)strlen(c->summary);
    int len = snprintf(line, sizeof line, "kvsctl %s%s%s%s%s", c->noun, c->verb == NULL ? "" : " ",
                       c->verb == NULL ? "" : c->verb, c->words == NULL ? "" : " ",
                       c->words == NULL ? "" : c->words);

    if (len + 2 > column || column + summary > PAGE_COLUMNS) {
        column = len + 2;
    }
    if (column + summary > PAGE_COLUMNS) {
        (void)fprintf(to, "%s\n    %s\n", line, c->summary);
    } else {
        (void)fprintf(to, "%-*s%s\n", column, line, c->summary);
    }
}

void help_noun(FILE *to, const char *noun)
{
    const struct command *c;

    for (size_t i = 0; (c = command_at(i)) != NULL; i++) {
        if (strcmp(c->noun, noun) == 0) {
            put_usage(to, c);
        }
    }
    (void)fprintf(to, "\nEach command has --help with examples.\n");
}

static int option_label(const struct option_row *o, char *buf, size_t size)
{
    return snprintf(buf, size, "%s%s%s%s", dashes(o->name), o->name, o->value == NULL ? "" : " ",
                    o->value == NULL ? "" : o->value);
}

/* Prints the lines of a text, which all begin in the same column. */
static void put_lines(FILE *to, int column, const char *text)
{
    for (struct kvs_slice left = kvs_slice_str(text); left.len > 0;) {
        struct kvs_slice line = kvs_list_next(&left, '\n');

        (void)fprintf(to, "%.*s\n%*s", (int)line.len, line.ptr, left.len > 0 ? column : 0, "");
    }
}

/* Prints the options with their help in one column. If a label is too long for that, its help
 * begins on the next line. */
static void put_options(FILE *to, const struct option_row *options)
{
    char label[80];
    int width = 0;

    for (const struct option_row *o = options; o->name != NULL; o++) {
        int len = option_label(o, label, sizeof label);

        width = len > width && len <= LABEL_COLUMNS ? len : width;
    }
    for (const struct option_row *o = options; o->name != NULL; o++) {
        int len = option_label(o, label, sizeof label);

        if (len > width) {
            (void)fprintf(to, "  %s\n  %*s  ", label, width, "");
        } else {
            (void)fprintf(to, "  %-*s  ", width, label);
        }
        put_lines(to, width + 4, o->help);
    }
}

void help_command(FILE *to, const struct command *c)
{
    put_usage(to, c);
    if (c->options != NULL) {
        (void)fputc('\n', to);
        put_options(to, c->options);
    }
    if (c->examples != NULL) {
        (void)fputc('\n', to);
        for (struct kvs_slice left = kvs_slice_str(c->examples); left.len > 0;) {
            struct kvs_slice line = kvs_list_next(&left, '\n');

            (void)fprintf(to, "  %.*s\n", (int)line.len, line.ptr);
        }
    }
}

void help_options(FILE *to)
{
    (void)fputs("Options for all commands\n\n", to);
    put_options(to, COMMON_OPTIONS);
    (void)fputs("\n"
                "kvsctl uses the cluster given by the first of these that is set: --endpoint,\n"
                "--context, KVS_ENDPOINTS, KVS_CONTEXT, the default in ~/.config/kvs.yaml,\n"
                "http://127.0.0.1:9200.\n"
                "KVS_TOKEN is sent only to KVS_ENDPOINTS or the default address.\n"
                "KVS_CA_FILE is the CA certificate file for KVS_ENDPOINTS, and for --endpoint\n"
                "unless KVS_ENDPOINTS has only other servers.\n"
                "kvsctl --version prints the version.\n"
                "\n"
                "Exit status:\n"
                "  0  success                           5  not allowed\n"
                "  1  rejected, do not retry            6  unavailable, nothing changed\n"
                "  2  invalid command line              7  unknown whether it took effect\n"
                "  3  no such item, table or server     8  it worked, but found problems\n"
                "  4  condition not met               130  interrupted with Ctrl-C\n",
                to);
}

enum outcome help_run(struct ctl *ctl)
{
    const struct line *line = &ctl->line;
    const char *noun = line->words[0];
    const struct command *c;

    if (noun == NULL) {
        help_top(stdout);
    } else if (strcmp(noun, "options") == 0) {
        help_options(stdout);
    } else if (!command_noun_known(noun)) {
        (void)fail(ctl, MISUSED, "there is no command '%s'. To list all:", noun);
        return advise(ctl, "kvsctl --help");
    } else {
        c = command_find(noun, line->words[1]);
        if (c != NULL) {
            help_command(stdout, c);
        } else {
            help_noun(stdout, noun);
        }
    }
    return DONE;
}
