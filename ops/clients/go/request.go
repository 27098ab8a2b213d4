// Package shardglass is a client for the Shardglass key/value store. docs/develop/go.md explains it.
//
// It reads the nodes' URLs from SHARDGLASS_URL, separated by commas, and its token from SHARDGLASS_TOKEN.
// All functions are safe for concurrent use.
package shardglass

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"
	"time"
	"unicode"
)

const (
	defaultWithin = 30 * time.Second
	// A node may be silent for this long. It doubles after each timeout: if all nodes are slow, quick
	// retries make them slower.
	silenceFirst = 2 * time.Second
	silenceMax   = 12 * time.Second
	backoffMin   = 20 * time.Millisecond
	backoffMax   = 250 * time.Millisecond // an election takes under a second
)

// Call is a request to any route of the HTTP API. Path is the part after /v1/.
type Call struct {
	Method, Path, Key, IfMatch, IfNoneMatch string
	Query                                   map[string]string // any other parameters
	Body                                    []byte
	TTL, Wait                               time.Duration
	Within                                  time.Duration // a time limit for all attempts, beside that of the context
}

// Reply is a node's response.
type Reply struct {
	Status int
	ETag   string
	Body   []byte // nil after 404
}

// Error is a request that failed for good. If its context ended, it wraps the context's error.
type Error struct {
	Code    string // one of docs/reference/error-codes.md
	Outcome string // "unknown" if the write may have been applied, or may still be; else "not_applied"
	Status  int    // of the last response; 0 if there was none
	cause   error
}

func (e *Error) Error() string {
	if e.Outcome == "unknown" {
		return fmt.Sprint("the write may have been applied: ", e.cause)
	}
	return fmt.Sprint(e.cause)
}

func (e *Error) Unwrap() error { return e.cause }

// Request retries until ctx ends. Any status but 2xx, 304 and an absent key's 404 is an *Error.
func Request(ctx context.Context, call Call) (Reply, error) {
	response, err := request{Call: call}.run(ctx)
	return response.Reply, err
}

// request is a Call through all its attempts.
type request struct {
	Call
	silence       time.Duration
	isEstablished bool // these addresses have served the caller, so a wrong response is an outage
	token         string
	id            [16]byte // all attempts share this Idempotency-Key, so a write is applied at most once
	waitEnds      time.Time
	probes        bool
	isInDoubt     bool
}

func (r request) run(ctx context.Context) (response, error) {
	if r.Within > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, r.Within)
		defer cancel()
	}
	nodes := configuredNodes()
	if err := r.prepare(len(nodes)); err != nil {
		return response{}, r.errorOf("bad-request", 0, err)
	}
	failures := map[*node]*failure{}
	for attempt, backoff := 0, backoffMin; ; attempt, backoff = attempt+1, shorter(2*backoff, backoffMax) {
		node := nextNode(nodes)
		response, failure := r.attempt(ctx, node)
		if failure == nil {
			return response, nil
		}
		r.record(failure)
		// Such as a lost shard: a watch or a renewal waits for the operator.
		isRepairable := response.Status == 409 || response.Status == 410 || response.Status == 507
		if failure.isFinal && !(r.isEstablished && isRepairable) {
			return response, r.errorOf(failure.code, response.Status, failure.err)
		}
		if ctx.Err() != context.Canceled { // a caller that loses interest says nothing about the node
			node.markFailed()
		}
		if failures[node] == nil && ctx.Err() == nil {
			log.Printf("shardglass: %v", failure.err)
		}
		if failures[node] = failure; !r.isEstablished && isMisdirectedAt(nodes, failures) {
			return response, r.errorOf(failure.code, response.Status, failure.err)
		}
		if failure.code == "given-up" { // aborted for good: its key would only replay that
			if _, err := rand.Read(r.id[:]); err != nil {
				return response, r.errorOf(failure.code, response.Status, err)
			}
		}
		pause := longer(failure.pause, backoff)
		if jitter := pause * time.Duration(r.id[attempt%len(r.id)]) / 512; !sleep(ctx, pause+jitter) {
			return r.ended(ctx, response.Status, failure)
		}
	}
}

func (r *request) prepare(nodes int) error {
	if r.Method == "" {
		r.Method = http.MethodGet
	}
	if r.silence == 0 {
		r.silence = silenceFirst
	}
	r.waitEnds, r.probes = time.Now().Add(r.Wait), r.Wait > 0 && nodes > 1
	r.token = strings.TrimSpace(os.Getenv("SHARDGLASS_TOKEN"))
	if strings.IndexFunc(r.token+r.IfMatch+r.IfNoneMatch, unicode.IsControl) >= 0 {
		return fmt.Errorf("SHARDGLASS_TOKEN and an ETag must each be one line of text")
	}
	_, err := rand.Read(r.id[:])
	return err
}

func (r *request) record(failure *failure) {
	switch failure.code {
	case "condition-failed", "given-up": // stored results, which speak for all attempts under one key
		r.isInDoubt = false
		return
	case "timeout":
		r.silence = shorter(2*r.silence, silenceMax)
	}
	if failure.mayHaveRun && r.Method != http.MethodGet && r.Method != http.MethodHead {
		r.isInDoubt = true
	}
}

func (r *request) ended(ctx context.Context, status int, last *failure) (response, error) {
	code := "timeout"
	if ctx.Err() == context.Canceled {
		code = "aborted"
	}
	if held, ok := ctx.Value(leaseKey{}).(*lease); ok && held.isLost.Load() {
		return response{}, r.errorOf(code, status, fmt.Errorf("the lock %s is lost: %w", held.name, ctx.Err()))
	}
	return response{}, r.errorOf(code, status, fmt.Errorf("%w (last attempt: %v)", ctx.Err(), last.err))
}

func (r *request) errorOf(code string, status int, cause error) error {
	outcome := "not_applied"
	if r.isInDoubt {
		outcome = "unknown"
	}
	return &Error{Code: code, Outcome: outcome, Status: status, cause: cause}
}

func isMisdirectedAt(nodes []*node, failures map[*node]*failure) bool {
	for _, node := range nodes {
		if failures[node] == nil || !failures[node].isMisdirected {
			return false
		}
	}
	return true
}

// sleep returns false if ctx ends first.
func sleep(ctx context.Context, duration time.Duration) bool {
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return ctx.Err() == nil
	}
}

func shorter(a, b time.Duration) time.Duration {
	if a < b {
		return a
	}
	return b
}

func longer(a, b time.Duration) time.Duration {
	if a > b {
		return a
	}
	return b
}
