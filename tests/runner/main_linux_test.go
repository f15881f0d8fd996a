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

// fakeTables replace the table in a child process. The scripts note in a file that they ran, and the file .git/second
// has further commands for the second one.
var fakeTables = map[string][]part{
	"scripts": {
		{name: "quick", tier: quick, steps: []step{{script: `true`}}},
		{name: "ci", tier: ci, background: true, steps: []step{{script: `. .git/ci`}}},
		{name: "a-first", tier: release, steps: []step{{script: `echo first >>.git/ran; echo "binary=${TRINE_TEST_BINARY-}"`}}},
		{name: "a-second", tier: release, reads: "suite", steps: []step{{script: `echo second >>.git/ran; . .git/second`}}},
		{name: "b", tier: release, steps: []step{{script: `echo b >>.git/ran`}}},
	},
	"go": {
		{name: "quick", tier: quick, steps: []step{{owns: []string{"./p TestQuick"}}}},
		{name: "ci", tier: ci, steps: []step{{env: "SETTING=ci", rest: []string{"./..."}}}},
		{name: "long", tier: release, steps: []step{{owns: []string{"./p TestCases/long"}}}},
	},
}

func TestMain(m *testing.M) {
	fake := fakeTables[os.Getenv("FAKE_TABLE")]
	if fake == nil {
		os.Exit(m.Run())
	}
	table, gracePeriod = fake, 10*time.Millisecond
	main()
	os.Exit(0)
}

// repository is a directory that looks like a Git repository to a runner with a fake table. The command git is a
// script, because `make test-go` requires only Go. It prints the files .git/head and .git/changes.
type repository struct {
	*testing.T
	dir, table string
}

const fakeGit = `#!/bin/sh
case "$*" in
"rev-parse HEAD") cat .git/head ;;
rev-parse*--git-common-dir) echo "$PWD/.git" ;;
ls-files*) printf '%s\0' go.mod README.md suite ;;
status*) cat .git/changes ;;
*) exit 2 ;;
esac`

// fakeGo replaces gotestsum, which the fake module does not have.
const fakeGo = `#!/bin/sh
[ "$1" = tool ] || exec go "$@"
echo SUMMARY`

func newRepository(t *testing.T) repository {
	r := repository{t, t.TempDir(), "scripts"}
	for name, text := range map[string]string{"git": fakeGit, "fakego": fakeGo, "head": "11111111aa", "changes": "", "second": "", "ci": "",
		"../go.mod": "module trine\n\ngo 1.27\n", "../README.md": "", "../suite": "", "../tests/toolexec": "#!/bin/sh\nshift; exec \"$@\""} {
		r.write(name, text)
	}
	return r
}

func (r repository) check(err error) {
	if r.Helper(); err != nil {
		r.Fatal(err)
	}
}

func (r repository) path(name string) string { return filepath.Join(r.dir, ".git", name) }
func (r repository) write(name, text string) {
	r.check(os.MkdirAll(filepath.Dir(r.path(name)), 0o755))
	r.check(os.WriteFile(r.path(name), []byte(text), 0o755))
}

func (r repository) read(name string) string {
	text, _ := os.ReadFile(r.path(name))
	return string(text)
}

// start starts the runner. Leading arguments of the form NAME=VALUE are environment variables.
func (r repository) start(args ...string) *exec.Cmd {
	self, err := os.Executable()
	r.check(err)
	env := append(os.Environ(), "FAKE_TABLE="+r.table, "GO="+r.path("fakego"), "TMPDIR="+r.path(""), "PATH="+r.path("")+":"+os.Getenv("PATH"),
		"RELEASE_RESULTS=", resultsVariable+"=", "TRINE_TEST_SIZE=")
	for _, name := range overrides {
		env = append(env, name+"=")
	}
	for ; strings.Contains(args[0], "="); args = args[1:] {
		env = append(env, args[0])
	}
	cmd := exec.Command(self, args...)
	cmd.Env, cmd.Dir, cmd.Stdout = env, r.dir, new(bytes.Buffer)
	cmd.Stderr = cmd.Stdout
	r.check(cmd.Start())
	return cmd
}

var tableRow = regexp.MustCompile(`(?m)^(?:\.ci/run|a-\w+|b)  +(\D.*?)  `)

// expect waits for the runner, and compares what it ran, the results in its table, and its exit status.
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

func (r repository) contains(output, want string) {
	if r.Helper(); !strings.Contains(output, want) {
		r.Errorf("%q is not in the output:\n%s", want, output)
	}
}

// runCI runs some groups as .ci/run does, and returns the command that prints the summary.
func (r repository) runCI(env string, groups ...string) *exec.Cmd {
	results := resultsVariable + "=" + r.TempDir()
	for _, group := range groups {
		_ = r.start(results, "run", group).Wait() // the summary repeats the outcome
	}
	return r.start(results, env, "summary", "-record", "-commit", r.read("head"))
}

func (r repository) passCI() { r.expect(r.runCI("A=", "quick", "ci"), "", "", 0) }

