package matrix

import (
	"net/http"
	"slices"
	"strings"
)

// checkRoutes fails the trial of a single row unless that has been played, and has called each route that it lists.
func (tr *trial) checkRoutes() {
	if len(tr.moves) > 1 || tr.losesData {
		return
	}
	row := tr.moves[0].row
	if tr.impossible {
		tr.t.Fatalf("%s is not possible in the cluster that was chosen for it", row.Name)
	}
	for _, route := range row.Routes {
		if !slices.ContainsFunc(tr.c.Requested(), func(request string) bool { return matches(route, request) }) {
			tr.t.Errorf("%s lists the route %s, and has not called it", row.Name, route)
		}
	}
}

// matches reports whether a request, such as "POST /v1/nodes/n1/drain", is one of a route.
func matches(route, request string) bool {
	routes := http.NewServeMux()
	routes.Handle(route, http.NotFoundHandler())
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequest(method, path, nil)
	if err != nil {
		return false
	}
	_, pattern := routes.Handler(r)
	return pattern == route
}
