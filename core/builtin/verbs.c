/* SPDX-License-Identifier: MIT
 *
 * `kvsd token` and `kvsd user`: maintain the files of tokens and users. A token is printed once;
 * the files contain only hashes of tokens and passwords. A change takes a lock on the directory and
 * replaces the whole file. */
#define _GNU_SOURCE /* realpath */
#include <argp.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <termios.h>
#include <time.h>
#include <unistd.h>

#include "access/access.h"
#include "access/places.h"
#include "base/mem.h"
#include "kvs/files.h"

#define PASSWORD_LEN_MIN 8u
#define PASSWORD_SIZE    1024u
#define TOKEN_PREFIX     "kvs_"
#define TOKEN_BYTES      32u
#define EXPIRES_MS_MAX   (3650 * 86400000ull)
#define HEADER           "# name, role, hash, made, tables: written by `kvsd %s`\n"

struct command {
    const char *kind; /* "token", "user" */
    const char *verb, *name, *role, *tables, *file;
    uint64_t valid_ms; /* 0: forever */
    uint64_t rate;     /* 0: unlimited */
    struct restrictions restrictions;
    char path[KVS__PLACE_SIZE];
    char made[32]; /* the generated name, if the user gave none */
    int dir_fd;    /* locked while the command runs */
    struct download download;
};

static int complain(const struct command *c, const char *what, int os_errno)
{
    (void)fprintf(stderr, "kvsd %s %s: %s%s%s\n", c->kind, c->verb, what, os_errno == 0 ? "" : ": ",
                  os_errno == 0 ? "" : strerror(os_errno));
    return 1;
}

/* ---- the file -------------------------------------------------------------------------------- */

/* Takes a lock that lasts until this process exits; other kvsd commands wait for it. */
static int lock(struct command *c)
{
    char path[sizeof c->path];

    (void)snprintf(path, sizeof path, "%s", c->path);
    c->dir_fd = open(dirname(path), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return c->dir_fd < 0 || flock(c->dir_fd, LOCK_EX) != 0 ? complain(c, c->path, errno) : 0;
}

static int read_whole(const struct command *c, struct kvs_buf *b)
{
    struct kvs_error err = {0};
    int rc = kvs_text_read(b, c->path, KVS__CONF_FILE_SIZE_MAX, &err);

    return rc == 0 || err.os_errno == ENOENT ? 0 : complain(c, err.msg, 0);
}

/* Keeps the owner of the old file. For a new file, makes it readable for the group of the
 * directory, since kvsd may run as another user. */
static void keep_owner(const struct command *c, int fd)
{
    struct stat st;
    int is_new = lstat(c->path, &st) != 0 || !S_ISREG(st.st_mode);

    if (is_new && fstat(c->dir_fd, &st) != 0) {
        return;
    }
    if (fchown(fd, is_new ? (uid_t)-1 : st.st_uid, st.st_gid) == 0) {
        (void)fchmod(fd, is_new ? 0640 : st.st_mode & 0777);
    }
}

/* Replaces the file. kvsd may run as root in a directory that belongs to another user, so it does
 * not follow a symbolic link there. */
static int write_whole(const struct command *c, struct kvs_slice text)
{
    char path[sizeof c->path + 8];
    struct stat st;
    int fd, rc;

    if (lstat(c->path, &st) == 0 && S_ISLNK(st.st_mode)) {
        (void)fprintf(stderr,
                      "kvsd %s %s: warning: the link %s is replaced by a file. If servers read "
                      "its target, repeat this command with that --file\n",
                      c->kind, c->verb, c->path);
    }
    (void)snprintf(path, sizeof path, "%s.new", c->path);
    (void)unlink(path); /* a temporary file left behind by a process that was killed */
    fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return complain(c, path, errno);
    }
    keep_owner(c, fd);
    rc = kvs_file_publish(fd, path, c->path, text, KVS_PUBLISH_REPLACE);
    return rc != 0 ? complain(c, path, rc) : 0;
}

static int is_hash(const struct command *c, struct kvs_slice text)
{
    unsigned char hash[KVS__TOKEN_HASH_SIZE];
    char copy[crypto_pwhash_STRBYTES];

    if (strcmp(c->kind, "token") == 0) {
        return kvs__token_hash_parse(text, hash);
    }
    (void)snprintf(copy, sizeof copy, "%.*s", (int)text.len, text.ptr);
    return crypto_pwhash_str_needs_rehash(copy, crypto_pwhash_OPSLIMIT_INTERACTIVE,
                                          crypto_pwhash_MEMLIMIT_INTERACTIVE) >= 0;
}

