// SPDX-License-Identifier: MIT
/** The client for kvs: begin with {@link kvs.client.Client}. */
module kvs.client {
    requires static com.fasterxml.jackson.databind;
    requires static org.junit.jupiter.api;

    exports kvs.client;
}
