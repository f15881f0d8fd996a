package health

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/jobs"
)

// transferWarningsMax is how many shovels and federation links the cluster's health names.
const transferWarningsMax = 5

// transferFailures tracks the shovels and federation links that move no messages.
type transferFailures struct {
	mu    sync.Mutex
	byKey map[string]jobs.Failure
}

func (t *transferFailures) watch(c front.Cluster) {
	t.byKey = map[string]jobs.Failure{}
	c.Watch(jobs.FailurePrefix, func(documents []core.Document) {
		t.mu.Lock()
		defer t.mu.Unlock()
		for _, d := range documents {
			var f jobs.Failure
			if delete(t.byKey, d.Key); json.Unmarshal(d.Value, &f) == nil {
				t.byKey[d.Key] = f
			}
		}
	})
}

// warnings describes the failures. They do not change the verdict, because their cause is usually another broker.
func (t *transferFailures) warnings() (all []Warning) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(t.byKey)) {
		if more := len(t.byKey) - len(all); len(all) == transferWarningsMax {
			return append(all, Warning{Kind: "transfer", Count: more,
				Text: fmt.Sprintf("other shovels or federation links that move no messages: %d", more)})
		}
		f, state := t.byKey[key], "failing"
		if f.Stopped {
			state = "stopped"
		}
		all = append(all, Warning{Kind: "transfer", Count: 1,
			Text: fmt.Sprintf("%s %q in virtual host %q is %s (%s)", f.Kind, f.Name, f.VHost, state, f.Reason)})
	}
	return all
}
