package main

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"syscall"

	"trine/internal/core"
)

// importedDefinitions is the record that a definitions file was imported. Its fill restarts the nodes, so it comes first.
var importedDefinitions = feature{"imported-definitions", forVersions(core.SafeDefaultsVersion, 0, fillImportedDefinitions),
	checkImportedDefinitions}

// definitionsFile is passed to the nodes if it exists.
func (c *cluster) definitionsFile() string { return filepath.Join(c.dir, "imported.json") }

func fillImportedDefinitions(c *cluster) error {
	return steps(
		func() error {
			return os.WriteFile(c.definitionsFile(), []byte(`{"vhosts": [{"name": "revoked"}]}`), 0o644)
		},
		func() error { return c.stop(syscall.SIGTERM) },
		c.start,
		func() error {
			_, err := c.api("DELETE", "vhosts/revoked", nil)
			return err
		})
}

func checkImportedDefinitions(c *cluster) error {
	if _, err := os.Stat(c.definitionsFile()); err != nil {
		return err
	}
	hosts, err := c.api("GET", "vhosts", nil)
	if bytes.Contains(hosts, []byte(`"revoked"`)) {
		return errors.New("the unchanged definitions file was imported again")
	}
	return err
}
