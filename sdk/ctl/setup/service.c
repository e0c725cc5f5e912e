/* SPDX-License-Identifier: MIT
 *
 * Starts or reloads the server; see apply.h. A member that was set up before is never restarted or
 * started: only the cluster knows whether it can stop, and only its operator why it has. */
#include <unistd.h>

#include "frame/probe.h"
#include "setup/apply.h"

#define READY_MS  60000u
#define RELOAD_US 500000u
#define PAUSE_US  200000u

static struct readiness readiness_read(struct ctl *ctl, long status, const char *text)
{
    const json_t *body = setup_keep(ctl, json_loads(text, 0, NULL));
    const json_t *conditions = json_object_get(body, "conditions");
    const char *reasons = "",
               *other = status == 0 ? text : textf(ctl, "it responds with %ld", status);

    for (size_t i = 0; i < json_array_size(conditions); i++) {
        const char *reason = s_of(json_array_get(conditions, i), "reason");

        reasons = *reason == '\0' ? reasons : textf(ctl, "%s; %s", reasons, reason);
    }
    return (struct readiness){.is_ready = status == 200,
                              .why_not = *reasons != '\0' ? reasons + 2 : other,
                              .restart_needed = json_object_get(body, "restart_needed")};
}

const char *own_address(const struct applying *a)
{
    static const unsigned char ANY[16];
    const char *listen = s_of(a->description, "listen");
    unsigned char address[16];
    unsigned len = ip_parse(listen, address);

    if (len == 0) {
        return NULL;
    }
    if (memcmp(address, ANY, len) != 0) {
        return listen;
    }
    return strchr(listen, ':') != NULL ? "::1" : "127.0.0.1";
}

struct readiness machine_ask(const struct applying *a, const char *ca_folder, const char *machine)
{
    struct ctl *ctl = a->ctl;
    const char *url = textf(ctl, "%s/readyz", machine_url(ctl, a->description, machine)), *text;
    const char *address = strcmp(machine, a->machine) == 0 ? own_address(a) : NULL;
    long status = probe_get(ctl, url, address, disk_path(ctl, ca_folder, "ca.pem"), &text);

    return readiness_read(ctl, status, text);
}

static int systemctl(const struct applying *a, const char *verb, const char *option, int joins)
{
    const char *said;

    if (systemctl_run(a, verb, option, joins, &said)) {
        return 1;
    }
    (void)fail(a->ctl, TROUBLE,
               "the files are in place, but `systemctl %s kvs@%s` has failed:", verb,
               instance_of(a, joins));
    return said_explain(a->ctl, said);
}

static int ready_wait(const struct applying *a)
{
    uint64_t end_us = mono_us() + 1000 * option_number(a->ctl, "timeout", READY_MS);
    struct readiness found;

    while (found = machine_ask(a, a->etc, a->machine), !found.is_ready) {
        if (mono_us() > end_us) {
            (void)fail(a->ctl, TROUBLE, "the files are in place, but %s is not ready: %s",
                       a->machine, found.why_not);
            explain(a->ctl, "It keeps trying. Its log says more:");
            (void)advise(a->ctl, "ssh %s sudo journalctl -n 20 -u kvs@%s", a->machine,
                         instance_of(a, is_joiner(a)));
            return 0;
        }
        (void)usleep(PAUSE_US);
    }
    setup_say(a->ctl, "%s is ready at %s.", a->machine,
              machine_url(a->ctl, a->description, a->machine));
    return 1;
}

/* systemd would wait without a limit for a server that cannot join. */
static int start(struct applying *a)
{
    int joins = is_joiner(a);

    (void)json_object_set_new(a->sums, "unstarted", json_false());
    return systemctl(a, "disable", "--now", !joins) && systemctl(a, "enable", "--quiet", joins) &&
           systemctl(a, "stop", "--quiet", joins) && systemctl(a, "start", "--no-block", joins) &&
           sums_write(a) && ready_wait(a);
}

/* `systemctl reload` would wait for a server that is not ready. Nothing tells when a reload has
 * ended; what a slow one finds is still in the status. */
static void reload(const struct applying *a)
{
    static const char RAFT[] = "plugins.consensus.raft.listen";
    struct readiness found;

    (void)kill(a->data.pid, SIGHUP); /* if it has just ended, its next start reads the files */
    (void)usleep(json_array_size(a->changed) > 0 ? RELOAD_US : 0);
    found = machine_ask(a, a->etc, a->machine);
    if (has(a->before, RAFT) && strcmp(s_of(a->before, RAFT), s_of(a->after, RAFT)) != 0) {
        setup_say(a->ctl, "It needs a restart for %s.", RAFT); /* /readyz does not list that */
    }
    if (!found.is_ready) {
        ctl_warn(a->ctl, textf(a->ctl, "%s is not ready: %s", a->machine, found.why_not));
        setup_say(a->ctl, "`kvsctl cluster status` says why, and whether it needs a restart.");
    } else if (json_array_size(found.restart_needed) > 0) {
        setup_say(a->ctl, "It needs a restart for %s. Ask first: kvsctl nodes can-stop %s --wait",
                  list_text(a->ctl, found.restart_needed, NULL, ", "), quoted(a->ctl, a->data.id));
    }
}

int service_update(struct applying *a)
{
    if (a->download == NULL && a->needs_start) {
        return start(a);
    }
    if (a->data.pid != 0) {
        reload(a);
        return 1;
    }
    setup_say(a->ctl, "The server is not running. %s: %s",
              a->download != NULL ? "Start its service, or run" : "To start it",
              a->download != NULL
                  ? quoted(a->ctl, disk_path(a->ctl, a->download, "start"))
                  : textf(a->ctl, "sudo systemctl start kvs@%s", instance_of(a, is_joiner(a))));
    return 1;
}
