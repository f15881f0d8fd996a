//go:build full

package console

import (
	"testing"

	"trine/tests/security/secured"
	"trine/tests/support/nodes"
)

// TestConsoleSetsUpLeastPrivilegeForEachProtocol follows the example in docs/security/ACCESS.md, but creates the resources and
// the user in the console.
func TestConsoleSetsUpLeastPrivilegeForEachProtocol(t *testing.T) {
	e := secured.Start(t, "127.0.42")
	stories := func(file string) {
		runStories(t, &nodes.Cluster{Hosts: []string{e.Host}}, file, "CONSOLE_AT=https://"+e.Host+":15671/")
		if t.Failed() {
			t.FailNow()
		}
	}
	stories("aclsetup.mjs")
	e.CheckClients(t)
	stories("acl.mjs")
	if out, ok := e.UseOther(t, secured.Kafka); !ok {
		t.Errorf("the access that was granted in the console does not work: %s", out)
	}
}
