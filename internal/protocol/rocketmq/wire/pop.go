package wire

import (
	"bytes"
	"strconv"
)

// Codes of consumers that take messages one by one, and of administrators who say that
// a group does.
const (
	SetRequestMode  = 401
	RecallMessage   = 370
	PopMessage      = 200050
	AckMessage      = 200051
	PeekMessage     = 200052
	ChangeInvisible = 200053
	Notification    = 200054
	PollingInfo     = 200055
	ExportPopRecord = 200056
	BatchAckMessage = 200151
)

// Codes about lite topics. The first four pass between the gRPC front end and the broker, with fields of their own.
const (
	PopLite          = 200070
	SubscribeLite    = 200071
	AckLite          = 200072
	UnsubscribedLite = 200073
	ParentTopicInfo  = 200075
	LiteTopicInfo    = 200076
	LiteClientInfo   = 200077
	LiteGroupInfo    = 200078
)

// Codes of their answers.
const (
	NoMessage         = 208
	PollingFull       = 209
	PollingTimeout    = 210
	IllegalOperation  = 604
	LiteIndexFull     = 2017 // RocketMQ's LMQ_QUOTA_EXCEEDED
	LiteQuotaExceeded = 2018
)

// PopOrderQueue stands in a receipt where messages were taken in order.
const PopOrderQueue = 999

// Receipt is what a consumer shows to settle a message that it took: the texts that
// the broker gave it, put together by the client.
type Receipt struct {
	Start     int64 // the first offset of those taken together
	PopMs     int64 // when they were taken
	Invisible int64 // ms
	Revive    int64 // PopOrderQueue: in order
	Broker    []byte
	Queue     int64
}

// ParseReceipt reads "start time invisible revive retry broker queue", and what follows.
func ParseReceipt(b []byte) (r Receipt, ok bool) {
	f := bytes.Split(b, []byte{' '})
	if len(f) < 7 {
		return r, false
	}
	for i, to := range []*int64{&r.Start, &r.PopMs, &r.Invisible, &r.Revive, nil, nil, &r.Queue} {
		if to == nil {
			continue
		}
		if *to, ok = ParseInt(f[i]); !ok {
			return r, false
		}
	}
	r.Broker = f[5]
	return r, true
}

// AppendPlace appends one queue's item of startOffsetInfo, msgOffsetInfo or
// orderCountInfo: "0 PLACE VALUE". The 0 says that the topic is the one asked for.
func AppendPlace(b []byte, place string, values ...int64) []byte {
	if len(b) > 0 {
		b = append(b, ';')
	}
	b = append(append(append(b, "0 "...), place...), ' ')
	for i, v := range values {
		if i > 0 {
			b = append(b, ',')
		}
		b = strconv.AppendInt(b, v, 10)
	}
	return b
}
