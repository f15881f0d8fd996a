package socket

import (
	"context"
	"fmt"
)

// Some protocols have a request with which clients discover brokers. A suspended node passes that request to the
// cluster that does serve clients, so that the answer refers them there.

// Referral sends a protocol's request to the cluster that serves clients. It returns the answer, and the host at which
// it has reached the node that answered.
type Referral func(ctx context.Context, protocol string, request []byte) (answer []byte, host string, err error)

// Referrer is a Conn that may stay open during a suspension, because it only refers its client to another cluster.
// Its listener must have Options.Refers.
type Referrer interface{ Refers() bool }

// SetReferral enables referrals during a suspension, or disables them if f is nil.
func (r *Roster) SetReferral(f Referral) { r.referral.Store(&f) }

// Referral returns the function that SetReferral has set, or nil.
func (r *Roster) Referral() Referral {
	if f := r.referral.Load(); f != nil {
		return *f
	}
	return nil
}

// HandleReferrals registers the function that answers the requests which a suspended cluster sends for a protocol.
func (r *Roster) HandleReferrals(protocol string, answer func(request []byte) ([]byte, error)) {
	r.referralHandlers.Store(protocol, answer)
}

// AnswerReferral answers a request that another cluster has sent with a Referral.
func (r *Roster) AnswerReferral(protocol string, request []byte) ([]byte, error) {
	answer, found := r.referralHandlers.Load(protocol)
	if !found {
		return nil, fmt.Errorf("this node does not serve the protocol %q", protocol)
	}
	return answer.(func([]byte) ([]byte, error))(request)
}

// refers reports whether a connection only refers its client.
func (c *socket) refers() bool {
	c.Lock()
	defer c.Unlock()
	referrer, ok := c.conn.(Referrer)
	return ok && referrer.Refers()
}
