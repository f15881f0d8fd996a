package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/core"
	"trine/internal/launch"
	"trine/internal/peerwire"
)

// prey is one trine serve, alone, that strangers speak to.
type prey struct {
	at   map[string]string // its listeners' addresses, by flag
	proc *launch.Process
}

func (p *prey) log() string { return p.proc.Output() }

func startPrey(t *testing.T) *prey {
	t.Helper()
	return startOn(t, "127.0.62.1")
}

// startOn is startPrey on another address, told more.
func startOn(t *testing.T, host string, more ...string) *prey {
	t.Helper()
	return startIn(t, nil, host, more...)
}

// startIn is startOn by a command that runs others.
func startIn(t *testing.T, wrap []string, host string, more ...string) *prey {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	name := filepath.Join(t.TempDir(), "trine") // by which TestMain runs the command
	if err := os.Symlink(self, name); err != nil {
		t.Fatal(err)
	}
	node := launch.Node{ID: 5, Host: host, Data: filepath.Join(t.TempDir(), "data")}
	p := &prey{at: node.Listeners(), proc: node.Process(name, more...)}
	if len(wrap) > 0 {
		p.proc.Program, p.proc.Args = wrap[0], slices.Concat(wrap[1:], []string{name}, p.proc.Args)
	}
	cluster := launch.Cluster{p.proc}
	if err := cluster.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := cluster.Stop(syscall.SIGTERM, scriptMax); err != nil {
			t.Errorf("graceful shutdown failed: %v", err)
		}
		if log := p.log(); strings.Contains(log, "panic") || strings.Contains(log, "goroutine ") {
			t.Errorf("it panicked:\n%s", log)
		}
		if t.Failed() {
			t.Logf("log:\n%s", p.log())
		}
	})
	if err := cluster.WaitReady(t.Context(), scriptMax); err != nil {
		t.Fatal(err)
	}
	return p
}

// attack is bytes that no client of a listener sends, and what is said to them: in
// the answer, or in the log.
type attack struct {
	flag, name string
	bytes      []byte
	answer     string // regular expression
	log        string // regular expression
}

func number(n uint32, rest ...byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, n), rest...)
}

func join(parts ...[]byte) []byte { return bytes.Join(parts, nil) }

func noise(seed uint64, n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte(binary.BigEndian.AppendUint64(make([]byte, 24), seed))).Read(b)
	return b
}

// kafkaRequest is key, version, correlation id 7, client id "x", and a body.
func kafkaRequest(key, version uint16, body ...byte) []byte {
	b := binary.BigEndian.AppendUint16(nil, key)
	b = binary.BigEndian.AppendUint16(b, version)
	b = append(b, 0, 0, 0, 7, 0, 1, 'x')
	b = append(b, body...)
	return join(number(uint32(len(b))), b)
}

func remoting(header string, body ...byte) []byte {
	return join(number(uint32(4+len(header)+len(body))), number(uint32(len(header))), []byte(header), body)
}

