package base

import (
	"context"
	"os"
	"os/signal"
	"strings"
	"sync"
)

// Keys that are no letters.
const (
	KeyInterrupt = '\x03'
	KeyLeft      = '\ue000' // a private place of Unicode: no key sends it
	KeyRight     = '\ue001'
)

// Screen is a terminal that a command has for itself, until close gives it back as it was.
type Screen struct {
	in, out *os.File
	restore func()
	Keys    chan rune      // what is pressed
	Resized chan os.Signal // the terminal has another size

	stop   context.CancelFunc // ends the reader
	reader sync.WaitGroup
}

// OpenScreen takes the terminal: keys come one by one and are not shown, what was on it is kept.
func OpenScreen(in, out *os.File) (*Screen, error) {
	restore, err := takeTerminal(in)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	s := &Screen{in: in, out: out, restore: restore, Keys: make(chan rune), Resized: make(chan os.Signal, 1), stop: stop}
	notifyResized(s.Resized)
	s.reader.Go(func() { s.read(ctx) })
	_, err = out.WriteString("\x1b[?1049h\x1b[?25l") // another screen, no cursor
	if err != nil {
		s.Close()
	}
	return s, err
}

// Close gives the terminal back, and waits for the goroutine that reads keys.
func (s *Screen) Close() {
	s.stop()
	s.reader.Wait()
	signal.Stop(s.Resized)
	_, _ = s.out.WriteString("\x1b[?25h\x1b[?1049l") // if it is gone there is nobody to tell
	s.restore()
}

// Size is the terminal's, or that of an old one if it does not say.
func (s *Screen) Size() (width, height int) {
	width, height = terminalSize(s.out)
	if width == 0 || height == 0 {
		return 80, 24
	}
	return width, height
}

// Draw shows a frame in the place of the one before, in one write so that it does not flicker.
func (s *Screen) Draw(frame []string) {
	lines := make([]string, len(frame))
	for i, line := range frame {
		line, header := strings.CutPrefix(line, "\t")
		line = Printable(line, "")
		if header {
			line = "\x1b[7m" + line + "\x1b[0m"
		}
		lines[i] = line + "\x1b[K"
	}
	_, _ = s.out.WriteString("\x1b[H" + strings.Join(lines, "\r\n") + "\x1b[J") // if the terminal is gone, SIGHUP ends this process
}

// read hands out what is pressed until ctx ends.
func (s *Screen) read(ctx context.Context) {
	buf := make([]byte, 64)
	for ctx.Err() == nil {
		n, err := readTerminal(s.in, buf)
		if err != nil {
			return
		}
		for _, k := range KeysIn(buf[:n]) {
			select {
			case s.Keys <- k:
			case <-ctx.Done():
				return
			}
		}
	}
}

// KeysIn are the keys in what a terminal sent. Sequences but those of the arrows are left out.
func KeysIn(b []byte) (keys []rune) {
	for len(b) > 0 {
		if len(b) > 2 && b[0] == '\x1b' && (b[1] == '[' || b[1] == 'O') {
			end := 2
			for end < len(b)-1 && (b[end] < '@' || b[end] > '~') {
				end++
			}
			switch string(b[2 : end+1]) {
			case "D":
				keys = append(keys, KeyLeft)
			case "C":
				keys = append(keys, KeyRight)
			}
			b = b[end+1:]
			continue
		}
		keys = append(keys, rune(b[0]))
		b = b[1:]
	}
	return keys
}