/* Names each malformed line. Returns 1 if there is one. */
static int complain_of_lines(const struct command *c, struct kvs_slice text)
{
    struct kvs_credential one;
    struct kvs_error err = {0};
    uint32_t line = 0;
    int rc, found = 0;

    while ((rc = kvs_credential_next(&text, &line, &one, &err)) != 0) {
        if (rc > 0 && !is_hash(c, one.hash)) {
            rc = kvs_err(&err, KVS_EINVAL, "line %u: the hash is malformed", line);
        }
        if (rc < 0) {
            (void)fprintf(stderr, "kvsd %s %s: %s: %s. Correct or remove this line\n", c->kind,
                          c->verb, c->path, err.msg);
            found = 1;
        }
    }
    return found;
}

static int add(struct command *c, struct kvs_buf *text, const char *hash)
{
    uint64_t now_s = (uint64_t)time(NULL);
    struct kvs_credential one = {.name = kvs_slice_str(c->name),
                                 .hash = kvs_slice_str(hash),
                                 .tables = kvs_slice_str(c->tables)};
    struct kvs_credential same;

    if (kvs_credential_find(kvs_buf_slice(text), c->name, &same, NULL).ptr != NULL) {
        (void)fprintf(stderr, "kvsd %s new: '%s' already exists: delete it first\n", c->kind,
                      c->name);
        return 1;
    }
    if (complain_of_lines(c, kvs_buf_slice(text))) {
        return 1;
    }
    if (text->len == 0) {
        kvs_buf_printf(text, HEADER, c->kind);
    }
    (void)kvs_role_parse(kvs_slice_str(c->role), &one.role);
    one.expires_s = c->valid_ms == 0 ? 0 : (uint32_t)(now_s + c->valid_ms / 1000);
    kvs_credential_add(text, &one, now_s);
    restrictions_add(text, c->restrictions);
    kvs_credential_limit(text, (uint32_t)c->rate);
    return text->failed ? complain(c, "out of memory", 0) : write_whole(c, kvs_buf_slice(text));
}

/* ---- verbs ----------------------------------------------------------------------------------- */

static int new_token(struct command *c, struct kvs_buf *text)
{
    unsigned char bytes[TOKEN_BYTES], hash[KVS__TOKEN_HASH_SIZE];
    char token[sizeof TOKEN_PREFIX + (size_t)2 * TOKEN_BYTES], hex[2 * sizeof hash + 1];
    size_t n = sizeof TOKEN_PREFIX - 1;

    randombytes_buf(bytes, sizeof bytes);
    memcpy(token, TOKEN_PREFIX, n);
    (void)sodium_bin2base64(token + n, sizeof token - n, bytes, sizeof bytes,
                            sodium_base64_VARIANT_URLSAFE_NO_PADDING);
    (void)crypto_hash_sha256(hash, (const unsigned char *)token, strlen(token));
    if (restrictions_exist(c->restrictions)) {
        restrictions_invert_hash(hash, sizeof hash);
    }
    (void)sodium_bin2hex(hex, sizeof hex, hash, sizeof hash);
    if (c->name == NULL) {
        (void)snprintf(c->made, sizeof c->made, "%s-%.6s", c->role, hex);
        c->name = c->made;
    }
    if (add(c, text, hex) != 0) {
        return 1;
    }
    (void)fprintf(
        stderr,
        "kvsd: added token '%s' to %s; running servers accept it in seconds. It is printed only "
        "this once:\n",
        c->name, c->path);
    (void)puts(token);
    return 0;
}

/* Reads the first line from a terminal, pipe or file. Returns 0 or KVS_EFORMAT. */
static int read_line(char line[PASSWORD_SIZE], struct kvs_error *err)
{
    char raw[2 * PASSWORD_SIZE]; /* with room for a byte order mark and the end of the line */
    size_t n = 0;
    int c = 0, rc;

    while (n + 1 < sizeof raw && c != '\n' && (c = getchar()) != EOF) {
        raw[n++] = (char)c;
    }
    rc = kvs_text_check(kvs_slice(raw, n), err);
    raw[kvs_text_tidy(raw, n)] = '\0';
    (void)snprintf(line, PASSWORD_SIZE, "%.*s", (int)strcspn(raw, "\r\n"), raw);
    sodium_memzero(raw, sizeof raw);
    return rc;
}

