package settings

import (
	"maps"
	"slices"

	"trine/tests/support/matrix"
)

// values are settings by name. In a string, $name stands for the name of the object.
type values = map[string]any

// row tests one setting of one kind of object.
type row struct {
	setting string
	value   any
	probe   probe  // true with the value, and false without it
	other   any    // the value that an object has otherwise; if nil, the setting is absent
	base    values // the settings that do not change

	// A setting of a broker affects other rows. Such a row therefore runs in a numbered batch, which has its own clusters.
	batch  int
	broker int // the Kafka or RocketMQ broker, if the row needs a particular one
}

// settings returns all settings of an object with or without the row's value. An absent setting is nil.
func (r row) settings(withValue bool) values {
	all := values{r.setting: r.other}
	if withValue {
		all[r.setting] = r.value
	}
	maps.Copy(all, r.base)
	return all
}

// table has the rows for one way to configure one kind of object.
type table struct {
	name     string
	accepted []string // the settings that the broker accepts, according to its own code
	rows     []row
	exempt   []exemption

	kind   *kind
	create func(*object, values)
	change func(*object, values)
}

// exemption lists settings that have no row, because they have no effect by design.
type exemption struct {
	settings string // separated by spaces
	reason   string
	page     string // the page of the manual whose section "Settings without effect" says so
	line     string // what that section says, unless it names each setting
}

// kind has the operations that probes need for any queue or topic.
type kind struct {
	stream      func(*object) string               // its name for `trine stream`
	write       func(o *object, body string) error // returns nil if the message is acknowledged
	firstOffset func(*object) int64
}

// probe detects the effect of a setting. It must be repeatable, because a change can take effect after its response.
type probe struct {
	observe func(*object) bool
	inverse bool // the effect is that observe returns false
	slow    bool // it does not also run before the change

	// phase is set if the probe runs after the others, usually because a node must be down.
	// prepare, if set, runs in the phase before.
	phase   matrix.Phase
	prepare func(*object)

	keepAlive func(*object) // if set, runs every second until the probe begins
}

func quickly(observe func(*object) bool) probe { return probe{observe: observe} }
func slowly(observe func(*object) bool) probe  { return probe{observe: observe, slow: true} }

// whenQuiet returns a probe that runs after most others, because their load could hide a fault from it.
func whenQuiet(observe func(*object) bool) probe {
	return probe{observe: observe, slow: true, phase: preparing}
}

func not(p probe) probe {
	p.inverse = !p.inverse
	return p
}

func tables() []table {
	return slices.Concat(policyTables(), limitTables(), kafkaTables(), rocketTables(), streamAlterTables(), []table{vhostTable()})
}
