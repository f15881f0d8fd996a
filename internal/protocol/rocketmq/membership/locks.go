package membership

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/env"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// LockPrefix is the prefix of the lock documents.
const LockPrefix = topology.Prefix + "lock/"

// A lock expires lockLifetimeMs after it was written. Its holder renews it every 20 s, and trusts it for 30 s after each
// response. A renewal therefore needs no write while the lock is younger than lockRewriteMs: 25 + 30 < 60.
//
// Locks belong to client IDs, so they outlast connections, failovers and pauses. The exception is a holder that is
// connected only to suspended nodes: it cannot pull, so another client may claim its locks at once.
const (
	lockLifetimeMs = 60_000
	lockRewriteMs  = 25_000
	lockKeepMs     = 10 * lockLifetimeMs // until an expired lock or an unchanged document is deleted

	sweepInterval = 10 * core.Second
	sweepMax      = 256 // documents that one sweep deletes
)

// Locks manages the queue locks of orderly consumers. It is safe for concurrent use.
type Locks struct {
	node            *env.Node
	connectedOnlyTo func(nodes []core.NodeID, group, client string) bool

	verifyUntil atomic.Int64 // a core.Stamp: until then, this node's clients may rely on locks that others have claimed
	undecodable sync.Map     // from documentVersion to the core.Stamp at which it was first seen

	mu        sync.Mutex
	documents map[string]*idleDocument // by key
	sweepAt   core.Time
}

// lockDocument has the locks of one group.
type lockDocument struct {
	Locks map[string]lock `json:"locks"` // by queueID.key
}

type lock struct {
	Client string     `json:"client"`
	At     core.Stamp `json:"at"`
}

func (l lock) expired(now core.Stamp) bool { return l.At+lockLifetimeMs <= now }

type documentVersion struct {
	group    string
	revision core.Revision
}

type idleDocument struct {
	revision core.Revision
	deadline core.Time // 0 until a sweep has seen the revision
}

// lockRequest is the body of LockQueues and UnlockQueues.
type lockRequest struct {
	Group  string    `json:"consumerGroup"`
	Client string    `json:"clientId"`
	Queues []queueID `json:"mqSet"`
}

type queueID struct {
	Topic  string `json:"topic"`
	Broker string `json:"brokerName"`
	ID     int    `json:"queueId"`
}

func (q queueID) key() string { return q.Topic + "\x00" + q.Broker + "\x00" + strconv.Itoa(q.ID) }

// adjustToClock renews the locks that would otherwise last too long or end early, because a fast clock wrote them or the
// cluster time has stepped. It reports whether it changed any.
func (d *lockDocument) adjustToClock(now core.Now) (changed bool) {
	for key, l := range d.Locks {
		inFuture := l.At > now.Wall+2*core.ClockTolerance // two nodes can deviate in opposite directions
		if inFuture || now.SkippedSince(l.At) > 0 && now.Remaining(l.At, lockLifetimeMs) > 0 {
			d.Locks[key], changed = lock{l.Client, now.Wall}, true
		}
	}
	return changed
}

func lockKey(group string) string { return LockPrefix + url.PathEscape(group) }

// read returns a group's locks from the metadata or a transaction. If they cannot be decoded, any queue may be locked, so it
// logs that once and fails. Once the same revision has been seen for a lock's lifetime, it returns no locks.
func (ls *Locks) read(get func(key string) (core.Document, bool), group string, now core.Stamp) (d lockDocument, _ error) {
	stored, exists := get(lockKey(group))
	if !exists {
		return d, nil
	}
	err := json.Unmarshal(stored.Value, &d)
	if err == nil {
		return d, nil
	}
	since, seen := ls.undecodable.LoadOrStore(documentVersion{group, stored.Revision}, now)
	if !seen {
		ls.node.Log.Error("failed to decode queue locks; granting none until they have expired", "group", group,
			"revision", stored.Revision, "err", err)
	}
	if since.(core.Stamp)+lockLifetimeMs > now {
		return lockDocument{}, fmt.Errorf("failed to decode the queue locks of group %q: %w", group, err)
	}
	return lockDocument{}, nil
}

// Holders returns the clients of a group that hold a lock, or none if the locks cannot be decoded.
func (ls *Locks) Holders(group string, now core.Stamp) map[string]bool {
	d, _ := ls.read(ls.node.Cluster().Get, group, now)
	holders := map[string]bool{}
	for _, l := range d.Locks {
		if !l.expired(now) && l.At < now+lockLifetimeMs {
			holders[l.Client] = true
		}
	}
	return holders
}

