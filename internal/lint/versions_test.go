package lint

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"path"
	"regexp"
	"strconv"
	"strings"

	"trine/internal/core"
)

const versionFile = "internal/core/version.go"

var (
	// clusterVersion matches the expressions whose value is a cluster version.
	clusterVersion = regexp.MustCompile(`(?i)\b(cluster(\(\))?|meta|catalog|env)\.Version(\(\))?$|\.(Newest|Knows)$|^clusterVersion$`)
	// catalogVersion matches the same inside package catalog.
	catalogVersion = regexp.MustCompile(`\.version$`)
	// ownConstant matches a literal, and the usual names of a constant that is not in versionFile.
	ownConstant = regexp.MustCompile(`^([1-9]\d*|\w+(Version|From|Since))$`)
)

// oldVersions keeps cluster versions before core.OldestVersion out of all files but the readers of old data. A version
// may be compared only with the constants of versionFile, and none of those may be older.
func oldVersions(files []*file) (bad []string) {
	for _, f := range files {
		if base := path.Base(f.path); f.test() || !strings.HasPrefix(f.path, "internal/") || base == "replay.go" || base == "legacy.go" {
			continue
		}
		isVersion := func(x ast.Expr) bool {
			text := types.ExprString(x)
			return clusterVersion.MatchString(text) || f.pkg() == "core/catalog" && catalogVersion.MatchString(text)
		}
		isConstant := func(x ast.Expr) bool { return f.pkg() != "core" && ownConstant.MatchString(types.ExprString(x)) }
		ast.Inspect(f.ast, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.BinaryExpr:
				compares := n.Op.Precedence() == token.EQL.Precedence()
				if compares && (isVersion(n.X) && isConstant(n.Y) || isVersion(n.Y) && isConstant(n.X)) {
					bad = append(bad, fmt.Sprintf("%s: compare a cluster version only with the constants of %s", f.set.Position(n.Pos()), versionFile))
				}
			case *ast.ValueSpec:
				if f.path == versionFile && isObsolete(n) {
					bad = append(bad, fmt.Sprintf("%s: every cluster has reached %s; delete the branches that use it", f.path, n.Names[0]))
				}
			}
			return true
		})
	}
	return bad
}

func isObsolete(constant *ast.ValueSpec) bool {
	if len(constant.Values) != 1 || constant.Names[0].Name == "OldestVersion" {
		return false
	}
	version, err := strconv.Atoi(types.ExprString(constant.Values[0]))
	return err == nil && version <= core.OldestVersion
}
