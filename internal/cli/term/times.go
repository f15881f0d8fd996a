package term

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
)

// leadingDays matches the days at the start of a duration. Five digits keep the result within a time.Duration.
var leadingDays = regexp.MustCompile(`^(-?)(\d{1,5}(?:\.\d+)?)d([^+-]*)$`)

// ParseDuration is time.ParseDuration with an additional leading unit d, which is 24 hours.
func ParseDuration(text string) (time.Duration, error) {
	if m := leadingDays.FindStringSubmatch(text); m != nil {
		days, _ := strconv.ParseFloat(m[2], 64) // the pattern has validated it
		text = m[1] + strconv.FormatFloat(days*24, 'f', -1, 64) + "h" + m[3]
	}
	return time.ParseDuration(text)
}

// TimeHelp describes the syntax of ParseTime, for the help of a flag.
const TimeHelp = "a time such as 2026-12-24T08:00:00Z or '2026-12-24 08:00', or an age such as 15m or 2d"

// ParseTime parses an RFC 3339 time, milliseconds since 1970, or an age: both 2h and -2h mean two hours ago.
// A space can replace the T, and the seconds or the time of day can be omitted. Without a time zone, the time is local.
func ParseTime(text string) (time.Time, error) {
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly} {
		if t, err := time.ParseInLocation(layout, strings.Replace(text, " ", "T", 1), time.Local); err == nil {
			return t, nil
		}
	}
	if age, err := ParseDuration(text); err == nil && text[0] != '+' {
		return time.Now().Add(-age.Abs()), nil
	}
	const minMillis = 1_000_000_000_000 // smaller numbers are probably seconds
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil && ms >= minMillis {
		return time.UnixMilli(ms), nil
	}
	return time.Time{}, fmt.Errorf("expected %s", TimeHelp)
}

// Duration is the value of a flag that accepts the units of ParseDuration.
type Duration time.Duration

// DurationVar is like the method of flags with that name, but accepts the units of ParseDuration.
func DurationVar(flags *pflag.FlagSet, p *time.Duration, name string, value time.Duration, usage string) {
	*p = value
	flags.Var((*Duration)(p), name, usage)
}

// Set implements pflag.Value.
func (d *Duration) Set(text string) error {
	parsed, err := ParseDuration(text)
	*d = Duration(parsed)
	return err
}

// String implements pflag.Value.
func (d *Duration) String() string {
	if *d == 0 {
		return "0" // the help omits this default, but would show 0s
	}
	return time.Duration(*d).String()
}

// Type implements pflag.Value.
func (*Duration) Type() string { return "duration" }
