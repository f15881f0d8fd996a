package amqp

import "cmp"

// LiveSettings are the settings that Limit takes over, by their names in rabbitmq.conf.
func LiveSettings() []string {
	return []string{"heartbeat", "channel_max", "max_channels_per_connection", "max_message_size",
		"connection_max", "max_connections"}
}

// limits are options that may change while clients are connected. A connection keeps those that it
// began with.
type limits struct{ message, channels, heartbeat, conns int }

// Limit changes the limits of connections that begin from now on, and how many there may be.
func (f *Front) Limit(o Options) {
	f.limits.Store(&limits{message: cmp.Or(o.MessageMax, 16<<20), channels: cmp.Or(o.ChannelMax, 2047),
		heartbeat: cmp.Or(o.Heartbeat, 60), conns: o.ConnsMax})
}

// ConnectionUsage returns the number of this node's client connections, including those still in the handshake,
// and how many it accepts. The limit is negative if there is none.
func (f *Front) ConnectionUsage() (open, limit int) {
	if limit = f.limits.Load().conns; limit == 0 {
		return f.clients(), -1
	}
	return f.clients(), max(limit, 0)
}
