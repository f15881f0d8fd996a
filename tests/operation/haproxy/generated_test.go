//go:build full

package haproxy

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/launch"
	"trine/internal/server/certtest"
	"trine/tests/support/nodes"
)

// balancer is the shared address of the cluster in TestGeneratedConfiguration.
const balancer = "127.0.45.100"

// balanced is a three-node cluster with all listeners, behind an HAProxy with the output of trine config haproxy.
type balanced struct {
	*nodes.Servers
	tls *tls.Config
}

func startBalanced(t *testing.T) *balanced {
	ca := certtest.NewAuthority(t, "servers")
	cert, key := ca.Sign(2, pkix.Name{CommonName: "node"}, "localhost")
	b := &balanced{tls: &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "localhost"}}
	b.tls.RootCAs.AddCert(ca.Cert)
	b.Servers = nodes.NewServers(t, []string{"127.0.45.1", "127.0.45.2", "127.0.45.3"}, func(n *launch.Node) []string {
		return append(optionalListeners(n.Host), "--tls-cert", cert, "--tls-key", key, "--kafka-listeners", "EXTRA://"+n.Host+":29092",
			"--load-balancer", balancer, "--proxy-protocol-from", balancer, "--anonymous-from", "127.0.0.0/8,"+allowed+"0/24")
	})
	b.Start(t, time.Minute)
	nodes.Check(t, b.API("PUT", "guest:guest", "users/app", `{"password":"app","tags":"management"}`, nil))
	nodes.Check(t, b.API("PUT", "guest:guest", "permissions/%2F/app", `{"configure":".*","write":".*","read":".*"}`, nil))
	runHAProxy(t, b.generate(t))
	return b
}

// generate returns the name of a file with a configuration about which the command has no warning.
func (b *balanced) generate(t *testing.T) string {
	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	eventually(t, func() error {
		out, err := nodes.Trine("config", "haproxy", "--http", b.Hosts[0], "--nodes", "3", "--output", file)
		if err != nil || out != "" {
			return fmt.Errorf("error %v and output %q", err, out)
		}
		return nil
	})
	return file
}

// connect calls use with a new connection to the load balancer. Callers retry, because HAProxy closes the connections of
// a node that the machine has stalled.
func (b *balanced) connect(from, port string, secure bool, use func(net.Conn) error) error {
	c, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}).Dial("tcp", net.JoinHostPort(balancer, port))
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(30 * time.Second)); err != nil {
		return err
	}
	if secure {
		c = tls.Client(c, b.tls)
	}
	return use(c)
}

func TestGeneratedConfiguration(t *testing.T) {
	b := startBalanced(t)
	t.Run("every listener admits users and no local client", b.checkListeners)
	t.Run("each Kafka port leads to its node", b.checkKafka)
	t.Run("each RocketMQ port leads to its broker", b.checkRocketMQ)

	b.Nodes[1:2].Kill()
	t.Run("the port of a failed broker leads to another node", func(t *testing.T) { b.awaitBroker(t, "10931", "broker-2") })

	b.Nodes[2:].Kill()
	t.Run("only the console is reachable without a quorum", func(t *testing.T) {
		eventually(t, func() error {
			if b.connect(allowed+"1", "9876", false, func(c net.Conn) error { return remotingCall(106)(t.Context(), c, "") }) == nil {
				return errors.New("the NameServer is still reachable")
			}
			return b.connect(allowed+"1", "15672", false, func(c net.Conn) error { return httpGet("/")(t.Context(), c, "app") })
		})
	})
}

func (b *balanced) checkListeners(t *testing.T) {
	var cases sync.WaitGroup // all run at once, because the nodes delay each failed login
	defer cases.Wait()
	for i, l := range listeners {
		for secure, port := range map[bool]string{false: l.plain, true: l.tls} {
			cases.Go(func() {
				t.Run(fmt.Sprintf("%s/tls=%v", l.name, secure), func(t *testing.T) {
					login := func(from, user string) error {
						return b.connect(from, port, secure, func(c net.Conn) error { return l.login(t.Context(), c, user) })
					}
					eventually(t, func() error { return login(fmt.Sprint(allowed, i+1), "app") })
					if l.refusal != "" && login("127.0.0.1", "guest") == nil {
						t.Error("a client on HAProxy's machine has the rights of a local client")
					}
				})
			})
		}
	}
}

