package driver

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/standby"
	"trine/internal/util/ctxtime"
	"trine/internal/util/uptime"
)

const (
	switchTimeoutDefault = 30 * time.Second
	switchTimeoutMax     = 2 * time.Minute
	phaseTimeout         = 2 * time.Minute  // for a takeover or a rejoin
	followTimeout        = 10 * time.Second // for the former primary after a switch
	// settleTimeout is how long a refused command is repeated. The link needs that long to notice that the other
	// cluster has gone or come back.
	settleTimeout   = 4 * time.Second
	commandInterval = 20 * time.Millisecond
)

// SwitchArgs are the arguments of the command "switch".
type SwitchArgs struct {
	TimeoutMs int64 `json:"timeout_ms,omitempty" doc:"after which the primary accepts writes again"`
}

// Check returns an error if an argument is out of range.
func (a SwitchArgs) Check() error {
	if a.TimeoutMs < 0 || a.TimeoutMs > switchTimeoutMax.Milliseconds() {
		return core.Fail("switch", core.Invalid, "the timeout must be positive and at most %v", switchTimeoutMax)
	}
	return nil
}

// PromoteArgs are the arguments of the command "promote".
type PromoteArgs struct {
	Force bool         `json:"force,omitempty" doc:"promote even if the copy is incomplete or the primary is reachable"`
	Skip  *core.Offset `json:"skip,omitempty" doc:"offsets to leave unused in each partition (default 100,000,000)"`
}

// Check returns an error if an argument is out of range.
func (a PromoteArgs) Check() error {
	if a.Skip != nil && (*a.Skip < 0 || *a.Skip > core.TakeoverSkipMax) {
		return core.Fail("promote", core.Invalid, "the number of offsets to skip must be between 0 and %d", int64(core.TakeoverSkipMax))
	}
	return nil
}

// Result is the result of every command except "report".
type Result struct {
	Phase     standby.Phase `json:"phase"`
	Term      int64         `json:"term"`
	Unchanged bool          `json:"unchanged,omitempty"` // the cluster already had the requested role
	Warnings  []string      `json:"warnings,omitempty"`
	Report    *Report       `json:"report,omitempty"` // after a promotion
}

// Command implements links.Runner.
func (r *runner) Command(ctx context.Context, verb string, args json.RawMessage, _ auth.Principal) (any, error) {
	var result Result
	var err error
	switch verb {
	case "switch":
		var a SwitchArgs
		if err = decodeArgs(args, &a); err == nil {
			err = r.switchOver(ctx, a, &result)
		}
	case "promote":
		var a PromoteArgs
		if err = decodeArgs(args, &a); err == nil {
			err = r.promote(ctx, a, &result)
		}
	case "rejoin":
		if err = decodeArgs(args, &struct{}{}); err == nil {
			err = r.rejoin(ctx, &result)
		}
	case "pause", "resume":
		if err = decodeArgs(args, &struct{}{}); err == nil {
			err = r.setPaused(ctx, verb)
		}
	case "report":
		return r.lastReport(ctx)
	default:
		err = core.Fail("run command", core.Invalid, "a standby link has no command %q (use switch, promote, rejoin, pause, "+
			"resume or report)", verb)
	}
	if err != nil {
		return nil, err
	}
	state := r.state()
	result.Phase, result.Term = state.Phase, state.Term
	return result, nil
}

func decodeArgs(args json.RawMessage, v any) error {
	if len(bytes.TrimSpace(args)) == 0 {
		return nil
	}
	err := httpjson.Decode(bytes.NewReader(args), v)
	if checker, ok := v.(interface{ Check() error }); ok && err == nil { // the caller can be a node of the previous release
		err = checker.Check()
	}
	return err
}

// state returns the link's state in this node's catalog, which remains available if the link moves to another node.
func (r *runner) state() standby.State {
	if l := r.d.link.Load(); l != nil {
		return l.state
	}
	return standby.State{}
}

// begin starts a command in the worker, and repeats it for a while if the worker refuses.
func (r *runner) begin(ctx context.Context, command func(*standby.Worker, func(error))) error {
	for deadline := uptime.Now().Add(settleTimeout); ; {
		_, err := withWorker(ctx, r, func(w *standby.Worker, done func(struct{}, error)) {
			command(w, func(err error) { done(struct{}{}, err) })
		})
		if core.KindOf(err) != core.Conflict || uptime.Now().After(deadline) || ctxtime.Sleep(ctx, 5*commandInterval) != nil {
			return err
		}
	}
}

// awaitPhase waits until the link has left the given phases, and returns its state.
func (r *runner) awaitPhase(ctx context.Context, op string, timeout time.Duration, leaving ...standby.Phase) (standby.State, error) {
	for deadline := uptime.Now().Add(timeout); ; {
		state := r.state()
		if !slices.Contains(leaving, state.Phase) {
			return state, nil
		}
		if uptime.Now().After(deadline) {
			cause := ""
			if s, err := r.engineStatus(ctx); err == nil && s.Error != nil {
				cause = fmt.Sprintf(" (%s)", httpjson.Message(s.Error))
			}
			return state, core.Fail(op, core.Unavailable, "the link is still in phase %q after %v%s; it continues in the background",
				state.Phase, timeout, cause)
		}
		if ctxtime.Sleep(ctx, commandInterval) != nil {
			return state, context.Cause(ctx)
		}
	}
}

