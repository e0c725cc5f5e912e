/* SPDX-License-Identifier: MIT
 *
 * Errors have the same form in the host, plugins and tools: a negative code, and details in a
 * structure that the caller owns.
 *
 * A function that can fail returns 0 or a negative KVS_E* code. If the caller passes a struct
 * kvs_error, the function writes a message for the operator into it: lower case, no full stop,
 * values in single quotes, first what failed and then the cause, as in "cannot open 'x': permission
 * denied". Each layer may add its context in front with kvs_err_wrap(). The error is logged once,
 * by the code that handles it. */
#ifndef KVS_ERROR_H
#define KVS_ERROR_H

#include <stdarg.h>

#include "kvs/base.h"

#ifdef __cplusplus
extern "C" {
#endif

/* Name, value and text of each code. Add new codes at the end, and never reuse a value. */
#define KVS_CODES(X)                                                                               \
    X(EINVAL, -1, "invalid argument")                                                              \
    X(ENOMEM, -2, "out of memory")                                                                 \
    X(EIO, -3, "input/output error")                                                               \
    X(ENOSPC, -4, "no space left")                                                                 \
    X(ECORRUPT, -5, "damaged data")                                                                \
    X(ENOTFOUND, -6, "not found")                                                                  \
    X(EEXIST, -7, "already exists")                                                                \
    X(ECONFLICT, -8, "conflicts with the current state")                                           \
    X(EPRECONDITION, -9, "precondition not met")                                                   \
    X(ETOOBIG, -10, "too large")                                                                   \
    X(ETOOMANY, -11, "too many")                                                                   \
    X(ETIMEDOUT, -12, "timed out")                                                                 \
    X(ECANCELED, -13, "canceled")                                                                  \
    X(EBUSY, -14, "busy, try again")                                                               \
    X(ENOTLEADER, -15, "not the leader")                                                           \
    X(ENOREPLICAS, -16, "not enough in-sync replicas")                                             \
    X(EACCES, -17, "not permitted")                                                                \
    X(ENOTSUP, -18, "not supported")                                                               \
    X(EABI, -19, "incompatible plugin")                                                            \
    X(EFORMAT, -20, "unknown or newer format")                                                     \
    X(ELOCKED, -21, "locked by another process")                                                   \
    X(ESTATE, -22, "not possible in the current state")                                            \
    X(EADDRINUSE, -23, "address in use")                                                           \
    X(EFAILED, -24, "failed earlier and stopped permanently")                                      \
    X(EREUSED, -25, "idempotency key reused with another request")                                 \
    X(EPEER, -26, "the peer was lost, or its response is malformed")                               \
    X(EUNREACHABLE, -27, "the peer cannot be reached")                                             \
    X(ENOKEY, -28, "the encryption key is missing or wrong")

enum kvs_code {
    KVS_OK = 0,
#define KVS_CODE_ENUM(name, value, text) KVS_##name = (value),
    KVS_CODES(KVS_CODE_ENUM)
#undef KVS_CODE_ENUM
};

#define KVS_ERROR_MSG_SIZE 248

struct kvs_error {
    int32_t code;                 /* enum kvs_code; 0: no error */
    int32_t os_errno;             /* the errno that caused the error, or 0 */
    char msg[KVS_ERROR_MSG_SIZE]; /* ends with NUL; a truncated message ends with "..." */
};

KVS_STATIC_ASSERT(sizeof(struct kvs_error) == 256, "ABI");

/* The functions below are in the support library (libkvs-support.a). Every plugin links it
 * statically, so plugins need no symbols of the host. */

/* Fills *err (which may be NULL) and returns code. */
int kvs_err(struct kvs_error *err, int code, const char *fmt, ...) KVS_PRINTF(3, 4);

/* Like kvs_err, for an errno: appends ": <strerror>" and stores os_errno. ENOSPC and EDQUOT become
 * KVS_ENOSPC, ENOENT becomes KVS_ENOTFOUND, EACCES and EPERM KVS_EACCES, ENOMEM KVS_ENOMEM, EEXIST
 * KVS_EEXIST, EADDRINUSE KVS_EADDRINUSE, and all others KVS_EIO. */
int kvs_err_os(struct kvs_error *err, int os_errno, const char *fmt, ...) KVS_PRINTF(3, 4);

/* Puts "<context>: " in front of the message. Returns err->code, or KVS_EIO if err is NULL. */
int kvs_err_wrap(struct kvs_error *err, const char *fmt, ...) KVS_PRINTF(2, 3);

#ifdef __clang_analyzer__ /* the analyzer does not know that these never return 0 */
#define kvs_err(err, code, ...)      (kvs_err((err), (code), __VA_ARGS__), (code))
#define kvs_err_os(err, errno_, ...) (kvs_err_os((err), (errno_), __VA_ARGS__), KVS_EIO)
#endif

/* Name and text of a code, such as "KVS_EIO" and "input/output error". For unknown codes these are
 * "KVS_E?" and "unknown error". The strings are static. */
const char *kvs_code_name(int code);
const char *kvs_code_text(int code);

#ifdef __cplusplus
}
#endif

#endif
