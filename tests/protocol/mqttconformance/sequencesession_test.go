//go:build full

package mqttconformance

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"trine/internal/launch"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/tests/support/sequence"
)

// roamer is the client that a fault can disconnect. The others use the node that faults never stop.
const roamer = "c"

var clientNames = []string{"a", "b", roamer}

const (
	// A step has finished when no packet has arrived for as long as its command took, but within these limits.
	minQuietTime, maxQuietTime = 10 * time.Millisecond, 500 * time.Millisecond
	// expiryTime is the wait for an interval of one second to end. Mosquitto counts whole seconds.
	expiryTime = 3500 * time.Millisecond
)

// panicking makes the notation's errors panics, which the harness reports.
type panicking struct{ testing.TB }

func (panicking) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

// endpoint is a connected client of a session.
type endpoint struct {
	*client
	version  wire.Version
	manual   bool       // it acknowledges only in the command "ack"
	expiring bool       // its session or its will delay lasts one second
	pending  []received // PUBLISH and PUBREL packets that it has not answered
	awaited  int        // responses that it has yet to receive
	received []string   // the IDs of the PUBREC packets whose PUBREL it has yet to receive
	will     will
}

// session runs a generated script. A command is a verb, a client, and fields in the notation of the scenarios:
//
//	connect CLIENT Version=4|5 [Manual=true] FIELD...   takes over if the client is connected
//	subscribe CLIENT FILTER FIELD...
//	unsubscribe CLIENT FILTER
//	publish CLIENT TOPIC PAYLOAD [Burst=N] FIELD...     with Dup and QoS 2, sends the original too
//	ack CLIENT N                                        answers the oldest N packets of a manual client
//	disconnect CLIENT FIELD..., drop CLIENT             ends the connection, with or without DISCONNECT
//
// The commands of a client that is not connected do nothing.
type session struct {
	notation  *run
	hosts     []string
	mosquitto bool
	faulted   bool
	connected map[string]*endpoint
	endpoints map[*client]*endpoint
	events    chan event
	done      chan struct{}
	packetID  int
	sentIDs   map[string]bool // the client, packet ID and payload of each delivery
	results   []result
	notes     []string
	quietTime time.Duration
	wills     willObserver
}

// result is a line of the results. The standards order only the messages of one topic and QoS, which have one key.
type result struct{ key, text string }

func open(broker sequence.Broker, prefix string) (sequence.Session, error) {
	return &session{notation: &run{t: panicking{}, prefix: prefix}, hosts: broker.Hosts, mosquitto: broker.Peer, connected: map[string]*endpoint{},
		endpoints: map[*client]*endpoint{}, events: make(chan event), done: make(chan struct{}), sentIDs: map[string]bool{},
		wills: willObserver{delayed: map[string]string{}}}, nil
}

func (s *session) Do(line string) error {
	s.results, s.notes = nil, nil
	defer func(start time.Time) { s.quietTime = min(max(time.Since(start), minQuietTime), maxQuietTime) }(time.Now())
	words := strings.Fields(line)
	verb, name, args := words[0], words[1], words[2:]
	switch e := s.connected[name]; {
	case verb == "fault":
		s.faulted = true
		if e := s.connected[roamer]; e != nil {
			s.drop(e)
		}
		s.results = slices.DeleteFunc(s.results, func(r result) bool { return strings.HasPrefix(r.text, roamer) })
	case verb == "connect":
		s.connect(name, args)
	case e == nil:
	case verb == "subscribe", verb == "unsubscribe":
		s.request(e, strings.ToUpper(verb)+" 1 "+strings.Join(args, " "))
	case verb == "publish":
		s.publish(e, args)
	case verb == "ack":
		for range min(int(s.notation.number(args[0], 10)), len(e.pending)) {
			s.answer(e, e.pending[0])
			e.pending = e.pending[1:]
		}
	case verb == "disconnect":
		e.will.disconnect(sequence.Parse(line))
		s.send(e, "DISCONNECT "+strings.Join(args, " "))
		s.drop(e)
	case verb == "drop":
		s.drop(e)
	default:
		return fmt.Errorf("unknown command %q", verb)
	}
	return nil
}

