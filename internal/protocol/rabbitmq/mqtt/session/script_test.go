package session

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
	codec "trine/internal/core/wire"
	"trine/internal/front/interop/convert"
	"trine/internal/front/statemachine"
)

// step is an action, and everything that it must cause. A write appears as the kinds and IDs of its records, with a
// minus sign for a tombstone: "[-w o1]" deletes the will, and adds message 1 to the outbox.
//
// An action is a Request, a Revoke, a time.Duration that passes, an Answer that the last one must equal, or one of the
// following types.
type step struct {
	action any
	want   string
}

type (
	result    struct{ any } // answers the oldest question other than AwaitFailure
	failure   Node
	stall     time.Duration // passes before any timer can fire
	clockStep time.Duration // of the cluster time
	nextTimer struct{}
	failWrite struct{} // applies to the next write
	restore   struct{} // replaces the stream with its backup

	// load is the usage of other sessions.
	load struct{ sessions, willBytes, outboxBytes int }
)

var (
	succeeded = result{}
	failed    = result{errors.New("unavailable")}
	device    = KeyOf("/", "device")
)

// player runs a script against a Machine.
type player struct {
	*statemachine.Runner
	machine   *Machine
	now       core.Now
	wakeAt    core.Time
	log       []logged // compacted, without tombstones
	questions []uint64
	awaited   map[Node]uint64
	failWrite bool
	others    load
	last      *Answer
	trace     []string
}

type logged struct {
	record.Header
	key, value string
}

func play(t *testing.T, scripts ...[]step) {
	t.Helper()
	p := &player{now: core.Now{Mono: core.Second, Wall: 1 << 40}}
	p.lead()
	for i, s := range slices.Concat(scripts...) {
		p.act(s.action)
		if p.carryOut(); strings.Join(p.trace, ", ") != s.want {
			t.Fatalf("step %d: %.200s caused %q, want %q", i+1, fmt.Sprintf("%T%+[1]v", s.action), strings.Join(p.trace, ", "), s.want)
		}
		if p.trace = nil; p.check() != nil {
			t.Fatalf("step %d: %v", i+1, p.check())
		}
	}
}

func (p *player) reload() *Machine {
	m := New()
	for _, r := range p.log {
		m.Apply(&r.Header, 0, &core.Record{Key: []byte(r.key), Value: []byte(r.value)})
	}
	return m
}

func (p *player) lead() {
	p.machine, p.questions, p.awaited = p.reload(), nil, map[Node]uint64{}
	p.Runner = statemachine.NewRunner(p.machine)
	p.Lead(p.now)
}

func (p *player) act(action any) {
	switch a := action.(type) {
	case Request:
		if a.Op != List {
			a.Key = cmp.Or(a.Key, device)
		}
		p.Take(p.now, statemachine.Event{Key: string(a.Key), ID: 1, What: &a})
	case Revoke:
		p.Take(p.now, statemachine.Event{What: a})
	case Answer:
		if !bytes.Equal(codec.Append(nil, a.Fields), codec.Append(nil, p.last.Fields)) {
			p.trace = append(p.trace, fmt.Sprintf("the answer %+v", p.last))
		}
	case time.Duration:
		p.act(stall(a))
		p.Tick(p.now)
	case clockStep:
		p.now = p.now.Stepped(core.Stamp(time.Duration(a).Milliseconds()))
	case stall:
		p.now = core.Now{Clock: p.now.Clock, Mono: p.now.Mono + core.Time(a), Wall: p.now.Wall + core.Stamp(time.Duration(a).Milliseconds())}
	case nextTimer:
		if p.wakeAt != 0 {
			p.trace = append(p.trace, time.Duration(p.wakeAt-p.now.Mono).String())
		}
	case result:
		p.Answered(p.now, p.questions[0], a.any)
		p.questions = p.questions[1:]
	case failure:
		p.Answered(p.now, p.awaited[Node(a)], nil)
	case failWrite:
		p.failWrite = true
	case restore:
		for i := range p.log {
			p.log[i].Producer = convert.RestoredPlain
		}
		p.lead()
	case load:
		m := p.machine
		p.others, m.total, m.willBytes, m.outboxBytes = a, m.total+a.sessions, m.willBytes+a.willBytes, m.outboxBytes+a.outboxBytes
	}
}

