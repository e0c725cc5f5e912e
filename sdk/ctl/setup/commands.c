/* SPDX-License-Identifier: MIT
 *
 * The commands of kvsctl setup, and how they report; see setup.h. */
#include <stdarg.h>

#include "setup/setup.h"

int setup_refuse(struct ctl *ctl, const char *fmt, ...)
{
    va_list args;

    va_start(args, fmt);
    (void)fail(ctl, REFUSED, "%s", textv(ctl, fmt, args));
    va_end(args);
    return 0;
}

void setup_say(struct ctl *ctl, const char *fmt, ...)
{
    va_list args;

    if (!ctl->quiet && !fails_as_json(ctl)) {
        va_start(args, fmt);
        (void)fprintf(stderr, "%s\n", shown(ctl, textv(ctl, fmt, args)));
        va_end(args);
    }
}

json_t *setup_keep(struct ctl *ctl, json_t *take_o)
{
    (void)json_array_append_new(ctl->documents, take_o);
    return take_o;
}

static const struct option_row NEW_OPTIONS[] = {
    {"redis", NULL, "serve the Redis protocol, too", OPTION_FLAG},
    {"encrypt", NULL, "create a key for encryption at rest", OPTION_FLAG},
    {"balancer", "NAME,..", "names and addresses of a load balancer;\nalso writes haproxy.cfg",
     OPTION_TEXT},
    {"leader-zone", "ZONE", "the zone whose servers lead all partitions", OPTION_TEXT},
    {"ports", "N,N,N,N,N",
     "for HTTPS, gRPC, Redis, Raft, dashboard;\ndefault: 9200,9300,6379,9310,9207", OPTION_TEXT},
    {NULL, NULL, NULL, 0},
};

static const struct option_row BUNDLE_OPTIONS[] = {
    {"zone", "NAME", "replicas are spread over zones", OPTION_TEXT},
    {"listen", "ADDRESS", "one IP address of the machine; default: all", OPTION_TEXT},
    {"lifetime", "730d", "of its certificate; renewed after half of it", OPTION_DURATION},
    {"renew", NULL, "create a new key and certificate now", OPTION_FLAG},
    {"certificate", "PATH", "on the machine, if you have your own CA", OPTION_TEXT},
    {"key", "PATH", "the key of that certificate", OPTION_TEXT},
    {NULL, NULL, NULL, 0},
};

static const struct option_row APPLY_OPTIONS[] = {
    {"first", NULL, "this server founds the cluster; others join", OPTION_FLAG},
    {"download", "FOLDER",
     "set up this unpacked tar archive, not the packages;\ndefault: the one that has this kvsctl",
     OPTION_TEXT},
    {"overwrite", NULL, "discard changes made on this machine,\nbut never an encryption key",
     OPTION_FLAG},
    {NULL, NULL, NULL, 0},
};

const struct command SETUP_COMMANDS[] = {
    {"setup", "new", "FOLDER", "create the CA and secrets of a cluster", NEW_OPTIONS,
     "kvsctl setup new shop --redis --encrypt\n"
     "kvsctl setup new shop --balancer kvs-lb,10.0.0.10",
     setup_new_run, COMMAND_LOCAL, NULL},
    {"setup", "bundle", "FOLDER MACHINE", "pack the files of one machine", BUNDLE_OPTIONS,
     "kvsctl setup bundle shop kvs-2 --zone b | ssh kvs-2 sudo kvsctl setup apply\n"
     "kvsctl setup bundle shop kvs-2 --renew > kvs-2.tar",
     setup_bundle_run, COMMAND_LOCAL, NULL},
    {"setup", "apply", NULL, "install a bundle on this machine", APPLY_OPTIONS,
     "kvsctl setup apply --first < kvs-1.tar\n"
     "kvsctl setup apply --download /srv/kvs < kvs-2.tar",
     setup_apply_run, COMMAND_LOCAL | COMMAND_READS_STDIN, "< "},
    {.noun = NULL},
};
