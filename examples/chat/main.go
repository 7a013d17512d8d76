// Chat lets each user talk to an agent, whose answers stream to a web page and can be stopped.
package main

import (
	_ "embed"
	"flag"
	"io"
	"net/http"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
)

//go:embed page.html
var page string

var config = ringcore.Config{Services: []ringcore.Service{service}, WithoutKV: true}

func main() {
	sessions := newSessions()
	site := http.NewServeMux()
	site.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, page) })
	site.HandleFunc("POST /login", sessions.login)

	cli.Program{
		Config:       config,
		Authenticate: sessions.user,
		Handler:      func(*ringcore.Node) http.Handler { return http.NewCrossOriginProtection().Handler(site) },
		Flags: func(fs *flag.FlagSet) {
			fs.StringVar(&sessions.secret, "secret", "", "signs cookies, and is the same on all nodes (random: a restart logs users out)")
		},
	}.Main()
}
