// SPDX-License-Identifier: MIT
package kvs.client;

import static java.nio.charset.StandardCharsets.US_ASCII;

import java.io.FileInputStream;
import java.io.IOException;
import java.io.InputStream;

/** The clocks of deadlines and of locks. */
final class Clock {
    private static final long ORIGIN = System.nanoTime();
    private static final String UPTIME = "/proc/uptime";
    private static final long UPTIME_RESOLUTION_MS = 10;

    private Clock() {}

    /** Returns the time in ms, for deadlines. It is always positive. */
    static long now() {
        return (System.nanoTime() - ORIGIN) / 1_000_000 + 1;
    }

    /** Measures time, including that for which the machine was suspended. */
    static final class Stopwatch {
        private final long began = now();
        private final long beganUptime = uptime();
        private final long beganDate = System.currentTimeMillis();

        long elapsed() {
            long uptime = beganUptime < 0 ? -1 : uptime();
            long withSleep =
                    uptime < 0 ? System.currentTimeMillis() - beganDate : uptime - beganUptime;
            return Math.max(now() - began, withSleep - UPTIME_RESOLUTION_MS);
        }
    }

    /** Returns CLOCK_BOOTTIME in ms, or -1 if this system has none. */
    private static long uptime() {
        // A stream, because channels cannot be read by a thread that is interrupted.
        try (InputStream in = new FileInputStream(UPTIME)) {
            String seconds = new String(in.readAllBytes(), US_ASCII).split(" ", 2)[0];
            return Math.round(Double.parseDouble(seconds) * 1000);
        } catch (IOException | NumberFormatException e) {
            return -1;
        }
    }
}
