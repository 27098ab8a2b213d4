// Code generated from ops/clients/go by `npm run references`. DO NOT EDIT.

package shardglass

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"math"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"
)

const (
	nodeTimeMax = time.Minute // the longest deadline that a node accepts
	nodeShare   = 0.9         // of the time left: the node gives up first, so that its response can state the outcome
)

type response struct {
	Reply
	header http.Header
}

type attempt struct {
	node      *node
	pool      *pool
	outgoing  *http.Request
	deadline  time.Time     // zero for none
	wait      time.Duration // how long the node is asked to hold the request
	allowance time.Duration // how much longer than others it may rightly be silent
	isUrgent  bool          // outside the pool's bounds
	isResend  bool          // it does not wait behind new calls
	isFresh   bool          // it takes a new connection

	awaited            context.Context
	release, close     context.CancelFunc // the first gives up its turn, the second its connection too
	madeAt             time.Time
	begunAt, heardAt   time.Time // guarded by monitors; zero while it is in the queue
	dials, connections atomic.Int32
	hasDialTurn        atomic.Bool
	done               chan struct{}
	response           response
	err                error
}

func newAttempt(ctx context.Context, node *node, outgoing *http.Request) *attempt {
	a := &attempt{node: node, pool: node.pool, madeAt: time.Now(), done: make(chan struct{})}
	a.deadline, _ = ctx.Deadline()
	ctx, a.close = context.WithCancel(valuesOf{context.Background(), ctx})
	a.awaited, a.release = context.WithCancel(ctx)
	a.outgoing = outgoing.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { a.dials.Add(1) },
		GotConn: func(httptrace.GotConnInfo) {
			a.connections.Add(1)
			a.endDialTurn()
		},
		// A probe may wait behind handshakes, which show as well that the node is alive.
		TLSHandshakeDone: func(_ tls.ConnectionState, err error) {
			if err == nil {
				node.markHeard()
			}
		},
	}))
	return a
}

func (a *attempt) run(timeout *learnedTimeout) {
	defer close(a.done)
	defer a.close()
	pool, hasTurn := a.pool, !a.isUrgent && !a.isResend
	if hasTurn && !a.enter(pool.awaited) {
		return
	}
	go func() {
		if <-a.awaited.Done(); hasTurn {
			<-pool.awaited
			a.endDialTurn()
		}
		// A node must learn at once that nobody waits, or it would grant a lock.
		if time.Since(a.madeAt) >= a.wait {
			sleep(a.outgoing.Context(), a.timeLeft()+halfLife)
		}
		a.close()
	}()
	if !a.isUrgent {
		if !a.enter(pool.running) {
			return
		}
		defer func() { <-pool.running }()
	}
	defer a.endDialTurn()
	if hasTurn && !a.awaitConnection() {
		return
	}
	if a.begin() {
		if a.err = a.exchange(); a.err == nil {
			a.node.learn(a, timeout)
		}
	}
}

func (a *attempt) enter(bound chan struct{}) bool {
	select {
	case bound <- struct{}{}:
		return true
	case <-a.awaited.Done():
		a.err = errNotBegun
		return false
	}
}

// awaitConnection waits for an idle connection, or for a turn to open one.
func (a *attempt) awaitConnection() bool {
	// Another transport does not report its connections.
	if a.pool.hasIdle() || shared.current() == nil {
		return true
	}
	select {
	case a.pool.dialing <- struct{}{}:
		a.hasDialTurn.Store(true)
	case <-a.pool.freed:
	case <-a.awaited.Done():
		a.err = errNotBegun
		return false
	}
	return true
}

func (a *attempt) endDialTurn() {
	if a.hasDialTurn.Swap(false) {
		<-a.pool.dialing
	}
}

// begin refuses a request that a backlog has left little time: it would take the turn of one that can succeed.
func (a *attempt) begin() bool {
	monitors.Lock()
	defer monitors.Unlock()
	now := time.Now()
	if !a.isUrgent && a.timeLeft() < shorter(now.Sub(a.madeAt), a.node.responseTimeout.at(now)) {
		a.err = errNotBegun
		return false
	}
	a.begunAt = now
	return true
}

func (a *attempt) exchange() error {
	if a.wait == 0 {
		a.outgoing.Header.Set("Shardglass-Timeout-Ms", nodeMilliseconds(a.timeLeft()))
	}
	connection := a.pool.take(a.isFresh)
	incoming, err := connection.Do(a.outgoing)
	if err == nil {
		a.response = response{Reply{Status: incoming.StatusCode, ETag: incoming.Header.Get("ETag")}, incoming.Header}
		a.response.Body, err = io.ReadAll(progress{incoming.Body, a})
		incoming.Body.Close()
	}
	if err == nil {
		a.pool.keep(connection)
	} else if connection.model != nil {
		connection.CloseIdleConnections() // also one that is still being opened
	}
	return err
}

