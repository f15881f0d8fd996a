//go:build full && linux

package helm

import (
	"fmt"
	"strings"
	"testing"
)

// TestChart detects a probe that does not wait only if the next restart begins within seconds, which a busy machine can prevent.
func TestReadinessProbeWaitsForReplicas(t *testing.T) {
	field := func(object any, names ...string) any {
		for _, name := range names {
			object = object.(map[string]any)[name]
		}
		return object
	}
	containers := field(map[string]any(renderObject(t, "statefulset.yaml")), "spec", "template", "spec", "containers").([]any)
	if path := fmt.Sprint(field(containers[0], "readinessProbe", "httpGet", "path")); !strings.HasSuffix(path, "/readyz?replicas=in-sync") {
		t.Errorf("the readiness probe requests %s, which does not wait for the replicas", path)
	}
}
