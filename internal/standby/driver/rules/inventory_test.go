package rules

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"trine/internal/backup"
	"trine/internal/front/interop"
	"trine/internal/standby"
	_ "trine/tests/support/protocols"
)

// Constants that look like the names of streams or documents.
var (
	constantName  = regexp.MustCompile(`(?i)(prefix|key|name|state|stream)s?$`)
	constantValue = regexp.MustCompile(`^[a-z]+/[\w./-]*$`)
)

// notInTheCatalog are such constants that name something else, or only the beginning of several kinds of names.
var notInTheCatalog = []string{"acl/", "hanging/", "amqp/", "kafka/", "rocket/", "deleted/"}

// constants returns the values of the string constants in a file, by name.
func constants(t *testing.T, path string) map[string]string {
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	var text func(ast.Expr) string
	text = func(e ast.Expr) string {
		switch e := e.(type) {
		case *ast.BasicLit:
			s, _ := strconv.Unquote(e.Value)
			return s
		case *ast.BinaryExpr:
			return text(e.X) + text(e.Y)
		case *ast.SelectorExpr:
			if x, ok := e.X.(*ast.Ident); ok && x.Name == "topology" && e.Sel.Name == "Prefix" {
				return "rocket/"
			}
		}
		return "?"
	}
	all := map[string]string{}
	ast.Inspect(file, func(n ast.Node) bool {
		if spec, ok := n.(*ast.ValueSpec); ok && len(spec.Values) == 1 {
			all[spec.Names[0].Name] = text(spec.Values[0])
		}
		return true
	})
	return all
}

// listedExactly is Listed without the entries that cover all of a protocol's streams.
func listedExactly(name string) bool {
	if _, document := Listed(name); document {
		return true
	}
	return commonStreams[name] != interop.Unlisted || slices.ContainsFunc(interop.All(), func(i *interop.Idiom) bool {
		return i.Standby.Streams[name] != interop.Unlisted
	})
}

func TestEveryStreamAndDocumentInTheSourceIsListed(t *testing.T) {
	found := 0
	for _, root := range []string{"protocol", "front", "admin", "backup", "standby/driver", "server", "service/limits"} {
		err := filepath.WalkDir(filepath.Join("../../..", root), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || strings.HasSuffix(path, ".pb.go") {
				return err
			}
			for name, value := range constants(t, path) {
				if !constantName.MatchString(name) || !constantValue.MatchString(value) || slices.Contains(notInTheCatalog, value) {
					continue
				}
				if found++; !listedExactly(value) {
					t.Errorf("%s: %s = %q: decide in the protocol's interop.Standby, or in rules.go, whether a standby copies it", path, name, value)
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if found < 40 {
		t.Errorf("found only %d constants; the search no longer matches the source", found)
	}
}

func TestStreamsAndDocumentsAreClassified(t *testing.T) {
	const data, state, none = standby.DataStream, standby.StateStream, standby.NotCopied
	whole, selection := New(Options{}), New(Options{Choice: backup.Choice{Topics: []string{"*"}, Queues: []string{"o*"}}})
	for name, want := range map[string][2]standby.Class{
		"kafka/orders/0": {data, data}, "kafka/started/0": {data, data}, "kafka/__consumer_offsets/3": {state, none},
		"audit/changes": {none, none}, "kafka/__transaction_state/0": {state, none}, "kafka/__share_group_state/0": {state, none},
		"rocket/popular/broker-1/0": {data, data}, "rocket/lock/broker-1/0": {data, data}, "rocket/pop": {none, none},
		"rocket/offsets": {state, none}, "rocket/lite.state/orders": {state, state},
		"rocket/RMQ_SYS_TRANS_OP_HALF_TOPIC/broker-1/0": {state, none}, "rocket/SCHEDULE_TOPIC_XXXX/broker-1/2": {data, none},
		"amqp/q/%2F/orders": {data, data}, "amqp/q/%2F/mail": {data, none}, "amqp/d/%2F/orders": {data, none}, "drill/1": {none, none},
		"deleted/7-1/amqp/q/%2F/orders": {data, data}, "deleted/7-1/amqp/q/%2F/mail": {data, none},
	} {
		if got := [2]standby.Class{whole.Class(name), selection.Class(name)}; got != want {
			t.Errorf("stream %s: got the classes %v, want %v", name, got, want)
		}
	}
	_, writable := whole.Whole()
	for key, want := range map[string][2]int{
		"gate/user/app": {0, -1}, "kafka/cluster": {0, -1}, "kafka/topic/orders": {0, 0}, "kafka/broker/all": {0, -1},
		"kafka/broker/12": {-1, -1}, "kafka/started/1": {-1, -1}, "nodes/secret": {-1, -1}, "share/amqp/orders": {1, -1},
		"amqp/x/%2F/shop": {0, -1}, "amqp/b/%2F/shop/q/orders/key": {1, 1}, "amqp/b/%2F/shop/q/mail/key": {1, -1},
		"rocket/topic/orders": {0, 0}, "rocket/lock/group": {-1, -1}, "rocket/group/broker-1": {0, -1},
	} {
		if got := [2]int{whole.Stage(key), selection.Stage(key)}; got != want {
			t.Errorf("document %s: got the stages %v, want %v", key, got, want)
		}
		if is := slices.ContainsFunc(writable, func(p string) bool { return strings.HasPrefix(key, p) }); is != (want[0] < 0) {
			t.Errorf("document %s: writable on a standby is %v", key, is)
		}
	}
}