// isSent is final once the attempt is done. A replaced http.DefaultTransport may report no dials.
func (a *attempt) isSent() bool {
	return a.connections.Load() > 0 || (a.dials.Load() == 0 && !a.begunAt.IsZero())
}

func (a *attempt) timeLeft() time.Duration {
	if a.deadline.IsZero() {
		return nodeTimeMax
	}
	return shorter(nodeTimeMax, time.Until(a.deadline))
}

func nodeMilliseconds(left time.Duration) string {
	return fmt.Sprint(longer(time.Duration(nodeShare*float64(left)), time.Millisecond).Milliseconds())
}

// valuesOf has the values of a context, but not its end.
type valuesOf struct {
	context.Context
	values context.Context
}

func (c valuesOf) Value(key any) any { return c.values.Value(key) }

// progress notes each read.
type progress struct {
	io.Reader
	attempt *attempt
}

func (p progress) Read(buffer []byte) (int, error) {
	monitors.Lock()
	p.attempt.heardAt = time.Now()
	monitors.Unlock()
	return p.Reader.Read(buffer)
}

const problemPrefix = "urn:shardglass:"

var (
	keyRoutes   = map[string]bool{"kv": true, "touch": true, "add": true, "puthash": true}
	errNotURL   = errors.New("not a URL")
	errNotBegun = errors.New("the attempt never left the queue")
	// A member that is never missing from a route's JSON.
	jsonMembers = map[string]string{"atomic": "slot", "batch": "results", "changes": "cursor", "keys": "next"}
	// A version as a compressing proxy leaves it.
	versionTag = regexp.MustCompile(`^(?:W/)?"(\d+)(?:-(?:gzip|br|deflate|zstd))?"$`)
	// Most errors of a handshake have no type of their own.
	tlsMistake = regexp.MustCompile(`\b(?:x509|tls): |HTTP response to HTTPS client`)
)

type failure struct {
	code          string
	err           error
	mayHaveRun    bool
	isFinal       bool          // any other node would say the same
	isMisdirected bool          // the address leads to no node that can be trusted
	pause         time.Duration // the shortest before the next attempt
}

// failureOf returns nil for a response that the caller gets.
func (r *request) failureOf(a *attempt) *failure {
	if errors.Is(a.err, errNotURL) {
		return &failure{code: "bad-request", err: a.err, isMisdirected: true}
	} else if a.err != nil {
		a.response = response{}
		return failureOfError(a.err, a.isSent())
	}
	failure := r.failureOfResponse(&a.response)
	if failure != nil {
		failure.err = fmt.Errorf("%s %s: %w (at %s)", r.Method, r.Path, failure.err, a.node.url)
		// net/http sends a request again by itself if a kept connection breaks.
		failure.mayHaveRun = failure.mayHaveRun || a.connections.Load() > 1
	}
	return failure
}

func failureOfError(err error, isSent bool) *failure {
	isTLS := tlsMistake.MatchString(err.Error())
	if isTLS && !isSent {
		if path := os.Getenv("SSL_CERT_FILE"); path != "" && caModifiedAt().IsZero() {
			err = fmt.Errorf("%w; SSL_CERT_FILE is %s, which does not exist", err, path)
		}
		return &failure{code: "tls", err: err, isMisdirected: true}
	}
	return &failure{code: "unreachable", err: err, mayHaveRun: isSent}
}

func (r *request) failureOfResponse(response *response) *failure {
	status := response.Status
	if status < 300 || status == 304 {
		if r.isFromNode(*response) {
			return nil
		}
		err := fmt.Errorf("not a node's response: %d %.1000s", status, response.Body)
		return &failure{code: "bad-answer", err: err, mayHaveRun: true, isMisdirected: true}
	}
	var problem struct {
		Type, Outcome string
		RetryAfterMs  int
	}
	isProblem := json.Unmarshal(response.Body, &problem) == nil && strings.HasPrefix(problem.Type, problemPrefix)
	f := &failure{code: fmt.Sprint("http-", status), err: fmt.Errorf("%d %.1000s", status, response.Body)}
	if isProblem {
		f.code = strings.TrimPrefix(problem.Type, problemPrefix)
	}
	isAbsentHead := r.Method == http.MethodHead && response.header.Get("Shardglass-Shard") != ""
	if status == 404 && (f.code == "no-such-key" || isAbsentHead) {
		response.Body = nil
		return nil
	}
	isRejection := status < 500 && status != 408 && status != 499 // proxies send these two when they stop waiting
	f.mayHaveRun = problem.Outcome == "unknown" || (problem.Outcome == "" && !isRejection)
	switch {
	case f.code == "tls-required":
		f.code, f.isMisdirected = "tls", true
	case status < 400:
		f.err = fmt.Errorf("%d to %s: redirects are not followed", status, response.header.Get("Location"))
		f.isMisdirected = true
	case status == 429:
		f.pause = time.Second
	case status == 408 || status == 421 || (status >= 500 && f.code != "disk-full"):
		// Only overload makes a client hold back. After another 503, the next node may serve at once.
		f.pause = time.Duration(problem.RetryAfterMs) * time.Millisecond
	default:
		f.isFinal = isProblem && f.code != "not-found"
		f.isMisdirected = !f.isFinal
	}
	return f
}

