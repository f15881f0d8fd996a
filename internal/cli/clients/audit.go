package clients

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/front/audit"
	"trine/internal/service/httpjson"
	"trine/internal/util/english"
)

// Audit returns `trine audit`.
func Audit() *cobra.Command {
	var client remote.Client
	var count int
	var asJSON bool
	var format string
	cmd := &cobra.Command{
		Use:   "audit [FILTER]",
		Short: "Search or export the audit log",
		Long: "Search the audit log, and show the most recent matches, oldest first. If you specify FILTER, only records that\n" +
			"contain that text are shown. The command requires the administrator tag, and nodes that were started with\n" +
			"--audit-stream or --audit-file.\n\n" +
			"Routine records, such as those of MQTT subscriptions, are omitted unless you specify FILTER, --by, --protocol or --all.",
		Example: "  trine audit orders --operation queue.delete\n  trine audit --by ann --since 2d\n" +
			"  trine audit --operation user,acl --json\n  trine audit --since 2026-10-01 --until 2027-01-01 --export csv > audit.csv",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 1 {
				return fmt.Errorf("expected at most one FILTER, got %q; put quotes around a text or a time that contains a space", args)
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			query, err := auditQuery(cmd, strings.Join(args, ""), count)
			if err != nil {
				return err
			}
			warnAboutAuditQuery(cmd, query)
			if cmd.Flag("export").Changed {
				return exportAuditLog(cmd.OutOrStdout(), &client, query, format)
			}
			var log admin.AuditLog
			if err := client.Call(http.MethodGet, "audit", query, nil, &log); err != nil {
				return err
			}
			warnAboutAuditResult(query, &log)
			if err := explainAuditLog(cmd.ErrOrStderr(), &log); err != nil {
				return err
			}
			slices.Reverse(log.Items)
			if asJSON {
				return term.JSON(cmd.OutOrStdout(), log.Items)
			}
			return printAuditLog(cmd.OutOrStdout(), log.Items)
		},
	}
	client.Flags(cmd)
	f := cmd.Flags()
	f.String("by", "", "filter by the user who sent the request, such as ann, or ldap:ann for one backend")
	f.StringArray("operation", nil, "filter by a comma-separated `list` of operations, such as queue.delete, or kinds of objects, such as user (repeatable)")
	f.String("outcome", "", "filter by outcome: success, denied or failure")
	f.String("protocol", "", "filter by protocol, such as http, amqp, mqtt or kafka")
	f.String("since", "", "maximum age of records, such as 10m or 2d, or a time, such as '2026-12-24 08:00' (default: no limit)")
	f.String("until", "", "minimum age of records, or a time (default: now)")
	f.IntVarP(&count, "count", "n", 50, "maximum number of records to show")
	f.Bool("all", false, "include the routine records of MQTT subscriptions and exclusive queues")
	f.BoolVar(&asJSON, "json", false, "output as JSON")
	f.StringVar(&format, "export", "", "write all matching records, newest first, in this `format`: csv, or jsonl for one JSON object per line")
	cmd.MarkFlagsMutuallyExclusive("export", "json")
	cmd.MarkFlagsMutuallyExclusive("export", "count")
	return cmd
}

// auditQuery converts the flags to the parameters of GET /audit.
func auditQuery(cmd *cobra.Command, text string, count int) (url.Values, error) {
	if count < 1 || count > admin.AuditRecordsMax {
		return nil, fmt.Errorf("invalid --count %d: must be between 1 and %d", count, admin.AuditRecordsMax)
	}
	flag := func(name string) string { return cmd.Flag(name).Value.String() }
	operations, _ := cmd.Flags().GetStringArray("operation") // the flag has this type
	operations = (&admin.AuditFilter{Operation: operations}).Operations()
	query := httpjson.EncodeQuery(admin.AuditFilter{Text: text, Max: count, User: flag("by"), Outcome: audit.Outcome(flag("outcome")),
		Protocol: strings.ToLower(flag("protocol"))})
	if len(operations) > 0 {
		query.Set("operation", strings.Join(operations, ","))
	}
	if flag("all") == "true" {
		query.Set("all", "true")
	}
	for _, name := range []string{"since", "until"} {
		at, err := parseAgeOrTime(name, flag(name))
		if err != nil {
			return nil, err
		}
		if !at.IsZero() {
			query.Set(name, strconv.FormatInt(at.UnixMilli(), 10))
		}
	}
	return query, nil
}

