//go:build full

package kafkamigration

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

const kafkaScript = "../../../bench/peers/kafka/kafka"

// kafka runs a command of the script that manages Apache Kafka on 127.0.0.1 to 127.0.0.3.
func kafka(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.Command(kafkaScript, args...).CombinedOutput(); err != nil {
		t.Fatalf("kafka %v: %v: %s", args, err, out)
	}
}

// prepareKafka makes the script use a private directory and small JVMs.
func prepareKafka(t *testing.T) {
	lib := "kafka/lib-" + cmp.Or(os.Getenv("KAFKA_VERSION"), "4.1.0")
	installed, private := cmp.Or(os.Getenv("PEERS_DIR"), "/tmp/trine-peers"), t.TempDir()
	check(t, os.Mkdir(filepath.Join(private, "kafka"), 0o750))
	check(t, os.Symlink(filepath.Join(installed, lib), filepath.Join(private, lib)))
	t.Setenv("PEERS_DIR", private)
	t.Setenv("KAFKA_HEAP", "400m")
	t.Setenv("KAFKA_WAIT", "300")
	t.Setenv("JAVA_TOOL_OPTIONS", "-XX:TieredStopAtLevel=1")
	t.Cleanup(func() { kafka(t, "clean") })
}

// startKafka starts three brokers that require a login, and that compact topics within seconds.
func startKafka(t *testing.T) *cluster {
	prepareKafka(t)
	args := []string{"start", "-n", "3"}
	for _, setting := range []string{
		"listeners=CLIENT://127.0.0.@N:9092,CONTROLLER://127.0.0.@N:9093,BROKER://127.0.0.@N:9094",
		"listener.security.protocol.map=CLIENT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT,BROKER:PLAINTEXT",
		"inter.broker.listener.name=BROKER",
		"sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512",
		`listener.name.client.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="admin";`,
		"listener.name.client.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users=User:ANONYMOUS;User:admin",
		"log.cleaner.backoff.ms=1000", "log.cleaner.dedupe.buffer.size=8388608", "log.retention.hours=48",
		"offsets.topic.num.partitions=5", "transaction.state.log.num.partitions=5",
	} {
		args = append(args, "-c", setting)
	}
	kafka(t, args...)
	return newCluster(t, "127.0.0.1:9092,127.0.0.2:9092,127.0.0.3:9092", kgo.SASL(plain.Auth{User: "admin", Pass: "admin"}.AsMechanism()))
}

// manualCommand returns the command of docs/kafka/MIGRATION.md that contains text, adapted to the test's source.
func manualCommand(t *testing.T, text string) string {
	t.Helper()
	page, err := os.ReadFile("../../../docs/kafka/MIGRATION.md")
	check(t, err)
	file := filepath.Join(t.TempDir(), "password")
	check(t, os.WriteFile(file, []byte(password), 0o600))
	for line := range strings.Lines(string(page)) {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, "trine ") && strings.Contains(line, text) {
			return strings.NewReplacer("kafka+tls://kafka-1:9093", "kafka://127.0.0.1:9092", "kafka+tls://kafka-2:9093",
				"kafka://127.0.0.2:9092", "link.password", file, "app.password", file, "orders-*", "app-orders*").Replace(line)
		}
	}
	t.Fatalf("the manual has no command with %q", text)
	return ""
}