func (b *balanced) checkKafka(t *testing.T) {
	for listener, secure := range map[int]bool{9092: false, 9093: true, 29092: false} {
		for node := 1; node <= 3; node++ {
			port := listener + 100*node
			eventually(t, func() error {
				return b.connect(allowed+"1", fmt.Sprint(port), secure, func(c net.Conn) error {
					r, err := kafkaCall(c, &kmsg.MetadataRequest{Version: 4})
					if err != nil {
						return err
					}
					advertised := map[int]string{}
					for _, broker := range r.(*kmsg.MetadataResponse).Brokers {
						advertised[int(broker.NodeID)] = fmt.Sprint(broker.Host, ":", broker.Port)
					}
					if want := fmt.Sprint(balancer, ":", port); advertised[node] != want {
						return fmt.Errorf("got brokers %v, want node %d at %s", advertised, node, want)
					}
					return b.checkListensOn(c, node)
				})
			})
		}
	}
}

// checkListensOn returns an error unless the Kafka connection leads to the given node.
func (b *balanced) checkListensOn(c net.Conn, node int) error {
	r, err := kafkaCall(c, &kmsg.DescribeConfigsRequest{Version: 1, Resources: []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: fmt.Sprint(node), ConfigNames: []string{"listeners"}}}})
	if err != nil {
		return err
	}
	resource := r.(*kmsg.DescribeConfigsResponse).Resources[0]
	if len(resource.Configs) != 1 {
		return fmt.Errorf("node %d: got %+v", node, resource)
	}
	if got := *resource.Configs[0].Value; !strings.Contains(got, b.Hosts[node-1]+":") {
		return fmt.Errorf("the connection for node %d leads to %s", node, got)
	}
	return nil
}

func (b *balanced) checkRocketMQ(t *testing.T) {
	for port, broker := range map[string]string{"10921": "broker-1", "10931": "broker-2", "10939": "broker-3", "10916": "shared"} {
		b.awaitBroker(t, port, broker)
	}
	eventually(t, func() error {
		return b.connect(allowed+"1", "9876", false, remotingResponse(106, balancer+":10921", balancer+":10931", balancer+":10941"))
	})
}

func (b *balanced) awaitBroker(t *testing.T, port, broker string) {
	eventually(t, func() error { return b.connect(allowed+"1", port, false, remotingResponse(26, "brokerName="+broker)) })
}

// remotingResponse sends an unsigned request, and expects all the texts in its response.
func remotingResponse(code int, texts ...string) func(net.Conn) error {
	return func(c net.Conn) error {
		response, err := call(c, remotingRequest(code))
		for _, text := range texts {
			if err == nil && !strings.Contains(string(response), text) {
				err = fmt.Errorf("the response lacks %q: %.500q", text, response)
			}
		}
		return err
	}
}

func TestHAProxyForContainersStartsBeforeTheNamesResolve(t *testing.T) {
	resolver := filepath.Join(t.TempDir(), "resolv.conf")
	nodes.Check(t, os.WriteFile(resolver, []byte("nameserver 127.0.45.53\n"), 0o644))
	restore := nodes.Must(nodes.ReplaceFile("/etc/resolv.conf", resolver))(t)
	defer func() { nodes.Check(t, restore()) }()

	const host = "127.0.45.9"
	s := nodes.NewServers(t, []string{host}, func(n *launch.Node) []string {
		n.Overrides = map[string]string{"http": "0.0.0.0:25672"}
		return []string{"--advertise", "trine-1.invalid", "--load-balancer", "trine.invalid"}
	})
	nodes.Check(t, s.Nodes.Start())
	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	out, err := nodes.Trine("config", "haproxy", "--http", "127.0.0.1:25672", "--container", "--wait", "1m", "--output", file)
	if err != nil {
		t.Fatal(err, out)
	}
	s.Nodes.Kill() // HAProxy needs its port
	runHAProxy(t, file)
	eventually(t, func() error {
		c, err := net.Dial("tcp", host+":25672")
		if err != nil {
			return err
		}
		return c.Close()
	})
}
