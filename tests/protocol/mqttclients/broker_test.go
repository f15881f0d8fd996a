package mqttclients

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"os"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/launch"
	"trine/internal/server/certtest"
	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

const timeout = 60 * time.Second

var (
	check  = nodes.Check
	poller = nodes.Poller{Timeout: timeout, Interval: 50 * time.Millisecond}
)

// broker is a cluster of Trine or RabbitMQ that serves MQTT over TCP, TLS and WebSocket.
type broker struct {
	hosts             []string
	rabbitMQ          bool
	authority         *certtest.Authority
	certFile, keyFile string
}

func newBroker(t *testing.T, hosts ...string) *broker {
	b := &broker{hosts: hosts, authority: certtest.NewAuthority(t, "ca")}
	b.certFile, b.keyFile = b.authority.Sign(2, pkix.Name{CommonName: "broker"}, hosts...)
	return b
}

// usedHosts counts the addresses that clusters have taken, so that tests can run in parallel.
var usedHosts atomic.Int32

// newHosts returns addresses that no other test uses. The first address is left for RabbitMQ.
func newHosts(count int) []string {
	return nodes.Hosts(1+int(usedHosts.Add(int32(count)))-count, count)
}

// prepareTrine returns a node for each of the broker's hosts. The settings have the form NAME=VALUE.
func (b *broker) prepareTrine(t *testing.T, settings []string, flags ...string) *nodes.Servers {
	settings = append([]string{fmt.Sprint("mqtt.login_timeout=", timeout.Milliseconds())}, settings...)
	return nodes.NewServers(t, b.hosts, func(node *launch.Node) []string {
		node.Enable = []string{"mqtt", "mqtts", "web-mqtt", "web-mqtts"}
		return append([]string{"--log-level", "warn", "--tls-cert", b.certFile, "--tls-key", b.keyFile,
			"--amqp-settings", strings.Join(settings, ",")}, flags...)
	})
}

func start(t *testing.T, servers *nodes.Servers) {
	servers.Start(t, timeout)
	servers.Until(t, 1, servers.Whole)
}

// startTrine starts a cluster with the default settings.
func startTrine(t *testing.T, size int) *broker {
	b := newBroker(t, newHosts(size)...)
	start(t, b.prepareTrine(t, nil))
	return b
}

// api sends a request to the management API, and stops the test if it fails.
func (b *broker) api(t *testing.T, method, path string, body any) {
	t.Helper()
	check(t, nodes.API(b.hosts[0], method, "guest:guest", path, body, nil))
}

func (b *broker) tlsConfig() *tls.Config {
	roots := x509.NewCertPool()
	roots.AddCert(b.authority.Cert)
	return &tls.Config{RootCAs: roots, ServerName: b.hosts[0]}
}

// vhost is the virtual host of one scenario. Guest may do everything in it.
type vhost struct {
	*broker
	name        string
	connections atomic.Int32
}

func (b *broker) createVhost(t *testing.T, name string) *vhost {
	nodes.CreateVHost(t, b.hosts[0], name)
	return &vhost{broker: b, name: name}
}

// nextHost returns the nodes in turn, so that consecutive connections use different nodes.
func (v *vhost) nextHost() string { return v.hosts[int(v.connections.Add(1))%len(v.hosts)] }

// differs returns the result that the broker under test is expected to have. Each call documents an intended difference.
func differs[T any](v *vhost, trine, rabbitMQ T) T {
	if v.rabbitMQ {
		return rabbitMQ
	}
	return trine
}

// scenarios maps names to scenarios. The name is also that of the scenario's virtual host.
type scenarios map[string]func(*testing.T, *vhost)

// run runs the scenarios of all groups. They mostly wait, so they run at once, whatever the value of the -parallel flag.
func (b *broker) run(t *testing.T, groups ...scenarios) {
	var running sync.WaitGroup
	for _, group := range groups {
		for name, scenario := range group {
			running.Go(func() { t.Run(name, func(t *testing.T) { scenario(t, b.createVhost(t, name)) }) })
		}
	}
	running.Wait()
}

// bounded returns the context for one operation.
func bounded(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	t.Cleanup(cancel)
	return ctx
}

func equal[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %#v, want %#v", what, got, want)
	}
}

func take[T any](t *testing.T, from <-chan T) (next T) {
	t.Helper()
	select {
	case next = <-from:
	case <-time.After(timeout):
		t.Fatalf("timed out waiting for a %T", next)
	}
	return next
}

// numbers returns "00", "01" and so on, which sort in the order of their values.
func numbers(count int) (all []string) {
	for n := range count {
		all = append(all, strconv.Itoa(100 + n)[1:])
	}
	return all
}
