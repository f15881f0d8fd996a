//go:build full

package haproxy

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/server/certtest"
	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

// Every participant has its own address. Each client gets a new one from a network of its kind.
const (
	node    = "127.0.43.1"
	trusted = "127.0.43.2" // HAProxy connects from here

	frontV1        = "127.0.43.11"
	frontV2        = "127.0.43.12"
	frontUntrusted = "127.0.43.13" // connects to the node from untrustedSource

	allowed = "127.43.1." // named in --anonymous-from and in an access rule
	other   = "127.43.2."
)

// untrustedSource returns a separate address for each port, so that the refusals are separate events.
func untrustedSource(port string) string {
	n, _ := strconv.Atoi(port)
	return fmt.Sprintf("127.44.%d.%d", n>>8, n&0xff)
}

var eventually = nodes.Poller{Timeout: time.Minute, Interval: 300 * time.Millisecond}.Eventually

// The listeners' ports without and with TLS.
var listeners = []struct {
	name       string
	plain, tls string
	login      login
	refusal    string // the reason why a local client's rights are refused; "": it has none
}{
	{"amqp091", "5672", "5671", amqp091Login, "localhost"},
	{"amqp10", "5672", "5671", amqp10Login, "localhost"},
	{"stream", "5552", "5551", streamLogin, "localhost"},
	{"mqtt", "1883", "8883", mqttLogin, "mqtt.allow_anonymous"},
	{"web-mqtt", "15675", "15676", overWebSocket("mqtt", mqttLogin), "mqtt.allow_anonymous"},
	{"stomp", "61613", "61614", stompLogin, "localhost"},
	{"web-stomp", "15674", "15673", overWebSocket("v12.stomp", stompLogin), "localhost"},
	{"kafka", "9092", "9093", kafkaLogin, "localhost"},
	{"nameserver", "9876", "9876", remotingCall(106), ""},
	{"broker", "10911", "10911", remotingCall(21), "--anonymous-from"},
	{"broker-vip", "10909", "10909", remotingCall(21), "--anonymous-from"},
	{"grpc", "8081", "8081", grpcCall, "--anonymous-from"},
	{"http", "15672", "15671", httpGet("/api/whoami"), "localhost"},
}

type site struct {
	tls     *tls.Config
	clients atomic.Int32
}

// optionalListeners returns the flags that enable the listeners that are off by default.
func optionalListeners(host string) (flags []string) {
	for flag, port := range map[string]string{"amqps": "5671", "mqtt": "1883", "mqtts": "8883", "web-mqtt": "15675",
		"web-mqtts": "15676", "stomp": "61613", "stomps": "61614", "web-stomp": "15674", "web-stomps": "15673",
		"kafka-tls": "9093", "https": "15671"} {
		flags = append(flags, "--"+flag, host+":"+port)
	}
	return flags
}

// runHAProxy runs HAProxy until the test ends. A warning about the configuration stops it.
func runHAProxy(t *testing.T, config string) *nodes.Process {
	libraries, _ := filepath.Glob(nodes.Installed("haproxy", "usr", "lib", "*-linux-*"))
	t.Setenv("LD_LIBRARY_PATH", strings.Join(libraries, ":"))
	p := nodes.Must(nodes.StartOther(config+".log", nodes.Installed("haproxy", "usr", "sbin", "haproxy"), "-db", "-dW", "-f", config))(t)
	t.Cleanup(p.Stop)
	return p
}

func start(t *testing.T) *site {
	ca := certtest.NewAuthority(t, "servers")
	cert, key := ca.Sign(2, pkix.Name{CommonName: "node"}, "localhost")
	flags := []string{"--tls-cert", cert, "--tls-key", key, "--proxy-protocol-from", trusted, "--audit-stream",
		"--anonymous-from", "127.0.0.0/8," + allowed + "0/24"}
	nodes.Serve(t, time.Minute, []string{node}, append(flags, optionalListeners(node)...)...)
	api(t, "PUT", "users/app", `{"password":"app","tags":"management"}`, nil)
	api(t, "PUT", "permissions/%2F/app", `{"configure":".*","write":".*","read":".*"}`, nil)

	config, seen := "defaults\n mode tcp\n timeout connect 1m\n timeout client 5m\n timeout server 5m\n", map[string]bool{}
	for _, l := range listeners {
		for _, port := range []string{l.plain, l.tls} {
			if seen[port] {
				continue
			}
			seen[port] = true
			for front, options := range map[string]string{frontV1: "send-proxy source " + trusted,
				frontV2: "send-proxy-v2 source " + trusted, frontUntrusted: "send-proxy-v2 source " + untrustedSource(port)} {
				config += fmt.Sprintf("listen %s-%s\n bind %[1]s:%[2]s\n server node %s:%[2]s %[4]s\n", front, port, node, options)
			}
		}
	}
	// The health check sends the command LOCAL.
	config += fmt.Sprintf("listen checked\n bind %s:8000\n option httpchk GET /readyz\n log stdout format raw daemon\n"+
		" option log-health-checks\n server node %s:15672 send-proxy-v2 check source %s\n", frontV2, node, trusted)
	dir := t.TempDir()
	nodes.Check(t, os.WriteFile(filepath.Join(dir, "haproxy.cfg"), []byte("global\n maxconn 400\n"+config), 0o600))
	p := runHAProxy(t, filepath.Join(dir, "haproxy.cfg"))
	nodes.Check(t, p.Await("Layer7 check passed"))

	s := &site{tls: &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "localhost"}}
	s.tls.RootCAs.AddCert(ca.Cert)
	return s
}

