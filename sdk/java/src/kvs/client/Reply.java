// SPDX-License-Identifier: MIT
package kvs.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import kvs.client.KvsException.Outcome;
import kvs.client.KvsException.Reason;

/** The response to a request or to one operation of a batch, or its absence. */
final class Reply {
    static final String REPEAT_ADVICE = ": repeat it with idempotencyKey(e.idempotencyKey)";
    static final String NO_PROBLEM_DOCUMENT = "no_problem_document";

    private static final long RETRY_AFTER_MS_MAX = 3_600_000;
    // A server would not return these if it had applied an earlier attempt.
    private static final Set<Integer> CONCLUSIVE = Set.of(400, 404, 409, 412, 422);

    final Map<String, String> headers; // names in lower case
    final byte[] body;
    int status; // 0 if there was no response
    String endpoint = "";
    Map<String, Object> problem = Map.of(); // the problem document of an error
    Object value; // the parsed body
    boolean sent = true; // the server may have received the request
    boolean timedOut;
    boolean superseded; // the attempt was abandoned, because there is another leader
    boolean doubt; // an earlier attempt may have been applied
    Reason fatal; // why retrying is pointless, or null

    private Reply(int status, Map<String, String> headers, byte[] body) {
        this.status = status;
        this.headers = headers;
        this.body = body;
    }

    static Reply fromResponse(int status, Map<String, String> headers, byte[] body) {
        Reply reply = new Reply(status, headers, body);
        if (status >= 300 && status != 304) {
            try {
                reply.readProblem(Json.read(reply.text()));
            } catch (IllegalArgumentException notJson) {
                reply.readProblem(null);
            }
        }
        return reply;
    }

    static Reply fromFailedLine(Map<String, Object> line, Reply batch) {
        Map<String, String> headers = new HashMap<>(batch.headers);
        headers.put("etag", (String) line.get("version"));
        Reply reply = new Reply(Math.toIntExact((Long) line.get("status")), headers, new byte[0]);
        reply.endpoint = batch.endpoint;
        reply.readProblem(line.get("problem"));
        return reply;
    }

    static Reply missing(String code, String detail, boolean sent) {
        Reply reply = new Reply(0, Map.of(), new byte[0]);
        reply.problem = Map.of("code", code, "detail", detail);
        reply.sent = sent;
        return reply;
    }

    static Reply late(Server server, boolean sent) {
        Reply reply = missing("no_answer", server.url + ": no response in time", sent);
        reply.timedOut = true;
        return reply;
    }

    private void readProblem(Object document) {
        if (document instanceof Map && Json.object(document).get("code") instanceof String) {
            problem = Json.object(document);
        } else {
            String detail = "the server responded with " + status + " and gave no reason";
            problem = Map.of("code", NO_PROBLEM_DOCUMENT, "detail", detail);
        }
    }

    /** Turns a success whose content is invalid into an error. */
    void reject(RuntimeException reason) {
        String detail = "invalid response from " + endpoint + ": " + reason.getMessage();
        problem = Map.of("code", "bad_answer", "detail", detail, "outcome", "unknown");
    }

    /** Returns the body, which must be a JSON object. */
    Map<String, Object> json() {
        return Json.object(Json.read(text()));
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

    /** Returns the item's version, or null. */
    String version() {
        String tag = headers.get("etag");
        if (tag == null) {
            return problem.get("version") instanceof String version ? version : null;
        }
        // Proxies that compress make the tag weak.
        return tag.substring(tag.startsWith("W/") ? 2 : 0).replace("\"", "");
    }

    /** Returns how long to wait before retrying, in ms, according to the server. */
    long retryAfter() {
        long ms = problem.get("retry_after_ms") instanceof Long given ? given : 0;
        return ms <= RETRY_AFTER_MS_MAX ? ms : 0;
    }

    boolean isSuccess() {
        return problem.isEmpty();
    }

    /** Whether the server did not respond, to this client or to a proxy. */
    boolean isUnreachable() {
        if (status == 0) {
            return fatal == null;
        }
        return status >= 502 && status <= 504 && code().equals(NO_PROBLEM_DOCUMENT);
    }

    /** Whether retrying may help. */
    boolean isTransient() {
        if (fatal != null || status == 507) {
            return false;
        }
        boolean isRetryable = status >= 500 && Boolean.TRUE.equals(problem.get("retryable"));
        return isRetryable || Reason.of(status) == Reason.UNAVAILABLE;
    }

    /** Whether this attempt leaves open if a write was applied. */
    boolean isAmbiguous() {
        Object outcome = problem.get("outcome");
        return outcome == null ? sent && (status == 0 || status >= 500) : outcome.equals("unknown");
    }

    /** Returns whether a write was applied, if there are no more attempts. */
    Outcome outcome(boolean earlierDoubt) {
        if ("applied".equals(problem.get("outcome"))) {
            return Outcome.APPLIED;
        }
        if (CONCLUSIVE.contains(status) && !code().equals(NO_PROBLEM_DOCUMENT)) {
            return Outcome.NOT_APPLIED;
        }
        return earlierDoubt || doubt || isAmbiguous() ? Outcome.UNKNOWN : Outcome.NOT_APPLIED;
    }

    /** Returns the operation that has made a transaction fail, or null. */
    Integer operation() {
        return problem.get("operation") instanceof Long index ? index.intValue() : null;
    }

    /** Returns the exception to throw if there are no more attempts. */
    KvsException error(String what, Outcome outcome, String idempotencyKey) {
        Reason reason = fatal == null ? Reason.of(status) : fatal;
        String advice = advice();
        if (outcome == Outcome.UNKNOWN) {
            reason = Reason.OUTCOME_UNKNOWN;
        }
        if (outcome == Outcome.UNKNOWN && status != 410) { // a repetition would get 410 again
            advice = ". It may have been applied" + REPEAT_ADVICE;
        }
        String message = what + ": " + problem.getOrDefault("detail", code()) + advice;
        return new KvsException(reason, message, outcome, this, idempotencyKey);
    }

    private String advice() {
        if (problem.containsKey("needs")) {
            return ". This needs the role " + problem.get("needs") + ", but the token has the role "
                    + problem.get("role");
        }
        switch (code()) {
            case "table_not_found":
                return ". Create it with client.createTable";
            case "unauthenticated":
                return ". Pass a token to connect";
            default:
                return "";
        }
    }
}
