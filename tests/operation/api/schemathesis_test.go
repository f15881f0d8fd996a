//go:build full

package api

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"trine/tests/support/nodes"
)

func TestResponsesAgreeWithTheDescription(t *testing.T) {
	c := startCluster(t, 3)
	populate(t, c)
	// Generated names match nothing, so the first runs read objects that exist. A generated link would contact other hosts.
	for _, run := range []struct{ parameters, flags string }{
		{`protocol = "kafka"` + "\n" + `name = "clicks"`, "--include-method GET --phases coverage --mode positive"},
		{`protocol = "amqp"` + "\n" + `name = "orders"` + "\n" + `vhost = "/"`, "--include-method GET --phases coverage --mode positive"},
		{`protocol = "kafka"` + "\n" + `name = "billing"`, "--include-path-regex group --include-method GET --phases coverage --mode positive"},
		{`protocol = "rocketmq"` + "\n" + `name = "steps"`, "--include-path-regex rocketmq|object --include-method GET --phases coverage --mode positive"},
		{"", "--exclude-operation-id postLinks --exclude-operation-id putLinksName --phases fuzzing --max-examples 10"},
	} {
		dir := t.TempDir()
		check(t, os.WriteFile(filepath.Join(dir, "schemathesis.toml"), []byte("[parameters]\n"+run.parameters), 0o600))
		args := append([]string{"run", "http://" + c.Address(1, "http") + "/api/trine/v1/openapi.json", "--auth", "guest:guest",
			"--seed", "1", "--no-color", "--warnings", "off", "--suppress-health-check", "all", "--request-timeout", "60", "--checks",
			"status_code_conformance,content_type_conformance,response_schema_conformance"}, strings.Fields(run.flags)...)
		cmd := exec.Command(nodes.Installed("schemathesis", "bin", "st"), args...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v:\n%s", run.flags, err, out)
		}
	}
	if log := c.Complaints(); strings.Contains(log, "panic") {
		t.Errorf("a handler has panicked:\n%s", log)
	}
}
