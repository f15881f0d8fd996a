// Package mqttconformance checks Trine against the normative statements of the OASIS standards MQTT 3.1.1 and 5.0.
//
// The files in testdata contain scenarios, and each scenario lists the statements that it tests. The other statements
// are in testdata/untested.list, with the reason. CI runs the scenarios against three Trine nodes, and each
// new connection goes to the next node. To run them against Mosquitto, which is not part of any tier:
//
//	go test -tags full -run Mosquitto ./tests/protocol/mqttconformance
//
// # Scenarios
//
//	== NAME           starts a scenario
//	5.0: ID ...       runs it with this version (3.1, 3.1.1 or 5.0), and lists the statements that it tests
//	alone             runs it before the others, because it subscribes to all topics
//	trine only: WHY   does not run it against Mosquitto
//	[5.0 trine] STEP  runs a step only with this version or server; [3] means 3.1 and 3.1.1
//	CLIENT VERB ...   a step; steps_test.go lists the verbs
//
// Clients whose names start with the same letter have the same client ID. At the end of a scenario, no client may
// have received anything unexpected.
//
// # Generated sequences
//
// The files sequence*_test.go use the same notation for the harness in tests/support/sequence. To compare Trine with
// Debian's package mosquitto:
//
//	go test -tags full -run AgreeWithPeer ./tests/protocol/mqttconformance
//
// # Packets
//
// A packet is its type, its positional fields, and other fields of package wire as Name=value, or Name for true:
//
//	PUBLISH ~/a hello QoS=1 PacketID=7 Retain User=k:v,k:w
//	SUBSCRIBE 1 ~/a QoS=1 NoLocal ~/b
//	RAW 82 0001 P '~/a' 00
//
// The character ~ is a name that is unique to the run. Values can have Go's escapes, "" is empty, and {x*300} repeats
// x. Reason codes are hexadecimal. RAW has the first byte and the body in hexadecimal, where a quoted text is a string
// with its size, V is the protocol level, and P is an empty list of properties in 5.0. BYTES is the same, but does not
// insert the size of the body.
//
// In an expected packet, ? matches anything, + any value that is present, - an absent one, and 1..9 a range. @name
// stores a value when it is first used, and stands for that value afterwards. Fields that are not listed must be
// absent, except for Reason String and the properties of CONNACK.
package mqttconformance
