package topology

import (
	"hash/maphash"
	"strconv"

	"trine/internal/protocol/rabbitmq/wire"
)

var fingerprintSeed = maphash.MakeSeed()

// fingerprint returns a hash of a binding's ends, key and arguments that does not depend on the order of the arguments.
// It reports false if there are too few arguments to reorder.
func (d *BindingDoc) fingerprint() (string, bool) {
	sum, n := maphash.Comparable(fingerprintSeed, [...]string{d.Source, d.Destination, d.Key}), 0
	for t := d.Arguments; ; n++ {
		_, _, rest, ok := t.Next()
		if !ok {
			return strconv.FormatUint(sum, 36), n > 1
		}
		sum, t = sum+maphash.Bytes(fingerprintSeed, t[:len(t)-len(rest)]), rest
	}
}

// ReorderedArguments returns the arguments of each binding that probably equals d except for their order. The caller
// must compare them, and must not modify them.
func (v *View) ReorderedArguments(host string, d BindingDoc) (all []wire.Table) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	key, ok := d.fingerprint()
	if h := v.vhosts[host]; ok && h != nil {
		for _, b := range h.byFingerprint[key].Items {
			if b.linked && b.Source == d.Source && b.ToQueue == d.ToQueue && b.Destination == d.Destination && b.Key == d.Key {
				all = append(all, b.Arguments)
			}
		}
	}
	return all
}
