package lint

import (
	"fmt"
	"go/ast"
	"go/types"
	"slices"
	"strings"
	"testing"
)

// rawReaders lists the functions that may access a file or standard input without package textfile, with the reason.
var rawReaders = map[string]string{
	"cli.openVerifiedBackup":           "binary backup",
	"cli.electCommand":                 "passes standard input to term.RequireYes",
	"cli.look":                         "binary backup",
	"cli.planRestore":                  "binary backup",
	"cli/term.Write":                   "writes a prompt to the terminal",
	"cli.readBackup":                   "binary backup",
	"cli/haproxy.update":               "exact bytes for a checksum",
	"server/setup.read":                "exact bytes for a checksum",
	"util/atomicfile.SyncDir":          "flushes a directory",
	"cli/messages.read":                "decodes lines, but not the bytes between delimiters",
	"cli/messages.readFile":            "exact bytes of a message body",
	"cli/topics.publish":               "exact bytes of a message body",
	"service/auditlog.open":            "written by Trine",
	"service/auditlog.scanFile":        "written by Trine",
	"util/outbound.ReadTLSFile":        "calls textfile.Decode",
	"util/prom.field":                  "file of the kernel",
	"service/tier/s3/s3test.GetObject": "binary object",
	"service/timeseries.readFile":      "written by Trine",
	"server.RecoverCommand":            "passes standard input to term.RequireYes",
	"server.cgroupMemory":              "file of the kernel",
	"server.keptSecret":                "needs both the raw and the decoded secret",
	"server.lockTemporaryDir":          "locks a directory",
	"server.readState":                 "written by Trine",
	"server.readSecret":                "needs both the raw and the decoded secret",
	"server/doctor.lines":              "file of the kernel",
}

// rawInputs are the ways to access a file or standard input without decoding it.
var rawInputs = []string{"os.Stdin", "os.ReadFile", "os.Open", "os.OpenFile", "os.OpenInRoot", "os.OpenRoot", "os.NewFile",
	"fs.ReadFile", "vfs.ReadFile", "tls.LoadX509KeyPair", "textfile.ReadRaw"}

// rawInputUses returns the uses of rawInputs and of a command's standard input in a declaration.
func rawInputUses(decl ast.Decl) (uses []*ast.SelectorExpr) {
	ast.Inspect(decl, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			return !isSafeCall(n)
		case *ast.SelectorExpr:
			if n.Sel.Name == "InOrStdin" || slices.Contains(rawInputs, types.ExprString(n)) {
				uses = append(uses, n)
			}
		}
		return true
	})
	return uses
}

// isSafeCall reports whether a call decodes its input, only writes, or reads a file of the kernel.
func isSafeCall(call *ast.CallExpr) bool {
	name, text := types.ExprString(call.Fun), types.ExprString(call)
	if slices.Contains(rawInputs, name) {
		return strings.Contains(text, "os.O_WRONLY") || strings.HasPrefix(text, name+`("/proc/`)
	}
	return strings.HasPrefix(name, "textfile.") || name == "term.RequireYes" || name == "os.Stdin.Fd"
}

// undecodedInput returns the places that bypass package textfile, and the entries of allowed that are not needed.
func undecodedInput(files []*file, allowed map[string]string) (bad []string) {
	used := map[string]bool{}
	for _, f := range files {
		if f.test() || !matches(f.pkg(), "cmd/trine admin/... cli/... front/... protocol/... server/... service/... util/...") || f.pkg() == "util/textfile" {
			continue
		}
		for _, i := range f.imports() {
			if strings.HasPrefix(i.path, "golang.org/x/text/encoding") {
				bad = append(bad, f.path+": decodes text itself; use package util/textfile")
			}
		}
		for _, decl := range f.ast.Decls {
			name := f.pkg()
			if fn, ok := decl.(*ast.FuncDecl); ok {
				name += "." + fn.Name.Name
			}
			for _, use := range rawInputUses(decl) {
				if used[name] = true; allowed[name] == "" {
					bad = append(bad, fmt.Sprintf("%s: %s does not decode byte order marks, UTF-16 or CRLF; use package "+
						"util/textfile, or add %q to rawReaders if people do not edit this input", f.set.Position(use.Pos()),
						types.ExprString(use), name))
				}
			}
		}
	}
	for name := range allowed {
		if !used[name] {
			bad = append(bad, fmt.Sprintf("%q no longer reads raw input; remove it from rawReaders", name))
		}
	}
	return bad
}

func TestTextIsReadThroughTextfile(t *testing.T) {
	for _, problem := range undecodedInput(source(t), rawReaders) {
		t.Error(problem)
	}
}

func TestUndecodedInputIsDetected(t *testing.T) {
	for statement, want := range map[string]int{
		`os.ReadFile(flag)`:                     1,
		`bufio.NewScanner(os.Stdin)`:            1,
		`io.ReadAll(cmd.InOrStdin())`:           1,
		`os.OpenFile(flag, os.O_RDONLY, 0)`:     1,
		`textfile.ReadRaw(flag)`:                1,
		`textfile.FirstLine(os.Stdin)`:          0,
		`os.ReadFile("/proc/self/limits")`:      0,
		`os.OpenFile(flag, os.O_WRONLY, 0o600)`: 0,
	} {
		f, err := parse("internal/cli/example.go", "package cli\nfunc run() { "+statement+" }")
		if err != nil {
			t.Fatal(err)
		}
		if got := undecodedInput([]*file{f}, nil); len(got) != want {
			t.Errorf("%s: got %q, want %d problems", statement, got, want)
		}
	}
}
