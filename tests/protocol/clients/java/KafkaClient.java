import java.io.PrintStream;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;

/**
 * Writes and reads as ../doc.go says, with Kafka's own client at its defaults (idempotent, acks=all) but for what
 * system properties say that begin with "client."; in share groups with -Dshare=true.
 */
public class KafkaClient {
    public static void main(String[] args) throws Exception {
        Map<String, Object> conf = new HashMap<>();
        conf.put("bootstrap.servers", args[1]);
        for (String name : System.getProperties().stringPropertyNames()) {
            if (name.startsWith("client.")) {
                conf.put(name.substring("client.".length()), System.getProperty(name));
            }
        }
        if (args[0].equals("copy")) {
            copy(conf, args[2], args[3], args[4], Integer.parseInt(args[5]));
        } else if (args[0].equals("write")) {
            write(conf, args[2], args[3], Integer.parseInt(args[4]));
        } else {
            conf.put("group.id", args[2]);
            List<String> streams = Arrays.asList(args).subList(4, args.length);
            if (Boolean.getBoolean("share")) {
                readShared(conf, Integer.parseInt(args[3]), streams);
            } else {
                read(conf, Integer.parseInt(args[3]), streams);
            }
        }
    }

    static void write(Map<String, Object> conf, String stream, String by, int n) throws Exception {
        try (var p = new KafkaProducer<>(conf, new StringSerializer(), new StringSerializer())) {
            List<Future<RecordMetadata>> sent = new ArrayList<>();
            for (int i = 0; i < n; i++) {
                String text = by + " " + i + " " + "x".repeat(i * 37 % 500);
                sent.add(p.send(new ProducerRecord<>(stream, "k" + i % 17, text)));
            }
            for (var s : sent) {
                s.get();
            }
        }
    }

    static void copy(Map<String, Object> conf, String from, String to, String by, int n) throws Exception {
        Map<String, Object> reads = new HashMap<>(conf);
        reads.putAll(Map.of("group.id", by, "auto.offset.reset", "earliest", "enable.auto.commit", "false",
                "isolation.level", "read_committed", "max.poll.records", "100"));
        conf.put("transactional.id", by);
        try (var c = new KafkaConsumer<>(reads, new StringDeserializer(), new StringDeserializer());
                var p = new KafkaProducer<>(conf, new StringSerializer(), new StringSerializer())) {
            c.subscribe(List.of(from));
            p.initTransactions();
            long end = System.currentTimeMillis() + 60000;
            int copied = 0, tries = 0;
            while (copied < n) {
                if (System.currentTimeMillis() > end) {
                    throw new Exception("only " + copied + " of " + n + " in a minute");
                }
                var rs = c.poll(Duration.ofMillis(500));
                if (rs.isEmpty()) {
                    continue;
                }
                p.beginTransaction();
                for (var r : rs) {
                    p.send(new ProducerRecord<>(to, r.partition(), r.key(), r.value()));
                }
                p.flush();
                if (++tries % 3 == 0) { // as if something went wrong: it is done once more
                    p.abortTransaction();
                    for (var at : rs.partitions()) {
                        c.seek(at, rs.records(at).get(0).offset());
                    }
                    continue;
                }
                Map<org.apache.kafka.common.TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
                for (var at : rs.partitions()) {
                    offsets.put(at, new OffsetAndMetadata(c.position(at)));
                }
                p.sendOffsetsToTransaction(offsets, c.groupMetadata());
                p.commitTransaction();
                copied += rs.count();
            }
        }
    }

    static void read(Map<String, Object> conf, int n, List<String> streams) throws Exception {
        conf.put("auto.offset.reset", "earliest");
        conf.put("enable.auto.commit", "false");
        PrintStream out = new PrintStream(System.out, false);
        try (var c = new KafkaConsumer<>(conf, new StringDeserializer(), new StringDeserializer())) {
            c.subscribe(streams);
            long end = System.currentTimeMillis() + 60000;
            int got = 0;
            while (got < n) {
                if (System.currentTimeMillis() > end) {
                    throw new Exception("only " + got + " of " + n + " in a minute");
                }
                for (var r : c.poll(Duration.ofMillis(500))) {
                    out.println(r.topic() + "\t" + r.partition() + "\t" + r.offset() + "\t" + r.key() + "\t" + r.value());
                    got++;
                }
            }
            // commitSync omits a partition whose position awaits validation after a leader change.
            c.assignment().forEach(c::position);
            c.commitSync();
            var committed = c.committed(c.assignment());
            long sum = 0;
            for (var o : committed.values()) {
                sum += o == null ? 0 : o.offset();
            }
            if (sum != n || committed.containsValue(null)) {
                throw new Exception(sum + " messages committed, not " + n + ": " + committed);
            }
        }
        out.flush();
    }

    static void readShared(Map<String, Object> conf, int n, List<String> streams) throws Exception {
        PrintStream out = new PrintStream(System.out, false);
        try (var c = new KafkaShareConsumer<>(conf, new StringDeserializer(), new StringDeserializer())) {
            c.subscribe(streams);
            long end = System.currentTimeMillis() + 60000;
            int got = 0;
            while (got < n) {
                if (System.currentTimeMillis() > end) {
                    throw new Exception("only " + got + " of " + n + " in a minute");
                }
                for (var r : c.poll(Duration.ofMillis(500))) {
                    out.println(r.topic() + "\t" + r.partition() + "\t" + r.offset() + "\t" + r.key() + "\t" + r.value());
                    got++;
                }
                for (var failed : c.commitSync().values()) {
                    if (failed.isPresent()) {
                        throw failed.get();
                    }
                }
            }
        }
        out.flush();
    }
}
