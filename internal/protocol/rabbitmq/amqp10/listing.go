package amqp10

import (
	"fmt"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/model"
)

// sessionInfo is an element of RabbitMQ's /api/connections/NAME/sessions.
type sessionInfo struct {
	ChannelNumber        uint16             `json:"channel_number"`
	HandleMax            uint32             `json:"handle_max"`
	NextIncomingID       uint32             `json:"next_incoming_id"`
	IncomingWindow       uint32             `json:"incoming_window"`
	NextOutgoingID       uint32             `json:"next_outgoing_id"`
	RemoteIncomingWindow uint32             `json:"remote_incoming_window"`
	RemoteOutgoingWindow uint32             `json:"remote_outgoing_window"`
	Unsettled            int                `json:"outgoing_unsettled_deliveries"`
	IncomingLinks        []incomingLinkInfo `json:"incoming_links"`
	OutgoingLinks        []outgoingLinkInfo `json:"outgoing_links"`
}

type linkInfo struct {
	Handle        uint32 `json:"handle"`
	Name          string `json:"link_name"`
	DeliveryCount uint32 `json:"delivery_count"`
	Credit        uint32 `json:"credit"`
}

type incomingLinkInfo struct {
	linkInfo
	SettleMode     string  `json:"snd_settle_mode"`
	Address        *string `json:"target_address"` // null for the anonymous relay
	MaxMessageSize int     `json:"max_message_size"`
	Unconfirmed    int     `json:"unconfirmed_messages"`
}

type outgoingLinkInfo struct {
	linkInfo
	Address        string       `json:"source_address"`
	Queue          string       `json:"queue_name"`
	Settled        bool         `json:"send_settled"`
	MaxMessageSize any          `json:"max_message_size"` // a number, or "unlimited"
	Filter         []filterInfo `json:"filter"`
	TimedOut       bool         `json:"consumer_timeout"`
}

type filterInfo struct {
	Name       any `json:"name"`
	Descriptor any `json:"descriptor"`
	Value      any `json:"value"`
}

// Describe implements model.ClientHandler.
func (c *conn) Describe(info *model.ConnectionInfo) {
	info.ChannelMax, info.FrameMax, info.HeartbeatS = int(c.channelMax), c.frameMax, int(c.idleTimeout/core.Second)
}

// Describe implements model.ChannelHandler.
func (s *session) Describe(channel *model.ChannelInfo) {
	if channel.Unacked = s.unsettled.count; !channel.Detailed {
		return
	}
	info := sessionInfo{ChannelNumber: s.channel, HandleMax: s.handleMax, NextIncomingID: s.nextIncomingID,
		NextOutgoingID: s.nextOutgoingID, RemoteIncomingWindow: s.peerWindow, RemoteOutgoingWindow: s.peerOutgoingWindow,
		Unsettled: s.unsettled.count, IncomingLinks: []incomingLinkInfo{}, OutgoingLinks: []outgoingLinkInfo{}}
	if !s.conn.blocked {
		info.IncomingWindow = s.window
	}
	for _, l := range s.sortedLinks() {
		if l.common().request != nil {
			continue
		}
		switch l := l.(type) {
		case *incomingLink:
			info.IncomingLinks = append(info.IncomingLinks, l.info())
		case *outgoingLink:
			info.OutgoingLinks = append(info.OutgoingLinks, l.info())
		}
	}
	channel.Session = info
}

func (e *endpoint) info() linkInfo { return linkInfo{e.handle, e.name, e.deliveryCount, e.credit} }

func (l *incomingLink) info() incomingLinkInfo {
	info := incomingLinkInfo{linkInfo: l.endpoint.info(), SettleMode: l.settleMode.String(),
		MaxMessageSize: l.session.conn.Limits.MessageMax}
	if l.address != nil {
		info.Address = new(string(l.address))
	}
	if p, ok := l.target.(*publisher); ok {
		info.Unconfirmed = p.pending()
	}
	return info
}

func (l *outgoingLink) info() outgoingLinkInfo {
	info := outgoingLinkInfo{linkInfo: l.endpoint.info(), Address: string(l.address), Settled: l.settled,
		MaxMessageSize: "unlimited", Filter: []filterInfo{}}
	if l.queue != nil {
		info.Queue = l.queue.Name
	}
	if l.messageMax != 0 {
		info.MaxMessageSize = l.messageMax
	}
	if q, ok := l.source.(*queueSource); ok {
		info.TimedOut = q.timedOut > 0
	}
	for name, filter := range l.filter.Pairs {
		descriptor, value := filter.Described()
		info.Filter = append(info.Filter, filterInfo{jsonValue(name), jsonValue(descriptor), jsonValue(value)})
	}
	return info
}

// jsonValue returns a validated value in a form that encoding/json accepts. A map becomes a list of keys and values.
func jsonValue(v encoding.Value) any {
	if text, ok := v.Bytes(); ok {
		return string(text)
	}
	if n, ok := v.Int(); ok {
		return n
	}
	if ms, ok := v.Timestamp(); ok {
		return ms
	}
	items := []any{}
	switch v.Type() {
	case encoding.TypeNull:
		return nil
	case encoding.TypeBool:
		b, _ := v.Bool()
		return b
	case encoding.TypeMap:
		for key, value := range v.Pairs {
			items = append(items, map[string]any{"key": jsonValue(key), "value": jsonValue(value)})
		}
	case encoding.TypeList, encoding.TypeArray:
		for item := range v.Items {
			items = append(items, jsonValue(item))
		}
	default: // as text, because JSON has no NaN
		decoded, _ := v.Decode()
		return fmt.Sprint(decoded)
	}
	return items
}
