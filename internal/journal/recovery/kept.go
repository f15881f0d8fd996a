package recovery

import (
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"

	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/kept"
	"trine/internal/journal/wal"
)

// addKept registers a file in the directory of the log if it has the name of a kept file. Recovery reads no tables, so that
// its duration does not depend on the amount of data.
func (rc *recovery) addKept(name string) {
	digits, isKept := strings.CutSuffix(name, format.KeptSuffix)
	if gen, err := strconv.ParseUint(digits, 16, 64); isKept && err == nil {
		rc.Files.AddKept(gen, path.Join(rc.logPath, name))
	}
}

// addCovered closes a log file that the packs cover. It becomes a spare, unless it was kept and its new name is lost.
func (rc *recovery) addCovered(f *wal.File, gen uint64) error {
	defer f.Data.Close()
	isKept, err := kept.HasTable(f.Data, rc.Dir.ID, gen)
	switch {
	case err != nil:
		return fmt.Errorf("read log %q: %w", f.Name, err)
	case isKept && !rc.Files.HasKept(gen):
		rc.Files.AddKept(gen, f.Name)
	default:
		rc.logState.Spares = append(rc.logState.Spares, f.Name)
	}
	return nil
}

// checkSpans marks a stream as corrupt if the first or the last file of a span is missing. The cleaner checks the others.
func (rc *recovery) checkSpans(s *index.Stream) {
	for i := range s.Parts {
		p := &s.Parts[i]
		if !p.IsSpan() {
			continue
		}
		gen := p.File
		if rc.Files.HasKept(gen) {
			gen = p.LastFile()
		}
		if !rc.Files.HasKept(gen) {
			rc.markCorrupt(format.Corrupt(rc.Dir.FileName(format.FileID{Kind: format.InKept, Number: gen}), 0, fs.ErrNotExist), s.ID)
		}
	}
}
