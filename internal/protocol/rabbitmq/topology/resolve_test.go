package topology

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/route"
	"trine/internal/protocol/rabbitmq/wire"
)

// routingFixture builds a view in which all exchanges have revision 1.
type routingFixture struct {
	testing.TB
	*View
}

func (f routingFixture) exchange(name, typ string) {
	f.Documents([]core.Document{document(f.TB, ExchangeKey("/", name), ExchangeDoc{Type: typ}, 1)})
}

// bindQueue creates the queue with the given number if necessary, and binds it.
func (f routingFixture) bindQueue(source string, number int, key string, args wire.Table) {
	s := stream("q"+strconv.Itoa(number), core.StreamID(number+2))
	f.StreamChanged(s, false)
	f.bind(BindingDoc{Source: source, Destination: "q" + strconv.Itoa(number), ToQueue: true, Key: key, Arguments: args, Stream: s.ID})
}

func (f routingFixture) bindExchange(source, destination, key string) {
	f.bind(BindingDoc{Source: source, Destination: destination, Key: key, DestRevision: 1})
}

func (f routingFixture) bind(b BindingDoc) {
	b.SourceRevision = 1
	f.Documents([]core.Document{document(f.TB, BindingKey("/", b.Source, b.ToQueue, b.Destination, b.Key, b.Arguments), b, 2)})
}

func TestResolveReturnsEachQueueOnceInOrder(t *testing.T) {
	f := routingFixture{t, NewView()}
	f.exchange("x", "fanout")
	var want []string
	for i := range 3 * linearSearchMax {
		inner := "x" + strconv.Itoa(i)
		f.exchange(inner, "fanout")
		f.bindExchange("x", inner, "")
		f.bindExchange(inner, "x", "")   // a cycle
		f.bindExchange(inner, inner, "") // and a loop
		for _, number := range []int{i, i / 2, 0} {
			f.bindQueue(inner, number, "", nil)
		}
		want = append(want, "q"+strconv.Itoa(i))
		var got []string
		for _, q := range f.Resolve("/", f.Exchange("/", "x"), &route.Message{}).Queues {
			got = append(got, q.Name)
		}
		if !slices.Equal(got, want) {
			t.Fatalf("got queues %v, want %v", got, want)
		}
	}
}

// BenchmarkResolve routes one message without the channel's cache. It matches one of the bindings, except in the
// fanout cases, where it matches all of them.
func BenchmarkResolve(b *testing.B) {
	headers := func(match string, i int) wire.Table { // few different values in each header
		return wire.Table(nil).PutString("x-match", match).PutString("type", "order").PutInt("region", int64(i%100)).
			PutInt("shop", int64(i/100))
	}
	behindExchange := func(f routingFixture, i int) {
		inner := "x" + strconv.Itoa(i)
		f.exchange(inner, "fanout")
		f.bindExchange("x", inner, fmt.Sprintf("orders.%d.new", i))
		f.bindQueue(inner, i, "", nil)
	}
	for _, c := range []struct {
		name, typ string
		bind      func(f routingFixture, i int)
	}{
		{"direct", "direct", func(f routingFixture, i int) { f.bindQueue("x", i, fmt.Sprintf("orders.%d.new", i), nil) }},
		{"topic", "topic", func(f routingFixture, i int) { f.bindQueue("x", i, fmt.Sprintf("*.%d.#", i), nil) }},
		{"topic-leading-hash", "topic", func(f routingFixture, i int) { f.bindQueue("x", i, fmt.Sprintf("#.%d.*", i), nil) }},
		{"headers-all", "headers", func(f routingFixture, i int) { f.bindQueue("x", i, "", headers("all", i)) }},
		{"headers-any", "headers", func(f routingFixture, i int) {
			f.bindQueue("x", i, "", wire.Table(nil).PutString("x-match", "any").PutInt("region", int64(i)).PutInt("user", int64(i)))
		}},
		{"direct-to-exchange", "direct", behindExchange},
		{"fanout", "fanout", func(f routingFixture, i int) { f.bindQueue("x", i, "", nil) }},
		{"fanout-to-exchanges", "fanout", behindExchange},
	} {
		for _, bindings := range []int{10, 1000, 10_000} {
			b.Run(fmt.Sprintf("%s/%d", c.name, bindings), func(b *testing.B) {
				f := routingFixture{b, NewView()}
				f.exchange("x", c.typ)
				for i := range bindings {
					c.bind(f, i)
				}
				x, want := f.Exchange("/", "x"), 1
				if c.typ == "fanout" {
					want = bindings
				}
				m := &route.Message{Key: []byte("orders.7.new"), Fields: &wire.Fields{Flags: wire.HasHeaders, Headers: headers("", 7)}}
				b.ReportAllocs()
				for b.Loop() {
					if got := len(f.Resolve("/", x, m).Queues); got != want {
						b.Fatalf("got %d queues, want %d", got, want)
					}
				}
			})
		}
	}
}
