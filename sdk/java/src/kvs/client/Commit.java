// SPDX-License-Identifier: MIT
package kvs.client;

import java.io.ByteArrayOutputStream;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import kvs.client.Operation.Kind;
import kvs.client.Values.Query;

/** The request of a transaction, which goes to the leader of its first item. */
final class Commit {
    /** The longest reservation that servers allow. */
    static final long RESERVE_MS = 2000;

    private static final long HELD_MS_MAX = 3000; // how long servers let a request wait for items

    String key; // the idempotency key; null: a new one
    String reservation;
    boolean reserves; // its items stay reserved
    boolean isOfFunction;
    boolean isFinal; // it commits a function, which needs no results
    String positions; // "items" or "logs": asks where in their logs the results stand
    List<Map<String, Object>> rows = List.of(); // of the response

    private final Session session;
    private final long timeout;
    private final List<Step> steps;

    Commit(Session session, long timeout, List<Step> steps) {
        this.session = session;
        this.timeout = timeout;
        this.steps = steps;
    }

    /** Returns the result of a get with its type. */
    static Optional<Item> itemIn(Object result) {
        return ((Optional<?>) result).map(Item.class ::cast);
    }

    /** Like {@link #send}, but throws the error of a result. */
    List<Object> read() {
        List<Object> results = send();
        for (Object result : results) {
            if (result instanceof KvsException error) {
                throw error;
            }
        }
        return results;
    }

    /** Returns the results of the operations. */
    List<Object> send() {
        List<Object> results = new ArrayList<>();
        if (steps.isEmpty()) {
            return results;
        }
        Request request = request();
        request.parser = reply -> parse(reply, results);
        Reply reply = session.call(request, timeout);
        if (reply.isSuccess()) {
            return results;
        }
        Integer failed = reply.operation();
        if (failed != null && failed >= 0 && failed < steps.size()) {
            request.name += ": " + steps.get(failed);
        }
        throw request.error(reply);
    }

    private Request request() {
        Step write =
                steps.stream().filter(s -> !s.operation().onlyReads()).findFirst().orElse(null);
        Query query = new Query().add("acks", write == null ? null : write.table().acks);
        query.add("reservation", reservation).add("reserve", reserves ? RESERVE_MS + "ms" : null);
        boolean isRead = write == null && reservation == null;
        Request request = new Request("POST", "/v1/transactions" + (isRead ? "/read" : query));
        ByteArrayOutputStream body = new ByteArrayOutputStream();
        steps.forEach(step -> body.writeBytes(step.operation().line()));
        request.setBody(new Values.Encoded(body.toByteArray(), "application/x-ndjson"));
        request.name = "transaction";
        Step first = steps.stream().filter(s -> !s.isQuery()).findFirst().orElse(steps.get(0));
        request.table = first.table().name;
        request.routingKey = first.operation().routingKey();
        request.isOfFunction = isOfFunction;
        request.isWrite = write != null;
        request.addHeader("KVS-Positions", positions);
        request.addHeader("KVS-Versions", isFinal ? "optional" : null);
        if (write != null && reservation != null) { // a function waits when it reserves, not here
            request.addHeader("KVS-If-Busy", "fail");
        }
        if (reserves) { // if the client gave up first, its turn would be wasted
            request.queueMs = HELD_MS_MAX;
            request.finalCode = "held";
        }
        if (write != null) {
            request.useKey(key);
        }
        return request;
    }

    private Reply parse(Reply reply, List<Object> results) {
        rows = Response.results(reply, steps.size());
        results.clear();
        for (int i = 0; i < rows.size() && !isFinal; i++) {
            if (rows.get(i).containsKey("groups")) { // sums keep their digits
                String line = reply.text().lines().toList().get(i);
                rows.get(i).putAll(Json.object(JsonReader.readExact(line)));
            }
            results.add(resultOf(steps.get(i), rows.get(i), reply));
        }
        return reply;
    }

    private static Object resultOf(Step step, Map<String, Object> line, Reply reply) {
        long status = (Long) line.get("status");
        if (status < 400) {
            return step.operation().parseSuccess(line);
        }
        if (status == 404) {
            return step.operation().kind == Kind.GET ? Optional.empty() : Boolean.FALSE;
        }
        return Reply.fromFailedLine(line, reply).error(step.toString(), null, null);
    }
}
