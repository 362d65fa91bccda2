package com.github.ltsopensource.spring.tasktracker;

import com.github.ltsopensource.core.exception.ConfigPropertiesIllegalException;
import java.lang.reflect.Method;
import org.springframework.beans.factory.InitializingBean;

/** Registers a bean method as a runner from Spring's XML configuration. */
public class MethodInvokingJobRunner implements InitializingBean {
    private Object targetObject;
    private String targetMethod;
    private String shardValue;

    @Override
    public void afterPropertiesSet() throws Exception {
        for (Method method : targetObject.getClass().getMethods()) {
            if (method.getName().equals(targetMethod)) {
                JobRunnerHolder.add(shardValue == null ? "" : shardValue, JobRunnerBuilder.build(targetObject, method, method.getParameterTypes()));
                return;
            }
        }
        throw new ConfigPropertiesIllegalException(targetObject.getClass().getName() + " has no public method " + targetMethod);
    }

    public void setTargetObject(Object targetObject) {
        this.targetObject = targetObject;
    }

    public void setTargetMethod(String targetMethod) {
        this.targetMethod = targetMethod;
    }

    public void setShardValue(String shardValue) {
        this.shardValue = shardValue;
    }
}
