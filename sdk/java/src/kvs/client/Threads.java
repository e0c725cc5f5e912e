// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** The background threads of clients. None of them keeps the JVM alive. */
final class Threads {
    private static final ScheduledThreadPoolExecutor TIMER = makeTimer();

    private Threads() {}

    static Thread daemon(String name, Runnable task) {
        Thread thread = new Thread(task, name);
        thread.setDaemon(true);
        return thread;
    }

    /** Runs a short task after a delay in ms. */
    static Future<?> schedule(Runnable task, long delay) {
        return TIMER.schedule(task, delay, TimeUnit.MILLISECONDS);
    }

    /**
     * Runs tasks on up to {@code count} new threads, and waits for them. An interrupt is passed on,
     * so each task still runs, and can report that it was interrupted.
     */
    static void runAll(List<Runnable> tasks, int count) {
        if (tasks.size() == 1) {
            tasks.get(0).run();
            return;
        }
        ExecutorService threads =
                Executors.newFixedThreadPool(count, task -> daemon("kvs batch", task));
        CompletableFuture<?>[] runs = new CompletableFuture<?>[ tasks.size() ];
        Arrays.setAll(runs, i -> CompletableFuture.runAsync(tasks.get(i), threads));
        threads.shutdown();
        try {
            threads.awaitTermination(Long.MAX_VALUE, TimeUnit.MILLISECONDS);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            threads.shutdownNow().forEach(Runnable::run);
        }
        CompletableFuture.allOf(runs).join();
    }

    private static ScheduledThreadPoolExecutor makeTimer() {
        var timer = new ScheduledThreadPoolExecutor(1, task -> daemon("kvs timer", task));
        timer.setRemoveOnCancelPolicy(true);
        timer.setKeepAliveTime(1, TimeUnit.SECONDS);
        timer.allowCoreThreadTimeOut(true);
        return timer;
    }
}
