package settings

import (
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Reset says where a group begins that has not read a partition; at the end where it says nothing else.
type Reset struct {
	Earliest bool  // at the start
	AgoMs    int64 // if not 0, at records that are not older
}

// duration is how Java writes one: days to seconds, each perhaps negative.
var duration = regexp.MustCompile(`(?i)^([-+]?)P(?:([-+]?\d+)D)?(T(?:([-+]?\d+)H)?(?:([-+]?\d+)M)?(?:([-+]?\d+)(?:[.,](\d{0,9}))?S)?)?$`)

// parseReset reads share.auto.offset.reset; "" is Kafka's default.
func parseReset(s string) (Reset, bool) {
	switch s {
	case "", "latest":
		return Reset{}, true
	case "earliest":
		return Reset{Earliest: true}, true
	}
	text, ok := strings.CutPrefix(s, "by_duration:")
	m := duration.FindStringSubmatch(text)
	if !ok || m == nil || strings.EqualFold(m[3], "T") || m[2]+m[3] == "" {
		return Reset{}, false
	}
	sum := time.Duration(0)
	for i, unit := range []time.Duration{2: 24 * time.Hour, 4: time.Hour, 5: time.Minute, 6: time.Second} {
		if unit == 0 || m[i] == "" {
			continue
		}
		n, err := strconv.ParseInt(m[i], 10, 64)
		if most := int64(1<<62) / int64(unit); err != nil || n > most || n < -most {
			return Reset{}, false
		}
		sum += time.Duration(n) * unit
	}
	if m[7] != "" {
		fraction, _ := strconv.ParseInt((m[7] + "000000000")[:9], 10, 64)
		if strings.HasPrefix(m[6], "-") {
			fraction = -fraction
		}
		sum += time.Duration(fraction)
	}
	if m[1] == "-" {
		sum = -sum
	}
	if sum < 0 {
		return Reset{}, false
	}
	return Reset{AgoMs: max(1, sum.Milliseconds())}, true
}
