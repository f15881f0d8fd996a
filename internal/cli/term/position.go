package term

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"trine/internal/core"
)

// PositionKind says how a Position is specified. The values are those of the HTTP API.
type PositionKind string

// The kinds of position.
const (
	First    PositionKind = "first"
	Last     PositionKind = "last"
	AtOffset PositionKind = "offset"
	AtTime   PositionKind = "time"
)

// Position is a place in a partition or stream.
type Position struct {
	Kind   PositionKind
	Offset core.Offset // for AtOffset
	Time   time.Time   // for AtTime
}

// PositionHelp describes the syntax of ParsePosition, for the help of a flag.
const PositionHelp = "first, last, an offset, " + TimeHelp

// ParseOffset parses a position that is not a time, and reports whether it is valid.
func ParseOffset(text string) (Position, bool) {
	switch text {
	case "first", "earliest", "start", "beginning":
		return Position{Kind: First}, true
	case "last", "latest", "end":
		return Position{Kind: Last}, true
	}
	n, err := strconv.ParseUint(strings.TrimPrefix(text, "offset="), 10, 63)
	return Position{Kind: AtOffset, Offset: core.Offset(n)}, err == nil
}

// ParsePosition parses the value of a flag that accepts the forms of both ParseOffset and ParseTime. A number is an offset.
// If it could also be a recent time, it must be written as offset=N, because an offset beyond the end skips all messages.
func ParsePosition(flag, text string) (Position, error) {
	if at, ok := numberAsRecentTime(text); ok {
		return Position{}, fmt.Errorf("--%s %s is ambiguous: write offset=%[2]s for the offset, or %s for the time",
			flag, text, at.Format("2006-01-02T15:04:05.999Z07:00"))
	}
	if p, ok := ParseOffset(text); ok {
		return p, nil
	}
	at, err := ParseTime(text)
	if err != nil {
		return Position{}, fmt.Errorf("invalid --%s %q (expected %s)", flag, text, PositionHelp)
	}
	return Position{Kind: AtTime, Time: at}, nil
}

// numberAsRecentTime reads a number as YYYYMMDD, or as seconds or milliseconds since 1970.
func numberAsRecentTime(text string) (time.Time, bool) {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return time.Time{}, false
	}
	date, _ := time.ParseInLocation("20060102", text, time.Local)
	now := time.Now()
	for _, at := range []time.Time{date, time.Unix(n, 0), time.UnixMilli(n)} {
		if at.After(now.AddDate(-2, 0, 0)) && at.Before(now.AddDate(0, 1, 0)) {
			return at, true
		}
	}
	return time.Time{}, false
}
