package nodes

import (
	"fmt"
	"os"
	"path/filepath"
)

// failOnDataRaces runs the tests, and returns their exit code, or 1 if any process that they started has reported a
// data race. Only a binary that was built with -race writes such reports. They are collected in one place, because a
// test may kill a node, or delete its log, without reading it.
func failOnDataRaces(run func() int) int {
	dir, err := os.MkdirTemp("", "trine-races-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	// By default, a process waits for a second before it exits, which would slow down every command.
	os.Setenv("GORACE", "atexit_sleep_ms=0 log_path="+filepath.Join(dir, "report"))
	code := run()
	reports, _ := filepath.Glob(filepath.Join(dir, "report.*")) // the pattern is valid
	for _, file := range reports {
		text, err := os.ReadFile(file)
		if err != nil {
			text = []byte(err.Error())
		}
		fmt.Fprintf(os.Stderr, "FAIL: data race in process %s:\n%s\n", filepath.Ext(file)[1:], text)
		code = 1
	}
	return code
}
