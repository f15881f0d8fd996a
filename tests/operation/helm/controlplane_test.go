//go:build full && linux

package helm

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"trine/internal/server/certtest"
	"trine/tests/support/nodes"
)

const (
	apiHost  = "127.0.63.1" // the address in the certificates of package certtest
	apiURL   = "https://" + apiHost + ":6443"
	patience = 2 * time.Minute
)

func TestMain(m *testing.M) {
	os.Setenv("CGO_ENABLED", "0") // like the image, a pod's root directory has no C library
	os.Exit(nodes.Main(m.Run))
}

// TestChart runs all tests that need the control plane.
func TestChart(t *testing.T) {
	c := startControlPlane(t)
	for name, test := range map[string]func(*testing.T, *controlPlane){
		"ObjectsAreValid":         testObjectsAreValid,
		"SecretsAreKept":          testSecretsAreKept,
		"UnsafeChangesAreRefused": testUnsafeChangesAreRefused,
		"ClusterLifecycle":        testClusterLifecycle,
	} {
		t.Run(name, func(t *testing.T) { test(t, c) })
	}
}

var await = nodes.Poller{Timeout: patience, Interval: 100 * time.Millisecond}.Await

// tool runs a program that tests/install downloaded, and returns its standard output.
func tool(input, name string, args ...string) (string, error) {
	cmd := exec.Command(nodes.Installed("kubernetes", "bin", name), args...)
	var stderr bytes.Buffer
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &stderr
	out, err := cmd.Output()
	if err == nil && strings.Contains(stderr.String(), "would violate PodSecurity") {
		err = errors.New("warning")
	}
	if err != nil {
		err = fmt.Errorf("%s %s: %w: %s%s", name, strings.Join(args, " "), err, &stderr, out)
	}
	return string(out), err
}

// controlPlane is etcd, kube-apiserver and kube-controller-manager.
type controlPlane struct {
	dir    string // on a file system of its own
	token  string
	caFile string
	client *http.Client
}

func startControlPlane(t *testing.T) *controlPlane {
	c := &controlPlane{dir: t.TempDir(), token: rand.Text()}
	// Mount also fails unless the test has its own network and mount namespaces, which it is about to change.
	unmount, err := nodes.Mount(c.dir, 8<<30)
	check(t, err)
	t.Cleanup(func() { check(t, unmount()) })

	ca := certtest.NewAuthority(t, "kubernetes")
	cert, key := ca.Sign(2, pkix.Name{CommonName: "kube-apiserver"})
	c.caFile = ca.File
	roots := x509.NewCertPool()
	roots.AddCert(ca.Cert)
	c.client = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, MaxIdleConnsPerHost: 16}}
	tokens, kubeconfig := filepath.Join(c.dir, "tokens"), filepath.Join(c.dir, "kubeconfig")
	check(t, os.WriteFile(tokens, []byte(c.token+",admin,1,system:masters\n"), 0o600))
	check(t, os.WriteFile(kubeconfig, fmt.Appendf(nil, `{apiVersion: v1, kind: Config, current-context: test,
  clusters: [{name: test, cluster: {server: %q, certificate-authority: %q}}], users: [{name: test, user: {token: %q}}],
  contexts: [{name: test, context: {cluster: test, user: test}}]}`, apiURL, ca.File, c.token), 0o600))
	t.Setenv("KUBECONFIG", kubeconfig)
	t.Setenv("KUBECACHEDIR", filepath.Join(c.dir, "cache"))

	c.start(t, "etcd", "--data-dir", filepath.Join(c.dir, "etcd"),
		"--listen-client-urls", "http://127.0.0.1:2379", "--advertise-client-urls", "http://127.0.0.1:2379")
	c.start(t, "kube-apiserver", "--etcd-servers", "http://127.0.0.1:2379", "--bind-address", apiHost, "--advertise-address", apiHost,
		"--tls-cert-file", cert, "--tls-private-key-file", key, "--token-auth-file", tokens, "--endpoint-reconciler-type", "none",
		"--service-account-key-file", cert, "--service-account-signing-key-file", key, "--service-account-issuer", "https://trine.invalid",
		"--authorization-mode", "RBAC", "--service-cluster-ip-range", "10.96.0.0/24", "--feature-gates", "PodTopologyLabelsAdmission=true",
		"--disable-admission-plugins", "StorageObjectInUseProtection")
	await(t, "kube-apiserver", func() error { return c.call(t.Context(), "GET", "/readyz", "", nil) })
	c.start(t, "kube-controller-manager", "--kubeconfig", kubeconfig, "--leader-elect=false", "--secure-port", "0",
		"--controllers", "statefulset,disruption,garbagecollector,serviceaccount")
	_, err = tool("", "kubectl", "apply", "-f", "testdata/cluster.yaml")
	check(t, err)
	return c
}

