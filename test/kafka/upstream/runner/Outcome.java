package runner;

/** The result of one invocation. Its name is that of the method, followed by #N if the method has parameters. */
public record Outcome(String name, Status status, String detail) {
    public enum Status {
        PASSED, FAILED, SKIPPED,
        /** It passed without talking to a broker. */
        NO_REQUESTS
    }

    static Outcome parse(String line) {
        String[] fields = line.split("\t", 3);
        return new Outcome(fields[0], Status.valueOf(fields[1]), fields[2]);
    }

    public String format() {
        return String.join("\t", name, status.name(), detail.replaceAll("[\\s\\p{Cntrl}]+", " "));
    }

    @Override
    public String toString() {
        return "%s %s %.300s".formatted(status, name, detail);
    }
}
