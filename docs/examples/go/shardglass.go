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

const problemPrefix = "urn:shardglass:"

var (
	keyRoutes = map[string]bool{"kv": true, "touch": true, "add": true, "puthash": true}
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

// failureOfResponse returns nil for a response that the caller gets.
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

// renewal leaves a silent node soon enough to try others before the TTL ends.
func renewal(call Call) request {
	return request{Call: call, silence: shorter(silenceFirst, call.TTL/8), isEstablished: true}
}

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

type node struct {
	url      string
	failedAt atomic.Int64 // since start; 0 for never
	heardAt  atomic.Int64
}

var (
	start      = time.Now()
	knownNodes sync.Map // URL → *node
)

// configuredNodes returns at least one node. Without any, its empty URL makes the attempt fail.
func configuredNodes() []*node {
	urls := strings.FieldsFunc(os.Getenv("SHARDGLASS_URL"), func(c rune) bool { return c == ',' || c <= ' ' })
	if len(urls) == 0 {
		return []*node{{}}
	}
	nodes := make([]*node, len(urls))
	for i, url := range urls {
		known, _ := knownNodes.LoadOrStore(url, &node{url: strings.TrimRight(url, "/")})
		nodes[i] = known.(*node)
	}
	return nodes
}

// nextNode returns the first node that has never failed, or else the one that failed longest ago.
func nextNode(nodes []*node) *node {
	next := nodes[0]
	for _, node := range nodes {
		if node.failedAt.Load() < next.failedAt.Load() {
			next = node
		}
	}
	return next
}

func (n *node) markFailed() { n.failedAt.Store(int64(time.Since(start)) + 1) }

func (n *node) markHeard() { n.heardAt.Store(int64(time.Since(start))) }

func (n *node) silentFor() time.Duration { return time.Since(start) - time.Duration(n.heardAt.Load()) }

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

// Per node. Go's default of two would cost most concurrent calls a TLS handshake.
const idleConnectionsMax = 1024

var shared sharedTransport

type sharedTransport struct {
	sync.Mutex
	transport    *http.Transport
	base         *http.Transport // what it is a copy of
	baseTLS      *tls.Config
	roots        *x509.CertPool // nil until the CA file has been read
	caModifiedAt time.Time
}

func newClient() *http.Client {
	// Go would repeat a redirected PUT as a GET, and report that one's success.
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &http.Client{CheckRedirect: stay, Transport: shared.current()}
}

// current leaves a program the transport, the CAs and the size of the pool that it has set itself.
func (s *sharedTransport) current() http.RoundTripper {
	base, isStandard := http.DefaultTransport.(*http.Transport)
	if !isStandard {
		return http.DefaultTransport
	}
	modifiedAt := caModifiedAt()
	s.Lock()
	defer s.Unlock()
	hasNewRoots := !modifiedAt.Equal(s.caModifiedAt) && s.readRoots(modifiedAt)
	if hasNewRoots || s.base != base || s.baseTLS != base.TLSClientConfig {
		if s.transport != nil {
			s.transport.CloseIdleConnections()
		}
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
	if next.MaxIdleConnsPerHost == 0 {
		next.MaxIdleConns, next.MaxIdleConnsPerHost = 0, idleConnectionsMax
	}
	if next.TLSClientConfig == nil {
		next.TLSClientConfig = &tls.Config{}
	}
	if next.TLSClientConfig.RootCAs == nil {
		next.TLSClientConfig.RootCAs = roots
	}
	// Under HTTP/2, which a proxy may offer, every retry would use the connection that fell silent.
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