func (c *controlPlane) start(t *testing.T, name string, args ...string) {
	p, err := nodes.StartOther(filepath.Join(c.dir, name+".log"), nodes.Installed("kubernetes", "bin", name), args...)
	check(t, err)
	t.Cleanup(func() {
		if p.PID() == 0 {
			t.Errorf("%s exited:\n%s", name, tail(p.Output(), 20))
		}
		p.Signal(syscall.SIGKILL)
		p.Wait(context.Background())
	})
}

// tail returns the last n lines of text.
func tail(text string, n int) string {
	lines := strings.SplitAfter(text, "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "")
}

// call sends a request to the Kubernetes API. Unless result is nil, it decodes the response into it.
func (c *controlPlane) call(ctx context.Context, method, path, body string, result any) error {
	request, err := http.NewRequestWithContext(ctx, method, apiURL+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+c.token)
	if request.Header.Set("Content-Type", "application/json"); method == "PATCH" {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	response, err := c.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
		return err
	case response.StatusCode >= 300:
		return fmt.Errorf("%s %s: %s: %s", method, path, response.Status, text)
	case result != nil:
		return json.Unmarshal(text, result)
	}
	return nil
}

// release is a Helm release named trine, in a namespace of its own that enforces the restricted pod policy.
type release struct {
	*controlPlane
	t         *testing.T
	namespace string
}

func (c *controlPlane) newRelease(t *testing.T, namespace string) *release {
	check(t, c.call(t.Context(), "POST", "/api/v1/namespaces", fmt.Sprintf(`{"metadata": {"name": %q, "labels":
		{"pod-security.kubernetes.io/enforce": "restricted", "pod-security.kubernetes.io/warn": "restricted"}}}`, namespace), nil))
	return &release{c, t, namespace}
}

// path returns the API path of a core resource in the release's namespace.
func (r *release) path(resource string) string {
	return "/api/v1/namespaces/" + r.namespace + "/" + resource
}

// run runs helm or kubectl in the release's namespace, and fails the test if the command fails.
func (r *release) run(name string, args ...string) string {
	r.t.Helper()
	out, err := tool("", name, append(args, "--namespace", r.namespace)...)
	check(r.t, err)
	return out
}

// tryUpgrade installs or upgrades the release. It keeps the values of earlier calls.
func (r *release) tryUpgrade(args ...string) error {
	// The API server validates the objects. Helm's own validation would take a second each time.
	_, err := tool("", "helm", append([]string{"upgrade", "--install", "trine", chart, "--namespace", r.namespace,
		"--reuse-values", "--disable-openapi-validation"}, args...)...)
	return err
}

func (r *release) upgrade(args ...string) {
	r.t.Helper()
	check(r.t, r.tryUpgrade(args...))
}

// refuse expects an upgrade to fail with a message.
func (r *release) refuse(message string, args ...string) {
	r.t.Helper()
	if err := r.tryUpgrade(args...); err == nil || !strings.Contains(err.Error(), message) {
		r.t.Fatalf("upgrade with %q: got %v, want an error with %q", args, err, message)
	}
}

// secret returns the content of a Secret.
func (r *release) secret(name string) (map[string][]byte, error) {
	var secret struct{ Data map[string][]byte }
	err := r.call(context.Background(), "GET", r.path("secrets/"+name), "", &secret)
	return secret.Data, err
}

// awaitPods waits until exactly n pods and their claims exist.
func (r *release) awaitPods(n int) {
	r.t.Helper()
	await(r.t, fmt.Sprint(n, " pods"), func() error {
		var list struct{ Items []pod }
		err := r.call(r.t.Context(), "GET", r.path("pods?labelSelector=app.kubernetes.io/component=node"), "", &list)
		if err == nil && len(list.Items) != n {
			err = fmt.Errorf("found %d", len(list.Items))
		}
		return err
	})
}
