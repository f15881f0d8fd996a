package clienttest

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sort"
	"strings"
	"sync"
	"testing"
	"time"

	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/wire"
)

// raw is a client that says what it likes.
type raw struct {
	c  net.Conn
	in []byte
}

func dialRaw(at string) (*raw, error) {
	c, err := net.Dial("tcp", at)
	return &raw{c: c}, err
}

func (r *raw) say(b []byte) { _, _ = r.c.Write(b) }

// next gives the next method, or what ended the connection.
func (r *raw) next(wait time.Duration) (uint16, wire.Method, error) {
	_ = r.c.SetReadDeadline(time.Now().Add(wait))
	for {
		f, n, err := wire.Cut(r.in, 1<<20)
		if err != nil {
			return 0, nil, err
		}
		if n > 0 {
			r.in = r.in[n:]
			if f.Type != wire.FrameMethod {
				continue
			}
			m, err := wire.ParseMethod(f.Payload)
			return f.Channel, m, err
		}
		b := make([]byte, 4096)
		got, err := r.c.Read(b)
		if err != nil {
			return 0, nil, err
		}
		r.in = append(r.in, b[:got]...)
	}
}

// steps of a connection's beginning.
var (
	clientCaps = wire.Table(nil).PutTable("capabilities",
		wire.Table(nil).PutBool("authentication_failure_close", true))
	startOk = &wire.ConnectionStartOk{ClientProperties: clientCaps, Mechanism: "PLAIN",
		Response: []byte("\x00guest\x00guest"), Locale: "en_US"}
	tuneOk  = &wire.ConnectionTuneOk{ChannelMax: 10, FrameMax: 8192}
	openTo  = &wire.ConnectionOpen{VHost: "/"}
	opening = []wire.Method{startOk, tuneOk, openTo}
)

func methodOn(ch uint16, m wire.Method) []byte { return wire.AppendMethod(nil, ch, m) }

func frameOf(typ uint8, ch uint16, payload string) []byte {
	return wire.AppendFrame(nil, typ, ch, []byte(payload))
}

func join(parts ...[]byte) []byte {
	var all []byte
	for _, p := range parts {
		all = append(all, p...)
	}
	return all
}

// rawCase says something after some steps of the beginning; channel 1 is open where
// all are done.
type rawCase struct {
	steps int // of opening
	say   []byte
}

func publishTo(key string) []byte {
	return methodOn(1, &wire.BasicPublish{RoutingKey: []byte(key)})
}

func startOkWith(mechanism, response string) []byte {
	return methodOn(0, &wire.ConnectionStartOk{ClientProperties: clientCaps, Mechanism: mechanism,
		Response: []byte(response), Locale: "en_US"})
}

func tuneOkWith(channels uint16, frame uint32) []byte {
	return methodOn(0, &wire.ConnectionTuneOk{ChannelMax: channels, FrameMax: frame})
}

// header is a content header with any class, weight and size, and no properties.
func header(class, weight uint16, size uint64) []byte {
	b := []byte{byte(class >> 8), byte(class), byte(weight >> 8), byte(weight)}
	for i := 56; i >= 0; i -= 8 {
		b = append(b, byte(size>>i))
	}
	return wire.AppendFrame(nil, wire.FrameHeader, 1, append(b, 0, 0))
}

// declareWith declares a queue with arguments of any bytes.
func declareWith(table string) []byte {
	return methodOn(1, &wire.QueueDeclare{Queue: "table", Exclusive: true, Arguments: wire.Table(table)})
}

// headersWith is the header of an empty message whose headers are any bytes.
func headersWith(table string) []byte {
	return wire.AppendHeader(nil, 1, 0,
		(&wire.Fields{Flags: wire.HasHeaders, Headers: wire.Table(table)}).Append(nil))
}

func manyChannels(n int) []byte {
	var all []byte
	for i := range n {
		all = append(all, methodOn(uint16(i+2), &wire.ChannelOpen{})...)
	}
	return all
}

