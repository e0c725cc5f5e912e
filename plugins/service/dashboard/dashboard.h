/* SPDX-License-Identifier: MIT
 *
 * Declarations shared by the files of service-dashboard.
 *
 *   dashboard.c  options, lifecycle, routing
 *   pages.c      the built pages, in memory
 *   session.c    login, sessions
 *   guests.c     login of users whom a plugin of the cluster knows
 *   tokens.c     login with an API token
 *   users.c      management of users
 *   others.c     finds other servers that have a dashboard
 *   cluster.c    chooses a server for each call, and sends it with the role of a user
 *   pass.c       forwards requests of browsers to the cluster
 *   runs.h       load tests and mock data
 *
 * The dashboard has its own listeners (`listen: 127.0.0.1:9207/dashboard`). They pass all requests
 * of browsers to a single method, because the dashboard is a web site with its own paths, and not
 * part of the cluster's API. */
#ifndef DASHBOARD_H
#define DASHBOARD_H

#include <jansson.h>
#include <pthread.h>

#include "download/download.h"
#include "kvs/access.h"
#include "kvs/support.h"

#define SESSION_MAX    1024u
#define TOKEN_SESSIONS 32u /* of one token; a further one replaces one of those */
#define SECRET_SIZE    44u /* 32 bytes as base64url, and NUL */
#define MARK_BYTES     3u
#define MARK_LEN       4u  /* as base64url */
#define LOGIN_MAX      32u /* maximum number of waiting logins; they are checked one at a time */
#define CLUSTER_MAX    16u
#define CREDENTIAL_MAX (1u << 20) /* maximum size of the users file */
#define PASSWORD_SIZE  1024u
#define USER_NAME_SIZE (KVS_IDENTITY_NAME_SIZE + 48u)
#define PASS_SIZE      (KVS_PROOF_SIZE_MAX + sizeof "Bearer ")
#define COOKIE_SIZE    32u  /* of a cookie's name */
#define FILE_NAME_SIZE 256u /* of a path below the data directory */

struct dashboard_conf {
    const char *pages, *users_file, *token_file, *name, *url;
    struct kvs_str_list cluster;
    uint64_t session_timeout_ms;
};

/* Whether a user has signed in with an API token, and which tables that covers. */
enum user_token { NO_TOKEN = 0, TOKEN_FOR_ALL = 1, TOKEN_FOR_SOME = 2 };

struct user {
    char name[USER_NAME_SIZE];
    uint32_t role;
    uint32_t token;                /* enum user_token */
    char authorization[PASS_SIZE]; /* of a guest: "Bearer " and a pass or token; else empty */
};

/* Whether the cluster knows this user, and not the users file. */
static inline int is_guest(const struct user *user)
{
    return user->authorization[0] != '\0';
}

struct session {
    char secret[SECRET_SIZE];
    char name[USER_NAME_SIZE];
    uint32_t role, token;
    char *authorization; /* as in struct user, but owned; NULL: it is no guest */
    uint64_t stamp;      /* a hash of role and password */
    uint64_t ends_ms;    /* monotonic; 0: free */
    uint64_t last_ms;    /* it is not extended beyond this */
};

struct page_set;

#define SERVER_MAX      512u
#define SERVER_ID_SIZE  64u
#define SERVER_URL_SIZE 256u

struct server {
    char id[SERVER_ID_SIZE], url[SERVER_URL_SIZE];
    uint32_t part;      /* enum ask_of */
    uint32_t away;      /* fenced: the cluster works without it for now */
    uint64_t silent_ms; /* monotonic; after a timeout, other servers are tried first until then */
};

struct cluster;
struct runs;

struct dashboard {
    const struct kvs_host *host;
    const struct dashboard_conf *conf;
    uint64_t session_timeout_ms; /* atomic: the only setting that a reload changes */
    struct kvs_queue *logins;
    char users_file[4096];
    struct download download;
    unsigned char mark[MARK_BYTES]; /* random; the secrets of all sessions begin with it */
    char *authorization;            /* "Bearer TOKEN" for calls to the cluster, or NULL */
    struct kvs_failures failures;
    uint32_t login_count, turn; /* atomic */
    struct cluster *cluster;
    struct runs *runs;
    pthread_mutex_t lock;                 /* no other lock is taken while it is held */
    struct page_set *pages;               /* guarded by: lock */
    struct session sessions[SESSION_MAX]; /* guarded by: lock */
};

