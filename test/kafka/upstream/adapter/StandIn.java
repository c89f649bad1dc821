package adapter;

import java.lang.reflect.Proxy;
import java.util.List;
import java.util.Optional;
import org.objenesis.ObjenesisHelper;
import scala.jdk.javaapi.CollectionConverters;

/** Handles the calls that a test makes on one of the broker's objects. {@link Patch} redirects them here. */
public interface StandIn {
    /** The result of a method that the stand-in does not implement. */
    Object MISSING = new Object();

    /** Returns the method's result, or another stand-in for it. */
    Object call(String method, Object[] args) throws Exception;

    /** The test needs something that a client cannot do. It is an Error so that the test's retry loops do not hide it. */
    final class Unsupported extends Error {
        Unsupported(String what) {
            super("the adapter does not support " + what);
        }
    }

    /** Calls a stand-in and converts the result to the declared type, which is Scala's or Java's depending on the release. */
    static Object dispatch(StandIn target, String owner, String method, Object[] args, Class<?> type) throws Exception {
        Object result = target == null ? MISSING : target.call(method, args);
        if (result == MISSING) {
            throw new Unsupported(owner + "." + method);
        }
        if (result instanceof StandIn standIn) {
            return instance(type, standIn);
        }
        if (result instanceof Optional<?> optional && type == scala.Option.class) {
            return scala.Option.apply(optional.orElse(null));
        }
        if (result instanceof List<?> list && type.getName().startsWith("scala.")) {
            return CollectionConverters.asScala(list).toList();
        }
        return result;
    }

    /** Returns an object of an interface or of a patched class, whose methods call the stand-in. */
    static Object instance(Class<?> type, StandIn target) throws Exception {
        String owner = type.getSimpleName();
        if (owner.equals("MetadataCache")) { // Tests cast it to its implementation.
            return instance(Class.forName(Release.current().metadataCache), target);
        }
        if (type.isInterface()) {
            return Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, (proxy, method, args) ->
                method.getDeclaringClass() == Object.class
                    ? method.invoke(target, args)
                    : dispatch(target, owner, method.getName(), args, method.getReturnType()));
        }
        Object object = ObjenesisHelper.newInstance(type);
        type.getField("standIn").set(object, target);
        return object;
    }
}