func TestMigrationFromApacheKafka(t *testing.T) {
	m := &migration{source: startKafka(t)}
	m.trine, m.target = startTrine(t, "127.0.1.1", 3)
	m.source.prepareSource(t)
	m.source.createTopic(t, "app-orders", 6, "remote.log.copy.disable=false")
	m.source.createTopic(t, "app-payments", 3)
	m.source.createTopic(t, "app-state", 2, "cleanup.policy=compact", "segment.ms=1000", "min.cleanable.dirty.ratio=0.01")
	writers := []*writer{{name: "first", topic: "app-orders"}, {name: "second", topic: "app-orders"},
		{name: "state", topic: "app-state"}, {name: "payments", topic: "app-payments", transacts: true}}
	for _, w := range writers {
		w.start(t, m.source)
		awaitProgress(t, w.name, w.count)
	}
	groups := []*group{{name: "app-classic", topic: "app-orders"}, {name: "app-modern", topic: "app-orders", modern: true},
		{name: "app-billing", topic: "app-payments"}}
	members := map[*group][]member{}
	for _, g := range groups {
		members[g] = []member{g.start(t, m.source), g.start(t, m.source)}
	}
	for _, g := range groups {
		awaitProgress(t, g.name, func() int { return members[g][0].received() + members[g][1].received() })
	}
	eventually(t, func() error {
		if n := len(m.source.read(t, "app-state", kgo.ReadUncommitted())); n > writers[2].count()/2 {
			return fmt.Errorf("the source has not compacted the topic, which has %d records", n)
		}
		return nil
	})

	t.Log("creating the link")
	m.expect(t, true, manualCommand(t, "user create"))
	m.expect(t, true, manualCommand(t, "link create"))
	m.expect(t, true, manualCommand(t, "--wait"))
	m.expect(t, false, manualCommand(t, "--dry-run"), "a producer still writes", `group "app-classic" has members`, `group "app-modern" has members`)

	t.Log("moving clients while a node of each cluster fails")
	writers[0].start(t, m.target)
	moveMember := func(g *group, i int) {
		members[g][i].stop()
		members[g][i] = g.start(t, m.target)
	}
	moveMember(groups[0], 0)
	awaitProgress(t, "the forwarded producer", writers[0].count)
	kafka(t, "kill", "1")
	awaitProgress(t, "the forwarded producer", writers[0].count)
	moveMember(groups[1], 0)
	node := int(m.awaitStatus(t).Node)
	m.http = node % 3
	m.trine.Do(t, "kill", node)
	writers[2].start(t, m.target)
	awaitProgress(t, "the forwarded producer", writers[2].count)
	for _, g := range groups[:2] {
		if n := members[g][0].received(); n > 0 {
			t.Errorf("group %s received %d records while it had members on the source", g.name, n)
		}
		moveMember(g, 1)
		awaitProgress(t, g.name, func() int { return members[g][0].received() + members[g][1].received() })
	}
	kafka(t, "start", "1")
	m.trine.Do(t, "start", node)
	writers[1].start(t, m.target)
	moveMember(groups[2], 0)
	moveMember(groups[2], 1)

	t.Log("cutting over")
	m.succeed(t, manualCommand(t, "--dry-run"))
	m.expect(t, true, manualCommand(t, "'orders-*' --yes"), "app-orders")
	awaitProgress(t, "the producer", writers[0].count)
	writers[3].start(t, m.target)
	m.succeed(t, manualCommand(t, "old-kafka --yes"))
	for _, w := range writers {
		awaitProgress(t, w.name, w.count)
		w.stop()
	}
	m.awaitStatus(t, "phase complete", "error: .")
	m.verify(t, writers, groups)
	m.expect(t, true, manualCommand(t, "link delete"))
}

func (m *migration) verify(t *testing.T, writers []*writer, groups []*group) {
	committed := map[string]map[position]*kgo.Record{}
	for _, topic := range []string{"app-orders", "app-payments"} {
		original := m.source.read(t, topic, kgo.ReadUncommitted())
		checkSameRecords(t, topic, original, m.target.read(t, topic, kgo.ReadUncommitted()))
		committed[topic] = m.target.read(t, topic, kgo.ReadCommitted())
		t.Logf("topic %s: %d records and markers have the same offsets", topic, len(original))
	}
	for _, w := range writers {
		if log := committed[w.topic]; log != nil {
			w.checkStored(t, log)
		} else {
			checkCompacted(t, w, m.target.read(t, w.topic, kgo.ReadCommitted()))
		}
	}
	for _, g := range groups {
		t.Logf("group %s received every record, %d of them twice", g.name, g.awaitAll(t, committed[g.topic]))
	}
	if got := m.target.setting(t, "app-orders", "retention.ms"); got != "172800000" {
		t.Errorf("retention.ms is %s, want the source's default", got)
	}
	err := m.source.client(t, as("app")).ProduceSync(limited(t), &kgo.Record{Topic: "app-orders"}).FirstErr()
	if acls := m.target.acls(t); !errors.Is(err, kerr.TopicAuthorizationFailed) || strings.Contains(acls, "DENY") {
		t.Errorf("writing to the source: got %v; the target has the ACLs:\n%s", err, acls)
	}
}

// checkCompacted checks that each record has the offset that was acknowledged, and that each key has its last value.
func checkCompacted(t *testing.T, w *writer, log map[position]*kgo.Record) {
	values, latest := map[position]string{}, map[string]position{}
	for _, r := range w.acknowledged {
		at := position{r.Partition, r.Offset}
		values[at], latest[string(r.Key)] = string(r.Value), at
	}
	for at, r := range log {
		if values[at] != string(r.Value) {
			t.Fatalf("%+v: got %s, want %q", at, describe(r), values[at])
		}
	}
	for key, at := range latest {
		if log[at] == nil {
			t.Fatalf("the last value of %q is missing at %+v", key, at)
		}
	}
	t.Logf("topic %s: %d of %d records remain after compaction", w.topic, len(log), len(values))
}
