//go:build full

package secured

import (
	"os"
	"slices"
	"strings"
	"testing"

	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

func TestManualSetsUpLeastPrivilegeForEachProtocol(t *testing.T) {
	e := Start(t, "127.0.41")
	e.Step(t, "Create the resources and the user")
	e.CheckClients(t)

	t.Run("anonymous clients are refused", func(t *testing.T) {
		out, err := e.try(t, "kcat -L -m 2 -X security.protocol=SSL -X ssl.ca.location=ca.pem -b "+e.Host+":9093")
		if events := e.Shell(t, "trine events --protocol kafka"); err == nil || !strings.Contains(events, "authentication required") {
			t.Errorf("kcat: %v: %s\nevents: %s", err, out, events)
		}
	})
	t.Run("refusals are logged", func(t *testing.T) {
		log := e.Shell(t, `grep -h 'msg="access denied"' node?.log`)
		for _, c := range []Client{AMQP, Kafka, Remoting, GRPC} {
			if !strings.Contains(log, c.remedy) {
				t.Errorf("%q is not in the log:\n%s", c.remedy, log)
			}
		}
	})
	for _, c := range []Client{AMQP, Kafka} {
		t.Run("suggested commands grant access to "+c.Protocol, func(t *testing.T) { followRemedies(t, e, c) })
	}
}

// followRemedies runs the suggested commands until the client succeeds. Each refusal must suggest a new command.
func followRemedies(t *testing.T, e *Example, c Client) {
	var done []string
	for out, ok := "", false; !ok; out, ok = e.UseOther(t, c) {
		before := len(done)
		for _, command := range e.Remedies(t, c) {
			if !slices.Contains(done, command) {
				e.Shell(t, command)
				done = append(done, command)
			}
		}
		if len(done) == before {
			t.Fatalf("still refused after %q: %s", done, out)
		}
		for _, node := range []string{"1", "2", "3"} { // listing waits until the node has the latest rules
			e.Shell(t, "trine acl list --http "+strings.TrimSuffix(e.Host, "1")+node)
		}
	}
	t.Log(done)
}
