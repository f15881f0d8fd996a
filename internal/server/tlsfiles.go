package server

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/admin/health"
	"trine/internal/core"
	"trine/internal/util/textfile"
)

// tlsCheckInterval is how often TLS files are checked between handshakes, so that an idle node also reports a
// failed renewal.
const tlsCheckInterval = 10 * time.Second

// reloader is a certificate or a set of CAs that was read from files.
type reloader interface {
	// reload reads the files, and returns a function that puts their content into use.
	reload() (use func(), err error)
	// poll applies a change of the files, or logs why it cannot.
	poll()
	// inUse describes the content that is in use, or returns nil before the first load. It does not block.
	inUse() *health.Certificate
}

// watchTLSFiles polls the files until ctx ends.
func watchTLSFiles(ctx context.Context, all []reloader) {
	if len(all) == 0 {
		return
	}
	tick := time.NewTicker(tlsCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		for _, r := range all {
			r.poll()
		}
	}
}

// keyPair returns the node's certificate, which all listeners share.
func (t *tlsConfig) keyPair(log *slog.Logger) *tlsFiles[*tls.Certificate] {
	if t.pair == nil {
		t.pair = newTLSFiles(t, "TLS certificate", []string{t.Cert, t.Key}, log, func(content [][]byte) (*tls.Certificate, error) {
			pair, err := tls.X509KeyPair(content[0], content[1])
			return &pair, err
		})
		t.pair.checkDates, t.pair.use, t.pair.limiting = checkChainDates, "tls-cert", firstToExpire
	}
	return t.pair
}

// caPool returns the CAs in the file that flag specifies. A renewed file must still keep the CAs of nodes and
// clients apart.
func (t *tlsConfig) caPool(flag, file string, log *slog.Logger) *tlsFiles[*x509.CertPool] {
	files := newTLSFiles(t, flag, []string{file}, log, func(content [][]byte) (*x509.CertPool, error) {
		all, err := parseCertificates(content[0])
		if err != nil {
			return nil, err
		}
		pool := x509.NewCertPool()
		for _, c := range all {
			pool.AddCert(c)
		}
		return pool, t.separate()
	})
	files.checkDates, files.use, files.limiting = checkCADates, strings.TrimPrefix(flag, "--"), lastToExpire
	return files
}

// checkDates returns an error if a certificate has expired or is not valid yet.
func checkDates(c *x509.Certificate, now time.Time) error {
	switch {
	case now.Before(c.NotBefore):
		return fmt.Errorf("certificate %q is not valid before %s", c.Subject, c.NotBefore.Format(time.RFC3339))
	case now.After(c.NotAfter):
		return fmt.Errorf("certificate %q expired at %s", c.Subject, c.NotAfter.Format(time.RFC3339))
	}
	return nil
}

// checkChainDates checks a certificate and its issuer. Peers may not need the rest of the chain, such as a
// cross-signed root.
func checkChainDates(chain []*x509.Certificate, now time.Time) error {
	if err := checkDates(chain[0], now); err != nil || len(chain) == 1 {
		return err
	}
	return checkDates(chain[1], now)
}

// checkCADates returns an error unless at least one of the CAs is valid.
func checkCADates(all []*x509.Certificate, now time.Time) error {
	if slices.ContainsFunc(all, func(c *x509.Certificate) bool { return checkDates(c, now) == nil }) {
		return nil
	}
	return checkDates(all[0], now)
}

func byExpiry(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }

// firstToExpire returns the certificate whose expiry makes checkChainDates fail.
func firstToExpire(chain []*x509.Certificate) *x509.Certificate {
	return slices.MinFunc(chain[:min(2, len(chain))], byExpiry)
}

// lastToExpire returns the CA whose expiry makes checkCADates fail.
func lastToExpire(all []*x509.Certificate) *x509.Certificate { return slices.MaxFunc(all, byExpiry) }

// certificatesInUse describes all loaded files, each of them once.
func certificatesInUse(loaded []reloader) (all []health.Certificate) {
	for _, files := range loaded {
		if c := files.inUse(); c != nil && !slices.ContainsFunc(all, func(other health.Certificate) bool { return other.Use == c.Use }) {
			all = append(all, *c)
		}
	}
	return all
}

// certificates reads the certificates in the file that flag specifies.
func certificates(flag, file string) ([]*x509.Certificate, error) {
	text, err := textfile.ReadPEM(file)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", flag, err)
	}
	all, err := parseCertificates(text)
	if err != nil {
		return nil, fmt.Errorf("read %s %q: %w", flag, file, err)
	}
	return all, nil
}

func parseCertificates(text []byte) (all []*x509.Certificate, err error) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	if len(all) == 0 {
		return nil, errors.New("no PEM certificate found")
	}
	return all, nil
}

// truncatedPEM reports whether text ends inside a PEM block. Go's parsers ignore such a block, which would drop
// an intermediate certificate or a CA from a file that is still being written.
func truncatedPEM(text []byte) bool {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		text = rest
	}
	return bytes.Contains(text, []byte("-----BEGIN"))
}

