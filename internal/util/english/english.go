package english

import (
	"fmt"
	"strconv"
	"strings"

	"trine/internal/core"
)

// Plural returns one if n is 1, and many otherwise.
func Plural[N int | int64](n N, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}

// Count returns a text such as "1 queue" or "3118 queues". Pass the plural of noun unless it only adds an "s".
func Count[N int | int64](n N, noun string, plural ...string) string {
	return fmt.Sprintf("%d %s", n, Plural(n, noun, append(plural, noun+"s")[0]))
}

// Number returns n with thousands separators, such as "3,118".
func Number(n int64) string {
	s := strconv.FormatInt(n, 10)
	for i := len(s) - 3; i > 0 && s[i-1] != '-'; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// Bytes returns a size such as "4.7 GB".
func Bytes(n int64) string {
	units := []string{"B", "kB", "MB", "GB", "TB"}
	size, unit := float64(n), 0
	for size >= 1000 && unit < len(units)-1 {
		size, unit = size/1000, unit+1
	}
	if unit > 0 && size < 10 {
		return fmt.Sprintf("%.1f %s", size, units[unit])
	}
	return fmt.Sprintf("%.0f %s", size, units[unit])
}

// Nodes returns a text such as "node 2" or "nodes 1, 2 and 3". ids must not be empty.
func Nodes(ids []core.NodeID) string {
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = strconv.Itoa(int(id))
	}
	last := len(texts) - 1
	if last == 0 {
		return "node " + texts[0]
	}
	return "nodes " + strings.Join(texts[:last], ", ") + " and " + texts[last]
}
