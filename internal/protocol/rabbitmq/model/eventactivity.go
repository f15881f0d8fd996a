package model

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"trine/internal/front/audit"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
)

// The functions in this file publish the events of logins, connections, channels and consumers.

// actorHeader contains the user who caused an event.
const actorHeader = "user_who_performed_action"

// protocolTerms are the values of the header "protocol".
var protocolTerms = [len(Protocols)]string{AMQP091: "{0,9,1}", AMQP10: "{1,0}", Stream: "stream",
	STOMP10: "{'STOMP',{1,0}}", STOMP11: "{'STOMP',{1,1}}", STOMP12: "{'STOMP',{1,2}}",
	MQTT310: "{'MQTT',{3,1,0}}", MQTT311: "{'MQTT',{3,1,1}}", MQTT50: "{'MQTT',{5,0}}"}

func (c *Client) publishesEvents() bool { return c.broker.events.wanted() && !c.local() }

// processID stands for the Erlang process by which RabbitMQ's events refer to a connection (number -1) or a channel.
func (p *eventPublisher) processID(conn uint64, number int) string {
	self := p.core.Self()
	return fmt.Sprintf("<%s.%d.%d.%d>", topology.NodeName(self.Node), self.Incarnation, conn, number+1)
}

func (info *ConnectionInfo) transportHeaders() wire.Table {
	headers := wire.Table(nil).PutString("auth_mechanism", info.Mechanism).PutString("protocol", protocolTerms[info.Protocol]).
		PutString("host", addressTerm(info.Host)).PutString("peer_host", addressTerm(info.PeerHost)).
		PutInt("peer_port", int64(info.PeerPort)).PutBool("ssl", info.TLS != nil)
	details := TLSDetails(info.TLS)
	for _, name := range slices.Sorted(maps.Keys(details)) {
		headers = headers.PutString(name, details[name][:min(len(details[name]), maxTermBytes)])
	}
	return headers
}

func (p *eventPublisher) publishLogin(info *ConnectionInfo) {
	p.publishActivity("user.authentication.success", info.transportHeaders().PutString("name", info.User).
		PutString("connection_name", info.Name).PutString("connection_type", "network"))
}

// publishFailedLogin receives the audit records of all protocols and of the HTTP API.
func (p *eventPublisher) publishFailedLogin(r audit.Record) {
	if r.Operation != audit.Login || !p.wanted() {
		return
	}
	headers := wire.Table(nil).PutString("name", r.User).PutString("error", r.Reason).
		PutString("connection_type", "network").PutString("protocol", r.Protocol)
	if peer, err := netip.ParseAddrPort(r.Address); err == nil {
		headers = headers.PutString("peer_host", addressTerm(peer.Addr().String())).PutInt("peer_port", int64(peer.Port()))
	}
	p.publishActivity("user.authentication.failure", headers)
}

// publishConnection takes the client's properties as a table, because the event shows their order and types.
func (p *eventPublisher) publishConnection(key string, info *ConnectionInfo, properties wire.Table) {
	terms := fieldTerms(properties)
	if id, ok := properties.Get("client_id"); ok && info.Protocol.IsMQTT() { // RabbitMQ's plugin names it with an atom
		terms = wire.Array(nil).PutString("{client_id," + valueTerm(id) + "}")
	}
	headers := info.transportHeaders().PutString("name", info.Name).PutString("pid", p.processID(info.ID, -1)).
		PutString("type", "network").PutString("node", topology.NodeName(p.view.Here)).PutInt("port", int64(info.Port)).
		PutString("user", info.User).PutString("vhost", info.VHost).PutString(actorHeader, info.User).
		PutInt("connected_at", int64(info.Since)).PutInt("channel_max", int64(info.ChannelMax)).
		PutInt("frame_max", int64(info.FrameMax)).PutInt("timeout", int64(info.HeartbeatS)).PutArray("client_properties", terms)
	if name := properties.Text("connection_name"); name != "" {
		headers = headers.PutString("user_provided_name", name[:min(len(name), wire.ShortMax)])
	}
	p.publishActivity(key, headers)
}

func (ch *Channel) publishChannel(key string) {
	if c := ch.client; c.protocol == AMQP091 && c.publishesEvents() {
		p, conn := &c.broker.events, c.wire.Info().ID
		p.publishActivity(key, wire.Table(nil).PutString("name", fmt.Sprintf("%s (%d)", c.Name(), ch.number)).
			PutString("pid", p.processID(conn, int(ch.number))).PutString("connection", p.processID(conn, -1)).PutInt("number", int64(ch.number)).
			PutString("user", c.User()).PutString("vhost", c.vhost).PutString(actorHeader, c.User()))
	}
}

func (cs *Consumer) publishConsumer(key string) {
	c, o := cs.channel.client, &cs.opts
	if cs.attached && !o.Attach.Aside && !cs.Queue.Reply && c.publishesEvents() {
		p, conn := &c.broker.events, c.wire.Info().ID
		p.publishActivity(key, wire.Table(nil).PutString("consumer_tag", o.Attach.Tag).PutString("queue", cs.Queue.Name).
			PutString("vhost", c.vhost).PutString("channel", p.processID(conn, int(cs.channel.number))).
			PutBool("exclusive", o.Attach.Exclusive).PutBool("ack_required", !o.NoAck).PutInt("prefetch_count", int64(o.Prefetch)).
			PutArray("arguments", fieldTerms(o.Arguments)).PutString(actorHeader, c.User()))
	}
}

// addressTerm formats an IP address as an Erlang tuple, such as {127,0,0,1}. It returns any other text unchanged.
func addressTerm(host string) string {
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return host
	}
	var parts []string
	for b := ip.Unmap().AsSlice(); len(b) > 0; b = b[1:] {
		n := int(b[0])
		if ip.Unmap().Is6() {
			n, b = n<<8|int(b[1]), b[1:]
		}
		parts = append(parts, strconv.Itoa(n))
	}
	return "{" + strings.Join(parts, ",") + "}"
}

// maxTermBytes limits the text of a table, so that a client cannot suppress an event by making it too large.
const maxTermBytes = 2048

// fieldTerms formats each field of a table as RabbitMQ's events do, for example {<<"x-max-length">>,long,5}.
func fieldTerms(t wire.Table) (terms wire.Array) {
	for name, v, rest, ok := t.Next(); ok; name, v, rest, ok = rest.Next() {
		if len(terms)+len(v.Raw) > maxTermBytes {
			continue
		}
		if term := fieldTerm(name, v); len(terms)+len(term) <= maxTermBytes {
			terms = terms.PutString(term)
		}
	}
	return terms
}

func fieldTerm(name []byte, v wire.Value) string {
	return fmt.Sprintf("{<<%q>>,%s}", name, valueTerm(v))
}

func valueTerm(v wire.Value) string {
	var items []string
	if t, isTable := v.Table(); isTable {
		for name, field, rest, ok := t.Next(); ok; name, field, rest, ok = rest.Next() {
			items = append(items, fieldTerm(name, field))
		}
	} else if a, isArray := v.Array(); isArray {
		for item, rest, ok := a.Next(); ok; item, rest, ok = rest.Next() {
			items = append(items, "{"+valueTerm(item)+"}")
		}
	} else if text, isText := v.Text(); isText {
		return fmt.Sprintf("%s,<<%q>>", v.TypeName(), text)
	} else {
		return fmt.Sprint(v.TypeName(), ",", v.Any())
	}
	return v.TypeName() + ",[" + strings.Join(items, ",") + "]"
}
