package lint

import (
	"os"
	"strings"
	"testing"
)

// TestTheSourceKeepsItsLayout holds every source file against every rule.
func TestTheSourceKeepsItsLayout(t *testing.T) {
	files := source(t)
	for name, breaches := range rules {
		t.Run(name, func(t *testing.T) {
			for _, b := range breaches(files) {
				t.Error(b)
			}
		})
	}
	t.Run("sizes", func(t *testing.T) {
		allowed, err := os.ReadFile("allowed.txt")
		if err != nil {
			t.Fatal(err)
		}
		for _, b := range tooLong(files, string(allowed)) {
			t.Error(b)
		}
	})
}

// planted is source that breaks one rule, or that looks as if it did.
type planted struct {
	rule, path, src string
	breach          string // "": none
}

var plants = []planted{
	{"imports", "internal/core/ids.go", `import "fmt"`, ""},
	{"imports", "internal/core/ids.go", `import "strings"`, "core imports fmt alone"},
	{"imports", "internal/core/stream/a.go", `import "trine/internal/core/record"`, ""},
	{"imports", "internal/core/catalog/a.go", `import "trine/internal/peerwire"`, "may not import peerwire"},
	{"imports", "internal/peerwire/a.go", `import "trine/internal/journal"`, "may not import journal"},
	{"imports", "internal/journal/wal/a.go", `import "trine/internal/journal/index"`, "may not import journal/index"},
	{"imports", "internal/journal/index/a.go", `import "trine/internal/journal/wal"`, ""},
	{"imports", "internal/journal/a.go", `import "trine/internal/peerwire"`, "may not import peerwire"},
	{"imports", "internal/node/a.go", `import "trine/internal/core/shard"`, ""},
	{"imports", "internal/node/a.go", `import "trine/internal/journal"`, ""},
	{"imports", "internal/node/a.go", `import "trine/internal/core/queue"`, "may not import core/queue"},
	{"imports", "internal/node/a.go", `import "trine/internal/front"`, "may not import front"},
	{"imports", "internal/front/a.go", `import "trine/internal/node"`, "may not import node"},
	{"imports", "internal/service/auth/a.go", `import "trine/internal/protocol/rabbitmq"`, "may not import protocol/rabbitmq"},
	{"imports", "internal/front/interop/sharing/a.go", `import "trine/internal/protocol/kafka/interop"`, "may not import protocol/kafka/interop"},
	{"imports", "internal/protocol/a.go", `import "trine/internal/protocol/kafka"`, "may not import protocol/kafka"},
	{"imports", "internal/protocol/rabbitmq/amqp091/a.go", `import "trine/internal/service/auth"`, ""},
	{"imports", "internal/protocol/rabbitmq/amqp091/a.go", `import "trine/internal/protocol/rabbitmq/wire"`, ""},
	{"imports", "internal/protocol/rabbitmq/amqp091/a.go", `import "trine/internal/protocol/kafka"`, "may not import protocol/kafka"},
	{"imports", "internal/protocol/rabbitmq/amqp091/a.go", `import "trine/internal/admin"`, "may not import admin"},
	{"imports", "internal/protocol/rabbitmq/amqp091/a.go", `import "trine/internal/front/fronttest"`, "may not import front/fronttest"},
	{"imports", "internal/protocol/rabbitmq/wire/a.go", `import "trine/internal/core/shard"`, "may not import core/shard"},
	{"imports", "internal/protocol/rabbitmq/message/a.go", `import "trine/internal/protocol/rabbitmq/amqp10/wire"`, "may not import"},
	{"imports", "internal/protocol/rabbitmq/stomp/a.go", `import "trine/internal/protocol/rabbitmq/mqtt/wire"`, "may not import"},
	{"imports", "internal/protocol/rabbitmq/mqtt/mapping/a.go", `import "trine/internal/protocol/rabbitmq/mqtt/wire"`, ""},
	{"imports", "internal/protocol/rabbitmq/metrics/a.go", `import "trine/internal/protocol/rabbitmq/stream/wire"`, ""},
	{"imports", "internal/protocol/rabbitmq/misc/a.go", `import "trine/internal/protocol/rabbitmq/wire"`, "no place in the layout"},
	{"imports", "internal/protocol/kafka/a.go", `import "trine/internal/core/catalog"`, "may not import core/catalog"},
	{"imports", "internal/protocol/mqtt/a.go", `import "trine/internal/protocol"`, ""},
	{"imports", "internal/admin/a.go", `import "trine/internal/protocol/kafka"`, "may not import protocol/kafka"},
	{"imports", "internal/admin/a.go", `import "trine/internal/cli/term"`, "may not import cli/term"},
	{"imports", "internal/standby/a.go", `import "trine/internal/standby/driver"`, "may not import standby/driver"},
	{"imports", "internal/standby/driver/a.go", `import "trine/internal/admin"`, "may not import admin"},
	{"imports", "internal/cli/a.go", `import "trine/internal/server"`, "may not import server"},
	{"imports", "internal/server/a.go", `import "trine/internal/node"`, ""},
	{"imports", "internal/sim/a.go", `import "trine/internal/core/shard"`, ""},
	{"imports", "internal/sim/a.go", `import "trine/internal/drill"`, "may not import drill"},
	{"imports", "internal/front/fronttest/a.go", `import "trine/internal/node"`, "may not import node"},
	{"imports", "internal/front/socket/a.go", `import "trine/internal/service/auth"`, "may not import service/auth"},
	{"imports", "internal/util/prom/a.go", `import "trine/internal/front"`, "may not import front"},
	{"imports", "internal/misc/a.go", ``, "no place in the layout"},
	{"imports", "internal/peerwire/a_test.go", `import "trine/internal/node"`, ""},
	{"imports", "cmd/trine/a.go", `import "trine/internal/node"`, ""},

	{"pure", "internal/core/queue/a.go", `import "time"`, "imports time"},
	{"pure", "internal/core/queue/a.go", `import "math/rand/v2"`, "imports math/rand/v2"},
	{"pure", "internal/core/queue/a.go", `import "sync/atomic"`, "imports sync/atomic"},
	{"pure", "internal/core/shard/a.go", `import r "crypto/rand"`, "imports crypto/rand"},
	{"pure", "internal/peerwire/a.go", `import "io/fs"`, "imports io/fs"},
	{"pure", "internal/peerwire/a.go", `import "io"`, ""},
	{"pure", "internal/protocol/rabbitmq/wire/a.go", `import "net"`, "imports net"},
	{"pure", "internal/protocol/kafka/group/a.go", `import "context"`, "imports context"},
	{"pure", "internal/protocol/kafka/a.go", `import "context"`, ""},
	{"pure", "internal/protocol/rocketmq/pop/ledger/a.go", `import "sync"`, "imports sync"},
	{"pure", "internal/protocol/rocketmq/pop/a.go", `import "sync"`, ""},
	{"pure", "internal/protocol/rabbitmq/route/a.go", `import "log/slog"`, "imports log/slog"},
	{"pure", "internal/core/queue/a.go", `func f() { go f() }`, "goroutine"},
	{"pure", "internal/core/queue/a.go", `var c chan int`, "channel"},
	{"pure", "internal/core/queue/a_test.go", `import "time"`, ""},
	{"transactions", "internal/admin/a.go", `func f() { c.Cluster().Put(changes, done) }`, "use front.Update"},
	{"transactions", "internal/admin/a.go", `func f() { c.Put(changes, func(core.Revision, error) {}) }`, "use front.Update"},
	{"transactions", "internal/admin/a.go", `func f() { c.Streams().Remove(name, 0, done) }`, "use front.Update"},
	{"transactions", "internal/admin/a.go", `func f() { c.tx.Get(key) }`, "is discarded"},
	{"transactions", "internal/admin/a.go", `func f() { tx.Put(key, value) }`, ""},
	{"transactions", "internal/standby/driver/a.go", `func f() { c.Cluster().Put(changes, done) }`, ""},
	{"clock", "internal/service/tier/a.go", `var now = time.Now`, "time.Now depends on the system clock"},
	{"clock", "internal/protocol/kafka/a.go", `func f() { c.SetReadDeadline(time.Now()) }`, ""},
	{"pure", "internal/node/a.go", `import "time"`, ""},

	{"words", "internal/core/a.go", `// as Kafka does`, "a.go:2: a protocol's word, Kafka"},
	{"words", "internal/core/a.go", `type amqpQueue int`, "amqp"},
	{"words", "internal/journal/a.go", `const name = "the ISR"`, "ISR"},
	{"words", "internal/node/a.go", `// one exchange of frames`, "exchange"},
	{"words", "internal/peerwire/a.go", `// RocketMQ's`, "RocketMQ"},
	{"words", "internal/core/a.go", `// exchanged and disruptive`, ""},
	{"words", "internal/core/record/doc.go", `// as Kafka does`, ""},
	{"words", "internal/core/record/batch.go", `// as Kafka does`, "Kafka"},
	{"words", "internal/core/a_test.go", `// as Kafka does`, ""},
	{"words", "internal/protocol/kafka/a.go", `// as Kafka does`, ""},

	{"raft", "internal/core/replica/a.go", `import pb "go.etcd.io/raft/v3/raftpb"`, ""},
	{"raft", "internal/node/a.go", `import "go.etcd.io/raft/v3/raftpb"`, "only core/replica"},

	{"seam", "internal/front/front.go", `type S interface { A(); B(); C(); D(); E(); F(); G(); H() }`, ""},
	{"seam", "internal/front/front.go", `type S interface { A(); B(); C(); D(); E(); F(); G(); H(); I() }`, "S has 9 methods"},
	{"seam", "internal/front/front.go", `type S interface { A(); B(); C(); D(); E(); F(); G(); H(); error }`, "S has 9 methods"},

	{"assertions", "internal/admin/a.go", `var _, ok = s.Core.(interface{ A() })`, "type assertion on the broker API"},
	{"assertions", "internal/admin/a.go", `var _, ok = s.err.(interface{ A() })`, ""},

	{"clients", "internal/node/a.go", `import "github.com/twmb/franz-go/pkg/kgo"`, "client of the drill's"},
	{"clients", "cmd/trine/a.go", `import "github.com/rabbitmq/amqp091-go"`, "client of the drill's"},
	{"clients", "internal/protocol/rabbitmq/amqp091/a.go", `import "github.com/Azure/go-amqp"`, "client of"},
	{"clients", "cmd/trine/a.go", `import "github.com/rabbitmq/rabbitmq-stream-go-client/pkg/amqp"`, "client of"},
	{"clients", "internal/sim/a.go", `import "github.com/apache/rocketmq-client-go/v2/producer"`, "client of"},
	{"clients", "internal/protocol/kafka/a.go", `import "github.com/twmb/franz-go/pkg/kmsg"`, ""},
	{"clients", "internal/drill/a.go", `import "github.com/twmb/franz-go/pkg/kgo"`, ""},
	{"clients", "internal/node/a_test.go", `import "github.com/twmb/franz-go/pkg/kgo"`, ""},

	{"versions", "internal/node/a.go", `var _ = h.Knows >= 12`, "only with the constants"},
	{"versions", "internal/admin/a.go", `var _ = c.Cluster().Version() < zonesVersion`, "only with the constants"},
	{"versions", "internal/admin/a.go", `var _ = c.Cluster().Version() < core.OldestVersion`, ""},
	{"versions", "internal/core/catalog/replay.go", `var _ = c.version >= 12`, ""},
	{"versions", "internal/core/version.go", `const ZonesVersion = 6`, "every cluster has reached ZonesVersion"},

	{"comments", "internal/node/a.go", ``, "internal/node: add a doc.go"},
	{"comments", "release/a.go", ``, "release: add a doc.go"},
	{"comments", "tests/failure/faults/a_test.go", ``, ""},
}

