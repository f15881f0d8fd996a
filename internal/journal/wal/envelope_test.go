package wal

import (
	"fmt"
	"testing"

	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
)

func TestReaderSkipsOnlyIntactTrailersOfTheLog(t *testing.T) {
	trailer := journaltest.Sealed(32, "TRWE", int32(1), 5, 8, int32(1))
	announcing := func(streams int) []byte { return journaltest.Fields("TRWE", int32(streams), [56]byte{}) }
	for name, c := range map[string]struct {
		b    []byte
		pos  int64
		want string // bytes to skip, and bytes that are needed
	}{
		"trailer":          {trailer, 8, "96 0"},
		"empty trailer":    {journaltest.Sealed(24, "TRWE"), 8, "88 0"},
		"after padding":    {journaltest.Fields([3]byte{}, trailer), 5, "99 0"},
		"corrupt":          {journaltest.Fields(trailer[:31], ^trailer[31]), 8, "0 0"},
		"frame":            {journaltest.Sealed(32, 1), 8, "0 0"},
		"too short to say": {journaltest.Fields([3]byte{}, trailer[:23]), 5, "0 48"},
		"incomplete":       {journaltest.Fields([3]byte{}, trailer[:31]), 5, "0 99"},
		"largest":          {announcing((format.JoinBytesMax - 24) / 8), 8, "0 65600"},
		"too large":        {announcing((format.JoinBytesMax - 16) / 8), 8, "0 0"},
	} {
		journaltest.Expect(t, name, fmt.Sprint(SkipEnvelope(format.InLog, c.b, c.pos)), c.want)
		journaltest.Expect(t, name+" in a pack", fmt.Sprint(SkipEnvelope(format.InPack, c.b, c.pos)), "0 0")
	}
}
