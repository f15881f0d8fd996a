//go:build full

package streams

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"trine/tests/support/sequence"
)

// session runs a script on one broker.
type session struct {
	host, prefix string
	connections  map[string]*connection
	cleanup      map[string]uint16 // the key of the command that deletes each stream and super stream
	mark         time.Time

	verb    string
	results map[string][]string // of the last command, by the connection, publisher or subscription that had them
	frames  int                 // received without a request
}

type subscription struct {
	sequence.Command
	first  uint64 // the requested offset
	credit int
	manual bool
}

func open(broker sequence.Broker, prefix string) (sequence.Session, error) {
	return &session{host: broker.Hosts[0], prefix: prefix, connections: map[string]*connection{},
		cleanup: map[string]uint16{}, mark: time.Now().Add(-time.Hour)}, nil
}

func (s *session) print(source, format string, values ...any) {
	s.results[source] = append(s.results[source], source+" "+fmt.Sprintf(format, values...))
}

func (s *session) connection(name string) *connection {
	if c := s.connections[name]; c == nil || c.closed {
		s.connections[name] = dial(s.host, name, s.onFrame)
	}
	return s.connections[name]
}

// call prints the code of a response unless it is OK. It returns the rest of a successful response, or nil.
func (s *session) call(c *connection, key uint16, fields ...any) *reader {
	response := c.request(key, fields...)
	if response == nil {
		s.print(c.name, "disconnected")
	} else if code := response.uint(2); code != codeOK {
		s.print(c.name, "code %d", code)
		return nil
	}
	return response
}

func number(s string) uint64 { return must(strconv.ParseUint(s, 10, 64)) }

func (s *session) Do(line string) error {
	cmd := sequence.Parse(line)
	s.verb, s.results = cmd.Verb, map[string][]string{}
	if cmd.Verb == "fault" {
		return nil
	}
	c, args := s.connection(cmd.Args[0]), cmd.Args[1:]
	switch cmd.Verb {
	case "create":
		s.cleanup[args[0]] = keyDelete
		s.call(c, keyCreate, s.prefix+args[0], cmd.Options)
	case "delete":
		s.call(c, keyDelete, s.prefix+args[0])
	case "createSuper":
		var partitions, keys []string
		for i := range number(args[1]) {
			partitions, keys = append(partitions, fmt.Sprint(s.prefix, args[0], "-", i)), append(keys, fmt.Sprint(i%2))
		}
		s.cleanup[args[0]] = keyDeleteSuperStream
		s.call(c, keyCreateSuperStream, s.prefix+args[0], partitions, keys, cmd.Options)
	case "deleteSuper":
		s.call(c, keyDeleteSuperStream, s.prefix+args[0])
	case "publisher":
		s.call(c, keyDeclarePublisher, uint8(number(args[0])), cmd.Options["name"], s.prefix+args[1])
	case "deletePublisher":
		s.call(c, keyDeletePublisher, uint8(number(args[0])))
	case "publish":
		s.publish(c, cmd)
	case "subscribe":
		s.subscribe(c, cmd)
	case "unsubscribe":
		s.call(c, keyUnsubscribe, uint8(number(args[0])))
	case "credit":
		id, chunks := uint8(number(args[0])), number(args[1])
		if sub := c.subscriptions[id]; sub != nil {
			sub.credit, sub.manual = sub.credit+int(chunks), false
		}
		c.send(keyCredit, 1, id, uint16(chunks))
	case "store":
		s.storeOffset(c, s.prefix+args[0], args[1], number(args[2]))
	case "mark":
		time.Sleep(20 * time.Millisecond)
		s.mark = time.Now()
		time.Sleep(20 * time.Millisecond)
	case "close":
		s.call(c, keyClose, uint16(codeOK), "OK")
		c.close()
	case "drop":
		c.close()
	default:
		s.query(c, cmd.Verb, s.prefix+args[0], args[len(args)-1])
	}
	return nil
}

