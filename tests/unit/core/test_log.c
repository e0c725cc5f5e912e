/* SPDX-License-Identifier: MIT
 *
 * Log lines: always valid in their format, with levels per component, and written without waiting
 * for the reader of the log. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "kvs/method.h"
#include "kvs/support.h"
#include "obs/log.h"

#define ROUNDS 3000u

static int saved = -1, pipe_fd[2];
static char seen[KVS__LOG_LINE_MAX + 1];

/* From here on standard error is a pipe, which contains only log lines. */
static void catch_begin(void)
{
    assert_int_equal(pipe(pipe_fd), 0);
    assert_int_equal(fcntl(pipe_fd[0], F_SETFL, O_NONBLOCK), 0);
    saved = dup(STDERR_FILENO);
    assert_true(saved > 2 && dup2(pipe_fd[1], STDERR_FILENO) == STDERR_FILENO);
}

static void catch_end(void)
{
    (void)dup2(saved, STDERR_FILENO);
    (void)close(saved);
    (void)close(pipe_fd[0]);
    (void)close(pipe_fd[1]);
}

/* What was written since the last call, at most one line. */
static const char *caught(void)
{
    ssize_t n = read(pipe_fd[0], seen, sizeof seen - 1);

    seen[n < 0 ? 0 : n] = '\0';
    return seen;
}

static const char *logged(enum kvs__log_format format, const char *pairs)
{
    kvs__log_format_set(format);
    kvs__log(KVS_LOG_INFO, "test.one", "happened", "%s", pairs);
    return caught();
}

/* Whether it is a JSON object followed by a line feed. */
static int is_json_line(const char *line)
{
    size_t n = strlen(line);
    struct kvs_json_reader r;
    struct kvs_json_value v;
    static char first[2 * KVS__LOG_LINE_MAX];
    struct kvs_arena arena;
    int ok;

    if (n == 0 || n > KVS__LOG_LINE_MAX || strchr(line, '\n') != line + n - 1) {
        return 0;
    }
    kvs_arena_init(&arena, kvs__mem_host(), first, sizeof first);
    kvs_json_begin(&r, kvs_slice(line, n - 1), &arena);
    ok = kvs_json_read(&r, &v) == 0 && v.type == KVS_JSON_OBJECT && kvs_json_skip(&r, &v) == 0 &&
         kvs_json_end(&r) == 0;
    kvs_arena_fini(&arena);
    return ok;
}

/* Whether it consists of key=value and key="value with escapes", separated by single spaces. */
static int is_logfmt_line(const char *p)
{
    for (;;) {
        size_t n = strcspn(p, "= \n\"");

        if (n == 0 || p[n] != '=') {
            return 0;
        }
        p += n + 1;
        if (*p == '"') {
            for (p++; *p != '"'; p++) {
                p += *p == '\\';
                if ((unsigned char)*p < ' ') {
                    return 0;
                }
            }
            p++;
        } else {
            p += strcspn(p, " \n\"=\\");
        }
        if (*p == '\n') {
            return p[1] == '\0';
        }
        if (*p++ != ' ') {
            return 0;
        }
    }
}

