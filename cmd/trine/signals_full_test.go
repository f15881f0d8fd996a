//go:build full

package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestServiceManagerIsTold(t *testing.T) {
	for name, socket := range map[string]string{
		"a path":             filepath.Join(t.TempDir(), "notify"),
		"an abstract socket": fmt.Sprint("@trine-test-", os.Getpid())} {
		t.Run(name, func(t *testing.T) {
			c, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
			if err != nil {
				t.Fatal(err)
			}
			m := told{c, t}
			t.Cleanup(func() { // after the process has ended
				m.await("STOPPING=1")
				c.Close()
			})
			// Whoever reads the log leaves after its first line, as at the end of a terminal.
			p := startIn(t, []string{"env", "NOTIFY_SOCKET=" + socket, "WATCHDOG_USEC=2000000", "bash", "-c",
				`exec "$0" "$@" > >(head -n 1) 2>&1`}, "127.0.24.1")
			m.await("READY=1")
			m.await("WATCHDOG=1")
			p.proc.Signal(syscall.SIGHUP)
			if got := m.await("RELOADING=1"); !strings.Contains(got, "\nMONOTONIC_USEC=") {
				t.Errorf("a reload without its time: %q", got)
			}
			m.await("READY=1")
			m.await("WATCHDOG=1")
		})
	}
}
