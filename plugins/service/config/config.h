/* SPDX-License-Identifier: MIT
 *
 * Shared by the files of service-config.
 *
 *   config.c     options, life cycle, one view per event loop
 *   sync.c       the sync queue: fetch, check, publish           (queue "config-sync")
 *   check.c      finds the invalid files of a commit, and what is served instead
 *   hints.c      finds probable mistakes that are not errors
 *   source.c     where commits come from: git fetch, or a plain directory
 *   scan.c       chooses and reads the files of a plain directory
 *   directory.c  makes a commit of them, following the links among them
 *   process.c    runs a program that must make progress
 *   mirror/      the bare mirror, through libgit2
 *     mirror.c   labels and files
 *     history.c  finds the commits that have changed a file
 *     marker.c   records and reports what a commit lacks of its source
 *     guard.c    finds files of the mirror that are cut off
 *   model/       the contents of files: documents, values, and output formats
 *   compose.c    selects the documents of an application
 *   owners.c     decides which application a file belongs to
 *   composition.c  lets kvsd check configurations that are meant for kvsd
 *   keys.h       secrets
 *   ask.c        responses: from the loop's cache, or built on the read queue; long polls
 *   make.c       responses of our own routes: a configuration, a file, a history
 *   spring.c     responses for clients of Spring Cloud Config
 *   applications.c  lists applications and profiles
 *   validate.c   checks documents that are not in a repository yet
 *   methods.c    the table of methods; handlers.c, spring_handlers.c and monitor.c read arguments
 *
 * Terms used in these files:
 *
 *   mirror   the local bare git repository into which commits are fetched
 *   label    the branch, tag or commit that a request names
 *   view     what is served at the moment: a commit, and the problems that were found in it
 *   content  the commit that documents are read from. If the served commit has invalid files, this
 *            is a different one, which contains their last valid versions (check.c). Each door has
 *            its own, because a secret that cannot be decrypted only breaks a file for ours.
 *   marker   an entry of a commit that stands for something in a directory that is not served
 *   door     which routes a client uses: our own, or those of Spring Cloud Config
 *
 * Threads. Each event loop has a pointer to the view, and a cache of responses. Requests that need
 * the mirror run on the read queue, which never waits for the network. The sync queue fetches and
 * checks, and sends new views to the loops. Validation may take minutes and a history seconds, so
 * both run on the slow queue instead. There are no locks. */
#ifndef SERVICE_CONFIG_H
#define SERVICE_CONFIG_H

#include <git2.h>
#include <stdio.h>
#include <sys/queue.h>

#include "keys.h"
#include "kvs/service.h"
#include "model/model.h"

#define CONFIG_COMMIT_SIZE      41u        /* 40 hexadecimal digits and a NUL */
#define CONFIG_ETAG_SIZE        60u        /* "COMMIT-0123456789abcdef" with quotes */
#define CONFIG_PATH_SIZE        4200u      /* for a mirror, or a folder in it */
#define CONFIG_TEXT_MAX         (4u << 20) /* maximum size of a file with documents */
#define CONFIG_FILE_MAX         (4u << 20) /* maximum size of a plain file */
#define CONFIG_REPOSITORY_MAX   2000u      /* maximum length of the repository's address */
#define CONFIG_APPLICATION_MAX  8u         /* maximum number of applications per request */
#define CONFIG_NAME_MAX         100u       /* maximum length of an application's or label's name */
#define CONFIG_LABEL_MAX        300u       /* maximum length of a label with (_) for slashes */
#define CONFIG_LIST_MAX         1000u      /* maximum length of all profiles of a request */
#define CONFIG_CACHE_SLOTS      1024u      /* responses cached per loop */
#define CONFIG_CACHED_SIZE_MAX  (4u << 20) /* maximum size of a cached response */
#define CONFIG_CACHED_TOTAL_MAX (32u << 20)
#define CONFIG_PARENT_MAX       32u         /* parents of a content commit; see check.c */
#define CONFIG_REPLAY_MAX       256u        /* number of webhook signatures remembered */
#define CONFIG_OVERRIDES        "overrides" /* name of the document created from the settings */

#define CONFIG_DAMAGED "the mirror is damaged, and cannot be fetched again"