static void test_log__pairs__become_members(void **state)
{
    static const struct {
        const char *pairs, *json, *logfmt;
    } CASES[] = {
        {"n=12 m=-3 s=abc", ",\"n\":12,\"m\":-3,\"s\":\"abc\"}", " n=12 m=-3 s=abc\n"},
        {"zero=0 padded=007 huge=1234567890123456789012",
         ",\"zero\":0,\"padded\":\"007\",\"huge\":\"1234567890123456789012\"}",
         " zero=0 padded=007 huge=1234567890123456789012\n"},
        {"t='two words' u=1", ",\"t\":\"two words\",\"u\":1}", " t=\"two words\" u=1\n"},
        {"e='open '/x/y': permission denied' u=1",
         ",\"e\":\"open '/x/y': permission denied\",\"u\":1}",
         " e=\"open '/x/y': permission denied\" u=1\n"},
        {"e='it isn't'", ",\"e\":\"it isn't\"}", " e=\"it isn't\"\n"},
        {"e='no end", ",\"e\":\"no end\"}", " e=\"no end\"\n"},
        {"e='' f=", ",\"e\":\"\",\"f\":\"\"}", " e=\"\" f=\"\"\n"},
        {"d='12'", ",\"d\":\"12\"}", " d=12\n"},
        {"q=a\"b\\c", ",\"q\":\"a\\\"b\\\\c\"}", " q=\"a\\\"b\\\\c\"\n"},
        {"l='a\nb\tc'", ",\"l\":\"a\\u000ab\\u0009c\"}", " l=\"a\\u000ab\\u0009c\"\n"},
        {"u='gr\xc3\xbc\xc3\x9f'", ",\"u\":\"gr\xc3\xbc\xc3\x9f\"}", " u=\"gr\xc3\xbc\xc3\x9f\"\n"},
        {"bad='a\xffz'", ",\"bad\":\"a\xef\xbf\xbdz\"}", " bad=\"a\xef\xbf\xbdz\"\n"},
        {"", "\"event\":\"happened\"}", " event=happened\n"},
        {"level=error n=1 event=other", "\"event\":\"happened\",\"n\":1}", " event=happened n=1\n"},
    };

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        char json[sizeof seen], logfmt[sizeof seen];

        catch_begin();
        (void)snprintf(json, sizeof json, "%s", logged(KVS__LOG_JSON, CASES[i].pairs));
        (void)snprintf(logfmt, sizeof logfmt, "%s", logged(KVS__LOG_LOGFMT, CASES[i].pairs));
        catch_end();
        assert_true(is_json_line(json));
        assert_true(is_logfmt_line(logfmt));
        if (strstr(json, CASES[i].json) == NULL || strstr(logfmt, CASES[i].logfmt) == NULL) {
            print_error("%s -> %s%s", CASES[i].pairs, json, logfmt);
        }
        assert_non_null(strstr(json, CASES[i].json));
        assert_non_null(strstr(logfmt, CASES[i].logfmt));
        assert_int_equal(strncmp(json, "{\"time\":\"20", 11), 0);
        assert_non_null(
            strstr(json, "Z\",\"level\":\"info\",\"component\":\"test.one\",\"event\":"));
        assert_non_null(strstr(logfmt, "Z level=info component=test.one event=happened"));
    }
}

/* Any bytes of any length give a valid line. One that is too long is cut where the format allows
 * it. */
static void test_log__random_bytes_of_any_length__stay_one_valid_line(void **state)
{
    static const char PIECES[] = "aaaaaaaab \"'\\=\n\xc3\xa9\xe2\x82\xac\xff\x80\x01\x7f{}:,";
    static char pairs[2 * KVS__LOG_LINE_MAX];
    uint32_t seed = 1, cut = 0;

    (void)state;
    for (uint32_t i = 0; i < ROUNDS; i++) {
        size_t n = i % 3 == 0 ? i % 200 : 3800 + i % 900;
        char json[sizeof seen], logfmt[sizeof seen];

        (void)snprintf(pairs, sizeof pairs, "a=1 b='");
        for (size_t k = 7; k < n; k++) {
            seed = seed * 1103515245u + 12345u;
            pairs[k] = PIECES[(seed >> 16) % (sizeof PIECES - 1)];
        }
        pairs[n < 7 ? 7 : n] = '\0';
        catch_begin();
        (void)snprintf(json, sizeof json, "%s", logged(KVS__LOG_JSON, pairs));
        (void)snprintf(logfmt, sizeof logfmt, "%s", logged(KVS__LOG_LOGFMT, pairs));
        catch_end();
        if (!is_json_line(json) || !is_logfmt_line(logfmt)) {
            print_error("round %u: %s\n%s\n", i, json, logfmt);
        }
        assert_true(is_json_line(json));
        assert_true(is_logfmt_line(logfmt));
        cut += strstr(json, "...\"") != NULL;
    }
    assert_true(cut > ROUNDS / 4);
}

/* On a terminal, no value can move the cursor. */
static void test_log__human__holds_no_control_bytes_of_values(void **state)
{
    const char *line;

    (void)state;
    catch_begin();
    line = logged(KVS__LOG_HUMAN, "v='a\033[2Jb' w=1");
    catch_end();
    assert_non_null(strstr(line, "v=\"a\\u001b[2Jb\" w=1\n"));
    assert_non_null(strstr(line, " happened "));
    assert_null(strchr(line, '\033')); /* this is not a terminal, so there are no colours either */
}

