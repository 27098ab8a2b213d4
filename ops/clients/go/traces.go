// The W3C trace context of a call.

package shardglass

import (
	"context"
	"net/http"
	"regexp"
)

var (
	sampledParent = regexp.MustCompile(`^00-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f][13579bdf]$`)
	validState    = regexp.MustCompile(`^[ -~]{1,512}$`)
)

// InjectTrace writes the trace headers of a context, as an OpenTelemetry propagator does. Set it before
// the first call. WithTrace takes precedence.
var InjectTrace func(context.Context, http.Header)

type traceKey struct{}
type traceContext struct{ parent, state string }

// WithTrace returns a context whose calls are traced under traceparent. With an empty or invalid one,
// they have no parent.
func WithTrace(ctx context.Context, traceparent, tracestate string) context.Context {
	return context.WithValue(ctx, traceKey{}, traceContext{traceparent, tracestate})
}

// untraced is for periodic renewals, which would extend their caller's trace without end.
func untraced(ctx context.Context) context.Context { return WithTrace(ctx, "", "") }

// detached has the trace of ctx, and never ends.
func detached(ctx context.Context) context.Context {
	return context.WithValue(context.Background(), traceKey{}, traceOf(ctx))
}

func traceOf(ctx context.Context) traceContext {
	trace, isGiven := ctx.Value(traceKey{}).(traceContext)
	if isGiven || InjectTrace == nil {
		return trace
	}
	header := http.Header{}
	InjectTrace(ctx, header)
	return traceContext{header.Get("Traceparent"), header.Get("Tracestate")}
}

func (t traceContext) addTo(header http.Header) {
	if !sampledParent.MatchString(t.parent) {
		return
	}
	header.Set("Traceparent", t.parent)
	if validState.MatchString(t.state) {
		header.Set("Tracestate", t.state)
	}
}
