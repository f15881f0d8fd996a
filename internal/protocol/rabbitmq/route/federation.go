package route

import "trine/internal/protocol/rabbitmq/wire"

// Names that RabbitMQ's federation plugin uses on the wire.
const (
	// FederationUpstreamType is the type of the internal exchange that a federation link declares on its upstream.
	FederationUpstreamType = "x-federation-upstream"
	// ReceivedFromHeader is the message header to which each federation link prepends a table.
	ReceivedFromHeader = "x-received-from"

	// The arguments of an exchange of the type FederationUpstreamType.
	MaxHopsArgument         = "x-max-hops"
	DownstreamNameArgument  = "x-downstream-name"
	DownstreamVHostArgument = "x-downstream-vhost"
)

// HopLimit decides which messages may cross a federation link to a downstream virtual host.
type HopLimit struct {
	MaxHops        int64
	Cluster, VHost string // the downstream's
}

// HopLimitOf returns the limit that the arguments of an x-federation-upstream exchange describe.
func HopLimitOf(args wire.Table) HopLimit {
	return HopLimit{MaxHops: args.Int(MaxHopsArgument, 0), Cluster: string(text(args, DownstreamNameArgument)),
		VHost: string(text(args, DownstreamVHostArgument))}
}

// Allows reports whether a message with these headers has hops left and did not come from the downstream.
func (l *HopLimit) Allows(headers wire.Table) bool {
	header, _ := headers.Get(ReceivedFromHeader)
	path, ok := header.Array()
	if !ok {
		return true
	}
	var hops int64
	for _, rest, ok := path.Next(); ok; _, rest, ok = rest.Next() {
		hops++
	}
	return hops < l.MaxHops && !Visited(path, l.Cluster, l.VHost)
}

// Visited reports whether a table in path names the cluster and the virtual host. The path is the value of
// x-received-from in a message, or of x-bound-from in a binding.
func Visited(path wire.Array, cluster, vhost string) bool {
	if cluster == "" {
		return false // an unknown name must not match entries that lack one
	}
	for v, rest, ok := path.Next(); ok; v, rest, ok = rest.Next() {
		hop, isTable := v.Table()
		if isTable && string(text(hop, "cluster-name")) == cluster && string(text(hop, "vhost")) == vhost {
			return true
		}
	}
	return false
}

// text returns a string field of t, or nil.
func text(t wire.Table, name string) []byte {
	v, _ := t.Get(name)
	if b, ok := v.Text(); ok {
		return b
	}
	return nil
}
