package rocketmq

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"sort"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/wire"
)

// A consumer group that consumes in order has one document of locks,
// "rocket/lock/GROUP". A lock lives lockMs after it was written. Its owner trusts
// it for 30 s after each answer and asks every 20 s, so that an answer may leave
// without writing it anew while it is younger than lockFreshMs: 25 + 30 < 60.
//
// Locks belong to client IDs, so they outlast connections, failovers and pauses. The exception is a holder that is
// connected only to suspended nodes: it cannot pull, so another client may claim its locks at once.
const (
	lockMs      = 60_000
	lockFreshMs = 25_000
)

type lockDoc struct {
	Locks map[string]lock `json:"locks"` // by appendQueueKey
}

type lock struct {
	Client string     `json:"client"`
	At     core.Stamp `json:"at"`
}

// followSteps renews the locks that would otherwise last too long or end early, because a fast clock wrote them or the
// cluster time has stepped. It reports whether it changed any.
func (d *lockDoc) followSteps(now core.Now) (changed bool) {
	for key, l := range d.Locks {
		switch {
		case l.At > now.Wall+2*core.ClockTolerance: // two nodes can deviate in opposite directions
		case now.SkippedSince(l.At) > 0 && now.Remaining(l.At, lockMs) > 0:
		default:
			continue
		}
		d.Locks[key], changed = lock{l.Client, now.Wall}, true
	}
	return changed
}

// lockBody is the body of codes 41 and 42.
type lockBody struct {
	Group  string      `json:"consumerGroup"`
	Client string      `json:"clientId"`
	Queues []lockQueue `json:"mqSet"`
}

type lockQueue struct {
	Topic  string `json:"topic"`
	Broker string `json:"brokerName"`
	ID     int    `json:"queueId"`
}

func (q *lockQueue) key() string { return string(appendQueueKey(nil, q.Topic, q.Broker, q.ID)) }

// undecodableLocks identifies a lock document that could not be decoded.
type undecodableLocks struct {
	group    string
	revision core.Revision
}

// readLocks returns a group's locks and their revision. If they cannot be decoded, any queue may be locked, so it logs
// that once and fails. Once the same revision has been seen for lockMs, all its locks have expired, and it returns none.
func (f *Front) readLocks(group string, now core.Stamp) (d lockDoc, _ core.Revision, _ error) {
	doc, ok := f.core.Cluster().Get(lockPrefix + url.PathEscape(group))
	if !ok {
		return d, core.NoRevision, nil
	}
	err := json.Unmarshal(doc.Value, &d)
	if err == nil {
		return d, doc.Revision, nil
	}
	since, seen := f.undecodable.LoadOrStore(undecodableLocks{group, doc.Revision}, now)
	if !seen {
		f.o.Log.Error("failed to decode queue locks; granting none until they have expired", "group", group,
			"revision", doc.Revision, "err", err)
	}
	if since.(core.Stamp)+lockMs > now {
		return lockDoc{}, doc.Revision, fmt.Errorf("failed to decode the queue locks of group %q: %w", group, err)
	}
	return lockDoc{}, doc.Revision, nil
}

// lockQueues takes code 41: it answers with those of the queues that the client
// holds from now on.
func (c *Conn) lockQueues(core.Now) {
	c.changeLocks(func(d *lockDoc, b *lockBody, now core.Stamp) (got []lockQueue, write bool) {
		suspended := suspendedIn(c.f.core.Cluster().Nodes())
		for _, q := range b.Queues {
			l, held := d.Locks[q.key()]
			if held && l.Client != b.Client && l.At+lockMs > now && !c.f.connectedOnlyTo(suspended, b.Group, l.Client) {
				continue
			}
			got = append(got, q)
			if held && l.Client == b.Client && l.At+lockFreshMs > now && l.At <= now {
				continue
			}
			d.Locks[q.key()] = lock{b.Client, now}
			write = true
		}
		return got, write
	}, true)
}

// connectedOnlyTo reports whether a client is a member of a group, but only on the given nodes.
func (f *Front) connectedOnlyTo(nodes []core.NodeID, group, client string) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	g := f.members.groups[group]
	return g != nil && onlyOn(g.clients[client], nodes)
}

