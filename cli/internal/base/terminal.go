package base

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

// Display writes to a terminal. It escapes control codes, because keys, values, names and errors
// are untrusted text.
type Display struct {
	file  *os.File
	To    io.Writer // file, or the buffer of a frame
	color bool
	wide  bool // tables are not fitted to the terminal

	mu   sync.Mutex
	rest []byte // the start of an incomplete character
}

// DisplayOf wraps w in a display if it is a terminal.
func (a *App) DisplayOf(w io.Writer) io.Writer {
	if f, ok := w.(*os.File); ok && IsTerminal(f) {
		return &Display{file: f, To: f, color: wantsColor(a.Getenv)}
	}
	return w
}

// Size is the terminal's size, or 80 by 24 if that is unknown.
func (d *Display) Size() (width, height int) {
	width, height = terminalSize(d.file)
	return cmp.Or(width, 80), cmp.Or(height, 24)
}

// writeRaw writes text whose untrusted parts are escaped already.
func (d *Display) writeRaw(text string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, err := io.WriteString(d.To, text)
	return err
}

// Write implements io.Writer.
func (d *Display) Write(p []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	text := append(d.rest, p...)
	whole := len(text)
	for at := whole - 1; at >= max(0, whole-utf8.UTFMax); at-- {
		if utf8.RuneStart(text[at]) {
			if !utf8.FullRune(text[at:]) {
				whole = at
			}
			break
		}
	}
	d.rest = bytes.Clone(text[whole:])
	if _, err := io.WriteString(d.To, Printable(string(text[:whole]), "\n\t")); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Printable is text in which a terminal finds nothing to obey but the control characters in but.
// The others are written as in JSON, so that a document stays one; bytes that are no UTF-8 as \xff.
func Printable(text, but string) string {
	var b strings.Builder
	done := 0
	for i := 0; i < len(text); {
		r, n := utf8.DecodeRuneInString(text[i:])
		form := ""
		switch {
		case r == utf8.RuneError && n == 1:
			form = fmt.Sprintf(`\x%02x`, text[i])
		case r == '\r' && strings.HasPrefix(text[i:], "\r\n") && strings.Contains(but, "\n"): // it changes nothing
		case (unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)) && !strings.ContainsRune(but, r):
			form = fmt.Sprintf(`\u%04x`, r)
		}
		if form != "" {
			b.WriteString(text[done:i])
			b.WriteString(form)
			done = i + n
		}
		i += n
	}
	if done == 0 {
		return text
	}
	return b.String() + text[done:]
}

// IsTerminal reports whether v is a terminal, for redrawing and for questions.
func IsTerminal(v any) bool {
	_, ok := ScreenOf(v)
	return ok
}

// ScreenOf is the terminal that v is or shows, for codes of our own.
func ScreenOf(v any) (*os.File, bool) {
	if d, ok := v.(*Display); ok {
		return d.file, true
	}
	f, ok := v.(*os.File)
	return f, ok && isTerminal(f)
}

// Redraw puts line in the place of the one that was drawn before; an empty one takes it away.
func Redraw(w io.Writer, line string) {
	if f, ok := ScreenOf(w); ok {
		width, _ := terminalSize(f) // a line that wraps cannot be overwritten
		_, _ = f.WriteString("\r" + prefixOfWidth(Printable(line, ""), cmp.Or(width, 80)-1) + "\x1b[K")
	}
}

// style is an ANSI SGR parameter. The basic colours follow the user's terminal theme.
type style string

// The styles.
const (
	styleNone   style = ""
	styleBold   style = "1"
	styleFaint  style = "2"
	styleRed    style = "31"
	StyleGreen  style = "32"
	StyleYellow style = "33"
)

// wantsColor reports whether the environment allows colour on a terminal; see no-color.org.
func wantsColor(getenv func(string) string) bool {
	return getenv("NO_COLOR") == "" && getenv("CLICOLOR") != "0" && getenv("TERM") != "" && getenv("TERM") != "dumb"
}

// paint applies s to text, which must be escaped already.
func (d *Display) paint(s style, text string) string {
	if !d.color || s == styleNone || text == "" {
		return text
	}
	return "\x1b[" + string(s) + "m" + text + "\x1b[0m"
}

// PrintStyled prints a line that begins with label, in style s if w is a terminal.
func PrintStyled(w io.Writer, s style, label, rest string) error {
	if d, ok := w.(*Display); ok {
		return d.writeRaw(d.paint(s, Printable(label, "")) + Printable(rest, "\n\t") + "\n")
	}
	_, err := io.WriteString(w, label+rest+"\n")
	return err
}

// StateStyle is the colour of a word that names a state.
func StateStyle(state string) style {
	switch strings.ToLower(state) {
	case "healthy", "ok", "valid", "serving", "committed", "yes":
		return StyleGreen
	case "unavailable", "unhealthy", "critical", "down", "lost", "aborted", "error", "no":
		return styleRed
	case "-", "info", "debug", "idle", "left":
		return styleNone
	}
	return StyleYellow
}

// cellStyle colours the columns that hold states, and never users' data.
func cellStyle(column, cell string) style {
	switch column {
	case "STATUS", "STATE", "UP", "OUTCOME", "SEVERITY", "RESULT":
		return StateStyle(cell)
	case "ERRORS", "ERRORS/S", "FAILED", "UNREACHED":
		if strings.Trim(cell, "0.-") != "" {
			return styleRed
		}
	}
	return styleNone
}
