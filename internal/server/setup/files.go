package setup

import (
	"embed"
	"io/fs"
	"strings"
	"text/template"
)

// The paths that more than the templates refer to.
const (
	nodeFile       = "/etc/trine/trine.toml"
	secretFile     = "/etc/trine/secret"
	haproxyFile    = "/etc/haproxy/haproxy.cfg"
	keepalivedFile = "/etc/keepalived/keepalived.conf"
	resetScript    = "/etc/keepalived/reset-connections"
	dataDir        = "/var/lib/trine"

	packagedNodeFile = "/usr/share/trine/trine.toml"
)

// The services.
const (
	nodeUnit       = "trine"
	followerUnit   = "trine-haproxy"
	haproxyUnit    = "haproxy"
	keepalivedUnit = "keepalived"
	conntrackdUnit = "conntrackd"
)

//go:embed files
var templateFiles embed.FS

// File is a generated file.
type File struct {
	Path string
	Text string
	Mode fs.FileMode

	template  string
	unit      string   // the service that has to load it after a change
	validator []string // a command that takes the path as its last argument
}

func dropIn(unit string) string { return "/etc/systemd/system/" + unit + ".service.d/trine.conf" }

// Files returns a machine's files, beginning with the node's. It omits HAProxy's, which depends on the node's.
func (m *Machine) Files() ([]File, error) {
	files := []File{{Path: nodeFile, template: "trine.toml", unit: nodeUnit, validator: []string{"trine", "config", "check"}}}
	if m.balanced() {
		files = append(files, []File{
			{Path: "/etc/trine/conntrack.nft", template: "conntrack.nft", unit: conntrackdUnit, validator: []string{"nft", "--check", "--file"}},
			{Path: "/etc/conntrackd/conntrackd.conf", template: "conntrackd.conf", unit: conntrackdUnit},
			{Path: resetScript, template: "reset-connections", Mode: 0o111, validator: []string{"sh", "-n"}},
			{Path: keepalivedFile, template: "keepalived.conf", unit: keepalivedUnit,
				validator: []string{"keepalived", "--config-test", "--use-file"}},
		}...)
		for _, unit := range []string{conntrackdUnit, haproxyUnit, keepalivedUnit, "nftables"} {
			files = append(files, File{Path: dropIn(unit), template: unit + ".service.conf"})
		}
	}
	templates, err := template.ParseFS(templateFiles, "files/*")
	if err != nil {
		return nil, err
	}
	for i := range files {
		var text strings.Builder
		if err := templates.ExecuteTemplate(&text, files[i].template, m); err != nil {
			return nil, err
		}
		files[i].Text = text.String()
		files[i].Mode |= 0o644
	}
	return files, nil
}
