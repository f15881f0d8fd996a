import java.nio.file.*;
import java.util.*;
import org.apache.rocketmq.broker.BrokerStartup;
import org.apache.rocketmq.namesrv.NamesrvStartup;

/** RocketMQ's own NameServer and a broker named real: HOST PORT NAMESERVERS DIRECTORY. The broker's port is 1000 higher. */
public class RocketServers {
    public static void main(String[] args) throws Exception {
        String host = args[0];
        int port = Integer.parseInt(args[1]);
        Path dir = Path.of(args[3]);
        System.setProperty("rocketmq.home.dir", dir.toString());
        System.setProperty("user.home", dir.toString());
        System.setProperty("tls.server.mode", "disabled"); // keys take seconds to make
        Files.createDirectories(dir.resolve("conf"));
        for (String of : List.of("namesrv", "broker"))
            Files.writeString(dir.resolve("conf/logback_" + of + ".xml"), "<configuration/>");
        NamesrvStartup.main(new String[] {"-c", file(dir, "namesrv", "listenPort=" + port)});
        BrokerStartup.main(new String[] {"-c", file(dir, "broker", "brokerClusterName=RealCluster", "brokerName=real",
            "brokerIP1=" + host, "brokerIP2=" + host, "listenPort=" + (port + 1000), "namesrvAddr=" + args[2],
            "storePathRootDir=" + dir, "storePathCommitLog=" + dir + "/commitlog", "mappedFileSizeCommitLog=1048576",
            "mappedFileSizeConsumeQueue=60000", "diskMaxUsedSpaceRatio=99")});
        System.out.println("serving");
    }

    static String file(Path dir, String name, String... lines) throws Exception {
        return Files.write(dir.resolve(name + ".conf"), List.of(lines)).toString();
    }
}