// api calls the node directly as guest, which shows that a real local client keeps its rights.
func api(t *testing.T, method, path string, body, answer any) {
	t.Helper()
	nodes.Check(t, nodes.API(node, method, "guest:guest", path, body, answer))
}

// dial connects from an address, or from the next one of a network that ends with a dot.
func (s *site) dial(t *testing.T, from, to string, secure bool) net.Conn {
	t.Helper()
	if strings.HasSuffix(from, ".") {
		from += fmt.Sprint(s.clients.Add(1))
	}
	c := nodes.Must((&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}).Dial("tcp", to))(t)
	t.Cleanup(func() { c.Close() })
	nodes.Check(t, c.SetDeadline(time.Now().Add(time.Minute)))
	if secure {
		return tls.Client(c, s.tls)
	}
	return c
}

// awaitItem waits until a list of the API has an item that contains all the texts.
func awaitItem(t *testing.T, list string, texts ...string) {
	t.Helper()
	eventually(t, func() error {
		var page struct{ Items []map[string]any }
		api(t, "GET", "trine/v1/"+list, nil, &page)
	items:
		for _, item := range page.Items {
			for _, text := range texts {
				if !strings.Contains(fmt.Sprint(item), text) {
					continue items
				}
			}
			return nil
		}
		return fmt.Errorf("%s has no item with %q: %.2000s", list, texts, fmt.Sprint(page.Items))
	})
}

func TestEveryListenerUsesTheAddressFromHAProxy(t *testing.T) {
	s := start(t)
	var cases sync.WaitGroup // all run at once, because the node delays each failed login
	defer cases.Wait()
	for _, l := range listeners {
		for secure, port := range map[bool]string{false: l.plain, true: l.tls} {
			// A connect function logs in on a new connection, and returns the address of the client.
			type connect func(from, to, user string) (string, error)
			run := func(name string, check func(*testing.T, connect)) {
				cases.Go(func() {
					t.Run(fmt.Sprintf("%s/tls=%v/%s", l.name, secure, name), func(t *testing.T) {
						check(t, func(from, to, user string) (string, error) {
							c := s.dial(t, from, to+":"+port, secure)
							return c.LocalAddr().String(), l.login(t.Context(), c, user)
						})
					})
				})
			}
			for version, front := range map[string]string{"v1": frontV1, "v2": frontV2} {
				run(version, func(t *testing.T, connect connect) {
					client := nodes.Must(connect(allowed, front, "app"))(t)
					if l.name != "http" {
						awaitItem(t, "clients", "address:"+client, fmt.Sprint("tls:", secure))
					}
				})
			}
			run("untrusted sender", func(t *testing.T, connect connect) {
				if _, err := connect(allowed, frontUntrusted, "app"); err == nil {
					t.Fatal("the header was accepted")
				}
				awaitItem(t, "events", "client:"+untrustedSource(port)+":", "is not in --proxy-protocol-from")
			})
			run("no header", func(t *testing.T, connect connect) {
				if _, err := connect(trusted, node, "app"); err == nil || l.name == "http" && !strings.Contains(err.Error(), "PROXY") {
					t.Fatalf("got error %v", err)
				}
			})
			if l.refusal == "" {
				continue
			}
			for _, from := range []string{other, "127.0.0.1"} {
				run("guest from "+from, func(t *testing.T, connect connect) {
					client, err := connect(from, frontV2, "guest")
					if err == nil {
						t.Fatal("a proxied client has the rights of a local client")
					}
					if from == other { // the events of one address are combined
						awaitItem(t, "events", "client:"+client, l.refusal)
						awaitItem(t, "audit?text="+client, client)
					}
				})
			}
			if !strings.HasPrefix(l.name, "web-") { // a local client may not use that page
				run("direct guest", func(t *testing.T, connect connect) { nodes.Must(connect("127.0.0.1", node, "guest"))(t) })
			}
		}
	}
	t.Run("probes need no header", func(t *testing.T) {
		nodes.Check(t, httpGet("/readyz")(t.Context(), s.dial(t, trusted, node+":15672", false), ""))
		nodes.Check(t, httpGet("/livez")(t.Context(), s.dial(t, trusted, node+":15671", true), ""))
	})
	t.Run("host rules and advertised addresses", s.checkHostRules)
}

func (s *site) checkHostRules(t *testing.T) {
	if out, err := nodes.Trine("acl", "allow", "app", "--topic", "orders", "--producer", "--host", allowed+"0/24",
		"--http", node+":15672"); err != nil {
		t.Fatal(err, out)
	}
	for from, want := range map[string]error{allowed: kerr.UnknownTopicOrPartition, other: kerr.TopicAuthorizationFailed} {
		c := s.dial(t, from, frontV2+":9092", false)
		nodes.Check(t, kafkaLogin(t.Context(), c, "app"))
		r := nodes.Must(kafkaCall(c, &kmsg.MetadataRequest{Version: 4,
			Topics: []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("orders")}}}))(t).(*kmsg.MetadataResponse)
		if got := kerr.ErrorForCode(r.Topics[0].ErrorCode); got != want || r.Brokers[0].Host != node {
			t.Errorf("from %s: got %v and broker %s, want %v and %s", c.LocalAddr(), got, r.Brokers[0].Host, want, node)
		}
	}
}
