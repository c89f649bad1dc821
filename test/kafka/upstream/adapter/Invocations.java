package adapter;

import java.util.function.Predicate;
import java.util.regex.Pattern;
import org.junit.jupiter.api.extension.AfterTestExecutionCallback;
import org.junit.jupiter.api.extension.BeforeTestExecutionCallback;
import org.junit.jupiter.api.extension.ConditionEvaluationResult;
import org.junit.jupiter.api.extension.ExecutionCondition;
import org.junit.jupiter.api.extension.ExtensionContext;

/** A JUnit extension that skips the omitted invocations of a method, and records whether the others talk to a broker. */
public final class Invocations implements ExecutionCondition, BeforeTestExecutionCallback, AfterTestExecutionCallback {
    private static final Pattern NUMBER = Pattern.compile("test-template-invocation:(#\\d+)");

    static volatile Predicate<String> omitted;
    static volatile boolean reachedBroker;
    /** Whether the last test reached a broker between its setup and its teardown. */
    static volatile boolean testReachedBroker;

    /** Returns "#2" for the second invocation of a parameterized method, and "" for a plain test. */
    static String suffix(String uniqueId) {
        return NUMBER.matcher(uniqueId).results().map(match -> match.group(1)).findFirst().orElse("");
    }

    @Override
    public ConditionEvaluationResult evaluateExecutionCondition(ExtensionContext context) {
        return omitted.test(suffix(context.getUniqueId()))
            ? ConditionEvaluationResult.disabled("omitted")
            : ConditionEvaluationResult.enabled(null);
    }

    @Override
    public void beforeTestExecution(ExtensionContext context) {
        reachedBroker = false;
    }

    @Override
    public void afterTestExecution(ExtensionContext context) {
        testReachedBroker = reachedBroker;
    }
}
