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

func TestReadinessProbeReplacesMinReadySecondsWhereItIsIgnored(t *testing.T) {
	for args, want := range map[string]string{
		"--kube-version 1.33.9":                          "9",
		"--kube-version 1.28.0 --set minReadySeconds=11": "4",
		"--kube-version 1.33.9 --set minReadySeconds=0":  "",
		"--kube-version 1.33.9 --set replicaCount=1":     "",
		"--kube-version 1.34.0":                          "",
	} {
		out, err := render("", strings.Fields(args)...)
		check(t, err)
		_, got, _ := strings.Cut(out, "successThreshold: ")
		if got, _, _ = strings.Cut(got, "\n"); got != want {
			t.Errorf("%s: got successThreshold %q, want %q", args, got, want)
		}
	}
}
