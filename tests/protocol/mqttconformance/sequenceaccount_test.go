//go:build full

package mqttconformance

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"trine/tests/support/sequence"
)

// retainedReader is the client with which the drain reads the retained messages.
const retainedReader = "z"

// prefetch is the subject's limit on unacknowledged messages.
const prefetch = 20

// retainedPlace, followed by a topic, is the place of a retained message. The other places are the clients' sessions.
const retainedPlace = "retained "

var (
	grantedSubscription = regexp.MustCompile(`^\w SUBACK Reasons=0`)
	confirmation        = regexp.MustCompile(`^\w PUB(ACK|REC)( Reason=10)?$`) // 0x10: no matching subscribers
)

// accountant requires each acknowledged message to reach every session that has subscribed to it with QoS 1 or 2, and
// the last retained message of each topic to be stored at the end. It takes the lifetime of a session from the script,
// not from the server's responses. The note "answered CLIENT PAYLOAD" says that a client has acknowledged a message, or
// has received it with QoS 0.
type accountant struct {
	ledger   *sequence.Ledger
	sessions map[string]*sessionState
	messages map[*sequence.Entry]*queuedMessage
}

// queuedMessage is a message in a session.
type queuedMessage struct {
	topic string
	own   bool // the session's client has published it
	sent  bool
}

type sessionState struct {
	connect       sequence.Command
	connected     bool
	persistent    bool
	unansweredMax int                         // an upper bound of the packets that a manual client has not answered
	subscriptions map[string]sequence.Command // by filter
}

func account(t sequence.Transcript, ledger *sequence.Ledger) { follow(t, ledger) }

func follow(t sequence.Transcript, ledger *sequence.Ledger) *accountant {
	a := &accountant{ledger, map[string]*sessionState{}, map[*sequence.Entry]*queuedMessage{}}
	for _, step := range t {
		c := sequence.Parse(step.Command)
		a.apply(c, step.Got)
		for _, note := range step.Notes {
			if words := strings.Fields(note); words[1] != retainedReader {
				ledger.Resolve(words[1], words[2], sequence.Delivered)
			}
		}
		for _, line := range step.Got {
			switch words := strings.Fields(line); {
			case words[1] == "closed":
				a.disconnect(words[0])
			case words[0] == retainedReader && isPublish(line):
				ledger.Resolve(retainedPlace+"~"+words[2], words[3], sequence.Stored)
			case isPublish(line):
				for _, e := range ledger.Unresolved(words[0]) {
					a.messages[e].sent = a.messages[e].sent || e.Message == words[3]
				}
			}
			if s := a.sessions[line[:1]]; s != nil && (isPublish(line) || strings.HasSuffix(line, " PUBREL")) {
				s.unansweredMax++
			}
		}
		a.markDue()
	}
	return a
}

// markDue marks the messages that a connected client must have received. A manual one needs room for them.
func (a *accountant) markDue() {
	for client, s := range a.sessions {
		hasRoom := s.unansweredMax < s.connect.Int("ReceiveMaximum", prefetch)
		for _, e := range a.ledger.Unresolved(client) {
			e.Due = s.connected && (!s.connect.Bool("Manual") || hasRoom && !a.messages[e].sent)
		}
	}
}

// drainCommands resumes the sessions that are offline, and lets the others acknowledge what they have received.
func drainCommands(t sequence.Transcript, missing []*sequence.Entry) (commands []string) {
	a := follow(t, new(sequence.Ledger))
	connected := func(client string) bool { return a.sessions[client] != nil && a.sessions[client].connected }
	retained := false
	for _, place := range sequence.Places(missing) {
		switch {
		case strings.HasPrefix(place, retainedPlace):
			retained = true
		case connected(place):
			commands = append(commands, "ack "+place+" 99")
		default:
			commands = append(commands, "connect "+place+" Version=5 CleanStart=false SessionExpiry=3600")
		}
	}
	if retained && !connected(retainedReader) {
		commands = append(commands, "connect "+retainedReader+" Version=5")
	}
	if retained {
		commands = append(commands, "subscribe "+retainedReader+" ~t/# QoS=0")
	}
	return commands
}

