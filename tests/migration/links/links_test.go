//go:build full

package links

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"trine/tests/migration/standby/site"
	"trine/tests/support/nodes"
)

const password = "correct-horse"

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

// through runs a command against one node, and returns all its output.
func through(t *testing.T, s *site.Site, node int, args ...string) string {
	t.Helper()
	out, err := nodes.Trine(append(args, "--http", s.Hosts[node-1])...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// awaitStatus waits until the output of trine status matches all patterns.
func awaitStatus(t *testing.T, s *site.Site, patterns ...string) {
	t.Helper()
	var out string
	site.Eventually(t, func() (err error) {
		out, err = s.Try("", "status")
		for _, pattern := range patterns {
			if err == nil && !regexp.MustCompile(pattern).MatchString(out) {
				err = fmt.Errorf("the status does not match %q:\n%s", pattern, out)
			}
		}
		return err
	})
}

func wantElsewhere(t *testing.T, status string, failed int) {
	t.Helper()
	if node := regexp.MustCompile(`Node: +(\d)`).FindStringSubmatch(status); node == nil || node[1] == fmt.Sprint(failed) {
		t.Errorf("after node %d failed:\n%s", failed, status)
	}
}

func get(t *testing.T, host, path string) string {
	t.Helper()
	response, err := http.Get("http://guest:guest@" + host + ":15672" + path)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("GET %s: %s %s %v", path, response.Status, body, err)
	}
	return string(body)
}

func wantNoCredentials(t *testing.T, s *site.Site, link string) {
	t.Helper()
	all := s.Logs() + get(t, s.Hosts[0], "/metrics") + get(t, s.Hosts[0], "/api/definitions") +
		get(t, s.Hosts[0], "/api/parameters") + get(t, s.Hosts[0], "/api/connections")
	for _, route := range []string{"links", "links/" + link, "health", "events", "clients"} {
		all += get(t, s.Hosts[0], "/api/trine/v1/"+route)
	}
	backup := get(t, s.Hosts[0], "/api/trine/v1/backup")
	if !strings.Contains(backup, "operator") || !strings.Contains(all, `trine_link_info{link="`+link) {
		t.Fatal("the exports are incomplete or compressed, so this check would find nothing")
	}
	if found := regexp.MustCompile(password + `|"secret"|cluster/link`).FindString(all + backup); found != "" {
		t.Errorf("found %q", found)
	}
}

// A Trine cluster is the source of both the Kafka and the RabbitMQ link.
func TestMigrationsRunSideBySide(t *testing.T) {
	source, target := site.Start(t, site.Options{Nodes: 1}), site.Start(t, site.Options{Nodes: 1})
	source.Feed(t, password+"\n", "user", "create", "operator", "--tags", "administrator", "--grant", "/")
	target.Feed(t, "other\n", "user", "create", "operator")
	source.Run(t, "topic", "create", "clicks")
	source.Run(t, "queue", "create", "orders")
	source.Feed(t, "a\nb\n", "produce", "clicks")
	host := source.Hosts[0]
	for name, flags := range map[string][]string{
		"from-kafka":  {"--from", "kafka://" + host + ":9092", "--from-mechanism", "PLAIN"},
		"from-rabbit": {"--from", "amqp://" + host, "--management", "http://" + host + ":15672"},
	} {
		create := append([]string{"link", "create", name, "--from-user", "operator"}, flags...)
		if _, err := target.Try("wrong-"+password+"\n", create...); err == nil || strings.Contains(err.Error(), password) {
			t.Errorf("%s with a wrong password: %v", name, err)
		}
		target.Feed(t, password+"\n", create...)
		target.Feed(t, password+"\n", "link", "update", name, "--from-user", "operator")
		target.Run(t, "link", "status", name, "--wait", site.Timeout.String())
		wantNoCredentials(t, target, name)
	}
	if _, err := target.Try("guest\n", target.CreateArgs(source)...); err == nil || !strings.Contains(err.Error(), "only link") {
		t.Errorf("a standby link next to migrations: %v", err)
	}
	for _, name := range []string{"from-kafka", "from-rabbit"} {
		target.Run(t, "link", "cutover", name, "--yes")
		awaitStatus(t, target, `^OK`, name+` +\w+ +complete +ok`)
		target.Run(t, "link", "delete", name, "--yes")
	}
}

func TestLinkIsManagedWhileNodesFail(t *testing.T) {
	primary, standby := site.Start(t, site.Options{Nodes: 1}), site.Start(t, site.Options{Nodes: 3, DefaultTimeout: true})
	primary.Feed(t, password+"\n", "user", "create", "operator", "--tags", "administrator")
	primary.Run(t, "queue", "create", "orders")
	standby.Feed(t, password+"\n", standby.CreateArgs(primary, "--from-user", "operator")...)
	standby.AwaitCopied(t)

	t.Run("status names the roles", func(t *testing.T) {
		awaitStatus(t, primary, `^OK`, `dr +standby +primary +ok`, `If this site is lost now: 0 messages, [\d.]+ s`)
		awaitStatus(t, standby, `^OK`, `This cluster is a standby`, `dr +standby +standby +ok`)
	})

	t.Run("credentials are not exported", func(t *testing.T) {
		wantNoCredentials(t, primary, site.Link)
		wantNoCredentials(t, standby, site.Link)
	})

	t.Run("a command outlasts a node that hangs", func(t *testing.T) {
		hung := int(standby.AwaitPhase(t, "standby").Node)
		other := hung%3 + 1
		standby.Nodes[hung-1].Signal(syscall.SIGSTOP)
		through(t, standby, other, "link", "pause", site.Link)
		wantElsewhere(t, through(t, standby, other, "link", "status", site.Link), hung)
		standby.Nodes[hung-1].Signal(syscall.SIGCONT)
	})

	t.Run("a paused link shows what is at stake", func(t *testing.T) {
		primary.Feed(t, "a\nb\nc\n", "produce", "orders")
		awaitStatus(t, primary, `^DEGRADED`, `link "dr" is paused`, `If this site is lost now: 3 messages`)
		site.Eventually(t, func() error { _, err := standby.Try("", "link", "resume", site.Link); return err })
		standby.AwaitCopied(t)
	})

	t.Run("the link moves when its node is killed", func(t *testing.T) {
		killed := int(standby.AwaitPhase(t, "standby").Node)
		standby.KillNode(killed)
		other := killed%3 + 1
		through(t, standby, other, "link", "resume", site.Link)
		wantElsewhere(t, through(t, standby, other, "link", "status", site.Link), killed)
		if events := through(t, standby, other, "events", "--kind", "link"); !strings.Contains(events, "runs on node") {
			t.Errorf("events:\n%s", events)
		}
	})

	t.Run("a lost standby is a finding", func(t *testing.T) {
		standby.Kill()
		primary.Feed(t, "d\n", "produce", "orders")
		awaitStatus(t, primary, `^DEGRADED`, `link "dr" is disconnected`, `If this site is lost now: [^0]`)
	})
}
