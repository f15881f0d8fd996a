package cli

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"trine/internal/backup"
	"trine/internal/cli/term"
)

// chooseBackup returns path itself, or for a directory its newest backup that has all that is to be restored.
func chooseBackup(path string, wanted *backup.Choice) (string, error) {
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return path, nil // opening it reports the error
	}
	files, err := backupsIn(path)
	if err != nil || len(files) == 0 {
		return path, err
	}
	var selections []string
	for _, file := range slices.Backward(files) {
		w, err := look(file)
		if err != nil {
			return "", fmt.Errorf("%s: %w; to restore another backup, specify its file", file, err)
		}
		if w.Covers(wanted) {
			return announceBackup(file, ""), nil
		}
		selections = append(selections, strings.Join(w.Only, ", "))
	}
	if len(slices.Compact(slices.Clone(selections))) == 1 { // the directory is meant for this selection
		return announceBackup(files[len(files)-1], ", which has only "+selections[0]), nil
	}
	return "", fmt.Errorf("no backup in %s has everything that you want to restore (the newest has only %s); "+
		"select topics or queues, or specify one of the files that trine backup list shows", path, selections[0])
}

func announceBackup(file, remark string) string {
	fmt.Fprintf(term.Stderr, "Restoring %s.\n", term.Text(file+remark))
	return file
}
