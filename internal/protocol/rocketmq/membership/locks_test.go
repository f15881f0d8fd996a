package membership_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/membership"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

func TestLockLastsAMinuteAfterTheTimeStepped(t *testing.T) {
	for _, step := range []time.Duration{-time.Hour, time.Hour} {
		s := Simulate(t, Options{})
		r := s.Dial(t)
		wantLocked(r, "a", "0", "0")
		s.Broker.StepClock(step)
		wantLocked(r, "b", "0", "")
		s.Sim.Advance(time.Minute)
		wantLocked(r, "b", "0", "0")
	}
}

func TestAbandonedLocksLeaveTheMetadata(t *testing.T) {
	s := Simulate(t, Options{})
	r := s.Dial(t)
	storedAfter := func(minutes int) bool {
		for range minutes {
			s.Sim.Advance(time.Minute)
		}
		_, stored := s.Broker.Cluster().Get(membership.LockPrefix + "cg")
		return stored
	}
	for range 2 {
		wantLocked(r, "a", "0", "0")
		Equal(t, "stored 9 minutes after a renewal", storedAfter(9), true)
	}
	Equal(t, "stored after 11 minutes", storedAfter(2), false)
	Equal(t, "tracked documents", s.Members.Locks.TrackedDocuments(), 0)
}

// lineCounter counts the lines of a log that contain a text.
type lineCounter struct {
	text  string
	count atomic.Int32
}

func (c *lineCounter) Write(line []byte) (int, error) {
	if strings.Contains(string(line), c.text) {
		c.count.Add(1)
	}
	return len(line), nil
}

func TestUndecodableLocksAreLoggedAndGrantNothingUntilTheyExpire(t *testing.T) {
	logged := &lineCounter{text: "failed to decode queue locks"}
	s := Simulate(t, Options{Log: slog.New(slog.NewTextHandler(logged, nil))})
	store := func(value string) {
		s.Broker.Cluster().Put([]core.Change{{Key: membership.LockPrefix + "cg", Value: []byte(value)}}, func(core.Revision, error) {})
		s.Broker.Idle()
	}
	r := s.Dial(t)
	lock := func() wire.Command {
		return r.Ask(wire.LockQueues, nil, `{"consumerGroup":"cg","clientId":"a","mqSet":[{"topic":"t","brokerName":"broker-1","queueId":0}]}`)
	}
	const halfLifetime = membership.LockLifetimeMs / 2 * time.Millisecond

	store(`{"locks":[1]}`)
	WantCode(t, lock(), wire.SystemError)
	s.Broker.Advance(halfLifetime)
	WantCode(t, lock(), wire.SystemError)
	if n := logged.count.Load(); n != 1 {
		t.Errorf("one revision was logged %d times", n)
	}

	store(`{"locks":[2]}`) // the owner has renewed its lock
	WantCode(t, lock(), wire.SystemError)
	s.Broker.Advance(halfLifetime)
	WantCode(t, lock(), wire.SystemError)

	s.Broker.Advance(halfLifetime)
	granted := lock()
	if WantCode(t, granted, wire.Success); !strings.Contains(string(granted.Body), "broker-1") {
		t.Errorf("after all locks have expired: got %s", granted.Body)
	}
}

// lockRequest returns the body for some queues of the topic t, each of which is a digit.
func lockRequest(client, queues string) string {
	b := membership.LockRequest{Group: "cg", Client: client}
	for _, id := range queues {
		b.Queues = append(b.Queues, membership.QueueID{Topic: "t", Broker: "broker-1", ID: int(id - '0')})
	}
	return string(wire.Encode(&b))
}

func wantLocked(r *Client, client, queues, want string) {
	r.T.Helper()
	var body struct{ LockOKMQSet []membership.QueueID }
	c := r.Ask(wire.LockQueues, nil, lockRequest(client, queues))
	Equal(r.T, "code and error", []any{c.Code, json.Unmarshal(c.Body, &body)}, []any{wire.Success, nil})
	got := ""
	for _, q := range body.LockOKMQSet {
		got += strconv.Itoa(q.ID)
	}
	Equal(r.T, "queues of "+client, got, want)
}

