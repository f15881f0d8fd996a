package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/cli/term"
	"trine/internal/core"
	"trine/internal/service/httpjson"
	"trine/internal/service/operation"
)

// Trait determines which flags a command has besides --dry-run and --json.
type Trait uint8

// The traits of a command that changes something.
const (
	Creates     Trait = 1 << iota // it has --if-not-exists
	Deletes                       // it has --if-exists, and Destroys
	Destroys                      // it has --yes, and asks in a terminal if its plan destroys something
	RequiresYes                   // like Destroys, but it always asks, and fails without a terminal
)

// Request is one request of a command. Its fields are the arguments of Client.Call.
type Request struct {
	Method, Path string
	Query        url.Values
	Body, Result any

	// Send, if it is set, applies the request instead of Client.Call. Its query has the confirmation.
	Send func(query url.Values) error
	// Plan, if it is set, gets the plan instead of Client.Call, for an upload or a local change. path is that of the dry run.
	Plan func(path string, p *operation.Plan) error
	// Explain optionally rewords an error that is not tolerated. If it returns nil, the request is skipped.
	Explain func(error) error
	// Done is a line that is printed once the request has been applied, unless the user has asked for JSON.
	Done string
}

// Changer runs a command that changes something, in the same way for all commands: it requests the plan, shows it, asks
// for confirmation, and applies it.
type Changer struct {
	DryRun, JSON, Yes bool

	// Output is printed for --json instead of the plan, unless it is nil or the command is a dry run.
	Output any
	// AlwaysAsks makes a command with the trait Destroys ask about any change.
	AlwaysAsks bool
	// ReturnsPlan is set if the only request responds with its plan, so that a script need not request that first.
	ReturnsPlan bool
	// Later lists the changes that a Request.Send makes after its own, and that cannot be planned before that.
	Later []operation.Change
	// Plan is the plan of all requests, once Run has it.
	Plan operation.Plan
	// Unplanned is set by Run if the node is too old to make plans.
	Unplanned bool

	client  *Client
	cmd     *cobra.Command
	traits  Trait
	lenient bool // --if-exists or --if-not-exists
}

// Changer adds the flags for the traits to cmd.
func (c *Client) Changer(cmd *cobra.Command, traits Trait) *Changer {
	ch := &Changer{client: c, cmd: cmd, traits: traits}
	flags := cmd.Flags()
	flags.BoolVar(&ch.DryRun, "dry-run", false, "show the plan, and change nothing")
	flags.BoolVar(&ch.JSON, "json", false, "output as JSON")
	if ch.has(Deletes | Destroys | RequiresYes) {
		flags.BoolVarP(&ch.Yes, "yes", "y", false, "skip the confirmation prompt")
	}
	if ch.has(Creates) {
		flags.BoolVar(&ch.lenient, "if-not-exists", false, "succeed without a change if the object exists")
	}
	if ch.has(Deletes) {
		flags.BoolVar(&ch.lenient, "if-exists", false, "succeed without a change if the object does not exist")
	}
	return ch
}

// Require adds a trait that depends on the object. The command must already have its flags.
func (ch *Changer) Require(trait Trait) { ch.traits |= trait }

func (ch *Changer) has(traits Trait) bool { return ch.traits&traits != 0 }

// Lenient reports whether the user has specified --if-exists or --if-not-exists.
func (ch *Changer) Lenient() bool { return ch.lenient }

// Tolerates reports whether --if-exists or --if-not-exists turns an error into a success. Run checks this itself.
func (ch *Changer) Tolerates(err error) bool {
	r, ok := errors.AsType[*Refusal](err)
	disabled := ok && r.Kind == core.Unavailable.String() // status 404 from a node without the protocol
	return ok && ch.lenient && !r.TooOld && !disabled && (ch.has(Deletes) && NotFound(err) && !QueueDown(err) || ch.has(Creates) && Exists(err))
}

