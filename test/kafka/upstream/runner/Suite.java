package runner;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.Collections;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.function.Predicate;
import java.util.regex.Pattern;
import java.util.stream.IntStream;

/** Selects the tests, runs them on Kafka and on Tidemark, and fails unless every outcome agrees with exceptions.txt. */
public final class Suite {
    /** Tests spend most of their time waiting. Each worker needs up to 1 GiB. */
    private static final int MAX_WORKERS = Math.min(16, 5 * Runtime.getRuntime().availableProcessors());
    /** Warming up a JVM costs as much as several tests. */
    private static final int MIN_METHODS_PER_WORKER = 6;
    /** Many of the tests have short timeouts, which either broker can miss on a busy machine. The report names repeated tests. */
    private static final int ATTEMPTS = 3;
    /** The short form takes one method in so many. */
    private static final int SAMPLE = 25;

    /** Takes the file of methods, the directories for the results of Kafka and of Tidemark, and a pattern that may be empty. */
    public static void main(String[] args) throws Exception {
        Runtime.getRuntime().addShutdownHook(new Thread(() -> ProcessHandle.current().children().forEach(ProcessHandle::destroyForcibly)));
        Exceptions exceptions = new Exceptions(Path.of("exceptions.txt"));
        List<Method> all = Files.readAllLines(Path.of(args[0])).stream().map(Method::parse).toList();
        Results kafka = new Results("kafka", Path.of(args[1]), exceptions);
        Results tidemark = new Results("tidemark", Path.of(args[2]), exceptions);
        List<Method> selected = select(all, args[3]);
        List<Method> runnable = selected.stream().filter(method -> !exceptions.omits(method.name())).toList();
        if (runnable.isEmpty()) {
            throw new IllegalArgumentException("every test that matches is omitted, or none matches: " + args[3]);
        }
        String only = System.getenv().getOrDefault("ON", "");
        if (!args[3].isEmpty() && !only.equals("kafka")) {
            for (Method method : runnable) {
                tidemark.forget(method);
            }
        }
        boolean passed = switch (only) {
            case "kafka" -> run(runnable, kafka, 1);
            case "tidemark" -> run(runnable, tidemark, 1);
            case "" -> {
                run(runnable, kafka, ATTEMPTS);
                run(runnable, tidemark, ATTEMPTS);
                yield new Report(kafka, tidemark).print(selected, selected.size() == all.size());
            }
            default -> throw new IllegalArgumentException("ON must be kafka or tidemark");
        };
        System.exit(passed ? 0 : 1);
    }

    private static List<Method> select(List<Method> all, String pattern) {
        if (pattern.isEmpty() && System.getenv().getOrDefault("TIDEMARK_LONG", "").isEmpty()) {
            return IntStream.range(0, all.size()).filter(index -> index % SAMPLE == 0).mapToObj(all::get).toList();
        }
        Predicate<String> wanted = Pattern.compile(pattern).asPredicate();
        return all.stream().filter(method -> wanted.test(method.suite() + "/" + method.name())).toList();
    }

    /** Runs the methods that do not have their expected outcomes yet, and reports whether all have them afterwards. */
    private static boolean run(List<Method> methods, Results results, int attempts) throws Exception {
        for (int attempt = 1; ; attempt++) {
            Queue<Method> pending = new ConcurrentLinkedQueue<>();
            for (Method method : methods) {
                if (!results.asExpected(method)) {
                    pending.add(method);
                }
            }
            if (pending.isEmpty() || attempt > attempts) {
                return pending.isEmpty();
            }
            System.out.printf("Running %d methods on %s, with logs in %s%n", pending.size(), results.broker(), results.directory());
            int workers = Math.min(MAX_WORKERS, 1 + pending.size() / MIN_METHODS_PER_WORKER);
            ExecutorService pool = Executors.newFixedThreadPool(workers);
            List<Future<Void>> finished = pool.invokeAll(Collections.nCopies(workers, () -> work(pending, results)));
            pool.shutdown();
            for (Future<Void> worker : finished) {
                worker.get();
            }
        }
    }

    private static Void work(Queue<Method> pending, Results results) throws IOException {
        try (WorkerProcess worker = new WorkerProcess(results)) {
            for (Method method = pending.poll(); method != null; method = pending.poll()) {
                Instant start = Instant.now();
                results.write(method, worker.run(method));
                System.out.printf("%-10s %3d s  %s%n", results.asExpected(method) ? "ok" : "UNEXPECTED",
                    Duration.between(start, Instant.now()).toSeconds(), method.name());
                results.unexpected(method).forEach(outcome -> System.out.println("    " + outcome));
            }
        }
        return null;
    }
}
