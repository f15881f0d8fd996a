package topology

import (
	"encoding/json"
	"slices"
)

const labelCacheMax = 16

// labelCache has the labels that were decoded last. Most queues are declared like many others, and share their arguments.
type labelCache map[string]Label

func (c *labelCache) decode(data []byte) Label {
	if cached, ok := (*c)[string(data)]; ok {
		return cached
	}
	var l Label
	if json.Unmarshal(data, &l) != nil {
		l = Label{Durable: true, Kind: Classic}
	}
	l.Arguments = slices.Clip(l.Arguments) // adding an argument must not change the shared memory
	if *c == nil || len(*c) == labelCacheMax {
		*c = labelCache{}
	}
	(*c)[string(data)] = l
	return l
}
