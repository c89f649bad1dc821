package runner;

/** One of Kafka's test methods. Its name is CLASS.METHOD, and the release is that of its jar. */
public record Method(String suite, String release, String name, String junitId) {
    static Method parse(String line) {
        String[] fields = line.split("\t");
        return new Method(fields[0], fields[1], fields[2], fields[3]);
    }

    public String format() {
        return String.join("\t", suite, release, name, junitId);
    }
}
