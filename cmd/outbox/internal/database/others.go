package database

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	shellword "github.com/outbox-suite/outbox/internal/operators/shell"
)

const (
	othersTimeout = 2 * time.Second
	othersShown   = 5
)

// Check is like [outbox.Outbox.Check]. If the tables are missing, the error first names the other outboxes.
func (o *Opened) Check(ctx context.Context) error {
	return o.SuggestPrefix(ctx, o.AddressError(o.Outbox.Check(ctx)))
}

// SuggestPrefix is [Opened.Suggest] with the option that has chosen o's prefix.
func (o *Opened) SuggestPrefix(ctx context.Context, err error) error {
	option := "--prefix "
	if o.whole {
		option = "#prefix="
	}
	return o.Suggest(ctx, err, option, "")
}

// Suggest puts advice before err, an error of Check, if the tables are missing and the schema has other
// outboxes. The advice is to give option with a prefix other than except.
func (o *Opened) Suggest(ctx context.Context, err error, option, except string) error {
	if !errors.Is(err, outbox.ErrNotReady) {
		return err
	}
	if advice := o.Others(ctx, option, except); advice != "" {
		return fmt.Errorf("%s; otherwise: %w", advice, err)
	}
	return err
}

// Others names the schema's other outboxes and the option that chooses one. It returns "" if there are none,
// if o had tables when it was opened, or if a shop file chose the prefix.
func (o *Opened) Others(ctx context.Context, option, except string) string {
	if o.Found.Version > 0 || o.Found.Lanes > 0 || o.Name != "" || o.inShop {
		return ""
	}
	others := slices.DeleteFunc(o.prefixes(ctx), func(p string) bool { return p == except })
	switch len(others) {
	case 0:
		return ""
	case 1:
		return fmt.Sprintf("this database has the outbox %q: give %s%s", others[0], option, shellword.Visible(shellword.Quote(others[0])))
	}
	return fmt.Sprintf("this database has the outboxes %s: give %sNAME", listed(others), option)
}

// Neighbors returns the prefixes of the schema's other outboxes, and a line that names them. It returns
// none in a shop, whose file lists its outboxes.
func (o *Opened) Neighbors(ctx context.Context) (prefixes []string, line string) {
	if o.Name != "" || o.inShop {
		return nil, ""
	}
	prefixes = o.prefixes(ctx)
	switch len(prefixes) {
	case 0:
		return nil, ""
	case 1:
		return prefixes, fmt.Sprintf("%q; to see it, give --prefix %s", prefixes[0], shellword.Visible(shellword.Quote(prefixes[0])))
	}
	return prefixes, listed(prefixes) + "; to see one, give --prefix NAME"
}

// listed quotes the first few prefixes.
func listed(prefixes []string) string {
	var names []string
	for _, prefix := range prefixes[:min(len(prefixes), othersShown)] {
		names = append(names, strconv.Quote(prefix))
	}
	if len(prefixes) > othersShown {
		names = append(names, "…")
	}
	return strings.Join(names, ", ")
}

// prefixes is like [Opened.OtherPrefixes], but returns nil if it cannot tell soon.
func (o *Opened) prefixes(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, othersTimeout)
	defer cancel()
	found, _ := o.OtherPrefixes(ctx)
	return found
}

// OtherPrefixes returns the sorted prefixes of the schema's other outboxes.
func (o *Opened) OtherPrefixes(ctx context.Context) (found []string, _ error) {
	tables, err := engine.Of(o).Neighbors(ctx, o.DB())
	if err != nil {
		return nil, err
	}
	for _, name := range tables {
		prefix, ok := strings.CutSuffix(name, "_meta")
		if ok && slices.Contains(tables, prefix+"_parked") && !strings.EqualFold(prefix, o.Tables().Prefix) {
			found = append(found, prefix)
		}
	}
	slices.Sort(found)
	return slices.Compact(found), nil
}
