package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// fakeParts note in a file that they ran. The file .git/second has the commands of the second one.
var fakeParts = []part{
	{"a-first", 1, `echo first >>.git/ran; echo "binary=${TRINE_TEST_BINARY-}"`},
	{"a-second", 2, `echo second >>.git/ran; . .git/second`},
	{"b", 3, `echo b >>.git/ran`},
}

func TestMain(m *testing.M) {
	if os.Getenv("RELEASECHECK_FAKE") == "" {
		os.Exit(m.Run())
	}
	parts, gracePeriod = fakeParts, 10*time.Millisecond
	main()
	os.Exit(0)
}

// repository is a directory that looks like a Git repository to a check with the fake parts. The command git is a
// script, because `make test` requires only Go. It prints the files .git/commits and .git/changes.
type repository struct {
	*testing.T
	dir string
}

const fakeGit = `#!/bin/sh
case "$*" in
"rev-list HEAD") cat .git/commits ;;
"rev-parse HEAD") head -n 1 .git/commits ;;
rev-parse*--git-common-dir) echo "$PWD/.git" ;;
status*) cat .git/changes ;;
*) exit 2 ;;
esac`

func newRepository(t *testing.T) repository {
	r := repository{t, t.TempDir()}
	r.check(os.Mkdir(r.path(""), 0o755))
	r.write("git", fakeGit)
	r.write("commits", "11111111aa\n")
	r.write("changes", "")
	r.write("second", "")
	return r
}

func (r repository) check(err error) {
	if r.Helper(); err != nil {
		r.Fatal(err)
	}
}

func (r repository) path(name string) string { return filepath.Join(r.dir, ".git", name) }
func (r repository) write(name, text string) {
	r.check(os.WriteFile(r.path(name), []byte(text), 0o755))
}

func (r repository) read(name string) string {
	text, _ := os.ReadFile(r.path(name))
	return string(text)
}

func (r repository) start(args ...string) *exec.Cmd {
	self, err := os.Executable()
	r.check(err)
	cmd := exec.Command(self, args...)
	cmd.Env = append(os.Environ(), "RELEASECHECK_FAKE=1", "TRINE_TEST_BINARY=other", "TMPDIR="+r.dir, "PATH="+r.path("")+":"+os.Getenv("PATH"))
	cmd.Dir, cmd.Stdout = r.dir, new(bytes.Buffer)
	cmd.Stderr = cmd.Stdout
	r.check(cmd.Start())
	return cmd
}

var tableRow = regexp.MustCompile(`(?m)^(?:a-\w+|b)  +(.*?)  `)

// expect waits for a check, and compares the parts that it ran, the results in its table, and its exit status.
func (r repository) expect(cmd *exec.Cmd, ran, table string, status int) (output string) {
	r.Helper()
	_ = cmd.Wait()
	output = fmt.Sprint(cmd.Stdout)
	var results []string
	for _, row := range tableRow.FindAllStringSubmatch(output, -1) {
		results = append(results, row[1])
	}
	const format = "runs %v, table [%s], status %d"
	got := fmt.Sprintf(format, strings.Fields(r.read("ran")), strings.Join(results, ", "), cmd.ProcessState.ExitCode())
	if want := fmt.Sprintf(format, strings.Fields(ran), table, status); got != want {
		r.Fatalf("got %s, want %s; output:\n%s", got, want, output)
	}
	r.write("ran", "")
	return output
}

func TestOnlyPartsThatHaveNotPassedOnTheCommitRun(t *testing.T) {
	r := newRepository(t)
	r.expect(r.start("-list"), "", "not run, not run, not run", 1)
	r.write("second", "echo broken; false | true; true")
	r.expect(r.start(), "first second b", "passed, failed, passed", 1)
	r.write("second", "")
	r.expect(r.start(), "second", "passed, passed (1 failed before), passed", 0)
	if !strings.Contains(r.read("release-check/11111111-a-second-1.log"), "\nbroken\n") {
		t.Error("the log of the failed run was not kept")
	}
	if !strings.Contains(r.read("release-check/11111111-a-first-1.log"), "\nbinary=\n") {
		t.Error("a part saw TRINE_TEST_BINARY")
	}

	r.write("commits", "22222222bb\n11111111aa\n")
	r.expect(r.start("a"), "first second", "passed, passed, not run (passed on 11111111)", 1)
	r.write("commits", "33333333cc\n11111111aa\n") // 22222222 is not an ancestor
	r.expect(r.start("b", "a-second"), "second b", "not run (passed on 11111111), passed, passed", 1)
	r.expect(r.start("a-sec"), "", "", 1)
}

func TestPartFailsIfATestDidNotRun(t *testing.T) {
	r := newRepository(t)
	for _, line := range []string{"    --- SKIP: TestA/b (0.00s)", "=== SKIP: a TestA (0.00s)", "ok  \ttrine/a\t0.1s [no tests to run]"} {
		r.write("second", "echo '"+line+"'")
		r.expect(r.start("a-second"), "second", "not run, failed, not run", 1)
	}
}

func TestChangedTreeGetsNoResult(t *testing.T) {
	r := newRepository(t)
	r.write("changes", " M file\n")
	r.expect(r.start(), "", "", 1)
	r.expect(r.start("-try", "a"), "first second", "passed, passed", 0)
	r.write("changes", "")
	r.write("second", "echo ' M file' >.git/changes")
	r.expect(r.start(), "first second", "passed, interrupted, not run", 1)
	r.write("changes", "")
	r.write("second", "echo 22222222bb >.git/commits")
	r.expect(r.start(), "second", "passed, interrupted, not run", 1)
}

func TestNoProcessOutlivesItsPart(t *testing.T) {
	// The daemon has its own session, loses its parent, and ignores SIGTERM.
	const daemon = `(trap '' TERM; setsid sleep 600 & echo $! >.git/daemon);`
	r := newRepository(t)
	expectNoDaemon := func() {
		t.Helper()
		var pid int
		_, err := fmt.Sscan(r.read("daemon"), &pid)
		if r.check(err); syscall.Kill(pid, syscall.SIGKILL) == nil {
			t.Error("the daemon is still running")
		}
	}
	r.check(syscall.Mkfifo(r.path("started"), 0o600))
	r.write("second", daemon+"echo >.git/started; sleep 600")
	running := r.start()
	r.read("started")
	if output := r.expect(r.start(), "first second", "", 1); !strings.Contains(output, "another check is running") {
		t.Errorf("a second check printed %q", output)
	}
	r.check(running.Process.Signal(syscall.SIGINT))
	r.expect(running, "", "passed, interrupted, not run", 1)
	expectNoDaemon()

	r.write("second", daemon)
	r.expect(r.start(), "second b", "passed, passed, passed", 0)
	expectNoDaemon()
}

func TestRealPartsAreValidScriptsWithUniqueNames(t *testing.T) {
	script := prelude
	for _, p := range parts {
		script += p.script + "\n"
		if selected, _ := selectParts([]string{p.name}); len(selected) != 1 {
			t.Errorf("the name %s selects %d parts", p.name, len(selected))
		}
	}
	if output, err := exec.Command("bash", "-n", "-c", script).CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, output)
	}
}
