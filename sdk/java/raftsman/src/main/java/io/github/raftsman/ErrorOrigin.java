package io.github.raftsman;

import java.util.ArrayDeque;
import java.util.Arrays;
import java.util.Collections;
import java.util.Deque;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Finds the type of an exception and the innermost frame of the application, by which the cluster groups failures. */
final class ErrorOrigin {
    /** The exceptions with which reflection, proxies and futures pass on that of the application. */
    private static final List<String> WRAPPERS = Arrays.asList(
            "java.lang.reflect.InvocationTargetException",
            "java.lang.reflect.UndeclaredThrowableException",
            "java.util.concurrent.CompletionException",
            "java.util.concurrent.ExecutionException",
            "com.google.common.util.concurrent.ExecutionError",
            "com.google.common.util.concurrent.UncheckedExecutionException",
            "org.springframework.cglib.proxy.UndeclaredThrowableException",
            "reactor.core.Exceptions$ReactiveException");
    /** This ends a cycle of causes. */
    private static final int WRAPPERS_MAX = 16;

    /** The packages of the JDK, the SDK and common libraries. A stack frame does not say which jar it belongs to. */
    private static final String[] LIBRARIES = String.join(
                    " ",
                    "java javax jakarta jdk sun com.sun kotlin kotlinx scala groovy org.codehaus clojure",
                    "io.github.raftsman com.github.ltsopensource",
                    "org.springframework org.aspectj net.bytebuddy net.sf.cglib javassist io.quarkus io.micronaut",
                    "org.jboss org.eclipse org.glassfish org.apache reactor io.reactivex io.netty io.vertx io.grpc",
                    "org.hibernate org.mybatis com.baomidou org.jooq org.jdbi com.zaxxer com.mchange com.alibaba.druid",
                    "org.postgresql com.mysql org.mariadb oracle.jdbc oracle.net com.microsoft.sqlserver org.h2",
                    "org.sqlite com.mongodb org.bson redis.clients io.lettuce org.redisson com.rabbitmq",
                    "org.elasticsearch co.elastic com.fasterxml tools.jackson com.alibaba.fastjson",
                    "com.alibaba.fastjson2 org.json org.yaml com.google.common com.google.gson com.google.protobuf",
                    "com.google.inject com.google.api com.google.cloud com.amazonaws software.amazon com.azure",
                    "okhttp3 okio retrofit2 feign cn.hutool io.github.resilience4j io.micrometer io.opentelemetry",
                    "org.slf4j ch.qos.logback")
            .split(" ");

    private static final Pattern GENERATED_CLASS =
            Pattern.compile("CGLIB\\$\\$|\\$\\$Lambda|\\$Proxy\\d|\\$HibernateProxy|\\$ByteBuddy\\$");
    /** The number of a lambda changes when another one is added to its class. */
    private static final Pattern LAMBDA = Pattern.compile("lambda\\$(.+)\\$\\d+");

    private ErrorOrigin() {}

    /** Returns the API's ErrorOrigin, or an empty map if the exception has no stack. */
    static Map<String, Object> of(Throwable thrown) {
        try {
            return find(unwrapped(thrown));
        } catch (RuntimeException | Error broken) {
            // An exception whose own methods throw must not cost the result.
            return Collections.emptyMap();
        }
    }

    /** Returns a copy whose strings fit the cluster's limit. */
    static Map<String, Object> within(Map<String, Object> origin, int bytesMax) {
        Map<String, Object> cut = new LinkedHashMap<>(origin);
        cut.replaceAll((name, value) -> value instanceof String ? Excerpt.start((String) value, bytesMax) : value);
        return cut;
    }

    /** Returns the application's exception, followed by its wrappers. */
    private static Deque<Throwable> unwrapped(Throwable thrown) {
        Deque<Throwable> chain = new ArrayDeque<>();
        chain.push(thrown);
        while (chain.size() <= WRAPPERS_MAX && isWrapper(chain.element())) {
            chain.push(chain.element().getCause());
        }
        return chain;
    }

    private static boolean isWrapper(Throwable thrown) {
        Throwable cause = thrown.getCause();
        if (cause == null) {
            return false;
        }
        // A parallel stream copies an exception if one of its other threads has thrown it.
        return WRAPPERS.contains(thrown.getClass().getName())
                || (cause.getClass() == thrown.getClass()
                        && Arrays.stream(thrown.getStackTrace())
                                .anyMatch(frame -> frame.getClassName().equals("java.util.concurrent.ForkJoinTask")
                                        && frame.getMethodName().endsWith("Exception")));
    }

    /** If a future failed in a library's thread, only its wrapper has a frame of the application. */
    private static Map<String, Object> find(Deque<Throwable> chain) {
        Throwable innermost = chain.element();
        for (Throwable thrown : chain) {
            for (StackTraceElement frame : thrown.getStackTrace()) {
                if (Execution.isOutermostFrame(frame)) {
                    break;
                }
                if (isApplication(frame.getClassName())) {
                    return describe(innermost, frame);
                }
            }
        }
        StackTraceElement[] stack = innermost.getStackTrace();
        return stack.length == 0 ? Collections.emptyMap() : describe(innermost, stack[0]);
    }

    private static boolean isApplication(String className) {
        return Arrays.stream(LIBRARIES)
                        .noneMatch(name -> className.startsWith(name) && className.startsWith(".", name.length()))
                && !GENERATED_CLASS.matcher(className).find();
    }

    private static Map<String, Object> describe(Throwable thrown, StackTraceElement frame) {
        int nameStart = frame.getClassName().lastIndexOf('.') + 1;
        String directory = frame.getClassName().substring(0, nameStart).replace('.', '/');
        String simpleName = frame.getClassName().substring(nameStart);
        Matcher lambda = LAMBDA.matcher(frame.getMethodName());
        Map<String, Object> origin = new LinkedHashMap<>();
        origin.put("type", thrown.getClass().getName());
        origin.put("file", directory + (frame.getFileName() != null ? frame.getFileName() : simpleName + ".class"));
        origin.put("function", simpleName + '.' + (lambda.matches() ? lambda.group(1) : frame.getMethodName()));
        origin.put("line", Math.max(frame.getLineNumber(), 0));
        return origin;
    }
}
