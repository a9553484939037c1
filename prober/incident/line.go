package incident

import (
	"context"
	"log/slog"
	"sync/atomic"
)

// line is one message for the log.
type line struct {
	level   slog.Level
	event   eventName
	message string
	attrs   []slog.Attr
}

// eventName is the attribute "event" of a line. Queries rely on it, so it must not change. docs/reference.md lists the names.
type eventName string

const (
	outageEnded     eventName = "outage_ended"
	membersSlow     eventName = "members_slow"
	leaderChanged   eventName = "leader_changed"
	lossExplained   eventName = "loss"
	incidentSummary eventName = "incident_summary"
)

// taggingHandler adds the ID of the current incident, if there is one, to each record.
type taggingHandler struct {
	slog.Handler
	id *atomic.Pointer[string]
}

// Handle implements slog.Handler.
func (h taggingHandler) Handle(ctx context.Context, r slog.Record) error {
	if id := h.id.Load(); id != nil {
		r = r.Clone()
		r.AddAttrs(slog.String("incident", *id))
	}
	return h.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h taggingHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return taggingHandler{h.Handler.WithAttrs(attrs), h.id}
}

// WithGroup implements slog.Handler.
func (h taggingHandler) WithGroup(name string) slog.Handler {
	return taggingHandler{h.Handler.WithGroup(name), h.id}
}
