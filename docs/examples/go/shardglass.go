// Package shardglass is a client to copy into your program. docs/develop/go.md explains it.
package shardglass

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/url"
	"os"
	"strings"
	"syscall"
	"time"
)

type Call struct {
	Method, Path, Key, IfMatch, IfNoneMatch string
	Query                                   map[string]string // any other parameters
	Body                                    []byte
	TTL, Wait                               time.Duration
	Within                                  time.Duration // a time limit for all attempts, beside that of the context
}

type Reply struct {
	Status int
	ETag   string
	Body   []byte // nil after 404
}

// Request retries until ctx ends. Any status but 2xx, 304 and an absent key's 404 is an error.
func Request(ctx context.Context, call Call) (Reply, error) {
	if call.Within > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, call.Within)
		defer cancel()
	}
	// All attempts share one Idempotency-Key, so a write is applied at most once.
	id := make([]byte, 16)
	if _, err := rand.Read(id); err != nil {
		return Reply{}, err
	}
	query := given(call.Query)
	if call.Key != "" {
		query.Set("key", call.Key)
	}
	for name, duration := range map[string]time.Duration{"ttl": call.TTL, "wait": call.Wait} {
		if duration != 0 {
			query.Set(name, fmt.Sprintf("%dms", duration.Milliseconds()))
		}
	}
	target := url.URL{Path: "/v1/" + call.Path, RawQuery: query.Encode()}
	nodes := strings.Split(os.Getenv("SHARDGLASS_URL"), ",")
	untrusted, doubt := map[int]bool{}, ""
	for attempt := 0; ; attempt++ {
		node := strings.Trim(nodes[attempt%len(nodes)], " /")
		request, err := http.NewRequestWithContext(ctx, call.Method, node+target.String(), bytes.NewReader(call.Body))
		if err != nil || request.URL.Host == "" {
			return Reply{}, fmt.Errorf("SHARDGLASS_URL: %q is not a URL", node)
		}
		request.Header = http.Header(given(map[string]string{
			"Authorization":   "Bearer " + strings.TrimSpace(os.Getenv("SHARDGLASS_TOKEN")),
			"Idempotency-Key": fmt.Sprintf("%x", id),
			"If-Match":        call.IfMatch,
			"If-None-Match":   call.IfNoneMatch,
		}))
		if len(call.Body) > 0 { // routes that take a raw value ignore the type
			request.Header.Set("Content-Type", "application/json")
		}
		var reply Reply
		response, err := (&http.Client{Timeout: call.Wait + 3*time.Second}).Do(request)
		if err == nil {
			reply = Reply{Status: response.StatusCode, ETag: response.Header.Get("ETag")}
			reply.Body, err = io.ReadAll(response.Body)
			response.Body.Close()
		}
		if err == nil {
			err = fmt.Errorf("%s %s: %d %s", call.Method, call.Path, reply.Status, reply.Body)
			switch status := reply.Status; {
			case status < 300 || status == 304:
				return reply, nil
			case status == 404 && bytes.Contains(reply.Body, []byte("no-such-key")):
				return Reply{Status: 404, ETag: reply.ETag}, nil
			case status < 500 && status != 408 && status != 429:
				return reply, fmt.Errorf("%s%w", doubt, err)
			}
		}
		if isUntrusted(err) {
			untrusted[attempt%len(nodes)] = true
		} else if call.Method != "GET" && !errors.Is(err, syscall.ECONNREFUSED) && !bytes.Contains(reply.Body, []byte(`"not_applied"`)) {
			doubt = "the write may have been applied: "
		}
		if len(untrusted) == len(nodes) {
			return Reply{}, fmt.Errorf("%s%w", doubt, err)
		}
		if attempt < len(nodes) && ctx.Err() == nil {
			log.Printf("shardglass: %v; retrying", err)
		}
		if !sleep(ctx, (50+time.Duration(id[attempt%len(id)]))*time.Millisecond) {
			return Reply{}, fmt.Errorf("%s%w (last attempt: %v)", doubt, ctx.Err(), err)
		}
	}
}

// isUntrusted reports whether a node's certificate failed verification.
func isUntrusted(err error) bool {
	return errors.As(err, &x509.UnknownAuthorityError{}) || errors.As(err, &x509.HostnameError{}) ||
		errors.As(err, &x509.CertificateInvalidError{}) || errors.As(err, &x509.SystemRootsError{})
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

// sleep returns false if ctx ends first.
func sleep(ctx context.Context, duration time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(duration):
		return true
	}
}

