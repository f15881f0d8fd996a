package cli

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"

	"trine/internal/backup"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/util/english"
)

// recordBackup tells the cluster about a complete backup of everything, so that its status can report when they stop.
func (c *client) recordBackup(path string, r *backup.Report) {
	if len(r.Only) > 0 || len(r.Lacks) > 0 || path == "-" { // the reader of a pipe may store nothing
		return
	}
	err := c.Call(http.MethodPut, "backup/last", nil, backup.Completed{Begun: r.Begun.UnixMilli(), Manual: term.Asked()}, nil)
	if err != nil && !remote.NotFound(err) { // a node of the previous release keeps no record
		term.Warn("the backup is complete, but the cluster's status does not show it: %v", err)
	}
}

// removeOldBackups verifies the file newest, and then removes the backups in its directory that are older than the last
// keep complete ones. It leaves files that were named by the user or cannot be read, and those that newest cannot replace.
func removeOldBackups(newest string, keep int, notices io.Writer) error {
	verified, err := openVerifiedBackup(newest, nil)
	if err != nil {
		return fmt.Errorf("no backups were removed, because the new one failed verification: %w", err)
	}
	verified.Close()
	model, err := look(newest)
	if err != nil {
		return err
	}
	paths, err := backupsIn(filepath.Dir(newest))
	if err != nil {
		return err
	}
	complete, foreign := 1, 0
	for _, path := range slices.Backward(paths) {
		// A later name belongs to an overlapping run. If the two runs removed each other's files, no backup might remain.
		if path >= newest || !backup.IsFileName(filepath.Base(path)) {
			continue
		}
		switch old, err := look(path); {
		case err != nil:
			term.Warn("keeping %s, which cannot be read: %v", path, err)
		case old.Cluster != model.Cluster || model.Cluster == "": // a node of the previous release writes no ID
			foreign++
		case !slices.Equal(old.Only, model.Only), omitsHistory(model.Report) && !omitsHistory(old.Report):
		case complete < keep:
			if len(old.Lacks) == 0 && omitsHistory(old.Report) == omitsHistory(model.Report) {
				complete++
			}
		default:
			if err := os.Remove(path); err != nil {
				return err
			}
			fmt.Fprintf(notices, "Removed %s.\n", path)
		}
	}
	if foreign > 0 {
		fmt.Fprintf(notices, "Kept %s of another cluster or an earlier release.\n", english.Count(foreign, "backup"))
	}
	return nil
}

// omitsHistory reports whether a backup lacks messages because of --local-only.
func omitsHistory(r *backup.Report) bool {
	return slices.ContainsFunc(r.Contents, func(s backup.Summary) bool { return s.Omitted > 0 })
}
