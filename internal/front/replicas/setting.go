package replicas

import (
	"fmt"
	"strconv"

	"trine/internal/core"
	"trine/internal/front"
)

// Key is the key of the document that contains the setting as decimal text.
const Key = "cluster/replicas"

// Recommended is the number of replicas that survives the failure of one node. Internal streams always have as many.
const Recommended = 3

// Check returns an error unless n is a valid setting.
func Check(n int) error {
	if n == 1 || n == Recommended {
		return nil
	}
	return fmt.Errorf("use 1 or %d (%[1]d also suits two nodes with a witness; set other numbers for each queue, topic or broker)", Recommended)
}

// Decode returns the setting in a document, which is 1 if the document does not exist.
func Decode(d core.Document) int {
	n, _ := strconv.Atoi(string(d.Value))
	return max(n, 1)
}

// Get returns the setting as this node has applied it, and whether it was ever set.
func Get(c front.Cluster) (n int, set bool) {
	d, set := c.Get(Key)
	return Decode(d), set
}

// Intended returns the setting, or the one that a single node without a setting gets when a second node joins it.
func Intended(c front.Cluster) int {
	n, set := Get(c)
	if !set && c.Version() >= core.SafeDefaultsVersion {
		return Recommended
	}
	return n
}

// Watch calls changed on the event loop with the stored setting, if there is one, and after each change.
func Watch(c front.Cluster, changed func(n int)) {
	c.Watch(Key, func(docs []core.Document) {
		for _, d := range docs {
			if d.Key == Key {
				changed(Decode(d))
			}
		}
	})
}

// Set stores the setting. With core.NoRevision as expect, it fails with core.Conflict if the cluster already has one.
func Set(c front.Cluster, n int, expect core.Revision, done func(error)) {
	const op = "set the default number of replicas"
	if err := Check(n); err != nil {
		done(core.Fail(op, core.Invalid, "invalid number %d: %v", n, err))
		return
	}
	front.UpdateOnLoop(c, front.Applying(core.Change{Key: Key, Value: []byte(strconv.Itoa(n)), Expect: expect}), done)
}
