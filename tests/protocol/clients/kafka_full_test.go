//go:build full

package clients

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestKafkaClientsReadWhatEachOtherWrote(t *testing.T) {
	all := []client{
		{"franz-go", func(addresses, stream, by string, n int) error {
			return franzWrite(addresses, stream, by, n)
		}, franzRead},
		{"kcat", kcatWrite, kcatRead},
		other("java", javaCommand("KafkaClient.java")),
		other("kafka-python", pythonCommand("kafka_python.py")),
		other("confluent", pythonCommand("confluent.py")),
	}
	for _, mode := range []string{"in-sync", "majority"} {
		t.Run(mode, func(t *testing.T) {
			prefix := "clients-" + mode + "-"
			for _, c := range all {
				createTopic(t, prefix+c.name, mode)
			}
			everyoneReadsEveryone(t, "9092", prefix, 1000, all)
		})
	}
}

// TestKafkaClientsOfOldReadWhatEachOtherWrote has clients speak as they did to Kafka 0.9, when
// messages were no batches yet, beside one that speaks as today.
func TestKafkaClientsOfOldReadWhatEachOtherWrote(t *testing.T) {
	old := func(program string) []string { return append([]string{"env", "OLD=1"}, pythonCommand(program)...) }
	all := []client{
		{"franz-go", func(addresses, stream, by string, n int) error {
			return franzWrite(addresses, stream, by, n, kgo.ProducerBatchCompression(kgo.ZstdCompression()))
		}, franzRead},
		other("kafka-python", old("kafka_python.py")),
		other("confluent", old("confluent.py")),
	}
	for _, c := range all {
		createTopic(t, "old-"+c.name, "in-sync")
	}
	everyoneReadsEveryone(t, "9092", "old-", 1000, all)
}

// TestKafkaClientsReadInGroupsOfTheConsumerProtocol has the server assign the partitions.
func TestKafkaClientsReadInGroupsOfTheConsumerProtocol(t *testing.T) {
	all := []client{
		{"franz-go", func(addresses, stream, by string, n int) error {
			return franzWrite(addresses, stream, by, n)
		}, func(addresses, group string, n int, streams []string) ([]message, error) {
			return franzReadBy(addresses, group, n, streams, kgo.ServerSideBalancer())
		}},
		other("java", slices.Insert(javaCommand("KafkaClient.java"), 1, "-Dclient.group.protocol=consumer")),
		other("confluent", append([]string{"env", "GROUP_PROTOCOL=consumer"}, pythonCommand("confluent.py")...)),
	}
	const prefix = "consumer-protocol-"
	for _, c := range all {
		createTopic(t, prefix+c.name, "in-sync")
	}
	everyoneReadsEveryone(t, "9092", prefix, 1000, all)
	cl, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(addresses("9092", 1), ",")...))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	for _, c := range all {
		name := prefix + "by-" + c.name
		groups, err := kadm.NewClient(cl).ListGroupsByType(t.Context(), []string{"consumer"})
		if _, listed := groups[name]; err != nil || !listed {
			t.Errorf("%s is no consumer group: %v", name, err)
		}
		if _, err := kadm.NewClient(cl).DeleteGroup(t.Context(), name); err != nil {
			t.Errorf("delete %s: %v", name, err)
		}
	}
}

// TestKafkaClientsReadInShareGroups has members settle the messages one by one.
func TestKafkaClientsReadInShareGroups(t *testing.T) {
	all := []client{
		{"franz-go", func(addresses, stream, by string, n int) error {
			return franzWrite(addresses, stream, by, n)
		}, franzReadShared},
		other("java", slices.Insert(javaCommand("KafkaClient.java"), 1, "-Dshare=true")),
		other("confluent", append([]string{"env", "GROUP_PROTOCOL=share"}, pythonCommand("confluent.py")...)),
	}
	const prefix, n = "share-groups-", 1000
	cl, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(addresses("9092", 1), ",")...))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	for _, c := range all {
		createTopic(t, prefix+c.name, "in-sync")
		sharedFromTheStart(t, cl, prefix+"by-"+c.name)
	}
	everyoneReadsEveryone(t, "9092", prefix, n, all)
	adm := kadm.NewClient(cl)
	for _, c := range all {
		name := prefix + "by-" + c.name
		groups, err := adm.DescribeShareGroupOffsets(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		settled := int64(0)
		for _, parts := range groups[name].Offsets {
			for _, p := range parts {
				settled += p.StartOffset
			}
		}
		if settled != int64(n*len(all)) {
			t.Errorf("%s settled %d messages, not %d", name, settled, n*len(all))
		}
		if _, err := adm.DeleteGroup(t.Context(), name); err != nil {
			t.Errorf("delete %s: %v", name, err)
		}
	}
}

// TestKafkaClientsWriteToTopicsThatCreateThemselves lets each client name a topic that nobody
// made: it gets three copies, of which two must be in sync, and everyone reads it.
func TestKafkaClientsWriteToTopicsThatCreateThemselves(t *testing.T) {
	all := []client{
		{"franz-go", func(addresses, stream, by string, n int) error {
			return franzWrite(addresses, stream, by, n, kgo.AllowAutoTopicCreation())
		}, franzRead},
		{"kcat", kcatWrite, kcatRead},
		other("java", javaCommand("KafkaClient.java")),
		other("kafka-python", pythonCommand("kafka_python.py")),
		other("confluent", pythonCommand("confluent.py")),
	}
	everyoneReadsEveryone(t, "9092", "made-by-itself-", 100, all)
	cl, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(addresses("9092", 1), ",")...))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	for _, c := range all {
		copies, min := copiesOf(t, cl, "made-by-itself-"+c.name)
		if copies != 3 || min != "2" {
			t.Errorf("%s: %d copies, of which %s must be in sync; not 3 and 2", c.name, copies, min)
		}
	}
}

// TestKcatCompressesInEveryWay writes with each codec through one node and reads through another.
func TestKcatCompressesInEveryWay(t *testing.T) {
	want := lines(300)
	for _, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
		t.Run(codec, func(t *testing.T) {
			topic := "kcat-" + codec
			// A first batch of one line would not get smaller, and kcat sends that as it is.
			write := []string{"kcat", "-P", "-b", hosts[0] + ":9092", "-t", topic, "-X", "acks=all",
				"-X", "linger.ms=1000", "-X", "allow.auto.create.topics=true", "-z", codec}
			program(t, strings.Join(want, "\n")+"\n", write...)
			out := program(t, "", "kcat", "-C", "-q", "-e", "-b", hosts[2]+":9092", "-t", topic)
			if got := strings.Split(strings.TrimSuffix(out, "\n"), "\n"); !slices.Equal(got, want) {
				t.Fatalf("%d lines read of %d, or in another order", len(got), len(want))
			}
			attributes := firstBatch(t, topic).Attributes
			if now := [...]string{"none", "gzip", "snappy", "lz4", "zstd"}[attributes&7]; now != codec {
				t.Errorf("it is stored with %s", now)
			}
		})
	}
}