// requireStandby refuses a command that was sent to the wrong cluster.
func (r *runner) requireStandby(op string) error {
	switch r.state().Phase {
	case standby.Primary, standby.Yielding:
		return core.Fail(op, core.Conflict, "this cluster is the primary; run the command on the standby (%s)", r.config.Peer.URLs[0])
	case standby.Fenced:
		return core.Fail(op, core.Conflict, "this cluster is fenced; rejoin the link first")
	}
	return nil
}

func (r *runner) setPaused(ctx context.Context, verb string) error {
	if err := r.requireStandby(verb); err != nil || r.state().Paused == (verb == "pause") {
		return err
	}
	return r.begin(ctx, func(w *standby.Worker, done func(error)) { w.SetPaused(verb == "pause", done) })
}

func (r *runner) switchOver(ctx context.Context, a SwitchArgs, result *Result) error {
	const op = "switch"
	timeout := cmp.Or(time.Duration(a.TimeoutMs)*time.Millisecond, switchTimeoutDefault)
	if err := r.requireStandby(op); err != nil {
		return err
	}
	before, err := r.engineStatus(ctx)
	if err != nil {
		return err
	}
	if before.OlderPrimary {
		result.Warnings = append(result.Warnings, olderPeer)
	}
	err = r.begin(ctx, func(w *standby.Worker, done func(error)) {
		if phase := w.State().Phase; phase == standby.Switching || phase == standby.TakingOver || phase == standby.Primary {
			done(nil) // another request has started it
			return
		}
		w.Switch(core.Time(timeout), done)
	})
	if err != nil {
		return err
	}
	state, err := r.awaitPhase(ctx, op, timeout+phaseTimeout, standby.Switching, standby.TakingOver)
	if err != nil {
		return err
	}
	if state.Phase != standby.Primary {
		return core.Fail(op, core.Conflict, "canceled because %s; the other cluster remains the primary",
			cmp.Or(state.SwitchError, "the other cluster was promoted"))
	}
	if !r.awaitFollower(ctx, state.Term) {
		result.Warnings = append(result.Warnings, "The former primary is read-only, but has not confirmed that it follows this "+
			"cluster. Until it does, the loss of this site loses all new messages.")
	}
	return nil
}

// awaitFollower reports whether the other cluster has become the standby of the term in time.
func (r *runner) awaitFollower(ctx context.Context, term int64) bool {
	ctx, cancel := context.WithTimeout(ctx, followTimeout)
	defer cancel()
	for {
		s, err := r.engineStatus(ctx)
		if err == nil && s.Peer.Phase == standby.Standby && s.Peer.Term == term {
			return true
		}
		if err != nil || ctxtime.Sleep(ctx, 5*commandInterval) != nil {
			return false
		}
	}
}

func (r *runner) promote(ctx context.Context, a PromoteArgs, result *Result) error {
	const op = "promote"
	skip := *cmp.Or(a.Skip, new(standby.DefaultSkip))
	before := r.state().Phase
	if result.Unchanged = before == standby.Primary; result.Unchanged {
		return nil
	}
	err := r.begin(ctx, func(w *standby.Worker, done func(error)) {
		w.Promote(standby.PromoteOptions{Force: a.Force, Skip: skip}, done)
	})
	if err != nil {
		return err
	}
	state, err := r.awaitPhase(ctx, op, phaseTimeout, standby.TakingOver)
	if err != nil {
		return err
	}
	if state.Phase != standby.Primary {
		return core.Fail(op, core.Conflict, "the other cluster was promoted as well, and this one is now in phase %q", state.Phase)
	}
	if result.Report, err = r.report(ctx); err != nil {
		result.Warnings = append(result.Warnings, "Failed to create the report: "+httpjson.Message(err))
	}
	if before == standby.Fenced || before == standby.Joining {
		result.Warnings = append(result.Warnings, "This cluster lacks everything that the other one accepted as the primary. "+
			"That cluster is fenced when they have contact. To find these messages, rejoin it and run trine link lost there.")
	}
	return nil
}

func (r *runner) rejoin(ctx context.Context, result *Result) error {
	const op = "rejoin"
	err := r.begin(ctx, func(w *standby.Worker, done func(error)) {
		s := w.State()
		w.Rejoin(func(err error) {
			if s.Phase == standby.Standby && !s.Paused && core.KindOf(err) == core.Conflict {
				result.Unchanged, err = true, nil
			}
			done(err)
		})
	})
	if err != nil {
		return err
	}
	state, err := r.awaitPhase(ctx, op, phaseTimeout, standby.Joining)
	if err != nil {
		return err
	}
	if state.Phase != standby.Standby {
		return core.Fail(op, core.Conflict, "another command has changed the link to phase %q", state.Phase)
	}
	result.Warnings = append(result.Warnings, r.d.lost().warnings()...)
	return nil
}