struct config_conf {
    const char *repository, *default_label, *label, *cipher_key_file, *encrypt_key_file;
    const char *webhook_secret_file, *username, *password_file, *key_file, *known_hosts;
    const char *nest_keys;
    struct kvs_str_list search_paths, overrides;
    uint32_t backend; /* enum config_backend */
    uint32_t serves_clones;
    uint64_t interval_ms, timeout_ms;
    int64_t depth; /* number of commits fetched of a branch; 0: all */
};

enum config_backend { CONFIG_GIT = 0, CONFIG_DIRECTORY = 1 };

/* ---- views ----------------------------------------------------------------------------------- */

/* The commits from which documents are read, by enum door; see check.c. */
struct config_contents {
    char of[DOOR_COUNT][CONFIG_COMMIT_SIZE];
};

/* Immutable, shared by the loops. */
struct config_view {
    _Atomic uint32_t refs;
    uint32_t is_first_look;           /* the source is still being read for the first time */
    uint32_t is_stale;                /* the last check of the source has failed */
    uint32_t is_reachable;            /* it has at least fetched the labels */
    uint64_t looked_ns;               /* when that check began */
    uint64_t serial;                  /* number of the view */
    char version[CONFIG_COMMIT_SIZE]; /* the served commit; "" if there is none yet */
    struct config_contents contents;
    char why_not[256];     /* the reason why `version` is "" */
    struct kvs_buf status; /* the response to GET /v1/config, up to its problems */
    struct config_problems problems, left_out;
};

struct asked;
struct config_ask;
struct config_answer;
/* Makes a response; see make.c. */
typedef int config_make_fn(struct config_ask *a, git_repository *repo, struct kvs_buf *b,
                           struct kvs_error *err);

struct config_loop {
    struct config *self;
    uint32_t index;
    struct config_view *view;        /* NULL until the first one arrives */
    LIST_HEAD(, config_ask) waiting; /* long polls */
    size_t cached;                   /* size of the cached responses in bytes */
    struct config_answer *cache[CONFIG_CACHE_SLOTS];
};

struct config {
    const struct kvs_host *host;
    const struct config_conf *conf;
    struct config_keys keys;
    char mirror[4096]; /* path of the bare repository */
    const char *label; /* the label served by default */
    /* The ref in the mirror that names the served commit, for this repository and label. */
    char served_ref[64];
    char content_refs[DOOR_COUNT][64];
    struct kvs_queue *sync, *read, *slow;
    _Atomic uint32_t part_count; /* number of files that kvsd has checked; see composition.c */
    struct kvs_timer *timer;     /* used on loop 0 */
    _Atomic uint32_t stopping;
    _Atomic uint64_t sync_wanted; /* number of the latest request to check the source */
    _Atomic uint64_t demanded_ns; /* see config_sync_demand */
    _Atomic uint32_t is_suspect;  /* the next check of the source also verifies the mirror */
    _Atomic uint32_t is_damaged;  /* and the repair has failed */
    /* Used by the sync queue, and by start before the queue has work. */
    uint64_t sync_covered; /* requests up to this number are done */
    uint64_t serial, looked_ns;
    char version[CONFIG_COMMIT_SIZE];
    struct config_contents contents;
    uint32_t is_checked; /* whether the served commit was checked since the process started */
    struct config_problems problems; /* problems of the served commit */
    struct config_problems left_out; /* its markers that no application is known to need */
    char progress[100];              /* progress of the first fetch */
    uint64_t progress_ns;            /* when it was last reported */
    char error[256];                 /* error of the last check of the source, or "" */
    uint32_t reachable;              /* whether the last check could reach the source */
    uint64_t synced_at_ms;           /* when the source was last reached; 0: never */
    uint32_t fetch_count;
    uint32_t hook_count; /* number of webhooks; the last CONFIG_REPLAY_MAX are remembered */
    unsigned char hooks[CONFIG_REPLAY_MAX][CONFIG_SIGNATURE_SIZE];
    uint32_t loop_count;
    struct config_loop *loops; /* [loop_count] */
};

void config_view_ref(struct config_view *v);
void config_view_unref(struct config_view *v);

/* ---- config.c -------------------------------------------------------------------------------- */

