package io.github.raftsman.lts;

import static org.junit.jupiter.api.Assertions.assertEquals;

import com.github.ltsopensource.spring.tasktracker.JobRunnerHolder;
import com.github.ltsopensource.spring.tasktracker.JobRunnerItem;
import com.github.ltsopensource.tasktracker.runner.JobContext;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.aop.framework.ProxyFactory;

/** Tests which bean gets a shard value when beans inherit from each other. */
class JobRunnerHolderTest {
    public interface Audited {
        @JobRunnerItem(shardValue = "audit")
        default String audit() {
            return "audit";
        }
    }

    public static class Europe {
        @JobRunnerItem(shardValue = "europe")
        public String settle() {
            return "europe";
        }
    }

    public static class Asia extends Europe implements Audited {
        @Override
        @JobRunnerItem(shardValue = "asia")
        public String settle() {
            return "asia";
        }
    }

    public static class Unannotated extends Europe {
        @Override
        public String settle() {
            return "unannotated";
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void each_shard_value_runs_the_method_that_declares_it(boolean isProxied) throws Throwable {
        for (Object bean : new Object[] {new Europe(), new Asia(), new Unannotated()}) {
            ProxyFactory proxies = new ProxyFactory(bean);
            proxies.setProxyTargetClass(true);
            JobRunnerHolder.addLTSBean(isProxied ? proxies.getProxy() : bean);
        }
        for (String shardValue : new String[] {"europe", "asia", "audit"}) {
            assertEquals(shardValue, JobRunnerHolder.getJobRunner(shardValue).run(new JobContext()).getMsg());
        }
    }
}