// lockHolders returns the clients of a group that hold a lock, or none if the locks cannot be decoded.
func (f *Front) lockHolders(group string, now core.Stamp) map[string]bool {
	d, _, _ := f.readLocks(group, now)
	holders := map[string]bool{}
	for _, l := range d.Locks {
		if l.At+lockMs > now && l.At < now+lockMs {
			holders[l.Client] = true
		}
	}
	return holders
}

// inOrder reports whether a group consumes in order now: one of its clients holds a queue. If the locks are unknown, a
// message is retried instead of dead-lettered.
func (f *Front) inOrder(group string, now core.Stamp) bool { return len(f.lockHolders(group, now)) > 0 }

// lostLock reports whether another client has claimed the lock of the pull's queue while this node was suspended. The
// protocol cannot revoke a lock, so its former holder gets no messages until its next renewal fails.
func (p *pull) lostLock(now core.Stamp) bool {
	c, q := p.c, p.queue
	if c.locksAs == "" || int64(now) >= c.f.locksDoubtedUntil.Load() {
		return false
	}
	d, _, _ := c.f.readLocks(p.group, now)
	l, held := d.Locks[string(appendQueueKey(nil, q.Topic, q.Group, q.ID))]
	return held && l.Client != c.locksAs && l.At+lockMs > now
}

// unlockQueues takes code 42.
func (c *Conn) unlockQueues(core.Now) {
	c.changeLocks(func(d *lockDoc, b *lockBody, _ core.Stamp) (got []lockQueue, write bool) {
		for _, q := range b.Queues {
			if l, held := d.Locks[q.key()]; held && l.Client == b.Client {
				delete(d.Locks, q.key())
				write = true
			}
		}
		return nil, write
	}, false)
}

// changeLocks changes a group's locks, again and again while others are faster.
func (c *Conn) changeLocks(change func(*lockDoc, *lockBody, core.Stamp) ([]lockQueue, bool),
	list bool) {
	b := &lockBody{}
	if err := json.Unmarshal(c.Cmd.Body, b); err != nil || b.Group == "" || b.Client == "" {
		c.Fail(wire.SystemError, "invalid queue set in request body")
		return
	}
	c.locksAs = b.Client
	a := c.Ask()
	key := lockPrefix + url.PathEscape(b.Group)
	reply := func(got []lockQueue, err error) {
		c.Locked(func(core.Now) { c.replyLocks(a, got, list, err) })
	}
	cluster := c.f.core.Cluster()
	var got []lockQueue
	plan := func(tx *front.Tx) error {
		clock := c.W.Now()
		now := clock.Wall
		d, expect, err := c.f.readLocks(b.Group, now)
		if err != nil {
			return err
		}
		if d.Locks == nil {
			d.Locks = map[string]lock{}
		}
		adjusted, write := d.followSteps(clock), false
		if got, write = change(&d, b, now); !write && !adjusted {
			return nil
		}
		maps.DeleteFunc(d.Locks, func(_ string, l lock) bool { return l.At+10*lockMs < now })
		put := core.Change{Key: key, Value: wire.Encode(&d), Expect: expect}
		if len(d.Locks) == 0 {
			put.Value = nil
		}
		tx.Apply(put)
		return nil
	}
	cluster.SyncFor(0, func(err error) {
		if err != nil {
			reply(nil, err)
			return
		}
		front.Update(cluster, plan, func(_ core.Revision, err error) { reply(got, err) })
	})
}

func (c *Conn) replyLocks(a remoting.Ask, got []lockQueue, list bool, err error) {
	if err != nil || !list {
		c.Outcome(a, err)
		return
	}
	if a.Oneway {
		return
	}
	sort.Slice(got, func(i, j int) bool { return got[i].key() < got[j].key() })
	c.AnswerTo(a, wire.Success, "")
	body := []byte(`{"lockOKMQSet":[`)
	for i, q := range got {
		if i > 0 {
			body = append(body, ',')
		}
		body = wire.AppendQueue(body, q.Broker, q.ID, q.Topic)
	}
	c.EndBody(append(body, ']', '}'))
}
