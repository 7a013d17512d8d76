package e2e

import (
	"net/http"
	"strings"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/typed"
)

// forumMain is a program for end users, whom the header User names. Each may read the keys that begin with that name.
func forumMain() {
	type page struct{ Text string }
	fill := typed.Command[int, bool]{Service: "forum", Name: "fill", Public: true}
	read := typed.Query[struct{}, page]{Service: "forum", Name: "read", Public: true}
	forum := typed.Service("forum",
		fill.By(typed.Update(func(_ *ringcore.Tx, p *page, size int) (bool, error) {
			p.Text = strings.Repeat("<", size)
			return true, nil
		})),
		read.By(typed.Read(func(tx *ringcore.Tx, p page, _ struct{}) (page, error) {
			if !strings.HasPrefix(string(tx.Key()), tx.Caller()) {
				return page{}, typed.NewError("not_yours", http.StatusForbidden)
			}
			return p, nil
		})),
	)
	login := func(w http.ResponseWriter, r *http.Request) {
		if err := r.ParseForm(); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
		}
	}
	cli.Program{
		Config:       ringcore.Config{Services: []ringcore.Service{forum}, WithoutKV: true},
		Authenticate: func(r *http.Request) (string, error) { return r.Header.Get("User"), nil },
		Handler:      func(*ringcore.Node) http.Handler { return http.HandlerFunc(login) },
	}.Main()
}
