package com.example.origin;

import java.io.IOException;
import java.io.PipedInputStream;
import java.lang.reflect.Proxy;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;

/** Fails in several ways outside the SDK's package, whose frames are never an error's origin. */
public final class Orders {
    private Orders() {}

    public static int parse() {
        return Integer.parseInt("order 7");
    }

    public static void parseInLambda() {
        Runnable work = () -> Integer.parseInt("order 8");
        work.run();
    }

    public static int parseInFuture() {
        return CompletableFuture.supplyAsync(Orders::parse).join();
    }

    public static void fetch() throws IOException {
        new PipedInputStream().read();
    }

    public static void fetchThroughProxyAndReflection() {
        Object proxy = Proxy.newProxyInstance(
                Orders.class.getClassLoader(),
                new Class<?>[] {Runnable.class},
                (self, method, arguments) -> Orders.class.getMethod("fetch").invoke(null));
        ((Runnable) proxy).run();
    }

    public static void await(CompletableFuture<?> future) throws ExecutionException, InterruptedException {
        future.get();
    }

    public static void translate() {
        try {
            fetch();
        } catch (IOException e) {
            throw new IllegalStateException(e);
        }
    }
}