func (a *accountant) apply(c sequence.Command, results []string) {
	client := c.Args[0]
	s := a.sessions[client]
	switch {
	case c.Verb == "fault":
		a.disconnect(roamer)
	case c.Verb == "connect":
		a.connect(c)
	case s == nil || !s.connected:
	case c.Verb == "disconnect" && c.Options["SessionExpiry"] == "0":
		s.persistent = false
	case c.Verb == "subscribe" && slices.ContainsFunc(results, grantedSubscription.MatchString):
		s.subscriptions[c.Args[1]] = c
		a.discardUnmatched(client)
	case c.Verb == "ack" && c.Args[1] == "99":
		s.unansweredMax = 0
	case c.Verb == "unsubscribe":
		delete(s.subscriptions, c.Args[1])
		a.discardUnmatched(client)
	case c.Verb == "publish":
		a.publish(c, results)
	}
}

// discardUnmatched resolves the waiting messages that no subscription matches anymore, which the standards let a server
// discard. A delivery that has begun must be completed, unless its shared subscription has ended.
func (a *accountant) discardUnmatched(client string) {
	for _, e := range a.ledger.Unresolved(client) {
		m := a.messages[e]
		if !e.Due && (!m.sent || m.topic == "~s") && !a.sessions[client].subscribes(m.topic, m.own, 0) {
			e.Resolve("its subscription has ended")
		}
	}
}

func (a *accountant) connect(c sequence.Command) {
	client := c.Args[0]
	a.disconnect(client)
	if c.Options["CleanStart"] != "false" {
		a.endSession(client, "clean start")
	}
	if a.sessions[client] == nil {
		a.sessions[client] = &sessionState{subscriptions: map[string]sequence.Command{}}
	}
	s := a.sessions[client]
	s.connect, s.connected, s.unansweredMax = c, true, 0
	s.persistent = c.Int("SessionExpiry", 0) > 1 || c.Options["Version"] == "4" && c.Options["CleanStart"] == "false"
}

func (a *accountant) disconnect(client string) {
	s := a.sessions[client]
	if s == nil {
		return
	}
	// A delayed will can be published until the next connection, so this applies then too.
	if slices.Contains(s.connect.Args, "Will.Retain") {
		a.ledger.Allow("replaced by a will", 1, a.ledger.Unresolved(retainedPlace+s.connect.Options["Will.Topic"])...)
	}
	s.connected = false
	if !s.persistent {
		a.endSession(client, "its session has ended")
	}
}

func (a *accountant) endSession(client, reason string) {
	for _, e := range a.ledger.Unresolved(client) {
		if !e.Due {
			e.Resolve(reason)
		}
	}
	delete(a.sessions, client)
}

func (a *accountant) publish(c sequence.Command, results []string) {
	publisher, topic, count := c.Args[0], c.Args[1], c.Int("Burst", 1)
	if c.Bool("Retain") {
		a.ledger.ResolveAll(retainedPlace+topic, "replaced")
	}
	// An empty payload deletes a retained message, and a short expiry interval ends within its step.
	confirmed := len(results)-len(slices.DeleteFunc(slices.Clone(results), confirmation.MatchString)) >= count
	if !confirmed || c.Args[2] == `""` || c.Options["MessageExpiry"] == "1" {
		return
	}
	for i := range count {
		payload := c.Args[2]
		if count > 1 {
			payload = fmt.Sprint(payload, ".", i)
		}
		for _, client := range clientNames {
			if s := a.sessions[client]; s != nil && s.subscribes(topic, client == publisher, 1) {
				a.messages[a.ledger.Confirm(client, payload)] = &queuedMessage{topic: topic, own: client == publisher}
			}
		}
		if c.Bool("Retain") && i == count-1 {
			a.ledger.Confirm(retainedPlace+topic, payload)
		}
	}
}

// subscribes reports whether a subscription with at least this QoS matches a message.
func (s *sessionState) subscribes(topic string, own bool, qos int) bool {
	for filter, c := range s.subscriptions {
		if strings.HasPrefix(filter, "$share/") {
			filter = strings.SplitN(filter, "/", 3)[2]
		}
		if c.Int("QoS", 0) >= qos && !(own && c.Bool("NoLocal")) && filterMatches(filter, topic) {
			return true
		}
	}
	return false
}

func filterMatches(filter, topic string) bool {
	levels := strings.Split(topic, "/")
	for i, level := range strings.Split(filter, "/") {
		if level == "#" {
			return true
		} else if i == len(levels) || level != "+" && level != levels[i] {
			return false
		}
	}
	return strings.Count(filter, "/") == len(levels)-1
}