func TestResultStaysValidUntilItsInputsChange(t *testing.T) {
	r := newRepository(t)
	r.passCI()
	r.expect(r.start("release", "-list"), "", "passed, not run, not run, not run", 1)
	r.write("second", "echo broken; false | true; true")
	r.expect(r.start("TRINE_TEST_BINARY=other", "release"), "first second b", "passed, passed, failed, passed", 1)
	r.write("second", "")
	r.expect(r.start("release"), "second", "passed, passed, passed (1 failed before), passed", 0)
	r.contains(r.read("release-check/3-a-second-11111111.log"), "\nbroken\n")
	r.contains(r.read("release-check/2-a-first-11111111.log"), "\nbinary=\n")

	r.write("head", "22222222bb")
	r.write("../suite", "changed")
	r.expect(r.start("release"), "second", "not run (passed on 11111111), passed, passed, passed", 1)
	r.passCI()
	r.expect(r.start("release"), "", "passed, passed, passed, passed", 0)

	r.write("second", "false")
	r.expect(r.start("release", "a"), "first second", "passed, failed", 1)
	r.expect(r.start("release", "-list"), "", "passed, passed, failed, passed", 1)
	r.expect(r.start("release", "a-sec"), "", "", 1)
	r.expect(r.start("release", "quick"), "", "", 1)
}

func TestOnlyACompletePassOfCIIsRecorded(t *testing.T) {
	r := newRepository(t)
	r.contains(r.expect(r.runCI("A=", "quick"), "", "", 1), "ci did not run")
	r.contains(r.expect(r.runCI("SIM_SEEDS=1", "quick", "ci"), "", "", 0), "SIM_SEEDS is set")
	r.write("changes", " M file\n")
	r.contains(r.expect(r.runCI("A=", "quick", "ci"), "", "", 0), "the work tree has changes")
	r.write("changes", "")
	r.write("ci", "false")
	if output := r.expect(r.runCI("A=", "quick", "ci"), "", "", 1); !strings.HasSuffix(output, "ci failed\nSUMMARY\n") {
		t.Errorf("the output does not end with the failure and the summary:\n%s", output)
	}
	r.expect(r.start("release", "-list"), "", "not run, not run, not run, not run", 1)
}

func TestChangedTreeGetsNoResult(t *testing.T) {
	r := newRepository(t)
	r.write("changes", " M file\n")
	r.expect(r.start("release"), "", "", 1)
	r.expect(r.start("release", "-try", "a"), "first second", "passed, passed", 0)
	r.write("changes", "")
	r.write("second", "echo ' M file' >.git/changes")
	r.expect(r.start("release"), "first second", "not run, passed, interrupted, not run", 1)
	r.write("changes", "")
	r.write("second", "echo 22222222bb >.git/head")
	r.expect(r.start("release"), "second", "not run, passed, interrupted, not run", 1)
}

func TestNoProcessOutlivesItsPart(t *testing.T) {
	// The daemon has its own session, loses its parent, and ignores SIGTERM.
	const daemon = `(trap '' TERM; setsid sleep 600 & echo $! >.git/daemon);`
	r := newRepository(t)
	r.passCI()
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
	running := r.start("release")
	r.read("started")
	if output := r.expect(r.start("release"), "first second", "", 1); !strings.Contains(output, "another check is running") {
		t.Errorf("a second check printed %q", output)
	}
	r.check(running.Process.Signal(syscall.SIGINT))
	r.expect(running, "", "passed, passed, interrupted, not run", 1)
	expectNoDaemon()

	r.write("second", daemon)
	r.expect(r.start("release"), "second b", "passed, passed, passed, passed", 0)
	expectNoDaemon()
}

// goTests note their names and settings in .git/ran. With BREAK, they skip, or lose a subtest.
const goTests = `package p
import ("fmt"; "os"; "testing")
func note(t *testing.T) {
	f, _ := os.OpenFile("../.git/ran", os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	fmt.Fprintf(f, "%s:%s:%s%s ", t.Name(), os.Getenv("TRINE_TEST_SIZE"), os.Getenv("SETTING"), os.Getenv("GOGC"))
	if os.Getenv("BREAK") == "skip" { t.Skip() }
	if os.Getenv("BREAK") == "fail" { t.Fail() }
}
func TestQuick(t *testing.T) { note(t) }
func TestCases(t *testing.T) {
	t.Run("longer", note)
	if os.Getenv("BREAK") != "subtest" { t.Run("long", note) }
}`

func TestGoTestsRunInTheirPartsOnly(t *testing.T) {
	r := newRepository(t)
	r.table = "go"
	r.write("../p/p_test.go", goTests)
	r.expect(r.start("run", "quick", "ci", "long"), "TestQuick:: TestCases/longer:large:ci TestCases/long:large:", "", 0)
	r.expect(r.start("run", "-go-only", "-only", "./p TestCases", "quick", "ci"), "TestCases/longer::ci", "", 0)
	r.contains(r.expect(r.start("run", "-only", "./p TestQuick", "ci"), "", "", 1), "no test matches")
	r.contains(r.expect(r.start("BREAK=subtest", "run", "long"), "", "", 1), "did not run: ./p TestCases/long")
	r.contains(r.expect(r.start("BREAK=fail", "run", "quick"), "TestQuick::", "", 1), "failed: ./p TestQuick")
	r.contains(r.expect(r.start("BREAK=skip", "run", "ci"), "TestCases/longer:large:ci", "", 1), "skipped: ./p TestCases/longer")

	// make test tolerates a skip, but CI does not.
	results := resultsVariable + "=" + t.TempDir()
	r.expect(r.start(results, "BREAK=skip", "run", "quick"), "TestQuick::", "", 0)
	r.contains(r.expect(r.start(results, "summary"), "", "", 1), "TestQuick was skipped")
}