func (r *request) isFromNode(response response) bool {
	route, mediaType := r.route(), response.header.Get("Content-Type")
	switch {
	case keyRoutes[route] && r.Method == http.MethodDelete:
		return response.Status == 204
	case keyRoutes[route]:
		return versionTag.MatchString(response.ETag)
	case route == "locks" && (r.Method == http.MethodPost || r.Method == http.MethodPut):
		return hasMember(response.Body, "version")
	case jsonMembers[route] != "" && r.Method != http.MethodHead:
		return hasMember(response.Body, jsonMembers[route])
	}
	return !strings.HasPrefix(mediaType, "text/html")
}

func hasMember(body []byte, name string) bool {
	var members map[string]json.RawMessage
	return json.Unmarshal(body, &members) == nil && members[name] != nil
}

// versionIn returns 0, the version of an absent key, if the ETag names none.
func versionIn(etag string) uint64 {
	match := versionTag.FindStringSubmatch(etag)
	if match == nil {
		return 0
	}
	version, _ := strconv.ParseUint(match[1], 10, 64)
	return version
}

func etagOf(version uint64) string { return fmt.Sprintf(`"%d"`, version) }

func hasCode(err error, codes ...string) bool {
	var failed *Error
	for _, code := range codes {
		if errors.As(err, &failed) && failed.Code == code {
			return true
		}
	}
	return false
}

// Entry is a key with its value. The Version of an absent key is 0.
type Entry struct {
	Key     string
	Value   []byte // nil if the key is absent, and in a list without values
	Version uint64
	TTL     time.Duration // the time that remains; 0 if the key does not expire
}

// Get returns nil if the key is absent.
func Get(ctx context.Context, key string) ([]byte, error) {
	entry, err := GetEntry(ctx, key)
	return entry.Value, err
}

// GetEntry returns the value with its version and TTL.
func GetEntry(ctx context.Context, key string) (Entry, error) {
	response, err := request{Call: Call{Method: "GET", Path: "kv", Key: key, Within: defaultWithin}}.run(ctx)
	if err != nil {
		return Entry{}, err
	}
	entry := Entry{Key: key, Value: response.Body, Version: versionIn(response.ETag)}
	if seconds, err := strconv.ParseFloat(response.header.Get("Shardglass-TTL"), 64); err == nil {
		entry.TTL = remaining(seconds)
	}
	return entry, nil
}

// Put writes a key that does not expire.
func Put(ctx context.Context, key string, value []byte) error {
	_, err := PutEntry(ctx, Entry{Key: key, Value: value})
	return err
}

// PutEntry writes the entry's Value and TTL, and returns the key's new version.
func PutEntry(ctx context.Context, entry Entry) (uint64, error) {
	return putIfMatch(ctx, entry, "")
}

// CompareAndSet writes the entry's Value and TTL only if the key has the entry's Version. It returns the
// new version, or 0 if the key has another.
func CompareAndSet(ctx context.Context, entry Entry) (uint64, error) {
	version, err := putIfMatch(ctx, entry, etagOf(entry.Version))
	if hasCode(err, "condition-failed") {
		return 0, nil
	}
	return version, err
}

func putIfMatch(ctx context.Context, entry Entry, etag string) (uint64, error) {
	call := Call{Method: "PUT", Path: "kv", Key: entry.Key, Body: entry.Value, TTL: entry.TTL, IfMatch: etag, Within: defaultWithin}
	reply, err := Request(ctx, call)
	if err != nil {
		return 0, err
	}
	return versionIn(reply.ETag), nil
}

// Delete returns false if the key was absent.
func Delete(ctx context.Context, key string) (bool, error) {
	return deleteIfMatch(ctx, key, "")
}

// CompareAndDelete returns false if the key was absent, or has another version.
func CompareAndDelete(ctx context.Context, key string, version uint64) (bool, error) {
	return deleteIfMatch(ctx, key, etagOf(version))
}

func deleteIfMatch(ctx context.Context, key, etag string) (bool, error) {
	reply, err := Request(ctx, Call{Method: "DELETE", Path: "kv", Key: key, IfMatch: etag, Within: defaultWithin})
	if hasCode(err, "condition-failed") {
		return false, nil
	}
	return err == nil && reply.Status == 204, err
}

