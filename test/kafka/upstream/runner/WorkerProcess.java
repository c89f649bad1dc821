package runner;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;

/** Runs methods in a JVM that the script "worker" starts, and replaces that JVM when it hangs or has the wrong jars. */
public final class WorkerProcess implements AutoCloseable {
    public static final String READY = "ready";
    public static final String RETIRED = "retired";
    private static final int TIMEOUT_MINUTES = 10;

    private final Results results;
    private Process process;
    private String release;

    WorkerProcess(Results results) {
        this.results = results;
    }

    List<Outcome> run(Method method) throws IOException {
        if (!method.release().equals(release) || !process.isAlive()) {
            close();
            release = method.release();
            process = new ProcessBuilder("./worker", release, results.broker()).redirectError(ProcessBuilder.Redirect.INHERIT).start();
            if (!READY.equals(process.inputReader().readLine())) {
                throw new IOException("cannot start a worker, which needs Linux with user namespaces; its error is above");
            }
        }
        List<String> fields = new ArrayList<>(List.of(method.name(), method.junitId(), results.log(method).toString()));
        fields.addAll(results.exceptions().omittedInvocations(method));
        process.outputWriter().append(String.join("\t", fields)).append('\n').flush();
        Future<?> timeout = CompletableFuture.runAsync(process.toHandle()::destroyForcibly,
            CompletableFuture.delayedExecutor(TIMEOUT_MINUTES, TimeUnit.MINUTES));
        List<Outcome> outcomes = new ArrayList<>();
        String line = process.inputReader().readLine();
        while (line != null && !line.equals(READY) && !line.equals(RETIRED)) {
            outcomes.add(Outcome.parse(line));
            line = process.inputReader().readLine();
        }
        timeout.cancel(false);
        if (line == null) {
            outcomes.add(new Outcome(method.name(), Outcome.Status.FAILED, "the test's JVM exited or timed out"));
        }
        if (!READY.equals(line)) {
            close();
        }
        return outcomes;
    }

    @Override
    public void close() {
        if (process != null) {
            process.destroyForcibly().onExit().join();
        }
    }
}
