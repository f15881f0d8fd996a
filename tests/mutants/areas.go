package main

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// area is a subject from which mutants are sampled. Each area contributes equally, whatever its size.
type area struct {
	name  string
	files []string // patterns below internal/; a directory stands for the Go files in it
	tests []string // the packages whose tests count, besides the mutated one; below internal/ unless they begin with ./
}

var (
	simulated = []string{"core/shard", "sim"}
	commands  = "./cmd/trine"
)

// A file belongs to the first area that matches it.
var areas = []area{
	{"replication", []string{"core/replica", "core/shard/replicate.go"}, simulated},
	{"elections", []string{"core/election", "core/shard/elections", "core/catalog/elect.go"}, simulated},
	{"leases", []string{"core/lease", "core/clustertime", "core/shard/leases"}, simulated},
	{"health", []string{"core/health", "core/shard/peers", "core/shard/transfer/successor.go"}, simulated},
	{"catch-up", []string{"core/catchup", "core/pace", "core/shard/rebuild"}, simulated},
	{"status", []string{"core/forecast", "core/progress.go"}, []string{"core/forecast", "core/shard", "sim"}},
	{"standby", []string{"standby"}, simulated},
	{"queue", []string{"core/queue"}, simulated},
	{"metadata", []string{"core/catalog", "core/planner", "core/propagation", "core/recovery"},
		[]string{"core/catalog", "core/shard", "sim"}},
	{"shard", []string{"core/shard", "core/shard/*"}, simulated},
	{"records", []string{"core", "core/*"}, []string{"core/wire", "core/queue", "core/catalog", "core/shard", "peerwire", "sim"}},
	{"journal", []string{"journal", "journal/vfs/osfs*.go", "journal/vfs/mapping_linux.go", "journal/vfs/owner.go",
		"journal/volume", "journal/cleaner", "journal/cleaner/*", "journal/commit", "journal/datadir",
		"journal/filecache", "journal/flusher", "journal/format", "journal/identity", "journal/index", "journal/kept", "journal/overlay",
		"journal/pack", "journal/reader", "journal/recovery", "journal/segment", "journal/wal", "journal/writer"},
		[]string{"journal", "journal/index", "journal/pack", "journal/wal", "node"}},
	{"node", []string{"node", "node/*"}, []string{"node", "server"}},
	{"backup", []string{"backup", "backup/archive"}, []string{"backup", "server", commands}},
	{"tier", []string{"service/tier", "service/tier/s3"}, []string{"sim"}},
	{"authentication", []string{"service/auth", "service/auth/*", "protocol/kafka/sasl", "admin/login"},
		[]string{"service/auth", "admin", "protocol/kafka", "server"}},
	{"access-rules", []string{"protocol/*/acl", "admin/acls"},
		[]string{"admin", "protocol/kafka", "protocol/rocketmq", "protocol/rabbitmq/amqp091", "protocol/rabbitmq/management"}},
	{"rabbitmq-model", []string{"protocol/rabbitmq/model", "protocol/rabbitmq/model/*"}, []string{"protocol/rabbitmq/model",
		"protocol/rabbitmq/amqp091", "protocol/rabbitmq/amqp10", "protocol/rabbitmq/stomp", "protocol/rabbitmq/management",
		"protocol/rabbitmq/clienttest"}},
	{"kafka-coordinators", []string{"protocol/kafka/group", "protocol/kafka/group/*", "protocol/kafka/txn", "protocol/kafka/txn/*",
		"protocol/kafka/sharegroup", "protocol/kafka/sharegroup/*", "protocol/kafka/fetchsession"},
		[]string{"protocol/kafka/group", "protocol/kafka/txn", "protocol/kafka/sharegroup", "protocol/kafka"}},
	{"rabbitmq-sessions", []string{"protocol/rabbitmq/mqtt/session", "protocol/rabbitmq/mqtt/retained",
		"protocol/rabbitmq/mqtt/session*.go", "protocol/rabbitmq/mqtt/qos2.go", "protocol/rabbitmq/mqtt/outbox.go",
		"protocol/rabbitmq/mqtt/delivered.go", "protocol/rabbitmq/mqtt/registry.go", "protocol/rabbitmq/amqp10/session.go",
		"protocol/rabbitmq/stream/coordinator", "protocol/rabbitmq/stream/dedup", "front/statemachine", "front/statemachine/host"},
		[]string{"front/statemachine/host", "protocol/rabbitmq/mqtt", "protocol/rabbitmq/stream"}},
	{"rocketmq-sessions", []string{"protocol/rocketmq/pop", "protocol/rocketmq/pop/ledger", "protocol/rocketmq/lite/dispatch",
		"protocol/rocketmq/offsets", "protocol/rocketmq/membership", "protocol/rocketmq/transaction",
		"protocol/rocketmq/proxy/session.go"}, []string{"protocol/rocketmq", "protocol/rocketmq/proxy"}},
}

// testPackages returns the area's tests as arguments for the go command.
func (a area) testPackages() []string {
	packages := slices.Clone(a.tests)
	for i, pkg := range packages {
		if !strings.HasPrefix(pkg, "./") {
			packages[i] = "./internal/" + pkg
		}
	}
	return packages
}

// sourceFiles returns the area's files without tests and their support packages, relative to root.
func (a area) sourceFiles(root string) ([]string, error) {
	var files []string
	for _, pattern := range a.files {
		if !strings.HasSuffix(pattern, ".go") {
			pattern += "/*.go"
		}
		matches, _ := filepath.Glob(filepath.Join(root, "internal", pattern))
		if len(matches) == 0 {
			return nil, fmt.Errorf("no file matches %q of the area %s; update tests/mutants/areas.go", pattern, a.name)
		}
		for _, path := range matches {
			if !strings.HasSuffix(path, "_test.go") && !strings.HasSuffix(filepath.Dir(path), "test") {
				files = append(files, strings.TrimPrefix(path, root+"/"))
			}
		}
	}
	return files, nil
}

// sample returns the mutants of each area whose names have the lowest hashes. Adding or removing a candidate
// therefore replaces at most one mutant in the sample.
func sample(candidates []*mutant, seed, perArea int) []*mutant {
	rank := map[*mutant]string{}
	for _, m := range candidates {
		rank[m] = fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%d %s", seed, m.name)))
	}
	ranked := slices.SortedFunc(slices.Values(candidates), func(a, b *mutant) int { return cmp.Compare(rank[a], rank[b]) })
	var selected []*mutant
	count := map[*area]int{}
	for _, m := range ranked {
		if count[m.area]++; count[m.area] <= perArea {
			selected = append(selected, m)
		}
	}
	return selected
}
