package settings

import (
	"strconv"
	"strings"

	"trine/internal/core"
)

const (
	balances = "auto.leader.rebalance.enable"
	looks    = "leader.imbalance.check.interval.seconds"
)

// Balance says when a partition is led by its first replica again, which was away. Its zero
// value is a node's default.
type Balance struct {
	Never bool      // not before somebody asks for an election
	After core.Time // 10 s: how long that replica has been in sync
}

// Has says whether a setting is one of these.
func (*Balance) Has(name string) bool { return name == balances || name == looks }

// Names returns the names that Has accepts.
func (*Balance) Names() []string { return []string{balances, looks} }

// Set changes it by the name that a setting has in Kafka.
func (b *Balance) Set(name, value string) error {
	n, err := FindBroker(name).parse(name, value)
	switch {
	case err != nil:
		return err
	case name == balances:
		b.Never = strings.EqualFold(strings.TrimSpace(value), "false")
	default:
		b.After = core.Time(n) * core.Second
	}
	return nil
}

// Time gives how long a replica must have been in sync; below 0: it does not lead by itself.
func (b Balance) Time() core.Time {
	switch {
	case b.Never:
		return -1
	case b.After == 0:
		return 10 * core.Second
	}
	return b.After
}

// coordinatorDelayMin exceeds the default session timeouts of the common clients. A new coordinator restarts every
// member's session, so an earlier move would prolong the wait for a member that has failed with the old coordinator.
const coordinatorDelayMin = core.Minute

// TimeFor is Time for a partition's stream.
func (b Balance) TimeFor(stream string) core.Time {
	if !b.Never && strings.HasPrefix(stream, "kafka/__consumer_offsets/") {
		return max(b.Time(), coordinatorDelayMin)
	}
	return b.Time()
}

// Shown gives it by the names that the settings have in Kafka.
func (b Balance) Shown() map[string]string {
	every := Balance{After: b.After}.Time()
	return map[string]string{balances: strconv.FormatBool(!b.Never),
		looks: strconv.FormatInt(int64(every/core.Second), 10)}
}
