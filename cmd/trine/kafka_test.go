package main

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestEachKafkaListenerTellsItsOwnAddress: those inside a container's network and those outside reach it by
// other names.
func TestEachKafkaListenerTellsItsOwnAddress(t *testing.T) {
	startOn(t, "127.0.72.1", "--kafka-listeners", "OUTSIDE://127.0.72.1:29092,HERE://127.0.72.1:39092",
		"--kafka-advertised-listeners", "PLAINTEXT://broker:9092,OUTSIDE://example.org:19092")
	for at, want := range map[string]string{"127.0.72.1:9092": "broker:9092", "127.0.72.1:29092": "example.org:19092",
		"127.0.72.1:39092": "127.0.72.1:39092"} {
		client, err := kgo.NewClient(kgo.SeedBrokers(at))
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		m, err := kadm.NewClient(client).BrokerMetadata(ctx)
		cancel()
		client.Close()
		if err != nil {
			t.Fatalf("%s: %v", at, err)
		}
		if len(m.Brokers) != 1 || m.Brokers[0].Host+":"+strconv.Itoa(int(m.Brokers[0].Port)) != want {
			t.Errorf("clients of %s are told %v, should be %s", at, m.Brokers, want)
		}
	}
}

// TestTopicsTakeTheirNodesSettings, by the names that they have in server.properties.
func TestTopicsTakeTheirNodesSettings(t *testing.T) {
	p := startOn(t, "127.0.65.9", "--kafka-settings", "log.retention.hours=48,message.max.bytes=5000")
	cl, err := kgo.NewClient(kgo.SeedBrokers(p.at["kafka"]), kgo.AllowAutoTopicCreation(),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("x")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	err = cl.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: make([]byte, 6000)}).FirstErr()
	if !errors.Is(err, kerr.MessageTooLarge) {
		t.Errorf("a record above message.max.bytes: %v", err)
	}
	all, err := kadm.NewClient(cl).DescribeTopicConfigs(ctx, "orders")
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for _, c := range all[0].Configs {
		got[c.Key] = c.MaybeValue()
	}
	if got["retention.ms"] != "172800000" || got["max.message.bytes"] != "5000" {
		t.Errorf("retention.ms is %s, max.message.bytes %s", got["retention.ms"], got["max.message.bytes"])
	}
}
