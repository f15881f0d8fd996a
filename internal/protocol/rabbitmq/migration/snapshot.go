package migration

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/util/english"
	"trine/internal/util/uptime"
)

// tagPrefix begins the tags of a link's consumers on the source. The link's name and a colon follow.
const tagPrefix = "trine-link:"

// snapshot is what the management API reports about the virtual host. Its statistics are several seconds old.
type snapshot struct {
	at     time.Time
	queues map[string]*sourceQueue // the selected ones

	hasClients bool     // false if the source collects no statistics, so that the lists of clients are empty
	publishers []string // connections that have published
	unobserved []string // connections for whose protocol the source does not report whether they publish
	others     []string // connections that have neither published nor consumed
}

// sourceQueue is a queue on the source.
type sourceQueue struct {
	kind      string
	state     string // such as "running", "minority" or "down"; empty if unknown
	excluded  string // why its messages cannot be moved, or ""
	messages  int64  // ready and unacknowledged; -1 if unknown
	receiving bool   // clients have published to it in the last seconds
	consumers []string
}

// outage describes why the source cannot count or deliver the queue's messages, or returns "".
func (q *sourceQueue) outage() string {
	switch q.state {
	case "", "running", "live", "idle", "flow", "syncing", "read_only":
		return ""
	}
	return fmt.Sprintf("is unavailable on the source (state %.40q), so its messages cannot be counted", q.state)
}

// uncounted describes why the queue cannot be known to be empty, or returns "". RabbitMQ answers queue.declare with
// zero messages if a quorum queue has no leader, and then has no statistics for it.
func (q *sourceQueue) uncounted() string {
	if outage := q.outage(); outage != "" || q.messages >= 0 {
		return outage
	}
	return "has no statistics on the source, so its messages cannot be counted"
}

// field returns a nested field, or nil. RabbitMQ sends [] or "undefined" for missing values of any type.
func field(value any, path ...string) any {
	for _, key := range path {
		o, _ := value.(object)
		value = o[key]
	}
	return value
}

func text(o object, path ...string) string {
	s, _ := field(o, path...).(string)
	return s
}

// number returns a numeric field, or -1.
func number(o object, path ...string) float64 {
	n, _ := field(o, path...).(json.Number)
	if f, err := n.Float64(); err == nil {
		return f
	}
	return -1
}

// exclusion returns why a queue cannot be linked, or "". Consuming from an auto-delete queue would delete it,
// together with its messages, when the link stops consuming.
func exclusion(queue object) string {
	switch kind := text(queue, "type"); {
	case queue["exclusive"] == true:
		return "exclusive queue"
	case queue["auto_delete"] == true:
		return "auto-delete queue"
	case strings.HasPrefix(text(queue, "name"), "amq."):
		return "server-named queue"
	case field(queue, "arguments", topology.PurposeArgument) != nil:
		return "queue of a federation link"
	case kind == topology.Stream:
		return topology.Stream
	case kind != "" && kind != topology.Classic && kind != topology.Quorum:
		return "unsupported queue type"
	}
	return ""
}

func (r *runner) readSnapshot(ctx context.Context) (*snapshot, error) {
	s := &snapshot{at: uptime.Now(), queues: map[string]*sourceQueue{}}
	var queues []object
	err := r.source.get(ctx, "queues/"+r.source.vhost+"?enable_queue_totals=true&"+
		"columns=name,type,state,exclusive,auto_delete,arguments,messages,message_stats.publish_details.rate", &queues)
	if err != nil {
		return nil, err
	}
	for _, q := range queues {
		if name := text(q, "name"); r.selects(name) {
			s.queues[name] = &sourceQueue{kind: cmp.Or(text(q, "type"), topology.Classic), excluded: exclusion(q),
				state: text(q, "state"), messages: int64(number(q, "messages")), receiving: number(q, "message_stats", "publish_details", "rate") > 0}
		}
	}
	err = r.readClients(ctx, s)
	if s.hasClients = err == nil; errors.Is(err, statusError(http.StatusBadRequest)) { // statistics are disabled
		err = nil
	}
	return s, err
}

func (r *runner) readClients(ctx context.Context, s *snapshot) error {
	var connections, channels, consumers []object
	source, host := r.source, "vhosts/"+r.source.vhost
	if err := source.get(ctx, "consumers/"+source.vhost, &consumers); err != nil {
		return err
	}
	err := source.get(ctx, host+"/channels?columns=connection_details,message_stats.publish", &channels)
	if err == nil {
		err = source.get(ctx, host+"/connections?columns=name,user,protocol,peer_host,client_properties.connection_name", &connections)
	}
	if err != nil {
		return err
	}
	clients, protocols, active := map[string]string{}, map[string]string{}, map[string]bool{} // by the connection's name
	for _, c := range connections {
		if text(c, "client_properties", "connection_name") != source.connectionName {
			clients[text(c, "name")], protocols[text(c, "name")] = describeClient(c), text(c, "protocol")
		}
	}
	for _, c := range consumers {
		connection := text(c, "channel_details", "connection_name")
		active[connection] = true
		q := s.queues[text(c, "queue", "name")]
		if q != nil && !strings.HasPrefix(text(c, "consumer_tag"), r.consumerTagPrefix()) {
			q.consumers = append(q.consumers, cmp.Or(clients[connection], connection, "unknown client"))
		}
	}
	published := map[string]bool{}
	for _, c := range channels {
		if connection := text(c, "connection_details", "name"); number(c, "message_stats", "publish") > 0 && !published[connection] {
			published[connection], active[connection] = true, true
			s.publishers = append(s.publishers, cmp.Or(clients[connection], connection, "unknown client"))
		}
	}
	for connection, description := range clients {
		if protocol := protocols[connection]; !reportsPublishers(protocol) && !published[connection] {
			s.unobserved = append(s.unobserved, fmt.Sprintf("%s with %.40s", description, protocol))
		} else if !active[connection] {
			s.others = append(s.others, description)
		}
	}
	return nil
}

// reportsPublishers reports whether RabbitMQ counts the messages that a connection publishes. Only the channels of
// AMQP 0-8, 0-9 and 0-9-1 do, including those of RabbitMQ's own shovels and federation links ("Direct 0-9-1").
func reportsPublishers(protocol string) bool {
	return protocol == "" || strings.HasPrefix(protocol, "AMQP 0-") || strings.HasPrefix(protocol, "Direct 0-")
}

// publisherFindings describes the connections that publish, or that may do so.
func (s *snapshot) publisherFindings() (findings []string) {
	if len(s.publishers) > 0 {
		findings = append(findings, "the source has "+summarize("publisher", s.publishers))
	}
	if len(s.unobserved) > 0 {
		findings = append(findings, "the source has "+summarize("possible publisher", s.unobserved)+
			"; it reports publishing only for AMQP 0-9-1")
	}
	return findings
}

func describeClient(connection object) string {
	description := text(connection, "user") + "@" + text(connection, "peer_host")
	if name := text(connection, "client_properties", "connection_name"); name != "" {
		description += fmt.Sprintf(" %.60q", name)
	}
	return description
}

// summarize returns the number of items, and the first few distinct ones.
func summarize(noun string, items []string) string {
	const listedMax = 3
	distinct := slices.Compact(slices.Sorted(slices.Values(items)))
	if len(distinct) > listedMax {
		distinct = append(distinct[:listedMax], "...")
	}
	return fmt.Sprintf("%s (%s)", english.Count(len(items), noun), strings.Join(distinct, ", "))
}
