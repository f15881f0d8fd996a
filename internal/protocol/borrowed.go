package protocol

import (
	"encoding/csv"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Borrowed are settings of the broker that a protocol comes from, by their names there. A file may
// give numbers and truth values as such, and names with dots as they are.
type Borrowed map[string]any

// Flat gives the settings by their whole names.
func (s Borrowed) Flat() map[string]string {
	out := map[string]string{}
	for name, v := range s {
		if table, ok := v.(map[string]any); ok {
			for rest, v := range Borrowed(table).Flat() {
				out[name+"."+rest] = v
			}
			continue
		}
		out[name] = fmt.Sprint(v)
	}
	return out
}

// Each gives the settings to who takes them, in the order of their names. flag is what stands before
// -settings.
func (s Borrowed) Each(flag string, set func(name, value string) error) error {
	flat := s.Flat()
	for _, name := range slices.Sorted(maps.Keys(flat)) {
		if err := set(name, flat[name]); err != nil {
			return fmt.Errorf("--%s-settings: %w", flag, err)
		}
	}
	return nil
}

// String gives what Set reads.
func (s Borrowed) String() string {
	flat := s.Flat()
	all := make([]string, 0, len(flat))
	for _, name := range slices.Sorted(maps.Keys(flat)) {
		all = append(all, name+"="+flat[name])
	}
	var b strings.Builder
	w := csv.NewWriter(&b)
	_ = w.Write(all) // a Builder takes all
	w.Flush()
	return strings.TrimSpace(b.String())
}

// Set adds NAME=VALUE,... to the settings. Where there are several, one whose value has a comma
// stands in quotes.
func (s *Borrowed) Set(v string) error {
	if v = strings.TrimSpace(v); v == "" {
		return nil
	}
	all := []string{strings.Trim(v, `"`)}
	if strings.Count(v, "=") > 1 {
		var err error
		if all, err = csv.NewReader(strings.NewReader(v)).Read(); err != nil {
			return err
		}
	}
	next := Borrowed{}
	for name, v := range s.Flat() {
		next[name] = v
	}
	for i, one := range all {
		name, value, ok := strings.Cut(one, "=")
		if !ok {
			// The text is not quoted, because it may be the part of a password that follows a comma.
			return fmt.Errorf("item %d is not of the form NAME=VALUE", i+1)
		}
		next[strings.TrimSpace(name)] = strings.TrimSpace(value)
	}
	*s = next
	return nil
}

// Type names the flag's value in the help.
func (s *Borrowed) Type() string { return "NAME=VALUE,..." }
