//go:build full

package faults

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	streamamqp "github.com/rabbitmq/rabbitmq-stream-go-client/pkg/amqp"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/message"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/stream"

	"trine/internal/service/monitor"
	"trine/tests/support/nodes"
)

const (
	eventStream   = "events"
	publisherName = "shop"
	groupName     = "billing"
)

// streamApp is an application with a deduplicating publisher and a single active consumer group. The message at offset
// n has the publishing ID n+1, and that ID as its body.
type streamApp struct {
	t *testing.T
	c *nodes.Cluster

	mu        sync.Mutex
	confirmed int64  // the highest ID
	next      int64  // the offset that the group needs next
	wrong     string // the first unexpected message
}

type groupMember struct {
	*stream.Consumer
	node   int
	active bool
	start  int64 // the offset at which it was last activated
}

var eventually = nodes.Poller{Timeout: time.Minute, Interval: 20 * time.Millisecond}.Eventually

// await waits until check, which runs with the lock held, returns what is wanted.
func (a *streamApp) await(what string, want any, check func() any) {
	a.t.Helper()
	eventually(a.t, func() error {
		a.mu.Lock()
		defer a.mu.Unlock()
		if got := check(); fmt.Sprint(got) != fmt.Sprint(want) {
			return fmt.Errorf("%s: got %v, want %v", what, got, want)
		}
		return nil
	})
}

func (a *streamApp) connect(node int) (env *stream.Environment) {
	a.t.Helper()
	eventually(a.t, func() (err error) {
		env, err = stream.NewEnvironment(stream.NewEnvironmentOptions().SetHost(a.c.Hosts[node-1]).SetRPCTimeout(time.Minute))
		return err
	})
	a.t.Cleanup(func() { env.Close() })
	return env
}

// publish sends the IDs from first to last on a new connection, and does not wait for their confirms. fault runs
// while half of them are still to be sent.
func (a *streamApp) publish(env *stream.Environment, first, last int64, fault func()) {
	a.t.Helper()
	var p *stream.Producer
	eventually(a.t, func() (err error) {
		p, err = env.NewProducer(eventStream, stream.NewProducerOptions().SetProducerName(publisherName).SetConfirmationTimeOut(time.Minute))
		return err
	})
	confirms := p.NotifyPublishConfirmation()
	go func() { // ends when the producer closes
		for all := range confirms {
			a.mu.Lock()
			for _, c := range all {
				if c.IsConfirmed() {
					a.confirmed = max(a.confirmed, c.GetPublishingId())
				}
			}
			a.mu.Unlock()
		}
	}()
	var all []message.StreamMessage
	for id := first; id <= last; id++ {
		m := streamamqp.NewMessage(fmt.Append(nil, id))
		m.SetPublishingId(id)
		all = append(all, m)
	}
	half := make(chan struct{})
	go func() { // ends with the last message or the connection
		signal := sync.OnceFunc(func() { close(half) })
		defer signal()
		for batch := range slices.Chunk(all, 10) {
			if p.BatchSend(batch) != nil {
				return
			}
			if batch[0].GetPublishingId() > (first+last)/2 {
				signal()
			}
		}
	}()
	<-half
	fault()
}

// storedOffset asks the first node that responds. It returns -1 if none is stored.
func (a *streamApp) storedOffset() int64 {
	for i := 0; a.t.Context().Err() == nil; i++ {
		env, err := stream.NewEnvironment(stream.NewEnvironmentOptions().SetHost(a.c.Hosts[i%len(a.c.Hosts)]))
		if err == nil {
			offset, err := env.QueryOffset(groupName, eventStream)
			if env.Close(); err == nil {
				return offset
			} else if errors.Is(err, stream.OffsetNotFoundError) {
				break
			}
		}
		time.Sleep(20 * time.Millisecond)
	}
	return -1
}

// join adds a member to the group, on a node that the client chooses at random.
func (a *streamApp) join(env *stream.Environment, name string) *groupMember {
	a.t.Helper()
	m := &groupMember{}
	update := func(_ string, active bool) stream.OffsetSpecification {
		start := int64(0)
		if active {
			start = a.storedOffset() + 1
		}
		a.mu.Lock()
		defer a.mu.Unlock()
		m.active, m.start = active, start
		return stream.OffsetSpecification{}.Offset(start)
	}
	handle := func(c stream.ConsumerContext, got *streamamqp.Message) {
		a.mu.Lock()
		defer a.mu.Unlock()
		if offset := c.Consumer.GetOffset(); offset <= a.next && string(got.GetData()) == fmt.Sprint(offset+1) {
			a.next = max(a.next, offset+1)
		} else if a.wrong == "" {
			a.wrong = fmt.Sprintf("%s received %q at offset %d; the group needed offset %d", name, got.GetData(), offset, a.next)
		}
	}
	eventually(a.t, func() (err error) {
		m.Consumer, err = env.NewConsumer(eventStream, handle, stream.NewConsumerOptions().SetConsumerName(groupName).
			SetClientProvidedName(name).SetManualCommit().SetSingleActiveConsumer(stream.NewSingleActiveConsumer(update)))
		return err
	})
	return m
}