/* Sets served_ref and content_refs, whose names depend on the repository and the label. They do not
 * depend on a password in the repository's address, because it may change. A stored
 * mirror may still have names that do; with_password selects those. */
void config_name_refs(struct config *self, int with_password);

/* ---- sync.c ---------------------------------------------------------------------------------- */

struct config_sync {
    struct kvs_work work;
    struct config *self;
    uint64_t ticket;
    void (*done)(struct config_sync *sync); /* called on the requesting loop; may be NULL */
    void *arg;
    uint32_t is_hook;  /* signature is set */
    uint32_t replayed; /* the same webhook was received before, so nothing was done */
    unsigned char signature[CONFIG_SIGNATURE_SIZE];
};

/* Checks the source soon. Requests that arrive during a check share the next one. `signature` is
 * that of a webhook; it and `done` may be NULL. Must be called on an event loop. */
void config_sync_submit(struct config *self, const unsigned char *signature,
                        void (*done)(struct config_sync *sync), void *arg);
/* Like config_sync_submit, for any client, and so limited in rate. Returns the time of the last
 * demand that was accepted. */
uint64_t config_sync_demand(struct config *self);
/* Reports the progress of the first fetch. Called on the sync queue. */
void config_sync_progress(struct config *self, const char *line);
/* Serves the commit that the previous process served, if there is one. */
void config_sync_resume(struct config *self);

/* ---- check.c --------------------------------------------------------------------------------- */

/* Checks the documents of a commit, and finds the commits from which to serve them. In these, each
 * invalid file has its last valid version. Only files that differ from self->contents are checked,
 * unless `all` is set. Called on the sync queue. */
int check_commit(struct config *self, git_repository *repo, const char *commit, int all,
                 struct config_problems *problems, struct config_problems *left_out,
                 struct config_contents *ret, struct kvs_error *err);
/* The same for a commit of another label, but only for the files that keep this application from
 * being read. Called on the read queue. */
int check_needed(struct config *self, git_repository *repo, const char *commit,
                 const struct asked *who, enum door door, char ret_content[CONFIG_COMMIT_SIZE],
                 struct kvs_error *err);
/* Checks all files of a commit that is not served, for validate.c, and adds hints about probable
 * mistakes. Calls left_out for each document that no application gets because of its folder. */
int check_files(struct config *self, git_repository *repo, const char *commit,
                struct config_problems *problems, struct config_problems *hints,
                void (*left_out)(void *arg, const char *path), void *arg, struct kvs_error *err);

/* ---- hints.c --------------------------------------------------------------------------------- */

/* Adds what is probably a mistake in a valid file. Returns 0 or KVS_ENOMEM. */
int hints_find(const struct config *self, git_repository *repo, const char *commit,
               const char *path, const struct document *d, struct kvs_arena *arena,
               struct config_problems *hints);

/* ---- source.c -------------------------------------------------------------------------------- */

/* Fetches new commits into the mirror. */
int source_fetch(struct config *self, struct kvs_error *err);
/* Reads all of the mirror. Returns 0 if it is damaged. */
int source_verify(struct config *self, const char *mirror);
/* Replaces the mirror with a new one. The damaged one is kept until that is complete. */
int source_repair(struct config *self, struct kvs_error *err);
int source_repository_ok(const struct config_conf *conf, struct kvs_error *err);
/* Returns the address of the repository for display, without its password. */
const char *source_shown(const struct config_conf *conf, char buf[CONFIG_REPOSITORY_MAX + 1]);

/* ---- scan.c ---------------------------------------------------------------------------------- */

/* Fills the index of `repo`, the mirror at this path, with the directory's files and markers. */
int scan_directory(struct config *self, git_repository *repo, const char *mirror,
                   struct kvs_error *err);

/* ---- directory.c ----------------------------------------------------------------------------- */

/* Commits the files in the index of the mirror to a branch, unless it has them already. Deletes all
 * other branches and tags, which are left from earlier settings. */
int directory_commit(git_repository *repo, const char *ref, struct kvs_error *err);

/* ---- process.c ------------------------------------------------------------------------------- */

