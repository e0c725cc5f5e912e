/* SPDX-License-Identifier: MIT
 *
 * The variables that systemd gives to the service; see apply.h and systemd.exec(5). */
#include <ctype.h>

#include "setup/apply.h"

/* Reads a value as a shell would, up to a character of `ends` outside of quotes. */
static struct kvs_slice value_take(struct ctl *ctl, const char **text, const char *ends)
{
    const char *at = *text;
    size_t kept_len = 0; /* without blanks at its end */
    char quote = '\0';
    struct kvs_buf b;

    kvs_buf_init(&b, &ctl_heap, &ctl_memory);
    for (; *at != '\0' && (quote != '\0' || strchr(ends, *at) == NULL); at++) {
        int is_escape = *at == '\\' && at[1] != '\0' && quote != '\'' &&
                        (quote == '\0' || strchr("\"\\`$\n", at[1]) != NULL);

        if (is_escape) {
            at++;
            kvs_buf_append(&b, at, *at != '\n');
        } else if (*at == quote) {
            quote = '\0';
        } else if (quote == '\0' && b.len == 0 && (*at == '"' || *at == '\'')) {
            quote = *at;
        } else {
            kvs_buf_append(&b, at, 1);
        }
        if (is_escape || quote != '\0' || !isspace((unsigned char)*at)) {
            kept_len = b.len;
        }
    }
    *text = at;
    b.len = kept_len;
    kvs_buf_append(&b, "", 1); /* so that an empty value has memory, too */
    return kvs_slice(kvs_arena_keep(&ctl->arena, &b).ptr, kept_len);
}

static void variable_set(json_t *variables, struct kvs_slice name, struct kvs_slice value)
{
    (void)json_object_setn_new_nocheck(variables, name.ptr, name.len,
                                       json_stringn_nocheck(value.ptr, value.len));
}

/* A=1 "B=with blanks" */
static void words_take(struct ctl *ctl, const char *text, json_t *variables)
{
    for (text += strspn(text, " \n"); *text != '\0'; text += strspn(text, " \n")) {
        struct kvs_slice word = value_take(ctl, &text, " \n");
        const char *sign = memchr(word.ptr, '=', word.len);

        if (sign != NULL) {
            size_t len = (size_t)(sign - word.ptr);

            variable_set(variables, kvs_slice(word.ptr, len),
                         kvs_slice(sign + 1, word.len - len - 1));
        }
    }
}

static void lines_take(struct ctl *ctl, const char *text, json_t *variables)
{
    for (text += strspn(text, " \t\r\n"); *text != '\0'; text += strspn(text, " \t\r\n")) {
        struct kvs_slice name = kvs_slice(text, strcspn(text, "= \t\r\n"));

        text += name.len;
        text += strspn(text, " \t");
        if (*text == '=' && *name.ptr != '#' && *name.ptr != ';') {
            text += 1 + strspn(text + 1, " \t");
            variable_set(variables, name, value_take(ctl, &text, "\n"));
        }
        text += strcspn(text, "\n");
    }
}

/* Each line is "PATH (ignore_errors=no)". A missing file is left to systemd to report. */
static void files_take(struct ctl *ctl, const char *list, json_t *variables)
{
    for (struct kvs_slice left = kvs_slice_str(list); left.len > 0;) {
        char *path = kvs_arena_strdup(&ctl->arena, kvs_list_next(&left, '\n'));
        char *remark = strstr(path, " (ignore_errors=");
        struct kvs_error err;
        struct kvs_buf text;
        int rc;

        if (remark == NULL) {
            continue;
        }
        *remark = '\0';
        kvs_buf_init(&text, &ctl_heap, &ctl_memory);
        rc = kvs_text_read(&text, path, SETUP_FILE_MAX, &err);
        if (rc == KVS_EFORMAT) { /* systemd decides whether that is an error: not in a comment */
            ctl_warn(ctl, err.msg);
        }
        if ((rc == 0 || rc == KVS_EFORMAT) && text.len > 0) {
            lines_take(ctl, textf(ctl, "%.*s", (int)text.len, text.ptr), variables);
        }
        kvs_buf_fini(&text);
    }
}

json_t *service_environment(const struct applying *a, int joins)
{
    json_t *variables = setup_keep(
        a->ctl, json_pack("{s:s, s:o}", "PATH", "/usr/local/bin:/usr/bin:/bin", "KVS_DATA_DIR",
                          json_sprintf("/var/lib/kvs/%s", instance_of(a, joins))));
    const char *said;

    if (a->download == NULL && systemctl_run(a, "show", "-PEnvironment", joins, &said)) {
        words_take(a->ctl, said, variables);
    }
    if (a->download == NULL && systemctl_run(a, "show", "-PEnvironmentFiles", joins, &said)) {
        files_take(a->ctl, said, variables);
    }
    return variables;
}
