package com.github.ltsopensource.core.properties;

import com.github.ltsopensource.core.cluster.AbstractConfigProperties;
import com.github.ltsopensource.core.exception.ConfigPropertiesIllegalException;

/** The settings of a JobClient, which have the prefix {@code lts.jobclient} in properties files. */
public class JobClientProperties extends AbstractConfigProperties {
    private String nodeGroup;
    private boolean useRetryClient = true;
    private String dataPath;

    public String getNodeGroup() {
        return nodeGroup;
    }

    public void setNodeGroup(String nodeGroup) {
        this.nodeGroup = nodeGroup;
    }

    public boolean isUseRetryClient() {
        return useRetryClient;
    }

    public void setUseRetryClient(boolean useRetryClient) {
        this.useRetryClient = useRetryClient;
    }

    public String getDataPath() {
        return dataPath;
    }

    public void setDataPath(String dataPath) {
        this.dataPath = dataPath;
    }

    @Override
    public void checkProperties() throws ConfigPropertiesIllegalException {
        mustHaveValue("nodeGroup", nodeGroup);
    }
}
