package position

import (
	"encoding/binary"

	"trine/internal/core"
)

// historyHeader is the header with which a record that stores a position names the position's history.
const historyHeader = "trine.history"

// Headers returns the headers of a record that stores a position in a history. The original history has none.
func Headers(history core.Revision) []core.Header {
	if history == 0 {
		return nil
	}
	return []core.Header{{Key: historyHeader, Value: binary.BigEndian.AppendUint64(nil, uint64(history))}}
}

// HistoryOf returns the history that Headers has put into a record.
func HistoryOf(r *core.Record) core.Revision {
	for _, h := range r.Headers {
		if h.Key == historyHeader && len(h.Value) == 8 {
			return core.Revision(binary.BigEndian.Uint64(h.Value))
		}
	}
	return 0
}
