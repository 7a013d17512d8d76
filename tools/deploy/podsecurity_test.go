package deploy

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	"k8s.io/pod-security-admission/api"
	"k8s.io/pod-security-admission/policy"
	"sigs.k8s.io/yaml"
)

// TestPodsAreRestricted has Kubernetes' own admission check judge each pod of deploy/, of a new project and of the manual.
func TestPodsAreRestricted(t *testing.T) {
	judge, err := policy.NewEvaluator(policy.DefaultChecks(), nil)
	if err != nil {
		t.Fatal(err)
	}
	restricted := api.LevelVersion{Level: api.LevelRestricted, Version: api.LatestVersion()}
	for _, pattern := range []string{"deploy/kubernetes*.yaml", "cli/internal/scaffold/template/deploy/kubernetes*.yaml", "*.md"} {
		pods := 0
		for file, docs := range yamlDocuments(t, pattern) {
			for _, doc := range docs {
				if !strings.Contains(doc, "containers:") {
					continue
				}
				pods++
				pod := podOf(t, file, doc)
				verdict := policy.AggregateCheckResults(judge.EvaluatePod(restricted, &pod.ObjectMeta, &pod.Spec))
				if !verdict.Allowed {
					t.Errorf("%s: %s", file, verdict.ForbiddenDetail())
				}
			}
		}
		if pods == 0 {
			t.Errorf("%s has no pod", pattern)
		}
	}
}

var codeBlock = regexp.MustCompile("(?ms)^ *```\\w*\n(.*?)^ *```")

// yamlDocuments returns the documents of the files that match a pattern, by file. A pattern without a folder matches in
// all folders. Of a page it returns the blocks of code.
func yamlDocuments(t *testing.T, pattern string) map[string][]string {
	all := map[string][]string{}
	tree := os.DirFS("../..")
	err := fs.WalkDir(tree, ".", func(file string, _ fs.DirEntry, err error) error {
		whole, _ := filepath.Match(pattern, file)
		anywhere, _ := filepath.Match(pattern, filepath.Base(file))
		if err != nil || !whole && !anywhere {
			return err
		}
		content, err := fs.ReadFile(tree, file)
		text := string(content)
		if filepath.Ext(file) != ".md" {
			all[file] = strings.Split(text, "\n---\n")
			return err
		}
		for _, block := range codeBlock.FindAllStringSubmatch(text, -1) {
			all[file] = append(all[file], strings.Split(block[1], "\n---\n")...)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// podOf returns the pod that a document describes. It fails on a field that Kubernetes does not know.
func podOf(t *testing.T, file, doc string) core.PodTemplateSpec {
	t.Helper()
	decode := func(object any) {
		if err := yaml.UnmarshalStrict([]byte(doc), object); err != nil {
			t.Fatalf("%s: %v", file, err)
		}
	}
	kind := parse[struct{ Kind string }](t, doc).Kind
	switch kind {
	case "Pod":
		var pod core.Pod
		decode(&pod)
		return core.PodTemplateSpec{ObjectMeta: pod.ObjectMeta, Spec: pod.Spec}
	case "Deployment":
		var deployment apps.Deployment
		decode(&deployment)
		return deployment.Spec.Template
	case "StatefulSet":
		var set apps.StatefulSet
		decode(&set)
		return set.Spec.Template
	case "Job":
		var job batch.Job
		decode(&job)
		return job.Spec.Template
	}
	t.Fatalf("%s has containers in an object of kind %q: add that kind to podOf", file, kind)
	return core.PodTemplateSpec{}
}
