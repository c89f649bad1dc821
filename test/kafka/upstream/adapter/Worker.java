package adapter;

import java.io.File;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.io.PrintStream;
import java.util.Arrays;
import java.util.List;
import java.util.Scanner;
import org.junit.platform.engine.DiscoverySelector;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.Launcher;
import org.junit.platform.launcher.LauncherDiscoveryRequest;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.core.LauncherConfig;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import runner.Outcome;
import runner.WorkerProcess;

/**
 * Runs test methods one at a time, because they change the JVM's standard streams and security settings.
 *
 * <p>A line of input has a method's name, its JUnit id, its log file and its omitted invocations, separated by tabs. The output is
 * an {@link Outcome} for each invocation. The worker prints {@link WorkerProcess#READY} whenever it can take a method.
 */
public final class Worker implements TestExecutionListener {
    /** Failed tests leave clients running. With more threads than this, a new JVM is cheaper. */
    private static final int MAX_THREADS = 25;
    private static final PrintStream RUNNER = System.out;

    /** Receives the output of the current test and of its brokers. */
    static volatile File log;
    private final String method;

    private Worker(String method) {
        this.method = method;
    }

    public static void main(String[] args) throws Exception {
        Scanner input = new Scanner(System.in);
        System.setIn(InputStream.nullInputStream());
        PrintStream output = new PrintStream(new LogStream(), true);
        RUNNER.println(WorkerProcess.READY);
        try {
            while (input.hasNextLine()) {
                List<String> fields = List.of(input.nextLine().split("\t"));
                log = new File(fields.get(2));
                Invocations.omitted = fields.subList(3, fields.size())::contains;
                System.setOut(output);
                System.setErr(output);
                launcher().execute(request(DiscoverySelectors.selectUniqueId(fields.get(1))), new Worker(fields.get(0)));
                Thread.interrupted(); // Some tests leave the flag set.
                Hooks.closeCluster();
                RUNNER.println(Thread.activeCount() > MAX_THREADS ? WorkerProcess.RETIRED : WorkerProcess.READY);
            }
        } catch (Exception | Error e) {
            e.printStackTrace(output);
        }
        Runtime.getRuntime().halt(0);
    }

    /** Returns a launcher without the filter by which Kafka's build skips new and flaky tests. */
    static Launcher launcher() {
        return LauncherFactory.create(LauncherConfig.builder().enablePostDiscoveryFilterAutoRegistration(false).build());
    }

    static LauncherDiscoveryRequest request(DiscoverySelector selector) {
        return LauncherDiscoveryRequestBuilder.request().selectors(selector)
            .configurationParameter("junit.jupiter.extensions.autodetection.enabled", "true")
            .configurationParameter("junit.jupiter.execution.timeout.default", "180s")
            // The harness reads a test's parameters from its display name.
            .configurationParameter("junit.jupiter.params.displayname.default", "{displayName}.{argumentsWithNames}")
            .build();
    }

    @Override
    public void executionSkipped(TestIdentifier test, String reason) {
        report(test, Outcome.Status.SKIPPED, reason);
    }

    @Override
    public void executionFinished(TestIdentifier test, TestExecutionResult result) {
        Throwable failure = result.getThrowable().orElse(null);
        if (failure != null) {
            System.err.println("Failure of " + test.getDisplayName());
            failure.printStackTrace();
            report(test, Outcome.Status.FAILED, summary(failure));
        } else if (test.isTest()) {
            report(test, Invocations.testReachedBroker ? Outcome.Status.PASSED : Outcome.Status.NO_REQUESTS, "");
        }
    }

    private void report(TestIdentifier test, Outcome.Status status, String detail) {
        RUNNER.println(new Outcome(method + Invocations.suffix(test.getUniqueId()), status, detail).format());
    }

    /** Returns the test's line and the root cause. */
    private static String summary(Throwable failure) {
        String line = Arrays.stream(failure.getStackTrace()).filter(frame -> frame.getClassName().endsWith("Test")).findFirst()
            .map(frame -> frame.getFileName() + ":" + frame.getLineNumber() + " ").orElse("");
        Throwable cause = failure;
        while (cause.getCause() != null && !(cause instanceof AssertionError)) {
            cause = cause.getCause();
        }
        return line + cause.getClass().getSimpleName() + ": " + cause.getMessage();
    }

    /** Appends to the current log. Loggers keep their stream from one test to the next. */
    private static final class LogStream extends OutputStream {
        @Override
        public void write(int value) throws IOException {
            write(new byte[] {(byte) value});
        }

        @Override
        public void write(byte[] bytes, int offset, int length) throws IOException {
            try (var file = new FileOutputStream(log, true)) {
                file.write(bytes, offset, length);
            }
        }
    }
}