/* Returns whether it was typed at a terminal, or -1 with an error. */
static int read_password(const char *prompt, char password[PASSWORD_SIZE], struct kvs_error *err)
{
    struct termios before, quiet;
    int terminal = tcgetattr(STDIN_FILENO, &before) == 0, ok;

    if (terminal) {
        quiet = before;
        quiet.c_lflag &= ~(tcflag_t)ECHO;
        (void)tcsetattr(STDIN_FILENO, TCSAFLUSH, &quiet);
        (void)fputs(prompt, stderr);
    }
    ok = read_line(password, err) == 0;
    if (terminal) {
        (void)tcsetattr(STDIN_FILENO, TCSAFLUSH, &before);
        (void)fputs("\n", stderr);
    }
    return ok ? terminal : -1;
}

static int new_user(struct command *c, struct kvs_buf *text)
{
    char password[PASSWORD_SIZE] = "", again[PASSWORD_SIZE] = "", hash[crypto_pwhash_STRBYTES];
    struct kvs_error err = {0};
    int terminal = read_password("password: ", password, &err), rc;

    if (terminal > 0) {
        (void)read_password("again: ", again, NULL);
    }
    if (terminal < 0) {
        (void)kvs_err_wrap(&err, "the password on the standard input");
        rc = complain(c, err.msg, 0);
    } else if (strlen(password) < PASSWORD_LEN_MIN) {
        rc = complain(c, "the password must have at least 8 characters", 0);
    } else if (terminal > 0 && strcmp(password, again) != 0) {
        rc = complain(c, "the passwords do not match", 0);
    } else if (crypto_pwhash_str(hash, password, strlen(password),
                                 crypto_pwhash_OPSLIMIT_INTERACTIVE,
                                 crypto_pwhash_MEMLIMIT_INTERACTIVE) != 0) {
        rc = complain(c, "out of memory", 0);
    } else {
        rc = add(c, text, hash);
    }
    if (rc == 0) {
        int is_read = kvs__place_check_users(&c->download, c->path, c->file != NULL);

        (void)printf("added user '%s' to %s; no restart needed%s\n", c->name, c->path,
                     is_read ? "" : " for servers that read this file");
    }
    sodium_memzero(password, sizeof password);
    sodium_memzero(again, sizeof again);
    return rc;
}

/* Names the entries in `kept` that are copies of a deleted one under another name. Returns 1 if
 * there is one. They stay, since their hash could not be restored. */
static int complain_of_copies(const struct command *c, struct kvs_slice before,
                              struct kvs_slice kept)
{
    struct kvs_credential gone, one;
    uint32_t gone_line = 0;
    int rc;

    while ((rc = kvs_credential_next(&before, &gone_line, &gone, NULL)) != 0) {
        struct kvs_slice left = kept;
        uint32_t line = 0;

        if (rc < 0 || !kvs_slice_eq_str(gone.name, c->name)) {
            continue;
        }
        while ((rc = kvs_credential_next(&left, &line, &one, NULL)) != 0) {
            if (rc > 0 && one.hash.len == gone.hash.len &&
                strncasecmp(one.hash.ptr, gone.hash.ptr, one.hash.len) == 0) {
                (void)fprintf(stderr,
                              "kvsd %s delete: '%s' is deleted, but its secret still works: line "
                              "%u of %s has it as '%.*s'. Delete that too\n",
                              c->kind, c->name, line, c->path, (int)one.name.len, one.name.ptr);
                return 1;
            }
        }
    }
    return 0;
}

/* Malformed lines do not prevent a deletion, which may be urgent. */
static int delete_name(const struct command *c, struct kvs_slice text)
{
    struct kvs_buf kept;
    int rc = 1;

    kvs_buf_init(&kept, kvs__mem_host(), &kvs__mem_core);
    if (kvs_credential_remove(&kept, text, c->name) == 0) {
        (void)fprintf(stderr, "kvsd %s delete: there is no '%s' in %s\n", c->kind, c->name,
                      c->path);
    } else if (kept.failed) {
        (void)complain(c, "out of memory", 0);
    } else if (write_whole(c, kvs_buf_slice(&kept)) == 0) {
        rc = complain_of_copies(c, text, kvs_buf_slice(&kept));
    }
    (void)complain_of_lines(c, kvs_buf_slice(&kept));
    kvs_buf_fini(&kept);
    return rc;
}

