package e2e

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"testing"
)

// kvRequest sends one request to p's key/value API.
func kvRequest(p *process, method, key, value string) (int, string, error) {
	req, err := http.NewRequest(method, "http://"+p.http+"/v1/kv/default/"+key, strings.NewReader(value))
	if err != nil {
		return 0, "", err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(b), err
}

// tryPut writes a key of the default bucket through p, with time to spare for a slow machine.
func tryPut(p *process, key, value string) error {
	status, body, err := kvRequest(p, http.MethodPut, key+"?timeout=1m", value)
	if err == nil && status/100 != 2 {
		err = fmt.Errorf("put %s at %s: %d %s", key, p.name, status, body)
	}
	return err
}

func put(t *testing.T, p *process, key, value string) {
	t.Helper()
	if err := tryPut(p, key, value); err != nil {
		t.Fatal(err)
	}
}

func get(t *testing.T, p *process, key string) string {
	t.Helper()
	status, body, err := kvRequest(p, http.MethodGet, key+"?timeout=1m", "")
	if err != nil || status != http.StatusOK {
		t.Fatalf("get %s at %s: %d %s %v", key, p.name, status, body, err)
	}
	return body
}

// metric is the value of one of p's metrics.
func (p *process) metric(name string) (float64, error) {
	resp, err := http.Get("http://" + p.http + "/metrics")
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(b)) {
		if value, ok := strings.CutPrefix(line, "ringcore_"+name+" "); ok {
			return strconv.ParseFloat(strings.TrimSpace(value), 64)
		}
	}
	return 0, fmt.Errorf("no metric %s", name)
}

// uses waits until p knows which versions of capabilities are in use.
func uses(t *testing.T, p *process, want map[string]int) {
	t.Helper()
	until(t, p.name+" knows what is in use", func() error {
		var list []struct {
			Name  string
			InUse int `json:"in_use"`
		}
		if err := p.get("/v1/capabilities", &list); err != nil {
			return err
		}
		got := map[string]int{}
		for _, k := range list {
			if _, asked := want[k.Name]; asked {
				got[k.Name] = k.InUse
			}
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("in use: %v, want %v", got, want)
		}
		return nil
	})
}

func clusterOf(t *testing.T, p *process) string {
	t.Helper()
	var r struct {
		ClusterID string `json:"cluster_id"`
	}
	if err := p.get("/v1/ring", &r); err != nil {
		t.Fatal(err)
	}
	return r.ClusterID
}
