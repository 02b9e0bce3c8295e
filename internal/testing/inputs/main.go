// Command inputs lists the files on which the tests of some packages depend, each with its hash. The scripts in .ci
// record a step's pass under that list. Run it in the repository's root:
//
//	go run ./internal/testing/inputs ./relay ./publish/...
//
// The folder of another module stands for all its packages. Without arguments, it lists every file.
package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"os"
	"os/exec"
	"strings"
)

func main() {
	log.SetFlags(0)
	log.SetPrefix("inputs: ")
	files, err := workingTree()
	if err != nil {
		log.Fatal(err)
	}
	names, err := files.inputs(os.Args[1:])
	if err != nil {
		log.Fatal(err)
	}
	var list bytes.Buffer
	for _, name := range names {
		fmt.Fprintf(&list, "%x %t %s\n", sha256.Sum256(files[name].text), files[name].executable, name)
	}
	if _, err := list.WriteTo(os.Stdout); err != nil {
		log.Fatal(err)
	}
}

// workingTree reads the files that Git does not ignore, whether or not they are committed.
func workingTree() (tree, error) {
	git := exec.CommandContext(context.Background(), "git", "ls-files", "-z", "--cached", "--others", "--exclude-standard")
	git.Stderr = os.Stderr
	names, err := git.Output()
	if err != nil {
		return nil, fmt.Errorf("git ls-files: %w", err)
	}
	files := tree{}
	for name := range strings.FieldsFuncSeq(string(names), func(r rune) bool { return r == 0 }) {
		info, err := os.Stat(name)
		if errors.Is(err, fs.ErrNotExist) || err == nil && info.IsDir() { // it is deleted, or another repository
			continue
		}
		text, err := os.ReadFile(name) //nolint:gosec // Git names it
		if err != nil {
			return nil, err
		}
		files[name] = file{text, info.Mode()&0o100 != 0}
	}
	return files, nil
}
