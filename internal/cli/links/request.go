package links

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"

	"trine/internal/admin/health"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/service/links"
	"trine/internal/standby"
)

const (
	pollInterval = 200 * time.Millisecond
	// An interrupted command is given up if the link's status is unavailable for recoveryTimeout, or after
	// attemptsMax attempts.
	recoveryTimeout = time.Minute
	attemptsMax     = 20
)

// request is a command for a link. Unless it has a goal, it must be safe to repeat.
type request struct {
	link, verb string
	method     string // POST if empty
	query      url.Values
	args       any

	// A command that changes the phase of a standby link continues by itself in the phases listed in underway.
	goal     standby.Phase
	before   standby.Phase // the phase when the command was sent
	underway []standby.Phase
	once     bool // fail instead of starting it again
}

// run sends a request and waits for its result, however long that takes, or until the user interrupts it.
func (c *commands) run(r *request) (json.RawMessage, error) {
	interrupt, stop := term.UntilInterrupted()
	defer stop()
	defer term.Waiting(fmt.Sprintf("waiting for link %q", r.link))()
	var result json.RawMessage
	done := make(chan error, 1)
	go func() { // after an interrupt, it ends with the process
		var err error
		result, err = c.await(r)
		done <- err
	}()
	select {
	case err := <-done:
		return result, err
	case <-interrupt.Done():
		return nil, r.interrupted()
	}
}

// interrupted returns the error that tells what becomes of a command when the user stops waiting for it.
func (r *request) interrupted() error {
	effect, abort := "the command may still take effect", ""
	switch cutover, isCutover := r.args.(links.CutoverArgs); {
	case cutover.DryRun:
		return errors.New("interrupted; no changes were made")
	case isCutover && !cutover.Abort:
		effect = "the cutover may continue in the cluster"
		abort = fmt.Sprintf(", or abort it with trine link cutover %s --abort", r.link)
	case r.verb == "switch":
		effect = "a switch that has begun continues until it completes, or its timeout cancels it"
	case r.goal != "":
		effect = "the change of roles continues if it has begun"
	}
	return fmt.Errorf("stopped waiting, but %s; check it with trine link status %s%s", effect, r.link, abort)
}

// await sends a request. If a node fails before it responds, await waits for the link to move, and then follows or
// repeats the command.
func (c *commands) await(r *request) (json.RawMessage, error) {
	for attempt := 1; ; attempt++ {
		result, err := c.send(cmp.Or(r.method, http.MethodPost), r.path(), r.query, r.args)
		if !isInterruption(err) || attempt == attemptsMax {
			return result, err
		}
		term.Warn("%v; waiting for the link to recover", err)
		s, err := c.awaitRecovery(r)
		switch {
		case r.method == http.MethodDelete && isMissing(err):
			return nil, nil
		case err != nil:
			return nil, fmt.Errorf("the outcome is unknown; check it with trine link status %s: %w", r.link, err)
		case r.goal != r.before && s.Phase == string(r.goal):
			return json.Marshal(map[string]any{"phase": s.Phase, "term": s.Term})
		case r.once:
			return nil, fmt.Errorf("the %s was interrupted, and link %q is in phase %s; run the command again",
				r.verb, r.link, s.Phase)
		}
	}
}

func (r *request) path() string {
	if r.verb == "" {
		return path(r.link)
	}
	return path(r.link, r.verb)
}

// send is remote.Client.Call without a time limit.
func (c *commands) send(method, path string, query url.Values, args any) (json.RawMessage, error) {
	var body io.Reader
	if args != nil {
		encoded, err := json.Marshal(args)
		if err != nil {
			return nil, err
		}
		body = bytes.NewReader(encoded)
	}
	response, err := c.Send(context.Background(), &http.Client{}, method, path, query, body)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	return io.ReadAll(response.Body)
}

// isInterruption reports whether err comes from a node or a proxy that failed, and not from the link.
func isInterruption(err error) bool {
	var refusal *remote.Refusal
	if !errors.As(err, &refusal) {
		return err != nil
	}
	return refusal.Code == http.StatusBadGateway || refusal.Code > http.StatusBadGateway && refusal.Reason == ""
}

// isMissing reports whether a node responded that the link does not exist.
func isMissing(err error) bool {
	var refusal *remote.Refusal
	return errors.As(err, &refusal) && refusal.Code == http.StatusNotFound && refusal.Reason != "" && !refusal.TooOld
}

// awaitRecovery waits until a node runs the link, and the command is no longer underway.
func (c *commands) awaitRecovery(r *request) (*health.LinkStatus, error) {
	for seen := time.Now(); ; {
		time.Sleep(pollInterval)
		c.Anew()
		var s health.LinkStatus
		err := c.Call(http.MethodGet, path(r.link), nil, nil, &s)
		if err == nil && s.Stale {
			err = errors.New(s.Error)
		}
		switch {
		case err == nil && !slices.Contains(r.underway, standby.Phase(s.Phase)):
			return &s, nil
		case err == nil:
			seen = time.Now()
		case isMissing(err) || remote.PasswordRefused(err) || time.Since(seen) > recoveryTimeout:
			return nil, err
		}
	}
}
