// Command mutants combines patched copies of source files, so that one build has all mutants. run.sh calls it in the
// module's root, with a folder that has the files of each mutant under the mutant's name.
//
// A function that a patch changes begins with a branch to the patched body, which it takes if RINGCORE_TEST_MUTANT
// names that mutant. The command writes the combined files into the folder, and prints an overlay for the go command.
package main

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "mutants: give the folder of the patched files, or use make mutants")
		os.Exit(2)
	}
	if err := run(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

func run(folder string) error {
	byPath, err := readMutants(os.DirFS(folder))
	if err != nil {
		return err
	}
	replace := map[string]string{}
	for path, mutants := range byPath {
		original, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		combined, err := combine(string(original), mutants)
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		replace[path] = filepath.Join(folder, strings.ReplaceAll(path, "/", "-"))
		if err := os.WriteFile(replace[path], []byte(combined), 0o600); err != nil {
			return err
		}
	}
	return json.NewEncoder(os.Stdout).Encode(map[string]any{"Replace": replace})
}

// readMutants returns the patched copies of each source file.
func readMutants(folder fs.FS) (map[string][]mutant, error) {
	byPath := map[string][]mutant{}
	err := fs.WalkDir(folder, ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		source, err := fs.ReadFile(folder, file)
		name, path, _ := strings.Cut(file, "/")
		byPath[path] = append(byPath[path], mutant{name, string(source)})
		return err
	})
	return byPath, err
}
