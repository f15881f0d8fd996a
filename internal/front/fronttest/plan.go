package fronttest

import (
	"errors"

	"trine/internal/core"
	"trine/internal/front"
)

// Planned returns the changes that plan adds to a transaction, without committing them.
func Planned(c front.Cluster, plan func(*front.Tx)) (changes []core.Change) {
	front.Update(c, func(tx *front.Tx) error {
		plan(tx)
		changes = tx.Changes()
		return errors.ErrUnsupported
	}, func(core.Revision, error) {})
	return changes
}