var rawCases = map[string]rawCase{
	"start-ok: unknown mechanism":            {0, startOkWith("FOO", "x")},
	"start-ok: wrong password":               {0, startOkWith("PLAIN", "\x00guest\x00wrong")},
	"start-ok: malformed response":           {0, startOkWith("PLAIN", "guest")},
	"start: open instead":                    {0, methodOn(0, openTo)},
	"start: a method on channel 1":           {0, methodOn(1, &wire.ChannelOpen{})},
	"start: a body":                          {0, frameOf(wire.FrameBody, 0, "x")},
	"start: an unknown frame":                {0, frameOf(9, 0, "x")},
	"start: a frame that is too large":       {0, []byte{1, 0, 0, 0, 0, 0x40, 0, 0}},
	"tune-ok: frame_max 0":                   {1, tuneOkWith(10, 0)},
	"tune-ok: frame_max 100":                 {1, tuneOkWith(10, 100)},
	"tune-ok: frame_max 4095":                {1, tuneOkWith(10, 4095)},
	"tune-ok: frame_max above":               {1, tuneOkWith(10, 131073)},
	"tune-ok: channel_max 0":                 {1, tuneOkWith(0, 131072)},
	"tune-ok: channel_max above":             {1, tuneOkWith(2048, 131072)},
	"tune: open instead":                     {1, methodOn(0, openTo)},
	"tune: start-ok again":                   {1, methodOn(0, startOk)},
	"open: a virtual host not there":         {2, methodOn(0, &wire.ConnectionOpen{VHost: "nope"})},
	"open: tune-ok again":                    {2, methodOn(0, tuneOk)},
	"open: a method on channel 1":            {2, methodOn(1, &wire.ChannelOpen{})},
	"running: open again":                    {3, methodOn(0, openTo)},
	"running: tune-ok again":                 {3, methodOn(0, tuneOk)},
	"running: a channel method on channel 0": {3, methodOn(0, &wire.ChannelOpen{})},
	"running: a server's method":             {3, methodOn(0, &wire.ConnectionTune{})},
	"running: close-ok unasked":              {3, methodOn(0, &wire.ConnectionCloseOk{})},
	"running: blocked from the client":       {3, methodOn(0, &wire.ConnectionBlocked{Reason: "x"})},
	"channel 0: a body":                      {3, frameOf(wire.FrameBody, 0, "abc")},
	"channel 0: a header":                    {3, frameOf(wire.FrameHeader, 0, strings.Repeat("\x00", 14))},
	"channel 0: a heartbeat with a payload":  {3, frameOf(wire.FrameHeartbeat, 0, "abc")},
	"channel 1: a heartbeat":                 {3, frameOf(wire.FrameHeartbeat, 1, "")},
	"channel 1: an unknown frame":            {3, frameOf(9, 1, "\x01\x02\x03")},
	"channel 1: an unknown frame of text":    {3, frameOf(9, 1, "a long text of over sixteen bytes")},
	"channel 1: a method of three bytes":     {3, frameOf(wire.FrameMethod, 1, "\x00\x0a\x00")},
	"channel 1: a wrong end":                 {3, []byte{1, 0, 1, 0, 0, 0, 4, 0, 20, 0, 10, 0xcd}},
	"channel 1: a frame that is too large":   {3, []byte{1, 0, 1, 0, 0, 0x20, 1}},
	"channel 1: a frame 8 bytes too large": {3, join(publishTo("q"), header(60, 0, 8192),
		wire.AppendFrame(nil, wire.FrameBody, 1, make([]byte, 8192)))},
	"channel 1: open again":                   {3, methodOn(1, &wire.ChannelOpen{})},
	"channel 1: a connection method":          {3, methodOn(1, openTo)},
	"channel 1: a server's method":            {3, methodOn(1, &wire.QueueDeclareOk{Queue: "q"})},
	"channel 1: an unknown method":            {3, frameOf(wire.FrameMethod, 1, "\x00\x63\x00\x63")},
	"channel 1: a deliver":                    {3, methodOn(1, &wire.BasicDeliver{})},
	"channel 1: flow-ok unasked":              {3, methodOn(1, &wire.ChannelFlowOk{Active: true})},
	"channel 1: close-ok unasked":             {3, methodOn(1, &wire.ChannelCloseOk{})},
	"channel 9: a method":                     {3, methodOn(9, &wire.QueueDeclare{Queue: "q"})},
	"channel 9: a body":                       {3, frameOf(wire.FrameBody, 9, "x")},
	"channel 9: a header":                     {3, frameOf(wire.FrameHeader, 9, strings.Repeat("\x00", 14))},
	"channel 9: close":                        {3, methodOn(9, &wire.ChannelClose{Code: 200})},
	"channels: one more than agreed":          {3, manyChannels(10)},
	"channels: a number above what is agreed": {3, methodOn(3000, &wire.ChannelOpen{})},
	"content: a body without a method":        {3, frameOf(wire.FrameBody, 1, "x")},
	"content: a header without a method":      {3, header(60, 0, 1)},
	"content: a method instead of a header":   {3, join(publishTo("q"), methodOn(1, &wire.QueueDeclare{Queue: "q"}))},
	"content: a body instead of a header":     {3, join(publishTo("q"), frameOf(wire.FrameBody, 1, "x"))},
	"content: a header of another class":      {3, join(publishTo("q"), header(90, 0, 1))},
	"content: a header with a weight":         {3, join(publishTo("q"), header(60, 1, 1))},
	"content: a header that is cut":           {3, join(publishTo("q"), frameOf(wire.FrameHeader, 1, "\x00\x3c\x00"))},
	"content: a method instead of a body": {3, join(publishTo("q"), header(60, 0, 1),
		methodOn(1, &wire.QueueDeclare{Queue: "q"}))},
	"content: a header instead of a body": {3, join(publishTo("q"), header(60, 0, 1), header(60, 0, 1))},
	"content: more than announced":        {3, join(publishTo("q"), header(60, 0, 1), frameOf(wire.FrameBody, 1, "xx"))},
	"content: of 600 MB":                  {3, join(publishTo("q"), header(60, 0, 600<<20))},
	"content: of 2^63 bytes":              {3, join(publishTo("q"), header(60, 0, 1<<63))},
	"content: in two channels at once": {3, join(methodOn(2, &wire.ChannelOpen{}), publishTo("q"),
		methodOn(2, &wire.QueueDeclare{Exclusive: true}))},
	"table: of an unknown type":               {3, declareWith("\x01x?\x01")},
	"table: a text beyond its end":            {3, declareWith("\x01xS\x7f\xff\xff\xfftext")},
	"table: a name beyond its end":            {3, declareWith("\xc8x")},
	"table: a number that is cut":             {3, declareWith("\x01xI\x00")},
	"table: longer than its method":           {3, frameOf(wire.FrameMethod, 1, "\x00\x32\x00\x0a\x00\x00\x01q\x00\x7f\xff\xff\xff")},
	"table: of an unknown type, in a message": {3, join(publishTo("q"), headersWith("\x01x?\x01"))},
	"table: a text beyond its end, in a message": {3, join(publishTo("q"),
		headersWith("\x01xS\x7f\xff\xff\xfftext"))},
	"qos: a prefetch size":   {3, methodOn(1, &wire.BasicQos{PrefetchSize: 1})},
	"queue: none declared":   {3, methodOn(1, &wire.QueuePurge{})},
	"bind: none declared":    {3, methodOn(1, &wire.QueueBind{Exchange: "amq.topic"})},
	"consume: none declared": {3, methodOn(1, &wire.BasicConsume{})},
	"get: none declared":     {3, methodOn(1, &wire.BasicGet{})},
}

