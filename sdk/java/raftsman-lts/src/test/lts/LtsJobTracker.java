import com.github.ltsopensource.jobtracker.JobTracker;

/** Starts the original LTS JobTracker. Usage: {@code LtsJobTracker REDIS_PORT MYSQL_PORT PORT DIRECTORY}. */
public class LtsJobTracker {
    public static void main(String[] args) throws Exception {
        JobTracker jobTracker = new JobTracker();
        jobTracker.setRegistryAddress("redis://127.0.0.1:" + args[0]);
        jobTracker.setClusterName("test");
        jobTracker.setBindIp("127.0.0.1");
        jobTracker.setListenPort(Integer.parseInt(args[2]));
        jobTracker.setDataPath(args[3]);
        jobTracker.addConfig("job.logger", "mysql");
        jobTracker.addConfig("job.queue", "mysql");
        jobTracker.addConfig("jdbc.url", "jdbc:mysql://127.0.0.1:" + args[1] + "/lts?createDatabaseIfNotExist=true&useSSL=false&characterEncoding=UTF-8");
        jobTracker.addConfig("jdbc.username", "root");
        jobTracker.addConfig("jdbc.password", "");
        jobTracker.addConfig("jobtracker.job.retry.interval.millis", "1000");
        jobTracker.start();
        System.out.println("STARTED");
    }
}
