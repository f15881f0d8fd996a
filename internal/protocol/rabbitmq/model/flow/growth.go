package flow

import (
	"sync/atomic"

	"trine/internal/core"
)

const (
	// growthMax is the number of messages by which one connection may lengthen a queue that is low on memory.
	growthMax = 1000
	// creditMax is how much of a queue's earlier shrinking offsets that growth. Without confirms, a worker's messages can
	// arrive after its acknowledgments.
	creditMax = 10 * growthMax
	// growthPercentMax limits what all connections add together. It is well within the memory that is left.
	growthPercentMax = 5
	// consumerCheckInterval is how often a blocked connection checks whether the queue has gained consumers.
	consumerCheckInterval = 5 * core.Second
)

// backlogGrowth decides whether a connection without consumers may publish to a queue that is low on memory.
//
// A worker often republishes through a second connection, possibly to another node, and acknowledges only afterward.
// Blocking that connection would stop the only thing that frees the memory. It cannot be identified, so any connection
// may publish while the queue has consumers and does not grow. Growth is charged to each connection up to the number of
// messages that it published in the same interval, so the fastest publishers are blocked first.
type backlogGrowth struct {
	published int64 // messages whose effect on the length has not been measured
	charged   int64

	length, lengthMax int64 // lengthMax is 0 before the first measurement
	hasConsumers      bool
	exceeded          bool // the connection stays blocked until the shortage ends

	measuring bool
	retryAt   core.Time
	result    atomic.Pointer[backlogSample] // set by a callback that does not lock the connection
}

// backlogSample is one measurement of a queue.
type backlogSample struct {
	info      core.QueueInfo
	err       error
	published int64 // before the request
}

func (g *backlogGrowth) allowsPublishing() bool {
	return g != nil && g.hasConsumers && !g.exceeded && g.charged+g.published < growthMax
}

func (g *backlogGrowth) apply(s *backlogSample) {
	length := s.info.Messages()
	if g.lengthMax == 0 {
		g.length, g.lengthMax = length, length+max(2*growthMax, length*growthPercentMax/100)
	}
	g.charged = max(-creditMax, g.charged+min(s.published, length-g.length))
	g.published -= s.published
	g.length, g.hasConsumers = length, len(s.info.Consumers) > 0
	g.exceeded = g.charged >= growthMax || length > g.lengthMax
}

// measureBacklog applies the latest measurement of a queue, and requests another if that could change the decision.
func (c *Conn) measureBacklog(now core.Time, id core.StreamID, g *backlogGrowth) {
	if s := g.result.Swap(nil); s != nil {
		g.measuring = false
		if s.err == nil {
			g.apply(s)
		}
		if !g.hasConsumers {
			g.retryAt = now + consumerCheckInterval
		}
	}
	if g.measuring || g.exceeded || now < g.retryAt || g.hasConsumers && g.published == 0 {
		return
	}
	g.measuring = true
	published := g.published
	c.node.core.Queue().Inspect(id, func(info core.QueueInfo, err error) {
		g.result.Store(&backlogSample{info, err, published})
	})
}

// countGrowth records a message for a queue that is low on memory, and reports whether the connection may send more.
func (c *Conn) countGrowth(now core.Time, id core.StreamID) bool {
	a := &c.alarm
	if a.growth == nil {
		a.growth = map[core.StreamID]*backlogGrowth{}
	}
	if a.growth[id] == nil {
		a.growth[id] = &backlogGrowth{}
		c.measureBacklog(now, id, a.growth[id])
	}
	g := a.growth[id]
	g.published++
	return g.allowsPublishing()
}
