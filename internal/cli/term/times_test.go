package term

import (
	"testing"
	"time"
)

func TestParseDurationAcceptsDays(t *testing.T) {
	for text, want := range map[string]time.Duration{"15m": 15 * time.Minute, "1d": 24 * time.Hour, "0.5d": 12 * time.Hour,
		"1d2h": 26 * time.Hour, "-2d1h": -49 * time.Hour, "d": 0, "1d2": 0, "1d-2h": 0, "999999d": 0} {
		if got, err := ParseDuration(text); got != want || (err != nil) != (want == 0) {
			t.Errorf("ParseDuration(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
}

func TestParseTimeAcceptsShortForms(t *testing.T) {
	for text, want := range map[string]time.Time{
		"2026-12-26":                time.Date(2026, 12, 26, 0, 0, 0, 0, time.Local),
		"2026-12-26 10:00":          time.Date(2026, 12, 26, 10, 0, 0, 0, time.Local),
		"2026-12-26T10:00:01.5":     time.Date(2026, 12, 26, 10, 0, 1, 5e8, time.Local),
		"2026-12-26 10:00:00+02:00": time.Date(2026, 12, 26, 8, 0, 0, 0, time.UTC),
		"26.12.2026":                {},
	} {
		if got, err := ParseTime(text); !got.Equal(want) || (err != nil) != want.IsZero() {
			t.Errorf("ParseTime(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
}
