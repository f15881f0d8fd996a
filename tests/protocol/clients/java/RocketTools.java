import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.impl.consumer.DefaultMQPushConsumerImpl;
import org.apache.rocketmq.client.impl.factory.MQClientInstance;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.tools.command.MQAdminStartup;

/**
 * Runs commands of mqadmin one after another in one machine, each line of the input one. What a command prints follows
 * its line, which is repeated behind a "$ ".
 *
 * java -cp 'LIBRARIES/*' RocketTools.java NAMESERVER DATA HOST...: in the input, {1} is the address of the broker on the
 * first host and so on, {id} and {stored} are the last ids of a message that were printed, {data} is DATA, {out} a
 * directory of its own, and | stands for a space in an argument. The commands "consume GROUP TOPIC MESSAGES" and
 * "produce GROUP TOPIC" are no mqadmin's: they start clients that go on. "print FILE" prints one.
 */
public class RocketTools {
    static final Pattern SENT = Pattern.compile("SEND_OK\\s+(\\w{32})"), STORED = Pattern.compile("OffsetID:\\s+(\\w{32})");

    /** What a client says that a busy machine kept from its answer, or that came to a connection which was ending. */
    static final Pattern BUSY = Pattern.compile("Remoting(Timeout|Connect|SendRequest|TooMuchRequest)Exception");

    static String servers, id = "", stored = "";

    public static void main(String[] args) throws Exception {
        servers = args[0];
        System.setProperty("rocketmq.namesrv.addr", servers);
        String written = Files.createTempDirectory("rocket-tools").toString();
        Thread hurry = new Thread(RocketTools::hurry); // ends with the program
        hurry.setDaemon(true);
        hurry.start();
        PrintStream out = System.out;
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = in.readLine()) != null;) {
            String command = line.replace("{id}", id).replace("{stored}", stored)
                .replace("{data}", args[1]).replace("{out}", written);
            for (int i = 1; i + 1 < args.length; i++)
                command = command.replace("{" + i + "}", args[i + 1] + ":10911");
            List<String> words = new ArrayList<>();
            for (String word : command.trim().split("\\s+"))
                words.add(word.replace('|', ' '));
            long begin = System.nanoTime();
            String said = run(words);
            for (int i = 0; i < 9 && BUSY.matcher(said).find(); i++)
                said = run(words);
            if (System.getenv("TIMES") != null)
                out.printf("# %d ms%n", (System.nanoTime() - begin) / 1000000);
            out.println("$ " + line);
            out.println(said);
            out.flush();
            id = last(SENT, said, id);
            stored = last(STORED, said, stored);
        }
        Runtime.getRuntime().halt(0);
    }

    static String last(Pattern what, String in, String before) {
        Matcher m = what.matcher(in);
        while (m.find())
            before = m.group(1);
        return before;
    }

    static String run(List<String> words) throws Exception {
        ByteArrayOutputStream said = new ByteArrayOutputStream();
        PrintStream capture = new PrintStream(said, true);
        System.setOut(capture);
        System.setErr(capture);
        switch (words.get(0)) {
            case "consume" -> consume(words.get(1), words.get(2), Integer.parseInt(words.get(3)));
            case "produce" -> produce(words.get(1), words.get(2));
            case "print" -> System.out.println(Files.readString(Path.of(words.get(1))));
            default -> Admin.run(words.toArray(String[]::new));
        }
        return said.toString();
    }

    static class Admin extends MQAdminStartup {
        static void run(String[] words) {
            SUB_COMMANDS.clear(); // some can run once
            main0(words, new AclClientRPCHook(new SessionCredentials("guest", "guest")));
        }
    }

    /** Clients that end wait up to 3 s for an event that does not come: then, and only then, it is not awaited. */
    static void hurry() {
        for (;; pause(20)) {
            Map<Thread, StackTraceElement[]> all = Thread.getAllStackTraces();
            if (all.values().stream().noneMatch(stack -> within(stack, "ServiceThread", "shutdown")))
                continue;
            all.forEach((t, stack) -> {
                if (t.getName().startsWith("NettyEventExecutor") && within(stack, "LinkedBlockingQueue", "poll"))
                    t.interrupt();
            });
        }
    }

    static boolean within(StackTraceElement[] stack, String type, String method) {
        return Arrays.stream(stack).anyMatch(e -> e.getClassName().endsWith(type) && e.getMethodName().equals(method));
    }

    static void pause(long ms) {
        try {
            Thread.sleep(ms);
        } catch (InterruptedException e) {
            throw new RuntimeException(e);
        }
    }

    /** Consumes some messages, and has every queue's place noted. */
    static void consume(String group, String topic, int messages) throws Exception {
        DefaultMQPushConsumer c = new DefaultMQPushConsumer(group);
        c.setClientIP("127.0.0.9");
        c.setInstanceName("tools");
        c.setNamesrvAddr(servers);
        c.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        c.subscribe(topic, "*");
        c.registerMessageListener((MessageListenerConcurrently) (ms, context) -> ConsumeConcurrentlyStatus.CONSUME_SUCCESS);
        c.start();
        DefaultMQPushConsumerImpl impl = c.getDefaultMQPushConsumerImpl();
        for (long end = System.nanoTime() + 60_000_000_000L, at = 0; at < messages && System.nanoTime() < end; pause(50))
            at = impl.getOffsetStore().cloneOffsetTable(topic).values().stream().mapToLong(o -> Math.max(o, 0)).sum();
        impl.doRebalance();
        impl.persistConsumerOffset();
    }

    /** Starts a producer, of which the topic's brokers know when it returns. */
    static void produce(String group, String topic) throws Exception {
        DefaultMQProducer p = new DefaultMQProducer(group);
        p.setClientIP("127.0.0.9");
        p.setInstanceName("tools-producer");
        p.setNamesrvAddr(servers);
        p.start();
        MQClientInstance client = p.getDefaultMQProducerImpl().getMqClientFactory();
        client.updateTopicRouteInfoFromNameServer(topic);
        client.sendHeartbeatToAllBrokerWithLock();
    }
}
