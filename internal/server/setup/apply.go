package setup

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"trine/internal/node"
	"trine/internal/node/secret"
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

// awaitNode reports whether the node has begun to serve. It returns an error if the node exits instead, or if its ID is
// wrong, which the node itself only logs.
func (p *plan) awaitNode() (serving bool, err error) {
	for waited := time.Duration(0); waited < nodeWait && !serving; waited += pollInterval {
		state, err := p.host.property(nodeUnit, "SubState")
		if err != nil {
			return false, err
		}
		if state == "auto-restart" || state == "failed" {
			log, _ := p.host.run("journalctl", "--unit", nodeUnit, "--identifier", "trine", "--lines", "1", "--output", "cat")
			if strings.Contains(log, secret.ErrOther.Error()) {
				return false, fmt.Errorf("the node failed to start: %w; copy the same %s to all machines, "+
					"run systemctl restart --no-block trine where it has changed, and run this command again", secret.ErrOther, secretFile)
			}
			return false, fmt.Errorf("the node failed to start; see journalctl -u trine\n%s", strings.TrimSpace(log))
		}
		if serving = state == "running"; !serving {
			p.host.sleep(pollInterval)
		}
	}
	if p.hasData {
		return serving, nil
	}
	return serving, p.checkNodeID(serving)
}

// checkNodeID searches the log of a new node for signs that the other nodes know it by another ID.
func (p *plan) checkNodeID(serving bool) error {
	invocation, err := p.host.property(nodeUnit, "InvocationID")
	if err != nil {
		return err
	}
	log, _ := p.host.run("journalctl", "_SYSTEMD_INVOCATION_ID="+invocation, "--output", "cat") // it is only a hint
	for line := range strings.Lines(log) {
		switch {
		case strings.Contains(line, node.IDAtOtherAddress):
			return fmt.Errorf("another machine was node %d before. Run systemctl stop trine, move %s away, and run this command "+
				"with an unused ID, such as %d=%s\n%s", p.Node, dataDir, slices.Max(p.ids())+1, p.Address(), strings.TrimSpace(line))
		case !serving && strings.Contains(line, "node ID mismatch"):
			return fmt.Errorf("the machines disagree about their node IDs; run this command with the same --nodes, in the same "+
				"order, on all of them\n%s", strings.TrimSpace(line))
		}
	}
	return nil
}