// Orderly reports whether a group currently consumes in order, which means that one of its clients holds a lock.
func (ls *Locks) Orderly(group string, now core.Stamp) bool { return len(ls.Holders(group, now)) > 0 }

// update changes a group's locks in a transaction on the latest metadata. change reports whether it has changed them. It can
// be called several times.
func (ls *Locks) update(group string, clock func() core.Now, change func(map[string]lock, core.Stamp) bool, done func(error)) {
	plan := func(tx *front.Tx) error {
		now := clock()
		d, err := ls.read(tx.Get, group, now.Wall)
		if err != nil {
			return err
		}
		if d.Locks == nil {
			d.Locks = map[string]lock{}
		}
		adjusted := d.adjustToClock(now)
		if changed := change(d.Locks, now.Wall); !changed && !adjusted {
			return nil
		}
		maps.DeleteFunc(d.Locks, func(_ string, l lock) bool { return l.At+lockKeepMs < now.Wall })
		if len(d.Locks) == 0 {
			tx.Delete(lockKey(group))
		} else {
			tx.Put(lockKey(group), wire.Encode(&d))
		}
		return nil
	}
	ls.node.Cluster().SyncFor(0, func(err error) {
		if err != nil {
			done(err)
			return
		}
		front.Update(ls.node.Cluster(), plan, func(_ core.Revision, err error) { done(err) })
	})
}

// parseLockRequest returns the body of the current request, or fails it and returns nil.
func (s *Session) parseLockRequest() *lockRequest {
	r := &lockRequest{}
	if err := json.Unmarshal(s.conn.Cmd.Body, r); err != nil || r.Group == "" || r.Client == "" {
		s.conn.Fail(wire.SystemError, "invalid queue set in request body")
		return nil
	}
	s.lockClientID = r.Client
	return r
}

// lockQueues handles LockQueues. It acquires or renews the client's locks of the requested queues, except those that another
// client holds. It responds with the queues that the client now holds.
func (s *Session) lockQueues(core.Now) {
	r := s.parseLockRequest()
	if r == nil {
		return
	}
	ls, a := s.registry.Locks, s.conn.Ask()
	var granted []queueID
	ls.update(r.Group, s.conn.W.Now, func(locks map[string]lock, now core.Stamp) (changed bool) {
		suspended := suspendedPeers(ls.node.Cluster().Nodes())
		granted = nil
		for _, q := range r.Queues {
			l, held := locks[q.key()]
			if held && l.Client != r.Client && !l.expired(now) && !ls.connectedOnlyTo(suspended, r.Group, l.Client) {
				continue
			}
			granted = append(granted, q)
			if fresh := held && l.Client == r.Client && l.At+lockRewriteMs > now && l.At <= now; !fresh {
				locks[q.key()], changed = lock{r.Client, now}, true
			}
		}
		return changed
	}, func(err error) {
		if err != nil || a.Oneway {
			s.conn.Finish(a, err)
			return
		}
		slices.SortFunc(granted, func(a, b queueID) int { return strings.Compare(a.key(), b.key()) })
		body := []byte(`{"lockOKMQSet":[`)
		for i, q := range granted {
			if i > 0 {
				body = append(body, ',')
			}
			body = wire.AppendQueue(body, q.Broker, q.ID, q.Topic)
		}
		s.conn.Locked(func(core.Now) { s.conn.ReplyTo(a, append(body, ']', '}')) })
	})
}

// unlockQueues handles UnlockQueues. It releases those of the requested locks that the client holds.
func (s *Session) unlockQueues(core.Now) {
	r := s.parseLockRequest()
	if r == nil {
		return
	}
	a := s.conn.Ask()
	s.registry.Locks.update(r.Group, s.conn.W.Now, func(locks map[string]lock, _ core.Stamp) (changed bool) {
		for _, q := range r.Queues {
			if locks[q.key()].Client == r.Client {
				delete(locks, q.key())
				changed = true
			}
		}
		return changed
	}, func(err error) { s.conn.Finish(a, err) })
}

// LostLock reports whether another client has claimed the lock of a queue while this node was suspended. The protocol cannot
// revoke a lock, so its former holder must get no messages until its next renewal fails.
func (s *Session) LostLock(group string, q *topology.Queue, now core.Stamp) bool {
	ls := s.registry.Locks
	if s.lockClientID == "" || int64(now) >= ls.verifyUntil.Load() {
		return false
	}
	d, _ := ls.read(ls.node.Cluster().Get, group, now)
	l, held := d.Locks[queueID{q.Topic, q.Group, q.ID}.key()]
	return held && l.Client != s.lockClientID && !l.expired(now)
}