/* process_run runs argv[0], which is searched in PATH, until it exits. It kills the program after
 * silent_ms without output. env has additional variables such as "A=b", and ends with NULL. Up to
 * 16 KiB of the output are stored in `out`, with a NUL; each line is also passed to `heard`. Both
 * may be NULL. Returns 0 if the program has exited with 0; KVS_ETIMEDOUT; KVS_ECANCELED if
 * *stopping is set; or KVS_EFAILED with the last message of the program in err. Must not be called
 * on event loops, because it blocks. */
struct process {
    const struct kvs_host *host;
    const char *const *argv, *const *env;
    FILE *input;  /* NULL: none */
    FILE *output; /* if set, it gets the standard output, and `heard` only the errors */
    uint64_t silent_ms;
    const _Atomic uint32_t *stopping;
    void (*heard)(void *arg, const char *line);
    void *arg;
};

int process_run(const struct process *p, struct kvs_buf *out, struct kvs_error *err);

/* ---- mirror.c -------------------------------------------------------------------------------- */

/* Sets err to `what` and the last error of libgit2. */
int mirror_problem(struct kvs_error *err, int code, const char *what);
/* Opens the mirror and creates it if necessary. */
int mirror_open(const struct config *self, const char *path, git_repository **ret_repo,
                struct kvs_error *err);
/* Finds a branch, a tag, or a commit by its first 7 to 40 digits. "main" also finds "master".
 * Returns KVS_ENOTFOUND if there is none, or KVS_ECORRUPT. */
int mirror_resolve(git_repository *repo, const char *label, char ret_commit[CONFIG_COMMIT_SIZE],
                   struct kvs_error *err);
/* Returns whether the mirror has this branch or tag, but not as the last fetch has reported it. */
int mirror_is_behind(git_repository *repo, const char *label);
/* Reads a regular file of a commit into the arena. Returns KVS_ENOTFOUND, KVS_EACCES (it is a link
 * or a folder), KVS_ECONFLICT (the server could not read it from the directory), KVS_ETOOBIG, or
 * KVS_ECORRUPT (the mirror is damaged). */
int mirror_read(git_repository *repo, const char *commit, const char *path, size_t size_max,
                struct kvs_arena *arena, struct kvs_slice *ret_bytes, struct kvs_error *err);
/* Returns the root folder of a commit, or a tree by its id. The caller frees it. */
int mirror_tree(git_repository *repo, const char *id, git_tree **ret_tree, struct kvs_error *err);
/* Paths of folders are empty, or end with a slash. */
static inline int mirror_is_folder(const char *path)
{
    return *path == '\0' || path[strlen(path) - 1] == '/';
}
/* Resolves "." and ".." in place. Returns 0 if the path leads out of the repository. */
int mirror_path_tidy(char *path);
/* Also returns 1 for any path in a folder that could not be read. */
int mirror_has(const git_tree *tree, const char *path);
int mirror_has_folder(const git_tree *tree, const char *path);
/* Writes a copy of a tree with these entries, which replace whatever is in their way. */
int mirror_tree_with(git_repository *repo, git_tree *tree, const git_tree_update *entries,
                     size_t count, git_oid *ret_id);
/* Like mirror_read, but starts at a folder. `shown` is the whole path, for error messages. */
int mirror_file(git_repository *repo, const git_tree *tree, const char *path, const char *shown,
                size_t size_max, struct kvs_arena *arena, struct kvs_slice *ret_bytes,
                struct kvs_error *err);
/* Calls fn for each file of a tree that differs from `good`, or for all files if that is NULL,
 * sorted by path. Recursion is limited to CONFIG_DEPTH_MAX. */
int mirror_changes(git_repository *repo, const git_tree *tree, const git_tree *good,
                   int (*fn)(void *arg, const char *path), void *arg, struct kvs_error *err);
int mirror_ref_get(git_repository *repo, const char *ref, char ret_commit[CONFIG_COMMIT_SIZE]);
int mirror_ref_set(git_repository *repo, const char *ref, const char *commit,
                   struct kvs_error *err);
/* Returns whether its refs and all objects that it has can be read. */
int mirror_sound(const struct config *self, const char *path);
/* Adds the objects that only the mirror at `path` has, as far as they can be read. */
void mirror_salvage(const struct config *self, git_repository *repo, const char *path);
void mirror_remove(const char *path);
/* Removes what a killed git process or server left behind. No other process may write to the
 * mirror. */
