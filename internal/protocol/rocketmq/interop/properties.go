package interop

import (
	"bytes"
	"encoding/hex"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/protocol/rocketmq/wire"
)

// Properties that gRPC clients see as fields of a message.
const (
	PropBornHost    = "__BORNHOST"
	PropDeadTopic   = "DLQ_ORIGIN_TOPIC"
	PropDeadMessage = "DLQ_ORIGIN_MESSAGE_ID"
)

// SystemProperties are the property names that RocketMQ reserves. gRPC clients neither send nor receive them as user
// properties. The map must not be modified.
var SystemProperties = map[string]bool{}

func init() {
	for _, name := range []string{wire.PropTrace, wire.PropRegion, wire.PropKeys, wire.PropTags, wire.PropWait,
		wire.PropDelay, wire.PropRetryTopic, wire.PropRealTopic, wire.PropRealQueue, wire.PropTranMsg,
		wire.PropProducerGroup, "MIN_OFFSET", "MAX_OFFSET", "BUYER_ID", wire.PropOriginID, "TRANSFER_FLAG",
		"CORRECTION_FLAG", "MQ2_FLAG", wire.PropReconsume, wire.PropUniqueKey, wire.PropMaxReconsume,
		"CONSUME_START_TIME", wire.PropPopReceipt, "POP_CK_OFFSET", "1ST_POP_TIME", wire.PropPreparedOffset, "DUP_INFO",
		"EXTEND_UNIQ_INFO", "INSTANCE_ID", wire.PropCorrelation, wire.PropReplyClient, "TTL", "ARRIVE_TIME",
		"PUSH_REPLY_TIME", wire.PropCluster, "MSG_TYPE", wire.PropCheckImmunity, "INNER_MULTI_QUEUE_OFFSET", wire.PropDelaySeconds,
		wire.PropDeliverMs, wire.PropTimerEnqueue, wire.PropTimerDequeue, "TIMER_ROLL_TIMES", wire.PropTimerOut,
		"TIMER_DEL_UNIQKEY", "TIMER_DELAY_LEVEL", PropBornHost, "BORN_TIMESTAMP", PropDeadTopic, PropDeadMessage,
		wire.PropPriority, wire.PropLiteTopic} {
		SystemProperties[name] = true
	}
}

// needsAlias reports whether the value of a header would be hidden from some clients under its own name. TAGS and
// UNIQ_KEY are the way for other protocols to set a message's tag and id.
func needsAlias(name string) bool {
	return SystemProperties[name] && name != wire.PropTags && name != wire.PropUniqueKey
}

// headerName returns the header that a property becomes for other protocols.
func headerName(property string) string {
	if name, ok := strings.CutPrefix(property, interop.ReservedPrefix); ok && needsAlias(name) {
		return name
	}
	return property
}

// propsReserve is the room that is left for idiom.OmittedHeaders and for the properties that a delivery adds.
const propsReserve = 1 << 10

// AppendProps appends the properties under which RocketMQ's clients see a plain record: text as it is, other bytes in
// hexadecimal, and the last value of a repeated name. KEYS holds its key and its message id, if it has one.
// Headers that exceed RocketMQ's limit are left out and counted in idiom.OmittedHeaders.
func AppendProps(dst []byte, r *core.Record) []byte {
	all, omitted := appendWithin(dst, r, wire.PropsBytesMax)
	if omitted == 0 {
		return all
	}
	all, omitted = appendWithin(dst, r, wire.PropsBytesMax-propsReserve)
	return wire.AppendProp(all, interop.OmittedHeaders, strconv.Itoa(omitted))
}

// appendWithin appends the properties that fit into limit bytes, and counts the others.
func appendWithin(dst []byte, r *core.Record, limit int) (_ []byte, omitted int) {
	from := len(dst)
	add := func(name string, v []byte) bool {
		if !wire.PropSafe(v) {
			v = hex.AppendEncode(nil, v)
		}
		grown := wire.AppendProp(dst, name, v)
		if len(grown)-from > limit {
			omitted++
			return false
		}
		dst = grown
		return true
	}
	keys := r.Key
	headers := interop.ByName(r.Headers)
	for i := range headers {
		if last := headers[i].Values[len(headers[i].Values)-1]; headers[i].Name == "message_id" && len(last) > 0 {
			keys = bytes.TrimSpace(bytes.Join([][]byte{keys, last}, []byte(" ")))
		}
	}
	if r.Value == nil {
		add(interop.TombstoneHeader, []byte("true"))
	}
	if len(keys) > 0 {
		add(wire.PropKeys, keys)
	}
	for i := range headers {
		name, value := headers[i].Name, headers[i].Values[len(headers[i].Values)-1]
		switch {
		case name == "" || !wire.PropSafe([]byte(name)):
			add(interop.HexPrefix+hex.EncodeToString([]byte(name)), value)
		case !needsAlias(name):
			add(name, value)
		case add(interop.ReservedPrefix+name, value) && name != wire.PropKeys:
			add(name, value) // clients of the remoting protocol can read it under its own name
		}
	}
	return dst, omitted
}
