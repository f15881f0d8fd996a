//go:build full

package kafkamigration

import (
	"crypto/x509/pkix"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/server/certtest"
	"trine/tests/support/nodes"
)

func startNode(t *testing.T, host string, flags ...string) *cluster {
	nodes.Serve(t, patience, []string{host}, flags...)
	return newCluster(t, host+":9092", guest())
}

func TestLinkObeysTheOutboundSettings(t *testing.T) {
	ca := certtest.NewAuthority(t, "test")
	cert, key := ca.Sign(2, pkix.Name{CommonName: "source"}, "127.0.2.1")
	m := &migration{trine: &nodes.Cluster{Hosts: []string{"127.0.3.1"}}}
	m.source = startNode(t, "127.0.2.1", "--kafka-tls", "127.0.2.1:9093", "--tls-cert", cert, "--tls-key", key,
		"--kafka-listeners", "OTHER://127.0.2.1:9094", "--kafka-advertised-listeners", "OTHER://127.0.2.2:9094")
	m.target = startNode(t, "127.0.3.1", "--outbound-hosts", "127.0.2.1", "--outbound-rate-max", "1KiB", "--kafka-auto-create=false")
	m.source.prepareSource(t)
	m.source.createTopic(t, "app-selected", 1)
	m.source.createTopic(t, "app-other", 1)
	producer := m.source.client(t, as("app"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	produce(t, producer, "app-selected", 1)

	m.expect(t, false, createLink+"kafka://127.0.2.2:9094", "not allowed by --outbound-hosts")
	m.expect(t, true, createLink+"kafka://127.0.2.1:9094 --topic '*-selected'")
	m.awaitStatus(t, "127.0.2.2:9094 (address 127.0.2.2) is not allowed by --outbound-hosts")

	update := "trine link update " + linkName + " --from kafka+tls://127.0.2.1:9093 "
	m.expect(t, false, "TRINE_FROM_PASSWORD= "+update, "requires --from-user and the password")
	m.expect(t, false, update+"--from-user link", "signed by an unknown authority")
	m.expect(t, true, update+"--from-user link --from-ca "+ca.File)
	produce(t, m.target.client(t), "app-selected", 1)
	m.checkCopy(t, "app-selected")
	m.awaitStatus(t, "ready true")
	topics, err := m.target.admin.ListTopics(limited(t), "app-other")
	if check(t, err); !errors.Is(topics["app-other"].Err, kerr.UnknownTopicOrPartition) {
		t.Errorf("a topic outside the selection was copied: %v", topics)
	}
	if acls := m.target.acls(t); strings.Contains(acls, "TOPIC PREFIXED") || strings.Contains(acls, "TOPIC LITERAL *") {
		t.Errorf("ACLs for topics outside the selection were copied:\n%s", acls)
	}

	// This record uses up the rate limit for several minutes.
	check(t, producer.ProduceSync(limited(t), &kgo.Record{Topic: "app-selected", Value: make([]byte, 500<<10)}).FirstErr())
	m.awaitCopy(t, "app-selected")
	produce(t, producer, "app-selected", 1)
	time.Sleep(time.Second)
	if n := len(m.target.read(t, "app-selected", kgo.ReadUncommitted())); n != 3 {
		t.Errorf("got %d records, want 3", n)
	}
}
