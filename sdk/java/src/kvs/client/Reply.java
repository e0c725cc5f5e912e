// SPDX-License-Identifier: MIT
package kvs.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static kvs.client.Json.object;

import java.util.*;
import kvs.client.KvsException.*;

/** The result of one attempt, or of one operation of a batch. */
final class Reply {
    private static final Map<String, String> ADVICE = Map.of("table_not_found",
            ". Create it with client.createTable", "unauthenticated", ". Pass a token to connect");

    final String endpoint; // the server that was asked
    int status; // 0 if there was no response
    final Map<String, String> headers = new TreeMap<>(String.CASE_INSENSITIVE_ORDER);
    byte[] body = {};
    Object value; // the parsed body
    Map<String, Object> problem = Map.of(); // the problem document of an error
    Reason hopeless; // why retrying is pointless, or null

    Reply(String endpoint) {
        this.endpoint = endpoint;
    }

    /** The result of one operation of a batch. */
    Reply(Map<String, Object> line, Reply whole) {
        this(whole.endpoint);
        value = line;
        status = Math.toIntExact((Long) line.get("status"));
        problem = object(line.getOrDefault("problem", problem));
        headers.put("etag", (String) line.get("version"));
        headers.put("kvs-request-id", whole.headers.getOrDefault("kvs-request-id", ""));
    }

    /** Sets a problem that no server has reported. `outcome`: of a write, or "" if unimportant. */
    Reply because(String code, String outcome, String detail) {
        problem = Map.of("code", code, "outcome", outcome, "detail", detail);
        return this;
    }

    /**
     * Reads the problem document of an error response. A response without one does not come from
     * kvs.
     */
    void readProblem() {
        because("no_problem_document", status >= 500 ? "unknown" : "",
                "the server responded with " + status + " and gave no reason");
        try {
            Map<String, Object> document = json();
            problem = document.get("code") instanceof String ? document : problem;
        } catch (RuntimeException e) {
            return; // it is not JSON
        }
    }

    /** The body, if it is a JSON object. */
    Map<String, Object> json() {
        return object(Json.read(text()));
    }

    String text() {
        return new String(body, UTF_8);
    }

    String contentType() {
        return headers.getOrDefault("content-type", "");
    }

    String code() {
        return (String) problem.getOrDefault("code", "");
    }

    /** The item's version, or null. */
    String version() {
        String tag = headers.get("etag");
        return tag == null ? null : tag.replace("\"", "");
    }

    boolean isSuccess() {
        return problem.isEmpty() && (status >= 200 && status < 300 || status == 304);
    }

    /** Whether retrying may help. */
    boolean isPassing() {
        boolean isRetryable = Boolean.TRUE.equals(problem.get("retryable"));
        return hopeless == null
                && (Reason.of(status) == Reason.UNAVAILABLE
                        || isRetryable && status >= 500 && status != 507);
    }

    /** Whether this response leaves open if a write was applied. */
    boolean isUnknown() {
        Object outcome = problem.get("outcome");
        return "unknown".equals(outcome) || outcome == null && status >= 500;
    }

    /** Returns this response if it is a success, otherwise throws an exception. */
    Reply orThrow(Request r) {
        if (!isSuccess()) {
            throw error(r.toString(), r.isWrite(), r.doubt, r.key);
        }
        return this;
    }

    /**
     * Returns the exception to throw if there are no more attempts. `doubt`: an earlier one may
     * have been applied. `key`: idempotency key of a write.
     */
    KvsException error(String what, boolean isWrite, boolean doubt, String key) {
        boolean isSettled = Set.of(400, 404, 409, 412, 422).contains(status);
        Outcome outcome = !isWrite                         ? null
                : "applied".equals(problem.get("outcome")) ? Outcome.APPLIED
                : (doubt || isUnknown()) && !isSettled     ? Outcome.UNKNOWN
                                                           : Outcome.NOT_APPLIED;
        Reason reason = hopeless != null ? hopeless : Reason.of(status);
        String advice = ADVICE.getOrDefault(code(), "");
        if (outcome == Outcome.UNKNOWN) {
            reason = Reason.OUTCOME_UNKNOWN;
            advice = ". It may have been applied: repeat it with idempotencyKey(e.idempotencyKey)";
        }
        return new KvsException(
                reason, what + ": " + problem.get("detail") + advice, outcome, this, key, null);
    }
}
