//go:build full

package api

import (
	"archive/zip"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"trine/tests/support/nodes"
)

func TestBundleDescribesReachableNodesWithoutSecrets(t *testing.T) {
	c := startCluster(t, 3)
	c.run(t, `echo planted-password | trine user create app --grant /
		trine queue create orders; echo planted-body | trine produce orders
		trine status --user app:planted-typo || true`)
	c.send(t, "PUT", "parameters/shovel/%2F/s",
		`{"value":{"src-uri":"amqp://app:planted-uri@127.0.0.1:1","src-queue":"a","dest-uri":"amqp://","dest-queue":"orders"}}`)
	c.Do(t, "kill", 3)
	file := filepath.Join(t.TempDir(), "bundle.zip")
	out := c.run(t, "trine doctor --data "+c.Node(1)+" --bundle "+file+" 2>&1 || true") // it reports the missing node
	bundle, err := zip.OpenReader(file)
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	defer bundle.Close()
	for name, want := range map[string]string{"status.json": "verdict", "events.json": "app", "doctor.json": "level",
		"missing.txt": "node 3 did not respond", "node-1/settings.json": c.Hosts[0], "node-2/settings.json": c.Hosts[1],
		"node-2/metrics.txt": "trine_status", "node-2/heap.pprof": "\x1f\x8b", "node-1/goroutine.pprof": "\x1f\x8b"} {
		if text, err := fs.ReadFile(bundle, name); err != nil || !strings.Contains(string(text), want) {
			t.Errorf("%s: got %.300q and the error %v, want %q", name, text, err, want)
		}
	}
	for _, f := range bundle.File {
		if text := nodes.Must(fs.ReadFile(bundle, f.Name))(t); strings.Contains(string(text), "planted") {
			t.Errorf("%s contains a secret", f.Name)
		}
	}
}
