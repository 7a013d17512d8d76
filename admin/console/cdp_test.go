package console_test

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"
)

// browser is a headless Chromium, spoken to over its DevTools protocol: JSON messages with
// a zero byte behind each, on a pair of pipes.
type browser struct {
	t   *testing.T
	cmd *exec.Cmd
	out io.WriteCloser

	mu      sync.Mutex // guards what follows; held to send too
	next    int
	waiting map[int]chan message
	pages   map[string]*page // by session
	gone    error
}

type message struct {
	ID        int             `json:"id,omitempty"`
	SessionID string          `json:"sessionId,omitempty"`
	Method    string          `json:"method,omitempty"`
	Params    json.RawMessage `json:"params,omitempty"`
	Result    json.RawMessage `json:"result,omitempty"`
	Error     *struct {
		Message string `json:"message"`
	} `json:"error,omitempty"`
}

// openBrowser starts a browser that ends with the test.
func openBrowser(t *testing.T) *browser {
	t.Helper()
	toRead, toWrite, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	fromRead, fromWrite, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(needBrowser(t), "--headless=new", "--remote-debugging-pipe", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage",
		"--no-first-run", "--no-default-browser-check", "--disable-background-networking", "--disable-component-update", "--disable-extensions",
		"--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,PreloadTopChromeWebUI,InitialWebUI,SpareRendererForSitePerProcess", // saves CPU
		"--hide-scrollbars", "--force-device-scale-factor=1", "--user-data-dir="+t.TempDir(), "about:blank")
	cmd.ExtraFiles = []*os.File{toRead, fromWrite} // its descriptors 3 and 4
	// Its children inherit this pipe, so Wait also waits until they have stopped writing to the profile.
	cmd.Stderr, cmd.WaitDelay = io.Discard, 10*time.Second
	if err := cmd.Start(); err != nil {
		t.Fatalf("start %s: %v", needBrowser(t), err)
	}
	_, _ = toRead.Close(), fromWrite.Close()
	b := &browser{t: t, cmd: cmd, out: toWrite, waiting: map[int]chan message{}, pages: map[string]*page{}}
	var reading sync.WaitGroup
	reading.Go(func() { b.read(fromRead) })
	t.Cleanup(func() {
		b.call("", "Browser.close", nil, nil) //nolint:errcheck // it may be gone
		_ = toWrite.Close()
		if err := waitOrKill(cmd); err != nil {
			t.Logf("browser: %v", err)
		}
		reading.Wait()
		_ = fromRead.Close()
	})
	return b
}

// waitOrKill waits for a program that was asked to end, for ten seconds.
func waitOrKill(cmd *exec.Cmd) error {
	timer := time.AfterFunc(10*time.Second, func() { _ = cmd.Process.Kill() })
	defer timer.Stop()
	return cmd.Wait()
}

func (b *browser) read(from io.Reader) {
	r := bufio.NewReaderSize(from, 1<<20)
	for {
		text, err := r.ReadBytes(0)
		if err != nil {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.gone = fmt.Errorf("the browser is gone: %w", err)
			for _, ch := range b.waiting {
				close(ch)
			}
			b.waiting = map[int]chan message{}
			return
		}
		var m message
		if err := json.Unmarshal(text[:len(text)-1], &m); err != nil {
			continue
		}
		b.mu.Lock()
		if ch := b.waiting[m.ID]; m.ID != 0 && ch != nil {
			delete(b.waiting, m.ID)
			ch <- m
		} else if p := b.pages[m.SessionID]; p != nil {
			p.heard(&m)
		}
		b.mu.Unlock()
	}
}

// call sends a command and waits for its result.
func (b *browser) call(session, method string, params, result any) error {
	body, err := json.Marshal(params)
	if err != nil {
		return err
	}
	ch := make(chan message, 1)
	b.mu.Lock()
	if b.gone != nil {
		b.mu.Unlock()
		return b.gone
	}
	b.next++
	m := message{ID: b.next, SessionID: session, Method: method}
	if params != nil {
		m.Params = body
	}
	b.waiting[m.ID] = ch
	text, err := json.Marshal(m)
	if err == nil {
		_, err = b.out.Write(append(text, 0))
	}
	b.mu.Unlock()
	if err != nil {
		return err
	}
	select {
	case answer, ok := <-ch:
		switch {
		case !ok:
			return errors.New("the browser is gone")
		case answer.Error != nil:
			return fmt.Errorf("%s: %s", method, answer.Error.Message)
		case result != nil:
			return json.Unmarshal(answer.Result, result)
		}
		return nil
	case <-time.After(2 * time.Minute):
		return fmt.Errorf("%s: no answer in two minutes", method)
	}
}
