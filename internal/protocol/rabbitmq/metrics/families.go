package metrics

import (
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/util/prom"
)

// families are the metrics that are told of each thing, and of all things together.
var families = slices.Concat(ofQueues, ofRaft, ofPassed, ofClients)

// led makes a metric of the queues that a node leads.
func led(of []string, name, help string, value func(*core.Figures) int64) family {
	return family{of, name, prom.Gauge, help, func(r *rows) []*row { return r.queues },
		func(r *row) (float64, bool) { return float64(value(r.leads)), true }}
}

var coarse, details = []string{"queue_coarse_metrics"}, []string{"queue_metrics"}

// ready gives what a consumer may have yet: of a stream all that it keeps.
func ready(f *core.Figures) int64 {
	if f.Queue {
		return f.Ready
	}
	return f.Gap.Count(f.Start, f.Committed)
}

func readyBytes(f *core.Figures) int64 {
	if f.Queue {
		return f.Waiting
	}
	return f.Bytes
}

func consumers(r *row) (float64, bool) {
	if r.leads != nil && r.leads.Queue {
		return float64(r.leads.Consumers), true
	}
	return float64(r.readers), true
}

var ofQueues = []family{
	led(coarse, "queue_messages_ready", "Messages ready for delivery to consumers.", ready),
	led(coarse, "queue_messages_unacked", "Messages delivered to consumers but not yet acknowledged.",
		func(f *core.Figures) int64 { return f.Lent }),
	led(coarse, "queue_messages_delayed", "Returned messages that wait for a delayed retry.",
		func(f *core.Figures) int64 { return f.Delayed }),
	led(coarse, "queue_messages_dlx", "Dead letters that a target queue has not stored yet.",
		func(f *core.Figures) int64 { return f.Forwarding }),
	led(coarse, "queue_messages", "Sum of ready, unacknowledged and delayed messages, and waiting dead letters.",
		func(f *core.Figures) int64 { return ready(f) + f.Lent + f.Delayed + f.Forwarding }),
	{[]string{"queue_metrics", "queue_consumer_count"}, "queue_consumers", prom.Gauge, "Number of consumers.",
		func(r *rows) []*row { return r.read }, consumers},
	led(details, "queue_messages_ready_bytes", "Size of ready messages in bytes.",
		readyBytes),
	led(details, "queue_messages_bytes", "Size of the queue on the leader's disk in bytes, including acknowledged messages not yet cleaned up.",
		func(f *core.Figures) int64 { return f.Bytes }),
}

// raft makes a metric of the quorum queues that a node leads. RabbitMQ has named some of them anew:
// boards ask for either name.
func raft(help string, value func(*core.Figures) int64, names ...string) (all []family) {
	for _, name := range names {
		f := led([]string{"ra_metrics"}, name, help, value)
		if strings.HasSuffix(name, "_total") {
			f.t = prom.Counter
		}
		f.rows = func(r *rows) []*row { return r.quorum }
		all = append(all, f)
	}
	return all
}

// counted makes a metric of what was counted.
func counted(of, name, help string, from func(*rows) []*row, c ...topology.Count) family {
	return family{[]string{of}, name, prom.Counter, help, from,
		func(r *row) (float64, bool) { return sum(&r.counted, c), true }}
}

// taken are the counts of what was taken out of a queue, under the names that follow a prefix.
// got has the counts of basic.get, and from those of consumers.
func taken(of, prefix string, got, from func(*rows) []*row) []family {
	return []family{
		counted(of, prefix+"_get_ack_total", "Messages fetched with basic.get in manual acknowledgment mode.", got, topology.Got),
		counted(of, prefix+"_get_total", "Messages fetched with basic.get in automatic acknowledgment mode.", got, topology.GotAll),
		counted(of, prefix+"_messages_delivered_ack_total", "Messages delivered to consumers in manual acknowledgment mode.", from,
			topology.Delivered),
		counted(of, prefix+"_messages_delivered_total", "Messages delivered to consumers in automatic acknowledgment mode.", from,
			topology.DeliveredAll),
		counted(of, prefix+"_messages_redelivered_total", "Messages redelivered to consumers.", from, topology.Again),
		counted(of, prefix+"_messages_acked_total", "Messages acknowledged by consumers.", from, topology.Acked),
		counted(of, prefix+"_get_empty_total", "Number of basic.get requests that returned no message.", got, topology.GotNothing),
	}
}

