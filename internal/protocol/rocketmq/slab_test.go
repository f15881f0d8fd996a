package rocketmq

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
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
		meet  func(s *served) (letGo func())
	}{
		"nobody took it yet": {topic: "topic", want: "12", meet: holdUp},
		"its queue is made first": {topic: topology.ScheduleTopic, queue: topology.DefaultSettings(0).Level(1), want: "1",
			props: wire.PropDelay + "\x011\x02", meet: holdUp},
		"it is refused, and tried again": {topic: "topic", want: "12", told: true, meet: refuse},
	} {
		t.Run(name, func(t *testing.T) {
			s := serveOn(t, fronttest.New(fronttest.RealTime(), fronttest.Nodes(3)),
				Options{Default: topology.GroupConf{Mode: topology.ModeDLedger}})
			s.makeTopic(t, "topic", 1)
			d := &deaf{b: s.broker}
			c := s.Open("")(d).(*Conn)
			letGo := one.meet(s)
			for i, props := range []string{one.props, ""} {
				w := wire.Writer{}
				w.Begin(wire.JSON, wire.SendMessageV2, 1, 0, "")
				for k, v := range (fields{"a": "pg", "b": "topic", "e": 0, "i": props}) {
					w.Str(k, fmt.Sprint(v))
				}
				w.Body()
				w.B = append(w.B, bytes.Repeat([]byte{'1' + byte(i)}, 1000)...)
				w.End()
				d.Lock()
				err := c.Feed(s.broker.Now(), w.B)
				d.Unlock()
				if err != nil {
					t.Fatal(err)
				}
				if one.told {
					s.broker.Idle()
				}
			}
			letGo()
			var got []byte
			await(t, "the messages", func() bool {
				d.Lock()
				c.Tick(s.broker.Now())
				d.Unlock()
				got = s.firstLetters(t, one.topic, one.queue)
				return len(got) == len(one.want)
			})
			if slices.Sort(got); string(got) != one.want {
				t.Errorf("%q, not %q", got, one.want)
			}
		})
	}
}

// firstLetters gives those of the messages in a queue, which have one letter each.
func (s *served) firstLetters(t *testing.T, topic string, queue int) (letters []byte) {
	q := s.queueAt(topic, topology.HomeGroup(1), queue)
	for q != nil {
		body := make(chan []byte)
		s.fetch(q.Stream.Load(), core.Offset(len(letters)), func(m *content, _ core.Stamp, err error) {
			if err != nil {
				m = &content{}
			}
			body <- bytes.Clone(m.body)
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
func holdUp(s *served) (letGo func()) {
	held := make(chan struct{})
	s.broker.Cluster().Put(nil, func(core.Revision, error) { <-held })
	return func() { close(held) }
}

// refuse has the seam refuse what is to be appended.
func refuse(s *served) (letGo func()) {
	s.broker.Fail(func(verb, _ string) error {
		if verb == "append" {
			return &core.Error{Op: verb, Kind: core.NoLeader}
		}
		return nil
	})
	return func() { s.broker.Fail(nil) }
}
