package console

import (
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"trine/internal/protocol"
	kafka "trine/internal/protocol/kafka/setup"
	amqp "trine/internal/protocol/rabbitmq/setup"
	rocketmq "trine/internal/protocol/rocketmq/setup"
)

// firstViewMax is what a browser may have to load before it shows something.
const firstViewMax = 150 << 10

func ask(t *testing.T, method, at string) (*http.Response, string) {
	t.Helper()
	r, err := http.NewRequest(method, at, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Accept-Encoding", "gzip")
	resp, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp, string(b)
}

func TestTheFirstViewIsSmallAndAsksNobodyElse(t *testing.T) {
	s := httptest.NewServer(Handler())
	defer s.Close()
	plain, err := http.Get(s.URL) // unpacked by the client
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Body.Close()
	page, err := io.ReadAll(plain.Body)
	if err != nil {
		t.Fatal(err)
	}
	sent, links := 0, regexp.MustCompile(`(?:href|src)="([^"]+)"`).FindAllStringSubmatch(string(page), -1)
	if len(links) < 5 {
		t.Fatalf("%d links in %s", len(links), page)
	}
	for _, link := range links {
		if strings.HasPrefix(link[1], "/") || strings.Contains(link[1], ":") {
			t.Errorf("%s is not relative", link[1])
		}
		resp, body := ask(t, "GET", s.URL+"/"+link[1])
		if resp.StatusCode != 200 || !strings.Contains(resp.Header.Get("Cache-Control"), "immutable") {
			t.Errorf("%s: %s, %s", link[1], resp.Status, resp.Header.Get("Cache-Control"))
		}
		sent += len(body)
	}
	if sent > firstViewMax {
		t.Errorf("the first view is %d bytes, of at most %d", sent, firstViewMax)
	}
	t.Logf("%d files, %d bytes", len(links)+1, sent+len(page))
}

func TestOnlyTheConsoleIsServed(t *testing.T) {
	s := httptest.NewServer(Handler())
	defer s.Close()
	for _, c := range []struct {
		method, path string
		status       int
	}{
		{"GET", "/static/another-release/main.js", 200},
		{"GET", "/static/x/nothing.js", 404},
		{"GET", "/static/x/index.html", 404},
		{"GET", "/static/", 404},
		{"GET", "/main.js", 404},
		{"GET", "/api/nothing", 404},
		{"POST", "/", 405},
	} {
		if resp, _ := ask(t, c.method, s.URL+c.path); resp.StatusCode != c.status {
			t.Errorf("%s %s: %s", c.method, c.path, resp.Status)
		}
	}
}

func init() { protocol.Register(amqp.Protocol, kafka.Protocol, rocketmq.Protocol) }

func TestThePageKnowsAllProtocols(t *testing.T) {
	page := html.UnescapeString(string(build().index.plain))
	for _, want := range []string{`data-protocols="[{"id":"amqp","product":"RabbitMQ","vhosts":true,"topics":false,"resets_idle":false,`,
		`{"id":"kafka","product":"Kafka","vhosts":false,"topics":true,"resets_idle":true,"modes":[{"mode":"insync",`,
		`{"id":"rocketmq","product":"RocketMQ",`, `"listeners":{"kafka":"Kafka","kafka-tls":"Kafka over TLS"}`, `"listeners":{"rocket":"RocketMQ broker"}`} {
		if !strings.Contains(page, want) {
			t.Errorf("the page does not contain %s:\n%s", want, page)
		}
	}
}

func TestScriptsNameNoProtocol(t *testing.T) {
	name := regexp.MustCompile(`['"](amqp|kafka|rocketmq)['"]|\b(amqp|kafka|rocket|rocketmq): `)
	for file, f := range build().files {
		if found := name.Find(f.plain); found != nil {
			t.Errorf("%s contains %s; use the descriptions in protocols.js", file, found)
		}
	}
}