// auditWarnings returns the warnings that need no node. The node reports an invalid query.
func auditWarnings(query url.Values) []string {
	var filter admin.AuditFilter
	if httpjson.DecodeQuery(query.Encode(), &filter) != nil {
		return nil
	}
	return filter.Warnings()
}

// warnAboutAuditQuery warns about filters that cannot match, or that the user probably did not intend.
func warnAboutAuditQuery(cmd *cobra.Command, query url.Values) {
	for _, warning := range auditWarnings(query) {
		term.Warn("%s", warning)
	}
	text := query.Get("text")
	for _, name := range []string{"since", "until"} {
		joined := cmd.Flag(name).Value.String() + " " + text
		if _, err := term.ParseTime(joined); err == nil {
			term.Warn("%q is used as FILTER, not as a time of day; did you mean --%s '%s'?", text, name, joined)
		}
	}
}

// warnAboutAuditResult prints the warnings that depend on the node's response.
func warnAboutAuditResult(query url.Values, log *admin.AuditLog) {
	printed := auditWarnings(query)
	for _, warning := range log.Warnings {
		if !slices.Contains(printed, warning) {
			term.Warn("%s", warning)
		}
	}
	if len(log.Items) == 0 {
		warnAboutAuditUser(query)
	}
}

// warnAboutAuditUser prints a likely reason for an empty result.
func warnAboutAuditUser(query url.Values) {
	if warning := admin.NameWarning(query.Get("user")); warning != "" {
		term.Warn("%s", warning)
	}
}

// exportAuditLog copies all matching records to w. It fails if any may be missing.
func exportAuditLog(w io.Writer, client *remote.Client, query url.Values, format string) error {
	if !slices.Contains(admin.AuditFormats, format) {
		return fmt.Errorf("invalid --export %q (use csv or jsonl)", format)
	}
	query.Set("format", format)
	response, err := client.Send(context.Background(), &http.Client{}, http.MethodGet, "audit/export", query, nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	records := 0
	if format == "csv" {
		records-- // the header
	}
	// Whole lines are written, because w escapes a character that is split between two writes.
	for lines := bufio.NewReader(response.Body); ; records++ {
		line, err := lines.ReadBytes('\n')
		if err == io.EOF {
			break
		} else if err != nil {
			return fmt.Errorf("the export is incomplete: %w; see the node's log", err)
		}
		if _, err := w.Write(line); err != nil {
			return err
		}
	}
	if records == 0 {
		warnAboutAuditUser(query)
	}
	fmt.Fprintf(term.Stderr, "Exported %s.\n", english.Count(records, "record"))
	if nodes := response.Header.Get(admin.AuditMissingHeader); nodes != "" {
		return fmt.Errorf("the export is incomplete: the audit files of node %s could not be read; see trine status", nodes)
	}
	return nil
}

// explainAuditLog reports what a result lacks.
func explainAuditLog(w io.Writer, log *admin.AuditLog) error {
	for _, n := range log.Missing {
		fmt.Fprintf(w, "The audit files of node %d could not be searched; its records are not shown.\n", n)
	}
	switch {
	case log.Source == "off":
		return errors.New("the audit log is off; start the nodes with --audit-stream or --audit-file")
	case len(log.Missing) > 0 && len(log.Items) == 0:
		return errors.New("found no matching records, but the search is incomplete; see trine status and the nodes' logs")
	case log.Incomplete:
		fmt.Fprintln(w, "The search timed out, so records may be missing. Narrow it with --since and --until, or see trine status.")
	case log.More:
		fmt.Fprintln(w, "Older records also match. To see them, use --count, --until or --export.")
	}
	return nil
}

func printAuditLog(w io.Writer, records []audit.Record) error {
	t := term.NewTable(w, "TIME", "NODE", "USER", "ADDRESS", "PROTOCOL", "OPERATION", "VHOST", "OBJECT", "OUTCOME", "DETAILS")
	for _, r := range records {
		var details []string
		if r.Count > 1 {
			details = append(details, fmt.Sprintf("%d times", r.Count))
		}
		if r.Reason != "" {
			details = append(details, r.Reason)
		}
		if len(r.Details) > 0 {
			details = append(details, r.DetailText())
		}
		t.Row(r.Time.Local().Format(time.DateTime), r.Node, r.QualifiedUser(), r.Address, r.Protocol, r.Operation, r.Object.VHost,
			r.Object.Name, string(r.Outcome), strings.Join(details, "; "))
	}
	return t.End("No matching records.")
}
