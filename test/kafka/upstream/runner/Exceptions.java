package runner;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.regex.Pattern;

/** The omitted tests and the expected failures. The head of exceptions.txt describes the format. */
final class Exceptions {
    private record Entry(boolean omit, String text, Pattern method, String invocation) {
        boolean matches(String name) {
            return method.matcher(name).matches() && name.endsWith(invocation);
        }
    }

    private final List<Entry> entries = new ArrayList<>();

    Exceptions(Path file) throws IOException {
        String heading = null;
        for (String line : Files.readAllLines(file)) {
            if (line.matches("(omit|fail): .+")) {
                heading = line;
            } else if (line.matches(" +\\S+") && heading != null) {
                String[] parts = line.trim().split("(?=#)");
                Pattern method = Pattern.compile(Pattern.quote(parts[0]).replace("*", "\\E[^#]*\\Q") + "(#\\d+)?");
                entries.add(new Entry(heading.startsWith("omit"), line.trim(), method, parts.length > 1 ? parts[1] : ""));
            } else if (!line.isBlank() && !line.startsWith("#")) {
                throw new IOException(file + " has a line that is neither a reason nor a test: " + line);
            }
        }
    }

    /** Takes the name of a method or of an invocation. */
    boolean omits(String name) {
        return entries.stream().anyMatch(entry -> entry.omit && entry.matches(name));
    }

    boolean expectsFailure(String name) {
        return entries.stream().anyMatch(entry -> !entry.omit && entry.matches(name));
    }

    List<String> omittedInvocations(Method method) {
        return entries.stream().filter(entry -> entry.omit && entry.method.matcher(method.name()).matches())
            .map(Entry::invocation).toList();
    }

    /** Returns the entries that apply to none of the tests. */
    List<String> unused(Collection<String> omitted, Collection<String> counted) {
        return entries.stream().filter(entry -> (entry.omit ? omitted : counted).stream().noneMatch(entry::matches))
            .map(Entry::text).toList();
    }
}
