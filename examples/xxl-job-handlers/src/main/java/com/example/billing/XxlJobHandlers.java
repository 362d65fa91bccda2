package com.example.billing;

import com.xxl.job.core.context.XxlJobContext;
import com.xxl.job.core.handler.annotation.XxlJob;
import io.github.raftsman.JobContext;
import io.github.raftsman.Result;
import io.github.raftsman.TaskTracker;
import java.io.BufferedInputStream;
import java.io.ByteArrayOutputStream;
import java.io.FileInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.lang.management.ManagementFactory;
import java.lang.reflect.Constructor;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.aop.framework.autoproxy.AutoProxyUtils;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.context.SmartLifecycle;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.stereotype.Component;
import org.springframework.util.ClassUtils;
import org.springframework.util.FileSystemUtils;
import org.springframework.util.ReflectionUtils;

/**
 * Runs the application's {@code @XxlJob} methods as Raftsman jobs. Copy this class in place of {@code XxlJobConfig}.
 *
 * <p>The TaskTracker is not a bean, because it would replace the one that runs {@code @JobRunnerItem} methods.
 */
@Component
public class XxlJobHandlers implements SmartLifecycle {
    private static final Logger LOG = LoggerFactory.getLogger(XxlJobHandlers.class);
    private static final int SUCCESS_CODE = 200;

    private final ConfigurableListableBeanFactory beans;
    private final String nodeGroup;
    private final int concurrency;
    private final Duration drainTimeout;

    private Map<String, Handler> handlers;
    private Path logDirectory;
    private ScheduledExecutorService logCopier;
    private volatile TaskTracker tracker;

    public XxlJobHandlers(
            ConfigurableListableBeanFactory beans,
            @Value("${xxl.job.executor.appname}") String nodeGroup,
            @Value("${xxl.job.executor.concurrency:32}") int concurrency,
            @Value("${xxl.job.executor.drain-timeout:25s}") Duration drainTimeout) {
        this.beans = beans;
        this.nodeGroup = nodeGroup;
        this.concurrency = concurrency;
        this.drainTimeout = drainTimeout;
    }

