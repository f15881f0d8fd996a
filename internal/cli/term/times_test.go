package term

import (
	"fmt"
	"strings"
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

func TestParsePositionAcceptsEveryForm(t *testing.T) {
	for text, want := range map[string]Position{
		"first": {Kind: First}, "earliest": {Kind: First}, "last": {Kind: Last}, "latest": {Kind: Last},
		"0": {Kind: AtOffset}, "20261299": {Kind: AtOffset, Offset: 20261299}, "offset=7": {Kind: AtOffset, Offset: 7},
		"2h": {Kind: AtTime, Time: time.Now().Add(-2 * time.Hour)}, "-2h": {Kind: AtTime, Time: time.Now().Add(-2 * time.Hour)},
		"2026-12-26": {Kind: AtTime, Time: time.Date(2026, 12, 26, 0, 0, 0, 0, time.Local)},
		"+2h":        {}, "-5": {}, "": {},
	} {
		got, err := ParsePosition("to", text)
		if got.Kind != want.Kind || got.Offset != want.Offset || got.Time.Sub(want.Time).Abs() > time.Minute || (err != nil) != (want.Kind == "") {
			t.Errorf("ParsePosition(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
}

func TestParsePositionRefusesNumbersThatLookLikeTimes(t *testing.T) {
	at := time.Now().Add(-time.Hour)
	for _, text := range []string{at.Format("20060102"), fmt.Sprint(at.Unix()), fmt.Sprint(at.UnixMilli())} {
		if _, err := ParsePosition("to", text); err == nil || !strings.Contains(err.Error(), "offset="+text) {
			t.Errorf("ParsePosition(%q) returned %v, want advice", text, err)
		}
		if p, err := ParsePosition("to", "offset="+text); err != nil || fmt.Sprint(int64(p.Offset)) != text {
			t.Errorf("ParsePosition(offset=%s) = %v, %v", text, p, err)
		}
	}
}
