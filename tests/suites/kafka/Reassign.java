import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.StringJoiner;
import java.util.concurrent.Callable;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.IntegerDeserializer;
import org.apache.kafka.common.serialization.IntegerSerializer;
import org.apache.kafka.common.utils.Exit;
import org.apache.kafka.tools.reassign.ReassignPartitionsCommand;

/** Moves a new topic and the consumer offsets between brokers 1 to 3 with kafka-reassign-partitions: Reassign HOST:PORT TOPIC */
class Reassign {
    private static final String OFFSETS = "__consumer_offsets";
    private static final int RECORDS = 100, RECORD_BYTES = 100_000;
    private static final String SLOW = "20000", FAST = "100000000"; // bytes per second

    private static String server;
    private static Admin admin;
    private static TopicPartition partition;
    private static Path planFile;
    private static int exitCode;

    public static void main(String[] args) throws Exception {
        server = args[0];
        partition = new TopicPartition(args[1], 0);
        admin = Admin.create(Map.of("bootstrap.servers", server));
        planFile = Files.createTempFile("plan", ".json");
        planFile.toFile().deleteOnExit();
        Exit.setExitProcedure((code, message) -> exitCode = code);

        fill();
        cancelThrottledMove();
        completeThrottledMove();
        checkRecordsAndOffset();
        admin.close();
    }

    private static void fill() throws Exception {
        var topic = new NewTopic(partition.topic(), Map.of(0, List.of(1))).configs(Map.of("min.insync.replicas", "1"));
        admin.createTopics(List.of(topic)).all().get();
        byte[] value = new byte[RECORD_BYTES];
        new Random(1).nextBytes(value);
        try (var producer = new KafkaProducer<>(Map.of("bootstrap.servers", server), new IntegerSerializer(), new ByteArraySerializer())) {
            for (int i = 0; i < RECORDS; i++) {
                producer.send(new ProducerRecord<>(partition.topic(), i, value)).get();
            }
        }
        try (var consumer = consumer()) {
            consumer.commitSync(Map.of(partition, new OffsetAndMetadata(7)));
        }
    }

    private static void cancelThrottledMove() throws Exception {
        writePlan(List.of(2), List.of(2, 3));
        apply("--execute", "--throttle", SLOW);
        await("throttles are set", true, () -> throttled().containsAll(List.of("1", "2", partition.topic(), OFFSETS)));
        await("partitions that are moving", List.of(partition),
                () -> List.copyOf(admin.listPartitionReassignments().reassignments().get().keySet()));
        Thread.sleep(10_000); // An unthrottled move would complete in this time; the throttled one takes eight minutes.
        contains(tool("--list"), partition + ": replicas: 2,1. adding: 2. removing: 1.");
        contains(apply("--verify"), partition + " is still in progress");

        contains(apply("--cancel"), "Successfully cancelled partition reassignment for: " + partition);
        await("replicas after --cancel", List.of(1), () -> assignment().get(partition));
        await("throttles after --cancel", List.of(), Reassign::throttled);
        contains(tool("--list"), "No partition reassignments found.");
    }

    private static void completeThrottledMove() throws Exception {
        var plan = writePlan(List.of(3, 2), List.of(1, 2, 3));
        apply("--execute", "--throttle", SLOW);
        contains(apply("--verify"), partition + " is still in progress");
        apply("--execute", "--additional", "--throttle", FAST);
        await("partitions that --verify reports as completed", (long) plan.size(),
                () -> apply("--verify").lines().filter(line -> line.endsWith(" is completed.")).count());
        await("replicas after --verify", plan, Reassign::assignment);
        await("throttles after --verify", List.of(), Reassign::throttled);
    }

    private static void checkRecordsAndOffset() throws Exception {
        try (var consumer = consumer()) {
            consumer.assign(List.of(partition));
            equal("committed offset", 7L, consumer.position(partition));
            consumer.seek(partition, 0);
            var keys = new ArrayList<Integer>();
            await("number of records", RECORDS, () -> {
                consumer.poll(Duration.ofSeconds(1)).forEach(record -> keys.add(record.key()));
                return keys.size();
            });
            for (int i = 0; i < RECORDS; i++) {
                equal("key of record " + i, i, keys.get(i));
            }
        }
    }

