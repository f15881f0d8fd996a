package interop

import (
	"regexp"
	"strings"

	"trine/internal/core"
	"trine/internal/front/interop"
)

// Name identifies the protocol in commands, metrics and stored metadata.
const Name interop.Protocol = "rocketmq"

// LiteState, followed by a topic's name, is the stream with the state of its lite topics. No topic has a dot in its name.
const LiteState = "rocket/lite.state/"

// RocketMQ is the same for remoting and gRPC.
var RocketMQ = interop.Idiom{
	Protocol:    Name,
	Product:     "RocketMQ",
	Part:        "queue",
	Shared:      "a topic with one queue per partition",
	Names:       regexp.MustCompile(`^[a-zA-Z0-9_-]{1,127}$`),
	Allowed:     "up to 127 letters, digits, underscores and hyphens; no dots",
	Own:         own,
	Streams:     "rocket/",
	Logs:        "rocket/",
	Topics:      "rocket/topic/",
	Numbers:     "rocket/numbers",
	Object:      object,
	Mixed:       mixed,
	DeadLetters: HoldsDeadLetters,

	ConsumerState:    []string{offsetsStream, "rocket/pop", LiteState},
	AlwaysReplicated: []string{offsetsStream, "rocket/pop", LiteState, "rocket/" + TimerTopic + "/"},

	Backup: interop.Backup{
		Local:        []string{"rocket/pop", "rocket/lock/", "rocket/member/"}, // who takes what at present
		Settled:      []string{offsetsStream, "rocket/RMQ_SYS_TRANS_OP_HALF_TOPIC/", LiteState},
		Companions:   LiteState,
		Internal:     notChosen,
		PlaceBroker:  PlaceBroker,
		DecodeOffset: decodeOffset,
		RekeyOffset:  rekeyOffset,
	},
	Standby: standby,
	Header:  SentHeader,
	Plain:   plain,
	Modes: []interop.Mode{
		{Mode: "primary", Title: "Master with slaves", Help: "The master acknowledges each message; slaves replicate asynchronously."},
		{Mode: "pair", Title: "Synchronous slaves", Help: "Slaves store each message before it is acknowledged. There is no automatic failover."},
		{Mode: "majority", Title: "DLedger group", Help: "A majority of the replicas stores each message. Failover is automatic."},
	},
}

var own = regexp.MustCompile(`^(?i:rmq_sys_.*|SCHEDULE_TOPIC_XXXX|TBW102|TRANS_CHECK_MAX_TIME_TOPIC)$`)

func object(s *core.Stream, rest string) interop.Object {
	name, part, found := strings.Cut(rest, "/")
	if !found || strings.HasPrefix(s.Name, LiteState) {
		return interop.Object{Name: rest, Internal: true}
	}
	return interop.Object{Kind: "topic", Name: name, Part: part,
		Internal: own.MatchString(name) || strings.HasPrefix(name, "%")}
}

// notChosen: dead letters are chosen as topics are, and topics of RocketMQ's own tests are not.
func notChosen(o interop.Object) bool {
	return o.Kind == "" || own.MatchString(o.Name) || strings.HasPrefix(o.Name, "%") && !strings.HasPrefix(o.Name, "%DLQ%") ||
		o.Name == "SELF_TEST_TOPIC" || o.Name == "BenchmarkTest"
}
