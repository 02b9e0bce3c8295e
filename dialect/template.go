package dialect

import (
	"fmt"
	"math/bits"
	"strconv"
	"strings"
)

// Expand fills the names of tables into a statement. In the text
//
//	{ready} {parked} {done} {lane} {inbox} {meta} {revision} {progress} {audit} {relay} {receiver} {control}
//
// stand for the qualified, quoted tables, {name:x} for the quoted, unqualified
// name PREFIX_x (an index or a constraint), {schema} for the quoted schema,
// {lanes} for the number of lanes, and {wrap} for 2^64 modulo the number of
// lanes, which the lane of a negative key hash needs in signed arithmetic:
//
//	lane = ((key_hash % lanes) + lanes + (key_hash < 0 ? wrap : 0)) % lanes
//
// quote quotes one identifier the engine's way.
func Expand(text string, t Tables, quote func(string) string) string {
	qualified := func(suffix string) string {
		name := quote(t.Prefix + suffix)
		if t.Schema == "" {
			return name
		}
		return quote(t.Schema) + "." + name
	}
	value := func(token string) (_ string, ok bool) {
		switch token {
		case "ready":
			return qualified(""), true
		case "parked", "done", "lane", "inbox", "meta", "revision", "progress", "audit", "relay", "receiver", "control":
			return qualified("_" + token), true
		case "schema":
			return quote(t.Schema), true
		case "lanes":
			return strconv.Itoa(t.Lanes), true
		case "wrap":
			return strconv.FormatUint(bits.Rem64(1, 0, uint64(t.Lanes)), 10), true //nolint:gosec // the number is positive
		}
		if name, ok := strings.CutPrefix(token, "name:"); ok && name != "" && strings.Trim(name, "abcdefghijklmnopqrstuvwxyz_") == "" {
			return quote(t.Prefix + "_" + name), true
		}
		return "", false
	}
	// Replace in one pass, so that a name that looks like a placeholder is not replaced again.
	var b strings.Builder
	b.Grow(len(text) + len(text)/4)
	for part := range strings.SplitAfterSeq(text, "}") {
		if open := strings.LastIndexByte(part, '{'); open >= 0 && strings.HasSuffix(part, "}") {
			if v, ok := value(part[open+1 : len(part)-1]); ok {
				b.WriteString(part[:open])
				part = v
			}
		}
		b.WriteString(part)
	}
	return b.String()
}

// Validate checks the rules common to all engines. longest is the engine's maximum
// identifier length, and suffix the length of the longest suffix it adds to the prefix,
// both in bytes.
func (t Tables) Validate(longest, suffix int) error {
	switch {
	case t.Prefix == "":
		return fmt.Errorf("prefix is empty: name the table of ready messages, for example %q", "outbox")
	case strings.ContainsRune(t.Prefix, 0) || strings.ContainsRune(t.Schema, 0):
		return fmt.Errorf("schema or prefix contains a NUL character: remove it")
	case len(t.Prefix)+suffix > longest:
		return fmt.Errorf("prefix has %d bytes: shorten it to %d, so that every name fits the engine's %d", len(t.Prefix), longest-suffix, longest)
	case len(t.Schema) > longest:
		return fmt.Errorf("schema has %d bytes: the engine's names have at most %d", len(t.Schema), longest)
	case t.Lanes < 1 || t.Lanes > MaxLanes:
		return fmt.Errorf("lanes is %d: choose 1 to %d", t.Lanes, MaxLanes)
	}
	return nil
}
