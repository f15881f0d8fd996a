package configimport

import (
	"slices"
	"testing"
)

func TestKafkaFlushSettingThatTurnsOffTheDefaultIsExplained(t *testing.T) {
	for text, want := range map[string]bool{
		"log.flush.interval.ms=1000":      true,
		"log.flush.interval.messages=500": true,
		"log.flush.interval.messages=1":   false,
	} {
		r, err := importFiles(t, Options{}, "server.properties", text)
		if err != nil {
			t.Fatal(err)
		}
		if got := slices.ContainsFunc(r.With(Imported), func(l *Line) bool { return l.Why == unflushedNote }); got != want {
			t.Errorf("%s: the note about a power failure is present: %t, want %t", text, got, want)
		}
	}
}