/* Whether the dashboard is a client of other servers, and not part of one. */
static inline int is_remote(const struct dashboard *d)
{
    return d->conf->cluster.count > 0;
}

extern const struct kvs_mem_tag dashboard_memory;

/* ---- dashboard.c ----------------------------------------------------------------------------- */

void answer(struct dashboard *d, struct kvs_request *req);
void answer_problem(struct dashboard *d, struct kvs_request *req, uint32_t status, const char *code,
                    const char *detail);
/* Sets the response, which must not be cached; see kvs_respond_buf. */
void respond_json(struct kvs_request *req, uint32_t status, struct kvs_buf *take_text);
/* Returns 1 after responding, if a request of this level must not begin because the audit trail is
 * full. */
int refuse_unreported(struct dashboard *d, struct kvs_request *req, uint32_t level);
/* Reports a request that the dashboard has served or refused itself to the audit trail. `who` and
 * `name` may be NULL. */
void report(struct dashboard *d, const struct kvs_request *req, const char *who, const char *name);
/* The same with this enum kvs_audit_level and action. */
void report_as(struct dashboard *d, const struct kvs_request *req, uint32_t level,
               const char *action, const char *who, const char *name);
/* The path of the target, without the query. */
struct kvs_slice path_of(const struct kvs_request *req);
/* The query of the target, or an empty text. */
struct kvs_slice query_of(const struct kvs_request *req);
/* Returns "" if this is no percent-encoded text. */
const char *decoded(struct kvs_request *req, struct kvs_slice coded);
/* Sets the refusal unless the user has this role. */
int has_role(struct kvs_request *req, const struct user *user, uint32_t needs);
/* Reads a whole file and appends a NUL; free it with kvs_free(size + 1). Blocks. */
int file_read(const struct kvs_host *host, const char *path, uint64_t size_max,
              struct kvs_slice *ret, struct kvs_error *err);
/* Like file_read, for text files; see kvs_text_plain. */
int text_read(const struct kvs_host *host, const char *path, uint64_t size_max,
              struct kvs_slice *ret, struct kvs_error *err);
/* Replaces a file in the data directory atomically and durably. Blocks. */
int file_write(const struct kvs_host *host, const char *path, struct kvs_slice text,
               struct kvs_error *err);

/* ---- pages.c --------------------------------------------------------------------------------- */

/* Reads all pages again. If that fails, the former ones are kept. */
int pages_load(struct dashboard *d, struct kvs_error *err);
void pages_unload(struct dashboard *d);
void pages_serve(struct dashboard *d, struct kvs_request *req);

/* ---- session.c ------------------------------------------------------------------------------- */

/* Returns 1 and the user if the request has a valid session cookie, and extends that session. */
int session_find(struct dashboard *d, struct kvs_request *req, struct user *ret);
void session_end(struct dashboard *d, struct kvs_request *req);
/* Responds with 401 to a request that has no session, and says why. */
void session_refuse(struct dashboard *d, struct kvs_request *req);
/* Starts a session of at most life_ms, and sets its cookie. */
void session_begin(struct dashboard *d, struct kvs_request *req, const struct user *user,
                   uint64_t stamp, uint64_t life_ms);
/* Completes a login with a password, whose response is set unless `user` has logged in.
 * is_counted: the attempt has counted as a failure when it arrived. */
void login_end(struct dashboard *d, struct kvs_request *req, const char *typed,
               const struct user *user, int is_counted);
/* The cookies "kvs_KIND_PORT". `more` has further attributes. */
struct kvs_slice cookie_of(struct kvs_request *req, const char *kind);
void cookie_set(struct dashboard *d, struct kvs_request *req, const char *kind, const char *value,
                const char *more);
/* Serves GET, POST and DELETE of /session. */
void session_serve(struct dashboard *d, struct kvs_request *req);
/* Reads {"name":"..","password":"..","role":".."} from the body. Without a role, role is 0. The
 * name is any that a guest may have. */
int user_read(struct kvs_request *req, struct user *ret, char password[PASSWORD_SIZE]);
/* Ends the sessions of users that were deleted or have another role or password, and lets the
 * status compare the users with those of other servers. Blocks. */
void session_check_all(struct dashboard *d);
void sessions_fini(struct dashboard *d);

/* ---- guests.c -------------------------------------------------------------------------------- */

/* Asks the cluster about a name that the users file does not have, and calls login_end. The request
 * has its refusal, which stays unless the cluster has a plugin for passwords. */