void mirror_tidy(const char *path);
/* Creates a commit from a tree. The commit belongs to no branch and has up to CONFIG_PARENT_MAX
 * parents. */
int mirror_commit(git_repository *repo, const git_oid *tree, char (*parents)[CONFIG_COMMIT_SIZE],
                  uint32_t parent_count, char ret_commit[CONFIG_COMMIT_SIZE],
                  struct kvs_error *err);
/* Finds the parent with this index, starting at 0. Returns 0 if the commit has fewer parents. */
int mirror_parent(git_repository *repo, const char *commit, uint32_t index,
                  char ret_parent[CONFIG_COMMIT_SIZE]);
/* Replaces this mirror with a new one. What remains in `fresh` may then be deleted. */
int mirror_replace(const char *path, const char *fresh, struct kvs_error *err);

/* ---- history.c ------------------------------------------------------------------------------- */

/* Calls fn for the newest `limit` commits that have changed a file. Returns KVS_ENOTFOUND if there
 * are none. */
int history_find(git_repository *repo, const char *commit, const char *path, uint64_t limit,
                 struct kvs_arena *arena, void (*fn)(void *arg, const git_commit *commit),
                 void *arg, struct kvs_error *err);

/* ---- marker.c -------------------------------------------------------------------------------- */

enum marker {
    MARKER_NONE = 0,
    MARKER_FILE = 1,   /* a file that the server may not read */
    MARKER_FOLDER = 2, /* a folder that it cannot list, or whose .gitignore it cannot read */
    MARKER_CLONE = 3,
    MARKER_SUBMODULE = 4, /* a real one, in a git repository */
};

#define CONFIG_UNREADABLE                                                                          \
    "cannot be read: check its permissions, or name it in .gitignore. Each .gitignore must be "    \
    "UTF-8"

git_oid marker_id(enum marker marker);
enum marker marker_of(const git_tree_entry *entry);
enum marker marker_at(const git_tree *tree, const char *path);
/* Whether an application may miss what a marker stands for. `imports` has paths as its names. */
int marker_is_needed(const struct config *self, enum marker marker, const char *path,
                     const struct value *imports);
/* Adds a problem for a marker. Returns 0 if it is not worth one. */
int marker_report(const struct config *self, enum marker marker, const char *path,
                  struct config_problems *problems);

/* ---- guard.c --------------------------------------------------------------------------------- */

/* Makes reads of damaged objects fail. Returns 0 or KVS_ENOMEM. */
int guard_add(git_odb *odb, const struct kvs_fs *fs, const char *mirror);

/* ---- owners.c -------------------------------------------------------------------------------- */

/* A file belongs to another application. KVS_EACCES already stands for a link or a folder. */
#define CONFIG_EFOREIGN KVS_ELOCKED

/* The applications that tokens and grants name, copied for a request. */
struct owners {
    const char *tables;        /* those of the caller; NULL: all */
    struct kvs_slice names;    /* ",shop,shop-admin," */
    struct kvs_slice patterns; /* the lists with wildcards, each with a NUL */
};

/* Fills `o`, which is zeroed at first, on the request's loop. Returns 0 or KVS_ENOMEM. */
int owners_update(const struct config *self, struct kvs_request *req, struct owners *o);
/* Whether a token or grant spells out this name. */
int owners_have(const struct owners *o, struct kvs_slice name);
/* Whether this file, or one of its folders, belongs to an application that the caller's token does
 * not cover. `o` may be NULL. */
int owners_hide(const struct config *self, const struct owners *o, const char *path);
/* The same for the name of an imported file. The import grants its first given_len bytes. */
int owners_hide_name(const struct owners *o, const char *name, size_t given_len);
/* Whether a caller with a limited token may see what is wrong with this file. */
int owners_show_problem(const struct config *self, const struct owners *o, const char *path);
/* Returns CONFIG_EFOREIGN. */
int owners_refuse(const char *path, struct kvs_error *err);

/* ---- compose.c ------------------------------------------------------------------------------- */