func passed(r *rows) []*row { return r.passed }

var ofPassed = slices.Concat(taken("queue_delivery_metrics", "queue", passed, passed),
	[]family{counted("exchange_metrics", "exchange_messages_published_total", "Messages published.",
		func(r *rows) []*row { return r.exchanges }, topology.Published)},
	taken("channel_queue_metrics", "channel", channels, func(r *rows) []*row { return r.consumed }))

// ofChannel makes a metric of channels, ofConn one of connections.
func ofChannel(name, help string, value func(*model.ChannelInfo) int) family {
	return family{[]string{"channel_metrics"}, name, prom.Gauge, help, func(r *rows) []*row { return r.channels },
		func(r *row) (float64, bool) { return float64(value(r.channel)), true }}
}

func ofConn(of, name string, t prom.Type, help string, value func(*model.ConnectionInfo) uint64) family {
	return family{[]string{of}, name, t, help, func(r *rows) []*row { return r.conns },
		func(r *row) (float64, bool) { return float64(value(r.conn)), true }}
}

func channels(r *rows) []*row { return r.channels }

var ofClients = []family{
	ofChannel("channel_consumers", "Number of consumers on the channel.", func(c *model.ChannelInfo) int { return c.Consumers }),
	ofChannel("channel_messages_unacked", "Messages delivered but not yet acknowledged.", func(c *model.ChannelInfo) int { return c.Unacked }),
	ofChannel("channel_messages_unconfirmed", "Messages published but not yet confirmed.",
		func(c *model.ChannelInfo) int { return c.Unconfirmed }),
	ofChannel("channel_messages_uncommitted", "Messages published in an uncommitted transaction.",
		func(c *model.ChannelInfo) int { return c.Uncommitted }),
	ofChannel("channel_acks_uncommitted", "Acknowledgments in an uncommitted transaction.",
		func(c *model.ChannelInfo) int { return c.UncommittedAcks }),
	ofChannel("consumer_prefetch", "Prefetch limit per consumer.", func(c *model.ChannelInfo) int { return c.Prefetch }),
	ofChannel("channel_prefetch", "Prefetch limit shared by all consumers on the channel.", func(c *model.ChannelInfo) int { return c.GlobalPrefetch }),
	counted("channel_exchange_metrics", "channel_messages_published_total", "Messages published.", channels, topology.Published),
	counted("channel_exchange_metrics", "channel_messages_confirmed_total", "Messages confirmed.", channels, topology.Confirmed),
	counted("channel_exchange_metrics", "channel_messages_unroutable_returned_total", "Unroutable messages returned to the publisher.",
		channels, topology.Returned),
	counted("channel_exchange_metrics", "channel_messages_unroutable_dropped_total", "Unroutable messages dropped.",
		channels, topology.Dropped),
	ofConn("connection_coarse_metrics", "connection_incoming_bytes_total", prom.Counter, "Bytes received on the connection.",
		func(c *model.ConnectionInfo) uint64 { return c.Received }),
	ofConn("connection_coarse_metrics", "connection_outgoing_bytes_total", prom.Counter, "Bytes sent on the connection.",
		func(c *model.ConnectionInfo) uint64 { return c.Sent }),
	ofConn("connection_metrics", "connection_channels", prom.Gauge, "Number of channels on the connection.",
		func(c *model.ConnectionInfo) uint64 { return uint64(c.Channels) }),
}

var ofRaft = slices.Concat(
	raft("Current Raft term of the quorum queue.", func(f *core.Figures) int64 { return int64(f.Epoch) }, "raft_term", "raft_term_total"),
	raft("Index of the last log entry committed by a majority.", func(f *core.Figures) int64 { return int64(f.Held) },
		"raft_commit_index", "raft_log_commit_index", "raft_last_applied", "raft_log_last_applied_index"),
	raft("Index of the last log entry written by the leader.", func(f *core.Figures) int64 { return int64(f.Last) },
		"raft_last_written_index", "raft_log_last_written_index"),
	raft("Index of the last log entry replaced by a snapshot.", func(f *core.Figures) int64 { return int64(f.Before) },
		"raft_snapshot_index", "raft_log_snapshot_index"))
