package acls

import (
	"context"
	"fmt"

	"trine/internal/service/auth"
	"trine/internal/service/operation"
)

const blockKind = "block"

// PlanBlock adds the step that blocks a name. If that is blocked already, the step only ends its console sessions.
func PlanBlock(steps *operation.Steps, g *auth.Gate, name string, by auth.Principal) error {
	var changes []operation.Change
	if g.Snapshot().CheckUnblock(name) != nil {
		changes = append(changes, operation.Change{Action: operation.Create, Kind: blockKind, Name: name,
			Text: fmt.Sprintf("Block user %q, and close its connections", name)})
	}
	steps.Add(func(ctx context.Context) error { return g.Block(ctx, name, by) }, changes...)
	return g.CheckBlock(name, by)
}

// PlanUnblock adds the step that removes a block.
func PlanUnblock(steps *operation.Steps, g *auth.Gate, name string) error {
	steps.Add(func(ctx context.Context) error { return g.Unblock(ctx, name) }, operation.Change{Action: operation.Delete, Kind: blockKind,
		Name: name, Text: fmt.Sprintf("Unblock user %q", name), Widens: []string{fmt.Sprintf("user %q can log in again", name)}})
	return g.Snapshot().CheckUnblock(name)
}