// joinFollowers adds one member on each follower. It creates many, and closes all but the oldest on each node.
func (a *streamApp) joinFollowers(env *stream.Environment) (kept []*groupMember) {
	a.t.Helper()
	for round := 0; len(kept) < 2; round++ {
		candidates := map[string]*groupMember{}
		for i := range 12 {
			name := fmt.Sprintf("member-%d-%02d", round, i)
			candidates[name] = a.join(env, name)
		}
		var clients struct{ Items []monitor.Client }
		eventually(a.t, func() error {
			err := a.c.API("GET", "guest:guest", fmt.Sprintf("trine/v1/clients?name=member-%d-", round), "", &clients)
			if err == nil && len(clients.Items) != len(candidates) {
				err = fmt.Errorf("%d of %d connections are listed", len(clients.Items), len(candidates))
			}
			return err
		})
		for _, c := range clients.Items {
			m := candidates[c.Name]
			if m.node = int(c.Node); len(kept) == 0 || len(kept) == 1 && m.node != kept[0].node {
				kept = append(kept, m)
			} else {
				m.Close()
			}
		}
	}
	return kept
}

// complete sends all IDs up to last, like an application that has lost track of its confirms, and waits until they are
// confirmed and consumed.
func (a *streamApp) complete(env *stream.Environment, last int64) {
	a.t.Helper()
	var sent time.Time
	eventually(a.t, func() error {
		if time.Since(sent) > 10*time.Second { // the server may have ended the publisher
			a.publish(env, 1, last, func() {})
			sent = time.Now()
		}
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.confirmed != last || a.next != last || a.wrong != "" {
			return fmt.Errorf("of %d messages, %d are confirmed and %d consumed; %s", last, a.confirmed, a.next, a.wrong)
		}
		return nil
	})
	if id, err := env.QuerySequence(publisherName, eventStream); id != last || err != nil {
		a.t.Fatalf("the highest ID is %d (error %v), want %d", id, err, last)
	}
}

func TestStreamDeduplicationOffsetsAndGroupsSurviveFailures(t *testing.T) {
	c := devWithDefaultTimeout(t, 3)
	c.SetFailureTimeout(t, 8*time.Second) // outlasts a stall of the machine; the last step waits this long
	a := &streamApp{t: t, c: c}
	env := a.connect(1)
	eventually(a.t, func() error { return env.DeclareStream(eventStream, nil) })
	c.Until(t, 1, c.Whole)
	members := a.joinFollowers(env)
	leader := 1 + 2 + 3 - members[0].node - members[1].node
	activeMembers := func() any {
		return len(slices.DeleteFunc(slices.Clone(members), func(m *groupMember) bool { return !m.active }))
	}
	a.await("active members", 1, activeMembers)
	a.complete(env, 500)
	if err := env.StoreOffset(groupName, eventStream, 399); err != nil {
		t.Fatal(err)
	}
	a.await("stored offset", 399, func() any { return a.storedOffset() })

	t.Log("killing the leader while messages are in flight")
	survivor := a.connect(members[0].node)
	a.publish(env, 501, 5000, func() { c.Do(t, "kill", leader) })
	a.complete(survivor, 5000)
	a.await("active members", 1, activeMembers)
	c.Do(t, "start", leader)
	c.Until(t, members[0].node, c.Whole)

	t.Log("killing the active member's node")
	a.await("active members", 1, func() any {
		if members[1].active {
			slices.Reverse(members)
		}
		return activeMembers()
	})
	successor := members[1]
	survivor = a.connect(successor.node)
	c.Do(t, "kill", members[0].node)
	a.await("the successor's state and offset", []any{true, 400}, func() any { return []any{successor.active, successor.start} })
	a.complete(survivor, 5500)

	t.Log("cutting off the last member's node")
	c.Do(t, "pause", leader)
	a.await("active without a majority", false, func() any { return successor.active })
	c.Do(t, "resume", leader)
	survivor = a.connect(successor.node)
	a.join(survivor, "standby") // in case the node has disconnected its clients meanwhile
	a.complete(survivor, 6000)
}
