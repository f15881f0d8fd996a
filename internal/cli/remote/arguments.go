package remote

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"trine/internal/cli/term"
)

// durationUnits has the settings that RabbitMQ takes as a number of some unit, without the prefix x- of an argument.
var durationUnits = map[string]time.Duration{
	"message-ttl": time.Millisecond, "expires": time.Millisecond, "consumer-timeout": time.Millisecond,
	"consumer-disconnected-timeout": time.Millisecond, "delayed-retry-min": time.Millisecond,
	"delayed-retry-max": time.Millisecond, "reconnect-delay": time.Second,
}

// rabbitAge matches the values of max-age that RabbitMQ accepts.
var rabbitAge = regexp.MustCompile(`^\d+[YMDhms]$`)

// Arguments parses the NAME=VALUE settings of a queue, exchange, policy, shovel or upstream. A value is JSON, a duration
// or size with a unit if the setting is one, or else text. Errors omit the value of an unknown setting, which may be secret.
func Arguments(flag string, given []string) (map[string]any, error) {
	all := map[string]any{}
	for i, one := range given {
		name, text, ok := strings.Cut(one, "=")
		if name = strings.TrimSpace(name); !ok || name == "" {
			return nil, fmt.Errorf("--%s number %d is invalid (expected NAME=VALUE)", flag, i+1)
		}
		if _, repeated := all[name]; repeated {
			return nil, fmt.Errorf("--%s %s is specified twice", flag, name)
		}
		value, err := withUnit(strings.TrimPrefix(name, "x-"), text)
		if err != nil {
			return nil, fmt.Errorf("invalid --%s %s: %w", flag, one, err)
		}
		all[name] = value
	}
	return all, nil
}

// withUnit converts a duration or size to RabbitMQ's form. It leaves other values for the node to validate.
func withUnit(name, text string) (any, error) {
	value := Value(text)
	if _, isText := value.(string); !isText {
		return value, nil
	}
	if size, err := term.ParseSize(text); err == nil && strings.HasSuffix(name, "-bytes") {
		return size, nil
	}
	unit, isAge := durationUnits[name], strings.HasSuffix(name, "max-age") && !rabbitAge.MatchString(text)
	if isAge {
		unit = time.Second
	}
	switch d, err := term.ParseDuration(text); {
	case unit == 0 || err != nil:
		return value, nil
	case d%unit != 0:
		return nil, fmt.Errorf("the duration must be a multiple of %v", unit)
	case isAge:
		return fmt.Sprintf("%ds", d/unit), nil
	default:
		return int64(d / unit), nil
	}
}
