package server

import (
	"archive/zip"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"time"

	"trine/internal/admin"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/server/doctor"
	"trine/internal/util/atomicfile"
)

var (
	secretSetting = regexp.MustCompile(`(?i)pass|pwd|secret|token|credential|cookie|jaas|key$|psk`)
	// plainValue matches lists of numbers with an optional unit, switches, and IP addresses with an optional ID and port.
	plainValue = regexp.MustCompile(`^\[?((-?\d{1,15}(\.\d+)?( ?[a-zA-Z%]{1,3})?|true|false|off|none|` +
		`(\d+=)?(\d{1,3}(\.\d{1,3}){3}|localhost|\[::1?\])?([:/]\d{1,5})?)[, ]*)*\]?$`)
)

// publicValues returns the settings for a support bundle. Any text could be a secret, for example a URL with a password,
// so it shows only defaults, numbers and addresses.
func (c *config) publicValues() map[string]string {
	all, defaults := c.values(), anyConfig().values()
	for key, value := range all {
		if value != defaults[key] && (secretSetting.MatchString(key) || !plainValue.MatchString(value)) {
			all[key] = "(hidden)"
		}
	}
	return all
}

// writeBundle writes a ZIP archive with doctor's findings, and with what the node reports about its cluster. node is nil
// if it has no HTTP listener. A bundle is most needed in an outage, so it is written even if parts are missing.
func writeBundle(path string, node *remote.Client, findings []doctor.Finding) error {
	text, err := json.MarshalIndent(findings, "", "  ")
	if err != nil {
		return err
	}
	files := map[string][]byte{"doctor.json": text}
	missing := errors.New("the node cannot be asked about its cluster")
	if node != nil {
		missing = collect(node, files)
	}
	if missing != nil {
		files["missing.txt"] = []byte(missing.Error() + "\n")
		term.Warn("the bundle is incomplete: %v", missing)
	}
	var archive bytes.Buffer
	w := zip.NewWriter(&archive)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		f, err := w.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: time.Now()})
		if err == nil {
			_, err = f.Write(files[name])
		}
		if err != nil {
			return err
		}
	}
	if err := w.Close(); err != nil {
		return err
	}
	if err := atomicfile.Write(path, archive.Bytes(), 0o600); err != nil {
		return fmt.Errorf("write --bundle: %w", err)
	}
	fmt.Fprintf(term.Stderr, "Wrote %s.\n", path)
	return nil
}

// collect adds what a node reports to files, and returns what it could not get.
func collect(node *remote.Client, files map[string][]byte) error {
	var failures []error
	for _, path := range []string{"health", "events", "nodes", "cluster"} {
		var response json.RawMessage
		if err := node.Call(http.MethodGet, path, nil, nil, &response); err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", path, err))
			continue
		}
		files[cmp.Or(map[string]string{"health": "status"}[path], path)+".json"] = response
	}
	var d admin.Diagnostics
	if err := node.Call(http.MethodGet, "diagnostics", nil, nil, &d); err != nil {
		failures = append(failures, fmt.Errorf("settings, metrics and profiles: %w", err))
	}
	for _, n := range d.Nodes {
		for name, contents := range n.Files {
			files[fmt.Sprintf("node-%d/%s", n.Node, name)] = contents
		}
	}
	for _, id := range d.Missing {
		failures = append(failures, fmt.Errorf("node %d did not respond", id))
	}
	return errors.Join(failures...)
}
