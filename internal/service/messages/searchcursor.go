package messages

import (
	"encoding/base64"
	"encoding/json"

	"trine/internal/core"
)

// searchRange is the part of one partition that remains to be searched. Clients carry these ranges from one request
// to the next, so a node keeps no state for a search and any node can continue it.
type searchRange struct {
	Stream core.StreamID `json:"s"`
	From   core.Offset   `json:"f,omitempty"`
	To     core.Offset   `json:"t,omitempty"` // exclusive
	Total  int64         `json:"n,omitempty"` // offsets in the range when the search began
	Time   *core.Stamp   `json:"a,omitempty"` // the timestamp that the search has reached; nil before the first read
	Width  core.Offset   `json:"w,omitempty"` // offsets to read in the next step backward
	Failed bool          `json:"x,omitempty"` // the partition could not be read
}

func encodeRanges(ranges []searchRange) string {
	b, err := json.Marshal(ranges)
	core.Assert(err == nil, "failed to encode a search cursor: %v", err)
	return base64.RawURLEncoding.EncodeToString(b)
}

// decodeRanges parses the value of a request field, which may be empty. The ranges must belong to the given streams,
// because the caller's permission was checked only for those.
func decodeRanges(field, value string, streams []*core.Stream) (map[core.StreamID]searchRange, error) {
	if value == "" {
		return nil, nil
	}
	malformed := invalidSearch("%s is not a value from an earlier response", field)
	var ranges []searchRange
	if b, err := base64.RawURLEncoding.DecodeString(value); err != nil || json.Unmarshal(b, &ranges) != nil {
		return nil, malformed
	}
	exists := make(map[core.StreamID]bool, len(streams))
	for _, st := range streams {
		exists[st.ID] = true
	}
	byStream := make(map[core.StreamID]searchRange, len(ranges))
	for _, r := range ranges {
		if r.From < 0 || r.To < 0 || r.To > farAway || r.Width < 0 || r.Width > windowOffsetsMax {
			return nil, malformed
		}
		if !exists[r.Stream] {
			return nil, core.Fail("search messages", core.Conflict,
				"%s refers to a partition that is not part of this queue or topic; start a new search", field)
		}
		byStream[r.Stream] = r
	}
	return byStream, nil
}
