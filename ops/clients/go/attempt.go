// One HTTP exchange with one node. It follows no redirect, and ends when the node falls silent.

package shardglass

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// An upload shows no progress, so it is granted the time of a slow link.
	uploadTimePerByte = time.Second / 64_000
	// How long a waiting request trusts a silent node.
	probeAfter = 2 * time.Second
)

type response struct {
	Reply
	header http.Header
}

func (r *request) attempt(ctx context.Context, node *node) (response, *failure) {
	exchange, cancel := context.WithCancel(ctx)
	defer cancel()
	var dials, connections atomic.Int32
	exchange = httptrace.WithClientTrace(exchange, &httptrace.ClientTrace{
		GetConn: func(string) { dials.Add(1) },
		GotConn: func(httptrace.GotConnInfo) { connections.Add(1) },
	})
	wait := longer(0, time.Until(r.waitEnds))
	outgoing, err := r.build(exchange, node, wait)
	if err != nil {
		return response{}, &failure{code: "bad-request", err: err, isMisdirected: true}
	}
	if err := ctx.Err(); err != nil {
		return response{}, &failure{code: "aborted", err: err}
	}
	silent := time.AfterFunc(wait+r.silence+time.Duration(len(r.Body))*uploadTimePerByte, cancel)
	defer silent.Stop()
	if r.probes {
		go probeUntilSilent(exchange, node, r.silence, cancel)
	}

	var result response
	client := newClient()
	incoming, err := client.Do(outgoing)
	if err == nil {
		result = response{Reply{Status: incoming.StatusCode, ETag: incoming.Header.Get("ETag")}, incoming.Header}
		result.Body, err = io.ReadAll(progress{incoming.Body, func() { silent.Reset(r.silence) }})
		incoming.Body.Close()
	}
	if err != nil {
		// A replaced http.DefaultTransport may report no dials.
		isSent := connections.Load() > 0 || dials.Load() == 0
		if exchange.Err() != nil {
			if isSent && ctx.Err() == nil { // what silenced this connection has probably silenced the others
				client.CloseIdleConnections()
			}
			err = fmt.Errorf("%s %s at %s: no response in time", r.Method, r.Path, node.url)
			return response{}, &failure{code: "timeout", err: err, mayHaveRun: isSent}
		}
		return response{}, failureOfError(err, isSent)
	}
	node.markHeard()
	failure := r.failureOfResponse(&result)
	if failure != nil {
		failure.err = fmt.Errorf("%s %s: %w (at %s)", r.Method, r.Path, failure.err, node.url)
		// net/http sends a request again by itself if a kept connection breaks.
		failure.mayHaveRun = failure.mayHaveRun || connections.Load() > 1
	}
	return result, failure
}

func (r *request) build(ctx context.Context, node *node, wait time.Duration) (*http.Request, error) {
	query := given(r.Query)
	if r.Key != "" {
		query.Set("key", r.Key)
	}
	if r.TTL != 0 {
		query.Set("ttl", fmt.Sprintf("%dms", r.TTL.Milliseconds()))
	}
	if r.Wait != 0 {
		query.Set("wait", fmt.Sprintf("%dms", wait.Round(time.Millisecond).Milliseconds()))
	}
	target := url.URL{Path: "/v1/" + r.Path, RawQuery: query.Encode()}
	outgoing, err := http.NewRequestWithContext(ctx, r.Method, node.url+target.String(), bytes.NewReader(r.Body))
	if err != nil || outgoing.URL.Host == "" || !strings.HasPrefix(outgoing.URL.Scheme, "http") {
		return nil, fmt.Errorf("SHARDGLASS_URL: %q is not a URL", node.url)
	}
	outgoing.Header = http.Header(given(map[string]string{
		"Authorization":   "Bearer " + r.token,
		"Idempotency-Key": fmt.Sprintf("%x", r.id),
		"If-Match":        r.IfMatch,
		"If-None-Match":   r.IfNoneMatch,
	}))
	traceOf(ctx).addTo(outgoing.Header)
	if len(r.Body) > 0 { // routes that take a raw value ignore the type
		outgoing.Header.Set("Content-Type", "application/json")
	}
	// The node gives up first, so that its response can state the outcome. Other routes would return
	// less in less time.
	if route := r.route(); !query.Has("wait") && (keyRoutes[route] || route == "locks" || route == "atomic") {
		timeout := r.silence
		if deadline, ok := ctx.Deadline(); ok {
			timeout = shorter(timeout, time.Until(deadline))
		}
		outgoing.Header.Set("Shardglass-Timeout-Ms", fmt.Sprint(longer(timeout*9/10, time.Millisecond).Milliseconds()))
	}
	return outgoing, nil
}

func (r *request) route() string {
	route, _, _ := strings.Cut(r.Path, "/")
	return route
}

// probeUntilSilent tells a quiet key from a frozen node: a live node answers /healthz at once.
func probeUntilSilent(ctx context.Context, node *node, silence time.Duration, onSilent func()) {
	for sleep(ctx, probeAfter) {
		if node.silentFor() >= probeAfter && isSilent(node, silence) {
			onSilent()
		}
	}
}

// isSilent is false for a node that refuses new connections, since it may still finish its requests.
func isSilent(node *node, silence time.Duration) bool {
	prober := newClient()
	prober.Timeout = silence
	response, err := prober.Get(node.url + "/healthz")
	if err != nil {
		return err.(*url.Error).Timeout()
	}
	defer response.Body.Close()
	if _, err := io.Copy(io.Discard, response.Body); err == nil {
		node.markHeard()
	}
	return false
}

// progress reports each read.
type progress struct {
	io.Reader
	onRead func()
}

func (p progress) Read(buffer []byte) (int, error) {
	p.onRead()
	return p.Reader.Read(buffer)
}

// given leaves out the empty values.
func given(all map[string]string) url.Values {
	values := url.Values{}
	for name, value := range all {
		if value != "" {
			values.Set(name, value)
		}
	}
	return values
}