// Range selects the keys of a list. The zero value selects all.
type Range struct {
	Prefix   string
	From, To string // inclusive and exclusive
	After    string // where the previous page ended
	Limit    int    // the size of a page; 100 by default
	Values   bool
	Reverse  bool
}

// ListPage returns one page of keys, and the After of the next page, which is empty at the end.
func ListPage(ctx context.Context, keys Range) (entries []Entry, next string, err error) {
	query := map[string]string{"prefix": keys.Prefix, "from": keys.From, "to": keys.To, "after": keys.After}
	if keys.Limit != 0 {
		query["limit"] = strconv.Itoa(keys.Limit)
	}
	for name, isSet := range map[string]bool{"values": keys.Values, "reverse": keys.Reverse} {
		if isSet {
			query[name] = "true"
		}
	}
	reply, err := Request(ctx, Call{Method: "GET", Path: "keys", Query: query, Within: defaultWithin})
	if err != nil {
		return nil, "", err
	}
	var page struct {
		Keys []jsonEntry
		Next string
	}
	if err := json.Unmarshal(reply.Body, &page); err != nil {
		return nil, "", err
	}
	for _, listed := range page.Keys {
		entry := Entry{Key: listed.Key, Value: listed.Value, Version: listed.Version}
		if listed.TTL != nil {
			entry.TTL = remaining(*listed.TTL)
		}
		entries = append(entries, entry)
	}
	return entries, page.Next, nil
}

// List calls onEntry with every key of the range, in byte order, until onEntry returns an error.
func List(ctx context.Context, keys Range, onEntry func(Entry) error) error {
	for {
		entries, next, err := ListPage(ctx, keys)
		for i := 0; err == nil && i < len(entries); i++ {
			err = onEntry(entries[i])
		}
		if keys.After = next; err != nil || next == "" {
			return err
		}
	}
}

// remaining is never 0, or writing back a key that is due would remove its expiry.
func remaining(seconds float64) time.Duration {
	return longer(time.Duration(seconds*float64(time.Second)), time.Millisecond)
}

// jsonEntry is a key in a list or in a page of changes.
type jsonEntry struct {
	Key     string
	Value   jsonValue
	Version uint64
	TTL     *float64
	Deleted bool
}

// jsonValue is a string, or {"base64": …} if it is not UTF-8.
type jsonValue []byte

func (value *jsonValue) UnmarshalJSON(data []byte) error {
	if data[0] != '{' {
		var text string
		err := json.Unmarshal(data, &text)
		*value = jsonValue(text)
		return err
	}
	var binary struct{ Base64 []byte }
	err := json.Unmarshal(data, &binary)
	*value = binary.Base64
	return err
}

const (
	lockWait    = 5 * time.Minute
	renewAfter  = 0.25 // of the TTL
	giveUpAfter = 0.75 // of the TTL; the rest is for the work to stop
	// How long tidying up may take at least: a key that is left behind expires anyway.
	tidyUpMin = time.Second
	// A timer does not count a suspend of the machine.
	clockCheckEvery = 250 * time.Millisecond
)

// WithLock runs work with the fencing token, and a context that ends with the TTL.
func WithLock(ctx context.Context, name string, ttl time.Duration, work func(context.Context, string) error) error {
	lease, err := acquire(ctx, name, ttl)
	if err != nil {
		return err
	}
	defer lease.release(ctx)
	timed, cancel := context.WithDeadline(ctx, lease.sentAt.Load().Add(ttl))
	defer cancel()
	held := lease.until(timed, 1)
	defer held.lose()
	return work(held, fmt.Sprint(lease.version))
}

// WithRenewedLock is like WithLock, but the context lasts until the lock may be lost.
func WithRenewedLock(ctx context.Context, name string, ttl time.Duration, work func(context.Context, string) error) error {
	lease, err := acquire(ctx, name, ttl)
	if err != nil {
		return err
	}
	defer lease.release(ctx)
	held := lease.until(ctx, giveUpAfter)
	defer held.lose()
	go func() {
		for sleep(held, lease.left(renewAfter)) {
			if err := lease.renew(untraced(held), 0); hasCode(err, "condition-failed") {
				held.markLost()
			} else if err != nil { // any other failure may pass while the lease lasts
				sleep(held, shorter(time.Second, ttl/8))
			}
		}
	}()
	return work(held, fmt.Sprint(lease.version))
}

// lease is a granted lock.
type lease struct {
	name    string
	version uint64
	ttl     time.Duration
	sentAt  atomic.Pointer[time.Time]
	isLost  atomic.Bool
}

