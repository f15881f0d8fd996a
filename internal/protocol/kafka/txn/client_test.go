package txn

import (
	"fmt"

	"trine/internal/protocol/kafka/errcode"
)

// transfer is one transaction, as its client sees it.
type transfer struct {
	by    *client
	n     int
	begun bool   // the coordinator knows of it, as version 1 goes
	acked int    // batches
	told  string // committed, aborted, or "" if it does not know
	seen  []*entry
}

func (t *transfer) String() string {
	return fmt.Sprintf("transaction %d of %s/%d (version %d, %q)", t.n, t.by.id, t.by.instance, t.by.version, t.told)
}

// client is an instance of a producer, as Kafka's clients are: it begins, writes, ends, and asks again until it
// knows. Requests of version 2 may arrive at any time, and twice.
type client struct {
	w        *world
	id       string
	version  int16
	instance int
	ended    int  // of those that had begun with its id, when it asked
	stops    bool // no more transactions
	gone     bool // fenced: a new one takes its place, if it was the newest

	ready     bool
	producer  int64
	epoch     int16
	sequences []int
	now       *transfer
	left      int    // batches that it wants to write
	to        int    // the next one's partition
	aborts    bool   // at its end
	anew      bool   // then it needs a new epoch, since it does not know which sequences are used
	call      int    // the question that it waits for
	question  func() // sends it
	count     int
}

func (w *world) start(id string, version int16) {
	w.clients = append(w.clients, &client{w: w, id: id, version: version, producer: -1, epoch: -1})
}

// send asks, until one answer comes. deliver runs where the request arrives.
func (c *client) send(deliver func(answer func(Answer)), then func(Answer)) {
	c.call++
	call := c.call
	c.question = func() {
		c.w.mail = append(c.w.mail, func() {
			if c.version < versionBumps && c.call != call && c.w.bug != "late requests of version 1" {
				return // its connection has ended
			}
			deliver(func(a Answer) {
				if c.call == call && !c.gone {
					c.question = nil
					c.call++
					then(a)
				}
			})
		})
	}
	c.question()
	if c.ready && c.w.rng.IntN(10) == 0 { // it arrives again, long after its answer
		c.w.repeated = append(c.w.repeated, c.w.mail[len(c.w.mail)-1])
	}
}

func (c *client) act() {
	switch {
	case c.gone:
	case c.question != nil && c.ready && c.left > 0 && c.w.rng.IntN(30) == 0: // it took too long
		c.question, c.left, c.aborts, c.anew = nil, 0, true, c.version < versionBumps
		c.call++
	case c.question != nil:
		if c.ready && c.w.rng.IntN(10) == 0 { // else it would fence itself, as with Kafka
			c.question()
		}
	case !c.ready:
		c.init()
	case c.now == nil && !c.stops:
		c.count++
		c.now, c.left, c.aborts = &transfer{by: c, n: c.count}, 1+c.w.rng.IntN(4), c.w.rng.IntN(3) == 0
	case c.now != nil && c.left > 0 && (c.stops || c.aborts && c.w.rng.IntN(3) == 0):
		c.left, c.aborts = 0, true
	case c.now != nil && c.left > 0:
		c.produce()
	case c.now != nil && c.version < versionBumps && !c.now.begun:
		c.over() // the coordinator knows nothing of it
	case c.now != nil:
		c.end()
	}
}

func (c *client) init() {
	q := &Init{TimeoutMs: 60_000, Producer: -1, Epoch: -1}
	if c.anew {
		q.Producer, q.Epoch = c.producer, c.epoch
	}
	c.send(func(answer func(Answer)) {
		if c.anew {
			c.w.coordinator(c.id, q, answer)
			return
		}
		b := c.w.begins[c.id]
		b.asked++
		c.instance, c.ended = b.asked, b.ended
		c.w.coordinator(c.id, q, func(a Answer) {
			b.ended++
			answer(a)
		})
	}, func(a Answer) {
		switch a.Code {
		case errcode.None:
			c.told(a.Producer, a.Epoch)
			c.ready, c.anew = true, false
		case errcode.ProducerFenced:
			c.refused(a.Code)
		}
	})
}

