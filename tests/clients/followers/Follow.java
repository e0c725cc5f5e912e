// SPDX-License-Identifier: MIT
import static java.util.stream.Collectors.joining;
import static kvs.client.Option.*;

import java.time.Duration;
import kvs.client.*;

/** Prints a line for each result of a live query; see run.sh. */
public final class Follow {
    public static void main(String[] args) {
        Client client =
                Client.connect(System.getenv("KVS_ENDPOINTS"), timeout(Duration.ofMinutes(1)));
        for (Snapshot now : client.table("t").live("n", start(1))) {
            System.out.println(now.items()
                                       .stream()
                                       .map(item -> item.key() + "=" + item.map().get("n"))
                                       .collect(joining(" ")));
        }
    }
}
