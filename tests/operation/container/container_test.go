//go:build full

package container

import (
	"context"
	"crypto/x509/pkix"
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

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

// enterImage sets the image's variables, and returns a data directory that is not on a persistent volume.
func enterImage(t *testing.T) (data string) {
	data = t.TempDir()
	unmount := nodes.Must(nodes.Mount(data, 2<<30))(t)
	t.Cleanup(func() { nodes.Check(t, unmount()) })
	t.Setenv("TRINE_IMAGE", "1")
	t.Setenv("TRINE_CONFIG", "../../../release/files/container.toml")
	t.Setenv("TRINE_DATA", data)
	return data
}

// start runs trine until the test ends, and waits until it has logged a text.
func start(t *testing.T, text string, args ...string) *nodes.Process {
	t.Helper()
	p := nodes.Must(nodes.Start(filepath.Join(t.TempDir(), "log"), args...))(t)
	t.Cleanup(p.Stop)
	nodes.Check(t, p.Await(text))
	return p
}

// expectFailure runs a command, which must fail with all the given texts.
func expectFailure(t *testing.T, cmd *exec.Cmd, texts ...string) {
	t.Helper()
	out, err := cmd.CombinedOutput()
	for _, text := range texts {
		if err == nil || !strings.Contains(string(out), text) {
			t.Errorf("%v: want an error with %q, got %v: %s", cmd.Args, text, err, out)
		}
	}
}

// trine returns a command that is killed after 30 seconds.
func trine(t *testing.T, args ...string) *exec.Cmd {
	program := nodes.Must(nodes.Program())(t) // the first call builds it
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	t.Cleanup(cancel)
	return exec.CommandContext(ctx, program, args...)
}

func TestVolumeOfAnotherBrokerStopsOnlyTheFirstStart(t *testing.T) {
	data, volume := enterImage(t), t.TempDir()
	unmount := nodes.Must(nodes.ReplaceFile(volume, "."))(t) // unlike the temporary directory, this one is on a disk
	defer unmount()
	t.Setenv("KAFKA_LOG_DIRS", volume)

	expectFailure(t, trine(t, "serve"), "a volume is mounted at "+volume, "mount a new volume at "+data)
	if files := nodes.Must(os.ReadDir(data))(t); len(files) > 0 {
		t.Errorf("the refused start created %v", files)
	}
	const warning = "will be lost when the container is removed"
	accepted := start(t, "msg=serving", "serve", "--ignore-variables", volume)
	accepted.Stop()
	if strings.Contains(accepted.Output(), warning) {
		t.Errorf("the node warns about an ignored volume:\n%s", accepted.Output())
	}
	if log := start(t, "msg=serving", "serve").Output(); !strings.Contains(log, warning) {
		t.Errorf("a node with data does not warn:\n%s", log)
	}
}

func TestDataOfAnotherBrokerIsNotTouched(t *testing.T) {
	data := enterImage(t)
	nodes.Check(t, os.WriteFile(filepath.Join(data, "meta.properties"), nil, 0o600))
	expectFailure(t, trine(t, "serve"), "contains the data of Kafka")
	if files := nodes.Must(os.ReadDir(data))(t); len(files) != 1 {
		t.Errorf("the directory now has %v", files)
	}
}

func TestUnwritableDataDirectoryIsExplained(t *testing.T) {
	data := enterImage(t)
	program := filepath.Join(data, "trine")
	nodes.Check(t, os.WriteFile(program, nodes.Must(os.ReadFile(nodes.Must(nodes.Program())(t)))(t), 0o755))
	nodes.Check(t, os.WriteFile(filepath.Join(data, "empty.toml"), nil, 0o644))
	nodes.Check(t, os.Chmod(data, 0o755))
	nodes.Check(t, os.Chmod(filepath.Dir(data), 0o755))
	cmd := trine(t, "serve", "--config", "empty.toml")
	cmd.Path, cmd.Dir = program, data
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 7400, Gid: 7400}}
	expectFailure(t, cmd, "user 7400 may not write to "+data, "chown -R 7400:7400")
}

func TestHealthCheckNeedsNoListenerThatItCanUse(t *testing.T) {
	enterImage(t)
	diagnostics := func(args ...string) *exec.Cmd {
		cmd := trine(t, args...)
		cmd.Args[0] = "/rabbitmq-diagnostics"
		return cmd
	}
	expectFailure(t, trine(t, "check", "--ready"), "connection refused")
	expectFailure(t, diagnostics("-q", "ping"), "connection refused")

	ca := certtest.NewAuthority(t, "test CA")
	cert, key := ca.Sign(2, pkix.Name{CommonName: "node"}, "mq.example.com")
	// In the image, flags without a command are those of trine serve.
	node := start(t, "Server startup complete", "--http", "off", "--https", ":8443", "--tls-cert", cert, "--tls-key", key,
		"--tls-clients-ca", ca.File, "--tls-require-client-cert")
	for _, cmd := range []*exec.Cmd{trine(t, "check", "--ready"), diagnostics("-q", "ping"), diagnostics("check_port_connectivity")} {
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v: %v: %s", cmd.Args, err, out)
		}
	}
	expectFailure(t, diagnostics("check_local_alarms"), "unsupported command")
	expectFailure(t, trine(t, "--http", "127.0.0.1:15672", "check", "--ready"), "connection refused")
	node.Stop()

	t.Setenv("TRINE_DATA", t.TempDir())
	start(t, "level=", "serve", "--peers", "2=127.0.0.2:7400,3=127.0.0.3:7400")
	for end := time.Now().Add(30 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		out, err := trine(t, "check", "--ready").CombinedOutput()
		if strings.Contains(string(out), "the node is not ready") {
			break
		}
		if err == nil || time.Now().After(end) {
			t.Fatalf("a node without a quorum: got %v: %s", err, out)
		}
	}
}
