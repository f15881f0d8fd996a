import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.utils.Exit;

/**
 * Runs Kafka's own command line tools one after another in one machine: each line of the input is a tool's name as in
 * kafka-NAME.sh and its arguments. What a tool prints follows its line, which is repeated behind a "$ ".
 *
 * java -cp 'LIBRARIES/*' KafkaTools.java SERVERS DIR: in the input, {servers} and {dir} stand for these, and {} for
 * --bootstrap-server SERVERS. Tools that change users and rules log in as guest. "member SERVERS GROUP TOPIC PROTOCOL"
 * has a consumer join a group and stay until "member gone".
 */
public class KafkaTools {
    static final Map<String, String> TOOLS = Map.ofEntries(
        Map.entry("acls", "org.apache.kafka.tools.AclCommand"),
        Map.entry("broker-api-versions", "org.apache.kafka.tools.BrokerApiVersionsCommand"),
        Map.entry("cluster", "org.apache.kafka.tools.ClusterTool"),
        Map.entry("configs", "kafka.admin.ConfigCommand"),
        Map.entry("consumer-groups", "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand"),
        Map.entry("consumer-perf-test", "org.apache.kafka.tools.ConsumerPerformance"),
        Map.entry("delete-records", "org.apache.kafka.tools.DeleteRecordsCommand"),
        Map.entry("features", "org.apache.kafka.tools.FeatureCommand"),
        Map.entry("get-offsets", "org.apache.kafka.tools.GetOffsetShell"),
        Map.entry("groups", "org.apache.kafka.tools.GroupsCommand"),
        Map.entry("leader-election", "org.apache.kafka.tools.LeaderElectionCommand"),
        Map.entry("log-dirs", "org.apache.kafka.tools.LogDirsCommand"),
        Map.entry("metadata-quorum", "org.apache.kafka.tools.MetadataQuorumCommand"),
        Map.entry("producer-perf-test", "org.apache.kafka.tools.ProducerPerformance"),
        Map.entry("reassign-partitions", "org.apache.kafka.tools.reassign.ReassignPartitionsCommand"),
        Map.entry("topics", "org.apache.kafka.tools.TopicCommand"),
        Map.entry("transactions", "org.apache.kafka.tools.TransactionsCommand"),
        Map.entry("verifiable-consumer", "org.apache.kafka.tools.VerifiableConsumer"),
        Map.entry("verifiable-producer", "org.apache.kafka.tools.VerifiableProducer"));

    static class Exited extends Error {
        final int status;
        final String said;

        Exited(int status, String said) {
            super(null, null, false, false);
            this.status = status;
            this.said = said;
        }
    }

    static ByteArrayOutputStream said;
    static Exited exited;

    public static void main(String[] args) throws Exception {
        Exit.setExitProcedure((status, message) -> {
            if (exited == null) // what it catches, prints and exits by again was never said
                exited = new Exited(status, said.toString());
            throw exited;
        });
        PrintStream out = System.out;
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = in.readLine()) != null;) {
            said = new ByteArrayOutputStream();
            exited = null;
            PrintStream capture = new PrintStream(said, true);
            System.setOut(capture);
            System.setErr(capture);
            String login = line.matches("(acls|configs) .*") ? " --command-config {dir}/kafka-login.properties" : "";
            String[] words = line.trim().replace("{}", "--bootstrap-server {servers}" + login).replace("{servers}", args[0])
                .replace("{dir}", args[1]).split("\\s+");
            run(words[0], Arrays.copyOfRange(words, 1, words.length));
            if (words[0].equals("reassign-partitions") && line.contains("--execute"))
                awaitReassignments(args[0]);
            for (int size = -1; size != said.size(); Thread.sleep(words[0].equals("verifiable-producer") ? 500 : 0))
                size = said.size(); // its last answers come after it has ended
            out.println("$ " + line);
            out.println(exited == null ? said.toString() : exited.said);
            if (exited != null && exited.status != 0)
                out.println("exit " + exited.status);
            out.flush();
        }
        Runtime.getRuntime().halt(0); // not what some tools would still print
    }

    /** Waits for the reassignments, which are asynchronous. A timeout becomes part of the command's output. */
    static void awaitReassignments(String servers) throws Exception {
        try (Admin admin = Admin.create(Map.<String, Object>of("bootstrap.servers", servers))) {
            long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(30);
            while (!admin.listPartitionReassignments().reassignments().get().isEmpty()) {
                if (System.nanoTime() - deadline > 0) {
                    System.out.println("the reassignment did not complete within 30 s");
                    return;
                }
                Thread.sleep(50);
            }
        }
    }

    static Thread member;
    static volatile boolean gone;

    /** Joins a group, and returns once the member has partitions. */
    static void member(String[] args) throws Exception {
        if (args[0].equals("gone")) {
            gone = true;
            member.join();
            return;
        }
        CountDownLatch assigned = new CountDownLatch(1);
        member = new Thread(() -> {
            try (KafkaConsumer<byte[], byte[]> c = new KafkaConsumer<>(Map.of("bootstrap.servers", args[0], "group.id", args[1],
                "group.protocol", args[3], "client.id", "tool", "auto.offset.reset", "earliest",
                "key.deserializer", ByteArrayDeserializer.class, "value.deserializer", ByteArrayDeserializer.class))) {
                c.subscribe(List.of(args[2]));
                while (!gone) {
                    c.poll(Duration.ofMillis(100));
                    if (!c.assignment().isEmpty())
                        assigned.countDown();
                }
            }
        });
        gone = false;
        member.start();
        assigned.await(60, TimeUnit.SECONDS);
    }

    static void run(String tool, String[] args) throws Exception {
        if (tool.equals("member")) {
            member(args);
            return;
        }
        try {
            Class.forName(TOOLS.get(tool)).getMethod("main", String[].class).invoke(null, (Object) args);
        } catch (InvocationTargetException e) {
            if (exited == null)
                e.getCause().printStackTrace();
        }
    }
}