// outcome is how a server answers a case: RabbitMQ's own are in testdata, as this
// function gave them with TRINE_AMQP_PEER=host:port naming RabbitMQ 4.0.5.
func (c *rawCase) outcome(at string) string {
	r, err := dialRaw(at)
	if err != nil {
		return err.Error()
	}
	defer r.c.Close()
	r.say(wire.ProtocolHeader[:])
	replies := []wire.ID{wire.IDConnectionStart, wire.IDConnectionTune, 0, wire.IDConnectionOpenOk}
	for i := range c.steps + 1 {
		if i > 0 {
			r.say(methodOn(0, opening[i-1]))
		}
		if replies[i] == 0 {
			continue
		}
		if _, m, err := r.next(30 * time.Second); err != nil || m.ID() != replies[i] {
			return fmt.Sprintf("step %d: %v, %v", i, m, err)
		}
	}
	if c.steps == 3 {
		r.say(methodOn(1, &wire.ChannelOpen{}))
		if _, m, err := r.next(30 * time.Second); err != nil || m.ID() != wire.IDChannelOpenOk {
			return fmt.Sprintf("channel 1: %v, %v", m, err)
		}
	}
	r.say(c.say)
	var heard []string
	for {
		ch, m, err := r.next(6 * time.Second)
		var timeout net.Error
		switch m := m.(type) {
		case *wire.ConnectionClose:
			return fmt.Sprintf("%sCONNECTION %d | %s | %d.%d", strings.Join(heard, ""), m.Code, m.Text, m.Class,
				m.Method)
		case *wire.ChannelClose:
			return fmt.Sprintf("%sCHANNEL %d: %d | %s | %d.%d", strings.Join(heard, ""), ch, m.Code, m.Text,
				m.Class, m.Method)
		}
		switch {
		case errors.As(err, &timeout) && timeout.Timeout():
			return strings.Join(heard, "") + "none"
		case err != nil:
			return strings.Join(heard, "") + "END"
		}
		heard = append(heard, strings.TrimPrefix(fmt.Sprintf("%T, ", m), "*wire."))
	}
}

