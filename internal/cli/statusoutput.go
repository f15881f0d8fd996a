package cli

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"trine/internal/admin"
	"trine/internal/admin/health"
	"trine/internal/cli/links"
	"trine/internal/cli/term"
	"trine/internal/util/english"
)

// screen is what trine status prints: what is wrong first, and in the words of who runs the cluster.
func (s *clusterStatus) screen(o *statusOptions) []byte {
	var b bytes.Buffer
	s.headline(&b)
	if s.Warning != "" {
		fmt.Fprintf(&b, "WARNING: %s.\n", s.Warning)
	}
	if s.Role != nil {
		fmt.Fprintln(&b, s.Role.Text)
	}
	s.causes(&b)
	t := term.Columns(&b)
	fmt.Fprintln(t, "\nNODE\tSTATE\tMETADATA\tRACK\tLEADERS\tREPLICAS\tCATCHING UP\tADDRESS")
	for i := range s.Nodes {
		s.node(t, &s.Nodes[i])
	}
	t.Flush()
	if len(s.Links) > 0 {
		b.WriteByte('\n')
		_ = links.PrintTable(&b, s.Links) // writing to a buffer cannot fail
	}
	s.looks(&b, o)
	if !s.Old { // without a majority, every forecast is unknown
		s.zones(&b)
	}
	s.bucket(&b)
	s.repairs(&b)
	s.growing(&b)
	s.waiting(&b)
	if s.RecentLoss != "" {
		fmt.Fprintf(&b, "\nWithin the last hour, %s (see trine events --kind loss).\n", term.Text(s.RecentLoss))
		if strings.Contains(s.RecentLoss, " may have lost ") {
			b.WriteString("To check, compare the messages from shortly before the event with what your producers sent.\n")
		}
	}
	if len(s.Next) > 0 {
		fmt.Fprintf(&b, "\nNext: %s.\n", term.Text(strings.Join(s.Next, "; ")))
	}
	if s.Suggestion != "" {
		fmt.Fprintf(&b, "\n%s\n", term.Text(s.Suggestion))
	}
	if o.all || o.prefix != "" || len(s.Streams) > 0 {
		s.streams(&b, o.all || o.prefix != "")
	}
	return b.Bytes()
}

// causes prints the faults of running nodes, their consequences, and what is missing from the answer.
func (s *clusterStatus) causes(w io.Writer) {
	for _, c := range s.Causes {
		fmt.Fprintln(w, term.Text(c.Text))
	}
	for _, r := range s.Reasons {
		switch r.Kind {
		case "one_copy":
			fmt.Fprintf(w, "In %s, %s.\n", english.Count(r.Count, "queue or partition", "queues and partitions"), r.Because)
		case "one_zone":
			fmt.Fprintf(w, "The in-sync replicas of %s are all in one zone.\n",
				english.Count(r.Count, "queue or partition", "queues and partitions"))
		case "metadata_stalled":
			fmt.Fprintf(w, "The cluster metadata cannot be updated: %s.\n", r.Because)
		}
	}
	for i := range s.Links {
		if f := s.Links[i].Finding; f != nil {
			fmt.Fprintf(w, "The %s.\n", term.Text(f.Text))
		}
	}
	if n := len(s.Unanswered); n > 0 {
		fmt.Fprintf(w, "Incomplete status: %s %s did not report replica status in time.\n",
			english.Plural(n, "node", "nodes"), term.NodeIDs(s.Unanswered))
	}
	if s.NoConsumers {
		fmt.Fprintln(w, "Incomplete status: consumer lag and rejected requests were not reported in time.")
	}
}

// conditions returns what is wrong with a running node, to follow its state: ", disk stalled".
func conditions(n *health.Node) string {
	var all []string
	if n.MemoryShort {
		all = append(all, ", low on memory")
	}
	for _, c := range n.Causes {
		text := strings.ReplaceAll(c.Kind, "_", " ")
		if c.Kind == "unreachable" {
			text = "partially connected"
		}
		if !slices.Contains(all, ", "+text) {
			all = append(all, ", "+text)
		}
	}
	return strings.Join(all, "")
}

