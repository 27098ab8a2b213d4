package shardglass

import (
	"errors"
	"fmt"
	"testing"
	"time"
)

func TestAWriteOrDeleteWithAVersionNeedsThatVersion(t *testing.T) {
	entry := must(GetEntry(background, "cas"))
	equal(t, entry, Entry{Key: "cas"})
	entry.Value, entry.TTL = []byte("a"), time.Hour
	first := must(CompareAndSet(background, entry))
	equal(t, must(CompareAndSet(background, entry)), uint64(0))
	entry = must(GetEntry(background, "cas"))
	equal(t, []any{string(entry.Value), entry.Version, entry.TTL > 0 && entry.TTL <= time.Hour}, []any{"a", first, true})
	second := must(CompareAndSet(background, entry))
	equal(t, second > first, true)
	equal(t, must(CompareAndDelete(background, "cas", first)), false)
	equal(t, must(CompareAndDelete(background, "cas", second)), true)
	equal(t, must(Delete(background, "cas")), false)
}

func TestAListGoesThroughAllItsPages(t *testing.T) {
	var want, got []Entry
	for i, value := range []string{"", "é", "\xff", "4", "5"} {
		entry := Entry{Key: fmt.Sprint("pages/+ ", i), Value: []byte(value)}
		entry.Version = must(PutEntry(background, entry))
		want = append(want, entry)
	}
	equal(t, List(background, Range{Prefix: "pages/", Limit: 2, Values: true}, func(entry Entry) error {
		got = append(got, entry)
		return nil
	}), nil)
	equal(t, got, want)

	page, next, err := ListPage(background, Range{Prefix: "pages/", To: want[4].Key, Limit: 1, Reverse: true})
	equal(t, []any{page, next != "", err}, []any{[]Entry{{Key: want[3].Key, Version: want[3].Version}}, true, nil})
	enough := errors.New("enough")
	equal(t, List(background, Range{}, func(Entry) error { return enough }), enough)
}

func TestAValueThatIsTooLargeIsRefused(t *testing.T) {
	var failed *Error
	equal(t, errors.As(Put(background, "large", make([]byte, 2_000_000)), &failed), true)
	equal(t, []any{failed.Code, failed.Status}, []any{"too-large", 413})
}

func TestASettingThatCannotWorkFailsAtOnce(t *testing.T) {
	for name, values := range map[string][]string{"SHARDGLASS_URL": {"", "localhost:1"}, "SHARDGLASS_TOKEN": {"a\nb"}} {
		for _, value := range values {
			t.Run(name, func(t *testing.T) {
				t.Setenv(name, value)
				equal(t, hasCode(Watch(background, "a", nil), "bad-request"), true)
			})
		}
	}
}
