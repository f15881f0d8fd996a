//go:build full

// Package alerts tests the alert rules of the packages with a real Prometheus and a real cluster.
package alerts

import (
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"trine/internal/launch"
	"trine/internal/server/certtest"
	"trine/tests/support/nodes"
	"trine/tests/support/prometheus"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

const (
	rulesFile = "../../../release/files/monitoring/alerts.yml"
	manual    = "../../../docs/operate/METRICS.md"

	// detection is how long the manual allows the nodes to notice a fault.
	detection = 30 * time.Second
	day       = 24 * time.Hour
)

// shorten returns the delay of a rule in this test. No alert that pages waits longer than two minutes, so those are unchanged.
func shorten(minutes string) time.Duration {
	n, _ := strconv.Atoi(minutes) // the patterns match only digits
	if n > 2 {
		return time.Duration(n) * 2 * time.Second
	}
	return time.Duration(n) * time.Minute
}

// monitored is a cluster behind a load balancer, and its Prometheus.
type monitored struct {
	*nodes.Servers
	t          *testing.T
	prometheus prometheus.Server
	authority  *certtest.Authority
	balancer   []net.Listener
}

func TestFaultsFireAlertsAndARollingRestartPagesNobody(t *testing.T) {
	c := start(t)
	for node := 1; node <= 3; node++ {
		c.restart(node, 15*time.Second)
	}
	time.Sleep(15 * time.Second) // the last node probes the load balancer
	if paged := c.prometheus.Series(t, `max_over_time(ALERTS{severity="critical", alertstate="firing"}[1h])`); len(paged) > 0 {
		t.Errorf("the rolling restart has paged: %v", paged)
	}
	if active := c.prometheus.Series(t, `ALERTS{alertname=~"TrineStatus.*|TrineClientsLockedOut|TrineNode.*"}`); len(active) > 0 {
		t.Fatalf("a healthy cluster has the alerts %v", active)
	}

	// The warnings leave the status OK.
	c.Nodes[2].Args = append(c.Nodes[2].Args, "--kafka-tls", "off")
	c.restart(3, 0)
	began := time.Now()
	c.installCertificate(1, 5*day)
	nodes.Check(t, c.API("PUT", "guest:guest", "trine/v1/backup/last", map[string]int64{"begun": began.Add(-2 * day).UnixMilli()}, nil))
	c.trine("limit", "set", "--topic", "orders*", "max-partitions=3")
	c.expect(began, "TrineStatusWarning", "listeners_differ", "certificate_expiring", "backup_overdue", "limit_reached")

	const lifetime = 15 * time.Second // a node does not load a file that has already expired
	c.installCertificate(2, lifetime)
	time.Sleep(lifetime)
	began = time.Now()
	c.stopBalancer()
	c.expect(began, "TrineStatusDegraded")
	c.expect(began, "TrineClientsLockedOut", "advertised_port", "certificate_expired")

	began = time.Now()
	c.Nodes[2:].Kill()
	c.expect(began, "TrineNodeDown")
	c.expect(began, "TrineNodeAway")

	began = time.Now()
	c.Nodes[1:].Kill()
	c.expect(began, "TrineStatusCritical")

	began = time.Now()
	c.Nodes.Kill()
	c.expect(began, "TrineClusterAbsent")
}

func start(t *testing.T) *monitored {
	c := &monitored{t: t, authority: certtest.NewAuthority(t, "nodes")}
	hosts := nodes.Hosts(0, 4)
	c.Servers = nodes.NewServers(t, hosts[:3], func(n *launch.Node) []string {
		return []string{"--load-balancer", hosts[3], "--proxy-protocol-from", hosts[3], "--metrics", n.Host + ":15692",
			"--kafka-tls", n.Host + ":9093", "--tls-cert", n.Data + ".pem", "--tls-key", n.Data + ".pem"}
	})
	var targets []string
	for i, host := range c.Hosts {
		c.installCertificate(i+1, 90*day)
		targets = append(targets, host+":15692")
	}
	c.UseDefaultReplicas()
	c.Start(t, time.Minute)
	c.trine("topic", "create", "orders", "--partitions", "3")
	c.trine("queue", "create", "jobs")

	// The nodes only connect to the load balancer, so listening sockets can stand for it.
	t.Cleanup(c.stopBalancer)
	for _, bind := range regexp.MustCompile(`bind (\S+)`).FindAllStringSubmatch(c.trine("config", "haproxy"), -1) {
		c.balancer = append(c.balancer, nodes.Must(net.Listen("tcp", bind[1]))(t))
	}

	delay := regexp.MustCompile(`for: (\d+)m`)
	rules := delay.ReplaceAllStringFunc(read(t, rulesFile), func(text string) string {
		return fmt.Sprintf("for: %.0fs", shorten(delay.FindStringSubmatch(text)[1]).Seconds())
	})
	file := filepath.Join(t.TempDir(), "alerts.yml")
	nodes.Check(t, os.WriteFile(file, []byte(rules), 0o600))
	c.prometheus = prometheus.Start(t, hosts[0], file, targets, map[string]string{"trine": "/metrics"})
	nodes.Poller{Timeout: time.Minute, Interval: time.Second}.Until(t, "all nodes are scraped", func() bool {
		return len(c.prometheus.Series(t, "trine_status == 0")) == len(targets)
	})
	return c
}

func read(t *testing.T, file string) string { return string(nodes.Must(os.ReadFile(file))(t)) }

func (c *monitored) trine(args ...string) string {
	c.t.Helper()
	return nodes.Must(nodes.Trine(append(args, "--http", c.Address(1, "http"))...))(c.t)
}

func (c *monitored) stopBalancer() {
	for _, l := range c.balancer {
		l.Close()
	}
}

// installCertificate replaces a node's certificate and key with ones that expire after the given time.
func (c *monitored) installCertificate(node int, left time.Duration) {
	cert, key := c.authority.SignBetween(time.Now().Add(-90*day), time.Now().Add(left), 1, pkix.Name{CommonName: "node"}, c.Hosts[node-1])
	file := c.Node(node) + ".pem"
	nodes.Check(c.t, errors.Join(os.WriteFile(file+".new", []byte(read(c.t, cert)+read(c.t, key)), 0o600), os.Rename(file+".new", file)))
}

// restart stops a node for the given time, and then waits until the cluster is healthy.
func (c *monitored) restart(node int, pause time.Duration) {
	process := c.Nodes[node-1 : node]
	nodes.Check(c.t, process.Stop(syscall.SIGTERM, time.Minute))
	time.Sleep(pause)
	nodes.Check(c.t, process.Start())
	nodes.Check(c.t, process.WaitReady(c.t.Context(), time.Minute))
	c.trine("status", "--wait", "2m")
}

// expect waits until an alert fires, for each of the given kinds, within the time that the manual states.
func (c *monitored) expect(fault time.Time, alert string, kinds ...string) {
	c.t.Helper()
	row := regexp.MustCompile("(?m)^\\|[^|]*`" + alert + "`.*\\| (\\d+) minutes? \\| `(\\w+)` \\|$").FindStringSubmatch(read(c.t, manual))
	if row == nil {
		c.t.Fatalf("%s does not have the delay and the severity of %s", manual, alert)
	}
	if len(kinds) == 0 {
		kinds = []string{""}
	}
	query := fmt.Sprintf(`ALERTS{alertname=%q, severity=%q, alertstate="firing"}`, alert, row[2])
	err := nodes.Poller{Timeout: time.Until(fault.Add(shorten(row[1]) + detection)), Interval: time.Second}.Poll(func() error {
		for _, labels := range c.prometheus.Series(c.t, query) {
			kinds = slices.DeleteFunc(kinds, func(kind string) bool { return kind == labels["kind"] })
		}
		if len(kinds) > 0 {
			return fmt.Errorf("%s has not fired after %v", strings.Join(append([]string{alert}, kinds...), " "), time.Since(fault))
		}
		return nil
	})
	if err != nil {
		c.t.Errorf("%v; the alerts are %v", err, c.prometheus.Series(c.t, "ALERTS"))
		return
	}
	c.t.Logf("%s fired after %.0f s", alert, time.Since(fault).Seconds())
}