// zones prints what the failure of each zone would do, and the warnings about the layout.
func (s *clusterStatus) zones(b *bytes.Buffer) {
	truncated := false
	names := func(n int, list []health.AtRisk) string {
		if n == 0 {
			return "nothing"
		}
		var all []string
		for i := range list {
			all = append(all, health.WithVHost(list[i].Name, list[i].VHost))
		}
		if n > len(all) {
			truncated = true
			return fmt.Sprintf("%s and %d more", term.List(all), n-len(all))
		}
		return term.List(all)
	}
	t := term.Columns(b)
	for i := range s.Zones {
		z := &s.Zones[i]
		if i == 0 {
			fmt.Fprintln(t, "\nIF THIS ZONE FAILS\tNODES\tUNAVAILABLE\tLOSES MESSAGES")
		}
		stops, loses := names(z.StopsCount, z.Stops), names(z.LosesCount, z.Loses)
		if z.UnknownCount > 0 {
			unknown := "unknown for " + names(z.UnknownCount, z.Unknown)
			stops, loses = strings.TrimPrefix(stops+"; "+unknown, "nothing; "), strings.TrimPrefix(loses+"; "+unknown, "nothing; ")
		}
		if z.MetadataStops {
			stops = strings.TrimSuffix("the cluster metadata; "+stops, "; nothing")
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", term.Text(cmp.Or(z.Zone, "(no rack)")), term.NodeIDs(z.Nodes), stops, loses)
	}
	t.Flush()
	if truncated {
		b.WriteString("To list all names, run trine status --at-risk.\n")
	}
	for i, w := range s.Warnings {
		if i == 0 {
			b.WriteByte('\n')
		}
		end := "."
		if strings.Contains(w.Text, "trine ") {
			end = "" // a period would be copied as part of the command's last argument
		}
		fmt.Fprintf(b, "WARNING: %s%s\n", term.Text(w.Text), end)
	}
}

// bucket prints the sizes of the tiered streams, and what a failure of the bucket would do.
func (s *clusterStatus) bucket(b *bytes.Buffer) {
	r := s.Bucket
	if r == nil {
		return
	}
	fmt.Fprintf(b, "\nTIERED STORAGE: %v.\n%s\n", r.TierSizes, strings.ReplaceAll(r.Effect, ". ", ".\n"))
	if r.UnknownCount > 0 {
		fmt.Fprintf(b, "The sizes and offsets of %s have not been reported.\n", english.Count(r.UnknownCount, "partition"))
	}
	t := term.NewTable(b, "\nIF THE BUCKET FAILS", "UNREADABLE OFFSETS", "SIZE")
	for _, h := range r.Unreadable {
		t.Row(health.ShortName(objectOf(h.Stream, false)), fmt.Sprintf("%d to %d", h.First, h.Last), term.Size(&h.Bytes))
	}
	_ = t.End("") // writing to a buffer cannot fail
	if more := r.UnreadableCount - len(r.Unreadable); more > 0 {
		fmt.Fprintf(b, "and %d more (see trine status --at-risk)\n", more)
	}
}

// headline says all in a line.
func (s *clusterStatus) headline(w io.Writer) {
	alive := 0
	for _, n := range s.Nodes {
		if n.Alive {
			alive++
		}
	}
	nodes, c := english.Count(len(s.Nodes), "node"), s.Counts
	if alive < len(s.Nodes) {
		nodes = fmt.Sprintf("%d of %s alive", alive, nodes)
	}
	fmt.Fprintf(w, "%s  %s", strings.ToUpper(s.Verdict), nodes)
	switch bad := c.Down + c.ReadOnly + c.Unreachable; {
	case c.All == 0:
		fmt.Fprint(w, ". No queues or topics yet.")
	case bad+c.AtRisk+c.Damaged+c.Unknown == 0:
		fmt.Fprintf(w, ", %s.", english.Count(c.All, "queue or topic", "queues and topics"))
		if c.Survive > 0 {
			fmt.Fprintf(w, " %d can survive the failure of any node.", c.Survive)
		}
		if c.Single > 0 {
			fmt.Fprintf(w, " %d %s on a single node (see trine status --at-risk).", c.Single, english.Plural(c.Single, "depends", "depend"))
		}
	default:
		var parts []string
		add := func(n int, is, are string) {
			if n > 0 {
				parts = append(parts, english.Count(n, is, are))
			}
		}
		add(c.Down, "is down", "are down")
		add(c.ReadOnly, "is read-only", "are read-only")
		add(c.Unreachable, "is not available through this node", "are not available through this node")
		add(c.Damaged, "has a corrupt replica", "have corrupt replicas")
		add(c.AtRisk, "is at risk", "are at risk")
		add(c.Unknown, "is in an unknown state", "are in an unknown state")
		fmt.Fprintf(w, ". Of %s, %s.", english.Count(c.All, "queue or topic", "queues and topics"), strings.Join(parts, ", "))
	}
	for _, r := range s.Reasons {
		if r.Kind == "at_risk" && c.AtRisk == 0 { // the counts omit internal topics
			fmt.Fprintf(w, " %s at risk.", english.Count(r.Count, "internal topic is", "internal topics are"))
		}
	}
	fmt.Fprintf(w, "  (node %d, %s)\n", s.Asked, time.UnixMilli(int64(s.At)).Format(time.TimeOnly))
}

// node prints one row.
func (s *clusterStatus) node(w io.Writer, n *health.NodeHealth) {
	role, state, late := "-", n.Label(), "-"
	if n.Voter {
		role = "voter"
	}
	if n.Leads && n.Alive {
		role = "leader"
	}
	if n.Witness {
		role += ", witness"
	}
	if since := time.Duration(s.At-n.Since) * time.Millisecond; n.Since > 0 && n.State != "alive" && since >= time.Second {
		state += " for " + health.Lasting(since)
	}
	if state += conditions(&n.Node); n.DiskShort && !strings.Contains(state, "disk full") {
		state += ", disk full"
	}
	if n.Behind > 0 {
		late = english.Count(n.Behind, "replica")
		if n.BehindRecords > 0 {
			late += ", " + english.Count(int(n.BehindRecords), "record")
		}
		if n.BehindMs > 0 {
			late += ", " + health.Lasting(time.Duration(n.BehindMs)*time.Millisecond)
		}
	}
	fmt.Fprintf(w, "%d\t%s\t%s\t%s\t%d\t%d\t%s\t%s\n", n.Node.Node, state, role, cmp.Or(n.Rack, "-"), n.Led,
		n.Copies, late, cmp.Or(n.Addresses[admin.Name], admin.URL(n.Addresses), "-"))
}

// headings are those of the lines about queues and topics, by their state.
var headings = map[string]string{"down": "DOWN", "read_only": "READ ONLY", "electing": "NO LEADER YET",
	"unreachable": "NOT AVAILABLE THROUGH THIS NODE",
	"damaged":     "DAMAGED", "at_risk": "AT RISK", "unknown": "RISK UNKNOWN", "single": "NOT FAULT TOLERANT"}

// looks prints the queues and topics that need a look.
func (s *clusterStatus) looks(b *bytes.Buffer, o *statusOptions) {
	t, under := term.Columns(b), ""
	for _, l := range separateInternal(s.Look, o.atRisk) {
		if l.State == "single" && !o.atRisk {
			continue
		}
		if l.State != under {
			t.Flush()
			under = l.State
			fmt.Fprintf(t, "\n%s\t\tREASON", headings[l.State])
			if l.Then != "" {
				fmt.Fprint(t, "\tIF ANOTHER NODE FAILS")
			}
			fmt.Fprintln(t)
		}
		what, names := term.Text(health.WithVHost(cmp.Or(l.Kind, "internal"), l.VHost)), wrapNames(l.Names, l.Count)
		fmt.Fprintf(t, "%s\t%s\t%s", what, names[0], term.Text(l.Why))
		blanks := "\t" // empty cells keep the columns of the following rows aligned
		if l.Then != "" {
			fmt.Fprintf(t, "\t%s", l.Then)
			blanks += "\t"
		}
		fmt.Fprintln(t)
		for _, line := range names[1:] {
			fmt.Fprintf(t, "\t%s%s\n", line, blanks)
		}
	}
	t.Flush()
}

// namesWidth is the width at which a list of names continues on the next line.
const namesWidth = 44

// wrapNames returns at least one line that lists the names, and how many of the total they omit.
func wrapNames(names []string, total int) []string {
	lines := []string{""}
	add := func(word string) {
		switch last := &lines[len(lines)-1]; {
		case *last == "":
			*last = word
		case len(*last)+1+len(word) <= namesWidth:
			*last += " " + word
		default:
			lines = append(lines, word)
		}
	}
	for i, name := range names {
		if i < len(names)-1 {
			add(term.Text(name) + ",")
		} else {
			add(term.Text(name))
		}
	}
	if total > len(names) {
		add(fmt.Sprintf("and %d more (see trine status --at-risk)", total-len(names)))
	}
	return lines
}

// growing prints the queues and groups whose consumers fall behind, and how many clients were refused.
func (s *clusterStatus) growing(b *bytes.Buffer) {
	if len(s.Growing) > 0 {
		b.WriteByte('\n')
		t := term.NewTable(b, "BACKLOG", "", "MESSAGES", "GROWTH", "REASON")
		for i := range s.Growing {
			l := &s.Growing[i]
			what := l.Kind
			if l.Kind == "group" {
				what = string(l.Protocol) + " " + what
			}
			var grows any
			if l.Change != nil {
				grows = fmt.Sprintf("%v/s", term.Known(l.Change))
			}
			t.Row(health.WithVHost(what, l.VHost), l.Name, term.Known(l.Waiting), grows, l.Why)
		}
		_ = t.End("") // a buffer takes all
		for _, l := range s.Growing {
			if l.Command != "" {
				fmt.Fprintf(b, "To unblock group %q if the producer will not complete its transaction: %s\n", l.Name, l.Command)
			}
		}
	}
	if s.Refused != nil && *s.Refused > 0 {
		fmt.Fprintf(b, "\n%s rejected in the last 10 minutes (see trine events --kind refused).\n",
			term.Count(int64(*s.Refused), "client request was", "client requests were"))
	}
}

// streams prints a line for each.
func (s *clusterStatus) streams(b *bytes.Buffer, fullNames bool) {
	if len(s.Streams) == 0 {
		b.WriteString("\nNo matching queues or partitions.\n")
		return
	}
	t := term.Columns(b)
	header := "\nKIND\tNAME\tMODE\tLEADER\tEPOCH\tIN SYNC\tREPLICAS (LAG)"
	if fullNames {
		header += "\tINTERNAL NAME"
	}
	fmt.Fprintln(t, header)
	for _, internal := range []bool{false, true} {
		for i := range s.Streams {
			if isInternal(s.Streams[i].Stream) == internal {
				s.Streams[i].print(t, fullNames)
			}
		}
	}
	t.Flush()
	for i := range s.Streams {
		for _, m := range s.Streams[i].Members {
			if m.Damage != "" {
				name := health.ShortName(objectOf(s.Streams[i].Name, s.Streams[i].Queue))
				fmt.Fprintf(b, "\nDAMAGED: %s on node %d: %s\n", term.Text(name), m.Node, term.Text(m.Damage))
			}
		}
	}
}

func (s *streamStatus) print(w io.Writer, fullName bool) {
	var copies []string
	for _, m := range s.Members {
		text := fmt.Sprint(m.Node)
		if lag, ok := s.Lag[m.Node]; ok {
			text += fmt.Sprintf(" (%d)", lag)
		} else {
			text += " (?)"
		}
		if !m.InSync {
			text += " out of sync"
		}
		copies = append(copies, text)
	}
	if s.Witness != 0 {
		copies = append(copies, fmt.Sprintf("witness %d", s.Witness))
	}
	leader := "none"
	if s.Leader != 0 {
		leader = fmt.Sprint(s.Leader)
	}
	mode := s.Mode
	if mode == "insync" && s.MinInSync <= 1 {
		mode = "insync (min 1)"
	}
	if s.Changing {
		mode += " (changing)"
	}
	o := objectOf(s.Name, s.Queue)
	if o.Internal {
		o.Kind = "internal"
	}
	fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%d of %d\t%s", o.Kind, term.Text(health.ShortName(o)), mode, leader, s.Epoch, s.InSync,
		len(s.Members), strings.Join(copies, ", "))
	if fullName {
		fmt.Fprintf(w, "\t%s", term.Text(s.Name))
	}
	fmt.Fprintln(w)
}
