// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.List;
import java.util.Set;

/** The exception of this package. {@link #reason} is for programs, the message for people. */
@SuppressWarnings("serial")
public final class KvsException extends RuntimeException {
    /** The kind of an error. */
    public enum Reason {
        /** The request is invalid and would never succeed. */
        INVALID_REQUEST,
        /** The token or certificate is missing, not trusted, or lacks permission. */
        ACCESS_DENIED(401, 403),
        /**
         * No such table, index or path. A missing item is not an error: get returns an empty
         * Optional.
         */
        NOT_FOUND(404),
        /**
         * The item does not meet ifAbsent, ifPresent, ifVersion or where; see {@link
         * KvsException#condition} and {@link KvsException#version}.
         */
        CONDITION_FAILED(412),
        /**
         * Changes after this cursor are no longer kept: begin again with after("start"). With the
         * code "table_replaced", begin the list or query again.
         */
        CHANGES_GONE(410),
        /** The lock could not be renewed in time, or its item was changed. */
        LOCK_LOST,
        /**
         * Conflicts with the current state: the table already exists, the value is not a counter,
         * a patch does not fit it (the code "patch_failed"), another item has the same value in a
         * unique index ("duplicate"), or the value fails the check of its table ("check_failed").
         */
        CONFLICT(409),
        /** A value, batch or response exceeds its limit. */
        TOO_LARGE(413),
        /** The server's disk or memory is full. Deletes still work. */
        STORAGE_FULL(507),
        /**
         * No server could handle the request in time. A write was not applied, unless its outcome
         * is APPLIED.
         */
        UNAVAILABLE(0, 421, 429, 502, 503, 504),
        /**
         * The write may or may not have been applied. Repeat the same call with
         * idempotencyKey(e.idempotencyKey): it takes effect once. With the code
         * "response_not_kept", read the data instead.
         */
        OUTCOME_UNKNOWN,
        /** The server failed or sent an invalid response. */
        SERVER_FAILED,
        /** Some operations of a batch failed: see {@link KvsException#results}. */
        BATCH_FAILED;

        private final Set<Integer> statuses; // of HTTP

        Reason(Integer... statuses) {
            this.statuses = Set.of(statuses);
        }

        static Reason of(int status) {
            for (Reason reason : values()) {
                if (reason.statuses.contains(status)) {
                    return reason;
                }
            }
            return status >= 400 && status < 500 ? INVALID_REQUEST : SERVER_FAILED;
        }
    }

    /** Whether a write was applied. */
    public enum Outcome {
        /** It has had no effect, and never will. */
        NOT_APPLIED,
        /** It has taken effect. */
        APPLIED,
        /** It may have taken effect, or may still. */
        UNKNOWN
    }

    /** What has happened. */
    public final Reason reason;
    /**
     * The API's error code, such as "table_not_found". Without a valid response: "no_answer",
     * "bad_answer", "closed" or "interrupted".
     */
    public final String code;
    /** Whether a write was applied; null for reads. */
    public final Outcome outcome;
    /** HTTP status of the last response; 0 if there was none. */
    public final int status;
    /** If a condition failed: the item's current version, or null if it does not exist. */
    public final String version;
    /** Why a condition failed: "missing", "exists", "version" or "where". Otherwise null. */
    public final String condition;
    /** Of a transaction: the operation that failed, counted from 0. Otherwise null. */
    public final Integer operation;
    /** With the code "duplicate": the name of the unique index. Otherwise null. */
    public final String index;
    /** The server that was asked last. */
    public final String endpoint;
    /** Identifies the request in the server's log. */
    public final String requestId;
    /** Pass it to the same write to repeat it safely. Null for reads. */
    public final String idempotencyKey;
    /** For BATCH_FAILED: the result or the exception of each operation, in order. */
    public final transient List<Object> results;

    /** For a call that has ended with this reply. */
    KvsException(Reason reason, String message, Outcome outcome, Reply last, String key) {
        super(message);
        this.reason = reason;
        this.outcome = outcome;
        code = last.code();
        status = last.status;
        version = last.version();
        condition = status == 412 && last.problem.get("reason") instanceof String why ? why : null;
        operation = last.operation();
        index = last.problem.get("index") instanceof String name ? name : null;
        endpoint = last.endpoint;
        requestId = last.headers.getOrDefault("kvs-request-id", "");
        idempotencyKey = key;
        results = null;
    }

    /** For an error without a response. */
    KvsException(Reason reason, String message, String code, Outcome outcome) {
        this(reason, message, outcome, Reply.missing(code, message, false), null);
    }

    /** For a batch, which has failed because of one of its operations. */
    KvsException(String message, KvsException cause, String key, List<Object> results) {
        this(Reason.BATCH_FAILED, message, cause, key, results, null);
    }

    /** The same error, for a call with this idempotency key. */
    KvsException(KvsException cause, String key) {
        this(cause.reason, cause.getMessage(), cause, key, null, cause.operation);
    }

    private KvsException(Reason reason, String message, KvsException cause, String key,
            List<Object> results, Integer operation) {
        super(message, cause);
        this.operation = operation;
        this.reason = reason;
        outcome = cause.outcome;
        code = cause.code;
        status = cause.status;
        version = cause.version;
        condition = cause.condition;
        index = cause.index;
        endpoint = cause.endpoint;
        requestId = cause.requestId;
        idempotencyKey = key;
        this.results = results;
    }

    /** The same error for the commit of a function, which a program has no way to repeat. */
    KvsException ofFunction(Integer ownOperation) {
        String message = getMessage().replace(Reply.REPEAT_ADVICE, "");
        return new KvsException(reason, message, this, null, null, ownOperation);
    }

    /** An error that was found before sending anything. */
    static KvsException invalid(String message) {
        return new KvsException(Reason.INVALID_REQUEST, message, "malformed", Outcome.NOT_APPLIED);
    }
}
