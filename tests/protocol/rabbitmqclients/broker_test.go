//go:build full

package rabbitmqclients

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/launch"
	"trine/tests/security/oauth/provider"
	"trine/tests/support/nodes"
)

const (
	timeout       = 90 * time.Second
	tokenLifetime = 5 * time.Second
	clockSkew     = 15 * time.Second // the time that a stalled client has to renew its token
)

// broker is a cluster of Trine or RabbitMQ that accepts TLS connections and OAuth tokens.
type broker struct {
	hosts             []string
	certFile, keyFile string
	provider          *provider.Provider
	tokenValidity     time.Duration     // the lifetime of a token, plus the time that the nodes tolerate after it
	processes         []*launch.Process // of Trine's nodes
}

// newBroker creates a certificate for the hosts in dir, and starts an identity provider.
func newBroker(t *testing.T, dir string, hosts []string, lifetime, skew time.Duration) *broker {
	b := &broker{hosts: hosts, provider: provider.Start(t), tokenValidity: lifetime + skew + time.Second}
	b.provider.SetClient("app", provider.Identity{Lifetime: lifetime,
		Scopes: []string{"rabbitmq.configure:*/*", "rabbitmq.read:*/*", "rabbitmq.write:*/*"}})

	key := nodes.Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "broker"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)}
	for _, host := range hosts {
		template.IPAddresses = append(template.IPAddresses, net.ParseIP(host))
		template.DNSNames = append(template.DNSNames, host) // Qpid Proton ignores IP addresses in certificates
	}
	write := func(name, blockType string, der []byte) string {
		file := filepath.Join(dir, name)
		check(t, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: blockType, Bytes: der}), 0o600))
		return file
	}
	b.certFile = write("cert.pem", "CERTIFICATE", nodes.Must(x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key))(t))
	b.keyFile = write("key.pem", "PRIVATE KEY", nodes.Must(x509.MarshalPKCS8PrivateKey(key))(t))
	return b
}

// startTrine starts a cluster whose first node has an address that is offset above that of [nodes.Host].
func startTrine(t *testing.T, offset, size int) *broker {
	b := newBroker(t, t.TempDir(), nodes.Hosts(offset, size), tokenLifetime, clockSkew)
	servers := nodes.NewServers(t, b.hosts, func(node *launch.Node) []string {
		return []string{"--log-level", "warn", "--amqp-settings", fmt.Sprint("handshake_timeout=", timeout.Milliseconds()),
			"--amqps", node.Host + ":5671", "--tls-cert", b.certFile, "--tls-key", b.keyFile, "--oauth-issuer", b.provider.Issuer,
			"--oauth-resource-server-id", provider.Audience, "--oauth-clock-skew", clockSkew.String()}
	})
	b.processes = servers.Nodes
	servers.Start(t, timeout)
	check(t, b.awaitHealthy())
	return b
}

// awaitHealthy waits until every node sees that all nodes vote and that all replicas are in sync.
func (b *broker) awaitHealthy() error {
	cluster := &nodes.Cluster{Hosts: b.hosts}
	deadline := time.Now().Add(timeout)
	for node := 1; node <= len(b.hosts); time.Sleep(50 * time.Millisecond) {
		status, err := cluster.Status(node)
		if err == nil {
			err = cluster.Whole(status)
		}
		if err == nil {
			node++
		} else if time.Now().After(deadline) {
			return err
		}
	}
	return nil
}

// host returns the address of a node. The numbers wrap around, so every number is valid.
func (b *broker) host(node int) string { return b.hosts[node%len(b.hosts)] }

func (b *broker) api(method, path, body string, answer any) error {
	return nodes.API(b.hosts[0], method, "guest:guest", path, body, answer)
}

func (b *broker) tlsConfig(t *testing.T) *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(nodes.Must(os.ReadFile(b.certFile))(t))
	return &tls.Config{RootCAs: roots}
}

// vhost is the virtual host of one client. Guest and a user with the virtual host's name may do everything in it.
type vhost struct {
	*broker
	name string
}

func (b *broker) createVhost(t *testing.T, name string) vhost {
	check(t, b.api("PUT", "users/"+name, `{"password":"guest","tags":"management"}`, nil))
	nodes.CreateVHost(t, b.hosts[0], name, name)
	return vhost{b, name}
}

// declare creates queues for a client that cannot do so itself.
func (v vhost) declare(t *testing.T, queueType string, names ...string) {
	body := fmt.Sprintf(`{"durable":true,"arguments":{"x-queue-type":%q}}`, queueType)
	for _, name := range names {
		check(t, v.api("PUT", "queues/"+v.name+"/"+name, body, nil))
	}
}

// connection is a client's connection to the node at host.
type connection struct{ host, name string }

// connections returns those of the virtual host's own user. It asks each node for its own, because a node omits the
// connections of a peer that responds slowly.
func (v vhost) connections() (open []connection, err error) {
	for _, host := range v.hosts {
		var listed []struct{ Name, User string }
		if err := nodes.API(host, "GET", "guest:guest", "connections", "", &listed); err != nil {
			return nil, err
		}
		for _, c := range listed {
			if c.User == v.name && strings.Contains(c.Name, "-> "+host+":") {
				open = append(open, connection{host, c.Name})
			}
		}
	}
	return open, nil
}

// closeConnections waits until the virtual host's own user has count connections, closes them, and waits until they
// are gone.
func (v vhost) closeConnections(count int) error {
	var closed []connection
	for deadline := time.Now().Add(timeout); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		open, err := v.connections()
		switch {
		case err != nil:
			return err
		case closed == nil && len(open) >= count:
			closed = open
			for _, c := range closed {
				err := nodes.API(c.host, "DELETE", "guest:guest", "connections/"+url.PathEscape(c.name), "", nil)
				// A client may close its other connections when it loses the first one.
				if err != nil && (c == closed[0] || !strings.Contains(err.Error(), "404")) {
					return err
				}
			}
		case closed != nil && !slices.ContainsFunc(open, func(c connection) bool { return slices.Contains(closed, c) }):
			return nil
		}
	}
	return fmt.Errorf("timed out closing %d connections of user %q (requested for %q)", count, v.name, closed)
}
