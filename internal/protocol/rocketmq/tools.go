package rocketmq

import (
	"net"

	"trine/internal/core"
	"trine/internal/front/socket"
)

// toolsGroup is the consumer group of RocketMQ's own tools (mqadmin's printMsg, the dashboard's search by
// time). They read a topic queue by queue, and give all of it up where one cannot say where it begins or
// ends. So a queue of which no copy can be reached has nothing for them. Consumers proper are told that it is
// not there: what they begin with is kept.
const toolsGroup = "TOOLS_CONSUMER"

// How often it is looked whether a tool waits, and for how long: it says who it is within a second or two.
const (
	toolsLook = 200 * core.Millisecond
	toolsWait = 4 * core.Second
)

// forTools calls give once a tool is known to wait for a queue that nobody leads, unless open says that
// it was answered. Both are called with the connection's lock, which the caller has too.
func (c *Conn) forTools(s *core.Stream, open func() bool, give func()) {
	if !c.f.leaderless(s) {
		return
	}
	until := c.W.Now().Mono + toolsWait
	var look func(now core.Now)
	look = func(now core.Now) {
		switch {
		case now.Mono > until || !open():
		case c.f.leaderless(s) && c.f.toolAt(c.W.Info()):
			give()
		default:
			c.At(now.Mono+toolsLook, look)
		}
	}
	c.At(c.W.Now().Mono+toolsLook, look)
}

// leaderless reports whether nobody who lives leads a stream.
func (f *Front) leaderless(s *core.Stream) bool {
	now := f.core.Streams().Lookup(s.Name)
	return now != nil && (now.Leader == 0 || !f.alive(now.Leader))
}

// toolAt reports whether one of RocketMQ's tools runs where a connection comes from. It may use several.
func (f *Front) toolAt(from socket.Info) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	for c := range f.members.consumers[toolsGroup] {
		if hostOf(c.W.Info().Remote) == hostOf(from.Remote) {
			return true
		}
	}
	return false
}

func hostOf(a net.Addr) string {
	host, _, err := net.SplitHostPort(a.String())
	if err != nil {
		return a.String()
	}
	return host
}
