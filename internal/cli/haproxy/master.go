package haproxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"trine/internal/util/ctxtime"
)

const (
	masterTimeout = 5 * time.Second
	// reloadTimeout exceeds the 2 s for which HAProxy tries to bind a port that is in use.
	reloadTimeout = 15 * time.Second
)

// master is the path of the socket of HAProxy's master process, which also forwards commands to the workers.
type master string

// ask sends a command line, and returns the response.
func (m master) ask(command string) (string, error) {
	conn, err := net.DialTimeout("unix", string(m), masterTimeout)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(masterTimeout)) // the connection is open
	_, err = io.WriteString(conn, command+"\n")
	if err = errors.Join(err, conn.(*net.UnixConn).CloseWrite()); err != nil {
		return "", err
	}
	response, err := io.ReadAll(conn)
	return string(response), err
}

// processes describes HAProxy's processes.
type processes struct {
	reloads string   // how often the master has reloaded, including the failed attempts
	current string   // the process ID of the worker that accepts connections
	old     []string // those of the workers that still have connections from before a reload
}

func (m master) processes() (p processes, err error) {
	response, err := m.ask("show proc")
	if err != nil {
		return p, err
	}
	old := false
	for line := range strings.Lines(response) {
		switch fields := strings.Fields(line); {
		case strings.HasPrefix(line, "#"):
			old = strings.HasPrefix(line, "# old workers")
		case len(fields) < 3:
		case fields[1] == "master":
			p.reloads = fields[2]
		case fields[1] == "worker" && old:
			p.old = append(p.old, fields[0])
		case fields[1] == "worker":
			p.current = fields[0]
		}
	}
	if p.reloads == "" {
		return p, fmt.Errorf("unexpected response %.200q from %s", response, m)
	}
	return p, nil
}

var errRejected = errors.New("HAProxy failed to load the new configuration; see journalctl -u haproxy")

// reload makes HAProxy read its file again, and waits for the result. After errRejected, the previous worker continues.
func (m master) reload(before processes) error {
	ctx, cancel := context.WithTimeout(context.Background(), reloadTimeout)
	defer cancel()
	_, _ = m.ask("reload") // the master closes the connection without a response
	for {
		now, err := m.processes()
		switch {
		case err != nil: // the master is restarting
		case now.current != "" && now.current != before.current:
			return nil
		case now.reloads != before.reloads:
			return errRejected
		}
		if ctxtime.Sleep(ctx, 50*time.Millisecond) != nil {
			return errors.Join(fmt.Errorf("HAProxy did not reload within %v", reloadTimeout), err)
		}
	}
}
