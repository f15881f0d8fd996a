//go:build full && linux

package helm

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"trine/tests/support/nodes"
)

// syncInterval is much shorter than the probes' period, so a rolling update continues as soon as a pod reports ready.
const syncInterval = 100 * time.Millisecond

// slowPod is the ordinal of the pod that a rolling update of three pods replaces first.
const slowPod = 3

// kubelet schedules and runs the pods of a release.
type kubelet struct {
	*release
	network       *network
	program       string
	beforeSlowPod atomic.Pointer[func() error] // if set, it is called before slowPod starts

	mu        sync.Mutex
	sandboxes map[string]*sandbox // the latest of each pod name
	starts    map[string]int      // of processes, by pod name
}

func startKubelet(t *testing.T, r *release) *kubelet {
	k := &kubelet{release: r, network: newNetwork(t, r), program: filepath.Join(r.dir, "trine"),
		sandboxes: map[string]*sandbox{}, starts: map[string]int{}}
	built, err := nodes.Program()
	check(t, err)
	check(t, os.WriteFile(k.program, readFile(t, built), 0o755))
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for seen := map[string]bool{}; sleep(ctx, syncInterval); {
			var list struct{ Items []pod }
			_ = k.call(ctx, "GET", k.path("pods"), "", &list) // the next round retries
			for _, p := range list.Items {
				if !seen[p.Metadata.UID] {
					seen[p.Metadata.UID] = true
					running.Go(func() {
						if err := k.runPod(ctx, p); err != nil && ctx.Err() == nil {
							t.Errorf("pod %s: %v", p.Metadata.Name, err)
						}
					})
				}
			}
		}
	})
	t.Cleanup(func() {
		stop()
		running.Wait()
		for name := range k.sandboxes {
			if t.Failed() {
				t.Logf("log of %s:\n%s", name, tail(k.log(name), 40))
			}
		}
	})
	return k
}

// sleep waits, and reports whether ctx is still active.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// runPod runs a pod until it completes or is deleted.
func (k *kubelet) runPod(ctx context.Context, p pod) error {
	path, s := k.path("pods/"+p.Metadata.Name), &sandbox{kubelet: k}
	binding := fmt.Sprintf(`{"metadata": {"name": %q}, "target": {"kind": "Node", "name": "machine-%d"}}`, p.Metadata.Name, max(p.ordinal(), 1))
	if err := k.call(ctx, "POST", path+"/binding", binding, nil); err != nil {
		return err
	}
	if err := k.call(ctx, "GET", path, "", &s.pod); err != nil { // binding adds the zone label
		return err
	}
	for !s.hasSecrets() {
		if !sleep(ctx, syncInterval) {
			return ctx.Err()
		}
	}
	if err := s.prepare(); err != nil {
		return err
	}
	k.mu.Lock()
	k.sandboxes[p.Metadata.Name] = s
	k.mu.Unlock()
	if before := k.beforeSlowPod.Load(); before != nil && p.ordinal() == slowPod {
		if err := (*before)(); err != nil {
			return err
		}
	}
	for !s.deleted(ctx) {
		succeeded, err := s.runContainer(ctx)
		switch {
		case err != nil:
			return err
		case p.Spec.RestartPolicy == "Never" && succeeded:
			return s.setStatus(ctx, "Succeeded", false)
		case p.Spec.RestartPolicy == "Never":
			return s.setStatus(ctx, "Failed", false)
		case !s.deleted(ctx):
			sleep(ctx, time.Second)
		}
	}
	return k.call(ctx, "DELETE", path+"?gracePeriodSeconds=0", "", nil)
}

// deleted reports whether the pod is being deleted, or the test is over.
func (s *sandbox) deleted(ctx context.Context) bool {
	var now pod
	return s.call(ctx, "GET", s.path("pods/"+s.pod.Metadata.Name), "", &now) != nil || now.Metadata.DeletionTimestamp != ""
}

// runContainer runs the container once. It reports the result of the readiness probe, and updates the volumes.
func (s *sandbox) runContainer(ctx context.Context) (succeeded bool, err error) {
	name, container := s.pod.Metadata.Name, s.pod.Spec.Containers[0]
	log, err := os.OpenFile(filepath.Join(s.dir, name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return false, err
	}
	defer log.Close()
	cmd := s.command(container.Args...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := s.network.enter(s.pod.ordinal(), cmd.Start); err != nil {
		return false, err
	}
	s.mu.Lock()
	s.starts[name]++
	s.mu.Unlock()
	alive, exited := context.WithCancel(context.Background())
	go func() { _ = cmd.Wait(); exited() }()

	err = s.setStatus(ctx, "Running", false)
	for round, ready := 1, false; err == nil && sleep(alive, syncInterval) && !s.deleted(ctx); round++ {
		if !ready || round%10 == 0 {
			if now := s.passes(container.StartupProbe) && s.passes(container.ReadinessProbe) && s.passes(container.LivenessProbe); now != ready {
				ready, err = now, s.setStatus(ctx, "Running", now)
			}
		}
		if err == nil && round%10 == 0 {
			err = s.syncVolumes()
		}
	}
	_ = cmd.Process.Signal(syscall.SIGTERM) // it may have exited
	<-alive.Done()
	if err == nil {
		err = s.setStatus(ctx, "Running", false)
	}
	return cmd.ProcessState.Success(), err
}

// passes runs a probe. Like the real kubelet, it does not verify certificates.
func (s *sandbox) passes(p probe) bool {
	if p.HTTPGet.Path == "" {
		return true
	}
	client := http.Client{Timeout: time.Duration(p.TimeoutSeconds) * time.Second,
		Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	response, err := client.Get(s.probeURL(p))
	if err != nil {
		return false
	}
	response.Body.Close()
	return response.StatusCode == http.StatusOK
}

func (s *sandbox) setStatus(ctx context.Context, phase string, ready bool) error {
	return s.call(ctx, "PATCH", s.path("pods/"+s.pod.Metadata.Name+"/status"), fmt.Sprintf(
		`{"status": {"phase": %q, "conditions": [{"type": "Ready", "status": %q, "lastTransitionTime": %q}]}}`,
		phase, map[bool]string{true: "True", false: "False"}[ready], time.Now().UTC().Format(time.RFC3339)), nil)
}

// exec runs trine in a pod, like kubectl exec.
func (k *kubelet) exec(name string, args ...string) string {
	k.t.Helper()
	k.mu.Lock()
	s := k.sandboxes[name]
	k.mu.Unlock()
	var out []byte
	err := k.network.enter(s.pod.ordinal(), func() (err error) {
		out, err = s.command(args...).CombinedOutput()
		return err
	})
	if err != nil {
		k.t.Fatalf("trine %q in %s: %v\n%s", args, name, err, out)
	}
	return string(out)
}

// log returns the output of all containers of a pod name.
func (k *kubelet) log(name string) string {
	text, _ := os.ReadFile(filepath.Join(k.dir, name+".log")) // empty if none has started
	return string(text)
}

// expectStarts checks how often the processes of nodes 1 to 3 have started.
func (k *kubelet) expectStarts(want int) {
	k.t.Helper()
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, name := range []string{"trine-1", "trine-2", "trine-3"} {
		if k.starts[name] != want {
			k.t.Errorf("%s has started %d times, want %d", name, k.starts[name], want)
		}
	}
}