func TestLockLastsAMinuteAndIsWrittenAgainAfter25Seconds(t *testing.T) {
	s := Simulate(t, Options{})
	r := s.Dial(t)
	stored := func(want map[string]core.Stamp) { // the age of each client's oldest lock
		t.Helper()
		d := s.Members.Locks.Read("cg")
		got := map[string]core.Stamp{}
		for _, l := range d.Locks {
			got[l.Client] = max(got[l.Client], s.Broker.Now().Wall-l.At)
		}
		Equal(t, "locks", got, want)
	}
	wantLocked(r, "a", "201", "012")
	wantLocked(r, "b", "23", "3")
	s.Sim.Advance(24_999 * time.Millisecond)
	wantLocked(r, "b", "3", "3")
	stored(map[string]core.Stamp{"a": 24_999, "b": 24_999})
	s.Sim.Advance(time.Millisecond)
	wantLocked(r, "b", "3", "3")
	stored(map[string]core.Stamp{"a": 25_000, "b": 0})
	before, _ := s.Broker.Cluster().Get(membership.LockPrefix + "cg")
	wantLocked(r, "b", "3", "3")
	WantCode(t, r.Ask(wire.UnlockQueues, nil, lockRequest("b", "09")), wire.Success)
	after, _ := s.Broker.Cluster().Get(membership.LockPrefix + "cg")
	Equal(t, "document after requests that change nothing", after, before)

	s.Sim.Advance(34_999 * time.Millisecond)
	wantLocked(r, "b", "0", "")
	Equal(t, "holders", s.Members.Locks.Holders("cg", s.Broker.Now().Wall), map[string]bool{"a": true, "b": true})
	s.Sim.Advance(time.Millisecond)
	Equal(t, "holders", s.Members.Locks.Holders("cg", s.Broker.Now().Wall), map[string]bool{"b": true})
	Equal(t, "ordered", []bool{s.Members.Locks.Orderly("cg", s.Broker.Now().Wall), s.Members.Locks.Orderly("other", 0)}, []bool{true, false})
	wantLocked(r, "b", "0", "0")

	s.Sim.Advance(9 * time.Minute) // locks are deleted after ten minutes
	Equal(t, "response", string(r.Ask(wire.UnlockQueues, nil, lockRequest("b", "0")).Body), "")
	stored(map[string]core.Stamp{"a": 600_000, "b": 575_000})
	s.Sim.Advance(time.Millisecond)
	r.Send(wire.UnlockQueues, wire.FlagOneway, nil, lockRequest("b", "3"))
	_, exists := s.Broker.Cluster().Get(membership.LockPrefix + "cg")
	Equal(t, "an empty document exists", exists, false)

	storeLock(s, "a", s.Broker.Now().Wall+1) // by a node whose clock is ahead
	r.Send(wire.LockQueues, wire.FlagOneway, nil, lockRequest("a", "0"))
	stored(map[string]core.Stamp{"a": 0})
	d := s.Members.Locks.Read("cg")
	Equal(t, "locks and responses", []any{slices.Collect(maps.Values(d.Locks)), r.Pipe().Readable()}, []any{[]membership.Lock{{Client: "a", At: s.Broker.Now().Wall}}, false})
}

func storeLock(s *Server, client string, at core.Stamp) {
	queue := membership.QueueID{Topic: "t", Broker: "broker-1"}
	d := membership.LockDocument{Locks: map[string]membership.Lock{queue.Key(): {Client: client, At: at}}}
	s.Change(core.Change{Key: membership.LockPrefix + "cg", Value: wire.Encode(&d)})
}

func TestLockIsGrantedOnlyOnceItIsStored(t *testing.T) {
	s := Simulate(t, Options{})
	r := s.Dial(t)
	for _, body := range []string{`{"consumerGroup":"cg","clientId":"a","mqSet":1}`, `{"consumerGroup":"cg"}`, `{"clientId":"a"}`} {
		WantCode(t, r.Ask(wire.LockQueues, nil, body), wire.SystemError)
	}
	s.Sim.SyncFails.Store(true)
	WantCode(t, r.Ask(wire.LockQueues, nil, lockRequest("a", "0")), wire.SystemError)
	s.Sim.SyncFails.Store(false)
	for _, c := range []struct {
		kind           core.Kind
		failures, code int
	}{{core.Unavailable, 1, wire.SystemError}, {core.Conflict, 50, wire.Success}} {
		s.Broker.Fail(func(verb, name string) error {
			if c.failures--; c.failures < 0 {
				return nil
			}
			return core.Fail(verb, c.kind, "injected")
		})
		WantCode(t, r.Ask(wire.LockQueues, nil, lockRequest("a", "0")), c.code)
	}
}

func TestPullIsRefusedOnlyWhileAnotherClientHoldsADoubtfulLock(t *testing.T) {
	s := Simulate(t, Options{})
	now := s.Broker.Now().Wall
	for _, c := range []struct {
		locksAs, holder string
		age, doubted    core.Stamp
		want            bool
	}{{"a", "b", membership.LockLifetimeMs - 1, 1, true}, {"a", "b", membership.LockLifetimeMs, 1, false}, {"a", "b", 0, 0, false}, {"a", "a", 0, 1, false}, {"", "b", 0, 1, false}} {
		storeLock(s, c.holder, now-c.age)
		session := s.Members.LockSession(c.locksAs, now+c.doubted)
		Equal(t, fmt.Sprint(c), session.LostLock("cg", &topology.Queue{Topic: "t", Group: "broker-1"}, now), c.want)
	}
}
