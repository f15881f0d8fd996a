package acls

import (
	"slices"
	"strings"

	"trine/internal/service/auth"
)

// everyOp stands for the operation "all".
const everyOp auth.Op = auth.AllOperations

// supported lists the operations that a protocol checks on each resource type.
var supported = map[auth.Type][]auth.Op{
	auth.Queue: {auth.Read, auth.Write, auth.Create, auth.Delete, auth.Alter, auth.Describe, auth.DescribeConfigs,
		auth.AlterConfigs},
	auth.Group: {auth.Read, auth.Create, auth.Delete, auth.Alter, auth.Describe, auth.DescribeConfigs,
		auth.AlterConfigs},
	auth.Transaction: {auth.Write, auth.Describe},
	auth.Cluster: {auth.Read, auth.Write, auth.Create, auth.Delete, auth.Alter, auth.Describe, auth.DescribeConfigs,
		auth.AlterConfigs, auth.IdempotentWrite, auth.ClusterAction},
}

// OperationNames returns the names of all operations.
func OperationNames() []string { return append(names(supported[auth.Cluster]), auth.AllOperations) }

func names(ops []auth.Op) (all []string) {
	for _, op := range ops {
		all = append(all, op.ACLName())
	}
	return all
}

// parseOperation also accepts Kafka's spellings, such as DescribeConfigs and DESCRIBE_CONFIGS.
// more lists further operations that are valid.
func parseOperation(name string, more ...auth.Op) (auth.Op, error) {
	joined := strings.NewReplacer("-", "", "_", "").Replace(name)
	for _, op := range slices.Concat([]auth.Op{everyOp}, supported[auth.Cluster], more) {
		if strings.EqualFold(joined, string(op)) {
			return op, nil
		}
	}
	return "", invalid("unknown operation %q (use %s)", name, strings.Join(OperationNames(), ", "))
}

// hasOperations reports whether s selects operations, explicitly or with a shortcut.
func (s *Selector) hasOperations() bool { return len(s.Operations) > 0 || s.Producer || s.Consumer }

// usualOperations returns what producers and consumers need on a resource type. Read and write imply describe.
// Write on any topic also allows Kafka's idempotent producer, and read on a group covers RocketMQ's retry topic.
func (s *Selector) usualOperations(kind auth.Type) (ops []auth.Op) {
	switch {
	case kind == auth.Group:
		return []auth.Op{auth.Read}
	case kind == auth.Transaction:
		return []auth.Op{auth.Write}
	case kind != auth.Queue:
		return nil
	}
	if s.Producer {
		ops = append(ops, auth.Write)
	}
	if s.Consumer {
		ops = append(ops, auth.Read)
	}
	return ops
}

// operations returns the selected operations for each type of the given resources. An explicit operation applies to
// the types that support it. Every operation must apply to a resource, and every resource needs an operation.
func (s *Selector) operations(resources []resource) (map[auth.Type][]auth.Op, error) {
	ops := map[auth.Type][]auth.Op{}
	for _, r := range resources {
		if ops[r.kind] = nil; s.Producer || s.Consumer || len(s.Operations) == 0 {
			ops[r.kind] = s.usualOperations(r.kind)
		}
	}
	for _, name := range s.Operations {
		op, err := parseOperation(name)
		if err != nil {
			return nil, err
		}
		used := false
		for kind := range ops {
			if op == everyOp || slices.Contains(supported[kind], op) {
				if used = true; !slices.Contains(ops[kind], op) {
					ops[kind] = append(ops[kind], op)
				}
			}
		}
		if !used {
			return nil, noOperation(resources[0].kind, "operation "+op.ACLName()+" does not apply to")
		}
	}
	for _, r := range resources {
		if len(ops[r.kind]) == 0 {
			return nil, noOperation(r.kind, "no operation is specified for")
		}
	}
	return ops, nil
}

func noOperation(kind auth.Type, problem string) error {
	choices := "--operation " + strings.Join(names(supported[kind]), ", ") + " or all"
	if kind == auth.Queue {
		choices = "--producer, --consumer, or " + choices
	}
	return invalid("%s the %s (use %s)", problem, kind.ACLName(), choices)
}
