// Follows a key or a prefix by long polls, which are retried for as long as an outage lasts.

package shardglass

import (
	"context"
	"encoding/json"
	"time"
)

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
