package adapter;

import java.lang.reflect.AnnotatedElement;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.TestPlan;
import runner.Method;

/** Prints the test methods of the classes that classes.txt takes from one release, in the format of {@link Method}. */
public final class Discovery {
    /** Takes the release and the path of classes.txt. */
    public static void main(String[] args) throws Exception {
        String[] heading = null; // The suite, the release and the package.
        for (String line : Files.readAllLines(Path.of(args[1]))) {
            if (line.isBlank() || line.startsWith("#")) {
                continue;
            }
            if (!line.startsWith(" ")) {
                heading = line.split(" ");
            } else if (heading[1].equals(args[0])) {
                for (String name : line.trim().split(" ")) {
                    print(heading[0], heading[1], heading[2], name);
                }
            }
        }
    }

    private static void print(String suite, String release, String javaPackage, String name) throws ClassNotFoundException {
        try {
            Class.forName(javaPackage + "." + name, false, Discovery.class.getClassLoader()).getDeclaredMethods();
        } catch (NoClassDefFoundError missingLibrary) { // The class becomes one test, which fails unless it is omitted.
            String id = "[engine:junit-jupiter]/[class:" + javaPackage + "." + name + "]";
            System.out.println(new Method(suite, release, name + ".all", id).format());
            return;
        }
        TestPlan plan = Worker.launcher().discover(Worker.request(DiscoverySelectors.selectClass(javaPackage + "." + name)));
        List<TestIdentifier> tests = plan.getRoots().stream().flatMap(root -> plan.getDescendants(root).stream())
            .filter(test -> test.getSource().orElse(null) instanceof MethodSource).toList();
        if (tests.isEmpty()) {
            throw new IllegalArgumentException(name + " has no tests");
        }
        // Where annotations start the clusters, a method without one is a unit test.
        boolean annotated = tests.stream().anyMatch(test -> hasClusterAnnotation(source(test).getJavaMethod()));
        for (TestIdentifier test : tests) {
            if (!annotated || hasClusterAnnotation(source(test).getJavaMethod())) {
                System.out.println(new Method(suite, release, name + "." + source(test).getMethodName(), test.getUniqueId()).format());
            }
        }
    }

    public static boolean hasClusterAnnotation(AnnotatedElement method) {
        return Arrays.stream(method.getAnnotations())
            .anyMatch(annotation -> annotation.annotationType().getSimpleName().matches("ClusterTests?|ClusterTemplate"));
    }

    private static MethodSource source(TestIdentifier test) {
        return (MethodSource) test.getSource().orElseThrow();
    }
}
