package node

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"trine/internal/core"
	"trine/internal/core/shard"
	wire "trine/internal/peerwire"
	"trine/internal/util/uptime"
)

// The failure detector finds stalled connections in the byte counts of a link (core/health). After a stall or a
// timeout, every connection of the next link must carry a probe. A path that drops large packets thus keeps the link
// down, instead of letting it come up and stall again.

// probeTimeout is how long a probe and its echo may take.
const probeTimeout = 4 * time.Second

// countPacketsGap is the time between two readings of the kernel's packet counters.
const countPacketsGap = core.Second / 4

var errStalled = errors.New("a connection made no progress")

// measureNetwork returns the byte counts of all links. They are valid until the next call. The caller holds the
// control loop.
func (s *loops) measureNetwork(now core.Time) *core.NetworkStats {
	all, withPackets := s.network.Links[:0], now >= s.countPacketsAt
	if withPackets {
		s.countPacketsAt = now + countPacketsGap
	}
	for id, k := range s.links {
		for i, l := range k.lanes {
			c := &k.stats[i]
			c.Written, c.Read, c.Reading = l.bytesWritten.Load(), l.bytesRead.Load(), l.reading.Load()
			if withPackets {
				countPackets(socketOf(l.conn), c)
			}
		}
		all = append(all, core.LinkStats{Node: id, Connections: k.stats})
	}
	s.network.Links = all
	if traffic := s.n.cfg.ClientTraffic; traffic != nil {
		s.network.Clients = traffic()
	}
	return &s.network
}

// reset closes a stalled link, and keeps it closed for pause.
func (k *link) reset(pause time.Duration) {
	k.of.mu.Lock()
	k.of.suspendedUntil = uptime.Now().Add(pause)
	k.of.mu.Unlock()
	k.end(errStalled)
}

// abort closes a connection and discards its unsent data, which could delay closing and would waste bandwidth.
func abort(c net.Conn) {
	if t := socketOf(c); t != nil {
		t.SetLinger(0)
		c = t // closing a TLS connection would send an alert first
	}
	c.Close()
}

// mayHaveLostPackets reports whether the loss of large packets can be why the link ended with err.
func (k *link) mayHaveLostPackets(err error) bool {
	silence := time.Duration(k.n.mono() - core.Time(k.heard.Load()))
	return errors.Is(err, errStalled) || errors.Is(err, syscall.ETIMEDOUT) || silence > k.n.failureTimeout()
}

// probeMode returns what this node demands of the next link to the peer.
func (p *peer) probeMode() wire.ProbeMode {
	p.mu.RLock()
	defer p.mu.RUnlock()
	switch {
	case uptime.Now().Before(p.suspendedUntil):
		return wire.ProbeSuspended
	case p.needsProbe:
		return wire.ProbeRequired
	}
	return wire.ProbeOptional
}

// probeFailed records that small packets reach the peer, but a link that carries large ones cannot be established.
func (p *peer) probeFailed() {
	p.mu.Lock()
	p.needsProbe = true
	p.mu.Unlock()
	p.n.loops.put(shard.Event{Kind: shard.ProbeFailed, Peer: core.Peer{Node: p.id}})
}

// answerProbeMode completes the answer to an accepted Hello from a peer. It refuses a link that is suspended.
func (n *Node) answerProbeMode(h wire.Hello, answer *wire.Hello) {
	p := n.peers.get(h.Peer.Node, "", false)
	switch {
	case h.Probe == wire.ProbeUnsupported:
	case p == nil || h.Purpose == wire.ForBulk:
		answer.Probe = h.Probe
	default:
		answer.Probe = max(h.Probe, p.probeMode())
		if answer.Probe == wire.ProbeSuspended {
			p.probeFailed()
		}
	}
	if answer.Probe == wire.ProbeSuspended && h.Purpose != wire.ForProbe {
		answer.Refusal, answer.Text = wire.NotReady, "the link is suspended because its connections stalled repeatedly"
	}
}

// sendProbes probes all connections in parallel. It closes them if any probe fails.
func sendProbes(conns []net.Conn) (first error) {
	results := make(chan error)
	for _, c := range conns {
		go func() { results <- sendProbe(c) }()
	}
	for range conns {
		if err := <-results; err != nil && first == nil {
			first = err
			for _, c := range conns {
				abort(c)
			}
		}
	}
	return first
}

// sendProbe writes a probe and reads its echo.
func sendProbe(c net.Conn) error {
	c.SetDeadline(time.Now().Add(probeTimeout))
	if _, err := c.Write(core.ProbePadding); err != nil {
		return err
	}
	_, err := io.CopyN(io.Discard, c, core.ProbeBytes)
	return err
}

// echoProbe reads a probe and writes its echo. It waits for longer than the caller, which decides the outcome.
func echoProbe(c net.Conn) error {
	c.SetDeadline(time.Now().Add(2 * probeTimeout))
	if _, err := io.CopyN(io.Discard, c, core.ProbeBytes); err != nil {
		return err
	}
	_, err := c.Write(core.ProbePadding)
	return err
}

// timedOut reports whether err is the expiry of a deadline or of TCP's retransmissions.
func timedOut(err error) bool {
	return errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, syscall.ETIMEDOUT)
}

// withFullRecords returns a copy of cfg that does not begin a connection with small TLS records, which would divide a
// probe into small packets.
func withFullRecords(cfg *tls.Config) *tls.Config {
	if cfg == nil {
		return nil
	}
	cfg = cfg.Clone()
	cfg.DynamicRecordSizingDisabled = true
	if get := cfg.GetConfigForClient; get != nil {
		cfg.GetConfigForClient = func(h *tls.ClientHelloInfo) (*tls.Config, error) {
			current, err := get(h)
			return withFullRecords(current), err
		}
	}
	return cfg
}