static void restriction_show(const char *label, struct kvs_slice list)
{
    if (list.ptr != NULL) {
        (void)printf("  %s %.*s", label, (int)list.len, list.ptr);
    }
}

static int list(const struct command *c, const struct kvs_buf *text)
{
    struct kvs_slice left = kvs_buf_slice(text);
    struct kvs_credential one;
    uint32_t line = 0;
    int rc;

    while ((rc = kvs_credential_next(&left, &line, &one, NULL)) != 0) {
        uint32_t rate;
        char expires[32];

        if (rc < 0) {
            continue;
        }
        rate = kvs_credential_rate(&one, left.ptr);
        (void)printf("%-24.*s %-8s  %.*s  %.*s%s%s", (int)one.name.len, one.name.ptr,
                     kvs_role_name(one.role), (int)one.created.len, one.created.ptr,
                     (int)one.tables.len, one.tables.ptr,
                     one.expires_s == 0            ? ""
                     : one.expires_s <= time(NULL) ? "  expired "
                                                   : "  expires ",
                     one.expires_s == 0 ? "" : kvs_time_text(one.expires_s, expires));
        if (rate != 0) {
            (void)printf("  at most %u/s", rate);
        }
        restriction_show("denies", restrictions_of_token(&one, left.ptr).deny);
        restriction_show("channels", restrictions_of_token(&one, left.ptr).channels);
        (void)puts("");
    }
    return complain_of_lines(c, kvs_buf_slice(text));
}

static int has_admin(const struct kvs_buf *text)
{
    struct kvs_slice left = kvs_buf_slice(text);
    struct kvs_credential one;
    uint32_t line = 0;

    while (kvs_credential_next(&left, &line, &one, NULL) > 0) {
        if (one.role == KVS_ACCESS_ADMIN && kvs_slice_eq_str(one.tables, "*") &&
            (one.expires_s == 0 || one.expires_s > time(NULL))) {
            return 1;
        }
    }
    return 0;
}

/* Creates KVS__LOCAL_SECRET in the folder of the tokens file, unless it exists. */
static int make_local_secret(const struct command *c, const char *folder)
{
    unsigned char bytes[TOKEN_BYTES];
    char line[2 * sizeof bytes + 1];
    struct command to = *c;

    (void)snprintf(to.path, sizeof to.path, "%.4000s/" KVS__LOCAL_SECRET, folder);
    if (access(to.path, F_OK) == 0) {
        return 0;
    }
    randombytes_buf(bytes, sizeof bytes);
    (void)sodium_bin2hex(line, sizeof line, bytes, sizeof bytes);
    line[sizeof line - 1] = '\n';
    return write_whole(&to, kvs_slice(line, sizeof line));
}

/* Writes a settings file into conf.d, next to the tokens file or the settings of a download, so
 * that the server requires tokens. */
static int require_tokens(const struct command *c, const struct kvs_buf *text)
{
    char whole[PATH_MAX], folder[PATH_MAX], path[PATH_MAX + 16];
    struct command to = *c;
    struct kvs_buf setting;
    int rc;

    if (complain_of_lines(c, kvs_buf_slice(text))) {
        return 1;
    }
    if (!has_admin(text)) {
        (void)fprintf(stderr,
                      "kvsd token require: there is no admin token yet, so you would lose "
                      "access. Create one first: %s token new --role admin\n",
                      c->download.kvsd);
        return 1;
    }
    if (realpath(c->path, whole) == NULL) {
        return complain(c, c->path, errno);
    }
    (void)snprintf(folder, sizeof folder, "%s", whole);
    *strrchr(folder, '/') = '\0';
    if (make_local_secret(c, folder) != 0) {
        return 1;
    }
    if (c->download.folder[0] != '\0' && c->file == NULL && strcmp(folder, KVS_CONFIG_DIR) != 0) {
        (void)snprintf(folder, sizeof folder, "%s/etc", c->download.folder);
    }
    (void)snprintf(path, sizeof path, "%s/conf.d", folder);
    rc = mkdir(path, 0755) == 0 ? kvs_name_sync(path) : errno;
    if (rc != 0 && rc != EEXIST) {
        return complain(c, path, rc);
    }
    (void)snprintf(to.path, sizeof to.path, "%.4000s/require-tokens.yaml", path);
    kvs_buf_init(&setting, kvs__mem_host(), &kvs__mem_core);
    kvs_buf_append_str(&setting, "# by kvsd token require\nnode: {access: {tokens_file: ");
    kvs_json_str(&setting, kvs_slice_str(whole));
    kvs_buf_append_str(&setting, "}}\n");
    rc = setting.failed ? complain(c, "out of memory", 0) : lock(&to);
    rc = rc != 0 ? rc : write_whole(&to, kvs_buf_slice(&setting));
    kvs_buf_fini(&setting);
    if (rc == 0 && chmod(to.path, 0644) == 0) {
        (void)printf(
            "wrote %s. %s\n"
            "A dashboard that is a server of its own then needs a token, too: see token_file in "
            "dashboard.yaml.\n",
            to.path,
            c->download.folder[0] != '\0'
                ? "A running server that reads it requires a token within ten seconds."
                : "To make the running servers require a token: systemctl reload 'kvs@*'");
    }
    return rc;
}

