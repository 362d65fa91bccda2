package com.github.ltsopensource.spring;

import com.github.ltsopensource.core.cluster.AbstractConfigProperties;
import com.github.ltsopensource.core.cluster.AbstractJobNode;
import com.github.ltsopensource.core.commons.utils.CollectionUtils;
import com.github.ltsopensource.core.listener.MasterChangeListener;
import java.util.Properties;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.FactoryBean;
import org.springframework.beans.factory.InitializingBean;

/**
 * The base of the node factory beans. The node runs only after {@link #start} is called, for example through
 * {@code init-method="start"}.
 */
abstract class NodeFactoryBean<T extends AbstractJobNode<?, ?>, P extends AbstractConfigProperties>
        implements FactoryBean<T>, InitializingBean, DisposableBean {
    final P properties;
    private MasterChangeListener[] masterChangeListeners = {};
    private String[] locations = {};
    private T node;

    NodeFactoryBean(P properties) {
        this.properties = properties;
    }

    abstract T build(P properties) throws Exception;

    abstract P read(String... locations);

    @Override
    public void afterPropertiesSet() throws Exception {
        node = build(locations.length == 0 ? properties : read(locations));
        for (MasterChangeListener listener : masterChangeListeners) {
            node.addMasterChangeListener(listener);
        }
    }

    /** Starts the node. */
    public void start() {
        node.start();
    }

    @Override
    public void destroy() throws Exception {
        stopNode();
    }

    final void stopNode() {
        if (node != null) {
            node.stop();
        }
    }

    @Override
    public T getObject() throws Exception {
        return node;
    }

    @Override
    public boolean isSingleton() {
        return true;
    }

    public void setClusterName(String clusterName) {
        properties.setClusterName(clusterName);
    }

    public void setRegistryAddress(String registryAddress) {
        properties.setRegistryAddress(registryAddress);
    }

    public void setIdentity(String identity) {
        properties.setIdentity(identity);
    }

    public void setBindIp(String bindIp) {
        properties.setBindIp(bindIp);
    }

    public void setConfigs(Properties configs) {
        properties.setConfigs(CollectionUtils.toMap(configs));
    }

    public void setMasterChangeListeners(MasterChangeListener... masterChangeListeners) {
        this.masterChangeListeners = masterChangeListeners == null ? new MasterChangeListener[0] : masterChangeListeners;
    }

    /** Sets properties files, whose settings replace the node settings made on this bean. */
    public void setLocations(String... locations) {
        this.locations = locations == null ? new String[0] : locations;
    }
}
