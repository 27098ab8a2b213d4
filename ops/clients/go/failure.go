// Says what one attempt means. Whatever responds at an address need not be a node.

package shardglass

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"
)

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
