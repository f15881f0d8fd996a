//go:build full

package amqp10conformance

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/tests/support/nodes"
	"trine/tests/support/sequence"
)

var sequenceQueues = []string{"q", "p", "dead"}

// sequenceSession runs a generated script in the default virtual host. ${q}, ${p} and ${dead} are the names of its
// queues. It differs from a scenario in these ways:
//
//   - A command for a link that is not attached does nothing, and neither does attaching a link twice.
//   - "send ... count=N" sends N messages without waiting in between.
//   - "resolve LINK N OUTCOME span=M" settles M unsettled deliveries of a link, from the Nth one, counted cyclically.
//   - The results include the counts of each classic or quorum queue, if they have changed.
type sequenceSession struct {
	*run
	connection   string                    // of the last command
	dispositions int                       // that the last command has sent
	notes        []string                  // of the last command
	settled      map[*link]map[uint32]bool // by delivery ID
	barriers     map[*session]*link
	keptAlive    map[*connection]bool

	counted                []string
	counts, previousCounts map[string]string
}

func openSequenceSession(t *testing.T, broker sequence.Broker, prefix string) *sequenceSession {
	s := &sequenceSession{run: newRunIn(t, cluster{hosts: broker.Hosts}, "/"), settled: map[*link]map[uint32]bool{},
		barriers: map[*session]*link{}, keptAlive: map[*connection]bool{}, counts: map[string]string{}}
	for _, queue := range sequenceQueues {
		s.variables[queue] = prefix + queue
	}
	return s
}

func (s *sequenceSession) Do(line string) error {
	s.output, s.previousCounts, s.connection = nil, maps.Clone(s.counts), "a"
	s.dispositions, s.notes = 0, nil
	if strings.HasPrefix(line, "fault ") {
		return nil
	}
	c := s.parseCommand(line)
	s.connection = c.connection
	l := s.links[c.arg(0).text]
	attached := l != nil && !l.gone()
	switch c.verb {
	case "sender", "receiver":
		if attached {
			return nil
		}
	case "send", "credit", "resolve", "detach":
		if !attached {
			return nil
		}
		s.connection = l.session.conn.name
	case "queue":
		if name := c.arg(0).text; c.arg(1).get("x-queue-type").text != "stream" && !slices.Contains(s.counted, name) {
			s.counted = append(s.counted, name)
		}
	}
	switch c.verb {
	case "send":
		s.sendSeveral(l, c)
	case "resolve":
		s.resolve(l, c)
	case "credit": // a missing reply is a result
		l.grant(c.arg(1).uint(), c.named)
	default:
		commands[c.verb](s.run, c)
	}
	return nil
}

// sendSeveral appends a number to the body of each message after the first, and waits for all outcomes.
func (s *sequenceSession) sendSeveral(l *link, c command) {
	sections, count := c.positional[1:], max(c.option("count").uint(), 1)
	body := sections[len(sections)-1].items[0].text
	var names, bodies []string
	for i := range count {
		if i > 0 {
			sections[len(sections)-1] = parse(`data("%s.%d")`, body, i)
		}
		payload := encode(sections...)
		_, immutable := decodeMessage(payload)
		s.published[immutable] = true
		names = append(names, l.send(c.named, payload))
		bodies = append(bodies, sections[len(sections)-1].items[0].text)
	}
	address := l.terminus().get("address").text
	for _, section := range sections {
		address = cmp.Or(address, section.get("to").text)
	}
	for i, name := range names {
		s.await(func() bool { return c.named["settled"].isTrue() || l.gone() || s.printed(name) })
		if slices.Contains(s.output, name+" settled accepted()") {
			s.note("confirmed", bodies[i], strings.TrimPrefix(address, "/queues/"))
		}
	}
}

func (s *sequenceSession) note(words ...string) {
	s.notes = append(s.notes, sequence.NotePrefix+strings.Join(words, " "))
}

