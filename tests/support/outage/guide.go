package outage

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

const (
	guidePath   = "docs/operate/HIGH-AVAILABILITY.md"
	guideSubnet = "10.0.0."
)

var (
	codeBlock      = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```$")
	fileComment    = regexp.MustCompile(`(?m)^# (/etc/\S+)$`)
	placeholderRow = regexp.MustCompile(`(?m)^\| \w+ \| (\d) \| ([\d.]+) \| (\d+) \|$`)
)

// guide has the code blocks of the guide for one machine. Placeholders, addresses and paths are replaced.
type guide struct {
	files    map[string]string // contents by the path in the guide
	commands []string
}

// readGuide returns the guide as it applies to a machine of the site.
func (s *Site) readGuide(m *machine) (*guide, error) {
	page, err := os.ReadFile(filepath.Join(s.config.Repository, guidePath))
	if err != nil {
		return nil, err
	}
	rows := placeholderRow.FindAllStringSubmatch(string(page), -1)
	if len(rows) != Machines {
		return nil, fmt.Errorf("%s has placeholders for %d machines, expected %d", guidePath, len(rows), Machines)
	}
	row := rows[m.id-1]
	placeholders := strings.NewReplacer("NODE_ID", row[1], "OWN_ADDRESS", row[2], "PRIORITY", row[3])
	local := strings.NewReplacer(guideSubnet, s.prefix(), "10.0.1.0/24", s.network.IP(0)+"/32",
		"/etc/", m.path("/etc")+"/", "/run/", m.path("/run")+"/", "/var/", m.path("/var")+"/",
		"/usr/libexec/heartbeat/", installed("resource-agents", "usr/libexec/heartbeat")+"/")
	g := &guide{files: map[string]string{}}
	for _, block := range codeBlock.FindAllStringSubmatch(string(page), -1) {
		language, content := block[1], block[2]
		if language == "mermaid" {
			continue
		}
		text := local.Replace(placeholders.Replace(content))
		if name := fileComment.FindStringSubmatch(content); name != nil {
			g.files[name[1]] = text
		} else {
			g.commands = append(g.commands, strings.Split(text, "\n")...)
		}
	}
	return g, nil
}

// follow runs the guide's command that contains text.
func (m *machine) follow(text string) error {
	for _, command := range m.guide.commands {
		if strings.Contains(command, text) {
			_, err := m.shell(command)
			return err
		}
	}
	return fmt.Errorf("%s has no command with %q", guidePath, text)
}

// writeFiles creates the guide's files on the machine.
func (m *machine) writeFiles() error {
	for _, dir := range []string{"/etc/trine", "/etc/haproxy", "/etc/conntrackd", "/etc/keepalived", "/run", "/var/lib"} {
		if err := os.MkdirAll(m.path(dir), 0o755); err != nil {
			return err
		}
	}
	for name, text := range m.guide.files {
		if err := os.MkdirAll(filepath.Dir(m.path(name)), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(m.path(name), []byte(text), 0o644); err != nil {
			return err
		}
	}
	return m.follow("chmod")
}