void guest_login(struct dashboard *d, struct kvs_request *req, const char *name,
                 const char *password);
/* Serves GET of /session/ways, /session/start and /session/callback. Returns 0 for anything
 * else. */
int guests_serve(struct dashboard *d, struct kvs_request *req);

/* ---- tokens.c -------------------------------------------------------------------------------- */

typedef void (*serve_fn)(struct dashboard *d, struct kvs_request *req, const struct user *user);

/* Finds what looks like a token, which may have been pasted with more. ptr is NULL for none. */
struct kvs_slice token_in(const char *text);
/* Asks the cluster whether this is the token of that name, and calls login_end. */
void token_login(struct dashboard *d, struct kvs_request *req, const char *name,
                 struct kvs_slice token, int is_counted);
/* Calls `serve`, unless the user's token has ended or cannot be checked: then it responds. */
void serve_if_valid(struct dashboard *d, struct kvs_request *req, const struct user *user,
                    serve_fn serve);

/* ---- users.c --------------------------------------------------------------------------------- */

/* Returns KVS_EINVAL if the text of a users file has a malformed line. */
int users_check(struct kvs_slice text, struct kvs_error *err);
int users_is(struct kvs_slice path);
/* The user is an administrator. */
void users_serve(struct dashboard *d, struct kvs_request *req, const struct user *user);

/* ---- cluster.c ------------------------------------------------------------------------------- */

enum ask_of {
    /* The leader of the metadata quorum, which alone knows the state of all servers. */
    ASK_CLUSTER = 0,
    ASK_ITEMS = 1,  /* any storage server, in turn */
    ASK_SERVER = 2, /* the server with this id */
};

#define ASK_HEADER_MAX 84u

/* A call to the cluster with the role of a user. Servers that are unreachable are skipped, because
 * they have not received the call. Calls that only read also skip servers that do not respond in
 * time. */
struct ask {
    /* Must be first. The caller sets method, body, content_type and timeout_ms. */
    struct kvs_call call;
    struct dashboard *d;
    void (*done)(struct ask *a, int rc); /* like call.cb */
    uint32_t of;                         /* enum ask_of */
    uint32_t turn, tried;
    uint32_t reads;     /* may be sent to the next server after a timeout */
    uint32_t is_told;   /* the last server named another one to use */
    const char *server; /* for ASK_SERVER */
    char url[SERVER_URL_SIZE];
    struct kvs_call_arg headers[ASK_HEADER_MAX];
};

/* Clears everything and adds the headers of the user, which must exist as long as the call. user
 * NULL: the dashboard itself, with all rights of its token. */
void ask_init(struct ask *a, struct dashboard *d, const struct user *user);
/* Does nothing if value.ptr is NULL. */
void ask_header(struct ask *a, const char *name, struct kvs_slice value);
/* Like host->call. Can be sent again after `done`. KVS_ENOTFOUND: there is no server with this id.
 */
int ask_send(struct ask *a, struct kvs_error *err);

/* The body of a response with status 200, as a new reference; otherwise NULL. */
json_t *ask_reply_json(const struct ask *a, int rc);

/* Whether the call is for another server of the cluster that this process belongs to. The dashboard
 * has no token for that. */
int ask_is_for_neighbour(const struct ask *a);

/* Takes the addresses of the servers from a map. */
void cluster_learn(struct dashboard *d, const json_t *map);
/* Notes that a browser is there, which may soon ask for any server. */
void cluster_want(struct dashboard *d);
/* Starts to request the map of the cluster regularly. */
int cluster_start(struct dashboard *d, struct kvs_error *err);
void cluster_stop(struct dashboard *d);
void cluster_free(struct dashboard *d);

/* ---- others.c -------------------------------------------------------------------------------- */

/* The caller clears it, and sets `arena` and `done`. */
struct others {
    struct ask ask; /* must be first */
    struct kvs_arena *arena;
    void (*done)(struct others *o);
    const char *reason; /* the result: why a change of a user would not reach all; or NULL */
    const char *ids[SERVER_MAX]; /* [count]: the servers that are still to be asked */
    uint32_t count;
};

/* Calls `done`, possibly before it returns. */
void others_find(struct dashboard *d, struct others *o);

/* ---- pass.c ---------------------------------------------------------------------------------- */

int pass_is(struct kvs_slice path);
void pass_serve(struct dashboard *d, struct kvs_request *req, const struct user *user);

#endif
