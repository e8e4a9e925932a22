import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.RetryOneTime;

/** The Curator load of tools/bench/libraries.py. It is separate, so that Load compiles without Curator. */
final class CuratorLoad {
    private CuratorLoad() {
    }

    public static void main(String[] args) throws Exception {
        Load.runRounds(() -> {
            var curator = CuratorFrameworkFactory.newClient(args[1], new RetryOneTime(100));
            curator.start();
            return (name, mayWait) -> {
                // Each acquire has its own mutex and thus its own node, so threads contend only through ZooKeeper.
                var mutex = new InterProcessMutex(curator, "/" + name);
                mutex.acquire();
                return mutex::release;
            };
        });
    }
}