func acquire(ctx context.Context, name string, ttl time.Duration) (*lease, error) {
	if ttl < time.Millisecond {
		return nil, &Error{Code: "bad-request", Outcome: "not_applied", cause: fmt.Errorf("a TTL of %v is too short for a lock", ttl)}
	}
	for waitEnds := time.Now().Add(lockWait); ; {
		reply, err := Request(ctx, Call{Method: "POST", Path: "locks", Key: name, TTL: ttl, Wait: longer(0, time.Until(waitEnds))})
		if err != nil {
			return nil, err
		}
		var grant struct{ Version uint64 }
		if err := json.Unmarshal(reply.Body, &grant); err != nil {
			return nil, err
		}
		granted, now := &lease{name: name, version: grant.Version, ttl: ttl}, time.Now()
		granted.sentAt.Store(&now)
		if err = granted.renew(ctx, ttl/2); err == nil { // nobody knows how long the grant was on its way
			return granted, nil
		}
		granted.release(ctx)
		if time.Now().After(waitEnds) || ctx.Err() != nil || !hasCode(err, "timeout", "condition-failed") {
			return nil, err
		}
	}
}

// left returns the time until this fraction of the TTL has passed. The wall clock covers a suspend.
func (l *lease) left(fraction float64) time.Duration {
	sentAt := *l.sentAt.Load()
	return time.Duration(fraction*float64(l.ttl)) - longer(time.Since(sentAt), time.Since(sentAt.Round(0)))
}

func (l *lease) renew(ctx context.Context, within time.Duration) error {
	sentAt := time.Now()
	call := Call{Method: "PUT", Path: "locks", Key: l.name, IfMatch: etagOf(l.version), TTL: l.ttl, Within: within}
	_, err := renewal(call).run(ctx)
	if err == nil {
		l.sentAt.Store(&sentAt)
	}
	return err
}

func renewal(call Call) request { return request{Call: call, isRenewal: true, isEstablished: true} }

func (l *lease) release(ctx context.Context) {
	tidyUp(ctx, Call{Method: "DELETE", Path: "locks", Key: l.name, IfMatch: etagOf(l.version)}, l.left(1))
}

func tidyUp(ctx context.Context, call Call, expiresIn time.Duration) {
	call.Within = longer(tidyUpMin, shorter(expiresIn, defaultWithin))
	if _, err := Request(detached(ctx), call); err != nil && !hasCode(err, "condition-failed") {
		log.Printf("shardglass: %s is left to expire: %v", call.Key, err)
	}
}

// heldContext ends when a fraction of its lease's TTL has passed without a renewal.
type heldContext struct {
	context.Context
	lose     context.CancelFunc
	lease    *lease
	fraction float64
}

func (l *lease) until(ctx context.Context, fraction float64) heldContext {
	inner, lose := context.WithCancel(context.WithValue(ctx, leaseKey{}, l))
	held := heldContext{inner, lose, l, fraction}
	go func() {
		for sleep(held, shorter(l.left(fraction), clockCheckEvery)) { // which calls held.Err
		}
	}()
	return held
}

// Err checks the clock, so it is right even just after the whole process was paused.
func (c heldContext) Err() error {
	if deadline, ok := c.Deadline(); ok && time.Until(deadline) <= 0 {
		<-c.Context.Done() // the deadline's timer is due, and gives DeadlineExceeded
	} else if c.lease.left(c.fraction) <= 0 {
		c.markLost()
	}
	return c.Context.Err()
}

// leaseKey finds the lease in the context of a lock's work, so that a failed request can name it.
type leaseKey struct{}

func (c heldContext) markLost() {
	if c.Context.Err() == nil && !c.lease.isLost.Swap(true) {
		log.Printf("shardglass: the lock %s is lost", c.lease.name)
	}
	c.lose()
}

// Register keeps key alive until ctx ends, and writes it again if it has expired. It renews and deletes
// only its own write: while another instance has the key, this one stands by.
func Register(ctx context.Context, key, address string, ttl time.Duration) error {
	if ttl < time.Millisecond {
		return &Error{Code: "bad-request", Outcome: "not_applied", cause: fmt.Errorf("a TTL of %v is too short to register", ttl)}
	}
	// A write that is under way when ctx ends gets time to finish, since only its version can delete it.
	writing, stop := context.WithCancel(detached(ctx))
	defer stop()
	go func() {
		select {
		case <-ctx.Done():
			sleep(writing, tidyUpMin)
			stop()
		case <-writing.Done():
		}
	}()
	first := ctx
	if ctx.Err() == nil {
		first = writing
	}
	reply, err := Request(first, Call{Method: "PUT", Path: "kv", Key: key, Body: []byte(address), TTL: ttl})
	if hasCode(err, "aborted") {
		return fmt.Errorf("%w: %v", ctx.Err(), err)
	} else if err != nil {
		return err
	}
	version := versionIn(reply.ETag)
	defer func() { tidyUp(ctx, Call{Method: "DELETE", Path: "kv", Key: key, IfMatch: etagOf(version)}, ttl) }()
	for started := time.Now(); sleep(ctx, ttl/3-time.Since(started)); {
		started = time.Now()
		touched, err := renewal(Call{Method: "POST", Path: "touch", Key: key, IfMatch: etagOf(version), TTL: ttl, Within: ttl}).run(untraced(ctx))
		if hasCode(err, "condition-failed") || (err == nil && touched.Status == 404) {
			var written uint64
			if written, err = CompareAndSet(untraced(writing), Entry{Key: key, Value: []byte(address), TTL: ttl}); written != 0 {
				version = written
			}
		}
		if hasCode(err, "unauthorized", "forbidden", "bad-request") {
			return err
		}
	}
	return nil
}