    private static KafkaConsumer<Integer, byte[]> consumer() {
        Map<String, Object> settings = Map.of("bootstrap.servers", server, "group.id", partition.topic(), "enable.auto.commit", false);
        return new KafkaConsumer<>(settings, new IntegerDeserializer(), new ByteArrayDeserializer());
    }

    /** Writes and returns a plan for the topic and for all partitions of the consumer offsets. */
    private static Map<TopicPartition, List<Integer>> writePlan(List<Integer> forTopic, List<Integer> forOffsets) throws Exception {
        var plan = assignment();
        plan.replaceAll((p, replicas) -> p.equals(partition) ? forTopic : forOffsets);
        var json = new StringJoiner(",", "{\"version\":1,\"partitions\":[", "]}");
        plan.forEach((p, replicas) ->
                json.add("{\"topic\":\"%s\",\"partition\":%d,\"replicas\":%s}".formatted(p.topic(), p.partition(), replicas)));
        Files.writeString(planFile, json.toString());
        return plan;
    }

    private static Map<TopicPartition, List<Integer>> assignment() throws Exception {
        var replicas = new HashMap<TopicPartition, List<Integer>>();
        for (var topic : admin.describeTopics(List.of(partition.topic(), OFFSETS)).allTopicNames().get().values()) {
            for (var p : topic.partitions()) {
                replicas.put(new TopicPartition(topic.name(), p.partition()), p.replicas().stream().map(Node::id).toList());
            }
        }
        return replicas;
    }

    /** Returns the names of the brokers and topics that have a throttle setting. */
    private static List<String> throttled() throws Exception {
        var resources = new ArrayList<ConfigResource>();
        List.of("1", "2", "3").forEach(id -> resources.add(new ConfigResource(ConfigResource.Type.BROKER, id)));
        List.of(partition.topic(), OFFSETS).forEach(name -> resources.add(new ConfigResource(ConfigResource.Type.TOPIC, name)));
        var names = new ArrayList<String>();
        admin.describeConfigs(resources).all().get().forEach((resource, config) -> {
            if (config.entries().stream().anyMatch(entry -> entry.name().contains(".throttled.") && !entry.isDefault())) {
                names.add(resource.name());
            }
        });
        return names;
    }

    /** Runs the tool on the plan. */
    private static String apply(String... options) {
        var arguments = new ArrayList<>(List.of(options));
        arguments.addAll(List.of("--reassignment-json-file", planFile.toString()));
        return tool(arguments.toArray(String[]::new));
    }

    /** Runs the tool, which must succeed, and returns its output. */
    private static String tool(String... options) {
        var arguments = new ArrayList<>(List.of(options));
        arguments.addAll(List.of("--bootstrap-server", server));
        var output = new ByteArrayOutputStream();
        PrintStream stdout = System.out;
        System.setOut(new PrintStream(output, true));
        ReassignPartitionsCommand.main(arguments.toArray(String[]::new));
        System.setOut(stdout);
        System.out.println(arguments + "\n" + output);
        equal("exit code of " + arguments, 0, exitCode);
        return output.toString();
    }

    private static void await(String subject, Object want, Callable<Object> read) throws Exception {
        long start = System.nanoTime();
        Object got = read.call();
        while (!want.equals(got) && System.nanoTime() - start < Duration.ofSeconds(90).toNanos()) {
            Thread.sleep(1000);
            got = read.call();
        }
        equal(subject, want, got);
    }

    private static void contains(String output, String text) {
        equal("the output contains \"" + text + "\"", true, output.contains(text));
    }

    private static void equal(String subject, Object want, Object got) {
        if (!want.equals(got)) {
            System.out.println(subject + ": got " + got + ", want " + want);
            System.exit(1);
        }
    }
}
