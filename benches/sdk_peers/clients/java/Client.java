import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.Random;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;

/** The client of the Java SDK and of db-scheduler. ../../client.py describes its arguments and commands. */
public final class Client {
    private final AtomicLong submitted = new AtomicLong();
    private final AtomicLong started = new AtomicLong();
    private final AtomicLong idSum = new AtomicLong();
    private final ExecutorService threads = Executors.newCachedThreadPool();
    private final List<Future<?>> producers = new ArrayList<>();
    private final int producerCount;
    private final Semaphore backlog;
    private final int padBytes;
    private final String noise;
    private final Consumer<Payload> submit;
    private volatile boolean isLoading;

    private Client(String[] args) throws Exception {
        producerCount = Integer.parseInt(args[3]);
        int concurrency = Integer.parseInt(args[4]);
        backlog = new Semaphore(Integer.parseInt(args[5]));
        padBytes = Integer.parseInt(args[6]);
        byte[] random = new byte[6 << 20];
        new Random(0).nextBytes(random);
        noise = Base64.getEncoder().encodeToString(random);
        submit = args[0].equals("raftsman")
                ? Systems.startRaftsman(args[1], args[2], concurrency, Integer.parseInt(args[7]), this::handle)
                : Systems.startDbScheduler(args[1], concurrency, this::handle);
    }

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        Client client = new Client(args);
        System.out.println("ready");
        BufferedReader commands = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String command = commands.readLine(); command != null; command = commands.readLine()) {
            client.execute(command);
        }
        Runtime.getRuntime().halt(0);
    }

    private void execute(String command) throws Exception {
        switch (command) {
            case "load" -> {
                isLoading = true;
                for (int i = 0; i < producerCount; i++) {
                    producers.add(threads.submit(this::produce));
                }
            }
            case "count" -> System.out.println(started);
            case "drain" -> {
                isLoading = false;
                for (Future<?> producer : producers) {
                    producer.get();
                }
                while (started.get() < submitted.get()) {
                    Thread.sleep(10);
                }
                System.out.println(submitted + " " + started + " " + idSum);
            }
            case "probe" -> threads.execute(() -> send(System.nanoTime()));
            case "heap" -> {
                System.gc();
                System.out.println(Runtime.getRuntime().totalMemory() - Runtime.getRuntime().freeMemory());
            }
            default -> throw new IllegalArgumentException("unknown command " + command);
        }
    }

    private void produce() {
        while (isLoading) {
            send(0);
        }
    }

    private void send(long sent) {
        backlog.acquireUninterruptibly();
        long id = submitted.getAndIncrement();
        int offset = (int) (id * padBytes % (noise.length() - padBytes));
        submit.accept(new Payload(id, sent, noise.substring(offset, offset + padBytes)));
    }

    private void handle(Payload job) {
        if (job.sent() != 0) {
            System.out.println((System.nanoTime() - job.sent()) / 1e6);
        }
        if (job.pad().length() != padBytes) {
            throw new IllegalStateException("job " + job.id() + " has a damaged payload");
        }
        idSum.addAndGet(job.id());
        started.incrementAndGet();
        backlog.release();
    }
}