func attacks() []attack {
	const notUnderstood = `msg="closing connection after invalid request.*(read|frame|header|request|unknown|protocol)`
	tlsHello := join([]byte{22, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3}, noise(1, 507))
	get := []byte("GET / HTTP/1.1\r\nHost: x\r\n\r\n")
	hello := peerwire.AppendHello(nil, peerwire.Hello{Oldest: 200, Newest: 210, Knows: core.ClusterVersion,
		Peer: core.Peer{Node: 9, Disk: 9, Incarnation: 9}, Purpose: peerwire.ForControl})
	bent := bytes.Clone(hello)
	bent[20] ^= 1
	amqp := []byte("AMQP\x00\x00\x09\x01")
	all := []attack{
		{"kafka", "negative length", number(1<<32 - 1), "", "request size -1 "},
		{"kafka", "length of 2 GiB", number(1<<31-1, noise(2, 100)...), "", "request size 2147483647 "},
		{"kafka", "length of 3", number(3, 1, 2, 3), "", "request size 3 "},
		{"kafka", "truncated", kafkaRequest(3, 1, 0, 0)[:9], "^$", ""},
		{"kafka", "unknown key", kafkaRequest(999, 0), "", `API key 999 \(version 0\)`},
		{"kafka", "unknown version of Metadata", kafkaRequest(3, 99), "", "Metadata version 99 is not supported"},
		{"kafka", "unknown version of ApiVersions", kafkaRequest(18, 99), `^....\x00\x00\x00\x07\x00\x23`, ""},
		{"kafka", "an array of 2^31-1 topics", kafkaRequest(3, 1, 0x7f, 0xff, 0xff, 0xff), "", "Metadata, version 1"},
		{"kafka", "a group's name of 32767 bytes that are not there", kafkaRequest(10, 0, 0x7f, 0xff), "",
			"FindCoordinator, version 0"},
		{"kafka", "records of 2^31-1 bytes", kafkaRequest(0, 3, 0xff, 0xff, 0xff, 0xff, 0, 0, 1, 0, 0, 0, 0, 1,
			0, 1, 't', 0, 0, 0, 1, 0, 0, 0, 0, 0x7f, 0xff, 0xff, 0xff, 1, 2), "", "Produce, version 3"},
		{"kafka", "an HTTP request", get, "", "closing connection after invalid request"},
		{"kafka", "a TLS hello", tlsHello, "", "closing connection after invalid request"},
		{"amqp", "another protocol", get, `^AMQP\x00\x00\x09\x01$`, ""},
		{"amqp", "another version", []byte("AMQP\x00\x02\x00\x00"), `^AMQP\x00\x00\x09\x01$`, ""},
		{"amqp", "version 1.0 without SASL", []byte("AMQP\x00\x01\x00\x00"), `^AMQP\x03\x01\x00\x00$`, ""},
		{"amqp", "a TLS hello", tlsHello, `^AMQP\x00\x00\x09\x01$`, ""},
		{"amqp", "frame of 4 GiB", join(amqp, []byte{1, 0, 0}, number(1<<32-1, noise(3, 100)...)), "", "reply=501"},
		{"amqp", "unknown frame type", join(amqp, []byte{77, 0, 0}, number(1, 0, 0xce)), "", "reply=50"},
		{"amqp", "no end of frame", join(amqp, []byte{1, 0, 0}, number(4, 0, 10, 0, 11, 0)), "", "reply=501"},
		{"amqp", "unknown method", join(amqp, []byte{1, 0, 0}, number(4, 0, 99, 0, 99, 0xce)), "", "reply=540"},
		{"amqp", "a table that is longer than its frame",
			join(amqp, []byte{1, 0, 0}, number(8, 0, 10, 0, 11, 0xff, 0xff, 0xff, 0xff, 0xce)), "", "reply=50"},
		{"amqp", "noise", join(amqp, noise(4, 4096)), "", "reply=50"},
		{"amqp", "truncated", amqp[:5], "^$", ""},
		{"listen", "noise", noise(5, 4096), "", `not a Trine cluster port`},
		{"listen", "an HTTP request", get, "", `not a Trine cluster port`},
		{"listen", "hello of 64 KiB", []byte("TRIN\xff\xff\x01\x01"), "", `invalid length 65535`},
		{"listen", "unknown version", hello, "^TRIN", `versions 200 to 210`},
		{"listen", "wrong checksum", bent, "", `checksum mismatch`},
		{"listen", "truncated", hello[:30], "^$", ""},
		{"http", "noise", join(noise(6, 512), []byte("\r\n\r\n")), "^HTTP/1.1 400", ""},
		{"http", "unknown version", []byte("GET / HTTP/9.9\r\n\r\n"), "^HTTP/1.. (400|505)", ""},
		{"http", "a header without end", join([]byte("GET / HTTP/1.1\r\nHost: x\r\nA: "),
			bytes.Repeat([]byte("a"), 2<<20)), "^HTTP/1.1 431", ""},
		{"http", "body of a terabyte", []byte("PUT /api/policies/%2F/p HTTP/1.1\r\nHost: localhost\r\n" +
			"Authorization: Basic Z3Vlc3Q6Z3Vlc3Q=\r\nContent-Length: 1099511627776\r\n\r\n{"),
			"^HTTP/1.1 (400|503.*the client closed the connection)", ""}, // a node that was delayed skips the request
		{"http", "no JSON", []byte("PUT /api/policies/%2F/p HTTP/1.1\r\nHost: localhost\r\n" +
			"Authorization: Basic Z3Vlc3Q6Z3Vlc3Q=\r\nConnection: close\r\nContent-Length: 4\r\n\r\n\x00\x01{["), "^HTTP/1.1 400", ""},
	}
	for _, flag := range []string{"nameserver", "broker"} {
		all = append(all, []attack{
			{flag, "negative length", number(1<<32 - 1), "", notUnderstood},
			{flag, "length of 2 GiB", number(1<<31-1, noise(7, 100)...), "", notUnderstood},
			{flag, "header longer than its frame", join(number(8), number(1<<20), []byte("abcd")), "", notUnderstood},
			{flag, "unknown form of header", join(number(8), number(7<<24|4), []byte("{}{}")), "", notUnderstood},
			{flag, "no JSON", remoting("this is no JSON"), "", notUnderstood},
			{flag, "deep JSON", remoting(`{"code":` + strings.Repeat("[", 20000)), "", notUnderstood},
			{flag, "binary header with a length of 2 GiB", join(number(4+21), number(1<<24|21),
				[]byte{0, 10, 0, 1, 1}, number(1), number(0), number(1<<31-1), number(1<<31-1)), "", notUnderstood},
			{flag, "an HTTP request", get, "", notUnderstood},
			{flag, "truncated", remoting(`{"code":105}`)[:10], "^$", ""},
		}...)
	}
	return all
}

