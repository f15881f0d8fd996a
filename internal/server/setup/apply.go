package setup

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"trine/internal/util/atomicfile"
)

// unfinishedFile exists while services may not have loaded their new files, so that the next run completes the work.
const unfinishedFile = "/run/trine-setup.unfinished"

const (
	pollInterval = 250 * time.Millisecond
	// nodeWait is how long setup watches a starting node. A node of a new cluster waits for the other machines.
	nodeWait    = 5 * time.Second
	haproxyWait = 15 * time.Second
)

// apply carries out the plan.
func (p *plan) apply() error {
	h := p.host
	if err := os.WriteFile(h.path(unfinishedFile), nil, 0o644); err != nil {
		return err
	}
	for _, f := range p.files {
		if !f.write {
			continue
		}
		err := os.MkdirAll(filepath.Dir(h.path(f.Path)), 0o755)
		if err == nil {
			err = atomicfile.Write(h.path(f.Path), []byte(f.Text), f.Mode)
		}
		if err != nil {
			return fmt.Errorf("write %s: %w", f.Path, err)
		}
	}
	commands := [][]string{{"systemctl", "daemon-reload"}}
	if p.fixSecret {
		commands = append(commands, []string{"chown", "trine:", h.path(secretFile)}, []string{"chmod", "600", h.path(secretFile)})
	}
	for _, s := range p.services {
		if s.enable {
			commands = append(commands, []string{"systemctl", "enable", s.unit})
		}
		switch {
		case s.verb == "":
		case s.unit == nodeUnit:
			commands = append(commands, []string{"systemctl", s.verb, "--no-block", s.unit})
		default:
			commands = append(commands, []string{"systemctl", s.verb, s.unit})
		}
	}
	for _, command := range commands {
		if _, err := h.run(command...); err != nil {
			return fmt.Errorf("%w\nCorrect the cause, and run this command again", err)
		}
	}
	if err := p.awaitHAProxy(); err != nil {
		return err
	}
	return os.Remove(h.path(unfinishedFile))
}

// awaitHAProxy checks the result of a reload, which systemctl does not report.
func (p *plan) awaitHAProxy() error {
	for waited := time.Duration(0); p.balanced(); waited += pollInterval {
		sockets, err := p.host.run("ss", "-Hltn", "src", p.Floating.String())
		if err != nil || strings.TrimSpace(sockets) != "" {
			return err
		}
		if waited >= haproxyWait {
			return fmt.Errorf("HAProxy does not listen on %s; see journalctl -u haproxy, and run this command again", p.Floating)
		}
		p.host.sleep(pollInterval)
	}
	return nil
}

// awaitNode reports whether the node has begun to serve. It returns an error if the node exits instead.
func (p *plan) awaitNode() (serving bool, err error) {
	for waited := time.Duration(0); waited < nodeWait; waited += pollInterval {
		state, err := p.host.property(nodeUnit, "SubState")
		if err != nil || state == "running" {
			return err == nil, err
		}
		if state == "auto-restart" || state == "failed" {
			log, _ := p.host.run("journalctl", "--unit", nodeUnit, "--identifier", "trine", "--lines", "1", "--output", "cat")
			return false, fmt.Errorf("the node failed to start; see journalctl -u trine\n%s", strings.TrimSpace(log))
		}
		p.host.sleep(pollInterval)
	}
	return false, nil
}
