package kafka

import (
	"cmp"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/topics"
)

// locked calls do with the connection's lock held.
func (p *peer) locked(do func()) {
	p.w.Lock()
	defer p.w.Unlock()
	do()
}

// state returns a private field of the connection, for reading.
func (p *peer) state(name string) reflect.Value { return reflect.ValueOf(p.c).Elem().FieldByName(name) }

// client returns what operators see of the connection.
func (p *peer) client() (c socket.Client) {
	p.locked(func() { p.c.Tell(&c) })
	return c
}

// newAPIs returns the table of requests by key. Its handlers must not be called.
func newAPIs() []*conn.API {
	all := make([]*conn.API, kmsg.MaxKey+1)
	for _, api := range (&Front{topics: &topics.Manager{}}).apis() {
		all[api.Key] = api
	}
	return all
}

func text(s *string) string { return *cmp.Or(s, new("")) }
