//go:build full

package mqttconformance

import (
	"slices"

	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/tests/support/sequence"
)

// observer is an additional client that subscribes to all topics of a script with wills. No response tells when a will
// has been published, so a step waits until this client has received it.
const observer = "observer"

type willObserver struct {
	seen    []string          // payloads
	delayed map[string]string // the payload of each offline client's will that is not due yet
}

// will is what decides when a connection's will is due.
type will struct {
	payload             string // empty if there is none
	delayed, persistent bool
}

// disconnect applies the fields of a DISCONNECT packet.
func (w *will) disconnect(c sequence.Command) {
	if c.Int("SessionExpiry", 0) > 0 && !w.persistent { // a protocol error
		return
	}
	if !c.Has("Reason") {
		w.payload = ""
	}
	w.persistent = w.persistent && c.Int("SessionExpiry", 1) > 0
}

// observeWill connects the observer if a CONNECT packet is the first with a will.
func (s *session) observeWill(p *wire.Connect) will {
	if p.Will == nil {
		return will{}
	}
	if s.connected[observer] == nil {
		s.connect(observer, []string{"Version=4", "CleanStart=false"})
		s.request(s.connected[observer], "SUBSCRIBE 1 ~t/# QoS=1")
	}
	return will{string(p.Will.Payload), p.Will.Properties.WillDelay.Present, p.Properties.SessionExpiry.Present}
}

// awaitWill waits for the will of a connection that has ended, unless it is delayed.
func (s *session) awaitWill(e *endpoint) {
	if e.will.delayed && e.will.persistent {
		s.wills.delayed[e.name] = e.will.payload
	} else {
		s.awaitPayload(e.will.payload)
	}
}

// awaitDelayedWill waits for a delayed will if a clean start has ended its session. Any other connection cancels it.
func (s *session) awaitDelayedWill(client string, cleanStart bool) {
	if cleanStart {
		s.awaitPayload(s.wills.delayed[client])
	}
	delete(s.wills.delayed, client)
}

func (s *session) awaitPayload(payload string) {
	if payload != "" && !s.mosquitto { // it publishes a will at once, or never
		s.expect("the will "+payload, func() bool { return slices.Contains(s.wills.seen, payload) })
	}
}
