package topology

import (
	"encoding/json"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/route"
	"trine/internal/protocol/rabbitmq/wire"
)

func TestFederationUpstreamExchangeFiltersByPath(t *testing.T) {
	v := NewView()
	args := wire.Table{}.PutInt("x-max-hops", 2).PutString("x-downstream-name", "down").PutString("x-downstream-vhost", "/")
	changes, err := v.DeclareExchange("/", "x", ExchangeDoc{Type: "x-federation-upstream", Arguments: args})
	if err != nil {
		t.Fatal(err)
	}
	var old ExchangeDoc
	if err := json.Unmarshal(changes[0].Value, &old); err != nil || old.Type != "fanout" {
		t.Fatalf("earlier releases read the type %q (%v), want fanout", old.Type, err)
	}
	v.Documents([]core.Document{{Key: changes[0].Key, Value: changes[0].Value, Revision: 5}})
	v.StreamChanged(stream("q", 7), false)
	bind(t, v, "x", "q", 5, 7)
	x := v.Exchange("/", "x")
	if x.Type != "x-federation-upstream" {
		t.Fatalf("the type is %q", x.Type)
	}
	hop := func(cluster, vhost string) wire.Array {
		return wire.Array{}.PutTable(wire.Table{}.PutString("cluster-name", cluster).PutString("vhost", vhost))
	}
	path := func(hops ...wire.Array) wire.Table {
		return wire.Table{}.PutArray("x-received-from", slices.Concat(hops...))
	}
	for name, c := range map[string]struct {
		headers wire.Table
		queues  int
	}{
		"first hop":            {nil, 1},
		"second hop":           {path(hop("other", "/")), 1},
		"third hop":            {path(hop("other", "/"), hop("third", "/")), 0},
		"from the downstream":  {path(hop("down", "/")), 0},
		"another virtual host": {path(hop("down", "v")), 1},
		"invalid header":       {wire.Table{}.PutString("x-received-from", "down"), 1},
		"invalid entry":        {path(wire.Array{}.PutString("down")), 1},
	} {
		m := &route.Message{Fields: &wire.Fields{Flags: wire.HasHeaders, Headers: c.headers}}
		if r := v.Resolve("/", x, m); len(r.Queues) != c.queues || r.ByKey {
			t.Errorf("%s: routed to %d queues (cacheable: %t), want %d", name, len(r.Queues), r.ByKey, c.queues)
		}
	}
}
