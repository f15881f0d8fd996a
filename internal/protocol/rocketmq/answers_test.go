package rocketmq_test

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

// asked is a request that RocketMQ 5.3.3 was sent once, with its whole answer.
type asked struct {
	Name   string
	Code   int
	Fields map[string]string
	Body   string
	Times  int    // how often the body's one letter stands there
	As     string // user:password
	Answer struct {
		Code         int
		Remark, Body string
	}
}

func read[T any](t *testing.T, file string) (all []T) {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for d := json.NewDecoder(bytes.NewReader(b)); d.More(); {
		var a T
		if err := d.Decode(&a); err != nil {
			t.Fatal(err)
		}
		all = append(all, a)
	}
	return all
}

// play asks what RocketMQ was asked, and compares. otherwise says what is answered on purpose
// where that differs: a code, then the text after a space, if that is compared.
func play(t *testing.T, s *Server, file string, otherwise map[string]string) {
	r := s.Dial(t)
	for _, a := range read[asked](t, file) {
		body, fs := a.Body, Fields{}
		if a.Times > 0 {
			body = strings.Repeat(a.Body, a.Times)
		}
		for k, v := range a.Fields {
			fs[k] = v
		}
		if user, password, is := strings.Cut(a.As, ":"); is {
			fs = Signed(user, password, fs, body)
		}
		c := r.Ask(a.Code, fs, body)
		want := fmt.Sprintf("%d %s%s", a.Answer.Code, a.Answer.Remark, a.Answer.Body)
		if a.Answer.Code == 0 { // why something went well is nowhere read
			want = "0 " + a.Answer.Body
			c.Remark = nil
		}
		remark, _, _ := strings.Cut(string(c.Remark), " Trine: ") // how to grant a missing permission
		got := fmt.Sprintf("%d %s%s", c.Code, remark, c.Body)
		if other, is := otherwise[a.Name]; is {
			if want = other; !strings.Contains(other, " ") {
				got = fmt.Sprint(c.Code)
			}
			delete(otherwise, a.Name)
		}
		if strings.Contains(want, "Exception") { // of Java's, with a line of its source
			got, want = fmt.Sprint(c.Code), fmt.Sprint(a.Answer.Code)
		}
		if got != want {
			t.Errorf("%s\n got %.300s\nwant %.300s", a.Name, got, want)
		}
	}
	for name := range otherwise {
		t.Errorf("%s was not asked", name)
	}
}

const listed = `0 [{"policies":[{"entries":[{"actions":["Sub"],"decision":"Deny","resource":"Group:*"},` +
	`{"actions":["Get"],"decision":"Allow","resource":"Topic:t*"}],"policyType":"Custom"}],"subject":"User:ann"}]`

func TestUsersAndRulesAreAnsweredAsByRocketMQ(t *testing.T) {
	play(t, Guarded(t, []netip.Prefix{}), "testdata/users.jsonl", map[string]string{
		"unknown user":         "16 check signature failed.", // whether there is such a user is nobody's business
		"create acl empty":     "16 The body of acl is null",
		"create acl nosubject": "16 The subject is null.",
		"create nobody":        "1 invalid user in request body: unexpected end of JSON input",
		"create again":         "0 ", // by the next broker of the cluster
		// No password is kept, and entries stand in order of what they are about.
		"list": `0 [{"userStatus":"enable","userType":"Super","username":"rocketmq"}]`,
		"get":  `0 {"userStatus":"enable","userType":"Normal","username":"ann"}`,
		"get acl": `0 {"policies":[{"entries":[{"actions":["All"],"decision":"Allow","resource":"*"},` +
			`{"actions":["Sub"],"decision":"Deny","resource":"Group:*"},{"actions":["Pub","Sub"],"decision":"Allow",` +
			`"resource":"Topic:t*","sourceIps":["127.0.0.0/8","10.0.0.1"]}],"policyType":"Custom"}],"subject":"User:ann"}`,
		"get acl after": `0 {"policies":[{"entries":[{"actions":["All"],"decision":"Allow","resource":"*"},` +
			`{"actions":["Sub"],"decision":"Deny","resource":"Group:*"},{"actions":["Get"],"decision":"Allow",` +
			`"resource":"Topic:t*"}],"policyType":"Custom"}],"subject":"User:ann"}`,
		"list acl":   listed,
		"list acl s": listed,
	})
}

