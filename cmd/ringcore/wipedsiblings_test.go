package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
)

// A replica that has lost its disk, and coordinates its keys again before the others have
// told it what there was, writes nothing that they take for old: neither beside what it
// wrote before, nor with what a reader saw then, nor over a tombstone (the original's
// kv679 family, with real nodes and files).
func TestWipedReplicaCoordinates(t *testing.T) {
	t.Parallel()
	n1 := startProcess(t, "n1", "--partitions", "16", "--compare-every", "1h")
	n2 := startProcess(t, "n2", "--join", n1.addr, "--compare-every", "1h")
	n3 := startProcess(t, "n3", "--join", n1.addr, "--compare-every", "1h")
	settle(t, n1, n2, n3)
	n1.ok("bucket", "set", "b", "siblings=true")
	const keys = 20
	for _, wipe := range []struct {
		what string
		do   func(dir string) error
	}{
		{"its files are forgotten", forgetFiles},
		{"everything is deleted", os.RemoveAll},
	} {
		seen := make([]string, keys)
		for i := range keys {
			key := fmt.Sprint(wipe.what[:3], i)
			for v := range 5 {
				n3.write(key, fmt.Sprint("v", v), seen[i])
				_, seen[i] = n3.siblings(key)
			}
		}
		n3.write("deleted", "v", "")
		n3.remove("deleted")
		n3.stop()
		if err := wipe.do(n3.vnodeDir()); err != nil {
			t.Fatal(err)
		}
		n3.restart()
		for i := range keys {
			key := fmt.Sprint(wipe.what[:3], i)
			n3.write(key, "new", "")
			n1.shows(key, "new", "v4")
			n3.write(key, "mine", seen[i]) // who saw v4 only
			n2.shows(key, "mine", "new")
			n3.remove(key)
			n1.shows(key)
			n3.write(key, "after", "")
			n2.shows(key, "after")
		}
		n3.write("deleted", "again", "")
		n1.shows("deleted", "again")
		n3.remove("deleted")
		settle(t, n1, n2, n3)
	}
}

// write puts a value of a key of bucket b by HTTP, with what has been seen; this node,
// which has a replica, coordinates it.
func (p *process) write(key, value, seen string) {
	p.t.Helper()
	if status, body, _ := p.ask(http.MethodPut, key, value, seen); status != http.StatusNoContent {
		p.t.Fatalf("put %s of %s through %s: %d %s", value, key, p.name, status, body)
	}
}

// remove deletes a key, all its values.
func (p *process) remove(key string) {
	p.t.Helper()
	if status, body, _ := p.ask(http.MethodDelete, key, "", ""); status != http.StatusOK && status != http.StatusMultipleChoices {
		p.t.Fatalf("delete %s through %s: %d %s", key, p.name, status, body)
	}
}

// siblings are the values of a key of bucket b, sorted, and the context that they are read with.
func (p *process) siblings(key string) (values []string, seen string) {
	p.t.Helper()
	status, body, seen := p.ask(http.MethodGet, key, "", "")
	switch status {
	case http.StatusOK:
		return []string{body}, seen
	case http.StatusNotFound:
		return nil, seen
	case http.StatusMultipleChoices:
		var list [][]byte
		if err := json.Unmarshal([]byte(body), &list); err != nil {
			p.t.Fatal(err)
		}
		for _, v := range list {
			values = append(values, string(v))
		}
		slices.Sort(values)
		return values, seen
	}
	p.t.Fatalf("get %s through %s: %d %s", key, p.name, status, body)
	return nil, ""
}

func (p *process) shows(key string, want ...string) {
	p.t.Helper()
	if got, _ := p.siblings(key); !slices.Equal(got, want) {
		p.t.Errorf("%s shows %q of %s, want %q", p.name, got, key, want)
	}
}

func (p *process) ask(method, key, body, seen string) (status int, answer, now string) {
	p.t.Helper()
	req, err := http.NewRequestWithContext(p.t.Context(), method, "http://"+p.http+"/v1/kv/b/"+key, strings.NewReader(body))
	if err != nil {
		p.t.Fatal(err)
	}
	if seen != "" {
		req.Header.Set("X-Ringcore-Context", seen)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		p.t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		p.t.Fatal(err)
	}
	return resp.StatusCode, string(b), resp.Header.Get("X-Ringcore-Context")
}
