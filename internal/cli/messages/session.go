package messages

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
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/admin/bulkapi"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/service/auth"
	"trine/internal/service/bulk"
	"trine/internal/service/httpjson"
	"trine/internal/util/ctxtime"
)

const (
	// readTimeout and produceTimeout exceed the time after which a node responds with an error.
	readTimeout    = 20 * time.Second
	produceTimeout = 75 * time.Second
	retryDelay     = 250 * time.Millisecond

	exitInterrupted term.ExitCode = 130
)

// The values of --format.
const (
	formatRaw  = "raw"
	formatJSON = "json"
)

// session is the connection of a command to its queue, topic or exchange.
type session struct {
	remote.Client
	protocol, vhost string
	retryTimeout    time.Duration

	target       bulk.Target
	node         string    // the address of the node that responded last
	failingSince time.Time // zero unless the last request failed
	sizer        bulk.Sizer
}

func (s *session) flags(cmd *cobra.Command) {
	s.Flags(cmd)
	f := cmd.Flags()
	f.StringVar(&s.protocol, "protocol", "", "protocol of the queue or topic, if the name is ambiguous or shared: "+
		interop.Words(interop.Names(), "or"))
	f.StringVar(&s.vhost, "vhost", "", `virtual host of the queue or exchange (default "/")`)
	term.DurationVar(f, &s.retryTimeout, "retry-timeout", time.Minute, "maximum time to retry while a node or partition is unavailable")
	_ = cmd.RegisterFlagCompletionFunc("protocol", cobra.FixedCompletions(interop.Names(), cobra.ShellCompDirectiveNoFileComp))
	_ = cmd.RegisterFlagCompletionFunc("format", cobra.FixedCompletions([]string{formatRaw, formatJSON}, cobra.ShellCompDirectiveNoFileComp))
	cmd.ValidArgsFunction = s.Complete(1, func() string { return "/api/trine/v1/objects" })
}

// find sets the target, on which the command will perform op. The parameter is "name" for a queue or topic, or "exchange".
func (s *session) find(parameter, name string, op auth.Op) error {
	q := url.Values{parameter: {name}, "protocol": {s.protocol}, "vhost": {s.vhost}, "operation": {string(op)}}
	err := s.Call(http.MethodGet, "bulk/target", q, nil, &s.target)
	s.node = s.At
	var refusal *remote.Refusal
	switch {
	case !errors.As(err, &refusal):
		return err
	case refusal.Code == http.StatusConflict:
		return fmt.Errorf("%w with --protocol", err)
	case refusal.Code != http.StatusNotFound || parameter != "name":
		return err
	case !strings.Contains(refusal.Reason, "queue or topic"):
		return fmt.Errorf("the node at %s does not support this command; upgrade it", s.At)
	}
	_, hints, _ := strings.Cut(refusal.Reason, core.NotExist.String()+"; ")
	err = s.notFound(name, op)
	for hint := range strings.Lines(hints) {
		err = fmt.Errorf("%w\n  %s", err, term.Text(strings.TrimSuffix(hint, "\n")))
	}
	return err
}

// notFound returns the error for a missing queue or topic, with what the user may have meant.
func (s *session) notFound(name string, op auth.Op) error {
	filter, vhost := url.Values{}, cmp.Or(s.vhost, "/")
	if s.protocol != "" {
		filter.Set("protocol", s.protocol)
	}
	names := s.Names("/api/trine/v1/objects?"+filter.Encode(), "")
	switch {
	case slices.Contains(names, name):
		return fmt.Errorf("queue or topic %q not found in virtual host %q; specify its virtual host with --vhost", name, vhost)
	case !slices.Contains(s.Names(remote.Rabbit("exchanges"), name), name):
		return term.MissingName(fmt.Sprintf("queue or topic %q", name), name, names)
	case op == auth.Write:
		return fmt.Errorf("queue or topic %q not found; to publish to the exchange of that name, specify it with --exchange", name)
	}
	return fmt.Errorf("queue or topic %q not found; an exchange has that name, so consume from a queue that is bound to it", name)
}

// query returns the parameters that select the target.
func (s *session) query() url.Values {
	if s.target.Kind == bulk.Exchange {
		return httpjson.EncodeQuery(bulkapi.Selection{Exchange: s.target.Name, VHost: s.target.VHost})
	}
	q := httpjson.EncodeQuery(bulkapi.Selection{Name: s.target.Name, Protocol: string(s.target.Protocol), VHost: s.target.VHost})
	q.Set("header_types", "1") // the previous release does not accept true
	return q
}

// describe returns the target for a message to the user, such as `Kafka topic "orders"`.
func (s *session) describe() string {
	kind := s.target.Kind
	if kind == bulk.Stream {
		kind = "stream queue"
	} else if idiom := interop.Find(s.target.Protocol); kind == bulk.Topic && idiom != nil {
		kind = idiom.Product + " topic"
	}
	return fmt.Sprintf("%s %q", kind, s.target.Name)
}

// rejectFlags returns an error if the user set one of the flags, which do not apply in the given situation.
func rejectFlags(cmd *cobra.Command, situation string, names ...string) error {
	for _, name := range names {
		if cmd.Flags().Changed(name) {
			return fmt.Errorf("--%s cannot be used with %s", name, situation)
		}
	}
	return nil
}