func (p *player) carryOut() {
	for busy := true; busy; {
		turn := p.Turn()
		p.wakeAt, busy = turn.WakeAt, len(turn.Batches) > 0
		for _, r := range turn.Replies {
			text := "error"
			if p.last, _ = r.What.(*Answer); p.last != nil {
				text = [...]string{"OK", "Wait", "InUse", "Fenced", "Full"}[p.last.Code]
			}
			p.trace = append(p.trace, text)
		}
		for _, q := range turn.Asks {
			if awaits, ok := q.What.(AwaitFailure); ok {
				p.awaited[awaits.Node] = q.Token
			} else {
				p.questions = append(p.questions, q.Token)
			}
			p.trace = append(p.trace, describeQuestion(q.What))
		}
		for _, b := range turn.Batches {
			p.append(b)
		}
	}
}

func describeQuestion(question any) string {
	switch q := question.(type) {
	case AwaitFailure:
		return fmt.Sprint("await ", q.Node)
	case Discard:
		return "discard"
	case Publish:
		var messages []string
		for _, m := range q.Messages {
			text := fmt.Sprint(m.ID)
			if m.Before != 0 {
				text += fmt.Sprint("<", m.Before)
			}
			if m.Routed() {
				text += ">" + strings.Join(m.Queues, ">")
			}
			if m.Released {
				text += "(released)"
			}
			if len(m.Packet) == 0 {
				text += "(empty)"
			}
			messages = append(messages, text)
		}
		return "publish " + abbreviate(messages)
	}
	return "check"
}

func abbreviate(items []string) string {
	if len(items) > 9 {
		items = []string{items[0], "...", items[len(items)-1]}
	}
	return strings.Join(items, " ")
}

func (p *player) append(b *statemachine.Batch) {
	var names []string
	_ = record.Each(b.Bytes(), record.UnpackedMax, func(_ core.Offset, r *core.Record) bool {
		name := string(r.Key[:1])
		if id := int(r.Key[7])<<8 | int(r.Key[8]); id != 0 {
			name += fmt.Sprint(id)
		}
		if len(r.Value) == 0 {
			name = "-" + name
		}
		if names = append(names, name); !p.failWrite {
			p.log = slices.DeleteFunc(p.log, func(old logged) bool { return old.key == string(r.Key) })
			if len(r.Value) > 0 {
				p.log = append(p.log, logged{key: string(r.Key), value: string(r.Value)})
			}
		}
		return true
	})
	var err error
	if p.trace = append(p.trace, "["+abbreviate(names)+"]"); p.failWrite {
		p.failWrite, err = false, errors.New("the disk is full")
	}
	p.Appended(p.now, b, 0, err)
}

// check compares the counters with a recount, and the state with what the next leader would load.
func (p *player) check() error {
	m, want, connected := p.machine, p.others, 0
	for key, s := range m.sessions {
		if s.header != nil {
			want.sessions++
		} else if s.will != nil || len(s.delivered) > 0 || len(s.outbox) == 0 {
			return fmt.Errorf("session %q has ended, but has left %+v", key, s)
		}
		if s.owner() != (Owner{}) {
			connected++
		}
		ids := 0
		for _, d := range s.delivered {
			ids += len(d.IDs)
		}
		if ids != s.remembers {
			return fmt.Errorf("session %q counts %d of %d delivered IDs", key, s.remembers, ids)
		}
		if s.will != nil {
			want.willBytes += len(s.will.Packet) + len(s.will.Topic)
		}
		for _, msg := range s.outbox {
			want.outboxBytes += emptyMessageBytes + len(msg.Packet) + len(msg.Topic) + len(strings.Join(msg.Queues, "")) + 16*len(msg.Queues)
		}
	}
	if got := (load{m.total, m.willBytes, m.outboxBytes}); got != want || m.connected != connected {
		return fmt.Errorf("the counters are %+v and %d connected, want %+v and %d", got, m.connected, want, connected)
	}
	if known, loaded := digest(filtered{Machine: m}), digest(filtered{Machine: p.reload()}); known != loaded {
		return fmt.Errorf("the leader has\n%sbut its successor would load\n%s", known, loaded)
	}
	return nil
}

// emptyMessageBytes is what a message without content counts toward OutboxBytesMax.
const emptyMessageBytes = 160

// connected starts a session that outlives its connection by an hour.
var connected = []step{{Request{Op: Connect, Owner: first, State: lasting}, "[s], OK, await 1"}}

// messages returns QoS 2 messages whose packet IDs equal their IDs.
func messages(ids ...uint16) (all []Message) {
	for _, id := range ids {
		all = append(all, Message{ID: uint64(id), PacketID: id, Packet: []byte("x")})
	}
	return all
}

var archive = []string{"archive"}