/* Identifies a configuration. The handlers have already checked that no name is a pattern or leads
 * out of its folder. */
struct asked {
    const char *names[CONFIG_APPLICATION_MAX];
    const char *profiles[CONFIG_PROFILE_MAX];
    uint32_t name_count, profile_count;
    const char *label;
    const struct owners *owners; /* NULL: the server itself asks */
};

struct composed {
    /* [count]; the documents that apply, with the highest precedence first. */
    struct document **list;
    uint32_t count, room;
    uint32_t file_count; /* number of files, including those without documents that apply */
};

#define CONFIG_BAD_SECRET                                                                          \
    "'%.*s' was not encrypted with a key of this server: see cipher_key_file and encrypt_key_file"

/* Selects the documents of an application. `content` is a commit or tree. Returns 0, KVS_ECONFLICT
 * after adding problems, or any code with err. */
int compose(const struct config *self, git_repository *repo, const char *content,
            const struct asked *who, enum door door, struct kvs_arena *arena, struct composed *ret,
            struct config_problems *problems, struct kvs_error *err);

#define CONFIG_IMPORT           "spring.config.import"
#define CONFIG_IMPORT_MAX       32u
#define CONFIG_TOO_MANY_IMPORTS "a document can have at most 32 imports"
/* Returns the path of an import such as "optional:file:../sites/n.yml", which is relative to the
 * importing file. The path is NULL if the client has to read the import. If it is optional, the
 * file may not exist. Returns 0, KVS_ENOMEM, or KVS_ECONFLICT after adding a problem. */
int compose_import(const git_tree *top, const struct listed *it, struct kvs_arena *arena,
                   struct config_problems *problems, const char **ret_path);
/* Reads a plain file from the first folder that has it, preferably the version for a profile.
 * Returns KVS_ENOTFOUND, or the codes of mirror_read. */
int compose_plain(const struct config *self, git_repository *repo, const char *commit,
                  const struct asked *who, const char *path, struct kvs_arena *arena,
                  const char **ret_path, struct kvs_slice *ret_bytes, struct kvs_error *err);
/* Merges all documents. Returns 0, KVS_ENOMEM, or KVS_ECONFLICT after adding problems. */
int compose_tree(const struct composed *c, enum door door, struct kvs_arena *arena,
                 struct tree *ret, struct config_problems *problems);
/* Returns whether a file with this path is read for documents. */
int compose_reads(const struct config *self, const char *path);
/* Returns whether the caller must not fetch this file, because it is for other applications. */
int compose_is_foreign(const struct config *self, const char *path, const struct asked *who);

/* ---- search.c -------------------------------------------------------------------------------- */

/* Returns the first name of a path or a pattern, which then has only the others. */
struct kvs_slice search_segment(const char **p);
int search_segment_matches(struct kvs_slice segment, struct kvs_slice name);
/* Whether search_paths has this folder for one of these applications; who NULL: for any. */
int search_has_folder(const struct config *self, const char *folder, size_t len,
                      const struct asked *who);
int search_enters_folder(const struct config *self, const char *folder); /* or one below it */

/* ---- composition.c --------------------------------------------------------------------------- */

/* If this is a configuration for kvsd, checks whether kvsd would accept it, and adds problems.
 * A plugin that this server lacks is only a warning.
 * Blocks. */
int composition_check(struct config *self, const struct tree *tree,
                      struct config_problems *problems, struct config_problems *warnings,
                      struct kvs_error *err);

/* ---- ask.c ----------------------------------------------------------------------------------- */

