//go:build full

package kafkamigration

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/support/nodes"
)

// consumers returns the command lines of Java and librdkafka consumers by their groups.
func consumers(address string) map[string][]string {
	java := []string{kafkaScript, "tool", "console-consumer", "--bootstrap-server", address, "--topic", "events", "--from-beginning"}
	return map[string][]string{
		"java-classic": append(java[:len(java):len(java)], "--group", "java-classic"),
		"java-modern":  append(java[:len(java):len(java)], "--group", "java-modern", "--consumer-property", "group.protocol=consumer"),
		"librdkafka":   {"kcat", "-u", "-b", address, "-X", "auto.offset.reset=earliest", "-G", "librdkafka", "events"},
	}
}

func startConsumers(t *testing.T, address string) map[string]*nodes.Process {
	started := map[string]*nodes.Process{}
	for name, command := range consumers(address) {
		p, err := nodes.StartOther(filepath.Join(t.TempDir(), "log"), command[0], command[1:]...)
		check(t, err)
		t.Cleanup(func() { p.Signal(syscall.SIGKILL) })
		started[name] = p
	}
	return started
}

func awaitRecord(t *testing.T, processes map[string]*nodes.Process, value string) {
	t.Helper()
	for name, p := range processes {
		eventually(t, func() error {
			if out := p.Output(); !strings.Contains(out, value) {
				return fmt.Errorf("%s has not received %q:\n%s", name, value, out)
			}
			return nil
		})
	}
}

func TestOtherClientsMoveFromApacheKafkaWithoutAuthorizer(t *testing.T) {
	const source, target = "127.0.0.1:9092", "127.0.1.1:9092"
	prepareKafka(t)
	kafka(t, "start", "-n", "1", "-c", "offsets.topic.num.partitions=5", "-c", "transaction.state.log.num.partitions=5")
	m := &migration{source: newCluster(t, source, kgo.ClientID("test"))}
	m.trine, m.target = startTrine(t, "127.0.1.1", 1)
	m.source.createTopic(t, "events", 1)
	m.source.createTopic(t, "unfinished", 1)
	m.expect(t, true, "echo record-1 | kcat -P -t events -b "+source)
	old := startConsumers(t, source)
	awaitRecord(t, old, "record-1")
	m.expect(t, true, "TRINE_FROM_PASSWORD= trine link create "+linkName+" --from kafka://"+source)
	m.awaitStatus(t, "ready true", "the source has no authorizer", "java-classic: has members", "java-modern: has members", "librdkafka: has members")

	moved := startConsumers(t, target)
	m.expect(t, true, "echo record-2 | "+kafkaScript+" tool console-producer --topic events --bootstrap-server "+target)
	m.expect(t, true, "seq 15000 | kcat -P -t events -X batch.num.messages=10 -b "+target+" && echo record-3 | kcat -P -t events -b "+target)
	awaitRecord(t, old, "record-3")
	time.Sleep(70 * time.Second) // the clients must keep waiting beyond their default.api.timeout.ms
	for _, p := range old {
		p.Signal(syscall.SIGTERM)
		_ = p.Wait(limited(t)) // a JVM reports the signal
	}
	m.expect(t, true, "echo record-4 | kcat -P -t events -b "+target)
	awaitRecord(t, moved, "record-4")
	for name, p := range moved {
		if out := p.Output(); strings.Count(out, "record-") != 1 {
			t.Errorf("%s has received records twice:\n%.2000s", name, out)
		}
	}

	m.expect(t, true, cutover+"--topic events --dry-run --force", "will not change the source", "has no authorizer")
	m.succeed(t, cutover+"--topic events")
	m.expect(t, true, "echo record-5 | kcat -P -t events -b "+target+" && echo stray | kcat -P -t events -b "+source)
	awaitRecord(t, moved, "record-5")
	m.awaitStatus(t, `error: topic "events" was written to on the source after its cutover`)

	open := m.source.client(t, kgo.TransactionalID("open"), kgo.TransactionTimeout(10*time.Minute))
	check(t, open.BeginTransaction())
	produce(t, open, "unfinished", 1)
	m.awaitCopy(t, "unfinished")
	m.expect(t, true, "trine link delete "+linkName+" --force --yes")
	kafka(t, "tool", "transactions", "--bootstrap-server", target, "abort", "--topic", "unfinished", "--partition", "0", "--start-offset", "0")
	if log := m.target.read(t, "unfinished", kgo.ReadCommitted()); log[position{0, 0}] != nil {
		t.Errorf("the record of the aborted transaction is visible")
	}
}
