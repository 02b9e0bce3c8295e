package schemaglob

import (
	"context"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/operators/shell"
)

// LeftOut names the schemas that match the pattern and have no outbox, with the remedy. It
// returns "" if there are none.
func LeftOut(ctx context.Context, d dialect.Dialect, db dialect.DB, pattern, prefix string) (string, error) {
	watcher, ok := d.(dialect.Watcher)
	if !ok {
		return "", nil
	}
	all, err := watcher.AllSchemas(ctx, db)
	if err != nil {
		return "", err
	}
	with, err := watcher.Schemas(ctx, db, prefix)
	slices.Sort(with)
	all = slices.DeleteFunc(all, func(schema string) bool {
		_, has := slices.BinarySearch(with, schema)
		return has || !Match(Fold(d, pattern), Fold(d, schema))
	})
	if err != nil || len(all) == 0 {
		return "", err
	}
	const most = 20
	slices.Sort(all)
	list := fmt.Sprintf("%q", all[:min(len(all), most)])
	if len(all) > most {
		list += fmt.Sprintf(" and %d more", len(all)-most)
	}
	return fmt.Sprintf("the pattern leaves out %s, where the user sees no table %q: "+
		"run outbox migrate --dsn DSN --schema NAME%s, apply the grants, or narrow the pattern",
		list, prefix+"_meta", shell.Selector(dialect.Tables{Prefix: prefix})), nil
}
