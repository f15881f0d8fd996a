package topics

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"trine/internal/cli/term"
	"trine/internal/front/interop"
	"trine/internal/front/monitor"
)

func print(w io.Writer, d *monitor.Detail) error {
	t := term.NewTable(w)
	t.Row("Name", d.Name)
	if i := interop.Find(d.Protocol); i != nil {
		t.Row("Protocol", i.Product)
	}
	t.Row("Durability", d.Promise.String())
	if d.Why != "" {
		t.Row("Diagnosis", d.Why)
	}
	settings := maps.Clone(d.Settings)
	if n, ok := settings["copies"]; ok { // the API's name for the replication factor
		settings["replicas"] = n
		delete(settings, "copies")
	}
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		t.Row("Setting", name+"="+term.Value(settings[name]))
	}
	for _, name := range d.SharedWith {
		t.Row("Shared with", name)
	}
	if err := t.End(""); err != nil {
		return err
	}
	fmt.Fprintln(w)
	t = term.NewTable(w, "PARTITION", "FIRST", "END", "SIZE", "REPLICAS")
	for _, p := range d.Parts {
		name := fmt.Sprint(p.Partition)
		if p.Name != "" {
			name = p.Name
		}
		t.Row(name, term.Offset(p.First), term.Offset(p.End), term.Size(p.Bytes), term.Copies(p.Copies))
	}
	if err := t.End("No partitions."); err != nil {
		return err
	}
	fmt.Fprintln(w)
	t = term.NewTable(w, "GROUP", "LAG", "LAG AGE", "MEMBERS")
	for _, g := range d.Reading {
		t.Row(g.Name, term.Known(g.Lag), term.Age(g.LagMs), g.MemberCount)
	}
	return t.End("No consumer groups.")
}