// outcomes runs all cases at once.
func outcomes(at string) map[string]string {
	var mu sync.Mutex
	all := map[string]string{}
	var group sync.WaitGroup
	for name, c := range rawCases {
		group.Add(1)
		go func() { // group waits for its end
			defer group.Done()
			got := c.outcome(at)
			mu.Lock()
			all[name] = got
			mu.Unlock()
		}()
	}
	group.Wait()
	return all
}

// better are answers of ours that are not RabbitMQ 4.0.5's, on purpose: it waits for a body
// that can never be taken, answers some methods of one channel in another order than they came, passes over bytes of a body that were not announced, ends
// without a word where it has no answer, and leaves those alone with an unopened channel
// who close one in the moment in which the server does. Later versions say why a size
// cannot be agreed on. To a table that cannot be read it says nothing, or that the error is
// its own.
var better = map[string]string{
	"channel 1: a deliver":         "CONNECTION 503 | COMMAND_INVALID - unimplemented method | 60.60",
	"channel 1: an unknown method": "CONNECTION 540 | NOT_IMPLEMENTED - unknown method 99.99 | 99.99",
	"channel 9: close":             "ChannelCloseOk, none",
	"content: more than announced": "CONNECTION 501 | FRAME_ERROR - content body frame exceeds remaining content size | 60.40",
	"content: of 2^63 bytes":       tooLarge(1 << 63),
	"content: of 600 MB":           tooLarge(600 << 20),
	"consume: stream offset bad": "QueueDeclareOk, BasicQosOk, CHANNEL 1: 406 | PRECONDITION_FAILED - invalid arg " +
		"'x-stream-offset' for queue 'c4' in vhost '/': {invalid_stream_offset_arg,{longstr,<<\"foo\">>}} | 60.20",
	"consume: stream offset of a truth": "QueueDeclareOk, BasicQosOk, CHANNEL 1: 406 | PRECONDITION_FAILED - " +
		"invalid arg 'x-stream-offset' for queue 'c5' in vhost '/': {invalid_stream_offset_arg,{bool,true}} | 60.20",
	"reply-to: a token of nobody": "CHANNEL 1: 404 | NOT_FOUND - no queue 'amq.rabbitmq.reply-to.abc.def' in " +
		"vhost '/' | 50.10",
	"consume: exclusive beside another": "QueueDeclareOk, BasicConsumeOk, CHANNEL 1: 403 | ACCESS_REFUSED - queue " +
		"'c10' in vhost '/' in exclusive use | 60.20",
	"consume: exclusive twice over": "QueueDeclareOk, BasicConsumeOk, CHANNEL 1: 403 | ACCESS_REFUSED - queue 't34' " +
		"in vhost '/' in exclusive use | 60.20",
	"consume: stream twice with one tag": "QueueDeclareOk, BasicQosOk, BasicConsumeOk, CONNECTION 530 | NOT_ALLOWED - " +
		"attempt to reuse consumer tag 'tt21' | 60.20",
	"delete: quorum if unused": "QueueDeclareOk, BasicConsumeOk, CONNECTION 540 | NOT_IMPLEMENTED - cannot delete " +
		"queue 'x4' in vhost '/'. queue.delete operations with if-unused flag set are not supported by quorum " +
		"queues | 50.40",
	"delete: stream if unused":                   "QueueDeclareOk, BasicQosOk, BasicConsumeOk, QueueDeleteOk, none",
	"table: a name beyond its end":               badTable + "50.10",
	"table: a number that is cut":                badTable + "50.10",
	"table: a text beyond its end":               badTable + "50.10",
	"table: of an unknown type":                  badTable + "50.10",
	"table: a text beyond its end, in a message": badTable + "60.40",
	"table: of an unknown type, in a message":    badTable + "60.40",
	"table: longer than its method":              "CONNECTION 501 | FRAME_ERROR - field extends past the end of the frame | 50.10",
	"tune-ok: channel_max 0":                     negotiated("channel_max = 0 (no limit) is higher than the maximum", 2047),
	"tune-ok: channel_max above":                 negotiated("channel_max = 2048 is higher than the maximum", 2047),
	"tune-ok: frame_max 0":                       negotiated("frame_max = 0 (no limit) is higher than the maximum", 131072),
	"tune-ok: frame_max 100":                     negotiated("frame_max = 100 is lower than the minimum", 4096),
	"tune-ok: frame_max 4095":                    negotiated("frame_max = 4095 is lower than the minimum", 4096),
	"tune-ok: frame_max above":                   negotiated("frame_max = 131073 is higher than the maximum", 131072),
}

