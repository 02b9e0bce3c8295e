package main

import (
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

// pageURL waits for the address that outbox ui prints.
func pageURL(p *cmdtest.Running) string {
	p.Await("the page's address", func() bool { return strings.Contains(p.Out.String(), "\n") })
	return strings.Fields(p.Out.String())[0]
}

// The command serves the page until stopped, and requires the token.
func TestUI(t *testing.T) {
	p := cmdtest.Migrated(t).Go("ui", "--listen", "127.0.0.1:0", "--path", "/outbox/", "--token-file", cmdtest.File(t, "\ufeffa-token-of-a-file-0123 \r\n"))
	at := pageURL(p)
	if !strings.HasSuffix(at, "/outbox/") {
		t.Errorf("the address is %s, want the path /outbox/", at)
	}
	for password, want := range map[string]int{"a-token-of-a-file-0123": 200, "another": 401} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, at, nil)
		if err != nil {
			t.Fatal(err)
		}
		r.SetBasicAuth("jo", password)
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(answer.Body)
		_ = answer.Body.Close()
		if answer.StatusCode != want || (want == 200) != strings.Contains(string(text), "<h1>Overview</h1>") {
			t.Errorf("the page answers %d, want %d, with the overview only for 200:\n%s", answer.StatusCode, want, text)
		}
	}
	if r := p.Stop(); r.Code != cli.ExitOK || strings.Contains(r.Out+r.Err, "token-of-a-file") {
		t.Errorf("got %v, want exit code 0 and no token", r)
	}
}

// The server lets the largest edit through to the page.
func TestUIAllowEdit(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.Env["OUTBOX_UI_TOKEN"] = "a-token-of-24-characters"
	p := s.Go("ui", "--listen", "127.0.0.1:0", "--allow-edit")
	defer p.Stop()
	form := strings.NewReader("payload=" + strings.Repeat("%0D%0A", 64<<10))
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, pageURL(p)+"parked/1/edit", form)
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth("jo", s.Env["OUTBOX_UI_TOKEN"])
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body)
	if !strings.Contains(string(text), "not parked") {
		t.Errorf("the page does not look for the message:\n%s", text)
	}
}

// The command refuses invalid settings and those that would expose messages.
func TestUIRefuses(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.Fails(cli.ExitUsage, "", []string{"ui", "--listen", "0.0.0.0:0"}, "OUTBOX_UI_TOKEN", "127.0.0.1")
	s.Says(cli.ExitUsage, "ui --listen 28464", "host:port", "127.0.0.1:28464")
	s.Fails(cli.ExitUsage, "", []string{"ui", "--cert", "x"}, "go together")
	s.Fails(cli.ExitFailed, "", []string{"ui", "--token-file", filepath.Join(t.TempDir(), "none")}, "token-file")
	s.Fails(cli.ExitUsage, "", []string{"ui", "--path", "x"}, "slash")
	s.Says(cli.ExitUsage, "ui --allow-edit", "needs a login")
	s.Env["OUTBOX_UI_TOKEN"] = "hunter2"
	hides(t, s.Fails(cli.ExitUsage, "", []string{"ui"}, "at least 16"), "hunter2")
}