const (
	probeTimeoutMin    = 500 * time.Millisecond // a frozen node is left after three times this
	responseTimeoutMin = 2 * time.Second        // a request may have to wait for an election
)

type node struct {
	url    string
	pool   *pool
	probes *pool // a busy node is slow to accept a new connection
	// The rest is guarded by monitors.
	probeTimeout, responseTimeout learnedTimeout
	failedAt, downUntil, heardAt  time.Time
	aliveAt                       time.Time // the start of the newest attempt that it has answered
	suspectedAt, witnessedAt      time.Time // in this silence: its first probe, and another node's answer
	resentAt, overtakenAt         time.Time
	mayProbeAt                    time.Time
	isProbing                     bool
}

var (
	monitors   sync.Mutex
	knownNodes = map[string]*node{}
)

// configuredNodes returns at least one node. Without any, its empty URL makes the attempt fail.
func configuredNodes() (nodes []*node) {
	urls := strings.FieldsFunc(os.Getenv("SHARDGLASS_URL"), func(c rune) bool { return c == ',' || c <= ' ' })
	if len(urls) == 0 {
		urls = []string{""}
	}
	monitors.Lock()
	defer monitors.Unlock()
	for _, url := range urls {
		if knownNodes[url] == nil {
			known := &node{url: strings.TrimRight(url, "/"), pool: newPool(), probes: newPool()}
			known.probeTimeout.least, known.responseTimeout.least = probeTimeoutMin, responseTimeoutMin
			knownNodes[url] = known
		}
		nodes = append(nodes, knownNodes[url])
	}
	return nodes
}

func (n *node) markFailed() {
	monitors.Lock()
	defer monitors.Unlock()
	n.failedAt = time.Now()
}

func (n *node) markHeard() {
	monitors.Lock()
	defer monitors.Unlock()
	n.heardAt, n.suspectedAt, n.witnessedAt, n.downUntil = time.Now(), time.Time{}, time.Time{}, time.Time{}
}

func (n *node) learn(answered *attempt, timeout *learnedTimeout) {
	n.markHeard()
	monitors.Lock()
	defer monitors.Unlock()
	if n.aliveAt = later(n.aliveAt, answered.begunAt); answered.wait == 0 {
		timeout.onWaited(answered.begunAt.Add(answered.allowance), n.heardAt)
	}
}

// onSilence finds a node down if it misses its probe, and stays silent after another has answered a
// later one. So nobody is blamed if all are slow, or if this process was paused. The caller holds monitors.
func (n *node) onSilence(all []*node, now time.Time) {
	n.probe(now)
	switch timeout := n.probeTimeout.at(now); {
	case n.suspectedAt.IsZero():
		n.suspectedAt = now
	case !n.witnessedAt.IsZero():
		if now.Sub(n.witnessedAt) >= timeout {
			n.suspectedAt, n.witnessedAt, n.downUntil = time.Time{}, time.Time{}, now.Add(halfLife)
		}
	case now.Sub(n.suspectedAt) >= timeout:
		for _, other := range all {
			if other.aliveAt.After(n.suspectedAt) {
				n.witnessedAt = now
			} else {
				other.probe(now)
			}
		}
	}
}

// mayResend lets one resend at a time tell a slow node from a dead connection. If it overtakes, the
// others follow. The caller holds monitors.
func (n *node) mayResend(silent *attempt, now time.Time) bool {
	isDue := now.Sub(n.resentAt) >= n.responseTimeout.at(now) || silent.begunAt.Before(n.overtakenAt)
	if !isDue || !budget.add(-1) {
		return false
	}
	n.resentAt = now
	return true
}

