// Reads, writes and lists of keys. Each request has 30 s, unless its context ends sooner.

package shardglass

import (
	"context"
	"encoding/json"
	"strconv"
	"time"
)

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
