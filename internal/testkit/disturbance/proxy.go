package disturbance

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// workerAccess disturbs the way from the workers to the nodes.
var workerAccess = []Row{
	{Name: "a proxy answers 400", Kind: Outages, Hits: Worker, Needs: Releases, begin: func(s *scene) {
		s.program.misrouted.Store(s.worker.Name())
	}},
	{
		Name: "new token of the workers", Kind: Operations, Planned: true, Needs: TLS | Tokens,
		Routes: []string{"POST /v1/users/{name}/rotate"}, begin: rotateWorkersToken,
	},
}

// workersUser is the user as whom the workers log in.
const workersUser = "workers"

// HireWorkers adds a user for the workers of a secure cluster, and returns the file with its token.
func (p *Program) HireWorkers(t *testing.T, c *testcluster.Cluster) (tokenFile string) {
	user, err := c.Node(0).Admin().AddUser(t.Context(), admin.UserRequest{Name: workersUser, Role: "worker"})
	c.Must(err)
	p.tokenFile = filepath.Join(t.TempDir(), "token")
	c.Must(os.WriteFile(p.tokenFile, []byte(user.Token), 0o600))
	return p.tokenFile
}

// rotateWorkersToken replaces the token. The new one takes a moment to reach the workers' file.
func rotateWorkersToken(s *scene) {
	s.do("rotate the token of the workers", func(at *node.Node) error {
		var user struct{ Token string }
		if err := s.send(at, http.MethodPost, "/v1/users/"+workersUser+"/rotate", struct{}{}, &user); err != nil {
			return err
		}
		time.Sleep(2 * time.Second)
		return os.WriteFile(s.program.tokenFile, []byte(user.Token+"\n"), 0o600)
	})
}

// Proxy returns the load balancer of a worker, as simworker.StartBehind takes it. While a row has it fail, it answers every other
// request itself, as one does that has an upstream which takes only TLS.
func (p *Program) Proxy(worker string) func(*http.Request, http.RoundTripper) (*http.Response, error) {
	var requests atomic.Int64
	return func(r *http.Request, next http.RoundTripper) (*http.Response, error) {
		if p.misrouted.Load() != worker || requests.Add(1)%2 == 0 {
			return next.RoundTrip(r)
		}
		body := io.NopCloser(strings.NewReader("Client sent an HTTP request to an HTTPS server.\n"))
		return &http.Response{StatusCode: http.StatusBadRequest, Status: "400 Bad Request", Header: http.Header{}, Body: body, Request: r}, nil
	}
}
