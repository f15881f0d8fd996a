package stomp

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"trine/internal/launch"
	"trine/internal/protocol/rabbitmq/stomp/wire"
	"trine/internal/server/certtest"
	"trine/internal/service/auth/oauth/oauthtest"
	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

const timeout = 60 * time.Second

var eventually = nodes.Poller{Timeout: timeout, Interval: 50 * time.Millisecond}.Eventually

// broker is a cluster of Trine or RabbitMQ that accepts passwords, certificates and tokens.
type broker struct {
	product           string // "trine" or "rabbitmq"
	hosts             []string
	authority         *certtest.Authority
	certFile, keyFile string
	issuer            *oauthtest.Issuer
	servers           *nodes.Servers // of Trine
}

func newBroker(t *testing.T, product string, hosts ...string) *broker {
	b := &broker{product: product, hosts: hosts, authority: certtest.NewAuthority(t, "tests"), issuer: oauthtest.New(t)}
	b.certFile, b.keyFile = b.authority.Sign(2, pkix.Name{CommonName: "broker"}, hosts...)
	return b
}

// startTrine starts a cluster whose first node has an address that is offset above that of [nodes.Host].
func startTrine(t *testing.T, offset, size int) *broker {
	b := newBroker(t, "trine", nodes.Hosts(offset, size)...)
	b.servers = nodes.NewServers(t, b.hosts, func(node *launch.Node) []string {
		node.Enable = []string{"stomp", "stomps", "web-stomp", "web-stomps"}
		return []string{"--amqp-settings", "stomp.ssl_cert_login=true,stomp.login_timeout=60000", "--login-from", "common_name",
			"--tls-cert", b.certFile, "--tls-key", b.keyFile, "--tls-clients-ca", b.authority.File,
			"--oauth-issuer", "test", "--oauth-signing-keys", b.issuer.Settings.SigningKeys[0], "--oauth-resource-server-id", "trine"}
	})
	b.servers.Start(t, timeout)
	b.servers.Until(t, 1, b.servers.Whole)
	return b
}

func (b *broker) api(method, path, body string, answer any) error {
	return nodes.API(b.hosts[0], method, "guest:guest", path, body, answer)
}

// vhost is the virtual host of one scenario. A user with the same name may do everything in it.
type vhost struct {
	*broker
	name string
}

func (b *broker) createVhost(t *testing.T, name string) vhost {
	nodes.Check(t, b.api("PUT", "users/"+name, `{"password":"secret","tags":""}`, nil))
	nodes.CreateVHost(t, b.hosts[0], name, name)
	return vhost{b, name}
}

// client is a raw connection. It leaves the escape sequences in the headers that it receives.
type client struct {
	net.Conn
	in      []byte
	decoder wire.Decoder
}

func newClient(t *testing.T, conn net.Conn) *client {
	t.Cleanup(func() { _ = conn.Close() })
	return &client{Conn: conn, decoder: wire.Decoder{Version: wire.V10, FrameMax: 8 << 20}}
}

func (b *broker) dial(t *testing.T, node int) *client {
	return newClient(t, nodes.Must(net.DialTimeout("tcp", b.hosts[node]+":61613", timeout))(t))
}

// dialTLS connects with a certificate for the given user, or without one if that is "-".
func (b *broker) dialTLS(t *testing.T, user string) *client {
	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: b.hosts[0]}
	config.RootCAs.AddCert(b.authority.Cert)
	if user != "-" {
		certFile, keyFile := b.authority.Sign(time.Now().UnixNano(), pkix.Name{CommonName: user})
		config.Certificates = append(config.Certificates, nodes.Must(tls.LoadX509KeyPair(certFile, keyFile))(t))
	}
	return newClient(t, nodes.Must(tls.Dial("tcp", b.hosts[0]+":61614", config))(t))
}

func (c *client) send(command, body string, headers ...string) error {
	_, err := c.Write(wire.Append(nil, wire.V12, command, body, headers...))
	return err
}

func (v vhost) login(t *testing.T, c *client) *client {
	nodes.Check(t, c.send("CONNECT", "", "accept-version", "1.2", "host", v.name, "login", v.name, "passcode", "secret"))
	if f := nodes.Must(c.receive())(t); f.Command != "CONNECTED" {
		t.Fatalf("got %s %v %q, want CONNECTED", f.Command, f.Headers, f.Body)
	}
	return c
}

// receive returns the next frame. The end of the connection is a frame with the command EOF.
func (c *client) receive() (*wire.Frame, error) {
	_ = c.SetReadDeadline(time.Now().Add(timeout))
	for {
		f, n, err := c.decoder.Next(c.in)
		if c.in = c.in[n:]; f != nil || err != nil {
			return f, err
		}
		if n > 0 {
			continue
		}
		buffer := make([]byte, 64<<10)
		n, err = c.Read(buffer)
		switch c.in = append(c.in, buffer[:n]...); {
		case n > 0:
		case errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET):
			return &wire.Frame{Command: "EOF"}, nil
		default:
			return nil, err
		}
	}
}
