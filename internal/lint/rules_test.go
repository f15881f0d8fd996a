package lint

import (
	"fmt"
	"go/ast"
	"regexp"
	"strings"
)

// rule finds breaches among all files, each as one line that names the file.
type rule func(files []*file) []string

var rules = map[string]rule{
	"imports": imports, "pure": pure, "words": words, "raft": raftInOneFile,
	"seam": seam, "assertions": brokerAssertions, "clients": clients, "comments": packageComments,
	"clock": systemClock, "transactions": transactions, "versions": oldVersions,
}

// within reports whether pkg is top or a package below it.
func within(pkg, top string) bool { return pkg == top || strings.HasPrefix(pkg, top+"/") }

// purePackages must give the same outputs for the same inputs.
const purePackages = "core/... peerwire standby front/statemachine protocol/*/wire/... protocol/rabbitmq/route " +
	"protocol/rabbitmq/*/wire/... protocol/rabbitmq/encoding protocol/rabbitmq/mqtttopic protocol/rabbitmq/amqp10/filter " +
	"protocol/kafka/group/... protocol/kafka/sharegroup/* protocol/kafka/txn protocol/rocketmq/filter " +
	"protocol/rabbitmq/mqtt/retained protocol/rabbitmq/mqtt/session protocol/rabbitmq/mqtt/topictree protocol/rabbitmq/topickey " +
	"protocol/rocketmq/lite/dispatch protocol/rocketmq/nameserver/route protocol/rocketmq/pop/ledger"

func isPure(pkg string) bool { return matches(pkg, purePackages) }

var impure = regexp.MustCompile(`^(time|math/rand|crypto/rand|sync|net|os|io/fs|log|context|syscall|` +
	`runtime|golang\.org/x/sys)(/|$)`)

// pure: no clock, randomness, goroutine, lock, I/O or logging.
func pure(files []*file) (bad []string) {
	for _, f := range files {
		if f.test() || !isPure(f.pkg()) {
			continue
		}
		for _, i := range f.imports() {
			if !i.own && impure.MatchString(i.path) {
				bad = append(bad, fmt.Sprintf("%s: %s is pure and imports %s", f.path, f.pkg(), i.path))
			}
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			switch n.(type) {
			case *ast.GoStmt, *ast.SelectStmt, *ast.ChanType:
				bad = append(bad, fmt.Sprintf("%s: %s is pure and has a goroutine or a channel",
					f.set.Position(n.Pos()), f.pkg()))
			}
			return true
		})
	}
	return bad
}

// foreign finds the protocols' words; those that are also parts of other words, only
// where they stand alone.
var foreign = regexp.MustCompile(`(?i)amqp|kafka|rocketmq|rabbit|vhost|dledger|\b(rocket|isr|exchanges?)\b`)

// words: below the seam nobody knows a protocol. The package doc of the one form of
// batches may say whose it is.
func words(files []*file) (bad []string) {
	for _, f := range files {
		p := f.pkg()
		if f.test() || f.path == "internal/core/record/doc.go" || !strings.HasPrefix(f.path, "internal/") ||
			!(within(p, "core") || within(p, "peerwire") || within(p, "journal") || within(p, "node")) {
			continue
		}
		for i, line := range strings.Split(f.src, "\n") {
			if w := foreign.FindString(line); w != "" {
				bad = append(bad, fmt.Sprintf("%s:%d: a protocol's word, %s", f.path, i+1, w))
			}
		}
	}
	return bad
}

// raftInOneFile: the library's messages are translated in one place.
func raftInOneFile(files []*file) (bad []string) {
	var in []string
	for _, f := range files {
		for _, i := range f.imports() {
			if f.test() || i.own || !strings.HasSuffix(i.path, "/raftpb") {
				continue
			}
			if f.pkg() != "core/replica" {
				bad = append(bad, f.path+": only core/replica names raftpb")
			}
			in = append(in, f.path)
		}
	}
	if len(in) > 1 {
		bad = append(bad, "raftpb is named in more than one file: "+strings.Join(in, ", "))
	}
	return bad
}

// brokerAssertions finds type assertions on the broker API. They fail silently if a method is renamed, or if the
// value is wrapped.
func brokerAssertions(files []*file) (bad []string) {
	for _, f := range files {
		if f.test() {
			continue
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			if assertion, ok := n.(*ast.TypeAssertExpr); ok {
				if field, ok := assertion.X.(*ast.SelectorExpr); ok && strings.EqualFold(field.Sel.Name, "core") {
					bad = append(bad, fmt.Sprintf("%s: type assertion on the broker API; add the method to front.Broker",
						f.set.Position(n.Pos())))
				}
			}
			return true
		})
	}
	return bad
}

// methodsMax is how wide an interface of the seam may be.
const methodsMax = 8

func seam(files []*file) (bad []string) {
	for _, f := range files {
		if f.path != "internal/front/front.go" {
			continue
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			spec, ok := n.(*ast.TypeSpec)
			if !ok {
				return true
			}
			methods := 0
			if i, ok := spec.Type.(*ast.InterfaceType); ok {
				for _, m := range i.Methods.List {
					methods += max(len(m.Names), 1)
				}
			}
			if methods > methodsMax {
				bad = append(bad, fmt.Sprintf("%s: %s has %d methods, of at most %d", f.path,
					spec.Name.Name, methods, methodsMax))
			}
			return true
		})
	}
	return bad
}

// The clients of the drill, the tests and the benchmarks, and what of them is no client: the messages' own codec.
var (
	client = regexp.MustCompile(
		`^github\.com/(rabbitmq/(amqp091-go|rabbitmq-amqp-go-client|rabbitmq-stream-go-client)|Azure/go-amqp|` +
			`michaelklishin/rabbit-hole|apache/rocketmq-client-go|twmb/franz-go)(/|$)`)
	codec = regexp.MustCompile(`^github\.com/twmb/franz-go/pkg/(kmsg|kbin|kerr)(/|$)`)
)

func clients(files []*file) (bad []string) {
	for _, f := range files {
		if f.test() || within(f.pkg(), "drill") || within(f.pkg(), "protocol/kafka/migration") ||
			f.pkg() == "bench" || strings.HasPrefix(f.path, "tests/") {
			continue
		}
		for _, i := range f.imports() {
			if !i.own && client.MatchString(i.path) && !codec.MatchString(i.path) {
				bad = append(bad, fmt.Sprintf("%s: %s is a client of the drill's", f.path, i.path))
			}
		}
	}
	return bad
}
