import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.RetryOneTime;

/** The Curator load of tools/bench/libraries.py. It is separate, so that Load compiles without Curator. */
final class CuratorLoad {
    private CuratorLoad() {
    }

    public static void main(String[] args) throws Exception {
        try (var curator = CuratorFrameworkFactory.newClient(args[1], new RetryOneTime(100))) {
            curator.start();
            Load.runRounds(name -> {
                var mutex = new InterProcessMutex(curator, "/" + name);
                mutex.acquire();
                mutex.release();
            });
        }
    }
}
