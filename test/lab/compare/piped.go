// Sends the requests that standard input asks for, each at once. ../slow/clients.ts has the protocol.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
	"time"
)

func runPiped(send request) {
	fmt.Println("ready")
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var id, deadlineMs int64
		var key string
		if _, err := fmt.Sscan(lines.Text(), &id, &key, &deadlineMs); err != nil {
			panic(err)
		}
		go func() {
			startedMs := time.Now().UnixMilli()
			ctx, cancel := context.WithDeadline(context.Background(), time.UnixMilli(deadlineMs))
			defer cancel()
			failure := ""
			if err := send(ctx, key); err != nil {
				failure = strings.Join(strings.Fields(err.Error()), " ")
			}
			fmt.Println(id, startedMs, failure)
		}()
	}
}
