package runner;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;

/** The outcomes and logs of one broker, "kafka" or "tidemark". Each method has its own files, so that a run can resume. */
record Results(String broker, Path directory, Exceptions exceptions) {
    Path log(Method method) throws IOException {
        return Files.createDirectories(directory).resolve(method.name() + ".log");
    }

    /** Returns nothing for a method that has not run. */
    List<Outcome> read(Method method) throws IOException {
        return Files.exists(file(method)) ? Files.readAllLines(file(method)).stream().map(Outcome::parse).toList() : List.of();
    }

    void write(Method method, List<Outcome> outcomes) throws IOException {
        if (!unexpected(method).isEmpty() && !repeated(method)) {
            Files.copy(file(method), firstAttempt(method));
        }
        Files.write(file(method), outcomes.stream().map(Outcome::format).toList());
    }

    void forget(Method method) throws IOException {
        for (Path path : List.of(file(method), firstAttempt(method), log(method))) {
            Files.deleteIfExists(path);
        }
    }

    /** Reports whether the method ran again after an unexpected outcome. */
    boolean repeated(Method method) {
        return Files.exists(firstAttempt(method));
    }

    boolean asExpected(Method method) throws IOException {
        return !read(method).isEmpty() && unexpected(method).isEmpty();
    }

    /** Returns the outcomes that contradict exceptions.txt. */
    List<Outcome> unexpected(Method method) throws IOException {
        return read(method).stream().filter(outcome -> !exceptions.omits(outcome.name()) && outcome.status() != expected(outcome)).toList();
    }

    private Outcome.Status expected(Outcome outcome) {
        return broker.equals("tidemark") && exceptions.expectsFailure(outcome.name()) ? Outcome.Status.FAILED : Outcome.Status.PASSED;
    }

    private Path file(Method method) {
        return directory.resolve(method.name() + ".tsv");
    }

    private Path firstAttempt(Method method) {
        return directory.resolve(method.name() + ".first");
    }
}
