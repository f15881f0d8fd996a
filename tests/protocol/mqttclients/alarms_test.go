//go:build full

package mqttclients

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	paho3 "github.com/eclipse/paho.mqtt.golang"

	"trine/tests/support/nodes"
)

// awaitAlarm waits until the health check reports an alarm for the resource, or none if resource is empty.
func (b *broker) awaitAlarm(t *testing.T, resource string) {
	t.Helper()
	poller.Until(t, "the alarm is "+resource, func() bool {
		err := nodes.API(b.hosts[0], "GET", "guest:guest", "health/checks/local-alarms", nil, nil)
		return err == nil && resource == "" || err != nil && resource != "" && strings.Contains(err.Error(), resource)
	})
}

// startWithSmallDisk starts a cluster whose first node has a small disk. fill fills it, and returns a function that
// frees the space.
func startWithSmallDisk(t *testing.T, size int) (b *broker, servers *nodes.Servers, fill func() (free func())) {
	b = newBroker(t, newHosts(size)...)
	servers = b.prepareTrine(t, nil)
	data := servers.Node(1)
	check(t, os.MkdirAll(data, 0o750))
	nodes.Must(nodes.Mount(data, 160<<20))(t)
	t.Cleanup(func() { check(t, syscall.Unmount(data, syscall.MNT_DETACH)) })
	start(t, servers)
	return b, servers, func() func() {
		var disk syscall.Statfs_t
		check(t, syscall.Statfs(data, &disk))
		filler := filepath.Join(data, "filler")
		const left = 48 << 20 // less than a node's reserve of 64 MiB
		check(t, os.WriteFile(filler, make([]byte, int64(disk.Bavail)*disk.Bsize-left), 0o600))
		b.awaitAlarm(t, "disk")
		return func() { check(t, os.Remove(filler)) }
	}
}

func TestPublishersWaitWhileTheDiskIsFull(t *testing.T) {
	t.Parallel()
	b, _, fill := startWithSmallDisk(t, 1)
	v := b.createVhost(t, "disk")
	v.connect(t, "subscriber", persistent).subscribe(1, "a").disconnect()
	publisher := connect3(t, v.options3("tcp", "publisher"))
	publisher.publish(1, "a", "before")

	free := fill()
	pending := publisher.Publish("a", 1, false, "during")

	// Subscribers must be able to connect, because only they can empty the queues.
	subscriber := v.connect(t, "subscriber", persistent)
	subscriber.expect("before")
	equal(t, "acknowledged while the disk is full", pending.WaitTimeout(300*time.Millisecond), false)

	free()
	publisher.await(pending)
	subscriber.expect("during")
}

func TestSubscribeWithARetainedMessageSucceedsWhileTheDiskIsFull(t *testing.T) {
	t.Parallel()
	b, servers, fill := startWithSmallDisk(t, 1)
	v := b.createVhost(t, "retained")
	publisher := v.connect(t, "publisher")
	publisher.retain("status", "online")
	v.connect(t, "subscriber", persistent).subscribe(1, "level").disconnect()
	publisher.publish(1, "level", numbers(30)...)
	fill()
	servers.Nodes.Kill() // the node must also be able to load the retained messages
	start(t, servers)
	b.awaitAlarm(t, "disk")

	subscriber := v.connect(t, "subscriber", persistent).subscribe(1, "level", "status")
	var backlog, retained []string
	for range 31 {
		if m := subscriber.receive(); m.Retain {
			retained = append(retained, string(m.Payload))
		} else {
			backlog = append(backlog, string(m.Payload))
		}
	}
	equal(t, "backlog", backlog, numbers(30))
	equal(t, "retained messages", retained, []string{"online"})
}

func TestQoS0SubscriberOnAFullDiskKeepsReceiving(t *testing.T) {
	t.Parallel()
	b, _, fill := startWithSmallDisk(t, 3)
	v := b.createVhost(t, "relay")
	publisher := v.connect(t, "publisher") // on node 2
	v.nextHost()
	subscriber := v.connect(t, "subscriber").subscribe(0, "a") // on node 1

	// Messages can be lost while the subscription moves, but not afterwards.
	expectDelivery := func(when string) {
		poller.Until(t, "a message arrives "+when, func() bool {
			publisher.publish(1, "a", when)
			for len(subscriber.inbox) > 0 {
				if string(subscriber.receive().Payload) == when {
					return true
				}
			}
			return false
		})
		publisher.publish(1, "a", numbers(20)...)
		for string(subscriber.receive().Payload) == when {
		}
		subscriber.expect(numbers(20)[1:]...)
	}
	expectDelivery("before the alarm")
	fill()
	expectDelivery("during the alarm")
	v.nextHost()
	v.nextHost()
	late := v.connect(t, "late").subscribe(0, "b") // on node 1
	publisher.publish(1, "b", "new subscription")
	late.expect("new subscription")
}

// It does not run in parallel, because nodes.Watched applies to all processes that are started.
func TestPublishersWaitWhileMemoryIsLow(t *testing.T) {
	disk, unwatch := nodes.Watched()
	defer unwatch()
	b := newBroker(t, newHosts(1)...)
	start(t, b.prepareTrine(t, nil, "--memory-max", "64MiB"))
	v := b.createVhost(t, "memory")
	subscriber := v.connect(t, "subscriber", persistent).subscribe(1, "a")
	var publishers []*client3
	for range 32 {
		publishers = append(publishers, connect3(t, v.options3("tcp", "")))
	}

	const each = 8
	disk.Hang(true)
	payload, tokens := strings.Repeat("p", 128<<10), make(chan paho3.Token, each*len(publishers))
	for _, publisher := range publishers {
		go func() {
			for range each {
				tokens <- publisher.Publish("a", 1, false, payload)
			}
		}()
	}
	b.awaitAlarm(t, "memory")
	first := take(t, tokens)
	equal(t, "acknowledged while the disk hangs", first.WaitTimeout(300*time.Millisecond), false)
	tokens <- first
	disk.Hang(false)
	for range cap(tokens) {
		publishers[0].await(take(t, tokens))
		subscriber.expect(payload)
	}
}
