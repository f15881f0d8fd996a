package settings

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"trine/internal/protocol/kafka/errcode"
)

// Kind says what values a setting takes, with the protocol's numbers.
type Kind int8

// The kinds.
const (
	Bool Kind = iota + 1
	String
	Int
	Short
	Long
	Double
	List
)

var kindNames = [...]string{Bool: "BOOLEAN", String: "STRING", Int: "INT", Short: "SHORT", Long: "LONG",
	Double: "DOUBLE", List: "LIST"}

// Source says where a value comes from, with the protocol's numbers.
type Source int8

// The sources, the strongest first.
const (
	OfTopic   Source = 1
	OfBroker  Source = 2 // told to one broker while it ran
	OfCluster Source = 3 // told to all brokers
	OfStart   Source = 4 // how the node was started
	OfDefault Source = 5
	OfGroup   Source = 8
)

// Value is a setting's value in one place.
type Value struct {
	Name, Value string
	Source      Source
}

const (
	maxInt  = float64(math.MaxInt32)
	maxLong = float64(math.MaxInt64)
	forever = "9223372036854775807"
)

// rule says which values are right.
type rule struct {
	kind      Kind
	low, high float64 // high 0: any
	oneOf     []string
	or        float64 // is right beside low to high; 0: nothing is
	pairs     bool    // of a partition and a broker each, or *
	onlyZero  string  // if set, the reason why 0 is the only value that is supported
}

func refuse(text string, args ...any) error {
	return errcode.Errorf(errcode.InvalidConfig, text, args...)
}

// BadRequest is why a request about settings is refused.
func BadRequest(text string) error { return badRequest("%s", text) }

func badRequest(text string, args ...any) error {
	return errcode.Errorf(errcode.InvalidRequest, text, args...)
}

// parse checks a value and gives it as a number where it is one.
func (r *rule) parse(name, v string) (float64, error) {
	given := v
	v = strings.TrimSpace(v)
	fault := func(why string, args ...any) error {
		return refuse("Invalid value %s for configuration %s: %s", given, name, fmt.Sprintf(why, args...))
	}
	var n float64
	switch r.kind {
	case Bool:
		if v = strings.ToLower(v); v != "true" && v != "false" {
			return 0, fault("Expected value to be either true or false")
		}
	case Int, Short, Long:
		bits := map[Kind]int{Int: 32, Short: 16, Long: 64}[r.kind]
		i, err := strconv.ParseInt(v, 10, bits)
		if err != nil {
			return 0, fault("Not a number of type %s", kindNames[r.kind])
		}
		n = float64(i)
	case Double:
		f, err := strconv.ParseFloat(v, 64)
		if err != nil || f != f {
			return 0, fault("Not a number of type DOUBLE")
		}
		n = f
	case List:
		for _, item := range items(v) {
			if len(r.oneOf) > 0 && !slices.Contains(r.oneOf, item) {
				return 0, refuse("Invalid value %s for configuration %s: String must be one of: %s",
					item, name, strings.Join(r.oneOf, ", "))
			}
		}
		if r.pairs && v != "" && v != "*" && !pairs.MatchString(v) {
			return 0, refuse("Invalid value [%s] for configuration %s: %s must be the literal '*' or a list of "+
				"replicas in the following format: [partitionId]:[brokerId],[partitionId]:[brokerId],...",
				strings.Join(items(v), ", "), name, name)
		}
		return 0, nil
	}
	switch {
	case r.onlyZero != "" && n != 0:
		return 0, fault("Value must be 0, because %s", r.onlyZero)
	case r.or != 0 && n == r.or:
	case r.or != 0 && (n < r.low || n > r.high):
		return 0, fault("Value must be between %s and %s or equal to %s", plain(r.low), plain(r.high), plain(r.or))
	case len(r.oneOf) > 0 && !slices.Contains(r.oneOf, v):
		return 0, fault("String must be one of: %s", strings.Join(r.oneOf, ", "))
	case r.high != 0 && n < r.low:
		return 0, fault("Value must be at least %s", plain(r.low))
	case r.high != 0 && n > r.high:
		return 0, fault("Value must be no more than %s", plain(r.high))
	}
	return n, nil
}

var pairs = regexp.MustCompile(`^\d+:\d+(\s*,\s*\d+:\d+)*$`)

func plain(n float64) string { return strconv.FormatFloat(n, 'f', -1, 64) }

// items gives what a list has.
func items(v string) []string {
	var out []string
	for item := range strings.SplitSeq(v, ",") {
		if item = strings.TrimSpace(item); item != "" {
			out = append(out, item)
		}
	}
	return out
}

func long(n float64) int64 {
	if n >= maxLong {
		return math.MaxInt64
	}
	return int64(n)
}

// limit gives a limit as core.Keep counts it: -1 is none there, and 0 is none here.
func limit(n float64) int64 {
	switch {
	case n < 0 || n >= maxLong:
		return 0
	case n == 0:
		return 1
	}
	return int64(n)
}