func (s *sequenceSession) resolve(l *link, c command) {
	if s.settled[l] == nil {
		s.settled[l] = map[uint32]bool{}
	}
	span := int(max(c.option("span").uint(), 1))
	ids := slices.DeleteFunc(slices.Clone(l.deliveries), func(id uint32) bool { return s.settled[l][id] })
	if len(ids) == 0 || l.attach.get("snd-settle-mode").uint() == 1 {
		return
	}
	ids = ids[int(c.arg(1).uint())%len(ids):]
	ids = ids[:min(span, len(ids))]
	// A range must not include the deliveries of the session's other link.
	for len(ids) > 0 {
		n := 1
		for n < len(ids) && ids[n] == ids[n-1]+1 {
			n++
		}
		disposition := parse("disposition(role=true first=%d last=%d settled=true)", ids[0], ids[n-1])
		l.session.write(disposition.with(map[string]value{"state": c.arg(2)}).with(c.named))
		s.dispositions++
		for _, id := range ids[:n] {
			s.settled[l][id] = true
			sections := l.messages[slices.Index(l.deliveries, id)]
			s.note("settled", sections[len(sections)-1].items[0].text, l.name, c.arg(2).String())
		}
		ids = ids[n:]
	}
}

// Results makes round trips through every session and queue until one round changes nothing.
func (s *sequenceSession) Results() ([]string, error) {
	for round, quiet := 0, false; !quiet; round++ {
		lines, counts := len(s.output), maps.Clone(s.counts)
		s.countMessages()
		for _, conn := range s.connections {
			s.keepAlive(conn)
			s.roundTrip(conn.sessions[linkChannel])
		}
		quiet = round > 0 && lines == len(s.output) && maps.Equal(counts, s.counts)
	}
	if s.dispositions > 1 { // the deliveries that one causes can precede the reply to the next
		s.output = settlementsFirst(s.output)
	}
	s.output = s.takeOutput()
	var results []string
	for _, line := range s.output {
		results = append(results, errorText.ReplaceAllString(line, "$1"))
	}
	for _, queue := range s.counted {
		for _, key := range []string{queue + " message_count", queue + " consumer_count"} {
			if count := s.counts[key]; count != cmp.Or(s.previousCounts[key], "0") {
				results = append(results, key+"="+count)
			}
		}
	}
	return append(results, s.notes...), nil
}

func settlementsFirst(lines []string) []string {
	var settlements, others []string
	for _, line := range lines {
		if strings.Contains(line, " settled ") {
			settlements = append(settlements, line)
		} else {
			others = append(others, line)
		}
	}
	return append(settlements, others...)
}

// keepAlive sends empty frames until a connection is closed, because a script can wait for longer than the idle timeout.
func (s *sequenceSession) keepAlive(conn *connection) {
	if s.keptAlive[conn] {
		return
	}
	s.keptAlive[conn] = true
	go func() {
		for range time.Tick(5 * time.Second) {
			if _, err := conn.socket.Write([]byte{0, 0, 0, 8, 2, 0, 0, 0}); err != nil {
				return
			}
		}
	}()
}

// countMessages uses the connection of the last command, so that its requests follow that command.
func (s *sequenceSession) countMessages() {
	if conn := s.connections[s.connection]; conn == nil || conn.closed {
		s.connection = "a"
	}
	for _, name := range s.counted {
		status, queue := s.request(command{connection: s.connection}, "GET", "/queues/"+name, value{})
		for _, field := range []string{"message_count", "consumer_count"} {
			s.counts[name+" "+field] = cmp.Or(queue.get(field).text, "status "+status)
		}
	}
}

// roundTrip renews a session's window, and waits until the broker rejects a message without an address. RabbitMQ does
// not echo the flow of a session or a sender.
func (s *sequenceSession) roundTrip(session *session) {
	if session == nil || session.gone() {
		return
	}
	if s.barriers[session] == nil {
		s.barriers[session] = session.attach(&link{name: "barrier", sender: true, silent: true}, attachFrame(true, value{}))
	}
	l := s.barriers[session]
	session.write(session.flow())
	name := l.send(nil, encode(parse(`data("")`)))
	s.await(func() bool { return l.gone() || s.printed(name) })
	s.output = slices.DeleteFunc(s.output, func(line string) bool { return strings.HasPrefix(line, name+" ") })
}

func (s *sequenceSession) Close() {
	for _, conn := range s.connections {
		_ = conn.socket.Close()
	}
	for _, queue := range sequenceQueues {
		_ = nodes.API(s.hosts[0], "DELETE", "guest:guest", "queues/%2F/"+s.variables[queue], nil, nil) // it may not exist
	}
}