// TestEveryRuleFindsWhatIsPlanted proves that each rule can fail.
func TestEveryRuleFindsWhatIsPlanted(t *testing.T) {
	failed := map[string]bool{}
	for _, p := range plants {
		f, err := parse(p.path, "package p\n"+p.src+"\n")
		if err != nil {
			t.Fatalf("%s: %v", p.src, err)
		}
		found := strings.Join(rules[p.rule]([]*file{f}), "\n")
		if p.breach == "" && found != "" || !strings.Contains(found, p.breach) {
			t.Errorf("%s: %s %s: found %q, should be %q", p.rule, p.path, p.src, found, p.breach)
		}
		failed[p.rule] = failed[p.rule] || p.breach != ""
	}
	for name := range rules {
		if !failed[name] {
			t.Errorf("no breach of the rule %q was planted", name)
		}
	}
}

func TestRaftIsNamedInOneFileOnly(t *testing.T) {
	src := "package p\nimport \"go.etcd.io/raft/v3/raftpb\"\n"
	a, _ := parse("internal/core/replica/a.go", src)
	b, _ := parse("internal/core/replica/b.go", src)
	if bad := raftInOneFile([]*file{a, b}); len(bad) != 1 || !strings.Contains(bad[0], "more than one file") {
		t.Errorf("found %q", bad)
	}
}