static int act(struct command *c)
{
    int is_new = strcmp(c->verb, "new") == 0, rc;
    struct kvs_buf text;

    kvs_buf_init(&text, kvs__mem_host(), &kvs__mem_core);
    if (strcmp(c->verb, "list") == 0) {
        rc = read_whole(c, &text) != 0 ? 1 : list(c, &text);
    } else if (lock(c) != 0 || read_whole(c, &text) != 0) {
        rc = 1;
    } else if (strcmp(c->verb, "require") == 0) {
        rc = require_tokens(c, &text);
    } else if (!is_new) {
        rc = delete_name(c, kvs_buf_slice(&text));
    } else {
        rc = strcmp(c->kind, "token") == 0 ? new_token(c, &text) : new_user(c, &text);
    }
    kvs_buf_fini(&text);
    return rc;
}

/* ---- command line ---------------------------------------------------------------------------- */

#define OR_DOWNLOAD ", or in the tar archive the file that `start` uses"

static const struct argp_option TOKEN_OPTIONS[] = {
    {"role", 'r', "ROLE", 0, "viewer, writer, operator or admin", 0},
    {"tables", 't', "GLOBS", 0,
     "limit the token to these tables, as in 'orders-*,items'. With the role operator it can "
     "also create, restore and delete them. It cannot change anything else",
     0},
    {"deny", 'd', "COMMANDS", 0,
     "Redis commands that the token may not run, as in 'flushdb,keys' or '@dangerous'", 0},
    {"channels", 'c', "PATTERNS", 0, "limit it to these Redis channels, as in 'shop:*,news'", 0},
    {"name", 'n', "NAME", 0, "name of the token in logs and lists", 0},
    {"expires", 'e', "TIME", 0, "lifetime, as in 12h or 90d; default: unlimited", 0},
    {"rate", 'R', "N", 0, "requests per second on each server; default: unlimited", 0},
    {"file", 'f', "FILE", 0,
     "the file in node.access.tokens_file; default: " KVS_CONFIG_DIR "/tokens" OR_DOWNLOAD, 0},
    {0},
};

static const struct argp_option USER_OPTIONS[] = {
    {"role", 'r', "ROLE", 0, "viewer, writer, operator or admin", 0},
    {"file", 'f', "FILE", 0,
     "the file in " KVS__USERS_SETTING "; default: " KVS_CONFIG_DIR "/users" OR_DOWNLOAD, 0},
    {0},
};

static void check(const struct command *c, const struct argp_state *state)
{
    int is_token = strcmp(c->kind, "token") == 0, is_new = c->verb && strcmp(c->verb, "new") == 0;
    int is_required = is_token && c->verb != NULL && strcmp(c->verb, "require") == 0;
    uint32_t role;

    int needs_name = !is_new && !is_required && (c->verb == NULL || strcmp(c->verb, "list") != 0);

    if (c->verb == NULL || (needs_name && strcmp(c->verb, "delete") != 0)) {
        argp_error(state, is_token ? "expected new, list, delete or require"
                                   : "expected new, list or delete");
    } else if (is_new && c->role == NULL) {
        argp_error(state, "--role is required: viewer, writer, operator or admin");
    } else if (c->role != NULL && kvs_role_parse(kvs_slice_str(c->role), &role) != 0) {
        argp_error(state, "there is no role '%s': viewer, writer, operator or admin", c->role);
    } else if (c->name == NULL && (needs_name || (is_new && !is_token))) {
        argp_error(state, "%s needs a NAME", c->verb);
    } else if (c->name != NULL && !kvs_credential_name_ok(kvs_slice_str(c->name))) {
        argp_error(state, "'%s' is not a valid name: use up to 63 letters, digits and ._@-",
                   c->name);
    } else if (!kvs_credential_tables_ok(kvs_slice_str(c->tables))) {
        argp_error(state, "--tables takes globs separated by commas, as in 'orders-*,items'");
    }
}

