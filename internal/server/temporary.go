package server

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"trine/internal/cli/term"
	amqp "trine/internal/protocol/rabbitmq/setup"
)

// temporaryFlag adds --temporary to a command that already has --data.
func temporaryFlag(cmd *cobra.Command, temporary *bool) {
	cmd.Flags().BoolVar(temporary, "temporary", false, "for tests: use free ports and a temporary data directory, "+
		"print the addresses as one line of JSON when ready, and stop when the parent process exits")
	cmd.MarkFlagsMutuallyExclusive("temporary", "data")
}

// makeTemporary sets the flags that --temporary stands for.
func (s *source) makeTemporary(dir *temporaryDir) error {
	if err := s.given.Set("data", filepath.Join(dir.path, "node")); err != nil {
		return err
	}
	c, err := s.read()
	if err != nil {
		return err
	}
	if len(c.Peers) > 0 {
		return errors.New("--temporary cannot be used with --peers; for a temporary cluster, run trine dev --temporary")
	}
	return c.useFreePorts(s.given)
}

// useFreePorts sets the flag of each enabled listener to port 0, unless that flag is already set. If AMQP is served
// without TLS, it also enables MQTT and STOMP on the same host.
func (c *config) useFreePorts(flags *pflag.FlagSet) error {
	plainAMQP := of[*amqp.Settings](c).Listen
	for _, l := range c.listeners() {
		address := *l.At
		if address == off && l.OnRequest != 0 && !l.Secured {
			address = plainAMQP
		}
		host, _, err := net.SplitHostPort(address)
		if err != nil || l.Flag == namedKafkaFlag || flags.Changed(l.Flag) {
			continue
		}
		if err := flags.Set(l.Flag, net.JoinHostPort(host, "0")); err != nil {
			return err
		}
	}
	return nil
}

// printAddresses prints the line of JSON that --temporary promises.
func printAddresses(dir string, nodes ...config) error {
	line := struct {
		Data  string              `json:"data"`
		Nodes []map[string]string `json:"nodes"`
	}{Data: dir}
	for i := range nodes {
		addresses := map[string]string{}
		for _, l := range nodes[i].listeners() {
			host, port, err := net.SplitHostPort(byNumber(*l.At))
			if err != nil || l.Flag == "listen" {
				continue
			}
			if host == "" || net.ParseIP(host).IsUnspecified() {
				host = loopback4
			}
			name := l.Flag
			if name == namedKafkaFlag {
				name = l.Key
			}
			addresses[name] = net.JoinHostPort(host, port)
		}
		line.Nodes = append(line.Nodes, addresses)
	}
	if err := json.NewEncoder(term.Stdout).Encode(line); err != nil {
		return fmt.Errorf("print the addresses: %w", err)
	}
	return nil
}

// stopWithParent sends SIGTERM to this process when its parent has exited, so that a killed test leaves no broker
// behind. It polls, because Linux's own signal follows the parent's thread, and macOS has none.
func stopWithParent() {
	parent := os.Getppid()
	go func() { // ends with the process
		for os.Getppid() == parent {
			time.Sleep(200 * time.Millisecond)
		}
		_ = syscall.Kill(os.Getpid(), syscall.SIGTERM) // a process may always signal itself
	}()
}

const (
	temporaryPrefix = "trine-temporary-"
	temporaryMarker = "temporary" // a file that is created once the directory is locked
)

// temporaryDir is the data directory of --temporary. It is locked while its process runs.
type temporaryDir struct {
	path string
	lock *os.File
}

// newTemporaryDir creates a directory, after it has removed those of processes that were killed.
func newTemporaryDir() (*temporaryDir, error) {
	parent, err := filepath.Abs(os.TempDir())
	if err != nil {
		return nil, err
	}
	removeAbandonedDirs(parent)
	path, err := os.MkdirTemp(parent, temporaryPrefix)
	if err != nil {
		return nil, fmt.Errorf("create temporary data directory: %w; set TMPDIR to a writable directory", err)
	}
	dir, err := lockTemporaryDir(path)
	if err == nil {
		err = os.WriteFile(filepath.Join(path, temporaryMarker), nil, 0o600)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create temporary data directory %s: %w", path, err), os.RemoveAll(path))
	}
	return dir, nil
}

func lockTemporaryDir(path string) (*temporaryDir, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		f.Close()
		return nil, err
	}
	return &temporaryDir{path, f}, nil
}

// removeAbandonedDirs removes this user's temporary directories that no process has locked.
func removeAbandonedDirs(parent string) {
	entries, _ := os.ReadDir(parent) // the caller reports an unusable directory
	for _, e := range entries {
		if !e.IsDir() || !strings.HasPrefix(e.Name(), temporaryPrefix) {
			continue
		}
		path := filepath.Join(parent, e.Name())
		var dirInfo, markerInfo syscall.Stat_t
		err := cmp.Or(syscall.Lstat(path, &dirInfo), syscall.Lstat(filepath.Join(path, temporaryMarker), &markerInfo))
		if err != nil || int(dirInfo.Uid) != os.Geteuid() {
			continue
		}
		if dir, err := lockTemporaryDir(path); err == nil {
			dir.remove()
		}
	}
}

func (d *temporaryDir) remove() {
	defer d.lock.Close()
	if err := os.RemoveAll(d.path); err != nil {
		term.Warn("failed to remove the temporary data directory: %v", err)
	}
}
