package definitions

import (
	"context"
	"encoding/json"

	"trine/internal/front/socket"
	"trine/internal/service/auth"
	"trine/internal/service/operation"
)

// Provider exports and applies some sections. The caller has checked that the user is an administrator, and has
// brought this node's metadata up to date.
type Provider interface {
	// Sections returns the top-level keys that the provider owns.
	Sections() []string

	// Export returns the value of each section that is not empty. Lists are sorted, and omit what clients own and what is
	// internal. Applying the result to the same cluster changes nothing.
	Export(ctx context.Context, r Request) (map[string]any, error)

	// Plan returns the steps that make the cluster match the sections. It changes nothing, and fails if an entry is
	// invalid, is repeated, or differs from the cluster in a way that cannot be applied. The error names the entry.
	Plan(ctx context.Context, r Request) (operation.Steps, error)
}

// Request is what a Provider is asked for.
type Request struct {
	Caller auth.Principal
	Client socket.Info

	// Sections has the whole document. A provider may read the sections of others, for example to see which users will exist.
	Sections map[string]json.RawMessage

	// Prune deletes the objects that a section lacks, if the document has that section. It never deletes messages: an
	// object that can store some is kept, with a warning.
	Prune bool

	// NewPartitions counts the partitions that the earlier providers will create, by the pattern of a limit. Plan creates it.
	NewPartitions map[string]int
}
