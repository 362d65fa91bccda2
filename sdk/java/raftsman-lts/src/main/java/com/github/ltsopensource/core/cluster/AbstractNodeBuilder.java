package com.github.ltsopensource.core.cluster;

import com.github.ltsopensource.core.listener.MasterChangeListener;
import java.util.ArrayList;
import java.util.List;

/** Builds a node from properties files on the class path. */
@SuppressWarnings("rawtypes")
public abstract class AbstractNodeBuilder<T extends AbstractJobNode, B extends NodeBuilder> implements NodeBuilder<T> {
    protected List<MasterChangeListener> masterChangeListeners = new ArrayList<>();
    protected String[] locations;

    /**
     * Sets the properties files to read.
     *
     * @param locations class path resources such as {@code lts.properties}; later files override earlier ones
     * @return this builder
     */
    @SuppressWarnings("unchecked")
    public final B setPropertiesConfigure(String... locations) {
        this.locations = locations;
        return (B) this;
    }

    @SuppressWarnings("unchecked")
    public B addMasterChangeListener(MasterChangeListener masterChangeListener) {
        masterChangeListeners.add(masterChangeListener);
        return (B) this;
    }

    @Override
    public final T build() {
        T node = build0();
        for (MasterChangeListener listener : masterChangeListeners) {
            node.addMasterChangeListener(listener);
        }
        return node;
    }

    protected abstract T build0();
}
