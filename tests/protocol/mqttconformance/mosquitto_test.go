//go:build full

package mqttconformance

import (
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"testing"

	"trine/tests/support/nodes"
	"trine/tests/support/sequence"
)

// TestMosquittoPassesTheScenarios validates the scenarios with another server. It needs Debian's package mosquitto.
func TestMosquittoPassesTheScenarios(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		nodes.Check(t, os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	passwords := write("passwords", "guest:guest\nlimited:limited\n")
	nodes.Check(t, exec.Command("mosquitto_passwd", "-U", passwords).Run())
	acl := write("acl", "user guest\ntopic #\ntopic $test/#\nuser limited\ntopic allowed/#\n")
	config := fmt.Sprintf("user %s\npassword_file %s\nacl_file %s\nlistener 1883 %s\n", nodes.Must(user.Current())(t).Username, passwords, acl, nodes.Host())
	process := nodes.Must(nodes.StartOther(filepath.Join(dir, "log"), "mosquitto", "-c", write("mosquitto.conf", config)))(t)
	defer process.Stop()
	nodes.Check(t, process.Await("running"))
	server{"mosquitto", []string{nodes.Host()}}.runAll(t)
}

func TestSequencesAgreeWithPeer(t *testing.T) {
	sequence.StartPeer(t, "mosquitto")
	subject.CompareWithPeer(t, 1000)
}
