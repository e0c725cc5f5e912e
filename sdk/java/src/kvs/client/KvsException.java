// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.*;
import java.util.stream.Stream;

/** The exception of this package. `reason` is for programs, the message for people. */
@SuppressWarnings("serial")
public final class KvsException extends RuntimeException {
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
        /** The item does not meet ifAbsent or ifVersion; `version` is its current version. */
        CONDITION_FAILED(412),
        /** Changes after this cursor are no longer kept: begin again with after("start"). */
        CHANGES_GONE(410),
        /** The lock could not be renewed in time, or its item was changed. */
        LOCK_LOST,
        /**
         * Conflicts with the current state: the table already exists, or the value is not a
         * counter.
         */
        CONFLICT(409),
        /** A value, batch or response exceeds its limit. */
        TOO_LARGE(413),
        /** The server's disk or memory is full. Deletes still work. */
        STORAGE_FULL(507),
        /** No server could handle the request in time. A write was not applied. */
        UNAVAILABLE(0, 421, 429, 503, 504),
        /**
         * The write may or may not have been applied. Repeat the same call with
         * idempotencyKey(e.idempotencyKey): it takes effect once.
         */
        OUTCOME_UNKNOWN,
        /** The server failed or sent an invalid response. */
        SERVER_FAILED,
        /** Some operations of a batch failed: see `results`. */
        BATCH_FAILED;

        private final Set<Integer> statuses;

        /** `statuses`: the HTTP statuses with this reason. */
        Reason(Integer... statuses) {
            this.statuses = Set.of(statuses);
        }

        static Reason of(int status) {
            return Stream.of(values())
                    .filter(one -> one.statuses.contains(status))
                    .findFirst()
                    .orElse(status >= 400 && status < 500 ? INVALID_REQUEST : SERVER_FAILED);
        }
    }

    /** Whether a write was applied. */
    public enum Outcome { NOT_APPLIED, APPLIED, UNKNOWN }

    public final Reason reason;
    /**
     * The API's error code, such as "table_not_found". Without a valid response: "no_answer" or
     * "bad_answer".
     */
    public final String code;
    /** Whether a write was applied; null for reads. */
    public final Outcome outcome;
    /** HTTP status of the last response; 0 if there was none. */
    public final int status;
    /** If a condition failed: the item's current version, or null if it does not exist. */
    public final String version;
    /** The server that was asked last. */
    public final String endpoint;
    /** Identifies the request in the server's log. */
    public final String requestId;
    /** Pass it to the same write to repeat it safely. Null for reads. */
    public final String idempotencyKey;
    /** For BATCH_FAILED: the result or the exception of each operation, in order. */
    public final transient List<Object> results;

    KvsException(Reason reason, String message, Outcome outcome, Reply last, String idempotencyKey,
            List<Object> results) {
        super(message);
        this.reason = reason;
        this.outcome = outcome;
        this.idempotencyKey = idempotencyKey;
        this.results = results;
        code = last.code();
        status = last.status;
        version = last.version();
        endpoint = last.endpoint;
        requestId = last.headers.getOrDefault("kvs-request-id", "");
    }

    /** An exception without a response. */
    KvsException(Reason reason, String message, String code, Outcome outcome) {
        this(reason, message, outcome, new Reply("").because(code, "", message), null, null);
    }

    /** Throws an INVALID_REQUEST unless an argument is valid. */
    static void check(boolean isValid, String message) {
        if (!isValid) {
            throw invalid(message);
        }
    }

    /** An error that was found before sending anything. */
    static KvsException invalid(String message) {
        return new KvsException(Reason.INVALID_REQUEST, message, "malformed", Outcome.NOT_APPLIED);
    }
}
