import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.zookeeper.*;
import org.apache.zookeeper.Watcher.Event.KeeperState;
import org.apache.zookeeper.client.ZKClientConfig;

/** Logs in with each client section of jaas.conf, and prints the results. */
public class SaslLogin {
    public static void main(String[] args) throws Exception {
        for (String section : new String[] {"Client", "Latin1", "Cyrillic", "Wrong"}) {
            var config = new ZKClientConfig();
            config.setProperty("zookeeper.sasl.clientconfig", section);
            var states = new LinkedBlockingQueue<KeeperState>();
            var zk = new ZooKeeper(args[0], 60000, event -> states.add(event.getState()), config);
            KeeperState state = outcome(states);
            System.out.println("> " + section + " " + state);
            if (state == KeeperState.AuthFailed) {
                continue;
            }
            String path = zk.create("/" + section, null, ZooDefs.Ids.CREATOR_ALL_ACL, CreateMode.EPHEMERAL);
            if (section.equals("Client")) {
                zk.getTestable().closeSocket();
                zk.sync("/", (code, name, context) -> {}, null); // detects the closed socket before the next ping
                System.out.println("> reconnect " + outcome(states));
            }
            System.out.println("> " + zk.getACL(path, null).get(0).getId().getId());
        }
        System.exit(0);
    }

    static KeeperState outcome(LinkedBlockingQueue<KeeperState> states) throws Exception {
        while (true) {
            KeeperState state = states.poll(2, TimeUnit.MINUTES);
            if (state != KeeperState.SyncConnected && state != KeeperState.Disconnected) {
                return state;
            }
        }
    }
}