/* A request in progress, allocated in the request's arena. */
struct config_ask {
    struct kvs_work work;
    struct config_loop *loop;
    struct kvs_request *req;
    LIST_ENTRY(config_ask) others; /* in loop.waiting */
    struct kvs_wait wait;
    struct asked who;
    struct owners owners;
    uint64_t rights; /* a hash of `owners`; 0 if the caller may read all applications */
    const char *application, *profile; /* as the client wrote them */
    const char *path, *from; /* path: of a requested file; from: the older commit of a comparison */
    struct kvs_slice key;    /* everything that the response depends on, except the commit */
    const char *content_type;
    uint64_t limit; /* maximum number of commits in a history */
    struct kvs_slice after;
    uint64_t wait_until_ns;
    enum { FETCH_NONE, FETCH_AWAITED, FETCH_DONE, FETCH_FAILED } fetch;
    uint64_t fetch_ns;           /* when that was demanded */
    uint64_t serial;             /* serial of the view when the work was queued */
    uint32_t is_served;          /* the label is the one that this server serves and checks */
    uint32_t is_cached;          /* the response should be cached */
    uint32_t flags;              /* MAKE_* */
    uint32_t unchanged;          /* the client already has the current version */
    char etag[CONFIG_ETAG_SIZE]; /* of the response at that version; "" if it is not known */
    /* The commit that the response names as its version; see make_named in ask.c. */
    char version[CONFIG_COMMIT_SIZE];
    char commit[CONFIG_COMMIT_SIZE]; /* the commit from which plain files are read */
    /* The commit from which documents are read. It has valid versions of invalid files. */
    char content[CONFIG_COMMIT_SIZE];
    struct kvs_arena arena; /* used by make */
    config_make_fn *make;
    struct config_answer *answer;
};

/* Starts a request for a branch, tag or commit. Set the other members, and call ask_step_as. */
struct config_ask *ask_new(struct config *self, struct kvs_request *req, const char *label);
/* Splits "a,b" in place into words of letters, digits and ._-. Returns 0 if the list is invalid or
 * too long. */
uint32_t ask_words(char *list, size_t len, const char **words, uint32_t word_max);
/* Answers the request: immediately, after a change, or through the read queue. `key` has everything
 * that the response depends on, except the commit and flags, and ends with NULL. */
void ask_step_as(struct config_ask *a, const char *const *key);
void ask_status(struct config *self, struct kvs_request *req);
/* Checks the source for new commits, then answers the request, which may be a webhook. `answer` is
 * JSON in the request's arena, or NULL for the status. */
void ask_refresh(struct config *self, struct kvs_request *req, const char *answer);
void ask_seal(struct config *self, struct kvs_request *req);
/* Takes over a new view and checks waiting requests again. Called on the loop. */
void ask_view_changed(struct config_loop *loop, struct config_view *take_view);
void ask_cache_clear(struct config_loop *loop);

/* ---- make.c, spring.c ------------------------------------------------------------------------ */

#define MAKE_ORIGINS 1u /* for config and sources: also return the origins of values */
#define MAKE_RAW     2u /* for merged and plain: keep placeholders */
#define MAKE_BYTES   4u /* for plain: return any type of file unchanged */

/* These functions append the response to b. They return KVS_ENOTFOUND, KVS_EACCES, KVS_ECONFLICT,
 * KVS_ETOOBIG, KVS_EFORMAT, KVS_EINVAL and others, and set err. */
config_make_fn make_config, make_file, make_history, make_changes, make_applications, make_sources,
    make_merged, make_plain;

/* ---- validate.c ------------------------------------------------------------------------------ */

/* Checks documents that are not in a repository: {"files":{"shop.yaml":"a: 1\n", ..}} */
void ask_validate(struct config *self, struct kvs_request *req);

/* ---- handlers.c: converts the arguments of methods to a struct config_ask -------------------- */

kvs_handler_fn on_status, on_applications, on_config, on_file, on_history, on_changes, on_refresh,
    on_seal, on_validate;

/* ---- spring_handlers.c: handlers for clients of Spring Cloud Config -------------------------- */

void on_spring_document(void *self, struct kvs_request *req); /* /shop-prod.yml */
void on_spring_sources(void *self, struct kvs_request *req);  /* /shop/prod, /main/shop-prod.yml */
void on_spring_label(void *self, struct kvs_request *req);    /* /shop/prod/main */
void on_spring_file(void *self, struct kvs_request *req);     /* /shop/prod/main/nginx.conf */
void on_spring_health(void *self, struct kvs_request *req);
void on_spring_encrypt(void *self, struct kvs_request *req);
void on_spring_decrypt(void *self, struct kvs_request *req);
void on_spring_encrypt_status(void *self, struct kvs_request *req);
void on_spring_monitor(void *self, struct kvs_request *req); /* monitor.c */

extern const struct kvs_service_ops config_ops;

#endif