static void test_log__levels__by_component_and_back(void **state)
{
    (void)state;
    kvs__log_format_set(KVS__LOG_LOGFMT);
    catch_begin();
    kvs__log_level_set_all(KVS_LOG_WARN);
    KVS__LOG(KVS_LOG_INFO, "test.one", "hidden", "%s", "");
    KVS__LOG(KVS_LOG_WARN, "test.one", "shown", "%s", "");
    assert_non_null(strstr(caught(), "level=warn component=test.one event=shown\n"));
    kvs__log_level_set("test.one", KVS_LOG_DEBUG);
    KVS__LOG(KVS_LOG_DEBUG, "test.one", "fine", "%s", "");
    assert_non_null(strstr(caught(), "level=debug component=test.one event=fine\n"));
    KVS__LOG(KVS_LOG_INFO, "test.two", "hidden", "%s", "");
    assert_string_equal(caught(), "");
    assert_ptr_equal(kvs__log_level("test.two"), kvs__log_level("test.two"));
    /* A component's level is reset with the list that set it. */
    kvs__log_level_set_all(KVS_LOG_ERROR);
    KVS__LOG(KVS_LOG_WARN, "test.one", "hidden", "%s", "");
    assert_string_equal(caught(), "");
    KVS__LOG(KVS_LOG_ERROR, "test.three", "shown", "%s", "");
    assert_non_null(strstr(caught(), "component=test.three event=shown\n"));
    kvs__log_level_set_all(KVS_LOG_INFO);
    catch_end();
}

/* Logging never waits for the reader. How many lines were lost is logged as soon as there is room.
 */
static void test_log__full_pipe__loses_lines_and_counts_them(void **state)
{
    static char drained[1 << 20];
    uint64_t whole = 0, lost = 0;
    ssize_t n;

    (void)state;
    kvs__log_format_set(KVS__LOG_LOGFMT);
    catch_begin();
    for (int i = 0; i < 5000; i++) {
        kvs__log(KVS_LOG_INFO, "test.one", "happened", "i=%d", i); /* would block here forever */
    }
    n = read(pipe_fd[0], drained, sizeof drained - 1);
    assert_true(n > 0);
    drained[n] = '\0';
    assert_int_equal(drained[n - 1], '\n'); /* no line is incomplete */
    for (const char *p = drained; (p = strchr(p, '\n')) != NULL; p++) {
        whole++;
    }
    kvs__log(KVS_LOG_INFO, "test.one", "again", "%s", "");
    n = read(pipe_fd[0], drained, sizeof drained - 1);
    catch_end();
    assert_true(n > 0);
    drained[n] = '\0';
    assert_non_null(strstr(drained, "level=warn component=host event=log_lost lines="));
    assert_non_null(strstr(drained, "event=again\n"));
    lost = strtoull(strstr(drained, "lines=") + 6, NULL, 10);
    assert_int_equal(whole + lost, 5000);
    assert_int_equal(kvs__log_lost(), lost);
}

static void test_log__reader_that_is_gone__harms_nobody(void **state)
{
    (void)state;
    (void)signal(SIGPIPE, SIG_IGN); /* as the host does it */
    catch_begin();
    (void)close(pipe_fd[0]);
    kvs__log(KVS_LOG_INFO, "test.one", "nobody", "%s", "");
    catch_end();
    catch_begin();
    kvs__log(KVS_LOG_INFO, "test.one", "again", "%s", "");
    assert_non_null(strstr(caught(), "event=log_lost lines=1\n"));
    catch_end();
}

/* A token, pass or JWT is hidden wherever it is; long names that begin alike are not. */
static void test_log__credentials__are_hidden(void **state)
{
    static const char HEX[] = "0123456789abcdef0123456789abcdef0123456789";
    static const char NAME[] = "kvs_storage_replication_lag_of_the_slowest_seconds";

    (void)state;
    catch_begin();
    kvs__log(KVS_LOG_INFO, "test.one", "login",
             "a=xkvs_%s b=kvsp_Z-%s%s c=eyJ%s.e30.%s d=%s e=kvsp_%s%.17s", HEX, HEX, HEX, HEX, HEX,
             NAME, HEX, HEX);
    (void)caught();
    catch_end();
    assert_non_null(strstr(seen, " a=x*** b=*** c=*** d="));
    assert_non_null(strstr(seen, NAME));
    assert_non_null(strstr(seen, " e=kvsp_0123"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_log__pairs__become_members),
        cmocka_unit_test(test_log__random_bytes_of_any_length__stay_one_valid_line),
        cmocka_unit_test(test_log__human__holds_no_control_bytes_of_values),
        cmocka_unit_test(test_log__credentials__are_hidden),
        cmocka_unit_test(test_log__levels__by_component_and_back),
        cmocka_unit_test(test_log__full_pipe__loses_lines_and_counts_them),
        cmocka_unit_test(test_log__reader_that_is_gone__harms_nobody),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
