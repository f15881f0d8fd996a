package driver

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"

	"trine/internal/core"
	"trine/internal/core/wire"
	"trine/internal/front"
	"trine/internal/standby"
	"trine/internal/util/ctxtime"
)

const (
	referralProbeInterval = 500 * time.Millisecond
	// referralTimeout limits a request to the primary, and how long a successful probe counts.
	referralTimeout = 3 * time.Second
	referralsMax    = 64 // concurrent requests of one node
)

// referralRequest is the body of a request to referralRoute. Without a protocol, it is a probe.
type referralRequest struct {
	Protocol string
	Request  []byte
}

func (r *referralRequest) fields(c *wire.Coder) {
	c.Text(1, &r.Protocol)
	c.Bytes(2, &r.Request)
}

// refersClients reports whether this node turns clients away because the other cluster is the primary.
func (d *Driver) refersClients(l *localLink) bool {
	if l == nil || !l.whole() || d.o.Roster.Suspended() == "" {
		return false
	}
	phase := l.state.Phase
	return phase == standby.Standby || phase == standby.Joining || phase == standby.Fenced
}

// tendReferrals runs until the driver is closed. It enables referrals only while the primary answers them. At other
// times, clients must see a broker that is down, so that they try their other addresses.
func (d *Driver) tendReferrals() {
	for ctxtime.Sleep(d.running, referralProbeInterval) == nil {
		if l := d.link.Load(); d.refersClients(l) {
			if client, err := d.linkClient(&l.config); err == nil { // the link's status reports the error
				d.referWith(client, l.Config)
				client.close()
			}
		}
	}
}

// referWith refers clients until the link's phase or configuration changes.
func (d *Driver) referWith(client *peerClient, config []byte) {
	r := &referrer{caller: caller{client: client, route: referralRoute}, slots: make(chan struct{}, referralsMax)}
	disable := func() { d.o.Roster.SetReferral(nil) }
	expiry := time.AfterFunc(referralTimeout, disable)
	defer disable()
	defer expiry.Stop()
	for l := d.link.Load(); d.refersClients(l) && bytes.Equal(l.Config, config); l = d.link.Load() {
		if _, err := r.call(d.running, nil); err == nil {
			expiry.Reset(referralTimeout)
			d.o.Roster.SetReferral(r.refer)
		} else {
			disable()
		}
		if ctxtime.Sleep(d.running, referralProbeInterval) != nil {
			return
		}
	}
}

// referrer sends the requests of clients to the primary.
type referrer struct {
	caller
	slots chan struct{}
}

// refer implements socket.Referral.
func (r *referrer) refer(ctx context.Context, protocol string, request []byte) (answer []byte, host string, err error) {
	select {
	case r.slots <- struct{}{}:
		defer func() { <-r.slots }()
	default:
		return nil, "", errors.New("too many requests are waiting for the primary")
	}
	ctx, cancel := context.WithTimeout(ctx, referralTimeout)
	defer cancel()
	base := r.client.urls[r.client.preferred.Load()] // which the probes keep up to date
	u, err := url.Parse(base)
	if err != nil {
		return nil, "", err
	}
	answer, err = r.callAt(ctx, base, wire.Append(nil, (&referralRequest{protocol, request}).fields))
	return answer, u.Hostname(), err
}

// serveReferral answers a referralRequest if this cluster is the primary.
func (d *Driver) serveReferral(ctx context.Context, w http.ResponseWriter, _ *localLink, body []byte) error {
	const op = "refer client"
	var r referralRequest
	if err := wire.Decode(body, r.fields); err != nil {
		return core.Fail(op, core.Invalid, "malformed request: %v", err)
	}
	if err := front.Agreed(ctx, d.cluster); err != nil {
		return err
	}
	if reason := d.Role().NotPrimary; reason != "" {
		return core.Fail(op, core.Unavailable, "%s", reason)
	}
	var answer []byte
	if r.Protocol != "" {
		var err error
		if answer, err = d.o.Roster.AnswerReferral(r.Protocol, r.Request); err != nil {
			return core.Fail(op, core.Invalid, "%v", err)
		}
	}
	respond(w, answer, nil)
	return nil
}
