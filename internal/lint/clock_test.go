package lint

import (
	"fmt"
	"go/ast"
	"regexp"
	"strings"
)

// clusterTimePackages must work with any system clock.
const clusterTimePackages = "admin/... backup/... protocol/... service/... standby/... front/audit front/events " +
	"front/interop/... front/statemachine/..."

// systemClockUsers are the functions in those packages that may read the system clock, with the reason.
var systemClockUsers = map[string]string{
	"admin.Warnings":                            "the CLI calls it too, and it only warns",
	"front/audit.Now":                           "records before the node has started",
	"service/auth.TokenTime":                    "a second opinion while the cluster time is in doubt",
	"service/tier/s3.refresh":                   "S3 requests are signed with the system clock",
	"service/auth/oauth.New":                    "a default for commands without a node",
	"protocol/rabbitmq/management.certificates": "crypto/tls uses the system clock",
	"protocol/rabbitmq/shovel.transform":        "an informational header, as a client would set it",
	"protocol/rocketmq/nameserver.NewHerald":    "identifies the process",
	"protocol/rocketmq/proxy.timeLeft":          "the deadline of a context",
}

var deadlineSetter = regexp.MustCompile(`^Set(Read|Write)?Deadline$`)

// systemClock finds uses of time.Now, time.Since and time.Until, except in the deadline of a connection.
func systemClock(files []*file) (bad []string) {
	for _, f := range files {
		if f.test() || strings.HasSuffix(f.pkg(), "test") || !matches(f.pkg(), clusterTimePackages) {
			continue
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				return systemClockUsers[f.pkg()+"."+n.Name.Name] == ""
			case *ast.CallExpr:
				method, ok := n.Fun.(*ast.SelectorExpr)
				return !ok || !deadlineSetter.MatchString(method.Sel.Name)
			case *ast.SelectorExpr:
				pkg, ok := n.X.(*ast.Ident)
				if name := n.Sel.Name; ok && pkg.Name == "time" && (name == "Now" || name == "Since" || name == "Until") {
					bad = append(bad, fmt.Sprintf("%s: time.%s depends on the system clock; use uptime.%[2]s for an interval, "+
						"or the cluster time (front.Time, Cluster.Now) for a date", f.set.Position(n.Pos()), name))
				}
			}
			return true
		})
	}
	return bad
}
