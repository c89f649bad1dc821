package runner;

import java.io.IOException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Predicate;

/** Prints the results by suite, and every disagreement between the outcomes and exceptions.txt. */
final class Report {
    private enum Verdict { PASSED, FAILED, OMITTED }

    private record Test(String suite, String name, Verdict verdict) {}

    private final Results kafka;
    private final Results tidemark;
    private final Exceptions exceptions;
    private final List<Test> tests = new ArrayList<>();
    private final List<String> problems = new ArrayList<>();

    Report(Results kafka, Results tidemark) {
        this.kafka = kafka;
        this.tidemark = tidemark;
        exceptions = tidemark.exceptions();
    }

    /** Reports whether the suite passes. Only a complete run can show that an entry of exceptions.txt is unused. */
    boolean print(List<Method> methods, boolean complete) throws IOException {
        for (Method method : methods) {
            if (exceptions.omits(method.name())) {
                tests.add(new Test(method.suite(), method.name(), Verdict.OMITTED));
            } else {
                compare(method);
            }
        }
        if (complete) {
            exceptions.unused(names(test -> test.verdict == Verdict.OMITTED), names(test -> test.verdict != Verdict.OMITTED))
                .forEach(entry -> problems.add("Matches no test; remove it from exceptions.txt: " + entry));
        }
        System.out.println("\n| Suite | Passed | Failed | Omitted |\n|---|---|---|---|");
        methods.stream().map(Method::suite).distinct().forEach(suite -> printRow(suite, test -> test.suite.equals(suite)));
        printRow("total", test -> true);
        problems.forEach(System.out::println);
        return problems.isEmpty();
    }

    private void compare(Method method) throws IOException {
        if (kafka.read(method).isEmpty()) {
            problems.add("Has no invocations: " + method.name());
        }
        kafka.unexpected(method).forEach(outcome -> problems.add("Does not count on Kafka; fix the adapter or omit it: " + outcome));
        tidemark.unexpected(method).forEach(outcome -> problems.add("Contradicts exceptions.txt on Tidemark: " + outcome));
        if (tidemark.repeated(method)) {
            System.out.println("Ran more than once on Tidemark: " + method.name());
        }
        Map<String, Outcome.Status> actual = new HashMap<>();
        tidemark.read(method).forEach(outcome -> actual.put(outcome.name(), outcome.status()));
        for (Outcome control : kafka.read(method)) {
            String name = control.name();
            if (exceptions.omits(name) || control.status() != Outcome.Status.PASSED) {
                tests.add(new Test(method.suite(), name, Verdict.OMITTED));
            } else if (actual.containsKey(name)) {
                tests.add(new Test(method.suite(), name, actual.get(name) == Outcome.Status.PASSED ? Verdict.PASSED : Verdict.FAILED));
            } else {
                problems.add("Did not run on Tidemark: " + name);
            }
        }
    }

    private List<String> names(Predicate<Test> wanted) {
        return tests.stream().filter(wanted).map(Test::name).toList();
    }

    private void printRow(String title, Predicate<Test> wanted) {
        System.out.print("| " + title);
        for (Verdict verdict : Verdict.values()) {
            System.out.print(" | " + names(wanted.and(test -> test.verdict == verdict)).size());
        }
        System.out.println(" |");
    }
}