var throws atomic.Uint32

// throw sends bytes and then nothing more, and gives all that is answered. Each comes from another
// address: what one caller does again and again the log says once.
func throw(t *testing.T, at string, b []byte) []byte {
	t.Helper()
	// An HTTP server cancels a complete request if its client closes the connection, so such a request lets the server close it.
	return sendUntilClosed(t, at, b, !bytes.Contains(b, []byte("\r\nConnection: close\r\n")))
}

func sendUntilClosed(t *testing.T, at string, b []byte, closeWrite bool) []byte {
	t.Helper()
	n := throws.Add(1)
	from := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 99, byte(n>>7), byte(n<<1)|1)}}
	c, err := from.Dial("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(scriptMax))
	c.Write(b) // what it does not want to read it may reset
	if closeWrite {
		c.(*net.TCPConn).CloseWrite()
	}
	got, err := io.ReadAll(c)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the connection stays open")
	}
	return got
}

// remotingCall sends a RocketMQ request and returns the response frame. Unlike throw, it keeps its side of the
// connection open: like RocketMQ, a broker drops the pending responses of a client that has closed its side.
func remotingCall(t *testing.T, address string, request []byte) []byte {
	t.Helper()
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(scriptMax))
	if _, err := c.Write(request); err != nil {
		t.Fatal(err)
	}
	var size uint32
	if err := binary.Read(c, binary.BigEndian, &size); err != nil {
		t.Fatalf("no response: %v", err)
	}
	response := make([]byte, size)
	if _, err := io.ReadFull(c, response); err != nil {
		t.Fatalf("incomplete response: %v", err)
	}
	return response
}

// TestStrangersAreToldWhatIsWrong: oversize, truncated, of unknown versions, garbage,
// on every listener: the answer or the log says what is wrong, nothing panics, and
// clients are served on.
func TestStrangersAreToldWhatIsWrong(t *testing.T) {
	p := startPrey(t)
	for _, a := range attacks() {
		t.Run(a.flag+"/"+a.name, func(t *testing.T) {
			before := len(p.log())
			var got []byte
			if a.flag == "kafka" && a.log != "" { // a node that was delayed skips the request of a client that has closed
				got = sendUntilClosed(t, p.at[a.flag], a.bytes, false)
			} else {
				got = throw(t, p.at[a.flag], a.bytes)
			}
			if a.answer != "" && !regexp.MustCompile("(?s)"+a.answer).Match(got) {
				t.Errorf("the answer is %q, not like %q", got, a.answer)
			}
			if a.log == "" {
				return
			}
			re := regexp.MustCompile(a.log)
			for end := time.Now().Add(30 * time.Second); !re.MatchString(p.log()[before:]); time.Sleep(5 * time.Millisecond) {
				if time.Now().After(end) {
					t.Fatalf("the log does not say %q:\n%s", a.log, p.log()[before:])
				}
			}
		})
	}
	for _, flag := range []string{"nameserver", "broker"} {
		for name, c := range map[string]struct{ request, response string }{
			"unknown code":        {"9999", `"code":3\b`},
			"send without fields": {"310", `"code":1\b`},
		} {
			got := remotingCall(t, p.at[flag], remoting(`{"code":`+c.request+`,"flag":0,"opaque":5,"language":"GO","version":1}`))
			if !regexp.MustCompile(c.response).Match(got) {
				t.Errorf("%s, %s: the response %q does not match %s", flag, name, got, c.response)
			}
		}
	}
	for _, flag := range []string{"listen", "amqp", "kafka", "nameserver", "broker", "http"} {
		for seed := range uint64(20) { // whatever is said to these, it lives on
			throw(t, p.at[flag], noise(100+seed, 1<<(seed%16)))
		}
	}
	p.serves(t)
}

// TestMemoryDoesNotFollowAClaimedLength: whoever announces much and sends little
// costs little, however many do it.
func TestMemoryDoesNotFollowAClaimedLength(t *testing.T) {
	p := startPrey(t)
	p.serves(t)
	before := p.peakBytes(t)
	claims := map[string][]byte{
		"kafka":      number(100<<20, 0, 0, 0, 3, 0, 0, 0, 7),
		"amqp":       join([]byte("AMQP\x00\x00\x09\x01"), []byte{1, 0, 0}, number(130000, 0, 10, 0, 11)),
		"nameserver": join(number(16<<20), number(1<<20)),
		"broker":     join(number(16<<20), number(1<<20)),
		"http": []byte("PUT /api/policies/%2F/p HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic Z3Vlc3Q6Z3Vlc3Q=\r\n" +
			"Content-Length: 100000000\r\n\r\n{"),
		"listen": []byte("TRIN\x04\x00"),
	}
	const conns = 100 // they claim 23 GiB
	for flag, b := range claims {
		for range conns {
			c, err := net.Dial("tcp", p.at[flag])
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			if _, err := c.Write(b); err != nil {
				t.Fatal(err)
			}
		}
	}
	p.serves(t) // and has read what came before
	if grew := p.peakBytes(t) - before; grew > 128<<20 {
		t.Errorf("memory grew by %d MiB", grew>>20)
	}
}