// tlsFiles holds a value that is parsed from PEM files, and parses it again when their content changes. It compares
// content rather than timestamps, so it does not matter how the files are replaced. While the files are unreadable
// or invalid, the previous value stays in use.
type tlsFiles[T any] struct {
	subject string // for errors
	names   []string
	parse   func(content [][]byte) (T, error)
	log     *slog.Logger
	query   fileQuery[loadResult[T]]

	checkDates func([]*x509.Certificate, time.Time) error  // for the certificates in the first file
	limiting   func([]*x509.Certificate) *x509.Certificate // selects the one among them that ends their validity
	use        string                                      // see health.Certificate
	described  atomic.Pointer[health.Certificate]
	now        func() time.Time

	mu      sync.Mutex // guards the fields below
	value   T
	content [][]byte // that value was parsed from; nil before the first load
	logged  string   // the last error that was logged
}

// loadResult is the result of tlsFiles.refresh.
type loadResult[T any] struct {
	value T
	err   error
}

func newTLSFiles[T any](t *tlsConfig, subject string, names []string, log *slog.Logger, parse func([][]byte) (T, error)) *tlsFiles[T] {
	f := &tlsFiles[T]{subject: subject, names: names, parse: parse, log: log, now: time.Now}
	if t.loaded != nil {
		*t.loaded = append(*t.loaded, f)
	}
	return f
}

// get returns the current value, or the previous one while the disk is stalled. Only the first load can fail.
func (f *tlsFiles[T]) get() (T, error) {
	r := f.query.get(f.refresh)
	return r.value, r.err
}

func (f *tlsFiles[T]) inUse() *health.Certificate { return f.described.Load() }

func (f *tlsFiles[T]) poll() { _, _ = f.get() } // refresh logs the error

func (f *tlsFiles[T]) refresh() loadResult[T] {
	f.mu.Lock()
	defer f.mu.Unlock()
	value, content, err := f.load()
	switch {
	case err == nil:
		f.store(value, content)
	case f.content == nil:
		return loadResult[T]{err: err}
	case f.logged != err.Error():
		f.logged = err.Error()
		f.log.Error("failed to reload TLS certificate; keeping the previous one", "err", err)
	}
	return loadResult[T]{value: f.value}
}

func (f *tlsFiles[T]) reload() (use func(), err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	value, content, err := f.load()
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.store(value, content)
	}, err
}

// load reads the files, and parses them if they have changed. The caller holds f.mu.
func (f *tlsFiles[T]) load() (value T, content [][]byte, err error) {
	for _, name := range f.names {
		text, err := textfile.ReadPEM(name)
		if err != nil {
			return value, nil, fmt.Errorf("read %s: %w", f.subject, err)
		}
		content = append(content, text)
	}
	if slices.EqualFunc(content, f.content, bytes.Equal) {
		return f.value, content, nil
	}
	if i := slices.IndexFunc(content, truncatedPEM); i >= 0 && f.content != nil {
		return value, nil, fmt.Errorf("read %s %q: the file ends in an incomplete PEM block", f.subject, f.names[i])
	}
	value, err = f.parse(content)
	if err == nil && f.content != nil && f.checkValidity(f.content) == nil {
		err = f.checkValidity(content) // the next poll tries again, so a certificate is loaded once it becomes valid
	}
	if err != nil {
		err = fmt.Errorf("read %s %q: %w", f.subject, f.names[0], err)
	}
	return value, content, err
}

// checkValidity returns an error if the certificates in content cannot be used at this time.
func (f *tlsFiles[T]) checkValidity(content [][]byte) error {
	all, err := parseCertificates(content[0])
	if err != nil {
		return err
	}
	return f.checkDates(all, f.now())
}

// store puts a value into use. The caller holds f.mu.
func (f *tlsFiles[T]) store(value T, content [][]byte) {
	if f.content != nil && !slices.EqualFunc(content, f.content, bytes.Equal) {
		attrs := []any{"file", f.names[0]}
		if all, err := parseCertificates(content[0]); err == nil {
			attrs = append(attrs, "subject", all[0].Subject.String(), "expires", all[0].NotAfter)
		}
		f.log.Info("reloaded TLS certificate", attrs...)
		if err := f.checkValidity(content); err != nil {
			f.log.Warn("TLS certificate is outside its validity period", "file", f.names[0], "err", err)
		}
	}
	if !slices.EqualFunc(content, f.content, bytes.Equal) {
		if all, err := parseCertificates(content[0]); err == nil {
			c := f.limiting(all)
			f.described.Store(&health.Certificate{File: f.names[0], Use: f.use,
				Issued: core.Stamp(c.NotBefore.UnixMilli()), Expires: core.Stamp(c.NotAfter.UnixMilli())})
		}
	}
	f.value, f.content, f.logged = value, content, ""
}
