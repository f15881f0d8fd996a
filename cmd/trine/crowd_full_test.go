//go:build full

package main

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestLargeMessagesFitIntoASmallContainer: publishers of 16 MB and senders of 4 MB come at once to a node
// with 512 MB. It lives, serves another client, and has all that it confirmed.
func TestLargeMessagesFitIntoASmallContainer(t *testing.T) {
	const memory = 512 << 20
	p := startIn(t, inContainer(t, memory), "127.0.62.7")
	ctx, cancel := context.WithTimeout(t.Context(), crowdMax)
	defer cancel()
	go p.watch(ctx, cancel) // ends with ctx
	var published, sent confirmed
	var clients sync.WaitGroup
	large := make([]byte, 16<<20)
	for i := range crowd(10) {
		clients.Go(func() { p.publish(t, ctx, fmt.Sprint(i), large, &published) })
	}
	for i := range crowd(15) {
		clients.Go(func() { p.send(t, ctx, fmt.Sprint(i), large[:4<<20-1000], &sent) })
	}
	done := make(chan struct{})
	go func() { clients.Wait(); close(done) }() // awaited by what follows
	other, err := kgo.NewClient(kgo.SeedBrokers(p.at["kafka"]), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	for served := 0; ; served++ {
		if err := other.ProduceSync(ctx, &kgo.Record{Topic: "other", Value: []byte("x")}).FirstErr(); err != nil {
			t.Errorf("another client is not served: %v", err)
			break
		}
		select {
		case <-done:
		case <-time.After(50 * time.Millisecond):
			continue
		}
		t.Logf("another client was served %d times meanwhile", served+1)
		break
	}
	<-done
	peak := p.peakBytes(t)
	if t.Logf("it needed %d MiB at the most", peak>>20); peak > memory {
		t.Error("that is more than there is")
	}
	published.lacks(t, "message", p.fetchAll(t, "crowd", len(published.ids)))
	sent.lacks(t, "message", p.pullAll(t, ctx, "crowd"))
}

// TestIdleClientsLeaveFilesToTheDisk: more clients connect and stay than the node may have files open.
// A producer goes on, though each new segment of its log is another file.
func TestIdleClientsLeaveFilesToTheDisk(t *testing.T) {
	p := startIn(t, []string{"sh", "-c", `ulimit -n 300 && exec "$0" "$@"`}, "127.0.62.8")
	k, err := kgo.NewClient(kgo.SeedBrokers(p.at["kafka"]), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	ctx, cancel := context.WithTimeout(t.Context(), crowdMax)
	defer cancel()
	produce := func(n int) {
		t.Helper()
		for range n {
			if err := k.ProduceSync(ctx, &kgo.Record{Topic: "busy", Value: noise(1, 900<<10)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	produce(1)
	hello := map[string][]byte{"amqp": []byte("AMQP\x00\x00\x09\x01"), "kafka": kafkaRequest(18, 0), "broker": nil,
		"http": []byte("GET /livez HTTP/1.1\r\nHost: x\r\n\r\n"), "listen": nil}
	for i := range 400 {
		for _, flag := range []string{"amqp", "kafka", "broker", "http", "listen"}[i%5:][:1] {
			c, err := net.DialTimeout("tcp", p.at[flag], 10*time.Second)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			_, _ = c.Write(hello[flag]) // it may be refused
		}
	}
	produce(90) // a segment has 64 MiB
	if n := bytes.Count([]byte(p.log()), []byte("connections refused")); n == 0 || n > 20 {
		t.Errorf("the log says %d times that clients are refused", n)
	}
	r, err := http.Get("http://" + p.at["http"] + "/readyz")
	if err != nil || r.StatusCode != http.StatusOK {
		t.Fatalf("it is not ready: %+v, %v", r, err)
	}
	r.Body.Close()
}
