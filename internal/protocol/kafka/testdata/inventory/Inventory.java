import java.util.TreeSet;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.coordinator.group.GroupConfig;
import org.apache.kafka.server.config.AbstractKafkaConfig;
import org.apache.kafka.server.config.QuotaConfig;
import org.apache.kafka.storage.internals.log.LogConfig;

/** Prints the entries of the inventories for a release of Kafka: java -cp 'KAFKA/libs/*' Inventory.java */
public class Inventory {
    public static void main(String[] args) {
        for (ApiKeys api : ApiKeys.values()) {
            if (api.latestVersion(false) >= api.oldestVersion()) {
                System.out.printf("%d %s %d-%d%n", api.id, api.name, api.oldestVersion(), api.latestVersion(false));
            }
        }
        print("topic", LogConfig.configDefCopy());
        print("group", GroupConfig.configDef());
        print("broker", AbstractKafkaConfig.CONFIG_DEF);
        print("broker", QuotaConfig.brokerQuotaConfigs());
    }

    static void print(String resource, ConfigDef settings) {
        for (String name : new TreeSet<>(settings.names())) {
            System.out.println(resource + " " + name);
        }
    }
}
