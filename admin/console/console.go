package console

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"html"
	"io/fs"
	"maps"
	"mime"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Prefix is the path under which the console's files are served.
const Prefix = "/console/"

//go:embed static
var static embed.FS

// policy is the Content-Security-Policy: same-origin resources only, no HTML built from strings,
// and no framing.
const policy = "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; object-src 'none'; " +
	"require-trusted-types-for 'script'; trusted-types 'none'"

// types fixes the content types of the embedded files, since system MIME tables vary.
var types = map[string]string{
	".html": "text/html; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".svg":  "image/svg+xml",
}

// file is one file, ready to be sent.
type file struct {
	body []byte
	kind string
	tag  string // ETag
}

func newFile(body []byte, kind string) file {
	sum := sha256.Sum256(body)
	return file{body, kind, `"` + hex.EncodeToString(sum[:12]) + `"`}
}

// Console serves the console's files. It does not change.
type Console struct {
	files map[string]file // by their path under static
}

// New reads the files that are built in.
func New() *Console {
	c := &Console{files: make(map[string]file)}
	err := fs.WalkDir(static, "static", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		body, err := static.ReadFile(name)
		kind := types[path.Ext(name)]
		if kind == "" {
			kind = mime.TypeByExtension(path.Ext(name))
		}
		c.files[strings.TrimPrefix(name, "static/")] = newFile(body, kind)
		return err
	})
	if err != nil {
		panic("console: the files that are built in cannot be read: " + err.Error())
	}
	return c
}

// Names are the paths of the files, under Prefix.
func (c *Console) Names() []string {
	return slices.Collect(maps.Keys(c.files))
}

// WantsPage reports whether r is a GET or HEAD that accepts HTML.
func WantsPage(r *http.Request) bool {
	return (r.Method == http.MethodGet || r.Method == http.MethodHead) && strings.Contains(r.Header.Get("Accept"), "text/html")
}

// ServePage answers with the console. Its links are relative, so that it works under any path prefix. A browser resolves them
// against the last slash, so they repeat what follows that in the page's address.
func (c *Console) ServePage(w http.ResponseWriter, r *http.Request) {
	var last string
	if sent, err := url.ParseRequestURI(r.RequestURI); err == nil && r.URL.Path == "/" {
		_, last = path.Split(sent.EscapedPath())
	}
	files := "." + path.Join("/", html.EscapeString(last), Prefix) + "/"
	index := c.files["index.html"]
	newFile(bytes.ReplaceAll(index.body, []byte(Prefix), []byte(files)), index.kind).serve(w, r)
}

// Serve serves the file at r's path. If there is none, it writes nothing and returns false.
func (c *Console) Serve(w http.ResponseWriter, r *http.Request) bool {
	f, ok := c.files[strings.TrimPrefix(r.URL.Path, Prefix)]
	if !ok {
		return false
	}
	f.serve(w, r)
	return true
}

func (f file) serve(w http.ResponseWriter, r *http.Request) {
	protect(w.Header())
	h := w.Header()
	h.Set("Content-Type", f.kind)
	h.Set("ETag", f.tag)
	h.Set("Cache-Control", "no-cache") // always revalidate: an upgrade changes the files
	if matches(r.Header.Get("If-None-Match"), f.tag) {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	h.Set("Content-Length", strconv.Itoa(len(f.body)))
	w.WriteHeader(http.StatusOK)
	if r.Method != http.MethodHead {
		_, _ = w.Write(f.body) // the caller has gone: nothing to do about it
	}
}

// matches reports whether an If-None-Match header matches tag.
func matches(header, tag string) bool {
	for have := range strings.SplitSeq(header, ",") {
		have = strings.TrimSpace(have)
		if strings.TrimPrefix(have, "W/") == tag || have == "*" {
			return true
		}
	}
	return false
}

func protect(h http.Header) {
	h.Set("Content-Security-Policy", policy)
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("X-Frame-Options", "DENY")
}

// missing is the 404 page. It is no template, because package template keeps the linker from dropping unused methods.
const missing = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Not here · Ringcore</title>
<link rel="stylesheet" href="%[1]sconsole/style.css">
<main class="missing">
<h1>There is no page here</h1>
<p>This node has nothing at <code>%[2]s</code>.</p>
<p><a href="%[1]s">Open the console</a>, or ask its address with <code>curl</code> for a list of the API's paths.</p>
</main>
`

// ServeMissing serves the HTML 404 page.
func (c *Console) ServeMissing(w http.ResponseWriter, r *http.Request) {
	protect(w.Header())
	w.Header().Set("Content-Type", types[".html"])
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(http.StatusNotFound)
	if r.Method != http.MethodHead {
		depth := strings.Count(strings.TrimPrefix(r.URL.EscapedPath(), "/"), "/")
		fmt.Fprintf(w, missing, "./"+strings.Repeat("../", depth), html.EscapeString(r.URL.Path))
	}
}
