package clients

import (
	"errors"
	"strings"
	"testing"

	"github.com/IBM/sarama"
)

// TestSarama010CreatesAndDeletesTopics uses request versions that ApiVersions does not list, as Kafka 4 removed them.
func TestSarama010CreatesAndDeletesTopics(t *testing.T) {
	for _, version := range []sarama.KafkaVersion{sarama.V0_10_1_0, sarama.V0_10_2_0} {
		cfg := sarama.NewConfig()
		cfg.Version = version
		admin, err := sarama.NewClusterAdmin(strings.Split(addresses("9092", 0), ","), cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer admin.Close()
		topic, detail := "sarama-"+version.String(), &sarama.TopicDetail{NumPartitions: 1, ReplicationFactor: 3}
		if err := admin.CreateTopic(topic, detail, false); err != nil {
			t.Fatalf("create %s: %v", topic, err)
		}
		if err := admin.CreateTopic(topic, detail, false); !errors.Is(err, sarama.ErrTopicAlreadyExists) {
			t.Errorf("create %s again: got %v, want %v", topic, err, sarama.ErrTopicAlreadyExists)
		}
		if err := admin.DeleteTopic(topic); err != nil {
			t.Errorf("delete %s: %v", topic, err)
		}
	}
}
