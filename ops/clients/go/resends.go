// The open attempts of a call: when a silent one is sent again, and where. Whichever responds ends the call.

package shardglass

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"
)

const (
	// How often a silent request looks at its node's monitor and at the budget.
	checksPerProbe = 5
	// An upload shows no progress, so it is granted the time of a slow link.
	uploadTimePerByte = time.Second / 64_000
)

// send starts an attempt, in place of the silent one if that is not nil.
func (r *request) send(ctx context.Context, silent *attempt) *attempt {
	monitors.Lock()
	node := r.nextNode()
	monitors.Unlock()
	wait := longer(0, time.Until(r.waitEnds))
	outgoing, err := r.build(ctx, node, wait)
	a, ended, hasReturned := newAttempt(ctx, node, outgoing), r.ended, r.hasReturned
	a.wait, a.allowance = wait, time.Duration(len(r.Body))*uploadTimePerByte
	if r.Method == http.MethodDelete && r.Path == "keys" { // a second one could delete keys after the call has ended
		a.allowance = a.timeLeft()
	}
	a.isUrgent = r.Wait > 0 || r.isRenewal
	if silent != nil {
		a.isResend, a.isFresh = true, silent.node == node
		silent.release()
	}
	r.open = append(r.open, a)
	go func() {
		if a.err = err; err == nil {
			a.run(&node.responseTimeout)
		} else {
			close(a.done)
		}
		select {
		case ended <- a:
		case <-hasReturned:
		}
	}()
	return a
}

// nextNode returns the first node that has never failed, or else the one that failed longest ago. The
// caller holds monitors.
func (r *request) nextNode() *node {
	failedAt := func(n *node) time.Time { return later(later(n.failedAt, n.downUntil), r.leftAt[n]) }
	next := r.nodes[0]
	for _, node := range r.nodes {
		if failedAt(node).Before(failedAt(next)) {
			next = node
		}
	}
	return next
}

// check returns how long the call goes on waiting for this attempt, or 0 if it is to be resent now.
func (r *request) check(a *attempt) (left time.Duration, isDown bool) {
	monitors.Lock()
	defer monitors.Unlock()
	node, now := a.node, time.Now()
	probeAfter, left := node.probeTimeout.at(now), node.responseTimeout.at(now)
	if a.wait > 0 {
		probeAfter = left
	}
	probeIn := probeAfter - now.Sub(later(later(a.madeAt, a.heardAt), node.heardAt))
	if len(r.nodes) > 1 && probeIn <= 0 {
		node.onSilence(r.nodes, now)
	}
	if now.Before(node.downUntil) && r.nextNode() != node {
		return 0, true
	}
	if left = r.patience(left); !a.begunAt.IsZero() { // the time in the queue does not count
		left -= now.Sub(later(a.begunAt.Add(a.wait+a.allowance), a.heardAt))
	}
	// Its connection alone may be dead, or the node may be cut off and too old to know Shardglass-Retry-Ms.
	if left <= 0 && (r.isRenewal || node.mayResend(a, now)) {
		r.leftAt[node] = now
		return 0, false
	}
	if len(r.nodes) > 1 {
		left = shorter(left, probeIn)
	}
	return longer(left, node.probeTimeout.at(now)/checksPerProbe), false
}

// patience lets a renewal try other nodes before its TTL ends.
func (r *request) patience(timeout time.Duration) time.Duration {
	if r.isRenewal {
		return shorter(timeout, r.TTL/8)
	}
	return timeout
}

// abandon makes sure that each open attempt has been sent already, or never will be.
func (r *request) abandon() {
	for _, a := range r.open {
		if a.release(); a.connections.Load() == 0 {
			a.close()
			<-a.done
		}
		r.record(a.isSent())
	}
	r.open = nil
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
	outgoing, err := http.NewRequest(r.Method, node.url+target.String(), bytes.NewReader(r.Body))
	if err != nil || outgoing.URL.Host == "" || !strings.HasPrefix(outgoing.URL.Scheme, "http") {
		return &http.Request{}, fmt.Errorf("SHARDGLASS_URL: %q is %w", node.url, errNotURL)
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
	if wait == 0 { // a node that is cut off from the others says so, just before the request would be resent
		outgoing.Header.Set("Shardglass-Retry-Ms", nodeMilliseconds(r.patience(responseTimeoutMin)))
	}
	if r.refused != "" { // or the cluster would count each attempt as a failed call
		waited := longer(0, time.Since(r.waitEnds))
		outgoing.Header.Set("Shardglass-Retried", fmt.Sprintf("%d; %s", waited.Milliseconds(), r.refused))
	}
	return outgoing, nil
}

func (r *request) route() string {
	route, _, _ := strings.Cut(r.Path, "/")
	return route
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
