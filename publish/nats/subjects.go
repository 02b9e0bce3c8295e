package nats

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats.go/jetstream"
)

// checkSubjects fails if it is certain that the stream neither takes nor holds one of the subjects.
func (s *Source) checkSubjects(ctx context.Context, d *durable) error {
	if s.cfg.Stream == "" || len(d.Subjects) == 0 {
		return nil
	}
	taken := s.takenSubjects(ctx, d.SourceConfig)
	for _, subject := range d.Subjects {
		if len(taken) == 0 || slices.ContainsFunc(taken, func(t string) bool { return overlap(t, subject) }) {
			continue
		}
		old, err := d.get(ctx, 1, subject) // the stream may have taken the subject earlier
		if err != nil {
			return err
		}
		if old == nil {
			return fmt.Errorf("stream %q takes only %s, and not subject %q: correct the subject, or add it to the stream",
				d.Stream, strings.Join(taken, ","), subject)
		}
	}
	return nil
}

// takenSubjects returns the subjects that the stream's new messages can have, or nil if that is unknown.
func (s *Source) takenSubjects(ctx context.Context, cfg SourceConfig) []string {
	info := s.streamInfo(ctx, cfg)
	if info == nil || info.Config.Mirror != nil || len(info.Config.Sources) > 0 || info.Config.SubjectTransform != nil {
		return nil
	}
	return info.Config.Subjects
}

// streamInfo returns the stream's settings and state, or nil if they are unknown.
// It uses a connection of its own, because the permission is optional and a denial ends a connection.
func (s *Source) streamInfo(ctx context.Context, cfg SourceConfig) *jetstream.StreamInfo {
	ctx, broken := context.WithCancelCause(ctx)
	defer broken(nil)
	conn, err := s.connect(ctx, broken)
	if err != nil {
		return nil
	}
	defer conn.Close()
	var info jetstream.StreamInfo
	d := durable{SourceConfig: cfg, conn: conn}
	if err := d.ask(ctx, answerTimeout, "STREAM.INFO."+d.Stream, nil, &info); err != nil || info.Config.Name == "" {
		return nil
	}
	return &info
}

// overlap reports whether some subject matches both patterns.
func overlap(a, b string) bool {
	as, bs := strings.Split(a, "."), strings.Split(b, ".")
	for i := range min(len(as), len(bs)) {
		switch x, y := as[i], bs[i]; {
		case x == ">" || y == ">":
			return true
		case x != y && x != "*" && y != "*":
			return false
		}
	}
	return len(as) == len(bs)
}
