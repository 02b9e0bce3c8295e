//go:build unix

// Package clients tests against other people's libraries and tools: Kafka's Java client, the CloudEvents SDKs,
// Standard Webhooks, Alembic, Flyway, Liquibase and sqlc.
//
// The tests need OUTBOX_LONG=1, a JDK 25, Maven 3.10, and Python 3.15 with pip. They download the versions
// that they pin into the user's cache.
package clients

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/test/internal/javatest"
	"github.com/outbox-suite/outbox/test/internal/pythontest"
)

// scratch is the folder for what the tests build.
var scratch string

func TestMain(m *testing.M) {
	var err error
	if scratch, err = os.MkdirTemp("", "outbox"); err != nil {
		log.Fatal(err)
	}
	slog.SetLogLoggerLevel(slog.LevelError)
	status := optin.Main(m)
	_ = os.RemoveAll(scratch) // it is temporary
	os.Exit(status)
}

// A program is a command line that runs someone else's library.
type program struct {
	javatest.Command
	line []string
}

// java returns the program that runs a class of testdata/java or of a library.
func java(t *testing.T, class string) program {
	t.Helper()
	javatest.Require(t)
	path, err := classPath()
	check(t, err)
	return program{line: []string{"java", "-cp", path, class}}
}

var classPath = sync.OnceValues(func() (string, error) {
	jars, err := download("testdata/java/pom.xml")
	if err != nil {
		return "", err
	}
	path := scratch + ":" + jars + "/*"
	sources, _ := filepath.Glob("testdata/java/*.java") // the pattern is valid
	_, err = javatest.Command{}.Run(context.Background(), "javac", append([]string{"--release", "25", "-cp", path, "-d", scratch}, sources...)...)
	return path, err
})

// python returns the program that runs a script of testdata/python.
func python(t *testing.T, script string) program {
	t.Helper()
	level.Long(t, "installs Python packages")
	return program{
		Env:  []string{"PYTHONPATH=" + pythontest.Packages(t, "testdata/python")},
		line: []string{"python3", "-S", "testdata/python/" + script}, // -S hides the machine's own packages
	}
}

// download gets the jars of a POM, unless the cache has them, and returns their folder.
func download(pom string) (string, error) {
	content, err := os.ReadFile(pom)
	if err != nil {
		return "", err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(cache, "outbox", fmt.Sprintf("clients-%.8x", sha256.Sum256(content)))
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	part := fmt.Sprint(dir, ".", os.Getpid())
	defer func() { _ = os.RemoveAll(part) }()
	if _, err := (javatest.Command{}).Run(context.Background(), "mvn", "--batch-mode", "--quiet", "--file", pom,
		"-DoutputDirectory="+part, "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies"); err != nil {
		return "", err
	}
	if err := os.Rename(part, dir); err != nil && !os.IsExist(err) { // another run may have been faster
		return "", err
	}
	return dir, nil
}

func (p program) try(t *testing.T, args ...string) (string, error) {
	return p.Run(t.Context(), p.line[0], slices.Concat(p.line[1:], args)...)
}

// run runs the program, which must succeed, and returns its output.
func (p program) run(t *testing.T, args ...string) string {
	t.Helper()
	out, err := p.try(t, args...)
	check(t, err)
	return out
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
