package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"trine/internal/admin/health"
	"trine/internal/core"
	"trine/internal/service/httpjson"
	"trine/internal/service/links"
	"trine/internal/service/operation"
	"trine/internal/standby/driver"
)

func (a *Admin) routeLinkCommands() {
	type none = httpjson.None
	a.Route(
		linkCommand[none, map[string]any](a, "pause", "Pause a link"),
		linkCommand[none, map[string]any](a, "resume", "Resume a link"),
		linkCommand[driver.SwitchArgs, driver.Result](a, "switch", "Exchange the roles of the primary and the standby", links.Standby),
		linkCommand[driver.PromoteArgs, driver.Result](a, "promote", "Make the standby the primary, which can lose data", links.Standby),
		linkCommand[none, driver.Result](a, "rejoin", "Make the former primary the standby", links.Standby),
		linkCommand[links.CutoverArgs, links.CutoverResult](a, "cutover", "Finish a migration", links.Kafka, links.RabbitMQ),
		httpjson.Read(spec("POST links/{name}/report", httpjson.Administrator, "Get the report of the last promotion"),
			func(r *httpjson.Request, _ none) (driver.Report, error) {
				return runLinkCommand[driver.Report](r.Context(), a, r, "report", none{})
			}),
	)
}

// linkCommand returns the route of a command with the arguments A and the result R, for some kinds of links or for all.
func linkCommand[A, R any](a *Admin, verb, summary string, kinds ...links.Kind) httpjson.Route {
	s := httpjson.Spec{Pattern: "POST links/{name}/" + verb, Access: httpjson.Administrator, Summary: summary,
		Timeout: httpjson.NoTimeout, OptionalBody: true}
	return httpjson.Change(s, func(r *httpjson.Request, _ httpjson.None, args A) (*operation.Op[R], error) {
		status, err := a.statusForPlan(r)
		if checker, ok := any(args).(interface{ Check() error }); ok && err == nil {
			err = checker.Check()
		}
		if err != nil {
			return nil, err
		}
		if len(kinds) > 0 && !slices.Contains(kinds, status.Kind) {
			return nil, links.Errorf(core.Invalid, "%q is a %s link, which has no command %q", status.Name, status.Kind, verb)
		}
		change := describeLinkCommand(verb, &status)
		op := operation.Single(func(ctx context.Context) (R, error) { return runLinkCommand[R](ctx, a, r, verb, args) }, change)
		if cutover, ok := any(args).(links.CutoverArgs); ok && r.Planning.DryRun && !cutover.Abort {
			cutover.DryRun = true
			found, err := runLinkCommand[links.CutoverResult](r.Context(), a, r, verb, cutover)
			for _, text := range slices.Concat(found.Obstacles, found.SourceChanges, found.Warnings) {
				op.Warn("%s", text)
			}
			return op, err
		}
		return op, nil
	})
}

func runLinkCommand[R any](ctx context.Context, a *Admin, r *httpjson.Request, verb string, args any) (result R, err error) {
	encoded, err := json.Marshal(args)
	if err == nil {
		encoded, err = a.links.Command(ctx, r.PathValue("name"), verb, encoded, r.Caller)
	}
	if err != nil {
		return result, withLinkStatus(err)
	}
	err = json.Unmarshal(encoded, &result)
	return result, err
}

func describeLinkCommand(verb string, s *health.LinkStatus) operation.Change {
	change := operation.Change{Action: operation.Run, Kind: "link", Name: s.Name}
	switch verb {
	case "promote":
		change.Uncounted = true
		change.Text = fmt.Sprintf("This makes this cluster the primary of link %q. Whatever it has not copied will be missing. "+
			"Last contact with the primary: %s. Lag: %s.", s.Name, s.ContactText(), health.LagText(s.LagMs))
		if s.Connected {
			change.Text += " The other cluster is reachable, so consider trine link switch, which loses nothing."
		}
	case "rejoin":
		change.Text = fmt.Sprintf("This makes this cluster the standby of link %q, and replaces what the link covers with the "+
			"primary's state. Messages that only this cluster has are set aside.", s.Name)
	default:
		change.Text = fmt.Sprintf("Run the command %s on link %q", verb, s.Name)
	}
	return change
}