// Results pings all clients until nothing else arrives.
func (s *session) Results() (lines []string, err error) {
	for count := -1; count != len(s.results); {
		count = len(s.results)
		s.await(s.quietTime, func() bool { return false })
		for _, e := range s.connected {
			s.request(e, "PINGREQ")
		}
	}
	slices.SortStableFunc(s.results, func(a, b result) int { return cmp.Compare(a.key, b.key) })
	for _, r := range s.results {
		lines = append(lines, r.text)
	}
	return append(lines, s.notes...), nil
}

// Close ends the sessions, and deletes the retained messages, which their wills can still add to.
func (s *session) Close() {
	defer func() {
		_ = recover() // the script has already reported why the broker does not respond
		close(s.done)
		for c := range s.endpoints {
			c.conn.Close()
		}
	}()
	for _, name := range clientNames {
		s.connect(name, []string{"Version=4"})
	}
	if s.connected[observer] != nil {
		s.connect(observer, []string{"Version=4"})
	}
	for topic := range strings.FieldsSeq(sequenceTopics) {
		s.publish(s.connected["a"], []string{topic, `""`, "QoS=1", "Retain"})
	}
}

// dial connects to the first node. After a fault, it prefers the others, so that sessions change their node.
func (s *session) dial(name string) net.Conn {
	first := 0
	if s.faulted {
		first = len(s.endpoints)
	} else if name == roamer {
		first = 1 + len(s.endpoints)%2
	}
	var err error
	for i := range s.hosts {
		var conn net.Conn
		if conn, err = net.Dial("tcp", launch.Address(s.hosts[(first+i)%len(s.hosts)], "mqtt")); err == nil {
			return conn
		}
	}
	panic(err)
}

func (s *session) connect(name string, args []string) {
	e := &endpoint{client: &client{name: name, conn: s.dial(name), aliases: map[uint16]string{}}, manual: slices.Contains(args, "Manual=true")}
	args = slices.DeleteFunc(args, func(arg string) bool { return arg == "Manual=true" })
	text := fmt.Sprintf("CONNECT ClientID=~%s CleanStart %s", name, strings.Join(args, " "))
	connect := s.notation.packet(strings.Fields(text)).(*wire.Connect)
	e.version, e.limits = connect.Version, connect.Properties
	e.expiring = slices.Contains(args, "SessionExpiry=1") || slices.Contains(args, "Will.WillDelay=1")
	e.will = s.observeWill(connect)
	previous := s.connected[name]
	s.connected[name], s.endpoints[e.client] = e, e
	if previous != nil && s.mosquitto {
		s.takeOverAsSpecified(previous)
	}
	go e.read(s.events, s.done)
	s.request(e, text)
	if previous != nil {
		s.expect("the end of the previous connection", func() bool { return previous.closed })
		s.awaitWill(previous)
	}
	s.awaitDelayedWill(name, connect.CleanStart)
}

// takeOverAsSpecified ends a connection in the way that the standards specify for a takeover. Mosquitto 2.0.11 sends no
// DISCONNECT (MQTT-3.1.4-3), and omits the will if the session continues.
func (s *session) takeOverAsSpecified(previous *endpoint) {
	previous.expiring = false
	s.drop(previous)
	if previous.version == wire.V5 {
		s.record(previous, received{"DISCONNECT", map[string]string{"Reason": "8E"}})
	}
}

func (s *session) publish(e *endpoint, args []string) {
	count, words := 1, []string{"PUBLISH"}
	for _, arg := range args {
		if burst, ok := strings.CutPrefix(arg, "Burst="); ok {
			count = int(s.notation.number(burst, 10))
		} else if arg != "Dup=true" || !slices.Contains(args, "QoS=0") {
			words = append(words, arg)
		}
	}
	for i := range count {
		s.packetID++
		if count > 1 && args[1] != `""` {
			words[2] = fmt.Sprint(args[1], ".", i)
		}
		text := fmt.Sprintf("%s PacketID=%d", strings.Join(words, " "), s.packetID)
		if slices.Contains(args, "QoS=2") && slices.Contains(args, "Dup=true") {
			s.send(e, text+" Dup=false")
			e.awaited++
		}
		s.send(e, text)
		if !slices.Contains(args, "QoS=0") {
			e.awaited++
		}
	}
	s.request(e, "PINGREQ")
	for i := 0; i < count && slices.Contains(args, "QoS=2"); i++ {
		s.request(e, fmt.Sprint("PUBREL ", s.packetID-count+1+i))
	}
	if slices.Contains(args, "MessageExpiry=1") {
		s.await(expiryTime, func() bool { return false })
	}
}

