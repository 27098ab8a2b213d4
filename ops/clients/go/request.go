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
	backoffMin    = 20 * time.Millisecond
	backoffMax    = 250 * time.Millisecond // an election takes under a second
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
	isEstablished bool // these addresses have served the caller, so a wrong response is an outage
	isRenewal     bool
	token         string
	id            [16]byte // all attempts share this Idempotency-Key, so a write is applied at most once
	waitEnds      time.Time
	isInDoubt     bool
	refused       string // the code of the last error that a node responded with
	nodes         []*node
	failures      map[*node]*failure  // the last at each node
	leftAt        map[*node]time.Time // when this call gave up waiting for each node
	open          []*attempt          // the oldest first
	ended         chan *attempt
	hasReturned   chan struct{}
}

func (r request) run(ctx context.Context) (response, error) {
	if r.Within > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, r.Within)
		defer cancel()
	}
	if err := r.prepare(); err != nil {
		return response{}, r.errorOf("bad-request", 0, err)
	}
	defer close(r.hasReturned)
	budget.add(1.0 / callsPerRetry)
	return r.retry(ctx)
}

func (r *request) retry(ctx context.Context) (response, error) {
	var latest *attempt // nil during a pause
	status, cause, dueAt := 0, ctx.Err(), time.Now()
	for retries, backoff := 0, backoffMin; ctx.Err() == nil; {
		if time.Until(dueAt) <= 0 {
			latest, dueAt = r.sendIfDue(ctx, latest)
		}
		a, position := r.nextEnded(ctx, dueAt)
		if a == nil {
			continue
		}
		failure, err := r.judge(a, position)
		if failure == nil || err != nil {
			return a.response, err
		}
		if status, cause = a.response.Status, failure.err; a == latest || len(r.open) == 0 {
			pause := longer(r.pause(failure), backoff)
			jitter := pause * time.Duration(r.id[retries%len(r.id)]) / 512
			latest, dueAt = nil, time.Now().Add(pause+jitter)
			retries, backoff = retries+1, shorter(2*backoff, backoffMax)
		}
	}
	for _, a := range r.open {
		// Or calls with short deadlines would never leave a frozen node. A caller that loses interest says nothing.
		if status, cause = 0, r.silenceOf(a); ctx.Err() != context.Canceled {
			a.node.markFailed()
		}
	}
	return response{}, r.endedBy(ctx, status, cause)
}

// nextEnded returns an attempt that has ended, with its position among the open ones, or else nil.
func (r *request) nextEnded(ctx context.Context, until time.Time) (*attempt, int) {
	timer := time.NewTimer(time.Until(until))
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	case ended := <-r.ended:
		for position, a := range r.open {
			if a == ended && a.err != errNotBegun {
				return a, position
			}
		}
	}
	return nil, 0
}

// sendIfDue returns the latest attempt, and when to look at it again.
func (r *request) sendIfDue(ctx context.Context, latest *attempt) (*attempt, time.Time) {
	if latest != nil {
		left, isDown := r.check(latest)
		if left > 0 {
			return latest, time.Now().Add(left)
		} else if isDown {
			r.blame(latest.node, &failure{err: r.silenceOf(latest)})
		}
	}
	return r.send(ctx, latest), time.Now().Add(r.patience(probeTimeoutMin))
}

// judge returns nil after a success, and an error too if no other attempt can help.
func (r *request) judge(a *attempt, position int) (*failure, error) {
	failure := r.failureOf(a)
	r.open = append(r.open[:position], r.open[position+1:]...)
	if failure == nil {
		for i, other := range r.open {
			if other.release(); i < position {
				other.node.onOvertaken(a)
			}
		}
		return nil, nil
	}
	if failure.code == "condition-failed" || failure.code == "given-up" {
		r.abandon()
		r.isInDoubt = false // stored results speak for all attempts under one key
	} else {
		r.record(failure.mayHaveRun)
	}
	status := a.response.Status
	if status != 0 && strings.Trim(failure.code, "abcdefghijklmnopqrstuvwxyz-") == "" {
		r.refused = failure.code
	}
	// Such as a lost shard: a watch or a renewal waits for the operator.
	isRepairable := status == 409 || status == 410 || status == 507
	if failure.isFinal && !(r.isEstablished && isRepairable) {
		return failure, r.errorOf(failure.code, status, failure.err)
	}
	if r.blame(a.node, failure); !r.isEstablished && isMisdirectedAt(r.nodes, r.failures) {
		return failure, r.errorOf(failure.code, status, failure.err)
	}
	if failure.code == "given-up" { // aborted for good: its key would only replay that
		if _, err := rand.Read(r.id[:]); err != nil {
			return failure, r.errorOf(failure.code, status, err)
		}
	}
	return failure, nil
}

func (r *request) blame(node *node, failure *failure) {
	if node.markFailed(); r.failures[node] == nil {
		log.Printf("shardglass: %v", failure.err)
	}
	r.failures[node] = failure
}

// pause is longer for a call that was refused for overload, and finds no budget.
func (r *request) pause(failure *failure) time.Duration {
	if failure.pause == 0 || r.isRenewal || budget.add(-1) {
		return failure.pause
	}
	return failure.pause + responseTimeoutMin
}

func (r *request) silenceOf(a *attempt) error {
	return fmt.Errorf("%s %s at %s: no response in time", r.Method, r.Path, a.node.url)
}

func (r *request) prepare() error {
	if r.Method == "" {
		r.Method = http.MethodGet
	}
	r.Body = append([]byte(nil), r.Body...) // an attempt may still read it after the call has returned
	r.nodes, r.waitEnds = configuredNodes(), time.Now().Add(r.Wait)
	r.failures, r.leftAt = map[*node]*failure{}, map[*node]time.Time{}
	r.ended, r.hasReturned = make(chan *attempt), make(chan struct{})
	r.token = strings.TrimSpace(os.Getenv("SHARDGLASS_TOKEN"))
	if strings.IndexFunc(r.token+r.IfMatch+r.IfNoneMatch, unicode.IsControl) >= 0 {
		return fmt.Errorf("SHARDGLASS_TOKEN and an ETag must each be one line of text")
	}
	_, err := rand.Read(r.id[:])
	return err
}

func (r *request) record(mayHaveRun bool) {
	r.isInDoubt = r.isInDoubt || (mayHaveRun && r.Method != http.MethodGet && r.Method != http.MethodHead)
}

func (r *request) endedBy(ctx context.Context, status int, last error) error {
	code := "timeout"
	if ctx.Err() == context.Canceled {
		code = "aborted"
	}
	if held, ok := ctx.Value(leaseKey{}).(*lease); ok && held.isLost.Load() {
		return r.errorOf(code, status, fmt.Errorf("the lock %s is lost: %w", held.name, ctx.Err()))
	}
	return r.errorOf(code, status, fmt.Errorf("%w (last attempt: %v)", ctx.Err(), last))
}

func (r *request) errorOf(code string, status int, cause error) error {
	r.abandon()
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
