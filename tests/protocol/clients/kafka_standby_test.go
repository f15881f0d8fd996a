//go:build full

package clients

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/migration/standby/site"
)

// TestKafkaClientsFollowThePrimary configures each client with the address of one site only. The writers know the
// standby, and the readers know the site that stops being the primary while they read.
func TestKafkaClientsFollowThePrimary(t *testing.T) {
	const n = 50
	all := []client{
		{"franz-go", func(addresses, stream, by string, n int) error { return franzWrite(addresses, stream, by, n) }, franzRead},
		other("java", slices.Insert(javaCommand("KafkaClient.java"), 1, "-Dclient.metadata.recovery.strategy=none")),
		other("confluent", pythonCommand("confluent.py")),
		other("kafka-python", pythonCommand("kafka_python.py")),
	}
	east, west := site.Start(t, site.Options{Nodes: 1}), site.Start(t, site.Options{Nodes: 1})
	for _, c := range all {
		east.Run(t, "topic", "create", c.name)
		east.Run(t, "topic", "create", c.name+"-later")
	}
	west.Follow(t, east)
	awaitReferral(t, west, east)
	each := func(running *sync.WaitGroup, do func(c client) error) {
		for _, c := range all {
			running.Go(func() {
				if err := do(c); err != nil {
					t.Errorf("%s: %v", c.name, err)
				}
			})
		}
	}
	var writers, readers sync.WaitGroup
	each(&writers, func(c client) error { return c.write(west.Addresses("9092", 0), c.name, c.name, n) })
	if writers.Wait(); t.Failed() {
		return
	}
	defer readers.Wait()
	each(&readers, func(c client) error {
		read, err := c.read(east.Addresses("9092", 0), c.name, 2*n, []string{c.name, c.name + "-later"})
		if err != nil {
			return err
		}
		return check(read, n, map[string]string{c.name: c.name, c.name + "-later": c.name})
	})
	admin := kadm.NewClient(siteClient(t, east))
	site.Eventually(t, func() error {
		for _, c := range all {
			if groups, err := admin.DescribeGroups(t.Context(), c.name); err != nil || groups[c.name].State != "Stable" {
				return fmt.Errorf("%s is not reading: %v", c.name, err)
			}
		}
		return nil
	})
	west.Run(t, "link", "switch", site.Link)
	for _, c := range all {
		if err := franzWrite(west.Addresses("9092", 0), c.name+"-later", c.name, n); err != nil {
			t.Error(err)
		}
	}
}

func siteClient(t *testing.T, s *site.Site) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(s.Addresses("9092", 0), ",")...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func awaitReferral(t *testing.T, standby, primary *site.Site) {
	t.Helper()
	admin := kadm.NewClient(siteClient(t, standby))
	site.Eventually(t, func() error {
		m, err := admin.BrokerMetadata(t.Context())
		if err == nil && (len(m.Brokers) != 1 || m.Brokers[0].Host != primary.Hosts[0]) {
			return fmt.Errorf("the standby lists the brokers %v", m.Brokers)
		}
		return err
	})
}
