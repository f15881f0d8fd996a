package cli

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"trine/internal/backup"
	"trine/internal/backup/archive"
	"trine/internal/cli/term"
	"trine/internal/core/wire"
	"trine/internal/service/auth/authtest"
)

// writeBackups returns a directory with the files 0.trinebackup, 1.trinebackup and so on, which have only an index.
func writeBackups(t *testing.T, backups ...archive.Contents) string {
	dir := t.TempDir()
	for i := range backups {
		var file bytes.Buffer
		w := authtest.Must(archive.NewWriter(&file, false))
		if err := w.End(wire.Append(nil, backups[i].Fields)); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(i)+backup.FileSuffix), file.Bytes(), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func captureBackupWarnings(t *testing.T) *bytes.Buffer {
	previous, captured := term.Stderr, &bytes.Buffer{}
	term.Stderr = captured
	t.Cleanup(func() { term.Stderr = previous })
	return captured
}

func TestRestoreOfDirectoryDoesNotPreferIncompleteBackup(t *testing.T) {
	captureBackupWarnings(t)
	const orders, mail = "amqp/q/%2F/orders", "amqp/q/%2F/mail"
	complete := archive.Contents{Streams: []archive.Held{{Name: orders}, {Name: mail}}}
	incomplete := archive.Contents{Streams: []archive.Held{{Name: orders, Lacks: "no leader"}, {Name: mail}}}
	deleted := archive.Contents{Streams: []archive.Held{{Name: orders, Gone: true}, {Name: mail}}}
	onlyMail := archive.Contents{Begin: archive.Begin{Only: []string{"queue mail"}}, Streams: []archive.Held{{Name: mail}}}
	const refusal = "2.trinebackup, is incomplete (queue orders: no leader); the newest complete backup is 0.trinebackup"
	for _, row := range []struct {
		name              string
		backups           []archive.Contents
		queues            []string
		wantFile, wantErr string
	}{
		{"whole cluster", []archive.Contents{complete, onlyMail, incomplete}, nil, "", refusal},
		{"affected queue", []archive.Contents{complete, incomplete, incomplete}, []string{"orders"}, "", refusal},
		{"other queue", []archive.Contents{complete, incomplete}, []string{"mail"}, "1.trinebackup", ""},
		{"no alternative", []archive.Contents{onlyMail, incomplete}, nil, "1.trinebackup", ""},
		{"queue deleted during the backup", []archive.Contents{complete, deleted}, nil, "1.trinebackup", ""},
		{"newer backup of a selection", []archive.Contents{incomplete, complete, onlyMail}, nil, "1.trinebackup", ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Chdir(writeBackups(t, row.backups...))
			file, err := chooseBackup(".", &backup.Choice{Queues: row.queues})
			if file != row.wantFile || (err != nil) != (row.wantErr != "") || err != nil && !strings.Contains(err.Error(), row.wantErr) {
				t.Errorf("got file %q and error %v, want file %q and error %q", file, err, row.wantFile, row.wantErr)
			}
		})
	}
}

func TestBackupSelectionWarnsAboutUnmatchedNames(t *testing.T) {
	only := chosen{topics: []string{"kafka/clicks", "klicks"}, queues: []string{"ord*", "clicks"}}
	got := only.choice().Unmatched(backup.Summarize(&archive.Contents{Streams: []archive.Held{{Name: "amqp/q/%2F/orders"}, {Name: "kafka/clicks/0"}}}))
	if want := []string{"the backup has no topic klicks", "the backup has no queue clicks"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
