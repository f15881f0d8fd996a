package proxy

import (
	"crypto/md5"
	"encoding/hex"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/wire"
)

// Properties that stand for fields of v2.SystemProperties, beside those that brokers read.
const (
	propTrace       = "TRACE_CONTEXT"
	propBornHost    = interop.PropBornHost
	propDeadTopic   = interop.PropDeadTopic
	propDeadMessage = interop.PropDeadMessage
	propPriority    = wire.PropPriority
	propLite        = wire.PropLiteTopic
)

// ofSystem are the names of properties that clients may not send, and that are not shown as user properties.
var ofSystem = interop.SystemProperties

// shown turns a stored message into one of this protocol. It shares the memory of m's body, unless that is
// compressed: clients of the remoting protocol compress in ways that this one's do not read.
func shown(m *wire.Message) *v2.Message {
	body := m.Body
	sys := &v2.SystemProperties{MessageType: v2.MessageType_NORMAL, BodyEncoding: v2.Encoding_IDENTITY,
		BornTimestamp: timestamp(m.BornMs), StoreTimestamp: timestamp(m.StoreMs), StoreHost: hostPort(&m.Store),
		BornHost: address(&m.Born).String(), QueueId: m.Queue, QueueOffset: proto.Int64(m.QueueOffset),
		DeliveryAttempt: proto.Int32(m.Reconsumed + 1)}
	if out, err := interop.Unpack(m.SysFlag, body); err == nil {
		body = out
	} else {
		sys.BodyEncoding = v2.Encoding_GZIP // as it was sent
	}
	sum := md5.Sum(body)
	sys.BodyDigest = &v2.Digest{Type: v2.DigestType_MD5, Checksum: strings.ToUpper(hex.EncodeToString(sum[:]))}
	all := &v2.Message{Topic: resource(string(m.Topic)), SystemProperties: sys, Body: body}
	var dead v2.DeadLetterQueue
	wire.EachProp(m.Props, func(k, v []byte) bool {
		key, value := validText(k), validText(v)
		if property(sys, &dead, key, value); !ofSystem[key] {
			if all.UserProperties == nil {
				all.UserProperties = map[string]string{}
			}
			all.UserProperties[key] = value
		}
		return true
	})
	if dead.Topic != "" && dead.MessageId != "" {
		sys.DeadLetterQueue = &dead
	}
	if sys.MessageId == "" {
		sys.MessageId = string(wire.AppendMessageID(nil, &m.Store, m.Physical))
	}
	return all
}

// validText replaces what is not UTF-8, as Java does: protobuf would refuse the whole message.
func validText(b []byte) string { return strings.ToValidUTF8(string(b), "\uFFFD") }

// property sets the field that a property stands for, if any.
func property(sys *v2.SystemProperties, dead *v2.DeadLetterQueue, key, value string) {
	switch key {
	case wire.PropTags:
		sys.Tag = &value
	case wire.PropKeys:
		sys.Keys = strings.Split(value, " ")
	case wire.PropUniqueKey:
		sys.MessageId = value
	case wire.PropTranMsg:
		if value == "true" {
			sys.MessageType = v2.MessageType_TRANSACTION
		}
	case wire.PropDelay, wire.PropDelaySeconds, wire.PropDelayMs:
		typed(sys, v2.MessageType_DELAY)
	case wire.PropDeliverMs:
		typed(sys, v2.MessageType_DELAY)
		if ms, err := strconv.ParseInt(value, 10, 64); err == nil {
			sys.DeliveryTimestamp = timestamp(ms)
		}
	case wire.PropShardingKey:
		typed(sys, v2.MessageType_FIFO)
		sys.MessageGroup = &value
	case propTrace:
		sys.TraceContext = &value
	case propBornHost:
		sys.BornHost = value
	case propDeadTopic:
		dead.Topic = value
	case propDeadMessage:
		dead.MessageId = value
	case propPriority:
		if n, err := strconv.ParseInt(value, 10, 32); err == nil {
			typed(sys, v2.MessageType_PRIORITY)
			sys.Priority = proto.Int32(int32(n))
		}
	case propLite:
		typed(sys, v2.MessageType_LITE)
		sys.LiteTopic = &value
	}
}

// typed sets the type of a message that has several: a transaction's counts most, then a delay.
func typed(sys *v2.SystemProperties, t v2.MessageType) {
	if sys.MessageType == v2.MessageType_NORMAL || sys.MessageType != v2.MessageType_TRANSACTION && t == v2.MessageType_DELAY {
		sys.MessageType = t
	}
}

func timestamp(ms int64) *timestamppb.Timestamp { return timestamppb.New(time.UnixMilli(ms)) }

func address(h *wire.Host) netip.Addr {
	if h.V6 {
		return netip.AddrFrom16(h.IP)
	}
	return netip.AddrFrom4([4]byte(h.IP[:4]))
}

func hostPort(h *wire.Host) string {
	return net.JoinHostPort(address(h).String(), strconv.Itoa(int(h.Port)))
}
