/* SPDX-License-Identifier: MIT
 *
 * The subcommand HELP; see commands.h. */
#include "commands.h"

/* The lines of each reply. */
/* NOLINTBEGIN(bugprone-suspicious-missing-comma): each row is one text */
static const char *const HELP[COMMAND_COUNT_MAX] = {
    [CMD_acl] = "ACL <subcommand> is one of:\n"
                "WHOAMI\n",
    [CMD_client] = "CLIENT <subcommand> is one of:\n"
                   "CACHING YES|NO\n"
                   "CAPA <capability> ...\n"
                   "GETNAME\n"
                   "GETREDIR\n"
                   "ID\n"
                   "INFO\n"
                   "KILL <filter> <value> ...\n"
                   "LIST [TYPE <type>|ID <id> ...]\n"
                   "NO-EVICT ON|OFF\n"
                   "NO-TOUCH ON|OFF\n"
                   "REPLY ON|OFF|SKIP\n"
                   "SETINFO <name> <value>\n"
                   "SETNAME <name>\n"
                   "TRACKING ON|OFF [<option> ...]\n"
                   "TRACKINGINFO\n"
                   "UNBLOCK <id> [TIMEOUT|ERROR]\n",
    [CMD_cluster] = "CLUSTER <subcommand> is one of:\n"
                    "INFO\n"
                    "KEYSLOT <key>\n"
                    "MYID\n"
                    "MYSHARDID\n"
                    "NODES\n"
                    "SHARDS\n"
                    "SLOTS\n",
    [CMD_command] = "COMMAND <subcommand> is one of:\n"
                    "COUNT\n"
                    "DOCS [<name> ...]\n"
                    "GETKEYS <name> <argument> ...\n"
                    "INFO [<name> ...]\n"
                    "LIST\n",
    [CMD_config] = "CONFIG <subcommand> is one of:\n"
                   "GET <pattern> ...\n"
                   "RESETSTAT\n"
                   "SET <name> <value> ...\n",
    [CMD_function] = "FUNCTION <subcommand> is one of:\n"
                     "DELETE <library>\n"
                     "DUMP\n"
                     "FLUSH\n"
                     "LIST [LIBRARYNAME <pattern>] [WITHCODE]\n"
                     "LOAD [REPLACE] <code>\n"
                     "RESTORE <payload> [APPEND|REPLACE|FLUSH]\n"
                     "STATS\n",
    [CMD_latency] = "LATENCY <subcommand> is one of:\n"
                    "HISTORY <event>\n"
                    "LATEST\n"
                    "RESET\n",
    [CMD_memory] = "MEMORY <subcommand> is one of:\n"
                   "USAGE <key>\n",
    [CMD_module] = "MODULE <subcommand> is one of:\n"
                   "LIST\n",
    [CMD_object] = "OBJECT <subcommand> is one of:\n"
                   "ENCODING <key>\n"
                   "IDLETIME <key>\n"
                   "REFCOUNT <key>\n",
    [CMD_pubsub] = "PUBSUB <subcommand> is one of:\n"
                   "CHANNELS [<pattern>]\n"
                   "NUMPAT\n"
                   "NUMSUB [<channel> ...]\n"
                   "SHARDCHANNELS [<pattern>]\n"
                   "SHARDNUMSUB [<channel> ...]\n",
    [CMD_script] = "SCRIPT <subcommand> is one of:\n"
                   "EXISTS <sha1> ...\n"
                   "FLUSH\n"
                   "LOAD <code>\n"
                   "SHOW <sha1>\n",
    [CMD_slowlog] = "SLOWLOG <subcommand> is one of:\n"
                    "GET [<count>]\n"
                    "LEN\n"
                    "RESET\n",
    [CMD_xgroup] = "XGROUP <subcommand> is one of:\n"
                   "CREATE <key> <group> <id>|$ [MKSTREAM] [ENTRIESREAD <count>]\n"
                   "CREATECONSUMER <key> <group> <consumer>\n"
                   "DELCONSUMER <key> <group> <consumer>\n"
                   "DESTROY <key> <group>\n"
                   "SETID <key> <group> <id>|$ [ENTRIESREAD <count>]\n",
    [CMD_xinfo] = "XINFO <subcommand> is one of:\n"
                  "CONSUMERS <key> <group>\n"
                  "GROUPS <key>\n"
                  "STREAM <key> [FULL [COUNT <count>]]\n",
};
/* NOLINTEND(bugprone-suspicious-missing-comma) */

int reply_help(struct out *o, const struct command *c, const struct kvs_slice *argv, uint32_t argc)
{
    size_t at = o->buf->len;
    uint64_t count = 0;

    if (HELP[c->id] == NULL || argc != 2 || !is_word(argv[1], "help")) {
        return 0;
    }
    for (struct kvs_slice lines = kvs_slice_str(HELP[c->id]); lines.len > 0; count++) {
        reply_line(o, '+', kvs_list_next(&lines, '\n'));
    }
    reply_head_at(o, at, AS_ARRAY, count);
    return 1;
}
