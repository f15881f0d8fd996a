//go:build full

// Package installed tests that the program can be installed as the README says.
package installed

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestTwoCommandsInstallFromARepository: git clone and make install.
func TestTwoCommandsInstallFromARepository(t *testing.T) {
	source, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	run := func(in, name string, args ...string) string {
		t.Helper()
		cmd := exec.Command(name, args...)
		cmd.Dir = in
		cmd.Env = append(os.Environ(), "MAKEFLAGS=", "MAKELEVEL=")
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
		}
		return string(out)
	}
	run(dir, "git", "clone", "--quiet", "file://"+source, "trine")
	run(filepath.Join(dir, "trine"), "make", "install", "PREFIX="+filepath.Join(dir, "usr"))
	commit := strings.TrimSpace(run(source, "git", "rev-parse", "HEAD"))
	if said := run(dir, filepath.Join(dir, "usr/bin/trine"), "version"); !regexp.MustCompile(`^trine \d+\.\d+\.\d+\ncommit +` + commit).MatchString(said) {
		t.Errorf("the installed program does not print a release number and its commit %s:\n%s", commit, said)
	}
	for _, file := range []string{"man/man1/trine-status.1", "bash-completion/completions/trine",
		"doc/trine/README.md", "doc/trine/docs/operate/INSTALL.md"} {
		if _, err := os.Stat(filepath.Join(dir, "usr/share", file)); err != nil {
			t.Error(err)
		}
	}
}
