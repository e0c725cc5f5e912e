/* SPDX-License-Identifier: MIT
 *
 * The keys for backups, archives and temporary files; see backup.h. */
#include "backup/backup.h"
#include "encryption/keyring.h"

enum outcome keys_load(struct ctl *ctl)
{
    const char *file = option_text(ctl, "key-file"), *command = option_text(ctl, "key-command");
    const char *const words[] = {"/bin/sh", "-c", command, NULL};
    struct key_list list = {0};
    struct kvs_error err = {0};
    int rc;

    if (file == NULL && command == NULL) {
        return DONE;
    }
    if (file != NULL && command != NULL) {
        return fail(ctl, MISUSED, "give either --key-file or --key-command, not both");
    }
    core_dumps_forbid();
    rc = file != NULL ? key_list_read(&list, file, &err)
                      : key_list_run(&list, words, KEY_COMMAND_MS, &err);
    if (rc == 0) {
        ctl->keys = keyring_new(NULL);
        keyring_set(ctl->keys, &list);
    }
    key_list_clear(&list);
    return rc == 0 ? DONE : fail(ctl, MISUSED, "%s", err.msg);
}

const struct kvs_keys *keys_given(const struct ctl *ctl)
{
    return ctl->keys == NULL ? NULL : keyring_table(ctl->keys);
}

const struct kvs_keys *keys_for_scratch(struct ctl *ctl)
{
    if (ctl->scratch_keys == NULL) {
        ctl->scratch_keys = keyring_new(NULL);
        keyring_set_random(ctl->scratch_keys);
    }
    return keyring_table(ctl->scratch_keys);
}

enum outcome key_missing(struct ctl *ctl, const char *what)
{
    return fail(ctl, REFUSED, "%s. %s", what,
                ctl->keys == NULL
                    ? "Give the key with --key-file or --key-command"
                    : "Give all keys that were in use when it was written, one per line");
}
