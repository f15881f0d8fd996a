package stomp

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"trine/internal/protocol/rabbitmq/stomp/wire"
	"trine/tests/support/nodes"
)

// A transcript starts with "== NAME", runs in its own virtual host, and has one step in each line:
//
//	a> SEND|destination:q||body   client a sends a frame, with | for the line ends and ^@ for NUL
//	a< MESSAGE|x:1|!y||body       its next frame has header x, lacks header y, and has this body if one is given
//	a< EOF                        the broker closes the connection
//	a dial                        client a connects; without this step or the next, its first frame also logs it in
//	a tls USER                    it connects with TLS and a certificate for USER, or without one for -
//	a close                       it closes its side of the connection
//	api METHOD PATH BODY          a request to the management API
//	await PATH TEXT               "body=BODY error=ERROR" for a GET request contains TEXT eventually
//	trine STEP, rabbitmq STEP     a step for one product only; docs/rabbitmq/STOMP.md lists each such difference
//
// In what a client expects, * matches any text. $vhost is the virtual host and its user, $1, $2 and so on are the IDs of
// the messages that the clients have received, and $reply is the last reply-to header. $token is an OAuth token.

func TestTranscripts(t *testing.T) {
	t.Parallel()
	runTranscripts(t, startTrine(t, 0, 1))
}

func runTranscripts(t *testing.T, b *broker) {
	var running sync.WaitGroup // they mostly wait, so all of them run at once
	for _, file := range nodes.Must(filepath.Glob("testdata/*.txt"))(t) {
		for _, text := range strings.Split(string(nodes.Must(os.ReadFile(file))(t)), "== ")[1:] {
			name, steps, _ := strings.Cut(text, "\n")
			running.Go(func() {
				t.Run(name, func(t *testing.T) {
					p := &player{t: t, vhost: b.createVhost(t, name), clients: map[string]*client{}}
					for line := range strings.Lines(steps) {
						p.step(strings.TrimSuffix(line, "\n"))
					}
				})
			})
		}
	}
	running.Wait()
}

type player struct {
	vhost
	t       *testing.T
	clients map[string]*client
	ids     []string
	replyTo string
}

func (p *player) variable(name string) string {
	switch name {
	case "vhost":
		return p.name
	case "reply":
		return p.replyTo
	case "token":
		return p.issuer.Token("app", time.Hour, "trine.configure:*/*", "trine.write:*/*")
	}
	return p.ids[nodes.Must(strconv.Atoi(name))(p.t)-1]
}

func (p *player) step(line string) {
	t := p.t
	subject, rest, _ := strings.Cut(line, " ")
	if subject == "trine" || subject == "rabbitmq" {
		if subject == p.product {
			p.step(rest)
		}
		return
	}
	if line == "" || subject == "#" {
		return
	}
	t.Log(line)
	rest = os.Expand(rest, p.variable)
	first, second, _ := strings.Cut(rest, " ")
	switch name := subject[:1]; {
	case subject == "api":
		path, body, _ := strings.Cut(second, " ")
		nodes.Check(t, p.api(first, path, body, nil))
	case subject == "await":
		eventually(t, func() error { return p.responseContains(first, second) })
	case subject == name+">":
		if p.clients[name] == nil {
			p.clients[name] = p.login(t, p.dial(t, 0))
		}
		if !strings.Contains(rest, "||") {
			rest += "||"
		}
		nodes.Must(p.clients[name].Write([]byte(strings.NewReplacer("|", "\n", "^@", "\x00").Replace(rest) + "\x00")))(t)
	case subject == name+"<":
		p.expect(nodes.Must(p.clients[name].receive())(t), rest)
	case first == "dial":
		p.clients[name] = p.dial(t, 0)
	case first == "tls":
		p.clients[name] = p.dialTLS(t, second)
	case first == "close":
		nodes.Check(t, p.clients[name].Conn.(*net.TCPConn).CloseWrite())
	default:
		t.Fatal("unknown step")
	}
}

func (p *player) responseContains(path, want string) error {
	var body json.RawMessage
	err := p.api("GET", path, "", &body)
	if got := fmt.Sprintf("body=%s error=%v", body, err); !matches(got, "*"+want+"*") {
		return fmt.Errorf("got %s", got)
	}
	return nil
}

func matches(text, pattern string) bool {
	return regexp.MustCompile(`(?s)^` + strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*") + `$`).MatchString(text)
}

func (p *player) expect(f *wire.Frame, want string) {
	head, body, hasBody := strings.Cut(want, "||")
	lines := strings.Split(head, "|")
	gotBody := strings.NewReplacer("\n", "|", "\x00", "^@").Replace(string(f.Body))
	ok := f.Command == lines[0] && (!hasBody || matches(gotBody, body))
	for _, line := range lines[1:] {
		name, pattern, _ := strings.Cut(strings.TrimPrefix(line, "!"), ":")
		value, present := f.Lookup(name)
		ok = ok && (line[0] == '!' && !present || line[0] != '!' && present && matches(value, pattern))
	}
	if !ok {
		p.t.Fatalf("got %s %v %q", f.Command, f.Headers, gotBody)
	}
	if f.Command == "MESSAGE" {
		p.ids, p.replyTo = append(p.ids, f.Get("message-id")), cmp.Or(f.Get("reply-to"), p.replyTo)
	}
}
