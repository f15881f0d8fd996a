package example

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/front/events"
	"trine/internal/front/interop"
	"trine/internal/front/interop/convert"
	"trine/internal/front/socket"
	"trine/internal/protocol"
	"trine/internal/service/auth"
	"trine/internal/service/counters"
)

// Line is a protocol with one request per line. Each is answered with "OK [RESULT]" or "ERR REASON", which the client
// awaits before it sends the next.
//
//	LOGIN USER PASSWORD
//	CREATE TOPIC REPLICAS
//	PUB TOPIC MESSAGE
//	GET TOPIC OFFSET
var Line = protocol.Protocol{
	Idiom:    &idiom,
	Settings: func(at func(port int) string) protocol.Settings { return &settings{Listen: at(4040)} },
}

var idiom = interop.Idiom{
	Protocol: "line",
	Product:  "Line",
	Part:     "partition",
	Names:    regexp.MustCompile(`^[a-z_]{1,64}$`),
	Allowed:  "up to 64 lowercase letters and underscores",
	Own:      regexp.MustCompile(`^_`),
	Streams:  "line/",
	Logs:     "line/",
	Modes:    []interop.Mode{{Mode: "majority", Title: "Replicated", Help: "A majority of the replicas stores each message."}},
}

// settings is the table [line] of the configuration file.
type settings struct {
	Listen string `toml:"listen"`
}

func (s *settings) Flags(f *pflag.FlagSet) {
	f.StringVar(&s.Listen, "line", s.Listen, "host:port for line protocol clients, or off")
}

func (s *settings) Check(*protocol.Node) error { return nil }

func (s *settings) Listeners(*protocol.Node) []protocol.Listener {
	return []protocol.Listener{{Flag: "line", At: &s.Listen, Title: "Line protocol", Key: "line"}}
}

func (s *settings) Off() { s.Listen = protocol.Off }

func (s *settings) Serve(h *protocol.Host) error {
	traffic := h.Traffic // the host has this protocol's meter only during Serve
	return h.Open("line", s.Listen, socket.Options{Open: func(w socket.Wire) socket.Conn {
		return &conn{w: w, broker: h.Core, gate: h.Gate, traffic: traffic}
	}})
}

const lineMax = 4096

// conn is one client's connection. The lock of w guards its fields.
type conn struct {
	w       socket.Wire
	broker  front.Core
	gate    *auth.Gate
	traffic *counters.Meter
	user    string
	partial []byte // of the next line
}

func (c *conn) Feed(_ core.Now, b []byte) error {
	c.partial = append(c.partial, b...)
	for {
		line, rest, complete := bytes.Cut(c.partial, []byte("\n"))
		if len(line) > lineMax {
			return errors.New("line too long")
		}
		if !complete {
			return nil
		}
		c.partial = rest
		if err := c.handle(string(line)); err != nil {
			c.reply("", err)
		}
	}
}

func (c *conn) Tick(core.Now) core.Time { return 0 }
func (c *conn) Drained(core.Now)        {}
func (c *conn) Shut(core.Now)           { c.w.End(nil) }
func (c *conn) Closed(core.Now, error)  {}
func (c *conn) Tell(to *socket.Client)  { to.User = c.user }

func (c *conn) reply(result string, err error) {
	out := c.w.Out()
	if err != nil {
		out.B = fmt.Appendf(out.B, "ERR %v\n", err)
		return
	}
	out.B = fmt.Appendln(out.B, strings.TrimSpace("OK "+result))
}

// complete replies from a callback of the broker, which does not hold the connection's lock.
func (c *conn) complete(result string, err error) {
	c.w.Lock()
	defer c.w.Unlock()
	c.reply(result, err)
	c.w.Wake()
}

func (c *conn) handle(line string) error {
	fields := strings.SplitN(line, " ", 3)
	if len(fields) < 3 {
		return errors.New("a request has a command and two arguments")
	}
	command, name, arg := fields[0], fields[1], fields[2]
	if command == "LOGIN" {
		return c.login(name, arg)
	}
	op, known := map[string]auth.Op{"CREATE": auth.Create, "PUB": auth.Write, "GET": auth.Read}[command]
	if !known || c.user == "" || !idiom.Names.MatchString(name) {
		return errors.New("invalid request, or not logged in")
	}
	client := auth.Principal{User: c.user, Addr: auth.Addr(c.w.Info())}
	if err := c.gate.Check(client, auth.Need{Resource: auth.Resource{Type: auth.Queue, Name: name}, Op: op}); err != nil {
		socket.Refuse(c.w, events.Refusal{User: c.user, Asked: command, Text: events.Why(err)})
		return err
	}
	partition := idiom.Logs + name + "/0"
	s := c.broker.Streams().Lookup(partition)
	number, err := strconv.Atoi(arg)
	switch {
	case command != "PUB" && err != nil:
		return err
	case command == "CREATE":
		c.broker.Streams().Define(core.Definition{Name: partition, Policy: core.Majority(number)},
			func(_ *core.Stream, err error) { c.complete("", err) })
	case s == nil:
		return fmt.Errorf("topic %q not found", name)
	case command == "PUB":
		c.broker.Log().Append([]core.Append{{Stream: s.ID, Ack: core.AckCommit, Records: []core.Record{{Stamp: -1, Value: []byte(arg)}},
			To: &publication{c, s.ID, len(arg)}}})
	default:
		c.get(s.ID, core.Offset(number))
	}
	return nil
}

func (c *conn) login(user, password string) error {
	if err := c.gate.Login(user, password, c.w.Info()); err != nil {
		socket.RefuseLogin(c.w, user, err)
		return err
	}
	c.user = user
	c.w.Ready()
	c.reply("", nil)
	return nil
}

// publication is a message that waits to be committed.
type publication struct {
	c      *conn
	stream core.StreamID
	bytes  int
}

func (p *publication) Appended(_ uint64, at core.Appended, err error) {
	if err == nil {
		p.c.traffic.In(p.stream, 1, p.bytes)
	}
	p.c.complete(fmt.Sprint(at.Base), err)
}

func (c *conn) get(stream core.StreamID, offset core.Offset) {
	read := core.Read{Parts: []core.ReadPart{{Stream: stream, From: offset, BytesMax: lineMax}}, BytesMax: lineMax}
	c.broker.Log().Read(read, func(answers []core.ReadAnswer) {
		if a := &answers[0]; len(a.Batches) == 0 {
			c.complete("", cmp.Or(a.Err, errors.New("no message at this offset")))
			return
		}
		stored, err := record.One(answers[0].Batches[0], offset)
		body := convert.Of(&stored).Value // another protocol may have written it
		if err == nil {
			c.traffic.Out(stream, 1, len(body))
		}
		c.complete(string(body), err)
	})
}
