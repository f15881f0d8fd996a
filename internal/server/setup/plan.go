package setup

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"trine/internal/cli/haproxy"
	"trine/internal/core"
	"trine/internal/util/generated"
)

// origin says who wrote an installed file.
type origin int

const (
	missing  origin = iota // or empty
	packaged               // unchanged since its package was installed
	ours                   // unchanged since setup or the follower wrote it
	edited
)

// plannedFile is a generated file, and what is installed at its path.
type plannedFile struct {
	File
	old    string
	origin origin
	write  bool
}

// service is a unit, and what has to happen to it.
type service struct {
	unit   string
	enable bool
	verb   string // for systemctl; "" if it keeps running
}

// plan is everything that setup will do.
type plan struct {
	*Machine
	host  *host
	heard survey

	files    []plannedFile // the node's is the first
	services []service     // in the order in which they start
	notes    []string

	hasData      bool // the node has formed or joined a cluster
	usesSecret   bool
	fixSecret    bool // its owner or mode is wrong
	needsRestart bool // for the new file to take effect
}

// newPlan examines the machine, and validates the files that it needs. It changes nothing.
func newPlan(h *host, nodes []string, floating string) (*plan, error) {
	m, err := newMachine(nodes, floating, h)
	if err != nil {
		return nil, err
	}
	if err := h.checkRequirements(m); err != nil {
		return nil, err
	}
	p := &plan{Machine: m, host: h}
	if err := p.addFiles(); err != nil {
		return nil, err
	}
	if p.usesSecret {
		if err := p.checkSecret(); err != nil {
			return nil, err
		}
		access, err := h.run("stat", "--dereference", "--format=%U %a", h.path(secretFile))
		if err != nil {
			return nil, err
		}
		p.fixSecret = !slices.Contains([]string{"trine 600", "trine 400"}, strings.TrimSpace(access))
	}
	// keepalived refuses scripts in a directory that other users can write to, such as /tmp.
	scratch, err := os.MkdirTemp(h.path("/etc"), ".trine-setup-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(scratch)
	if err := p.validate(scratch); err != nil {
		return nil, err
	}
	return p, p.planServices()
}

// addFiles generates the files, except for HAProxy's, and compares them with the installed ones and with the network.
func (p *plan) addFiles() error {
	keepalived, err := p.host.read(keepalivedFile)
	if err != nil {
		return err
	}
	if p.balanced() {
		if p.UserNamespace, err = p.host.inUserNamespace(); err != nil {
			return err
		}
		if p.heard, err = p.host.survey(p.Machine); err != nil {
			return fmt.Errorf("check whether %s is in use on %s: %w", p.Floating, p.Interface, err)
		}
		if err := p.chooseRouterID(keepalived); err != nil {
			return err
		}
	}
	files, err := p.Files()
	if err != nil {
		return err
	}
	for _, f := range files {
		if err := p.addFile(f); err != nil {
			return err
		}
	}
	if err := p.checkNode(); err != nil {
		return err
	}
	// A machine that already shares the address may not list its owner, which can have joined later.
	if !p.balanced() || p.mentionsFloating(keepalived) || p.hasData && p.mentionsFloating(p.files[0].old) {
		return nil
	}
	return p.checkAddressIsFree()
}

// addFile decides whether to write a file.
func (p *plan) addFile(f File) error {
	old, err := p.host.read(f.Path)
	if err != nil {
		return err
	}
	next := plannedFile{File: f, old: old, origin: edited, write: true}
	next.Text = generated.Mark(f.Text)
	switch {
	case strings.TrimSpace(old) == "":
		next.origin = missing
	case generated.IsIntact(old):
		info, err := os.Stat(p.host.path(f.Path))
		if err != nil {
			return err
		}
		next.origin, next.write = ours, old != next.Text || f.Mode&^info.Mode()&0o100 != 0
		if f.Path == haproxyFile { // the follower knows more about the cluster
			next.write = !p.mentionsFloating(old)
		}
	case p.host.isPackaged(f.Path, old):
		next.origin = packaged
	default:
		next.write = false
		if f.Path != nodeFile && p.mentionsFloating(f.Text) && !p.mentionsFloating(old) {
			return fmt.Errorf("%s was edited, so it is not replaced, but it does not use the address %s; move it away, "+
				"and run this command again", f.Path, p.Floating)
		}
	}
	p.files = append(p.files, next)
	return nil
}

func (p *plan) mentionsFloating(text string) bool {
	return regexp.MustCompile(`\b` + regexp.QuoteMeta(p.Floating.String()) + `\b`).MatchString(text)
}

// validate passes copies of the files to their programs. It adds HAProxy's file once the node's has proved valid.
func (p *plan) validate(scratch string) error {
	copyOf := func(path string) string { return filepath.Join(scratch, filepath.Base(path)) }
	check := func(f plannedFile) error {
		if f.validator == nil {
			return nil
		}
		text := strings.ReplaceAll(f.Text, resetScript, copyOf(resetScript))
		if f.Path == nodeFile && f.origin == edited {
			text = f.old
		}
		if err := os.WriteFile(copyOf(f.Path), []byte(text), f.Mode); err != nil {
			return err
		}
		if !f.write && (f.Path != nodeFile || p.hasData) { // it is in use, and may depend on the service's environment
			return nil
		}
		if _, err := p.host.run(append(slices.Clone(f.validator), copyOf(f.Path))...); err != nil {
			return errors.New("validation failed, and nothing was changed: " + strings.ReplaceAll(err.Error(), copyOf(f.Path), f.Path))
		}
		return nil
	}
	for _, f := range p.files {
		if err := check(f); err != nil {
			return err
		}
	}
	if !p.balanced() {
		return nil
	}
	listeners, err := p.host.planned(copyOf(nodeFile))
	if err != nil {
		return err
	}
	text, err := haproxy.Initial(listeners, core.NodeID(p.Node))
	if err != nil {
		return fmt.Errorf("generate %s: %w", haproxyFile, err)
	}
	err = p.addFile(File{Path: haproxyFile, Text: text, Mode: 0o644, unit: haproxyUnit, validator: []string{"haproxy", "-c", "-f"}})
	if err != nil {
		return err
	}
	return check(p.files[len(p.files)-1])
}

// planServices starts the services that are stopped, and has the others load their new files. It never restarts a
// member of a cluster, because the same command may be running on all machines.
func (p *plan) planServices() error {
	units := []string{nodeUnit}
	if p.balanced() {
		units = []string{conntrackdUnit, haproxyUnit, keepalivedUnit, followerUnit, nodeUnit}
	}
	interrupted := p.host.exists(unfinishedFile)
	for _, unit := range units {
		state, stateErr := p.host.property(unit, "ActiveState")
		enabled, enabledErr := p.host.property(unit, "UnitFileState")
		if err := cmp.Or(stateErr, enabledErr); err != nil {
			return err
		}
		if enabled == "" || strings.HasPrefix(enabled, "masked") {
			return fmt.Errorf("%s.service is masked or missing; run systemctl unmask %[1]s, or install its package again", unit)
		}
		s := service{unit: unit, enable: enabled != "enabled"}
		changed := interrupted || slices.ContainsFunc(p.files, func(f plannedFile) bool { return f.write && f.unit == unit })
		switch {
		case state == "inactive" || state == "failed":
			s.verb = "start"
		case !changed:
		case unit == nodeUnit && p.hasData:
			if p.needsRestart {
				p.notes = append(p.notes, "The node is running with its previous settings. Run systemctl restart trine on one "+
					"machine at a time, and wait for trine status --wait 10m in between.")
			}
		case (unit == haproxyUnit || unit == keepalivedUnit) && state == "active": // a reload keeps the clients connected
			s.verb = "reload"
		default:
			s.verb = "restart"
		}
		p.services = append(p.services, s)
	}
	return nil
}

// isEmpty reports whether the machine is already set up.
func (p *plan) isEmpty() bool {
	return !p.fixSecret && !slices.ContainsFunc(p.files, func(f plannedFile) bool { return f.write }) &&
		!slices.ContainsFunc(p.services, func(s service) bool { return s.enable || s.verb != "" })
}
