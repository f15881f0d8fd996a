package s3

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"trine/internal/util/textfile"
)

// progressBytes is the least amount that counts as progress, so a trickle cannot keep a request alive forever.
const progressBytes = 16 << 10

var errStalled = errors.New("the server stopped responding")

// transport cancels a request that makes no progress. A deadline would have to allow for large objects on slow links.
type transport struct {
	base    *http.Transport
	timeout time.Duration
}

func newTransport(timeout time.Duration) (*transport, error) {
	config := &tls.Config{}
	if name := os.Getenv("AWS_CA_BUNDLE"); name != "" {
		pem, err := textfile.ReadPEM(name)
		if err != nil {
			return nil, fmt.Errorf("read AWS_CA_BUNDLE: %w", err)
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("invalid AWS_CA_BUNDLE %q: the file contains no PEM certificate", name)
		}
	}
	return &transport{&http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, TLSHandshakeTimeout: timeout,
		MaxIdleConnsPerHost: 64, IdleConnTimeout: time.Minute, DisableCompression: true}, timeout}, nil
}

func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	// The end of an upload waits in socket buffers, where its progress is invisible, so a large one gets up to twice as long.
	timeout := t.timeout + t.timeout*time.Duration(min(r.ContentLength>>20, 8))/8
	ctx, cancel := context.WithCancelCause(r.Context())
	timer := time.AfterFunc(timeout, func() {
		cancel(fmt.Errorf("%w for %v", errStalled, timeout))
		t.base.CloseIdleConnections() // they probably lead to the same server
	})
	progress := func() {
		if ctx.Err() == nil {
			timer.Reset(timeout)
		}
	}
	finish := func() { cancel(nil); timer.Stop() }
	if r = r.WithContext(ctx); r.Body != nil && r.Body != http.NoBody {
		r.Body = &watchedBody{ReadCloser: r.Body, progress: progress, closed: func() {}}
	}
	response, err := t.base.RoundTrip(r)
	if err != nil {
		finish()
		return nil, err
	}
	progress()
	response.Body = &watchedBody{ReadCloser: response.Body, progress: progress, closed: finish}
	if w, ok := ctx.Value(bodyCopyKey{}).(io.Writer); ok {
		response.Body = struct {
			io.Reader
			io.Closer
		}{io.TeeReader(response.Body, w), response.Body}
	}
	return response, nil
}

type bodyCopyKey struct{}

// withBodyCopy returns a context whose responses are also written to w, for elements that the S3 library discards.
func withBodyCopy(ctx context.Context, w io.Writer) context.Context {
	return context.WithValue(ctx, bodyCopyKey{}, w)
}

type watchedBody struct {
	io.ReadCloser
	progress, closed func()
	unreported       int
}

func (b *watchedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if b.unreported += n; b.unreported >= progressBytes {
		b.unreported = 0
		b.progress()
	}
	return n, err
}

func (b *watchedBody) Close() error {
	defer b.closed()
	return b.ReadCloser.Close()
}
