package rocketmq

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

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
	s := simulate(t, Options{Log: slog.New(slog.NewTextHandler(logged, nil))})
	store := func(value string) {
		s.broker.Cluster().Put([]core.Change{{Key: lockPrefix + "cg", Value: []byte(value)}}, func(core.Revision, error) {})
		s.broker.Idle()
	}
	r := s.raw(t)
	lock := func() wire.Command {
		return r.ask(wire.LockQueues, nil, `{"consumerGroup":"cg","clientId":"a","mqSet":[{"topic":"t","brokerName":"broker-1","queueId":0}]}`)
	}
	const halfLifetime = lockMs / 2 * time.Millisecond

	store(`{"locks":[1]}`)
	wantCode(t, lock(), wire.SystemError)
	s.broker.Advance(halfLifetime)
	wantCode(t, lock(), wire.SystemError)
	if n := logged.count.Load(); n != 1 {
		t.Errorf("one revision was logged %d times", n)
	}

	store(`{"locks":[2]}`) // the owner has renewed its lock
	wantCode(t, lock(), wire.SystemError)
	s.broker.Advance(halfLifetime)
	wantCode(t, lock(), wire.SystemError)

	s.broker.Advance(halfLifetime)
	granted := lock()
	if wantCode(t, granted, wire.Success); !strings.Contains(string(granted.Body), "broker-1") {
		t.Errorf("after all locks have expired: got %s", granted.Body)
	}
}

// lockRequest returns the body for some queues of the topic t, each of which is a digit.
func lockRequest(client, queues string) string {
	b := lockBody{Group: "cg", Client: client}
	for _, id := range queues {
		b.Queues = append(b.Queues, lockQueue{"t", "broker-1", int(id - '0')})
	}
	return string(wire.Encode(&b))
}

func (r *raw) wantLocked(client, queues, want string) {
	r.t.Helper()
	var body struct{ LockOKMQSet []lockQueue }
	c := r.ask(wire.LockQueues, nil, lockRequest(client, queues))
	equal(r.t, "code and error", []any{c.Code, json.Unmarshal(c.Body, &body)}, []any{wire.Success, nil})
	got := ""
	for _, q := range body.LockOKMQSet {
		got += itoa(q.ID)
	}
	equal(r.t, "queues of "+client, got, want)
}

func TestLockLastsAMinuteAndIsWrittenAgainAfter25Seconds(t *testing.T) {
	s := simulate(t, Options{})
	r := s.raw(t)
	stored := func(want map[string]core.Stamp) { // the age of each client's oldest lock
		t.Helper()
		d, _, _ := s.readLocks("cg", 0)
		got := map[string]core.Stamp{}
		for _, l := range d.Locks {
			got[l.Client] = max(got[l.Client], s.broker.Now().Wall-l.At)
		}
		equal(t, "locks", got, want)
	}
	r.wantLocked("a", "201", "012")
	r.wantLocked("b", "23", "3")
	s.sim.advance(24_999 * time.Millisecond)
	r.wantLocked("b", "3", "3")
	stored(map[string]core.Stamp{"a": 24_999, "b": 24_999})
	s.sim.advance(time.Millisecond)
	r.wantLocked("b", "3", "3")
	stored(map[string]core.Stamp{"a": 25_000, "b": 0})
	before, _ := s.broker.Cluster().Get(lockPrefix + "cg")
	r.wantLocked("b", "3", "3")
	wantCode(t, r.ask(wire.UnlockQueues, nil, lockRequest("b", "09")), wire.Success)
	after, _ := s.broker.Cluster().Get(lockPrefix + "cg")
	equal(t, "document after requests that change nothing", after, before)

	s.sim.advance(34_999 * time.Millisecond)
	r.wantLocked("b", "0", "")
	equal(t, "holders", s.lockHolders("cg", s.broker.Now().Wall), map[string]bool{"a": true, "b": true})
	s.sim.advance(time.Millisecond)
	equal(t, "holders", s.lockHolders("cg", s.broker.Now().Wall), map[string]bool{"b": true})
	equal(t, "ordered", []bool{s.inOrder("cg", s.broker.Now().Wall), s.inOrder("other", 0)}, []bool{true, false})
	r.wantLocked("b", "0", "0")

	s.sim.advance(9 * time.Minute) // locks are deleted after ten minutes
	equal(t, "response", string(r.ask(wire.UnlockQueues, nil, lockRequest("b", "0")).Body), "")
	stored(map[string]core.Stamp{"a": 600_000, "b": 575_000})
	s.sim.advance(time.Millisecond)
	r.send(wire.UnlockQueues, wire.FlagOneway, nil, lockRequest("b", "3"))
	_, exists := s.broker.Cluster().Get(lockPrefix + "cg")
	equal(t, "an empty document exists", exists, false)

	s.storeLock("a", s.broker.Now().Wall+1) // by a node whose clock is ahead
	r.send(wire.LockQueues, wire.FlagOneway, nil, lockRequest("a", "0"))
	stored(map[string]core.Stamp{"a": 0})
	d, _, _ := s.readLocks("cg", 0)
	equal(t, "locks and responses", []any{slices.Collect(maps.Values(d.Locks)), r.pipe().readable()}, []any{[]lock{{"a", s.broker.Now().Wall}}, false})
}

func (s *served) storeLock(client string, at core.Stamp) {
	d := lockDoc{map[string]lock{string(appendQueueKey(nil, "t", "broker-1", 0)): {client, at}}}
	s.change(core.Change{Key: lockPrefix + "cg", Value: wire.Encode(&d)})
}

func TestLockIsGrantedOnlyOnceItIsStored(t *testing.T) {
	s := simulate(t, Options{})
	r := s.raw(t)
	for _, body := range []string{`{"consumerGroup":"cg","clientId":"a","mqSet":1}`, `{"consumerGroup":"cg"}`, `{"clientId":"a"}`} {
		wantCode(t, r.ask(wire.LockQueues, nil, body), wire.SystemError)
	}
	s.sim.syncFails.Store(true)
	wantCode(t, r.ask(wire.LockQueues, nil, lockRequest("a", "0")), wire.SystemError)
	s.sim.syncFails.Store(false)
	for _, c := range []struct {
		kind           core.Kind
		failures, code int
	}{{core.Unavailable, 1, wire.SystemError}, {core.Conflict, 50, wire.Success}} {
		s.broker.Fail(func(verb, name string) error {
			if c.failures--; c.failures < 0 {
				return nil
			}
			return core.Fail(verb, c.kind, "injected")
		})
		wantCode(t, r.ask(wire.LockQueues, nil, lockRequest("a", "0")), c.code)
	}
}

func TestPullIsRefusedOnlyWhileAnotherClientHoldsADoubtfulLock(t *testing.T) {
	s := simulate(t, Options{})
	now := s.broker.Now().Wall
	for _, c := range []struct {
		locksAs, holder string
		age, doubted    core.Stamp
		want            bool
	}{{"a", "b", lockMs - 1, 1, true}, {"a", "b", lockMs, 1, false}, {"a", "b", 0, 0, false}, {"a", "a", 0, 1, false}, {"", "b", 0, 1, false}} {
		s.storeLock(c.holder, now-c.age)
		s.locksDoubtedUntil.Store(int64(now + c.doubted))
		p := pull{c: &Conn{f: s.Front, locksAs: c.locksAs}, group: "cg", queue: &topology.Queue{Topic: "t", Group: "broker-1"}}
		equal(t, fmt.Sprint(c), p.lostLock(now), c.want)
	}
}