    @Override
    public void start() {
        handlers = findHandlers();
        // The starter's TaskTracker has the default identity of this process.
        String identity = "xxl-" + ManagementFactory.getRuntimeMXBean().getName().replaceAll("[^\\w.-]", "-");
        TaskTracker.Builder builder = TaskTracker.builder(nodeGroup)
                .identity(identity.substring(0, Math.min(identity.length(), 64)))
                .concurrency(concurrency)
                .drainTimeout(drainTimeout)
                .stopsWithProcess(false);
        handlers.forEach((name, handler) -> builder.runner(name, job -> run(handler, job)));
        TaskTracker built = builder.build();
        try {
            logDirectory = Files.createTempDirectory("xxl-job-logs");
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
        // This thread is not a daemon, so it also keeps an application without a web server alive.
        logCopier = Executors.newSingleThreadScheduledExecutor(task -> new Thread(task, "xxl-job-logs"));
        logCopier.execute(() -> LOG.info("running the XXL-JOB handlers {} in {}", handlers.keySet(), nodeGroup));
        handlers.values().forEach(handler -> handler.callHook(handler.init));
        tracker = built.start();
    }

    /** Lets running handlers finish, and only then calls their {@code destroy} methods. */
    @Override
    public void stop() {
        tracker.close();
        tracker = null;
        handlers.values().forEach(handler -> handler.callHook(handler.destroy));
        logCopier.shutdownNow();
        FileSystemUtils.deleteRecursively(logDirectory.toFile());
    }

    @Override
    public boolean isRunning() {
        return tracker != null;
    }

    private Map<String, Handler> findHandlers() {
        Map<String, Handler> found = new TreeMap<>();
        for (String bean : beans.getBeanNamesForType(Object.class, false, true)) {
            Class<?> type = AutoProxyUtils.determineTargetClass(beans, bean);
            if (type == null) {
                continue;
            }
            MethodIntrospector.MetadataLookup<XxlJob> lookup =
                    method -> AnnotatedElementUtils.findMergedAnnotation(method, XxlJob.class);
            MethodIntrospector.selectMethods(ClassUtils.getUserClass(type), lookup).forEach((method, annotation) -> {
                Handler other = found.put(annotation.value(), new Handler(beans.getBean(bean), method, annotation));
                if (other != null) {
                    throw new IllegalStateException("two methods have the handler name " + annotation.value() + ": "
                            + other.method + " and " + method);
                }
            });
        }
        return found;
    }

    private Result run(Handler handler, JobContext job) throws Exception {
        try (LogFile log = new LogFile(Files.createTempFile(logDirectory, "job", ".log"), job)) {
            Future<?> copying = logCopier.scheduleWithFixedDelay(log::copyNewLines, 1, 1, TimeUnit.SECONDS);
            XxlJobContext context = newContext(job, log.path.toString());
            XxlJobContext.setXxlJobContext(context);
            try {
                handler.call(handler.method);
            } finally {
                XxlJobContext.setXxlJobContext(null);
                copying.cancel(false);
            }
            String message = context.getHandleMsg() == null ? "" : context.getHandleMsg();
            if (context.getHandleCode() == SUCCESS_CODE) {
                return Result.excerpt(message);
            }
            return Result.exception(message.isEmpty() ? "handle code " + context.getHandleCode() : message);
        }
    }

    /** The constructor has five arguments before XXL-JOB 3.3. Since then, it also takes the log's id and time. */
    private static XxlJobContext newContext(JobContext job, String logFile) throws ReflectiveOperationException {
        long id = Long.parseLong(job.params().getOrDefault("xxl.job_id", "0"));
        String parameter = job.payloadText();
        int index = job.shardIndex();
        int total = job.shardTotal();
        Constructor<?> constructor = XxlJobContext.class.getConstructors()[0];
        Object[] arguments = constructor.getParameterCount() == 5
                ? new Object[] {id, parameter, logFile, index, total}
                : new Object[] {id, parameter, job.fencingToken(), System.currentTimeMillis(), logFile, index, total};
        return (XxlJobContext) constructor.newInstance(arguments);
    }

    /** A bean's methods. They are called through its proxy, so that {@code @Transactional} applies. */
    private static final class Handler {
        final Object bean;
        final Method method;
        final Method init;
        final Method destroy;

        Handler(Object bean, Method method, XxlJob annotation) {
            this.bean = bean;
            this.method = invocable(method);
            this.init = hook(annotation.init());
            this.destroy = hook(annotation.destroy());
        }

        private Method hook(String name) {
            if (name.trim().isEmpty()) {
                return null;
            }
            Method hook = ReflectionUtils.findMethod(AopUtils.getTargetClass(bean), name);
            if (hook == null) {
                throw new IllegalStateException(method + " names the method " + name + "(), which does not exist");
            }
            return invocable(hook);
        }

        private Method invocable(Method declared) {
            Method invocable = AopUtils.selectInvocableMethod(declared, bean.getClass());
            ReflectionUtils.makeAccessible(invocable);
            return invocable;
        }

        /** Like XXL-JOB, it passes null for each parameter and ignores the return value. */
        void call(Method target) throws Exception {
            try {
                target.invoke(bean, new Object[target.getParameterCount()]);
            } catch (InvocationTargetException e) {
                ReflectionUtils.rethrowException(e.getCause());
            }
        }

        /** Like XXL-JOB, it only logs a failure. */
        void callHook(Method hook) {
            try {
                if (hook != null) {
                    call(hook);
                }
            } catch (Exception e) {
                LOG.error("{} failed", hook, e);
            }
        }
    }

    /** The file to which {@code XxlJobHelper.log} appends. Its lines are copied to the job's log. */
    private static final class LogFile implements AutoCloseable {
        final Path path;
        private final JobContext job;
        /** Unlike a channel, this stream survives the interrupt of a stopped handler. */
        private final InputStream input;

        private final ByteArrayOutputStream line = new ByteArrayOutputStream();
        private boolean isClosed;

        LogFile(Path path, JobContext job) throws IOException {
            this.path = path;
            this.job = job;
            this.input = new BufferedInputStream(new FileInputStream(path.toFile()));
        }

        /** An unfinished line waits for its end, so that no character is split. */
        synchronized void copyNewLines() {
            try {
                for (int next; !isClosed && (next = input.read()) >= 0; ) {
                    if (next == '\n') {
                        job.bizLogger().info(line.toString("UTF-8"));
                        line.reset();
                    } else if (next != '\r') {
                        line.write(next);
                    }
                }
            } catch (IOException e) {
                LOG.warn("cannot read the handler's log {}", path, e);
            }
        }

        /** It throws nothing, because a problem with the log must not fail a handler that has done its work. */
        @Override
        public synchronized void close() {
            copyNewLines();
            isClosed = true;
            try {
                input.close();
                Files.deleteIfExists(path);
            } catch (IOException e) {
                LOG.warn("cannot delete the handler's log {}", path, e);
            }
        }
    }
}