// TestSizesRatchet: what is allowed to be too long may only shrink.
func TestSizesRatchet(t *testing.T) {
	long := "package p\nfunc f() {\n" + strings.Repeat("\tf()\n", 598) + "}\n"
	f, err := parse("internal/node/a.go", long)
	if err != nil {
		t.Fatal(err)
	}
	short, _ := parse("internal/node/b.go", "package p\nfunc (x *T[V]) g() {}\n")
	for _, c := range []struct {
		files   []*file
		allowed string
		breach  []string
	}{
		{[]*file{short}, "", nil},
		{[]*file{f}, "", []string{"file internal/node/a.go has 601 lines, of at most 500",
			"function internal/node/a.go:f has 600 lines, of at most 70"}},
		{[]*file{f}, "# why\nfile internal/node/a.go 601 a table\nfunction internal/node/a.go:f 600 a table", nil},
		{[]*file{f}, "file internal/node/a.go 600 a table\nfunction internal/node/a.go:f 601 a table",
			[]string{"allowed.txt: function internal/node/a.go:f has shrunk: write 600",
				"file internal/node/a.go has grown to 601 lines, 600 are allowed"}},
		{[]*file{short}, "function internal/node/b.go:T.g 71 a table",
			[]string{"allowed.txt: function internal/node/b.go:T.g fits by now: remove it"}},
		{[]*file{short}, "file internal/node/c.go 600 a table",
			[]string{"allowed.txt: there is no file internal/node/c.go"}},
		{[]*file{short}, "file internal/node/c.go 600",
			[]string{"allowed.txt:1: what, name, lines, reason are needed"}},
	} {
		bad := tooLong(c.files, c.allowed)
		if len(bad) != len(c.breach) {
			t.Errorf("%q: found %q, should be %q", c.allowed, bad, c.breach)
			continue
		}
		for i := range bad {
			if !strings.Contains(bad[i], c.breach[i]) {
				t.Errorf("%q: found %q, should be %q", c.allowed, bad[i], c.breach[i])
			}
		}
	}
}
