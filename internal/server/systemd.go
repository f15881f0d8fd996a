package server

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"
	"time"
)

// manager is the service manager that started the process, as systemd's Type=notify or
// notify-reload does: it is told over a socket what the process is doing. nil: there is none.
type manager struct {
	socket string // a path, or @ and an abstract name
	log    *slog.Logger
}

// newManager returns nil where NOTIFY_SOCKET names none.
func newManager(log *slog.Logger) *manager {
	at := os.Getenv("NOTIFY_SOCKET")
	if at == "" {
		return nil
	}
	return &manager{socket: at, log: log}
}

// tell sends assignments, as READY=1.
func (m *manager) tell(assignments ...string) {
	if m == nil {
		return
	}
	c, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: m.socket, Net: "unixgram"})
	if err == nil {
		_ = c.SetWriteDeadline(time.Now().Add(time.Second))
		_, err = c.Write([]byte(strings.Join(assignments, "\n")))
		_ = c.Close()
	}
	if err != nil {
		m.log.Warn("failed to notify the service manager", "socket", m.socket, "err", err)
	}
}

// status is what systemctl status shows.
func status(format string, args ...any) string {
	return "STATUS=" + strings.ReplaceAll(fmt.Sprintf(format, args...), "\n", " ")
}

func (m *manager) starting() { m.tell(status("starting")) }

func (m *manager) ready() { m.tell("READY=1", status("serving")) }

func (m *manager) reloading() {
	m.tell("RELOADING=1", fmt.Sprintf("MONOTONIC_USEC=%d", monotonicUsec()), status("reloading"))
}

func (m *manager) stopping(why string) { m.tell("STOPPING=1", status("stopping: %s", why)) }

// watchdog returns how long the manager waits for a sign of life; 0: it does not.
func (m *manager) watchdog() time.Duration {
	usec, err := strconv.ParseInt(os.Getenv("WATCHDOG_USEC"), 10, 64)
	pid := os.Getenv("WATCHDOG_PID")
	if m == nil || err != nil || usec <= 0 || pid != "" && pid != strconv.Itoa(os.Getpid()) {
		return 0
	}
	return time.Duration(usec) * time.Microsecond
}

// keepAlive gives signs of life until ctx ends, each after the process has proved to work.
func (m *manager) keepAlive(ctx context.Context, works func(context.Context) error) {
	every := m.watchdog() / 2
	if every <= 0 {
		return
	}
	tick := time.NewTicker(every)
	defer tick.Stop()
	for ctx.Err() == nil {
		if works(ctx) == nil {
			m.tell("WATCHDOG=1")
		}
		select {
		case <-ctx.Done():
		case <-tick.C:
		}
	}
}
