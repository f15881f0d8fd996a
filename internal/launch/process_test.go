package launch

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// startShell runs a script and returns its process and a counter of its crashes.
func startShell(t *testing.T, script string) (p *Process, crashes *int) {
	t.Helper()
	crashes = new(int)
	p = &Process{Name: "shell", Program: "/bin/sh", Args: []string{"-c", script},
		Log: filepath.Join(t.TempDir(), "log"), OnCrash: func(*os.ProcessState) { *crashes++ }}
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(Cluster{p}.Kill)
	return p, crashes
}

func TestProcessThatIgnoresStopIsKilled(t *testing.T) {
	p, crashes := startShell(t, "trap '' TERM; echo up; while :; do :; done")
	for end := time.Now().Add(30 * time.Second); p.Output() == ""; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("no output")
		}
	}
	err := Cluster{p}.Stop(syscall.SIGTERM, 100*time.Millisecond)
	if !errors.Is(err, context.DeadlineExceeded) || p.PID() != 0 || *crashes != 0 {
		t.Fatalf("after Stop: error %v, pid %d, %d crashes", err, p.PID(), *crashes)
	}
	if err := p.Start(); err != nil {
		t.Fatalf("restart: %v", err)
	}
	if p.Start() == nil {
		t.Fatal("a running process was started again")
	}
}

func TestUnrequestedExitIsOneCrash(t *testing.T) {
	p, crashes := startShell(t, "echo run")
	if err := errors.Join(p.Wait(t.Context()), p.Start(), p.Wait(t.Context())); err != nil {
		t.Fatal(err)
	}
	if *crashes != 2 || p.Output() != "run\n" {
		t.Fatalf("after two runs: %d crashes, output %q", *crashes, p.Output())
	}
}

func TestWaitReadyFailsWhenAnyProcessExits(t *testing.T) {
	starting := httptest.NewServer(http.NotFoundHandler())
	defer starting.Close()
	slow, _ := startShell(t, "kill -STOP $$")
	slow.HTTP = starting.Listener.Addr().String()
	failing, _ := startShell(t, "echo first; echo last; exit 3")
	err := Cluster{slow, failing}.WaitReady(t.Context(), 30*time.Second)
	if err == nil || !strings.HasSuffix(err.Error(), "(exit status 3): last") {
		t.Fatalf("WaitReady returned %v", err)
	}
}