// storeOffset waits briefly until the offset is visible, because the command has no response.
func (s *session) storeOffset(c *connection, stream, name string, offset uint64) {
	c.send(keyStoreOffset, 1, name, stream, offset)
	for range 20 {
		if r := c.request(keyQueryOffset, name, stream); r == nil || r.uint(2) == codeOK && r.uint(8) == offset {
			return
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// query runs a command that changes nothing.
func (s *session) query(c *connection, verb, stream, argument string) {
	switch verb {
	case "sequence", "query":
		if r := s.call(c, map[string]uint16{"sequence": keyQuerySequence, "query": keyQueryOffset}[verb], argument, stream); r != nil {
			s.print(c.name, "%d", r.uint(8))
		}
	case "partitions":
		s.printStreams(c, s.call(c, keyPartitions, stream), false)
	case "route":
		s.printStreams(c, s.call(c, keyRoute, argument, stream), true)
	case "stats":
		if r := s.call(c, keyStreamStats, stream); r != nil {
			stats := map[string]int64{}
			for range r.uint(4) {
				name := r.text()
				stats[name] = int64(r.uint(8))
			}
			s.print(c.name, "first=%d committed=%d", stats["first_chunk_id"], stats["committed_chunk_id"])
		}
	case "metadata":
		r := c.request(keyMetadata, []string{stream})
		for range r.uint(4) { // the brokers
			_, _, _ = r.uint(2), r.text(), r.uint(4)
		}
		r.uint(4)
		s.print(c.name, "%s code %d leader=%t", r.text(), r.uint(2), r.uint(2) != 0xffff)
	default:
		panic("unknown command " + verb)
	}
}

func (s *session) printStreams(c *connection, r *reader, unordered bool) {
	if r == nil {
		return
	}
	names := make([]string, r.uint(4))
	for i := range names {
		names[i] = r.text()
	}
	if unordered {
		slices.Sort(names)
	}
	s.print(c.name, "%v", names)
}

// messageBody returns BODY.ID/FILTER, with plus signs after the ID for the further messages of a sub-entry batch.
func messageBody(publish sequence.Command, id string, index int) string {
	return fmt.Sprintf("%s.%s%s/%s", publish.Args[2], id, strings.Repeat("+", index), publish.Options["filter"])
}

// publish sends one frame, and waits for its confirmations.
func (s *session) publish(c *connection, cmd sequence.Command) {
	ids, filter, version := strings.Split(cmd.Options["ids"], ","), cmd.Options["filter"], uint16(1)
	frame := encode(nil, uint8(number(cmd.Args[1])), uint32(len(ids)))
	for _, id := range ids {
		frame = encode(frame, number(id))
		if filter != "" {
			frame, version = encode(frame, filter), 2
		}
		var messages []byte
		for i := range cmd.Int("batch", 1) {
			body := messageBody(cmd, id, i)
			messages = encode(messages, uint32(len(body)), []byte(body))
		}
		if size := uint32(len(messages)); cmd.Has("batch") {
			frame = encode(frame, uint8(0x80), uint16(cmd.Int("batch", 1)), size, size)
		}
		frame = append(frame, messages...)
	}
	c.unconfirmed = len(ids)
	c.send(keyPublish, version, frame)
	c.await(func() bool { return c.unconfirmed <= 0 })
}

// offsetSpec returns an encoded start position, and the offset below which the client skips messages.
func (s *session) offsetSpec(start string) (spec []byte, first uint64) {
	if i := slices.Index([]string{"first", "last", "next"}, start); i >= 0 {
		return encode(nil, uint16(i+1)), 0
	}
	if t, ok := (map[string]time.Time{"past": time.UnixMilli(1000), "mark": s.mark, "future": time.Now().Add(time.Hour)})[start]; ok {
		return encode(nil, uint16(5), t.UnixMilli()), 0
	}
	return encode(nil, uint16(4), number(start)), number(start)
}

func (s *session) subscribe(c *connection, cmd sequence.Command) {
	properties := map[string]string{}
	if cmd.Has("filter") {
		for i, value := range strings.Split(cmd.Options["filter"], ",") {
			properties[fmt.Sprint("filter.", i)] = value
		}
		properties["match-unfiltered"] = fmt.Sprint(cmd.Bool("unfiltered"))
	}
	if cmd.Has("group") {
		properties["single-active-consumer"], properties["name"] = "true", cmd.Options["group"]
	}
	if cmd.Has("super") {
		properties["super-stream"] = s.prefix + cmd.Options["super"]
	}
	id := uint8(number(cmd.Args[1]))
	spec, first := s.offsetSpec(cmd.Options["from"])
	sub := &subscription{Command: cmd, first: first, credit: cmd.Int("credit", 1), manual: cmd.Bool("manual")}
	// Both brokers respond before they deliver.
	if s.call(c, keySubscribe, id, s.prefix+cmd.Args[2], spec, uint16(sub.credit), properties) != nil {
		c.subscriptions[id] = sub
	}
}

func (s *session) onFrame(c *connection, key uint16, r *reader) {
	s.frames++
	switch key {
	case keyPublishConfirm, keyPublishError:
		source := fmt.Sprintf("%s publisher %d", c.name, r.uint(1))
		for range r.uint(4) {
			c.unconfirmed--
			if id := r.uint(8); key == keyPublishError {
				s.print(source, "failed %d with code %d", id, r.uint(2))
			} else {
				s.print(source, "confirmed %d", id)
			}
		}
		slices.Sort(s.results[source]) // a duplicate may be confirmed before an earlier message
	case keyDeliver:
		s.onChunk(c, uint8(r.uint(1)), r)
	case keyCredit | responseFlag:
		if s.verb == "credit" { // an automatic credit can cross the end of a subscription
			s.print(c.name, "code %d for subscription %d", r.uint(2), r.uint(1))
		}
	case keyMetadataUpdate:
		code := r.uint(2)
		s.print(c.name+" stream "+r.text(), "ended with code %d", code)
	case keyConsumerUpdate:
		correlation, id, active := uint32(r.uint(4)), uint8(r.uint(1)), r.uint(1) == 1
		s.print(fmt.Sprintf("%s subscription %d", c.name, id), "active=%t", active)
		sub, spec := c.subscriptions[id], encode(nil, uint16(0))
		if active && sub.Options["resume"] != "none" {
			spec, sub.first = s.offsetSpec(cmp.Or(sub.Options["resume"], sub.Options["from"]))
		}
		c.send(keyConsumerUpdate|responseFlag, 1, correlation, uint16(codeOK), spec)
	default:
		s.print(c.name, "unexpected command %d: %q", key, *r)
	}
}

func (s *session) onChunk(c *connection, id uint8, r *reader) {
	sub, source := c.subscriptions[id], fmt.Sprintf("%s subscription %d", c.name, id)
	r.take(4) // magic, type and entries
	count, _, offset, checksum, size := r.uint(4), r.take(16), r.uint(8), r.uint(4), r.uint(4)
	r.take(8) // the sizes of the trailer and the Bloom filter
	entries, end := reader(r.take(size)), offset+count
	if uint64(crc32.ChecksumIEEE(entries)) != checksum {
		s.print(source, "received a chunk with a wrong checksum")
	}
	if sub.credit--; sub.credit < 0 {
		s.print(source, "received a chunk without credit")
	}
	for ; offset < end; offset++ {
		if entries[0]&0x80 != 0 {
			entries.take(11) // the header of an uncompressed sub-entry batch
		}
		body := string(entries.take(entries.uint(4)))
		switch {
		case offset < sub.first || sub.Bool("refilter") && !sub.matches(body):
		case sub.Options["offsets"] == "false":
			s.print(source, "%s", body)
		default:
			s.print(source, "%s at %d", body, offset)
		}
	}
	if !sub.manual {
		sub.credit++
		c.send(keyCredit, 1, id, uint16(1))
	}
}

func (sub *subscription) matches(body string) bool {
	_, value, _ := strings.Cut(body, "/")
	return slices.Contains(strings.Split(sub.Options["filter"], ","), value) || value == "" && sub.Bool("unfiltered")
}

// Results makes round trips on every connection until two rounds receive nothing else.
func (s *session) Results() ([]string, error) {
	for quiet := 0; quiet < 2; quiet++ {
		time.Sleep(5 * time.Millisecond)
		frames := s.frames
		for _, c := range s.connections {
			if !c.closed && c.request(keyMetadata, []string{}) == nil {
				s.print(c.name, "disconnected")
			}
		}
		if s.frames != frames {
			quiet = -1
		}
	}
	var results []string
	for _, source := range slices.Sorted(maps.Keys(s.results)) {
		results = append(results, s.results[source]...)
	}
	return results, nil
}

func (s *session) Close() {
	for _, c := range s.connections {
		c.close()
	}
	c := s.connection("cleanup")
	defer c.close()
	for name, key := range s.cleanup {
		c.request(key, s.prefix+name)
	}
}