// plannedRequest is a request that the node has validated.
type plannedRequest struct {
	Request
	plan operation.Plan
}

// Run plans all requests before it applies the first, so none may depend on another. It then calls report to print the
// result, unless the user has asked for JSON or there was nothing to do. report is nil if a Request.Send prints it.
func (ch *Changer) Run(report func(io.Writer), requests ...Request) error {
	if ch.ReturnsPlan && !ch.DryRun && (ch.Yes || !term.Asked()) {
		r := requests[0]
		if err := ch.apply(&r, r.Query, &ch.Plan); err != nil {
			return err
		}
		ch.warn()
		return ch.print(true, report)
	}
	planned, err := ch.plan(requests)
	if err != nil {
		return err
	}
	ch.warn()
	if ch.DryRun || len(planned) == 0 {
		return ch.print(false, nil)
	}
	confirmed, err := ch.confirm()
	if err != nil {
		return err
	}
	var done []operation.Change
	for _, r := range planned {
		query := url.Values{}
		maps.Copy(query, r.Query)
		if confirmed && r.plan.Confirmation != "" {
			query.Set("confirm", r.plan.Confirmation)
		}
		if r.Send != nil {
			err = r.Send(query)
		} else {
			err = ch.apply(&r.Request, query, r.Result)
		}
		if err != nil {
			if err = ch.explain(&r.Request, err); err != nil {
				return operation.Partial(done, err)
			}
			continue
		}
		if r.Done != "" && !ch.JSON {
			fmt.Fprintln(ch.cmd.OutOrStdout(), r.Done)
		}
		done = append(done, r.plan.Changes...)
	}
	if report == nil {
		return nil
	}
	return ch.print(true, report)
}

// applyTimeoutMin is longer than a node waits for a change, so that the user sees the node's reason for a timeout.
const applyTimeoutMin = 35 * time.Second

// apply sends the request for a change. If it ends without a response, the error states the consequence.
func (ch *Changer) apply(r *Request, query url.Values, result any) error {
	ctx, stop := term.UntilInterrupted()
	defer stop()
	patient := ch.client.HTTP
	if patient.Timeout != 0 {
		patient.Timeout = max(patient.Timeout, applyTimeoutMin)
	}
	_, err := ch.client.call(ctx, &patient, r.Method, r.Path, query, r.Body, result)
	switch {
	case err != nil && ctx.Err() != nil:
		return errors.New("interrupted; the changes that were made so far remain, so check with --dry-run, or repeat the command")
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%w; the change may have been applied, completely or in part, so check with --dry-run", err)
	}
	return err
}

// Needed plans a request, and reports whether Run would apply it. Call it before asking the user for a password.
func (ch *Changer) Needed(r Request) (bool, error) {
	planned, err := ch.plan([]Request{r})
	return len(planned) > 0, err
}

// RunAll is Run for requests whose Done is the whole report.
func (ch *Changer) RunAll(requests ...Request) error { return ch.Run(func(io.Writer) {}, requests...) }

func (ch *Changer) warn() {
	for _, warning := range ch.Plan.Warnings {
		term.Warn("%s", term.Text(warning))
	}
}

// explain returns the error to report for a request that has failed, or nil to skip the request.
func (ch *Changer) explain(r *Request, err error) error {
	switch {
	case ch.Tolerates(err):
		return nil
	case r.Explain != nil:
		return r.Explain(err)
	}
	return err
}

// Say returns a report that prints one line.
func Say(format string, args ...any) func(io.Writer) {
	return func(w io.Writer) { fmt.Fprintf(w, format+"\n", args...) }
}

