package worker

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/platform/document"
)

// rereadEvery is how old the content of Config.TokenFile may be. The file is read and compared, because its size and its time
// need not change with it, as when Kubernetes swaps a symbolic link.
const rereadEvery = time.Second

// tokens chooses the token of each request.
//
// A file may be read while it is half written, and only the nodes can tell that from a new token. So the last token that they
// have accepted is kept as a spare. After each refusal the worker turns to the other of the two.
type tokens struct {
	file string // empty if the token is fixed
	log  *slog.Logger

	mu       sync.Mutex // guards the rest
	current  string     // is sent; empty if there is none
	newest   string     // of the file
	accepted string     // by a node, most recently
	read     time.Time
	unusable bool // the file was so at the last reading
}

func newTokens(cfg *Config, log *slog.Logger) (*tokens, error) {
	token := strings.TrimSpace(cfg.Token)
	if cfg.TokenFile != "" {
		if token != "" {
			return nil, errors.New("the Config has both Token and TokenFile: set one")
		}
		var err error
		if token, err = readToken(cfg.TokenFile); err != nil {
			return nil, fmt.Errorf("the Config's TokenFile: %w", err)
		}
	}
	return &tokens{file: cfg.TokenFile, log: log, current: token, newest: token, read: time.Now()}, nil
}

var oneWord = regexp.MustCompile(`^[!-~]+$`)

func readToken(file string) (string, error) {
	content, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	text, err := document.Text(content)
	if err != nil {
		return "", fmt.Errorf("%s: %w", file, err)
	}
	token := strings.TrimSpace(string(text))
	if !oneWord.MatchString(token) {
		return "", fmt.Errorf("%s holds no token: write the one word into it that ringcore user add prints", file)
	}
	return token, nil
}

// next returns the token for a request.
func (t *tokens) next() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.file != "" && time.Since(t.read) >= rereadEvery {
		t.reread()
	}
	return t.current
}

// reread needs mu.
func (t *tokens) reread() {
	token, err := readToken(t.file)
	t.read = time.Now()
	switch {
	case err != nil && !t.unusable:
		t.log.Warn("the token file is unusable; the worker keeps its last token", "err", err)
	case err == nil && token != t.newest:
		t.log.Info("the token file has changed", "file", t.file)
		t.newest = token
		t.current = token
	}
	t.unusable = err != nil
}

func (t *tokens) noteAccepted(token string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if token == t.current {
		t.accepted = token
	}
}

func (t *tokens) noteRefused(token string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case token != t.current: // another request was refused first
	case token != t.newest:
		t.current = t.newest
	case t.accepted != "":
		t.current = t.accepted
	}
}

// describe names a token for an error, which must not contain it.
func (t *tokens) describe(token string) string {
	switch {
	case t.file != "":
		return "the token from " + t.file
	case token != "":
		return "the worker's Token"
	}
	return "the worker, which has no token"
}
