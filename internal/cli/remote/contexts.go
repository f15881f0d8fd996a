package remote

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pelletier/go-toml/v2"

	"trine/internal/cli/term"
	"trine/internal/util/atomicfile"
	"trine/internal/util/textfile"
)

// LocalContext names the built-in context, which has the default settings: this machine, as guest.
const LocalContext = "local"

// Context contains the connection settings of one cluster.
type Context struct {
	HTTP    []string `toml:"-"`
	RawHTTP any      `toml:"http"` // HTTP as in the file: an array, or a string with commas
	CA      string   `toml:"ca,omitempty"`
	Cert    string   `toml:"cert,omitempty"`
	Key     string   `toml:"key,omitempty"`
	Login
}

// Files returns pointers to the settings that name files.
func (c *Context) Files() []*string { return []*string{&c.CA, &c.Cert, &c.Key, &c.TokenFile} }

func (c *Context) tlsFiles() tlsFiles { return tlsFiles{ca: c.CA, cert: c.Cert, key: c.Key} }

// normalize checks the settings, and completes each address to a URL.
func (c *Context) normalize() error {
	switch raw := c.RawHTTP.(type) {
	case string:
		c.HTTP = strings.Split(raw, ",")
	case []any:
		for _, item := range raw {
			address, ok := item.(string)
			if !ok {
				return errors.New("each address in http must be a quoted string")
			}
			c.HTTP = append(c.HTTP, address)
		}
	}
	c.RawHTTP = c.HTTP
	if len(c.HTTP) == 0 {
		return errors.New(`http must list at least one address, such as http = ["node1:15672"]`)
	}
	files := c.tlsFiles()
	for i, address := range c.HTTP {
		u, err := parseAddress(strings.TrimSpace(address), files.firstFlag() != "")
		if err != nil {
			return err
		}
		if u.Scheme == "http" && files.firstFlag() != "" {
			return fmt.Errorf("%s requires an https:// address, but --http is %s", files.firstFlag(), address)
		}
		c.HTTP[i] = u.String()
	}
	return c.Login.check()
}

// find returns the context's URLs for a comma-separated list of addresses, or false if it lacks one of them.
func (c *Context) find(addresses string) (string, bool) {
	var found []string
	for address := range strings.SplitSeq(addresses, ",") {
		i := slices.IndexFunc(c.HTTP, func(own string) bool {
			u, err := parseAddress(strings.TrimSpace(address), strings.HasPrefix(own, "https:"))
			return err == nil && strings.EqualFold(u.String(), own)
		})
		if i < 0 {
			return "", false
		}
		found = append(found, c.HTTP[i])
	}
	return strings.Join(found, ","), true
}

// loginTimeout limits TryLogin, because a script may create a context before its cluster is reachable.
const loginTimeout = 5 * time.Second

