// SPDX-License-Identifier: MIT
package kvs.client;

import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;

/**
 * Gives the tests of JUnit 5 a {@link TestServer}, or its {@link Client}, as a parameter. Each test
 * gets an empty server, unless a {@code BeforeAll} method or the constructor has asked for one.
 */
@SuppressWarnings("exports") // only users of this class need JUnit
public final class KvsExtension implements ParameterResolver, AfterEachCallback, AfterAllCallback {
    /** JUnit calls this. */
    public KvsExtension() {}

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        Class<?> type = parameter.getParameter().getType();
        return type == Client.class || type == TestServer.class;
    }

    @Override
    public Object resolveParameter(ParameterContext parameter, ExtensionContext context) {
        TestServer server = storeOf(context).getOrComputeIfAbsent(
                TestServer.class, any -> TestServer.start(), TestServer.class);
        return parameter.getParameter().getType() == Client.class ? server.client() : server;
    }

    @Override
    public void afterEach(ExtensionContext context) {
        TestServer own = storeOf(context).remove(TestServer.class, TestServer.class);
        if (own != null) {
            own.close();
        }
    }

    @Override
    public void afterAll(ExtensionContext context) {
        afterEach(context);
    }

    private static ExtensionContext.Store storeOf(ExtensionContext context) {
        return context.getStore(ExtensionContext.Namespace.create(KvsExtension.class));
    }
}
