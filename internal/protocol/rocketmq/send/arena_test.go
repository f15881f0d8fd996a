package send_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rocketmq"
	"trine/internal/protocol/rocketmq/message"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

// TestAMessageStaysAsItWasSent, whatever its client sends while the message is on its way into a
// log: a connection uses the memory of its sends again.
func TestAMessageStaysAsItWasSent(t *testing.T) {
	for name, one := range map[string]struct {
		props string // of the first message
		topic string // where it goes
		queue int
		want  string // what is there in the end, a letter a message
		told  bool   // its sender hears of it before the next is sent
		meet  func(s *Server) (letGo func())
	}{
		"nobody took it yet": {topic: "topic", want: "12", meet: holdUp},
		"its queue is made first": {topic: topology.ScheduleTopic, queue: topology.DefaultSettings(0).Level(1), want: "1",
			props: wire.PropDelay + "\x011\x02", meet: holdUp},
		"it is refused, and tried again": {topic: "topic", want: "12", told: true, meet: refuse},
	} {
		t.Run(name, func(t *testing.T) {
			s := ServeOn(t, fronttest.New(fronttest.RealTime(), fronttest.Nodes(3)),
				Options{Default: topology.GroupConf{Mode: topology.ModeDLedger}})
			s.MakeTopic(t, "topic", 1)
			d := &DeafWire{Broker: s.Broker}
			c := s.Open("")(d).(*rocketmq.Conn)
			letGo := one.meet(s)
			for i, props := range []string{one.props, ""} {
				w := wire.Writer{}
				w.Begin(wire.JSON, wire.SendMessageV2, 1, 0, "")
				for k, v := range (Fields{"a": "pg", "b": "topic", "e": 0, "i": props}) {
					w.Str(k, fmt.Sprint(v))
				}
				w.Body()
				w.B = append(w.B, bytes.Repeat([]byte{'1' + byte(i)}, 1000)...)
				w.End()
				d.Lock()
				err := c.Feed(s.Broker.Now(), w.B)
				d.Unlock()
				if err != nil {
					t.Fatal(err)
				}
				if one.told {
					s.Broker.Idle()
				}
			}
			letGo()
			var got []byte
			Await(t, "the messages", func() bool {
				d.Lock()
				c.Tick(s.Broker.Now())
				d.Unlock()
				got = firstLetters(t, s, one.topic, one.queue)
				return len(got) == len(one.want)
			})
			if slices.Sort(got); string(got) != one.want {
				t.Errorf("%q, not %q", got, one.want)
			}
		})
	}
}

// firstLetters gives those of the messages in a queue, which have one letter each.
func firstLetters(t *testing.T, s *Server, topic string, queue int) (letters []byte) {
	q := s.Store.Queue(topic, topology.HomeGroup(1), queue)
	for q != nil {
		body := make(chan []byte)
		s.Store.Fetch(q.Stream.Load(), core.Offset(len(letters)), func(m *message.Message, _ core.Stamp, err error) {
			if err != nil {
				m = &message.Message{}
			}
			body <- bytes.Clone(m.Body)
		})
		b := <-body
		if len(b) == 0 {
			break
		}
		if len(bytes.Trim(b, string(b[:1]))) > 0 {
			t.Fatalf("a message is mixed up: %q", b)
		}
		letters = append(letters, b[0])
	}
	return letters
}

// holdUp keeps the seam from doing anything.
func holdUp(s *Server) (letGo func()) {
	held := make(chan struct{})
	s.Broker.Cluster().Put(nil, func(core.Revision, error) { <-held })
	return func() { close(held) }
}

// refuse has the seam refuse what is to be appended.
func refuse(s *Server) (letGo func()) {
	s.Broker.Fail(func(verb, _ string) error {
		if verb == "append" {
			return &core.Error{Op: verb, Kind: core.NoLeader}
		}
		return nil
	})
	return func() { s.Broker.Fail(nil) }
}