// send sends a request to a bulk route, and tells the user if another node than before responds. Its errors omit the
// advice about wrong addresses, because find has already reached a node.
func (s *session) send(ctx context.Context, timeout time.Duration, route string, q url.Values, body io.Reader) (*http.Response, error) {
	client := &http.Client{Timeout: timeout}
	if route == "produce" {
		client = s.Uploader(timeout)
	}
	resp, err := s.Send(ctx, client, http.MethodPost, "bulk/"+route, q, body)
	var transport *url.Error
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return nil, fmt.Errorf("cannot connect to %s: %w", s.At, syscall.ECONNREFUSED)
	case errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET):
		if errors.As(err, &transport) {
			err = fmt.Errorf("lost the connection to the node at %s: %w", s.At, transport.Err)
		}
	case err == nil && s.At != s.node:
		s.node = s.At
		term.Warn("continuing on the node at %s", s.At)
	}
	return resp, err
}

// post sends a request, and passes the body of a successful response to read.
func (s *session) post(ctx context.Context, route string, q url.Values, body []byte, timeout time.Duration,
	read func(io.Reader) error) error {
	resp, err := s.send(ctx, timeout, route, q, bytes.NewReader(body))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if err := read(resp.Body); err != nil {
		return fmt.Errorf("failed to read the response of the node at %s: %w", s.At, err)
	}
	_, _ = io.Copy(io.Discard, resp.Body) // so that the connection is reused
	return nil
}

// request is post for a JSON request that is safe to repeat. It retries temporary failures.
func (s *session) request(ctx context.Context, route string, request any, read func(io.Reader) error) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	for {
		q := s.query()
		if route == "fetch" {
			q.Set("bytes", strconv.Itoa(s.sizer.Bytes()))
		}
		err := s.post(ctx, route, q, body, readTimeout, read)
		if err == nil {
			s.failingSince = time.Time{}
			return nil
		}
		if !temporary(err) || !s.backOff(ctx, err) {
			return err
		}
	}
}

// temporary reports whether a request that failed with err may succeed later or on another node.
func temporary(err error) bool {
	var refusal *remote.Refusal
	return !errors.As(err, &refusal) || refusal.Code >= http.StatusInternalServerError
}

// backOff waits after a temporary failure, and selects a node again. It returns false if the command should give up.
func (s *session) backOff(ctx context.Context, err error) bool {
	s.sizer.Reset()
	first := s.failingSince.IsZero()
	if first {
		s.failingSince = time.Now()
	}
	if ctx.Err() != nil || time.Since(s.failingSince) >= s.retryTimeout {
		return false
	}
	if first {
		term.Warn("%v; retrying for up to %s", err, s.retryTimeout)
	}
	s.Anew()
	return ctxtime.Sleep(ctx, retryDelay) == nil
}

// interrupts returns a context that ends with the first SIGINT or SIGTERM, and one that ends with the second.
func interrupts() (first, second context.Context, stop func()) {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	second, cancelSecond := context.WithCancel(context.Background())
	first, cancelFirst := context.WithCancel(second)
	go func() { // ends with stop
		for _, cancel := range []func(){cancelFirst, cancelSecond} {
			select {
			case <-signals:
				cancel()
			case <-second.Done():
			}
		}
		signal.Stop(signals)
	}()
	return first, second, cancelSecond
}

// unescape returns the bytes of a delimiter flag, which may contain Go's escape sequences and \0.
func unescape(flag, text string) ([]byte, error) {
	out := []byte{}
	for rest := text; rest != ""; {
		if rest[0] != '\\' {
			out, rest = append(out, rest[0]), rest[1:]
			continue
		}
		r, multibyte, tail, err := strconv.UnquoteChar(rest, 0)
		if after, ok := strings.CutPrefix(rest, `\0`); ok && err != nil {
			r, tail, err = 0, after, nil
		}
		if err != nil {
			return nil, fmt.Errorf(`invalid --%s '%s': unknown escape sequence (use \n, \r, \t, \0, \xHH or \\)`, flag, text)
		}
		if rest = tail; multibyte {
			out = append(out, string(r)...)
		} else {
			out = append(out, byte(r))
		}
	}
	return out, nil
}

// formatFlags are the flags that describe standard input or output.
type formatFlags struct {
	format, delimiterText, keyDelimiterText string

	delimiter, keyDelimiter []byte
}

func (f *formatFlags) parse(cmd *cobra.Command) (err error) {
	if f.format == formatJSON {
		return rejectFlags(cmd, "--format json", "delimiter", "key-delimiter", "tombstones", "skip-empty")
	}
	if f.format != formatRaw {
		return fmt.Errorf("invalid --format %q (use raw or json)", f.format)
	}
	if f.delimiter, err = unescape("delimiter", f.delimiterText); err != nil {
		return err
	}
	f.keyDelimiter, err = unescape("key-delimiter", f.keyDelimiterText)
	if err == nil && len(f.keyDelimiter) == 0 && cmd.Flags().Changed("key-delimiter") {
		err = errors.New("--key-delimiter must not be empty")
	}
	return err
}

func countMessages(n int) string { return term.Count(n, "message") }
