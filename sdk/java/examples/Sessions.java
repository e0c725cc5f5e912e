// SPDX-License-Identifier: MIT
import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.Executors;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import kvs.client.*;

/**
 * Sessions with the HTTP server of the JDK. Put this file next to the jar, run {@code java -cp '*'
 * Sessions.java}, and open http://127.0.0.1:8000/visit.
 *
 * <p>Each write gives the session another 30 minutes. {@code update} counts concurrent requests
 * correctly, and does not bring back a session that has just ended.
 */
public class Sessions {
    static String sessionId(HttpExchange exchange) {
        List<String> cookies = exchange.getRequestHeaders().getOrDefault("Cookie", List.of());
        Matcher session =
                Pattern.compile("(?:^|; )session=([\\w-]+)").matcher(String.join("; ", cookies));
        return session.find() ? session.group(1) : "none";
    }

    static Optional<Map<String, Object>> visit(Optional<Item> found) {
        return found.map(item -> { // empty: not logged in, or idle for 30 minutes
            Map<String, Object> session = item.map();
            session.merge("visits", 1L, (a, b) -> (long) a + (long) b);
            return session;
        });
    }

    static void send(HttpExchange exchange, String page) throws IOException {
        exchange.getResponseHeaders().set("Content-Type", "text/html");
        exchange.sendResponseHeaders(200, 0);
        try (var body = exchange.getResponseBody()) {
            body.write(page.getBytes());
        }
    }

    public static void main(String[] args) throws Exception {
        Client client = Client.connect("http://127.0.0.1:9200");
        client.createTable("sessions", Map.of("ttl", "30m"));
        Table sessions = client.table("sessions");

        HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", 8000), 0);
        server.setExecutor(Executors.newCachedThreadPool());
        server.createContext("/visit", exchange -> {
            var session = sessions.update(sessionId(exchange), Sessions::visit);
            send(exchange,
                    session.map(s -> "visit " + s.get("visits"))
                            .orElse("<form method='post' action='/login'><button>Log in</button></form>"));
        });
        server.createContext("/login", exchange -> {
            String id = UUID.randomUUID().toString(); // check the password here
            sessions.put(id, Map.of("user", "ann", "visits", 0));
            exchange.getResponseHeaders().set(
                    "Set-Cookie", "session=" + id + "; HttpOnly; SameSite=Lax");
            send(exchange, "<a href='/visit'>Welcome</a>");
        });
        server.createContext("/logout", exchange -> {
            sessions.delete(sessionId(exchange));
            send(exchange, "Bye");
        });
        server.start();
        System.out.println("http://127.0.0.1:" + server.getAddress().getPort());
    }
}
