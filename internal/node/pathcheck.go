package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	wire "trine/internal/peerwire"
)

// A path check is a Hello with wire.ForPathCheck and then a probe, on a connection of its own. It uses no TLS, because
// a TLS handshake itself needs large packets. The answer has no information about the node or its cluster.

// pathChecksMax limits the path checks that a node answers at the same time.
const pathChecksMax = 16

// ErrLargePacketsLost is the error of CheckPath for a path with a wrong MTU.
var ErrLargePacketsLost = errors.New("small packets arrive, but large packets are lost")

// CheckPath tests whether large packets pass to the cluster port at address and back. The caller need not be a node.
func CheckPath(ctx context.Context, address string) error {
	c, err := tcpNetwork{}.dial(ctx, address, probeTimeout)
	if err != nil {
		return err
	}
	return checkPath(ctx, c, probeTimeout)
}

// checkPath runs a path check on c, and closes it. helloTimeout limits the wait for the first answer.
func checkPath(ctx context.Context, c net.Conn, helloTimeout time.Duration) error {
	defer abort(c)
	defer context.AfterFunc(ctx, func() { abort(c) })()
	c.SetDeadline(time.Now().Add(helloTimeout))
	if _, err := c.Write(wire.AppendHello(nil, pathCheckHello())); err != nil {
		return err
	}
	answer, err := readHello(c)
	switch {
	case err != nil:
		return err
	case answer.Refusal != wire.Accepted:
		return fmt.Errorf("check rejected: %s", answer.Text)
	}
	if err = sendProbe(c); timedOut(err) {
		return ErrLargePacketsLost
	}
	return err
}

func pathCheckHello() wire.Hello {
	return wire.Hello{Oldest: wire.VersionMin, Newest: wire.Version, Purpose: wire.ForPathCheck, Probe: wire.ProbeRequired}
}

// answerPathCheck answers a path check, and closes c.
func (n *Node) answerPathCheck(c net.Conn) {
	defer c.Close()
	defer n.pathChecks.Add(-1)
	answer := pathCheckHello()
	if n.pathChecks.Add(1) > pathChecksMax {
		answer.Refusal, answer.Text = wire.NotReady, "too many checks are in progress"
	}
	if _, err := c.Write(wire.AppendHello(nil, answer)); err == nil && answer.Refusal == wire.Accepted {
		echoProbe(c) // the caller reports the outcome
	}
}

// errTLSTimeout marks a TLS handshake that did not finish although the peer's host accepted the connection.
var errTLSTimeout = errors.New("TLS handshake timed out")

// diagnoseTLSTimeout finds out whether the loss of large packets keeps TLS handshakes with the peer from finishing.
// The other possible cause is that the peer's process does not run.
func (p *peer) diagnoseTLSTimeout() {
	c, err := p.n.reach(p.route(), p.id, nil)
	if err == nil && errors.Is(checkPath(p.n.ctx, c, p.n.handshakeTimeout()), ErrLargePacketsLost) {
		p.probeFailed()
	}
}
