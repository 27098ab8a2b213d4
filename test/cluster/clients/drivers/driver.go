// Runs the commands of drivers.ts with the Go package: a line of JSON in, lines of JSON out.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"shardglass"
)

type command struct {
	ID             int
	Op, Key, Value string
	URLs           []string
	Seconds, TTL   float64
	Version        uint64
}

var (
	printing     sync.Mutex
	helds, stops sync.Map
)

func (c command) say(kind string, value any) {
	printing.Lock()
	defer printing.Unlock()
	json.NewEncoder(os.Stdout).Encode(map[string]any{"id": c.ID, kind: value})
}

func text(value []byte) any {
	if value == nil {
		return nil
	}
	return string(value)
}

func (c command) run() (any, error) {
	ctx, stop := context.WithTimeout(context.Background(), time.Duration(c.Seconds*float64(time.Second)))
	defer stop()
	ttl := time.Duration(c.TTL * float64(time.Second))
	switch c.Op {
	case "get":
		value, err := shardglass.Get(ctx, c.Key)
		return text(value), err
	case "put":
		return true, shardglass.Put(ctx, c.Key, []byte(c.Value))
	case "cas":
		version, err := shardglass.CompareAndSet(ctx, shardglass.Entry{Key: c.Key, Value: []byte(c.Value), Version: c.Version})
		return version != 0, err
	case "delete":
		return shardglass.Delete(ctx, c.Key)
	case "add":
		reply, err := shardglass.Request(ctx, shardglass.Call{Method: "POST", Path: "add", Key: c.Key})
		return json.Number(reply.Body), err
	case "atomic":
		body := fmt.Sprintf(`{"ops": [{"op": "add", "key": %q}]}`, c.Key)
		_, err := shardglass.Request(ctx, shardglass.Call{Method: "POST", Path: "atomic", Body: []byte(body)})
		return true, err
	case "list":
		keys := []string{}
		err := shardglass.List(ctx, shardglass.Range{Prefix: c.Key}, func(entry shardglass.Entry) error {
			keys = append(keys, entry.Key)
			return nil
		})
		return keys, err
	case "watch":
		err := shardglass.Watch(ctx, c.Key, func(value []byte) {
			if c.say("event", text(value)); string(value) == c.Value {
				stop()
			}
		})
		if errors.Is(err, context.Canceled) {
			return true, nil
		}
		return nil, err
	case "lock":
		return true, shardglass.WithRenewedLock(context.Background(), c.Key, ttl, func(held context.Context, fencingToken string) error {
			helds.Store(c.Key, held)
			c.say("event", json.Number(fencingToken))
			<-held.Done()
			c.say("event", "lost")
			return nil
		})
	case "isHeld":
		held, _ := helds.Load(c.Key)
		return held.(context.Context).Err() == nil, nil
	case "register":
		stops.Store(c.Value, stop)
		return true, shardglass.Register(ctx, c.Key, c.Value, ttl)
	case "stop":
		other, _ := stops.Load(c.Value)
		other.(context.CancelFunc)()
		return true, nil
	}
	return nil, errors.New("no such command")
}

func main() {
	for commands := json.NewDecoder(os.Stdin); ; {
		var c command
		if commands.Decode(&c) != nil {
			return
		}
		os.Setenv("SHARDGLASS_URL", strings.Join(c.URLs, ","))
		go func() {
			var failed *shardglass.Error
			if result, err := c.run(); errors.As(err, &failed) {
				c.say("error", map[string]string{"code": failed.Code, "outcome": failed.Outcome})
			} else if err != nil {
				c.say("error", map[string]string{"code": err.Error()})
			} else {
				c.say("result", result)
			}
		}()
	}
}