// Get returns nil if the key is absent.
func Get(ctx context.Context, key string) ([]byte, error) {
	reply, err := Request(ctx, Call{Method: "GET", Path: "kv", Key: key, Within: 30 * time.Second})
	return reply.Body, err
}

func Put(ctx context.Context, key string, value []byte) error {
	_, err := Request(ctx, Call{Method: "PUT", Path: "kv", Key: key, Body: value, Within: 30 * time.Second})
	return err
}

// Watch calls onValue with the value, or nil for an absent key: at once, and after each change.
func Watch(ctx context.Context, key string, onValue func([]byte)) error {
	for etag := ""; ; {
		reply, err := Request(ctx, Call{Method: "GET", Path: "kv", Key: key, IfNoneMatch: etag, Wait: 30 * time.Second})
		if err != nil {
			return err
		}
		if etag = reply.ETag; reply.Status != 304 {
			onValue(reply.Body)
		}
	}
}

// WithLock runs work with the fencing token, and a context that ends with the TTL.
func WithLock(ctx context.Context, name string, ttl time.Duration, work func(context.Context, string) error) error {
	grant, err := Request(ctx, Call{Method: "POST", Path: "locks", Key: name, TTL: ttl, Wait: 5 * time.Minute})
	if err != nil {
		return err
	}
	defer Request(context.Background(), Call{Method: "DELETE", Path: "locks", Key: name, IfMatch: grant.ETag, Within: ttl})
	held, cancel := context.WithTimeout(ctx, ttl) // counted from a renewal: the grant may have been delayed
	defer cancel()
	if _, err := Request(held, Call{Method: "PUT", Path: "locks", Key: name, IfMatch: grant.ETag, TTL: ttl, Within: ttl / 4}); err != nil {
		return err
	}
	return work(held, strings.Trim(grant.ETag, `W/"`))
}

// WithRenewedLock is like WithLock, but the context lasts until the lock may be lost.
func WithRenewedLock(ctx context.Context, name string, ttl time.Duration, work func(context.Context, string) error) error {
	return WithLock(ctx, name, ttl, func(_ context.Context, fencingToken string) error {
		renew := Call{Method: "PUT", Path: "locks", Key: name, IfMatch: `"` + fencingToken + `"`, TTL: ttl, Within: ttl / 4}
		held, lose := context.WithCancel(ctx)
		defer lose()
		go func() {
			defer lose()
			for sleep(held, ttl/4) {
				if _, err := Request(held, renew); err != nil {
					return
				}
			}
		}()
		return work(held, fencingToken)
	})
}

// Register keeps key alive until ctx ends, and writes it again if it has expired.
func Register(ctx context.Context, key, address string, ttl time.Duration) error {
	defer Request(context.Background(), Call{Method: "DELETE", Path: "kv", Key: key, Within: ttl})
	put := Call{Method: "PUT", Path: "kv", Key: key, Body: []byte(address), TTL: ttl}
	reply, err := Request(ctx, put)
	for err == nil && sleep(ctx, ttl/3) {
		if reply, err = Request(ctx, Call{Method: "POST", Path: "touch", Key: key, TTL: ttl}); reply.Status == 404 {
			_, err = Request(ctx, put)
		}
	}
	return err
}

// Discover calls onFound with the addresses under prefix, by key: at once, after each change, and
// every 30 s. The map is reused, so onFound must copy what it keeps.
func Discover(ctx context.Context, prefix string, onFound func(map[string]string)) error {
	for found, cursor := map[string]string{}, ""; ; {
		var page struct {
			Reset, Current bool
			Cursor         string
			Changes        []struct {
				Key     string
				Value   jsonValue
				Deleted bool
			}
		}
		query := map[string]string{"prefix": prefix, "after": cursor}
		reply, err := Request(ctx, Call{Method: "GET", Path: "changes", Query: query, Wait: 30 * time.Second})
		if err != nil {
			return err
		}
		if err := json.Unmarshal(reply.Body, &page); err != nil {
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

// jsonValue is a value in a response: a string, or {"base64": …} if it is not UTF-8.
type jsonValue string

func (value *jsonValue) UnmarshalJSON(data []byte) error {
	if data[0] != '{' {
		return json.Unmarshal(data, (*string)(value))
	}
	var binary struct{ Base64 []byte }
	err := json.Unmarshal(data, &binary)
	*value = jsonValue(binary.Base64)
	return err
}