const badTable = "CONNECTION 502 | SYNTAX_ERROR - malformed field table | "

func tooLarge(size uint64) string {
	return fmt.Sprintf("CHANNEL 1: 406 | PRECONDITION_FAILED - message size %d is larger than "+
		"configured max size 16777216 | 60.40", size)
}

func negotiated(what string, limit int) string {
	return fmt.Sprintf("CONNECTION 530 | NOT_ALLOWED - negotiated %s allowed value (%d) | 0.0", what, limit)
}

const framesFile = "testdata/frames-4.0.5.txt"

func TestBadFramesAreAnsweredAsByRabbitMQ(t *testing.T) {
	if at := os.Getenv("TRINE_AMQP_PEER"); at != "" {
		var b strings.Builder
		all := outcomes(at)
		names := make([]string, 0, len(all))
		for name := range all {
			names = append(names, name)
		}
		sort.Strings(names)
		for _, name := range names {
			fmt.Fprintf(&b, "%s | %s\n", name, all[name])
		}
		ok(t, os.WriteFile(framesFile, []byte(b.String()), 0o644))
		return
	}
	h := newHouse(t, amqp091.Options{})
	served := h.neighbour()
	file, err := os.ReadFile(framesFile)
	ok(t, err)
	got := outcomes(h.server.Addr().String())
	served()
	n := 0
	for line := range strings.Lines(string(file)) {
		name, want, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " | ")
		n++
		if ours, is := better[name]; is {
			want = ours
		}
		if got[name] != want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, got[name], want)
		}
	}
	if n != len(rawCases) {
		t.Errorf("%d of %d cases have an answer", n, len(rawCases))
	}
}
