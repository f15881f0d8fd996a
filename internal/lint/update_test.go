package lint

import (
	"fmt"
	"go/ast"
	"go/types"
	"regexp"
	"strings"
)

// directWriters may change the metadata without front.Update. Each entry is a package pattern or a file.
var directWriters = strings.Join([]string{
	// These implement or simulate the broker API.
	"core/... node sim front/update.go front/fronttest",
	// These write a node's own counters, reports and claims, or create a value once. They repeat their work regularly.
	"front/lazystream.go service/auth/gate.go service/auth/nodes.go service/tier admin/drills",
	"protocol/kafka/metadata/cluster.go protocol/kafka/topics/inherited.go",
	"protocol/rocketmq/membership/registrations.go protocol/rocketmq/membership/lockexpiry.go",
	"protocol/rabbitmq/model/usage.go protocol/rabbitmq/mqtt/nodes.go",
	"protocol/rabbitmq/transfer/claim.go protocol/rabbitmq/transfer/supervisor.go",
	// These compare the whole state with a target after each change, and so have no retry loop.
	"front/reconcile front/interop/sharing/book.go protocol/rabbitmq/stream/coordinator",
	// These copy the metadata of another cluster or a backup, under a claim or a lock that is a condition of each change.
	"standby/... backup protocol/kafka/migration protocol/rabbitmq/migration protocol/rocketmq/standby",
}, " ")

var (
	clusterName   = regexp.MustCompile(`(?i)cluster(\(\))?$`)
	discardedRead = regexp.MustCompile(`^(\w+\.)*tx\.Get\(`)
	streamsName   = regexp.MustCompile(`(?i)streams(\(\))?$`)
)

// transactions forbids changes of the metadata whose conditions are chosen by hand.
func transactions(files []*file) (bad []string) {
	for _, f := range files {
		path, isProduct := strings.CutPrefix(f.path, "internal/")
		if !isProduct || f.test() || matches(f.pkg(), directWriters) || matches(path, directWriters) {
			continue
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			if call, ok := n.(*ast.CallExpr); ok && changesMetadata(call) {
				bad = append(bad, fmt.Sprintf("%s: %s changes the metadata directly; use front.Update",
					f.set.Position(n.Pos()), types.ExprString(call.Fun)))
			}
			if statement, ok := n.(*ast.ExprStmt); ok && discardedRead.MatchString(types.ExprString(statement.X)) {
				bad = append(bad, fmt.Sprintf("%s: the result of Tx.Get is discarded; use a lookup of the view that takes the Tx", f.set.Position(n.Pos())))
			}
			return true
		})
	}
	return bad
}

func changesMetadata(call *ast.CallExpr) bool {
	method, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || len(call.Args) < 2 {
		return false
	}
	receiver := types.ExprString(method.X)
	switch method.Sel.Name {
	case "Put":
		return clusterName.MatchString(receiver) || strings.HasPrefix(types.ExprString(call.Args[0]), "[]core.Change") ||
			strings.Contains(types.ExprString(call.Args[1]), "core.Revision")
	case "Define", "Remove":
		return streamsName.MatchString(receiver)
	}
	return false
}
