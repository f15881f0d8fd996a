package errcode

import (
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// TestCodesMatchKerr reads the constants from the source file, so it also covers any that are added later.
func TestCodesMatchKerr(t *testing.T) {
	set := token.NewFileSet()
	file, err := parser.ParseFile(set, "errcode.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	pkg, err := new(types.Config).Check("errcode", set, []*ast.File{file}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if pkg.Scope().Len() == 0 {
		t.Fatal("no constants found")
	}
	for _, name := range pkg.Scope().Names() {
		code, _ := constant.Int64Val(pkg.Scope().Lookup(name).(*types.Const).Val())
		want := "NONE"
		if e := kerr.TypedErrorForCode(int16(code)); e != nil {
			want = e.Message
		}
		if !strings.EqualFold(name, strings.ReplaceAll(want, "_", "")) {
			t.Errorf("%s = %d, but that code is %s in kerr", name, code, want)
		}
	}
}
