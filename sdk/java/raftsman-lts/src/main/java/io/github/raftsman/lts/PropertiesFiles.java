package io.github.raftsman.lts;

import com.github.ltsopensource.core.cluster.AbstractConfigProperties;
import com.github.ltsopensource.core.cluster.AbstractJobNode;
import com.github.ltsopensource.core.constant.Level;
import com.github.ltsopensource.core.exception.ConfigPropertiesIllegalException;
import com.github.ltsopensource.core.properties.JobClientProperties;
import com.github.ltsopensource.core.properties.TaskTrackerProperties;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.Reader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.Paths;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.Properties;

/**
 * Reads LTS settings such as {@code lts.jobclient.node-group=shop} from properties files. Keys can use hyphens,
 * underscores or camel case.
 */
public final class PropertiesFiles {
    private static final String CONFIGS = "configs.";

    private final Map<String, String> values = new HashMap<>();
    private final Map<String, String> configs = new HashMap<>();

    private PropertiesFiles() {}

    private static PropertiesFiles read(String prefix, String... locations) {
        if (locations == null || locations.length == 0) {
            throw new ConfigPropertiesIllegalException("no properties file is set: call setPropertiesConfigure or setLocations");
        }
        PropertiesFiles files = new PropertiesFiles();
        for (String location : locations) {
            Properties properties = load(location.trim().replaceFirst("^(classpath|file):", ""));
            for (String name : properties.stringPropertyNames()) {
                if (name.toLowerCase(Locale.ROOT).startsWith(prefix)) {
                    files.put(name.substring(prefix.length()), properties.getProperty(name).trim());
                }
            }
        }
        return files;
    }

    private void put(String name, String value) {
        if (name.startsWith(CONFIGS)) {
            configs.put(name.substring(CONFIGS.length()), value);
        } else {
            values.put(name.replaceAll("[-_]", "").toLowerCase(Locale.ROOT), value);
        }
    }

    private static Properties load(String location) {
        Properties properties = new Properties();
        try (InputStream in = open(location); Reader reader = new InputStreamReader(in, StandardCharsets.UTF_8)) {
            properties.load(reader);
        } catch (IOException e) {
            throw new ConfigPropertiesIllegalException("cannot read the properties file " + location + ": " + e, e);
        }
        return properties;
    }

    private static InputStream open(String location) throws IOException {
        ClassLoader contextLoader = Thread.currentThread().getContextClassLoader();
        InputStream found = (contextLoader == null ? PropertiesFiles.class.getClassLoader() : contextLoader).getResourceAsStream(location);
        if (found != null) {
            return found;
        }
        Path file = Paths.get(location);
        if (!Files.exists(file)) {
            throw new IOException("not found on the class path or in the file system");
        }
        return Files.newInputStream(file);
    }

    private String value(String name) {
        return values.get(name);
    }

    private void fill(AbstractConfigProperties properties) {
        properties.setClusterName(value("clustername"));
        properties.setRegistryAddress(value("registryaddress"));
        properties.setIdentity(value("identity"));
        properties.setBindIp(value("bindip"));
        properties.setConfigs(configs);
    }

    public static JobClientProperties jobClient(String... locations) {
        PropertiesFiles files = read("lts.jobclient.", locations);
        JobClientProperties properties = new JobClientProperties();
        files.fill(properties);
        properties.setNodeGroup(files.value("nodegroup"));
        properties.setDataPath(files.value("datapath"));
        if (files.value("useretryclient") != null) {
            properties.setUseRetryClient(Boolean.parseBoolean(files.value("useretryclient")));
        }
        return properties;
    }

    public static TaskTrackerProperties taskTracker(String... locations) {
        PropertiesFiles files = read("lts.tasktracker.", locations);
        TaskTrackerProperties properties = new TaskTrackerProperties();
        files.fill(properties);
        properties.setNodeGroup(files.value("nodegroup"));
        properties.setDataPath(files.value("datapath"));
        if (files.value("workthreads") != null) {
            properties.setWorkThreads(Integer.parseInt(files.value("workthreads")));
        }
        if (files.value("bizloggerlevel") != null) {
            properties.setBizLoggerLevel(Level.valueOf(files.value("bizloggerlevel").toUpperCase(Locale.ROOT)));
        }
        if (files.value("jobrunnerclass") != null) {
            properties.setJobRunnerClass(loadClass(files.value("jobrunnerclass")));
        }
        TaskTrackerProperties.DispatchRunner dispatch = new TaskTrackerProperties.DispatchRunner();
        dispatch.setEnable(Boolean.parseBoolean(files.value("dispatchrunner.enable")));
        dispatch.setShardValue(files.value("dispatchrunner.shardvalue"));
        properties.setDispatchRunner(dispatch);
        return properties;
    }

    private static Class<?> loadClass(String name) {
        try {
            return Class.forName(name, true, Thread.currentThread().getContextClassLoader());
        } catch (ClassNotFoundException e) {
            throw new ConfigPropertiesIllegalException("job runner class not found: " + name, e);
        }
    }

    /** Validates the properties and applies the settings that all node types share. */
    public static void apply(AbstractConfigProperties properties, AbstractJobNode<?, ?> node) {
        properties.checkProperties();
        node.setClusterName(properties.getClusterName());
        node.setRegistryAddress(properties.getRegistryAddress());
        node.setIdentity(properties.getIdentity());
        node.setBindIp(properties.getBindIp());
        if (properties.getConfigs() != null) {
            for (Map.Entry<String, String> config : properties.getConfigs().entrySet()) {
                node.addConfig(config.getKey(), config.getValue());
            }
        }
    }
}
