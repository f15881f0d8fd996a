package term

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// units are those of RabbitMQ's configuration: GB is a power of ten, G and GiB are powers of two.
var units = map[string]float64{"": 1, "b": 1, "kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12,
	"k": 1 << 10, "m": 1 << 20, "g": 1 << 30, "t": 1 << 40,
	"kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40}

// ParseSize returns the bytes in a size such as 2GB.
func ParseSize(s string) (int64, error) {
	digits := strings.TrimRight(s, "kKmMgGtTiIbB ")
	n, err := strconv.ParseFloat(digits, 64)
	size, known := units[strings.ToLower(strings.TrimSpace(s[len(digits):]))]
	if err != nil || !known || math.IsNaN(n) || n < 0 || n*size > 1<<62 {
		return 0, fmt.Errorf("invalid size %q", s)
	}
	return int64(n * size), nil
}