// TryLogin returns an error unless a node accepts the context's login. Call it after [Contexts.Set].
func (c *Context) TryLogin(ctx context.Context) error {
	client := &Client{At: strings.Join(c.HTTP, ","), tls: c.tlsFiles()}
	if c.methods() > 0 {
		client.login = &credentials{Login: c.Login, source: "the context", ca: c.CA}
	}
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	resp, err := client.Send(ctx, &client.HTTP, http.MethodGet, Rabbit("whoami"), nil, nil)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

// Contexts is the content of the contexts file.
type Contexts struct {
	Current string              `toml:"current,omitempty"`
	Saved   map[string]*Context `toml:"contexts,omitempty"`
}

// Names returns the name of the built-in context, followed by the sorted names of the saved ones.
func (f *Contexts) Names() []string {
	return append([]string{LocalContext}, slices.Sorted(maps.Keys(f.Saved))...)
}

// Get returns a saved context or the built-in one.
func (f *Contexts) Get(name string) (*Context, error) {
	if name == LocalContext {
		return &Context{HTTP: []string{"http://" + defaultAddress}}, nil
	}
	if c := f.Saved[name]; c != nil {
		return c, nil
	}
	return nil, term.MissingName(fmt.Sprintf("context %q", name), name, f.Names())
}

// contextName is compiled on first use, because it takes 2.5 MB that a broker process never needs.
var contextName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[\pL\pN][\pL\pM\pN._@-]{0,63}$`)
})

// Set adds or replaces a context, after checking its settings and the files that they name.
func (f *Contexts) Set(name string, c *Context) error {
	if err := checkContext(name, c); err != nil {
		return err
	}
	files := c.tlsFiles()
	if _, err := files.config(); err != nil {
		return err
	}
	if f.Saved == nil {
		f.Saved = map[string]*Context{}
	}
	f.Saved[name] = c
	return nil
}

func checkContext(name string, c *Context) error {
	if name == LocalContext {
		return fmt.Errorf("context %q is built in and cannot be changed; choose another name", name)
	}
	if !contextName().MatchString(name) {
		return fmt.Errorf("invalid context name %q: start with a letter or digit, and use up to 64 letters, digits and . _ @ -", name)
	}
	if err := c.normalize(); err != nil {
		return fmt.Errorf("context %q: %w", name, err)
	}
	return nil
}

// ContextsPath returns the name of the contexts file.
func ContextsPath() (string, error) {
	if path := os.Getenv(ContextsFileVariable); path != "" {
		return path, nil
	}
	dir, err := os.UserConfigDir()
	if err != nil {
		return "", fmt.Errorf("cannot locate the contexts file: %w; set %s", err, ContextsFileVariable)
	}
	return filepath.Join(dir, "trine", "contexts.toml"), nil
}

// LoadContexts reads the contexts file. There are no saved contexts if the user has no accessible configuration
// directory, as is common for service accounts.
func LoadContexts() (*Contexts, error) {
	path, err := ContextsPath()
	if err != nil {
		return &Contexts{}, nil
	}
	info, err := os.Stat(path)
	if err != nil {
		return &Contexts{}, nil
	}
	f, err := readContexts(path)
	if err != nil {
		return nil, err
	}
	exposed := runtime.GOOS != "windows" && info.Mode().Perm()&0o044 != 0
	for _, c := range f.Saved {
		if exposed && c.Password+c.Token+c.ClientSecret != "" {
			term.Warn("other users can read the credentials in %s; restrict its mode to 0600", path)
			exposed = false
		}
		for _, file := range c.Files() {
			if *file = ExpandHome(*file); *file != "" && !filepath.IsAbs(*file) {
				*file = filepath.Join(filepath.Dir(path), *file)
			}
		}
	}
	return f, nil
}

// ExpandHome replaces a leading ~/ in a file name with the user's home directory.
func ExpandHome(name string) string {
	if home, err := os.UserHomeDir(); err == nil && strings.HasPrefix(name, "~/") {
		return filepath.Join(home, name[1:])
	}
	return name
}

func readContexts(path string) (*Contexts, error) {
	text, err := textfile.ReadSyntax(path, textfile.SmallMax, textfile.TOML)
	if err != nil {
		return nil, fmt.Errorf("failed to read the contexts file: %w", err)
	}
	f := &Contexts{}
	if err := toml.NewDecoder(bytes.NewReader(text)).DisallowUnknownFields().Decode(f); err != nil {
		return nil, fmt.Errorf("invalid contexts file %s: %s", path, describeTOMLError(err))
	}
	for _, name := range f.Names()[1:] {
		if err := checkContext(name, f.Saved[name]); err != nil {
			return nil, fmt.Errorf("invalid contexts file %s: %w", path, err)
		}
	}
	return f, nil
}

// describeTOMLError returns the place of an error. It omits the decoder's message, which can quote a secret.
func describeTOMLError(err error) string {
	if unknown, ok := errors.AsType[*toml.StrictMissingError](err); ok && len(unknown.Errors) > 0 {
		line, _ := unknown.Errors[0].Position()
		return fmt.Sprintf("line %d: unknown key %q", line, strings.Join(unknown.Errors[0].Key(), "."))
	}
	if invalid, ok := errors.AsType[*toml.DecodeError](err); ok {
		line, column := invalid.Position()
		return fmt.Sprintf(`line %d, column %d: expected a new [contexts.NAME], key = "value" or http = ["address"]`, line, column)
	}
	return err.Error()
}

// UpdateContexts applies a change to the contexts file. It writes a lock file and renames it, so that readers never see
// a partial file and concurrent changes are not lost.
func UpdateContexts(change func(*Contexts) error) error {
	path, err := ContextsPath()
	if err != nil {
		return err
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("the contexts file %s is not a regular file", path)
	}
	lock, err := createLock(path + ".lock")
	if err != nil {
		return fmt.Errorf("failed to write the contexts file: %w", err)
	}
	f, err := readContexts(path)
	if errors.Is(err, fs.ErrNotExist) {
		f, err = &Contexts{}, nil
	}
	if err == nil {
		err = change(f)
	}
	if err == nil {
		err = toml.NewEncoder(lock).Encode(f)
	}
	if err != nil {
		atomicfile.Discard(lock)
		return err
	}
	return atomicfile.Commit(lock, path)
}

// lockWait is how long a command waits for another one that is changing the contexts file.
const lockWait = 5 * time.Second

func createLock(path string) (*os.File, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	for deadline := time.Now().Add(lockWait); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if lock, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600); !errors.Is(err, fs.ErrExist) {
			return lock, err
		}
	}
	return nil, fmt.Errorf("%s exists; delete it if no other trine command is running", path)
}