static void list_take(const struct argp_state *state, struct kvs_slice *list, const char *arg)
{
    const struct command *c = state->input;
    struct kvs_error err = {0};

    if (list->ptr != NULL) {
        argp_error(state, "give --deny and --channels once each, with commas between the names");
    }
    *list = kvs_slice_str(arg);
    if (kvs__rights_check(c->restrictions, &err) != 0) {
        argp_error(state, "--%s", err.msg);
    }
}

static error_t parse(int key, char *arg, struct argp_state *state)
{
    struct command *c = state->input;

    switch (key) {
    case 'r':
        c->role = arg;
        break;
    case 't':
        c->tables = arg;
        break;
    case 'd':
        list_take(state, &c->restrictions.deny, arg);
        break;
    case 'c':
        list_take(state, &c->restrictions.channels, arg);
        break;
    case 'n':
        c->name = arg;
        break;
    case 'f':
        c->file = arg;
        break;
    case 'e':
        if (kvs_duration_parse(kvs_slice_str(arg), &c->valid_ms) != 0 || c->valid_ms < 1000 ||
            c->valid_ms > EXPIRES_MS_MAX) {
            argp_error(state, "--expires: 1s to 3650d, as in 12h or 90d");
        }
        break;
    case 'R':
        if (kvs_u64_parse(kvs_slice_str(arg), &c->rate) != 0 || c->rate == 0 ||
            c->rate > KVS_CREDENTIAL_RATE_MAX) {
            argp_error(state, "--rate: 1 to %u requests per second", KVS_CREDENTIAL_RATE_MAX);
        }
        break;
    case ARGP_KEY_ARG:
        if (c->verb == NULL) {
            c->verb = arg;
        } else if (c->name == NULL) {
            c->name = arg;
        } else {
            argp_error(state, "unexpected argument '%s'", arg);
        }
        break;
    case ARGP_KEY_END:
        check(c, state);
        break;
    default:
        return ARGP_ERR_UNKNOWN;
    }
    return 0;
}

int kvs__access_verb(int argc, char **argv)
{
    static const char words[] = "new\nlist\ndelete NAME\nrequire";
    static const char user_words[] = "new NAME\nlist\ndelete NAME";
    static const char token_doc[] =
        "Manages API tokens. Clients send `Authorization: Bearer TOKEN`. A new token is printed "
        "once; the file keeps its hash. `require` makes all servers on this machine reject clients "
        "without a token.\v"
        "Examples:\n"
        "  kvsd token new --role writer --tables 'orders-*' --name shop\n"
        "  kvsd token list\n"
        "  kvsd token delete shop\n"
        "  kvsd token new --role admin && kvsd token require";
    static const char user_doc[] =
        "Manages users of the dashboard. Passwords are read from the terminal or standard input.\v"
        "Examples:\n"
        "  kvsd user new alice --role admin --file DATA_DIR/users\n"
        "  echo \"$PASSWORD\" | kvsd user new bob --role viewer";
    int is_token = strcmp(argv[0], "token") == 0;
    const struct argp argp = {is_token ? TOKEN_OPTIONS : USER_OPTIONS,
                              parse,
                              is_token ? words : user_words,
                              is_token ? token_doc : user_doc,
                              NULL,
                              NULL,
                              NULL};
    struct command c = {.kind = is_token ? "token" : "user", .tables = "*"};
    char name[16];

    (void)snprintf(name, sizeof name, "kvsd %s", argv[0]);
    argv[0] = name; /* getopt and argp print it in messages */
    if (argp_parse(&argp, argc, argv, 0, NULL, &c) != 0 || sodium_init() < 0) {
        return 2;
    }
    (void)download_find(&c.download);
    if (c.file != NULL) {
        (void)snprintf(c.path, sizeof c.path, "%s", c.file);
    } else {
        kvs__place_default(&c.download, is_token, c.path);
    }
    return act(&c);
}
