package shardglass

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestCallsCarryTheirTraceContextAndRenewalsNone(t *testing.T) {
	sent := make(chan string, 100)
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		sent <- r.Method + " " + r.Header.Get("Traceparent") + r.Header.Get("Tracestate")
		w.Header().Set("ETag", `"1"`)
		w.Header().Set("Content-Type", "application/json")
		if r.Method == "DELETE" {
			w.WriteHeader(204)
		}
		w.Write([]byte(`{"version":1}`))
	}))
	defer node.Close()
	t.Setenv("SHARDGLASS_URL", node.URL)
	expect := func(wanted string) {
		t.Helper()
		for deadline := time.After(30 * time.Second); ; {
			select {
			case got := <-sent:
				if got == wanted {
					return
				}
			case <-deadline:
				t.Fatalf("no request was %q", wanted)
			}
		}
	}
	parent := "00-" + strings.Repeat("a", 32) + "-" + strings.Repeat("b", 16) + "-01"
	Get(WithTrace(background, parent, "a=b"), "k")
	expect("GET " + parent + "a=b")
	InjectTrace = func(_ context.Context, header http.Header) { header.Set("traceparent", parent) }
	defer func() { InjectTrace = nil }()
	Get(WithTrace(background, parent+"\n", ""), "k")
	expect("GET ")
	WithRenewedLock(background, "k", 8*time.Second, func(context.Context, string) error {
		expect("POST " + parent)
		expect("PUT ")
		return nil
	})
	expect("DELETE " + parent)
}
