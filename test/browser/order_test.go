package browser_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/helpers/text"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/test/internal/dbtest"
	"github.com/outbox-suite/outbox/ui"
)

// letters is enough for three steps of an action.
const letters = 1100

// withDeadLetters migrates an outbox in db, and fills it.
func withDeadLetters(t *testing.T, db dbtest.Database) *outbox.Outbox {
	t.Helper()
	box, err := outbox.New(db.DB, db.Dialect, outbox.Config{})
	if err == nil {
		_, err = box.Migrate(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	uitest.Kill(t, box, slices.Repeat([]string{"no"}, letters)...)
	return box
}

// ask opens a confirmation, and gives a reason.
func (b *browser) ask(path string) {
	b.Helper()
	b.open(path)
	b.await("document.activeElement.id == 'why'")
	b.do(chromedp.KeyEvent("an incident"))
}

// leave goes to the list of parked messages, even while the page reloads itself.
func (b *browser) leave() {
	b.Helper()
	b.await("location.pathname == '/parked' || void location.assign('/parked')")
}

// audited waits for the end of the newest action. It checks the number of actions, and returns that one.
func audited(t *testing.T, box *outbox.Outbox, actions int) outbox.Audited {
	t.Helper()
	var list []outbox.Audited
	await.True(t, "the action to end", func() bool {
		list, _ = box.Audit(t.Context(), 0, actions+1) // an error gives no list
		return len(list) >= actions && list[0].Ended
	})
	if len(list) != actions {
		t.Fatalf("the audit has %+v, want %d actions", list, actions)
	}
	return list[0]
}

func stats(t *testing.T, box *outbox.Outbox) outbox.Stats {
	t.Helper()
	s, err := box.Stats(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestBrowserDoubleClick(t *testing.T) {
	level.Long(t, "starts a browser")
	t.Run("sqlite", func(t *testing.T) {
		box := uitest.NewBox(t, 8)
		uitest.Kill(t, box, slices.Repeat([]string{"no"}, letters)...)
		testDoubleClick(t, box)
	})
	dbtest.Each(t, func(t *testing.T, db dbtest.Database) { testDoubleClick(t, withDeadLetters(t, db)) })
}

func testDoubleClick(t *testing.T, box *outbox.Outbox) {
	t.Helper()
	b := browse(t, uitest.NewPage(t, box, ui.Config{Token: uitest.Token}))
	for i, step := range []struct {
		path, past string
		ready      int64
	}{
		{"/act/discard?all=1", "discarded", 0},
		{"/act/replay?state=discarded", "replayed", letters},
		{"/act/requeue?all=1", "requeued", 0},
	} {
		if step.past == "requeued" {
			uitest.Drain(t, box, uitest.Refuse("no"))
		}
		result := "Done: " + step.past + " 1,100 messages"
		b.ask(step.path)
		// The second click ends the first one's request.
		b.do(chromedp.Evaluate[chromedp.Void]("(b => { b.click(); setTimeout(() => b.click(), 20) })(document.querySelector('form.act button'))"))
		b.reads(result)
		b.do(chromedp.Reload())
		b.reads(result)
		b.press("Audit")
		b.do(chromedp.Evaluate[chromedp.Void]("history.back()"))
		b.reads(result)
		if a, s := audited(t, box, i+1), stats(t, box); a.Changed != letters || a.Failure != "" || s.Dead != 0 || s.Ready != step.ready {
			t.Errorf("after %s, the audit has %+v and the outbox %+v", step.path, a, s)
		}
	}
}

// A trigger holds a discard in its second step.
func TestBrowserLongAction(t *testing.T) {
	level.Long(t, "starts a browser")
	for _, server := range optin.Servers(t, "postgres") {
		for _, stops := range []bool{false, true} {
			db := dbtest.New(t, "postgres", server.DSN)
			box := withDeadLetters(t, db)
			db.Do(t, "CREATE TABLE hold AS SELECT 1")
			db.Do(t, "CREATE SEQUENCE deleted")
			db.Do(t, `CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
				IF nextval('deleted') = 700 THEN WHILE EXISTS (SELECT FROM hold) LOOP PERFORM pg_sleep(0.05); END LOOP; END IF;
				RETURN OLD; END $$`)
			db.Do(t, "CREATE TRIGGER hold BEFORE DELETE ON outbox_parked FOR EACH ROW EXECUTE FUNCTION hold()")
			page, stopped := uitest.NewPage(t, box, ui.Config{Token: uitest.Token}), make(chan struct{}, 1)
			b := browse(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				page.ServeHTTP(w, r)
				if r.Method == http.MethodPost && r.URL.Path != "/act/discard" {
					stopped <- struct{}{}
				}
			}))
			t.Cleanup(func() { db.Do(t, "DELETE FROM hold") }) // the server's end waits for the action
			b.ask("/act/discard?all=1")
			b.do(chromedp.Click("form.act button"))
			b.await("document.querySelector('progress')?.value > 0")
			progress := js[string](b, "location.pathname")

			if stops {
				b.await("document.querySelector('[aria-label=Stop] button').click() ?? true")
				<-stopped
			}
			b.leave()
			db.Do(t, "DELETE FROM hold")
			a, changed := audited(t, box, 1), letters-stats(t, box).Dead
			if int64(a.Changed) != changed || changed == 0 || stops == (changed == letters) {
				t.Errorf("the audit has %+v, and %d messages were discarded", a, changed)
			}
			b.open(progress)
			if stops {
				b.reads("It discarded at least " + text.Group(fmt.Sprint(changed)) + " of 1,100 messages")
				b.expectStatus(http.StatusConflict)
				b.mu.Lock()
				b.wrong = slices.DeleteFunc(b.wrong, func(line string) bool { return strings.Contains(line, "status of 409") }) // the answer to Stop may be one more
				b.mu.Unlock()
			} else {
				b.reads("Done: discarded 1,100 messages")
			}
		}
	}
}