func TestWhatIsWrongIsAnsweredAsByRocketMQ(t *testing.T) {
	s := Guarded(t, []netip.Prefix{})
	play(t, s, "testdata/wrong.jsonl", map[string]string{
		"send empty body":  "0",  // it is a message
		"send empty topic": "1",  // as one without a topic
		"send queue 99":    "17", // with which producers turn to another queue
		"batch junk":       "13",
		"batch empty":      "13",
		"pull ok":          "0", // but for its bytes
		"pull no topic":    "17",
		"pull queue 99":    "1",  // as by release 4.9
		"pull sql":         "19", // filters by SQL92 need no setting
		"pull bad sql":     "23",
		"max none":         "17", // and not the offset 0 of what is not there
		"max q99":          "1",
		"min none":         "17",
		"qoffset notopic":  "17",
		"uoffset notopic":  "17",
		"heartbeat {}":     "1", // nobody's
		"lock {}":          "1",
		"create nofields":  "0", // the usual numbers of queues
		// In other words, which nobody reads but people.
		"send no default topic": "17", "pull none": "17", "pull off 99": "21", "pull off -1": "21",
		"pull nosub": "24", "query none": "22", "end tx": "1", "reset none": "17",
	})
	r := s.Dial(t)
	long := Signed("rocketmq", "12345678", Fields{"b": "t1", "e": 0, "i": "a\x01" + strings.Repeat("v", 33000) + "\x02"}, "x")
	WantCode(t, r.Ask(wire.SendMessageV2, long, "x"), wire.MessageIllegal)
}

// frame is bytes that RocketMQ 5.3.3 was sent first on a connection, and whether it ended that.
type frame struct {
	Name, Frame string
	Ends        bool
}

// TestWhatIsNoFrameEndsItsConnectionAlone: as there, but that an impossible length ends it at once,
// where RocketMQ goes on waiting for the bytes.
func TestWhatIsNoFrameEndsItsConnectionAlone(t *testing.T) {
	s := Serve(t, Options{})
	other := s.Dial(t)
	WantCode(t, other.Produce("t1", 0, "", "x"), wire.Success)
	atOnce := map[string]bool{"len 0": true, "len 3": true, "len 4": true, "len -1": true, "len 16M+1": true, "json []": true}
	for _, f := range read[frame](t, "testdata/frames.jsonl") {
		b, err := hex.DecodeString(f.Frame)
		if err != nil {
			t.Fatal(err)
		}
		r := s.Dial(t)
		if _, err := r.Conn.Write(b); err != nil {
			t.Fatal(err)
		}
		_ = r.Conn.SetReadDeadline(time.Now().Add(200 * time.Millisecond))
		if f.Ends || atOnce[f.Name] {
			_ = r.Conn.SetReadDeadline(time.Now().Add(30 * time.Second))
		}
		_, err = r.Conn.Read(make([]byte, 1))
		if ends := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET); ends != (f.Ends || atOnce[f.Name]) {
			t.Errorf("%s: %v", f.Name, err)
		}
	}
	WantCode(t, other.Produce("t1", 0, "", "y"), wire.Success)
}

func TestWritePermissionOfAnUnknownBrokerCreatesNoBroker(t *testing.T) {
	s := Serve(t, Options{})
	r := s.Dial(t)
	for code, field := range map[int]string{wire.WipeWritePerm: "wipeTopicCount", wire.AddWritePerm: "addTopicCount"} {
		for _, name := range []string{"mistyped", "broker-9"} {
			if c := r.Ask(code, Fields{"brokerName": name}, ""); c.Code != wire.Success || c.Int(field, -1) != 0 {
				t.Errorf("request %d for %s: got code %d and %s topics, want success and 0", code, name, c.Code, c.Str(field))
			}
			if s.Node.View.HasGroup(name) || s.Node.View.Group(name).Wiped {
				t.Errorf("request %d has stored the broker %s", code, name)
			}
		}
	}

	// Earlier releases stored such a broker.
	s.Node.View.AlterGroup("stored", func(d *topology.GroupDoc) { d.Wiped = true }, func(error) {})
	Await(t, "the stored broker", func() bool { return s.Node.View.Group("stored").Wiped })
	if s.Node.View.HasGroup("stored") {
		t.Error("a wiped broker without nodes and queues is listed")
	}

	// Any node serves a DLedger group, so this one is real, and addWritePerm must still find it.
	s.Node.View.SetGroup("real", func(c *topology.GroupConf) { c.Mode = topology.ModeDLedger }, func(error) {})
	Await(t, "the real broker", func() bool { return s.Node.View.HasGroup("real") })
	r.Ask(wire.WipeWritePerm, Fields{"brokerName": "real"}, "")
	Await(t, "the wipe", func() bool { return s.Node.View.Group("real").Wiped })
	if !s.Node.View.HasGroup("real") {
		t.Error("a wiped DLedger broker without queues is not listed")
	}
}

// TestWhoTakesABrokersWritersAwayIsToldOfHowManyTopics: administrators look at the number.
func TestWhoTakesABrokersWritersAwayIsToldOfHowManyTopics(t *testing.T) {
	r := Serve(t, Options{}).Dial(t)
	r.Produce("counted", 0, "", "m")
	for code, field := range map[int]string{wire.WipeWritePerm: "wipeTopicCount", wire.AddWritePerm: "addTopicCount"} {
		if c := r.Ask(code, Fields{"brokerName": "broker-1"}, ""); c.Code != 0 || c.Int(field, 0) < 1 {
			t.Errorf("code %d: %d %s, %s topics", code, c.Code, c.Remark, c.Str(field))
		}
	}
}
