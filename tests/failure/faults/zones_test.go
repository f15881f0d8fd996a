//go:build full

package faults

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/rocketclient"
	"trine/tests/support/nodes"
)

// zoneSettings returns, for each protocol, a function that creates an object with a minimum of zones.
func zoneSettings(t *testing.T, c *nodes.Cluster) map[string]func(zones int) error {
	admin := kadm.NewClient(kafka(t, c.Hosts[0]+":9092"))
	return map[string]func(int) error{
		"kafka": func(zones int) error {
			r, err := admin.CreateTopic(t.Context(), 1, 3, map[string]*string{"trine.min.zones": kadm.StringPtr(fmt.Sprint(zones))}, "zoned")
			if r.Err != nil {
				err = fmt.Errorf("%w: %s", r.Err, r.ErrMessage)
			}
			return err
		},
		"amqp": func(zones int) error {
			return c.API("PUT", "guest:guest", "policies/%2F/zones",
				fmt.Sprintf(`{"pattern":"zoned","apply-to":"quorum_queues","definition":{"trine-min-zones":%d}}`, zones), nil)
		},
		"rocketmq": func(zones int) error {
			_, err := rocketclient.Call(t.Context(), c.Hosts[0]+":10911", rocketclient.UpdateBrokerConfig, nil,
				fmt.Sprint("enableDLegerCommitLog=true\ntrineMinZones=", zones))
			return err
		},
	}
}

// zonedWriters returns, for each protocol, a function that writes one message and reports whether it was
// refused with the protocol's error for too few replicas.
func zonedWriters(t *testing.T, c *nodes.Cluster) map[string]func() (refused bool, err error) {
	ch := channel(t, c.Hosts[0])
	if _, err := ch.QueueDeclare("zoned", true, false, false, false, amqp.Table{"x-queue-type": "quorum"}); err != nil {
		t.Fatal(err)
	}
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	c.RocketTopic(t, "trades", 1, 1)
	producer := kafka(t, c.Hosts[0]+":9092", kgo.DisableIdempotentWrite(), kgo.RecordRetries(1))
	return map[string]func() (bool, error){
		"kafka": func() (bool, error) {
			err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "zoned", Value: []byte("m")}).FirstErr()
			return errors.Is(err, kerr.NotEnoughReplicas), err
		},
		"amqp": func() (bool, error) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			confirmation, err := ch.PublishWithDeferredConfirm("", "zoned", false, false, amqp.Publishing{Body: []byte("m")})
			if err != nil {
				return false, err
			}
			acked, err := confirmation.WaitContext(ctx)
			if err == nil && !acked {
				return true, errors.New("basic.nack")
			}
			return false, err
		},
		"rocketmq": func() (bool, error) {
			_, err := rocketclient.Call(t.Context(), c.Hosts[0]+":10911", rocketclient.SendMessage, rocketclient.Fields{
				"producerGroup": "p", "topic": "trades",
				"defaultTopic": "TBW102", "defaultTopicQueueNums": "1", "queueId": "0", "sysFlag": "0", "bornTimestamp": "1", "flag": "0"}, "m")
			return err != nil && strings.Contains(err.Error(), "code 14:"), err
		},
	}
}

func TestMinZonesIsEnforcedAndBackedUpForEveryProtocol(t *testing.T) {
	hosts, processes := racks(t)
	c := &nodes.Cluster{Hosts: hosts}
	c.Until(t, 1, c.Whole)
	for protocol, set := range zoneSettings(t, c) {
		if err := set(4); err == nil || !strings.Contains(err.Error(), "4 zones") {
			t.Errorf("%s: a minimum of four zones in a cluster with three: %v", protocol, err)
		}
		if err := set(3); err != nil {
			t.Fatalf("%s: %v", protocol, err)
		}
	}
	writers := zonedWriters(t, c)
	for protocol, write := range writers {
		if _, err := write(); err != nil {
			t.Fatalf("%s: %v", protocol, err)
		}
	}
	altered, err := nodes.Trine("stream", "alter", "kafka/zoned/0", "--flush", "each", "--json", "--http", hosts[0]+":15672")
	if err != nil || !strings.Contains(altered, `"min_zones": 3`) {
		t.Errorf("another change must keep the minimum: %v\n%s", err, altered)
	}
	file := filepath.Join(t.TempDir(), "backup")
	if _, err := nodes.Trine("backup", "create", file, "--http", hosts[0]+":15672"); err != nil {
		t.Fatal(err)
	}

	processes[2].Stop()
	for protocol, write := range writers {
		for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(100 * time.Millisecond) {
			refused, err := write()
			if refused {
				break
			}
			if err == nil || time.Now().After(deadline) {
				t.Fatalf("%s: a write with a zone down returned %v", protocol, err)
			}
		}
	}

	processes[0].Stop()
	processes[1].Stop()
	out, err := nodes.Trine("backup", "restore", file, "--http", dev(t, 1).Hosts[0]+":15672")
	if n := strings.Count(out, "requires 3 zones, but this cluster has 1"); err != nil || n < len(writers) {
		t.Errorf("restore into one zone: %v\n%s", err, out)
	}
}