// drop closes a connection, and waits until the server has noticed.
func (s *session) drop(e *endpoint) {
	_ = e.conn.(*net.TCPConn).CloseWrite() // the server may already have closed it
	s.expect("the end of the connection", func() bool { return e.closed })
	s.awaitWill(e)
	if e.expiring {
		s.await(expiryTime, func() bool { return false })
	}
}

func (s *session) send(e *endpoint, text string) {
	s.notation.version = e.version
	_ = e.write(s.notation.encode(strings.Fields(text))) // the reader reports a closed connection
}

// request sends a packet, and waits for its response and all earlier ones.
func (s *session) request(e *endpoint, text string) {
	s.send(e, text)
	e.awaited++
	s.expect("the response to "+text, func() bool { return e.awaited+len(e.received) == 0 || e.closed })
}

func (s *session) expect(what string, done func() bool) {
	if !s.await(*patience, done) {
		panic("timed out waiting for " + what)
	}
}

// await handles the packets of all clients until done returns true, and reports whether it did so within the limit.
func (s *session) await(limit time.Duration, done func() bool) bool {
	for timeout := time.After(limit); !done(); {
		select {
		case event := <-s.events:
			e := s.endpoints[event.client]
			s.notation.check(e.receive(e.version, event.data))
			for _, p := range e.inbox {
				s.handle(e, p)
			}
			e.inbox = nil
			if e.closed && s.connected[e.name] == e {
				delete(s.connected, e.name)
				s.results = append(s.results, result{e.name + " ~", e.name + " closed"})
			}
		case <-timeout:
			return false
		}
	}
	return true
}

func (s *session) handle(e *endpoint, p received) {
	switch p.packetType {
	case "PINGRESP":
		e.awaited--
		return
	case "PUBLISH", "PUBREL":
		if p.packetType == "PUBREL" {
			e.received = slices.DeleteFunc(e.received, func(id string) bool { return id == p.fields["PacketID"] })
		}
		if !e.manual || p.fields["PacketID"] == "" {
			s.answer(e, p)
		} else {
			e.pending = append(e.pending, p)
		}
	case "DISCONNECT":
	default:
		e.awaited--
	}
	if e.name == observer {
		s.wills.seen = append(s.wills.seen, p.fields["Payload"])
	} else {
		s.record(e, p)
	}
}

func (s *session) answer(e *endpoint, p received) {
	if payload := p.fields["Payload"]; payload != "" && e.name != observer {
		s.notes = append(s.notes, fmt.Sprint(sequence.NotePrefix, "answered ", e.name, " ", payload))
	}
	switch id := p.fields["PacketID"]; {
	case p.packetType == "PUBREL":
		s.send(e, "PUBCOMP "+id)
	case p.fields["QoS"] == "1":
		s.send(e, "PUBACK "+id)
	case p.fields["QoS"] == "2":
		s.send(e, "PUBREC "+id)
		e.received = append(e.received, id)
	}
}

// record adds a packet to the results, without the fields whose values a server may choose.
func (s *session) record(e *endpoint, p received) {
	f := maps.Clone(p.fields)
	key, text := e.name+" "+p.packetType, e.name+" "+p.packetType
	switch p.packetType {
	case "CONNACK":
		f = map[string]string{"Reason": f["Reason"], "SessionPresent": f["SessionPresent"]}
	case "PUBLISH":
		key += " " + f["Topic"] + " " + f["QoS"]
		text += " " + f["Topic"] + " " + cmp.Or(f["Payload"], `""`)
		delivery := fmt.Sprint(e.name, " ", f["PacketID"], " ", f["Payload"])
		if f["Dup"] != "" && !s.sentIDs[delivery] {
			text += " (not sent before with this ID)"
		}
		s.sentIDs[delivery] = true
		if seconds, err := strconv.Atoi(f["MessageExpiry"]); err == nil {
			f["MessageExpiry"] = map[bool]string{true: "short", false: "long"}[seconds <= 1]
		}
	}
	for _, name := range slices.Sorted(maps.Keys(f)) {
		if f[name] != "" && !slices.Contains([]string{"Topic", "Payload", "PacketID", "ReasonString"}, name) {
			text += " " + name + "=" + f[name]
		}
	}
	s.results = append(s.results, result{key, text})
}
