package com.github.ltsopensource.core.cluster;

import com.github.ltsopensource.core.exception.ConfigPropertiesIllegalException;
import java.util.HashMap;
import java.util.Map;

/** The settings that all node types share. */
public abstract class AbstractConfigProperties {
    private String clusterName;
    private String registryAddress;
    private String identity;
    private String bindIp;
    private Map<String, String> configs = new HashMap<>();

    public String getClusterName() {
        return clusterName;
    }

    public void setClusterName(String clusterName) {
        this.clusterName = clusterName;
    }

    public String getRegistryAddress() {
        return registryAddress;
    }

    public void setRegistryAddress(String registryAddress) {
        this.registryAddress = registryAddress;
    }

    public String getIdentity() {
        return identity;
    }

    public void setIdentity(String identity) {
        this.identity = identity;
    }

    public String getBindIp() {
        return bindIp;
    }

    public void setBindIp(String bindIp) {
        this.bindIp = bindIp;
    }

    public Map<String, String> getConfigs() {
        return configs;
    }

    public void setConfigs(Map<String, String> configs) {
        this.configs = configs;
    }

    /** Throws if a required setting is missing. */
    public abstract void checkProperties() throws ConfigPropertiesIllegalException;

    protected static void mustHaveValue(String name, String value) {
        if (value == null || value.trim().isEmpty()) {
            throw new ConfigPropertiesIllegalException(name + " must have a value");
        }
    }
}