// plan returns the requests that must be applied.
func (ch *Changer) plan(requests []Request) (planned []plannedRequest, err error) {
	ch.Plan = operation.Plan{Changes: []operation.Change{}}
	for _, r := range requests {
		path, inRabbitAPI := strings.CutPrefix(r.Path, "/api/")
		if !inRabbitAPI {
			path = strings.TrimPrefix(httpjson.Prefix, "/api/") + path
		}
		if r.Plan == nil {
			r.Plan = func(path string, p *operation.Plan) error { return ch.client.Call(r.Method, path, r.Query, r.Body, p) }
		}
		var p operation.Plan
		err := r.Plan(httpjson.PlanPrefix+path, &p)
		if refusal, ok := errors.AsType[*Refusal](err); ok && refusal.TooOld && !ch.DryRun && r.Query.Get("mode") != "alter" {
			err = ch.planForOldNode(&r, &p)
		}
		if err != nil {
			if err = ch.explain(&r, err); err != nil {
				return nil, err
			}
			continue
		}
		ch.Plan.Add(p.Changes...)
		ch.Plan.Warnings = append(ch.Plan.Warnings, p.Warnings...)
		planned = append(planned, plannedRequest{r, p})
	}
	if len(planned) > 0 {
		ch.Plan.Add(ch.Later...)
	}
	return planned, nil
}

// planForOldNode substitutes a plan for a node of the previous release, so that commands work during a rolling upgrade.
// Such a node ignores the parameter mode.
func (ch *Changer) planForOldNode(r *Request, p *operation.Plan) error {
	ch.Unplanned = true
	if r.Query.Get("mode") == "create" && ch.client.Call(http.MethodGet, r.Path, nil, nil, nil) == nil {
		return Existing(errors.New("the object already exists"))
	}
	p.Add(operation.Change{Action: operation.Run, Text: "Run " + ch.cmd.CommandPath() + " on a node that is too old to plan it",
		Uncounted: ch.has(Deletes | Destroys)})
	return nil
}

// CreateOnly returns the query with which a PUT in RabbitMQ's API refuses to replace an object, or nil unless only is set.
func CreateOnly(only bool) url.Values {
	if !only {
		return nil
	}
	return url.Values{"mode": {"create"}}
}

// Advise returns an Explain function for a request that creates an object. It replaces the error that the object exists.
func Advise(format string, args ...any) func(error) error {
	return func(err error) error {
		if Exists(err) {
			return fmt.Errorf(format, args...)
		}
		return err
	}
}

// promptChangesMax limits the harmless changes that a prompt lists.
const promptChangesMax = 30

// confirm asks the user if that is necessary, and reports whether it has.
func (ch *Changer) confirm() (bool, error) {
	switch {
	case ch.Yes || len(ch.Plan.Changes) == 0:
	case ch.has(RequiresYes):
		term.PrintPlan(term.Prompt, &ch.Plan, promptChangesMax)
		return true, term.RequireYes(ch.cmd.InOrStdin(), term.Prompt)
	case ch.has(Deletes|Destroys) && (ch.AlwaysAsks || ch.Plan.Destroys()) && term.Asked():
		var plan strings.Builder
		term.PrintPlan(&plan, &ch.Plan, promptChangesMax)
		return true, term.Confirm(false, plan.String())
	}
	for i := range ch.Plan.Changes { // a script's user does not expect a loss from a changed setting
		if c := &ch.Plan.Changes[i]; c.Action == operation.Update && c.Destroys() {
			term.Warn("the change to %s %s", term.Text(c.Object()), term.Losses(c))
		}
	}
	return false, nil
}

func (ch *Changer) print(applied bool, report func(io.Writer)) error {
	w := ch.cmd.OutOrStdout()
	switch {
	case ch.JSON && applied && ch.Output != nil:
		return term.JSON(w, ch.Output)
	case ch.JSON:
		return term.JSON(w, struct {
			Applied bool `json:"applied"`
			operation.Plan
		}{applied, ch.Plan})
	case applied:
		report(w)
	case len(ch.Plan.Changes) == 0:
		fmt.Fprintln(w, "Nothing to change.")
	default:
		term.PrintPlan(w, &ch.Plan, 0)
		fmt.Fprintln(w, "Dry run: nothing was changed.")
	}
	return nil
}