// told takes over a producer id and an epoch. The sequences begin anew with them.
func (c *client) told(producer int64, epoch int16) {
	if producer != c.producer || epoch != c.epoch {
		c.sequences = make([]int, worldPlaces)
	}
	c.producer, c.epoch = producer, epoch
}

// produce writes the next batch, or the same once more.
func (c *client) produce() {
	to, e := c.to, &entry{of: c.now, producer: c.producer, n: c.now.acked}
	epoch, sequence := c.epoch, c.sequences[to]
	then := func(a Answer) {
		switch a.Code {
		case errcode.None:
			c.sequences[to]++
			c.now.acked++
			c.left--
			c.to = c.w.rng.IntN(worldPlaces)
		case errcode.ConcurrentTransactions, 14, 15, 16, notBegun:
		default:
			c.refused(a.Code)
		}
	}
	partition := []Partition{{"t", int32(to)}}
	write := func(answer func(Answer)) { c.w.write(c, to, e, epoch, sequence, true, answer) }
	if c.version >= versionBumps {
		c.send(write, then)
		return
	}
	c.send(func(answer func(Answer)) {
		c.w.coordinator(c.id, &Add{Producer: e.producer, Epoch: epoch, Partitions: partition}, answer)
	}, func(a Answer) {
		if a.Code != errcode.None {
			then(a)
			return
		}
		c.now.begun = true
		c.send(write, then)
	})
}

// write is a batch at its partition's leader, who asks the coordinator where it does not know of the transaction.
// The first time it accepts a permission behind a marker.
func (w *world) write(c *client, to int, e *entry, epoch int16, sequence int, first bool, answer func(Answer)) {
	at := w.places[to]
	code := w.append(at, e, epoch, sequence, -1)
	if code != notBegun {
		answer(Answer{Code: code})
		return
	}
	guard := at.producers[e.producer].markers
	q := &Add{Producer: e.producer, Epoch: epoch, Version: c.version, Partitions: []Partition{{"t", int32(to)}},
		Behind: first}
	var what any = q
	if c.version < versionBumps {
		what = (*Verify)(q)
	}
	w.coordinator(c.id, what, func(a Answer) {
		if a.Codes != nil {
			a.Code = a.Codes[0]
		}
		if a.Code == errcode.None {
			if a.Behind != nil && w.bug != "a permission's marker is ignored" {
				guard = int(a.Behind[0])
			}
			if w.bug == "the guard is forgotten" {
				guard = at.producers[e.producer].markers
			}
			a.Code = w.append(at, e, epoch, sequence, guard)
		}
		if a.Code == notBegun && first {
			w.write(c, to, e, epoch, sequence, false, answer)
			return
		}
		answer(a)
	})
}

func (c *client) end() {
	producer, epoch, commit := c.producer, c.epoch, !c.aborts
	c.send(func(answer func(Answer)) {
		c.w.coordinator(c.id, &End{Producer: producer, Epoch: epoch, Version: c.version, Commit: commit}, answer)
		if c.w.bug == "it answers before it writes" && c.version >= versionBumps {
			c.w.early(answer)
		}
	}, func(a Answer) {
		switch a.Code {
		case errcode.None:
			if c.now.told = "aborted"; commit {
				c.now.told = "committed"
			}
			if c.version >= versionBumps {
				c.told(a.Producer, a.Epoch)
			}
			c.over()
		case errcode.ConcurrentTransactions, 14, 15, 16:
		default:
			c.refused(a.Code)
		}
	})
}

// early answers with what is still being written.
func (w *world) early(answer func(Answer)) {
	if n := len(w.b.writes); n > 0 {
		for _, r := range w.b.writes[n-1].Replies {
			if a := r.What.(Answer); a.Code == errcode.None && a.Producer >= 0 {
				answer(a)
			}
		}
	}
}

func (c *client) over() {
	if c.now != nil {
		c.w.finished = append(c.w.finished, c.now)
	}
	c.now, c.ready = nil, c.ready && !c.anew
}

// refused ends the client. Nobody may be refused who was alone: no other began with its id since it asked, or was
// about to.
func (c *client) refused(code int16) {
	if b := c.w.begins[c.id]; b.ended == c.ended+1 && b.asked == b.ended {
		c.w.fail("%s/%d is refused with %d in %v, and no other client is there", c.id, c.instance, code, c.now)
	}
	c.over()
	c.gone = true
}