func (n *node) onOvertaken(winner *attempt) {
	monitors.Lock()
	defer monitors.Unlock()
	n.failedAt, n.overtakenAt = time.Now(), time.Now()
	budget.add(1)
	if time.Since(winner.begunAt) < probeTimeoutMin { // nobody is too busy for new connections
		n.pool.doubt(winner.begunAt)
	}
}

func (n *node) probe(now time.Time) {
	outgoing, err := http.NewRequest(http.MethodGet, n.url+"/healthz", nil)
	if err != nil || n.isProbing || now.Before(n.mayProbeAt) {
		return
	}
	n.isProbing = true
	probe := newAttempt(context.Background(), n, outgoing)
	probe.pool, probe.isUrgent = n.probes, true
	go func() {
		probe.release()
		probe.run(&n.probeTimeout)
		monitors.Lock()
		defer monitors.Unlock()
		n.isProbing, n.mayProbeAt = false, time.Now().Add(n.probeTimeout.at(time.Now()))
	}()
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// Per address. Half are for calls, and further calls wait. The rest are for resends, and for requests
// that were given up.
const connectionsMax = 256

// A slow node that is given hundreds of handshakes finishes none in time.
const dialsMax = 4

type pool struct {
	dialing          chan struct{} // one element for each call that may open a connection
	freed            chan struct{} // wakes a call that waits for its turn to dial
	awaited, running chan struct{} // one element for each attempt
	sync.Mutex
	idle        []*connection // the newest last
	doubtsUntil time.Time     // a connection that has been idle since before then may be dead
}

type connection struct {
	http.Client
	model     *http.Transport // nil if the program has a transport of another type, which all share
	idleSince time.Time
}

func newPool() *pool {
	size := connectionsMax
	if base, isStandard := http.DefaultTransport.(*http.Transport); isStandard && base.MaxConnsPerHost > 0 {
		size = base.MaxConnsPerHost
	}
	return &pool{
		dialing: make(chan struct{}, dialsMax),
		freed:   make(chan struct{}),
		awaited: make(chan struct{}, (size+1)/2),
		running: make(chan struct{}, size),
	}
}

func (p *pool) take(isFresh bool) *connection {
	model := shared.current()
	p.Lock()
	defer p.Unlock()
	if last := len(p.idle) - 1; last >= 0 && !isFresh && p.idle[last].model == model && p.idle[last].idleSince.After(p.doubtsUntil) {
		taken := p.idle[last]
		p.idle = p.idle[:last]
		return taken
	}
	for len(p.idle) > 0 && (len(p.idle)+len(p.running) > cap(p.running) || p.idle[0].model != model) {
		if p.idle[0].model != nil {
			p.idle[0].CloseIdleConnections()
		}
		p.idle = p.idle[1:]
	}
	// Go would repeat a redirected PUT as a GET, and report that one's success.
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	fresh := &connection{Client: http.Client{CheckRedirect: stay}, model: model}
	if model != nil {
		fresh.Transport = model.Clone()
	}
	return fresh
}

func (p *pool) keep(used *connection) {
	p.Lock()
	defer p.Unlock()
	used.idleSince = time.Now()
	p.idle = append(p.idle, used)
	select {
	case p.freed <- struct{}{}:
	default:
	}
}

func (p *pool) hasIdle() bool {
	p.Lock()
	defer p.Unlock()
	return len(p.idle) > 0
}

func (p *pool) doubt(until time.Time) {
	p.Lock()
	defer p.Unlock()
	p.doubtsUntil = later(p.doubtsUntil, until)
}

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

const (
	margin        = 2 // a timeout as a multiple of the longest recent delay
	halfLife      = 10 * time.Second
	retryReserve  = 10 // the retries that a client can save up
	callsPerRetry = 10
)

// learnedTimeout is short while a node is calm, and follows its longest recent delay, as
// server/base/learned-timeout.ts does.
type learnedTimeout struct {
	least, peak, beforeIncident time.Duration
	peakAt, incidentAt          time.Time
}

func (t *learnedTimeout) at(now time.Time) time.Duration {
	learned := margin * float64(t.peak) * math.Exp2(-now.Sub(t.peakAt).Seconds()/halfLife.Seconds())
	return longer(t.least, time.Duration(learned))
}

// onWaited takes waits that overlap for one incident, which at most doubles the timeout.
func (t *learnedTimeout) onWaited(since, now time.Time) {
	before := t.at(now)
	if margin*now.Sub(since) > before && !since.Before(t.incidentAt) {
		t.incidentAt, t.beforeIncident = now, before
	}
	if counted := shorter(now.Sub(since), t.beforeIncident); margin*counted > before {
		t.peak, t.peakAt = counted, now
	}
}

// retryBudget is filled by calls, and also by time, or a lone call could be left without any retry.
type retryBudget struct {
	sync.Mutex
	balance   float64
	changedAt time.Time
}

var budget retryBudget

// add returns false, and takes nothing, if the balance would be negative.
func (b *retryBudget) add(retries float64) bool {
	b.Lock()
	defer b.Unlock()
	balance := math.Min(retryReserve, b.balance+retryReserve*time.Since(b.changedAt).Seconds()/halfLife.Seconds()) + retries
	if balance >= 0 {
		b.balance, b.changedAt = balance, time.Now()
	}
	return balance >= 0
}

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

var shared sharedTransport

type sharedTransport struct {
	sync.Mutex
	transport    *http.Transport
	base         *http.Transport // what it is a copy of
	baseTLS      *tls.Config
	roots        *x509.CertPool // nil until the CA file has been read
	caModifiedAt time.Time
}

// current leaves a program the CAs that it has set itself. It returns nil for a transport of another type.
func (s *sharedTransport) current() *http.Transport {
	base, isStandard := http.DefaultTransport.(*http.Transport)
	if !isStandard {
		return nil
	}
	modifiedAt := caModifiedAt()
	s.Lock()
	defer s.Unlock()
	hasNewRoots := !modifiedAt.Equal(s.caModifiedAt) && s.readRoots(modifiedAt)
	if hasNewRoots || s.base != base || s.baseTLS != base.TLSClientConfig {
		s.transport = copyTransport(base, s.roots)
		s.base, s.baseTLS = base, base.TLSClientConfig // after the copy, which can set that field
	}
	return s.transport
}

// readRoots returns false if the file has no certificate, as while it is being written.
func (s *sharedTransport) readRoots(modifiedAt time.Time) bool {
	pem, err := os.ReadFile(os.Getenv("SSL_CERT_FILE"))
	if err != nil {
		return false
	}
	roots := x509.NewCertPool()
	// The system's CAs count only until the file changes: Go's copy of them has the file's old CAs.
	if system, err := x509.SystemCertPool(); err == nil && s.roots == nil {
		roots = system
	}
	if !roots.AppendCertsFromPEM(pem) {
		return false
	}
	s.roots, s.caModifiedAt = roots, modifiedAt
	return true
}

func copyTransport(base *http.Transport, roots *x509.CertPool) *http.Transport {
	next := base.Clone()
	if next.TLSClientConfig == nil {
		next.TLSClientConfig = &tls.Config{}
	}
	if next.TLSClientConfig.RootCAs == nil {
		next.TLSClientConfig.RootCAs = roots
	}
	// Under HTTP/2, which a proxy may offer, closing a request would leave its silent connection open.
	next.TLSNextProto = map[string]func(string, *tls.Conn) http.RoundTripper{}
	next.TLSClientConfig.NextProtos = nil
	return next
}

// caModifiedAt returns the zero time if there is no such file.
func caModifiedAt() time.Time {
	path := os.Getenv("SSL_CERT_FILE")
	if path == "" {
		return time.Time{}
	}
	info, err := os.Stat(path)
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}

const (
	pollWait       = 30 * time.Second
	cursorInURLMax = 4000 // proxies allow a URL of 8 KB
)

// Watch calls onValue with the value, or nil for an absent key: at once, and after each change.
func Watch(ctx context.Context, key string, onValue func([]byte)) error {
	poll := request{Call: Call{Method: "GET", Path: "kv", Key: key}}
	for {
		response, err := poll.run(ctx)
		if err != nil {
			return err
		}
		poll.IfNoneMatch, poll.Wait, poll.isEstablished = etagOf(versionIn(response.ETag)), pollWait, true
		if response.Status != 304 {
			onValue(response.Body)
		}
	}
}

// Discover calls onFound with the addresses under prefix, by key: at once, after each change, and
// every 30 s. The map is reused, so onFound must copy what it keeps.
func Discover(ctx context.Context, prefix string, onFound func(map[string]string)) error {
	for found, cursor := map[string]string{}, ""; ; {
		call := Call{Method: "GET", Path: "changes", Query: map[string]string{"prefix": prefix, "after": cursor}, Wait: pollWait}
		if len(cursor) > cursorInURLMax {
			call.Method, call.Body, call.Query["after"] = "POST", []byte(cursor), ""
		}
		response, err := request{Call: call, isEstablished: cursor != ""}.run(ctx)
		if err != nil {
			return err
		}
		var page struct {
			Reset, Current bool
			Cursor         string
			Changes        []jsonEntry
		}
		if err := json.Unmarshal(response.Body, &page); err != nil {
			return err
		}
		if cursor = page.Cursor; page.Reset {
			found = map[string]string{}
		}
		for _, change := range page.Changes {
			if change.Deleted {
				delete(found, change.Key)
			} else {
				found[change.Key] = string(change.Value)
			}
		}
		if page.Current {
			onFound(found)
		}
	}
}
