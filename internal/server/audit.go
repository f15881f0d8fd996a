package server

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/pflag"

	"trine/internal/cli/term"
	"trine/internal/core"
	"trine/internal/service/auditlog"
)

// auditConfig is the table [audit] of the configuration file.
type auditConfig struct {
	File      string `toml:"file"`
	FileMax   string `toml:"file-max"`
	Stream    bool   `toml:"stream"`
	StreamMax string `toml:"stream-max"`
	Retention string `toml:"retention"`
}

func defaultAuditConfig() auditConfig {
	return auditConfig{FileMax: "100MiB", StreamMax: "1GiB", Retention: "90d"}
}

func (a *auditConfig) flags(f *pflag.FlagSet) {
	f.StringVar(&a.File, "audit-file", a.File,
		"file for this node's audit log, as JSON lines; a relative path is inside the data directory (default: disabled)")
	f.StringVar(&a.FileMax, "audit-file-max", a.FileMax, "maximum size of all audit files together; at least 4MiB")
	f.BoolVar(&a.Stream, "audit-stream", a.Stream, "store the audit log in replicated streams; use the same on every node")
	f.StringVar(&a.StreamMax, "audit-stream-max", a.StreamMax, "size above which the audit streams drop their oldest records; at least 64MiB")
	f.StringVar(&a.Retention, "audit-retention", a.Retention, "age at which the audit streams drop a record; at least 1h")
}

// limits returns the options of a store without its destinations.
func (a *auditConfig) limits() (o auditlog.Options, err error) {
	if o.FileBytes, err = term.ParseSize(a.FileMax); err != nil || o.FileBytes < auditlog.MinFileBytes {
		return o, fmt.Errorf("invalid --audit-file-max %q: use a size of at least %dMiB", a.FileMax, auditlog.MinFileBytes>>20)
	}
	if o.StreamBytes, err = term.ParseSize(a.StreamMax); err != nil || o.StreamBytes < auditlog.MinStreamBytes {
		return o, fmt.Errorf("invalid --audit-stream-max %q: use a size of at least %dMiB", a.StreamMax, auditlog.MinStreamBytes>>20)
	}
	if o.Retention, err = term.ParseDuration(a.Retention); err != nil || o.Retention < time.Hour {
		return o, fmt.Errorf("invalid --audit-retention %q: use a duration of at least 1h, such as 90d", a.Retention)
	}
	return o, nil
}

func (a *auditConfig) check() error {
	_, err := a.limits()
	return err
}

// auditFile returns the path of the audit file, or "" if there is none.
func (c *config) auditFile() string {
	if c.Audit.File == "" || filepath.IsAbs(c.Audit.File) {
		return c.Audit.File
	}
	return filepath.Join(c.Data, c.Audit.File)
}

// checkAuditFile returns an error if the path cannot be used for the audit file. It creates nothing.
func (c *config) checkAuditFile() error {
	path := c.auditFile()
	if path == "" || c.alone() {
		return nil
	}
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("invalid --audit-file: %s is not a regular file", path)
	}
	dir, errDir := filepath.Abs(filepath.Dir(path))
	data, errData := filepath.Abs(c.Data)
	if err := cmp.Or(errDir, errData); err != nil {
		return err
	}
	if below, err := filepath.Rel(dir, data); err == nil && filepath.IsLocal(below) {
		return nil // a node creates its data directory and the parents
	}
	if info, err := os.Stat(dir); err != nil {
		return fmt.Errorf("invalid --audit-file: cannot use its directory: %w", err)
	} else if !info.IsDir() {
		return fmt.Errorf("invalid --audit-file: %s is not a directory", dir)
	}
	return nil
}

// startAudit starts to store the audit log, if it is enabled. It must precede the listeners for clients.
func (s *server) startAudit() error {
	c := &s.config
	o, err := c.Audit.limits()
	if err != nil {
		return err
	}
	o.File, o.Log, o.Account = c.auditFile(), s.log, s.budget.Account()
	if c.Audit.Stream {
		o.Core = s.seam
	}
	log := s.admin.Events().Audit()
	log.SetNode(core.NodeID(c.Node))
	log.SetClock(s.seam.Cluster().Now)
	if s.audit, err = auditlog.Open(log, o); err != nil {
		return fmt.Errorf("open --audit-file: %w", err)
	}
	s.admin.ServeAudit(s.audit)
	return nil
}
