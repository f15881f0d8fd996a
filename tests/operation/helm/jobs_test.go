//go:build full && linux

package helm

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"trine/tests/support/nodes"
)

// runJobs runs the container of each Job once, with the token of its service account, and returns their output.
func (r *release) runJobs() (output string) {
	t := r.t
	t.Helper()
	var jobs struct {
		Items []struct{ Spec struct{ Template pod } }
	}
	check(t, json.Unmarshal([]byte(r.run("kubectl", "get", "jobs", "--output", "json")), &jobs))
	program, err := nodes.Program()
	check(t, err)
	root, err := os.MkdirTemp(r.dir, "job-")
	check(t, err)
	account := filepath.Join(root, "var/run/secrets/kubernetes.io/serviceaccount")
	check(t, errors.Join(os.Chmod(root, 0o755), os.MkdirAll(account, 0o755), os.WriteFile(filepath.Join(root, "trine"), readFile(t, program), 0o755)))
	for _, job := range jobs.Items {
		spec := job.Spec.Template.Spec
		if !spec.AutomountServiceAccountToken {
			t.Fatal("the pod of a Job gets no token")
		}
		token := strings.TrimSpace(r.run("kubectl", "create", "token", spec.ServiceAccountName))
		for name, content := range map[string]string{"token": token, "namespace": r.namespace, "ca.crt": string(readFile(t, r.caFile))} {
			check(t, os.WriteFile(filepath.Join(account, name), []byte(content), 0o644))
		}
		s := &sandbox{pod: job.Spec.Template, root: root, env: []string{"KUBERNETES_SERVICE_HOST=" + apiHost, "KUBERNETES_SERVICE_PORT=6443"}}
		await(t, "the Job", func() error { // Kubernetes also restarts it, for example until its role applies
			out, err := s.command(spec.Containers[0].Args...).CombinedOutput()
			if output += string(out); err != nil {
				return errors.New(string(out))
			}
			return nil
		})
	}
	return output
}
