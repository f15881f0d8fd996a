package model

import (
	"log/slog"
	"testing"

	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

// trackingWire counts the operations that are reported to the admission queue.
type trackingWire struct {
	*socket.Socketless
	begun, ended chan struct{}
}

func (w trackingWire) TrackOperation() func() {
	w.begun <- struct{}{}
	return func() { w.ended <- struct{}{} }
}

type ignoringClient struct{}

func (ignoringClient) ForceClose(*wire.Error)   {}
func (ignoringClient) Blocked(string)           {}
func (ignoringClient) Describe(*ConnectionInfo) {}

type ignoringChannel struct{}

func (ignoringChannel) Resume()               {}
func (ignoringChannel) Describe(*ChannelInfo) {}

func TestMetadataChangesAreReportedToTheAdmissionQueue(t *testing.T) {
	node := fronttest.New()
	defer node.Close()
	b := NewBroker(node, Options{Gate: acl.Guest{}, Log: slog.New(slog.DiscardHandler)})
	w := trackingWire{socket.NewSocketless(socket.Info{ID: socket.NextID() | LocalSpace}, node.Now),
		make(chan struct{}, 10), make(chan struct{}, 10)}
	ch, _ := b.ConnectLocal(w, ignoringClient{}, auth.Principal{}, "/").OpenChannel(1, ignoringChannel{})
	finished := make(chan error, 1)
	expectTracked := func(name string, start func()) {
		t.Helper()
		begun, ended := len(w.begun), len(w.ended)
		w.Lock()
		start()
		w.Unlock()
		if err := <-finished; err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if begun, ended = len(w.begun)-begun, len(w.ended)-ended; begun != 1 || ended != 1 {
			t.Errorf("%s: %d operations began and %d ended, want 1 and 1", name, begun, ended)
		}
	}
	var q *Queue
	expectTracked("declare an exchange", func() {
		ch.DeclareExchange(&wire.ExchangeDeclare{Exchange: "orders", Type: "direct"}, func(err error) { finished <- err })
	})
	expectTracked("declare a queue", func() {
		ch.DeclareReplyQueue(func(declared *Queue, err error) {
			q = declared
			finished <- err
		})
	})
	expectTracked("delete an exclusive queue", func() { ch.DeleteTemporaryQueue(q, func() { finished <- nil }) })
}
