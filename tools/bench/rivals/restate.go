package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	restate "github.com/restatedev/sdk-go"
	"github.com/restatedev/sdk-go/server"
)

const restateNodes = 3

// restateConfig is the template of a node's configuration, by its number. As in Ringcore, a write is on two disks, and one
// node may fail.
const restateConfig = `
node-name = "n%[1]d"
cluster-name = "bench"
auto-provision = %[2]t
default-replication = 2
disable-telemetry = true
log-filter = "warn"
bind-address = "127.0.0.1:512%[1]d"
advertised-address = "http://127.0.0.1:512%[1]d"
metadata-client.addresses = ["http://127.0.0.1:5120", "http://127.0.0.1:5121", "http://127.0.0.1:5122"]
admin.bind-address = "127.0.0.1:907%[1]d"
ingress.bind-address = "127.0.0.1:808%[1]d"
`

// startRestate starts three nodes of Restate. The workflow runs in this process.
func startRestate(ctx context.Context, s *site) (counter, error) {
	serveWorkflow(ctx, s)
	for i := range restateNodes {
		config := filepath.Join(s.dir, fmt.Sprint("n", i, ".toml"))
		if err := os.WriteFile(config, fmt.Appendf(nil, restateConfig, i, i == 0), 0o600); err != nil {
			return nil, err
		}
		if err := s.start(exec.Command("restate-server", "--config-file", config), os.Kill); err != nil {
			return nil, err
		}
	}
	count := func(key string, steps int) (int, error) {
		args, err := json.Marshal(NewJob(key, steps))
		if err != nil {
			return 0, err
		}
		ingress := fmt.Sprint("http://127.0.0.1:808", rand.N(restateNodes))
		reply, err := post(ingress+"/count/"+key+"/run", string(args))
		if errors.Is(err, errConflict) { // the run exists although its key is new, as seen soon after Restate starts
			reply, err = read(restateClient.Get(ingress + "/restate/workflow/count/" + key + "/attach"))
		}
		if err != nil {
			return 0, err
		}
		var j Job
		err = json.Unmarshal([]byte(reply), &j)
		return j.Done, err
	}
	return count, s.until(func() error {
		if _, err := post("http://127.0.0.1:9070/deployments", `{"uri": "http://127.0.0.1:9080"}`); err != nil {
			return err
		}
		_, err := load(count, 64, 1, 2*time.Second) // all nodes and partitions serve
		return err
	})
}

func serveWorkflow(ctx context.Context, s *site) {
	workflow := restate.NewWorkflow("count").Handler("run", restate.NewWorkflowHandler(countInRestate))
	ctx, cancel := context.WithCancel(ctx)
	var serving sync.WaitGroup
	serving.Go(func() {
		err := server.NewRestate().WithLogger(slog.DiscardHandler, true).Bind(workflow).Start(ctx, "127.0.0.1:9080")
		fmt.Fprintln(s.log, "the workflow's server has ended:", err)
	})
	s.stops = append(s.stops, serving.Wait, cancel)
}

func countInRestate(ctx restate.WorkflowContext, j Job) (Job, error) {
	for j.Done < j.Steps {
		next, err := restate.Run(ctx, func(restate.RunContext) (Job, error) { return j.next(), nil })
		if err != nil {
			return j, err
		}
		j = next
	}
	return j, nil
}

var restateClient = http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: 64}}

var errConflict = errors.New("409 Conflict")

func post(url, body string) (string, error) {
	return read(restateClient.Post(url, "application/json", strings.NewReader(body)))
}

// read returns the body of a successful response.
func read(res *http.Response, err error) (string, error) {
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	reply, err := io.ReadAll(res.Body)
	switch {
	case err != nil:
	case res.StatusCode == http.StatusConflict:
		err = fmt.Errorf("%s: %w: %s", res.Request.URL, errConflict, reply)
	case res.StatusCode >= http.StatusMultipleChoices:
		err = fmt.Errorf("%s: %s: %s", res.Request.URL, res.Status, reply)
	}
	return string(reply), err
}