// TestALinkThatSpeaksGarbageEnds: who passes for a node until its link stands is not
// listened to beyond the first frame that is none.
func TestALinkThatSpeaksGarbageEnds(t *testing.T) {
	p := startPrey(t)
	h := peerwire.Hello{Oldest: peerwire.VersionMin, Newest: peerwire.Version, Calls: 5, Link: 7,
		Address: "127.0.62.1:1", Peer: core.Peer{Node: 1, Disk: 1, Incarnation: 1}, Knows: core.ClusterVersion}
	call := func(purpose peerwire.Purpose) (net.Conn, peerwire.Hello) {
		t.Helper()
		c, err := net.Dial("tcp", p.at["listen"])
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		c.SetDeadline(time.Now().Add(scriptMax))
		h.Purpose = purpose
		c.Write(peerwire.AppendHello(nil, h)) // an error shows on reading
		b := make([]byte, peerwire.HelloMax)
		n, err := io.ReadAtLeast(c, b, peerwire.HelloMin)
		if err != nil {
			t.Fatal(err)
		}
		back, err := peerwire.DecodeHello(b[:n])
		if err != nil || back.Refusal != peerwire.Accepted {
			t.Fatalf("it answers %+v, %v", back, err)
		}
		return c, back
	}
	_, back := call(peerwire.ForProbe)
	h.Cluster = back.Cluster
	for i, garbage := range [][]byte{noise(8, 1000), number(1<<32-1, noise(9, 100)...), number(0),
		number(60, append([]byte{200, 1}, noise(10, 58)...)...)} {
		h.Link++
		h.Peer.Incarnation++
		var lanes [2]net.Conn
		for j, purpose := range []peerwire.Purpose{peerwire.ForControl, peerwire.ForBulk} {
			lanes[j], _ = call(purpose)
			lanes[j].Write(peerwire.AppendGo(nil, peerwire.Version))
		}
		lanes[i%2].Write(garbage)
		for _, c := range lanes {
			if _, err := io.Copy(io.Discard, c); errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("garbage %d: the link stays up", i)
			}
		}
		h.Peer.Node++ // the node may not have put away the one before yet
		h.Peer.Disk++
	}
	down := regexp.MustCompile(`msg="lost connection to peer".*read frame`)
	for end := time.Now().Add(30 * time.Second); len(down.FindAllString(p.log(), -1)) != 4; time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the log does not say why four links ended")
		}
	}
	p.serves(t)
}

// peakBytes is the most memory that the process had so far.
func (p *prey) peakBytes(t *testing.T) int64 {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.proc.PID()))
	if err != nil {
		t.Skipf("SKIPPED: how much memory a process has is read from /proc: %v", err)
	}
	m := regexp.MustCompile(`VmHWM:\s+(\d+) kB`).FindSubmatch(b)
	if m == nil {
		t.Fatalf("no peak in %s", b)
	}
	n, err := strconv.ParseInt(string(m[1]), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return n << 10
}

// serves has each protocol's client do something.
func (p *prey) serves(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), scriptMax)
	defer cancel()
	k, err := kgo.NewClient(kgo.SeedBrokers(p.at["kafka"]), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	if err := k.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("x")}).FirstErr(); err != nil {
		t.Errorf("kafka: %v", err)
	}
	a, err := amqp091.Dial("amqp://guest:guest@" + p.at["amqp"])
	if err != nil {
		t.Fatalf("amqp: %v", err)
	}
	defer a.Close()
	ch, err := a.Channel()
	if err == nil {
		_, err = ch.QueueDeclare("q", true, false, false, false, nil)
	}
	if err != nil {
		t.Errorf("amqp: %v", err)
	}
	for _, flag := range []string{"nameserver", "broker"} {
		got := remotingCall(t, p.at[flag], remoting(`{"code":206,"flag":0,"opaque":5,"language":"GO","version":1}`))
		if !bytes.Contains(got, []byte("topicList")) {
			t.Errorf("%s answers %q", flag, got)
		}
	}
	r, err := http.Get("http://" + p.at["http"] + "/readyz")
	if err != nil || r.StatusCode != http.StatusOK {
		t.Fatalf("http: %v %v", r, err)
	}
	r.Body.Close()
}
