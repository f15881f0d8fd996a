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
	for i, file := range slices.Backward(files) {
		w, err := look(file)
		if err != nil {
			return "", fmt.Errorf("%s: %w; to restore another backup, specify its file", file, err)
		}
		if w.Covers(wanted) {
			return chooseLast(files[:i+1], wanted, "")
		}
		selections = append(selections, strings.Join(w.Only, ", "))
	}
	if len(slices.Compact(slices.Clone(selections))) == 1 { // the directory is meant for this selection
		return chooseLast(files, wanted, ", which has only "+selections[0])
	}
	return "", fmt.Errorf("no backup in %s has everything that you want to restore (the newest has only %s); "+
		"select topics or queues, or specify one of the files that trine backup list shows", path, selections[0])
}

// chooseLast announces and returns the last of files. It fails if that backup is incomplete and an earlier one is not,
// because each of the two then has messages that the other lacks.
func chooseLast(files []string, wanted *backup.Choice, remark string) (string, error) {
	file := files[len(files)-1]
	newest, err := look(file)
	if err != nil {
		return "", fmt.Errorf("%s: %w", file, err)
	}
	if unread := newest.Unread(wanted); len(unread) > 0 {
		for _, earlier := range slices.Backward(files[:len(files)-1]) {
			w, err := look(earlier)
			if err == nil && (w.Covers(wanted) || slices.Equal(w.Only, newest.Only)) && len(w.Unread(wanted)) == 0 {
				if more := len(unread) - 1; more > 0 {
					unread[0] += fmt.Sprintf("; and %d more", more)
				}
				return "", fmt.Errorf("the newest backup, %s, is incomplete (%s); the newest complete backup is %s; "+
					"specify the file to restore", file, unread[0], earlier)
			}
		}
	}
	fmt.Fprintf(term.Stderr, "Using %s.\n", term.Text(file+remark))
	return file, nil
}
