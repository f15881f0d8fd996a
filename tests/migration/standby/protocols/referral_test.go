//go:build full

package protocols

import (
	"errors"
	"fmt"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"trine/tests/migration/standby/site"
)

// askMetadata asks the site itself, and not a broker that it has named. Without topics, it asks for all.
func askMetadata(t *testing.T, client *kgo.Client, topics ...string) (response *kmsg.MetadataResponse) {
	t.Helper()
	request := kmsg.NewPtrMetadataRequest()
	for _, topic := range topics {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	site.Eventually(t, func() (err error) {
		response, err = request.RequestWith(timeout(t), client.SeedBrokers()[0])
		return err
	})
	return response
}

func TestStandbyRefersKafkaClientsToThePrimary(t *testing.T) {
	east, west := site.Start(t, site.Options{Nodes: 1}), site.Start(t, site.Options{Nodes: 1})
	createTopic(t, east, "public", 0)
	createTopic(t, east, "secret", 0)
	east.Feed(t, "password\n", "user", "create", "app")
	east.Run(t, "acl", "allow", "app", "--producer", "--topic", "public")
	west.Follow(t, east)

	describe := func(m *kmsg.MetadataResponse) string {
		return fmt.Sprintf("%s %+v %d %x %+v", *m.ClusterID, m.Brokers, m.ControllerID, m.Topics[0].TopicID, m.Topics[0].Partitions)
	}
	equal(t, "metadata", describe(askMetadata(t, kafka(t, west), "public")), describe(askMetadata(t, kafka(t, east), "public")))
	equal(t, "error for a missing topic", askMetadata(t, kafka(t, west), "missing").Topics[0].ErrorCode, kerr.UnknownTopicOrPartition.Code)
	app := kafka(t, west, kgo.SASL(scram.Auth{User: "app", Pass: "password"}.AsSha256Mechanism()))
	if visible := askMetadata(t, app).Topics; len(visible) != 1 || *visible[0].Topic != "public" {
		t.Errorf("the user sees %d topics, want only the one that it may describe", len(visible))
	}
	equal(t, "error for another topic", askMetadata(t, app, "secret").Topics[0].ErrorCode, kerr.TopicAuthorizationFailed.Code)
	if _, err := kmsg.NewPtrListGroupsRequest().RequestWith(timeout(t), kafka(t, west).SeedBrokers()[0]); err == nil {
		t.Error("the standby has answered another request than Metadata")
	}
	produce(t, kafka(t, west, kgo.AllowAutoTopicCreation()), "created", "by the primary")

	// The producer knows only the former primary, and finds the new one when the former is fenced.
	producer := kafka(t, east)
	produce(t, producer, "public", "before")
	west.AwaitCopied(t)
	west.Run(t, "link", "promote", site.Link, "--force", "--yes")
	east.AwaitPhase(t, "fenced")
	produce(t, producer, "public", "after")
	_, values := poll(t, kafka(t, west, kgo.ConsumeTopics("public")), 2)
	equal(t, "records", values, []string{"before", "after"})

	west.Kill()
	site.Eventually(t, func() error {
		conn, err := net.Dial("tcp", east.Addresses("9092", 0))
		if err == nil {
			defer conn.Close()
			_ = conn.SetReadDeadline(time.Now().Add(time.Second))
			_, err = conn.Read(make([]byte, 1))
		}
		if !errors.Is(err, syscall.ECONNRESET) {
			return fmt.Errorf("got %v, want a reset while the primary is unreachable", err)
		}
		return nil
	})
}
